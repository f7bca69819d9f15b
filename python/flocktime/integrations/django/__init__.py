"""Django support: the model field ``TimestampField`` with its helpers, and ``FlocktimeMiddleware`` for ``MIDDLEWARE``."""

# mypy: disable-error-code="import-untyped, misc"
# Django has no type hints.

from __future__ import annotations

from collections.abc import Callable
from functools import cache, wraps
from typing import TYPE_CHECKING, Any

from django.apps import apps
from django.core.exceptions import ValidationError
from django.db import router
from django.db.migrations.serializer import BaseSerializer
from django.db.migrations.writer import MigrationWriter
from django.db.models import BinaryField, DateTimeField, Expression, QuerySet, Value
from django.db.models.expressions import ExpressionList
from django.db.models.lookups import Exact
from django.db.models.query_utils import DeferredAttribute
from django.db.models.signals import class_prepared
from django.forms import CharField
from django.utils.timezone import is_naive, make_aware

from flocktime import Clock, InvalidTimestamp, Timestamp
from flocktime._process_clock import register_holder
from flocktime.integrations._shared import columns as _columns
from flocktime.integrations._shared.carriers import clock_and_flock
from flocktime.integrations._shared.default_clock import default_clock
from flocktime.integrations.django._middleware import FlocktimeMiddleware
from flocktime.integrations.django._packages import describe_to_packages

if TYPE_CHECKING:
    from flocktime import Flock

__all__ = ["FlocktimeMiddleware", "NowAfter", "TimestampField", "fill_timestamps"]

#: The admin escapes special characters in the primary keys of its URLs, as ``_22`` for a quotation mark. It escapes only keys
#: that are strings, but unescapes all of them. This restores those parts of a timestamp's text that look like such an escape.
_UNESCAPED = str.maketrans({character: f"_{ord(character):02X}" for character in '"#$%&@'})


