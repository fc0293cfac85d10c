"""A trial pod refuses a repair only if its helper pod would not start either."""

from __future__ import annotations

from dataclasses import dataclass, field, replace
from typing import Any

import pytest

from hasteward import (
    PODS,
    ClusterRef,
    DependencyError,
    EngineContext,
    Helper,
    Json,
    Mount,
    Provisions,
    Refused,
    Resource,
    Scratch,
    helper_failure,
    manifest,
    require_helpers,
    testing,
)
from hasteward_kubernetes.helper_pods import abandoned_helpers

from tests.support.workloads import NO_ROOM, unschedulable, waiting

CLUSTER = ClusterRef("toy", "db", "box")
MEMBER_REQUESTS = {"cpu": "2", "memory": "4Gi", "hugepages-2Mi": "1Gi"}
HELPER = Helper(
    name="hasteward-box-2",
    image="box:1",
    mounts=(Mount("box-2", "/data", read_only=False),),
    node="node-2",
    scratch=(Scratch("/scratch", 2**30),),
    provisions=Provisions(requests=MEMBER_REQUESTS, limits=MEMBER_REQUESTS),
    cluster=CLUSTER,
)
NO_IMAGE = waiting("ErrImagePull", "denied")


@dataclass
class Scheduler(testing.FakeKubernetes):
    """Gives every new pod the same `node` and `status`, and the same pull policy."""

    node: str = ""
    status: Json = field(default_factory=dict)
    policy: str = "IfNotPresent"
    created: list[Json] = field(default_factory=list)

    def create(self, resource: Resource, namespace: str, body: Any) -> Json:
        self.created.append(body)
        container = body["spec"]["containers"][0] | {"imagePullPolicy": self.policy}
        spec = body["spec"] | {"nodeName": self.node, "containers": [container]}
        pod = body | {"spec": spec, "status": {"phase": "Pending", **self.status}}
        return super().create(resource, namespace, pod)


def member(image: str = "box:1", image_id: str = "sha256:1") -> Json:
    container = {"name": "server", "image": image, "resources": {"requests": MEMBER_REQUESTS}}
    volume = {"name": "data", "persistentVolumeClaim": {"claimName": "box-2"}}
    return {
        "metadata": {"name": "box-2", "namespace": "db"},
        "spec": {"nodeName": "node-2", "containers": [container], "volumes": [volume]},
        "status": {"phase": "Running", "containerStatuses": [{"name": "server", "imageID": image_id}]},
    }


def context_of(api: testing.FakeKubernetes, *pods: Json) -> EngineContext:
    for pod in pods:
        api.add(PODS, pod)
    return testing.World(CLUSTER, api, content=list, damage=lambda: None).context()


def check(context: EngineContext, *helpers: Helper) -> float:
    """Try the helper pods, and return the seconds that it took."""
    begun = context.clock.monotonic()
    require_helpers(context, "db", [manifest("db", helper, "0123") for helper in helpers or [HELPER]])
    return context.clock.monotonic() - begun


def pod_names(api: testing.FakeKubernetes) -> list[str]:
    return [name for kind, _, name in api.objects if kind == PODS.title]


@pytest.mark.parametrize(
    ("pods", "requests"),
    [
        ([member()], {"cpu": "0", "memory": "0", "ephemeral-storage": "1Gi"}),
        ([], {"cpu": "2", "memory": "4Gi", "ephemeral-storage": "1Gi"}),
    ],
    ids=["in the member's place", "the member has no pod"],
)
def test_a_trial_mounts_nothing_and_requests_what_the_member_does_not_set_free(
    pods: list[Json], requests: Json
) -> None:
    api = Scheduler(node="node-2")

    assert check(context_of(api, *pods)) == 0

    (trial,) = api.created
    (container,) = trial["spec"]["containers"]
    limits = {"cpu": "2", "memory": "4Gi", "ephemeral-storage": str(2**30)}
    assert container["resources"] == {"requests": requests, "limits": limits}
    assert (trial["spec"]["volumes"], container["volumeMounts"], container["command"]) == ([], [], ["true"])
    assert trial["spec"]["affinity"] == manifest("db", HELPER, "0123")["spec"]["affinity"]
    assert "hasteward-box-2-trial" not in pod_names(api)


def test_a_helper_that_may_run_anywhere_only_prefers_the_members_node() -> None:
    api = Scheduler(node="node-3", status=NO_IMAGE)

    check(context_of(api, member(image_id="")), replace(HELPER, node=""))

    (affinity,) = api.created[0]["spec"]["affinity"]["nodeAffinity"].items()
    field = {"key": "metadata.name", "operator": "In", "values": ["node-2"]}
    preference = {"weight": 100, "preference": {"matchFields": [field]}}
    assert affinity == ("preferredDuringSchedulingIgnoredDuringExecution", [preference])


