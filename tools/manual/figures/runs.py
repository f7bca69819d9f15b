"""The recorded runs of ``python -m benches publish``. Each page of figures has one run."""

from __future__ import annotations

import json
import re
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import TypedDict

ROOT = Path(__file__).parents[3]
RESULTS = ROOT / "benches/results"


class Record(TypedDict):
    """What one command has measured. ``machine`` includes the versions of flocktime and Python."""

    command: str
    machine: dict[str, str | int]
    figures: dict[str, float]


@dataclass(frozen=True)
class Run:
    """The date of a run, and its records by the names in ``benches/publish/plan.py``."""

    date: str
    records: dict[str, Record]

    @classmethod
    def load(cls, page: str) -> Run:
        return cls(**json.loads((RESULTS / f"{page}.json").read_text(encoding="utf-8")))

    def save(self, page: str) -> None:
        (RESULTS / f"{page}.json").write_text(json.dumps(asdict(self), indent=1) + "\n", encoding="utf-8")

    def __getitem__(self, name: str) -> dict[str, float]:
        """The figures of a record."""
        return self.records[name]["figures"]

    @property
    def processor(self) -> str:
        """The name of the processor, without its trademark signs."""
        return re.sub(r"\((R|TM)\)| Processor| CPU", "", str(self.shared("processor")))

    @property
    def python(self) -> str:
        """The interpreter without its patch level, which can differ between the builds with and without the GIL."""
        versions = {str(record["machine"]["python"]).rpartition(".")[0] for record in self.records.values()}
        return " and ".join(sorted(versions))

    def shared(self, fact: str) -> str | int:
        """Return a fact about the machine, such as ``processor``.

        Raises:
            ValueError: The records disagree about it.
        """
        first, *others = sorted({record["machine"][fact] for record in self.records.values()})
        if others:
            raise ValueError(f"one page has several values of {fact!r}, {[first, *others]}: publish it again")
        return first
