"""Findings about volumes on which writes fail, or soon will, and the way to more space. Pure."""

from __future__ import annotations

from hasteward import Authority, ClusterRef, Diagnosis, Known, Severity, Unread
from hasteward_galera.analyse import Analysis, Standing, is_almost_full, is_full, server_of, would_fit
from hasteward_galera.analyse.space import is_short
from hasteward_galera.diagnose.commands import overwrite, patch_of, repair_for, repair_of, triage_of
from hasteward_galera.evidence import BY_HELPER, ClaimFacts, Evidence, MemberEvidence
from hasteward_galera.facts.formatting import human, size_of
from hasteward_galera.resources import claim_of, config_claim_of
from hasteward_sql.formatting import doubled


def about_volume(
    cluster: ClusterRef, evidence: Evidence, analysis: Analysis, member: MemberEvidence
) -> list[Diagnosis]:
    """Whether the member's server can write."""
    name = member.name
    volume = member.volume.value if isinstance(member.volume, Known) else None
    if volume is not None and volume.read_only:
        summary, words = f"the volume of {name} cannot be written to", "it is read-only for the server's user"
        remedy = f"kubectl describe pod {name} -n {cluster.namespace}"
        return [Diagnosis("galera-disk-read-only", Severity.CRITICAL, summary, (words,), remedy, name)]
    if not is_short(member):
        return []
    finding, words = "galera-disk-full", "its log ends with the error of a full disk"
    if volume is not None:
        finding, words = "galera-disk", f"{human(volume.free)} of {human(volume.size)} free on its volume"
        words += ", but no inode" if volume.no_inodes else ""
    level, summary = Severity.WARNING, f"the volume of {name} is almost full"
    remedy = more_space(cluster, evidence, analysis, member)
    if is_full(member):
        level, summary = Severity.CRITICAL, f"the volume of {name} is full"
        if member.too_small and volume is not None and not is_almost_full(volume):
            summary = f"the volume of {name} is too small for the data of the others"
        if volume is None:
            summary = f"the server of {name} has run out of space"
        if _is_unmeasured(evidence, member):
            remedy = f"measure its volume and the data first: {triage_of(cluster)}"
        remedy = _emptied(cluster, evidence, analysis, member) or remedy
    return [Diagnosis(finding, level, summary, (words,), remedy, name)]


def _is_unmeasured(evidence: Evidence, member: MemberEvidence) -> bool:
    """Whether --deep could show that its volume is large enough. A claim can never be made smaller again."""
    if not isinstance(member.files, Unread) or BY_HELPER not in member.files.reason:
        return False
    volumes = (one.volume for one in (member, *_serving(evidence, member)))
    return any(not isinstance(one, Known) or one.value.data is None for one in volumes)


def _emptied(cluster: ClusterRef, evidence: Evidence, analysis: Analysis, member: MemberEvidence) -> str:
    """The repair, if the member is down and a volume of this size would do; else ""."""
    if server_of(member) is not None or not analysis.verdict.components:
        return ""
    unread = isinstance(member.files, Unread) and BY_HELPER in member.files.reason
    if unread and any(would_fit(member, one) for one in _serving(evidence, member)):
        return repair_of(cluster)
    return repair_for(cluster, analysis, member.name)


def _serving(evidence: Evidence, member: MemberEvidence) -> list[MemberEvidence]:
    others = (one for one in evidence.members if one is not member)
    return [one for one in others if (server := server_of(one)) is not None and server.serves]


def more_space(cluster: ClusterRef, evidence: Evidence, analysis: Analysis, member: MemberEvidence) -> str:
    """How the member gets a larger volume."""
    describe = f"kubectl describe pvc {claim_of(member.name)} -n {cluster.namespace}"
    if not isinstance(member.claim, Known) or not _larger(evidence):
        return describe
    claim = member.claim.value
    if isinstance(member.volume, Known) and 0 < 2 * size_of(claim.capacity) < member.volume.value.size:
        return f"it shares its file system with others, so free some space there: {describe}"
    if claim.resizing:
        return f"the claim is being enlarged to {claim.requested}: {describe}"
    enlarge, replace = (
        _enlarge(cluster, evidence, member.name, claim),
        _replace(cluster, evidence, analysis, member),
    )
    # some classes accept a larger request, and nothing ever carries it out
    if claim.grows is False or 0 < size_of(claim.capacity) < size_of(claim.requested):
        return f"its claim cannot grow, so {replace}"
    if claim.grows:
        return enlarge
    return f"either enlarge its claim: {enlarge}\nor, if its storage class does not allow that, {replace}"


