"""People and other runs act after a kill, at the question of a restore, and during its load."""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from dataclasses import replace
from pathlib import Path
from subprocess import PIPE, Popen
from typing import Any

import pytest

from hasteward import KeptKind, Plan, Refused, RestoreOptions, RunFailed
from hasteward.domain.snapshots.verdict import VerdictResult
from hasteward.pipelines.restore.run import RestoreParameters, restore
from hasteward_commands.kept.pipeline import discard, list_kept
from hasteward_commands.verify.pipeline.run import VerifyParameters, verify
from hasteward_kit.domain.kept_data import Unwanted
from hasteward_kit.scratch.port import DrillOptions
from hasteward_sql.postgresql.facts.quoting import literal

from tests.engines.sql.postgresql.support.postgres_kit import Postgres, restore_from
from tests.engines.standalone.support.standalone_kit import (
    CLUSTER,
    PASSWORD,
    Death,
    Watched,
    check_shared_server,
    engine,
    local,
)

pytestmark = pytest.mark.servers

RELEASED = Path(__file__).parents[4] / "compatibility" / "4866807c"
ROLES = "SELECT string_agg(rolname, ' ' ORDER BY rolname) FROM pg_roles WHERE oid > 16383"
#: words in the commands that load the content, and that swap
LOAD, SWAP = "synchronous_commit=off", "-swap"


def rows(server: Postgres, database: str = "app") -> str:
    return server.psql("SELECT string_agg(id::text, ',' ORDER BY id) FROM t", database)


def kept(keeper: Any) -> list[tuple[str, KeptKind]]:
    return [(data.of, data.kind) for data in list_kept(engine(), keeper.context(), CLUSTER)]


def before(keeper: Any, word: str, act: Callable[[], object]) -> None:
    """Act once, before the first command that has this word."""
    acts = [act]

    def watch(argv: Sequence[str]) -> None:
        if acts and any(word in part for part in argv):
            acts.pop()()

    keeper.host = Watched(keeper.host, watch)


def kill_after(keeper: Any, word: str, **options: Any) -> None:
    """Kill a restore of ``app`` after the command that has this word."""
    alive, commands = keeper.host, list[str]()

    def watch(argv: Sequence[str]) -> None:
        if any(re.search(rf"{word}\b", part) for part in commands):
            raise Death
        commands.extend(argv)

    keeper.host = Watched(alive, watch)
    with pytest.raises(Death):
        keeper.restore("app", **options)
    keeper.host = alive


@pytest.fixture
def other(app: Postgres, keeper: Any, tmp_path: Path) -> Any:
    """A colleague, who shares the backup but no lock of the machine."""
    keeper.backup()
    return replace(keeper, host=local(tmp_path / "other"), options=dict(keeper.options), runs=500)


@pytest.fixture(params=["now", pytest.param("4866807c", marks=pytest.mark.long)])
def incomplete(request: pytest.FixtureRequest, app: Postgres, keeper: Any) -> Postgres:
    """The restore of a dropped database was killed, and somebody has written to it since."""
    keeper.backup()
    if request.param == "now":
        app.psql("DROP DATABASE app")
        kill_after(keeper, LOAD)
    else:
        app.wipe()
        app.psql((RELEASED / "postgres-incomplete.sql").read_text())
    app.psql("INSERT INTO t VALUES (3)", "app")
    return app


def test_an_incomplete_database_goes_only_by_a_confirmed_plan_and_is_kept(
    incomplete: Postgres, keeper: Any
) -> None:
    assert incomplete.psql("SELECT has_database_privilege('app', 'app', 'CONNECT')") == "f"
    keeper.approval.yes = False
    for command in (keeper.undo, keeper.restore):
        with pytest.raises(Refused, match="agreed"):
            command()
    keeper.restore("app", rename="copy")
    keeper.approval.yes = True

    (old,) = keeper.restore().outcome.kept

    assert (rows(incomplete), rows(incomplete, old)) == ("1,2", "1,2,3")
    discard(engine(), keeper.context(), CLUSTER, Unwanted())
    assert (incomplete.names(), incomplete.psql(ROLES)) == (["app", "copy"], "app")


def test_undo_sets_an_incomplete_database_aside(incomplete: Postgres, keeper: Any) -> None:
    (old,) = keeper.undo().kept

    assert (incomplete.names(), rows(incomplete, old)) == ([old], "1,2,3")


@pytest.mark.long
def test_the_listed_run_sets_it_aside_after_a_comment_and_a_later_restore(
    incomplete: Postgres, keeper: Any
) -> None:
    (listed,) = list_kept(engine(), keeper.context(), CLUSTER)
    incomplete.psql("COMMENT ON DATABASE app IS 'ask Ann'")
    keeper.restore("app", rename="copy")

    (old,) = keeper.undo(listed.run).kept

    assert (incomplete.names(), rows(incomplete, old)) == (["copy", old], "1,2,3")


