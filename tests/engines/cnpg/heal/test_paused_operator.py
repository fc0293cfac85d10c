"""A repair takes nothing from a primary that serves, although the operator is paused or held up."""

from __future__ import annotations

import copy
import json
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

import pytest

from hasteward import PODS, Depth, Json, Known, PodRef, Refused, RunFailed, testing
from hasteward.domain.repair import RepairRequest
from hasteward_cnpg.analyse.operator import why_holds_up_pods
from hasteward_cnpg.collect.server import STATUS_SQL
from hasteward_cnpg.evidence.cluster import Evidence
from hasteward_cnpg.facts.reported_state import CALL_PROBES, status_changes
from hasteward_cnpg.resources import CLUSTERS, FENCED_INSTANCES, RECONCILIATION
from hasteward_testing.kubernetes import Result

from tests.engines.cnpg.support.heal_kit import Truth, make
from tests.engines.cnpg.support.repair_kit import ENGINE, annotate, repair, touched

_MISSED = '{"level":"warning","ts":%d,"apiServerReachable":false}\n'


@dataclass
class Primary:
    """The isolation check of pg-1, and the operator's part in it. `exposed` are the calls at which a slow
    API server would have got the primary killed because of a pod that was deleted during a pause.
    """

    truth: Truth
    world: testing.World
    has_openssl: bool = True
    reaches_api: Callable[[], bool] = lambda: True
    cached: set[str] = field(default_factory=set)
    exposed: list[str] = field(default_factory=list)
    _next_probe: float = 0.0

    def __post_init__(self) -> None:
        api = self.world.kubernetes
        self.cluster["spec"]["probes"] = {"liveness": {"isolationCheck": {"enabled": True}}}
        program = api.program

        def run(pod: PodRef, argv: Sequence[str], stdin: bytes) -> Result:
            if CALL_PROBES not in argv:
                return program(pod, argv, stdin)
            if self.has_openssl:
                self._probe()
            return Result(exit_status=0 if self.has_openssl else 1)

        api.program = run
        self.world.on_call = self._on_call
        self._on_call("start")

    @property
    def cluster(self) -> Json:
        return self.world.kubernetes.objects[CLUSTERS.title, "db", "pg"]

    @property
    def is_paused(self) -> bool:
        return RECONCILIATION in self.truth.annotations(self.world.kubernetes)

    def _probe(self) -> None:
        logs = self.world.kubernetes.logs
        if self.reaches_api():
            self.cached = set(self.cluster["status"]["instancesReportedState"])
        else:
            log = logs.get(("pg-1", "postgres", False), "")
            logs["pg-1", "postgres", False] = log + _MISSED % len(log)

    def _on_call(self, call: str) -> None:
        objects = self.world.kubernetes.objects
        pods = {name: objects.get((PODS.title, "db", name)) for name in self.truth.volumes}
        addresses = {name: pod["status"].get("podIP") for name, pod in pods.items() if pod}
        if not self.is_paused:
            self.cluster["status"]["instancesReportedState"] = {
                name: {"ip": address} for name, address in addresses.items() if address
            }
        if self.world.clock.monotonic() >= self._next_probe:
            self._next_probe = self.world.clock.monotonic() + 10
            self._probe()
        pinged = set(self.cluster["status"]["instancesReportedState"]) | (self.cached - self.truth.crashing)
        if self.is_paused and self.truth.serves(self.world.kubernetes, "pg-1") and pinged - set(addresses):
            self.exposed.append(call)


@pytest.mark.parametrize("has_openssl", [True, False])
@pytest.mark.parametrize("state", ["stuck", "stray", "stray, fenced by the operator"])
def test_at_no_call_of_a_repair_does_the_primary_know_a_deleted_address(
    state: str, has_openssl: bool
) -> None:
    truth, world = make(state)
    primary = Primary(truth, world, has_openssl)

    result = world.repair(ENGINE, RepairRequest())

    assert (result.well, primary.exposed) == (True, [])
    assert "pg-2" in primary.cached


def test_stopping_a_server_to_read_it_leaves_no_dead_address() -> None:
    truth, world = make("hanging")
    primary = Primary(truth, world)

    world.triage(ENGINE, Depth.STOP)

    assert "delete pods pg-3" in touched(world)
    assert primary.exposed == []


def test_the_address_of_a_crashing_replica_goes_without_a_wait_for_the_primary() -> None:
    truth, world = make("stuck")
    truth.crashing.add("pg-3")
    truth.tick(world.kubernetes)
    primary = Primary(truth, world, reaches_api=lambda: False)

    assert repair(world).well
    assert primary.exposed == []


@pytest.mark.parametrize("from_pause_on", [False, True])
def test_no_pod_is_deleted_while_the_primary_misses_the_api_server(from_pause_on: bool) -> None:
    truth, world = make("stuck")
    primary = Primary(truth, world)
    primary.reaches_api = lambda: from_pause_on and not primary.is_paused
    annotations = dict(truth.annotations(world.kubernetes))

    with pytest.raises(Refused) as caught:
        repair(world)

    assert caught.value.code == "heal.primary_isolated"
    assert "delete pods pg-3" not in touched(world)
    assert (truth.annotations(world.kubernetes), world.unfinished) == (annotations, False)


