"""Loads the schemas of a snapshot beside the live ones, compares them, and swaps them in together.

A missing or empty schema needs no swap (`fresh`), and becomes live after the others. After a crash, the next
restore first finishes or reverts the swap. For copies, see `copies` and `table`.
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
from hasteward_sql.mysql.accounts import grant, journal_name
from hasteward_sql.mysql.activate import activate
from hasteward_sql.mysql.barriers import remove_barriers
from hasteward_sql.mysql.blockers import is_blocked
from hasteward_sql.mysql.catalog import (
    Schema,
    account_name,
    read_names,
    read_schemas,
)
from hasteward_sql.mysql.client import Server
from hasteward_sql.mysql.counters import CounterRaiser
from hasteward_sql.mysql.doubted import check_doubts, skipped_objects
from hasteward_sql.mysql.dropped import Belongings, warn_of_incoming
from hasteward_sql.mysql.events import idle_scheduler
from hasteward_sql.mysql.exposure import triggered_tables, with_barriers
from hasteward_sql.mysql.fresh import check_empty, make_live, publish
from hasteward_sql.mysql.gates import (
    check_movable,
    local_names,
)
from hasteward_sql.mysql.group import Group
from hasteward_sql.mysql.kept_use import record_baselines
from hasteward_sql.mysql.leftovers import drop_ours, survey_again
from hasteward_sql.mysql.load import Item, Loading, load, remove_loaded
from hasteward_sql.mysql.manifest import catalog_of
from hasteward_sql.mysql.move import prepare_move
from hasteward_sql.mysql.placeholders import placeholder_sequences
from hasteward_sql.mysql.quoting import identifier
from hasteward_sql.mysql.reconcile import reconciled
from hasteward_sql.mysql.record import Recorder, read_survey
from hasteward_sql.mysql.rejections import Omissions
from hasteward_sql.mysql.replacement.run import replace_rows
from hasteward_sql.mysql.replicas import FILTERED
from hasteward_sql.mysql.server_lock import locked
from hasteward_sql.mysql.state import FAILED, filled, incomplete
from hasteward_sql.mysql.swap import Names, finish, finish_interrupted, swap
from hasteward_sql.mysql.table import add_table
from hasteward_sql.mysql.tablespaces import make_tablespaces
from hasteward_sql.mysql.target import Target, prepare
from hasteward_sql.parallel import with_oom_kill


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
    """Check, show the plan, load, compare and swap. With `group`, all members must agree before the swap.

    `replicas` are the servers that must follow, as far as the caller can reach them.
    """
    source, differences = reconciled(source, options.databases)
    move = prepare_move(context, server, source, options)
    source = move.source
    omissions = Omissions(allowed=options.may_skip, lists_all_views=bool(move.changes))
    server = replace(server, peers=tuple(replicas), omissions=omissions)
    doubted_tables = [] if server.scratch else catalog_of(source.manifest).get("doubts", [])
    doubts = check_doubts(doubted_tables, options)
    target = prepare(context, cluster, server, source, options, grouped=group is not None)
    differences += move.notes(target.accounts)
    if options.may_skip and not any(item.replaces_rows for item in target.items):
        differences.append(MAY_SKIP)
    if not context.approve(replace(target.plan, notes=(*doubts, *differences, *target.plan.notes))):
        return RestoreOutcome(planned_only=True)
    with locked(context, server) as held:
        end_orphans(held, server.place)
        survey = survey_again(held, server, target.survey)
        check_empty(survey.schemas, (item.names.live for item in target.items if item.names.fresh))
        restored = [item.names.live for item in target.items]
        checks = finish_interrupted(held, server, restored)
        if target.accounts:
            # one that somebody has created since the plan is theirs
            there = {account_name(*pair) for pair in read_names(held, server)}
            target = replace(target, accounts=tuple(name for name in target.accounts if name not in there))
        target = replace(target, items=with_barriers(held, server, source, target.items))
        recorder = Recorder(held, server, survey, restored)
        counters = CounterRaiser(held, server)
        outcome = _Restore(held, server, source, options, target, recorder, counters).run(group)
    for doubt in doubts:
        context.reporter.emit(Warned("recovery.doubt", doubt))
    for text in move.notes(target.accounts):
        context.reporter.emit(Warned("restore.converted", text))
    checks += [*outcome.checks, *counters.raised]
    skipped = (*skipped_objects(doubted_tables, options), *omissions.skipped)
    return replace(outcome, checks=tuple(checks), skipped=skipped)


@dataclass(frozen=True, slots=True)
class _Restore:
    """An approved restore that holds the lock."""

    context: EngineContext
    server: Server
    source: RestoreSource
    options: RestoreOptions
    target: Target
    recorder: Recorder
    counters: CounterRaiser

    @property
    def _fresh(self) -> list[Names]:
        return [item.names for item in self.target.items if item.names.fresh]

    @property
    def _replacing(self) -> list[Names]:
        return [item.names for item in self.target.items if not item.names.fresh]

    @property
    def _rows(self) -> dict[str, str]:
        return {FILTERED: "1"} if self.target.filtered else {}

    def run(self, group: Group | None) -> RestoreOutcome:
        """Load, and make live."""
        context, server, target = self.context, self.server, self.target
        self.recorder.begun()
        if not server.scratch:
            context.reporter.emit(PhaseStarted("restore", "loading beside the live schemas"))
        with self.recorder.attempt():
            try:
                with contextlib.ExitStack() as stack:
                    for item in (item for item in target.items if not item.names.fresh):
                        stack.enter_context(placeholder_sequences(context, server, item.live, item.entry))
                    loading = self._load(group)
                if target.items[0].replaces_rows:
                    return self._replace_rows(loading)
                if self.options.table:
                    return RestoreOutcome(restored=(self._add_table(),), checks=tuple(loading.checks))
                self._make_live(loading)
            except BaseException:
                self._clean_up()
                raise
        for item in () if server.scratch else target.items:
            context.reporter.emit(StepDone("restore", f"schema {item.names.live} is live"))
        self._grant(loading)
        found = _count(context, server, target)
        kept = [item for item in target.items if not item.names.fresh]
        kept = [item for item in kept if self.options.keep_old or not self._drop_old(item, found)]
        record_baselines(context, server, [item.names.old for item in kept])
        for text in target.lacks:
            context.reporter.emit(Warned("restore.account", text))
        # a server drops an event that has ended
        off = [text for (schema, name), text in loading.switched_off.items() if name in found[schema].events]
        has_events = any(found[item.names.live].events for item in target.items if item.names.live in found)
        if has_events and not (self.options.is_copy or server.scratch):
            off += idle_scheduler(context, server, self.source.manifest)
        return RestoreOutcome(
            restored=tuple(item.names.live for item in target.items),
            kept=tuple(item.names.old for item in kept),
            checks=tuple(loading.checks),
            switched_off=tuple(off),
        )

    def _announce(self) -> None:
        """Record that live data changes now, unless a schema that was empty is no longer."""
        waiting = [names.live for names in self._fresh if not names.in_place]
        schemas = read_schemas(self.context, self.server, *waiting) if waiting else self.target.survey.schemas
        check_empty(schemas, waiting)
        run, beside = self.context.run, [names.live for names in self._replacing]
        new = [names.live for names in self._fresh if self.options.keep_old]
        self.recorder.swapped(
            [filled(name, run.id, run.job, made=name not in schemas, beside=beside) for name in new]
        )

    def _load(self, group: Group | None) -> Loading:
        context, server, target = self.context, self.server, self.target
        if any(names.in_place for names in self._fresh):
            self._announce()
        make_tablespaces(context, server, target.tablespaces)
        loading = Loading(target.accounts, target.servers)
        try:
            load(context, server, self.source, target.items, loading)
        except RunFailed as error:
            raise with_oom_kill(error) from error.__cause__
        if not server.scratch:  # a drill compares its server with the dump
            self._raise_counters(loading)
        if group is not None:
            loading.checks += group.agree(context, [item.names.new for item in target.items])
        return loading

    def _raise_counters(self, loading: Loading) -> None:
        items = self.target.items
        if items[0].replaces_rows:  # the live table keeps its own counters
            return
        if self.options.table:
            loaded, name = self._table_names()
            self.counters.for_table(items[0].names, loaded, name, items[0].belongings or Belongings())
        else:
            self.counters.for_schemas([item.names for item in items], loading.definitions)

    def _table_names(self) -> tuple[str, str]:
        """Return the names of the one restored table: as it is loaded, and as it will be live."""
        (loaded,) = local_names(self.server, [self.options.table])
        (live,) = local_names(self.server, [self.options.rename or self.options.table])
        return loaded, live

    def _add_table(self) -> str:
        (item,), options = self.target.items, self.options
        names, rows = item.names, self._rows if options.keep_old else None
        loaded, name = self._table_names()
        self._announce()
        add_table(self.context, self.server, names, loaded, name, rows=rows, belongings=item.belongings)
        if item.belongings:
            table, keys = (item.name, item.table), item.belongings.incoming
            warn_of_incoming(self.context, self.server, self.source.manifest, table, keys)
        self.context.reporter.emit(StepDone("restore", f"table {name} of {names.live} is live"))
        return f"{names.live}.{name}"

    def _replace_rows(self, loading: Loading) -> RestoreOutcome:
        context, server = self.context, self.server
        (item,) = self.target.items
        names = item.names
        _, name = self._table_names()
        self._announce()
        replace_rows(context, server, (names.live, name), source=names.new, old=names.old, rows=self._rows)
        context.reporter.emit(StepDone("restore", f"the rows of {names.live}.{name} are replaced"))
        self.counters.for_live_tables({(names.live, name)})
        is_kept = self.options.keep_old or not self._drop_old(item, read_schemas(context, server, names.old))
        kept = (names.old,) if is_kept else ()
        record_baselines(context, server, kept)
        return RestoreOutcome(restored=(f"{names.live}.{name}",), kept=kept, checks=tuple(loading.checks))

    def _make_live(self, loading: Loading) -> None:
        """Swap, then make live the schemas that replace nothing."""
        context, server, texts = self.context, self.server, loading.definitions
        fresh, live, views = [names.live for names in self._fresh], list[str](), dict[str, bytes]()
        waiting = {names.live: names.new for names in self._fresh if not names.in_place}
        triggered = {name: triggered_tables(server, texts[name]["programs"]) for name in waiting}
        try:
            if self._replacing:
                views = swap(context, server, self._replacing, announce=self._announce, rows=self._rows)
                live = [names.live for names in self._replacing]
                self.counters.after_swap()
            elif waiting:
                self._announce()
            try:
                publish(context, server, waiting, triggered)
                for name in fresh:
                    if not activate(context, server, name, texts[name], new=True):
                        views[name] = texts[name]["views"]
            finally:
                finish(context, server, self._replacing, views)
            self._remove_barriers(triggered)
            make_live(context, server, fresh)
        except HastewardError as error:
            if live:
                with contextlib.suppress(HastewardError):
                    self._grant(loading)
            elif error.code == "restore.filled_meanwhile":
                raise
            raise self._failure(error, live) from error

    def _remove_barriers(self, published: Mapping[str, set[str]]) -> None:
        """`published` has the tables that `publish` has closed, by schema."""
        for item in self.target.items:
            dumped_closed = item.entry.get("incomplete") and not self.server.scratch
            if item.barriers or published.get(item.names.live) or dumped_closed:
                remove_barriers(self.context, self.server, [item.names.live])

    def _failure(self, error: HastewardError, live: Sequence[str]) -> RunFailed:
        rest = [item.names.live for item in self.target.items if item.names.live not in live]
        back = f"(hasteward undo {self.context.run.id} reverts that)"
        message = error.message + (f"; restored and live: {', '.join(live)} {back}" if live else "")
        message += f"; not restored: {', '.join(rest)}" if rest else ""
        if error.code == OBJECT_FAILED:
            return RunFailed(message, code="restore.partly" if live else OBJECT_FAILED).forcible()
        again = "run it again with " + " ".join(f"--database {name}" for name in rest)
        hint = again if live and rest else "run the same command again"
        if is_blocked(error):
            hint = f"end the transaction that holds the tables, or stop the application; then {hint}"
        return RunFailed(message, hint=hint, code="restore.partly" if live else "restore.failed")

    def _grant(self, loading: Loading) -> None:
        grant(self.context, self.server, self.source, loading.made)
        if self.target.accounts:
            journal = identifier(journal_name(self.context))
            self.server.run(self.context, f"DROP DATABASE {journal}", what="ending the restore")

    def _clean_up(self) -> None:
        """Remove what is not live. A swap that could be neither finished nor reverted keeps both sides, and
        the new accounts, for the next run.
        """
        context, server = self.context, self.server
        with contextlib.suppress(HastewardError):  # it then stays, marked and reported as incomplete
            self._set_aside()
        try:
            half = {kept.name for kept in read_survey(context, server).kept if kept.half}
            remove_loaded(context, server, [item for item in self.target.items if item.names.old not in half])
            if self.target.accounts and not half:
                drop_ours(context, server, journal_name(context))
        except HastewardError as error:
            text = f"{error.message}; hasteward get kept lists what is left"
            context.reporter.emit(Warned("restore.left", text))

    def _set_aside(self) -> None:
        """Free the names that this run has begun to fill. Others may have written there, so all is kept."""
        if not self.target.clearable:
            return
        context, server = self.context, self.server
        survey = read_survey(context, server)
        made = {kept.live: kept.made for kept in incomplete(survey.marks) if kept.run == context.run.id}
        swaps = [
            Names(names.live, "", names.old, vacate=made[names.live])
            for names in self.target.clearable
            if names.live in made and not survey.schemas[names.live].empty
        ]
        if not swaps:
            return
        check_movable(context, server, (survey.schemas[names.live] for names in swaps))
        finish(
            context, server, swaps, swap(context, server, swaps, announce=lambda: None, rows={FAILED: "1"})
        )
        for names in swaps:
            text = f"the incomplete schema {names.live} is set aside as {names.old}"
            context.reporter.emit(Warned("restore.set_aside", text))

    def _drop_old(self, item: Item, found: Mapping[str, Schema]) -> bool:
        """Only what the plan has seen is given up."""
        old = item.names.old
        if later := sorted(set(found.get(old, item.live).content) - set(item.live.content)):
            text = f"{old} is kept, because it has tables that were created after the plan: {some_of(later)}"
            self.context.reporter.emit(Warned("restore.old_stayed", text))
            return False
        self.context.check_lease()
        try:
            drop_ours(self.context, self.server, old)
        except HastewardError as error:
            self.context.reporter.emit(Warned("restore.old_stayed", error.message))
            return False
        return True


def _count(context: EngineContext, server: Server, target: Target) -> dict[str, Schema]:
    """Warn of objects that are missing. Returns the schemas as they are now."""
    found = read_schemas(context, server)
    for item in target.items:
        wanted, have = item.entry.get("counts"), found[item.names.live].counts
        if wanted is not None and have != dict(wanted):
            text = f"schema {item.names.live} has {have}, the snapshot has {dict(wanted)}"
            context.reporter.emit(Warned("restore.counts", text))
    return found
