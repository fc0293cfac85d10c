"""The journal's record of a treatment."""

from __future__ import annotations

import pytest

from hasteward.domain.plan import Reversal
from hasteward.domain.repair import Act, ActState, Entry, Record, Target
from hasteward.domain.report import Remediation


def record(reversal: Reversal, state: ActState) -> Record:
    target = Target("box-2", 2, Remediation.RESEED, "it has diverged")
    act = Act("box-2/change", "change", "box-2", "change box-2", reversal)
    return Record("run", "job", target, {}, (Entry(act, state),))


@pytest.mark.parametrize(
    ("reversal", "state", "expected"),
    [
        (Reversal.REVERSIBLE, ActState.DONE, ActState.DONE),
        (Reversal.FORWARD_ONLY, ActState.DOING, ActState.UNDONE),
        (Reversal.FORWARD_ONLY, ActState.PENDING, ActState.PENDING),
    ],
)
def test_giving_up_leaves_only_reversible_acts_to_undo(
    reversal: Reversal, state: ActState, expected: ActState
) -> None:
    assert record(reversal, state).given_up() == record(reversal, expected)
