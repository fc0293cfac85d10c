"""A site in memory. The rules are those of hasteward; only dumps, servers and restic are imitated."""

from __future__ import annotations

import functools
import itertools
import json
from abc import ABC, abstractmethod
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from typing import Any

from made_engines import made_engine

from hasteward import ClusterRef, Gap, HastewardError, Selection
from hasteward.domain.backups.naming import Naming
from hasteward.domain.backups.retention_policy import Policy
from hasteward.domain.moment import parse_moment
from hasteward.domain.recovery.request import LATEST
from hasteward.domain.snapshots.gaps import FORKED, NO_GAPS, UNREAD_TABLE, gaps_tag, new_gap
from hasteward.domain.snapshots.identity import to_tag
from hasteward.domain.snapshots.listing import (
    SnapshotFilter,
    SnapshotTags,
    SnapshotType,
    data_path,
    entries,
    manifest_path,
)
from hasteward.domain.snapshots.log_chains import NEW_CHAIN, log_chains
from hasteward.domain.snapshots.order import IN_ORDER
from hasteward.domain.snapshots.origins import DataOrigin
from hasteward.domain.snapshots.tags import NO_DATA, selection_tag
from hasteward.pipelines.backup.pins import pins_for_break, record_pin
from hasteward.pipelines.backup.previous_backups import EarlierBackups
from hasteward.pipelines.backup.run import base_tags
from hasteward.pipelines.snapshots.manifests import ManifestReader
from hasteward.plugins import Engine
from hasteward.ports.context import EngineContext, Run
from hasteward.testing import FakeRepository, ToyWorld
from hasteward_commands.copy.log_rules import missing_logs
from hasteward_commands.copy.rules import missing_backups
from hasteward_commands.fleet.rules import assess_backups
from hasteward_commands.fleet.saved_logs import assess_logs
from hasteward_commands.prune.leftovers import leftovers
from hasteward_commands.prune.log_rules import decide_base_backups, decide_logs
from hasteward_commands.prune.rules import decide, keep_bases, snapshots_of
from hasteward_monitoring.scheduling.attention import attention_reasons
from hasteward_pitr.logs.base_backup import FORMAT
from hasteward_pitr.logs.run import LogsOptions, save_logs
from hasteward_pitr.recover.history import ClusterHistory
from hasteward_sql.postgresql.recovery.history import BaseBackup
from hasteward_sql.postgresql.recovery.wal_pieces import TRANSACTIONS, SavedBase
from hasteward_testing.clock import VirtualClock

from .moves import Variant
from .simulated_engine import DUMP_FILE, Contents, Dump, SimulatedEngine
from .simulated_postgresql import SimulatedPostgreSQL
from .simulated_restore import Choice, HostState, SimulatedBinlogRestore, SimulatedRestore
from .simulated_server import Notes, SimulatedServer, Tables
from .simulated_wal import SimulatedWalEngine, SimulatedWalRestore
from .sites import (
    NEWER_LOGS,
    NOTES,
    BackupAnswer,
    LogsAnswer,
    Offer,
    Restore,
    RestoreAnswer,
    StatusAnswer,
)
from .suggestions import Numbers, offers_in, restore_of

_CLUSTER = ClusterRef("simulated", "here", "db")
_PATH = data_path(_CLUSTER, DUMP_FILE)
_KEEP_ONLY_THE_LAST = Policy(last=1, daily=0, weekly=0, monthly=0)
_COMMAND_SECONDS = 5
_DUMP_BYTES = 5000
_BASE_PATH = data_path(_CLUSTER, "base.tar")


@functools.cache
def _engine(hooks: SimulatedEngine | SimulatedWalEngine) -> Engine:
    """All sites share one engine and one context, because they take longer to make than a life to play."""
    implemented = (name for name in ("layout", "identify", "logs", "later_commits") if hasattr(hooks, name))
    return made_engine(hooks.info(), hooks, frozenset(implemented))


@functools.cache
def _any_context() -> EngineContext:
    return ToyWorld().context()


