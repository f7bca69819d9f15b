"""A flock that converges and outvotes one clock, for the guide to flocks. The data is from the simulator."""

from tools.pictures import svg

from flocktime.simulation import Outcome, simulate

MEMBERS = 5
WRONG_MEMBER = MEMBERS - 1
OS_ERROR_S = 1.2
SCENARIO = {
    "nodes": MEMBERS,
    "sample_every_s": 0.05,
    "clocks": {"offset_sd_ms": 150},
    "faults": [{"members": {"list": [WRONG_MEMBER]}, "kind": {"os_set": {"offset_s": OS_ERROR_S}}}],
}
#: The members start during the first second, so the picture begins after it.
TIMES_S = [step / 20 for step in range(20, 101)]
TOP = 34
BOTTOM = 280


def x(seconds: float) -> float:
    return 72 + (seconds - TIMES_S[0]) * 152


def y(offset_s: float) -> float:
    return 240 - offset_s * 130


def offset_s(outcome: Outcome, member: int) -> float:
    """The member's clock minus the median clock, at the end of a run."""
    offset_ns = outcome.members[member].offset_ns
    assert offset_ns is not None
    return offset_ns / 1e9


def axes() -> list[str]:
    elements = [svg.text(12, 20, "Offset of each member's clock from the median", "bold")]
    for offset, name in [(0.0, "0"), (0.5, "+0.5 s"), (1.0, "+1 s")]:
        elements += [
            svg.line([(x(TIMES_S[0]), y(offset)), (x(TIMES_S[-1]), y(offset))], "grey thin"),
            svg.text(x(TIMES_S[0]) - 8, y(offset) + 5, name, "grey end"),
        ]
    for seconds in TIMES_S[::20]:
        elements.append(svg.text(x(seconds), BOTTOM + 18, f"{seconds:.0f} s", "grey middle"))
    elements.append(svg.text(x(3), BOTTOM + 38, "time since the start", "grey middle"))
    return elements


def is_settled(outcome: Outcome) -> bool:
    """Whether all members are synchronised, and the others report the wrong member."""
    is_synchronised = all(member.state == "synchronised" for member in outcome.members)
    return is_synchronised and all(member.accuses == (WRONG_MEMBER,) for member in outcome.members[:WRONG_MEMBER])


def draw() -> str:
    # An outcome contains the members' offsets only for the end of the run. Runs with one seed differ only in where they end.
    outcomes = [simulate({**SCENARIO, "seconds": seconds}, seed=1) for seconds in TIMES_S]
    settled_x = x(next(filter(is_settled, outcomes)).seconds)
    flock_error_ns = outcomes[-1].series[-1].offset_ns
    assert flock_error_ns is not None
    os_y = y(OS_ERROR_S - flock_error_ns / 1e9)

    elements = [svg.box(settled_x, TOP, x(TIMES_S[-1]) - settled_x, BOTTOM - TOP, "grey", opacity=0.12), *axes()]
    for member in reversed(range(MEMBERS)):
        points = [(x(outcome.seconds), y(offset_s(outcome, member))) for outcome in outcomes]
        elements.append(svg.line(points, "red" if member == WRONG_MEMBER else "blue"))
    elements += [
        svg.line([(x(TIMES_S[0]), os_y), (x(TIMES_S[-1]), os_y)], "red dashed"),
        svg.text(x(2.1), os_y - 10, "The OS clock of one host stays wrong.", "red"),
        svg.text(x(2.1), y(0.75), "Its member is outvoted, and", "red"),
        svg.text(x(2.1), y(0.75) + 18, "steps to the flock's time.", "red"),
        svg.text(x(2.1), y(0) + 26, "The other four converge.", "blue"),
        svg.text(settled_x + 10, y(0) - 44, "All are synchronised."),
        svg.text(settled_x + 10, y(0) - 26, "The host is reported."),
    ]
    return svg.picture("Five members converge, and outvote one wrong clock", BOTTOM + 50, elements)
