"""The messages of a restore, before and after it acts."""

from __future__ import annotations

from dataclasses import replace

import pytest

from hasteward.domain.snapshots.manifest import Section
from hasteward_sql.postgresql.facts.capacity import MIB
from hasteward_sql.postgresql.restore.model import DatabaseRestore, LiveDatabase
from hasteward_sql.postgresql.restore.plan import (
    DatabaseUsage,
    Replacement,
    RestoreFacts,
    activity_notes,
    restore_plan,
)
from hasteward_sql.postgresql.restore.run import describe_swap
from hasteward_sql.postgresql.restore.scripts.databases import create_database
from hasteward_sql.postgresql.restore.server.survey import describe_activity

WORDS = RestoreFacts(
    snapshot="abcdef0123",
    member="pg-2",
    finished="2026-11-21T11:33:16+00:00",
    place="db/pg on its primary pg-1",
    new_roles=(),
    leftovers=(),
    keep_old=True,
    notes=("the last",),
)


@pytest.mark.parametrize(
    ("live", "said"),
    [
        (DatabaseUsage(17 * MIB, 0, (), "quiet"), "database app (17 MiB) as it is now; kept as old_app"),
        (
            DatabaseUsage(17 * MIB, 1, ("psql",), "quiet"),
            "database app (17 MiB, 1 session) as it is now; kept as old_app",
        ),
    ],
)
def test_a_plan_names_what_goes_out_of_service_and_notes_how_it_was_used(
    live: DatabaseUsage, said: str
) -> None:
    databases = [Replacement("app", "old_app", live), Replacement("new", "old_new", None)]

    plan = restore_plan(databases, WORDS)

    assert plan.gives_up == (said,)
    assert plan.notes == ("app: quiet", "the last")
    assert not [step for step in plan.steps if "quiet" in step.text]


@pytest.mark.parametrize(
    ("row", "committed", "said"),
    [
        ({"seen": None}, None, ""),
        ({"seen": "T2"}, None, "a session was last active at T2"),
        (
            {"seen": "T2"},
            "T3",
            "a session was last active at T2; the last commit in the server was at T3",
        ),
    ],
)
def test_how_a_database_was_used(row: dict[str, object], committed: str | None, said: str) -> None:
    assert describe_activity(row, committed) == said


def test_a_plan_does_not_say_that_the_last_use_is_unknown() -> None:
    assert activity_notes([("app", "quiet"), ("new", "")]) == ["app: quiet"]


def test_only_what_was_swapped_is_called_so() -> None:
    live = LiveDatabase(
        oid=1,
        name="app",
        size=1,
        comment=None,
        template=False,
        connectable=True,
        sessions=0,
        applications=(),
        activity="",
        prepared=(),
        slots=(),
        subscriptions=(),
    )
    section = Section("database", "app", 0, 1, "sha256", "")
    old = DatabaseRestore("app", "new_1", "old_app", section, {}, live)
    free = replace(old, name="free", live=None)

    assert describe_swap([old]) == "swapped in one transaction: app"
    assert describe_swap([free]) == "created: free"
    assert describe_swap([old, free, replace(free, name="b")]) == (
        "swapped in one transaction: app; created: free, b"
    )


@pytest.mark.parametrize(
    ("provider", "locale", "major", "words"),
    [
        ("libc", None, 14, None),
        ("libc", None, 15, "LOCALE_PROVIDER libc"),
        ("icu", "de", 16, "LOCALE_PROVIDER icu ICU_LOCALE 'de'"),
        ("builtin", "C.UTF-8", 17, "LOCALE_PROVIDER builtin BUILTIN_LOCALE 'C.UTF-8'"),
    ],
)
def test_a_database_is_created_with_the_locale_it_had(
    provider: str, locale: str | None, major: int, words: str | None
) -> None:
    entry = {
        "encoding": "UTF8",
        "collate": "C",
        "ctype": "C",
        "owner": 'o"wner',
        "tablespace": "pg_default",
        "provider": provider,
        "icu_locale": locale,
        "icu_rules": None,
    }
    sql = create_database(DatabaseRestore("app", "new", "old", None, entry, None), "run", major)  # type: ignore[arg-type]

    assert (words in sql) if words else ("LOCALE_PROVIDER" not in sql)
    assert 'OWNER "o""wner"' in sql
    assert "CONNECTION LIMIT 0" in sql
