"""Words the remedies that several findings share. A repair is advised only if it will be accepted. Pure."""

from __future__ import annotations

import json
import math
import shlex

from hasteward import Absent, ClusterRef, Hint, Known, Remediation, Suggestion, kubectl, with_flags
from hasteward_vault.analyse.analysis import Analysis
from hasteward_vault.analyse.leadership import claims_to_lead, is_capturable, status_of
from hasteward_vault.evidence import Evidence, MemberEvidence

#: a volume with a smaller share of free space than this is reported as almost full
_LEAST_FREE = 0.1
#: a server with less free space than this cannot be expected to write anything
_FULL_BYTES = 2**20
#: the only way on when no member has data
START_ANEW = "initialize one member (operator init), unseal it, and restore a backup with restore --force"


def cli_name(evidence: Evidence) -> str:
    """Return the name of the CLI in the server's container: ``vault``, or ``bao`` for OpenBao."""
    return "vault" if evidence.stateful_set.container == "vault" else "bao"


def cli_command(cluster: ClusterRef, evidence: Evidence, member: str, arguments: str) -> str:
    """Return the command that runs the server's CLI in a member's container."""
    container = evidence.stateful_set.container
    return kubectl(
        f"exec -it {member} -n {cluster.namespace} -c {container} -- {cli_name(evidence)} {arguments}"
    )


def needs_keys(member: MemberEvidence | None) -> bool:
    """Whether the member is known to be sealed, and has no auto-unseal."""
    status = status_of(member)
    return status is not None and status.sealed and status.seal == "shamir"


def way_back_command(cluster: ClusterRef, evidence: Evidence, member: str, path: str) -> str:
    """Return the command that installs the snapshot at `path` on a member's volume.

    It asks for a token, because the restored data may not know hasteward's.
    """
    cli = cli_name(evidence)
    variable = f"{cli.upper()}_TOKEN"
    script = (
        f"echo Token:; stty -echo; read -r {variable}; export {variable};"
        f" {cli} operator raft snapshot restore -force {shlex.quote(path)}"
    )
    container = evidence.stateful_set.container
    return kubectl(f"exec -it {member} -n {cluster.namespace} -c {container} -- sh -c {shlex.quote(script)}")


def _has_pod(evidence: Evidence, name: str) -> bool:
    member = evidence.member(name)
    return member is not None and not isinstance(member.pod, Absent)


def any_pod(evidence: Evidence) -> str:
    """Return the first member that has a pod; "" if none has."""
    return next((member.name for member in evidence.members if _has_pod(evidence, member.name)), "")


def describe_command(cluster: ClusterRef, evidence: Evidence, member: str) -> str:
    """Return the command that describes a member's pod, or the StatefulSet if there is no such pod."""
    subject = f"pod {member}" if _has_pod(evidence, member) else f"statefulset {evidence.stateful_set.name}"
    return kubectl(f"describe {subject} -n {cluster.namespace}")


def logs_command(cluster: ClusterRef, evidence: Evidence, member: str) -> str:
    """Return the command that shows the end of a server's log, or else why it has no pod."""
    if not _has_pod(evidence, member):
        return describe_command(cluster, evidence, member)
    return kubectl(f"logs {member} -n {cluster.namespace} -c {evidence.stateful_set.container} --tail=200")


def restart_command(cluster: ClusterRef, evidence: Evidence, member: MemberEvidence) -> str:
    """Return the command that restarts a running server. It keeps a pod that would not be recreated.

    Unlike KILL, the signal QUIT also ends a server that is process 1, and unlike TERM, one that hangs.
    """
    if member.not_recreated is None:
        return kubectl(f"delete pod {member.name} -n {cluster.namespace}")
    # shellcheck disable=SC2046  # one word for each process
    script = shlex.quote(f"kill -QUIT $(pidof {cli_name(evidence)})")
    container = evidence.stateful_set.container
    return kubectl(f"exec {member.name} -n {cluster.namespace} -c {container} -- sh -c {script}")


def is_almost_full(member: MemberEvidence) -> bool:
    """Whether the member's volume is known to have little free space."""
    return (
        isinstance(member.volume, Known) and member.volume.value.free < member.volume.value.size * _LEAST_FREE
    )


def is_full(member: MemberEvidence) -> bool:
    """Whether the member's volume is known to have no space to speak of."""
    return (
        is_almost_full(member) and isinstance(member.volume, Known) and member.volume.value.free < _FULL_BYTES
    )


def enlarge(cluster: ClusterRef, evidence: Evidence, member: MemberEvidence) -> str:
    """Advise to double the size of the member's PVC."""
    claim = evidence.stateful_set.claim
    if not claim or not isinstance(member.volume, Known):
        return Hint("give it a larger volume: ", kubectl(f"get pvc -n {cluster.namespace}"))
    gibibytes = math.ceil(2 * member.volume.value.size / 2**30)
    wanted = {"spec": {"resources": {"requests": {"storage": f"{gibibytes}Gi"}}}}
    return Hint(
        "enlarge it, if its storage class allows that: ",
        kubectl(
            f"patch pvc {claim}-{member.name} -n {cluster.namespace} --type merge -p"
            f" '{json.dumps(wanted, separators=(',', ':'))}'"
        ),
    )


def _without_claim(member: str) -> str:
    return (
        f"the StatefulSet would not recreate the volume of {member}, so repair cannot rebuild it; copy its"
        " data folder, empty it and restart its server, which gives up whatever only it has"
    )


def plain_repair(cluster: ClusterRef, evidence: Evidence, analysis: Analysis) -> str:
    """Advise the repair of all members, and say whose data it gives up."""
    rebuilt = [row.member for row in analysis.assessments if row.remediation is Remediation.RESEED]
    command = Suggestion("repair", cluster.flags)
    if not rebuilt:
        return command
    if not evidence.stateful_set.claim:
        return _without_claim(rebuilt[0])
    return Hint(f"rebuild {' and '.join(rebuilt)}, which gives up the old data (captured first): ", command)


def rebuild(cluster: ClusterRef, evidence: Evidence, analysis: Analysis, member: MemberEvidence) -> str:
    """Put the rebuild of one member to the user, or say what has to come first. There must be a leader."""
    name = member.name
    if not evidence.stateful_set.claim:
        return _without_claim(name)
    if claims_to_lead(member):
        restart = restart_command(cluster, evidence, member)
        return Hint("it claims to lead, so restart it, which gives up what it holds in memory: ", restart)
    if member.not_recreated is not None:
        return f"{name} cannot be rebuilt yet: {member.not_recreated.reason}"
    remaining = analysis.quorum_without(name)
    if remaining is not None and remaining.spare < 0:
        return f"the majority needs {name}, so repair the other members first"
    command = Suggestion("repair", cluster.flags, instance=member.ordinal, force=True)
    leader = f"{analysis.leader} has every acknowledged entry"
    assessment = analysis.assessment(name)
    if assessment is not None and assessment.branch is None:
        return Hint(f"rebuild {name}, which gives up nothing ({leader}): ", command)
    if is_capturable(member):
        return Hint(f"rebuild {name}, which gives up its files (captured first, and {leader}): ", command)
    return Hint(
        f"rebuild {name} without a capture, which gives up its data for good ({leader}): ",
        with_flags(command, discard_branch=member.ordinal),
    )
