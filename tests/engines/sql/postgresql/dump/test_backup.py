"""Backing up PostgreSQL while databases are created and dropped, and warnings about what it cannot save."""

from __future__ import annotations

import shlex
from collections.abc import Sequence
from types import SimpleNamespace
from typing import Any, cast

import pytest

from hasteward.domain.errors import Refused, RunFailed
from hasteward.domain.snapshots.listing import SnapshotFilter
from hasteward.domain.snapshots.manifest import Manifest
from hasteward.pipelines.snapshots.catalog import list_backups
from hasteward.pipelines.snapshots.manifests import manifest_of
from hasteward_sql.postgresql.collect.client import Login
from hasteward_sql.postgresql.collect.replica import unlogged_tables
from hasteward_sql.postgresql.dump.failures import explain_dump_failure
from hasteward_sql.postgresql.restore.preflight.selection import expected_counts

from tests.engines.sql.postgresql.support.postgres_kit import Postgres
from tests.engines.standalone.support.standalone_kit import PASSWORD, HostRef, Watched

pytestmark = pytest.mark.servers


@pytest.mark.parametrize("moment", ["--help", "--no-owner"])
def test_a_database_that_is_dropped_meanwhile_is_left_out_and_all_others_are_saved(
    app: Postgres, keeper: Any, moment: str
) -> None:
    """`moment` is the command before which it is dropped: one before all dumps, or its own."""
    app.psql("CREATE DATABASE brief STRATEGY file_copy")
    app.psql("CREATE TABLE t AS SELECT 1 AS n", "brief")
    app.psql("CREATE DATABASE later STRATEGY file_copy")

    def drop(argv: Sequence[str]) -> None:
        of_it = moment == "--help" or "dbname='brief'" in argv
        if moment in argv and of_it and "brief" in app.names():
            app.psql("DROP DATABASE brief WITH (FORCE)")

    keeper.host = Watched(keeper.host, drop)
    saved = keeper.backup(databases=("app", "brief", "later"))  # so few that each has a command of its own

    entry = list_backups(keeper.repository, SnapshotFilter(type="backup"))[0]
    catalog = manifest_of(keeper.repository, entry).catalog
    assert (sorted(catalog["databases"]), catalog["excluded"]) == (["app", "later"], ["brief"])
    assert "brief" not in keeper.repository.files[saved.snapshot].decode()
    assert keeper.reporter.warnings() == ["dump.gone"]


def test_a_database_that_is_closed_or_renamed_meanwhile_is_a_gap_and_our_own_are_none(
    app: Postgres, keeper: Any
) -> None:
    for name in ("closed", "unwanted", "hasteward_old_x"):
        app.psql(f"CREATE DATABASE {name} STRATEGY file_copy ALLOW_CONNECTIONS false")

    def rename(argv: Sequence[str]) -> None:
        if "--help" in argv and "app" in app.names():
            app.psql("ALTER DATABASE app RENAME TO moved")

    keeper.host = Watched(keeper.host, rename)
    gaps = keeper.gaps(exclude_databases=("unwanted",))

    assert {gap.subject for gap in gaps.values()} == {"closed", "app"}
    assert keeper.reporter.warnings() == ["dump.excluded"] * 2


def test_unlogged_tables_are_told_though_another_database_has_gone(app: Postgres, keeper: Any) -> None:
    """A standby is queried for them before its dump."""
    app.psql("CREATE UNLOGGED TABLE cache (n int)", "app")
    login = Login(HostRef(app.prefix), "postgres", password=PASSWORD)
    assert unlogged_tables(keeper.context(), login, ["gone", "app"]) == ["app: public.cache"]


def test_rows_that_no_dump_holds_are_named_at_backup_and_before_a_restore(app: Postgres, keeper: Any) -> None:
    """Rows of an extension's table that is not marked as a configuration table."""
    app.psql(
        "CREATE EXTENSION hstore; CREATE TABLE jobs AS SELECT 1 AS n; CREATE TABLE empty (n int);"
        "ALTER EXTENSION hstore ADD TABLE jobs; ALTER EXTENSION hstore ADD TABLE empty",
        "app",
    )
    assert (keeper.gaps(exclude_table_data=("app.public.jobs",)), keeper.reporter.warnings()) == ({}, [])
    assert {key: gap.hint for key, gap in keeper.gaps().items()} == {
        ("dump.extension_rows", "app.public.jobs"): "ALTER EXTENSION hstore DROP TABLE public.jobs;"
        " or leave out its rows: --exclude-table-data app.public.jobs"
    }

    with pytest.raises(Refused, match=r"would replace the rows of app\.public\.jobs with none"):
        keeper.restore()
    app.psql("TRUNCATE jobs", "app")

    assert [lack.name for lack in keeper.restore().lacks] == ["app.public.jobs"]


