"""Django 6.1's ``DB_CASCADE``, ``DB_SET_NULL`` and ``DB_SET_DEFAULT`` also run if the parent becomes a tombstone."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing

import django
import pytest
from django.db import IntegrityError, OperationalError, connections, models, transaction
from django.db.models.signals import post_delete, pre_delete

from tests.orms.django_project import routed

# isort: split
from flocktime.integrations.replication.django import changes, pull
from tests.orms.django_music import Hiding
from tests.waiting import until

pytestmark = pytest.mark.skipif(django.VERSION < (6, 1), reason="database actions need Django 6.1")

each_engine = pytest.mark.parametrize("engine_name", ["sqlite", "postgresql", "mariadb"])
on_postgresql = pytest.mark.parametrize("engine_name", ["postgresql"])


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


@each_engine
@pytest.mark.parametrize("join", ["ordering", "select_related"])
def test_a_cascade_finds_children_whose_query_joins_the_parent(accounts, create_tables, join):
    """The parent is a tombstone when its children are read, so a join with it would find nothing."""

    class WithAccount(models.Manager):
        def get_queryset(self):
            return super().get_queryset().select_related("account")

    options = {"ordering": ["account__deleted"]} if join == "ordering" else {"base_manager_name": "joined"}
    key = models.ForeignKey(accounts, models.DB_CASCADE)
    posts = define("Post", Hiding, account=key, joined=WithAccount(), Meta=type("Meta", (), options))
    create_tables(accounts, posts)
    posts.objects.create(account=accounts.objects.create()).account.delete()
    assert posts.all_objects.order_by().get().deleted


@on_postgresql
def test_a_cascade_spares_a_child_that_is_being_moved(accounts, create_tables):
    """Like PostgreSQL's own cascade, it waits for the other transaction. The moved child keeps its descendants."""
    posts = define("Post", Hiding, account=models.ForeignKey(accounts, models.DB_CASCADE))
    likes = define("Like", models.Model, post=models.ForeignKey(posts, models.DB_CASCADE))
    alias = create_tables(accounts, posts, likes)
    old, new = accounts.objects.create(), accounts.objects.create()
    moved, stayed = posts.objects.create(account=old), posts.objects.create(account=old)
    likes.objects.bulk_create([likes(post=moved), likes(post=stayed)])

    def delete_old_account():
        with closing(connections[alias]):
            old.delete()

    def is_deletion_waiting():
        with connections[alias].cursor() as cursor:
            cursor.execute("SELECT 1 FROM pg_locks WHERE pg_backend_pid() = ANY(pg_blocking_pids(pid))")
            return cursor.fetchone()

    with ThreadPoolExecutor() as threads:
        with transaction.atomic(alias):
            posts.objects.filter(pk=moved.pk).update(account=new)
            deletion = threads.submit(delete_old_account)
            until(is_deletion_waiting)
        deletion.result()
    assert list(posts.objects.values_list("pk", "account")) == [(moved.pk, new.pk)]
    assert likes.objects.get().post == moved


@on_postgresql
def test_a_cascade_locks_children_whose_base_manager_has_an_aggregate(accounts, create_tables):
    """PostgreSQL cannot lock the rows of such a query, so the lock must not use that manager."""

    class Counting(models.Manager):
        def get_queryset(self):
            return super().get_queryset().annotate(replies=models.Count("reply"))

    meta = type("Meta", (), {"base_manager_name": "counting"})
    key = models.ForeignKey(accounts, models.DB_CASCADE)
    posts = define("Post", Hiding, account=key, counting=Counting(), Meta=meta)
    replies = define("Reply", Hiding, post=models.ForeignKey(posts, models.DB_CASCADE))
    create_tables(accounts, posts, replies)
    post = posts.objects.create(account=accounts.objects.create())
    replies.objects.create(post=post)
    post.account.delete()
    assert not posts.objects.exists()
    assert not replies.objects.exists()


@on_postgresql
def test_a_parent_without_children_needs_no_privilege_to_update_them(accounts, create_tables):
    """A lock needs the UPDATE privilege, so the cascade takes it only if there are children."""
    posts = define("Post", Hiding, account=models.ForeignKey(accounts, models.DB_CASCADE))
    alias = create_tables(accounts, posts)
    account = accounts.objects.create()
    role = f"role_{alias}"
    with connections[alias].cursor() as cursor:
        cursor.execute(f"CREATE ROLE {role}")
        cursor.execute(f"GRANT ALL ON orms_account TO {role}")
        cursor.execute(f"GRANT SELECT ON orms_post TO {role}")
        cursor.execute(f"SET ROLE {role}")
    assert account.delete() == (1, {"orms.Account": 1})


@on_postgresql
def test_do_nothing_does_not_stop_a_cascade(accounts, create_tables):
    """A log entry outlives its account. The posts are deleted, although PostgreSQL cannot lock their ordering's outer join."""
    topics = define("Topic", Hiding, title=models.TextField())
    posts = define(
        "Post",
        Hiding,
        account=models.ForeignKey(accounts, models.DB_CASCADE),
        topic=models.ForeignKey(topics, models.DB_SET_NULL, null=True),
        Meta=type("Meta", (), {"ordering": ["topic__title"]}),
    )
    entries = define("Entry", Hiding, account=models.ForeignKey(accounts, models.DO_NOTHING))
    create_tables(accounts, topics, posts, entries)
    account = accounts.objects.create()
    posts.objects.create(account=account)
    entries.objects.create(account=account)
    account.delete()
    assert not posts.objects.exists()
    assert entries.objects.exists()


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
    """The query in the upgrade steps selects exactly the children of tombstones, and can delete them."""
    meta = type("Meta", (), {"ordering": ["account__deleted"]})
    tokens = define("Token", base, account=models.ForeignKey(accounts, models.DB_CASCADE), Meta=meta)
    create_tables(accounts, tokens)
    kept = tokens.objects.create(account=accounts.objects.create())
    orphan = tokens.objects.create(account=accounts.objects.create())
    accounts.objects.filter(pk=orphan.account_id).update(deleted=True)
    found = tokens.objects.filter(account__in=accounts.all_objects.filter(deleted=True)).order_by()
    assert list(found) == [orphan]
    found.delete()
    assert tokens.objects.get() == kept
