"""Server-level settings are passed to a scratch server, and an error names any that is missing."""

from __future__ import annotations

import contextlib
import os
import subprocess
import tempfile
import time
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from hasteward import HastewardError, HostRef, InvalidInput, Refused, RunFailed, Unproven, Untried, Warned
from hasteward.domain.snapshots.verdict import VerdictResult
from hasteward.ports.context import Tuning
from hasteward_sql.postgresql.collect.lock_diagnosis import missing_standby
from hasteward_sql.postgresql.facts.configuration import configuration_line, settings_like_source
from hasteward_sql.postgresql.facts.errors import is_privilege_error, what_to_provide

from tests.engines.sql.postgresql.support.postgres_kit import Postgres, drill
from tests.engines.standalone.support import standalone_kit
from tests.engines.standalone.support.standalone_kit import Watched

pytestmark = pytest.mark.timeout(300)

GIB = 1024**3
LOCKS = {"max_locks_per_transaction": "1024"}


@pytest.mark.parametrize(
    ("recorded", "taken"),
    [
        (None, {}),
        (["archive_command"], {}),
        ({"archive_command": "x", "dynamic_library_path": "/tmp", "session_preload_libraries": "x"}, {}),
        ({"TimeZone": "UTC'\narchive_command = 'x", "bytea_output": 1}, {}),
        ({"shared_preload_libraries": "/tmp/vectors, ../vectors, auto_explain"}, {}),
        (
            {"shared_preload_libraries": 'pg_cron, "$libdir/vectors.so"'},
            {"shared_preload_libraries": "vectors"},
        ),
        ({"maintenance_work_mem": "256MB"}, {"maintenance_work_mem": "262144kB"}),
        ({"maintenance_work_mem": "1TB"}, {"maintenance_work_mem": "524288kB"}),
        ({"maintenance_work_mem": "1MB"}, {"maintenance_work_mem": "65536kB"}),
        ({"max_locks_per_transaction": "4096"}, {"max_locks_per_transaction": "4096"}),
        ({"max_locks_per_transaction": "999999999"}, {"max_locks_per_transaction": "65536"}),
    ],
)
def test_a_manifest_sets_only_what_is_harmless(recorded: object, taken: dict[str, str]) -> None:
    assert settings_like_source(recorded, {"vectors"}, GIB) == LOCKS | taken


def test_a_value_stays_within_its_quotes() -> None:
    assert configuration_line("a", "x' \\\nb = 'y") == r"a = 'x'' \\\nb = ''y'"


@pytest.mark.parametrize(
    ("said", "hint"),
    [
        ('ERROR:  42809: invalid LC_COLLATE locale name: "de_DE"', "install the locale de_DE "),
        ('ERROR:  22023: could not create locale "de_DE": No such file', "install the locale de_DE "),
        (
            'ERROR:  42704: collation "pg_catalog.de" for encoding "UTF8" does',
            "install the locale pg_catalog.de ",
        ),
        (
            'ERROR:  F0000: could not open dictionary file "/a/de.dict"',
            "copy the text search file /a/de.dict ",
        ),
        ('ERROR:  58P01: could not access file "$libdir/x"', "install the library $libdir/x "),
        (
            "ERROR:  54000: memory required is 97 MB, maintenance_work_mem is 64",
            "SET maintenance_work_mem=97MB",
        ),
        ("ERROR:  53100: Datei konnte nicht erweitert werden", "give the server more disk space"),
    ],
)
def test_an_environment_error_says_what_to_provide(said: str, hint: str) -> None:
    assert what_to_provide(said, "SET").startswith(hint)
    assert not is_privilege_error(said)


def test_an_error_of_rights_is_known_in_every_language() -> None:
    assert is_privilege_error(
        "psql:8:1: WARNUNG:  01007: x\npsql:8:9: FEHLER:  42501: keine Berechtigung\nORT:  f, a.c:1"
    )


@pytest.mark.parametrize(
    ("names", "there", "waits"),
    [("a, b", ["b"], False), ("*", [], True), ("ANY 2 (a, b)", ["a"], True), ("2(a,b)", ["a", "b"], False)],
)
def test_commits_wait_while_too_few_standbys_are_there(names: str, there: list[str], waits: bool) -> None:
    assert bool(missing_standby({"names": names, "there": there})) is waits


