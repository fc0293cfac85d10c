"""Catalog and rows of a database are of one snapshot, whatever is migrated meanwhile and whoever logs in."""

from __future__ import annotations

import shlex
import shutil
from collections.abc import Sequence
from pathlib import Path
from typing import Any
from urllib.parse import urlencode

import pytest

from hasteward import Refused, RunFailed, Warned
from hasteward.domain.snapshots.listing import SnapshotFilter
from hasteward.domain.snapshots.verdict import VerdictResult
from hasteward.pipelines.snapshots.catalog import list_backups
from hasteward.pipelines.snapshots.manifests import manifest_of
from hasteward_sql.postgresql.dump.sections import HEADER
from hasteward_sql.postgresql.facts.inventory import DumpInventory
from hasteward_sql.postgresql.facts.quoting import literal

from tests.engines.sql.postgresql.support.postgres_kit import Postgres, exported
from tests.engines.standalone.support.standalone_kit import PASSWORD, HostRef, Watched

pytestmark = pytest.mark.servers

REWRITE = "ALTER TABLE t ALTER id TYPE bigint"
ROWS = "FROM stdin;\n1\tone\n2\ttwo\n\\.\n"
#: more than the pipes hold, and more than a backup can take back
LARGE = "CREATE TABLE large AS SELECT repeat('x', 10000) FROM generate_series(1, 1000)"


def long(*values: object) -> Any:
    return pytest.param(*values, marks=pytest.mark.long)


def migrating(
    keeper: Any,
    server: Postgres,
    folder: Path,
    sql: str,
    script: str = "once; exec $real",
    *,
    pattern: str = "",
) -> None:
    """Put `script` in the place of pg_dump for database app. Its ``always`` and ``once`` run `sql`."""
    real = f'{server.programs}/pg_dump "$@"'
    (folder / "pg_dump").write_text(f"""#!/bin/sh
always() {{
  PGOPTIONS= PGPASSWORD={shlex.quote(PASSWORD)} psql -Xq -U postgres app -c {shlex.quote(sql)} >&2 </dev/null
}}
once() {{ ! mkdir {folder}/done 2>/dev/null || always; }}
case "$*" in {pattern or "-"}) ;; *"dbname='app'"*) {script.replace("$real", real)}; exit ;; esac
exec {real}
""")
    (folder / "pg_dump").chmod(0o755)
    keeper.via = HostRef((*server.prefix, f"PATH={folder}:{server.programs}:/usr/bin:/bin"))


def entries(keeper: Any) -> Any:
    newest = list_backups(keeper.repository, SnapshotFilter(type="backup"))[0]
    return manifest_of(keeper.repository, newest).catalog["databases"]


def as_owner(keeper: Any, server: Postgres) -> None:
    server.psql(f"ALTER ROLE app CREATEDB PASSWORD {literal(PASSWORD)}")
    keeper.options["db_user"] = "app"


@pytest.mark.parametrize(
    ("migration", "named"),
    [
        (REWRITE, "table public.t"),
        ("CREATE TABLE n AS TABLE t; ALTER TABLE t RENAME TO o; ALTER TABLE n RENAME TO t", "table public.t"),
        long("TRUNCATE t; INSERT INTO t VALUES (1, 'one'), (2, 'two')", "table public.t"),
        long("ALTER TABLE t RENAME v TO w", "table public.t"),
        long("DROP TABLE large", "table public.large"),
        long("DROP INDEX i", "relation i"),
        long("DROP FUNCTION f", "function f"),
    ],
)
def test_a_migration_between_the_snapshot_and_the_locks_is_noticed_before_any_row(
    app: Postgres, keeper: Any, tmp_path: Path, migration: str, named: str
) -> None:
    app.psql(f"{LARGE}; CREATE INDEX i ON t (v); CREATE FUNCTION f() RETURNS int RETURN 1", "app")
    migrating(keeper, app, tmp_path, migration)

    stored = keeper.repository.files[keeper.backup(databases=("app",)).snapshot].decode()

    (warning,) = [event for event in keeper.reporter.events if isinstance(event, Warned)]
    assert (warning.code, named in warning.text) == ("dump.again", True)
    assert stored.count("CREATE DATABASE app") == stored.count("COPY public.t ") == 1
    assert stored.partition("COPY public.t ")[2].partition(") ")[2].startswith(ROWS)


