"""The commands in findings, quoted for a shell, one per line. Pure."""

from __future__ import annotations

import json
import re
import shlex

from hasteward import Assessment, Authority, ClusterRef, Remediation
from hasteward_cnpg.evidence import ClusterFacts
from hasteward_cnpg.facts.connections import TITLES
from hasteward_cnpg.facts.names import claim_of
from hasteward_cnpg.resources import CONTAINER, FENCED_INSTANCES, LABEL_CLUSTER, LABEL_INSTANCE, SUPERUSER
from hasteward_sql.formatting import doubled

#: characters without a meaning inside double quotes
_PLAIN = re.compile(r'[^"$`\\!\n]*')
#: characters with a meaning for grep -E
_SPECIAL = re.compile(r"[.[\\()*+?{|^$]")
_KIND = "clusters.postgresql.cnpg.io"


def shell_word(text: str) -> str:
    """`text` as one word for a shell, as readable as possible."""
    return f'"{text}"' if "'" in text and _PLAIN.fullmatch(text) else shlex.quote(text)


def triage(cluster: ClusterRef, depth: str = "") -> str:
    """Triage again; `depth` is ``--deep`` or ``--deep=stop``."""
    return f"hasteward triage {cluster.flags} {depth}".rstrip()


def repair(cluster: ClusterRef, ordinal: int | None = None) -> str:
    """Repair the cluster, or one member."""
    option = "" if ordinal is None else f" -i {ordinal}"
    return f"hasteward repair {cluster.flags}{option}"


def promote(cluster: ClusterRef, ordinal: int | None, *, force: bool = False) -> str:
    """Return the command that promotes a member, so that its data becomes the cluster's data."""
    return f"hasteward repair {cluster.flags} --promote {ordinal}{' --force' if force else ''}"


def save(cluster: ClusterRef, ordinal: int | None) -> str:
    """Return the command that backs up the member `ordinal`, running or not; with None, the cluster."""
    return f"hasteward backup {cluster.flags}" + ("" if ordinal is None else f" -i {ordinal}")


def describe(cluster: ClusterRef) -> str:
    """Show the Cluster object."""
    return f"kubectl describe {_KIND} {cluster.name} -n {cluster.namespace}"


def describe_pod(cluster: ClusterRef, member: str) -> str:
    """Show a pod."""
    return f"kubectl describe pod {member} -n {cluster.namespace}"


def logs(cluster: ClusterRef, member: str, *, previous: bool = False, container: str = CONTAINER) -> str:
    """Show the log of a server, or that of its previous container."""
    option = "--previous" if previous else "--tail=200"
    return f"kubectl logs {member} -n {cluster.namespace} -c {container} {option}"


def annotate(cluster: ClusterRef, change: str) -> str:
    """Change an annotation of the Cluster."""
    return f"kubectl annotate {_KIND} {cluster.name} -n {cluster.namespace} {change}"


def unfence(cluster: ClusterRef, facts: ClusterFacts, member: str) -> str:
    """Lift the fence of a member; a fence of ``*`` is lifted for all."""
    left = sorted(facts.fenced - {member})
    if not left or "*" in left:
        return annotate(cluster, f"{FENCED_INSTANCES}-")
    return annotate(cluster, f"--overwrite {FENCED_INSTANCES}={shlex.quote(json.dumps(left))}")


def cancel_switchover(cluster: ClusterRef, primary: str) -> str:
    """Make the current primary the target again, unless the switchover has ended meanwhile."""
    change = [
        {"op": "test", "path": "/status/currentPrimary", "value": primary},
        {"op": "replace", "path": "/status/targetPrimary", "value": primary},
    ]
    return f"{patch(cluster, change)} --subresource=status"


def destroy(cluster: ClusterRef, member: str) -> str:
    """Delete what is left of a member, as ``kubectl cnpg destroy`` does, which needs a plugin."""
    labels = f"{LABEL_CLUSTER}={cluster.name},{LABEL_INSTANCE}={member}"
    return f"kubectl delete pods,jobs,persistentvolumeclaims -n {cluster.namespace} -l {labels}"


def events(cluster: ClusterRef, name: str) -> str:
    """Show the events of an object, whether it exists or not."""
    return f"kubectl get events -n {cluster.namespace} --field-selector involvedObject.name={name}"


