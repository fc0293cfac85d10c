"""Replaces the rows of a table that still exists by those of a backup, and undoes that.

The live rows are kept in a schema of their own, which no backup contains. An undo is the same exchange with
those rows, so it keeps what was written since the restore.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass, field, replace

from hasteward import (
    EngineContext,
    GivenUp,
    Hint,
    Plan,
    PutBack,
    Refused,
    Reversal,
    RunFailed,
    Step,
    Suggestion,
    counted,
)
from hasteward_sql.comparison.replaced_keys import KeyDoubts
from hasteward_sql.formatting import some
from hasteward_sql.postgresql import sequences
from hasteward_sql.postgresql.collect.client import Login
from hasteward_sql.postgresql.facts.encoding import printable
from hasteward_sql.postgresql.facts.marks import AddedTable, RaisedSequence, RestoreRecord, RowsOf
from hasteward_sql.postgresql.facts.statements import Chunks
from hasteward_sql.postgresql.facts.table.definition import TableDefinition
from hasteward_sql.postgresql.facts.table.names import QualifiedName
from hasteward_sql.postgresql.names import NEW_PREFIX, OLD_PREFIX, kept_schema
from hasteward_sql.postgresql.restore.load.database import with_longer_stall_timeout
from hasteward_sql.postgresql.restore.model import Destination, Leftovers, ServerSurvey
from hasteward_sql.postgresql.restore.plan import leftover_steps, replica_steps
from hasteward_sql.postgresql.restore.preflight.counter_forecast import TableForecast
from hasteward_sql.postgresql.restore.server.blockers import TableLocks
from hasteward_sql.postgresql.restore.server.cleanup import drop_leftovers
from hasteward_sql.postgresql.restore.server.history import restores_of
from hasteward_sql.postgresql.restore.server.load_role import drop_role
from hasteward_sql.postgresql.restore.server.lock import LockedServer, lock_server
from hasteward_sql.postgresql.restore.server.swap import wait_for_standbys
from hasteward_sql.postgresql.restore.table.dropped_table import scratch_schema
from hasteward_sql.postgresql.restore.table.existing_table import (
    ExistingTable,
    LiveRows,
    check_columns,
    check_replaceable,
    count_rows,
    find_live_damage,
    read_existing,
)
from hasteward_sql.postgresql.restore.table.key_check import doubts_of_undo, record_sql
from hasteward_sql.postgresql.restore.table.load import TableBuild, TableLoad
from hasteward_sql.postgresql.restore.table.raised_sequences import record_raised
from hasteward_sql.postgresql.restore.table.row_exchange import RowExchange, create_holder, kept_rows
from hasteward_sql.postgresql.restore.table.undo import LiveTable

_IN_THE_BACKUP = "--as NAME restores them beside the table, and hasteward diff --rows finds the lost ones"


@dataclass(frozen=True, slots=True)
class RowReplacement:
    """The planned replacement of the `rows` of `table`. `kept` will hold them; None if they are dropped."""

    table: ExistingTable
    rows: LiveRows
    kept: QualifiedName | None
    #: known only once the incoming rows have been compared with the live rows
    doubts: KeyDoubts = field(default_factory=KeyDoubts)
    #: why the live rows cannot be read; "" for a sound table
    damage: str = ""

    @classmethod
    def planned(
        cls, context: EngineContext, login: Login, table: ExistingTable, *, keep: bool
    ) -> RowReplacement:
        """Plan to replace the rows of `table`: refuse if that cannot work, and count the live rows.

        With `keep`, the live rows will be saved in a side table, for an undo. That is refused if the table is
        damaged: its readable rows may be newer than the backup, and only a person can give them up.
        """
        check_replaceable(login, table)
        damage = find_live_damage(context, login, table)
        if damage and keep:
            raise Refused(
                f"table {table} is damaged, so its rows cannot be kept: {damage}",
                hint="--no-keep-old gives them up, also the readable ones; --as NAME restores a copy"
                " beside it; a restore without --table keeps the whole damaged database",
                code="restore.damaged_table",
            )
        kept = QualifiedName(kept_schema(context.run.job), f"{OLD_PREFIX}rows") if keep else None
        return cls(table, count_rows(context, login, table), kept, damage=damage)

    @property
    def kept_names(self) -> tuple[str, ...]:
        """The table with the replaced rows, as ``get kept`` names it; empty if the rows are dropped."""
        return (f"{self.table.database}.{self.kept}",) if self.kept else ()

    @property
    def gives_up(self) -> str:
        """The plan's description of the live rows that are replaced.

        The count is no part of the subject, so that a write does not change the plan's token.
        """
        fate = f"kept as {self.kept}" if self.kept else "NOT kept"
        remark = f"as it is now, with all later writes; {fate}"
        return GivenUp(f"table {self.table}", str(self.rows), remark=remark)

    def step(self, new_rows: str) -> Step:
        """Return the plan's step that replaces the rows. `new_rows` describes the rows that are put in."""
        text = (
            f"in one transaction: lock {self.table}, {'keep' if self.kept else 'delete'} its rows, put in"
            f" {new_rows}, and refuse if a foreign key from or into it has orphans"
        )
        return Step(text, Reversal.REVERSIBLE if self.kept else Reversal.FORWARD_ONLY)

    def notes(self) -> Iterator[str]:
        """Yield the plan's notes about keys in doubt, locks, triggers and subscribers."""
        table = self.table
        if self.damage:
            yield f"the table is damaged, so it is truncated: {self.damage}"
        yield from self.doubts.notes
        locked = dict.fromkeys([table.name, *(link.table for link in table.links)])
        yield f"reads and writes wait while the rows are replaced: {some([str(name) for name in locked])}"
        parents = [str(parent) for parent in table.parents if parent not in locked]
        if parents:
            yield f"writes that change its parents or refer to them wait too: {some(parents)}"
        if table.triggers:
            triggers = some(printable(table.triggers))
            yield f"triggers do not fire, so what they maintain in other tables stays as it is: {triggers}"
        for publication in printable(table.publications):
            yield f"subscribers of publication {publication} must get a DELETE and an INSERT of all rows"
        if table.publishes_new_tables and self.kept:
            yield "discard the kept rows before you create or refresh a subscription to all tables"

    def build(self, context: EngineContext, dumped: TableDefinition) -> TableBuild:
        """Return how the backup's rows (`dumped`) are loaded into a staging table. Refuse if columns differ.

        The staging table gets the live table's columns. None of the backup's definitions is used, and nothing
        is moved into place, because `commit` copies the rows.
        """
        check_columns(self.table, dumped.signatures, since="the backup", rows_at=_IN_THE_BACKUP)
        staging = f"{NEW_PREFIX}{context.run.job}"
        staged = QualifiedName(staging, staging)

        def script(dump: Chunks) -> Iterator[bytes]:
            """Yield the SQL that creates the staging table and fills it from `dump`."""
            yield dumped.settings + dumped.encoded(create_holder(self.table, staged))
            yield from dumped.copies(dump, lambda _: staged)

        return TableBuild(
            table=dumped,
            name=dumped.name,
            owner=self.table.owner,
            schemas=[staging],
            staged=staged,
            script=script,
            move="",
            definitions=(),
        )

    def commit(
        self,
        locked: LockedServer,
        record: RestoreRecord,
        incoming: QualifiedName,
        *,
        rows_at: str,
        expected_rows: int | None = None,
        cleanup: str = "",
        raised: Sequence[RaisedSequence] = (),
    ) -> list[str]:
        """Replace the live rows by the rows of `incoming`, and store `record`, in one transaction.

        `cleanup` is more SQL for that transaction. In a refusal, `rows_at` tells the user where the rows are.
        An undo passes the sequences that its restore has `raised`.
        Returns lines for the result about advanced sequences and kept rows.
        """
        table = self.table
        run = locked.context.run
        scratch = scratch_schema(locked.context, locked.destination.login)
        exchange = RowExchange(
            table, incoming, self.kept, scratch, expected_rows, is_damaged=bool(self.damage)
        )
        if self.kept:
            rows_of = RowsOf(table.name.schema, table.name.name, table.signatures)
            database = locked.survey.databases[table.database].oid
            kept = AddedTable(run.id, run.job, database, table.oid, self.kept.name, rows_of=rows_of)
            record = record.with_table(kept)
            cleanup = record_sql(self.doubts, self.kept) + cleanup
        counters = sequences.for_replaced_rows(run.job, table.oid, exchange.incoming_rows, raised)
        script = exchange.script(when_locked=counters) + cleanup
        try:
            output = locked.commit(record, script, f"replacing the rows of {table}", database=table.database)
        except RunFailed as error:
            refusal = exchange.refusal(error, rows_at=rows_at)
            if refusal is None:
                raise
            raise refusal from error
        self.doubts.warn(locked.context)
        record_raised(locked, output)
        lines = sequences.parse_advanced(output, run.job)
        count = kept_rows(output)
        if count is not None:
            lines.append(f"{table.name}: {counted(count, 'row')} replaced and kept")
        return lines


