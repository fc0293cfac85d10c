"""The checks before a restore. Each refusal names the evidence and the next command. Changes nothing."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from hasteward import (
    ClusterRef,
    EngineContext,
    HastewardError,
    Health,
    Known,
    Manifest,
    Plan,
    PodRef,
    Refused,
    RestoreOptions,
    RestoreSource,
    Suggestion,
    kubectl,
    size,
)
from hasteward_vault.analyse.analysis import Analysis, analyse
from hasteward_vault.analyse.leadership import Uncertainty, raft_of, status_of
from hasteward_vault.collect.scripts import ask_server
from hasteward_vault.collect.token import Access, access, require_secret_right
from hasteward_vault.collect.triage import collect
from hasteward_vault.evidence import Evidence, MemberEvidence, Raft, Status
from hasteward_vault.facts.answers import LS_SIZE_COLUMN, parse_volume
from hasteward_vault.facts.lifetime import NEW_TOKEN
from hasteward_vault.facts.shell import STORED, TEMPORARY
from hasteward_vault.plan import RestoreFacts, restore_plan
from hasteward_vault.resources import DUMP_FORMAT, KEPT_PREFIX, pod_of

MIB = 1024 * 1024
#: A snapshot is encrypted and is installed as a whole, so nothing in it can be switched off.
_ACTS_AS_ORIGINAL = (
    "it revokes the backup's leases and rotates its credentials in other systems, so block its network if"
    " the original still runs"
)


@dataclass(frozen=True, slots=True)
class RestoreTarget:
    """Where and how to restore.

    `flags` select the cluster in commands. `index` is the snapshot's last Raft entry. `kept` is the file for
    the live data; "" if that is not kept. `differences` between the snapshot's cluster and the live cluster
    were accepted with ``--force``. `keys` says in words which unseal keys open the snapshot.
    """

    leader: str
    flags: str
    pod: PodRef
    access: Access
    index: int
    kept: str
    differences: tuple[str, ...]
    keys: str
    healthy_before: tuple[str, ...]
    plan: Plan


def prepare(
    context: EngineContext, cluster: ClusterRef, source: RestoreSource, options: RestoreOptions
) -> RestoreTarget:
    """Run all checks before a restore, and return its target with the plan. Raises Refused if one fails."""
    manifest = source.manifest
    _check_source(cluster, manifest, options)
    evidence = collect(context, cluster)
    require_secret_right(cluster, evidence)
    analysis = analyse(evidence)
    leader, status, raft = _require_leader(cluster, evidence, analysis)
    mismatches = differences(manifest.catalog.get("identity") or {}, status)
    if mismatches and not options.force:
        raise Refused(
            f"the snapshot does not match this cluster: {'; '.join(mismatches)}",
            hint=f"--force installs it anyway; afterwards only the unseal keys of {manifest.started}"
            f" unseal the cluster, and {_ACTS_AS_ORIGINAL}",
            code="restore.other_cluster",
        )
    folder = evidence.stateful_set.data
    kept_file = _unused_kept_path(context, leader, folder) if options.keep_old else ""
    pod = pod_of(cluster, leader.name, evidence.stateful_set.container)
    kept_bytes = _live_data_size(context, pod, folder) if kept_file else 0
    _check_space(cluster, leader, manifest, kept_bytes)
    _check_temporary(context, pod, manifest)
    index = int(manifest.catalog.get("index") or 0)
    token_access = access(context, cluster)
    facts = RestoreFacts(
        snapshot=source.snapshot_id,
        taken=manifest.started,
        index=index,
        live_index=status.committed,
        leader=leader.name,
        size=manifest.size,
        kept=kept_file,
        differences=mismatches,
        notes=(*_plan_notes(manifest, analysis, raft), *_access_notes(manifest, status, token_access)),
    )
    return RestoreTarget(
        leader=leader.name,
        flags=cluster.flags,
        pod=pod,
        access=token_access,
        index=index,
        kept=kept_file,
        differences=mismatches,
        keys=_describe_keys(manifest),
        healthy_before=tuple(
            assessment.member for assessment in analysis.assessments if assessment.health is Health.HEALTHY
        ),
        plan=restore_plan(cluster, facts),
    )


def _unused_kept_path(context: EngineContext, leader: MemberEvidence, folder: str) -> str:
    """Return an unused path on the leader's volume for the snapshot that keeps the live data.

    It is named after the run's start time, plus the run's id if an earlier restore had the same time.
    """
    stem = f"{folder}/{KEPT_PREFIX}{context.run.job}"
    taken = any(file.startswith(stem) for file in leader.kept)
    return f"{stem}-{context.run.id}.snap" if taken else f"{stem}.snap"


def _check_source(cluster: ClusterRef, manifest: Manifest, options: RestoreOptions) -> None:
    """Raise Refused unless the backup is a Raft snapshot, and all of it is to be restored."""
    if manifest.format != DUMP_FORMAT or manifest.section("raft") is None:
        raise Refused(
            f"the snapshot is in format {manifest.format or '(none)'!r};"
            f" only {DUMP_FORMAT!r} can be restored by this engine",
            hint="hasteward export writes any snapshot to a file",
            code="restore.format",
        )
    if options.databases:
        raise Refused(
            "a Raft snapshot is restored as a whole; databases cannot be selected",
            hint=Suggestion("restore", cluster.flags),
            code="restore.databases",
        )


def _require_leader(
    cluster: ClusterRef, evidence: Evidence, analysis: Analysis
) -> tuple[MemberEvidence, Status, Raft]:
    """Return the proven leader with its status and Raft configuration. Raises Refused if there is none."""
    leader = evidence.member(analysis.leader)
    status, raft = status_of(leader), raft_of(leader)
    if leader is None or status is None or raft is None:
        raise Refused(
            f"no member of {cluster.namespace}/{cluster.name} is proven to lead: {analysis.reason};"
            " a restore goes through the leader",
            hint=NEW_TOKEN if evidence.invalid_token else Suggestion("triage", cluster.flags),
            code="restore.leader_unread" if analysis.has(Uncertainty.LEADER_UNREAD) else "restore.no_leader",
        )
    return leader, status, raft


def differences(identity: Mapping[str, Any], status: Status) -> tuple[str, ...]:
    """Describe how the snapshot's cluster differs from the live one. Any difference needs ``--force``."""
    compared = (
        ("cluster id", identity.get("cluster_id"), status.cluster_id),
        ("seal type", identity.get("seal_type"), status.seal),
        ("unseal key shares", identity.get("shares"), status.shares),
        ("unseal key threshold", identity.get("threshold"), status.threshold),
    )
    descriptions = []
    for what, recorded, live in compared:
        if recorded != live:
            shown = "not recorded" if recorded in (None, "") else recorded
            descriptions.append(f"its {what} is {shown}, that of the live cluster is {live}")
    return tuple(descriptions)


