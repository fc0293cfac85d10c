"""A helper pod reports why it cannot run, and is always removed afterwards."""

from __future__ import annotations

import os
import re
import subprocess
from dataclasses import replace
from datetime import UTC, datetime
from typing import Any

import pytest

from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import DependencyError, RunFailed
from hasteward.pipelines.common.helper_failures import helper_failure
from hasteward.ports.context import EngineContext, Run
from hasteward.ports.kubernetes import PODS, ApiForbidden, Json, PodRef, Resource
from hasteward.streams.marks import READ_MARK
from hasteward_kit.processes.streaming import stream_mark
from hasteward_kit.streams.wrapper import download_argv
from hasteward_kubernetes.helper_pods import (
    Helper,
    Mount,
    Scratch,
    SecretMount,
    abandoned_helpers,
    end_helper,
    helper_pod,
    helper_pods,
    manifest,
    start_helper,
)
from hasteward_testing.clock import VirtualClock
from hasteward_testing.kubernetes import FakeKubernetes, Result
from hasteward_testing.reporter import Approval, RecordingReporter

HELPER = Helper(
    name="hasteward-box-2-abc",
    image="box:1",
    mounts=(Mount("box-2", "/data"),),
    node="node-2",
    user=26,
    group=26,
    account="box",
    pull_secrets=("registry",),
    tolerations=({"key": "dedicated", "operator": "Exists"},),
)


class Kubelet(VirtualClock):
    """Advances the pod to its next status on every sleep."""

    def __init__(self, api: FakeKubernetes, *statuses: dict[str, Any]) -> None:
        super().__init__()
        self._api = api
        self._statuses = list(statuses)

    def sleep(self, seconds: float) -> None:
        super().sleep(seconds)
        body = self._api.objects.get((PODS.title, "db", HELPER.name))
        if body is not None and self._statuses:
            body["status"] = self._statuses.pop(0)


def world(*statuses: dict[str, Any]) -> tuple[FakeKubernetes, EngineContext]:
    api = FakeKubernetes(lambda _pod, _argv, _stdin: Result())
    context = EngineContext(
        kubernetes=api,
        clock=Kubelet(api, *statuses),
        reporter=RecordingReporter(),
        run=Run("0123", datetime(2026, 1, 2, tzinfo=UTC)),
        approve=Approval(),
    )
    return api, context


def test_the_pod_runs_during_the_block_and_is_deleted_afterwards() -> None:
    api, context = world({"phase": "Pending"}, {"phase": "Running"})

    with helper_pod(context, "db", HELPER) as pod:
        assert pod == PodRef("db", "hasteward-box-2-abc", "helper")
        body = api.get(PODS, "db", HELPER.name)

    assert api.objects == {}
    spec = body["spec"]
    assert spec["volumes"][0]["persistentVolumeClaim"] == {"claimName": "box-2", "readOnly": True}
    assert spec["containers"][0]["volumeMounts"] == [{"name": "v0", "mountPath": "/data", "readOnly": True}]
    assert spec["activeDeadlineSeconds"] == 600
    assert spec["automountServiceAccountToken"] is False
    (term,) = spec["affinity"]["nodeAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"][
        "nodeSelectorTerms"
    ]
    assert term["matchFields"] == [{"key": "metadata.name", "operator": "In", "values": ["node-2"]}]
    assert spec["serviceAccountName"] == "box"
    assert spec["imagePullSecrets"] == [{"name": "registry"}]
    assert spec["tolerations"] == [{"key": "dedicated", "operator": "Exists"}]


def test_the_pod_opts_out_of_service_meshes_and_has_no_label_of_the_database() -> None:
    api, context = world({"phase": "Running"})

    with helper_pod(context, "db", HELPER):
        metadata = api.get(PODS, "db", HELPER.name)["metadata"]

    assert metadata["labels"] == {
        "app.kubernetes.io/managed-by": "hasteward",
        "sidecar.istio.io/inject": "false",
    }
    assert metadata["annotations"]["sidecar.istio.io/inject"] == "false"


