"""Restore a past moment: recover it in a scratch server, save a dump of that, and restore the dump.

One plan is confirmed, before the recovery. The cluster is locked only for the restore, so that backups and
repairs go on meanwhile.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta
from functools import partial

from hasteward.domain.capability import Capability
from hasteward.domain.errors import HastewardError, Refused, Untried
from hasteward.domain.events import Gap, Planned, StepDone, Warned
from hasteward.domain.lacks import Lack, LackKind
from hasteward.domain.moment import format_moment
from hasteward.domain.plan import Plan, Reversal, Step, outdated
from hasteward.domain.recovery.named import snapshot_by_id
from hasteward.domain.recovery.other_series import lacking_databases
from hasteward.domain.recovery.passed_over import OF_OTHER_HISTORY
from hasteward.domain.recovery.point import doubts_about
from hasteward.domain.recovery.request import LATEST, PassedOver, RecoveryPoint
from hasteward.domain.recovery.survival import newer_data_note
from hasteward.domain.restore.gap_lacks import RestoredPart, is_lack
from hasteward.domain.restore.skipped_objects import MAY_SKIP
from hasteward.domain.snapshots.descriptions import describe_snapshot
from hasteward.domain.snapshots.gaps import UNREAD_TABLE, BackupGap
from hasteward.domain.snapshots.listing import SnapshotEntry, SnapshotType, data_path, entries
from hasteward.domain.snapshots.origins import DataOrigin
from hasteward.domain.snapshots.relation import DataState
from hasteward.domain.snapshots.selection import Selection
from hasteward.domain.snapshots.tags import SnapshotTags
from hasteward.domain.suggestion import Flags, Hint, with_flags
from hasteward.pipelines.backup.run import base_tags, save_proven
from hasteward.pipelines.backup.sink import SnapshotSink
from hasteward.pipelines.restore import destination
from hasteward.pipelines.restore.backup_lacks import BackupLacks
from hasteward.pipelines.restore.missing_rows import NOT_READ
from hasteward.pipelines.restore.run import (
    RestoreParameters,
    RestoreResult,
    option_markers,
    report_passed_over,
    restore,
    with_alternatives,
)
from hasteward.pipelines.snapshots.hold import shared_lock
from hasteward.pipelines.snapshots.manifests import manifest_of
from hasteward.pipelines.snapshots.missing_rows import tables_without_rows
from hasteward.ports.context import DumpOptions, DumpProof, RestoreOptions, RestoreOutcome
from hasteward.ports.lineage import Lineage
from hasteward.ports.repository import Repository
from hasteward_pitr.port import (
    KeptServer,
    LastCommit,
    LoggedChange,
    PlannedRecovery,
    RecoveredServer,
    RecoveryOptions,
    RecoveryTarget,
)
from hasteward_pitr.recover.hints import newer_backup_error, suggesting_alternatives, target_flags
from hasteward_pitr.recover.history import ClusterHistory
from hasteward_pitr.recover.saved_logs import SavedRoute

#: how long a prune keeps a recovered snapshot
_LIFETIME = timedelta(days=7)


@dataclass(frozen=True, slots=True)
class RecoveryResult:
    """The result of a point-in-time restore.

    `last_commit` is None in a dry run, and `expires` is None if no snapshot was saved. `saved_until` is
    where the logs end if they were read from the repository.
    """

    restore: RestoreResult
    last_commit: LastCommit | None = None
    expires: datetime | None = None
    server: KeptServer | None = None
    saved_until: datetime | None = None


def recover(
    history: ClusterHistory,
    request: RestoreParameters,
    asked: RecoveryOptions,
    spare: Callable[[], Repository] | None = None,
) -> RecoveryResult:
    """Recover a past moment in a scratch server, and restore its data into the cluster.

    `asked` names the moment, and `request` says how to restore. Nothing is restored if the scratch server is
    to be kept and no database is named. If `request` names a backup, the saved logs after it are used.
    `spare` returns a repository for the recovered dump if the cluster's is read-only or full.
    """
    engine = history.engine
    context = history.context
    begun = context.clock.monotonic()
    engine.require(Capability.RECOVER)
    destination.require_offered(engine, context, request.options)
    is_restored = bool(request.options.databases) or not (asked.keep or asked.into)
    route = SavedRoute(
        history,
        asked.target,
        request.lineage,
        snapshot=request.snapshot,
        command=with_flags(request.command, target_flags(asked)) if is_restored else "",
        force=request.options.force,
        selection=request.selection.only(request.options.databases),
    )
    options = _with_restore(request, asked, route) if is_restored else asked
    recovery = _Recovery(history, options, route, request)
    if asked.into and (outdated := route.point.outdated):
        raise newer_backup_error(route.point.entry.snapshot, outdated, request.command, asked)
    try:
        planned = recovery.plan()
    except Refused, Untried:
        if options.keep or route.point.outdated is None:
            raise
        return _restore_newer_backup(history, request, route.point)
    if planned.base:
        request.require_allowed(snapshot_by_id(history.listing, planned.base).snapshot)
    newer_part = route.point.newer_part
    if newer_part and not options.keep and _has_all_of(newer_part.entry, planned, options.selection):
        return _restore_newer_backup(history, request, newer_part)
    replayed = recovery.replay(planned, spare)
    if replayed is None:
        outcome = RestoreOutcome(planned_only=True)
        return RecoveryResult(RestoreResult("", outcome, 0.0, dry_run=True, passed_over=recovery.passed_over))

    result = RestoreResult("", RestoreOutcome(), 0.0)
    if options.restore:
        point = replace(route.point, passed_over=recovery.passed_over, states=())
        request = replace(request, snapshot=replayed.snapshot, options=options.restore, point=point)
        request = replace(request, base_gaps=_base_gaps(history, planned))
        result = _restore_recovered(history, request, replayed)
    seconds = round(context.clock.monotonic() - begun, 3)
    result = replace(result, seconds=seconds, passed_over=recovery.passed_over)
    return RecoveryResult(
        result, replayed.last_commit, replayed.expires, replayed.server, planned.saved_until
    )


def _has_all_of(backup: SnapshotEntry, planned: PlannedRecovery, wanted: Selection) -> bool:
    """Return whether a backup selects all `wanted` databases that exist at the end of the saved logs."""
    if planned.saved_until is None or planned.databases is None:
        return False
    return all(map(Selection.of(backup.snapshot.selection).holds, filter(wanted.holds, planned.databases)))


def _restore_newer_backup(
    history: ClusterHistory, request: RestoreParameters, point: RecoveryPoint
) -> RecoveryResult:
    """Answer ``--at latest`` with a backup, for a server that was lost before the next logs were saved."""
    backup = point.entry.snapshot
    text = f"backup {describe_snapshot(backup)} is newer than the saved logs, and takes their place"
    if point.outdated and not point.outdated.precedes(backup):
        text = f"no saved logs continue backup {describe_snapshot(backup)}, so it is taken as it is"
    history.context.reporter.emit(Warned("recovery.newer_backup", text))
    report_passed_over(history.context.reporter, point.passed_over, request)
    request = replace(request, snapshot=backup.id, point=point)
    return RecoveryResult(
        restore(history.engine, history.context, history.cluster, history.repository, request)
    )


def recover_snapshot(
    history: ClusterHistory, asked: RecoveryOptions, command: str, lineage: Lineage | None = None
) -> SnapshotEntry | None:
    """Save a past moment as a recovered snapshot, so that ``diff --rows`` can compare it.

    Nothing is restored. `command` is the user's command, for hints. Return None in a dry run.
    """
    route = SavedRoute(history, asked.target, lineage, selection=asked.selection)
    options = replace(asked, compares=True, selection=_saved_selection(route))
    recovery = _Recovery(history, options, route, RestoreParameters(command=command))
    replayed = recovery.replay(recovery.plan())
    if replayed is None:
        return None
    return snapshot_by_id(entries(history.repository.snapshots()), replayed.snapshot)


@dataclass(frozen=True, slots=True)
class _ReplayResult:
    """The result of a recovery in a scratch server.

    `plan` is the plan that was approved. `snapshot` lies in `store`, and is "" if nothing was saved.
    `expires` is None unless it outlasts the run.
    """

    plan: Plan
    last_commit: LastCommit
    snapshot: str
    store: Repository
    expires: datetime | None
    server: KeptServer | None


class _Recovery:
    """A recovery in a scratch server. `request` has the user's command, for hints."""

    def __init__(
        self, history: ClusterHistory, asked: RecoveryOptions, route: SavedRoute, request: RestoreParameters
    ) -> None:
        self._history = history
        self._asked = asked
        self._options = _with_backups(history, asked, route)
        self._route = route
        self._request = request
        self._command = request.command
        self._named = Flags(snapshot=None if route.snapshot == LATEST else route.snapshot)
        #: what a restore passes over; it is known once the plan is made
        self.passed_over: tuple[PassedOver, ...] = ()

    def _suggesting_alternatives(self) -> AbstractContextManager[None]:
        return suggesting_alternatives(self._history, self._options, self._command, self._named)

    def plan(self) -> PlannedRecovery:
        """Let the engine plan the recovery."""
        history = self._history
        spec = history.engine.require(Capability.RECOVER)
        if self._named and self._route.point.outdated:
            raise Refused(
                f"no saved logs continue snapshot {self._route.point.entry.snapshot.short_id}",
                hint="omit the moment for that backup as it is",
                code="recovery.no_saved_logs",
            )
        # A recovery changes no live data, so it gets an empty `check_lease`: the real one also triggers the
        # guards that run before the first such change.
        context = replace(history.context, check_lease=lambda: None)
        with self._suggesting_alternatives():
            try:
                return spec.recover(context=context, cluster=history.cluster, options=self._options)
            except Refused as refusal:
                if self._asked.target.before and refusal.code.startswith("recovery."):
                    self._suggest_earlier_logs(refusal)
                raise

    def _suggest_earlier_logs(self, refusal: Refused) -> None:
        """Ids of transactions repeat in a new log, so the user has to say that an earlier one is meant."""
        if self._asked.restore and (earlier := self._route.point.earlier):
            refusal.add_hint(
                Hint(
                    f"if the id is from the saved logs that end at {format_moment(earlier.time)}: ",
                    with_flags(self._command, target_flags(self._asked), snapshot=earlier.backup.short_id),
                )
            )

    def _still_passed_over(self, planned: PlannedRecovery) -> Iterator[PassedOver]:
        """Yield what the recovery passes over, now that the engine has chosen its backup and its logs."""
        has_own_logs = planned.saved_until is None
        for data in self._route.point.passed_over:
            if not data.databases:
                # The server's own logs reach the present, so no backup of that server has more.
                if not has_own_logs or data.code in OF_OTHER_HISTORY:
                    yield data
                continue
            is_dumped = set(data.databases) <= set(self._asked.selection.databases)
            if is_dumped or (has_own_logs and data.routine):
                continue
            reaches_moment = has_own_logs or (data.logs_until and not self._asked.target.latest)
            yield replace(data, moment=target_flags(self._asked)) if reaches_moment else data

    def _report_choice(self, planned: PlannedRecovery) -> list[str]:
        """Warn of what the restore passes over or leaves out, and return the lines for the plan."""
        reporter = self._history.context.reporter
        point = self._route.point
        self.passed_over = tuple(self._still_passed_over(planned))
        lines = list(report_passed_over(reporter, self.passed_over, self._request))
        doubts = doubts_about(snapshot_by_id(self._history.listing, planned.base)) if planned.base else ()
        for warning in (*point.warnings, *doubts):
            reporter.emit(warning)
        if self._asked.target.latest:
            for database, change in planned.dropped.items():
                text = Hint(
                    f"the logs drop database {database}; to stop before that, and lose what followed: ",
                    self._stopping_before(change, planned),
                )
                reporter.emit(Warned("recovery.dropped", text))
                lines.append(text)
        return lines

    def _stopping_before(self, change: str, planned: PlannedRecovery) -> str:
        """Return the user's command with the target just before a transaction of the planned logs."""
        flags = target_flags(replace(self._asked, target=RecoveryTarget(before=change)))
        names_chain = planned.saved_until and not self._asked.compares
        return with_flags(self._command, flags, snapshot=planned.base[:8] if names_chain else None)

    def _last_kept_note(self, last: LoggedChange, planned: PlannedRecovery) -> str:
        """Return the line about a transaction that may have been committed after the moment."""
        statement = f", with the statement {last.action}" if last.action else ""
        return Hint(
            f"the last transaction that is kept is {last.id} of {format_moment(last.time)}{statement};"
            " if it ran long, it was committed after the moment; to leave it out: ",
            self._stopping_before(last.id, planned),
        )

    def _states_in(self, planned: PlannedRecovery) -> frozenset[str]:
        """Return the name of the chain's end, if the recovered dump has all of its databases up to there."""
        point = self._route.point
        end = point.end
        if not (self._asked.target.latest and end and end.chain) or planned.saved_until != end.chain.until:
            return frozenset()
        if self._asked.restore and self._asked.restore.only_adds:
            return frozenset()  # The live data stays as it is.
        if planned.base and not end.chain.base_of(
            snapshot_by_id(self._history.listing, planned.base).snapshot
        ):
            return frozenset()  # A second job's backup has none of the chain's databases.
        dumped = self._asked.selection
        has_all = not dumped.lacks(point.selection)
        if planned.databases is not None:
            has_all = all(dumped.holds(name) for name in planned.databases if point.selection.holds(name))
        return frozenset([end.state.name] if has_all else [])

    def _newer_data_note(self, planned: PlannedRecovery) -> str:
        """Return the line which says that the recovery takes the original server back; else ""."""
        history = self._history
        target = self._asked.target
        if target.latest:
            if planned.saved_until and (end := self._route.point.end):
                return newer_data_note(end.state, history.look, planned.saved_until)
            return ""
        if not (target.time and planned.base):
            return ""
        # Where the logs are at that time is known only after their replay.
        base = DataState.of_backup(snapshot_by_id(history.listing, planned.base).snapshot)
        return newer_data_note(replace(base, position=None), history.look, target.time)

    def replay(
        self, planned: PlannedRecovery, spare: Callable[[], Repository] | None = None
    ) -> _ReplayResult | None:
        """Run the recovery. Return None if its plan is not approved.

        As asked, the server is then dumped into a snapshot, left running, or both. `spare` returns the
        repository for the snapshot if the cluster's is read-only or full.
        """
        history = self._history
        context = history.context
        asked = self._asked
        expires = context.run.started + _LIFETIME
        plan = _complete_plan(history, planned.plan, asked, expires)
        if asked.restore:
            plan = replace(plan, notes=(*plan.notes, *self._report_choice(planned)))
            command = with_flags(self._command, target_flags(asked), self._named)
            request = replace(self._request, options=asked.restore, command=command)
            held = [name for name in planned.databases or () if asked.selection.holds(name)]
            elsewhere = lacking_databases(self.passed_over, held, self._command)
            plan = _with_lacks(history, planned, replace(plan, lacks=(*plan.lacks, *elsewhere)), request)
        elif asked.into:
            plan = replace(plan, notes=(*plan.notes, *self._report_choice(planned)))
        if planned.last_kept:
            plan = replace(plan, notes=(self._last_kept_note(planned.last_kept, planned), *plan.notes))
        if plan.gives_up and (newer := self._newer_data_note(planned)):
            plan = replace(plan, notes=(newer, *plan.notes))
        if planned.saved_until and asked.target.latest:
            note = f"the saved logs end at {format_moment(planned.saved_until)}; later commits are lost"
            plan = replace(plan, notes=(note, *plan.notes), about=(*plan.about, planned.base))
        if asked.restore:
            plan = with_alternatives(
                plan, with_flags(self._command, target_flags(asked), self._named), asked.restore
            )
        if not context.approve(plan):
            return None

        with self._suggesting_alternatives(), planned.start() as server:
            last = server.last_commit
            context.reporter.emit(
                StepDone("recover", f"the last commit is {last.position}, at {format_moment(last.time)}")
            )
            snapshot = ""
            store = history.repository
            if asked.saves:
                tags = replace(
                    _recovered_tags(history, asked.selection),
                    identity=_identity_of_data(history, planned.base),
                    expires=expires.isoformat(),
                    restored=DataOrigin(self._states_in(planned)).text,
                )
                gaps = [*_unread_tables(history, planned), *_open_gaps(history, planned)]
                save = partial(
                    _save_recovered, history, server=server, selection=asked.selection, tags=tags, gaps=gaps
                )
                snapshot, store = _save_somewhere(history, save, spare)
            kept = server.keep() if asked.keep or asked.into else None
            if kept and asked.keep:
                context.reporter.emit(StepDone("recover", f"the server is kept as {kept.name}"))
        is_lasting = bool(snapshot) and store is history.repository
        return _ReplayResult(plan, last, snapshot, store, expires if is_lasting else None, kept)