def test_helpers_that_need_the_same_share_one_trial() -> None:
    api = Scheduler(node="node-2")

    check(context_of(api), HELPER, replace(HELPER, name="twin"), replace(HELPER, name="other", node="node-1"))

    assert [pod["metadata"]["name"] for pod in api.created] == ["hasteward-box-2-trial", "other-trial"]


@pytest.mark.parametrize(
    ("api", "pod", "cause", "seconds"),
    [
        (Scheduler(status=unschedulable(NO_ROOM)), member(), NO_ROOM, 10),
        (Scheduler(status=unschedulable("Insufficient cpu, Too many pods")), member(), "Too many pods", 10),
        (Scheduler(node="node-2", status=NO_IMAGE), member("box:0"), "ErrImagePull: denied", 0),
        (Scheduler(node="node-2", status=NO_IMAGE), member(image_id=""), "ErrImagePull: denied", 0),
        (Scheduler(node="node-2", status=NO_IMAGE, policy="Always"), member(), "ErrImagePull: denied", 0),
    ],
    ids=["no room", "neither room nor slot", "another image", "never pulled", "always pulled"],
)
def test_a_helper_that_would_not_start_is_refused(
    api: Scheduler, pod: Json, cause: str, seconds: int
) -> None:
    context = context_of(api, pod)
    begun = context.clock.monotonic()

    with pytest.raises(Refused) as caught:
        check(context)

    no_room = "let a node take this pod, which requests cpu 2, memory 4Gi, ephemeral-storage 1Gi"
    events = "kubectl get events -n db --field-selector involvedObject.name=hasteward-box-2-trial"
    assert caught.value.hint == (f"{no_room}: kubectl describe nodes" if seconds else events)
    assert caught.value.message.startswith("the helper pod hasteward-box-2 would not start: ")
    assert caught.value.message.endswith(cause)
    assert (caught.value.code, helper_failure(context)) == ("helper.would_not_start", caught.value)
    assert seconds <= context.clock.monotonic() - begun < seconds + 1
    assert pod_names(api) == ["box-2"]


def test_a_full_node_has_the_members_slot_for_its_helper() -> None:
    status = unschedulable("0/3 nodes are available: 1 Too many pods, 2 node(s) didn't match")

    assert check(context_of(Scheduler(status=status), member())) == 0
    with pytest.raises(Refused, match="Too many pods"):
        check(context_of(Scheduler(status=status)))


def test_room_that_a_terminating_pod_sets_free_is_waited_for() -> None:
    api = Scheduler(status=unschedulable(NO_ROOM))
    context = context_of(api, member())
    context.clock.after(
        3, lambda: api.objects[PODS.title, "db", "hasteward-box-2-trial"]["spec"].update(nodeName="node-2")
    )

    assert 3 <= check(context) < 4


def test_a_slow_pull_is_no_evidence() -> None:
    api = Scheduler(node="node-2", status=waiting("ContainerCreating", ""))

    assert 10 <= check(context_of(api, member("box:0"))) < 11
    assert pod_names(api) == ["box-2"]


def test_a_quota_without_room_beside_the_member_is_no_evidence() -> None:
    api = Scheduler(status=unschedulable(NO_ROOM))
    api.admission = lambda _resource, body: "exceeded quota" * body["metadata"]["name"].endswith("-trial")

    assert check(context_of(api, member())) == 0


@pytest.mark.parametrize("call", ["list pods", "get pods"])
def test_a_request_that_fails_is_no_evidence(call: str) -> None:
    api = Scheduler(status=unschedulable(NO_ROOM))
    context = context_of(api, member())

    def fail(name: str) -> None:
        if name == call:
            raise DependencyError("the API is away")

    api.on_call = fail

    assert (check(context), pod_names(api)) == (0, ["box-2"])


def test_the_trial_of_a_killed_run_is_found_by_the_next() -> None:
    api = Scheduler(status=unschedulable(NO_ROOM))
    context = context_of(api, member())

    def die(_call: str) -> None:
        if "hasteward-box-2-trial" in pod_names(api):
            raise testing.Killed

    api.on_call = die
    with pytest.raises(testing.Killed):
        check(context)
    api.on_call = lambda _call: None

    assert abandoned_helpers(context, CLUSTER) == ["hasteward-box-2-trial"]
