"""Model test of the WAL that a full primary drops at its next checkpoint.

It never drops WAL that is needed, and missing evidence never makes it drop more.
"""

from __future__ import annotations

import random
from collections.abc import Iterator
from dataclasses import dataclass, replace

import pytest
import sweeps

from hasteward.domain.reading import Known, Reading, Unread
from hasteward_cnpg.analyse.authority import Standing
from hasteward_cnpg.analyse.space import Relief, blocking_replicas, find_relief
from hasteward_cnpg.evidence.cluster import (
    ControlFacts,
    Evidence,
    FileFacts,
    MemberEvidence,
    Position,
    Slot,
    Trouble,
)
from hasteward_cnpg.evidence.lsn import Lsn
from hasteward_cnpg.evidence.wal import WalFacts, WalSlot

from tests.engines.cnpg.support.evidence_kit import UP, cluster_of, primary_at

SEGMENT = 16 * 1024 * 1024
REPLICAS = ("pg-2", "pg-3")


@dataclass(frozen=True)
class Hidden:
    """The true state. `needs` is the position from which each replica and consumer needs WAL."""

    end: int
    needs: dict[str, int]
    #: restart positions of slots as they were last stored, never past what their owner needs
    slots: dict[str, int]
    unarchived: frozenset[int]
    archives: bool


def name(number: int) -> str:
    return f"0000000100000000{number:08X}"


