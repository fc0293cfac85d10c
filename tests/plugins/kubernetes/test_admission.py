"""Helper pods under a ResourceQuota: they have the member's resources, and are tried before any change."""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import replace
from typing import Any

import pytest

from hasteward.domain.errors import Refused
from hasteward.domain.repair import MANIFEST, RepairPlan, RepairRequest
from hasteward.hookspecs import hookimpl
from hasteward.pipelines.repair.offline_triage import triage
from hasteward.ports.context import Depth
from hasteward.ports.kubernetes import PODS, ApiForbidden, Json, Resource
from hasteward.testing import Approval, ToyEngine, ToyWorld
from hasteward_kubernetes.admission import Provisions, try_creating
from hasteward_kubernetes.helper_pods import Helper, Mount, Scratch, helper_pod, manifest, start_helper
from hasteward_lab.api import quota
from hasteward_lab.api.errors import ApiError

RESOURCES = {"requests": {"cpu": "2", "memory": "8Gi"}, "limits": {"cpu": "4", "memory": "8Gi"}}
MEMBER = {
    "containers": [
        {
            "name": "main",
            "resources": RESOURCES,
            "env": [{"name": "LD_LIBRARY_PATH", "value": "/extensions/gis/system"}],
            "volumeMounts": [
                {"name": "data", "mountPath": "/data"},
                {"name": "gis", "mountPath": "/extensions/gis"},
            ],
        }
    ],
    "volumes": [
        {"name": "data", "persistentVolumeClaim": {"claimName": "box-3"}},
        {"name": "gis", "image": {"reference": "gis:3"}},
    ],
}
READER = Helper(
    "hasteward-box-3", "box:1", (Mount("box-3", "/data"),), provisions=Provisions.of(MEMBER, "main")
)
WRITER = replace(READER, mounts=(Mount("box-3", "/data", read_only=False),))


def limit(world: ToyWorld, **hard: str) -> ToyWorld:
    """Give box-3 its resources, and the namespace a quota with the lab's rules."""
    api = world.kubernetes
    api.objects[PODS.title, "db", "box-3"]["spec"] = MEMBER
    limited = {"metadata": {"name": "q"}, "spec": {"hard": {k.replace("_", "."): v for k, v in hard.items()}}}

    def admission(resource: Resource, body: Mapping[str, Any]) -> str:
        pods = [pod for key, pod in api.objects.items() if key[0] == PODS.title]
        try:
            quota.admit("pods", dict(body), [limited] if resource == PODS else [], pods)
        except ApiError as error:
            return error.message
        return ""

    api.admission = admission
    return world


def resources_of(world: ToyWorld, helper: Helper) -> Json:
    with helper_pod(world.context(), "db", helper):
        return dict(world.kubernetes.get(PODS, "db", helper.name)["spec"]["containers"][0]["resources"])


def test_a_pod_in_the_members_place_has_its_resources_and_its_extensions() -> None:
    spec = manifest("db", WRITER, "run")["spec"]

    (container,) = spec["containers"]
    assert container["resources"] == RESOURCES
    assert spec["volumes"][-1] == {"name": "i0", "image": {"reference": "gis:3"}}
    assert container["volumeMounts"][-1] == {"name": "i0", "mountPath": "/extensions/gis"}
    assert container["env"] == [{"name": "LD_LIBRARY_PATH", "value": "/extensions/gis/system"}]


def test_a_pod_beside_the_member_requests_little_so_that_the_node_has_room() -> None:
    assert resources_of(ToyWorld(), READER) == RESOURCES | {"requests": {"cpu": "100m", "memory": "256Mi"}}


def test_a_reader_pod_fits_into_the_remaining_quota() -> None:
    world = limit(ToyWorld(), limits_cpu="4050m", limits_memory="9Gi", memory="9Gi")

    assert resources_of(world, READER) == {
        "requests": {"cpu": "50m", "memory": "256Mi"},
        "limits": {"cpu": "50m", "memory": str(1024**3)},
    }


def test_a_reader_states_resources_if_a_quota_demands_it_and_the_member_has_none() -> None:
    world = limit(ToyWorld(), limits_memory="20Gi")

    assert resources_of(world, replace(READER, provisions=Provisions()))["limits"]["memory"] == "1Gi"