def _with_backups(history: ClusterHistory, asked: RecoveryOptions, route: SavedRoute) -> RecoveryOptions:
    """Return the options with the target time in UTC, and with callbacks that list backups and saved logs.

    With the two ``flag_`` callbacks, the engine reports on which side of the target a backup really lies, so
    that a refusal can suggest the right backup.
    """
    time = asked.target.time.astimezone(UTC) if asked.target.time else None
    return replace(
        asked,
        target=replace(asked.target, time=time),
        backups=partial(history.bases, time),
        flag_earlier=history.earlier.add,
        later_backups=partial(history.later_bases, time),
        flag_later=history.later.add,
        chains=lambda: route.saved_chains,
        only_saved=route.only_saved,
        known_databases=route.point.databases if asked.saves and not asked.selection.databases else None,
    )


def _with_restore(request: RestoreParameters, options: RecoveryOptions, route: SavedRoute) -> RecoveryOptions:
    """Add to the recovery options which databases are dumped, and how they are restored afterwards."""
    selection = _saved_selection(route)
    return replace(
        options, selection=selection, restore=replace(request.options, databases=selection.databases)
    )


def _saved_selection(route: SavedRoute) -> Selection:
    """Return the databases to dump. Unless some are named, they are those of the cluster's backups.

    A recovery brings back the whole server, but a cluster that is defined as some of its databases gets only
    those.
    """
    asked = replace(route.selection, exclude_table_data=())
    if asked.databases:
        return asked
    saved = route.point.selection
    if databases := tuple(filter(asked.holds, saved.databases)):
        return Selection(databases)
    return Selection(
        exclude_databases=tuple(dict.fromkeys(asked.exclude_databases + saved.exclude_databases))
    )


