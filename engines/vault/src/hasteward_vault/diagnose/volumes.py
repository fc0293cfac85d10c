"""The findings about a member's volume: empty, damaged, deleted, unreadable or full. Pure."""

from __future__ import annotations

import re

from hasteward import (
    Absent,
    ClusterRef,
    Diagnosis,
    Health,
    Hint,
    Known,
    Remediation,
    Severity,
    Suggestion,
    Unread,
    size,
    with_flags,
)
from hasteward_vault.analyse.analysis import Analysis
from hasteward_vault.analyse.leadership import Question, crash_loops, is_held_back, status_of
from hasteward_vault.analyse.survival import total_loss
from hasteward_vault.diagnose.advice import (
    START_ANEW,
    cli_command,
    describe_command,
    enlarge,
    is_almost_full,
    is_full,
    logs_command,
    plain_repair,
    rebuild,
    restart_command,
)
from hasteward_vault.diagnose.starts import missing_pod_remedy
from hasteward_vault.evidence import Evidence, Illegible, MemberEvidence, NeedsHelper

#: No repair gives up data that may be the latest without a capture, so these say how a person can.
_COPY_BACK = (
    "copy its files from /proc/*/fd in its container back to its volume; a restart without that gives up"
    " whatever only it has"
)
_FIX = "fix what keeps it from starting or from being read"
_FIX_OR_GIVE_UP = (
    f"{_FIX}, such as the owner or mode of its files; if that is impossible, copy its volume and delete its"
    " PVC and pod, which gives up whatever only it has"
)
#: an error of the programs that read the member's files
_FILE_ERROR = re.compile(r"\b(ls|dd): .*(Permission denied|Input/output error|I/O error|needs cleaning)")


def is_stuck(member: MemberEvidence) -> bool:
    """Whether the member may have data, but a person has to bring that data or its server back."""
    return bool(member.deleted) or (crash_loops(member) and not isinstance(member.log, Absent | Illegible))


def about_files(
    cluster: ClusterRef, evidence: Evidence, member: MemberEvidence, analysis: Analysis
) -> list[Diagnosis]:
    """Diagnose Raft files that were deleted under their server, give no position, or hold no data."""
    name = member.name
    if member.deleted:
        summary = f"the Raft files of {name} were deleted; it loses its data when its server stops"
        facts = (f"its server has deleted files open: {', '.join(member.deleted)}",)
        remedy = _deleted_remedy(cluster, evidence, member, analysis)
        return [Diagnosis("vault-files-deleted", Severity.CRITICAL, summary, facts, remedy, name)]
    if isinstance(member.log, Illegible):
        facts = (f"its files give no position ({member.log.reason})",)
        remedy = (
            rebuild(cluster, evidence, analysis, member)
            if analysis.leader
            else _if_hanging(cluster, evidence, member)
        )
        summary = f"the Raft files of {name} are damaged"
        return [Diagnosis("vault-files-damaged", Severity.CRITICAL, summary, facts, remedy, name)]
    status = status_of(member)
    is_peer = any(match.member == name for match in analysis.peers)
    if isinstance(member.log, Absent) and status is not None and (status.initialized or is_peer):
        summary = f"{name} has lost its data: its volume is empty" if is_peer else f"{name} is empty"
        remedy = ""
        if analysis.leader and status.initialized:
            unseal = cli_command(cluster, evidence, name, "operator unseal")
            remedy = Hint(f"it copies the data from {analysis.leader} once it is unsealed: ", unseal)
        return [
            Diagnosis("vault-member-empty", Severity.CRITICAL, summary, (member.log.proof,), remedy, name)
        ]
    return []


def _if_hanging(cluster: ClusterRef, evidence: Evidence, member: MemberEvidence) -> str:
    """Advise to restart a server that hangs on damaged or empty files; "" for any other."""
    is_running = isinstance(member.pod, Known) and member.pod.value.alive
    if not is_running or status_of(member) is not None or not isinstance(member.log, Illegible | Absent):
        return ""
    restart = restart_command(cluster, evidence, member)
    return Hint("its server does not answer, so restart it and leave it sealed: ", restart)


def _deleted_remedy(
    cluster: ClusterRef, evidence: Evidence, member: MemberEvidence, analysis: Analysis
) -> str:
    """Advise how to get the data onto the volume again, without stopping a server that is still needed."""
    if not analysis.leader:
        return _COPY_BACK
    if member.name != analysis.leader:
        return rebuild(cluster, evidence, analysis, member)
    others = [row for row in analysis.assessments if row.member != member.name]
    if any(row.health is not Health.HEALTHY for row in others) or any(
        other.deleted for other in evidence.members if other is not member
    ):
        return f"do not restart {member.name}; repair the other members first"
    if not analysis.reached_without(member.name):
        return Hint(
            "no other voter has the data, so back it up now: ",
            Suggestion("backup", cluster.flags),
            f"\nthen restart {member.name}, which gives up all later writes; ",
            START_ANEW,
        )
    step_down = cli_command(cluster, evidence, member.name, "operator step-down")
    return Hint("let another member lead, so that this one can be rebuilt (log in first): ", step_down)


