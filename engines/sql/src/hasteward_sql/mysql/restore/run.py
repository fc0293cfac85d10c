"""Loads the schemas of a snapshot beside the live schemas, compares them, and swaps them in together.

A missing or empty ("fresh") schema needs no swap, and becomes live after the others. After a crash, the next
restore first finishes or reverts the swap.
"""

from __future__ import annotations

import contextlib
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace

from hasteward import (
    MAY_SKIP,
    OBJECT_FAILED,
    ClusterRef,
    EngineContext,
    HastewardError,
    Lack,
    PhaseStarted,
    RestoreOptions,
    RestoreOutcome,
    RestoreSource,
    RunFailed,
    StepDone,
    Warned,
    end_orphans,
    some_of,
)
from hasteward_sql.mysql.collect.accounts import apply_grants, journal_name
from hasteward_sql.mysql.collect.catalog import Schema, account_name, read_account_names, read_schemas
from hasteward_sql.mysql.collect.client import Server
from hasteward_sql.mysql.collect.history import Recorder, read_survey
from hasteward_sql.mysql.collect.lock import locked
from hasteward_sql.mysql.collect.marks import FAILED, filled_schema, incomplete_schemas
from hasteward_sql.mysql.collect.owed_grants import store_owed
from hasteward_sql.mysql.collect.tablespaces import make_tablespaces
from hasteward_sql.mysql.facts.doubtful_tables import check_doubts, skipped_objects
from hasteward_sql.mysql.facts.manifest import catalog_of
from hasteward_sql.mysql.facts.quoting import identifier
from hasteward_sql.mysql.facts.rejections import Omissions
from hasteward_sql.mysql.restore.counters.raiser import CounterRaiser
from hasteward_sql.mysql.restore.edits.catalog_correction import reconciled
from hasteward_sql.mysql.restore.edits.other_product.run import prepare_move
from hasteward_sql.mysql.restore.inert.definers import powerless_definers
from hasteward_sql.mysql.restore.kept_usage import record_baselines
from hasteward_sql.mysql.restore.load.empty_schema import check_empty, make_live, publish
from hasteward_sql.mysql.restore.load.rounded_floats import rounding_notes
from hasteward_sql.mysql.restore.load.snapshot import LoadState, RestoreItem, load, remove_loaded
from hasteward_sql.mysql.restore.preflight.barrier_plan import triggered_tables, with_barriers
from hasteward_sql.mysql.restore.preflight.key_check import marker_rows
from hasteward_sql.mysql.restore.preflight.plan import RestoreTarget, prepare
from hasteward_sql.mysql.restore.preflight.replica_filters import FILTERED
from hasteward_sql.mysql.restore.programs.activation import Activation, activate
from hasteward_sql.mysql.restore.programs.events import idle_scheduler
from hasteward_sql.mysql.restore.programs.routine_grants import restore_routine_grants
from hasteward_sql.mysql.restore.server.admission import look_again
from hasteward_sql.mysql.restore.server.blockers import is_blocked
from hasteward_sql.mysql.restore.server.checks import check_movable, local_names
from hasteward_sql.mysql.restore.server.cleanup import drop_ours, survey_again
from hasteward_sql.mysql.restore.server.placeholders import placeholder_sequences
from hasteward_sql.mysql.restore.server.replication_group import Group
from hasteward_sql.mysql.restore.server.write_barriers import remove_barriers
from hasteward_sql.mysql.restore.swap.schemas import SwapNames, finish_interrupted, finish_swaps, swap
from hasteward_sql.mysql.restore.swap.single_table import add_table
from hasteward_sql.mysql.restore.table.damaged_tables import damage_marks, take_out
from hasteward_sql.mysql.restore.table.dropped_table import TableAttachments, report_lost_keys
from hasteward_sql.mysql.restore.table.row_replacement.run import replace_rows
from hasteward_sql.parallel import with_likely_cause


