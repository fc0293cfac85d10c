"""A repair that cannot save its escrow changes nothing, and says how to go on."""

from __future__ import annotations

from typing import Any

import pytest

from hasteward.domain.errors import RunFailed
from hasteward.domain.repair import RepairRequest
from hasteward.pipelines.repair.run import repair


@pytest.mark.parametrize("capturing", [False, True])
def test_the_hint_leads_to_space_and_back_to_the_repair(world: Any, cluster: Any, *, capturing: bool) -> None:
    def full(call: str) -> None:
        if call == "save" and ("box-3" in world.fences) == capturing:
            raise RunFailed("no space left", hint="hasteward prune", code="restic.full")

    world.harm("diverged", "box-3")
    world.repository.on_call = full

    with pytest.raises(RunFailed) as raised:
        repair(
            world.engine, world.context(), cluster, world.repository, RepairRequest(instance=3, force=True)
        )

    prune, again, *rest = raised.value.hint.splitlines()
    assert (prune, "same command again" in again) == ("hasteward prune", True)
    assert [line.split()[0] for line in rest] == ([] if capturing else ["--no-escrow"])
    assert (world.fences, bool(world.unfinished)) == ("box-9", False)
