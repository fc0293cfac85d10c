"""What every engine must keep when it heals, kept by this one; on a cluster in memory."""

from __future__ import annotations

from types import MappingProxyType

import galera_heal
import pytest
import sweeps
from galera_heal import WithADump

from hasteward import testing
from hasteward.domain.repair import RepairRequest
from hasteward.testing import HEALTHY
from hasteward.testing.conformance.heal import HealConformance

#: nothing of its own is lost in these, so no dump is needed
UNSAVED = RepairRequest(escrow=False)


@pytest.mark.wide
@pytest.mark.timeout(600)
class TestGalera(HealConformance):
    """The quick one: some places where something can fail or die."""

    engine = WithADump()
    repairs = MappingProxyType({"crashing": UNSAVED})
    stride = 23

    def world(self, state: str = HEALTHY) -> testing.World:
        return galera_heal.make(state)[1]


@pytest.mark.long
@pytest.mark.timeout(3600)
class TestEveryPlace(TestGalera):
    """The same wherever something can fail, for all troubles."""

    repairs = MappingProxyType(
        dict.fromkeys([state for state in galera_heal.SICK if state != "diverged"], UNSAVED)
    )
    stride = sweeps.stride(60)


@pytest.mark.long
@pytest.mark.timeout(3600)
class TestCapturesAtLength(TestGalera):
    """A branch that is given up: saved and proven, whatever fails and whenever somebody dies."""

    repairs = MappingProxyType({"diverged": RepairRequest(instance=2, force=True)})
    stride = sweeps.stride(30)
