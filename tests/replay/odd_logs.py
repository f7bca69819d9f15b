"""Logs of any size that would make a careless reader search all that it has read before, again and again."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator
from typing import Any

__all__ = ["ODD_LOGS"]


def _spans(rows: Iterator[dict[str, Any]]) -> str:
    return "\n".join(json.dumps({"traceId": "1"} | row) for row in rows)


#: The text of each, which grows in proportion to a number.
ODD_LOGS: dict[str, Callable[[int], str]] = {
    "clients that share an id with children": lambda size: _spans(
        {
            "id": "1" if at % 2 else f"{at + 2:x}",
            "parentId": "9" if at % 2 else "1",
            "kind": "CLIENT",
            "timestamp": at + 1,
        }
        for at in range(size)
    ),
    "a chain of spans without a start": lambda size: _spans(
        {"id": f"{at + 2:x}", "parentId": f"{at + 1:x}", "timestamp": at % 2} for at in range(size)
    ),
    "damaged lines between spans": lambda size: '{"traceId":"1","id":"2","timestamp":5}\n{"traceId": "\n' * size,
    "damaged lines behind a string without an end": lambda size: '[{"a": "x\n' + "{x},\n" * size * 5,
    "values in one line": lambda size: '{"a": 1}\n' + '"a",' * size * 2,
    "documents without an end": lambda size: '{"x":[\n' * (size // 40) + "1," * size * 50,
    "braces in one line": lambda size: 'a {"a":1} x\nb ' + '{"' * size * 20,
    # From 400,000 characters on, each one takes about 2.5 times as long as in a shorter log. It grows no further.
    "brackets": lambda size: "[" * size * 400,
    "a string without an end": lambda size: '[{"a": "' + "x" * size * 50,
    "blanks in one line": lambda size: 'a {"a":1} x\n' + ("a" + " " * size * 20 + "{") * 2,
    "blank lines after JSON": lambda size: 'a {"a":1}\nb {"c": "' + "x" * size * 5 + '"}' + "\n" * size * 5,
    "a message of many lines": lambda size: 'a {"a":1}\n' + 'b {"c": 1}\n' * size,
    "digits": lambda size: 'a {"a":1}\n' + "1" * size * 20,
}
