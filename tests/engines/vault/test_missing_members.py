"""What keeps a member of the StatefulSet from starting is named, and a new pod raises no alert."""

from __future__ import annotations

import pytest

from hasteward import PODS, Json, TriageReport
from hasteward_commands.triage.request import triage_data
from hasteward_commands.triage.state import state_and_reason
from hasteward_lab.lab import Lab
from hasteward_vault.plugin import plugin

from tests.engines.vault.support.vault_kit import CLUSTER, START, Stage, World
from tests.engines.vault.support.vault_real import Bao
from tests.support.workloads import waiting


def state(report: TriageReport) -> tuple[str, str]:
    return state_and_reason(triage_data(report))


def with_new_pod(status: Json) -> TriageReport:
    world = World()
    world.servers["bao-2"].running = False
    stage = Stage(world)
    pod = stage.api.objects[PODS.title, "vault", "bao-2"]
    pod["metadata"]["creationTimestamp"] = START.isoformat()
    pod["status"] = {"phase": "Pending", **status}
    return plugin.triage(stage.context, CLUSTER)


def test_a_new_pod_is_no_alert_until_its_image_fails() -> None:
    starting = with_new_pod(waiting("ContainerCreating", "", name="openbao"))
    failing = with_new_pod(waiting("ErrImagePull", "not found", name="openbao"))

    assert state(starting) == ("changing", "pod bao-2 is starting")
    assert state(failing) == ("unhealthy", "bao-2 is missing: the image of pod bao-2 cannot be pulled")


@pytest.mark.servers
@pytest.mark.long
@pytest.mark.timeout(600)
def test_a_quota_that_refuses_a_pod_and_then_an_unknown_image_are_named() -> None:
    with Lab.up(part="openbao", cluster="bao", namespace="vault", volume_size="256Mi") as lab:
        bao = Bao(lab)
        leader = bao.until(lambda report: report.healthy).details["leader"]
        standby = next(name for name in ("bao-2", "bao-1") if name != leader)
        quotas = "/api/v1/namespaces/vault/resourcequotas"
        lab.client.call("POST", quotas, {"metadata": {"name": "tight"}, "spec": {"hard": {"pods": "2"}}})
        lab.delete_pod(standby)
        lab.wait(lambda: any(event["reason"] == "FailedCreate" for event in lab.get("events")), 120)

        assert state(bao.triage()) == (
            "unhealthy",
            f"{standby} is missing: ResourceQuota tight is too small (pods: 1 needed, 2 of 2 used)",
        )

        path = "/apis/apps/v1/namespaces/vault/statefulsets/bao"
        spec = lab.client.call("GET", path)["spec"]
        spec["template"]["spec"]["containers"][0]["image"] = "registry.invalid/openbao:typo"
        lab.client.call("PATCH", path, {"spec": {"template": spec["template"]}})
        lab.client.call("DELETE", f"{quotas}/tight")
        expected = f"{standby} is missing: the image of pod {standby} cannot be pulled"
        bao.until(lambda report: state(report) == ("unhealthy", expected))
