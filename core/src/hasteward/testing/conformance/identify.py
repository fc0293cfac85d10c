"""Tests of `identify`: the identity is stable, and a failed read never means an empty server."""

from __future__ import annotations

import itertools

import pytest

from hasteward.domain.identity import Identity
from hasteward.pipelines.owner import identify
from hasteward.plugins import Engine
from hasteward.testing.conformance.base import Conformance, failed_calls, lost_streams
from hasteward.testing.world import World


class IdentifyConformance(Conformance):
    """The hook `identify`. The server of `world()` must contain data."""

    def identifying(self) -> Engine:
        """The engine; skips the test if it does not implement `identify`."""
        engine = self.addressed()
        if not engine.supports("identify"):
            pytest.skip(f"{engine.info.name} does not tell one cluster from another")
        return engine

    def test_who_a_cluster_is_stays_the_same_and_asking_changes_nothing(self) -> None:
        """There is at least one identifier, and it is the same every time."""
        engine, world = self.identifying(), self.world()
        before = world.picture()

        first, second = _ask(engine, world), _ask(engine, world)

        assert first.identifiers
        assert first.identifiers == second.identifiers
        assert not first.empty
        assert world.picture() == before

    def test_what_could_not_be_read_is_no_empty_server_and_no_other_cluster(self) -> None:
        """Otherwise a restore could load the data of another cluster."""
        engine = self.identifying()
        true = _ask(engine, self.world()).identifiers.items()
        wrong = []
        sweeps = (failed_calls, lost_streams)
        for each in itertools.chain(*(sweep(self.world, lambda one: _ask(engine, one)) for sweep in sweeps)):
            found = each.result
            if not isinstance(found, Identity):
                wrong.append(f"{each.fault}: {each.error or 'nothing tells it from another one'}")
            elif found.empty or not found.identifiers.items() <= true:
                wrong.append(f"{each.fault}: {found}")
        assert wrong == []


def _ask(engine: Engine, world: World) -> Identity:
    found = identify(engine, world.context(), world.cluster)
    assert found is not None, "nothing tells it from another one"
    return found
