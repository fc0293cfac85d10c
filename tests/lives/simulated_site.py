"""A site in memory. The rules are those of hasteward; only dumps, servers and restic are imitated."""

from __future__ import annotations

import functools
import itertools
import json
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from datetime import datetime, timedelta

from made_engines import made_engine

from hasteward import ClusterRef, Gap, HastewardError, Selection
from hasteward.domain.backups.naming import Naming
from hasteward.domain.backups.retention_policy import Policy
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
from hasteward_commands.prune.log_rules import decide_logs
from hasteward_commands.prune.rules import decide, keep_bases, snapshots_of
from hasteward_monitoring.scheduling.attention import attention_reasons
from hasteward_pitr.logs.run import LogsOptions, save_logs
from hasteward_pitr.recover.history import ClusterHistory
from hasteward_testing.clock import VirtualClock

from .moves import Variant
from .simulated_engine import DUMP_FILE, Contents, Dump, SimulatedEngine
from .simulated_restore import Choice, HostState, SimulatedRestore
from .simulated_server import Notes, SimulatedServer, Tables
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
from .suggestions import offers_in

_CLUSTER = ClusterRef("simulated", "here", "db")
_PATH = data_path(_CLUSTER, DUMP_FILE)
_KEEP_ONLY_THE_LAST = Policy(last=1, daily=0, weekly=0, monthly=0)
_COMMAND_SECONDS = 5
_DUMP_BYTES = 5000
_HOOKS = SimulatedEngine()


@functools.cache
def _engine() -> Engine:
    """All sites share one engine and one context, because they take longer to make than a life to play."""
    return made_engine(_HOOKS.info(), _HOOKS, frozenset({"identify", "logs", "later_commits"}))


@functools.cache
def _any_context() -> EngineContext:
    return ToyWorld().context()


