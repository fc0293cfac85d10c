"""Restore a proven snapshot into a cluster: choose, gates, plan, confirm, lock, act."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field, replace
from functools import partial
from itertools import pairwise
from typing import NamedTuple

from hasteward.domain.backups.history import by_series
from hasteward.domain.backups.size_check import has_collapsed
from hasteward.domain.capability import Capability
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import HastewardError, Refused
from hasteward.domain.events import StepDone, Warned
from hasteward.domain.hosts.machine import has_given_namespace, is_of_machine
from hasteward.domain.lacks import Lack
from hasteward.domain.plan import Plan
from hasteward.domain.recovery.current_series import databases_in
from hasteward.domain.recovery.other_series import lacking_databases
from hasteward.domain.recovery.owner import SnapshotOwner
from hasteward.domain.recovery.point import OTHER_BRANCH
from hasteward.domain.recovery.request import LATEST, LATEST_VERIFIED, PassedOver, Recipient, RecoveryPoint
from hasteward.domain.recovery.survival import newer_data_note
from hasteward.domain.restore.skipped_objects import OBJECT_FAILED
from hasteward.domain.server_states import DataOperation, ServerState, reaction_to
from hasteward.domain.snapshots.gaps import SHRUNK, BackupGap
from hasteward.domain.snapshots.identity import Identity, describe
from hasteward.domain.snapshots.listing import Snapshot, SnapshotEntry, entries, manifest_path
from hasteward.domain.snapshots.log_chains import log_chains
from hasteward.domain.snapshots.manifest import Manifest
from hasteward.domain.snapshots.relation import DataState
from hasteward.domain.snapshots.selection import WHOLE, Selection
from hasteward.domain.suggestion import Flags, Hint, Suggestion, with_flags
from hasteward.domain.units import duration, size
from hasteward.pipelines.common.approval import guarded, with_shared_host
from hasteward.pipelines.extract.run import extract
from hasteward.pipelines.restore import destination
from hasteward.pipelines.restore.backup_lacks import BackupLacks
from hasteward.pipelines.restore.existing_table import existing_table_hint
from hasteward.pipelines.restore.live_copy import LiveCopy
from hasteward.pipelines.restore.missing_rows import MissingRows
from hasteward.pipelines.restore.origin import origin_of
from hasteward.pipelines.snapshots.catalog import holdings_of
from hasteward.pipelines.snapshots.dump_choice import choose_point, is_capture
from hasteward.pipelines.snapshots.hold import snapshot_hold
from hasteward.pipelines.snapshots.manifests import manifest_of, require_format, require_proven
from hasteward.pipelines.snapshots.missing_rows import TableWithoutRows, tables_without_rows
from hasteward.pipelines.snapshots.ownership import identify_while_opening, if_identifying
from hasteward.pipelines.snapshots.sections import StoredSections, StoredTree
from hasteward.plugins import Engine
from hasteward.ports.context import EngineContext, Reporter, RestoreOptions, RestoreOutcome
from hasteward.ports.lineage import Lineage
from hasteward.ports.repository import Repository

#: So much of the dump stays in memory, because a plan reads roles, privileges and small databases too.
_HEAD_BYTES = 16 * 1024 * 1024


@dataclass(frozen=True, slots=True)
class RestoreParameters:
    """What to restore, and how.

    `snapshot` is an id, ``latest`` or ``latest-verified``. `options.instance` selects the capture of that
    member. `agreed` is True if the plan needs no confirmation. `command` is the user's command, for hints.
    `lineage` records which cluster the data came from. `selection` is what the cluster's backups are known to
    hold. `plain_command` is `command` without the options of this restore. `point` is set if a recovery has
    chosen the snapshot, and has reported what it passes over. `base_gaps` are the gaps of the backup that the
    recovery began with. `require_allowed` raises if whoever asks may not have a snapshot. For `was_latest`
    see `Wish`. `imported` makes a proven dump of another tool's snapshot, or returns None in a dry run.
    """

    snapshot: str = LATEST
    options: RestoreOptions = field(default_factory=RestoreOptions)
    agreed: bool = False
    command: str = ""
    lineage: Lineage | None = None
    selection: Selection = WHOLE
    plain_command: str = ""
    point: RecoveryPoint | None = None
    repository_flags: tuple[str, ...] = ()
    base_gaps: tuple[BackupGap, ...] = ()
    require_allowed: Callable[[Snapshot], None] = lambda _: None
    was_latest: bool = False
    imported: Callable[[SnapshotEntry], SnapshotEntry | None] = lambda entry: entry

    def line_about(self, data: PassedOver) -> str:
        """Return the line that says why data is passed over, with commands that can be pasted."""
        return data.line(self.command, self.repository_flags)


@dataclass(frozen=True, slots=True)
class RestoreResult:
    """The result of a restore, and the ids of the snapshot that was used and of its manifest.

    `way_back` is the command that restores the replaced data, if that was saved in the repository.
    `lacks` is all that has not come back. `passed_over` is the data that was not taken, although it is newer
    or may hold other commits.
    """

    snapshot: str
    outcome: RestoreOutcome
    seconds: float
    dry_run: bool = False
    manifest: str = ""
    way_back: str = ""
    lacks: tuple[Lack, ...] = ()
    passed_over: tuple[PassedOver, ...] = ()


def restore(
    engine: Engine,
    context: EngineContext,
    cluster: ClusterRef,
    repository: Repository,
    request: RestoreParameters,
) -> RestoreResult:
    """Restore a snapshot into `cluster`.

    The engine's hook checks its own gates and drafts the plan. Steps 2 to 5 run when the hook asks for
    approval, before it changes anything.
    """
    engine.require(Capability.RESTORE)
    destination.require_offered(engine, context, request.options)
    if not request.options.keep_old and not engine.sees_options(Capability.RESTORE):
        text = f"--no-keep-old has no effect on engine {engine.info.name}, which may keep the replaced data"
        context.reporter.emit(Warned("option.unused", text))
    request = replace(request, command=request.command or Suggestion("restore", cluster.flags))
    _require_no_host_repair(engine, context, cluster)
    context = with_shared_host(engine, context, cluster)
    named = (*request.options.databases, request.options.rename)
    copies_database = bool(request.options.rename) and not request.options.table
    # On a shared server, a copy made with --as belongs to this cluster, whatever the cluster selects.
    share = replace(context.share, claims=copies_database)
    context = replace(context, databases=tuple(name for name in named if name), share=share)
    look = identify_while_opening(engine, context, cluster, repository)
    run = _RestoreRun(engine, context, cluster, repository, request, if_identifying(look), look)

    # 1. choose
    chosen = run.choose()
    begun = context.clock.monotonic()
    entry = run.dump_of(chosen)
    if entry is None:
        planned = RestoreOutcome(planned_only=True)
        return RestoreResult(chosen.snapshot.id, planned, 0.0, dry_run=True, passed_over=run.passed_over)
    with run.opened(entry) as source:

        def confirm(plan: Plan) -> bool:
            # 2. gates
            manifest = source.manifest  # The first access also checks the manifest.
            lost = run.require_rows(entry, manifest, plan)
            lacks = run.read_lacks(entry, manifest, plan)
            forced = with_flags(request.command, snapshot=entry.snapshot.short_id, force=True)
            lost += lacks.require_live_rows(plan, forced)
            run.require_identity(chosen)
            if request.options.may_replace_table and plan.gives_up:
                run.require_own_backup(chosen)
            # 3. plan
            plan = run.complete_plan(lacks.added_to(plan), entry, lost)
            # 4. confirm
            confirmed = context.approve(plan)
            if confirmed:
                run.record_origin(chosen)
            return confirmed

        # 5. lock, as soon as `confirm` has returned True
        hold = snapshot_hold(repository, entry.snapshot, early=request.agreed)
        with guarded(context, confirm=confirm, hold=hold, lock=cluster) as leased:

            def approve(plan: Plan) -> bool:
                is_approved = leased.approve(plan)
                # A repair may have begun and died while the plan waited for its confirmation.
                _require_no_host_repair(engine, context, cluster)
                return is_approved

            # 6. act
            outcome, way_back = run.act(replace(leased, approve=approve), entry, source)
    seconds = round(context.clock.monotonic() - begun, 3)
    return RestoreResult(
        entry.snapshot.id,
        outcome,
        seconds,
        dry_run=outcome.planned_only,
        manifest=entry.manifest_id,
        way_back=way_back,
        lacks=run.lacks_after(outcome),
        passed_over=run.passed_over,
    )


def _require_no_host_repair(engine: Engine, context: EngineContext, cluster: ClusterRef) -> None:
    """Refuse a restore on a host beside a repair. In Kubernetes, the engine sees the repair's fences."""
    if context.via is not None and engine.supports(Capability.HEAL):
        from hasteward.pipelines.common.journal import require_no_open_repair

        require_no_open_repair(context, cluster)


