"""Commands that findings propose. Pure."""

from __future__ import annotations

import json
import shlex

from hasteward import Assessment, Authority, ClusterRef, Hint, Remediation, Suggestion, kubectl, with_flags
from hasteward_galera.analyse.analysis import Analysis
from hasteward_galera.analyse.members import awaits_deep_read
from hasteward_galera.evidence import ClusterFacts, Evidence
from hasteward_galera.resources import CONTAINER, GATE, claim_of, config_claim_of

#: The operator's Deployment replaces the pod. The labels are those of its Helm chart.
RESTART_OPERATOR = kubectl("delete pod -A -l app.kubernetes.io/name=mariadb-operator")


def deep_triage_command(cluster: ClusterRef) -> str:
    """Return the command for a deep triage, which also reads the volumes of stopped members."""
    return Suggestion("triage", cluster.flags, deep=True)


def repair_command(cluster: ClusterRef) -> str:
    """Return the command that repairs the cluster."""
    return Suggestion("repair", cluster.flags)


def patch_command(cluster: ClusterRef, merge: str) -> str:
    """Return the command that applies the JSON merge patch `merge` to the MariaDB object."""
    return kubectl(f"patch mariadb {cluster.name} -n {cluster.namespace} --type merge -p '{merge}'")


def suspend_command(cluster: ClusterRef) -> str:
    """Return the command that suspends the MariaDB."""
    return patch_command(cluster, '{"spec":{"suspend":true}}')


def delete_volumes_command(cluster: ClusterRef, facts: ClusterFacts, member: str) -> str:
    """Return the command that deletes a member's PVCs and its pod, which its StatefulSet then recreates."""
    # The configuration PVC goes too: a leftover 1-bootstrap.cnf would start a second cluster.
    claims = claim_of(member)
    if not facts.shared_volume:
        claims += " " + config_claim_of(member, shared=False)
    where = f"-n {cluster.namespace}"
    return kubectl(f"delete pvc {claims} {where} --wait=false && kubectl delete pod {member} {where}")


def gate_command(cluster: ClusterRef, *, wanted: bool) -> str:
    """Return the command that sets (`wanted`) or removes the gate that keeps new pods from starting."""
    spec = {"schedulingGates": [{"name": GATE}] if wanted else None}
    merge = json.dumps({"spec": {"template": {"spec": spec}}}, separators=(",", ":"))
    return kubectl(f"patch statefulset {cluster.name} -n {cluster.namespace} --type merge -p '{merge}'")


def scale_to_zero(cluster: ClusterRef) -> str:
    """Return the command that stops all members.

    It uses a patch, because `kubectl scale` needs a permission that the repair role lacks.
    """
    merge = '{"spec":{"replicas":0}}'
    return kubectl(f"patch statefulset {cluster.name} -n {cluster.namespace} --type merge -p '{merge}'")


def redirect_primary(cluster: ClusterRef, member: str) -> str:
    """Return the command that points the primary Service at a member, until the operator is resumed."""
    selector = {"statefulset.kubernetes.io/pod-name": member}
    merge = json.dumps({"spec": {"selector": selector}}, separators=(",", ":"))
    return kubectl(f"patch service {cluster.name}-primary -n {cluster.namespace} --type merge -p '{merge}'")


def overwrite_advice(cluster: ClusterRef, member: Assessment, lost: str = "") -> str:
    """Return the command that overwrites a member by force, preceded by the data that is `lost` by it."""
    lost = lost or (member.branch.text if member.branch is not None else "its data")
    command = with_flags(repair_command(cluster), instance=member.ordinal, force=True)
    return Hint(f"overwrite {member.member}, which gives up {lost} (captured first): ", command)


def logs_command(cluster: ClusterRef, member: str) -> str:
    """Return the command that shows the log of a member's server."""
    return kubectl(f"logs {member} -n {cluster.namespace} -c {CONTAINER} --tail=200")


def wait_command(cluster: ClusterRef) -> str:
    """Return the command that waits until the operator reports the MariaDB as Ready."""
    return kubectl(f"wait mariadb {cluster.name} -n {cluster.namespace} --for=condition=Ready --timeout=5m")


def repair_command_for(cluster: ClusterRef, analysis: Analysis, member: str) -> str:
    """Return the repair command if it would fix this member without further flags, otherwise ""."""
    assessment = analysis.assessment(member)
    helps = assessment is not None and assessment.remediation in {Remediation.RESTART, Remediation.RESEED}
    return repair_command(cluster) if helps and analysis.authority is Authority.PROVABLE else ""


def choices_command(cluster: ClusterRef, evidence: Evidence, analysis: Analysis) -> str:
    """Return the command that names a person's choices between the members' data.

    That is a repair, unless a member's files must be read first. If that read has failed, there is no choice
    yet, and the result is "".
    """
    if analysis.authority is not Authority.UNDETERMINABLE or analysis.verdict.illegible:
        return repair_command(cluster)
    return deep_triage_command(cluster) if any(map(awaits_deep_read, evidence.members)) else ""


def sql_command(cluster: ClusterRef, member: str, statement: str) -> str:
    """Return the command that runs SQL as root on a member, with the password from its container."""
    client = shlex.quote('MYSQL_PWD=$MARIADB_ROOT_PASSWORD exec mariadb -u root -e "$0"')
    # double quotes read better around SQL strings, but a shell expands some characters in them
    argument = shlex.quote(statement) if set(statement) & set('`$"\\!') else f'"{statement}"'
    return kubectl(f"exec {member} -n {cluster.namespace} -c {CONTAINER} -- sh -c {client} {argument}")
