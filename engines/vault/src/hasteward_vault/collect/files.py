"""Reads the Raft logs of running servers and the volume claims of the others, when no member leads."""

from __future__ import annotations

from dataclasses import replace
from functools import partial

from hasteward import (
    PERSISTENT_VOLUME_CLAIMS,
    Absent,
    ClusterRef,
    EngineContext,
    Json,
    Known,
    PodRef,
    Reading,
    RunFailed,
    Unread,
    attempt,
    capture,
    short,
)
from hasteward_vault.collect.scripts import script
from hasteward_vault.evidence import Evidence, RaftLog
from hasteward_vault.facts.bolt import BLOCK, Blocks, MetaPage, newest_meta_page, root
from hasteward_vault.facts.objects import name_of
from hasteward_vault.facts.raftfiles import LOG, STORE, parse_log
from hasteward_vault.facts.shell import BLOCKS
from hasteward_vault.resources import pod_of

_TRIES = 3
_CACHED_BLOCKS = 32  # blocks: two pages of the largest size


def with_files(context: EngineContext, cluster: ClusterRef, evidence: Evidence) -> Evidence:
    """Return the evidence with the Raft log of every running server, and the PVC of every other member.

    When no member leads, these show which members still have data and whose data is the latest.
    """
    claims: Reading[dict[str, Json]] | None = None
    members = []
    for member in evidence.members:
        match member.pod:
            case Known(pod) if pod.alive:
                place = pod_of(cluster, member.name, evidence.stateful_set.container)
                read = partial(_read_raft_log, context, place, evidence.stateful_set.data)
                members.append(replace(member, log=attempt(f"the files of {member.name}", read)))
            case Known() | Absent():
                if claims is None:
                    claims = attempt("the list of PVCs", partial(_list_pvcs, context, cluster))
                members.append(replace(member, claim=_bound_volume(evidence, member.name, claims)))
            case Unread(why):
                members.append(replace(member, claim=Unread(why)))
    return replace(evidence, members=tuple(members))


def _list_pvcs(context: EngineContext, cluster: ClusterRef) -> dict[str, Json]:
    return {name_of(pvc): pvc for pvc in context.kubernetes.list(PERSISTENT_VOLUME_CLAIMS, cluster.namespace)}


def _bound_volume(evidence: Evidence, member: str, claims: Reading[dict[str, Json]]) -> Reading[str]:
    """Return the volume that a member's PVC is bound to; Absent if there is no PVC, or it was never bound."""
    if not evidence.stateful_set.claim:
        return Unread("its StatefulSet has no volumeClaimTemplate for its data")
    name = f"{evidence.stateful_set.claim}-{member}"
    match claims:
        case Known(rows, source) if name in rows:
            volume = str((rows[name].get("spec") or {}).get("volumeName") or "")
            return Known(volume, source) if volume else Absent(f"PVC {name} was never bound to a volume")
        case Known():
            return Absent(f"there is no PVC {name}")
        case Absent(why) | Unread(why):
            return Unread(why)


def _read_raft_log(context: EngineContext, pod: PodRef, folder: str) -> RaftLog:
    """Read the peers and the end of the Raft log from the two BoltDB files of a running server.

    The result is consistent only if neither file was written meanwhile, so otherwise they are read again.
    Raises RunFailed if the server keeps writing to them.
    """
    read_store = partial(_read_blocks, context, pod, f"{folder}/{STORE}")
    read_log = partial(_read_blocks, context, pod, f"{folder}/{LOG}")
    for _ in range(_TRIES):
        store_meta, store_root = root(_cached(read_store))
        log_meta, log_root = root(_cached(read_log))
        raft_log = parse_log(store_root, log_root)
        if _is_unchanged(read_store, store_meta) and _is_unchanged(read_log, log_meta):
            return raft_log
    raise RunFailed(f"the Raft files of {pod.name} changed while they were read", code="vault.files")


def _cached(blocks: Blocks) -> Blocks:
    """Return a reader that caches the beginning of the file, where most of the needed pages are."""
    cache = blocks(0, _CACHED_BLOCKS)

    def read(first: int, count: int) -> bytes:
        end = (first + count) * BLOCK
        # A read from block 0 asks for no more than was cached, and exceeds the cache only in a short file.
        if end <= len(cache) or first == 0:
            return cache[first * BLOCK : end]
        return blocks(first, count)

    return read


def _is_unchanged(blocks: Blocks, meta_before: MetaPage) -> bool:
    """Read a BoltDB file's two meta pages again, and return whether `meta_before` is still the newest."""
    meta_pages = blocks(0, 2 * meta_before.page_size // BLOCK)
    return newest_meta_page(meta_pages) == meta_before


def _read_blocks(context: EngineContext, pod: PodRef, path: str, first: int, count: int) -> bytes:
    """Read `count` blocks of a file in the pod, beginning with block number `first`."""
    answer = capture(short(context), pod, script(BLOCKS, path, str(first), str(count)))
    if answer.exit_status != 0:
        raise RunFailed(f"{path} on {pod.name}: {' '.join(answer.stderr.split())}", code="vault.files")
    return answer.stdout


__all__ = ["with_files"]