@dataclass(frozen=True, slots=True)
class ReplacingLoad(TableLoad):
    """A load whose rows go into the existing table."""

    replacement: RowReplacement

    def _finish(self, added: AddedTable) -> list[str]:
        """Put the staged rows into the live table and drop the loading role. Return lines for the result."""
        large_objects = self.build.large_objects.creation_script(added.job)
        return self.replacement.commit(
            self.locked,
            self.locked.swapped(ends_later=True, table=str(self.replacement.table)).without_table(added),
            self.build.staged,
            rows_at=_IN_THE_BACKUP,
            expected_rows=self.build.table.rows,
            cleanup=large_objects + (drop_role(self.role.name) if self.role else ""),
        )


def check_logged(members: Sequence[str], unlogged: Collection[str]) -> None:
    """Refuse to replace a table's rows if it or one of its partitions (`members`) is `unlogged`.

    A point-in-time recovery brings an unlogged table back empty, so the live rows would be replaced by
    nothing.
    """
    empty = [name for name in members if name in unlogged]
    if empty:
        raise Refused(
            f"no point in time has the rows of an unlogged table: {some(printable(empty))}",
            hint=Hint("restore the table from a backup: ", Suggestion("get backups")),
            code="recovery.unlogged",
        )


def undo_replacement(
    context: EngineContext,
    destination: Destination,
    server: ServerSurvey,
    leftover: Leftovers,
    kept: LiveTable,
) -> PutBack:
    """Put the `kept` rows back into their table, and keep the rows that the table has now."""
    login = destination.login
    run = kept.added.run
    rows_at = f"they are in {kept}"
    table = _table_of(context, login, kept, rows_at)
    replacement = RowReplacement.planned(context, login, table, keep=True)
    holder = QualifiedName(kept.schema, kept.added.name)
    replacement = replace(replacement, doubts=doubts_of_undo(context, login, table, holder))
    locks = TableLocks(context, login, table.database, table.links, table.oid, parents=table.parents)
    counter_notes = TableForecast(context, login, table.database).undo_notes(
        table.name, (), kept.added.raised
    )
    plan = Plan(
        title=f"undo the restore of run {run} in {destination.texts.place.rstrip(',')}",
        steps=(
            *leftover_steps(leftover.names),
            replacement.step(f"those of {kept}"),
            *replica_steps(has_replicas=server.has_replicas),
        ),
        gives_up=(replacement.gives_up,),
        notes=(*replacement.notes(), *counter_notes, *locks.notes()),
        after=restores_of(server).last,
    )
    if not context.approve(plan):
        return PutBack(run, planned_only=True)
    work = server.databases[table.database].size
    with lock_server(with_longer_stall_timeout(context, work), destination, [table.database]) as locked:
        locked.require_as(server, [table.database])
        drop_leftovers(locked, leftover.names, phase="undo")
        destination.check_unchanged(context)
        record = locked.swapped(undo=True).without_table(kept.added)
        with locks.named_on_timeout():
            lines = replacement.commit(locked, record, holder, rows_at=rows_at, raised=kept.added.raised)
    wait_for_standbys(context, login)
    return PutBack(run, (f"table {table} has its earlier rows again", *lines), replacement.kept_names)


def _table_of(context: EngineContext, login: Login, kept: LiveTable, rows_at: str) -> ExistingTable:
    """Return the table that the `kept` rows came from. Refuse if they no longer fit it.

    `rows_at` is a phrase for the refusal's hint that says where the kept rows are.
    """
    rows_of = kept.added.rows_of
    run = kept.added.run
    assert rows_of is not None  # noqa: S101  the caller has chosen by it
    name = QualifiedName(rows_of.schema, rows_of.name)
    table = read_existing(context, login, kept.database, name)
    if table is None or table.oid != kept.added.oid:
        raise Refused(
            f"table {kept.database}.{name} was renamed, dropped or created again after run {run}",
            hint=f"give the table its name back, or copy the rows yourself: {rows_at}",
            code="restore.table_gone",
        )
    check_columns(table, rows_of.columns, since=f"run {run}", rows_at=rows_at)
    return table
