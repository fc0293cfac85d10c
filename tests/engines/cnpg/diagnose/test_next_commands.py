"""The command after ``next:`` fits the cause."""

from __future__ import annotations

from dataclasses import replace

import pytest

from hasteward import Depth, Known, RunFailed
from hasteward.pipelines.repair.choices import candidate_requests
from hasteward_cnpg.diagnose.report import report
from hasteward_cnpg.evidence.cluster import DatabaseSize, Evidence
from hasteward_sql.postgresql.names import OLD_PREFIX
from hasteward_testing.kubernetes import Result

from tests.engines.cnpg.support import promote_kit
from tests.engines.cnpg.support.evidence_kit import UP
from tests.engines.cnpg.support.heal_kit import CLUSTER, make
from tests.engines.cnpg.support.repair_kit import ENGINE, REPAIR, repair
from tests.engines.cnpg.support.wal_evidence import RECYCLED, compared, down, seen, standby, stopped


@pytest.mark.parametrize(
    ("error", "hint"),
    [
        (b"FATAL:  the database system is shutting down", REPAIR),
        (b"FATAL:  no pg_hba.conf entry", "kubectl logs pg-1 -n db -c postgres --tail=200"),
        (b"timeout expired", "kubectl get networkpolicies -n db"),
    ],
)
def test_the_network_is_blamed_only_if_the_primary_was_not_reached(error: bytes, hint: str) -> None:
    truth, world = make("stuck")
    truth._identify = lambda *_: Result(b"", error, 2)

    with pytest.raises(RunFailed, match="cannot reach pg-1") as caught:
        repair(world)

    assert caught.value.hint == hint


def test_a_kept_database_is_no_reason_to_undo_its_restore() -> None:
    evidence = make()[1].triage(ENGINE).evidence_as(Evidence)
    primary, *replicas = evidence.members
    assert isinstance(primary.server, Known)
    kept = DatabaseSize(f"{OLD_PREFIX}app", 1000, connectable=False)
    primary = replace(primary, server=Known(replace(primary.server.value, databases=(kept,)), "psql"))

    (finding,) = report(CLUSTER, replace(evidence, members=(primary, *replicas))).diagnoses

    assert finding.remedy == f"hasteward discard {kept.name} {CLUSTER.flags}"


def test_an_outage_begins_with_the_primary_and_says_once_that_it_is_unread() -> None:
    truth, world = promote_kit.make()
    truth._fail_over(world.kubernetes, "pg-2")
    truth.tick(world.kubernetes)
    truth.crashing.add("pg-2")
    truth.tick(world.kubernetes)

    outage = world.triage(ENGINE, Depth.PLAIN)

    assert outage.diagnoses[0].summary == "pg-2 is down"
    assert outage.authority_reason.count("could not be read") == 1
    assert "that the primary lacks" not in outage.authority_reason


def test_beside_a_ruined_primary_a_replica_that_is_behind_is_not_offered() -> None:
    evidence = seen(down("pg-1", RECYCLED), stopped("pg-2", 0x60), stopped("pg-3", 0x70))

    promoted = {request.promote for request in candidate_requests(report(CLUSTER, evidence))}

    assert promoted & {2, 3} == {3}


@pytest.mark.parametrize(("seconds", "cancelled"), [(10, False), (600, True)])
def test_a_switchover_whose_target_keeps_lacking_wal_is_cancelled(seconds: int, cancelled: bool) -> None:
    old = replace(stopped("pg-1", 0x70, state="shut down"), pod=Known(replace(UP, ready=False), "pods"))
    target = compared(standby("pg-2", 0x60, receiver=None), 0x60, lacks=1)

    findings = report(CLUSTER, seen(old, target, target_primary="pg-2", target_age=seconds)).diagnoses

    assert any("--subresource=status" in finding.remedy for finding in findings) is cancelled