def _complete_plan(history: ClusterHistory, plan: Plan, options: RecoveryOptions, expires: datetime) -> Plan:
    """Return the engine's recovery plan, extended by the steps that follow: dump, clean up and restore."""
    time = options.target.time
    before = options.target.before
    steps = list(plan.steps)
    if options.saves:
        databases = options.selection.databases
        what = f"database {', '.join(databases)}" if databases else "its databases"
        steps.append(Step(f"dump {what} into a recovered snapshot, which expires on {expires:%Y-%m-%d}"))
    if not options.into:
        steps.append(
            Step("leave the scratch server running" if options.keep else "remove the scratch server")
        )
    plan = replace(plan, steps=tuple(steps))
    if options.restore:
        plan = _add_restore_steps(plan, options.restore)
    moment = f"at {format_moment(time)}" if time else f"just before {before}"
    if options.target.latest:
        moment = "at the end of its logs"
    timestamp = time.timestamp() if time else None
    # `about` goes into the plan's token, which must not confirm any other recovery.
    work = (timestamp, before, options.restore, options.selection, options.keep, options.into)
    return replace(
        plan,
        title=f"{'restore' if options.restore else 'recover'} {history.cluster} as it was {moment}",
        about=(str(history.cluster), history.identity, repr(work), *plan.about),
    )