def simulated_site(variant: Variant) -> BinlogSite | WalSite:
    return WalSite(variant) if variant is Variant.POSTGRESQL else BinlogSite(variant)


class SimulatedSite[Server: (SimulatedServer, SimulatedPostgreSQL)](ABC):
    """Implements `Site`."""

    _hooks: Any
    #: a dump of the whole server has them too
    _builtin_databases: tuple[str, ...] = ()
    _restore: type[SimulatedRestore[Server]]

    def __init__(self, variant: Variant) -> None:
        self.variant = variant
        self._clock = VirtualClock()
        self._runs = itertools.count(1)
        self._repository = FakeRepository(clock=self._clock)
        self._copy = FakeRepository(clock=self._clock)
        self._contents = Contents()
        self._host_state = HostState()
        self._selection = Selection()
        self._engine = _engine(self._hooks)
        self._moments: list[str] = []
        self.primary = self._new_server()
        self._standby: Server | None = None

    def now(self) -> datetime:
        return self._clock.now()

    def wait(self, period: timedelta) -> None:
        self._clock.sleep(period.total_seconds())

    def swap_servers(self) -> None:
        assert self._standby
        self.primary, self._standby = self._standby, self.primary

    def replace_servers(self) -> None:
        self._host_state = HostState()
        self._standby = None
        self.primary = self._new_server()

    def exclude_notes(self) -> None:
        self._selection = Selection(exclude_table_data=(f"shop.{NOTES}",))

    def back_up(self, databases: tuple[str, ...] = (), job: str = "") -> BackupAnswer:
        if self.primary.directory.tables.notes is Notes.ABSENT:
            return BackupAnswer(is_saved=False)
        return self._back_up(Selection(databases) if databases else self._selection, job=job)

    def save_logs(self) -> LogsAnswer:
        allowed = self._selection.exclude_table_data
        options = LogsOptions(self._selection, allowed, schedule="*/5 * * * *", may_back_up=True)
        try:
            first = last = save_logs(self._engine, self._new_run(), _CLUSTER, self._repository, options)
            if first.backup is not None:
                self._back_up(first.backup, reason=NEW_CHAIN)
            if first.base_due:
                self._make_base_backup()
            if first.backup is not None or first.base_due:
                options = replace(options, may_back_up=False)
                last = save_logs(self._engine, self._new_run(), _CLUSTER, self._repository, options)
        except HastewardError:
            return LogsAnswer(is_saved=False, is_refused=True)
        broken = last.broken or first.broken
        offers = []
        if broken and broken.way_back:
            number = self._number_of(self._repository, broken.way_back.backup)
            offers.append(Offer(Restore(at_latest=True, snapshot=number)))
        return LogsAnswer(
            is_saved=last.until is not None,
            reports_break=broken is not None,
            has_backed_up=first.backup is not None,
            offers=tuple(offers),
            has_base_backup=bool(first.base_due),
        )

    def restore(self, restore: Restore) -> RestoreAnswer:
        repository = self._copy if restore.from_copy else self._repository
        numbers = self._numbers(repository)
        moment = self._moments[restore.moment - 1] if restore.moment else ""
        run = self._restore(
            ClusterHistory(self._engine, self._new_run(), _CLUSTER, repository),
            self.primary,
            self._contents,
            self._host_state,
            snapshot=self._id_of(repository, restore.snapshot) if restore.snapshot else LATEST,
            force=restore.force,
            databases=() if restore.table else restore.databases,
        )
        try:
            time = parse_moment(moment, self.now(), UTC, "--at") if moment else None
            choice = run.choose_logs(time) if restore.at_latest or time else run.choose_backup()
            if restore.table:
                self.primary.load(replace(self.primary.directory.tables, notes=choice.tables.notes), "")
                return self._restore_answer()
            was_empty = self.primary.identity().empty
            run.load(choice)
        except HastewardError as error:
            advice = offers_in([error.hint], numbers)
            return replace(
                self._restore_answer(),
                is_refused=True,
                must_choose=error.code == NEWER_LOGS,
                advice=advice,
                error=error.message,
            )
        passed_over = [
            Offer(restore_of(line.command(""), numbers), line.routine, line.time, line.reason)
            for line in choice.point.passed_over
        ]
        elsewhere = {name for line in choice.point.passed_over for name in line.databases}
        lacks_database = was_empty and not elsewhere.issubset(self.primary.directory.tables.databases)
        return replace(
            self._restore_answer(),
            is_incomplete=choice.tables.notes is Notes.UNREADABLE or lacks_database,
            passed_over=(*passed_over, *offers_in(choice.forks, numbers)),
            advice=tuple(self._restores_of_notes(choice, repository)),
        )

    def undo(self) -> None:
        self._clock.sleep(_COMMAND_SECONDS)
        self.primary.undo()

    def status(self) -> StatusAnswer:
        snapshots, now = self._repository.snapshots(), self.now()
        backups = entries(snapshots, now)
        facts = [fact for series in assess_backups(backups, {}, now, max_age="") for fact in series.facts]
        facts += [chain.fact for chain in assess_logs(log_chains(snapshots), backups, {}, Naming())]
        reasons = attention_reasons(facts, now)
        texts = [text for reason in reasons for text in (reason.text, reason.next, reason.hint)]
        offers = offers_in(texts, self._numbers(self._repository))
        return StatusAnswer(tuple(reason.code for reason in reasons), offers)

    def copy(self) -> None:
        self._clock.sleep(_COMMAND_SECONDS)
        source, target = self._repository.snapshots(), self._copy.snapshots()
        logs = missing_logs(source, target, SnapshotFilter())
        backups, _ = missing_backups(source, target, SnapshotFilter(), bases=logs.bases)
        for snapshot in [*(part for backup in backups for part in backup.parts), *logs.snapshots]:
            new_id = snapshot.id[::-1]
            self._copy.listed.append(replace(snapshot, id=new_id, copied=True))
            self._copy.files[new_id] = self._repository.files[snapshot.id]

    def use_copy(self) -> None:
        self._repository, self._copy = self._copy, FakeRepository(clock=self._clock)

    def prune(self) -> None:
        self._clock.sleep(_COMMAND_SECONDS)
        snapshots, now = self._repository.snapshots(), self.now()
        logs = decide_logs(snapshots, lambda _: _KEEP_ONLY_THE_LAST, now)
        bases = [entry for entry in entries(snapshots) if entry.snapshot.tags.type == SnapshotType.BASE]
        others = [entry for entry in entries(snapshots) if entry.snapshot.tags.type != SnapshotType.BASE]
        decisions = [*decide(others, _KEEP_ONLY_THE_LAST, now), *decide_base_backups(bases, snapshots, now)]
        decisions = keep_bases(decisions, logs.bases)
        removed = [*snapshots_of(decisions, kept=False), *logs.removed, *logs.superseded]
        self._remove({snapshot.id for snapshot in removed})
        self._remove(leftovers(self._repository.listed))

    @contextmanager
    def trial(self) -> Iterator[None]:
        listed, dumps = list(self._repository.listed), dict(self._contents.dumps)
        yield
        self._repository.listed, self._contents.dumps = listed, dumps

    @abstractmethod
    def _new_server(self) -> Server:
        """Start an empty server."""

    def _with_position(self, dump: Dump) -> Dump:
        return dump

    def _catalog(self) -> Mapping[str, Any]:
        return {}

    def _make_base_backup(self) -> None:
        raise AssertionError(f"the logs of {self.variant} ask for a base backup")

    def _new_run(self) -> EngineContext:
        self._clock.sleep(_COMMAND_SECONDS)
        self._hooks.server, self._hooks.contents = self.primary, self._contents
        run = Run(f"{next(self._runs):016x}", self.now())
        return replace(_any_context(), clock=self._clock, run=run, approve=lambda _: True)

    def _back_up(self, selection: Selection, reason: str = "", job: str = "") -> BackupAnswer:
        context = self._new_run()
        look = self.primary.identity()
        tags = replace(
            base_tags(context, _CLUSTER, SnapshotType.BACKUP, "dump-1"),
            reason=reason,
            schedule_name=job,
            identity=to_tag(look.identifiers),
            selection=self._engine.layout({}).tag(selection),
            data=NO_DATA if look.empty else "",
            branch=look.branch.tag if look.branch else "",
            boot=look.boot,
            restored=replace(DataOrigin.of(look.origins), clusters=()).text,
        )
        manifests = ManifestReader(self._repository, cache=None)
        earlier = EarlierBackups(
            self._repository.listed, tags=tags, path=_PATH, time=self.now(), accepted=(), manifests=manifests
        )
        for pin in pins_for_break(earlier):
            record_pin(self._repository, earlier, pin, stall_seconds=1)
        dump = self._contents.dumps[tags.run] = self._with_position(self._dump(selection))
        databases = (*self.primary.directory.tables.databases, *self._builtin_databases)
        manifest_tags = replace(
            tags,
            type=SnapshotType.MANIFEST,
            follows=IN_ORDER,
            history=earlier.history_tag,
            databases=selection_tag(filter(selection.holds, databases)),
            gaps=self._gap_of_notes(tags) if dump.tables.notes is Notes.UNREADABLE else NO_GAPS,
        )
        self._save(manifest_path(_PATH), manifest_tags, _manifest_of(tags, _PATH, self._catalog()))
        self._save(_PATH, tags, bytes(_DUMP_BYTES))
        fork_gaps = earlier.fork.gaps if earlier.fork else ()
        return BackupAnswer(is_saved=True, reports_fork=any(gap.code == FORKED for gap in fork_gaps))

    def _dump(self, selection: Selection) -> Dump:
        tables = self.primary.directory.tables.only(selection)
        notes = Notes.EMPTY if selection.exclude_table_data else tables.notes
        return Dump(
            number=len(self._contents.dumps) + 1,
            tables=Tables(tables.commits, notes),
            selection=selection,
            lacks_notes=notes is Notes.UNREADABLE or bool(selection.exclude_table_data),
        )

    def _gap_of_notes(self, tags: SnapshotTags) -> str:
        """Return the tag `gaps` of a backup that could not read the notes."""
        backups = [entry.snapshot for entry in entries(self._repository.listed)]
        dumps = self._contents.dumps
        good = next((old for old in backups if dumps[old.tags.run].tables.notes is Notes.PRESENT), None)
        gap = Gap(UNREAD_TABLE, "its rows could not be read", subject=f"shop.{NOTES}", database="shop")
        return gaps_tag([new_gap(gap, tags, self.now(), good)])

    def _restores_of_notes(self, choice: Choice, repository: FakeRepository) -> Iterator[Offer]:
        for gap in choice.base.gaps:
            if gap.code == UNREAD_TABLE and gap.last_without:
                number = self._number_of(repository, gap.last_without)
                yield Offer(Restore(snapshot=number, databases=("shop",), table=NOTES))

    def _restore_answer(self) -> RestoreAnswer:
        tables = self.primary.directory.tables
        return RestoreAnswer(tables.commits, has_notes=tables.notes is Notes.PRESENT)

    def _save(self, path: str, tags: SnapshotTags, content: bytes) -> None:
        with self._repository.save(path, tags, self.now(), stall_seconds=1) as stream:
            stream.write(content)
            stream.commit()

    def _remove(self, ids: set[str]) -> None:
        self._repository.listed = [snapshot for snapshot in self._repository.listed if snapshot.id not in ids]

    def _numbers(self, repository: FakeRepository) -> Numbers:
        return Numbers(functools.partial(self._number_of, repository), self._moments)

    def _number_of(self, repository: FakeRepository, short_id: str) -> int:
        (backup,) = (snapshot for snapshot in repository.listed if snapshot.id.startswith(short_id))
        return self._contents.dumps[backup.tags.run].number

    def _id_of(self, repository: FakeRepository, number: int) -> str:
        types = {SnapshotType.BACKUP, SnapshotType.BASE}
        backups = (snapshot for snapshot in repository.listed if snapshot.tags.type in types)
        return next(backup.id for backup in backups if self._contents.dumps[backup.tags.run].number == number)


