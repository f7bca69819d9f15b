"""The replicated models of the tests in Django. ``tables.py`` has the same tables in SQLAlchemy."""

from __future__ import annotations

from uuid import uuid4

from django.db import models

from flocktime import Clock
from flocktime.integrations.django import TimestampField
from flocktime.integrations.replication.django import ReplicatedModel


class Clocked(ReplicatedModel):
    sync_clock = Clock()
    sync_hide_deleted = False

    class Meta:
        abstract = True


class Note(Clocked):
    id = models.CharField(primary_key=True, max_length=40)
    text = models.TextField()
    touched = models.DateTimeField(auto_now=True)

    class Meta:
        db_table = "notes"


class Comment(Clocked):
    pk = models.CompositePrimaryKey("note_id", "number")
    note = models.ForeignKey(Note, models.CASCADE)
    number = models.IntegerField()

    class Meta:
        db_table = "comments"


class Sample(Clocked):
    id = models.UUIDField(primary_key=True, default=uuid4)
    whole = models.BigIntegerField(null=True, db_column="order")
    real = models.FloatField(null=True)
    money = models.DecimalField(max_digits=12, decimal_places=3, null=True)
    flag = models.BooleanField(null=True)
    words = models.CharField(max_length=40, null=True)
    colour = models.CharField(max_length=5, null=True)
    data = models.BinaryField(null=True)
    moment = models.DateTimeField(null=True)
    day = models.DateField(null=True)
    hour = models.TimeField(null=True)
    span = models.DurationField(null=True)
    tree = models.JSONField(null=True)
    at = TimestampField(null=True)
    double = models.GeneratedField(expression=models.F("money") * 2, output_field=models.FloatField(), db_persist=True)

    class Meta:
        db_table = "samples"


class Reading(Clocked):
    depth = models.FloatField(primary_key=True)
    level = models.FloatField(null=True)
    taken = models.DateTimeField(null=True)

    class Meta:
        db_table = "readings"


class Team(Clocked):
    sync_disjoint_keys = True

    name = models.CharField(max_length=20, unique=True)
    parent = models.ForeignKey("self", models.PROTECT, null=True)

    class Meta:
        db_table = "teams"


class Player(Clocked):
    sync_disjoint_keys = True

    team = models.ForeignKey(Team, models.PROTECT)

    class Meta:
        db_table = "players"


class Stay(Clocked):
    sync_by_column = True

    id = models.CharField(primary_key=True, max_length=40)
    arrives = models.IntegerField()
    leaves = models.IntegerField()
    pays = models.IntegerField()
    guest = models.CharField(max_length=40, null=True)

    class Meta:
        db_table = "stays"
        constraints = (
            models.CheckConstraint(name="stays_in_order", condition=models.Q(arrives__lte=models.F("leaves"))),
            models.CheckConstraint(name="stays_paid", condition=models.Q(pays__lte=models.F("leaves"))),
        )


class Account(Clocked):
    sync_by_column = True

    id = models.CharField(primary_key=True, max_length=40)
    password = models.CharField(max_length=40, null=True)
    login = models.CharField(max_length=40, null=True)

    class Meta:
        db_table = "accounts"


class Shelf(Clocked):
    sync_disjoint_keys = sync_by_column = True

    room = models.CharField(max_length=20, default="hall")
    place = models.SmallIntegerField()

    class Meta:
        db_table = "shelves"
        unique_together = ("room", "place")
        constraints = (models.CheckConstraint(name="known_room", condition=models.Q(room__in=["hall", "attic"])),)


class Brace(Clocked):
    sync_disjoint_keys = sync_by_column = True

    upper = models.ForeignKey(Shelf, models.PROTECT, related_name="+")
    lower = models.ForeignKey(Shelf, models.PROTECT, related_name="+")
    screws = models.IntegerField(null=True)
    added = models.DateTimeField(auto_now_add=True)

    class Meta:
        db_table = "braces"
        unique_together = ("upper", "lower")


class Address(Clocked):
    sync_disjoint_keys = True

    owner = models.IntegerField()
    main = models.BooleanField()

    class Meta:
        db_table = "addresses"
        constraints = (models.UniqueConstraint(name="one_main", fields=["owner"], condition=models.Q(main=True)),)


class Seat(Clocked):
    sync_disjoint_keys = True

    number = models.IntegerField()

    class Meta:
        db_table = "seats"
        constraints = (
            models.UniqueConstraint(name="one_number", fields=["number"], deferrable=models.Deferrable.DEFERRED),
        )
