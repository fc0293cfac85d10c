"""A member that is rewound from an idle primary does not wait for the next write of a client."""

from __future__ import annotations

from collections.abc import Sequence

import pytest

from hasteward import PodRef
from hasteward_cnpg.heal.volumes import write_wal_record
from hasteward_cnpg.resources import pod_of
from hasteward_testing.kubernetes import Result

from tests.engines.cnpg.support.cnpg_kit import CLUSTER, LocalKubernetes, context_for
from tests.engines.cnpg.support.heal_kit import make
from tests.engines.cnpg.support.repair_kit import repair


def test_the_primary_writes_a_record_right_after_the_rewind() -> None:
    truth, world = make("stray")
    written = []

    def program(pod: PodRef, argv: Sequence[str], _stdin: bytes) -> Result:
        if "pg_create_restore_point" in argv[-1]:
            written.append((pod.name, truth.ran[-1]))
        return truth.run(world.kubernetes, pod, list(argv))

    world.kubernetes.program = program

    assert repair(world).well
    assert written == [("pg-1", "rewind")]


@pytest.mark.servers
def test_that_record_takes_a_standby_past_the_position_that_pg_rewind_demands(api: LocalKubernetes) -> None:
    primary = api.servers["pg-1"]
    primary.psql("SELECT pg_switch_wal()")
    demanded = primary.psql("SELECT pg_current_wal_insert_lsn()")

    write_wal_record(context_for(api), pod_of(CLUSTER, "pg-1"))

    assert primary.psql(f"SELECT pg_current_wal_insert_lsn() > '{demanded}'") == "t"
    api.servers["pg-2"].wait_for(f"SELECT pg_last_wal_replay_lsn() >= '{demanded}'")
