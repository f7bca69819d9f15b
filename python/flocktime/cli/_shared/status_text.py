"""A flock's status as text: for log lines, and as a table on a terminal."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from datetime import timedelta
from typing import TYPE_CHECKING, Final, Literal

from flocktime._common.quoting import printable
from flocktime._common.unix_epoch import UNIX_EPOCH
from flocktime.flock import FlockStatus, PeerStatus, Suspect
from flocktime.flock._os_clocks import distant_os_clocks
from flocktime.flock._problems import distance_text, problems, span, suspects_text
from flocktime.flock._split import has_common_time

if TYPE_CHECKING:
    from rich.console import Console, ConsoleOptions, Group
    from rich.table import Table

#: Of the states of members, and of the verdicts on their clocks.
COLOURS: Final = {
    "synchronised": "green",
    "degraded": "yellow",
    "undecided": "yellow",
    "failed": "red",
    "good": "green",
    "wrong": "red",
    "silent": "dim",
}
#: What a narrow terminal does not show, the least important column first.
_FIRST_TO_GO: Final = ("rate", "delay", "voted", "error", "state", "offset", "verdict")
_ORDER: Final = {"wrong": 0, "good": 1, "listening": 2, "silent": 3}


def ppm(value: float | None) -> str:
    """A rate in parts per million."""
    return "-" if value is None else f"{value:+.2f} ppm"


#: The columns of the table of peers, with the usual width of their values, so that the table does not change all the time.
_COLUMNS: Final[dict[str, tuple[int | None, Callable[[PeerStatus], str]]]] = {
    "peer": (None, lambda peer: peer.name),
    "state": (12, lambda peer: peer.state or "-"),
    "offset": (9, lambda peer: span(peer.offset_us, sign=True)),
    "error": (8, lambda peer: span(peer.error_us)),
    "delay": (8, lambda peer: span(peer.delay_us)),
    "rate": (10, lambda peer: ppm(peer.rate_ppm)),
    "voted": (5, lambda peer: "yes" if peer.voted else "no"),
    "verdict": (9, lambda peer: peer.verdict if peer.os_offset_us is None else f"{peer.verdict} OS clock"),
}


def state_text(status: FlockStatus) -> str:
    """The state, with the reason for a bad one."""
    text = printable(status.state)
    if status.state == "undecided":
        distant = status.distant_peers()
        text += ": too few votes agree to tell which clocks are right"
        text += f"; beyond the drift limit: {suspects_text(distant)}" if distant else ""
    if status.state == "failed":
        text += f": {printable(str(status.io.get('failure')))}"
    return text


def offset_text(status: FlockStatus) -> str:
    """The member's clock compared with the flock."""
    if not status.voters or status.offset_us is None:
        return "unknown offset to the flock: no peer has voted lately"
    if status.state == "undecided":
        return "unknown offset to the flock: its members disagree"
    return compared(-status.offset_us, status.error_us)


def compared(us: float, error_us: float | None = None, other: str = "the flock") -> str:
    error = "" if error_us is None else f" (± {span(error_us)})"
    return f"{span(abs(us))} {'behind' if us < 0 else 'ahead of'} {other}{error}"


def summary(status: FlockStatus) -> list[tuple[str, str]]:
    """A status as rows of a name and a text, the warnings last."""
    rows = [
        ("member", f"{printable(status.name)}, node {status.node:012x}, at {printable(status.address or 'no socket')}"),
        ("state", state_text(status)),
        ("clock", offset_text(status)),
        ("correction", f"rate {ppm(status.rate_ppm)}, slew {ppm(status.slew_ppm + status.utc_slew_ppm)}"),
        ("time", f"{_time_text(status.time_us)}, epoch {status.epoch}"),
    ]
    if status.os_offset_us is not None:
        other = "this member's clock" if status.state == "undecided" else "the flock"
        rows.append(("OS clock", compared(status.os_offset_us - (status.offset_us or 0.0), other=other)))
    if distant := _distant_os_clocks(status):
        rows.append(("OS clocks", f"far from the flock: {suspects_text(distant)}"))
    if status.utc is not None:
        rows.append(("UTC", compared(status.utc.offset_us, status.utc.error_us)))
    if status.reference is not None and has_common_time(status):
        rows.append(("reference", distance_text(status)))
    rows.append(("peers", f"{status.peers_heard} of {len(status.peers)} heard, {status.voters} voted"))
    return rows + [("warning", warning) for warning in problems(status).values()]


def _distant_os_clocks(status: FlockStatus) -> list[Suspect]:
    """The peers whose OS clock is far from the flock, unless the warning about wrong clocks lists them."""
    distant = distant_os_clocks(status)
    return [
        Suspect(peer.name, peer.node, distant[peer.name])
        for peer in status.peers
        if peer.name in distant and peer.node is not None and peer.verdict != "wrong"
    ]


def _time_text(us: int | None) -> str:
    if us is None:
        return "none before the first synchronisation"
    try:
        return f"{UNIX_EPOCH + timedelta(microseconds=us):%Y-%m-%d %H:%M:%S.%f}"[:-4] + " UTC"
    except OverflowError:
        return "after the year 9999"


def status_table(status: FlockStatus, max_peers: int = 40) -> Group:
    """The summary and a table of peers, those with wrong clocks first."""
    from rich.console import Group
    from rich.table import Table
    from rich.text import Text

    about = Table.grid(padding=(0, 2))
    about.add_column(style="bold", no_wrap=True)
    about.add_column(overflow="fold")
    for name, text in summary(status):
        style = {"state": COLOURS.get(status.state, ""), "warning": "yellow"}.get(name, "")
        about.add_row(Text(name), Text(text, style))
    if not status.peers:
        return Group(about)
    more = len(status.peers) - max_peers
    return Group(about, Text(), _PeerTable(status, max_peers), *([Text(f"and {more} more peers")] if more > 0 else []))


class _PeerTable:
    """A table of peers without the columns for which the terminal is too narrow. A name is folded only if it is alone."""

    def __init__(self, status: FlockStatus, max_peers: int) -> None:
        self._peers = sorted(status.peers, key=lambda peer: _ORDER.get(peer.verdict, 0))[:max_peers]
        self._wrong = {suspect.name for suspect in status.wrong}

    def __rich_console__(self, console: Console, options: ConsoleOptions) -> Iterator[Table]:
        shown, unlimited = list(_COLUMNS), options.update(max_width=10_000)
        for unneeded in _FIRST_TO_GO:
            if console.measure(self._table(shown), options=unlimited).maximum <= options.max_width:
                break
            shown.remove(unneeded)
        yield self._table(shown)

    def _table(self, shown: Sequence[str]) -> Table:
        from rich.table import Table
        from rich.text import Text

        table = Table(box=None, pad_edge=False, header_style="bold", padding=(0, 2, 0, 0))
        for heading in shown:
            is_name, width = heading == "peer", _COLUMNS[heading][0]
            justify: Literal["left", "right"] = "right" if heading in ("offset", "error", "delay", "rate") else "left"
            table.add_column(heading, justify=justify, no_wrap=not is_name, min_width=width, overflow="fold")
        for peer in self._peers:
            styles = {"verdict": COLOURS.get(peer.verdict, "")}
            texts = {heading: _COLUMNS[heading][1](peer) for heading in shown}
            if peer.verdict == "wrong" and peer.name not in self._wrong:
                texts["verdict"] = "recovered"
                styles = {}
            cells = (Text(printable(texts[heading]), styles.get(heading, "")) for heading in shown)
            table.add_row(*cells, style="" if peer.is_heard else "dim")
        return table
