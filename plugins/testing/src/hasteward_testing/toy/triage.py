"""Triage of the toy database: `collect` reads, `judge` decides and is pure."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Sequence
from dataclasses import dataclass

from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import HastewardError, InvalidInput
from hasteward.domain.reading import Known, Reading, Unread
from hasteward.domain.report import (
    Assessment,
    Authority,
    Branch,
    Diagnosis,
    Health,
    Remediation,
    Severity,
    TriageReport,
)
from hasteward.ports.context import EngineContext
from hasteward.ports.kubernetes import CONFIG_MAPS, PODS, Json, PodRef
from hasteward_kit.processes.questions import Captured, Question, capture_each

#: the ConfigMap whose ``names`` are the fenced members
FENCES = "fences"
#: the first line of files that cannot be compared with any others
GARBLED = b"\x00?"
GARBLED_REASON = "its files give no position"


@dataclass(frozen=True, slots=True)
class Member:
    """A member, and what was read of it: whether its server runs, and its lines."""

    name: str
    read: Reading[tuple[bool, tuple[bytes, ...]]]


def pod(cluster: ClusterRef, member: str) -> PodRef:
    """Return a reference to the container of a member's server."""
    return PodRef(cluster.namespace, member, "main")


def fences(context: EngineContext, cluster: ClusterRef) -> tuple[Json, set[str]]:
    """Read the ConfigMap of fences, and return it with the names of the fenced members."""
    body = context.kubernetes.get(CONFIG_MAPS, cluster.namespace, FENCES)
    return body, {name for name in body["data"]["names"].split(",") if name}


def collect(context: EngineContext, cluster: ClusterRef) -> list[Member]:
    """Read all members at the same time."""
    pods = context.kubernetes.list(PODS, cluster.namespace, labels=f"toy={cluster.name}")
    if not pods:
        raise InvalidInput(f"no pod in namespace {cluster.namespace} has the label toy={cluster.name}")
    names = [str(body["metadata"]["name"]) for body in pods]
    answers = capture_each(context, [Question(pod(cluster, name), ["toylook"]) for name in names])
    return [Member(name, _parse_toylook(answer)) for name, answer in zip(names, answers, strict=True)]


def _parse_toylook(answer: Captured | HastewardError) -> Reading[tuple[bool, tuple[bytes, ...]]]:
    """Parse the output of ``toylook``, a line ``up`` or ``down`` and then the data, into (is up, lines)."""
    if isinstance(answer, HastewardError):
        return Unread(answer.message)
    if answer.exit_status:
        return Unread(answer.stderr)
    state, *lines = answer.stdout.splitlines()
    return Known((state == b"up", tuple(lines)), "toylook")


def judge(cluster: ClusterRef, members: Sequence[Member], fenced: Collection[str]) -> TriageReport:
    """Build the triage report. The first member is the primary, and the others are compared with it."""
    primary = members[0]
    assessments = tuple(_assess(member, primary, fenced) for member in members)
    unread = [assessment for assessment in assessments if assessment.missing]
    with_own_rows = [
        assessment
        for assessment in assessments
        if assessment.branch is not None and not assessment.branch.empty
    ]
    ahead = [assessment.member for assessment in with_own_rows if assessment.details["lacks"] == 0]
    in_sync = tuple(
        assessment.member
        for assessment in assessments
        if assessment.branch is None and assessment.details.get("lacks") == 0
    )
    if unread:
        authority = Authority.UNDETERMINABLE
        reason = "; ".join(f"{assessment.member}: {assessment.missing[0]}" for assessment in unread)
    elif with_own_rows:
        authority = Authority.LEADER_NOT_PRIMARY if ahead else Authority.DIVERGED
        reason = f"{with_own_rows[0].member} holds what {primary.name} lacks"
    else:
        authority = Authority.PROVABLE
        reason = f"{primary.name} holds all there is"
    # An assessment has details only if the member's files were read, even if they were not understood.
    were_all_files_read = all(assessment.details for assessment in unread)
    return TriageReport(
        cluster,
        authority,
        reason,
        assessments,
        tuple(_diagnose(assessment) for assessment in assessments if assessment.health is Health.DOWN),
        newest=tuple(ahead) or in_sync,
        primaries=(primary.name,),
        donors=tuple(assessment.member for assessment in assessments if assessment.health is Health.HEALTHY),
        illegible=tuple(assessment.member for assessment in unread) if were_all_files_read else (),
    )


def _diagnose(assessment: Assessment) -> Diagnosis:
    """Build the diagnosis of a member that is down."""
    evidence = (*assessment.evidence, f"it lacks {assessment.details['lacks']} lines")
    return Diagnosis(
        "toy.down", Severity.CRITICAL, assessment.reason, evidence, "repair it", assessment.member
    )


def _assess(member: Member, primary: Member, fenced: Collection[str]) -> Assessment:
    """Assess a member by comparing its lines with the primary's: what it lacks, and what only it has."""
    role = "primary" if member is primary else "replica"
    ordinal = int(member.name.rpartition("-")[2])
    if not isinstance(member.read, Known) or not isinstance(primary.read, Known):
        # without the data of the primary, nothing can be compared
        why = next(server.read.reason for server in (member, primary) if isinstance(server.read, Unread))
        return Assessment(member.name, role, Health.UNDETERMINABLE, (), (why,), ordinal=ordinal)
    is_running, lines = member.read.value
    _, primary_lines = primary.read.value
    if lines[:1] == (GARBLED,):
        why = GARBLED_REASON
        details = {"lacks": len(primary_lines)}
        return Assessment(
            member.name, role, Health.DOWN, (), (why,), details, ordinal, Remediation.RESEED, why
        )
    own_lines = Counter(lines) - Counter(primary_lines)
    missing_count = (Counter(primary_lines) - Counter(lines)).total()
    commits = sum(count for line, count in own_lines.items() if not line.startswith(b"--"))
    remediation, reason = _remedy(
        is_running=is_running, is_in_sync=not own_lines and not missing_count, is_fenced=member.name in fenced
    )
    return Assessment(
        member.name,
        role,
        Health.DOWN if reason else Health.HEALTHY,
        (f"it holds {len(lines)} lines",),
        details={"lacks": missing_count},
        ordinal=ordinal,
        remediation=remediation,
        reason=reason,
        branch=Branch(f"rows of its own: {commits}", commits) if own_lines else None,
    )


def _remedy(*, is_running: bool, is_in_sync: bool, is_fenced: bool) -> tuple[Remediation, str]:
    """Return the least invasive remedy for a member with its reason, which is "" if nothing is wrong."""
    if not is_in_sync:
        return Remediation.RESEED, "it does not hold what the primary holds"
    if not is_running:
        return Remediation.RESTART, "its server is stopped"
    return Remediation.NONE, "it is fenced" if is_fenced else ""
