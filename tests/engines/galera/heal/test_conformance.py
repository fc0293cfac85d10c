"""The repair conformance tests for galera, on an in-memory cluster."""

from __future__ import annotations

import re
from dataclasses import replace
from types import MappingProxyType

import pytest
import sweeps

from hasteward import testing
from hasteward.domain.repair import RepairRequest
from hasteward.testing import HEALTHY
from hasteward_testing.conformance.heal import HealConformance
from hasteward_testing.world import Picture

from tests.engines.galera.support import galera_heal
from tests.engines.galera.support.galera_heal import WithADump

#: These repairs lose no data, so they need no backup first.
UNSAVED = RepairRequest(escrow=False)


class Latched(testing.World):
    """A rollback leaves GaleraReady True on purpose: the resumed operator would stop members that serve."""

    def essence(self) -> Picture:
        found = super().essence()
        return replace(
            found, objects=re.sub(r'"False"(?=,\s+"type": "GaleraReady")', '"True"', found.objects)
        )


@pytest.mark.timeout(600)
class TestGalera(HealConformance):
    """The fast case: a sample of the failure points."""

    engine = WithADump()
    repairs = MappingProxyType({"crashing": UNSAVED})
    stride = 23

    def world(self, state: str = HEALTHY) -> testing.World:
        return galera_heal.make(state, Latched if state == "latched" else testing.World)[1]


@pytest.mark.long
@pytest.mark.timeout(3600)
class TestEveryPlace(TestGalera):
    """The same tests for all faults, at more failure points."""

    repairs = MappingProxyType(
        dict.fromkeys([state for state in galera_heal.SICK if state != "diverged"], UNSAVED)
    )
    stride = sweeps.stride(60)


@pytest.mark.long
@pytest.mark.timeout(3600)
class TestCapturesAtLength(TestGalera):
    """A discarded branch is saved and proven, wherever the run fails or is killed."""

    repairs = MappingProxyType({"diverged": RepairRequest(instance=2, force=True)})
    stride = sweeps.stride(30)