def test_settings_for_everybody_come_back_where_there_are_none(app: Postgres, keeper: Any) -> None:
    """PostgreSQL's own dump programs omit these."""
    app.psql("ALTER ROLE ALL SET work_mem = '5MB'; ALTER ROLE ALL SET lock_timeout = '1h'")
    keeper.backup()
    app.psql("ALTER ROLE ALL RESET work_mem; ALTER ROLE ALL SET lock_timeout = '2h'")
    try:
        keeper.restore("app")
        now = "SELECT setconfig FROM pg_db_role_setting WHERE setrole = 0 AND setdatabase = 0"
        assert app.psql(now) == "{lock_timeout=2h}"
        keeper.restore()
        assert app.psql(now) == "{lock_timeout=2h,work_mem=5MB}"
        assert "every role gets the setting work_mem=5MB" in keeper.approval.plans[-1].notes
    finally:
        app.psql("ALTER ROLE ALL RESET ALL")


@pytest.mark.long
def test_the_superuser_may_have_another_name_and_there_may_be_no_database_postgres(
    clean: Postgres, keep: Any
) -> None:
    """As in images started with POSTGRES_USER, where the application is the superuser."""
    shop = Postgres(clean.programs, superuser="shop")
    try:
        shop.psql("CREATE DATABASE shop STRATEGY file_copy")
        shop.psql("CREATE TABLE t AS SELECT 1 AS n; DROP DATABASE postgres", "shop")
        keeper = keep(shop)
        keeper.options["db_user"] = "shop"
        keeper.backup()
        shop.psql("DELETE FROM t", "shop")

        assert keeper.restore().outcome.restored == ("shop",)

        assert shop.psql("SELECT n FROM t", "shop") == "1"
        usual = keep(clean)
        usual.repository = keeper.repository
        usual.restore()
        assert clean.psql("SELECT tableowner FROM pg_tables WHERE tablename = 't'", "shop") == "shop"
        his = "SELECT rolsuper, rolpassword FROM pg_authid WHERE rolname = 'shop'"
        assert clean.psql(his) == shop.psql(his, "shop")
    finally:
        shop.stop()


def test_the_database_postgres_is_restored_though_a_table_was_created_just_before_its_dump(
    app: Postgres, keeper: Any
) -> None:
    def create(argv: Sequence[str]) -> None:
        if "--no-owner" in argv and "dbname='postgres'" in argv:
            app.psql("CREATE TABLE IF NOT EXISTS late AS SELECT 1 AS n", "postgres")

    alive = keeper.host
    keeper.host = Watched(alive, create)
    try:
        keeper.backup()
    finally:
        app.psql("DROP TABLE IF EXISTS late", "postgres")
    keeper.host, keeper.approval.answer = alive, False

    keeper.restore()

    assert any("load database postgres" in step.text for step in keeper.approval.plans[-1].steps)
    assert not any("replica" in step.text for step in keeper.approval.plans[-1].steps)


def test_numbers_of_older_backups_that_no_dump_can_keep_are_not_asked_for() -> None:
    """Older manifests count invalid indexes and the schema "public"."""
    counts = {"tables": 1, "indexes": 3, "schemas": 0}
    old = {"databases": {"app": {"counts": counts}, "busy": {"counts": None}}}

    def manifest(catalog: dict[str, Any]) -> Manifest:
        return cast("Manifest", SimpleNamespace(catalog=catalog))

    assert expected_counts(manifest(old), "app") == {"tables": 1}
    assert expected_counts(manifest(old), "busy") is None
    assert expected_counts(manifest(old | {"superuser": "postgres"}), "app") == counts


def test_a_row_that_is_too_long_as_text_is_told_with_the_command_that_finds_it() -> None:
    login = Login(HostRef(("env", "PGHOST=/run")), "postgres")
    said = (
        'pg_dump: error: Dumping the contents of table "files" failed: PQgetResult() failed.\n'
        "pg_dump: detail: Error message from server: ERROR:  invalid memory alloc request size 1080000003\n"
        'pg_dump: detail: Command was: COPY public.files (id, "a b") TO stdout;'
    )
    error = explain_dump_failure(RunFailed(said), source=login, database="app", where="")
    assert error.message.startswith("a row of table public.files in database app is longer than the 1 GB")
    words = shlex.split(error.hint.partition("   (")[0])
    assert words[:3] == ["env", "PGHOST=/run", "psql"]
    assert words[-1].startswith(
        'SELECT ctid, pg_column_size(id) + pg_column_size("a b") AS bytes FROM public.files'
    )


@pytest.mark.parametrize(
    ("detail", "too_large"),
    [
        ("Cannot enlarge string buffer containing 600000000 bytes by 600000000 more bytes.", True),
        ('Failed on request of size 8192 in memory context "COPY TO".', False),
    ],
)
def test_a_server_that_lacks_memory_is_not_said_to_have_too_long_a_row(detail: str, too_large: bool) -> None:
    said = (
        f"pg_dump: detail: Error message from server: ERROR:  out of memory\nDETAIL:  {detail}\n"
        "pg_dump: detail: Command was: COPY public.files (id) TO stdout;"
    )
    error = explain_dump_failure(
        RunFailed(said), source=Login(HostRef(), "postgres"), database="app", where=""
    )
    assert (error.code == "dump.row_too_large") is too_large
