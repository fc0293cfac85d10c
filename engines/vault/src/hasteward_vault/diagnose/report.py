"""Collects the findings of this package into the triage report. Pure."""

from __future__ import annotations

from typing import Any, NamedTuple

from hasteward import (
    Absent,
    Assessment,
    ClusterRef,
    Diagnosis,
    Health,
    Hint,
    Known,
    Remediation,
    Severity,
    Suggestion,
    TriageReport,
    kubectl,
)
from hasteward_vault.analyse.analysis import Analysis, analyse
from hasteward_vault.analyse.leadership import (
    LAG_ENTRIES,
    Question,
    Uncertainty,
    claims_to_lead,
    crash_loops,
    is_held_back,
    is_joining,
    is_stranded,
    lacks_token,
    raft_of,
    status_of,
)
from hasteward_vault.analyse.survival import Survival
from hasteward_vault.diagnose.advice import (
    START_ANEW,
    any_pod,
    cli_command,
    describe_command,
    enlarge,
    is_full,
    logs_command,
    plain_repair,
    restart_command,
)
from hasteward_vault.diagnose.starts import missing_pod_remedy, start_remedy
from hasteward_vault.diagnose.volumes import (
    about_disk_space,
    about_files,
    about_lost_data,
    crash_remedy,
    is_stuck,
    removed_remedy,
    return_remedy,
)
from hasteward_vault.evidence import Evidence, Illegible, MemberEvidence
from hasteward_vault.facts.lifetime import NEW_TOKEN

#: the members' versions are reported if there are at least this many different ones
_LEAST_VERSIONS = 2


class _Finding(NamedTuple):
    """A diagnosis that does not have its evidence and its member yet."""

    name: str
    severity: Severity
    summary: str
    remedy: str


def report(cluster: ClusterRef, evidence: Evidence, *, lag_entries: int = LAG_ENTRIES) -> TriageReport:
    """Build the triage report.

    `details` is a JSON object: ``leader``, ``quorum`` (``voters, reached, needed, mayLose``), ``peers`` (list
    of ``id, address, voter, member, healthy, lastContactSeconds``), ``deadPeers`` (ids), ``seal`` (``type,
    threshold, shares``), ``clusterId``, ``keyTerm``, ``questions`` (list of ``kind, member, text``) and, when
    no member leads, ``survivors`` (list of ``member, term, index``: the end of its log; the latest log
    first).
    """
    analysis = analyse(evidence, lag_entries=lag_entries)
    primaries = [
        member.name for member in evidence.members if member.name == analysis.leader or claims_to_lead(member)
    ]
    return TriageReport(
        cluster=cluster,
        authority=analysis.authority,
        authority_reason=analysis.reason,
        assessments=analysis.assessments,
        diagnoses=diagnose(cluster, evidence, analysis),
        details=_details(evidence, analysis),
        newest=(analysis.leader,) if analysis.leader else (),
        primaries=tuple(primaries),
        donors=tuple(
            assessment.member for assessment in analysis.assessments if assessment.health is Health.HEALTHY
        ),
        evidence=evidence,
        hard_stop_remedy=_hard_stop_remedy(cluster, evidence, analysis),
    )


def _hard_stop_remedy(cluster: ClusterRef, evidence: Evidence, analysis: Analysis) -> str:
    """Return what only a person can do: get a member with data its pod, or unseal the chosen survivor."""
    if stranded := next(filter(is_stranded, evidence.members), None):
        return missing_pod_remedy(cluster, evidence, analysis, stranded)
    remaining = analysis.survival
    if remaining is not None and remaining.lost and remaining.fit[0].is_prepared:
        return _bootstrap_remedy(cluster, evidence, remaining)
    return ""


def diagnose(cluster: ClusterRef, evidence: Evidence, analysis: Analysis) -> tuple[Diagnosis, ...]:
    """Return all diagnoses: first those about the cluster, then those about each member."""
    diagnoses = about_lost_data(evidence)
    diagnoses += _about_leader(cluster, evidence, analysis)
    diagnoses += _about_quorum(cluster, evidence, analysis)
    diagnoses += _about_possible_returns(cluster, evidence, analysis)
    diagnoses += _about_dead_peers(cluster, evidence, analysis)
    diagnoses += _about_versions(cluster, evidence)
    for member in evidence.members:
        diagnoses += _about_member(cluster, evidence, member, analysis)
    return tuple(diagnoses)


def _refused_token_finding(evidence: Evidence) -> _Finding:
    """Explain why the server refuses the token: it is invalid, or its policy lacks a permission."""
    if evidence.invalid_token:
        summary = "the token has expired, or is not valid"
        remedy = NEW_TOKEN
    else:
        summary = "the token lacks permission to read the Raft configuration"
        remedy = Hint(
            "give the token this policy: ", Suggestion("get file", arguments=["deploy/vault/backup.hcl"])
        )
    return _Finding("vault-token-refused", Severity.CRITICAL, summary, remedy)


