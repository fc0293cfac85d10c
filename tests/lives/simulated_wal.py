"""The engine and the restore of a simulated PostgreSQL. The seams and the routes are the real engine's."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from types import SimpleNamespace
from typing import Any

from hasteward import (
    DumpLayout,
    EngineContext,
    EngineInfo,
    Identity,
    RecoveryOptions,
    Refused,
    RestoreSource,
    SavedChain,
    SavedRange,
    Selection,
    hookimpl,
)
from hasteward.domain.recovery.passed_over import OF_OTHER_HISTORY
from hasteward.domain.recovery.request import RecoveryPoint
from hasteward_pitr.recover.saved_logs import SavedRoute
from hasteward_sql.postgresql.recovery.saved_wal import ChosenWal, _notes_on_forks, _unsaved_pieces
from hasteward_sql.postgresql.recovery.wal_pieces import HEADER, TRANSACTIONS, SavedBase
from hasteward_sql.postgresql.recovery.wal_route import WalRoute, find_route
from hasteward_sql.postgresql.recovery.wal_source import WalSource

from .simulated_engine import DUMP_FILE, Contents
from .simulated_postgresql import RECORD, SimulatedPostgreSQL
from .simulated_restore import Choice, SimulatedRestore
from .simulated_server import Record, replayed


class SimulatedWal(WalSource):
    """The real source, which reads the bytes from the server's data directory and not by SQL."""

    @classmethod
    def of(cls, context: EngineContext, server: SimulatedPostgreSQL) -> SimulatedWal:
        directory = server.directory
        facts = {
            "until": context.clock.now().isoformat(),
            "recovery": False,
            "collations": {},
            "archive": None,
            "tablespaces_changed": "2000-01-01T00:00:00+00:00",
            "databases": directory.tables.databases,
            "directory": directory,
        }
        login: Any = SimpleNamespace(transactions=str(directory.transactions))
        look: Any = server.identity()
        return cls(context, login, look, directory.history, server.end, facts)

    def continues(self, chain: SavedChain) -> bool:
        return chain.may_go_on and not self.check(chain.ranges[-1].range, chain.until)

    def disk_sizes(self) -> tuple[int, ...]:
        return ()

    def _had_minimal_level(self, _saved: object) -> bool:
        return False

    def _read(self, span: range, take: Callable[[int, bytes], None]) -> bool:
        directory = self.facts["directory"]
        if span and span.start < directory.oldest:
            return False
        take(span.start, directory.wal[span.start : span.stop])
        return True


class SimulatedWalEngine:
    """Its hooks answer for the `server` of the site that is being played."""

    server: SimulatedPostgreSQL
    contents: Contents

    @hookimpl
    def info(self) -> EngineInfo:
        return EngineInfo(name="simulated", title="a simulation", dump_file=DUMP_FILE, dump_format="dump-1")

    @hookimpl
    def layout(self, options: Any) -> DumpLayout:
        return DumpLayout(DUMP_FILE, "dump-1", saves_logs=True, has_base_backups=True)

    @hookimpl
    def identify(self, context: Any, cluster: Any) -> Identity:
        return self.server.identity()

    @hookimpl
    def later_commits(
        self, context: Any, cluster: Any, logs: SavedChain, backup: RestoreSource | None, selection: Selection
    ) -> bool:
        if backup and backup.manifest.catalog[TRANSACTIONS] == logs.ranges[-1].range.details.get(
            TRANSACTIONS
        ):
            return False
        if SimulatedWal.of(context, self.server).continues(logs):
            return False
        filled = {commit.database for commit in self.server.directory.tables.commits}
        dumped = self.contents.dumps[backup.manifest.run].tables.databases if backup else ()
        wanted = selection.databases or [name for name in dumped if selection.holds(name)]
        return not filled.intersection(wanted) if wanted else not filled

    @hookimpl
    def logs(self, context: Any, cluster: Any, member: str) -> SimulatedWal:
        return SimulatedWal.of(context, self.server)


@dataclass(frozen=True)
class SimulatedWalRestore(SimulatedRestore[SimulatedPostgreSQL]):
    """Replays the bytes of the pieces onto a base backup."""

    def _replay(self, route: SavedRoute) -> Choice | None:
        time = route.target.time
        live = SimulatedWal.of(self.history.context, self.server)
        for chain in route.saved_chains if time else route.saved_chains[:1]:
            needs_more = not route.only_saved and (time is None or time > chain.until)
            is_live = needs_more and live.continues(chain)
            pieces = [*chain.ranges, *(_unsaved_pieces(live, chain.ranges[-1].range) if is_live else ())]
            try:
                choice = self._replay_chain(route, chain, pieces, time)
            except Refused:
                continue
            end = route.point.end
            if is_live:
                return choice._replace(point=_without_own_server(choice.point))
            is_at_end = not time and end and end.chain and end.chain.until == chain.until
            return choice._replace(forks=(), states=frozenset([end.state.name] if end and is_at_end else []))
        return None

    def _has_all(self, backup: RecoveryPoint, choice: Choice) -> bool:
        """Which databases the WAL has is known only after its replay."""
        return False

    def _replay_chain(
        self, route: SavedRoute, chain: SavedChain, pieces: Sequence[SavedRange], time: datetime | None
    ) -> Choice:
        bases = (SavedBase.of(source.manifest, source.snapshot_id) for source in chain.backups())
        found = find_route(pieces, bases, time)
        (entry,) = (each for each in self.history.listing if each.snapshot.short_id == found.base.backup.name)
        events = (record.event for record in self._records_of(found) if time is None or record.time <= time)
        tables = replayed(self.contents.dumps[entry.snapshot.tags.run].tables, events)
        chosen = ChosenWal(found, next(iter(chain.backups())), pieces, saved_until=None)
        notes = _notes_on_forks(
            self.history.context, self.history.cluster, chosen, RecoveryOptions(route.target)
        )
        return Choice(route.point, entry, tables, frozenset(), forks=tuple(notes))

    def _records_of(self, route: WalRoute) -> Iterator[Record]:
        for piece, span in route.parts:
            with piece.open() as stream:
                wal = stream.read().removeprefix(HEADER)
            offsets = (position - piece.range.start for position in span[::RECORD])
            yield from filter(None, (self.contents.records.get(wal[at : at + RECORD]) for at in offsets))


def _without_own_server(point: RecoveryPoint) -> RecoveryPoint:
    """The server's own WAL reaches the present, so none of its backups has more."""
    lines = (
        line
        for line in point.passed_over
        if (not line.routine if line.databases else line.code in OF_OTHER_HISTORY)
    )
    return replace(point, passed_over=tuple(lines))
