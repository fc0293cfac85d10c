"""A list in --db-host, on a real primary and its standby."""

from __future__ import annotations

import shutil
import socket
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from hasteward import HostRef, Refused
from hasteward_standalone.facts.settings import parse_settings
from hasteward_standalone.postgres.primary import find_server

from tests.engines.sql.postgresql.support.postgres_kit import Postgres
from tests.engines.standalone.support import standalone_kit

pytestmark = [pytest.mark.servers, pytest.mark.timeout(300)]


@pytest.fixture
def standby(app: Postgres) -> Iterator[Postgres]:
    seed = app.folder / "seed"
    app.program("pg_basebackup", "-U", "postgres", "-D", str(seed), "-R", "-c", "fast", "--no-sync")
    server = Postgres(app.programs, seed=seed)
    shutil.rmtree(seed)
    yield server
    server.stop()


def hosts(*servers: Postgres) -> str:
    return ",".join(f"{server.folder}:{server.port}" for server in servers)


@pytest.mark.long
def test_a_silent_member_and_a_second_name_do_not_stop_a_backup(
    app: Postgres, keeper: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    keeper.via = HostRef()
    monkeypatch.setenv("PGPASSWORD", standalone_kit.PASSWORD)
    with socket.create_server(("127.0.0.1", 0)) as silent:
        members = f"127.0.0.1:{silent.getsockname()[1]},{hosts(app)},{app.folder}/.:{app.port}"
        saved = keeper.backup(db_host=members, secret_file=None)

    assert saved.member.startswith(hosts(app))
    assert keeper.reporter.warnings().count("primary.member_unread") == 1


def test_a_run_stays_with_its_primary_and_the_next_refuses_two(
    app: Postgres, standby: Postgres, keeper: Any
) -> None:
    keeper.options["db_host"] = hosts(standby, app)
    context = keeper.context()
    chosen = find_server(context, standalone_kit.CLUSTER, parse_settings(context.options))
    assert chosen.login.address.port == app.port

    standby.psql("SELECT pg_promote()")

    assert find_server(context, standalone_kit.CLUSTER, parse_settings(context.options)) == chosen
    with pytest.raises(Refused, match=f"{standby.port} is a primary; .*{app.port} is a primary"):
        keeper.backup()


def test_restores_from_two_machines_exclude_each_other(
    app: Postgres, standby: Postgres, keeper: Any, tmp_path: Path
) -> None:
    keeper.backup()
    other = replace(keeper, host=standalone_kit.local(tmp_path / "other"), runs=100)
    refusals = []

    def restore_meanwhile() -> None:
        if not refusals:
            with pytest.raises(Refused) as caught:
                other.restore(db_host=hosts(app, standby))
            refusals.append(caught.value.code)

    keeper.on_lease = restore_meanwhile
    keeper.restore(db_host=hosts(standby, app))

    assert refusals == ["lock.held"]


def test_a_shell_that_asks_for_a_writable_server_reaches_the_primary(
    app: Postgres, keeper: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("PGPASSWORD", standalone_kit.PASSWORD)
    monkeypatch.setenv("PGTARGETSESSIONATTRS", "read-write")
    keeper.via = HostRef()
    keeper.options |= {"db_host": hosts(app, app), "secret_file": None}
    context = keeper.context()

    assert not find_server(context, standalone_kit.CLUSTER, parse_settings(context.options)).in_recovery
