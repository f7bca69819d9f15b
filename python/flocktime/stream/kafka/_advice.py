"""Compares the settings of a topic with what a query needs, and logs commands that correct them.

The logged commands never delete messages.
"""

from __future__ import annotations

import shlex
from typing import Any, Final

from flocktime._process.log import logger
from flocktime.stream.kafka._client.topic import Topic
from flocktime.stream.kafka._running.timing import horizon
from flocktime.stream.query import Query
from flocktime.stream.windows import Session

_DAY_MS: Final = 86_400_000


def check_settings(topic: Topic, query: Query) -> None:
    """Log a warning, with the command that corrects it, for each setting that puts results at risk.

    Raises:
        ValueError: The topic is compacted.
    """
    settings = topic.settings()
    if settings is None:
        logger("flocktime.stream").info(
            "the settings of %s are not checked, because the client lacks the DescribeConfigs permission", topic.name
        )
        return
    if "compact" in settings.get("cleanup.policy", ""):
        raise ValueError(
            f"{topic.name} is compacted, and loses messages that windows need. Send the events to a topic that is not compacted. "
            "Do not change the policy of this one: retention would then delete its older keys"
        )
    tool = shlex.join(
        ["kafka-configs.sh", "--bootstrap-server", topic.servers, "--alter", "--topic", topic.name, "--add-config"]
    )
    needed_ms, _ = horizon(query)
    kept_ms = int(settings.get("retention.ms", -1))
    if 0 <= kept_ms < needed_ms:
        needed = f"{needed_ms / 1000} s"
        if isinstance(query.windowed.window, Session):
            needed += " plus your longest session"
        why = f"keeps messages for {kept_ms / 1000} s, but a restart needs the last {needed}. To add a spare day, run"
        logger("flocktime.stream").warning("%s %s: %s retention.ms=%s", topic.name, why, tool, needed_ms + _DAY_MS)
    max_delay_s: Any = query.windowed.stream.max_delay or 0
    accepted_lead_ms = settings.get("message.timestamp.after.max.ms")  # Kafka has this setting since 3.6.
    is_limited = accepted_lead_ms is not None and int(accepted_lead_ms) < 1000 * max_delay_s
    if settings.get("message.timestamp.type") == "CreateTime" and not is_limited:
        why = (
            "uses its producers' timestamps, so a producer with a fast clock can make other producers' records late. "
            "To use the broker's time instead, which changes the timestamps of new messages for all consumers, run"
        )
        logger("flocktime.stream").warning("%s %s: %s message.timestamp.type=LogAppendTime", topic.name, why, tool)
