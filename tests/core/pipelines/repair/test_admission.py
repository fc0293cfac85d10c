"""What a repair tries to create before it begins."""

from __future__ import annotations

from hasteward.domain.plan import Reversal
from hasteward.domain.repair import Act, RepairPlan, Target, Treatment
from hasteward.domain.report import Remediation
from hasteward.testing import ToyWorld
from hasteward_kubernetes.plan_admission import require_admission


def test_an_argument_that_is_only_named_like_a_manifest_is_not_tried() -> None:
    world, calls = ToyWorld(), list[str]()
    act = Act(
        "a", "copy", "box-2", "", Reversal.REVERSIBLE, {"manifest": "/backup_manifest", "manifest 2": "{}"}
    )
    plan = RepairPlan((Treatment(Target("box-2", 2, Remediation.RESEED, ""), (act,)),))
    context = world.context()
    world.on_call = calls.append

    require_admission(context, world.cluster, plan)

    assert calls == []
