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
from hasteward.kit.streaming import Captured, Question, capture_each
from hasteward.ports.context import EngineContext
from hasteward.ports.kubernetes import CONFIG_MAPS, PODS, Json, PodRef

#: the ConfigMap whose ``names`` are the fenced members
FENCES = "fences"
#: the first line of files that cannot be compared with any others
GARBLED = b"\x00?"


@dataclass(frozen=True, slots=True)
class Member:
    """A member, and what was read of it: whether its server runs, and its lines."""

    name: str
    read: Reading[tuple[bool, tuple[bytes, ...]]]


def pod(cluster: ClusterRef, member: str) -> PodRef:
    """The pod of a member."""
    return PodRef(cluster.namespace, member, "main")


def fences(context: EngineContext, cluster: ClusterRef) -> tuple[Json, set[str]]:
    """The ConfigMap, and the names in it."""
    body = context.kubernetes.get(CONFIG_MAPS, cluster.namespace, FENCES)
    return body, set(filter(None, body["data"]["names"].split(",")))


def collect(context: EngineContext, cluster: ClusterRef) -> list[Member]:
    """Read all members at the same time."""
    found = context.kubernetes.list(PODS, cluster.namespace, labels=f"toy={cluster.name}")
    if not found:
        raise InvalidInput(f"no pod in namespace {cluster.namespace} has the label toy={cluster.name}")
    names = [str(body["metadata"]["name"]) for body in found]
    answers = capture_each(context, [Question(pod(cluster, name), ["toylook"]) for name in names])
    return [Member(name, _understood(answer)) for name, answer in zip(names, answers, strict=True)]


def _understood(answer: Captured | HastewardError) -> Reading[tuple[bool, tuple[bytes, ...]]]:
    if isinstance(answer, HastewardError):
        return Unread(answer.message)
    if answer.exit_status:
        return Unread(answer.stderr)
    state, *lines = answer.stdout.splitlines()
    return Known((state == b"up", tuple(lines)), "toylook")


def judge(cluster: ClusterRef, members: Sequence[Member], fenced: Collection[str]) -> TriageReport:
    """The report. The first member is the primary, and the others are compared with it."""
    primary = members[0]
    assessments = tuple(_assess(one, primary, fenced) for one in members)
    unread = [one for one in assessments if one.missing]
    branches = [one for one in assessments if one.branch is not None and not one.branch.empty]
    ahead = [one.member for one in branches if one.details["lacks"] == 0]
    same = tuple(one.member for one in assessments if one.branch is None and one.details.get("lacks") == 0)
    if unread:
        authority = Authority.UNDETERMINABLE
        reason = "; ".join(f"{one.member}: {one.missing[0]}" for one in unread)
    elif branches:
        authority = Authority.LEADER_NOT_PRIMARY if ahead else Authority.DIVERGED
        reason = f"{branches[0].member} holds what {primary.name} lacks"
    else:
        authority, reason = Authority.PROVABLE, f"{primary.name} holds all there is"
    return TriageReport(
        cluster,
        authority,
        reason,
        assessments,
        tuple(_diagnose(one) for one in assessments if one.health is Health.DOWN),
        newest=tuple(ahead) or same,
        primaries=(primary.name,),
        donors=tuple(one.member for one in assessments if one.health is Health.HEALTHY),
        illegible=tuple(one.member for one in unread) if all(one.details for one in unread) else (),
    )


def _diagnose(one: Assessment) -> Diagnosis:
    evidence = (*one.evidence, f"it lacks {one.details['lacks']} lines")
    return Diagnosis("toy.down", Severity.CRITICAL, one.reason, evidence, "repair it", one.member)


def _assess(one: Member, primary: Member, fenced: Collection[str]) -> Assessment:
    role, ordinal = "primary" if one is primary else "replica", int(one.name.rpartition("-")[2])
    if not isinstance(one.read, Known) or not isinstance(primary.read, Known):
        # without the data of the primary, nothing can be compared
        why = next(each.read.reason for each in (one, primary) if isinstance(each.read, Unread))
        return Assessment(one.name, role, Health.UNDETERMINABLE, (), (why,), ordinal=ordinal)
    (runs, lines), (_, wanted) = one.read.value, primary.read.value
    if lines[:1] == (GARBLED,):
        why, details = "its files give no position", {"lacks": len(wanted)}
        return Assessment(one.name, role, Health.DOWN, (), (why,), details, ordinal, Remediation.RESEED, why)
    own, lacks = Counter(lines) - Counter(wanted), (Counter(wanted) - Counter(lines)).total()
    commits = sum(count for line, count in own.items() if not line.startswith(b"--"))
    remediation, reason = _remedy(runs=runs, same=not own and not lacks, fenced=one.name in fenced)
    return Assessment(
        one.name,
        role,
        Health.DOWN if reason else Health.HEALTHY,
        (f"it holds {len(lines)} lines",),
        details={"lacks": lacks},
        ordinal=ordinal,
        remediation=remediation,
        reason=reason,
        branch=Branch(f"rows of its own: {commits}", commits) if own else None,
    )


def _remedy(*, runs: bool, same: bool, fenced: bool) -> tuple[Remediation, str]:
    """The least that helps, and the reason; "" if nothing is wrong."""
    if not same:
        return Remediation.RESEED, "it does not hold what the primary holds"
    if not runs:
        return Remediation.RESTART, "its server is stopped"
    return Remediation.NONE, "it is fenced" if fenced else ""
