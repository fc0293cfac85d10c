"""The conformance tests for the standalone engine, with real programs behind the fake API server."""

from __future__ import annotations

import os
import shutil
import subprocess
import tempfile
from collections.abc import Sequence
from functools import partial
from pathlib import Path
from types import MappingProxyType
from typing import Any

import pytest
import sweeps

from hasteward.domain.check import CheckStatus
from hasteward.domain.cluster import ClusterRef
from hasteward.ports.kubernetes import PODS, PodRef
from hasteward.testing import FakeHost, ScratchPods
from hasteward_kit.scratch.port import DrillOptions
from hasteward_standalone.plugin import plugin
from hasteward_testing.conformance import (
    HEALTHY,
    ChecksConformance,
    DrillConformance,
    EngineConformance,
    SequenceConformance,
    ViaConformance,
)
from hasteward_testing.kubernetes import FakeKubernetes, Result
from hasteward_testing.world import World

from tests.engines.standalone.support import standalone_kit

pytestmark = pytest.mark.no_cover

DATA = "/data"


def program(folder: Path, argv: Sequence[str], stdin: bytes) -> Result:
    """Run a pod's command locally, with its data directory mapped to `folder`."""
    words = [str(folder) + word.removeprefix(DATA) if word.startswith(DATA) else word for word in argv]
    done = subprocess.run(words, input=stdin, capture_output=True, check=False, timeout=60)
    return Result(done.stdout, done.stderr, done.returncode)


class _Directory:
    """A world with one directory. It has only the healthy state, because directories have no triage."""

    engine = plugin
    options = MappingProxyType({"db_type": "files", "path": (DATA,), "secret_key": "password"})

    @pytest.fixture(autouse=True)
    def folders(self) -> Any:
        self.made: list[Path] = []
        yield
        for folder in self.made:
            shutil.rmtree(folder, ignore_errors=True)

    def world(self, state: str = HEALTHY) -> World:
        assert state == HEALTHY
        folder = Path(tempfile.mkdtemp(prefix="hsc-"))
        self.made.append(folder)
        (folder / "sub").mkdir()
        (folder / "a").write_bytes(b"x" * 3000)
        (folder / "sub" / "b").write_text("deep")
        for path in (folder / "a", folder / "sub" / "b", folder / "sub", folder):
            os.utime(path, (1e9, 1e9))  # fixed times make the tar identical in every world
        run = partial(program, folder)
        kubernetes = FakeKubernetes(lambda _pod, argv, stdin: run(argv, stdin))
        pod = {"name": "box-0", "namespace": "db"}
        kubernetes.add(
            PODS,
            {"metadata": pod, "spec": {"containers": [{"name": "main"}]}, "status": {"phase": "Running"}},
        )
        return World(
            ClusterRef("standalone", "db", "box"),
            kubernetes,
            content=lambda: {
                str(path.relative_to(folder)): path.read_bytes()
                for path in sorted(folder.rglob("*"))
                if path.is_file() and ".hasteward-" not in str(path)
            },
            damage=lambda: damage(folder),
            residue=lambda: sorted(
                path.name
                for path in folder.glob(".hasteward-*")
                if not path.name.startswith((".hasteward-old-", ".hasteward-restores"))
            ),
            options=dict(self.options),
        )


class _Files(_Directory, EngineConformance):
    """In a pod."""


class TestDrillOfFiles(_Directory, DrillConformance):
    """Only a sample of the faults, because real programs run here."""

    stride = 97

    @pytest.fixture(autouse=True)
    def scratch(self) -> Any:
        self.pods: list[ScratchPods] = []
        yield
        for pods in self.pods:
            pods.close()

    def world(self, state: str = HEALTHY) -> World:
        world = super().world(state)
        pods = ScratchPods(world.kubernetes.program)
        self.pods.append(pods)
        world.kubernetes.program, world.kubernetes.kubelet = pods, True
        world.drill = DrillOptions(namespace="drills", image="debian:12")
        return world


class TestWhatDoctorAsks(_Directory, ChecksConformance):
    """Doctor checks for the directory and for tar with real programs; every tenth fault is tried."""

    stride = 10

    def test_a_folder_that_is_not_there_is_a_problem(self) -> None:
        world = self.world()
        world.options["path"] = ("/data/gone",)

        found = plugin.checks(world.context(), world.cluster)

        assert [one.what for one in found if one.verdict is CheckStatus.PROBLEM] == [
            "directory /data/gone in db/box-0 does not exist"
        ]


class _Host(FakeHost):
    """A fake program cannot hold a dialogue, so the holder of the lock is a process."""

    folder: Path

    def run(self, host: Any, argv: Sequence[str], *, stall_seconds: float) -> Any:
        if not argv[3].startswith("hasteward-coprocess"):
            return super().run(host, argv, stall_seconds=stall_seconds)
        words = [str(self.folder) if word == DATA else word for word in argv]
        return standalone_kit.local(self.folder).run(host, words, stall_seconds=stall_seconds)


class TestSequences(_Directory, SequenceConformance):
    """In a pod, with a sample of the kills."""

    stride = 47

    def world(self, state: str = HEALTHY) -> World:
        world = super().world(state)
        world.damage = partial(tempfile.mkstemp, dir=self.made[-1])
        return world

    def write(self, world: World) -> None:
        os.close(world.damage()[0])


class TestFilesOnAHost(_Directory, ViaConformance):
    """The same through ``--via``, without the sweeps."""

    test_a_backup_that_fails_or_is_killed_is_not_there = None
    test_a_restore_that_fails_or_is_killed_leaves_the_old_or_the_new = None
    test_a_restore_that_was_killed_is_taken_back = None
    test_an_undo_that_fails_or_is_killed_leaves_one_of_both_and_is_ended_by_the_next = None

    def world(self, state: str = HEALTHY) -> World:
        world = super().world(state)
        pods = world.kubernetes.program
        nowhere = PodRef("", "", "")
        world.host = _Host(lambda _place, argv, stdin: pods(nowhere, argv, stdin))
        world.host.folder = self.made[-1]
        world.kubernetes = FakeKubernetes()
        return world


class TestFiles(_Files):
    """All but the sweeps: each of their hundreds of runs starts a dozen real programs."""

    test_a_backup_that_fails_or_is_killed_is_not_there = None
    test_a_restore_that_fails_or_is_killed_leaves_the_old_or_the_new = None
    test_a_restore_that_was_killed_is_taken_back = None
    test_an_undo_that_fails_or_is_killed_leaves_one_of_both_and_is_ended_by_the_next = None


@pytest.mark.long
@pytest.mark.timeout(1200)
class TestFilesAtLength(_Files):
    """Includes the sweeps."""

    stride = sweeps.stride(5)


def damage(folder: Path) -> None:
    (folder / "a").write_text("spoilt")
    (folder / "sub" / "b").unlink()
    (folder / "c").write_text("new")
