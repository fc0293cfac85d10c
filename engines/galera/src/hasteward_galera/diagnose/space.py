"""Findings about volumes on which writes fail or soon will, with advice on getting more space. Pure."""

from __future__ import annotations

from hasteward import (
    Authority,
    ClusterRef,
    Diagnosis,
    Hint,
    Known,
    Severity,
    kubectl,
    rounded_size,
    with_flags,
)
from hasteward_galera.analyse.analysis import Analysis
from hasteward_galera.analyse.components import is_serving, server_of
from hasteward_galera.analyse.space import is_almost_full, is_full, is_low_on_space, would_fit
from hasteward_galera.analyse.standing import Standing
from hasteward_galera.diagnose.commands import (
    deep_triage_command,
    delete_volumes_command,
    overwrite_advice,
    patch_command,
    repair_command,
    repair_command_for,
)
from hasteward_galera.evidence import ClaimFacts, Evidence, MemberEvidence, NeedsHelperPod
from hasteward_galera.facts.formatting import size_of
from hasteward_galera.resources import claim_of
from hasteward_sql import doubled


def about_volume(
    cluster: ClusterRef, evidence: Evidence, analysis: Analysis, member: MemberEvidence
) -> list[Diagnosis]:
    """Return a finding if the member's volume is emptied, read-only, full or almost full."""
    name = member.name
    volume = member.volume.value if isinstance(member.volume, Known) else None
    if _runs_on_deleted_files(member):
        return [_about_deleted_files(cluster, evidence, member)]
    if volume is not None and volume.read_only:
        summary = f"the volume of {name} cannot be written to"
        detail = "it is read-only for the server's user"
        remedy: str = kubectl(f"describe pod {name} -n {cluster.namespace}")
        return [Diagnosis("galera-disk-read-only", Severity.CRITICAL, summary, (detail,), remedy, name)]
    if not is_low_on_space(member):
        return []
    finding_id = "galera-disk-full"
    detail = "its log ends with the error of a full disk"
    if volume is not None:
        finding_id = "galera-disk"
        detail = f"{rounded_size(volume.free)} of {rounded_size(volume.size)} free on its volume"
        detail += ", but no inode" if volume.no_inodes else ""
    severity = Severity.WARNING
    summary = f"the volume of {name} is almost full"
    remedy = space_advice(cluster, evidence, analysis, member)
    if is_full(member):
        severity = Severity.CRITICAL
        summary = f"the volume of {name} is full"
        if member.too_small and volume is not None and not is_almost_full(volume):
            summary = f"the volume of {name} is too small for the data of the others"
        if volume is None:
            summary = f"the server of {name} has run out of space"
        if _is_unmeasured(evidence, member):
            remedy = Hint("measure its volume and the data first: ", deep_triage_command(cluster))
        remedy = _reseed_command(cluster, evidence, analysis, member) or remedy
    return [Diagnosis(finding_id, severity, summary, (detail,), remedy, name)]


def _runs_on_deleted_files(member: MemberEvidence) -> bool:
    """Tell whether a Synced server has lost its files. It passes all probes with those that it has open."""
    server = server_of(member)
    return (
        server is not None
        and server.synced
        and isinstance(member.volume, Known)
        and member.volume.value.emptied
    )


def _about_deleted_files(cluster: ClusterRef, evidence: Evidence, member: MemberEvidence) -> Diagnosis:
    """Return the finding about deleted files. It advises a rebuild only if every possible donor has files."""
    name = member.name
    donors = _serving_peers(evidence, member)
    remedy = "restart no member: copy the tables that the servers still have open, or restore a backup"
    if donors and not any(map(_runs_on_deleted_files, donors)):
        remedy = Hint(
            f"rebuild {name} from the others: ",
            with_flags(repair_command(cluster), instance=member.ordinal, force=True),
        )
    summary = f"the files of {name} were deleted under its running server"
    detail = "its data directory lacks the schema mysql"
    return Diagnosis("galera-files-deleted", Severity.CRITICAL, summary, (detail,), remedy, name)


def _is_unmeasured(evidence: Evidence, member: MemberEvidence) -> bool:
    """Tell whether --deep could still show that the member's volume is large enough for the data.

    That is worth knowing before the PVC is enlarged, because it can never be made smaller again.
    """
    if not isinstance(member.files, NeedsHelperPod):
        return False
    volumes = [member.volume] + [peer.volume for peer in _serving_peers(evidence, member)]
    return any(not isinstance(volume, Known) or volume.value.data is None for volume in volumes)


def _reseed_command(
    cluster: ClusterRef, evidence: Evidence, analysis: Analysis, member: MemberEvidence
) -> str:
    """Return the next command if the member is down and emptying its volume may do, otherwise ""."""
    if server_of(member) is not None or not analysis.verdict.components:
        return ""
    # Only its files show whether a repair may overwrite it.
    unread = isinstance(member.files, NeedsHelperPod)
    if unread and any(would_fit(member, donor) for donor in _serving_peers(evidence, member)):
        return deep_triage_command(cluster)
    return repair_command_for(cluster, analysis, member.name)


def _serving_peers(evidence: Evidence, member: MemberEvidence) -> list[MemberEvidence]:
    return [peer for peer in evidence.members if peer is not member and is_serving(peer)]


