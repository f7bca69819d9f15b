"""``Timestamp`` as a field of pydantic models and as a parameter of FastAPI."""

# pytest: slow

from __future__ import annotations

import asyncio
import json
import re
from typing import Annotated, Any

import httpx
import pytest
from fastapi import FastAPI, Header
from pydantic import BaseModel, TypeAdapter, ValidationError

from flocktime import Clock, Timestamp


class Order(BaseModel):
    at: Timestamp
    seen: dict[Timestamp, int] = {}
    paid: Timestamp | None = None


def test_json_returns_the_same_timestamp() -> None:
    """A model survives JSON in both directions, also with timestamps as keys."""
    at, paid = Clock().now_many(2)
    order = Order(at=at, seen={at: 1, Timestamp.MAX: 2}, paid=paid)
    assert Order.model_validate_json(order.model_dump_json()) == order
    assert json.loads(order.model_dump_json())["at"] == str(at)


def test_python_keeps_the_object() -> None:
    """In Python, the field is the timestamp itself, and its text is accepted too."""
    at = Clock().now()
    assert Order(at=at).model_dump()["at"] is at
    assert Order.model_validate({"at": at.to_str()}).at == Order.model_validate({"at": at.to_hex()}).at == at


@pytest.mark.parametrize("value", ["", "yesterday", "g" * 32, "A" * 32, 5, None, [], Timestamp(5).to_str()[:-1],
                                   Timestamp(5).to_str().replace("1970-01-01", "1970-02-31")])  # fmt: skip
def test_malformed_values(value: Any) -> None:
    """They raise a ``ValidationError``, from JSON and from Python."""
    with pytest.raises(ValidationError):
        Order.model_validate({"at": value})
    with pytest.raises(ValidationError):
        Order.model_validate_json(json.dumps({"at": value}))


@pytest.mark.parametrize("mode", ["validation", "serialization"])
def test_the_json_schema(mode: Any) -> None:
    """It is text, with a pattern that both forms of a timestamp match."""
    schema = TypeAdapter(Timestamp).json_schema(mode=mode)
    assert schema["type"] == "string"
    for timestamp in (Timestamp.MIN, Clock().now(), Timestamp.MAX):
        assert re.search(schema["pattern"], timestamp.to_str())
        assert re.search(schema["pattern"], timestamp.to_hex())


def test_fastapi() -> None:
    """Body, header and response may be timestamps; a malformed one is answered with 422, and the schema has the pattern."""
    app = FastAPI()

    @app.post("/orders")
    def order(order: Order, flocktime: Annotated[Timestamp, Header()]) -> Order:
        return Order(at=order.at, paid=flocktime)

    async def post(body: str, header: str) -> httpx.Response:
        async with httpx.AsyncClient(transport=httpx.ASGITransport(app=app), base_url="http://shop") as client:
            return await client.post("/orders", json={"at": body}, headers=[(b"flocktime", header.encode("latin-1"))])

    at, sent = Clock().now_many(2)
    response = asyncio.run(post(str(at), sent.to_hex()))
    assert Order.model_validate_json(response.content) == Order(at=at, paid=sent)
    assert asyncio.run(post("yesterday", sent.to_hex())).status_code == 422
    for hostile in ("", "garbage", "\xff" * 32, "0" * 100_000, f"{sent.to_hex()}, {sent.to_hex()}"):
        assert asyncio.run(post(str(at), hostile)).status_code == 422
    (parameter,) = app.openapi()["paths"]["/orders"]["post"]["parameters"]
    assert (parameter["name"], parameter["in"], parameter["required"]) == ("flocktime", "header", True)
    assert re.search(parameter["schema"]["pattern"], sent.to_hex())
