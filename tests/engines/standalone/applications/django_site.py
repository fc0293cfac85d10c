"""A Django site that is in use while its migrations are applied, one each day.

Usage: django_site.py wagtail|oscar, in the environment of `requirements.txt`. The first line of input has the
database's settings. After each day it prints a line of JSON, and waits for another line. What it says about
lost and moved tables comes from the values in the database, and owes nothing to hasteward's samples.
"""

# ruff: noqa: S608  the names in the SQL are those of the applications

from __future__ import annotations

import json
import random
import sys
import uuid
from collections.abc import Callable, Iterator
from datetime import UTC, datetime, timedelta
from typing import Any

import django
import pymysql
from django.conf import settings
from django.db import connection, models, transaction
from django.db.migrations import AddField
from django.db.migrations.executor import MigrationExecutor

CONTRIB = "admin auth contenttypes sessions messages staticfiles sites flatpages redirects"
WAGTAIL = (
    "contrib.forms contrib.redirects contrib.search_promotions embeds sites users snippets documents images"
    " search admin"
)
#: As on real sites, these hold most of the data. Each application renames its largest table at some time.
LARGEST = {"wagtailcore_pagerevision", "customer_email"}
#: the number of rows of the tables for which it matters
SIZES = {**dict.fromkeys(LARGEST, 400), "auth_user": 20, "django_site": 1, "wagtailcore_page": 40}
#: the tables whose rows come and go, children first
PASSING = ("queue_execution", "queue_job", "basket_lineattribute", "basket_line", "basket_basket")
SESSIONS = "django_session"
#: Some migration fails if these have made-up rows.
NOT_FILLED = {
    "django_content_type",
    "auth_permission",
    "wagtailcore_locale",
    "wagtailcore_collection",
    "wagtailcore_workflowpage",
    "address_useraddress",
    "wagtailsearch_indexentry",
}
#: Shorter values, such as ids and flags, are in any table.
TELLING_LENGTH = 12

chance = random.Random(0)  # noqa: S311  the same history every time


def configure(application: str, database: dict[str, str]) -> None:
    pymysql.version_info = (2, 2, 1, "final", 0)  # Django asks for the version of mysqlclient.
    pymysql.install_as_MySQLdb()
    if application == "oscar":
        import oscar.defaults

        options = {name: value for name, value in vars(oscar.defaults).items() if name.isupper()}
        options["HAYSTACK_CONNECTIONS"] = {
            "default": {"ENGINE": "haystack.backends.simple_backend.SimpleEngine"}
        }
        apps = [*oscar.INSTALLED_APPS, "django.contrib.redirects"]
    else:
        options = {}
        apps = [f"wagtail.{name}" for name in WAGTAIL.split()] + ["wagtail", "taggit"]
        apps += [f"django.contrib.{name}" for name in CONTRIB.split()]
    settings.configure(
        INSTALLED_APPS=apps,
        DATABASES={"default": database},
        SECRET_KEY="none",
        SITE_ID=1,
        STATIC_URL="/static/",
        TIME_ZONE="UTC",
        **options,
    )
    django.setup()


def query(statement: str, *values: object) -> list[tuple[Any, ...]]:
    with connection.cursor() as cursor:
        cursor.execute(statement, values or None)
        return list(cursor.fetchall()) if cursor.description else []


def text(length: int) -> str:
    return chance.randbytes(length).hex()[:length]


def moment() -> datetime:
    return datetime(2020, 1, 1, tzinfo=UTC) + timedelta(seconds=chance.randrange(10**8))


def value_for(field: Any, number: int) -> object:
    """Return a value of a column that is no foreign key, for the row with this number."""
    if field.choices:
        return chance.choice(field.flatchoices)[0]
    length = 1500 if field.model._meta.db_table in LARGEST else 30
    document = {"content_type": 1, "title": text(9), "text": text(length)}  # as in Wagtail's revisions
    makers: dict[type, Callable[[], object]] = {
        models.BooleanField: lambda: chance.random() < 0.5,
        models.DateTimeField: moment,
        models.DateField: lambda: moment().date(),
        models.UUIDField: lambda: uuid.UUID(text(32)),
        models.JSONField: lambda: document,
        # Later migrations turn some of these into JSON.
        models.TextField: lambda: json.dumps(document),
        models.CharField | models.FileField: lambda: f"{number:02x}{text(18)}"[: field.max_length],
        models.IntegerField | models.DecimalField | models.FloatField: lambda: number + 1,
    }
    for kind, make in makers.items():
        if isinstance(field, kind):
            return make()
    return field.get_default()


def add_rows(model: Any, count: int) -> None:
    """Add rows with made-up values. No two have the same parent, as later migrations may forbid that."""
    fields = [field for field in model._meta.local_concrete_fields if not isinstance(field, models.AutoField)]
    fields = [field for field in fields if not (field.is_relation and field.null)]
    parents = {}
    for field in fields:
        if field.is_relation:
            keys = field.related_model._base_manager.order_by("pk").values_list("pk", flat=True)
            parents[field] = list(keys)
    table = model._meta.db_table
    if table not in LARGEST:
        count = min([count, *map(len, parents.values())])
    quote = connection.ops.quote_name
    columns = ", ".join(quote(field.column) for field in fields)
    insert = f"INSERT INTO {quote(table)} ({columns}) VALUES ({', '.join(['%s'] * len(fields))})"
    for number in range(count if fields and all(parents.values()) else 0):
        row = []
        for field in fields:
            keys = parents.get(field)
            value = keys[number % len(keys)] if keys else value_for(field, number)
            row.append(field.get_db_prep_save(value, connection))
        query(insert, *row)


