"""What is not known of a member is no reason to act on it."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from hasteward import Known, Refused, Remediation, Target, Unread
from hasteward_galera.analyse import analyse, cause_of, fits, is_full
from hasteward_galera.evidence import BY_HELPER, ClaimFacts, Evidence, MemberEvidence
from hasteward_galera.plan import repair_plan

from tests.engines.galera.support.galera_evidence import FAILED, NOTHING, member, pod, seen, serving, stopped
from tests.engines.galera.support.galera_kit import CLUSTER

PAIR = (serving(0, 10, "ab"), serving(1, 10, "ab"))
IN_USE = Known(ClaimFacts("Bound", "c", users=("job",)), "api")
DOWN = seen(*(stopped(number, 10) for number in range(3)))


@pytest.mark.parametrize(
    ("third", "why"),
    [
        (member(2, pod=FAILED), "its pod could not be read"),
        (
            serving(2, 5, "", primary=False),
            "it is not in the component, and the state of its data is unknown",
        ),
    ],
)
def test_a_member_that_may_have_data_of_its_own_is_not_restarted(third: MemberEvidence, why: str) -> None:
    found = analyse(seen(*PAIR, third)).assessments[2]

    assert (found.remediation, found.reason) == (Remediation.WAIT, why)


@pytest.mark.parametrize(
    "hope",
    [
        {"pod": pod()},
        {"pod": pod(running=False, terminating=True)},
        {"files": Unread(BY_HELPER)},
        {"claim": IN_USE},
    ],
)
def test_nobody_is_told_to_delete_a_claim_that_may_still_be_read(hope: dict[str, Any]) -> None:
    assert "delete PVC" in analyse(seen(stopped(0, 10), member(1, pod=NOTHING))).verdict.reason
    assert "delete PVC" not in analyse(seen(stopped(0, 10), member(1, **hope))).verdict.reason


def test_a_server_that_was_killed_for_its_memory_is_not_explained_by_its_log() -> None:
    killed = member(0, pod=pod(ready=False, out_of_memory=True), cause="an older error")

    assert cause_of(killed) == "its server was killed at its memory limit (OOMKilled)"


def test_a_volume_that_was_not_measured_neither_is_full_nor_fits() -> None:
    assert not any(is_full(one) or fits(one, 2**50) for one in (member(0), None))


@pytest.mark.parametrize(
    ("evidence", "how", "code", "hint"),
    [
        (
            seen(*PAIR, replace(stopped(2, 5), claim=IN_USE)),
            Remediation.RESEED,
            "plan.volume_in_use",
            "kubectl describe pod job -n db",
        ),
        (DOWN, Remediation.RESEED, "plan.no_component", f"hasteward triage {CLUSTER.flags} --deep"),
        (
            seen(*PAIR, replace(stopped(2, 5), claim=FAILED)),
            Remediation.RESEED,
            "plan.no_claim",
            "kubectl get pvc -n db",
        ),
        (
            replace(DOWN, stateful_set=FAILED),
            Remediation.BOOTSTRAP,
            "plan.no_set",
            "kubectl get statefulset db -n db",
        ),
    ],
)
def test_no_repair_is_planned_without_what_would_bring_the_member_back(
    evidence: Evidence, how: Remediation, code: str, hint: str
) -> None:
    with pytest.raises(Refused) as refusal:
        repair_plan(CLUSTER, evidence, analyse(evidence), (Target("db-2", 2, how, ""),), "run")

    assert (refusal.value.code, refusal.value.hint) == (code, hint)