def restore(
    context: EngineContext,
    cluster: ClusterRef,
    server: Server,
    source: RestoreSource,
    options: RestoreOptions,
    *,
    group: Group | None = None,
    replicas: Sequence[Server] = (),
) -> RestoreOutcome:
    """Restore a snapshot: check it, get the plan approved, then load, compare and swap under the lock.

    With `group`, all members must have the loaded data before the swap. `replicas` are the servers that must
    follow the restore, as far as the caller can reach them.
    """
    # Correct the catalog if a migration ran during the backup, and convert between MySQL and MariaDB.
    source, differences = reconciled(source, options.databases)
    move = prepare_move(context, server, source, options)
    source = move.source
    lacks: list[Lack] | None = None if server.scratch else []
    omissions = Omissions(allowed=options.may_skip, lacks=lacks, lists_all_views=bool(move.changes))
    server = replace(server, peers=tuple(replicas), omissions=omissions)
    doubted_tables = [] if server.scratch else catalog_of(source.manifest).get("doubts", [])
    doubts = check_doubts(doubted_tables, options)
    target = prepare(context, cluster, server, source, options, grouped=group is not None)
    differences += move.notes(target.accounts.to_create)
    differences += rounding_notes({item.name: item.entry for item in target.items})
    if options.may_skip and not any(item.replaces_rows for item in target.items):
        differences.append(MAY_SKIP)
    if not context.approve(replace(target.plan, notes=(*doubts, *differences, *target.plan.notes))):
        return RestoreOutcome(planned_only=True)
    with locked(context, server) as locked_context:
        look_again(locked_context, server, target.look)
        end_orphans(locked_context, server.place)
        survey = survey_again(locked_context, server, target.survey)
        check_empty(survey.schemas, (item.names.live for item in target.items if item.names.fresh))
        restored = [item.names.live for item in target.items]
        checks = finish_interrupted(locked_context, server, restored)
        if target.accounts.to_create:
            # An account that somebody has created since the plan is left alone.
            existing = {account_name(*pair) for pair in read_account_names(locked_context, server)}
            target = replace(target, accounts=target.accounts.without(existing))
        target = replace(target, items=with_barriers(locked_context, server, source, target.items))
        recorder = Recorder(
            locked_context, server, survey, restored, options.table and (options.rename or options.table)
        )
        counters = CounterRaiser(locked_context, server, is_one_moment=_has_exact_counters(source))
        outcome = _Restore(locked_context, server, source, options, target, recorder, counters).run(group)
        counters.remember(item.names.old for item in target.items)
        recorder.ended()
    for doubt in doubts:
        context.reporter.emit(Warned("recovery.doubt", doubt))
    for text in move.notes(target.accounts.to_create):
        #: A definition was converted for another product or version. Review the change.
        context.reporter.emit(Warned("restore.converted", text))
    checks += [*outcome.checks, *counters.raised]
    skipped = (*skipped_objects(doubted_tables, options), *omissions.skipped)
    inert = target.items[0].inert
    switched_off = (*outcome.switched_off, *(inert.boundary.off.values() if inert else ()))
    outcome = replace(outcome, lacks=(*outcome.lacks, *(lacks or ())))
    return replace(outcome, checks=tuple(checks), skipped=skipped, switched_off=switched_off)


def _outcome(loading: LoadState, *, restored: tuple[str, ...], kept: tuple[str, ...] = ()) -> RestoreOutcome:
    return RestoreOutcome(restored, kept, checks=tuple(loading.checks), lacks=tuple(loading.rounded))


def _has_exact_counters(source: RestoreSource) -> bool:
    """Return whether the snapshot's sequences have had every advance, unlike in a recovery or Galera."""
    return "recovered" not in source.manifest.catalog and not catalog_of(source.manifest).get("galera")