class BinlogSite(SimulatedSite[SimulatedServer]):
    """MariaDB or MySQL."""

    _hooks = SimulatedEngine()
    _restore = SimulatedBinlogRestore

    def fail_over(self, *, is_behind: bool = False) -> None:
        assert not is_behind
        server_ids = [server.server_id for server in (self.primary, self._standby) if server]
        self._standby = SimulatedServer(self.variant, self._clock, server_id=max(server_ids) + 1)
        self._standby.load_from(self.primary)
        self.primary.step_down_for(self._standby)
        self.swap_servers()

    def fail_back(self) -> None:
        assert self._standby
        self._standby.catch_up_with(self.primary)
        self.primary.step_down_for(self._standby)
        self.swap_servers()

    def _new_server(self) -> SimulatedServer:
        return SimulatedServer(self.variant, self._clock, server_id=1)

    def _with_position(self, dump: Dump) -> Dump:
        return replace(
            dump, position=self.primary.end_of_log, header=self.primary.directory.files[-1].events[0]
        )


class WalSite(SimulatedSite[SimulatedPostgreSQL]):
    """PostgreSQL. The standby is stopped until it is needed."""

    _hooks = SimulatedWalEngine()
    _restore = SimulatedWalRestore
    _builtin_databases = ("postgres",)

    def fail_over(self, *, is_behind: bool = False) -> None:
        self.primary, self._standby = self.primary.promote_replica(is_behind=is_behind), self.primary

    def fail_back(self) -> None:
        assert self._standby
        self._standby.take_over_from(self.primary)
        super().swap_servers()

    def swap_servers(self) -> None:
        self.primary.stop()
        super().swap_servers()
        self.primary.start()

    def _new_server(self) -> SimulatedPostgreSQL:
        return SimulatedPostgreSQL(self._clock, self._contents.records)

    def _catalog(self) -> Mapping[str, Any]:
        return {TRANSACTIONS: str(self.primary.directory.transactions)}

    def _make_base_backup(self) -> None:
        look = self.primary.identity()
        tags = replace(
            base_tags(self._new_run(), _CLUSTER, SnapshotType.BASE, FORMAT),
            identity=to_tag(look.identifiers),
            branch=self.primary.branch().tag,
            boot=look.boot,
        )
        span = self.primary.copy_files()
        history = self.primary.directory.history
        backup = BaseBackup("", self.now(), history.timeline, span.start, span.stop)
        catalog = SavedBase(backup, history, major=18, platform="", collations={}, server=[]).catalog
        self._contents.dumps[tags.run] = self._dump(Selection())
        manifest_tags = replace(tags, type=SnapshotType.MANIFEST)
        self._save(manifest_path(_BASE_PATH), manifest_tags, _manifest_of(tags, _BASE_PATH, catalog))
        self._save(_BASE_PATH, tags, bytes(_DUMP_BYTES))


def _manifest_of(tags: SnapshotTags, path: str, catalog: Mapping[str, Any]) -> bytes:
    """Return a manifest that has only the name of its backup, and the `catalog`."""
    unused = ("job", "member", "server_version", "started", "finished", "tool_version")
    section = {"kind": "", "name": "", "offset": 0, "length": _DUMP_BYTES, "algorithm": "", "digest": ""}
    manifest = dict.fromkeys(unused, "") | {
        "run": tags.run,
        "engine": tags.engine,
        "namespace": tags.namespace,
        "cluster": tags.cluster,
        "type": tags.type,
        "path": path,
        "catalog": catalog,
        "format": tags.format,
        "size": _DUMP_BYTES,
        "sections": [section],
    }
    return json.dumps(manifest).encode()
