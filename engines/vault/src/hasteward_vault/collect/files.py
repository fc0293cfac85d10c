"""Reads the members' Raft files, and the PVCs of those that do not run."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import replace
from functools import cache, partial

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
from hasteward_vault.analyse.leadership import status_of
from hasteward_vault.collect.pods import at_files, helpers_started
from hasteward_vault.collect.scripts import ask_server, script
from hasteward_vault.evidence import Evidence, MemberEvidence, NeedsHelper, RaftLog, SetFacts
from hasteward_vault.facts.answers import parse_ports, parse_volume
from hasteward_vault.facts.bolt import BLOCK, Blocks
from hasteward_vault.facts.objects import name_of
from hasteward_vault.facts.raftfiles import LOG, PEERS, STORE, read_position
from hasteward_vault.facts.shell import BLOCKS, LIST_FILES, WRITTEN_MEANWHILE

_TRIES = 3
_CACHED_BLOCKS = 32  # blocks: two pages of the largest size


def with_files(
    context: EngineContext,
    cluster: ClusterRef,
    evidence: Evidence,
    *,
    has_leader: bool = False,
    deep: bool = False,
) -> Evidence:
    """Add what the members' files and PVCs show: who still has data, and whose data is the latest.

    Beside a leader, only the files of members that are not unsealed are read. Those of a crashed server need
    a helper pod, and so `deep`.
    """
    list_claims = cache(lambda: attempt("the list of PVCs", partial(_list_pvcs, context, cluster)))
    crashed = [member.name for member in evidence.members if deep and _needs_helper(member)]
    members = []
    with helpers_started(context, cluster, evidence.stateful_set, crashed):
        for member in evidence.members:
            status = status_of(member)
            if has_leader and status is not None and not status.sealed:
                members.append(member)
                continue
            with_log = _with_log(context, cluster, evidence.stateful_set, member, deep=deep)
            members.append(with_log if has_leader else _with_claim(evidence, with_log, list_claims))
    return replace(evidence, members=tuple(members))


def _needs_helper(member: MemberEvidence) -> bool:
    """Return whether the member has files that only a helper pod can read, because its server has crashed."""
    has_crashed = isinstance(member.pod, Known) and member.pod.value.crashed and not member.pod.value.alive
    return has_crashed and not member.deleted


def _with_claim(
    evidence: Evidence, member: MemberEvidence, list_claims: Callable[[], Reading[dict[str, Json]]]
) -> MemberEvidence:
    match member.pod:
        case Known(pod) if pod.alive:
            return member
        case Known() | Absent():
            return replace(member, claim=_bound_volume(evidence, member.name, list_claims()))
        case Unread(why):
            return replace(member, claim=Unread(why))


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


def _with_log(
    context: EngineContext, cluster: ClusterRef, stateful_set: SetFacts, member: MemberEvidence, *, deep: bool
) -> MemberEvidence:
    """Add the position in the files of a running or crashed server, and the space on its volume."""
    if not isinstance(member.pod, Known) or not (member.pod.value.alive or member.pod.value.crashed):
        return member
    source = f"the files of {member.name}"
    is_running = member.pod.value.alive
    if member.deleted:
        return replace(member, log=Unread(f"{source} were deleted while its server has them open"))
    if not is_running and not deep:
        return replace(member, log=NeedsHelper(f"{source} are read only with --deep"))

    def read() -> MemberEvidence:
        with at_files(context, cluster, stateful_set, member.name, in_helper=not is_running) as place:
            listing = ask_server(context, place, LIST_FILES, stateful_set.data)
            names = listing["data"].text.splitlines()
            names += [f"raft/{name}" for name in listing["raft"].text.splitlines()]
            present = [name for name in (STORE, LOG) if name in names]
            if is_running and present != [STORE, LOG]:
                # A server creates both when it starts. So its data is elsewhere, and must not count as lost.
                raise RunFailed(f"{STORE} or {LOG} is not in {stateful_set.data}", code="vault.files")
            files = {
                name: partial(_read_blocks, context, place, f"{stateful_set.data}/{name}") for name in present
            }
            log = _read_raft_log(files, source)
        volume = attempt(f"df in {place.name}", lambda: parse_volume(listing["disk"]))
        return replace(
            member,
            log=log,
            volume=member.volume if is_running else volume,
            has_peers_file=PEERS in names,
            ports=parse_ports(listing["sockets"]),
        )

    result = attempt(source, read)
    return result.value if isinstance(result, Known) else replace(member, log=result)


class _WrittenMeanwhileError(Exception):
    """The server has written to a file while it was read."""


class _BoltFile:
    """Reads the blocks of a file. Its beginning, where most needed pages are, is read once and at once."""

    def __init__(self, blocks: Blocks) -> None:
        self._blocks = blocks
        self._beginning = blocks(0, _CACHED_BLOCKS)
        self.was_read_at_once = True

    def __call__(self, first: int, count: int) -> bytes:
        if first + count <= _CACHED_BLOCKS:
            return self._beginning[first * BLOCK : (first + count) * BLOCK]
        self.was_read_at_once = False
        return self._blocks(first, count)

    def is_unchanged(self) -> bool:
        """Return whether nothing was written since the first read. Every write changes the beginning."""
        return self._blocks(0, _CACHED_BLOCKS) == self._beginning


def _read_raft_log(files: Mapping[str, Blocks], source: str) -> Reading[RaftLog]:
    """Read the peers and the end of the Raft log from those of the two BoltDB files that exist.

    A write during the read can make sound files look damaged, so they are then read again. Raises RunFailed
    if the server keeps writing.

    The result is of the moment at which the store's beginning is read. A store that needs no other read may
    change after it: an empty server writes to its small store at each attempt to join, every two seconds,
    which is too often for a slow connection.
    """
    for _ in range(_TRIES):
        with suppress(_WrittenMeanwhileError):
            log = _BoltFile(files[LOG]) if LOG in files else None
            store = _BoltFile(files[STORE]) if STORE in files else None
            position = read_position(store, log, source)
            is_store_whole = store is None or store.was_read_at_once or store.is_unchanged()
            if is_store_whole and (log is None or log.is_unchanged()):
                return position
    raise RunFailed("they changed while they were read", code="vault.files")


def _read_blocks(context: EngineContext, pod: PodRef, path: str, first: int, count: int) -> bytes:
    """Read `count` blocks of a file in the pod, beginning with block number `first`."""
    answer = capture(short(context), pod, script(BLOCKS, path, str(first), str(count)))
    if answer.exit_status == WRITTEN_MEANWHILE:
        raise _WrittenMeanwhileError
    if answer.exit_status != 0:
        raise RunFailed(f"{path} on {pod.name}: {' '.join(answer.stderr.split())}", code="vault.files")
    return answer.stdout


__all__ = ["with_files"]
