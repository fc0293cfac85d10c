"""The drill conformance tests for cnpg, on real servers."""

from __future__ import annotations

import subprocess
from collections.abc import Iterator, Sequence

import pytest
import sweeps

from hasteward.ports.kubernetes import PERSISTENT_VOLUME_CLAIMS, PODS, PodRef
from hasteward.testing import HEALTHY, FakeKubernetes, Result, ScratchPods, World
from hasteward_cnpg.plugin import plugin
from hasteward_cnpg.resources import CLUSTERS
from hasteward_kit.processes.streaming import stream_mark
from hasteward_kit.scratch.port import DrillOptions
from hasteward_testing.conformance import DrillConformance

from tests.engines.cnpg.support import cnpg_kit as kit
from tests.engines.cnpg.support.cnpg_kit import Server

KINDS = {"clusters": CLUSTERS, "pods": PODS, "persistentvolumeclaims": PERSISTENT_VOLUME_CLAIMS}
FILL = "DROP TABLE IF EXISTS t; CREATE TABLE t (id int PRIMARY KEY, v text); INSERT INTO t VALUES (1, 'one')"


@pytest.mark.servers
@pytest.mark.timeout(600)
class TestCnpg(DrillConformance):
    engine = plugin

    @pytest.fixture(autouse=True)
    def machine(self, small: Server) -> Iterator[None]:
        self.server = small
        self.pods = ScratchPods(self.member, kit.AS_USER, {"PATH": kit.PATH})
        yield
        self.pods.close()

    def member(self, pod: PodRef, argv: Sequence[str], stdin: bytes) -> Result:
        """Run a command for the only member, a local server."""
        # The orphan search sees all host processes; keep it from finding other tests' streams.
        words = ["nobody" if word == stream_mark(pod) else word for word in argv]
        done = subprocess.run(
            words, env=self.server.environment, input=stdin, capture_output=True, check=False
        )
        return Result(done.stdout, done.stderr, done.returncode)

    def world(self, state: str = HEALTHY) -> World:
        """All worlds share the server, which no drill changes."""
        assert state == HEALTHY
        self.pods.close()  # the pods of all worlds have the same names
        self.server.psql(FILL, "app")
        kubernetes = FakeKubernetes(self.pods, kubelet=True)
        for (plural, _), body in kit.objects_for(["pg-1"], "pg-1").items():
            kubernetes.add(KINDS[plural], body | {"metadata": body["metadata"] | {"namespace": "db"}})
        return World(
            kit.CLUSTER,
            kubernetes,
            content=lambda: self.server.psql("TABLE t", "app"),
            damage=lambda: self.server.psql("UPDATE t SET v = 'two'", "app"),
            drill=DrillOptions(namespace="drills", image="postgresql:15"),
        )

    @pytest.mark.long
    @pytest.mark.timeout(3600)
    def test_a_drill_that_fails_or_is_killed_touches_no_member_and_calls_no_whole_backup_different(
        self,
    ) -> None:
        """Only a sample of the faults, because each starts one or two servers."""
        self.stride = max(101, sweeps.stride(150))
        super().test_a_drill_that_fails_or_is_killed_touches_no_member_and_calls_no_whole_backup_different()