def test_a_kept_database_with_a_session_is_not_discarded(app: Postgres, keeper: Any) -> None:
    keeper.backup()
    (old,) = keeper.restore().outcome.kept
    psql = [*app.prefix, "psql", "-XAt", "-U", app.superuser, "-d", old, "-c", "SELECT 1", "-f", "-"]

    with Popen(psql, stdin=PIPE, stdout=PIPE, env={"PGPASSWORD": PASSWORD}) as session:
        assert session.stdout is not None
        assert session.stdout.readline() == b"1\n"
        with pytest.raises(Refused, match=f"{old} is in use by psql") as caught:
            discard(engine(), keeper.context(), CLUSTER, Unwanted())

    assert (caught.value.code, app.names()) == ("discard.needed", ["app", old])


@pytest.mark.parametrize("commented", [pytest.param(False, marks=pytest.mark.long), True])
def test_an_incomplete_database_is_backed_up_as_it_is_without_its_mark(
    incomplete: Postgres, keeper: Any, commented: bool
) -> None:
    if commented:
        incomplete.psql("COMMENT ON DATABASE app IS 'ask Ann'")
    flagged = keeper.backup()
    assert (flagged.incomplete, kept(keeper)) == (("app",), [("database app", KeptKind.INCOMPLETE)])

    discard(engine(), keeper.context(), CLUSTER, Unwanted(mark="app"))

    whole = incomplete.content("app")
    assert "hasteward" not in str(whole)
    comment = "SELECT shobj_description(oid, 'pg_database') FROM pg_database WHERE datname = 'app'"
    assert (incomplete.psql(comment), incomplete.psql(ROLES)) == ("ask Ann" if commented else "", "app")
    assert incomplete.psql("SELECT has_database_privilege('app', 'app', 'CONNECT')") == "t"
    keeper.restore(snapshot=flagged.snapshot)
    assert (incomplete.content("app"), rows(incomplete)) == (whole, "1,2,3")


@pytest.mark.long
def test_the_backup_of_an_incomplete_database_verifies(incomplete: Postgres, keeper: Any) -> None:
    request = VerifyParameters(
        keeper.backup().snapshot, options=DrillOptions(programs=str(incomplete.programs))
    )

    assert (
        verify(engine(), keeper.context(), CLUSTER, keeper.repository, request).result
        is VerdictResult.VERIFIED
    )


@pytest.mark.parametrize(
    "databases", [("postgres",), pytest.param(("app", "postgres", "template1"), marks=pytest.mark.long)]
)
def test_the_lock_lasts_through_the_swap_of_the_database_that_it_was_taken_in(
    app: Postgres, keeper: Any, other: Any, databases: tuple[str, ...]
) -> None:
    refusals = []

    def interfere() -> None:
        with pytest.raises(Refused, match=f"run {keeper.last} ") as caught:
            other.undo()
        refusals.append(caught.value.code)

    keeper.on_lease = interfere
    keeper.restore(*databases, keep_old=False)

    assert (set(refusals), app.names()) == ({"lock.held"}, ["app"])


def test_a_lost_lock_stops_the_swap(app: Postgres, keeper: Any) -> None:
    keeper.backup()
    before(
        keeper,
        LOAD,
        lambda: app.psql("SELECT pg_terminate_backend(pid) FROM pg_locks WHERE locktype = 'advisory'"),
    )

    with pytest.raises(Refused, match="the lock of the server was lost"):
        keeper.restore()

    assert (app.names(), app.psql(ROLES)) == (["app"], "app")


def test_a_backup_beside_a_swap_is_refused(keeper: Any, other: Any) -> None:
    before(keeper, "--no-owner", other.restore)

    with pytest.raises(Refused, match="has replaced database app during the backup"):
        keeper.backup()


def test_the_restore_of_another_login_ends_a_plan_and_is_the_last(
    app: Postgres, keeper: Any, other: Any
) -> None:
    app.psql(f"ALTER ROLE app CREATEDB CONNECTION LIMIT 2 PASSWORD {literal(PASSWORD)}")
    other.options["db_user"] = "app"
    keeper.restore()

    def confirm_late(_plan: Plan) -> bool:
        other.restore("app", rename="copy")
        return True

    with pytest.raises(Refused, match="another restore or undo has run"):
        restore(
            engine(),
            replace(keeper.context(), approve=confirm_late),
            CLUSTER,
            keeper.repository,
            RestoreParameters(),
        )
    with pytest.raises(Refused, match=rf"the last restore \(run {other.last} "):
        keeper.undo()