def _add_restore_steps(plan: Plan, options: RestoreOptions) -> Plan:
    """Return the plan of a recovery with the steps and notes of the restore that follows it."""
    part = f"table {options.table}" if options.table else "the dump"
    name = f" as {options.rename}" if options.rename else ""
    steps = [Step(f"load {part} beside the live data, check it, and make it live{name}", Reversal.REVERSIBLE)]
    if plan.gives_up and not options.keep_old:
        steps.append(Step("drop the data that was replaced", Reversal.FORWARD_ONLY))
    notes = []
    if not options.databases:
        notes.append("a database that was created after this moment stays as it is")
        notes.append("a database that was dropped after this moment comes back")
    replaces_only_rows = options.may_replace_table and plan.gives_up
    if options.may_skip and not replaces_only_rows and MAY_SKIP not in plan.notes:
        notes.append(MAY_SKIP)
    return replace(
        plan,
        steps=(*plan.steps, *steps),
        notes=(*plan.notes, *notes),
        about=(*plan.about, *option_markers(options)),
    )


def _identity_of_data(history: ClusterHistory, base: str) -> str:
    """Return the identity tag of recovered data: the cluster's, or that of the server that it replaces."""
    if not base or (not history.source and any(entry.snapshot.id == base for entry in history.backups)):
        return history.identity
    return snapshot_by_id(history.listing, base).snapshot.tags.identity


