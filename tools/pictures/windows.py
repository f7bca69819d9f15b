"""When a window closes, for the guide to stream windows. Each result in the picture is the output of a real run."""

from typing import NamedTuple

from tools.pictures import svg

import flocktime.stream as fs

SIZE = 60
MAX_DELAY = 30
LATENESS = 30
#: The event time and the arrival of each record, in order of arrival.
RECORDS = [(10, 16), (135, 28), (45, 72), (82, 94), (35, 106), (20, 132)]

LEFT = 16
PIXELS_PER_SECOND = 3
FIRST_ROW = 74
ROW_HEIGHT = 42
LABELS = 440
BOTTOM = FIRST_ROW + ROW_HEIGHT * len(RECORDS) - 18


class Label(NamedTuple):
    colour: str
    explanation: str
    output: str


def label(output: list[fs.Pane | fs.Aside]) -> Label:
    """Describe what the run has emitted for one record."""
    match output:
        case []:
            return Label("blue", "Counted in the first window", "no output yet")
        case [fs.Aside(reason="future")]:
            return Label("red", "Dated too far in the future", 'aside: reason="future"')
        case [fs.Aside(reason="late")]:
            return Label("red", "Too late for the first window", 'aside: reason="late"')
        case [fs.Pane(kind="on-time", value=value)]:
            return Label("", "Its arrival closes the first window", f'pane: n={value["n"]}, kind="on-time"')
        case [fs.Pane(kind="late", value=value)]:
            return Label("amber", "Corrects the first window", f'pane: n={value["n"]}, kind="late"')
    raise ValueError(f"the picture has no label for {output}")


def x(seconds: float) -> float:
    return LEFT + seconds * PIXELS_PER_SECOND


def phases() -> list[str]:
    """The phases of the first window as bands, with the time axis below them."""
    elements = [svg.text(x(0), BOTTOM + 18, "0", "middle")]
    start = 0
    for length, name, argument, opacity in [
        (SIZE, "the first window", f"Tumbling({SIZE})", 0.24),
        (MAX_DELAY, "still open", "max_delay", 0.15),
        (LATENESS, "corrections", "lateness", 0.08),
    ]:
        middle = x(start + length / 2)
        elements += [
            svg.box(x(start), 6, length * PIXELS_PER_SECOND - 2, BOTTOM - 6, "grey", opacity=opacity),
            svg.text(middle, 26, name, "middle"),
            svg.text(middle, 44, argument, "middle code"),
            svg.text(x(start + length), BOTTOM + 18, f"{start + length} s", "middle"),
        ]
        start += length
    return elements


def draw() -> str:
    stream = fs.Stream(time="at", arrival="received", unit="s", max_delay=MAX_DELAY)
    run = stream.window(fs.Tumbling(SIZE), lateness=LATENESS).agg(n=fs.count()).start()
    elements = phases()
    for row, (at, received) in enumerate(RECORDS):
        colour, explanation, output = label(run.feed([{"at": at, "received": received}]))
        y = FIRST_ROW + ROW_HEIGHT * row
        elements += [
            svg.dot(x(at), y, colour),
            svg.arrow(x(at), x(received), y, colour),
            svg.text(LABELS, y - 2, explanation, colour),
            svg.text(LABELS, y + 14, output, f"{colour} code"),
        ]
    legend = "Each arrow is one record. It leads from the event time (●) to the arrival."
    elements.append(svg.text(LEFT - 4, BOTTOM + 46, legend))
    return svg.picture("Six records, and whether the window from 0 to 60 s counts them", BOTTOM + 58, elements)
