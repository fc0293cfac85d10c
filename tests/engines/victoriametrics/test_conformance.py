"""The published conformance tests, in a pod and on a host, and how the engine finds its pod."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import Any

import pytest

from hasteward import PODS, ClusterRef, HastewardError, Known, PodRef, RunFailed
from hasteward.testing import HEALTHY, EngineConformance, FakeHost, FakeKubernetes, Result, World
from hasteward_testing.conformance import ChecksConformance, DiscoverConformance, NativeConformance
from hasteward_victoriametrics.collect.clusters import STATEFUL_SETS, place_of
from hasteward_victoriametrics.plugin import plugin

OURS = "clinic.hasteward.prplanit.com/"
CLUSTER = ClusterRef("victoriametrics", "db", "metrics")
COMPLETE = Result(b"T\tinfo\tbackup.go:164\tuploaded 535 out of 535 bytes\n")


def pod(name: str, owner: str = "StatefulSet/metrics", containers: str = "server vmbackup") -> dict[str, Any]:
    kind, _, owner = owner.partition("/")
    meta = {"name": name, "namespace": "db", "ownerReferences": [{"kind": kind, "name": owner}]}
    return {"metadata": meta, "spec": {"containers": [{"name": one} for one in containers.split()]}}


def make_world(*pods: dict[str, Any], host: bool = False, vmbackup: Result = COMPLETE) -> World:
    """A server whose `residue` are the destinations that vmbackup has written to."""
    written: list[str] = []

    def program(_place: object, argv: Sequence[str], _stdin: bytes) -> Result:
        if argv[3] != "vmbackup":
            return Result()
        written.append(argv[-1].removeprefix("-dst="))
        return vmbackup

    kubernetes = FakeKubernetes(program)
    for one in pods or [pod("metrics-0")]:
        kubernetes.add(PODS, one)
    kubernetes.add(STATEFUL_SETS, stateful_set("metrics"))
    return World(
        CLUSTER,
        FakeKubernetes() if host else kubernetes,
        content=lambda: None,
        damage=lambda: None,
        residue=lambda: written,
        options={one.name: one.default for one in plugin.options()} | {"vm_destination": "fs:///backups"},
        host=FakeHost(program) if host else None,
    )


def stateful_set(name: str, **annotations: str) -> dict[str, Any]:
    notes = {OURS + key.replace("_", "-"): text for key, text in annotations.items()}
    labels = {f"{OURS}engine": "victoriametrics"}
    return {"metadata": {"name": name, "namespace": "db", "labels": labels, "annotations": notes}}


class Folders(NativeConformance):
    engine = plugin

    def native_backups(self, world: World) -> set[tuple[str, ...]]:
        return {tuple(one.split("/")) for one in world.residue()}


class TestInAPod(EngineConformance, Folders, DiscoverConformance, ChecksConformance):
    def world(self, state: str = HEALTHY) -> World:
        return make_world()


class TestOnAHost(Folders, ChecksConformance):
    def world(self, state: str = HEALTHY) -> World:
        return make_world(host=True)


def test_the_pod_is_found_by_its_own_name_or_that_of_its_owner() -> None:
    pods = (
        pod("metrics-0"),
        pod("other-5d8-x", "ReplicaSet/other-5d8", "all"),
        pod("metrics-old-0", "Job/x"),
    )
    context = make_world(*pods).context()

    def found(name: str) -> object:
        return place_of(context, replace(CLUSTER, name=name), "vmbackup")

    assert found("metrics") == found("metrics-0") == PodRef("db", "metrics-0", "vmbackup")
    assert found("other") == PodRef("db", "other-5d8-x", "all")


@pytest.mark.parametrize(
    ("pods", "code"),
    [
        ([pod("metrics-0"), pod("metrics-1")], "pod.not_one"),
        ([pod("other-0", "StatefulSet/other")], "pod.unknown"),
        ([pod("metrics-0") | {"status": {"phase": "Failed"}}], "pod.unknown"),
        ([pod("metrics-0", containers="server proxy")], "pod.container"),
    ],
)
def test_nothing_is_run_unless_one_container_is_meant(pods: list[dict[str, Any]], code: str) -> None:
    world = make_world(*pods)

    with pytest.raises(HastewardError) as refusal:
        plugin.native(world.context(), CLUSTER)

    assert (refusal.value.code, world.streams.execs) == (code, 0)


def test_annotations_give_the_options_of_a_stateful_set() -> None:
    world = make_world()
    good = stateful_set("good", vm_destination="fs:///b", vm_flag="-a=1 -b=2", pod="other", container="tools")
    for one in (good, stateful_set("wrong", vm_url="http://me:secret@localhost")):
        world.kubernetes.add(STATEFUL_SETS, one)

    listed = plugin.discover(world.context(), "db")

    assert isinstance(listed, Known)
    found = {one.cluster.name: one for one in listed.value}
    expected = {"vm_destination": "fs:///b", "vm_flag": ("-a=1", "-b=2"), "container": "tools"}
    assert found["good"].options == expected
    assert "vm-url is invalid" in found["wrong"].problem
    assert "secret" not in found["wrong"].problem


def test_only_the_known_panic_after_a_complete_backup_is_no_failure() -> None:
    def run(text: bytes) -> str:
        world = make_world(
            vmbackup=Result(COMPLETE.stdout + b"T\tpanic\tx.go:1\t" + text + b"\n", exit_status=2)
        )
        return plugin.native(world.context(), CLUSTER).method

    assert run(b'BUG: there is no http server at "127.0.0.1:0"') == "vmbackup"
    with pytest.raises(RunFailed, match=r"exited with 2: BUG: something else$"):
        run(b"BUG: something else")


def test_a_snapshot_that_could_not_be_deleted_is_named() -> None:
    world = make_world(vmbackup=Result(COMPLETE.stdout + b"snapshot left: http://vm/delete?snapshot=1\n"))

    plugin.native(world.context(), CLUSTER)

    assert world.reporter.events[-1].text.endswith("curl 'http://vm/delete?snapshot=1'")
