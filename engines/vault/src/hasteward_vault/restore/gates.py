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
    size,
)
from hasteward_vault.analyse import Analysis, Uncertainty, analyse, raft_of, status_of
from hasteward_vault.collect import collect
from hasteward_vault.collect.ask import ask
from hasteward_vault.collect.token import Access, access
from hasteward_vault.evidence import Evidence, MemberEvidence, Raft, Status
from hasteward_vault.facts.answers import parse_volume
from hasteward_vault.facts.formatting import MIB
from hasteward_vault.facts.lifetime import NEW_TOKEN
from hasteward_vault.facts.shell import STORED, TEMPORARY
from hasteward_vault.plan import RestoreFacts, restore_plan
from hasteward_vault.resources import DUMP_FORMAT, KEPT_PREFIX, pod_of


@dataclass(frozen=True, slots=True)
class Target:
    """Where and how to restore. `well` are the members that were healthy before; `kept` is empty for none.

    `flags` select the cluster in commands.
    """

    leader: str
    flags: str
    pod: PodRef
    access: Access
    index: int
    kept: str
    differences: tuple[str, ...]
    well: tuple[str, ...]
    plan: Plan


def prepare(
    context: EngineContext, cluster: ClusterRef, source: RestoreSource, options: RestoreOptions
) -> Target:
    """Run all checks and build the plan."""
    manifest = source.manifest
    _check_source(cluster, manifest, options)
    evidence = collect(context, cluster)
    analysis = analyse(evidence)
    leader, status, raft = _leader(cluster, evidence, analysis)
    found = differences(manifest.catalog.get("identity") or {}, status)
    if found and not options.force:
        raise Refused(
            f"the snapshot does not match this cluster: {'; '.join(found)}",
            hint=f"--force installs it anyway; afterwards only the unseal keys of {manifest.started}"
            " unseal the cluster",
            code="restore.other_cluster",
        )
    folder = evidence.stateful_set.data
    kept = _free_file(context, leader, folder) if options.keep_old else ""
    pod = pod_of(cluster, leader.name, evidence.stateful_set.container)
    _check_space(cluster, leader, manifest, _stored(context, pod, folder) if kept else 0)
    _check_temporary(context, pod, manifest)
    index = int(manifest.catalog.get("index") or 0)
    words = RestoreFacts(
        snapshot=source.snapshot_id,
        taken=manifest.started,
        index=index,
        live_index=status.committed,
        leader=leader.name,
        size=manifest.size,
        kept=kept,
        differences=found,
        notes=tuple(_notes(manifest, analysis, raft)),
    )
    return Target(
        leader=leader.name,
        flags=cluster.flags,
        pod=pod,
        access=access(context, cluster),
        index=index,
        kept=kept,
        differences=found,
        well=tuple(a.member for a in analysis.assessments if a.health is Health.HEALTHY),
        plan=restore_plan(cluster, words),
    )


def _free_file(context: EngineContext, leader: MemberEvidence, folder: str) -> str:
    """An earlier restore may have had the same time."""
    stem = f"{folder}/{KEPT_PREFIX}{context.run.job}"
    taken = any(file.startswith(stem) for file in leader.kept)
    return f"{stem}-{context.run.id}.snap" if taken else f"{stem}.snap"


def _check_source(cluster: ClusterRef, manifest: Manifest, options: RestoreOptions) -> None:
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
            hint=f"hasteward restore {cluster.flags}",
            code="restore.databases",
        )


def _leader(
    cluster: ClusterRef, evidence: Evidence, analysis: Analysis
) -> tuple[MemberEvidence, Status, Raft]:
    leader = evidence.member(analysis.leader)
    status, raft = status_of(leader), raft_of(leader)
    if leader is None or status is None or raft is None:
        raise Refused(
            f"no member of {cluster.namespace}/{cluster.name} is proven to lead: {analysis.reason};"
            " a restore goes through the leader",
            hint=NEW_TOKEN if evidence.invalid_token else f"hasteward triage {cluster.flags}",
            code="restore.leader_unread" if analysis.has(Uncertainty.LEADER_UNREAD) else "restore.no_leader",
        )
    return leader, status, raft


def differences(identity: Mapping[str, Any], status: Status) -> tuple[str, ...]:
    """How the snapshot's cluster differs from the live one. Any difference needs ``--force``."""
    compared = (
        ("cluster id", identity.get("cluster_id"), status.cluster_id),
        ("seal type", identity.get("seal_type"), status.seal),
        ("unseal key shares", identity.get("shares"), status.shares),
        ("unseal key threshold", identity.get("threshold"), status.threshold),
    )
    return tuple(
        f"its {what} is {have if have not in (None, '') else 'not recorded'}, that of the live cluster is"
        f" {live}"
        for what, have, live in compared
        if have != live
    )


def _notes(manifest: Manifest, analysis: Analysis, raft: Raft) -> list[str]:
    notes = []
    then = (manifest.catalog.get("identity") or {}).get("key_term")
    if isinstance(raft.key_term, Known) and then is not None and then != raft.key_term.value:
        notes.append(f"the keyring was rotated since: term {then} in the snapshot, {raft.key_term.value} now")
    if manifest.type == "diverged":
        notes.append(f"the snapshot was taken from {manifest.member}, which was not proven to lead")
    down = [a.member for a in analysis.assessments if a.health is not Health.HEALTHY]
    if down:
        notes.append(f"not healthy now, and not waited for: {', '.join(down)}")
    notes.append("leases and tokens issued since the snapshot will be lost")
    return notes


def _stored(context: EngineContext, pod: PodRef, folder: str) -> int | None:
    """The bytes of the live data; None if unknown. The file system may hold much else, as on a hostPath."""
    try:
        return int(ask(context, pod, STORED, folder)["stored"].text.split()[4])
    except (HastewardError, ValueError, LookupError):
        return None


def _check_space(cluster: ClusterRef, leader: MemberEvidence, manifest: Manifest, kept: int | None) -> None:
    """The snapshot and the `kept` bytes must fit on the leader's volume: a full volume stops the server.

    If they are unknown, everything on the file system counts.
    """
    match leader.volume:
        case Known(volume):
            used = volume.size - volume.free
            need = manifest.size * 2 + (used if kept is None else min(kept, used)) + 16 * MIB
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
                hint=f"kubectl describe pod {leader.name} -n {cluster.namespace}",
                code="restore.space_unread",
            )


def _check_temporary(context: EngineContext, pod: PodRef, manifest: Manifest) -> None:
    """The server unpacks the snapshot into its temporary folder before it installs it."""
    try:
        volume = parse_volume(ask(context, pod, TEMPORARY)["disk"])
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
