"""Servers of one name whose jobs fill a listing, for tests of the recovery point. Times are days."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import Any

from logged_history import LoggedServer, without
from made_snapshots import acceptance, at, damage, data, record, with_manifest

from hasteward.domain.cluster import ClusterRef
from hasteward.domain.reading import Known
from hasteward.domain.recovery.owner import SnapshotOwner
from hasteward.domain.recovery.point import find_recovery_point
from hasteward.domain.recovery.request import LATEST, Holdings, LogUse, Recipient, RecoveryPoint, Wish
from hasteward.domain.recovery.timeline import Timeline, doubt_id
from hasteward.domain.snapshots.branch import BranchPosition
from hasteward.domain.snapshots.forks import branch_id
from hasteward.domain.snapshots.gaps import StoredGap, accepted_ids
from hasteward.domain.snapshots.identity import Identity, from_tag
from hasteward.domain.snapshots.listing import Snapshot, SnapshotFilter, SnapshotType, entries
from hasteward.domain.snapshots.log_chains import LogChain, log_chains
from hasteward.domain.snapshots.log_pieces import BreakRecord, ChainBase, LogPosition
from hasteward.domain.snapshots.origins import DataOrigin
from hasteward.domain.snapshots.pins import Pin
from hasteward.domain.snapshots.selection import WHOLE, Selection
from hasteward.domain.snapshots.tags import NO_DATA, selection_tag
from hasteward.domain.snapshots.verdict import VerdictResult, verdict_subject

SHOP = Selection(("shop",))
NO_AUDIT = Selection(exclude_databases=("audit",))
_BACKUPS = SnapshotFilter(cluster="box", type=SnapshotType.BACKUP)


@dataclass
class Server(LoggedServer):
    """A server whose `name` is a hexadecimal digit. With a `position`, it writes the line of that name."""

    name: str = "a"
    position: BranchPosition | None = None
    boots: int = 0
    origins: tuple[str, ...] = ()
    is_empty: bool = False

    def other(self, name: str, *, is_empty: bool = False) -> Server:
        """Return an unrelated server that is saved under the same name, in the same repository."""
        return Server(self.listing, f"id={name}", name=name, is_empty=is_empty)

    def replica(self, name: str) -> Server:
        """Return a server that has received all commits so far. Its first `write` promotes it."""
        assert self.position
        return replace(self.other(name), position=replace(self.position, writes=(name,)))

    def write(self, count: int = 10) -> None:
        """Commit transactions; a negative `count` puts older files back."""
        old = self.position or BranchPosition("h", {})
        past = {line: number for line, number in {**old.past, **old.position}.items() if line != self.name}
        number = max(old.position.values(), default=0) + count
        self.position = BranchPosition("h", {self.name: number}, past, writes=(self.name,))
        if count < 0:
            self.restart()

    def restart(self) -> None:
        self.boots += 1

    def restore(self, *states: str, source: Server | None = None, day: float = 0) -> None:
        """Record the restore of the saved `states` of `source`."""
        clusters = (from_tag((source or self).identity),)
        origin = DataOrigin(frozenset(states), clusters, at(day) if self.is_empty else None)
        self.origins = (origin.text, *self.origins)
        self.is_empty = False

    @property
    def look(self) -> Identity:
        has_data = Known(not self.is_empty, "a query")
        return Identity(from_tag(self.identity), has_data, self.position, self._boot, self.origins)

    @property
    def _boot(self) -> str:
        return f"{self.name}{self.boots}"

    def _evidence(self) -> dict[str, str]:
        return {"branch": self.position.tag if self.position else "", "boot": self._boot}

    def dump(
        self, day: float, only: Selection = WHOLE, gaps: Sequence[StoredGap] = (), **tags: str
    ) -> Snapshot:
        """Make a backup with an id that a user can name. Only a whole one becomes the base of the logs."""
        tags = {
            "identity": self.identity,
            "selection": selection_tag(only.included, only.excluded),
            "data": NO_DATA if self.is_empty else "",
            "restored": DataOrigin.of(self.origins).text,
            **self._evidence(),
            **tags,
        }
        backup = replace(data(day, **tags), id=f"{round(day * 100):04}{self.name * 4}", size=100)
        self.listing += with_manifest(backup, gaps)
        if not only.databases:
            self.start_logs_from(backup)
        return backup

    def start_logs_from(self, backup: Snapshot) -> None:
        self.newest_base = ChainBase(backup.tags.run, backup.time, LogPosition("log", self.written))

    def _add(self, day: float, kind: SnapshotType, logs: str) -> None:
        super()._add(day, kind, logs)
        saved = self.listing[-1]
        self.listing[-1] = replace(saved, tags=replace(saved.tags, **self._evidence()))

    def find_break(self, day: float, chain: LogChain | None = None, **verdict: Any) -> None:
        """Record that this server's log does not continue a chain, by default its own."""
        found = BreakRecord((chain or self.chain).id, "it was reset", **verdict)
        self._add(day, SnapshotType.LOGS_BROKEN, found.tag)
        self.last = None

    def pin(self, left: Snapshot, day: float) -> None:
        """Record that this server's backup of that day may lack the commits of the backup `left`."""
        pin = replace(Pin.on(left, at(day), "a break", [doubt_id(left.tags.run)]), left_by=self.identity)
        self.listing.append(replace(record(SnapshotType.PIN, day, pin=pin.tag), id=f"pin of {left.id}"))

    def damage(self, backup: Snapshot) -> None:
        self.listing.append(damage(backup.id))

    def restore_test(self, backup: Snapshot, result: VerdictResult, day: float = 8) -> None:
        subject = verdict_subject(backup.tree, "tree")
        self.listing.append(record(SnapshotType.VERDICT, day, subject=subject, verdict=result))

    def forget(self, backup: Snapshot) -> None:
        self.listing[:] = without(self.listing, {backup.id})

    def accept(self, gap_id: str) -> None:
        self.listing.append(acceptance(gap_id))

    def give_up_branch_of(self, backup: Snapshot) -> None:
        self.accept(branch_id(backup))

    @property
    def chain(self) -> LogChain:
        """The newest chain of this server."""
        return next(chain for chain in log_chains(self.listing) if chain.is_of(from_tag(self.identity)))

    @property
    def holdings(self) -> Holdings:
        return Holdings(entries(self.listing), log_chains(self.listing), accepted_ids(self.listing), at(90))

    @property
    def timeline(self) -> Timeline:
        holdings = self.holdings
        return Timeline(holdings.entries, holdings.chains, holdings.accepted)

    def target(self, *, force: bool = False) -> Recipient:
        """Return this server as the target of a restore."""
        owner = SnapshotOwner(ClusterRef("toy", "db", "box"), self.look, force, "restore")
        return Recipient(self.look, owner, "restore", refuses_forks=True, refuses_successor=True)

    def find(
        self,
        snapshot: str = LATEST,
        logs: LogUse = LogUse.NONE,
        until: float | None = None,
        target: Recipient | None = None,
        **wanted: Any,
    ) -> RecoveryPoint:
        """Return the recovery point, by default that of a plain restore into this server."""
        wish = Wish((replace(_BACKUPS, **wanted),), snapshot, logs, None if until is None else at(until))
        return find_recovery_point(self.holdings, wish, target or self.target())

    def at_latest(self, snapshot: str = LATEST, **options: Any) -> RecoveryPoint:
        return self.find(snapshot, LogUse.TO_END, **options)

    def at_moment(self, day: float | None, snapshot: str = LATEST, **options: Any) -> RecoveryPoint:
        """Return the point for a time, or for a transaction if `day` is None."""
        return self.find(snapshot, LogUse.TO_MOMENT, day, **options)


def primary() -> Server:
    """Return a server with GTIDs."""
    server = Server()
    server.write(100)
    return server


def logged(server: Server | None = None, day: float = 1) -> tuple[Server, Snapshot]:
    """Return a server with a backup of that day, which is returned too, and logs until noon."""
    server = server or Server()
    base = server.dump(day)
    if server.position:
        server.write()
    server.save_logs(day + 0.5)
    return server, base


def passed(point: RecoveryPoint) -> list[tuple[str, str]]:
    """Return the code of each line about what is passed over, and the flags that take that data."""
    return [(line.code, line.command("")) for line in point.passed_over]


def warned(point: RecoveryPoint) -> list[str]:
    return [warning.code for warning in point.warnings]


def naming(backup: Snapshot) -> str:
    return f"--snapshot {backup.short_id}"


def logs_of(base: Snapshot) -> str:
    return f"--at latest {naming(base)}"