def test_a_table_that_is_always_truncated_flags_the_backup_unless_its_rows_are_excluded(
    app: Postgres, keeper: Any, tmp_path: Path
) -> None:
    app.psql("CREATE TABLE queue (id int)", "app")
    migrating(keeper, app, tmp_path, "TRUNCATE queue", "always; exec $real")

    result = keeper.backup(databases=("template1", "app"))

    stored = keeper.repository.files[result.snapshot].decode()
    assert (result.incomplete, result.changing) == (("app",), ("app",))
    assert (stored.count(ROWS), stored.count("database dump complete")) == (1, 2)
    assert stored.startswith(HEADER.decode())
    assert keeper.reporter.warnings() == [*["dump.again"] * 7, "dump.changing"]
    assert keeper.backup(databases=("app",), exclude_table_data=("queue",)).incomplete == ()


@pytest.mark.parametrize(
    ("migration", "script"),
    [
        ("CREATE TABLE late (); GRANT ALL ON t TO PUBLIC; DELETE FROM t; SELECT lo_unlink(7)", "once; $real"),
        ("TRUNCATE t", "$real; once"),
    ],
    ids=["hidden by the snapshot", "behind the locks"],
)
def test_other_changes_are_neither_in_the_dump_nor_in_its_catalog(
    app: Postgres, keeper: Any, tmp_path: Path, migration: str, script: str
) -> None:
    app.psql(f"{LARGE}; SELECT lo_create(7)", "app")
    migrating(keeper, app, tmp_path, migration, script)

    stored = keeper.repository.files[keeper.backup(databases=("app",)).snapshot].decode()

    entry = entries(keeper)["app"]
    assert (entry["counts"]["tables"], entry["one_moment"], keeper.reporter.warnings()) == (2, True, [])
    assert (ROWS in stored, "public.late" in stored, "ON TABLE public.t" in stored) == (True, False, False)
    assert app.psql("TABLE t", "app") == ""


@pytest.mark.parametrize(("limited", "content"), [("DATABASE", ""), long("ROLE", LARGE)])
def test_one_connection_is_enough_and_a_rewritten_table_is_still_noticed(
    app: Postgres, keeper: Any, tmp_path: Path, limited: str, content: str
) -> None:
    as_owner(keeper, app)
    app.psql(f"ALTER {limited} app CONNECTION LIMIT 1; SET ROLE app; {content}", "app")
    migrating(keeper, app, tmp_path, REWRITE, pattern="*--snapshot=*")

    stored = keeper.repository.files[keeper.backup(databases=("app",)).snapshot].decode()

    assert {"dump.one_session", "dump.again"} <= {*keeper.reporter.warnings()}
    assert (stored.count(ROWS), entries(keeper)["app"]["one_moment"]) == (1, False)


def test_a_conflict_with_recovery_at_the_start_is_tried_again_with_one_session(
    app: Postgres, keeper: Any, tmp_path: Path
) -> None:
    conflict = "DO $$BEGIN RAISE 'terminating connection due to conflict with recovery'; END$$"
    migrating(keeper, app, tmp_path, conflict, "once && exec $real")

    stored = keeper.repository.files[keeper.backup(databases=("app",)).snapshot].decode()

    assert (stored.count(ROWS), keeper.reporter.warnings()) == (1, ["dump.one_session"])


def test_many_databases_share_commands_and_keep_their_own_rows(app: Postgres, keeper: Any) -> None:
    """Through Debian's wrappers; and one is dropped after the plan."""
    for name in "bcd":
        app.psql(f"CREATE DATABASE {name} STRATEGY file_copy")
        app.psql(f"CREATE TABLE of_{name} AS SELECT current_database()", name)
    commands: list[Sequence[str]] = []

    def watch(argv: Sequence[str]) -> None:
        commands.append(argv)
        if "psql -XAtq" in " ".join(argv):
            app.psql("DROP DATABASE IF EXISTS c WITH (FORCE)")

    keeper.host, keeper.via = Watched(keeper.host, watch), HostRef((*app.prefix, "PATH=/usr/bin:/bin"))
    keeper.backup()

    assert {*entries(keeper)} == {"template1", "app", "b", "d", "postgres"}
    for name in "bd":
        assert f"COPY public.of_{name} (current_database) FROM stdin;\n{name}\n" in exported(keeper, name)
    # in a pod they are sent in a URL, which proxies limit
    dumps = [argv for argv in commands if "psql -XAtq" in " ".join(argv)]
    assert max(len(urlencode([("command", word) for word in argv])) for argv in dumps) < 7900


@pytest.mark.parametrize("shell", [long("bash"), "busybox"])
def test_other_shells_dump_alike(app: Postgres, keeper: Any, tmp_path: Path, shell: str) -> None:
    (tmp_path / "sh").symlink_to(shutil.which(shell) or pytest.skip(f"apt-get install {shell}"))
    migrating(keeper, app, tmp_path, REWRITE)

    stored = keeper.repository.files[keeper.backup(databases=("app",)).snapshot].decode()

    assert (stored.count(ROWS), keeper.reporter.warnings()) == (1, ["dump.again"])