class TimestampField(BinaryField):
    """A model field for timestamps. The database sorts, compares and indexes the values in timestamp order.

    Each value takes 16 bytes: ``bytea`` in PostgreSQL, ``binary(16)`` in MySQL and MariaDB, and ``BLOB`` in SQLite.

    The field is not editable in forms or the admin unless you pass ``editable=True``.

    Queries, forms and fixtures accept a ``Timestamp``, or the result of its ``to_str``, ``to_hex`` or ``to_bytes``. Any other
    value raises ``ValidationError``. Expressions such as ``at__range=(ts, F("refunded"))`` and custom lookups work too.

    Django REST framework, drf-spectacular and django-filter treat the field as a string.

    Args:
        auto_now: Whether every ``save()`` sets the field to a timestamp that is greater than the stored value, even with
            ``update_fields``. ``True`` uses the clock of ``instrument`` or of your middleware. To use another clock, pass that
            clock or its flock. For ``QuerySet.update``, use ``NowAfter``.
        auto_now_add: Whether inserting a row sets the field to a new timestamp, which replaces any value that you have set.
            It accepts the same values as ``auto_now``.

    Raises:
        TypeError: ``auto_now`` or ``auto_now_add`` is not a ``bool``, a ``Clock`` or a ``Flock``.

    >>> created = TimestampField(auto_now_add=True)
    >>> changed = TimestampField(auto_now=True)
    """

    description = "A timestamp of flocktime"
    empty_strings_allowed = False

    def __init__(
        self,
        *args: Any,
        auto_now: bool | Clock | Flock | None = False,
        auto_now_add: bool | Clock | Flock | None = False,
        **kwargs: Any,
    ) -> None:
        # Under their public names, these options would make Django's schema editor fill the column with a datetime.
        self._auto_now = _checked_option("auto_now", auto_now)
        self._auto_now_add = _checked_option("auto_now_add", auto_now_add)
        super().__init__(*args, **kwargs)
        register_holder(self, "a TimestampField", TimestampField._uses)

    def _uses(self, clock: Clock) -> bool:
        return clock in (self._auto_now, self._auto_now_add) or _columns.is_method_of(self.default, clock)

    def contribute_to_class(self, cls: Any, name: str, **kwargs: Any) -> None:
        """Add the field to a model."""
        super().contribute_to_class(cls, name, **kwargs)
        describe_to_packages(TimestampField)
        if self._sets_itself():
            setattr(cls, self.attname, _SetByDatabase(self))
            if not cls._meta.abstract:
                cls.save_base = _always_saving(cls.save_base, name)

    def pre_save(self, model_instance: Any, add: bool) -> Any:
        """Return the value to save. With ``auto_now``, the UPDATE computes the value, and the object loads it on first access."""
        is_automatic = self._sets_itself() or (add and self._sets_itself_on_insert())
        if not is_automatic:
            return super().pre_save(model_instance, add)
        clock = self._clock_for(model_instance)
        timestamp = clock._now_automatic() if add else _OUTDATED
        setattr(model_instance, self.attname, timestamp)
        return timestamp if add else NowAfter(clock, self.name)

    def get_pk_value_on_save(self, instance: Any) -> Any:
        """Return the primary key of a new object. ``bulk_create`` would otherwise expect the database to generate it."""
        if self._sets_itself_on_insert():
            return self._clock_for(instance)._now_automatic()
        return super().get_pk_value_on_save(instance)

    def _sets_itself(self) -> bool:
        return bool(self._auto_now) and self._allows_auto_now()

    def _sets_itself_on_insert(self) -> bool:
        return bool(self._auto_now_add) and self._allows_auto_now()

    def _allows_auto_now(self) -> bool:
        """A package that copies a field, such as django-simple-history, sets ``auto_now = False`` to keep the copied values."""
        return getattr(self, "auto_now", True)

    def _clock_for(self, _row: Any) -> Clock:
        option = self._auto_now or self._auto_now_add
        return option if isinstance(option, Clock) else default_clock()

    def db_type(self, connection: Any) -> Any:
        """Return the column type for this database."""
        return "binary(16)" if connection.vendor == "mysql" else super().db_type(connection)

    def deconstruct(self) -> Any:
        """Return the field's arguments for a migration, except those that contain a clock."""
        name, path, args, kwargs = super().deconstruct()
        if self._auto_now is True and self._allows_auto_now():
            kwargs["auto_now"] = True
        if self._auto_now_add is True and self._allows_auto_now():
            kwargs["auto_now_add"] = True
        if isinstance(getattr(kwargs.get("default"), "__self__", None), Clock):
            del kwargs["default"]
        return name, path, args, kwargs

    def to_python(self, value: Any) -> Timestamp | None:
        """Convert a string or bytes to a timestamp."""
        if value is None or isinstance(value, Timestamp):
            return value
        if not isinstance(value, str | bytes):
            raise ValidationError(
                f"The value must be a Timestamp or its text, not {type(value).__name__}. "
                "Use Timestamp.from_datetime to convert a datetime."
            )
        try:
            if isinstance(value, bytes):
                return Timestamp.from_bytes(value)
            return Timestamp.from_hex(value) if len(value) == 32 else Timestamp.from_str(_restored(value))
        except InvalidTimestamp as error:
            raise ValidationError(str(error)) from error

    def get_prep_value(self, value: Any) -> Timestamp | None:
        """Convert a query value to a ``Timestamp``.

        The result is not bytes, because generic foreign keys compare it with the primary keys of objects.
        """
        return self.to_python(super().get_prep_value(value))

    def get_db_prep_value(self, value: Any, connection: Any, prepared: bool = False) -> Any:  # noqa: ARG002
        """Convert a timestamp to bytes for the database."""
        timestamp = self.get_prep_value(value)
        return super().get_db_prep_value(None if timestamp is None else timestamp.to_bytes(), connection, prepared=True)

    def get_lookup(self, lookup_name: str) -> Any:
        """Return a lookup that sends timestamps as bytes, because not every lookup calls ``get_db_prep_value``."""
        lookup = super().get_lookup(lookup_name)
        return None if lookup is None else _sending_bytes(lookup)

    def from_db_value(self, value: Any, expression: Any, connection: Any) -> Timestamp | None:  # noqa: ARG002
        """Convert a stored value to a timestamp."""
        return None if value is None else Timestamp.from_bytes(bytes(value))

    def value_to_string(self, obj: Any) -> str:
        """Return the field's value as a string, for fixtures."""
        return str(self.value_from_object(obj))

    def formfield(self, **kwargs: Any) -> Any:
        """Return a form field for the timestamp's text. Empty input becomes ``None``."""
        return super().formfield(**{"form_class": _Text, "empty_value": None, **kwargs})


def _checked_option(name: str, value: bool | Clock | Flock | None) -> bool | Clock:
    if value is None or isinstance(value, bool):
        return bool(value)
    try:
        return clock_and_flock(value)[0]
    except TypeError:
        raise TypeError(f"{name} must be True, False, a Clock or a Flock, not {type(value).__name__}") from None


class NowAfter(Expression):
    """An expression for ``QuerySet.update`` that increases a timestamp field, like ``clock.now_after(old_value)``.

    The database compares the clock's timestamp with the stored value inside the statement. The clock does not merge the
    stored value.

    Args:
        clock: A clock or a flock. By default, the update uses the clock of ``instrument`` or of your middleware.
        field: The name of the ``TimestampField``.

    Raises:
        TypeError: ``clock`` is neither a ``Clock`` nor a ``Flock``, or ``field`` is missing.

    >>> values = {"paid": True, "changed": NowAfter(field="changed")}  # Order.objects.update(**values)
    """

    output_field = TimestampField()
    contains_aggregate = contains_over_clause = False

    def __init__(self, clock: Clock | Flock | None = None, field: str | None = None) -> None:
        if field is None:
            raise TypeError('NowAfter needs the argument field, as in NowAfter(field="changed")')
        self._clock = None if clock is None else clock_and_flock(clock)[0]
        self._field = field

    def resolve_expression(self, *_: Any, **__: Any) -> NowAfter:
        """Return the expression unchanged. The field is in the updated table, and resolving an ``F`` would slow each save."""
        return self

    def as_sql(self, compiler: Any, connection: Any, **_: Any) -> tuple[str, tuple[bytes, ...]]:
        """Return the SQL and its parameters."""
        if connection.vendor == "sqlite":
            connection.ensure_connection()
            # SQLite refuses to replace a function while a query is being read.
            if getattr(connection, "_flocktime_prepared", None) is not connection.connection:
                _columns.add_sqlite_function(connection.connection)
                connection._flocktime_prepared = connection.connection
        old = connection.ops.quote_name(compiler.query.get_meta().get_field(self._field).column)
        sql = _columns.now_after_sql(connection.vendor, old=old, now="%s", node="%s", again="%s")
        return sql, self._parameters()

    def _parameters(self) -> tuple[bytes, ...]:
        clock = self._clock or default_clock()
        now = clock._now_automatic().to_bytes()
        return now, _columns.random_node(), now


