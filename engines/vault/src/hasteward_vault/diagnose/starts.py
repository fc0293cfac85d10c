"""Words what a person has to do so that a member runs: get it a pod, join it, unseal it. Pure."""

from __future__ import annotations

import json
import shlex

from hasteward import Absent, ClusterRef, Hint, Known, kubectl
from hasteward_vault.analyse.analysis import Analysis
from hasteward_vault.analyse.leadership import awaited_pod, is_held_back, is_removed, is_stranded, status_of
from hasteward_vault.diagnose.advice import cli_command, cli_name, is_full, needs_keys
from hasteward_vault.evidence import Evidence, MemberEvidence, Status
from hasteward_vault.facts.answers import host_of

#: makes kubectl print the pod template of a StatefulSet as a pod
_TEMPLATE_AS_POD = (
    r'jsonpath=apiVersion: v1{"\n"}kind: Pod{"\n"}'
    r'metadata: {.spec.template.metadata}{"\n"}spec: {.spec.template.spec}'
)


def start_remedy(cluster: ClusterRef, evidence: Evidence, analysis: Analysis, name: str) -> str:
    """Return the next thing that a person has to do so that a member serves; "" if there is none."""
    member = evidence.member(name)
    status = status_of(member)
    if member is not None and is_held_back(member):
        return missing_pod_remedy(cluster, evidence, analysis, member)
    if status is not None and not status.initialized:
        join = join_command(cluster, evidence, analysis, name)
        return Hint(f"join {name} to the leader, unless retry_join does: ", join) if join else ""
    if needs_keys(member) and not is_removed(member):
        return Hint("run once for each unseal key: ", cli_command(cluster, evidence, name, "operator unseal"))
    return ""


def join_command(cluster: ClusterRef, evidence: Evidence, analysis: Analysis, name: str) -> str:
    """Return the command that joins an empty member to the leader; "" if no leader has a known address."""
    leader = status_of(evidence.member(analysis.leader))
    if leader is None or not leader.leader_address:
        return ""
    address = _join_address(leader)
    if not address.startswith("https:"):
        return cli_command(cluster, evidence, name, f"operator raft join {shlex.quote(address)}")
    # The server checks the leader's certificate without regard to the CA that its environment names.
    join = f"{cli_name(evidence)} operator raft join"
    script = f'ca=${{BAO_CACERT:-$VAULT_CACERT}}; {join} "-leader-ca-cert=${{ca:+@$ca}}" "$0"'
    where = f"-n {cluster.namespace} -c {evidence.stateful_set.container}"
    return kubectl(f"exec {name} {where} -- sh -c {shlex.quote(script)} {shlex.quote(address)}")


def _join_address(leader: Status) -> str:
    """Return the leader's API address. The charts advertise the pod's IP, which no certificate names."""
    advertised, name = host_of(leader.leader_address), host_of(leader.leader_cluster_address)
    if not _is_ip(advertised) or _is_ip(name):
        return leader.leader_address
    return leader.leader_address.replace(f"[{advertised}]", advertised).replace(advertised, name)


def _is_ip(host: str) -> bool:
    return ":" in host or host.replace(".", "").isdigit()


def missing_pod_remedy(
    cluster: ClusterRef, evidence: Evidence, analysis: Analysis, member: MemberEvidence
) -> str:
    """Advise how a member gets the pod that its StatefulSet holds back until an earlier pod is ready.

    An empty member gets ready only by joining a leader, and a leader may need the data of the missing member.
    The pod then has to be created out of turn.
    """
    awaited = evidence.member(awaited_pod(member))
    can_start = awaited is not None and _can_start(awaited, has_leader=bool(analysis.leader))
    first = start_remedy(cluster, evidence, analysis, awaited_pod(member)) if can_start else ""
    if first:
        return Hint(f"its StatefulSet creates it once {awaited_pod(member)} is ready; ", first)
    if is_stranded(member):
        return Hint(
            "its StatefulSet waits for an earlier pod, so create this one on its old volume: ",
            creation_command(cluster, evidence, member),
        )
    return "its StatefulSet creates it once the pods before it are ready"


def _can_start(member: MemberEvidence, *, has_leader: bool) -> bool:
    """Whether a member has sound data, or is empty and can get the data from a leader."""
    if not isinstance(member.pod, Known) or is_full(member):
        return False
    return isinstance(member.log, Known) or (has_leader and isinstance(member.log, Absent))


def creation_command(cluster: ClusterRef, evidence: Evidence, member: MemberEvidence) -> str:
    """Return the command that creates a member's pod as its StatefulSet would, which then adopts the pod.

    The StatefulSet is not changed. Its template may hold secrets, so the command reads it only when it runs.
    """
    stateful_set, name = evidence.stateful_set, member.name
    labels = {"statefulset.kubernetes.io/pod-name": name, "controller-revision-hash": stateful_set.revision}
    volumes = [
        {"name": claim, "persistentVolumeClaim": {"claimName": f"{claim}-{name}"}}
        for claim in stateful_set.claim_templates
    ]
    template = {
        "metadata": {"name": name, "labels": labels},
        "spec": {"hostname": name, "subdomain": stateful_set.service, "volumes": volumes},
    }
    patch = json.dumps({"spec": {"template": template}}, separators=(",", ":"))
    where = f"-n {cluster.namespace}"
    return kubectl(
        f"patch statefulset {stateful_set.name} {where} --dry-run=client -p {shlex.quote(patch)}"
        f" -o {shlex.quote(_TEMPLATE_AS_POD)} | kubectl create {where} -f -"
    )
