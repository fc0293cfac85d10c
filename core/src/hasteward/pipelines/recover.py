"""Restore a past moment: recover it in a scratch server, save a dump of that, and restore the dump.

One plan is confirmed, before the recovery. The cluster is locked only for the restore, so that backups and
repairs go on meanwhile.
"""

from __future__ import annotations

import shlex
from collections.abc import Iterable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime, timedelta
from functools import cached_property, partial

from hasteward.domain.capability import Capability
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.contents import holds
from hasteward.domain.errors import HastewardError, Refused, Untried
from hasteward.domain.events import Planned, StepDone, Warned
from hasteward.domain.history import own_backups
from hasteward.domain.identity import to_tag
from hasteward.domain.moment import shown
from hasteward.domain.plan import Plan, Reversal, Step, outdated
from hasteward.domain.selection import Selection
from hasteward.domain.skipped import MAY_SKIP
from hasteward.domain.snapshot import Snapshot, SnapshotEntry, SnapshotType, data_path, entries
from hasteward.pipelines import elsewhere
from hasteward.pipelines.backup import SnapshotSink, save, tags_of
from hasteward.pipelines.catalog import backups, called
from hasteward.pipelines.dropped import dated
from hasteward.pipelines.existing_table import ways_forward
from hasteward.pipelines.extract import wanted_snapshot
from hasteward.pipelines.manifests import manifest_of
from hasteward.pipelines.owner import identifiers
from hasteward.pipelines.restore import RestoreParameters, RestoreResult, restore, skip_marker
from hasteward.pipelines.sections import StoredSections
from hasteward.plugins import Engine
from hasteward.ports.context import DumpOptions, DumpProof, EngineContext, RestoreOutcome
from hasteward.ports.recovery import KeptServer, LastCommit, RecoveredServer, RecoveryOptions
from hasteward.ports.repository import Repository

#: how long a prune keeps a recovered snapshot
_LIFETIME = timedelta(days=7)
#: The codes of gates about the live server. The restore of a backup has to pass the same gates.
_RESTORE_GATES = ("restore.", "lock.")
#: how many backups are searched for one to suggest; each costs a read of the repository
_SEARCHED = 5


@dataclass(frozen=True, slots=True)
class RecoveryResult:
    """`last_commit` is None in a dry run, and `expires` if no snapshot was saved."""

    restore: RestoreResult
    last_commit: LastCommit | None = None
    expires: datetime | None = None
    server: KeptServer | None = None


@dataclass(frozen=True)
class ClusterHistory:
    """A cluster and its backups."""

    engine: Engine
    context: EngineContext
    cluster: ClusterRef
    repository: Repository
    #: the backups that the engine has found to precede the target, and to follow it
    earlier: set[str] = field(default_factory=set)
    later: set[str] = field(default_factory=set)

    @cached_property
    def identity(self) -> str:
        """The cluster's identifiers, as a tag."""
        return to_tag(identifiers(self.engine, self.context, self.cluster))

    @cached_property
    def backups(self) -> list[SnapshotEntry]:
        """Its own sound ones, newest first."""
        wanted = wanted_snapshot(self.engine.layout(self.context.options), self.cluster, None)
        sound = [entry for entry in backups(self.repository, wanted) if entry.proven and not entry.damaged]
        return own_backups(sound, self.identity)

    def bases(self, until: datetime | None = None) -> Iterator[StoredSections]:
        """Implements `RecoveryOptions.backups`."""
        yield from self._sources(
            entry for entry in self.backups if until is None or entry.snapshot.time <= until
        )

    def later_bases(self, after: datetime | None) -> Iterator[StoredSections]:
        """Implements `RecoveryOptions.later_backups`."""
        yield from self._sources(
            entry for entry in reversed(self.backups) if after and entry.snapshot.time > after
        )

    def precedes(self, backup: Snapshot, time: datetime | None) -> bool:
        """Whether the backup is from before the target. The engine's word counts more than its date."""
        is_dated_before = time is not None and backup.time <= time
        return backup.id in self.earlier or (is_dated_before and backup.id not in self.later)

    def _sources(self, entries: Iterable[SnapshotEntry]) -> Iterator[StoredSections]:
        for entry in entries:
            if not entry.snapshot.incomplete:
                manifest = partial(manifest_of, self.repository, entry)
                yield StoredSections(self.context, self.repository, entry.snapshot, manifest)


