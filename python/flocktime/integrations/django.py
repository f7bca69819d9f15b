"""``TimestampField``: a model field of Django for timestamps."""

# mypy: disable-error-code="import-untyped, misc"
# Django has no type hints.

from __future__ import annotations

from functools import cache
from typing import Any

from django.apps import apps
from django.core.exceptions import ValidationError
from django.db.migrations.serializer import BaseSerializer
from django.db.migrations.writer import MigrationWriter
from django.db.models import BinaryField, Value
from django.db.models.expressions import ExpressionList
from django.db.models.lookups import Exact
from django.forms import CharField

from flocktime import Clock, InvalidTimestamp, Timestamp

__all__ = ["TimestampField"]

#: The admin escapes special characters in the primary keys of its URLs, as ``_22`` for a quotation mark. It escapes only keys
#: that are strings, but unescapes all of them. This restores those parts of a timestamp's text that look like such an escape.
_UNESCAPED = str.maketrans({character: f"_{ord(character):02X}" for character in '"#$%&@'})


class TimestampField(BinaryField):
    """A column of timestamps, which the database sorts, compares and indexes in their order.

    The column has 16 bytes: ``bytea`` in PostgreSQL, ``binary(16)`` in MySQL and MariaDB, ``BLOB`` in SQLite.

    With ``default=clock.now`` each new object has a timestamp of this clock. Forms and the admin do not let people
    change the field, unless it has ``editable=True``.

    Queries, forms and fixtures accept a ``Timestamp``, its texts, ``to_str`` and ``to_hex``, and its bytes. Any other
    value raises ``ValidationError``.
    """

    description = "A timestamp of flocktime"
    empty_strings_allowed = False

    def db_type(self, connection: Any) -> Any:
        """The type of the column."""
        return "binary(16)" if connection.vendor == "mysql" else super().db_type(connection)

    def deconstruct(self) -> Any:
        """The arguments in a migration. A clock is not among them."""
        name, path, args, kwargs = super().deconstruct()
        if isinstance(getattr(kwargs.get("default"), "__self__", None), Clock):
            del kwargs["default"]
        return name, path, args, kwargs

    def to_python(self, value: Any) -> Timestamp | None:
        """Convert a text or bytes to a timestamp."""
        if value is None or isinstance(value, Timestamp):
            return value
        if not isinstance(value, str | bytes):
            raise ValidationError(
                f"The value must be a Timestamp or its text, not {type(value).__name__}. "
                "Timestamp.from_datetime converts a datetime."
            )
        try:
            if isinstance(value, bytes):
                return Timestamp.from_bytes(value)
            return Timestamp.from_hex(value) if len(value) == 32 else Timestamp.from_str(_restored(value))
        except InvalidTimestamp as error:
            raise ValidationError(str(error)) from error

    def get_prep_value(self, value: Any) -> Timestamp | None:
        """Convert a value of a query. Generic foreign keys compare it with the primary keys of objects."""
        return self.to_python(super().get_prep_value(value))

    def get_db_prep_value(self, value: Any, connection: Any, prepared: bool = False) -> Any:  # noqa: ARG002
        """Convert a timestamp for the database."""
        timestamp = self.get_prep_value(value)
        return super().get_db_prep_value(None if timestamp is None else timestamp.to_bytes(), connection, prepared=True)

    def get_lookup(self, lookup_name: str) -> Any:
        """A lookup that sends timestamps as bytes. Not all lookups call ``get_db_prep_value`` for their values."""
        lookup = super().get_lookup(lookup_name)
        return None if lookup is None else _sending_bytes(lookup)

    def from_db_value(self, value: Any, expression: Any, connection: Any) -> Timestamp | None:  # noqa: ARG002
        """Convert a value of the database back."""
        return None if value is None else Timestamp.from_bytes(bytes(value))

    def value_to_string(self, obj: Any) -> str:
        """The text in fixtures."""
        return str(self.value_from_object(obj))

    def formfield(self, **kwargs: Any) -> Any:
        """A field for the text. Without text, the value is ``None``."""
        return super().formfield(**{"form_class": _Text, "empty_value": None, **kwargs})


@cache
def _sending_bytes(lookup: Any) -> Any:
    """A subclass that creates instances of the lookup itself, so that queries can still be pickled and compared."""

    def create(_: type, *args: Any, **kwargs: Any) -> Any:
        created = lookup(*args, **kwargs)
        created.rhs = _as_bytes(created.rhs)
        return created

    return type(lookup.__name__, (lookup,), {"__new__": create})


def _as_bytes(value: Any) -> Any:
    """The right side of a lookup with bytes in place of its timestamps."""
    if isinstance(value, Timestamp):
        return value.to_bytes()
    if type(value) is list:
        return [_as_bytes(each) for each in value]
    if type(value) is Value and isinstance(value.value, Timestamp):
        return Value(value.value, TimestampField())
    if isinstance(value, ExpressionList):
        value = value.copy()
        value.set_source_expressions(_as_bytes(value.get_source_expressions()))
    return value


def _restored(text: str) -> str:
    """The text of a timestamp that the admin has unescaped. Any other text remains as it is."""
    restored = text.translate(_UNESCAPED)
    if restored != text:
        try:
            Timestamp.from_str(restored)
        except InvalidTimestamp:
            return text
    return restored


class _ObjectId(Exact):
    """Finds the history of an object in the admin, which compares the unescaped key with the text of the timestamp."""

    def get_prep_lookup(self) -> Any:
        value = super().get_prep_lookup()
        return _restored(value) if isinstance(value, str) else value


# Nothing happens in a project without the admin.
apps.lazy_model_operation(
    lambda entry: entry._meta.get_field("object_id").register_lookup(_ObjectId), ("admin", "logentry")
)


class _Text(CharField):
    def has_changed(self, initial: Any, data: Any) -> Any:
        return super().has_changed(None if initial is None else str(initial), data)


class _Serializer(BaseSerializer):
    """Writes a timestamp into a migration, where it is the default of a field."""

    def serialize(self) -> tuple[str, set[str]]:
        return repr(self.value), {"from flocktime import Timestamp"}


MigrationWriter.register_serializer(Timestamp, _Serializer)
