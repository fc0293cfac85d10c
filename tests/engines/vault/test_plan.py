"""The plan checks for itself what it relies on, whatever has passed the gates."""

from __future__ import annotations

from dataclasses import replace

import pytest

from hasteward import Absent, Branch, Known, Refused, Remediation, Target
from hasteward_vault.analyse.analysis import analyse
from hasteward_vault.evidence import Evidence, MemberEvidence, RaftLog
from hasteward_vault.plan import repair_plan

from tests.engines.vault.support.vault_evidence import FAILED, claimant, member, peer, pod, seen, server
from tests.engines.vault.support.vault_kit import CLUSTER

WELL = seen(claimant(0, peer(0, leader=True), peer(1), peer(2)), server(1), server(2))
TRIAGE = f"hasteward triage {CLUSTER.flags}"


@pytest.mark.parametrize(
    ("evidence", "how", "code", "hint"),
    [
        (seen(server(1), server(2)), Remediation.RESEED, "plan.no_leader", TRIAGE),
        (WELL, Remediation.BOOTSTRAP, "plan.not_lost", TRIAGE),
        (
            replace(WELL, stateful_set=replace(WELL.stateful_set, claim="")),
            Remediation.RESEED,
            "plan.no_claim",
            "kubectl describe sts bao -n vault",
        ),
    ],
)
def test_no_member_is_wiped_that_cannot_return_or_started_alone_beside_a_leader(
    evidence: Evidence, how: Remediation, code: str, hint: str
) -> None:
    with pytest.raises(Refused, match="bao-2") as refusal:
        repair_plan(CLUSTER, evidence, analyse(evidence), (Target("bao-2", 2, how, ""),))

    assert (refusal.value.code, refusal.value.hint) == (code, hint)


@pytest.mark.parametrize(
    "third",
    [replace(server(2), pod=pod(terminating=True)), member(2, pod=FAILED), member(2), server(2, active=True)],
)
def test_a_member_that_cannot_be_captured_is_not_wiped(third: MemberEvidence) -> None:
    evidence, target = (
        seen(*WELL.members[:2], third),
        Target("bao-2", 2, Remediation.RESEED, "", capture=True),
    )

    with pytest.raises(Refused, match="bao-2 has to be captured before it is overwritten"):
        repair_plan(CLUSTER, evidence, analyse(evidence), (target,))


def test_a_start_from_one_survivor_names_its_data_and_those_who_are_peers_no_longer() -> None:
    log = Known(RaftLog(tuple(map(peer, range(4))), 3, 50), "files")
    empty = [replace(server(number, initialized=False), log=Absent("no Raft data")) for number in (2, 3)]
    evidence = seen(replace(server(0), log=log), replace(server(1), log=log), *empty)
    found = analyse(evidence)

    plan = repair_plan(CLUSTER, evidence, found, (Target("bao-0", 0, Remediation.BOOTSTRAP, ""),))

    assert found.assessments[0].branch == Branch("its data and its log, up to entry 50 of term 3", None)
    assert plan.notes[-1] == "no longer peers afterwards; another repair rebuilds them: bao-1"