def _about_leader(cluster: ClusterRef, evidence: Evidence, analysis: Analysis) -> list[Diagnosis]:
    """Return the diagnoses that explain why no member is proven to lead; none if there is a leader."""
    diagnoses = []
    for question in analysis.questions:
        finding = _leader_finding(cluster, evidence, question)
        if finding is not None:
            name, severity, summary, remedy = finding
            if _is_explained(evidence, analysis, question):
                remedy = ""  # An outage shows one remedy, and that must be the one for the cause.
            diagnoses.append(Diagnosis(name, severity, summary, (question.text,), remedy, question.member))
    return diagnoses


def _is_explained(evidence: Evidence, analysis: Analysis, question: Question) -> bool:
    """Whether the finding about some member says what to do about the missing leader."""
    has_stranded_data = any(map(is_stranded, evidence.members))
    if question.kind is Uncertainty.NOT_INITIALIZED:
        return has_stranded_data
    has_cause = (
        has_stranded_data or analysis.has(Uncertainty.MAY_RETURN) or any(map(is_stuck, evidence.members))
    )
    return question.kind is Uncertainty.NO_LEADER and has_cause


def _leader_finding(cluster: ClusterRef, evidence: Evidence, question: Question) -> _Finding | None:
    """Return the finding for an open question about the leader, or None if it is reported elsewhere."""
    # Another triage would say the same. The cause is in the server's log, so that is the usual remedy.
    pod = question.member or any_pod(evidence)
    logs = logs_command(cluster, evidence, pod)
    match question.kind:
        case Uncertainty.LEADER_UNREAD if lacks_token(evidence):
            return _refused_token_finding(evidence)
        case Uncertainty.LEADER_UNREAD:
            return _Finding("vault-leader-unread", Severity.CRITICAL, "whether it leads is unknown", logs)
        case Uncertainty.STALE_LEADER:
            summary = "it claims to lead, but has lost its majority"
            return _Finding("vault-stale-leader", Severity.CRITICAL, summary, logs)
        case Uncertainty.TWO_LEADERS:
            summary = "more than one member claims to lead"
            return _Finding("vault-two-leaders", Severity.CRITICAL, summary, logs)
        case Uncertainty.OTHER_CLUSTER:
            summary = "the members belong to different clusters"
            return _Finding("vault-other-cluster", Severity.CRITICAL, summary, logs)
        case Uncertainty.NO_LEADER:
            return _Finding("vault-no-leader", Severity.CRITICAL, question.text, logs)
        case Uncertainty.NOT_INITIALIZED | Uncertainty.OTHER_STORAGE:
            remedy = cli_command(cluster, evidence, pod, "status")
            if question.kind is Uncertainty.NOT_INITIALIZED:
                remedy = Hint(
                    "check that the members have the right volumes: ",
                    kubectl(f"get pvc -n {cluster.namespace}"),
                    "\nif all data is lost, which gives up all writes since the last backup, ",
                    START_ANEW,
                )
            return _Finding(
                f"vault-{question.kind.replace('_', '-')}", Severity.CRITICAL, question.text, remedy
            )
        case Uncertainty.INVENTORY | Uncertainty.NO_QUORUM | Uncertainty.MAY_RETURN:
            return None  # These have diagnoses of their own, or appear in the report's `authority_reason`.


def _about_possible_returns(cluster: ClusterRef, evidence: Evidence, analysis: Analysis) -> list[Diagnosis]:
    """Diagnose each member or peer that blocks a bootstrap because it may return with later data."""
    summary = "it may have the latest data, so the cluster cannot be bootstrapped without it"
    diagnoses = []
    for question in analysis.questions:
        if question.kind is not Uncertainty.MAY_RETURN:
            continue
        remedy = return_remedy(cluster, evidence, analysis, question)
        diagnoses.append(
            Diagnosis(
                "vault-may-return", Severity.CRITICAL, summary, (question.text,), remedy, question.member
            )
        )
    return diagnoses


