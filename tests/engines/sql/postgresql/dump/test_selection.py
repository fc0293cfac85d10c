"""Backups of some databases, and without the rows of some tables."""

from __future__ import annotations

from typing import Any

import pytest

from hasteward import InvalidInput, Refused, Warned
from hasteward.domain.snapshots.verdict import VerdictResult

from tests.engines.sql.postgresql.support.postgres_kit import Postgres

pytestmark = pytest.mark.servers

LOG = '"log_""$(x)\'; *"'
CONTENT = f"""
CREATE TABLE {LOG} (id serial PRIMARY KEY); INSERT INTO {LOG} VALUES (DEFAULT);
CREATE TABLE notes (about int CONSTRAINT about REFERENCES {LOG}); INSERT INTO notes VALUES (1);
CREATE DATABASE other STRATEGY file_copy;
"""  # noqa: S608  names of ours


def test_a_selection_says_what_it_breaks_and_is_verified_and_restored(app: Postgres, keeper: Any) -> None:
    app.psql(CONTENT, "app")

    keeper.backup(exclude_databases=("other", "postgres", "gone"), exclude_table_data=("log_*", "no'ne"))

    assert [one.text for one in keeper.reporter.events if isinstance(one, Warned)] == [
        "--exclude-database gone matches no database",
        "--exclude-table-data no'ne matches no table",
        (
            "foreign key about of app.public.notes refers to excluded rows of public.log_\"$(x)'; *;"
            " a restore creates it NOT VALID"
        ),
    ]
    verified = keeper.verify(programs=str(app.programs))
    assert (verified.differences, verified.result) == ((), VerdictResult.VERIFIED)
    with pytest.raises(Refused, match="would replace them with none"):
        keeper.restore()
    assert keeper.restore(force=True, keep_old=False).outcome.restored == ("app",)
    assert app.names() == ["app", "other"]
    asked = f"""
        SELECT count(*) FROM {LOG}; TABLE notes; INSERT INTO {LOG} VALUES (DEFAULT) RETURNING id;
        SELECT convalidated FROM pg_constraint WHERE conname = 'about';
    """  # noqa: S608  names of ours
    assert app.psql(asked, "app").split() == ["0", "1", "2", "f"]


def test_a_key_of_a_partitioned_table_into_excluded_rows_is_restored(app: Postgres, keeper: Any) -> None:
    app.psql(
        "CREATE TABLE p (t int REFERENCES t) PARTITION BY LIST (t); CREATE TABLE d PARTITION OF p DEFAULT;"
        "INSERT INTO p VALUES (1)",
        "app",
    )

    keeper.backup(exclude_table_data=("t",))
    keeper.restore("app", rename="copy")

    asked = "TABLE p; SELECT convalidated FROM pg_constraint WHERE conrelid = 'd'::regclass"
    assert app.psql(asked, "copy").split() == ["1", "f"]


def test_a_database_that_does_not_exist_makes_no_backup(app: Postgres, keeper: Any) -> None:
    with pytest.raises(InvalidInput, match="has no database shop"):
        keeper.backup(databases=("app", "shop"))

    assert (app.names(), keeper.repository.listed) == (["app"], [])