class SimulatedSite:
    """Implements `Site`."""

    def __init__(self, variant: Variant) -> None:
        self.variant = variant
        self._clock = VirtualClock()
        self._runs = itertools.count(1)
        self._repository = FakeRepository(clock=self._clock)
        self._copy = FakeRepository(clock=self._clock)
        self._contents = Contents()
        self._host_state = HostState()
        self._selection = Selection()
        self.primary = SimulatedServer(variant, self._clock, server_id=1)
        self._standby: SimulatedServer | None = None

    def now(self) -> datetime:
        return self._clock.now()

    def wait(self, period: timedelta) -> None:
        self._clock.sleep(period.total_seconds())

    def fail_over(self) -> None:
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

    def swap_servers(self) -> None:
        assert self._standby
        self.primary, self._standby = self._standby, self.primary

    def replace_servers(self) -> None:
        self._host_state = HostState()
        self._standby = None
        self.primary = SimulatedServer(self.variant, self._clock, server_id=1)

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
            first = last = save_logs(_engine(), self._new_run(), _CLUSTER, self._repository, options)
            if first.backup is not None:
                self._back_up(first.backup, reason=NEW_CHAIN)
                options = replace(options, may_back_up=False)
                last = save_logs(_engine(), self._new_run(), _CLUSTER, self._repository, options)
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
        )

    def restore(self, restore: Restore) -> RestoreAnswer:
        repository = self._copy if restore.from_copy else self._repository
        number_of = functools.partial(self._number_of, repository)
        run = SimulatedRestore(
            ClusterHistory(_engine(), self._new_run(), _CLUSTER, repository),
            self.primary,
            self._contents,
            self._host_state,
            snapshot=self._id_of(repository, restore.snapshot) if restore.snapshot else LATEST,
            force=restore.force,
            databases=() if restore.table else restore.databases,
        )
        try:
            choice = run.choose_logs() if restore.at_latest else run.choose_backup()
            if restore.table:
                self.primary.load(replace(self.primary.directory.tables, notes=choice.tables.notes), "")
                return self._restore_answer()
            was_empty = self.primary.identity().empty
            run.load(choice)
        except HastewardError as error:
            advice = offers_in([error.hint], number_of)
            return replace(
                self._restore_answer(),
                is_refused=True,
                must_choose=error.code == NEWER_LOGS,
                advice=advice,
                error=error.message,
            )
        passed_over = [
            Offer(
                Restore(
                    at_latest=line.logs_until is not None,
                    snapshot=number_of(line.backup.id),
                    databases=line.databases,
                ),
                line.routine,
                line.time,
                line.reason,
            )
            for line in choice.point.passed_over
        ]
        elsewhere = {name for line in choice.point.passed_over for name in line.databases}
        lacks_database = was_empty and not elsewhere.issubset(self.primary.directory.tables.databases)
        return replace(
            self._restore_answer(),
            is_incomplete=choice.tables.notes is Notes.UNREADABLE or lacks_database,
            passed_over=tuple(passed_over),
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
        offers = offers_in(texts, functools.partial(self._number_of, self._repository))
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
        decisions = keep_bases(decide(entries(snapshots), _KEEP_ONLY_THE_LAST, now), logs.bases)
        removed = [*snapshots_of(decisions, kept=False), *logs.removed, *logs.superseded]
        self._remove({snapshot.id for snapshot in removed})
        self._remove(leftovers(self._repository.listed))

    @contextmanager
    def trial(self) -> Iterator[None]:
        listed, dumps = list(self._repository.listed), dict(self._contents.dumps)
        yield
        self._repository.listed, self._contents.dumps = listed, dumps

    def _new_run(self) -> EngineContext:
        self._clock.sleep(_COMMAND_SECONDS)
        _HOOKS.server, _HOOKS.contents = self.primary, self._contents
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
            selection=_engine().layout({}).tag(selection),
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
        dump = self._contents.dumps[tags.run] = self._dump(selection)
        manifest_tags = replace(
            tags,
            type=SnapshotType.MANIFEST,
            follows=IN_ORDER,
            history=earlier.history_tag,
            databases=selection_tag(filter(selection.holds, self.primary.directory.tables.databases)),
            gaps=self._gap_of_notes(tags) if dump.tables.notes is Notes.UNREADABLE else NO_GAPS,
        )
        self._save(manifest_path(_PATH), manifest_tags, _manifest_of(tags))
        self._save(_PATH, tags, bytes(_DUMP_BYTES))
        fork_gaps = earlier.fork.gaps if earlier.fork else ()
        return BackupAnswer(is_saved=True, reports_fork=any(gap.code == FORKED for gap in fork_gaps))

    def _dump(self, selection: Selection) -> Dump:
        directory = self.primary.directory
        tables = directory.tables.only(selection)
        notes = Notes.EMPTY if selection.exclude_table_data else tables.notes
        return Dump(
            number=len(self._contents.dumps) + 1,
            tables=Tables(tables.commits, notes),
            selection=selection,
            lacks_notes=notes is Notes.UNREADABLE or bool(selection.exclude_table_data),
            position=self.primary.end_of_log,
            header=directory.files[-1].events[0],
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

    def _number_of(self, repository: FakeRepository, short_id: str) -> int:
        (backup,) = (snapshot for snapshot in repository.listed if snapshot.id.startswith(short_id))
        return self._contents.dumps[backup.tags.run].number

    def _id_of(self, repository: FakeRepository, number: int) -> str:
        backups = (snapshot for snapshot in repository.listed if snapshot.tags.type == SnapshotType.BACKUP)
        return next(backup.id for backup in backups if self._contents.dumps[backup.tags.run].number == number)


def _manifest_of(tags: SnapshotTags) -> bytes:
    """Return a manifest that only names its backup."""
    unused = ("job", "member", "server_version", "started", "finished", "tool_version")
    section = {"kind": "", "name": "", "offset": 0, "length": _DUMP_BYTES, "algorithm": "", "digest": ""}
    manifest = dict.fromkeys(unused, "") | {
        "run": tags.run,
        "engine": tags.engine,
        "namespace": tags.namespace,
        "cluster": tags.cluster,
        "type": tags.type,
        "path": _PATH,
        "format": tags.format,
        "size": _DUMP_BYTES,
        "sections": [section],
    }
    return json.dumps(manifest).encode()
