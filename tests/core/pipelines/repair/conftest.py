from __future__ import annotations

import pytest

from hasteward.domain.cluster import ClusterRef
from hasteward.testing import Killed, ToyWorld


@pytest.fixture
def fresh_world() -> type[ToyWorld]:
    """A world per fault point."""
    return ToyWorld


@pytest.fixture
def world() -> ToyWorld:
    return ToyWorld()


@pytest.fixture
def cluster(world: ToyWorld) -> ClusterRef:
    return world.cluster


@pytest.fixture
def killed() -> type[BaseException]:
    return Killed
