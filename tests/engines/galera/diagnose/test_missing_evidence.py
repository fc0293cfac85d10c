"""What is not known of a member is no reason to act on it."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from hasteward import Known, Refused, Remediation, Target, Unread
from hasteward_galera.analyse.analysis import analyse
from hasteward_galera.analyse.members import cause_of
from hasteward_galera.analyse.space import fits, is_full
from hasteward_galera.diagnose.hard_stop import hard_stop_advice
from hasteward_galera.evidence import ClaimFacts, Evidence, MemberEvidence, NeedsHelperPod
from hasteward_galera.plan.repair import repair_plan

from tests.engines.galera.support.galera_evidence import FAILED, NOTHING, member, pod, seen, serving, stopped
from tests.engines.galera.support.galera_kit import CLUSTER

PAIR = (serving(0, 10, "ab"), serving(1, 10, "ab"))
IN_USE = Known(ClaimFacts("Bound", "c", users=("job",)), "api")
BOUND = Known(ClaimFacts("Bound", "c"), "api")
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
        {"claim": BOUND},
        {"claim": BOUND, "files": NeedsHelperPod("--deep reads them through a helper pod")},
        {"claim": Known(ClaimFacts("Lost", "c", users=("job",)), "api")},
        {"claim": FAILED},
    ],
)
def test_nobody_is_told_to_delete_a_claim_that_may_still_be_read(hope: dict[str, Any]) -> None:
    lost = {"pod": NOTHING, "claim": Known(ClaimFacts("Lost", "c"), "api")}

    assert "delete PVC" in analyse(seen(stopped(0, 10), member(1, **lost))).verdict.reason
    assert "delete PVC" not in analyse(seen(stopped(0, 10), member(1, **lost | hope))).verdict.reason


@pytest.mark.parametrize(
    ("error", "is_of_volume"),
    [
        ("cp: error reading '/data/ibdata1': Input/output error", True),
        ("ls: cannot open directory '/data': Structure needs cleaning", True),
        ("cannot read /data/shop/: Permission denied", True),
        ("cp: error writing '/scratch/copy/ibdata1': Input/output error", False),
        ("mkdir: cannot create directory '/scratch/copy': Permission denied", False),
        ("the helper pod cannot run: CreateContainerError: /var/lib/containerd: I/O error", False),
    ],
)
def test_only_an_error_on_the_volume_offers_to_delete_it(error: str, is_of_volume: bool) -> None:
    evidence = seen(stopped(0, 10), member(1, pod=NOTHING, files=Unread(error)))

    advice = hard_stop_advice(CLUSTER, evidence, analyse(evidence))

    assert ("kubectl delete pvc" in advice) is is_of_volume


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