@pytest.mark.parametrize(
    ("status", "words"),
    [
        (
            {
                "phase": "Pending",
                "containerStatuses": [
                    {"state": {"waiting": {"reason": "ErrImagePull", "message": "denied"}}}
                ],
            },
            "ErrImagePull: denied",
        ),
        ({"phase": "Failed", "message": "evicted"}, "evicted"),
        ({"phase": "Succeeded"}, "it is Succeeded"),
    ],
)
def test_a_permanent_failure_is_reported_at_once(status: dict[str, Any], words: str) -> None:
    api, context = world({"phase": "Pending"}, status)

    with pytest.raises(RunFailed) as error, helper_pod(context, "db", HELPER):
        raise AssertionError("it does not run")

    assert error.value.message.endswith(words)
    assert context.clock.monotonic() < 5
    assert api.objects == {}


def unplaced(message: str) -> dict[str, Any]:
    condition = {"type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": message}
    return {"phase": "Pending", "conditions": [condition]}


def test_a_pod_whose_volume_is_being_provisioned_is_waited_for() -> None:
    early = unplaced("0/1 nodes are available: pod has unbound immediate PersistentVolumeClaims.")
    api, context = world(early, early, {"phase": "Running"})

    with helper_pod(context, "db", HELPER):
        assert api.objects


@pytest.mark.parametrize(
    ("helper", "reason", "seconds", "advice"),
    [
        (HELPER, "0/3 nodes: too many pods", 30, "take this pod: kubectl describe nodes"),
        (HELPER, "0/3 nodes: pod has unbound immediate PersistentVolumeClaims", 60, HELPER.name),
        (replace(HELPER, mounts=(), purpose="restoring"), "0/3 nodes: too many pods", 60, "describe nodes"),
    ],
    ids=["a member is down meanwhile", "its volume is being provisioned", "no member waits"],
)
def test_an_unschedulable_pod_fails_within_a_minute_with_the_schedulers_message(
    helper: Helper, reason: str, seconds: int, advice: str
) -> None:
    api, context = world(unplaced(reason))

    with pytest.raises(RunFailed) as error, helper_pod(context, "db", helper):
        raise AssertionError("it does not run")

    assert error.value.message.endswith(reason)
    assert error.value.hint.endswith(advice)
    assert seconds <= context.clock.monotonic() < seconds + 1
    assert api.objects == {}


def test_a_pending_pod_fails_after_the_configured_timeout() -> None:
    api, context = world()

    with pytest.raises(RunFailed) as error, helper_pod(context, "db", HELPER):
        raise AssertionError("it does not run")

    assert error.value.code == "helper.slow"
    assert 300 <= context.clock.monotonic() < 302
    assert api.objects == {}


def test_a_helper_that_cannot_be_deleted_ends_by_its_deadline_and_that_is_said() -> None:
    api, context = world({"phase": "Running"})

    def refuse(name: str) -> None:
        if name == "delete pods":
            raise DependencyError("the API is away")

    with helper_pod(context, "db", HELPER):
        api.on_call = refuse

    assert isinstance(context.reporter, RecordingReporter)
    assert context.reporter.warnings() == ["helper.left"]


def test_a_pod_that_someone_else_deleted_counts_as_gone() -> None:
    api, context = world({"phase": "Running"})

    with helper_pod(context, "db", HELPER):
        api.objects.clear()

    assert isinstance(context.reporter, RecordingReporter)
    assert context.reporter.warnings() == []


def test_a_pod_mounts_its_volumes_and_secrets_that_only_it_can_read() -> None:
    body = manifest(
        "db",
        replace(
            HELPER,
            mounts=(Mount("box-2", "/data", read_only=False),),
            secrets=(SecretMount("box-keys", "/keys", ("tls.key",)),),
            labels={"box/cluster": "b"},
        ),
        "0123",
    )

    assert body["spec"]["volumes"] == [
        {"name": "v0", "persistentVolumeClaim": {"claimName": "box-2", "readOnly": False}},
        {
            "name": "s0",
            "secret": {
                "secretName": "box-keys",
                "items": [{"key": "tls.key", "path": "tls.key"}],
                "defaultMode": 0o400,
            },
        },
    ]
    assert body["spec"]["containers"][0]["volumeMounts"] == [
        {"name": "v0", "mountPath": "/data", "readOnly": False},
        {"name": "s0", "mountPath": "/keys", "readOnly": True},
    ]
    assert body["spec"]["securityContext"] == {"fsGroup": 26, "fsGroupChangePolicy": "OnRootMismatch"}
    assert body["metadata"]["labels"]["box/cluster"] == "b"


