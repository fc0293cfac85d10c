"""Builds the triage report: findings with their evidence and a command that helps. Pure."""

from __future__ import annotations

import json
import math
from typing import Any

from hasteward import ClusterRef, Diagnosis, Health, Known, Remediation, Severity, TriageReport, size
from hasteward_vault.analyse import (
    LAG_ENTRIES,
    Analysis,
    Uncertainty,
    analyse,
    lacks_token,
    raft_of,
    status_of,
)
from hasteward_vault.evidence import Evidence, MemberEvidence
from hasteward_vault.facts.lifetime import NEW_TOKEN

#: a volume with a smaller share of free space than this is reported as almost full
_LEAST_FREE = 0.1
_LEAST_VERSIONS = 2
#: a server that has ended this often is not expected to recover
_CRASH_LOOP = 3


def report(cluster: ClusterRef, evidence: Evidence, *, lag_entries: int = LAG_ENTRIES) -> TriageReport:
    """Build the triage report.

    `details` is a JSON object: ``leader``, ``quorum`` (``voters, reached, needed, mayLose``), ``peers`` (list
    of ``id, address, voter, member, healthy, lastContactSeconds``), ``deadPeers`` (ids), ``seal`` (``type,
    threshold, shares``), ``clusterId``, ``keyTerm``, ``questions`` (list of ``kind, member, text``) and, when
    no member leads, ``survivors`` (list of ``member, term, index``: the end of its log; the latest log
    first).
    """
    analysis = analyse(evidence, lag_entries=lag_entries)
    return TriageReport(
        cluster=cluster,
        authority=analysis.authority,
        authority_reason=analysis.reason,
        assessments=analysis.assessments,
        diagnoses=diagnose(cluster, evidence, analysis),
        details=_details(evidence, analysis),
        newest=(analysis.leader,) if analysis.leader else (),
        primaries=tuple(
            member.name
            for member in evidence.members
            if member.name == analysis.leader or ((status := status_of(member)) is not None and status.active)
        ),
        donors=tuple(a.member for a in analysis.assessments if a.health is Health.HEALTHY),
        evidence=evidence,
    )


def diagnose(cluster: ClusterRef, evidence: Evidence, analysis: Analysis) -> tuple[Diagnosis, ...]:
    """All findings, those about the cluster first."""
    found = [*_about_leader(cluster, evidence, analysis), *_about_quorum(cluster, evidence, analysis)]
    found += _may_return(cluster, analysis)
    found += _dead_peers(cluster, analysis)
    found += _versions(cluster, evidence)
    for member in evidence.members:
        found += _about_member(cluster, evidence, member, analysis)
    return tuple(found)


def _kubectl(cluster: ClusterRef, evidence: Evidence, member: str, command: str) -> str:
    container = evidence.stateful_set.container
    return f"kubectl exec -it {member} -n {cluster.namespace} -c {container} -- {command}"


def _logs(cluster: ClusterRef, evidence: Evidence, member: str) -> str:
    return f"kubectl logs {member} -n {cluster.namespace} -c {evidence.stateful_set.container} --tail=200"


def _program(evidence: Evidence) -> str:
    return "vault" if evidence.stateful_set.container == "vault" else "bao"


def _about_token(evidence: Evidence) -> tuple[str, str]:
    """Why it is refused, and the remedy."""
    if evidence.invalid_token:
        return "the token has expired, or is not valid", NEW_TOKEN
    remedy = "give the token this policy: hasteward get file deploy/vault/backup.hcl"
    return "the token lacks permission to read the Raft configuration", remedy


def _about_leader(cluster: ClusterRef, evidence: Evidence, analysis: Analysis) -> list[Diagnosis]:
    found = []
    for question in analysis.questions:
        # another triage would say the same; the server's log has the cause
        logs = (
            _logs(cluster, evidence, question.member or evidence.members[0].name) if evidence.members else ""
        )
        match question.kind:
            case Uncertainty.LEADER_UNREAD if lacks_token(evidence):
                found.append(("vault-token-refused", *_about_token(evidence), question))
            case Uncertainty.LEADER_UNREAD:
                found.append(("vault-leader-unread", "whether it leads is unknown", logs, question))
            case Uncertainty.STALE_LEADER:
                found.append(
                    ("vault-stale-leader", "it claims to lead, but has lost its majority", logs, question)
                )
            case Uncertainty.TWO_LEADERS:
                found.append(("vault-two-leaders", "more than one member claims to lead", logs, question))
            case Uncertainty.OTHER_CLUSTER:
                found.append(
                    ("vault-other-cluster", "the members belong to different clusters", logs, question)
                )
            case Uncertainty.NO_LEADER:
                found.append(("vault-no-leader", question.text, logs, question))
            case Uncertainty.NOT_INITIALIZED | Uncertainty.OTHER_STORAGE:
                first = evidence.members[0].name if evidence.members else "POD"
                remedy = _kubectl(cluster, evidence, first, f"{_program(evidence)} status")
                found.append((f"vault-{question.kind.replace('_', '-')}", question.text, remedy, question))
            case Uncertainty.INVENTORY | Uncertainty.NO_QUORUM | Uncertainty.MAY_RETURN:
                pass  # reported below, or in the verdict
    return [
        Diagnosis(name, Severity.CRITICAL, summary, (question.text,), remedy, question.member)
        for name, summary, remedy, question in found
    ]