def test_a_repair_goes_on_once_the_primary_reaches_the_api_server_again() -> None:
    truth, world = make("stuck")
    primary = Primary(truth, world)
    back_at = world.clock.monotonic() + 50
    primary.reaches_api = lambda: not primary.is_paused or world.clock.monotonic() > back_at

    assert repair(world).well
    assert primary.exposed == []


def test_the_status_follows_the_pods_and_keeps_every_address_that_answers() -> None:
    _, world = make()
    annotate(world, FENCED_INSTANCES, '["pg-3"]')
    objects = copy.deepcopy(world.kubernetes.objects)
    pods = {name: body for (title, _, name), body in objects.items() if title == PODS.title}
    cluster = objects[CLUSTERS.title, "db", "pg"]
    cluster["status"] |= {
        "instancesReportedState": {f"pg-{number}": {"ip": f"10.0.0.{number}"} for number in (1, 2, 3)},
        "instancesStatus": {"healthy": ["pg-1", "pg-3"]},
    }
    healthy = {"instancesStatus": {"healthy": ["pg-1", "pg-2"]}}

    assert status_changes(cluster, pods) == healthy
    assert status_changes(cluster, pods, "pg-3") == {"instancesReportedState": {"pg-3": None}, **healthy}
    pods["pg-1"]["status"]["podIP"] = "10.0.0.7"
    pods["pg-2"]["metadata"]["deletionTimestamp"] = "2026-01-01T00:00:00Z"
    assert status_changes(cluster, pods) == {
        "instancesReportedState": {"pg-1": None, "pg-2": None},
        "instancesStatus": {"healthy": ["pg-1"]},
    }


@pytest.mark.parametrize("before_the_clone", [False, True])
@pytest.mark.parametrize("state", ["stuck", "stuck, no room"])
def test_a_clone_gives_way_if_commits_wait_for_a_standby_whose_pod_is_deleted(
    state: str, before_the_clone: bool
) -> None:
    truth, world = make(state)
    api = world.kubernetes
    program = api.program
    beats: list[str] = []

    def run(pod: PodRef, argv: Sequence[str], stdin: bytes) -> Result:
        result = program(pod, argv, stdin)
        if STATUS_SQL.strip() in argv and pod.name == "pg-1" and not truth.streams(api, "pg-2"):
            row = {"names": 'ANY 1 ("pg-2","pg-3")', "commit": "on", "waiting": 1, "longest": 1}
            return Result(json.dumps(json.loads(result.stdout) | {"synchronous": row}).encode())
        if truth.ran[-1:] == ["clone"] and any("pg_basebackup" in word for word in argv):
            beats.append("begun")
            return replace(result, stdout=bytes(1 << 20) + result.stdout)
        return result

    def evict(call: str) -> None:
        has_pod = {name for title, _, name in api.objects if title == PODS.title}
        if before_the_clone and "pg-2" in has_pod and "pg-3" not in has_pod and not beats:
            api.remove(PODS, "db", "pg-2")
        if beats and call == "exec.receive":
            beats.append(call)
            world.clock.sleep(3)
            if len(beats) == 5 and not before_the_clone:
                api.remove(PODS, "db", "pg-2")

    api.program = run
    world.on_call = evict

    with pytest.raises(RunFailed, match="commits wait for pg-2"):
        repair(world)

    world.on_call = lambda _call: None
    world.clock.sleep(1)
    assert RECONCILIATION not in truth.annotations(api)
    assert truth.streams(api, "pg-2")


@pytest.mark.parametrize(
    ("facts", "state"),
    [
        ({"phase": "Pending", "unready": 600.0}, "is Pending"),
        ({"phase": "Pending", "unready": 5.0}, ""),
        ({"terminating": True, "unready": 600.0}, "is stuck in its deletion"),
        ({"last": "exit 4, Error", "last_exit_status": 4}, "is out of disk space"),
        ({"last": "exit 1, Error", "unready": 600.0}, ""),
    ],
)
def test_some_pods_keep_the_operator_from_creating_any(facts: dict[str, Any], state: str) -> None:
    _, world = make()
    member = world.triage(ENGINE).evidence_as(Evidence).members[1]
    assert isinstance(member.pod, Known)
    pod = replace(member.pod, value=replace(member.pod.value, ready=False, **facts))

    assert why_holds_up_pods(replace(member, pod=pod)) == state


def test_no_pod_is_deleted_while_another_members_fence_keeps_it_from_returning() -> None:
    truth, world = make("stuck")
    annotate(world, FENCED_INSTANCES, '["pg-2"]')
    truth.tick(world.kubernetes)

    with pytest.raises(Refused, match="the operator creates no pod while pg-2 is fenced") as caught:
        repair(world)

    assert (caught.value.code, touched(world)) == ("plan.not_recreated", [])
    assert caught.value.hint.endswith("or rebuild it first: hasteward repair -e cnpg -c pg -n db -i 2")


def test_no_pod_is_deleted_while_another_members_pod_is_pending() -> None:
    truth, world = make("stuck")
    truth.hanging.add("pg-2")
    unready = {"type": "Ready", "status": "False", "lastTransitionTime": "2020-01-01T00:00:00Z"}
    truth.more_status["pg-2"] = {"phase": "Pending", "containerStatuses": [], "conditions": [unready]}
    truth.tick(world.kubernetes)

    with pytest.raises(Refused, match="the operator creates no pod while pg-2 is Pending"):
        repair(world, instance=3)

    assert touched(world) == []
