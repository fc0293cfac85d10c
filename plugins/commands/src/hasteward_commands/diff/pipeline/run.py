"""The steps of a comparison: choose the snapshots, turn them into dumps, hold them, call the engine."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import ExitStack
from dataclasses import dataclass, field, replace
from functools import partial

from hasteward.domain.capability import Capability
from hasteward.domain.errors import HastewardError, InvalidInput
from hasteward.domain.events import PhaseStarted, Warned
from hasteward.domain.plan import Plan, Reversal, Step
from hasteward.domain.quoting import printable
from hasteward.domain.snapshots.descriptions import describe_snapshot
from hasteward.domain.snapshots.listing import Snapshot, SnapshotEntry
from hasteward.domain.snapshots.lost_data import NAMED_LOSSES
from hasteward.domain.snapshots.manifest import Manifest
from hasteward.domain.suggestion import Hint, with_flags
from hasteward.pipelines.extract.run import extract
from hasteward.pipelines.snapshots.dump_choice import is_capture
from hasteward.pipelines.snapshots.hold import snapshot_hold
from hasteward.pipelines.snapshots.holders import last_with_rows
from hasteward.pipelines.snapshots.manifests import manifest_of, require_format
from hasteward.pipelines.snapshots.missing_rows import tables_without_rows
from hasteward.pipelines.snapshots.ownership import read_identity
from hasteward.pipelines.snapshots.sections import StoredSections
from hasteward.ports.context import DumpSink
from hasteward.ports.lineage import Lineage
from hasteward_commands.diff.pipeline.context import PHASE, comparison_context
from hasteward_commands.diff.pipeline.databases import choose_databases, require_databases
from hasteward_commands.diff.pipeline.parameters import SIDES, CompareParameters
from hasteward_commands.diff.pipeline.sides import (
    choose_side,
    is_branch,
    live_owner,
    references_of,
    source_first,
)
from hasteward_commands.diff.port import CompareOptions, RowComparison
from hasteward_pitr.port import RecoveryOptions, RecoveryTarget
from hasteward_pitr.recover.hints import target_flags
from hasteward_pitr.recover.history import ClusterHistory
from hasteward_pitr.recover.run import recover_snapshot


@dataclass(frozen=True, slots=True)
class DatabaseResult:
    """The comparison of a database, or the `problem` that has prevented it."""

    name: str
    comparison: RowComparison
    problem: str = ""


@dataclass(frozen=True, slots=True)
class CompareResult:
    """`snapshots` has the source first. A dry run has no `databases`, and only the snapshots that exist."""

    snapshots: tuple[Snapshot, ...]
    databases: tuple[DatabaseResult, ...] = ()


def by_ids(asked: CompareParameters, snapshots: Sequence[Snapshot]) -> CompareParameters:
    """Return the arguments that compare the same data again, without a new recovery or a newer backup."""
    ids = tuple(snapshot.short_id for snapshot in snapshots)
    return replace(asked, snapshots=ids, instance=None, moment=None)


@dataclass(slots=True)
class ComparisonRun:
    """One run of ``diff --rows``.

    `command` is the user's command without the arguments in `asked`, for hints. `require` raises an error
    unless the engine has a capability and we have the privileges for it.
    """

    history: ClusterHistory
    asked: CompareParameters
    command: str
    lineage: Lineage
    require: Callable[[Capability], None]
    script: DumpSink | None = None
    is_dry_run: bool = False
    _manifests: dict[str, Manifest] = field(default_factory=dict)

    def run(self) -> CompareResult:
        """Compare the rows of both sides; with ``-o``, also write the SQL script that puts missing rows back.

        A past moment or a member's captured files are first turned into a dump. A prune cannot remove the
        snapshots meanwhile. A dry run only shows the plan.
        """
        chosen = self._choose()
        with ExitStack() as holds:
            self._hold(chosen, holds)
            dumps = self._dumps(chosen)
            if dumps is None:
                return CompareResult(tuple(entry.snapshot for entry in chosen))
            self._hold([entry for entry in dumps if entry not in chosen], holds)
            sides = source_first(self.history, dumps)
            snapshots = tuple(entry.snapshot for entry in sides)
            again = by_ids(self.asked, snapshots)
            names = choose_databases(self._manifest(sides[0]), again, self.command)
            if self.is_dry_run:
                steps = tuple(Step(f"read snapshot {describe_snapshot(snapshot)}") for snapshot in snapshots)
                title = f"compare the rows of {printable(', '.join(names))}"
                self._approve(Plan(title, steps), is_live=len(sides) < SIDES)
                return CompareResult(snapshots)
            try:
                return CompareResult(snapshots, self._compare_each(sides, names))
            except HastewardError as error:
                if self.asked.moment:
                    error.add_hint(
                        Hint("to continue without a new recovery: ", again.command_line(self.command))
                    )
                raise

    def _choose(self) -> list[SnapshotEntry]:
        """Return the existing snapshots that the user asks to compare, not a moment still to be recovered.

        Capabilities, privileges and database names are checked here, because a recovery can take hours.
        """
        history = self.history
        asked = self.asked
        references = references_of(history, asked)
        command = replace(asked, snapshots=()).command_line(self.command)
        live = None
        if asked.moment:
            self.require(Capability.RECOVER)
        if self._is_live(references):
            self.require(Capability.DUMP)
            live = read_identity(history.engine, history.context, history.cluster) if references else None
        owner = live_owner(history, live, command, self.lineage)
        chosen = [
            choose_side(history, reference, asked, owner=owner, live=live, command=command)
            for reference in references
        ]
        for entry in chosen:
            if is_capture(history.engine, entry):
                self.require(Capability.EXTRACT)
            else:
                require_databases(self._manifest(entry), asked.databases)
        for name in asked.databases:
            if not history.context.share.selection.holds(name):
                text = f"{history.cluster} does not select database {name}, which may be another cluster's"
                history.context.reporter.emit(Warned("diff.not_selected", text))
        return chosen

    def _is_live(self, stored: Sequence[object]) -> bool:
        """Return whether the live data is one side, because only one snapshot or moment is given."""
        return len(stored) + bool(self.asked.moment) < SIDES

    def _hold(self, sides: Sequence[SnapshotEntry], holds: ExitStack) -> None:
        """Protect the snapshots from a prune until `holds` is closed. A dry run holds nothing."""
        if self.is_dry_run:
            return
        for entry in sides:
            take_hold = holds.enter_context(snapshot_hold(self.history.repository, entry.snapshot))
            take_hold()

    def _dumps(self, chosen: Sequence[SnapshotEntry]) -> list[SnapshotEntry] | None:
        """Return a dump for each side that is not the live data, because only dumps can be compared.

        A past moment is recovered, and a member's captured files are extracted. Returns None in a dry run
        that would have to do either.
        """
        approve = partial(self._approve, is_live=self._is_live(chosen))
        context = replace(self.history.context, approve=approve, is_unlocked=True)
        history = replace(self.history, context=context)
        dumps: list[SnapshotEntry | None] = []
        if self.asked.moment:
            dumps.append(self._recover(history, self.asked.moment))
        for entry in chosen:
            if is_capture(history.engine, entry):
                dumps.append(
                    extract(history.engine, history.context, history.cluster, history.repository, entry)
                )
            else:
                dumps.append(entry)
        if None in dumps:
            return None
        return [dump for dump in dumps if dump is not None]

    def _recover(self, history: ClusterHistory, moment: RecoveryTarget) -> SnapshotEntry | None:
        """Recover a past moment into a snapshot that can be compared. Return None in a dry run."""
        asked = self.asked
        selection = replace(asked.selection.only(asked.databases), exclude_table_data=())
        options = RecoveryOptions(moment, selection=selection, scratch=asked.scratch, force=asked.force)
        if asked.single_database_flag and not asked.databases and history.backups:
            # A recovery can take hours, and the last backup tells now whether --database is needed.
            command = with_flags(self.command, target_flags(options))
            choose_databases(self._manifest(history.backups[0]), asked, command)
        return recover_snapshot(history, options, asked.command_line(self.command), self.lineage)

    def _approve(self, plan: Plan, *, is_live: bool) -> bool:
        """Append the comparison's own steps to a `plan` that gets the dumps, and ask for its approval.

        `is_live` means that one side is the live data.
        """
        steps = list(plan.steps)
        if is_live:
            steps.append(Step(f"read the live data of {self.history.cluster}"))
        steps.append(Step("compare the rows in private temporary files"))
        if self.asked.file:
            steps.append(Step(f"write the script to {self.asked.file}", Reversal.REVERSIBLE))
        return self.history.context.approve(replace(plan, steps=tuple(steps)))

    def _manifest(self, entry: SnapshotEntry) -> Manifest:
        """Return the snapshot's manifest, which is read and checked for its format only once."""
        snapshot = entry.snapshot
        engine = self.history.engine
        if snapshot.id not in self._manifests:
            manifest = manifest_of(self.history.repository, entry)
            require_format(snapshot, manifest, engine.info.name, engine.layout(self.history.context.options))
            self._manifests[snapshot.id] = manifest
        return self._manifests[snapshot.id]

    def _compare_each(
        self, sides: Sequence[SnapshotEntry], names: Sequence[str]
    ) -> tuple[DatabaseResult, ...]:
        """Compare each named database. Among several, an InvalidInput only becomes that database's problem.

        A database that only the source has must not hide the differences in the others.
        """
        results = []
        for name in names:
            try:
                results.append(DatabaseResult(name, self._compare(sides, name)))
            except InvalidInput as error:
                if len(names) == 1:
                    raise
                results.append(DatabaseResult(name, RowComparison((), is_partial=True), error.message))
        return tuple(results)

    def _compare(self, sides: Sequence[SnapshotEntry], database: str) -> RowComparison:
        """Let the engine compare a database of the first snapshot with the second, or with the live data."""
        history = self.history
        asked = self.asked
        sources = [self._open(entry, database) for entry in sides]
        self._check_unread_tables(sides, database)
        history.context.reporter.emit(PhaseStarted(PHASE, f"database {printable(database)}"))
        options = CompareOptions(
            database,
            against=sources[1] if len(sources) == SIDES else None,
            tables=asked.tables,
            is_branch=is_branch(sides[0].snapshot),
            script=self.script,
            changed=asked.changed,
            trusted_keys=asked.trusted_keys,
        )
        context = comparison_context(history.context, database)
        return history.engine.hooks.compare_rows(
            context=context, cluster=history.cluster, source=sources[0], options=options
        )

    def _check_unread_tables(self, sides: Sequence[SnapshotEntry], database: str) -> None:
        """Name the last backup with the rows of each table that could not be read for the source.

        Raises InvalidInput if ``--table`` names such a table. Otherwise the other tables are compared.
        """
        source, *others = sides
        missing = tables_without_rows(source, self._manifest(source))
        unread = [table for table in missing if table.is_unread and table.database == database]
        if self.asked.tables:
            unread = [table for table in unread if any(map(table.is_named, self.asked.tables))]
        if not unread:
            return
        holders = last_with_rows(self.history.repository, source, unread[:NAMED_LOSSES])
        for table, older in holders.items():
            text = (
                f"snapshot {source.snapshot.short_id} lacks the rows of {table}, which could not be read;"
                f" the last backup that has them is {describe_snapshot(older)}"
            )
            again = by_ids(self.asked, [older, *(entry.snapshot for entry in others)])
            if self.asked.tables:
                raise InvalidInput(text, hint=again.command_line(self.command), code="snapshot.partial")
            narrowed = replace(again, databases=(database,), tables=(table.name,), file="")
            text += Hint(": ", narrowed.command_line(self.command))
            self.history.context.reporter.emit(Warned("diff.snapshot_gap", text))

    def _open(self, entry: SnapshotEntry, database: str) -> StoredSections:
        """Return a reader for a snapshot that must contain `database`, and warn of that database's gaps."""
        context = self.history.context
        manifest = self._manifest(entry)
        require_databases(manifest, [database])
        for gap in entry.gaps:
            if gap.subject == database or gap.subject.startswith((f"{database}.", f"{database}:")):
                text = f"in snapshot {entry.snapshot.short_id}: {gap.text}"
                context.reporter.emit(Warned("diff.snapshot_gap", text))
        return StoredSections(context, self.history.repository, entry.snapshot, lambda: manifest)