def recover(history: ClusterHistory, request: RestoreParameters, asked: RecoveryOptions) -> RecoveryResult:
    """Restore the moment that is `asked` for. If the server is kept and no database named, that is all."""
    engine, context = history.engine, history.context
    begun = context.clock.monotonic()
    engine.require(Capability.RECOVER)
    engine.require_features(elsewhere.features_of(request.options), context.options)
    elsewhere.require_consistent(request.options, dropped_tables=engine.info.dropped_tables)
    options = _with_restore(request, asked)
    replayed = _replay(history, options, request.command)
    if replayed is None:
        return RecoveryResult(RestoreResult("", RestoreOutcome(planned_only=True), 0.0, dry_run=True))

    result = RestoreResult("", RestoreOutcome(), 0.0)
    if options.restore:
        request = replace(request, snapshot=replayed.snapshot, options=options.restore)
        result = _restore(history, request, replayed.plan)
    result = replace(result, seconds=round(context.clock.monotonic() - begun, 3))
    return RecoveryResult(result, replayed.last_commit, replayed.expires, replayed.server)


def recover_snapshot(history: ClusterHistory, asked: RecoveryOptions, command: str) -> SnapshotEntry | None:
    """Save the moment that is `asked` for as a recovered snapshot, and restore nothing. None in a dry run."""
    replayed = _replay(history, replace(asked, compares=True), command)
    if replayed is None:
        return None
    return called(entries(history.repository.snapshots()), replayed.snapshot)


@dataclass(frozen=True, slots=True)
class _ReplayResult:
    """`plan` is the plan that was approved. `snapshot` is "" and `expires` None if nothing was saved."""

    plan: Plan
    last_commit: LastCommit
    snapshot: str
    expires: datetime | None
    server: KeptServer | None


def _replay(history: ClusterHistory, asked: RecoveryOptions, command: str) -> _ReplayResult | None:
    """Recover in a scratch server, and save or keep its data. None if the plan was not approved."""
    context, spec = history.context, history.engine.require(Capability.RECOVER)
    options = _with_backups(history, asked)
    expires = context.run.started + _LIFETIME
    with _naming_a_backup(history, options, command):
        # the guards behind `check_lease` take a call for the first change of live data
        planned = spec.recover(
            context=replace(context, check_lease=lambda: None), cluster=history.cluster, options=options
        )
    plan = _plan(history, planned.plan, asked, expires)
    if not context.approve(plan):
        return None

    with _naming_a_backup(history, options, command), planned.start() as server:
        last = server.last_commit
        context.reporter.emit(
            StepDone("recover", f"the last commit is {last.position}, of {shown(last.time)}")
        )
        snapshot = _save(history, server, options.selection, expires) if options.saves else ""
        if kept := server.keep() if options.keep else None:
            context.reporter.emit(StepDone("recover", f"the server is kept as {kept.name}"))
    return _ReplayResult(plan, last, snapshot, expires if snapshot else None, kept)


def _with_backups(history: ClusterHistory, asked: RecoveryOptions) -> RecoveryOptions:
    time = asked.target.time and asked.target.time.astimezone(UTC)
    return replace(
        asked,
        target=replace(asked.target, time=time),
        backups=partial(history.bases, time),
        flag_earlier=history.earlier.add,
        later_backups=partial(history.later_bases, time),
        flag_later=history.later.add,
    )


def _with_restore(request: RestoreParameters, options: RecoveryOptions) -> RecoveryOptions:
    """The logs hold the whole server, but a cluster that is defined as some of its databases means those."""
    if options.keep and not request.options.databases:
        return options
    selection = replace(request.selection.only(request.options.databases), exclude_table_data=())
    return replace(
        options, selection=selection, restore=replace(request.options, databases=selection.databases)
    )


def _plan(history: ClusterHistory, plan: Plan, options: RecoveryOptions, expires: datetime) -> Plan:
    """The engine's plan with the steps that follow the recovery."""
    time, before, wanted = options.target.time, options.target.before, options.restore
    steps = [Step("leave the scratch server running" if options.keep else "remove the scratch server")]
    notes = []
    if options.saves:
        databases = options.selection.databases
        what = f"database {', '.join(databases)}" if databases else "its databases"
        steps.insert(0, Step(f"dump {what} into a recovered snapshot, which expires on {expires:%Y-%m-%d}"))
    if wanted:
        part = f"table {wanted.table}" if wanted.table else "the dump"
        name = f" as {wanted.rename}" if wanted.rename else ""
        steps = [
            *steps,
            Step(f"load {part} beside the live data, check it, and make it live{name}", Reversal.REVERSIBLE),
        ]
        if plan.gives_up and not wanted.keep_old:
            steps.append(Step("drop the data that was replaced", Reversal.FORWARD_ONLY))
        if not wanted.databases:
            notes.append("a database that was created after this moment stays as it is")
            notes.append("a database that was dropped after this moment comes back")
        replaces_only_rows = wanted.may_replace_table and plan.gives_up
        if wanted.may_skip and not replaces_only_rows and MAY_SKIP not in plan.notes:
            notes.append(MAY_SKIP)
        plan = replace(plan, about=(*plan.about, *skip_marker(wanted)))
    moment = f"at {shown(time)}" if time else f"just before {before}"
    work = (time and time.timestamp(), before, wanted, options.selection, options.keep)
    return replace(
        plan,
        title=f"{'restore' if wanted else 'recover'} {history.cluster} as it was {moment}",
        steps=(*plan.steps, *steps),
        notes=(*plan.notes, *notes),
        about=(str(history.cluster), history.identity, repr(work), *plan.about),
    )


