"""A new server takes the place of a subscriber."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from typing import Any

import pytest
from office import until

from hasteward import Refused, RestoreOptions
from hasteward.adapters.system import SystemClock
from hasteward.pipelines.restore.run import RestoreParameters, restore
from hasteward.ports.context import TakeoverOptions

from tests.engines.sql.postgresql.support.postgres_kit import Postgres, debian, restore_from
from tests.engines.standalone.support.standalone_kit import CLUSTER, engine

pytestmark = pytest.mark.servers


@pytest.fixture
def servers() -> Iterator[tuple[Postgres, Postgres]]:
    """The first has the publisher and its subscriber, and the second is empty."""
    programs, settings = debian(), "-c wal_level=logical -c wal_retrieve_retry_interval=200ms"
    assert programs
    old, new = (Postgres(programs, hba="local all all trust\n", settings=settings) for _ in range(2))
    try:
        old.psql(
            "CREATE TABLE t (n int); CREATE PUBLICATION p FOR TABLE t; CREATE DATABASE app;"
            " SELECT pg_create_logical_replication_slot('s', 'pgoutput')"
        )
        source = f"CONNECTION 'host={old.folder} port={old.port} user=postgres' PUBLICATION p"
        old.psql(
            f"CREATE TABLE t (n int); CREATE SUBSCRIPTION paused {source} WITH (connect = false);"
            f' CREATE SUBSCRIPTION "A b" {source} WITH (create_slot = off, copy_data = off, slot_name = s)',
            "app",
        )
        until(lambda: old.psql("SELECT active FROM pg_replication_slots") == "t")
        yield old, new
    finally:
        new.stop()
        old.stop()


@pytest.mark.parametrize("first_from", [CLUSTER, None])
def test_a_subscription_gets_what_waits_in_its_slot_but_never_that_of_a_living_original(
    servers: tuple[Postgres, Postgres], keep: Any, first_from: Any
) -> None:
    old, new = servers
    lost, keeper = keep(old), keep(new)
    lost.backup()
    keeper.repository = lost.repository
    asked: dict[str, Any] = {"from_cluster": CLUSTER, "databases": ("app",), "as_superuser": True}
    first = RestoreParameters(options=RestoreOptions(**asked | {"from_cluster": first_from}))
    restore(engine(), keeper.context(), CLUSTER, keeper.repository, first)
    assert "goes on from its slot" not in str(keeper.approval.plans[-1].notes)

    own = RestoreParameters(options=TakeoverOptions(databases=("app",), as_superuser=True))
    (line,) = restore(engine(), keeper.context(), CLUSTER, keeper.repository, own).outcome.switched_off

    assert "has the slot s free" in line
    assert new.psql("SELECT count(*) FROM pg_subscription WHERE subenabled") == "0"

    old.psql('ALTER SUBSCRIPTION "A b" DISABLE', "app")
    until(lambda: old.psql("SELECT active FROM pg_replication_slots") == "f")
    old.psql("INSERT INTO t VALUES (7)")
    context = replace(keeper.context(), clock=SystemClock())
    request = RestoreParameters(options=TakeoverOptions(**asked))

    assert restore(engine(), context, CLUSTER, keeper.repository, request).outcome.switched_off == ()

    old.psql("INSERT INTO t VALUES (8)")
    until(lambda: "8" in new.psql("TABLE t", "app"))
    assert new.psql("TABLE t", "app") == "7\n8"
    assert new.psql("SELECT subname, subslotname FROM pg_subscription WHERE subenabled") == "A b|s"
    assert "stay MISSING" in str(keeper.approval.plans[-1].notes)
    with pytest.raises(Refused, match="has subscriptions: A b;"):
        restore_from(keeper, request.options)
