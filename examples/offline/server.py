"""Stores the offline edits of browsers and phones. For each key, the last write wins. Run it with ``uvicorn server:app``."""

from importlib.resources import files
from pathlib import Path
from typing import Annotated, Any

from fastapi import Body, Cookie, Depends, FastAPI, HTTPException, Response
from fastapi.responses import FileResponse
from pydantic import BaseModel, Field, ValidationError
from sqlalchemy import delete, select, update
from sqlalchemy.orm import Session
from tables import Cell, Receipt, User, engine

import flocktime
from flocktime import Timestamp

PAGE_SIZE = 100
SESSIONS = {"ann-secret": "ann"}  # replace this with your own login

with Session(engine) as setup, setup.begin():
    setup.merge(User(name="ann"))


def current_user(session: Annotated[str, Cookie()] = "") -> str:
    if session not in SESSIONS:
        raise HTTPException(401)
    return SESSIONS[session]


clock = flocktime.instrument()
app = FastAPI()


class Edit(BaseModel):
    key: str = Field(max_length=200, pattern=r"^[^\x00]*$")  # PostgreSQL cannot store NUL
    value: str | None = Field(max_length=10_000, pattern=r"^[^\x00]*$")
    at: Timestamp
    series: Timestamp


def store(db: Session, user: User, edit: Edit) -> None:
    receipt = db.get(Receipt, (user.name, edit.key, edit.series))
    if receipt is not None and edit.at <= receipt.sent:
        return  # a repeated upload
    stored = db.scalar(select(Cell.at).filter_by(user=user.name, key=edit.key))
    at = clock.admit(edit.at, stored)
    if stored is None or at > stored:
        user.position += 1
        db.merge(Cell(user=user.name, key=edit.key, value=edit.value, at=at, position=user.position))
        db.merge(Receipt(user=user.name, key=edit.key, series=edit.series, sent=edit.at))
        db.execute(delete(Receipt).filter_by(user=user.name, key=edit.key).where(Receipt.sent <= at))


@app.post("/sync")
def sync(
    edits: Annotated[list[Any], Body(max_length=100)],
    since: Annotated[int, Body(ge=0, le=2**53)],
    name: Annotated[str, Depends(current_user)],
    response: Response,
) -> dict[str, Any]:
    errors = {}
    with Session(engine) as db, db.begin():
        # This update locks the user's row, also in SQLite, so positions are committed in order.
        user = db.scalars(update(User).filter_by(name=name).values(position=User.position).returning(User)).one()
        for index, edit in enumerate(edits):
            try:
                store(db, user, Edit.model_validate(edit))
            except ValidationError as error:
                errors[index] = error.errors()[0]["msg"]
        changes = select(Cell.key, Cell.value, Cell.at, Cell.position).where(Cell.user == name, Cell.position > since)
        cells = db.execute(changes.order_by(Cell.position).limit(PAGE_SIZE)).all()
    response.headers["flocktime"] = clock.now().to_hex()  # tells the client the time
    return {"cells": [cell._asdict() for cell in cells], "more": len(cells) == PAGE_SIZE, "errors": errors}


@app.get("/flocktime.js")
def client() -> Response:
    return Response((files("flocktime.web") / "flocktime.js").read_bytes(), media_type="text/javascript")


@app.get("/")
def page() -> Response:
    return FileResponse(Path(__file__).with_name("index.html"))


@app.get("/{name}.js")
def script(name: str) -> Response:
    if name not in ("store", "storage"):
        raise HTTPException(404)
    return FileResponse(Path(__file__).with_name(f"{name}.js"))
