"""What the relay knows about Kafka's protocol: the kinds of requests, and how to put an error code into a reply.

The patterns fit the request versions that the pinned confluent-kafka uses with the Kafka of ``pom.xml``. If a pattern no longer
matches after an upgrade, the sweep fails because that fault was never applied.
"""

from __future__ import annotations

import re
from typing import NamedTuple

#: The name of each topic begins with this prefix. No topic has the second prefix, which has the same length.
TOPIC_PREFIX = "sweep"
_UNKNOWN_PREFIX = "SWEEP"

#: By API key.
_KINDS = {
    1: "Fetch",
    2: "ListOffsets",
    3: "Metadata",
    8: "OffsetCommit",
    9: "OffsetFetch",
    10: "FindCoordinator",
    11: "JoinGroup",
    12: "Heartbeat",
    13: "LeaveGroup",
    14: "SyncGroup",
    15: "DescribeGroups",
    18: "ApiVersions",
    23: "OffsetForLeaderEpoch",
    32: "DescribeConfigs",
    68: "ConsumerGroupHeartbeat",
    69: "ConsumerGroupDescribe",
    71: "GetTelemetrySubscriptions",
}
_FOR_LEADER = {"Fetch", "ListOffsets", "OffsetForLeaderEpoch"}
_FOR_COORDINATOR = {
    "OffsetCommit",
    "OffsetFetch",
    "JoinGroup",
    "Heartbeat",
    "LeaveGroup",
    "SyncGroup",
    "DescribeGroups",
    "ConsumerGroupHeartbeat",
    "ConsumerGroupDescribe",
}

_CODES = {
    "UNKNOWN_TOPIC_OR_PARTITION": 3,
    "LEADER_NOT_AVAILABLE": 5,
    "NOT_LEADER_OR_FOLLOWER": 6,
    "COORDINATOR_LOAD_IN_PROGRESS": 14,
    "NOT_COORDINATOR": 16,
    "FENCED_LEADER_EPOCH": 74,
    "OFFSET_NOT_AVAILABLE": 78,
}


class Errors(NamedTuple):
    """The retriable errors of one kind of request.

    Attributes:
        names: The errors that the sweep tries.
        place: A pattern for the error codes in the reply, after the correlation id.
        hides_topic: Whether the broker is asked for an unknown topic. It then does nothing, and its reply has no results.
    """

    names: list[str]
    place: bytes
    hides_topic: bool = False


_UNKNOWN = "UNKNOWN_TOPIC_OR_PARTITION"
_OF_LEADER = [_UNKNOWN, "NOT_LEADER_OR_FOLLOWER", "OFFSET_NOT_AVAILABLE"]
_OF_COORDINATOR = ["COORDINATOR_LOAD_IN_PROGRESS", "NOT_COORDINATOR"]
_AFTER_THROTTLE_TIME = rb"(?<=\A.{4})\0\0"

ERRORS = {
    "Metadata": Errors([_UNKNOWN, "LEADER_NOT_AVAILABLE"], rb"\0\x03(?=.SWEEP)", hides_topic=True),
    "DescribeConfigs": Errors([_UNKNOWN], rb"\0\x03(?=.*SWEEP)", hides_topic=True),
    # The timestamp and the offset that follow the code are -1.
    "ListOffsets": Errors(_OF_LEADER, rb"\0\x03(?=\xff{16})", hides_topic=True),
    # The code of the first partition. A fetch identifies its topic by id.
    "Fetch": Errors(_OF_LEADER, rb"(?<=\A.{33})\0\0"),
    # The code precedes the partition's number, and an epoch and an offset of -1.
    "OffsetForLeaderEpoch": Errors(
        [_UNKNOWN, "NOT_LEADER_OR_FOLLOWER", "FENCED_LEADER_EPOCH"], rb"\0\x03(?=.{4}\xff{12})", hides_topic=True
    ),
    # The code follows the partition's number, which is 0 or 1.
    "OffsetCommit": Errors([_UNKNOWN, *_OF_COORDINATOR], rb"(?<=\0\0\0[\0\x01])\0\x03(?=\0)", hides_topic=True),
    # The code of the whole group is the last field.
    "OffsetFetch": Errors(_OF_COORDINATOR, rb"\0\0(?=\0\0\Z)", hides_topic=True),
    "FindCoordinator": Errors(["COORDINATOR_LOAD_IN_PROGRESS"], _AFTER_THROTTLE_TIME),
    # The first reply has the code MEMBER_ID_REQUIRED.
    "JoinGroup": Errors(_OF_COORDINATOR, rb"(?<=\A.{4})\0[\0\x4f]"),
    "SyncGroup": Errors(_OF_COORDINATOR, _AFTER_THROTTLE_TIME),
    "Heartbeat": Errors(_OF_COORDINATOR, _AFTER_THROTTLE_TIME),
    "LeaveGroup": Errors(_OF_COORDINATOR, _AFTER_THROTTLE_TIME),
    "ConsumerGroupHeartbeat": Errors(_OF_COORDINATOR, rb"(?<=\A.{5})\0\0"),
}


def kind_of(request: bytes) -> str:
    """The name of the request's API. Metadata without the topic is counted separately, because it has no error codes."""
    key = int.from_bytes(request[:2])
    kind = _KINDS.get(key, f"ApiKey{key}")
    if kind == "Metadata" and TOPIC_PREFIX.encode() not in request:
        return "MetadataOfBrokers"
    return kind


def role_of(kind: str) -> str:
    """Which broker of a cluster receives this kind of request."""
    if kind in _FOR_LEADER:
        return "leader"
    if kind in _FOR_COORDINATOR:
        return "coordinator"
    return "any"


def is_error(name: str) -> bool:
    return name in _CODES


def prepared_for_error(request: bytes) -> bytes:
    """The request to send instead, so that ``with_error`` can change its reply."""
    if ERRORS[kind_of(request)].hides_topic:
        return request.replace(TOPIC_PREFIX.encode(), _UNKNOWN_PREFIX.encode())
    return request


def with_error(reply: bytes, kind: str, error: str) -> tuple[bytes, bool]:
    """The reply with this error, and whether the place of the error code was found."""
    correlation_id = reply[:4]
    code = _CODES[error].to_bytes(2)
    body, count = re.subn(ERRORS[kind].place, lambda _: code, reply[4:], flags=re.DOTALL)
    return correlation_id + body.replace(_UNKNOWN_PREFIX.encode(), TOPIC_PREFIX.encode()), count > 0
