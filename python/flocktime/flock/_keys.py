"""Cluster keys: the shared secrets with which the members of a flock authenticate their packets."""

from __future__ import annotations

import base64
import re
import secrets

from flocktime._common.arguments import integer
from flocktime._common.errors import InvalidKey

_SECRET_BYTES = 32  # as long as the hash that it is used with
_IDS = range(1, 65536)
_LENGTHS = range(16, 65)
_MAX_KEYS = 16
_KEY = re.compile(r"(?P<id>[1-9][0-9]{0,4}):(.*)", re.DOTALL)
_SECRET = re.compile(r"(?<=\d:)[\w-]{22,}")  # 16 bytes are 22 characters


def new_key(key_id: int | None = None) -> str:
    """Generate a random cluster key, in the form ``ID:SECRET``.

    Every packet contains the id of the key that signed it, so that members can accept two keys during a key rotation.

    Args:
        key_id: the key's id, 1 to 65535. The default is a random id.

    Raises:
        InvalidKey: the id is out of range.

    >>> key = new_key(7)
    >>> key.startswith("7:"), len(key)
    (True, 45)
    """
    if key_id is None:
        key_id = secrets.choice(_IDS)
    try:
        key_id = integer("key_id", key_id, _IDS[0], _IDS[-1])
    except (TypeError, ValueError):
        raise InvalidKey(f"key_id must be an int from 1 to 65535, got {hide_secrets(repr(key_id))}") from None
    return f"{key_id}:{base64.urlsafe_b64encode(secrets.token_bytes(_SECRET_BYTES)).decode().rstrip('=')}"


def hide_secrets(text: str) -> str:
    """The text without the secrets of any keys, for errors about a misplaced key. Call it before you shorten the text."""
    return _SECRET.sub("...", text)


def split_keys(text: str) -> list[str]:
    """The keys in a variable or a file. Commas and whitespace separate them, and a line that begins with ``#`` is a comment."""
    lines = [line for line in text.splitlines() if not line.lstrip().startswith("#")]
    return " ".join(lines).replace(",", " ").split()


def checked_keys(keys: str | tuple[str, ...] | list[str]) -> tuple[str, ...]:
    """One key or several as a tuple: the first signs, all verify. Raises as ``decoded_keys`` does."""
    decoded_keys(keys)
    return tuple(split_keys(keys) if isinstance(keys, str) else keys)


def decoded_keys(keys: str | tuple[str, ...] | list[str]) -> list[tuple[int, bytes]]:
    """The ids and secrets of one key or several.

    Raises:
        InvalidKey: there is no key, or one is invalid. The message says which one and never contains a secret.
        TypeError: neither text nor a list.
    """
    if keys is None:  # as in a configuration that was never filled in: it must not turn authentication off
        raise InvalidKey("no key: keys can be replaced but not removed. To run without a key, use Flock(key=False)")
    if not isinstance(keys, str | tuple | list):
        raise TypeError(f"key must be a str 'ID:SECRET' or a list of them, not {type(keys).__name__}")
    given = keys
    if isinstance(keys, str):
        given = split_keys(keys) or [keys]  # A text without a key is reported as an invalid key.
    if not given:
        raise InvalidKey("an empty list of keys: pass at least one key. To run without a key, use Flock(key=False)")
    if len(given) > _MAX_KEYS:
        raise InvalidKey(f"at most {_MAX_KEYS} keys at once, got {len(given)}")
    decoded = [_decoded(key, number) for number, key in enumerate(given, start=1)]
    ids = [key_id for key_id, _ in decoded]
    for key_id in ids:
        if ids.count(key_id) > 1:
            raise InvalidKey(f"key id {key_id} is given twice")
    return decoded


def _decoded(key: object, number: int) -> tuple[int, bytes]:
    if not isinstance(key, str):
        raise InvalidKey(f"key {number} must be a str 'ID:SECRET', not {type(key).__name__}")
    if '"' in key or "'" in key:
        raise InvalidKey(f"key {number} contains quotes. Remove them")
    match = _KEY.fullmatch(key.strip())  # a key that was read from a file ends with a newline
    if match is None or int(match["id"]) not in _IDS:
        raise InvalidKey(f"key {number} must be 'ID:SECRET' with an id from 1 to 65535 (see `flocktime key new`)")
    key_id, secret = match.groups()
    try:
        decoded = base64.b64decode(secret + "=" * (-len(secret) % 4), altchars=b"-_", validate=True)
    except ValueError:
        decoded = b""
    if base64.urlsafe_b64encode(decoded).decode().rstrip("=") != secret:
        raise InvalidKey(f"the secret of key {key_id} must be base64url text without padding")
    if len(decoded) not in _LENGTHS:
        raise InvalidKey(f"the secret of key {key_id} must have 16 to 64 bytes, got {len(decoded)}")
    return int(key_id), decoded
