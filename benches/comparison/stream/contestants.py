"""One job on each engine, written as its documentation recommends: count events per key and second, by their own time.

Each function takes events in the order of their arrival, and how many the engine reads at once if it can choose. It returns the
final counts by key and second. The function for Bytewax is in ``on_bytewax.py``.
"""

from __future__ import annotations

import asyncio
import logging
from collections import defaultdict
from contextvars import copy_context
from datetime import timedelta
from tempfile import TemporaryDirectory
from typing import TYPE_CHECKING, Any

from benches.comparison.stream.on_loop import plain_loop
from benches.comparison.stream.workload import DELAY_MS, SECOND_MS, Counts, Event, milliseconds

import flocktime.stream as fs

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

__all__ = ["CONTESTANTS"]

_EVENTS = fs.Stream(time="at", arrival="received", max_delay=DELAY_MS / 1000)
_PER_SECOND = _EVENTS.window(fs.Tumbling(1), by="key").agg(n=fs.count())


def flocktime(events: Sequence[Event], _batch: int) -> Counts:
    return {
        (pane.key, milliseconds(pane.start)): pane.value["n"] for pane in _PER_SECOND.run(events, aside=lambda _: None)
    }


def quix(events: Sequence[Event], _batch: int) -> Counts:
    """The steps of ``Application.run`` for each message, without the ones that need a broker."""
    import quixstreams.dataframe.windows.aggregations as agg
    from quixstreams import Application
    from quixstreams.context import set_message_context
    from quixstreams.models import MessageContext, Topic, TopicConfig

    logging.getLogger("quixstreams").setLevel(logging.CRITICAL)  # it would report that there is no broker
    counts: Counts = {}
    with TemporaryDirectory() as folder:
        app = Application(
            "127.0.0.1:1",
            state_dir=folder,
            use_changelog_topics=False,
            producer_extra_config={"test.mock.num.brokers": 1},
        )
        topic = Topic("events")
        topic.broker_config = TopicConfig(1, 1, extra_config={"retention.ms": "-1"})
        windows = app.dataframe(topic).tumbling_window(SECOND_MS, DELAY_MS, on_late=lambda *_: False)
        panes = windows.agg(n=agg.Count()).final()
        handle = panes.compose(
            sink=lambda pane, key, _time, _headers: counts.__setitem__((key, pane["start"]), pane["n"])
        )["events"]
        context = app._processing_context
        context.init_checkpoint()
        app._state_manager.on_partition_assign(panes.stream_id, 0, {})
        # A window is emitted when a later message with its key comes.
        end = events[-1]["received"] + timedelta(milliseconds=10 * DELAY_MS)
        closing = [{"at": end, "key": key} for key in {event["key"] for event in events}]
        for position, event in enumerate([*events, *closing]):
            message = copy_context()
            message.run(set_message_context, MessageContext("events", 0, position, 0))
            message.run(handle, event, event["key"], milliseconds(event["at"]), None)
            context.commit_checkpoint()
        app._state_manager.on_partition_revoke(panes.stream_id, 0)
    return counts


def faust(events: Sequence[Event], _batch: int) -> Counts:
    """An agent in its test mode, which needs no broker. Closed windows are removed each second, as in Faust's example."""
    import faust

    class Message(faust.Record):  # type: ignore[misc]
        at: float
        key: str

    counts: Counts = {}

    def close(window: Any, count: int) -> None:
        key, (start, _) = window
        counts[key, round(start * 1000)] = count

    async def run() -> None:
        app = faust.App("counts", broker="kafka://127.0.0.1:1", store="memory://")
        table = app.Table("counts", default=int, on_window_close=close).tumbling(1.0, expires=DELAY_MS / 1000)
        per_second = table.relative_to_field(Message.at)

        async def clean() -> None:
            while True:
                await asyncio.sleep(1)
                await table.table._del_old_keys()

        @app.agent(app.topic("events", value_type=Message))
        async def count(messages: Any) -> None:
            async for message in messages:
                per_second[message.key] += 1

        async with count.test_context() as agent:
            cleaner = asyncio.create_task(clean())
            for event in events:
                await agent.put(Message(at=event["at"].timestamp(), key=event["key"]), wait=False)
            while agent.processed_offset < len(events):
                await asyncio.sleep(0.01)
            cleaner.cancel()
        for window, n in table.table.data.items():
            close(window, n)

    asyncio.run(run())
    return counts


def streamz(events: Sequence[Event], _batch: int) -> Counts:
    """It has no windows by the time of events, so a function with state does the work of the plain loop."""
    from streamz import Stream

    def count(state: Any, event: Event) -> Any:
        complete, seconds = state
        closed: list[Any] = []
        at = milliseconds(event["at"])
        if (at - DELAY_MS) // SECOND_MS > complete:
            complete = (at - DELAY_MS) // SECOND_MS
            closed = [(second, seconds.pop(second)) for second in list(seconds) if second < complete]
        if at // SECOND_MS >= complete:
            seconds[at // SECOND_MS][event["key"]] += 1
        return (complete, seconds), closed

    counts: Counts = {}

    def save(closed: list[Any]) -> None:
        counts.update({(key, second * SECOND_MS): n for second, keys in closed for key, n in keys.items()})

    seconds: dict[int, dict[str, int]] = defaultdict(lambda: defaultdict(int))
    source = Stream()
    source.accumulate(count, start=(0, seconds), returns_state=True).sink(save)
    for event in events:
        source.emit(event)
    save(list(seconds.items()))
    return counts


CONTESTANTS: dict[str, Callable[[Sequence[Event], int], Counts]] = {
    "plain loop": plain_loop,
    "flocktime": flocktime,
    "streamz": streamz,
    "Quix Streams": quix,
    "Faust": faust,
}