@contextlib.contextmanager
def configured(server: Postgres, **settings: str) -> Iterator[None]:
    def reload(name: str, value: str | None) -> None:
        server.psql(f"ALTER SYSTEM SET {name} TO {value or 'DEFAULT'}; SELECT pg_reload_conf()")
        where = f"SELECT count(*) FROM pg_settings WHERE name = '{name}' AND sourcefile ~ 'auto.conf'"  # noqa: S608  names of ours
        while (server.psql(where) == "1") != bool(value):
            time.sleep(0.05)

    try:
        for name, value in settings.items():
            reload(name, value)
        yield
    finally:
        for name in settings:
            reload(name, None)


@contextlib.contextmanager
def wrapped(server: Postgres, program: str, script: str) -> Iterator[str]:
    """A folder with the server's programs, one of which is a script; ``$real`` is what it replaces."""
    with tempfile.TemporaryDirectory(dir="/tmp") as folder:
        Path(folder).chmod(0o755)
        for one in server.programs.iterdir():
            if one.name != program:
                Path(folder, one.name).symlink_to(one)
        Path(folder, program).write_text(f"#!/bin/sh\nreal={server.programs / program}\n{script}\n")
        Path(folder, program).chmod(0o755)
        yield folder


#: rows that load only with a setting of the server; the manifest does not record the second one
#: (a restore raises the first one up to the size of the buffers, so it is larger)
NEEDS = """
CREATE DOMAIN roomy AS bytea CHECK (current_setting('maintenance_work_mem') = '200MB');
CREATE DOMAIN tenant AS text CHECK (VALUE = current_setting('app.tenant'));
SET app.tenant = 'shop'; CREATE TABLE needs (a roomy, b tenant); INSERT INTO needs VALUES ('\\x00ff', 'shop');
"""


@pytest.mark.servers
@pytest.mark.long
def test_the_scratch_server_is_set_up_like_the_source_and_an_option_adds_the_rest(
    app: Any, keeper: Any
) -> None:
    with configured(app, maintenance_work_mem="'200MB'", bytea_output="escape"):
        app.psql(NEEDS, "app")
        keeper.backup()

    with pytest.raises(Untried, match=r"unrecognized configuration parameter") as caught:
        drill(keeper)
    with pytest.raises(InvalidInput, match="listen_addresses cannot be set"):
        drill(keeper, settings=(("Listen_Addresses", "localhost"),))
    result = drill(keeper, settings=(("app.tenant", "shop"),))

    assert caught.value.hint == "--scratch-setting app.tenant=VALUE"
    assert (result.result, result.differences) == (VerdictResult.VERIFIED, ())


@pytest.mark.servers
def test_rows_that_are_written_differently_without_a_setting_of_the_source_are_no_verdict(
    app: Any, keeper: Any
) -> None:
    with configured(app, bytea_output="escape"):
        app.psql("CREATE TABLE u AS SELECT 'a'::bytea AS b", "app")
        keeper.backup()
    lacking = """grep -qs bytea_output "$TMPDIR/try.conf" && case "$*" in *try.conf*) exit 1 ;; esac
exec "$real" "$@" """

    with wrapped(app, "postgres", lacking) as folder, pytest.raises(Untried, match="not accept bytea_output"):
        drill(keeper, programs=folder)


@pytest.mark.servers
def test_rows_that_no_server_would_load_are_a_verdict_and_no_matter_of_rights(app: Any, keeper: Any) -> None:
    app.psql(
        "CREATE TABLE u (id int REFERENCES t);"
        "SET session_replication_role = replica; INSERT INTO u VALUES (9)",
        "app",
    )
    keeper.backup()

    result = drill(keeper)
    with pytest.raises(RunFailed, match="violates foreign key constraint") as caught:
        keeper.restore()

    assert result.result is VerdictResult.DIFFERS
    assert result.differences[0].startswith("constraint u_id_fkey on public.u in database app cannot be")
    assert caught.value.hint.startswith("to continue without it: ")


@pytest.mark.servers
def test_a_definition_that_comes_back_with_another_meaning_is_named(app: Any, keeper: Any) -> None:
    app.psql(
        "CREATE VIEW reworded AS SELECT 'a' AS kind UNION ALL SELECT 'b';"
        "CREATE VIEW changed AS SELECT id FROM t WHERE (id = 1 OR id = 2) AND v = 'two'",
        "app",
    )
    keeper.backup()
    change = "CREATE OR REPLACE VIEW changed AS SELECT id FROM t WHERE id = 1 OR (id = 2 AND v = 'two')"
    # pg_dump is asked for its options after the restore, and before the snapshots
    script = f"""case "$*" in --help)
  PGOPTIONS= psql -q -h "$TMPDIR/run" -U postgres app -c "{change}" ;;
esac
exec "$real" "$@" """

    with wrapped(app, "pg_dump", script) as folder:
        result = drill(keeper, programs=folder)

    assert result.differences == ("database app: view public.changed: not the same",)