@dataclass(frozen=True, slots=True)
class _Restore:
    """An approved restore that holds the lock."""

    context: EngineContext
    server: Server
    source: RestoreSource
    options: RestoreOptions
    target: RestoreTarget
    recorder: Recorder
    counters: CounterRaiser

    @property
    def _fresh(self) -> list[SwapNames]:
        """The schemas that are missing or empty, and so need no swap."""
        return [item.names for item in self.target.items if item.names.fresh]

    @property
    def _replacing(self) -> list[SwapNames]:
        """The schemas whose live content the restore replaces."""
        return [item.names for item in self.target.items if not item.names.fresh]

    @property
    def _marker_rows(self) -> dict[str, str]:
        """Extra rows for the marker table, which tell an undo of damaged tables and of filtered replicas."""
        rows = damage_marks(table for item in self.target.items for table in item.damaged)
        return rows | {FILTERED: "1"} if self.target.filtered else rows

    def run(self, group: Group | None) -> RestoreOutcome:
        """Load the snapshot and make it live. After a failure, remove what has not become live."""
        self.recorder.begun()
        if not self.server.scratch:
            text = "loading beside the live schemas" if self._replacing else "loading the missing schemas"
            self.context.reporter.emit(PhaseStarted("restore", text))
        with self.recorder.attempt():
            try:
                loading = self._load_with_placeholders(group)
                if not self.server.scratch:
                    self.context.reporter.emit(PhaseStarted("restore", "making the loaded data live"))
                if self.target.items[0].replaces_rows:
                    return self._replace_rows(loading)
                self._take_out_damaged_tables()
                if self.options.table:
                    return _outcome(loading, restored=(self._add_table(),))
                self._make_live(loading)
            except BaseException:
                self._clean_up()
                raise
        return self._complete(loading)

    def _load_with_placeholders(self, group: Group | None) -> LoadState:
        """Load the snapshot while the live schemas have placeholders for the sequences that they lack.

        Column defaults name the sequences of the live schema, so these must exist while the tables are
        loaded. All members of the replication `group`, if there is one, must receive the data.
        """
        with contextlib.ExitStack() as stack:
            for item in self.target.items:
                if not item.names.fresh:
                    stack.enter_context(
                        placeholder_sequences(self.context, self.server, item.live, item.entry)
                    )
            return self._load(group)

    def _take_out_damaged_tables(self) -> None:
        for item in self.target.items:
            take_out(self.context, self.server, item.damaged, loaded=item.names.new)

    def _complete(self, loading: LoadState) -> RestoreOutcome:
        """Finish a restore whose schemas are live: add grants, keep or drop the old schemas, and report."""
        items = self.target.items
        if not self.server.scratch:
            for item in items:
                self.context.reporter.emit(
                    StepDone("restore", f"schema {item.names.live} is live", of_live_data=True)
                )
        self._grant(loading)
        schemas = read_schemas(self.context, self.server)
        _compare_object_counts(self.context, items, schemas)
        kept = []
        for item in items:
            if item.names.fresh:
                continue
            if self.options.keep_old or not self._drop_old(item, schemas):
                kept.append(item.names.old)
        record_baselines(self.context, self.server, kept)
        self.target.access.report(self.context, schemas)
        accounts = self.target.accounts
        for text in accounts.warnings:
            self.context.reporter.emit(Warned("restore.account", text))
        outcome = _outcome(loading, restored=tuple(item.names.live for item in items), kept=tuple(kept))
        planned = {lack.name for lack in accounts.lacks}
        lacks = [lack for lack in loading.account_lacks if lack.name not in planned]
        switched_off = self._switched_off_events(loading, schemas)
        switched_off += accounts.verdict.switched_off(accounts.remedies)
        if self.options.rename and not self.options.table:
            copy = items[0].names.live
            switched_off += powerless_definers(self.context, self.server, original=items[0].name, copy=copy)
        return replace(outcome, lacks=(*outcome.lacks, *lacks), switched_off=tuple(switched_off))

    def _switched_off_events(self, loading: LoadState, schemas: Mapping[str, Schema]) -> list[str]:
        """Return messages about restored events that do not run, because they or the scheduler are off."""
        # The server drops an event whose schedule has ended, so not every restored event still exists.
        messages = [
            text for (schema, name), text in loading.switched_off.items() if name in schemas[schema].events
        ]
        restored = [item.names.live for item in self.target.items]
        has_events = any(schemas[name].events for name in restored if name in schemas)
        if has_events and not (self.options.is_copy or self.server.scratch):
            messages += idle_scheduler(self.context, self.server, self.source.manifest)
        return messages

    def _record_change(self, *, is_loading: bool = False) -> None:
        """Write to the server's record that live data is about to change, so that an undo knows of it.

        Raise instead if a schema that was missing or empty in the plan has been filled meanwhile.
        """
        # These missing or empty schemas are loaded under a temporary name, so others can still fill them.
        waiting = [names.live for names in self._fresh if not names.in_place]
        schemas = read_schemas(self.context, self.server, *waiting) if waiting else self.target.survey.schemas
        check_empty(schemas, waiting)
        run = self.context.run
        # Before the swap, an undo must not miss the copies of schemas that are not replaced yet.
        beside = [] if is_loading else [names.live for names in self._replacing]
        # An undo finds the filled schemas by these entries, so --no-keep-old leaves them out.
        new = [names.live for names in self._fresh if self.options.keep_old]
        self.recorder.swapped(
            [filled_schema(name, run.id, run.job, made=name not in schemas, beside=beside) for name in new]
        )

    def _load(self, group: Group | None) -> LoadState:
        """Load the snapshot, raise its counters, and check that all members of `group` have the data."""
        context, server = self.context, self.server
        target = self.target
        # Loading a schema under its own name already changes live data.
        if any(names.in_place for names in self._fresh):
            self._record_change(is_loading=True)
        make_tablespaces(context, server, target.tablespaces)
        loading = LoadState(target.accounts.to_create, target.servers, target.accounts.verdict)
        try:
            load(context, server, self.source, target.items, loading)
        except RunFailed as error:
            raise with_likely_cause(error) from error.__cause__
        if not server.scratch:  # A restore test compares the server with the dump, counters included.
            self._raise_counters(loading)
        if group is not None:
            loading.checks += group.agree(context, [item.names.new for item in target.items])
        look_again(context, server, target.look)
        return loading

    def _raise_counters(self, loading: LoadState) -> None:
        """Raise the loaded AUTO_INCREMENT values and sequences, so that no number is given out twice."""
        items = self.target.items
        if items[0].replaces_rows:  # raised once the rows are replaced
            return
        if self.options.table:
            loaded, name = self._table_names()
            lags = self.counters.behind_table(
                items[0].names, loaded, name, items[0].belongings or TableAttachments()
            )
        else:
            lags = self.counters.behind_schemas([item.names for item in items], loading.definitions)
        self.counters.raise_all(lags)

    def _table_names(self) -> tuple[str, str]:
        """Return the names of the one restored table: as it is loaded, and as it will be live."""
        (loaded,) = local_names(self.server, [self.options.table])
        (live,) = local_names(self.server, [self.options.rename or self.options.table])
        return loaded, live

    def _add_table(self) -> str:
        """Move the single loaded table into the live schema, and return its name as ``schema.table``."""
        (item,) = self.target.items
        names = item.names
        # With None, no marker table is kept, and the move cannot be undone.
        rows = self._marker_rows if self.options.keep_old else None
        loaded, name = self._table_names()
        self._record_change()
        add_table(self.context, self.server, names, loaded, name, rows=rows, belongings=item.belongings)
        if item.belongings:
            # Report the foreign keys of other tables that referred to this table.
            table = (item.name, item.table)
            keys = item.belongings.incoming
            report_lost_keys(self.context, self.server, self.source.manifest, table, keys)
        self.target.key_doubts.warn(self.context)
        self.context.reporter.emit(
            StepDone("restore", f"table {name} of {names.live} is live", of_live_data=True)
        )
        return f"{names.live}.{name}"

    def _replace_rows(self, loading: LoadState) -> RestoreOutcome:
        """Replace a live table's rows with the loaded rows, and keep or drop the copy of its old rows."""
        context, server = self.context, self.server
        (item,) = self.target.items
        names = item.names
        _, name = self._table_names()
        lags = self.counters.behind_rows((names.live, name), names.new)
        self._record_change()
        rows = self._marker_rows | marker_rows(self.target.key_doubts)
        replace_rows(context, server, (names.live, name), source=names.new, old=names.old, rows=rows)
        self.target.key_doubts.warn(context)
        context.reporter.emit(StepDone("restore", f"the rows of {names.live}.{name} are replaced"))
        self.counters.raise_all(lags)
        is_kept = self.options.keep_old or not self._drop_old(item, read_schemas(context, server, names.old))
        kept = (names.old,) if is_kept else ()
        record_baselines(context, server, kept)
        return _outcome(loading, restored=(f"{names.live}.{name}",), kept=kept)

    def _make_live(self, loading: LoadState) -> None:
        """Swap in the schemas that replace live data, then make the missing or empty schemas live.

        If this fails after the swap, the new accounts still get their grants, and the error says which
        schemas are live.
        """
        context, server = self.context, self.server
        definitions = loading.definitions
        fresh = [names.live for names in self._fresh]
        swapped: list[str] = []
        # By schema, the views that refer to something that is not live yet. `finish_swaps` creates them.
        pending_views: dict[str, bytes] = {}
        waiting = {names.live: names.new for names in self._fresh if not names.in_place}
        triggered = {name: triggered_tables(server, definitions[name]["programs"]) for name in waiting}
        try:
            if self._replacing:
                pending_views = swap(
                    context, server, self._replacing, announce=self._record_change, rows=self._marker_rows
                )
                swapped = [names.live for names in self._replacing]
                self.counters.after_swap()
            elif waiting:
                self._record_change()
            try:
                publish(context, server, waiting, triggered)
                activations = [Activation(name, definitions[name], journal=name, new=True) for name in fresh]
                pending_views |= activate(context, server, activations)
                restore_routine_grants(context, server, *(definitions[name] for name in fresh))
            finally:
                finish_swaps(context, server, self._replacing, pending_views)
            self._remove_barriers(triggered)
            make_live(context, server, fresh)
        except HastewardError as error:
            if swapped:
                with contextlib.suppress(HastewardError):
                    self._grant(loading)
            elif error.code in {"restore.filled_meanwhile", "restore.partly"}:
                raise
            raise self._failure(error, swapped) from error

    def _remove_barriers(self, published: Mapping[str, set[str]]) -> None:
        """Let writes into the restored schemas, now that their tables have their triggers.

        Until then, barriers (checks and triggers that reject writes) protect the tables. They come from the
        load, from `publish` (`published` has its tables, by schema), or from the dump itself, if the schema
        was backed up during an unfinished restore.
        """
        journals = {}
        for item in self.target.items:
            dumped_with_barriers = item.entry.get("incomplete") and not self.server.scratch
            if item.barriers or published.get(item.names.live) or dumped_with_barriers:
                journals[item.names.live] = item.names.live if item.names.fresh else item.names.old
        remove_barriers(self.context, self.server, journals)

    def _failure(self, error: HastewardError, live: Sequence[str]) -> RunFailed:
        """Return an error that adds which schemas are already `live`, which are not, and what to do next."""
        not_restored = [item.names.live for item in self.target.items if item.names.live not in live]
        message = error.message
        if live:
            how_to_undo = f"(hasteward undo {self.context.run.id} reverts that)"
            message += f"; restored and live: {', '.join(live)} {how_to_undo}"
        if not_restored:
            message += f"; not restored: {', '.join(not_restored)}"
        if error.code == OBJECT_FAILED:
            return RunFailed(message, code="restore.partly" if live else OBJECT_FAILED).forcible()
        hint = error.hint
        if is_blocked(error):
            hint = "end the transaction that holds the tables, or stop the application; then restore again"
        if live and not_restored:
            rest = " ".join(f"--database {name}" for name in not_restored)
            hint = f"{hint or 'remove the cause'}; to restore only the rest, add {rest}"
        return RunFailed(message, hint=hint, code="restore.partly" if live else "restore.failed")

    def _grant(self, loading: LoadState) -> None:
        """Give the created accounts their grants, and drop the journal that lists them as unfinished."""
        accounts = self.target.accounts
        refused = set(accounts.to_create) - loading.made.keys()
        grants = {name: lines for name, lines in accounts.grants.items() if name not in refused}
        schemas = [item.name for item in self.target.items]
        loading.account_lacks += apply_grants(self.context, self.server, grants, loading.made, schemas)
        if accounts.owed is not None:
            store_owed(self.context, self.server, accounts.owed)
        if self.target.accounts.to_create:
            journal = identifier(journal_name(self.context))
            self.server.run(self.context, f"DROP DATABASE {journal}", what="ending the restore")

    def _clean_up(self) -> None:
        """After a failure, remove the loaded schemas and accounts that have not become live.

        If a swap could be neither finished nor reverted, both of its sides and the new accounts stay for the
        next run. An error in the clean-up is only a warning.
        """
        context, server = self.context, self.server
        with contextlib.suppress(HastewardError):  # The schema then stays, and is reported as incomplete.
            self._set_aside()
        try:
            half_swapped = {kept.name for kept in read_survey(context, server).kept if kept.half}
            remove_loaded(
                context, server, [item for item in self.target.items if item.names.old not in half_swapped]
            )
            if self.target.accounts.to_create and not half_swapped:
                drop_ours(context, server, journal_name(context))
        except HastewardError as error:
            text = f"{error.message}; hasteward get kept lists what is left"
            context.reporter.emit(Warned("restore.left", text))

    def _set_aside(self) -> None:
        """Move the half-loaded content of schemas that were missing or empty into kept schemas.

        This frees their names after a failure. Nothing is dropped, because others may have written there.
        """
        if not self.target.clearable:
            return
        context, server = self.context, self.server
        survey = read_survey(context, server)
        # For each schema that this run has left incomplete: whether the run has created it. Such a schema is
        # removed once it is empty (`vacate`).
        made = {
            kept.live: kept.made for kept in incomplete_schemas(survey.marks) if kept.run == context.run.id
        }
        swaps = [
            SwapNames(names.live, "", names.old, vacate=made[names.live])
            for names in self.target.clearable
            if names.live in made and not survey.schemas[names.live].empty
        ]
        if not swaps:
            return
        check_movable(context, server, (survey.schemas[names.live] for names in swaps))
        pending_views = swap(context, server, swaps, announce=lambda: None, rows={FAILED: "1"})
        finish_swaps(context, server, swaps, pending_views)
        for names in swaps:
            text = f"the incomplete schema {names.live} is set aside as {names.old}"
            context.reporter.emit(
                Warned(
                    "restore.set_aside",
                    f"{text}; save any new writes from it, then remove it with `hasteward discard`",
                )
            )

    def _drop_old(self, item: RestoreItem, schemas: Mapping[str, Schema]) -> bool:
        """Drop the schema that holds the replaced data, and return whether it was dropped.

        The schema stays if it has tables that were created after the plan, because nobody has approved their
        loss.
        """
        old = item.names.old
        replaced_tables = set(schemas.get(old, item.live).content)
        added = sorted(replaced_tables - set(item.live.content))
        if added:
            text = f"{old} is kept, because it has tables that were created after the plan: {some_of(added)}"
            self.context.reporter.emit(
                Warned(
                    "restore.old_stayed",
                    f"{text}; save what you need, then remove it with `hasteward discard`",
                )
            )
            return False
        self.context.check_lease()
        try:
            drop_ours(self.context, self.server, old)
        except HastewardError as error:
            self.context.reporter.emit(Warned("restore.old_stayed", error.message))
            return False
        return True


def _compare_object_counts(
    context: EngineContext, items: Sequence[RestoreItem], schemas: Mapping[str, Schema]
) -> None:
    """Warn of each restored schema that has other numbers of tables, views or programs than the snapshot."""
    for item in items:
        expected = item.entry.get("counts")
        actual = schemas[item.names.live].counts
        is_whole = not (item.inert and item.inert.boundary.off)
        if is_whole and expected is not None and actual != dict(expected):
            differing = ", ".join(
                f"{actual.get(kind, 0)} of {number} {kind}"
                for kind, number in expected.items()
                if actual.get(kind) != number
            )
            text = f"schema {item.names.live} differs from the snapshot: it has {differing}"
            context.reporter.emit(Warned("restore.counts", text))