def _may_return(cluster: ClusterRef, analysis: Analysis) -> list[Diagnosis]:
    summary = "it may have the latest data, so the cluster cannot be bootstrapped without it"
    return [
        Diagnosis(
            "vault-may-return",
            Severity.CRITICAL,
            summary,
            (question.text,),
            f"kubectl describe pod {question.member} -n {cluster.namespace}"
            if question.member
            else f"hasteward triage {cluster.flags}",
            question.member,
        )
        for question in analysis.questions
        if question.kind is Uncertainty.MAY_RETURN
    ]


def _about_quorum(cluster: ClusterRef, evidence: Evidence, analysis: Analysis) -> list[Diagnosis]:
    left = analysis.survival
    if left is not None and left.lost:
        which = next(m.ordinal for m in evidence.members if m.name == left.fit[0].name)
        return [
            Diagnosis(
                "vault-majority-lost",
                Severity.CRITICAL,
                "the majority is lost for good: no writes until one member bootstraps the cluster",
                (left.text,),
                f"continue with {left.fit[0].name}, which gives up what only the lost members had:"
                f" hasteward repair {cluster.flags} -i {which} --force",
            )
        ]
    quorum = analysis.quorum
    if quorum is None or quorum.spare > 0 or quorum.voters == 1:
        return []
    down = [a.member for a in analysis.assessments if a.health is not Health.HEALTHY]
    first = (*down, *(match.member for match in analysis.peers if match.member), "POD")[0]
    describe = f"kubectl describe pod {first} -n {cluster.namespace}"
    if quorum.spare < 0:
        return [
            Diagnosis(
                "vault-quorum-lost",
                Severity.CRITICAL,
                "the majority is lost: no writes are possible",
                (str(quorum),),
                describe,
            )
        ]
    return [
        Diagnosis(
            "vault-no-spare",
            Severity.WARNING,
            "the loss of one more voter stops all writes",
            (str(quorum),),
            describe,
        )
    ]


def _dead_peers(cluster: ClusterRef, analysis: Analysis) -> list[Diagnosis]:
    return [
        Diagnosis(
            "vault-dead-peer",
            Severity.WARNING,
            f"{'voter' if match.peer.voter else 'peer'} {match.peer.id} is in the Raft configuration, but"
            " has no pod",
            (f"the Raft configuration names {match.peer.id} at {match.peer.address}",),
            f"hasteward repair {cluster.flags}",
        )
        for match in analysis.dead
    ]


def _versions(cluster: ClusterRef, evidence: Evidence) -> list[Diagnosis]:
    versions: dict[str, list[str]] = {}
    for member in evidence.members:
        status = status_of(member)
        if status is not None:
            versions.setdefault(status.version, []).append(member.name)
    if len(versions) < _LEAST_VERSIONS:
        return []
    words = tuple(f"{', '.join(names)}: {version}" for version, names in sorted(versions.items()))
    remedy = f"kubectl get pods -n {cluster.namespace} -o wide"
    summary = "the members run different versions"
    return [Diagnosis("vault-version-skew", Severity.WARNING, summary, words, remedy)]