@pytest.mark.servers
@pytest.mark.long
def test_a_dump_that_sets_a_timeout_which_the_server_lacks_loads(app: Any, keeper: Any) -> None:
    """As a dump of PostgreSQL 16 made by pg_dump 17 does."""
    script = """"$real" "$@" | sed 's/^SET lock_timeout = 0;$/&\\nSET later_timeout = 0;/'"""
    with wrapped(app, "pg_dump", script) as folder:
        replace(keeper, via=HostRef((*app.prefix, f"PATH={folder}:/usr/bin:/bin"))).backup()
    app.psql("DELETE FROM t", "app")

    outcome = keeper.restore(keep_old=False)

    assert any(b"later_timeout" in data for data in keeper.repository.files.values())
    assert app.psql("SELECT count(*) FROM t", "app") == "2"
    assert "replica" not in str(outcome)


@contextlib.contextmanager
def session(server: Postgres, name: str, sql: str) -> Iterator[str]:
    """A session that has sent `sql` and stays; yields its process id."""
    environment = {"PATH": os.environ["PATH"], "PGPASSWORD": standalone_kit.PASSWORD, "PGAPPNAME": name}
    argv = [*server.prefix, "psql", "-XAtq", "-U", "postgres", "app"]
    with subprocess.Popen(
        argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE, env=environment, text=True
    ) as psql:
        assert psql.stdin
        assert psql.stdout
        psql.stdin.write(f"{sql}; SELECT pg_backend_pid();\n")
        psql.stdin.flush()
        yield psql.stdout.readline().strip()


@pytest.mark.servers
@pytest.mark.long
@pytest.mark.parametrize(
    "tuning", [Tuning(lock_seconds=0.2), Tuning(stall_seconds=8)], ids=["timeout", "stall"]
)
def test_a_backup_that_waits_for_a_lock_names_the_lock_the_table_and_the_session(
    app: Any, keeper: Any, tuning: Tuning
) -> None:
    context = keeper.context
    keeper.context = lambda: replace(context(), tuning=tuning)

    with (
        session(app, "migration", "BEGIN; ALTER TABLE t ADD x int") as pid,
        pytest.raises(HastewardError) as caught,
    ):
        keeper.backup()

    assert caught.value.message.startswith(
        f"it waited for a lock in database app: session {pid} (user postgres, application migration, idle in"
    )
    assert "holds AccessExclusiveLock on table public.t (" in caught.value.message
    assert f"pg_terminate_backend({pid})" in caught.value.hint


@pytest.mark.servers
def test_a_backup_waits_for_a_lock_again_after_it_has_named_the_session(app: Any, keeper: Any) -> None:
    keeper.tuning = Tuning(lock_seconds=0.2)
    with contextlib.ExitStack() as migration:
        pid = migration.enter_context(session(app, "migration", "BEGIN; LOCK t"))

        def end_when_named(event: object) -> None:
            if f"session {pid} " in str(event):
                migration.close()

        keeper.reporter = SimpleNamespace(emit=end_when_named)
        assert b"COPY public.t" in keeper.repository.files[keeper.backup().snapshot]


@pytest.mark.servers
def test_a_synchronous_standby_that_is_gone_is_named_before_and_during_a_restore(
    app: Any, keeper: Any
) -> None:
    keeper.backup()
    gone = "waits for a synchronous standby that is gone: synchronous_standby_names is 'far'"
    with configured(app, synchronous_standby_names="far"), pytest.raises(Refused, match=gone):
        keeper.restore()

    with contextlib.ExitStack() as stack:
        pending = [configured(app, synchronous_standby_names="far")]

        def lose_it_once_recorded(_argv: object) -> None:
            if pending and app.psql("SELECT 1 FROM pg_db_role_setting WHERE setconfig::text ~ 'restores'"):
                stack.enter_context(pending.pop())

        keeper.host = Watched(keeper.host, lose_it_once_recorded)
        keeper.tuning = replace(keeper.tuning, stall_seconds=8)
        with pytest.raises(Unproven, match=gone):
            keeper.restore()

    assert app.names() == ["app"]
    assert [one for one in keeper.reporter.events if isinstance(one, Warned)] == []
