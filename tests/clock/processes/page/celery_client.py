"""Sends tasks. Prints for each a timestamp before and after it, what this process follows, and the result of the task."""

from __future__ import annotations

from tests.celery_on_files import wait
from tests.clock.processes.page.celery_app import clock, issue
from tests.clock.processes.page.work import followed

TASKS, EACH = 60, 20


def main() -> None:
    """Send all tasks at once."""
    sent = [(clock.now().to_hex(), issue.delay(EACH)) for _ in range(TASKS)]
    for before, result in sent:
        follows, pid, number, issued = wait(result)
        print(before, clock.now().to_hex(), followed(clock), follows, pid, number, *issued)


if __name__ == "__main__":
    main()