def report_passed_over(
    reporter: Reporter, passed_over: Sequence[PassedOver], request: RestoreParameters
) -> tuple[str, ...]:
    """Warn of the data that is passed over, unless that is routine. Return all lines, for the plan."""
    lines = tuple(map(request.line_about, passed_over))
    for data, line in zip(passed_over, lines, strict=True):
        if not data.routine:
            reporter.emit(Warned(data.code, line))
    return lines


class _Shrinkage(NamedTuple):
    """A sudden loss of size: the id of the last backup before it ("" if there is none), and a message."""

    last_good_id: str = ""
    text: str = ""


@dataclass(slots=True)
class _RestoreRun:
    """The steps of one restore, in their order."""

    engine: Engine
    context: EngineContext
    cluster: ClusterRef
    repository: Repository
    request: RestoreParameters
    identity: Identity | None
    #: what the target has told about itself, even if that includes no identifiers
    look: Identity | None
    #: checks that a snapshot is of this cluster; None with ``--from-cluster``, or if there is no identity
    owner: SnapshotOwner | None = None
    #: why the snapshot may not be the expected one; whoever confirms a plan must see it, too
    older: tuple[str, ...] = ()
    passed_over: tuple[PassedOver, ...] = ()
    #: whether the target's log is being saved, and so will have the restore too
    is_logged: bool = False
    #: what the backup lacks, and what the engine's plan adds to that; known once the plan is made
    backup_lacks: BackupLacks | None = None
    planned_lacks: tuple[Lack, ...] = ()
    #: the commits in saved logs that no replay can add to the backup
    stranded: tuple[Lack, ...] = ()

    @property
    def by_id(self) -> bool:
        """Whether the user has named the snapshot by its id."""
        return self.request.snapshot not in {LATEST, LATEST_VERIFIED}

    def choose(self) -> SnapshotEntry:
        """Return the snapshot to restore.

        This also sets `owner`, for the later checks that the snapshot is this cluster's, `passed_over`, and
        `older`, the lines that the plan repeats.
        """
        context = self.context
        request = self.request
        options = request.options
        source = options.from_cluster or self.cluster
        snapshots = self.repository.snapshots()
        holdings = holdings_of(
            snapshots, context.clock.now(), str(source) if options.instance is None else ""
        )
        own_chains = log_chains(snapshots, str(self.cluster)) if options.from_cluster else holdings.chains
        identifiers = self.identity.identifiers if self.identity else {}
        chain = next((chain for chain in own_chains if chain.is_of(identifiers)), None)
        self.is_logged = chain is not None and not chain.own_break
        if options.from_cluster:
            destination.require_backups(holdings.entries, options.from_cluster)
        elif self.identity is not None:
            origin = request.lineage.origin(self.identity.identifiers) if request.lineage else {}
            operation = DataOperation.ADD_TABLE if options.table else DataOperation.RESTORE
            force = reaction_to(ServerState.NAMESAKE, operation).admits(force=options.force)
            if is_of_machine(identifiers):  # A person has said that it takes the place of another.
                force |= options.original_is_gone or has_given_namespace(identifiers)
            self.owner = SnapshotOwner(self.cluster, self.identity, force, request.command, origin)
        target = Recipient(
            self.look,
            self.owner,
            request.command,
            refuses_forks=True,
            refuses_namesakes=bool(options.from_cluster),
            refuses_successor=True,
        )
        point = choose_point(
            self.engine,
            self.repository,
            request.snapshot,
            self.engine.layout(context.options),
            cluster=source,
            instance=options.instance,
            selected=request.selection,
            target=target,
            tell=context.reporter.emit,
            databases=options.databases,
            table=options.table,
            holdings=holdings,
            was_latest=request.was_latest,
        )
        request.require_allowed(point.entry.snapshot)
        if (point.later_logs or point.stranded_logs) and not (options.is_copy or options.only_adds):
            from hasteward.pipelines.restore.later_logs import LaterLogsGate

            gate = LaterLogsGate(self.engine, context, self.cluster, self.repository, self.look)
            if request.snapshot == LATEST:
                gate.require_none(point, request.command, options.databases)
            self.stranded = gate.stranded_commits(point)
        self._report(point)
        if not self.by_id:
            self._check_size(point.entry)
        return point.entry

    def _report(self, point: RecoveryPoint) -> None:
        """Emit the warnings about the chosen data, and keep those that the plan repeats."""
        request = self.request
        for warning in point.warnings:
            if warning.code != OTHER_BRANCH:
                self.context.reporter.emit(warning)
            elif not request.options.from_cluster:  # Another cluster is always on another branch.
                self.context.reporter.emit(warning)
                self.older += (warning.text,)
        if request.point:
            self.passed_over = request.point.passed_over
            self.older += tuple(map(request.line_about, self.passed_over))
        else:
            self.passed_over = point.passed_over
            self.older += report_passed_over(self.context.reporter, point.passed_over, request)

    def _check_size(self, entry: SnapshotEntry) -> None:
        """Warn if the latest backup has shrunk, or raise Refused if it also comes from a new host.

        A replacement host may have been backed up before its data was restored, and not all data has
        identifiers that reveal this. The host name does, except on Kubernetes, where each backup runs in a
        new pod.
        """
        gap = next((gap for gap in entry.gaps if gap.code == SHRUNK and not gap.accepted), None)
        last_good_id, text = (
            _Shrinkage(gap.last_without, gap.text) if gap else self._find_unrecorded_collapse(entry)
        )
        if not last_good_id:
            return
        newest = entry.snapshot
        command = self.request.command
        earlier_hint = Hint("for the data as it was before: ", with_flags(command, snapshot=last_good_id[:8]))
        hosts = {snapshot.id: snapshot.tags.host for snapshot in self.repository.snapshots()}
        is_new_host = hosts.get(last_good_id, "") not in {"", newest.tags.host}
        is_identified = bool(newest.identifiers) and not is_of_machine(newest.identifiers)
        if is_new_host and self.context.via is not None and not is_identified:
            raise Refused(
                f"the newest backup, {newest.short_id}, is of a new host, and {text}",
                hint=Hint(
                    earlier_hint,
                    "; for that of the new host: ",
                    with_flags(command, snapshot=newest.short_id),
                ),
                code="snapshot.successor",
            )
        self.context.reporter.emit(Warned("snapshot.shrunk", Hint(f"{text}; ", earlier_hint)))

    def _find_unrecorded_collapse(self, entry: SnapshotEntry) -> _Shrinkage:
        """Find the last backup before a sudden drop in size, if `entry` was copied from another repository.

        A backup normally records such a drop itself, as a gap. The first backup in a new repository cannot,
        as it has nothing to be compared with. So its copy is compared with the older backups here. The result
        is empty if there is no drop, or if a gap records it already.
        """
        newest = entry.snapshot
        if not newest.copied or newest.size is None:
            return _Shrinkage()
        listed = entries(self.repository.snapshots())
        proven = [other for other in listed if other.proven and not other.snapshot.is_recovered]
        series = [
            other
            for other in proven
            if other.position <= entry.position and _is_same_series(other.snapshot, newest)
        ]
        for newer, older in pairwise(series):
            if any(gap.code == SHRUNK for gap in newer.gaps):
                break
            usual = older.snapshot.size or 0
            if has_collapsed(max(newest.size, newer.snapshot.size or 0), usual):
                text = f"the backup has shrunk to {size(newest.size)}, from {size(usual)}"
                return _Shrinkage(older.snapshot.id, text)
        return _Shrinkage()

    def dump_of(self, chosen: SnapshotEntry) -> SnapshotEntry | None:
        """Return the dump to load: `chosen` itself, or the one that is made from its files or foreign dump.

        Making that dump has a plan of its own. Return None if that plan is not approved.
        """
        if not chosen.snapshot.tags.proof:
            return self.request.imported(chosen)
        if not is_capture(self.engine, chosen):
            return chosen

        def confirm(plan: Plan) -> bool:
            self.require_identity(chosen)
            return self.context.approve(replace(plan, notes=(*plan.notes, *self.older)))

        return extract(self.engine, self.context, self.cluster, self.repository, chosen, confirm=confirm)

    @contextmanager
    def opened(self, entry: SnapshotEntry) -> Iterator[StoredSections]:
        """Yield a reader for the snapshot, and let restic begin to read in the background.

        restic takes as long to open the repository as the engine takes for its gates, so the manifest is
        requested now. So is the data, if no confirmation is needed. Nothing is loaded before the gates have
        passed.
        """
        repository = self.repository
        snapshot = entry.snapshot
        require_proven(entry)
        if entry.manifest is None:
            repository.prefetch("read_small", entry.manifest_id, manifest_path(snapshot.path))
        with ExitStack() as stack:
            chunks = None
            if self.request.agreed and not snapshot.is_tree:
                stall = self.context.tuning.stall_seconds
                chunks = stack.enter_context(repository.read(snapshot.id, snapshot.path, stall_seconds=stall))
            source_type = StoredTree if snapshot.is_tree else StoredSections
            manifest = partial(self._checked_manifest, entry)
            yield source_type(self.context, repository, snapshot, manifest, chunks, head_bytes=_HEAD_BYTES)

    def _checked_manifest(self, entry: SnapshotEntry) -> Manifest:
        """Read the manifest, and check that the snapshot has the right format and the requested data."""
        manifest = manifest_of(self.repository, entry)
        snapshot = entry.snapshot
        require_format(snapshot, manifest, self.engine.info.name, self.engine.layout(self.context.options))
        self._require_table_rows(entry, manifest)
        destination.require_in_backup(manifest, self.request.options.databases, self.request.options.table)
        text = f"snapshot {snapshot.short_id} of {manifest.dated} is proven"
        self.context.reporter.emit(StepDone("repository", text))
        return manifest

    def _require_table_rows(self, entry: SnapshotEntry, manifest: Manifest) -> None:
        """Raise InvalidInput if the table that ``--table`` names could not be read for this backup."""
        options = self.request.options
        named = self._tables_without_rows(entry, manifest) if options.table else []
        if unread := [table for table in named if table.is_unread]:
            raise self._missing_rows(entry, unread).not_in_backup()

    def require_rows(self, entry: SnapshotEntry, manifest: Manifest, plan: Plan) -> tuple[str, ...]:
        """Refuse to empty tables whose rows are not in the backup. Returns what ``--force`` gives up."""
        options = self.request.options
        if options.only_adds or (self.identity and self.identity.empty):
            return ()
        missing = self._tables_without_rows(entry, manifest)
        emptied = [table for table in missing if plan.gives_up or not table.is_unread]
        if not emptied:
            return ()
        rows = self._missing_rows(entry, emptied)
        # Nobody chose to go without an unread table, so a force from the configuration does not cover it.
        is_forced = options.explicit_force if any(table.is_unread for table in emptied) else options.force
        if not is_forced:
            raise rows.refusal()
        return (f"the rows of {rows.names}, which are not in the backup",)

    def read_lacks(self, entry: SnapshotEntry, manifest: Manifest, plan: Plan) -> BackupLacks:
        """Return what the backup lacks, and keep that and the lacks of the engine's plan for the result."""
        request = self.request
        unread = [table for table in self._tables_without_rows(entry, manifest) if table.is_unread]
        rows = list(self._missing_rows(entry, unread).lacks())
        if entry.snapshot.is_recovered or (self.look and self.look.empty):
            rows += lacking_databases(self.passed_over, databases_in(entry) or (), request.command)
        rows += self.stranded
        self.backup_lacks = BackupLacks(entry.gaps, rows, request.options, request.command, request.base_gaps)
        self.planned_lacks = plan.lacks
        return self.backup_lacks

    def lacks_after(self, outcome: RestoreOutcome) -> tuple[Lack, ...]:
        """Return all that the restore lacks; nothing if it was only planned."""
        if outcome.planned_only or self.backup_lacks is None:
            return ()
        return self.backup_lacks.after(self.planned_lacks, outcome)

    def _tables_without_rows(self, entry: SnapshotEntry, manifest: Manifest) -> list[TableWithoutRows]:
        """Return those of the tables to restore whose rows are not in the backup."""
        options = self.request.options
        restored = Selection(options.databases)
        tables = [table for table in tables_without_rows(entry, manifest) if restored.holds(table.database)]
        return [table for table in tables if not options.table or table.is_named(options.table)]

    def _missing_rows(self, entry: SnapshotEntry, tables: Sequence[TableWithoutRows]) -> MissingRows:
        request = self.request
        return MissingRows(
            self.repository,
            entry,
            tables,
            request.options,
            command=request.command,
            plain_command=request.plain_command or request.command,
            features=self.engine.layout(self.context.options).features,
        )

    def require_identity(self, chosen: SnapshotEntry) -> None:
        """Raise Refused if ``latest`` may be another cluster's, because the target could not be identified.

        This runs after the engine's own gates, which usually know why the cluster does not answer.
        """
        if self.owner and not self.by_id:
            self.owner.require_identity(chosen.snapshot)

    def require_own_backup(self, chosen: SnapshotEntry) -> None:
        """Raise Refused if ``latest`` would replace a table with rows of another cluster of the same name.

        ``--force`` may have been given only to replace the table, so it does not accept such rows.
        """
        if self.owner and not self.by_id:
            self.owner.require_own(chosen)

    def complete_plan(self, plan: Plan, entry: SnapshotEntry, lost: tuple[str, ...]) -> Plan:
        """Return the engine's plan, plus what only core knows: the snapshot's origin, and the duration.

        `lost` describes further data that the restore gives up.
        """
        options = self.request.options
        notes = [*plan.notes, *destination.plan_notes(entry.snapshot, self.cluster, options)]
        snapshot = entry.snapshot
        if plan.gives_up and (
            newer := newer_data_note(DataState.of_backup(snapshot), self.look, snapshot.time)
        ):
            notes.insert(0, newer)
        original_may_run = not (
            options.original_is_gone or options.only_adds or is_of_machine(snapshot.identifiers)
        )
        if original_may_run and self.owner and self.owner.is_foreign(entry.snapshot):
            notes.append(
                "events and jobs in this backup will run here; if the original server still runs,"
                f" restore a copy with --from-cluster {entry.snapshot.cluster}"
            )
        if self.is_logged:
            notes.append(
                "the server logs the restore, so the saved logs grow by about twice the restored dump"
            )
        if entry.forecast is not None and not options.table:
            expected = f"{duration(entry.forecast)} for the whole backup"
            notes.append(f"expected duration: {expected}, estimated from hasteward verify")
        # The identifiers keep the plan's token from confirming a restore into a recreated cluster.
        identifiers = describe(self.identity.identifiers) if self.identity else ""
        about = (str(self.cluster), identifiers, entry.snapshot.id, repr(options), *option_markers(options))
        plan = replace(plan, gives_up=(*plan.gives_up, *lost), notes=(*notes, *self.older), about=about)
        command = with_flags(self.request.command, snapshot=entry.snapshot.short_id)
        return with_alternatives(plan, command, options)

    def act(
        self, leased: EngineContext, entry: SnapshotEntry, source: StoredSections
    ) -> tuple[RestoreOutcome, str]:
        """Call the engine's hook. Return its outcome, and the way back if it has saved the live data."""
        request = self.request
        command = with_flags(request.command, snapshot=entry.snapshot.short_id)
        plain_command = request.plain_command or request.command
        copy = LiveCopy(self.engine, leased, self.cluster, self.repository, command, plain_command)
        is_empty = self.look is not None and self.look.empty
        origin = origin_of(
            entry,
            request.options,
            states=request.point.states if request.point else (),
            refilled=leased.clock.now() if is_empty else None,
        )
        context = replace(leased, save_live_data=copy.save, origin=origin.text)
        try:
            outcome = self.engine.hooks.restore(
                context=context, cluster=self.cluster, source=source, options=request.options
            )
        except HastewardError as error:
            self.add_next_command(error, entry)
            if copy.way_back:
                error.add_hint(Hint("for the data as it was before: ", copy.way_back))
            raise
        return outcome, copy.way_back

    def add_next_command(self, error: HastewardError, entry: SnapshotEntry) -> None:
        """Complete the hint of an engine, which does not know the user's command."""
        command = self.request.command
        short_id = entry.snapshot.short_id
        if error.code == "restore.no_such_table":
            databases = self.request.options.databases
            error.hint += Hint("\n", Suggestion("ls", snapshot=short_id, database=databases))
        elif error.code == "restore.no_such_file":
            error.hint += _previous_backup_hint(self.repository, entry, command)
        elif error.is_of_existing_table:
            error.hint = existing_table_hint(self.engine, self.request.options, command, snapshot=short_id)
        elif error.is_forcible:
            purpose = "to continue without it" if error.code == OBJECT_FAILED else "to continue anyway"
            error.add_hint(
                Hint(f"{purpose}: ", with_flags(command, Flags(snapshot=short_id), error.forcing_flag))
            )

    def record_origin(self, chosen: SnapshotEntry) -> None:
        """Record which other cluster the data comes from, unless the restore only adds to the live data.

        If the restore is interrupted, or restores one database at a time, the same command can then continue
        without a confirmation.
        """
        owner, lineage = self.owner, self.request.lineage
        if owner and lineage and owner.is_foreign(chosen.snapshot) and not self.request.options.only_adds:
            lineage.remember(owner.identity.identifiers, chosen.snapshot.identifiers)


