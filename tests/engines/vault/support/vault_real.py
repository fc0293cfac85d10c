"""Helpers for the lab's OpenBao cluster."""

from __future__ import annotations

from collections.abc import Callable
from datetime import UTC, datetime
from typing import Any

from hasteward.adapters.system import SystemClock
from hasteward.domain.repair import RepairRequest
from hasteward.domain.report import TriageReport
from hasteward.domain.snapshots.listing import SnapshotType
from hasteward.pipelines.backup.run import BackupOptions, BackupResult, backup
from hasteward.pipelines.repair.run import RepairResult, repair
from hasteward.pipelines.restore.run import RestoreParameters, RestoreResult, restore
from hasteward.ports.context import EngineContext, RestoreOptions, Run, Tuning
from hasteward_kubernetes.api.configuration import load
from hasteward_kubernetes.api.rest import KubernetesApi
from hasteward_lab.lab import Lab
from hasteward_testing.reporter import Approval, RecordingReporter
from hasteward_testing.repository import FakeRepository
from hasteward_vault.analyse.leadership import claims_to_lead
from hasteward_vault.evidence import Evidence
from hasteward_vault.plugin import plugin

from tests.engines.vault.support.vault_kit import CLUSTER, ENGINE


def _all_vote(report: TriageReport) -> bool:
    return all(member.details.get("voter") for member in report.assessments)


class Bao:
    """The lab's cluster as an administrator and as hasteward see it."""

    def __init__(self, lab: Lab) -> None:
        self.lab = lab
        self.heal_seconds = 90.0
        self._runs = 0

    def call(self, method: str, path: str, body: Any = None, pod: str = "bao-0") -> Any:
        """Call a pod's API directly with the root token."""
        asked = {"pod": pod, "method": method, "path": path, "body": body}
        return self.lab.client.lab("POST", "openbao", asked)

    def put(self, key: str, value: str, pod: str) -> None:
        answer = self.call("POST", f"kv/{key}", {"value": value}, pod)
        assert answer == {}, answer

    def get(self, key: str, pod: str) -> str | None:
        answer = self.call("GET", f"kv/{key}", None, pod)
        return None if "404" in answer.get("lab_error", "") else str(answer["data"]["value"])

    def context(self, token: str = "secret:hasteward-vault", role: str = "repair") -> EngineContext:  # noqa: S107  where it is
        self._runs += 1
        return EngineContext(
            kubernetes=KubernetesApi(load(self.lab.kubeconfig, role).configuration),
            clock=SystemClock(),
            reporter=RecordingReporter(),
            run=Run(f"real{self._runs}", datetime.now(UTC)),
            approve=Approval(),
            tuning=Tuning(heal_seconds=self.heal_seconds),
            options={"token_from": token},
        )

    def triage(self, **access: str) -> TriageReport:
        return plugin.triage(self.context(**access), CLUSTER)

    def backup(self, store: FakeRepository, instance: int | None = None, **access: str) -> BackupResult:
        kind = SnapshotType.BACKUP if instance is None else SnapshotType.DIVERGED
        return backup(ENGINE, self.context(**access), CLUSTER, store, BackupOptions(kind, instance))

    def restore(self, store: FakeRepository, *, force: bool = False, **access: str) -> RestoreResult:
        request = RestoreParameters(options=RestoreOptions(force=force))
        return restore(ENGINE, self.context(**access), CLUSTER, store, request)

    def until(self, holds: Callable[[TriageReport], bool], seconds: float = 60) -> TriageReport:
        """Repeat triage until `holds` is true of its report."""
        clock = SystemClock()
        deadline = clock.monotonic() + seconds
        while not holds(report := self.triage()):
            assert clock.monotonic() < deadline, report
            clock.sleep(0.5)
        return report

    def reset(self) -> None:
        """Remove the data that restores have kept, and wait until all members are healthy and vote."""
        self.lab.operator_up()
        self.remove_kept_data()
        self.until(lambda found: found.healthy and _all_vote(found), seconds=120)

    def remove_kept_data(self) -> None:
        for pod in self.lab.pods:
            self.lab.exec(pod, ["sh", "-c", "rm -f /openbao/data/hasteward-kept-*"])

    def stop_standbys(self) -> list[str]:
        """Stop all standbys, and return their names once the leader has stepped down."""
        standbys = sorted(set(self.lab.pods) - {self.leader()})
        for name in standbys:
            self.lab.stop(name)
        self.until(lambda found: not any(map(claims_to_lead, found.evidence_as(Evidence).members)))
        return standbys

    def lose(self, name: str) -> None:
        """Delete a member's PVC and pod, so that it comes back empty.

        No leader may be about to step down. An empty server that has begun to join a leader answers no
        request from the moment it is unsealed until a leader has accepted it.
        """
        self.lab.client.call("DELETE", f"/api/v1/namespaces/vault/persistentvolumeclaims/data-{name}")
        self.lab.delete_pod(name)

    def take_out(self, stray: str) -> None:
        """Remove a standby from the peers, and leave it running."""
        # autopilot would bring back one that it is about to give a vote
        self.until(_all_vote, seconds=120)
        self.call("POST", "sys/storage/raft/remove-peer", {"server_id": stray}, self.leader())
        self.until(lambda found: any(one.member == stray for one in found.diagnoses))

    def repair(self, store: FakeRepository, **request: Any) -> RepairResult:
        """Run a repair under the repair role."""
        return repair(ENGINE, self.context(), CLUSTER, store, RepairRequest(**request))

    def leader(self) -> str:
        """The name of the proven leader."""
        return str(self.triage().details["leader"])
