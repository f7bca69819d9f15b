"""Django 6.1's ``DB_CASCADE``, ``DB_SET_NULL`` and ``DB_SET_DEFAULT`` also run if the parent becomes a tombstone."""

from __future__ import annotations

from contextlib import ExitStack

import django
import pytest
from django.db import IntegrityError, OperationalError, connections, models
from django.db.models.signals import post_delete, pre_delete

from tests.orms.django_project import routed

# isort: split
from flocktime.integrations.replication.django import changes, pull
from tests.orms.django_music import Hiding

pytestmark = pytest.mark.skipif(django.VERSION < (6, 1), reason="database actions need Django 6.1")

each_engine = pytest.mark.parametrize("engine_name", ["sqlite", "postgresql", "mariadb"])


def define(name, base, **fields):
    return type(name, (base,), {"__module__": __name__, **fields})


@pytest.fixture
def engine_name():
    return "sqlite"


@pytest.fixture
def accounts(apps):
    """A replicated parent model."""
    return define("Account", Hiding)


@pytest.fixture
def tokens(accounts):
    """A child model that is not replicated."""
    return define("Token", models.Model, account=models.ForeignKey(accounts, models.DB_CASCADE))


@pytest.fixture
def create_tables(new_alias, engine_name):
    """A function that checks models, creates their tables in the database of all queries, and returns its alias."""
    with ExitStack() as stack:

        def create(*tables):
            assert not [error for model in tables for error in model.check()]
            alias = new_alias(*tables, engine_name=engine_name)
            stack.enter_context(routed(alias, alias))
            return alias

        yield create


@each_engine
def test_a_cascade_is_replicated(accounts, create_tables, new_alias):
    """All descendants are deleted, even in a cycle, without signals or counts. Other accounts keep their rows."""
    posts = define(
        "Post",
        Hiding,
        account=models.ForeignKey(accounts, models.DB_CASCADE),
        parent=models.ForeignKey("self", models.DB_CASCADE, null=True),
    )
    likes = define("Like", models.Model, post=models.ForeignKey(posts, models.DB_CASCADE))
    here = create_tables(accounts, posts, likes)
    there = new_alias(accounts, posts)
    first = posts.objects.create(account=accounts.objects.create())
    kept = posts.objects.create(account=accounts.objects.create())
    reply = posts.objects.create(account=kept.account, parent=first)
    posts.objects.filter(pk=first.pk).update(parent=reply)
    likes.objects.bulk_create(likes(post=post) for post in (first, kept, reply))
    senders = []

    def note(sender, **_):
        senders.append(sender)

    def replicated_posts():
        pull([accounts, posts], lambda model, since: changes(model, since, using=here), "here", using=there)
        return set(posts.objects.using(there))

    for model in accounts, posts, likes:
        pre_delete.connect(note, model)
        post_delete.connect(note, model)
    assert replicated_posts() == {first, kept, reply}
    assert first.account.delete() == (1, {"orms.Account": 1})
    assert senders == [accounts, accounts]
    assert replicated_posts() == set(posts.objects.all()) == {kept}
    assert likes.objects.get().post == kept


@pytest.mark.parametrize("engine_name", ["sqlite", "postgresql"])  # MariaDB has no DB_SET_DEFAULT.
@pytest.mark.parametrize("base", [Hiding, models.Model])
def test_references_are_replaced(accounts, create_tables, base):
    """Only references to the deleted row become NULL or the default, and a replicated child gets a greater version."""
    tasks = define(
        "Task",
        base,
        helper=models.ForeignKey(accounts, models.DB_SET_NULL, null=True, related_name="+"),
        owner=models.ForeignKey(accounts, models.DB_SET_DEFAULT, db_default=1),
    )
    create_tables(accounts, tasks)
    for key in 1, 2, 3:
        account = accounts.objects.create(pk=key)
        tasks.objects.create(pk=key, helper=account, owner=account)
    before = tasks.objects.get(pk=2)
    accounts.objects.filter(pk=2).delete()
    assert list(tasks.objects.order_by("pk").values_list("helper", "owner")) == [(1, 1), (None, 1), (3, 3)]
    if base is Hiding:
        assert tasks.objects.get(pk=2).sync_version > before.sync_version


@pytest.mark.parametrize(
    ("engine_name", "table", "column"),
    [
        ("sqlite", '"Legacy"', "Account_ID"),
        ("postgresql", '"legacy"', '"account_id"'),
        ("mariadb", "`legacy`", "Account_ID"),
    ],
)
@pytest.mark.parametrize(
    "constraint", ["", ", FOREIGN KEY (account_id) REFERENCES orms_account (id) ON DELETE CASCADE"]
)
def test_an_unmanaged_child_is_deleted_only_if_its_table_has_the_constraint(
    accounts, create_tables, table, column, constraint
):
    """The model of a legacy table can declare a foreign key that the database does not have, and spell names differently."""
    meta = type("Meta", (), {"managed": False, "db_table": table})
    key = models.ForeignKey(accounts, models.DB_CASCADE, db_column=column)
    entries = define("Entry", models.Model, account=key, Meta=meta)
    connection = connections[create_tables(accounts)]
    with connection.cursor() as cursor:
        cursor.execute(
            f"CREATE TABLE legacy (id integer PRIMARY KEY, account_id {key.db_type(connection)}{constraint})"
        )
    entries.objects.create(pk=1, account=accounts.objects.create()).account.delete()
    assert entries.objects.exists() == (constraint == "")