def _about_quorum(cluster: ClusterRef, evidence: Evidence, analysis: Analysis) -> list[Diagnosis]:
    """Diagnose a majority that is lost for good, is lost for now, or cannot spare another voter."""
    remaining = analysis.survival
    if remaining is not None and remaining.lost:
        return [
            Diagnosis(
                "vault-majority-lost",
                Severity.CRITICAL,
                "the majority is lost for good: no writes until one member bootstraps the cluster",
                (remaining.text,),
                _bootstrap_remedy(cluster, evidence, remaining),
            )
        ]
    quorum = analysis.quorum
    if quorum is None or quorum.spare > 0 or quorum.voters == 1:
        return []
    unhealthy = [
        assessment.member for assessment in analysis.assessments if assessment.health is not Health.HEALTHY
    ]
    describe = describe_command(cluster, evidence, unhealthy[0] if unhealthy else "")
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
    # A command that only looks must not come before the one that joins or unseals the member.
    has_next_step = any(start_remedy(cluster, evidence, analysis, name) for name in unhealthy)
    return [
        Diagnosis(
            "vault-no-spare",
            Severity.WARNING,
            "the loss of one more voter stops all writes",
            (str(quorum),),
            "" if has_next_step else describe,
        )
    ]


def _bootstrap_remedy(cluster: ClusterRef, evidence: Evidence, remaining: Survival) -> str:
    """Put to the user that a peer with the latest log continues alone. Its volume needs some free space."""
    members = {member.name: member for member in evidence.members}
    survivor = min((members[candidate.name] for candidate in remaining.fit), key=is_full)
    if is_full(survivor):
        first = enlarge(cluster, evidence, survivor)
        return Hint(f"{survivor.name} can continue alone, but its volume is full\n", first)
    if remaining.fit[0].is_prepared:
        unseal = cli_command(cluster, evidence, survivor.name, "operator unseal")
        return Hint(
            f"{survivor.name} has a raft/peers.json, and continues with it once it is unsealed: ", unseal
        )
    saved = " (damaged files are captured first)" if remaining.illegible else ""
    return Hint(
        f"continue with {survivor.name}{saved}, which gives up what only the lost members had: ",
        Suggestion("repair", cluster.flags, instance=survivor.ordinal, force=True),
    )


def _about_dead_peers(cluster: ClusterRef, evidence: Evidence, analysis: Analysis) -> list[Diagnosis]:
    """Warn about each peer that is still in the Raft configuration although its pod is gone."""
    return [
        Diagnosis(
            "vault-dead-peer",
            Severity.WARNING,
            f"{'voter' if match.peer.voter else 'peer'} {match.peer.id} is in the Raft configuration, but"
            " has no pod",
            (f"the Raft configuration names {match.peer.id} at {match.peer.address}",),
            plain_repair(cluster, evidence, analysis),
        )
        for match in analysis.dead
    ]


def _about_versions(cluster: ClusterRef, evidence: Evidence) -> list[Diagnosis]:
    """Warn if the members run different server versions."""
    members_by_version: dict[str, list[str]] = {}
    for member in evidence.members:
        status = status_of(member)
        if status is not None:
            members_by_version.setdefault(status.version, []).append(member.name)
    if len(members_by_version) < _LEAST_VERSIONS:
        return []
    lines = tuple(f"{', '.join(names)}: {version}" for version, names in sorted(members_by_version.items()))
    remedy = kubectl(f"get pods -n {cluster.namespace} -o wide")
    summary = "the members run different versions"
    return [Diagnosis("vault-version-skew", Severity.WARNING, summary, lines, remedy)]


def _about_member(
    cluster: ClusterRef, evidence: Evidence, member: MemberEvidence, analysis: Analysis
) -> list[Diagnosis]:
    """Diagnose one member: its files, its server, its free disk space, and the data that restores kept."""
    assessment = analysis.assessment(member.name)
    if assessment is not None and is_joining(member, evidence.member(analysis.leader)):
        summary = f"{member.name} has joined, and is copying the data from {analysis.leader}"
        # The member's own log does not say why no data arrives.
        logs = logs_command(cluster, evidence, analysis.leader)
        hint = Hint(
            "it unseals itself afterwards, so do not restart it; if this lasts, see the leader's log: ", logs
        )
        joining = Diagnosis(
            "vault-member-joining", Severity.WARNING, summary, assessment.evidence, hint, member.name
        )
        return [joining, *about_disk_space(cluster, evidence, member)]
    diagnoses = about_files(cluster, evidence, member, analysis)
    finding = _seal_finding(cluster, evidence, member, analysis)
    if finding is None and assessment is not None:
        finding = _health_finding(cluster, evidence, member, analysis, assessment)
    if finding is not None:
        name, severity, summary, remedy = finding
        if member.deleted or isinstance(member.log, Illegible):
            remedy = ""  # Unsealing or restarting would do harm; the finding about its files has the remedy.
        known = assessment.evidence if assessment is not None else ()
        missing = assessment.missing if assessment is not None else ()
        unknown = tuple(f"unknown: {what}" for what in missing)
        diagnoses.append(Diagnosis(name, severity, summary, known + unknown, remedy, member.name))
    return diagnoses + about_disk_space(cluster, evidence, member) + _about_kept_data(cluster, member)


