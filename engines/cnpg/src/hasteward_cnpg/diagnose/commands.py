"""Builds the commands that findings advise, quoted for a shell, one per line. Pure."""

from __future__ import annotations

import json
import re
import shlex

from hasteward import (
    Assessment,
    Authority,
    ClusterRef,
    Hint,
    Remediation,
    ShellCommand,
    Suggestion,
    kubectl,
)
from hasteward_cnpg.evidence.cluster import ClusterFacts
from hasteward_cnpg.facts.connections import TITLES
from hasteward_cnpg.facts.names import claim_of
from hasteward_cnpg.resources import (
    CONTAINER,
    DATA_DIRECTORY,
    FENCED_INSTANCES,
    LABEL_CLUSTER,
    LABEL_INSTANCE,
    SUPERUSER,
)
from hasteward_sql import doubled

#: characters without a meaning inside double quotes
_SAFE_IN_DOUBLE_QUOTES = re.compile(r'[^"$`\\!\n]*')
#: characters with a meaning for grep -E
_GREP_METACHARACTERS = re.compile(r"[.[\\()*+?{|^$]")
_KIND = "clusters.postgresql.cnpg.io"


def shell_word(text: str) -> str:
    """Quote `text` as one shell word. Text with single quotes gets double quotes where that is safe."""
    return f'"{text}"' if "'" in text and _SAFE_IN_DOUBLE_QUOTES.fullmatch(text) else shlex.quote(text)


def triage(cluster: ClusterRef, depth: str = "") -> str:
    """Return the command that triages the cluster; `depth` is "", ``--deep`` or ``--deep=stop``."""
    return Suggestion("triage", cluster.flags, depth)


def repair(cluster: ClusterRef, ordinal: int | None = None) -> str:
    """Return the command that repairs the member `ordinal`; with None, the cluster."""
    return Suggestion("repair", cluster.flags, instance=ordinal)


def promote(cluster: ClusterRef, ordinal: int | None, *, force: bool = False) -> str:
    """Return the command that promotes a member, so that its data becomes the cluster's data."""
    return Suggestion("repair", cluster.flags, promote=ordinal, force=force)


def save(cluster: ClusterRef, ordinal: int | None) -> str:
    """Return the command that backs up the member `ordinal`, running or not; with None, the cluster."""
    return Suggestion("backup", cluster.flags, instance=ordinal)


def describe(cluster: ClusterRef) -> str:
    """Return the command that shows the Cluster object."""
    return kubectl(f"describe {_KIND} {cluster.name} -n {cluster.namespace}")


def describe_pod(cluster: ClusterRef, member: str) -> str:
    """Return the command that shows the member's pod."""
    return kubectl(f"describe pod {member} -n {cluster.namespace}")


def logs(cluster: ClusterRef, member: str, *, previous: bool = False, container: str = CONTAINER) -> str:
    """Return the command that shows the log of a container's current or `previous` run."""
    option = "--previous" if previous else "--tail=200"
    return kubectl(f"logs {member} -n {cluster.namespace} -c {container} {option}")


def annotate(cluster: ClusterRef, change: str) -> str:
    """Return the command that changes an annotation of the Cluster; `change` is in kubectl's syntax."""
    return kubectl(f"annotate {_KIND} {cluster.name} -n {cluster.namespace} {change}")


def fence(cluster: ClusterRef, facts: ClusterFacts, member: str) -> str:
    """Return the command that fences the member, and keeps the fences that `facts` lists."""
    return _set_fences(cluster, sorted(facts.fenced | {member}))


def _set_fences(cluster: ClusterRef, names: list[str]) -> str:
    return annotate(cluster, f"--overwrite {FENCED_INSTANCES}={shlex.quote(json.dumps(names))}")


def unfence(cluster: ClusterRef, facts: ClusterFacts, member: str) -> str:
    """Return the command that lifts the member's fence. A fence of ``*`` is lifted for all members.

    `facts` supplies the current fences, so that other members that are fenced by name stay fenced.
    """
    still_fenced = sorted(facts.fenced - {member})
    if not still_fenced or "*" in still_fenced:
        return annotate(cluster, f"{FENCED_INSTANCES}-")
    return _set_fences(cluster, still_fenced)


def cancel_switchover(cluster: ClusterRef, primary: str) -> str:
    """Return the command that makes the current primary the target again.

    The patch fails if the switchover has finished meanwhile.
    """
    change = [
        {"op": "test", "path": "/status/currentPrimary", "value": primary},
        {"op": "replace", "path": "/status/targetPrimary", "value": primary},
    ]
    return ShellCommand(*patch(cluster, change).words, "--subresource=status")


def delete_pod(cluster: ClusterRef, member: str) -> str:
    """Return the command that deletes the member's pod, and leaves its volumes."""
    return kubectl(f"delete pod {member} -n {cluster.namespace}")


def destroy(cluster: ClusterRef, member: str) -> str:
    """Return the command that deletes a member's pods, Jobs and PVCs.

    It does what ``kubectl cnpg destroy`` does, without needing that plugin.
    """
    labels = f"{LABEL_CLUSTER}={cluster.name},{LABEL_INSTANCE}={member}"
    return kubectl(f"delete pods,jobs,persistentvolumeclaims -n {cluster.namespace} -l {labels}")


def events(cluster: ClusterRef, name: str) -> str:
    """Return the command that shows the events of an object, whether the object exists or not."""
    return kubectl(f"get events -n {cluster.namespace} --field-selector involvedObject.name={name}")