def test_a_foreign_key_without_a_constraint_has_no_action(accounts, create_tables):
    """The child remains, as it does if its parent is not replicated."""
    entries = define("Entry", models.Model, account=models.ForeignKey(accounts, models.DB_CASCADE, db_constraint=False))
    create_tables(accounts, entries)
    entries.objects.create(account=accounts.objects.create()).account.delete()
    assert entries.objects.exists()


def test_a_program_can_delete_the_children_itself(accounts, create_tables):
    """The cascade does not write existing tombstones again."""
    posts = define("Post", Hiding, account=models.ForeignKey(accounts, models.DB_CASCADE))
    create_tables(accounts, posts)
    posts.objects.create(account=accounts.objects.create()).delete()
    tombstone = posts.all_objects.values().get()
    assert accounts.objects.get().delete() == (1, {"orms.Account": 1})
    assert posts.all_objects.values().get() == tombstone


@each_engine
def test_a_child_need_not_be_migrated(accounts, tokens, create_tables):
    """A missing table or foreign key column prevents neither the deletion nor the other actions."""
    define("Absent", Hiding, account=models.ForeignKey(accounts, models.DB_CASCADE))
    older = define("Older", models.Model, account=models.ForeignKey(accounts, models.DB_SET_NULL, null=True))
    with connections[create_tables(accounts, tokens)].cursor() as cursor:
        cursor.execute(f"CREATE TABLE {older._meta.db_table} (id integer)")
    tokens.objects.create(account=accounts.objects.create()).account.delete()
    assert not accounts.objects.exists()
    assert not tokens.objects.exists()


def test_any_other_error_undoes_the_deletion(accounts, tokens, create_tables):
    """A table that cannot be read does not count as missing."""
    connection = connections[create_tables(accounts, tokens)]

    def fail_for_tokens(execute, sql, *arguments):
        if tokens._meta.db_table in sql:
            raise OperationalError("disk I/O error")
        return execute(sql, *arguments)

    with connection.execute_wrapper(fail_for_tokens), pytest.raises(OperationalError, match="disk"):
        accounts.objects.create().delete()
    assert accounts.objects.exists()


@each_engine
def test_tombstones_release_a_cascaded_child(accounts, tokens, create_tables):
    """References from earlier tombstones, and from tombstones of the same cascade, become NULL."""
    logins = define(
        "Login",
        Hiding,
        account=models.ForeignKey(accounts, models.DB_CASCADE),
        token=models.ForeignKey(tokens, models.DO_NOTHING, null=True),
    )
    create_tables(accounts, tokens, logins)
    token = tokens.objects.create(account=accounts.objects.create())
    logins.objects.create(account=token.account, token=token).delete()
    logins.objects.create(account=token.account, token=token)
    token.account.delete()
    assert not tokens.objects.exists()
    assert list(logins.all_objects.values_list("deleted", "token")) == [(True, None), (True, None)]


def test_a_required_reference_protects_a_cascaded_child(accounts, tokens, create_tables):
    """If a tombstone's foreign key is not nullable, the error names the remedy, and nothing is deleted."""
    logins = define("Login", Hiding, token=models.ForeignKey(tokens, models.DO_NOTHING))
    create_tables(accounts, tokens, logins)
    token = tokens.objects.create(account=accounts.objects.create())
    logins.objects.create(token=token).delete()
    with pytest.raises(models.ProtectedError, match="Give token null=True"):
        token.account.delete()
    assert tokens.objects.get().account == accounts.objects.get()


def test_a_tombstone_blocks_a_cascade_within_the_database(accounts, tokens, create_tables):
    """The deletion is undone, and succeeds after the row that the tombstone refers to was deleted."""
    scopes = define("Scope", models.Model, token=models.ForeignKey(tokens, models.DB_CASCADE))
    logins = define("Login", Hiding, scope=models.ForeignKey(scopes, models.DO_NOTHING, null=True))
    create_tables(accounts, tokens, scopes, logins)
    scope = scopes.objects.create(token=tokens.objects.create(account=accounts.objects.create()))
    logins.objects.create(scope=scope).delete()
    with pytest.raises(IntegrityError):
        accounts.objects.get().delete()
    scope.delete()
    accounts.objects.get().delete()
    assert not tokens.objects.exists()


@each_engine
@pytest.mark.parametrize("base", [Hiding, models.Model])
def test_a_query_finds_the_children_that_were_left_behind(accounts, create_tables, base):
    """The changelog's query selects exactly the children of tombstones, and can delete them."""
    tokens = define("Token", base, account=models.ForeignKey(accounts, models.DB_CASCADE))
    create_tables(accounts, tokens)
    kept = tokens.objects.create(account=accounts.objects.create())
    orphan = tokens.objects.create(account=accounts.objects.create())
    accounts.objects.filter(pk=orphan.account_id).update(deleted=True)
    found = tokens.objects.filter(account__in=accounts.all_objects.filter(deleted=True))
    assert list(found) == [orphan]
    found.delete()
    assert tokens.objects.get() == kept