def _recovered_tags(history: ClusterHistory, selection: Selection) -> SnapshotTags:
    """Return the tags that every recovered snapshot of this `selection` has."""
    layout = history.engine.layout(history.context.options)
    tags = base_tags(history.context, history.saved_as, SnapshotType.RECOVERED, layout.format)
    return replace(tags, selection=layout.tag(selection))


def _unread_tables(history: ClusterHistory, planned: PlannedRecovery) -> list[Gap]:
    """Return the gaps that a recovered snapshot inherits from its base: the rows that could not be read.

    Without them, its restore would leave these tables empty and exit with 0.
    """
    if not planned.without_rows:
        return []
    base = snapshot_by_id(history.listing, planned.base)
    gaps = []
    for table in tables_without_rows(base, manifest_of(history.repository, base)):
        if table.is_unread and (table.database, table.name) in planned.without_rows:
            text = f"table {table} lacks the rows that could not be read for backup {base.snapshot.short_id}"
            gaps.append(Gap(UNREAD_TABLE, text, str(table), missing=True, database=table.database))
    return gaps


def _base_gaps(history: ClusterHistory, planned: PlannedRecovery) -> tuple[BackupGap, ...]:
    """Return the gaps of the backup that the recovery begins with, if it is one of ours."""
    return snapshot_by_id(history.listing, planned.base).gaps if planned.base else ()