def psql(cluster: ClusterRef, member: str, sql: str) -> str:
    """Return the command that runs an SQL statement on the member's server."""
    return kubectl(
        f"exec -n {cluster.namespace} {member} -c {CONTAINER} -- psql -U {SUPERUSER} -c {shell_word(sql)}"
    )


def end_sessions(cluster: ClusterRef, member: str, role: str, *, idle: bool) -> str:
    """Return the command that ends a role's sessions with a signal; with `idle`, only the idle sessions.

    This is for a server that has no connection left for SQL. Sessions are found by their process titles, such
    as ``postgres: pg: app shop 10.0.0.7(51234) idle``.
    """
    escaped_role = _GREP_METACHARACTERS.sub(r"\\\g<0>", role)
    # anchored at the end, because "idle in transaction" begins the same
    state_pattern = " idle *$" if idle else ""
    pattern = rf"^postgres: ([^ ]+: )?{escaped_role} [^ ]+ (\[local]|[^ ]+\([0-9]+\))" + state_pattern
    # shellcheck disable=SC2046  # a list of process ids
    script = 'kill $(grep -lszE "$1" /proc/[0-9]*/cmdline | cut -d/ -f3)'
    return _exec_command(cluster, member, "sh", "-c", script, "sh", pattern)


def list_sessions(cluster: ClusterRef, member: str) -> str:
    """Return the command that shows the processes of a server that accepts no connection."""
    return _exec_command(cluster, member, "sh", "-c", TITLES)


def make_readable(cluster: ClusterRef, member: str) -> str:
    """Return the command that gives the server's user access to its data directory and its WAL again."""
    return _exec_command(cluster, member, "chmod", "-R", "u+rwX", DATA_DIRECTORY, f"{DATA_DIRECTORY}/pg_wal/")


def _exec_command(cluster: ClusterRef, member: str, *argv: str) -> str:
    return kubectl(f"exec -n {cluster.namespace} {member} -c {CONTAINER} -- {shlex.join(argv)}")


def patch(cluster: ClusterRef, change: object) -> ShellCommand:
    """Return the command that patches the Cluster: a list is a JSON patch, anything else a merge patch."""
    quoted_patch = shlex.quote(json.dumps(change, separators=(",", ":")))
    patch_type = "json" if isinstance(change, list) else "merge"
    return kubectl(
        f"patch {_KIND} {cluster.name} -n {cluster.namespace} --type {patch_type} -p {quoted_patch}"
    )


def _doubled_size(facts: ClusterFacts | None, field: str) -> str:
    """Return twice the size that the Cluster declares for the volume `field`; "" if it declares none."""
    return doubled(dict(facts.sizes).get(field, "")) if facts is not None else ""


def enlarge(cluster: ClusterRef, facts: ClusterFacts | None, field: str, member: str) -> str:
    """Return the command that doubles the size of the volume `field` for all members.

    `field` is ``storage``, ``walStorage`` or ``tablespaces NAME``. If the Cluster declares no size for it,
    the command shows the member's PVC instead.
    """
    size = _doubled_size(facts, field)
    if facts is None or not size:
        return kubectl(f"describe pvc {member} -n {cluster.namespace}")
    spec_key, _, tablespace = field.partition(" ")
    if not tablespace:
        return patch(cluster, {"spec": {spec_key: {"size": size}}})
    # A field with a name is a tablespace, which the patch addresses by its index in the spec's list.
    tablespace_fields = [declared for declared, _size in facts.sizes if declared.startswith(f"{spec_key} ")]
    index = tablespace_fields.index(field)
    path = f"/spec/{spec_key}/{index}/storage/size"
    return patch(cluster, [{"op": "replace", "path": path, "value": size}])


def enlarge_stopped(cluster: ClusterRef, facts: ClusterFacts | None, field: str, member: str) -> str:
    """Return the commands that double a full volume, in the member's PVC and in the Cluster.

    The operator stops resizing PVCs once a volume is full, even if the server still runs. So patching the
    Cluster alone would not be enough.
    """
    size = _doubled_size(facts, field)
    patch_cluster = enlarge(cluster, facts, field, member)
    if not size:
        return patch_cluster
    claim = claim_of(member, field)
    change = json.dumps({"spec": {"resources": {"requests": {"storage": size}}}}, separators=(",", ":"))
    patch_pvc = kubectl(f"patch pvc {claim} -n {cluster.namespace} --type merge -p {shlex.quote(change)}")
    return Hint(patch_pvc, "\n", patch_cluster)


def repair_for(cluster: ClusterRef, authority: Authority, assessment: Assessment) -> str:
    """Return the command that repairs a member; "" if there is none, or its data must be checked first.

    `authority` says whether the primary provably has the latest data. Freeing space on a full primary
    (RELIEF) is also advised if members are known to be ahead or diverged, but then the command names the
    member.
    """
    if assessment.remediation is Remediation.RELIEF and authority is not Authority.UNDETERMINABLE:
        return repair(cluster, None if authority is Authority.PROVABLE else assessment.ordinal)
    if assessment.remediation not in {Remediation.RESTART, Remediation.REWIND, Remediation.RESEED}:
        return ""
    # If the members have diverged, a plain repair lists the choices, and the user must decide.
    return repair(cluster) if authority in {Authority.PROVABLE, Authority.DIVERGED} else ""
