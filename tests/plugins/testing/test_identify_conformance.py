"""The `identify` conformance tests catch an engine that guesses. `test_toy.py` runs the correct one."""

from __future__ import annotations

import pytest

from hasteward import hookimpl
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import HastewardError
from hasteward.domain.reading import Known
from hasteward.domain.snapshots.identity import Identity
from hasteward.ports.context import EngineContext
from hasteward.testing import HEALTHY, ToyEngine, ToyWorld
from hasteward_testing.conformance import IdentifyConformance


class Guessing(ToyEngine):
    @hookimpl
    def identify(self, context: EngineContext, cluster: ClusterRef) -> Identity:
        try:
            return super().identify(context, cluster)
        except HastewardError:
            return Identity({"toy-id": "none"}, Known(value=False, source="nobody answers"))


class OfGuessing(IdentifyConformance):
    engine = Guessing()

    def world(self, state: str = HEALTHY) -> ToyWorld:
        return ToyWorld(state)


def test_an_engine_that_guesses_is_caught() -> None:
    with pytest.raises(AssertionError, match="nobody answers"):
        OfGuessing().test_what_could_not_be_read_is_no_empty_server_and_no_other_cluster()
