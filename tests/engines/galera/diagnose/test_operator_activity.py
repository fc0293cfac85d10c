"""While mariadb-operator creates, updates or recovers a cluster, triage advises no intervention."""

from __future__ import annotations

from typing import Any

import pytest

from hasteward import Health, TriageReport
from hasteward.domain.errors import Refused
from hasteward.ports.kubernetes import ApiForbidden
from hasteward_galera.plan.kinds import StepKind
from hasteward_galera.plugin import plugin

from tests.engines.galera.support.galera_kit import CLUSTER, Stage, ids

#: the time of `Stage`'s clock
NOW = "2026-01-02T03:04:05Z"


def remedies(report: TriageReport) -> list[str]:
    return [one.remediation.value for one in report.assessments]


def replaced(stage: Stage, **state: Any) -> None:
    stage.world.among("db-0", "db-1")
    stage.world.stop("db-2", **{"reason": "PodInitializing", **state})


@pytest.mark.parametrize("reason", ["PendingUpdate", "Updating"])
def test_a_rolling_update_is_called_one(stage: Stage, reason: str) -> None:
    stage.world.conditions = {"Updated": ("False", reason)}
    replaced(stage, version="12.0")

    report = stage.triage()

    assert (ids(report), remedies(report)) == (["galera-rolling-update"], ["none", "none", "wait"])


@pytest.mark.parametrize(
    ("state", "strategy"),
    [({"restarts": 4}, "RollingUpdate"), ({"reason": "ImagePullBackOff"}, "RollingUpdate"), ({}, "OnDelete")],
)
def test_a_stalled_update_does_not_excuse_a_broken_member(
    stage: Stage, state: dict[str, Any], strategy: str
) -> None:
    stage.world.conditions = {"Updated": ("False", "PendingUpdate")}
    stage.world.spec = {"updateStrategy": {"type": strategy}}
    replaced(stage, **state)

    assert ids(stage.triage()) == ["galera-member-down"]


@pytest.mark.parametrize("ready", [0, 1, 3])
def test_the_first_member_of_a_new_cluster_keeps_its_bootstrap_file(stage: Stage, ready: int) -> None:
    stage.world.conditions = {"GaleraReady": None, "GaleraConfigured": None}
    names = list(stage.world.servers)
    stage.world.among(*names[:ready])
    stage.world.servers["db-0"].stale = True
    for name in names[ready:]:
        stage.world.stop(name, reason="PodInitializing")

    report = stage.triage()

    assert ids(report) == ["galera-creating"]
    assert remedies(report) == ["none"] * ready + ["wait"] * (3 - ready)


@pytest.mark.parametrize(("chosen", "wanted"), [(NOW, "none"), ("2026-01-02T02:50:00Z", "relief")])
def test_the_last_seconds_of_a_recovery_are_left_to_the_operator(
    stage: Stage, chosen: str, wanted: str
) -> None:
    """After ten minutes it gives that bootstrap up, and stops all members again."""
    stage.world.latch, stage.world.servers["db-2"].stale = "False", True
    stage.world.servers["db-1"].unprobed, stage.world.servers["db-1"].restarts = True, 3
    stage.world.recovery = {"bootstrap": {"pod": "db-2", "time": chosen}}

    assert remedies(stage.triage()) == [wanted, "none", "none"]


@pytest.mark.parametrize(
    ("spec", "conditions"),
    [
        ({"maxScaleRef": {"name": "proxy"}}, {}),
        ({}, {"Updated": ("False", "Updating")}),
        ({}, {"StorageResized": ("False", "WaitStorageResize")}),
        ({}, {"BackupRestored": ("False", "RestoreBackup")}),
    ],
)
def test_a_switch_of_the_primary_that_would_not_come_is_not_planned(
    stage: Stage, spec: dict[str, Any], conditions: dict[str, Any]
) -> None:
    stage.world.spec, stage.world.conditions = spec, conditions

    with pytest.raises(Refused, match="db-0 is the primary"):
        stage.plan(instance=0, force=True)
    stage.world.stop("db-0", restarts=5)
    stage.world.among("db-1", "db-2")
    stage.plan(instance=0, force=True)

    assert StepKind.SWITCH_PRIMARY not in stage.planned.kinds()


def test_without_the_right_to_query_servers_their_probes_count(stage: Stage) -> None:
    def view(call: str) -> None:
        if "secrets" in call:
            raise ApiForbidden("secrets is forbidden")

    context = stage.context()
    stage.api.on_call = view
    stage.api.denied = {("create", "pods/exec")}

    report = plugin.triage(context, CLUSTER)

    assert [one.health for one in report.assessments] == [Health.HEALTHY] * 3
    assert (report.authority.value, report.donors) == ("undeterminable", ())
    assert set(ids(report)) == {"galera-member-unread"}
