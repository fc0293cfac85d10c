"""Small databases share a few sessions, and one that fails there fares as in a session of its own."""

from __future__ import annotations

import re
import shlex
import shutil
import time
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import pytest

from hasteward import HostRef, RunFailed, Unproven
from hasteward_lab.conformance import Hasteward, cheap_repository
from hasteward_sql.postgresql.facts.quoting import literal

from tests.engines.sql.postgresql.support.postgres_kit import Postgres, exported
from tests.engines.standalone.support.standalone_kit import PASSWORD, Watched

pytestmark = pytest.mark.servers

#: An earlier snapshot then sees no rows.
REFILL = "TRUNCATE t; INSERT INTO t VALUES (1, 'one'), (2, 'two')"
#: The encoding and the settings of one database must not reach the next.
AWKWARD = r"""
CREATE DATABASE b TEMPLATE template0 ENCODING 'SQL_ASCII' LOCALE 'C' STRATEGY file_copy;
CREATE DATABASE "c'é $x ""\" TEMPLATE template0 ENCODING 'LATIN1' LOCALE 'C' STRATEGY file_copy;
CREATE DATABASE d TEMPLATE app STRATEGY file_copy;
CREATE DATABASE e TEMPLATE app STRATEGY file_copy;
ALTER DATABASE b SET search_path = nowhere;
\connect b
DO $$ BEGIN EXECUTE format('CREATE TABLE public.%I AS SELECT 1 AS n', E'caf\351'); END $$;
\connect -reuse-previous=on "dbname='c\'é $x ""\\' client_encoding=UTF8"
CREATE TABLE "é" AS SELECT 'ü' AS v;
CREATE TABLE "où" AS SELECT 'left out' AS v;
"""


def add_databases(server: Postgres, names: str) -> None:
    server.psql("".join(f"CREATE DATABASE {name} TEMPLATE app STRATEGY file_copy;" for name in names))


def instead_of_pg_dump(keeper: Any, server: Postgres, folder: Path, script: str, of: str = "b") -> None:
    """Run `script` in place of the first pg_dump `of` a database. It may call ``real`` and ``sql``."""
    (folder / "pg_dump").write_text(f"""#!/bin/sh
sql() {{ PGOPTIONS= PGPASSWORD={shlex.quote(PASSWORD)} psql -Xq -U postgres "$1" -c "$2" >&2 </dev/null; }}
real() {{ {server.programs}/pg_dump "$@"; }}
case "$*" in *"dbname='{of}'"*) if mkdir {folder}/done 2>/dev/null; then {script}; exit; fi ;; esac
echo 'a warning about another database' >&2
real "$@"
""")
    (folder / "pg_dump").chmod(0o755)
    keeper.via = HostRef((*server.prefix, f"PATH={folder}:{server.programs}:/usr/bin:/bin"))


def saved(keeper: Any, **options: Any) -> list[str]:
    """Back up, and return the databases that the dump creates, in its order."""
    stored = keeper.repository.files[keeper.backup(**options).snapshot].decode()
    assert stored.count("COPY public.t ") == stored.count("1\tone\n2\ttwo\n")
    return re.findall(r"^CREATE DATABASE (\w+)", stored, re.MULTILINE)


@pytest.mark.skipif(not shutil.which("strace"), reason="needs strace")
def test_a_further_database_costs_no_session_and_no_process_but_its_pg_dump(
    app: Postgres, keeper: Any, tmp_path: Path
) -> None:
    log = tmp_path / "forks"
    forks = ("--seccomp-bpf", "--trace=/fork|clone", "--signal=none", "--status=successful")
    keeper.via = HostRef(("strace", "-fqqA", *forks, "-o", str(log), *app.prefix))
    commands: list[Sequence[str]] = []
    keeper.host = Watched(keeper.host, commands.append)

    def count() -> tuple[int, int]:
        commands.clear()
        log.write_text("")
        keeper.backup()
        return len(commands), len(log.read_text().splitlines())

    add_databases(app, "bc")
    sessions, processes = count()
    add_databases(app, "defghi")

    assert count() == (sessions, processes + 6)


def test_a_shared_dump_is_the_same_as_one_in_a_session_of_its_own(app: Postgres, keeper: Any) -> None:
    app.psql(AWKWARD)
    names = app.names()
    before = app.content("app", "b", "e")

    def dump(*databases: str) -> list[bytes]:
        result = keeper.backup(databases=databases, exclude_table_data=("où", "d.public.t"))
        stored = keeper.repository.files[result.snapshot].replace(keeper.last.encode(), b"")
        return re.split(rb"(?=^CREATE DATABASE )", stored, flags=re.MULTILINE)[1:]

    alone = [*dump(*names[:3]), *dump(*names[2:])]
    shared = dump(*names)

    assert [dump in alone for dump in shared] == [True] * 5
    assert "dump.again" not in keeper.reporter.warnings()
    keeper.restore("app", "b", "e", keep_old=False)
    assert app.content("app", "b", "e") == before