def test_a_pod_kept_for_an_act_is_recreated_if_it_has_ended_and_reused_if_it_runs() -> None:
    api, context = world({"phase": "Running"}, {"phase": "Failed"}, {"phase": "Running"})
    body = manifest("db", HELPER, "0123")

    start_helper(context, "db", body)
    start_helper(context, "db", body)
    context.clock.sleep(1)
    assert start_helper(context, "db", body) == PodRef("db", HELPER.name, "helper")

    made = [f"create pods {HELPER.name}", f"delete pods {HELPER.name}", f"create pods {HELPER.name}"]
    assert api.writes == made
    end_helper(context, "db", HELPER.name)
    end_helper(context, "db", HELPER.name)
    assert api.objects == {}


class Held(FakeKubernetes):
    """A finalizer holds every pod."""

    def delete(self, resource: Resource, namespace: str, name: str) -> None:
        self.on_call(f"delete {resource.plural} {namespace} {name}")


def test_a_pod_that_does_not_terminate_is_reported() -> None:
    _, context = world({"phase": "Running"})
    api = Held(lambda _pod, _argv, _stdin: Result())
    context = replace(context, kubernetes=api, clock=Kubelet(api, {"phase": "Running"}))
    start_helper(context, "db", manifest("db", HELPER, "0123"))

    with pytest.raises(RunFailed) as error:
        end_helper(context, "db", HELPER.name)

    assert (error.value.code, HELPER.name in error.value.hint) == ("helper.left", True)


def of_a_dead_run(name: str, cluster: ClusterRef, run: str) -> dict[str, Any]:
    """A helper pod created by a local process that no longer exists."""
    body = manifest("db", replace(HELPER, name=name, cluster=cluster), run)
    annotations = body["metadata"]["annotations"]
    key = "hasteward.prplanit.com/holder"
    annotations[key] = re.sub(r"start=\d+", "start=1", annotations[key])
    return body


def test_pods_of_dead_runs_on_the_same_cluster_are_found() -> None:
    api, context = world()
    mine, other = ClusterRef("toy", "db", "box"), ClusterRef("toy", "db", "boxes")
    for name, cluster, run in (("dead", mine, "9999"), ("own", mine, "0123"), ("else", other, "9999")):
        api.add(PODS, of_a_dead_run(name, cluster, run))

    assert abandoned_helpers(context, mine) == ["dead"]


def test_the_pod_of_a_live_run_is_no_leftover() -> None:
    """Another run may be inspecting the same cluster from another terminal or machine."""
    api, context = world({"phase": "Running"})
    mine = ClusterRef("toy", "db", "box")
    away = of_a_dead_run("there", mine, "8888")
    key = "hasteward.prplanit.com/holder"
    away["metadata"]["annotations"][key] = "run=8888 host=elsewhere boot=1 pid=1 start=1"
    api.add(PODS, away)
    other = replace(context, run=Run("9999", datetime(2026, 1, 2, tzinfo=UTC)))

    with helper_pod(other, "db", replace(HELPER, cluster=mine)):
        assert abandoned_helpers(context, mine) == []


@pytest.mark.parametrize(("phase", "found"), [("Running", []), ("Pending", []), ("Failed", ["dead"])])
def test_a_pod_without_a_claim_is_left_until_it_has_ended(phase: str, found: list[str]) -> None:
    """It may belong to a live run, because reading a capture takes no Lease."""
    api, context = world()
    mine = ClusterRef("toy", "db", "box")
    scratch = replace(HELPER, name="dead", cluster=mine, mounts=(), scratch=(Scratch("/scratch", 1),))
    api.add(PODS, manifest("db", scratch, "9999") | {"status": {"phase": phase}})

    assert abandoned_helpers(context, mine) == found


def idle_command(interval: str) -> list[str]:
    (container,) = manifest("db", replace(HELPER, idle=600), "9999")["spec"]["containers"]
    *command, seconds = container["command"]
    assert seconds == "60"
    return [*command, interval]


