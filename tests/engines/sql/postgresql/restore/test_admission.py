"""What would keep a restore out, or make it wait, is named by `doctor` and in the plan."""

# ruff: noqa: S608 - names of ours

from __future__ import annotations

import os
import shlex
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import Any

import pytest

from hasteward import CheckStatus, Refused, RunFailed
from hasteward.cli.main import main
from hasteward_lab.repository import write_repository
from hasteward_sql.postgresql.facts.quoting import literal
from hasteward_standalone.plugin import plugin

from tests.engines.sql.postgresql.support import postgres_kit
from tests.engines.sql.postgresql.support.postgres_kit import Postgres
from tests.engines.standalone.support.standalone_kit import CLUSTER, PASSWORD, Death, Watched

pytestmark = pytest.mark.servers

RULES = "local all postgres trust\nlocal shop,postgres customer scram-sha-256\nlocal all all peer\n"
ROWS = "SELECT count(*) FROM t"


@pytest.fixture(scope="module")
def strict() -> Iterator[Postgres]:
    programs = postgres_kit.debian()
    assert programs is not None
    server = Postgres(programs, RULES, settings="-c max_prepared_transactions=2")
    yield server
    server.stop()


@pytest.fixture
def server(strict: Postgres) -> Iterator[Postgres]:
    strict.psql(
        f"CREATE ROLE customer LOGIN CREATEDB PASSWORD {literal(PASSWORD)};"
        "CREATE DATABASE shop OWNER customer;\n\\connect shop\nSET ROLE customer;"
        "CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1);"
        "CREATE TABLE child (t int REFERENCES t)"
    )
    yield strict
    for database in strict.psql("SELECT database FROM pg_prepared_xacts").split():
        strict.psql("ROLLBACK PREPARED 'forgotten'", database)
    strict.wipe()


@pytest.fixture
def keeper(server: Postgres, keep: Any) -> Any:
    """hasteward with a backup of one row; the live table has two."""
    keeper = keep(server)
    keeper.backup()
    server.psql("INSERT INTO t VALUES (2)", "shop")
    keeper.approval.plans.clear()
    return keeper


@pytest.mark.parametrize(("user", "flag"), [("postgres", "--as-superuser"), ("customer", "--force")])
def test_doctor_and_the_plan_name_a_rejected_login(
    server: Postgres, keeper: Any, user: str, flag: str
) -> None:
    checks = plugin.checks(keeper.context(db_user=user), CLUSTER)
    with pytest.raises(RunFailed, match="rejects the login") as caught:
        keeper.restore(db_user=user)

    (warning,) = (check for check in checks if check.verdict is CheckStatus.WARNING)
    assert "Peer authentication failed" in warning.what
    assert caught.value.hint.endswith(flag)
    assert (keeper.approval.plans, server.names()) == ([], ["shop"])


def test_doctor_names_it_beside_a_database_that_is_not_admitted(server: Postgres, keeper: Any) -> None:
    server.psql("CREATE DATABASE archive OWNER customer")

    checks = plugin.checks(keeper.context(db_user="customer"), CLUSTER)

    assert any("rejects customer" in check.what for check in checks if check.verdict is CheckStatus.WARNING)