def space_advice(cluster: ClusterRef, evidence: Evidence, analysis: Analysis, member: MemberEvidence) -> str:
    """Return advice on giving the member more space: expand its PVC, or replace it if it cannot grow."""
    describe = kubectl(f"describe pvc {claim_of(member.name)} -n {cluster.namespace}")
    if not isinstance(member.claim, Known) or not _larger_size(evidence):
        return describe
    claim = member.claim.value
    # A file system of more than twice the PVC's capacity cannot belong to this PVC alone.
    if isinstance(member.volume, Known) and 0 < 2 * size_of(claim.capacity) < member.volume.value.size:
        return Hint("it shares its file system with others, so free some space there: ", describe)
    if claim.resizing:
        return Hint(f"the PVC is being enlarged to {claim.requested}: ", describe)
    enlarge = _enlarge_command(cluster, evidence, member.name, claim)
    replace = _replacement_advice(cluster, evidence, analysis, member)
    # some classes accept a larger request, and nothing ever carries it out
    if claim.grows is False or 0 < size_of(claim.capacity) < size_of(claim.requested):
        return Hint("its PVC cannot grow, so ", replace)
    if claim.grows:
        return enlarge
    return Hint(
        "either enlarge its PVC: ", enlarge, "\nor, if its storage class does not allow that, ", replace
    )


def _enlarge_command(cluster: ClusterRef, evidence: Evidence, member: str, claim: ClaimFacts) -> str:
    """Return the command that doubles the size of the member's PVC.

    A size in the MariaDB object cannot be reduced again, and if a PVC cannot grow, every reconciliation then
    fails. So unless the storage class is known to allow expansion, only the PVC is patched, which Kubernetes
    can simply refuse.
    """
    facts = evidence.cluster
    if claim.grows and facts.would_switch:  # the operator resizes only when it is otherwise idle
        return patch_command(cluster, f'{{"spec":{{"storage":{{"size":"{_larger_size(evidence)}"}}}}}}')
    size = doubled(max(claim.requested, claim.capacity, facts.storage, key=size_of)) or _larger_size(evidence)
    change = f'{{"spec":{{"resources":{{"requests":{{"storage":"{size}"}}}}}}}}'
    return kubectl(f"patch pvc {claim_of(member)} -n {cluster.namespace} --type merge -p '{change}'")


def _larger_size(evidence: Evidence) -> str:
    """Return twice the largest storage size in the MariaDB object or on any PVC; "" if there is none."""
    sizes = [evidence.cluster.storage]
    for member in evidence.members:
        if isinstance(member.claim, Known):
            sizes += [member.claim.value.requested, member.claim.value.capacity]
    return doubled(max(sizes, key=size_of))


def _replacement_advice(
    cluster: ClusterRef, evidence: Evidence, analysis: Analysis, member: MemberEvidence
) -> str:
    """Return the next step towards replacing the member's PVC with a larger one, which a donor then fills.

    That needs a donor, an active operator and a larger size for new PVCs. Members take turns.
    """
    name = member.name
    facts = evidence.cluster
    serving = _serving_peers(evidence, member)
    if not serving or facts.latched or facts.suspended:
        describe = kubectl(f"describe pvc {claim_of(name)} -n {cluster.namespace}")
        return Hint("delete other files on the volume, such as core dumps and old binary logs: ", describe)
    new_size = evidence.stateful_set.value.storage if isinstance(evidence.stateful_set, Known) else ""
    if not isinstance(member.claim, Known) or size_of(new_size) <= size_of(member.claim.value.capacity):
        change = f'{{"spec":{{"storage":{{"size":"{_larger_size(evidence)}","resizeInUseVolumes":false}}}}}}'
        return Hint("raise the size of new PVCs, and triage again: ", patch_command(cluster, change))
    next_in_turn = next(
        other for other in _replacement_order(evidence) if other is member or is_low_on_space(other)
    )
    is_still_needed = server_of(member) is not None and len(serving) < len(evidence.members) - 1
    if next_in_turn is not member or is_still_needed:
        return Hint("replace it once the others are Synced on larger ones: ", deep_triage_command(cluster))
    return _pvc_deletion_advice(cluster, evidence, analysis, member, new_size)


def _pvc_deletion_advice(
    cluster: ClusterRef, evidence: Evidence, analysis: Analysis, member: MemberEvidence, new_size: str
) -> str:
    """Return the command that deletes the member's PVCs, but only if the others provably have its data.

    Otherwise return the step that examines or captures its data first.
    """
    name = member.name
    standing = analysis.verdict.standings[name]
    assessment = analysis.assessment(name)
    dispensable = standing.holds_nothing_else or standing is Standing.UNFINISHED
    if analysis.authority is Authority.PROVABLE and dispensable:
        command = delete_volumes_command(cluster, evidence.cluster, name)
        return Hint(
            f"replace it by one of {new_size}, because the other members have all its data: ", command
        )
    if assessment is None or not isinstance(member.files, Known):
        return Hint("find out whether it has data of its own: ", deep_triage_command(cluster))
    return Hint("first ", overwrite_advice(cluster, assessment))


def _replacement_order(evidence: Evidence) -> list[MemberEvidence]:
    """Return the members in the order in which their PVCs are replaced: down first, the primary last."""
    primary = evidence.cluster.primary
    return sorted(
        evidence.members, key=lambda member: (server_of(member) is not None, member.name == primary)
    )
