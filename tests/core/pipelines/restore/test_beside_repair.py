"""On a host, no restore runs while a repair has steps left: they could put the older data back."""

from __future__ import annotations

from dataclasses import replace

import pytest

from hasteward.domain.errors import Refused
from hasteward.domain.plan import Plan, Reversal
from hasteward.domain.repair import Act, Entry, Record, Target
from hasteward.domain.report import Remediation
from hasteward.pipelines.common.journal import create_journal
from hasteward.pipelines.restore.run import RestoreParameters, restore
from hasteward.testing import ToyWorld

SWAP = Act("swap", "swap", "box-2", "swap it", Reversal.FORWARD_ONLY)
RECORDS = (
    Record("ab12", "20270101T000000Z", Target("box-2", 2, Remediation.RESEED, "it lags"), {}, (Entry(SWAP),)),
)


@pytest.fixture
def world() -> ToyWorld:
    world = ToyWorld().on_a_host()
    world.backup(world.engine)
    world.damage()
    world.next_run()
    return world


def test_a_restore_is_refused_until_the_journal_is_gone(world: ToyWorld) -> None:
    damaged = world.content()
    journal = create_journal(world.context(), world.cluster, RECORDS)

    with pytest.raises(Refused, match="is running or unfinished") as caught:
        world.restore(world.engine)

    assert (caught.value.code, world.content()) == ("journal.exists", damaged)
    journal.remove()
    world.restore(world.engine)
    assert world.content() != damaged


def test_a_repair_that_dies_while_the_plan_waits_for_its_confirmation_counts_too(world: ToyWorld) -> None:
    damaged = world.content()

    def confirm_late(plan: Plan) -> bool:
        create_journal(world.context(), world.cluster, RECORDS)
        return True

    context = replace(world.context(), approve=confirm_late)
    with pytest.raises(Refused, match="is running or unfinished"):
        restore(world.engine, context, world.cluster, world.repository, RestoreParameters())

    assert world.content() == damaged