def option_markers(options: RestoreOptions) -> tuple[str, ...]:
    """Return what the options that are not in the repr add to `Plan.about`, and so to the plan's token.

    For example, the token of an exact restore must not confirm a restore that skips objects.
    """
    markers = {
        "skip-broken": options.skip_broken,
        "replace-table": options.replace_table,
        f"owner {options.owner}": options.owner,
    }
    return tuple(marker for marker, is_given in markers.items() if is_given)


def with_alternatives(plan: Plan, command: str, options: RestoreOptions) -> Plan:
    """Return `plan` with a note for each of its alternatives. `command` repeats the restore."""
    if options.explicit_force:
        command = with_flags(command, force=True)
    notes = [Hint(f"{purpose}: ", with_flags(command, flags)) for purpose, flags in plan.alternatives]
    return replace(plan, notes=(*plan.notes, *notes), alternatives=())


def _is_same_series(first: Snapshot, second: Snapshot) -> bool:
    return first.path == second.path and first.tags.selection == second.tags.selection


def _previous_backup_hint(repository: Repository, taken: SnapshotEntry, command: str) -> str:
    """Return a hint to try the previous backup, because `taken` lacks a requested file; "" if it is the
    first.

    A manifest lists no files, so there is no search for the backup that has the file.
    """
    proven = [entry for entry in entries(repository.snapshots()) if entry.proven]
    for series in by_series(proven):
        for newer, older in pairwise(series):
            if newer.snapshot.id != taken.snapshot.id:
                continue
            snapshot = older.snapshot
            return Hint(
                f"; if it was deleted before this backup, try that of {snapshot.time:%Y-%m-%d %H:%M} UTC: ",
                with_flags(command, snapshot=snapshot.short_id),
            )
    return ""
