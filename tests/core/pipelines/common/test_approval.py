"""The Lease is taken when a plan is approved."""

from __future__ import annotations

from hasteward.domain.plan import Plan
from hasteward.pipelines.common.approval import guarded
from hasteward.testing import ToyWorld


def test_a_second_plan_runs_under_the_lease_of_the_first(world: ToyWorld) -> None:
    with guarded(world.context(), lock=world.cluster) as context:
        assert context.approve(Plan("first", ()))
        writes = list(world.kubernetes.writes)

        assert context.approve(Plan("second", ()))

        assert world.kubernetes.writes == writes != []
