"""Where ``flocktime merge`` ends a record if a wrapper puts a time on every line."""

from __future__ import annotations

import pytest

from tests.logs.samples import at_s, ordinary, text_of

PREFIXES = {
    "compose": "api-1  | {:%Y-%m-%dT%H:%M:%S.%f}000Z ",
    "kubectl": "[pod/api-1/app] {:%Y-%m-%dT%H:%M:%S.%f}000Z ",
    "journald": "{:%Y-%m-%dT%H:%M:%S.%f}+00:00 host-1 api[7]: ",
}
JAVA_FRAME = "\tat shop.Job.run(Job.java:41)"
PYTHON_FRAME = ['  File "/app/job.py", line 7, in run', "    step()"]
STACKS = {
    "Node": ["Error: failed", "    at connect (/app/db.js:7:9)"],
    "a label": ["Warning: failed", "    at connect (/app/db.js:7:9)"],
    "Java": ["java.io.IOException: failed", JAVA_FRAME, "Caused by: java.lang.Error", JAVA_FRAME, "\t... 9 more"],
    "Python": ["Traceback (most recent call last):", *PYTHON_FRAME, "ValueError: failed"],
}


def wrapped(seconds, text, wrapper="compose"):
    return PREFIXES[wrapper].format(at_s(seconds).to_datetime()) + text


def since(seconds):
    return "--since", at_s(seconds).to_datetime().isoformat()


@pytest.mark.parametrize("wrapper", PREFIXES)
@pytest.mark.parametrize("stack", STACKS)
def test_steady_stack_traces_are_separate_records(stack, wrapper, merge) -> None:
    """With two errors per second, ``--since`` loses at most the errors of one second, and splits no stack trace."""
    lines = [wrapped(number / 2, text, wrapper) for number in range(18) for text in STACKS[stack]]
    _, output, _ = merge("--no-prefix", *since(4), a=lines)
    errors = output.count(b"failed")
    assert 8 <= errors <= 10
    assert output == text_of(lines[-errors * len(STACKS[stack]) :])


def test_steady_indented_output_is_no_endless_record(merge) -> None:
    """The record ends at the first pause after ten seconds."""
    lines = [wrapped(0, "progress"), *(wrapped(number / 2, f"\tstep {number}") for number in range(1, 60))]
    assert merge("--no-prefix", *since(1), a=lines)[1] == text_of(lines[20:])


def test_equal_padding_is_no_continuation(merge) -> None:
    """Two daemons pad their log levels, and take turns in a file that is already sorted."""
    lines = [
        f"{at_s(step).to_datetime():%b %d %H:%M:%S} host-1 {daemon}:  notice: step {step}"
        for step in range(8)
        for daemon in ("controller[10]", "executor[11]")
    ]
    assert merge("--no-prefix", a=lines)[1] == text_of(lines)


@pytest.mark.parametrize(
    ("texts", "pause_s"),
    [
        ([ordinary("asctime", 0), *["server:", "  port: 80", "  hosts:", "    - a"] * 20], 0.1),
        ([ordinary("asctime", 0), *STACKS["Java"], *STACKS["Java"][2:] * 5], 0.4),
        ([ordinary("asctime", 0), "Traceback (most recent call last):", *PYTHON_FRAME * 9, "ValueError: no"], 0.4),
        ([ordinary("asctime", 0), *["  - item"] * 11_000], 0.001),
        ([" WARN failed", "  in step 7", "java.io.IOException: closed", JAVA_FRAME], 0.002),
        (["     ERROR   Exception in ASGI application", *STACKS["Python"]], 0.002),
        (["  express:router dispatch", "Error: failed", "    at f (/app/a.js:3:1) {", "  errno: 2", "}"], 0.002),
        (PYTHON_FRAME * 2, 0.002),
        (["  + Exception Group Traceback (most recent call last):", "  | ExceptionGroup: 1", "  +-+--- 1 ---"], 0.002),
    ],
    ids=[
        "YAML",
        "Java",
        "Python",
        "11 s without a pause",
        "a padded level",
        "Python below a wider padding",
        "Node below a padded line",
        "print_stack",
        "an exception group",
    ],
)
def test_a_slow_or_indented_record_stays_whole(texts, pause_s, merge) -> None:
    """A line of another service, written just after the record began, follows the whole record."""
    record = [wrapped(number * pause_s, text) for number, text in enumerate(texts)]
    other = wrapped(0.0005, "restarting")
    assert merge("--no-prefix", a=record, b=[other])[1] == text_of([*record, other])