def _open_gaps(history: ClusterHistory, planned: PlannedRecovery) -> list[Gap]:
    """Return the other gaps that a recovered snapshot inherits, because no log closes them."""
    return [
        Gap(gap.code, gap.text, gap.subject, hint=gap.hint, torn=gap.torn)
        for gap in _base_gaps(history, planned)
        if is_lack(gap) and gap.code != UNREAD_TABLE
    ]


def _with_lacks(
    history: ClusterHistory, planned: PlannedRecovery, plan: Plan, request: RestoreParameters
) -> Plan:
    """Return the plan of a recovery with what its restore will lack because of the backup it begins with."""
    options = request.options
    part = RestoredPart(options.databases, options.table)
    unread = [
        Lack(LackKind.ROWS, gap.subject, NOT_READ)
        for gap in _unread_tables(history, planned)
        if part.includes(gap.subject)
    ]
    # The older backup that a remedy would name has no logs that lead to this moment.
    gaps = [replace(gap, last_without_time=None) for gap in _base_gaps(history, planned)]
    lacks = BackupLacks(gaps, unread, options, request.command)
    # The restore refuses the same, but only after a replay that may take hours.
    lost = lacks.require_live_rows(plan, with_flags(request.command, force=True))
    return replace(plan, lacks=lacks.added_to(plan).lacks, gives_up=(*plan.gives_up, *lost))


