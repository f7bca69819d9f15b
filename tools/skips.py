"""List the tests that pytest skipped, by reason: ``python tools/skips.py [--strict] STEP.xml ...``.

Each file is the JUnit report of one step of ``./check``. With ``--strict``, the exit code is 1 if a reason is not in
``expected_skips.toml``.
"""

import argparse
import ast
import sys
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


def main(arguments: list[str]) -> int:
    """Print the list, and return the exit code."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--strict", action="store_true", help="fail if a skip is not expected")
    parser.add_argument("reports", nargs="*", type=Path)
    options = parser.parse_args(arguments)
    expected = tomllib.loads(EXPECTED.read_text(encoding="utf-8"))
    unexpected = 0
    for report in options.reports:
        step = report.stem.partition("-")[0]  # without the version of Python
        patterns = expected["everywhere"] + expected.get(step, [])
        for reason, count in reasons(report).most_common():
            is_expected = any(fnmatchcase(reason, pattern) for pattern in patterns)
            remark = ""
            if options.strict and not is_expected:
                unexpected += count
                remark = "  NOT EXPECTED"
            print(f"{count:5} skipped in {report.stem}: {reason}{remark}")
    if unexpected:
        print(
            f"{unexpected} skips are not expected. Install what they need, or add the reason to tools/{EXPECTED.name}."
        )
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