def psql(cluster: ClusterRef, member: str, sql: str) -> str:
    """Run a statement on a member's server."""
    pod = f"kubectl exec -n {cluster.namespace} {member} -c {CONTAINER}"
    return f"{pod} -- psql -U {SUPERUSER} -c {shell_word(sql)}"


def end_sessions(cluster: ClusterRef, member: str, role: str, *, idle: bool) -> str:
    """End a role's sessions with a signal, on a server that accepts no connection to do it with SQL."""
    who = _SPECIAL.sub(r"\\\g<0>", role)
    # anchored at the end, because "idle in transaction" begins the same
    pattern = rf"^postgres: ([^ ]+: )?{who} [^ ]+ (\[local]|[^ ]+\([0-9]+\))" + (" idle *$" if idle else "")
    script = 'kill $(grep -lszE "$1" /proc/[0-9]*/cmdline | cut -d/ -f3)'
    return _exec_command(cluster, member, "sh", "-c", script, "sh", pattern)


def list_sessions(cluster: ClusterRef, member: str) -> str:
    """Show the processes of a server that accepts no connection."""
    return _exec_command(cluster, member, "sh", "-c", TITLES)


def _exec_command(cluster: ClusterRef, member: str, *argv: str) -> str:
    return f"kubectl exec -n {cluster.namespace} {member} -c {CONTAINER} -- {shlex.join(argv)}"


def patch(cluster: ClusterRef, change: object) -> str:
    """Return the command that patches the Cluster: a list is a JSON patch, anything else a merge patch."""
    text = shlex.quote(json.dumps(change, separators=(",", ":")))
    kind = "json" if isinstance(change, list) else "merge"
    return f"kubectl patch {_KIND} {cluster.name} -n {cluster.namespace} --type {kind} -p {text}"


def _doubled_size(facts: ClusterFacts | None, field: str) -> str:
    """Twice the declared size of one kind of volume; "" if none is declared."""
    return doubled(dict(facts.sizes).get(field, "")) if facts is not None else ""


def enlarge(cluster: ClusterRef, facts: ClusterFacts | None, field: str, member: str) -> str:
    """Return the command that doubles the size of the volume `field` for all members.

    If the Cluster declares no size, the command shows the member's PVC instead.
    """
    size = _doubled_size(facts, field)
    if facts is None or not size:
        return f"kubectl describe pvc {member} -n {cluster.namespace}"
    kind, _, name = field.partition(" ")
    if not name:
        return patch(cluster, {"spec": {kind: {"size": size}}})
    index = [declared for declared, _ in facts.sizes if declared.startswith(f"{kind} ")].index(field)
    path = f"/spec/{kind}/{index}/storage/size"
    return patch(cluster, [{"op": "replace", "path": path, "value": size}])


def enlarge_stopped(cluster: ClusterRef, facts: ClusterFacts | None, field: str, member: str) -> str:
    """Return the commands that double a full volume, in the member's PVC and in the Cluster.

    Once a volume is full the operator resizes none, even while the server still runs, so the PVC is patched
    too.
    """
    size, patch_cluster = _doubled_size(facts, field), enlarge(cluster, facts, field, member)
    if not size:
        return patch_cluster
    claim = claim_of(member, field)
    change = json.dumps({"spec": {"resources": {"requests": {"storage": size}}}}, separators=(",", ":"))
    patch_pvc = f"kubectl patch pvc {claim} -n {cluster.namespace} --type merge -p {shlex.quote(change)}"
    return f"{patch_pvc}\n{patch_cluster}"


def repair_for(cluster: ClusterRef, authority: Authority, assessed: Assessment) -> str:
    """Return the command that repairs a member; "" if there is none, or its data must be checked first."""
    if assessed.remediation is Remediation.RELIEF and authority is not Authority.UNDETERMINABLE:
        return repair(cluster, None if authority is Authority.PROVABLE else assessed.ordinal)
    if assessed.remediation not in {Remediation.RESTART, Remediation.REWIND, Remediation.RESEED}:
        return ""
    # where the members have diverged, a repair names the choices; none of them is ours to make
    return repair(cluster) if authority in {Authority.PROVABLE, Authority.DIVERGED} else ""