def hidden(chance: random.Random) -> Hidden:
    end = chance.randrange(2 * SEGMENT, 12 * SEGMENT)
    needs = {who: chance.randrange(end // 2, end + 1) for who in REPLICAS}
    slots = {f"_cnpg_{who.replace('-', '_')}": chance.randrange(1, at + 1) for who, at in needs.items()}
    slots = {who: at for who, at in slots.items() if chance.random() < 0.8}
    if chance.random() < 0.3:
        needs["dbz"] = slots["dbz"] = chance.randrange(1, end)
    waiting = frozenset(number for number in range(end // SEGMENT) if chance.random() < 0.2)
    return Hidden(end, needs, slots, waiting, chance.random() < 0.5)


def evidence_of(truth: Hidden, unread: frozenset[str] = frozenset()) -> Evidence:
    """The full evidence, except for the parts named in `unread`."""
    control = ControlFacts("7", "in production", 1, Lsn(SEGMENT), Lsn(SEGMENT), SEGMENT)
    files = FileFacts(control, Position(1, Lsn(truth.end), ()), (0, 0))
    wal = WalFacts(
        tuple(name(number) for number in range(truth.end // SEGMENT + 1)),
        frozenset(name(number) for number in truth.unarchived),
        tuple(WalSlot(slot, slot == "dbz", Lsn(at)) for slot, at in truth.slots.items()),
    )
    known: Reading[WalFacts] = Unread("hidden") if "wal" in unread else Known(wal, "its volume")
    primary = MemberEvidence(
        "pg-1",
        named=True,
        pod=Known(UP, "the list of pods"),
        server=Unread("it is down"),
        files=Known(files, "its files"),
        troubles=frozenset({Trouble.DISK_FULL}),
        full=("storage",),
        wal=known,
    )
    others = tuple(_replica(who, truth.needs[who], hidden=who in unread) for who in REPLICAS)
    inventory: Reading[int] = Unread("hidden") if "inventory" in unread else Known(3, "the list of pods")
    cluster = replace(cluster_of("pg-1", *REPLICAS), archives=truth.archives, sizes=(("storage", "1Gi"),))
    return Evidence(Known(cluster, "the Cluster"), inventory, (primary, *others))


def _replica(who: str, end: int, *, hidden: bool) -> MemberEvidence:
    control = ControlFacts("7", "shut down in recovery", 1, Lsn(1), Lsn(1), SEGMENT)
    files: Reading[FileFacts] = Known(FileFacts(control, Position(1, Lsn(end), ())), "its files")
    if hidden:
        files = Unread("hidden")
    return MemberEvidence(who, named=True, pod=Known(UP, "pods"), server=Unread("it is down"), files=files)


def removed(
    truth: Hidden, unread: frozenset[str] = frozenset(), *, later: int = 0, without: tuple[str, ...] = ()
) -> set[int]:
    """The segments that PostgreSQL removes under the planned settings, after `later` more were written."""
    evidence = evidence_of(truth, unread)
    standing = {"pg-1": Standing.REFERENCE} | {
        who: Standing.UNKNOWN if who in unread else Standing.BEHIND for who in REPLICAS
    }
    found = find_relief(evidence, standing, evidence.members[0], without)
    if not isinstance(found, Relief):
        return set()
    last = truth.end // SEGMENT + later
    slots = truth.slots | {slot: at.position for slot, at in found.retention.slots.items()}
    slots = {slot: at for slot, at in slots.items() if slot not in found.retention.dropped}
    oldest = min([last - found.retention.keep, *(at // SEGMENT for at in slots.values())])
    kept = truth.unarchived if found.archive else frozenset[int]()
    gone = {number for number in range(truth.end // SEGMENT + 1) if number < oldest and number not in kept}
    assert found.frees <= len(gone) * SEGMENT
    # Unarchived segments are saved before they are removed.
    assert not truth.archives or {name(number) for number in gone & truth.unarchived} <= set(found.saved)
    return gone


def saved_while_running(truth: Hidden, unread: frozenset[str] = frozenset()) -> set[int]:
    """The segments that get marked as archived on a running server."""
    evidence = evidence_of(truth, unread)
    primary = evidence.members[0]
    slots = tuple(
        Slot(slot, "logical" if slot == "dbz" else "physical", False, Lsn(at), "", "reserved")  # noqa: FBT003
        for slot, at in truth.slots.items()
    )
    server = replace(primary_at(Lsn(truth.end)), slots=slots, segment_bytes=SEGMENT)
    wal = primary.wal
    if isinstance(wal, Known):
        wal = replace(wal, value=replace(wal.value, keep=truth.end % 3 * 16))
    running = replace(primary, server=Known(server, "psql"), files=Unread("it runs"), wal=wal)
    evidence = replace(evidence, members=(running, *evidence.members[1:]))
    standing = {"pg-1": Standing.REFERENCE} | {
        who: Standing.UNKNOWN if who in unread else Standing.BEHIND for who in REPLICAS
    }
    found = find_relief(evidence, standing, running)
    return {int(one[16:], 16) for one in found.saved} if isinstance(found, Relief) else set()


def states(seeds: range) -> Iterator[Hidden]:
    for seed in seeds:
        yield hidden(random.Random(seed))  # noqa: S311  a test


def check(count: int, first: int = 0) -> int:
    relieved = marked = 0
    for truth in states(range(first, first + count)):
        for later in (0, 1):
            gone = removed(truth, later=later)
            relieved += bool(gone)
            for who, at in truth.needs.items():
                assert all(number < at // SEGMENT for number in gone), (truth, who)
            for unread in ("wal", "inventory", *REPLICAS):
                less = removed(truth, frozenset({unread}), later=later)
                assert less <= gone, (truth, unread)
        saved = saved_while_running(truth)
        assert all(number < at // SEGMENT for at in truth.needs.values() for number in saved), truth
        for unread in ("wal", "inventory", *REPLICAS):
            assert saved_while_running(truth, frozenset({unread})) <= saved, (truth, unread)
        marked += bool(saved)
    assert marked > count // 100
    return relieved


def test_nothing_that_anybody_needs_is_removed_and_hiding_a_reading_never_removes_more() -> None:
    assert check(300) > 30


def test_replicas_are_given_up_only_if_that_is_needed_and_nobody_else_loses_wal() -> None:
    forced = 0
    standing = {"pg-1": Standing.REFERENCE} | dict.fromkeys(REPLICAS, Standing.BEHIND)
    for truth in states(range(400)):
        evidence = evidence_of(truth)
        without = blocking_replicas(evidence, standing, evidence.members[0])
        if not without:
            continue
        forced += 1
        assert not removed(truth, without=without[:-1]), truth
        last = max(removed(truth, later=1, without=without))
        assert all(last < at // SEGMENT for who, at in truth.needs.items() if who not in without), truth
    assert forced > 10


@pytest.mark.long
def test_no_needed_wal_is_removed_in_very_many_states() -> None:
    assert check(count := sweeps.size(3_000, 20_000), first=sweeps.SEED) > count // 10
