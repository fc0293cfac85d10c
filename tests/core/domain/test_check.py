"""How `doctor` turns triage findings and errors into checks."""

from __future__ import annotations

import pytest

from hasteward.domain.check import Check, CheckStatus
from hasteward.domain.errors import DependencyError, HastewardError, InvalidInput
from hasteward.domain.report import Diagnosis, Severity


@pytest.mark.parametrize(
    ("severity", "verdict"),
    [(Severity.CRITICAL, CheckStatus.PROBLEM), (Severity.WARNING, CheckStatus.WARNING)],
)
def test_only_a_critical_finding_is_a_problem(severity: Severity, verdict: CheckStatus) -> None:
    found = Diagnosis("toy.full", severity, "the volume is full", ("4 KiB are free",), "enlarge it")

    assert Check.diagnosed("space", found) == Check(
        "space", "the volume is full; 4 KiB are free", verdict, "enlarge it"
    )


@pytest.mark.parametrize(
    ("kind", "verdict"), [(DependencyError, CheckStatus.SKIPPED), (InvalidInput, CheckStatus.PROBLEM)]
)
def test_a_transient_error_is_not_a_problem(kind: type[HastewardError], verdict: CheckStatus) -> None:
    error = kind("nobody answers", hint="ask again")

    assert Check.failed("server", error) == Check("server", "nobody answers", verdict, "ask again")
