"""A backup whose catalog and dump disagree is restored and verified.

`repositories/migrated.tar.xz` was written by fb5a0fb1, of five schemas with a table `t` each. After it had
read the catalog, objects were dropped in `fewer`, created in `more`, and renamed in `renamed`. In `late`, a
table with a trigger was created between the dumps of tables and programs.
"""

from __future__ import annotations

import shlex
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

from tests.compatibility.test_repositories_of_0_1_0 import Store

pytestmark = pytest.mark.servers


@pytest.fixture
def run(mariadb: Any, steward: Any, tmp_path: Path) -> Iterator[Callable[..., Any]]:
    store = Store("migrated", tmp_path)
    where = ["-e", "standalone", "-n", "here", "-c", "db", "--db-type", "mariadb", "--snapshot", "6008013c"]
    where += ["--via", shlex.join(mariadb.prefix), "--secret-file", steward.options["secret_file"]]
    yield lambda *argv: store(*argv, *where)
    drops = "".join(f"DROP DATABASE `{name}`;" for name in mariadb.schemas())
    mariadb.sql(f"SET foreign_key_checks = 0; {drops}")


def test_what_was_dumped_comes_back_and_the_plan_names_the_difference(run: Any, mariadb: Any) -> None:
    mariadb.sql("CREATE DATABASE more; CREATE TABLE more.live (n INT)")

    notes = run("restore", "--dry-run")["plan"]["notes"]
    run("restore", "--yes")

    said = " changed during the backup, and is restored as it was dumped"
    assert [note.replace(said, "") for note in notes if said in note] == [
        "fewer (1 table, 1 routine); in the catalog, but not in the dump: gone",
        "late (1 table, 1 routine); triggers whose tables the dump lacks: m",
        (
            "more (3 tables, 3 views, 1 trigger, 2 routines); in the dump, but not in the catalog:"
            " added, checked, s, w"
        ),
        "renamed (1 table); in the dump, but not in the catalog: u; in the catalog, but not in the dump: t",
    ]
    asked = "SELECT * FROM fewer.t, late.t, renamed.u, more.added, more.checked, more.w"
    assert mariadb.sql(asked).split() == ["1", "1", "1", "1", "1", "3"]
    assert "REFERENCES `calm`.`t`" in mariadb.sql("SHOW CREATE TABLE more.added")


@pytest.mark.long
def test_it_is_verified(run: Any) -> None:
    assert run("verify")["verdict"] == "verified"


@pytest.mark.long
def test_a_table_that_only_the_dump_has_comes_back_alone(run: Any, mariadb: Any) -> None:
    mariadb.sql("CREATE DATABASE renamed")

    run("restore", "--database", "renamed", "--table", "u", "--as", "copy", "--yes")

    assert mariadb.sql("SELECT * FROM renamed.copy").split() == ["1"]
