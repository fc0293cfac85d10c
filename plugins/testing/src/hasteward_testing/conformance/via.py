"""Tests of ``--via``: backup and restore work on a host without Kubernetes."""

from __future__ import annotations

from hasteward.domain.capability import Capability
from hasteward_testing.conformance.dump import DumpConformance
from hasteward_testing.conformance.restore import RestoreConformance


class ViaConformance(DumpConformance, RestoreConformance):
    """Tests for engines that declare `via`, beside `EngineConformance`. `world()` must have a `host`."""

    def test_it_declares_that_it_does_without_kubernetes(self) -> None:
        """The engine declares `via`; otherwise the command line refuses ``--via``."""
        assert self.engine.info().via

    def test_the_api_server_is_never_asked(self) -> None:
        """Backup and restore on a host make no request to the API server, since there may be none."""
        engine = self.addressed(Capability.DUMP, Capability.RESTORE)
        world = self.world()
        assert world.host is not None, "world() must make a World with a `host`"
        api_calls: list[str] = []
        world.kubernetes.on_call = api_calls.append

        world.backup(engine)
        world.restore(engine)

        assert api_calls == []