def _save(history: ClusterHistory, server: RecoveredServer, selection: Selection, expires: datetime) -> str:
    context, last = history.context, server.last_commit
    layout = history.engine.layout(context.options)
    tags = replace(
        tags_of(context, history.cluster, SnapshotType.RECOVERED, layout.format),
        identity=history.identity,
        selection=layout.tag(selection),
        expires=expires.isoformat(),
    )

    def produce(sink: SnapshotSink) -> DumpProof:
        proof = server.dump(sink, DumpOptions(selection=selection, flag_incomplete=sink.flag_incomplete))
        recovered = {"time": last.time.isoformat(), "position": last.position}
        return replace(proof, catalog=proof.catalog | {"recovered": recovered})

    path, time = data_path(history.cluster, layout.file), last.time.astimezone(UTC).replace(microsecond=0)
    return save(context, history.repository, path, tags, produce, time=time).snapshot


def _restore(history: ClusterHistory, request: RestoreParameters, confirmed: Plan) -> RestoreResult:
    context = history.context

    def approve(plan: Plan) -> bool:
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
        return restore(history.engine, confirming, history.cluster, history.repository, request)
    except HastewardError as error:
        if not (error.is_forcible or error.is_of_existing_table):  # these have their commands already
            command = request.command + (" --force" if request.options.explicit_force else "")
            error.add_hint(f"to go on without a new recovery: {command} --snapshot {request.snapshot[:8]}")
        raise


@contextmanager
def _naming_a_backup(history: ClusterHistory, options: RecoveryOptions, command: str) -> Iterator[None]:
    try:
        yield
    except HastewardError as error:
        if error.is_of_existing_table and options.restore:
            moment = target_flags(replace(options, keep=False))
            error.hint = ways_forward(history.engine, options.restore, command, moment=moment)
        elif error.is_forcible:
            error.add_hint(f"to go on anyway: {command} {target_flags(options)} {error.forcing_flag}")
        if not isinstance(error, Refused | Untried) or error.code.startswith(_RESTORE_GATES):
            raise
        with suppress(HastewardError):  # the refusal matters more
            _add_nearest(error, history, options, command)
        raise


def target_flags(options: RecoveryOptions) -> str:
    """The flags that ask for the same moment again, also after "10 minutes ago"."""
    target = options.target
    flags = ["--at", shown(target.time)] if target.time else ["--before", target.before]
    if options.keep:
        flags.append("--keep-server")
    if options.scratch.programs:
        flags += ["--programs", options.scratch.programs]
    return shlex.join(flags)


def _add_nearest(
    error: HastewardError, history: ClusterHistory, options: RecoveryOptions, command: str
) -> None:
    """Suggest the last backup before the moment, because a later backup may have the accident in it."""
    time, databases = options.target.time, options.selection.databases
    verb = "compare" if options.compares else "restore"
    by_id = {entry.snapshot.id: entry for entry in history.backups}
    snapshots = (entry.snapshot for entry in history.backups)
    holding = [backup for backup in snapshots if all(map(Selection.of(backup.selection).holds, databases))]
    if not holding:
        error.message += f"; this cluster has no backup to {verb} instead"
        error.add_hint("`get backups` also lists those from before it was upgraded or created again")
        return
    earlier = [backup for backup in holding if history.precedes(backup, time)]
    if not (earlier or time):
        error.message += f"; the newest backup is {dated(holding[0])}"
        error.add_hint(
            f"no backup is known to precede {options.target.before}; `get backups` lists their times"
        )
        return
    candidates = earlier or holding[::-1]
    for backup in candidates[:_SEARCHED]:
        if _may_restore(history, by_id[backup.id], options):
            error.message += f"; the nearest backup is {dated(backup)}"
            error.message += "" if earlier else ", which is after that moment"
            error.add_hint(f"to {verb} that backup: {command} --snapshot {backup.short_id}")
            return
    error.message += f"; the nearest backup, {dated(candidates[0])}, lacks that database or table"


def _may_restore(history: ClusterHistory, entry: SnapshotEntry, options: RecoveryOptions) -> bool:
    """False if the backup is known to lack a database or table that is asked for."""
    if not options.selection.databases:
        return True
    manifest = manifest_of(history.repository, entry)
    table = options.restore.table if options.restore else ""
    return holds(manifest, options.selection.databases, table) is not False