def _enlarge(cluster: ClusterRef, evidence: Evidence, member: str, claim: ClaimFacts) -> str:
    """A size in the MariaDB cannot be taken back, and where a claim cannot grow, every reconciliation then
    fails. So unless the class is known to allow it, only the claim is changed, which Kubernetes may refuse.
    """
    facts = evidence.cluster
    if claim.grows and facts.would_switch:  # the operator resizes only when it is otherwise idle
        return patch_of(cluster, f'{{"spec":{{"storage":{{"size":"{_larger(evidence)}"}}}}}}')
    size = doubled(max(claim.requested, claim.capacity, facts.storage, key=size_of)) or _larger(evidence)
    change = f'{{"spec":{{"resources":{{"requests":{{"storage":"{size}"}}}}}}}}'
    return f"kubectl patch pvc {claim_of(member)} -n {cluster.namespace} --type merge -p '{change}'"


def _larger(evidence: Evidence) -> str:
    """Twice the largest size that is declared anywhere; "" if there is none."""
    claims = [one.claim.value for one in evidence.members if isinstance(one.claim, Known)]
    sizes = [evidence.cluster.storage, *(size for one in claims for size in (one.requested, one.capacity))]
    return doubled(max(sizes, key=size_of))


def _replace(cluster: ClusterRef, evidence: Evidence, analysis: Analysis, member: MemberEvidence) -> str:
    """The next step towards a new, larger claim, which another member fills."""
    name, facts, serving = member.name, evidence.cluster, _serving(evidence, member)
    if not serving or facts.latched or facts.suspended:
        where = f"kubectl describe pvc {claim_of(name)} -n {cluster.namespace}"
        return f"delete what lies beside the data, such as core dumps and old binary logs: {where}"
    new = evidence.stateful_set.value.storage if isinstance(evidence.stateful_set, Known) else ""
    if not isinstance(member.claim, Known) or size_of(new) <= size_of(member.claim.value.capacity):
        change = f'{{"spec":{{"storage":{{"size":"{_larger(evidence)}","resizeInUseVolumes":false}}}}}}'
        return f"let new claims be larger, and triage again: {patch_of(cluster, change)}"
    first = next(one for one in _by_need(evidence) if one is member or is_short(one))
    needed = server_of(member) is not None and len(serving) < len(evidence.members) - 1
    if first is not member or needed:
        return f"replace it once the others are Synced on larger ones: {triage_of(cluster)}"
    standing, assessment = analysis.verdict.standings[name], analysis.assessment(name)
    dispensable = standing.holds_nothing_else or standing is Standing.UNFINISHED
    if analysis.authority is Authority.PROVABLE and dispensable:
        # the claim of its configuration too: a leftover 1-bootstrap.cnf would start a second cluster
        claims = " ".join(dict.fromkeys((claim_of(name), config_claim_of(name, shared=facts.shared_volume))))
        where = f"-n {cluster.namespace}"
        command = f"kubectl delete pvc {claims} {where} --wait=false && kubectl delete pod {name} {where}"
        return f"replace it by one of {new}, for the others have all its data: {command}"
    if assessment is None or not isinstance(member.files, Known):
        return f"find out whether it has data of its own: {triage_of(cluster)}"
    return f"first {overwrite(cluster, assessment)}"


def _by_need(evidence: Evidence) -> list[MemberEvidence]:
    """Claims are replaced one at a time: members that are down first, the primary last."""
    primary = evidence.cluster.primary
    return sorted(evidence.members, key=lambda one: (server_of(one) is not None, one.name == primary))
