"""Copies between CloudNativePG and a bare PostgreSQL, and one table from the dump of a replica."""

from __future__ import annotations

from typing import Any

import pytest

from hasteward import DumpOptions, RestoreOptions, Selection
from hasteward_cnpg.plugin import plugin
from hasteward_standalone.plugin import plugin as standalone

from tests.engines.cnpg.support.cnpg_kit import (
    CLUSTER,
    LocalKubernetes,
    MemorySink,
    Server,
    caught_up,
    context_for,
    stored,
)
from tests.engines.standalone.support import standalone_kit

pytestmark = pytest.mark.servers

ROWS = "1|one\n2|two"


def test_a_database_goes_to_a_bare_server_and_comes_back_beside_its_original(
    api: LocalKubernetes, pair: dict[str, Server], small: Server, clean: Any, keeper: Any
) -> None:
    small.psql("CREATE TABLE log AS SELECT 1", "app")
    caught_up(pair)
    sink, selection = MemorySink(), Selection(("app",), exclude_table_data=("log",))
    ours = stored(
        sink, plugin.dump(context_for(api), CLUSTER, sink, DumpOptions(selection=selection)), "run1"
    )
    bare, there = standalone_kit.CLUSTER, RestoreOptions(from_cluster=CLUSTER)

    standalone.restore(keeper.context(), bare, ours, there)
    assert clean.psql("TABLE t; TABLE log", "app") == ROWS

    sink = MemorySink()
    theirs = stored(sink, standalone.dump(keeper.context(), bare, sink, DumpOptions()), "run2")
    back = RestoreOptions(databases=("app",), rename="copy", from_cluster=bare)
    plugin.restore(context_for(api, run="run3", minute=30), CLUSTER, theirs, back)
    table = RestoreOptions(databases=("app",), rename="earlier", table="t")
    plugin.restore(context_for(api, run="run4", minute=31), CLUSTER, ours, table)

    assert (pair["pg-2"].psql("TABLE t", "copy"), pair["pg-2"].psql("TABLE earlier", "app")) == (ROWS, ROWS)
    assert plugin.put_back(context_for(api, run="run5", minute=32), CLUSTER, "").run == "run4"
    small.psql("ALTER ROLE postgres IN DATABASE template0 RESET ALL")