class Site:
    """The users of the site, who fill each new table and keep its queue, carts and sessions busy."""

    def __init__(self) -> None:
        self.filled = {*NOT_FILLED, *PASSING, SESSIONS}
        self.day = 0
        # A queue like that of Rails' Solid Queue
        query("CREATE TABLE queue_job (id integer PRIMARY KEY, class text, arguments text)")
        query("CREATE TABLE queue_execution (job integer, FOREIGN KEY (job) REFERENCES queue_job (id))")

    def spend_day(self, usable: list[Any]) -> None:
        self.day += 1
        tables = set(connection.introspection.table_names())
        by_table = {model._meta.db_table: model for model in usable}
        by_table = {table: by_table[table] for table in sorted(tables & by_table.keys())}
        with transaction.atomic():
            for table in PASSING:
                if table in tables:
                    query(f"DELETE FROM {table}")
            self._fill_new_tables(by_table)
            self._queue_jobs()
            self._visit(by_table)

    def _fill_new_tables(self, by_table: dict[str, Any]) -> None:
        for table, model in by_table.items():
            if table in self.filled:
                continue
            rows = model._base_manager
            if table in SIZES or not rows.exists():
                add_rows(model, SIZES.get(table) or chance.choice([1, 3, 20, 40]))
            # A table whose parent is still empty waits for another day.
            if rows.exists():
                self.filled.add(table)

    def _queue_jobs(self) -> None:
        is_newsletter_day = self.day % 25 == 0
        for number in range(self.day * 4 if is_newsletter_day else chance.choice([0, 0, 1, 1, 2, 9])):
            job = self.day * 10_000 + number
            query("INSERT INTO queue_job VALUES (%s, 'MailDeliveryJob', %s)", job, text(60))
            query("INSERT INTO queue_execution VALUES (%s)", job)

    def _visit(self, by_table: dict[str, Any]) -> None:
        if SESSIONS in by_table:
            if self.day % 7 == 0:
                query(f"DELETE FROM {SESSIONS}")
            add_rows(by_table[SESSIONS], chance.randrange(10))
        carts = chance.choice([0, 0, 1, 2, 5])
        for table in ("basket_basket", "basket_line"):
            if table in by_table:
                add_rows(by_table[table], carts)
        if "auth_user" in by_table:
            users = by_table["auth_user"]._base_manager
            logged_in = chance.choice(list(users.order_by("pk").values_list("pk", flat=True)))
            users.filter(pk=logged_in).update(last_login=moment())


def contents() -> dict[str, list[tuple[Any, ...]]]:
    """Return the rows of each table that is meant to keep them."""
    tables = set(connection.introspection.table_names()) - {*PASSING, SESSIONS}
    return {table: query(f"SELECT * FROM {connection.ops.quote_name(table)}") for table in tables}


def telling_values(rows: list[tuple[Any, ...]]) -> set[str]:
    return {str(value) for row in rows for value in row if len(str(value)) >= TELLING_LENGTH}


def fates(before: dict[str, list[Any]], after: dict[str, list[Any]]) -> dict[str, Any]:
    """Return the tables whose rows have been `lost`, and those whose rows have `moved`, with where to."""
    lost, moved = [], {}
    for table, rows in before.items():
        if rows and not after.get(table):
            values = telling_values(rows)
            heirs = [heir for heir in after if 2 * len(values & telling_values(after[heir])) > len(values)]
            if heirs:
                moved[table] = heirs[0]
            else:
                lost.append(table)
    return {"lost": lost, "moved": moved}


def unfinished_models(to_apply: list[Any]) -> set[str]:
    """Return the models that are yet to get a required foreign key, which only an empty table can."""
    labels = set()
    for migration in to_apply:
        for operation in migration.operations:
            is_key = isinstance(operation, AddField) and isinstance(operation.field, models.ForeignKey)
            if is_key and not operation.field.null and not operation.field.has_default():
                labels.add(f"{migration.app_label}.{operation.model_name_lower}")
    return labels


def migrations() -> Iterator[tuple[str, list[Any]]]:
    """Apply each migration. If it changes anything, yield its name and the models that can have rows."""
    executor = MigrationExecutor(connection)
    executor.recorder.ensure_schema()
    state = executor._create_project_state()
    state.apps  # noqa: B018  renders the models once, after which each migration only updates them
    writes = []

    def note(execute: Callable[..., Any], statement: str, *arguments: Any) -> Any:
        result = execute(statement, *arguments)
        verb = str(statement).split()[0].upper()
        changes_rows = verb in {"INSERT", "UPDATE", "DELETE"} and arguments[-1]["cursor"].rowcount
        if verb in {"CREATE", "ALTER", "DROP", "RENAME"} or changes_rows:
            writes.append(str(statement))
        return result

    to_apply = [migration for migration, _ in executor.migration_plan(executor.loader.graph.leaf_nodes())]
    while to_apply:
        migration = to_apply.pop(0)
        writes.clear()
        with connection.execute_wrapper(note):
            state = executor.apply_migration(state, migration)
        if any("django_migrations" not in statement for statement in writes):
            unfinished = unfinished_models(to_apply)
            current = state.apps.get_models(include_auto_created=True)
            yield str(migration), [model for model in current if model._meta.label_lower not in unfinished]


def main() -> None:
    configure(sys.argv[1], json.loads(sys.stdin.readline()))
    site = Site()
    before: dict[str, list[Any]] = {}
    for name, usable in migrations():
        site.spend_day(usable)
        after = contents()
        print(json.dumps({"migration": name, **fates(before, after)}), flush=True)
        sys.stdin.readline()
        before = after


if __name__ == "__main__":
    main()