def _seal_finding(
    cluster: ClusterRef, evidence: Evidence, member: MemberEvidence, analysis: Analysis
) -> _Finding | None:
    """Return a finding if the member's server is not initialized or is sealed, otherwise None."""
    status = status_of(member)
    if status is None or (status.initialized and not status.sealed):
        return None
    if status.removed:
        summary = f"{member.name} was removed from the cluster, and cannot be unsealed"
        remedy = removed_remedy(cluster, evidence, member, analysis)
        return _Finding("vault-member-removed", Severity.CRITICAL, summary, remedy)
    if is_full(member):
        remedy = enlarge(cluster, evidence, member)  # It would stop again at its first write.
    elif not status.initialized:
        remedy = start_remedy(cluster, evidence, analysis, member.name)
        remedy = remedy or logs_command(cluster, evidence, member.name)
    elif isinstance(member.log, Absent) and not analysis.leader:
        remedy = ""  # An empty server is unsealed by joining a leader.
    else:
        remedy = cli_command(cluster, evidence, member.name, "operator unseal")
    if status.initialized:
        return _Finding("vault-sealed", Severity.CRITICAL, f"{member.name} is sealed", remedy)
    state = "is not initialized" if isinstance(member.log, Illegible) else "is empty"
    summary = f"{member.name} {state} and has joined no cluster"
    return _Finding("vault-not-joined", Severity.WARNING, summary, remedy)


def _health_finding(
    cluster: ClusterRef,
    evidence: Evidence,
    member: MemberEvidence,
    analysis: Analysis,
    assessment: Assessment,
) -> _Finding | None:
    """Return the finding for a member's assessed health.

    There is none for a healthy member, nor for a member whose health is unknown only because nobody leads.
    """
    logs = logs_command(cluster, evidence, member.name)
    is_repairable = assessment.remediation in {Remediation.RESTART, Remediation.RESEED}
    match assessment.health:
        case Health.DOWN:
            remedy = _down_remedy(cluster, evidence, member, analysis)
            return _Finding("vault-member-down", Severity.CRITICAL, f"{member.name} is down", remedy)
        case Health.LAGGING:
            return _Finding("vault-lagging", Severity.WARNING, f"{member.name} lags behind the leader", logs)
        case Health.NOT_STREAMING if claims_to_lead(member):
            # A server that was frozen during an election may never step down.
            summary = f"{member.name} still claims to lead, but {analysis.leader} leads"
            remedy = Hint("if that persists, restart it: ", restart_command(cluster, evidence, member))
            return _Finding("vault-not-following", Severity.CRITICAL, summary, remedy)
        case Health.NOT_STREAMING:
            summary = f"{member.name} runs, but does not follow the leader"
            remedy = plain_repair(cluster, evidence, analysis) if is_repairable else logs
            if member.not_recreated is not None:
                remedy = f"{member.name} cannot be repaired yet: {member.not_recreated.reason}"
            return _Finding("vault-not-following", Severity.CRITICAL, summary, remedy)
        case Health.UNDETERMINABLE if analysis.leader or status_of(member) is None:
            summary = f"the state of {member.name} is unknown"
            return _Finding("vault-member-unread", Severity.WARNING, summary, logs)
        case Health.UNDETERMINABLE | Health.HEALTHY:
            return None


def _down_remedy(cluster: ClusterRef, evidence: Evidence, member: MemberEvidence, analysis: Analysis) -> str:
    if crash_loops(member):
        return crash_remedy(cluster, evidence, member, analysis)
    if is_held_back(member):
        return missing_pod_remedy(cluster, evidence, analysis, member)
    return describe_command(cluster, evidence, member.name)


def _about_kept_data(cluster: ClusterRef, member: MemberEvidence) -> list[Diagnosis]:
    """Report each file on the member's volume in which a restore has kept the replaced data."""
    return [
        Diagnosis(
            "vault-restore-kept",
            Severity.INFO,
            "a restore kept the replaced data; it takes space until you remove it",
            (kept,),
            Suggestion("discard", cluster.flags, arguments=[f"{member.name}:{kept.split()[0]}"]),
            member.name,
        )
        for kept in member.kept
    ]


def _details(evidence: Evidence, analysis: Analysis) -> dict[str, Any]:
    """Build the JSON object for the triage report's `details`; `report` lists its keys."""
    details: dict[str, Any] = {
        "leader": analysis.leader or None,
        "questions": [
            {"kind": question.kind.value, "member": question.member, "text": question.text}
            for question in analysis.questions
        ],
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
    remaining = analysis.survival
    if remaining is not None:
        details["survivors"] = [
            {"member": survivor.name, "term": survivor.log.term, "index": survivor.log.index}
            for survivor in remaining.survivors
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
