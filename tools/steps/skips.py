"""Lists the tests that pytest skipped, by reason, and compares the reasons with ``expected_skips.toml``."""

import ast
import tomllib
from collections import Counter
from fnmatch import fnmatchcase
from pathlib import Path
from xml.etree import ElementTree

EXPECTED = Path(__file__).with_name("expected_skips.toml")


def reasons(report: Path) -> Counter[str]:
    """Count the skipped tests of a report by their reason. A module that was skipped as a whole counts once."""
    found: Counter[str] = Counter()
    for skipped in ElementTree.parse(report).iter("skipped"):
        reason = skipped.get("message", "")
        if reason == "collection skipped":  # then the text is a tuple of the file, the line and the reason
            reason = ast.literal_eval(skipped.text or "")[2].removeprefix("Skipped: ")
        found[reason] += 1
    return found


def check(report: Path, *, strict: bool) -> bool:
    """Print the skips of a JUnit report that is named after its step. With ``strict``, return whether all are expected."""
    expected = tomllib.loads(EXPECTED.read_text(encoding="utf-8"))
    step = report.stem.partition("-")[0]
    patterns = expected["everywhere"] + expected.get(step, [])
    unexpected = 0
    for reason, count in reasons(report).most_common():
        remark = ""
        if strict and not any(fnmatchcase(reason, pattern) for pattern in patterns):
            unexpected += count
            remark = "  NOT EXPECTED"
        print(f"{count:5} skipped in {report.stem}: {reason}{remark}")
    if unexpected:
        print(f"{unexpected} skips are not expected. Install what they need, or add the reason to {EXPECTED.name}.")
    return not unexpected
