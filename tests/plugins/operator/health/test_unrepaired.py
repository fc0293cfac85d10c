"""Faults that no repair heals reach the metrics, alerts and Events, and ``mode: repair`` leaves them alone.

The engines' own reports are given to the operator as those of its toy cluster.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from pathlib import Path

import pytest
from fast_operator import FastOperator, alerts, promtool

from hasteward import ClusterRef, EngineContext, TriageReport, hookimpl
from hasteward_cnpg.diagnose.report import report
from hasteward_monitoring.scheduling.tasks import TaskKind
from hasteward_testing.entry import FakeEntryPoint
from hasteward_testing.toy.engine import ToyEngine

from tests.engines.cnpg.support.cnpg_kit import CLUSTER
from tests.engines.cnpg.support.replica_cluster_kit import CUT_OFF, IDLE, STREAM, seen
from tests.engines.galera.support.galera_replication import PURGED, staged

UNHEALTHY, SPLIT = "HastewardDatabaseUnhealthy", "HastewardSplitBrain"
ERRANT = {"logged": "0-12-5"}


class Reporting(ToyEngine):
    report: TriageReport

    @hookimpl
    def triage(self, context: EngineContext, cluster: ClusterRef) -> TriageReport:
        return replace(self.report, cluster=cluster)


def watching(reports: list[TriageReport]) -> FastOperator:
    """The operator after it has seen each of these for a minute."""
    engine, operator = Reporting(), FastOperator(triages=1, mode="repair", triageSchedule="* * * * *")
    operator.entries = [FakeEntryPoint("toy", engine)]
    operator.restart()
    for engine.report in reports:
        operator.wait_for_triage()
    return operator


def firing(alert: str) -> str:
    return f'ALERTS{{alertname=~"{alert}",alertstate="firing"}}'


def killed_by_its_probe() -> TriageReport:
    stage = staged(seen={"db-2": {"lastSQLErrno": 1062}})
    stage.world.stop("db-2")
    return stage.triage()


@pytest.mark.parametrize(
    ("fault", "alert", "said"),
    [
        (staged(PURGED).triage, UNHEALTHY, "db-2 has stopped its I/O thread"),
        (staged({"Seconds_Behind_Master": 99}).triage, UNHEALTHY, "db-2 is lagging"),
        (staged({"read_only": 0}).triage, UNHEALTHY, "accepts writes"),
        (staged(ERRANT).triage, SPLIT, "db-2 has transactions"),
        (killed_by_its_probe, UNHEALTHY, "error 1062"),
        (lambda: report(CLUSTER, seen(STREAM, CUT_OFF)), UNHEALTHY, "pg-1 does not stream from origin"),
    ],
)
@pytest.mark.full_setup
def test_one_alert_fires_until_the_fault_ends_and_no_repair_starts(
    fault: Callable[[], TriageReport], alert: str, said: str, tmp_path: Path
) -> None:
    broken = fault()
    healthy = staged().triage() if broken.unrepaired else report(CLUSTER, seen(STREAM, IDLE))

    operator = watching([broken] * 32 + [healthy])

    assert [said in event for event in operator.events()] == [True]
    assert (operator.started(TaskKind.REPAIR), len(operator.events("NotRepairedYet"))) == ([], 1)
    expected = {firing(alert): [31], f"count({firing('.+')}) == 1": [31], f"absent({firing('.+')})": [0, 32]}
    promtool(tmp_path, [alerts(said, operator.scrapes, expected)])


@pytest.mark.full_setup
def test_a_diverged_replica_in_a_crash_loop_fires_an_alert(tmp_path: Path) -> None:
    operator = watching([killed_by_its_probe(), staged(ERRANT).triage()] * 16)

    promtool(tmp_path, [alerts("crash loop", operator.scrapes, {firing(UNHEALTHY): [30, 31]})])