def _about_member(
    cluster: ClusterRef, evidence: Evidence, member: MemberEvidence, analysis: Analysis
) -> list[Diagnosis]:
    found = []
    status = status_of(member)
    assessment = analysis.assessment(member.name)
    said = assessment.evidence if assessment is not None else ()
    describe = f"kubectl describe pod {member.name} -n {cluster.namespace}"
    logs = _logs(cluster, evidence, member.name)
    repairable = assessment is not None and assessment.remediation in {
        Remediation.RESTART,
        Remediation.RESEED,
    }
    if status is not None and status.sealed and status.initialized:
        remedy = _kubectl(cluster, evidence, member.name, f"{_program(evidence)} operator unseal")
        found.append(("vault-sealed", Severity.CRITICAL, f"{member.name} is sealed", remedy))
    elif status is not None and not status.initialized:
        summary = f"{member.name} is empty and has joined no cluster"
        found.append(("vault-not-joined", Severity.WARNING, summary, logs))
    elif assessment is not None:
        match assessment.health:
            case Health.DOWN:
                remedy = _replacement(cluster, member, analysis, logs) or describe
                found.append(("vault-member-down", Severity.CRITICAL, f"{member.name} is down", remedy))
            case Health.LAGGING:
                summary = f"{member.name} lags behind the leader"
                found.append(("vault-lagging", Severity.WARNING, summary, logs))
            case Health.NOT_STREAMING if status is not None and status.active and not repairable:
                # a server that was frozen during an election may never step down
                summary = f"{member.name} still claims to lead, but {analysis.leader} leads"
                remedy = (
                    f"if that stays so, restart it: kubectl delete pod {member.name} -n {cluster.namespace}"
                )
                found.append(("vault-not-following", Severity.CRITICAL, summary, remedy))
            case Health.NOT_STREAMING:
                summary = f"{member.name} runs, but does not follow the leader"
                remedy = f"hasteward repair {cluster.flags}" if repairable else logs
                found.append(("vault-not-following", Severity.CRITICAL, summary, remedy))
            case Health.UNDETERMINABLE if analysis.leader or status is None:
                summary = f"the state of {member.name} is unknown"
                found.append(("vault-member-unread", Severity.WARNING, summary, logs))
            case Health.UNDETERMINABLE | Health.HEALTHY:
                pass
    missing = tuple(f"unknown: {what}" for what in assessment.missing) if assessment is not None else ()
    named = [
        Diagnosis(name, level, text, (*said, *missing), remedy, member.name)
        for name, level, text, remedy in found
    ]
    return [*named, *_disk(cluster, evidence, member), *_kept(cluster, member)]


def _replacement(cluster: ClusterRef, member: MemberEvidence, analysis: Analysis, logs: str) -> str:
    """For a server that ends again and again beside a proven leader. Nothing can read its files then."""
    if not analysis.leader or not isinstance(member.pod, Known) or member.pod.value.restarts < _CRASH_LOOP:
        return ""
    return (
        f"{logs} --previous\nif its files are damaged, give them up without a capture ({analysis.leader} has"
        f" every acknowledged entry): hasteward repair {cluster.flags} -i {member.ordinal} --force"
        f" --discard-branch {member.ordinal}"
    )


def _kept(cluster: ClusterRef, member: MemberEvidence) -> list[Diagnosis]:
    return [
        Diagnosis(
            "vault-restore-kept",
            Severity.INFO,
            "a restore kept the replaced data; it takes space until you remove it",
            (kept,),
            f"hasteward discard {member.name}:{kept.split()[0]} {cluster.flags}",
            member.name,
        )
        for kept in member.kept
    ]


def _disk(cluster: ClusterRef, evidence: Evidence, member: MemberEvidence) -> list[Diagnosis]:
    if not isinstance(member.volume, Known):
        return []
    volume = member.volume.value
    if volume.free >= volume.size * _LEAST_FREE:
        return []
    remedy = f"kubectl get pvc -n {cluster.namespace}"
    if claim := evidence.stateful_set.claim:
        wanted = {"spec": {"resources": {"requests": {"storage": f"{math.ceil(2 * volume.size / 2**30)}Gi"}}}}
        remedy = (
            f"enlarge it, if its storage class allows that: kubectl patch pvc {claim}-{member.name}"
            f" -n {cluster.namespace} --type merge -p '{json.dumps(wanted, separators=(',', ':'))}'"
        )
    return [
        Diagnosis(
            "vault-disk",
            Severity.CRITICAL if volume.free == 0 else Severity.WARNING,
            f"the volume of {member.name} is almost full; a server that cannot write its log stops",
            (f"{size(volume.free)} of {size(volume.size)} free",),
            remedy,
            member.name,
        )
    ]


def _details(evidence: Evidence, analysis: Analysis) -> dict[str, Any]:
    details: dict[str, Any] = {
        "leader": analysis.leader or None,
        "questions": [{"kind": q.kind.value, "member": q.member, "text": q.text} for q in analysis.questions],
        "deadPeers": [match.peer.id for match in analysis.dead],
        "peers": [
            {
                "id": match.peer.id,
                "address": match.peer.address,
                "voter": match.peer.voter,
                "member": match.member or None,
                "healthy": match.watched.healthy if match.watched else None,
                "lastContactSeconds": match.watched.contact if match.watched else None,
            }
            for match in analysis.peers
        ],
    }
    left = analysis.survival
    if left is not None:
        details["survivors"] = [
            {"member": one.name, "term": one.log.term, "index": one.log.index} for one in left.survivors
        ]
    quorum = analysis.quorum
    if quorum is not None:
        details["quorum"] = {
            "voters": quorum.voters,
            "reached": quorum.reached,
            "needed": quorum.needed,
            "mayLose": quorum.spare,
        }
    claimant = evidence.member(analysis.claimant)
    status, raft = status_of(claimant), raft_of(claimant)
    if status is not None:
        details["clusterId"] = status.cluster_id
        details["seal"] = {"type": status.seal, "threshold": status.threshold, "shares": status.shares}
    if raft is not None and isinstance(raft.key_term, Known):
        details["keyTerm"] = raft.key_term.value
    return details