def removed_remedy(
    cluster: ClusterRef, evidence: Evidence, member: MemberEvidence, analysis: Analysis
) -> str:
    """Advise what to do about a server that was removed from the cluster, and refuses to be unsealed."""
    assessment = analysis.assessment(member.name)
    if assessment is not None and assessment.remediation is Remediation.RESEED:
        return plain_repair(cluster, evidence, analysis)
    if analysis.leader:
        return rebuild(cluster, evidence, analysis, member)
    return ""  # It is rebuilt from a leader, so the other members come first.


def crash_remedy(cluster: ClusterRef, evidence: Evidence, member: MemberEvidence, analysis: Analysis) -> str:
    """Advise what to do about a server that keeps crashing, if its files are not known to be damaged."""
    logs = with_flags(logs_command(cluster, evidence, member.name), previous=True)
    if analysis.survival is not None and not analysis.survival.short:
        return logs  # The others can elect a leader, and that comes first.
    if isinstance(member.log, NeedsHelper):
        return Hint(logs, "\nread its files: ", Suggestion("triage", cluster.flags, deep=True))
    if is_full(member):
        return enlarge(cluster, evidence, member)
    if not analysis.leader and isinstance(member.log, Absent):
        return logs
    if not analysis.leader:
        return Hint.of_lines([logs, *_failed_read(member), _way_out(member)])
    if _is_unread_for_outside_cause(member):
        return Hint.of_lines([logs, *_failed_read(member), _FIX])
    if isinstance(member.log, Unread):
        cause = f"{member.log.reason}\nfix that if you can; otherwise"
    else:
        cause = "if that log blames its files,"
    return Hint(logs, f"\n{cause} ", rebuild(cluster, evidence, analysis, member))


def _is_unread_for_outside_cause(member: MemberEvidence) -> bool:
    """Return whether the member's files are unread although nothing shows a fault of its volume.

    The cause may be a full node, a quota or the network. To give up the volume would then be a needless loss.
    """
    log = member.log
    return isinstance(log, Unread) and not isinstance(log, Illegible) and not _FILE_ERROR.search(log.reason)


def _way_out(member: MemberEvidence) -> str:
    return _FIX if _is_unread_for_outside_cause(member) else _FIX_OR_GIVE_UP


def _failed_read(member: MemberEvidence) -> list[str]:
    """Return why the files of a crashed server could not be read, as a line of a remedy, or no line."""
    has_crashed = isinstance(member.pod, Known) and member.pod.value.crashed
    return [member.log.reason] if has_crashed and isinstance(member.log, Unread) else []


def return_remedy(cluster: ClusterRef, evidence: Evidence, analysis: Analysis, question: Question) -> str:
    """Advise what to do about a member or peer that may still have the latest data, while nobody leads."""
    member = evidence.member(question.member)
    if member is None:
        return "start that server again; if it was a pod of this StatefulSet, scale the StatefulSet up again"
    if isinstance(member.log, NeedsHelper):
        return Hint("read its files: ", Suggestion("triage", cluster.flags, deep=True))
    if member.deleted:
        return _COPY_BACK
    if is_full(member):
        return enlarge(cluster, evidence, member)
    if is_held_back(member):
        return missing_pod_remedy(cluster, evidence, analysis, member)
    describe = describe_command(cluster, evidence, member.name)
    return _if_hanging(cluster, evidence, member) or Hint.of_lines(
        [describe, *_failed_read(member), _way_out(member)]
    )


def about_lost_data(evidence: Evidence) -> list[Diagnosis]:
    """Diagnose a cluster that had data, but in which no member is left that a repair could continue with."""
    reasons = total_loss(evidence)
    if not reasons:
        return []
    remedy = Hint(
        "save the members' files with the command capture and delete their PVCs and pods, which"
        " gives up all writes since the last backup; ",
        START_ANEW,
    )
    summary = "no member has usable data; only a backup can bring it back"
    return [Diagnosis("vault-no-data", Severity.CRITICAL, summary, reasons, remedy)]


def about_disk_space(cluster: ClusterRef, evidence: Evidence, member: MemberEvidence) -> list[Diagnosis]:
    """Diagnose a volume that is almost full, and suggest doubling the size of its PVC."""
    if not isinstance(member.volume, Known) or not is_almost_full(member):
        return []
    volume = member.volume.value
    return [
        Diagnosis(
            "vault-disk",
            Severity.CRITICAL if volume.free == 0 else Severity.WARNING,
            f"the volume of {member.name} is almost full; a server that cannot write its Raft log stops",
            (f"{size(volume.free)} of {size(volume.size)} free",),
            enlarge(cluster, evidence, member),
            member.name,
        )
    ]
