"""Findings about files that no repair can use, with what a person can do about them. Pure."""

from __future__ import annotations

from hasteward import ClusterRef, Diagnosis, Hint, Known, Severity, ShellCommand, Suggestion, kubectl, why_not
from hasteward_cnpg.analyse.analysis import Analysis
from hasteward_cnpg.analyse.authority import cluster_of
from hasteward_cnpg.diagnose import commands
from hasteward_cnpg.evidence.cluster import ClusterFacts, Evidence, MemberEvidence
from hasteward_cnpg.evidence.directory import Inaccessible


def unreadable_files(cluster: ClusterRef, evidence: Evidence, member: MemberEvidence) -> Diagnosis | None:
    """Return a finding if the file system refuses to read the member's files; None for other members.

    Such files can be neither compared nor captured, so no repair runs until a person has acted.
    """
    facts = cluster_of(evidence)
    if facts is None or not isinstance(member.files, Inaccessible):
        return None
    name = member.name
    if all("Permission denied" in error for error in member.files.errors):
        keep = _permission_advice(cluster, facts, member)
    else:
        keep = Hint(
            "have its storage fixed, which gives up nothing: ",
            kubectl(f"describe pvc {name} -n {cluster.namespace}"),
        )
    remedy = keep
    if any(other is not member and _has_usable_data(other) for other in evidence.members):
        remedy = Hint(
            "either ",
            keep,
            f"\nor delete {name} with its volumes for the operator to replace it, which gives up whatever"
            f" only {name} may have (NOT captured): ",
            commands.destroy(cluster, name),
        )
    summary = f"files of {name} cannot be read, so no repair runs, even with --force"
    return Diagnosis("cnpg-files-unreadable", Severity.CRITICAL, summary, member.files.errors, remedy, name)


def _permission_advice(cluster: ClusterRef, facts: ClusterFacts, member: MemberEvidence) -> str:
    """Return the next step towards readable files. A container that crashes has to be kept running first."""
    name = member.name
    if member.has_container:
        return Hint(
            "make them readable (files of another owner need a chown on the node), which gives up nothing: ",
            commands.make_readable(cluster, name),
        )
    return Hint(
        f"restart {name} without its server so that triage can name the chmod, which gives up nothing: ",
        ShellCommand.chain(commands.fence(cluster, facts, name), commands.delete_pod(cluster, name)),
    )


def no_usable_data(cluster: ClusterRef, evidence: Evidence, analysis: Analysis) -> Diagnosis | None:
    """Return a finding if every member was read, and a server can start on the files of none."""
    if not analysis.illegible or any(_has_usable_data(member) for member in evidence.members):
        return None
    remedy = Hint(
        "either put the files back from a copy of a volume, which gives up what that copy lacks: ",
        kubectl(f"get volumesnapshots -n {cluster.namespace}"),
        "\nor restore a backup into a new Cluster, which gives up the commits since that backup: ",
        Suggestion("get backups", cluster=cluster.name, namespace=cluster.namespace),
        "\nbefore you do either, save what is left: ",
        Suggestion("capture", cluster.flags),
    )
    return Diagnosis(
        "cnpg-no-usable-data",
        Severity.CRITICAL,
        "no member has files on which a server can start, so no repair helps",
        tuple(f"{member.name}: {member.damage or why_not(member.files)}" for member in evidence.members),
        remedy,
    )


def _has_usable_data(member: MemberEvidence) -> bool:
    return isinstance(member.server, Known) or (isinstance(member.files, Known) and not member.damage)