#: Stands in an object for a value that the database has computed. If the value were missing instead, Django would take the field
#: as deferred, and refuse to save a copy of the object.
_OUTDATED = Ellipsis


class _SetByDatabase(DeferredAttribute):
    """The attribute of a field with ``auto_now``. It loads an outdated value anew."""

    def __get__(self, instance: Any, cls: Any = None) -> Any:
        if instance is not None and instance.__dict__.get(self.field.attname) is _OUTDATED:
            del instance.__dict__[self.field.attname]
        return super().__get__(instance, cls)

    def __set__(self, instance: Any, value: Any) -> None:
        instance.__dict__[self.field.attname] = value


def _always_saving(save_base: Callable[..., None], name: str) -> Callable[..., None]:
    """A model's ``save_base`` that adds a field to ``update_fields``. Django has no hook for that."""

    @wraps(save_base)
    def save_with_field(self: Any, *args: Any, update_fields: Any = None, **kwargs: Any) -> None:
        if update_fields:
            update_fields = frozenset({*update_fields, name})
        save_base(self, *args, update_fields=update_fields, **kwargs)
        self.__dict__.setdefault(name, _OUTDATED)  # Django 6 removes the value of an expression on MySQL

    return save_with_field


def fill_timestamps(model: str, field: str, *, source: str) -> Callable[[Any, Any], None]:
    """Return a function for ``migrations.RunPython`` that backfills the NULL cells of a ``TimestampField`` from a datetime.

    The rows keep their order. Rows with equal times get distinct timestamps in primary key order. A row without a time gets
    a timestamp in 1970. All new timestamps are in epoch 0. A naive datetime is taken to be in Django's current time zone.
    Other fields are not changed.

    Args:
        model: The model's label, such as ``"shop.Payment"``.
        field: The name of the ``TimestampField``.
        source: The name of the ``DateTimeField``.

    Raises:
        TypeError: Raised when the migration runs, if either field has the wrong type.
        InvalidTimestamp: Raised when the migration runs, if a time is before 1970 or after 2112.

    >>> from django.db.migrations import RunPython
    >>> operation = RunPython(fill_timestamps("shop.Payment", "at", source="created_at"), RunPython.noop)
    """

    def fill(migrated_apps: Any, schema_editor: Any) -> None:
        migrated, alias = migrated_apps.get_model(model), schema_editor.connection.alias
        for name, kind in ((field, TimestampField), (source, DateTimeField)):
            if not isinstance(found := migrated._meta.get_field(name), kind):
                raise TypeError(f"{model}.{name} must be a {kind.__name__}, not a {type(found).__name__}")
        if not router.allow_migrate_model(alias, migrated):
            return
        table = QuerySet(migrated, using=alias)  # a manager could hide rows
        empty = table.filter(**{f"{field}__isnull": True})
        convert, remaining = _columns.timestamps_of_old_rows(), empty
        while rows := list(remaining.order_by("pk").values_list("pk", source)[: _columns.FILLED_ROWS]):
            filled = []
            for key, moment in rows:
                aware = make_aware(moment) if moment is not None and is_naive(moment) else moment
                filled.append(migrated(pk=key, **{field: convert(aware)}))
            empty.bulk_update(filled, [field])  # the filter keeps what the application has written meanwhile
            remaining = empty.filter(pk__gt=rows[-1][0])

    return fill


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


def _prepare_admin_history(sender: Any, **_: Any) -> None:
    if sender._meta.label == "admin.LogEntry":
        sender._meta.get_field("object_id").register_lookup(_ObjectId)


# The admin's model may be loaded before or after this module, or never.
class_prepared.connect(_prepare_admin_history)
if _log_entry := apps.all_models.get("admin", {}).get("logentry"):
    _prepare_admin_history(_log_entry)


class _Text(CharField):
    def has_changed(self, initial: Any, data: Any) -> Any:
        return super().has_changed(None if initial is None else str(initial), data)


class _Serializer(BaseSerializer):
    """Writes a timestamp into a migration, where it is the default of a field."""

    def serialize(self) -> tuple[str, set[str]]:
        return repr(self.value), {"from flocktime import Timestamp"}


MigrationWriter.register_serializer(Timestamp, _Serializer)
