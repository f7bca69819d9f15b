"""Related Django models that hide deleted rows."""

from __future__ import annotations

from django.db import models
from django.db.models.functions import Lower

from tests.orms.models import Clocked


class Hiding(Clocked):
    sync_hide_deleted = sync_disjoint_keys = True

    class Meta:
        abstract = True


class Clerk(models.Model):
    pass


class Label(Hiding):
    name = models.CharField(max_length=20, unique=True)

    class Meta:
        constraints = (models.UniqueConstraint(Lower("name"), name="label_in_any_case"),)


class ByName(models.Manager):
    def get_queryset(self):
        return super().get_queryset().order_by("name")


class Artist(Hiding):
    name = models.CharField(max_length=20)
    by_name = ByName()


class Biography(Hiding):
    artist = models.OneToOneField(Artist, models.CASCADE)
    text = models.TextField()


class Album(Hiding):
    title = models.CharField(max_length=20)
    artist = models.ForeignKey(Artist, models.CASCADE, null=True)
    clerk = models.ForeignKey(Clerk, models.SET_NULL, null=True)
    labels = models.ManyToManyField(Label, through="AlbumLabel")


class AlbumLabel(Hiding):
    album = models.ForeignKey(Album, models.CASCADE)
    label = models.ForeignKey(Label, models.CASCADE)

    class Meta:
        unique_together = (("album", "label"),)


class Track(Hiding):
    artist = models.ForeignKey(Artist, models.CASCADE)
    album = models.ForeignKey(Album, models.RESTRICT)


class Loan(Hiding):
    album = models.ForeignKey(Album, models.PROTECT)


class Review(Hiding):
    sync_by_column = True

    album = models.ForeignKey(Album, models.SET_NULL, null=True)


class Click(models.Model):
    album = models.ForeignKey(Album, models.CASCADE)


REPLICATED = [Label, Artist, Biography, Album, AlbumLabel, Track, Loan, Review]
