"""A restore on a simulated site: hasteward chooses the data, and the simulation loads it."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime
from typing import NamedTuple

from hasteward import RecoveryOptions, RecoveryTarget, Refused, RestoreOptions, SavedChain, Selection
from hasteward.domain.recovery.owner import SnapshotOwner
from hasteward.domain.recovery.request import LATEST, Recipient, RecoveryPoint
from hasteward.domain.snapshots.identity import to_tag
from hasteward.domain.snapshots.listing import SnapshotEntry
from hasteward.domain.snapshots.origins import DataOrigin
from hasteward.pipelines.restore.later_logs import LaterLogsGate
from hasteward.pipelines.restore.origin import origin_of
from hasteward.pipelines.snapshots.catalog import holdings_of
from hasteward.pipelines.snapshots.dump_choice import choose_point
from hasteward_pitr.recover.hints import suggesting_alternatives, target_flags
from hasteward_pitr.recover.history import ClusterHistory
from hasteward_pitr.recover.saved_logs import SavedRoute

from .simulated_engine import Contents, SimulatedLog
from .simulated_postgresql import SimulatedPostgreSQL
from .simulated_server import Notes, SimulatedServer, Tables, replayed

COMMAND = "hasteward restore"


@dataclass
class HostState:
    """Implements `Lineage`: what the host remembers of the servers whose data it has restored."""

    origins: dict[str, Mapping[str, str]] = field(default_factory=dict)

    def origin(self, identifiers: Mapping[str, str]) -> Mapping[str, str]:
        return self.origins.get(to_tag(identifiers), {})

    def remember(self, identifiers: Mapping[str, str], origin: Mapping[str, str]) -> None:
        self.origins[to_tag(identifiers)] = origin


class Choice(NamedTuple):
    """The `tables` that a restore loads. They come from the backup `base`, and have the saved `states`.

    `forks` are the engine's notes on the timelines that it has left.
    """

    point: RecoveryPoint
    base: SnapshotEntry
    tables: Tables
    states: frozenset[str]
    forks: tuple[str, ...] = ()


@dataclass(frozen=True)
class SimulatedRestore[Server: (SimulatedServer, SimulatedPostgreSQL)](ABC):
    """`snapshot` is an id, or ``latest``. Like the command, the methods raise the errors of hasteward."""

    history: ClusterHistory
    server: Server
    contents: Contents
    host_state: HostState
    snapshot: str
    force: bool
    databases: tuple[str, ...] = ()

    def choose_backup(self) -> Choice:
        history, live = self.history, self.history.live
        owner = None
        if live:
            origin = self.host_state.origin(live.identifiers)
            owner = SnapshotOwner(history.cluster, live, self.force, COMMAND, origin)
        point = choose_point(
            history.engine,
            history.repository,
            self.snapshot,
            history.engine.layout({}),
            cluster=history.cluster,
            instance=None,
            databases=self.databases,
            target=Recipient(history.look, owner, COMMAND, refuses_forks=True, refuses_successor=True),
            holdings=holdings_of(history.snapshots, history.context.clock.now(), str(history.cluster)),
        )
        if self.snapshot == LATEST:
            gate = LaterLogsGate(
                history.engine, history.context, history.cluster, history.repository, history.look
            )
            gate.require_none(point, COMMAND, self.databases)
        return self._backup_alone(point)

    def choose_logs(self, time: datetime | None) -> Choice:
        target = RecoveryTarget(time, latest=time is None)
        command = f"{COMMAND} {target_flags(RecoveryOptions(target))}"
        route = SavedRoute(
            self.history,
            target,
            self.host_state,
            self.snapshot,
            command,
            self.force,
            selection=Selection(self.databases),
        )
        with suggesting_alternatives(self.history, RecoveryOptions(target), COMMAND):
            if choice := self._replay(route):
                newer = route.point.newer_part
                if newer and self._has_all(newer, choice):
                    return self._backup_alone(newer)
                self._require_exact(choice, command)
                return choice._replace(
                    tables=choice.tables.only(Selection(self.databases) or route.point.selection)
                )
            if route.point.outdated:
                return self._backup_alone(route.point)
            raise Refused("no backup can serve as a base for the binary logs", code="recovery.no_base")

    def load(self, choice: Choice) -> None:
        look = self.server.identity()
        dump = self.contents.dumps[choice.base.snapshot.tags.run]
        if dump.lacks_notes and not (look.empty or self.force):
            raise Refused("the restore would empty a table", code="restore.empties")
        identifiers = choice.base.snapshot.identifiers
        if look.identifiers and identifiers != look.identifiers:
            self.host_state.remember(look.identifiers, identifiers)
        refilled = self.history.context.clock.now() if look.empty else None
        tables = _as_loaded(choice.tables.only(Selection(self.databases)))
        if not look.empty:
            live = self.server.directory.tables
            loaded = {commit.database for commit in tables.commits} or set(tables.databases)
            others = {commit for commit in live.commits if commit.database not in loaded}
            tables = Tables(tables.commits | others, tables.notes if "shop" in loaded else live.notes)
        self.server.load(tables, DataOrigin(choice.states, (identifiers,), refilled).text)

    def _require_exact(self, choice: Choice, command: str) -> None:
        if choice.tables.notes is Notes.UNREADABLE and not self.force:
            named = "" if self.snapshot == LATEST else f" --snapshot {self.snapshot}"
            raise Refused(
                "the recovery is not exact", hint=f"{command}{named} --force", code="recovery.doubt"
            )

    def _backup_alone(self, point: RecoveryPoint) -> Choice:

        states = origin_of(point.entry, RestoreOptions(), states=point.states, refilled=None).states
        return Choice(point, point.entry, self.contents.dumps[point.entry.snapshot.tags.run].tables, states)

    @abstractmethod
    def _replay(self, route: SavedRoute) -> Choice | None:
        """Return what the engine recovers, or None if it refuses."""

    @abstractmethod
    def _has_all(self, backup: RecoveryPoint, choice: Choice) -> bool:
        """Return whether the engine knows that a backup selects every database of the logs."""


@dataclass(frozen=True)
class SimulatedBinlogRestore(SimulatedRestore[SimulatedServer]):
    """Replays events onto a dump."""

    def _has_all(self, backup: RecoveryPoint, choice: Choice) -> bool:
        selected = Selection.of(backup.entry.snapshot.selection)
        return bool(selected) and all(map(selected.holds, choice.tables.databases))

    def _replay(self, route: SavedRoute) -> Choice | None:
        """Like the real engine, prefer the server's own log if it continues or follows the saved logs."""
        chains = route.saved_chains
        if self.snapshot != LATEST:
            return self._replay_saved(route.point, chains)
        log = SimulatedLog(self.server, self.contents, self.history.context.clock.now())
        if chains and chains[0].may_go_on and not log.check(chains[0].ranges[-1].range, chains[0].until):
            saved = self._replay_saved(route.point, chains)
            return saved and saved._replace(tables=self.server.directory.tables, states=frozenset())
        if chains and not chains[0].is_outdated:
            return self._replay_saved(route.point, chains) or self._replay_own(route.point, log)
        return self._replay_own(route.point, log) or self._replay_saved(route.point, chains)

    def _replay_own(self, point: RecoveryPoint, log: SimulatedLog) -> Choice | None:
        for base in self._bases(self.history.backups, point):
            dump = self.contents.dumps[base.snapshot.tags.run]
            if log.continues(dump):
                tables = replayed(dump.tables, self.server.events_from(dump.position))
                return Choice(replace(point, passed_over=()), base, tables, frozenset())
        return None

    def _replay_saved(self, point: RecoveryPoint, chains: Iterable[SavedChain]) -> Choice | None:
        entries = {entry.snapshot.id: entry for entry in self.history.listing}
        for chain in chains:
            for base in self._bases([entries[source.snapshot_id] for source in chain.backups()], point):
                dump = self.contents.dumps[base.snapshot.tags.run]
                end = point.end
                is_at_end = end is not None and end.chain is not None and end.chain.until == chain.until
                states = frozenset([end.state.name] if end and is_at_end else [])
                return Choice(
                    point, base, replayed(dump.tables, self.contents.events_after(dump, chain)), states
                )
        return None

    def _bases(self, backups: Sequence[SnapshotEntry], point: RecoveryPoint) -> list[SnapshotEntry]:
        """Return the bases in the engine's order: partial ones, and those that lack rows, come last."""
        dumps = self.contents.dumps
        whole = [entry for entry in backups if not dumps[entry.snapshot.tags.run].selection.databases]
        wanted = self.databases or point.selection.databases or point.databases
        partial = [
            entry
            for entry in backups
            if entry not in whole
            and wanted
            and all(map(dumps[entry.snapshot.tags.run].selection.holds, wanted))
        ]
        return sorted(whole, key=lambda entry: dumps[entry.snapshot.tags.run].lacks_notes) or partial


def _as_loaded(tables: Tables) -> Tables:
    """A table that a backup could not read comes back empty."""
    return replace(tables, notes=Notes.EMPTY) if tables.notes is Notes.UNREADABLE else tables