def test_a_reader_leaves_its_resources_to_a_limit_range_that_allows_less_than_the_member_has() -> None:
    world = ToyWorld()
    said = "maximum memory usage per Container is 2Gi, but limit is 8Gi"
    world.kubernetes.admission = lambda _, body: said if "8Gi" in json.dumps(body) else ""

    assert resources_of(world, READER) == {"requests": {}, "limits": {}}


def test_a_scratch_pod_leaves_its_user_to_openshift_but_a_reader_of_files_cannot() -> None:
    world = ToyWorld()
    said = "unable to validate against any security context constraint: runAsUser: Invalid value: 26"
    world.kubernetes.admission = lambda _, body: said if '": 26' in json.dumps(body) else ""
    reader = replace(READER, user=26, group=26)

    with helper_pod(
        world.context(),
        "db",
        replace(reader, mounts=(), scratch=(Scratch("/s", 1, claim=True),), purpose="x"),
    ):
        (container,) = world.kubernetes.get(PODS, "db", reader.name)["spec"]["containers"]

    assert container["securityContext"]["runAsNonRoot"] is True
    with pytest.raises(Refused, match="security context constraint"):
        resources_of(world, reader)


def test_a_quota_that_is_used_up_is_named() -> None:
    with pytest.raises(Refused, match="exceeded quota: q") as caught:
        resources_of(limit(ToyWorld(), limits_memory="8Gi"), READER)

    assert caught.value.hint.endswith("kubectl describe resourcequota -n db")


@pytest.mark.parametrize(
    ("hard", "fits"),
    [
        ({"limits_memory": "8Gi", "pods": "3"}, True),
        ({"limits_memory": "7Gi"}, False),
        ({"pods": "2"}, False),
    ],
)
def test_a_dry_run_counts_what_the_members_pod_will_free(hard: dict[str, str], fits: bool) -> None:
    world, body = limit(ToyWorld(), **hard), manifest("db", WRITER, "run")

    if fits:
        try_creating(world.context(), "db", body)
    else:
        with pytest.raises(Refused, match="exceeded quota"):
            try_creating(world.context(), "db", body)
    assert world.kubernetes.writes == []


def test_a_helper_waits_until_the_quota_has_noticed_that_the_members_pod_is_gone() -> None:
    world = limit(ToyWorld(), limits_memory="8Gi")
    world.clock.after(3, lambda: world.kubernetes.remove(PODS, "db", "box-3"))

    assert start_helper(world.context(), "db", manifest("db", WRITER, "run")).name == WRITER.name


def test_a_missing_right_is_not_called_a_policy() -> None:
    world = ToyWorld()
    world.kubernetes.denied = {("create", "pods")}

    with pytest.raises(ApiForbidden):
        try_creating(world.context(), "db", manifest("db", WRITER, "run"))


class WithHelpers(ToyEngine):
    """An engine whose first act needs a helper pod without resource requests."""

    @hookimpl
    def plan(self, context: Any, cluster: Any, report: Any, targets: Any) -> RepairPlan:
        return _with_helper(super().plan(context, cluster, report, targets))

    @hookimpl
    def plan_stop(self, context: Any, cluster: Any, report: Any) -> RepairPlan:
        return _with_helper(super().plan_stop(context, cluster, report))


def _with_helper(plan: RepairPlan) -> RepairPlan:
    (treatment,) = plan.treatments
    first, *rest = treatment.acts
    body = json.dumps(manifest("db", replace(WRITER, provisions=Provisions()), "run"))
    acts = (replace(first, args={MANIFEST: body, f"{MANIFEST} of the engine's own": "text"}), *rest)
    return replace(plan, treatments=(replace(treatment, acts=acts),))


@pytest.mark.parametrize("agreed", [True, False], ids=["real", "dry run"])
@pytest.mark.parametrize("state", ["torn", "hanging"])
def test_a_helper_that_is_not_admitted_refuses_the_run_before_its_first_change(
    state: str, agreed: bool
) -> None:
    world = limit(ToyWorld(state, engine=WithHelpers()), limits_memory="20Gi")
    world.approval = Approval(answer=agreed)
    stopping = replace(world.context(), depth=Depth.STOP)
    run = {
        "torn": lambda: world.repair(world.engine, RepairRequest()),
        "hanging": lambda: triage(world.engine, stopping, world.cluster),
    }[state]

    with pytest.raises(Refused, match=r"must specify limits\.memory") as caught:
        run()

    assert caught.value.code == "helper.not_admitted"
    assert (world.kubernetes.writes, world.repository.listed) == ([], [])