@pytest.mark.parametrize("name", ["user", long("naïve 'x' \\")])
def test_a_database_is_created_as_pg_dump_would_and_replays_with_psql(
    app: Postgres, keeper: Any, name: str
) -> None:
    it = f'DATABASE "{name}"'
    app.psql(rf"""
        CREATE {it} OWNER app TEMPLATE template0 LC_COLLATE 'C' CONNECTION LIMIT 5 STRATEGY file_copy;
        COMMENT ON {it} IS 'it''s \ ☃'; CREATE ROLE "R"; REVOKE TEMP ON {it} FROM PUBLIC;
        GRANT ALL ON {it} TO "R"; GRANT CONNECT ON {it} TO "R" WITH GRANT OPTION;
        ALTER {it} SET timezone = 'UTC'; ALTER {it} SET search_path = "$user", b;
        ALTER ROLE "R" IN {it} SET application_name = 'a\b'; SET ROLE "R"; GRANT CONNECT ON {it} TO pg_monitor
    """)
    before = app.content(name)
    keeper.backup(databases=(name,))
    script = exported(keeper, name)

    def read(text: str) -> object:
        found = DumpInventory("postgres")
        found.begin("create", name)
        found.write(text.encode())
        return found.things()

    assert read(script.partition("-- PostgreSQL database dump\n")[0]) == read(before[name])
    app.psql(f"DROP {it}")
    app.psql(script)
    assert app.content(name) == before


def test_a_login_needs_only_its_own_database_and_no_excluded_rows(app: Postgres, keeper: Any) -> None:
    as_owner(keeper, app)
    app.psql("ALTER TABLE t ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY", "app")
    app.psql("ALTER DATABASE app RENAME TO shop")
    hba = Path(app.data, "pg_hba.conf")
    usual = hba.read_text()
    try:
        hba.write_text("local all postgres scram-sha-256\nlocal shop app scram-sha-256\n")
        app.psql("SELECT pg_reload_conf()")
        with pytest.raises(RunFailed) as failed:
            keeper.backup()
        (gap,) = keeper.gaps(auth_database="shop").values()
        assert keeper.gaps(databases=("shop",), exclude_table_data=("t",)) == {}
    finally:
        hba.write_text(usual)
        app.psql("SELECT pg_reload_conf()")

    assert "--auth-database NAME" in failed.value.hint
    assert gap.hint.endswith("--exclude-table-data shop.public.t")
    assert keeper.reporter.warnings() == ["dump.unseen"]


def test_the_backup_of_a_standby_is_verified_without_its_unlogged_rows(app: Postgres, keep: Any) -> None:
    app.psql("CREATE UNLOGGED TABLE cache (id serial); INSERT INTO cache DEFAULT VALUES", "app")
    app.psql(f"CREATE ROLE reader LOGIN BYPASSRLS PASSWORD {literal(PASSWORD)} IN ROLE pg_read_all_data, app")
    app.psql("ALTER DATABASE app SET default_transaction_isolation = serializable")  # a standby rejects it
    seed = app.folder / "seed"
    app.program("pg_basebackup", "-U", "postgres", "-D", str(seed), "--checkpoint=fast", "--no-sync")
    (seed / "standby.signal").touch()
    shutil.chown(seed / "standby.signal", app.user)
    standby = Postgres(app.programs, seed=seed)
    try:
        keeper, cut_off = keep(standby), ("dump.stale", "source")
        assert set(keeper.gaps(databases=("app",))) == {cut_off, ("dump.unlogged", "app.public.cache")}
        standby.psql("ALTER SYSTEM SET restore_command = 'false'; SELECT pg_reload_conf()")
        reader = keep(standby)
        assert reader.gaps(databases=("app",), exclude_table_data=("cache",), db_user="reader") == {}
        assert "dump.lag_unknown" not in reader.reporter.warnings()
    finally:
        standby.stop()
        shutil.rmtree(seed)

    verified = keeper.verify(programs=str(app.programs))

    assert (verified.differences, verified.result) == ((), VerdictResult.VERIFIED)
    assert entries(keeper)["app"]["one_moment"]
    keeper.via = keep(app).via
    with pytest.raises(Refused, match=r"would replace the rows of app\.public\.cache with none"):
        keeper.restore()
    assert "app.public.cache" in [lack.name for lack in keeper.restore(force=True).lacks]