def _save_somewhere(
    history: ClusterHistory, save: Callable[[Repository], str], spare: Callable[[], Repository] | None
) -> tuple[str, Repository]:
    """Call `save` with the cluster's repository, or with the `spare` one if that does not take the dump.

    Return the id of the snapshot, and the repository that has it. Only the attempt shows whether a dump fits,
    because it shares most of its data with the backup.
    """
    reporter = history.context.reporter
    consequence = "so the recovered dump lasts only for this run"
    with shared_lock(history.repository) as is_writable:
        if spare and not is_writable:
            reporter.emit(Warned("recovery.read_only", f"the repository is read-only, {consequence}"))
        else:
            try:
                return save(history.repository), history.repository
            except HastewardError as error:
                if spare is None or not error.code.startswith("restic."):
                    raise
                text = f"the repository cannot store more, {consequence}: {error.message}"
                reporter.emit(Warned("recovery.not_saved", text))
    store = spare()
    return save(store), store


def _save_recovered(
    history: ClusterHistory,
    store: Repository,
    *,
    server: RecoveredServer,
    selection: Selection,
    tags: SnapshotTags,
    gaps: Sequence[Gap],
) -> str:
    """Dump the scratch server into a recovered snapshot, dated at its last commit, and return the id."""
    context = history.context
    last = server.last_commit
    layout = history.engine.layout(context.options)

    def produce(sink: SnapshotSink) -> DumpProof:
        proof = server.dump(sink, DumpOptions(selection=selection, flag_incomplete=sink.flag_incomplete))
        for gap in gaps:
            sink.comparison.emit(gap)
        recovered = {"time": last.time.isoformat(), "position": last.position}
        return replace(proof, catalog=proof.catalog | {"recovered": recovered})

    path = data_path(history.saved_as, layout.file)
    time = last.time.astimezone(UTC).replace(microsecond=0)
    return save_proven(context, store, path, tags, produce, time=time).snapshot


def _restore_recovered(
    history: ClusterHistory, request: RestoreParameters, replayed: _ReplayResult
) -> RestoreResult:
    """Restore the recovered snapshot under the plan that was confirmed before the recovery.

    The user is asked again only if the restore would replace more than that plan said. It is refused if it
    would lose data and another restore or undo has run in the meantime.
    """
    context = history.context
    confirmed = replayed.plan

    def approve(plan: Plan) -> bool:
        # `after` is the last restore or undo that had run when the plan was made.
        if plan.gives_up and plan.after != confirmed.after:
            raise outdated("another restore or undo has run")
        for subject in confirmed.replaced:
            if subject not in plan.replaced:
                text = f"{subject} is not replaced: it had no data at that moment, or has none now"
                context.reporter.emit(Warned("recovery.not_replaced", text))
        if not set(plan.replaced) <= set(confirmed.replaced):
            return context.approve(plan)
        context.reporter.emit(Planned(plan))
        return True

    try:
        confirming = replace(context, approve=approve)
        return restore(history.engine, confirming, history.cluster, replayed.store, request)
    except HastewardError as error:
        names_command = error.is_forcible or error.is_of_existing_table or error.code == "restore.empties"
        if replayed.expires and not names_command:
            command = with_flags(request.command, force=request.options.explicit_force)
            error.add_hint(
                Hint(
                    "to continue without a new recovery: ", with_flags(command, snapshot=request.snapshot[:8])
                )
            )
        raise