@pytest.mark.parametrize(
    ("script", "warnings"),
    [
        (f'sql b "{REFILL}"; real "$@"', []),
        pytest.param("echo 'ERROR:  cache lookup failed' >&2; false", ["dump.again"], marks=pytest.mark.long),
        pytest.param("echo 'pg_dump: error: too many connections' >&2; false", [], marks=pytest.mark.long),
        pytest.param('real "$@" | head -n 30', [], marks=pytest.mark.long),
        pytest.param('head -c 30000000 /dev/zero | tr "\\0" x; real "$@"', [], marks=pytest.mark.long),
    ],
    ids=["truncated", "dropped index", "no connection", "no end marker", "too large"],
)
def test_a_database_that_fails_is_dumped_again_after_the_others(
    app: Postgres, keeper: Any, tmp_path: Path, script: str, warnings: list[str]
) -> None:
    add_databases(app, "bc")
    instead_of_pg_dump(keeper, app, tmp_path, script)

    names = saved(keeper)

    assert (sorted(names), keeper.reporter.warnings()) == (["app", "b", "c"], warnings)
    assert "1\tone\n2\ttwo\n" in exported(keeper, "b")
    app.psql("DELETE FROM t", "b")
    keeper.restore(keep_old=False)
    assert [app.psql("SELECT count(*) FROM t", name) for name in names] == ["2"] * 3


@pytest.mark.long
@pytest.mark.parametrize("shell", ["bash", "busybox"])
def test_other_shells_dump_alike(app: Postgres, keeper: Any, tmp_path: Path, shell: str) -> None:
    (tmp_path / "sh").symlink_to(shutil.which(shell) or pytest.skip(f"apt-get install {shell}"))
    add_databases(app, "bc")
    instead_of_pg_dump(keeper, app, tmp_path, f'sql b "{REFILL}"; real "$@"')

    assert (saved(keeper), keeper.reporter.warnings()) == (["app", "c", "b"], [])


def test_a_database_that_is_dropped_meanwhile_is_left_out(app: Postgres, keeper: Any, tmp_path: Path) -> None:
    add_databases(app, "bcdef")
    instead_of_pg_dump(keeper, app, tmp_path, """sql postgres 'DROP DATABASE b WITH (FORCE)'; real "$@\"""")

    assert (sorted(saved(keeper)), keeper.reporter.warnings()) == (["app", "c", "d", "e", "f"], ["dump.gone"])


def test_a_failed_pg_dump_is_reported_with_its_own_status_and_words(
    app: Postgres, keeper: Any, tmp_path: Path
) -> None:
    add_databases(app, "bc")
    instead_of_pg_dump(keeper, app, tmp_path, 'real "$@"; echo out of luck >&2; exit 7')

    with pytest.raises(RunFailed) as failed:
        keeper.backup()

    assert failed.value.message == f"the dump of database b in {keeper.via} exited with 7: out of luck"
    assert keeper.repository.listed == []


@pytest.mark.long
@pytest.mark.sweep(2)
@pytest.mark.parametrize("database", ["app", "d", "f"])
@pytest.mark.parametrize(
    "script",
    ["{wait}", 'real "$@" | {{ head -c 200; {wait}; }}', 'real "$@"; {wait}'],
    ids=["before", "within", "after"],
)
def test_killed_at_a_shared_dump_it_saves_nothing_leaves_nothing_and_the_next_run_works(
    app: Postgres, keeper: Any, tmp_path: Path, script: str, database: str
) -> None:
    add_databases(app, "bcdef")
    reached = tmp_path / "reached"
    instead_of_pg_dump(keeper, app, tmp_path, script.format(wait=f"touch {reached}; sleep 600"), of=database)
    where = ("-e", "standalone", "-c", "pg", "--db-type", "postgres", "--via", shlex.join(keeper.via.prefix))
    backup = ("backup", *where, "--secret-file", keeper.options["secret_file"])
    with Hasteward.at(tmp_path) as tool:
        cheap_repository(tool.repository)
        process = tool.start(*backup)
        while not reached.exists():
            assert process.poll() is None, process.communicate()
            time.sleep(0.05)

        process.kill()

        process.communicate()
        tool.leaves_nothing_running()
        assert app.psql("SELECT query FROM pg_stat_activity WHERE application_name ~ '^hasteward'") == ""
        assert tool.backups() == []
        assert "small databases, proven complete" in tool.said(*backup, "--verbose")
        assert [entry["proven"] for entry in tool.backups()] == [True]


def test_a_byte_that_changes_on_the_way_saves_nothing(app: Postgres, keeper: Any) -> None:
    add_databases(app, "bc")
    spoil = 'case "$*" in *next-database*) "$@" | stdbuf -o0 tr "\\t" " " ;; *) exec "$@" ;; esac'
    keeper.via = HostRef(("sh", "-c", spoil, "sh", *app.prefix))

    with pytest.raises(Unproven, match="the digest made in"):
        keeper.backup()

    assert keeper.repository.listed == []


@pytest.mark.long
def test_a_role_with_two_connections_gets_all_of_its_databases(app: Postgres, keeper: Any) -> None:
    add_databases(app, "bcde")
    app.psql(f"ALTER ROLE app CONNECTION LIMIT 2 PASSWORD {literal(PASSWORD)}")
    keeper.options["db_user"] = "app"

    assert sorted(saved(keeper)) == ["app", "b", "c", "d", "e"]
