"""What a person can do where no repair is allowed: a member cannot be read, or none has data. Pure."""

from __future__ import annotations

import re

from hasteward import Authority, ClusterRef, Diagnosis, Hint, Known, Severity, Suggestion, kubectl
from hasteward_galera.analyse.analysis import Analysis
from hasteward_galera.analyse.bootstrap import startable_members
from hasteward_galera.analyse.components import server_of
from hasteward_galera.analyse.outage import RecoveryStatus
from hasteward_galera.analyse.questions import Uncertainty
from hasteward_galera.analyse.standing import Standing
from hasteward_galera.diagnose.commands import (
    delete_volumes_command,
    gate_command,
    logs_command,
    suspend_command,
)
from hasteward_galera.evidence import Evidence, MemberEvidence
from hasteward_galera.resources import MOUNT, claim_of

#: The error of a file on the member's volume. The same words can also concern the helper pod's scratch
#: directory, its node or its container runtime.
_VOLUME_FAULT = re.compile(
    rf"[ '\"]{MOUNT}\b[^:]*: (Permission denied|Input/output error|I/O error|Structure needs cleaning)"
)


def about_unreadable(cluster: ClusterRef, evidence: Evidence, analysis: Analysis) -> list[Diagnosis]:
    """Return a finding if a volume that cannot be read keeps every repair from starting."""
    member = _first_unreadable(evidence, analysis)
    if member is None:
        return []
    summary = f"the files of {member.name} cannot be read, so no repair starts, not even with --force"
    remedy = _unreadable_advice(cluster, evidence, analysis, member)
    details = (member.read_error,)
    return [Diagnosis("galera-files-unreadable", Severity.CRITICAL, summary, details, remedy, member.name)]


def hard_stop_advice(cluster: ClusterRef, evidence: Evidence, analysis: Analysis) -> str:
    """Return what a person can do if a member cannot be read, or none has data; otherwise ""."""
    if _nobody_has_data(evidence, analysis):
        return _no_data_advice(cluster, evidence)
    if unreadable := _first_unreadable(evidence, analysis):
        return _unreadable_advice(cluster, evidence, analysis, unreadable)
    if waiting := _first_server_without_position(evidence, analysis):
        why = f"{waiting.name} reports no position, and its files are not read while its server answers"
        return Hint(f"{why}; its log says what it waits for: ", logs_command(cluster, waiting.name))
    return ""


def _nobody_has_data(evidence: Evidence, analysis: Analysis) -> bool:
    """Tell whether all volumes were read, and a cluster can be started on none of them."""
    verdict = analysis.verdict
    if any(question.kind is Uncertainty.NO_DATA for question in verdict.questions):
        return True
    # A member that has lost all but Galera's own files is illegible, because grastate.dat has a position.
    return (
        analysis.outage is not None and bool(verdict.illegible) and not startable_members(evidence, verdict)
    )


def _first_server_without_position(evidence: Evidence, analysis: Analysis) -> MemberEvidence | None:
    """Return the first member whose server answers without a position, in an outage that nobody is ending."""
    outage = analysis.outage
    if outage is None or outage.recovery.course is RecoveryStatus.UNDER_WAY:
        return None
    if analysis.authority is not Authority.UNDETERMINABLE:
        return None
    for member in evidence.members:
        server = server_of(member)
        if server is not None and not server.primary and server.position is None:
            return member
    return None


def _no_data_advice(cluster: ClusterRef, evidence: Evidence) -> str:
    """Return the way to a backup. It can be restored once the operator has started an empty cluster."""
    backups = Suggestion("get backups", cluster.flags)
    # The operator's recovery finds no position on empty volumes, and fails forever, even if it is forced.
    restore = Hint(
        "if the operator's recovery keeps failing, delete the MariaDB and its PVCs, and create it again\n"
        "once the operator has started an empty cluster, restore a backup: ",
        backups,
    )
    if not evidence.cluster.held:
        return restore
    release = Suggestion("undo", cluster.flags, force=True)
    return Hint("resume the operator, which gives up what is left on the volumes: ", release, "\n", restore)


def _unreadable_advice(
    cluster: ClusterRef, evidence: Evidence, analysis: Analysis, member: MemberEvidence
) -> str:
    """Return the choices about an unreadable volume. To delete it is one only if another member has data."""
    name = member.name
    describe = kubectl(f"describe pvc {claim_of(name)} -n {cluster.namespace}")
    fix = f"fix the permissions or the file system of the volume of {name}"
    if not _others_have_data(member, analysis):
        return Hint(f"{fix}: ", describe)
    return Hint(
        f"either {fix}, which gives up nothing: ",
        describe,
        f"\nor delete that volume, which gives up whatever only {name} may have (not captured): ",
        _deletion_command(cluster, evidence, analysis, name),
    )


def _first_unreadable(evidence: Evidence, analysis: Analysis) -> MemberEvidence | None:
    """Return the first member whose data is unknown because its volume has failed a read."""
    if analysis.authority is not Authority.UNDETERMINABLE or analysis.verdict.illegible:
        return None
    for member in evidence.members:
        # A member can be the most advanced (IN) by its grastate.dat alone.
        is_in_doubt = analysis.verdict.standings[member.name] in {Standing.UNKNOWN, Standing.IN}
        if is_in_doubt and _VOLUME_FAULT.search(member.read_error):
            return member
    return None


def _others_have_data(member: MemberEvidence, analysis: Analysis) -> bool:
    return any(
        name != member.name and isinstance(data, Known) and data.value.position is not None
        for name, data in analysis.verdict.holdings.items()
    )


def _deletion_command(cluster: ClusterRef, evidence: Evidence, analysis: Analysis, member: str) -> str:
    """Return the command that deletes the member's volumes.

    In an outage it fences the cluster first: a server on an empty volume sets ``safe_to_bootstrap``, so the
    operator would start the cluster from it.
    """
    commands = []
    if analysis.outage is not None:
        if not evidence.cluster.suspended:
            commands.append(suspend_command(cluster))
        if not evidence.gated:
            commands.append(gate_command(cluster, wanted=True))
    return " && ".join([*commands, delete_volumes_command(cluster, evidence.cluster, member)])
