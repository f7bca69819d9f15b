"""Packed vector clocks compare like single entries, with work in proportion to the causal edges."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING

import pytest

from flocktime.replay import LogError, replay
from flocktime.replay._formats._packed_clocks import PackedClocks
from tests.tracing import count_steps

from .logs import recorded

if TYPE_CHECKING:
    from random import Random

Clock = dict[str, int]


def entry_by_entry(clocks: list[Clock], position: int, causes: dict[str, int]) -> tuple[str | None, set[str]]:
    """The same comparison by definition, one entry after the other."""
    for name, cause in causes.items():
        if any(clocks[position].get(other, 0) < count for other, count in clocks[cause].items()):
            return name, set()
    return None, {
        name
        for name, cause in causes.items()
        if not any(
            clocks[other].get(name, 0) >= clocks[cause][name] for rival, other in causes.items() if rival != name
        )
    }


def all_know_all(hosts: int, rounds: int) -> str:
    """A log in which every host knows every event of the previous round."""
    names = [f"h{number}" for number in range(hosts)]
    rows = []
    for turn in range(1, rounds + 1):
        known = dict.fromkeys(names, turn - 1) if turn > 1 else {}
        rows += [f"{name} {json.dumps(known | {name: turn})}\nround {turn}\n" for name in names]
    return "".join(rows)


@pytest.mark.slow
@pytest.mark.parametrize("hosts", [3, 20, 400])
def test_packed_clocks_compare_like_single_entries(hosts: int, rng: Random) -> None:
    """Random clocks of few or many hosts, merged or not, give the same unmerged host and the same senders."""
    names = [f"h{number}" for number in range(hosts)]
    outcomes = set()
    for _ in range(300 if hosts < 10 else 60):
        most = rng.choice((1, 2, 7, 8, 1000))
        heard = rng.sample(names, rng.randint(1, min(hosts, 12)))
        clocks = [
            {name: rng.randint(0, most) for name in rng.sample(names, rng.randint(0, hosts))} | {host: most}
            for host in heard
        ]
        event = {name: max(clock.get(name, 0) for clock in clocks) for name in names}
        if rng.random() < 0.5:
            name = rng.choice(names)
            event[name] = max(0, event[name] - 1)
        clocks.append(event)
        causes = {host: position for position, host in enumerate(heard)}
        found = PackedClocks(clocks, dict.fromkeys(names, most)).compare(len(heard), causes)
        assert found == entry_by_entry(clocks, len(heard), causes)
        outcomes.add((found[0] is None, len(found[1]) in (0, len(heard))))
    assert len(outcomes) == 3  # an unmerged clock; all or no causes are senders; some are


@pytest.mark.slow
def test_work_grows_with_the_number_of_edges() -> None:
    """Twice the hosts have four times the edges and need about four times the work; entry by entry it would be eight."""
    small, large = count_steps(recorded, all_know_all(30, 3)), count_steps(recorded, all_know_all(60, 3))
    assert large < 5 * small


@pytest.mark.slow
def test_hundreds_of_hosts_that_know_each_other() -> None:
    """If every host hears from all others in each round, every edge is a message."""
    recording = recorded(all_know_all(150, 3))
    assert sum(edge.is_message for edge in recording.edges) == 2 * 150 * 149
    assert replay(recording).contradictions == 0


@pytest.mark.slow
def test_an_unmerged_entry_is_found_among_hundreds() -> None:
    """The error names the event and both counts, also if the clocks have many entries."""
    text = all_know_all(300, 2) + 'last {"last":1, "h299":2, "h7":1}\nx\n'
    with pytest.raises(
        LogError, match=r"names event 2 of 'h299', which knew event 1 of 'h0'; the clock itself names only 0"
    ):
        recorded(text)
