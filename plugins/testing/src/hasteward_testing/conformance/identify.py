"""Tests of `identify`: the identity is stable, and a failed read never means an empty server."""

from __future__ import annotations

import pytest

from hasteward.domain.snapshots.identity import Identity
from hasteward.pipelines.snapshots.ownership import identify
from hasteward.plugins import Engine
from hasteward_testing.conformance.base import Conformance, failed_calls, lost_streams
from hasteward_testing.world import World


class IdentifyConformance(Conformance):
    """The hook `identify`. The server of `world()` must contain data."""

    def identifying(self) -> Engine:
        """Return the engine. Skips the test if it does not implement `identify`."""
        engine = self.addressed()
        if not engine.supports("identify"):
            pytest.skip(f"{engine.info.name} does not tell one cluster from another")
        return engine

    def test_who_a_cluster_is_stays_the_same_and_asking_changes_nothing(self) -> None:
        """There is at least one identifier, and it is the same every time."""
        engine = self.identifying()
        world = self.world()
        before = world.picture()

        first = _read_identity(engine, world)
        second = _read_identity(engine, world)

        assert first.identifiers
        assert first.identifiers == second.identifiers
        assert not first.empty
        assert world.picture() == before

    def test_what_could_not_be_read_is_no_empty_server_and_no_other_cluster(self) -> None:
        """A failed read may leave identifiers out, but never reports a wrong one or an empty server.

        Otherwise a restore could load the data of another cluster.
        """
        engine = self.identifying()
        true_identifiers = _read_identity(engine, self.world()).identifiers.items()
        problems = []
        for sweep in (failed_calls, lost_streams):
            for attempt in sweep(self.world, lambda world: _read_identity(engine, world)):
                identity = attempt.result
                if not isinstance(identity, Identity):
                    problems.append(
                        f"{attempt.fault}: {attempt.error or 'nothing tells it from another one'}"
                    )
                elif identity.empty or not identity.identifiers.items() <= true_identifiers:
                    problems.append(f"{attempt.fault}: {identity}")
        assert problems == []


def _read_identity(engine: Engine, world: World) -> Identity:
    """Return the identity of the world's cluster. Fails the test if the engine finds none."""
    identity = identify(engine, world.context(), world.cluster)
    assert identity is not None, "nothing tells it from another one"
    return identity