def test_the_restore_that_ls_prints_runs_under_the_account_of_the_backup(
    server: Postgres, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    sudo = tmp_path / "sudo"
    sudo.write_text(f'#!/bin/sh\nshift 3\nexec {shlex.join(server.prefix)} "$@"\n')
    sudo.chmod(0o755)
    write_repository(tmp_path / "repo", "test")
    monkeypatch.setenv("RESTIC_PASSWORD", "test")
    monkeypatch.setenv("HASTEWARD_BACKUPS_PATH", str(tmp_path / "repo"))
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    for name in ("HOME", "XDG_CONFIG_HOME", "XDG_STATE_HOME", "XDG_CACHE_HOME"):
        monkeypatch.setenv(name, str(tmp_path))
    monkeypatch.delenv("KUBECONFIG", raising=False)
    backup = "backup -e standalone -c orders --db-type postgres --via 'sudo -n -u postgres'"
    assert (main(shlex.split(backup)), main(["ls", "-c", "orders"])) == (0, 0)
    printed = capsys.readouterr().out.rpartition("Get it back: hasteward")[2]

    assert main(shlex.split(f"{printed} --as-superuser --dry-run")) == 0


def test_a_failed_peer_login_names_the_account(server: Postgres, keep: Any) -> None:
    with pytest.raises(RunFailed, match="Peer authentication") as caught:
        keep(server).backup(db_user="dba")

    assert "runuser -u dba --'" in caught.value.hint


def test_a_table_is_refused_at_the_connection_limit(server: Postgres, keeper: Any) -> None:
    server.psql("ALTER DATABASE shop CONNECTION LIMIT 0")

    with pytest.raises(RunFailed, match="at its CONNECTION LIMIT of 0"):
        keeper.restore("shop", table="t", rename="copy")


def test_force_loads_under_the_only_name_that_is_admitted(server: Postgres, keeper: Any) -> None:
    keeper.options["db_user"] = "customer"

    keeper.restore(force=True)

    assert server.psql(ROWS, "shop") == "1"
    assert "beside" not in str(keeper.approval.plans[-1].steps)
    keeper.undo()
    assert server.psql(ROWS, "shop") == "2"


@pytest.mark.parametrize("is_killed", [False, True])
def test_the_database_comes_back_if_that_load_ends_early(
    server: Postgres, keeper: Any, is_killed: bool
) -> None:
    keeper.options["db_user"] = "customer"
    host, is_dead = keeper.host, False

    def interrupt(argv: Sequence[str]) -> None:
        nonlocal is_dead
        if is_dead or ("dbname='shop'" in " ".join(argv) and keeper.approval.plans):
            is_dead = is_killed
            raise Death

    keeper.host = Watched(host, interrupt)
    with pytest.raises(Death):
        keeper.restore(force=True)
    keeper.host = host
    if is_killed:
        with pytest.raises(Refused, match="undo"):
            keeper.discard(force=True)
        keeper.undo()

    assert server.psql(ROWS, "shop") == "2"
    keeper.discard(force=True)
    assert server.names() == ["shop"]


def kill_restore(keeper: Any, is_due: Callable[[Sequence[str]], bool]) -> None:
    """Run a forced restore that dies before the first program for which `is_due` holds."""
    host, is_dead = keeper.host, False

    def interrupt(argv: Sequence[str]) -> None:
        nonlocal is_dead
        if is_dead := is_dead or is_due(argv):
            raise Death

    keeper.host = Watched(host, interrupt)
    with pytest.raises(Death):
        keeper.restore(force=True)
    keeper.host = host


@pytest.mark.long
class TestKilledBeforeThatLoad:
    @pytest.fixture(autouse=True)
    def killed(self, server: Postgres, keeper: Any) -> None:
        keeper.options["db_user"] = "customer"
        kill_restore(keeper, lambda _argv: "shop" not in server.names())

    @pytest.mark.parametrize("force", [False, True])
    def test_the_only_copy_is_not_discarded(self, server: Postgres, keeper: Any, force: bool) -> None:
        with pytest.raises(Refused, match="needed to undo the unfinished restore of shop"):
            keeper.discard(force=force)

        keeper.undo()
        assert server.psql(ROWS, "shop") == "2"

    def test_nor_after_a_second_killed_restore(self, keeper: Any) -> None:
        keeper.approval.plans.clear()
        kill_restore(keeper, lambda argv: "dbname='shop'" in " ".join(argv) and bool(keeper.approval.plans))

        with pytest.raises(Refused, match="needed to undo the unfinished restore of shop"):
            keeper.discard()

    def test_it_takes_force_if_somebody_else_creates_the_database(
        self, server: Postgres, keeper: Any
    ) -> None:
        server.psql("CREATE DATABASE shop OWNER customer")

        with pytest.raises(Refused, match="may be the only copy of shop"):
            keeper.discard()

        keeper.discard(force=True)
        assert server.names() == ["shop"]

    def test_it_is_discarded_after_a_restore_that_finishes(self, server: Postgres, keeper: Any) -> None:
        keeper.restore(force=True)

        keeper.discard()

        assert (server.names(), server.psql(ROWS, "shop")) == (["shop"], "1")


@pytest.mark.parametrize(
    ("database", "statement", "table"),
    [("postgres", "COMMENT ON DATABASE shop IS 'x'", ""), ("shop", "DELETE FROM t", "child")],
)
def test_the_plan_names_the_holder_of_a_lock(
    server: Postgres, keeper: Any, database: str, statement: str, table: str
) -> None:
    server.psql("DROP TABLE child", "shop")
    server.psql(f"BEGIN; {statement}; PREPARE TRANSACTION 'forgotten'", database)
    plans: list[Any] = []
    keeper.approval = plans.append

    keeper.restore("shop", table=table, as_superuser=True)

    assert "gone by then: prepared transaction forgotten" in " ".join(plans[0].notes)


@pytest.mark.parametrize("table", ["", pytest.param("child", marks=pytest.mark.long)])
def test_the_failure_names_a_blocker_that_came_later(server: Postgres, keeper: Any, table: str) -> None:
    def approve(_plan: object) -> bool:
        server.psql("BEGIN; DELETE FROM t; PREPARE TRANSACTION 'forgotten'", "shop")
        return True

    server.psql("DROP TABLE child", "shop")
    keeper.approval = approve

    with pytest.raises(RunFailed, match="blocked by prepared transaction forgotten"):
        keeper.restore("shop", table=table, as_superuser=True)