@pytest.mark.parametrize("mark", [READ_MARK, stream_mark(PodRef("db", HELPER.name, "helper"))])
def test_the_pod_of_a_dead_run_ends_when_no_stream_of_ours_is_in_it(mark: str) -> None:
    """A pod shows only its own processes, so this one has a PID namespace of its own."""
    scene = """sh -c 'sleep 1; echo the stream' "$NAME" & "$@"; echo the pod"""
    alone = ["bwrap", "--dev-bind", "/", "/", "--unshare-pid", "--proc", "/proc", "--die-with-parent"]

    done = subprocess.run(
        [*alone, "sh", "-c", scene, "sh", *idle_command("0.01")],
        env=dict(os.environ) | {"NAME": download_argv([], run="9999", nonce="x", mark=mark)[3]},
        capture_output=True,
        text=True,
        check=True,
        timeout=60,
    )

    assert done.stdout.splitlines() == ["the stream", "the pod"]


class Crowded(FakeKubernetes):
    """Each pod meets the fate that its name says."""

    def create(self, resource: Resource, namespace: str, body: Any) -> Json:
        name = body["metadata"]["name"]
        if name == "over-quota":
            raise ApiForbidden("exceeded quota")
        no_node = {"conditions": [{"type": "PodScheduled", "reason": "Unschedulable"}]}
        fates = {"no-node": no_node, "fails": {"phase": "Failed"}, "hangs": {"phase": "Pending"}}
        status = fates.get(name.rstrip("0123456789"), {"phase": "Running"})
        return super().create(resource, namespace, body | {"status": status})


def test_pods_side_by_side_do_not_wait_for_the_room_that_the_others_take() -> None:
    api = Crowded()
    context = replace(world()[1], kubernetes=api)
    helpers = [replace(HELPER, name=name) for name in ("first", "over-quota", "no-node", "fails", "last")]
    begun = context.clock.monotonic()

    with helper_pods(context, "db", helpers) as pods:
        assert [type(pod) for pod in pods] == [PodRef, type(None), type(None), RunFailed, PodRef]

    assert (api.objects, context.clock.monotonic()) == ({}, begun)


@pytest.mark.parametrize(("fate", "seconds"), [("no-node", 30), ("hangs", 300)])
def test_pods_that_cannot_start_are_waited_for_once_and_together(fate: str, seconds: int) -> None:
    api = Crowded()
    context = replace(world()[1], kubernetes=api)
    helpers = [replace(HELPER, name=f"{fate}{number}") for number in range(3)]

    with helper_pods(context, "db", helpers) as first_outcomes:
        assert api.objects == {}, "a pod that is given up could still start, and take the volume"
    created = list(api.writes)
    with helper_pods(context, "db", helpers) as second_outcomes:
        pass

    assert [type(outcome) for outcome in first_outcomes] == [RunFailed] * 3
    assert (second_outcomes, api.writes) == (first_outcomes, created)
    assert seconds <= context.clock.monotonic() < seconds + 1
    assert helper_failure(context) is first_outcomes[0]
    assert helper_failure(context, quoted_in=f"unread: {first_outcomes[2]}") is first_outcomes[2]
    assert helper_failure(context, quoted_in="unread: timed out") is None


def test_a_pod_that_has_failed_is_tried_again_after_a_minute() -> None:
    api, context = world({"phase": "Failed"}, {"phase": "Running"})
    body = manifest("db", HELPER, "0123")
    with pytest.raises(RunFailed), helper_pod(context, "db", HELPER):
        raise AssertionError("it does not run")
    with pytest.raises(RunFailed):
        start_helper(context, "db", body)
    assert api.objects == {}

    context.clock.sleep(60)
    start_helper(context, "db", body)

    assert helper_failure(context) is None


def test_a_pod_of_an_enclosing_block_is_taken_over_unless_it_has_ended() -> None:
    api = Crowded()
    context = replace(world()[1], kubernetes=api)
    helpers = [replace(HELPER, name=name) for name in ("used", "idle", "unused")]

    with helper_pods(context, "db", helpers):
        api.objects[PODS.title, "db", "idle"]["status"] = {"phase": "Succeeded"}
        api.writes.clear()
        for helper in helpers[:2]:
            with helper_pod(context, "db", helper):
                api.writes.append(f"use {helper.name}")

    assert api.writes == [
        *("use used", "delete pods used"),
        *("delete pods idle", "create pods idle", "use idle", "delete pods idle"),
        "delete pods unused",
    ]