def test_undo_takes_the_last_restore_though_it_kept_nothing_and_began_in_the_same_second(
    app: Postgres, keeper: Any
) -> None:
    keeper.backup()
    first = keeper.context()
    restore(engine(), first, CLUSTER, keeper.repository, RestoreParameters())
    for run, change in (("second", "SELECT"), ("third", "DROP DATABASE app")):
        app.psql(change)
        restore(
            engine(),
            replace(first, run=replace(first.run, id=run)),
            CLUSTER,
            keeper.repository,
            RestoreParameters(),
        )

    assert keeper.undo().run == "third"
    assert [plan.after for plan in keeper.approval.plans[1:]] == ["", first.run.id, "second", "third"]
    assert kept(keeper) == [("database app", KeptKind.REPLACED)] * 3


@pytest.mark.parametrize("moment", [LOAD, SWAP])
def test_a_database_that_takes_the_place_of_the_loading_one_is_untouched(
    app: Postgres, keeper: Any, moment: str
) -> None:
    keeper.backup()
    app.psql("DROP DATABASE app")
    theirs = {}

    def replace_it() -> None:
        app.psql("DROP DATABASE app; CREATE DATABASE app")
        theirs.update(app.content("app"))

    before(keeper, moment, replace_it)
    with pytest.raises(RunFailed, match="replaced meanwhile"):
        keeper.restore(as_superuser=True)

    assert app.content("app") == theirs


def test_a_failed_restore_frees_the_name_again_and_keeps_what_was_written(app: Postgres, keeper: Any) -> None:
    keeper.backup()
    app.psql("DROP DATABASE app")
    before(keeper, LOAD, lambda: app.psql("CREATE TABLE t AS SELECT 7 id", "app"))

    with pytest.raises(RunFailed, match="already exists"):
        keeper.restore()
    failed = keeper.last

    assert keeper.undo().undone == ()
    (aside,) = app.names()
    assert (rows(app, aside), kept(keeper)) == ("7", [("database app", KeptKind.REPLACED)])
    discard(engine(), keeper.context(), CLUSTER, Unwanted((failed,)))
    assert (app.names(), app.psql(ROLES)) == ([], "app")


@pytest.mark.long
def test_a_login_with_one_connection_restores_without_the_lock(app: Postgres, keeper: Any) -> None:
    keeper.backup()
    app.psql(f"ALTER ROLE app CREATEDB CONNECTION LIMIT 1 PASSWORD {literal(PASSWORD)}")

    assert keeper.restore(db_user="app").outcome.restored == ("app",)
    assert "lock.none" in [getattr(event, "code", "") for event in keeper.reporter.events]


def test_a_failed_restore_leaves_a_role_that_somebody_has_taken_over(app: Postgres, keeper: Any) -> None:
    app.psql("CREATE ROLE clerk; GRANT SELECT ON t TO clerk", "app")
    keeper.backup()
    app.psql("DROP OWNED BY clerk; DROP ROLE clerk", "app")
    before(keeper, LOAD, lambda: app.psql("ALTER ROLE clerk PASSWORD 'mine'; CREATE DATABASE copy"))

    with pytest.raises(RunFailed, match="database copy was created"):
        keeper.restore("app", rename="copy")

    assert (app.names(), app.psql(ROLES)) == (["app", "copy"], "app clerk")


def test_a_subscriber_that_comes_during_the_load_stops_the_swap(postgres: Postgres, keep: Any) -> None:
    server = Postgres(postgres.programs, settings="-c wal_level=logical")
    try:
        server.psql("CREATE DATABASE app; SELECT pg_create_physical_replication_slot('away')")
        keeper = keep(server)
        keeper.backup()
        before(
            keeper,
            SWAP,
            lambda: server.psql("SELECT pg_create_logical_replication_slot('s', 'pgoutput')", "app"),
        )

        with pytest.raises(RunFailed, match="has got a logical slot"):
            keeper.restore()

        assert server.names() == ["app"]
        assert keeper.approval.plans[-1].notes[0].startswith("the replica of slot away is not connected")
    finally:
        server.stop()


@pytest.mark.parametrize(
    "use",
    [
        "CREATE VIEW mine AS TABLE {0}.{0}",
        "ALTER TABLE {0}.{0} SET SCHEMA public; ALTER TABLE {0} RENAME TO mine",
    ],
)
def test_what_was_made_of_a_half_loaded_table_stays(app: Postgres, keeper: Any, use: str) -> None:
    keeper.backup()
    kill_after(keeper, "replay", table="t", rename="earlier")
    schema = app.psql("SELECT quote_ident(nspname) FROM pg_namespace WHERE nspname ~ '^hasteward'", "app")
    app.psql(use.format(schema), "app")

    keeper.restore("app", table="t", rename="earlier")
    restored = keeper.last

    assert keeper.undo().run == restored
    assert app.psql("TABLE mine", "app") == "1|one\n2|two"


