"""The exit status of a client that was killed is not lost on the way to the explanation of its error."""

from __future__ import annotations

import os
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path

import pytest

from hasteward import Algorithm, EngineContext, HostRef, RunFailed
from hasteward.testing import ToyWorld
from hasteward_kit.processes.workers import Workers
from hasteward_sql.mysql.collect.client import Flavour, Server
from hasteward_sql.mysql.facts.table_offsets import Span, SplitDefinition
from hasteward_sql.mysql.restore.load.parallel import SchemaLoader
from hasteward_sql.parallel import with_likely_cause
from hasteward_sql.postgresql.collect.client import Login, feed_section, query
from hasteward_via.processes import HostProcesses


def mariadb(folder: Path) -> Server:
    client = str(folder / "mariadb")
    return Server(HostRef(), "root", client, "", b"", Flavour.MARIADB, "11.4.0", 0, Algorithm.SHA256)


def mariadb_query(context: EngineContext, folder: Path) -> None:
    mariadb(folder).plain(context, "SELECT 1")


def mariadb_load(context: EngineContext, folder: Path) -> None:
    mariadb(folder).load(context, [b"SELECT 1;\n"], what="the load")


def mariadb_indexes(context: EngineContext, folder: Path) -> None:
    workers = Workers(context, 1, stop=lambda: None, work=1)
    loader = SchemaLoader(context, mariadb(folder), workers, "shop", "shop", lambda chunks: chunks)
    table = SplitDefinition(b"`t`", b"", indexes=(b"KEY `n` (`n`)",))
    loader._build_indexes(Span(0, 0, 0, 0, 1), table)


def psql_query(context: EngineContext, folder: Path) -> None:
    query(context, Login(HostRef(), "postgres", programs=str(folder)), "SELECT 1")


def psql_load(context: EngineContext, folder: Path) -> None:
    login = Login(HostRef(), "postgres")
    feed_section(context, login, [str(folder / "psql")], [b"SELECT 1;\n"], what="the load")


@pytest.mark.parametrize("work", [mariadb_query, mariadb_load, mariadb_indexes, psql_query, psql_load])
def test_a_killed_client_points_to_memory(
    work: Callable[[EngineContext, Path], None], tmp_path: Path
) -> None:
    for name in ("mariadb", "psql"):
        (tmp_path / name).write_text("#!/bin/sh\necho Killed >&2; exit 137\n")
        (tmp_path / name).chmod(0o755)
    context = replace(ToyWorld().context(), host=HostProcesses(os.environ, tmp_path / "locks"), shells=None)

    with pytest.raises(RunFailed) as caught:
        work(context, tmp_path)

    message = with_likely_cause(caught.value).message
    assert message.endswith(
        "exited with 137: Killed; it was killed, most likely for lack of memory (OOM kill)"
    )
