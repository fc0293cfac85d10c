"""A restore of a plain PostgreSQL can be undone, whichever run made it and however it ended."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

import pytest
import sweeps

from hasteward.domain.errors import Refused
from hasteward_sql.postgresql.restore.server.lock import LockedServer

from tests.engines.sql.postgresql.support.postgres_kit import Postgres
from tests.engines.standalone.support import standalone_kit

pytestmark = pytest.mark.servers

OURS = "SELECT datname FROM pg_database WHERE datname ~ '^hasteward' ORDER BY 1"
ROLES = "SELECT rolname FROM pg_roles WHERE rolname ~ '^hasteward' ORDER BY 1"
MARKS = "SELECT count(*) FROM pg_db_role_setting WHERE array_to_string(setconfig, ',') ~ 'role....kept'"
#: the rows after and before the restore
NEW, OLD = "1,2", "9"


def rows(server: Postgres, database: str = "app") -> str:
    return server.psql("SELECT id FROM t ORDER BY 1", database).replace("\n", ",")


@pytest.fixture
def spoilt(app: Postgres, keeper: Any) -> Postgres:
    """Back up the good rows, then replace them with a different one."""
    keeper.backup()
    app.psql("DELETE FROM t; INSERT INTO t VALUES (9, 'live')", "app")
    app.psql("COMMENT ON DATABASE app IS 'it''s ours'")
    return app


def test_what_a_restore_replaced_is_live_again_and_what_it_brought_is_kept(
    spoilt: Postgres, keeper: Any
) -> None:
    before = spoilt.content("app")["app"]
    (replaced,) = keeper.restore().outcome.kept
    restore = keeper.last
    assert (rows(spoilt), rows(spoilt, replaced)) == (NEW, OLD)

    result = keeper.undo()

    (kept,) = result.kept
    assert (result.run, result.undone) == (restore, ("database app is as before the restore",))
    assert (rows(spoilt), rows(spoilt, kept)) == (OLD, NEW)
    assert spoilt.content("app")["app"] == before
    assert spoilt.names() == ["app", kept]
    assert spoilt.psql(MARKS) == "1"
    (gives_up,) = keeper.approval.plans[-1].gives_up
    assert gives_up.startswith("database app (")
    assert gives_up.endswith(f"as it is now; kept as {kept}")


def test_undo_is_not_undone_by_a_second_one_but_by_its_own_run(spoilt: Postgres, keeper: Any) -> None:
    keeper.restore()
    keeper.undo()
    undo = keeper.last

    again = keeper.undo()
    assert (again.run, again.undone, rows(spoilt)) == ("", (), OLD)

    back = keeper.undo(undo)
    assert (back.run, rows(spoilt), rows(spoilt, back.kept[0])) == (undo, NEW, OLD)


def test_restores_are_taken_back_in_the_order_they_came(spoilt: Postgres, keeper: Any) -> None:
    keeper.restore()
    first = keeper.last
    spoilt.psql("INSERT INTO t VALUES (3, 'meanwhile')", "app")
    keeper.restore()

    with pytest.raises(Refused, match=f"database app was replaced again after run {first}") as caught:
        keeper.undo(first)
    assert "undo that first" in caught.value.hint

    keeper.undo()
    assert rows(spoilt) == "1,2,3"
    with pytest.raises(Refused, match="the last restore is undone already") as caught:
        keeper.undo()
    assert caught.value.hint.startswith(f"hasteward undo {first} ")
    keeper.undo(first)
    assert rows(spoilt) == OLD


def test_what_was_dropped_cannot_be_put_back(spoilt: Postgres, keeper: Any) -> None:
    spoilt.psql("CREATE DATABASE other STRATEGY file_copy")
    keeper.backup()
    keeper.restore(keep_old=False)
    run = keeper.last
    with pytest.raises(Refused, match=f"run {run} cannot be undone"):
        keeper.undo()
    with pytest.raises(Refused, match=f"run {run} has no pre-restore copy in the server") as caught:
        keeper.undo(run)
    assert caught.value.code == "undo.nothing_kept"

    kept = keeper.restore().outcome.kept
    spoilt.psql(f'DROP DATABASE "{kept[0]}"')
    with pytest.raises(Refused, match=f"cannot be undone completely: {kept[0]}, which it had kept"):
        keeper.undo()
    assert rows(spoilt) == OLD


@pytest.mark.long
def test_a_name_that_was_free_is_free_again_and_a_dropped_one_is_back(spoilt: Postgres, keeper: Any) -> None:
    spoilt.psql("CREATE DATABASE other STRATEGY file_copy IS_TEMPLATE true")
    spoilt.psql("CREATE TABLE t AS SELECT 5 AS id", "other")
    keeper.backup()
    spoilt.psql("ALTER DATABASE app RENAME TO gone; DROP DATABASE gone")
    keeper.restore()
    spoilt.psql("ALTER DATABASE other IS_TEMPLATE false; DROP DATABASE other")

    result = keeper.undo()

    assert set(result.undone) == {
        "database other is as before the restore",
        "database app is set aside: its name was free before the restore",
    }
    (kept,) = result.kept
    assert spoilt.names() == [kept, "other"]
    assert (rows(spoilt, "other"), rows(spoilt, kept)) == ("5", OLD)
    assert spoilt.psql("SELECT datistemplate FROM pg_database WHERE datname = 'other'") == "t"


def test_a_dry_run_and_a_missing_yes_change_nothing(spoilt: Postgres, keeper: Any) -> None:
    keeper.restore()
    names = spoilt.names()
    keeper.approval.answer = False
    assert keeper.undo().dry_run
    keeper.approval.answer, keeper.approval.yes = True, False
    with pytest.raises(Refused, match="agreed"):
        keeper.undo()
    assert (spoilt.names(), rows(spoilt)) == (names, NEW)
    dry, real = keeper.approval.plans[-2:]
    assert (dry.title, len(dry.steps), dry.notes) == (real.title, len(real.steps), real.notes)
    assert not [step for step in real.steps if "replica" in step.text]


def test_an_owner_cannot_forge_what_is_put_back(spoilt: Postgres, keeper: Any) -> None:
    """An owner can rename the database and set comments and settings, but not the superuser's
    settings in it.
    """
    spoilt.psql(
        "ALTER ROLE app CREATEDB; SET SESSION AUTHORIZATION app;"
        'CREATE DATABASE "hasteward_old_20260102T030405Z_postgres" STRATEGY file_copy'
    )
    mark = (
        '{"role": "kept", "run": "x", "job": "20260102T030405Z", "undo": false, "keep": true, "oid": null,'
        ' "database": "payroll", "template": false, "kept": [], "free": {}}'
    )
    name = "hasteward_old_20260102T030405Z_postgres"
    spoilt.psql(
        f"""SET SESSION AUTHORIZATION app; COMMENT ON DATABASE "{name}" IS '{mark}';
        RESET SESSION AUTHORIZATION;
        -- up to PostgreSQL 14 he may do this too
        ALTER DATABASE "{name}" SET hasteward.kept = '{mark}';
        ALTER ROLE app IN DATABASE "{name}" SET hasteward.kept = '{mark}'"""
    )

    assert keeper.undo().run == ""
    assert spoilt.names() == ["app", name]


# --- kills ---


def reset(server: Postgres) -> None:
    server.psql(f'ALTER ROLE "{server.superuser}" IN DATABASE template0 RESET ALL')  # the record of restores
    for name in server.psql(OURS).splitlines():
        server.psql(f'DROP DATABASE "{name}" WITH (FORCE)')
    for role in server.psql(ROLES).splitlines():
        server.psql(f"DROP OWNED BY {role}; DROP ROLE {role}")
    server.psql("DELETE FROM t; INSERT INTO t VALUES (9, 'live')", "app")


def deaths(keeper: Any, act: Any, prepare: Any, calls: Iterable[int] | None) -> Iterable[str]:
    """Kill `act` before and after each chosen command."""
    alive = keeper.host
    counted = standalone_kit.DyingHost(alive, 0, done=False)
    prepare()
    keeper.host = counted
    act()
    for at in calls or sweeps.some(range(1, counted.calls + 1), 5):
        for done in (False, True):
            keeper.host = alive
            prepare()
            keeper.host = standalone_kit.DyingHost(alive, min(at, counted.calls), done=done)
            with pytest.raises(standalone_kit.Death):
                act()
            keeper.host = alive
            yield f"{'after' if done else 'before'} command {at} of {counted.calls}"


def die_in_a_restore(server: Postgres, keeper: Any, calls: Iterable[int] | None) -> set[str]:
    """Old or new data is live; `undo` always ends with the old, and leaves only what it reports as kept."""
    found = set()
    for where in deaths(keeper, keeper.restore, lambda: reset(server), calls):
        live = rows(server)
        assert live in {OLD, NEW}, where
        found.add(live)
        left = server.psql(OURS) + server.psql(ROLES)

        result = keeper.undo()

        assert rows(server) == OLD, where
        assert bool(result.undone) == bool(left), where
        assert server.psql(OURS).splitlines() == list(result.kept), where
        assert server.psql(ROLES) == "", where
        assert bool(result.kept) == (live == NEW), where
    return found


def die_in_an_undo(server: Postgres, keeper: Any, calls: Iterable[int] | None) -> set[str]:
    """Old or new data is live and the other is kept; repeating the command ends with the old."""
    found = set()

    def restored() -> None:
        reset(server)
        keeper.restore()

    for where in deaths(keeper, keeper.undo, restored, calls):
        live = rows(server)
        assert live in {OLD, NEW}, where
        found.add(live)
        result = keeper.undo()
        assert rows(server) == OLD, where
        assert bool(result.run) == (live == NEW), where
        (kept,) = server.psql(OURS).splitlines()
        assert rows(server, kept) == NEW, where
    return found


def test_a_restore_that_dies_is_taken_back_by_undo(spoilt: Postgres, keeper: Any) -> None:
    assert die_in_a_restore(spoilt, keeper, (12, 99)) == {OLD, NEW}


@pytest.mark.long
@pytest.mark.timeout(1800)
def test_a_restore_that_dies_anywhere_is_taken_back_by_undo(spoilt: Postgres, keeper: Any) -> None:
    assert die_in_a_restore(spoilt, keeper, None) == {OLD, NEW}


@pytest.mark.long
@pytest.mark.timeout(1800)
def test_an_undo_that_dies_anywhere_is_finished_by_the_next(spoilt: Postgres, keeper: Any) -> None:
    assert die_in_an_undo(spoilt, keeper, None) == {OLD, NEW}


def test_the_second_undo_of_a_table_says_that_it_is_undone(spoilt: Postgres, keeper: Any) -> None:
    keeper.restore("app", table="t", replace_table=True)
    run = keeper.last
    keeper.undo(run)

    with pytest.raises(Refused, match="seems to be undone already"):
        keeper.undo(run)
    assert rows(spoilt) == OLD


def test_the_undo_of_a_tables_copy_leaves_an_unfinished_restore_of_its_database(
    spoilt: Postgres, keeper: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    with monkeypatch.context() as killed_after_the_swap:
        killed_after_the_swap.setattr(LockedServer, "end", lambda _: None)
        keeper.restore("app")
    keeper.restore("app", table="t", rename="t_before")

    assert (keeper.undo().tries, rows(spoilt)) == ((), NEW)


def test_an_undo_does_not_offer_to_undo_the_restore_of_another_table(spoilt: Postgres, keeper: Any) -> None:
    keeper.restore("app", table="t", rename="t_before")
    keeper.restore("app", table="t", replace_table=True)

    assert (keeper.undo().further, rows(spoilt)) == ("", OLD)
