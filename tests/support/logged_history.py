"""The listing of a repository that gets backups and saved logs, for tests of pure rules. Times are days."""

from __future__ import annotations

import itertools
import random
from collections.abc import Iterable
from dataclasses import dataclass, field, replace

from made_snapshots import at, data, with_manifest

from hasteward.domain.backups.retention_policy import Policy
from hasteward.domain.snapshots.listing import Snapshot, SnapshotTags, SnapshotType, entries
from hasteward.domain.snapshots.log_chains import NEW_CHAIN, log_chains
from hasteward.domain.snapshots.log_pieces import (
    BreakRecord,
    ChainBase,
    ChainId,
    LogPiece,
    LogPosition,
    LogRange,
)
from hasteward_commands.prune.leftovers import leftovers
from hasteward_commands.prune.log_rules import decide_base_backups, decide_logs
from hasteward_commands.prune.rules import decide, keep_bases, snapshots_of

CLUSTER = "toy/db/box"
LAST_ONLY = Policy(1, 0, 0, 0)
_PIECE_BYTES = 30
_ids = itertools.count()


@dataclass
class LoggedServer:
    """A server whose jobs add to `listing` what the real ones would."""

    listing: list[Snapshot] = field(default_factory=list)
    identity: str = "id=a"
    written: int = 0
    last: LogPiece | None = None
    newest_base: ChainBase | None = None

    def back_up(self, day: float, **tags: str) -> Snapshot:
        """Make a backup, from which the next run of the log job can start."""
        run = f"run{next(_ids)}"
        backup = replace(data(day, run=run, identity=self.identity, **tags), id=run, size=100)
        self.listing += with_manifest(backup)
        self.newest_base = ChainBase(run, at(day), LogPosition("log", self.written))
        return backup

    def copy_files(self, day: float, size: int = 100) -> Snapshot:
        """Make a base backup with an id that a user can name, from which the next run can start."""
        run = f"run{next(_ids)}"
        backup = data(day, run=run, identity=self.identity, type=SnapshotType.BASE)
        backup = replace(backup, id=f"{round(day * 100):04}ba5e", path="db/box/base.tar", size=size)
        self.listing += with_manifest(replace(backup, ended=at(day + 0.01)))
        self.newest_base = ChainBase(run, at(day), LogPosition("log", self.written))
        return backup

    def save_logs(self, day: float, written: int = 10) -> None:
        """Write to the log, and run the log job."""
        self.written += written
        base = self.newest_base
        assert base
        if self.last is None:
            chain = ChainId(next(_ids), base.run)
            nothing_yet = LogRange("log", base.position.offset, base.position.offset)
            self.last = LogPiece(chain, "", nothing_yet, 0, at(day), base, "")
        saved = self.last.range
        if saved.end < self.written or self.last.base == base:
            self._save(day, saved.start if saved.length < _PIECE_BYTES else saved.end, self.last.base)
        if self.last.base != base:
            self._save(day, self.written, base)

    def _save(self, day: float, start: int, base: ChainBase) -> None:
        assert self.last
        offset = self.last.offset + start - self.last.range.start
        log_range = LogRange("log", start, self.written)
        self.last = replace(self.last, range=log_range, offset=offset, until=at(day), base=base)
        self._add(day, SnapshotType.LOGS, self.last.tag)

    def _add(self, day: float, kind: SnapshotType, logs: str) -> None:
        name = f"{next(_ids):08}"
        tags = SnapshotTags("", "", "", kind, run=name, subject=CLUSTER, identity=self.identity, logs=logs)
        self.listing.append(Snapshot(name, at(day), "db/box/logs", tags, name, made=at(day)))

    def break_chain(self, day: float) -> None:
        """Record a break. The next run starts a chain."""
        assert self.last
        self._add(day, SnapshotType.LOGS_BROKEN, BreakRecord(self.last.chain, "it was reset").tag)
        self.last = None

    def live(self, days: Iterable[int], *, written: int = 10, policy: Policy | None = None) -> None:
        """On each day, make a backup, save the logs four times and, with a `policy`, prune."""
        for day in days:
            self.back_up(day)
            for quarter in (0.1, 0.3, 0.6, 0.9):
                self.save_logs(day + quarter, written)
            if policy:
                self.listing[:] = pruned(self.listing, policy, day + 0.95)


def to_remove(listing: list[Snapshot], policy: Policy, day: float) -> set[str]:
    """Return the ids of the backups and pieces that a prune removes."""
    logs = decide_logs(listing, lambda _: policy, at(day))
    base_backups = [entry for entry in entries(listing) if entry.snapshot.tags.type == SnapshotType.BASE]
    dumps = [entry for entry in entries(listing) if entry not in base_backups]
    decisions = decide(dumps, policy, at(day)) + decide_base_backups(base_backups, listing, at(day))
    decisions = keep_bases(decisions, logs.bases)
    return {
        snapshot.id for snapshot in (*snapshots_of(decisions, kept=False), *logs.removed, *logs.superseded)
    }


def without(listing: Iterable[Snapshot], ids: set[str]) -> list[Snapshot]:
    return [snapshot for snapshot in listing if snapshot.id not in ids]


def pruned(listing: list[Snapshot], policy: Policy, day: float) -> list[Snapshot]:
    remaining = without(listing, to_remove(listing, policy, day))
    return without(remaining, leftovers(remaining))


def recoverable(listing: list[Snapshot]) -> dict[ChainId, tuple[float, float]]:
    """Return the first and last day of each chain whose end can be recovered, judged as a recovery does."""
    periods = {}
    for chain in log_chains(listing):
        times = [base.time for base, _ in chain.bases(entries(listing)) if chain.is_whole_from(base.position)]
        if times:
            first, last = (
                round((time - at(0)).total_seconds() / 86400, 2) for time in (min(times), chain.until)
            )
            periods[chain.id] = (first, last)
    return periods


def periods(listing: list[Snapshot]) -> list[tuple[float, float]]:
    return sorted(recoverable(listing).values())


def random_days(server: LoggedServer, chance: random.Random, days: int) -> Iterable[float]:
    """Play backups, logs, idle times, breaks and moves to another member. Yield the time after each day."""
    server.back_up(0.5)
    server.save_logs(0.6)
    for day in range(1, days):
        for tenth in range(0, 8, 2):
            time = day + tenth / 10
            event = chance.random()
            if event < 0.02:
                server.break_chain(time)
                server.back_up(time + 0.01, reason=NEW_CHAIN)
            elif event < 0.05:
                server.back_up(time)
                server.save_logs(time + 0.01, 0)
                server.last = None
            elif event < 0.35:
                server.back_up(time)
            server.save_logs(time + 0.1, chance.choice((0, 0, 10, 40)))
        yield day + 0.9