def test_a_view_of_a_kept_table_is_not_discarded_with_it(app: Postgres, keeper: Any) -> None:
    keeper.backup()
    keeper.restore("app", table="t", rename="earlier")
    keeper.undo()
    table = app.psql("SELECT tablename FROM pg_tables WHERE tablename LIKE 'hasteward_old%'", "app")
    app.psql(f'CREATE VIEW mine AS TABLE "{table}"', "app")

    with pytest.raises(RunFailed, match="depend"):
        discard(engine(), keeper.context(), CLUSTER, Unwanted())

    assert app.psql("TABLE mine", "app") == "1|one\n2|two"


def test_what_4866807c_has_kept_is_undone_listed_and_discarded(clean: Postgres, keeper: Any) -> None:
    clean.psql((RELEASED / "postgres-kept.sql").read_text())

    assert keeper.undo().undone == ("database copy is set aside: its name was free before the restore",)
    assert {of for of, _ in kept(keeper)} == {"database app", "table earlier", "database copy"}
    discard(engine(), keeper.context(), CLUSTER, Unwanted())

    assert (clean.names(), kept(keeper)) == (["app"], [])
    assert "hasteward" not in str(clean.content("app"))


@pytest.mark.parametrize("release", ["985aa077", "a798272d"])
def test_the_last_of_two_restores_of_a_release_is_undone(clean: Postgres, keeper: Any, release: str) -> None:
    clean.psql((RELEASED.with_name(release) / "postgres-kept.sql").read_text())
    assert kept(keeper) == [("database app", KeptKind.REPLACED)] * 2

    keeper.undo()
    discard(engine(), keeper.context(), CLUSTER, Unwanted())

    assert (rows(clean), clean.names()) == ("1,2,4", ["app"])


def test_a_clone_takes_neither_unrelated_roles_nor_the_function_of_a_pooler(
    app: Postgres, keeper: Any
) -> None:
    app.psql(
        "CREATE ROLE staff; CREATE ROLE reader; CREATE ROLE web IN ROLE reader, staff; CREATE ROLE auditor;"
        " CREATE ROLE boss IN ROLE staff; CREATE ROLE cnpg_pooler_pgbouncer;"
        " CREATE FUNCTION user_search() RETURNS int RETURN 1;\n\\connect app\n"
        "GRANT SELECT ON t TO reader; CREATE POLICY p ON t TO auditor"
    )
    keeper.backup()
    app.psql("DROP FUNCTION user_search")
    app.wipe()

    restore_from(keeper, RestoreOptions(databases=("app",), from_cluster=CLUSTER))

    assert app.psql(ROLES) == "app auditor reader staff web"
    assert restore_from(keeper, RestoreOptions(from_cluster=CLUSTER)).outcome.restored == ("app",)


def test_two_clusters_share_a_server(app: Postgres, keeper: Any) -> None:
    app.psql("CREATE DATABASE blog TEMPLATE app")

    check_shared_server(keeper, "app", "blog")


def test_a_restore_leaves_the_leftovers_of_another_cluster(app: Postgres, keeper: Any) -> None:
    app.psql("CREATE DATABASE blog TEMPLATE app")
    keeper.backup()
    kill_after(keeper, LOAD)
    keeper.select("blog")

    keeper.restore("blog")

    keeper.select("app")
    assert kept(keeper) == [("database app", KeptKind.LEFTOVER)]


def test_a_kept_database_is_in_use_once_it_is_written_to(app: Postgres, keeper: Any) -> None:
    keeper.backup()
    (old,) = keeper.restore().outcome.kept
    app.psql("CREATE TEMP TABLE seen AS TABLE t; VACUUM ANALYZE", old)
    assert keeper.in_use() == []

    app.psql("DELETE FROM t WHERE id = 1", old)
    assert keeper.in_use() == [old]

    # as after a failover
    app.psql("SELECT pg_stat_reset()", old)
    assert keeper.in_use() == []
    app.psql("INSERT INTO t VALUES (7)", old)
    app.psql("SELECT pg_stat_reset()", old)
    assert keeper.in_use() == [old]


def test_a_kept_table_is_in_use_once_it_is_written_to(app: Postgres, keeper: Any) -> None:
    keeper.backup()
    keeper.restore("app", table="public.t", rename="earlier")
    (old,) = keeper.undo().kept
    assert keeper.in_use() == []

    app.psql(f'UPDATE "{old.rpartition(".")[2]}" SET id = id + 10', "app")  # noqa: S608 - a name of ours

    assert keeper.in_use() == [old]