def _plan_notes(manifest: Manifest, analysis: Analysis, raft: Raft) -> list[str]:
    """Return the notes of the restore plan: what the user should know before confirming it."""
    notes = []
    term = (manifest.catalog.get("identity") or {}).get("key_term")
    if isinstance(raft.key_term, Known) and term is not None and term != raft.key_term.value:
        notes.append(f"the keyring was rotated since: term {term} in the snapshot, {raft.key_term.value} now")
    if manifest.type == "diverged":
        notes.append(f"the snapshot was taken from {manifest.member}, which was not proven to lead")
    unhealthy = [
        assessment.member for assessment in analysis.assessments if assessment.health is not Health.HEALTHY
    ]
    if unhealthy:
        notes.append(f"not healthy now, and not waited for: {', '.join(unhealthy)}")
    notes.append("leases and tokens issued since the snapshot will be lost")
    return notes


def _describe_keys(manifest: Manifest) -> str:
    """Say which unseal keys open the snapshot, and how many of them it takes."""
    threshold = (manifest.catalog.get("identity") or {}).get("threshold")
    keys = f"{threshold} of the unseal keys" if threshold else "the unseal keys"
    return f"{keys} that the backup's cluster had at {manifest.started}"


def _access_notes(manifest: Manifest, status: Status, token_access: Access) -> list[str]:
    """Return the plan's notes on the keys and the token that the user needs after the restore."""
    identity = manifest.catalog.get("identity") or {}
    token = f"hasteward's token ({token_access.source})"
    if identity.get("cluster_id") == status.cluster_id:
        if not token_access.lasting:
            return []
        return [
            f"{token} will stop working if it is newer than the snapshot, or the snapshot older than its TTL"
        ]
    notes = [
        f"this cluster will act as the original: {_ACTS_AS_ORIGINAL}",
        f"{token} and this cluster's root token will stop working; those of the backup's cluster apply",
    ]
    if identity.get("seal_type") == "shamir":
        notes.append(
            f"the members will seal themselves; you must unseal them with {_describe_keys(manifest)}"
        )
    return notes


def _live_data_size(context: EngineContext, pod: PodRef, folder: str) -> int | None:
    """Return the size of the live ``vault.db`` in bytes, or None if it cannot be read.

    The used space of the file system is no substitute: it may hold much else, as on a hostPath.
    """
    try:
        listing = ask_server(context, pod, STORED, folder)["stored"].text
        return int(listing.split()[LS_SIZE_COLUMN])
    except HastewardError, ValueError, LookupError:
        return None


def _check_space(
    cluster: ClusterRef, leader: MemberEvidence, manifest: Manifest, kept_bytes: int | None
) -> None:
    """Raise Refused unless the snapshot and the kept copy of the live data fit on the leader's volume.

    A full volume stops the server. If `kept_bytes` is None (unknown), all used space counts as live data.
    """
    match leader.volume:
        case Known(volume):
            used = volume.size - volume.free
            copy_size = used if kept_bytes is None else min(kept_bytes, used)
            need = manifest.size * 2 + copy_size + 16 * MIB
            if volume.free < need:
                raise Refused(
                    f"{leader.name} has {size(volume.free)} free on its volume;"
                    f" the restore needs {size(need)}",
                    hint="enlarge the volume, or restore without keeping the live data: --no-keep-old",
                    code="restore.space",
                )
        case unread:
            raise Refused(
                f"the free space of {leader.name} could not be read ({getattr(unread, 'reason', '')})",
                hint=kubectl(f"describe pod {leader.name} -n {cluster.namespace}"),
                code="restore.space_unread",
            )


def _check_temporary(context: EngineContext, pod: PodRef, manifest: Manifest) -> None:
    """Raise Refused unless the server's temporary folder is writable and has room for the snapshot.

    The server unpacks the snapshot there before it installs it.
    """
    try:
        volume = parse_volume(ask_server(context, pod, TEMPORARY)["disk"])
    except (HastewardError, ValueError, KeyError) as error:
        raise Refused(
            f"the server on {pod.name} has no writable temporary folder to unpack the snapshot in ({error})",
            hint="mount an emptyDir at /tmp in the server's container, or set TMPDIR to a writable folder",
            code="restore.temporary",
        ) from error
    if volume.free < manifest.size * 2:
        raise Refused(
            f"the temporary folder of the server on {pod.name} has {size(volume.free)} free;"
            f" the snapshot takes {size(manifest.size)}",
            hint="give the server's container a larger /tmp, or set TMPDIR to a folder with more space",
            code="restore.temporary",
        )
