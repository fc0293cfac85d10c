"""A cluster that its engine only triages."""

from __future__ import annotations

import pytest

from hasteward import Authority, ClusterRef, Diagnosis, Severity, TriageReport
from hasteward.domain.repair import RepairRequest
from hasteward.pipelines.repair.decision import GateRefusal, GateRule
from hasteward.pipelines.repair.gates import decide


@pytest.mark.parametrize(
    ("remedies", "hint"), [([""], "there is nothing to do"), (["", "a", "b"], "triage has found: it lags\na")]
)
def test_every_repair_is_refused_with_the_first_remedy(remedies: list[str], hint: str) -> None:
    found = tuple(Diagnosis("lag", Severity.WARNING, "it lags", (), remedy) for remedy in remedies)
    report = TriageReport(ClusterRef("toy", "db", "db"), Authority.PROVABLE, "", (), found, unrepaired="why")

    assert decide(report, RepairRequest(instance=1, force=True)) == GateRefusal(
        GateRule.UNSUPPORTED, "why", hint
    )
