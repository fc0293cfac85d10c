"""Dumps all schemas in one transaction, and starts again if a migration runs meanwhile.

After two such attempts each schema gets its own transaction. For a schema that keeps changing, a dump is
eventually accepted with the tables that it has. If no dump of that schema completes, it is left out.

A dump that meets a damaged table starts again too, without that table's rows.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace

from hasteward import EngineContext, HastewardError, RunFailed, SectionWriter, Unproven, Warned, some_of
from hasteward_sql.mysql.collect.catalog import MARKER_TABLE, CrossSchemaKey, Schema, is_ours, read_schemas
from hasteward_sql.mysql.collect.client import Flavour, Server, one_line
from hasteward_sql.mysql.dump.binlog_position import (
    BinlogState,
    NoPosition,
    dump_position,
    read_clock,
    read_log,
    without_snapshot,
)
from hasteward_sql.mysql.dump.damage import TableFailure, table_failure
from hasteward_sql.mysql.dump.definition_changes import Stamps, altered, altered_tables, changed, read_stamps
from hasteward_sql.mysql.dump.exchanges import exchanged_tables, read_table_ids
from hasteward_sql.mysql.dump.schema_splitter import DumpedTables
from hasteward_sql.mysql.dump.section_writer import (
    DumpStream,
    GlobalObjects,
    dumped_accounts,
    write_global_objects,
)
from hasteward_sql.mysql.dump.server_loss import has_gone_away, lost_at_table
from hasteward_sql.mysql.dump.snapshot_position import SnapshotSearch
from hasteward_sql.mysql.dump.source import DumpSource, read_source
from hasteward_sql.mysql.dump.table_reader import LOCK_SECONDS, ReadOptions
from hasteward_sql.mysql.dump.table_session import TableError
from hasteward_sql.mysql.dump.table_text import ColumnsChangedError
from hasteward_sql.mysql.facts.manifest import BinlogPosition, Catalog, SpansEntry
from hasteward_sql.mysql.facts.row_sizes import RowSizes
from hasteward_sql.shutdowns import with_shutdown

#: an optional callback that receives names of schemas
SchemasCallback = Callable[[Sequence[str]], None] | None
_SINGLE_TRANSACTION_ATTEMPTS = 2
#: After this many failed dumps of a schema, a dump is accepted although objects were created or dropped.
_ACCEPT_CREATED_AFTER = 2
#: After this many, a dump is accepted although tables were altered.
_ACCEPT_ALTERED_AFTER = 3
#: After this many, the schema is left out of the backup.
_MAX_FAILURES = 5
#: A schema, column, table, routine, view, trigger or event is gone, a table was rebuilt after the snapshot
#: (1412), or Galera has aborted the transaction for DDL (1213).
_CODES = "1049|1054|1146|1213|1305|1347|1356|1360|1412|1539|1932"
_MIGRATION_ERROR = re.compile(
    rf"error:? (?:{_CODES})\b|\((?:{_CODES})\)|Couldn't find table|Error in field count", re.IGNORECASE
)
_TRUNCATE_HINT = "for a table that is truncated all the time, give --exclude-table-data SCHEMA.TABLE"


class _ChangedError(Unproven):
    """Migrations in these `schemas` have broken a dump."""

    def __init__(self, schemas: Sequence[str], evidence: str) -> None:
        """Report that DDL in `schemas` broke a dump. `evidence` is what changed, or the dump's error."""
        super().__init__(
            f"definitions changed during the dump: {evidence}",
            hint=f"run the same command again when the migration has ended; {_TRUNCATE_HINT}",
            code="dump.changing",
        )
        self.schemas = schemas


class _DamagedError(RunFailed):
    """A damaged table has broken a dump."""

    def __init__(self, schema: str, failure: TableFailure) -> None:
        super().__init__(
            f"table {schema}.{failure.table} cannot be read: {failure.text}",
            hint=f"repair, restore or drop table {schema}.{failure.table}",
            code="dump.failed",
        )


@dataclass(frozen=True, slots=True)
class SavedSchema:
    """A schema as it was dumped.

    `empty` lists the tables whose rows the dump lacks. `changed` lists the objects that may be from another
    moment than the rest. `damaged` has the tables of which only the definition could be read, with the
    server's error.
    """

    schema: Schema
    spans: SpansEntry
    empty: list[str]
    #: the system-versioned tables whose rows are dumped without their history
    without_history: list[str]
    crossings: Sequence[CrossSchemaKey]
    changed: Sequence[str] = ()
    row_sizes: RowSizes = field(default_factory=RowSizes)
    damaged: Mapping[str, str] = field(default_factory=dict)
    #: those of the `changed` objects that were not merely created or dropped
    altered: Sequence[str] = ()
    #: the tables without transactions that are of the same moment as the others
    consistent: Sequence[str] = ()
    #: those that changed while they were read, and why they had no lock
    torn: Mapping[str, str] = field(default_factory=dict)


@dataclass(slots=True)
class DumpAttempts:
    """The attempts to dump a server. After `run`, the fields describe what `writer` holds.

    `flag` is called with the schemas that a restore has left incomplete. `binlog_lock` allows a short pause
    of writes, to find the position in the binary log.
    """

    context: EngineContext
    server: Server
    writer: SectionWriter
    source: DumpSource
    flag: SchemasCallback
    #: the accounts and remote servers, which are written before the schemas
    opening: GlobalObjects = field(default_factory=GlobalObjects)
    saved: dict[str, SavedSchema] = field(default_factory=dict)
    #: whether all schemas were dumped in one transaction
    one_moment: bool = False
    #: otherwise, the schemas that were written or migrated while they were dumped one by one
    written: Sequence[str] = ()
    binlog: BinlogPosition | NoPosition = field(
        default=NoPosition("the schemas were dumped in separate transactions")
    )
    binlog_lock: bool = False
    #: how long tables without transactions may be locked
    lock_seconds: int = LOCK_SECONDS
    #: the binary log after the dump, if `binlog` holds only for the tables that were not changed until then
    _log_end: BinlogState | None = None
    #: the server's Unix time before the first attempt; None without a binary log
    _started: int | None = None
    #: how many dumps of each schema were broken by a migration
    _failures: Counter[str] = field(default_factory=Counter)
    #: the schemas that were given up, because their dump failed too often
    _left_out: list[str] = field(default_factory=list)
    #: the schemas that were passed to `flag` already
    _flagged: set[str] = field(default_factory=set)
    #: the damaged tables that earlier attempts have met, by schema and name
    _damage: dict[str, dict[str, TableFailure]] = field(default_factory=dict)

    def run(self) -> None:
        """Write all sections except the grants. A damaged table costs an attempt, and its own rows."""
        self._started = read_clock(self.context, self.server)
        while True:  # This ends, because each round leaves out more.
            try:
                return self._dump()
            except _DamagedError as error:
                self._restart(error)
                self._warn("dump.again", f"{error.message}; the dump begins again without it")

    def _dump(self) -> None:
        """Dump the schemas in one transaction if possible, else schema by schema.

        A dump that concurrent DDL breaks (`_ChangedError`) is discarded and started again.
        """
        for _ in range(_SINGLE_TRANSACTION_ATTEMPTS):
            if self._left_out:
                reason = f"migrations keep breaking the dump of {some_of(self._left_out)}"
                break
            try:
                return self._dump_together()
            except _ChangedError as error:
                self._record_failure(error)
                self._restart(error)
        else:
            reason = f"migrations in {some_of(sorted(self._failures))} broke the dump twice"
        self._warn("dump.separately", f"each schema is dumped in its own transaction: {reason}")
        while True:  # This ends, because a schema that fails too often is left out.
            try:
                return self._dump_separately()
            except _ChangedError as error:
                self._restart(error)

    def record_position(self, catalog: Catalog) -> str:
        """Add the dump's time and binary log position to `catalog`, for point-in-time recovery.

        Return a message that says for which tables the position is valid, or why there is no position.
        """
        finished = read_clock(self.context, self.server)
        if self._started is not None and finished is not None:
            catalog["server_time"] = {"started": self._started, "finished": finished}
        if isinstance(self.binlog, NoPosition):
            catalog["no_position"] = self.binlog.reason
            return f"no position in the binary log: {self.binlog.reason}"
        text = f"position in the binary log: {self.binlog['file']}:{self.binlog['offset']}"
        # Set if the position holds only for the tables that were not changed before the dump ended.
        end = self._log_end
        if end is None:
            catalog["binlog"] = self.binlog
            return text
        catalog["conditional_binlog"] = {
            "position": self.binlog,
            "end_file": end.file,
            "end_offset": end.offset,
        }
        if (end.file, end.offset) == (self.binlog["file"], self.binlog["offset"]):
            return f"{text}; nothing was written during the dump, so it holds for all tables"
        if tables := self._tables_without_snapshot():
            return f"{text}; it holds for {some_of(tables)} unless written during the dump; see `doctor`"
        return f"{text}; DDL ran during the dump, and `doctor` checks whether it has changed a table"

    def _tables_without_snapshot(self) -> list[str]:
        """Return SCHEMA.TABLE of each table whose rows were dumped outside of the transaction's snapshot."""
        names = []
        for name, saved in self.saved.items():
            tables = without_snapshot(saved.schema.tables, saved.schema.sequences)
            settled = {*saved.empty, *saved.consistent}
            names += [f"{name}.{table}" for table in tables if table not in settled]
        return names

    def _find_position(
        self, before: BinlogState, report: bytes | SnapshotSearch
    ) -> BinlogPosition | NoPosition:
        """Return the binary log position of the finished dump, or the reason why it has none.

        If DDL ran meanwhile or a table has no snapshot, the position may not hold for every table. The end of
        the log is then remembered, so that this can be checked later. `before` is the log's state before the
        dump. `report` has the position: the comments of MariaDB's dump, or the search beside MySQL's dump.
        """
        after = read_log(self.context, self.server)
        if isinstance(after, NoPosition):
            return after
        if (
            after.may_have_other_accounts(before)
            and dumped_accounts(self.context, self.server) != self.opening.accounts
        ):
            return NoPosition("accounts were changed during the dump")
        if after.ran_since(before) or self._tables_without_snapshot():
            self._log_end = after
        return dump_position(before, after, report)

    def _dump_together(self) -> None:
        """Dump all schemas in one transaction, and find its position in the binary log if there is a log."""
        log = read_log(self.context, self.server, self.source.schemas.values())
        self._begin_attempt()
        options = ReadOptions(self.lock_seconds)
        # MariaDB reports the position of a snapshot. For MySQL it must be searched.
        if isinstance(log, BinlogState) and self.server.flavour is Flavour.MYSQL:
            search = SnapshotSearch(self.context, self.server, may_lock=self.binlog_lock)
            options = replace(options, search=search)
        elif isinstance(log, BinlogState):
            options = replace(options, reports_position=True)
        stream = self._write_schemas(self.source.uses.in_order(self.source.schemas), options)
        self._require_unchanged(stream)
        self.saved = {name: self._describe_dump(name, stream) for name in stream.dumped}
        self.one_moment = True
        report = options.search or bytes(stream.splitter.remarks)
        self.binlog = self._find_position(log, report) if isinstance(log, BinlogState) else log

    def _require_unchanged(self, stream: DumpStream) -> None:
        """Raise `_ChangedError` if definitions changed, or a selected schema appeared, during the dump."""
        checksums_now = read_stamps(self.context, self.server)
        exchanged = self._exchanged(stream.dumped)
        changes = {
            name: self._changed_objects(name, dumped, checksums_now.get(name, {})) + exchanged[name]
            for name, dumped in stream.dumped.items()
        }
        for name in sorted(checksums_now.keys() - self.source.stamps.keys()):
            if not is_ours(name) and self.source.selection.holds(name):
                changes[name] = ["the schema is new"]
        migrated = [name for name in changes if changes[name]]
        if migrated:
            raise _ChangedError(
                migrated, some_of([f"{name} ({some_of(changes[name])})" for name in migrated])
            )

    def _dump_separately(self) -> None:
        """Dump each schema in its own transaction, and retry a schema that changes meanwhile.

        A failed dump that is too large to take back raises `_ChangedError`, and the whole backup starts
        again. So the schemas that have failed most often come first.
        """
        self._begin_attempt()
        writes_before = self._read_last_writes()
        stamps_before = self.source.stamps
        busy_first = sorted(self.source.schemas, key=lambda name: -self._failures[name])
        for name in self.source.uses.in_order(busy_first):
            while name not in self.saved and name not in self._left_out and self._still_exists(name):
                sections_before = len(self.writer.sections)
                try:
                    with self.writer.together():
                        self.saved[name] = self._dump_schema(name)
                except _ChangedError as error:
                    self._record_failure(error)
                    is_partly_written = len(self.writer.sections) > sections_before
                    if name in self._left_out or is_partly_written:
                        raise
        if not self.saved:
            raise Unproven("every schema was dropped during the dump", code="dump.changing")
        if writes_before:
            writes = {
                name: schema.changed for name, schema in read_schemas(self.context, self.server).items()
            }
            stamps = read_stamps(self.context, self.server)
            self.written = [
                name
                for name in sorted(self.saved)
                if (writes.get(name), stamps.get(name)) != (writes_before.get(name), stamps_before.get(name))
            ]

    def _read_last_writes(self) -> dict[str, str]:
        """Return the time of each schema's last write, which any later write changes; {} for one schema."""
        if len(self.source.schemas) == 1:
            return {}
        writes = {name: schema.changed for name, schema in read_schemas(self.context, self.server).items()}
        self.server.plain(self.context, "DO SLEEP(1)")  # These times are whole seconds.
        return writes

    def _still_exists(self, name: str) -> bool:
        """Return whether the schema still exists, just before its dump.

        If the checksums of its definitions (stamps) have changed, the catalog in `source` is read again.
        """
        if self._read_stamps(name) != self.source.stamps.get(name, {}):
            self._read_source()
        return name in self.source.schemas

    def _dump_schema(self, name: str) -> SavedSchema:
        """Dump one schema in its own transaction. Raise `_ChangedError` if its definitions change meanwhile.

        After enough failed attempts the dump is accepted despite the changes, if it can be restored.
        """
        before = self.source
        failures = self._failures[name]
        options = ReadOptions(self.lock_seconds, checks_columns=failures >= _ACCEPT_CREATED_AFTER)
        stream = self._write_schemas([name], options)
        dumped = stream.dumped[name]
        saved = self._describe_dump(name, stream)
        stamps = self._read_stamps(name)
        exchanged = self._exchanged([name])[name]
        changes = self._changed_objects(name, dumped, stamps) + exchanged
        if not changes:
            return saved
        self._read_source()
        old_stamps = before.stamps.get(name, {})
        has_altered_tables = exchanged or altered_tables(old_stamps, stamps)
        accept_after = _ACCEPT_ALTERED_AFTER if has_altered_tables else _ACCEPT_CREATED_AFTER
        if failures < accept_after or not _is_restorable(name, dumped, before, self.source):
            raise _ChangedError([name], f"{name} ({some_of(changes)})")
        return replace(
            saved,
            schema=dumped.described(saved.schema),
            changed=changes,
            altered=sorted({*altered(old_stamps, stamps), *exchanged}),
        )

    def _exchanged(self, names: Collection[str]) -> dict[str, list[str]]:
        """Return, for each of these schemas, the tables that EXCHANGE PARTITION has changed."""
        before = self.source.table_ids
        after = read_table_ids(self.context, self.server, self.source.schemas.values()) if before else {}
        return {name: exchanged_tables(self.source.schemas[name], before, after) for name in names}

    def _begin_attempt(self) -> None:
        """Write the sections that precede the schemas, and forget the schemas of an earlier attempt."""
        self._flag_incomplete()
        self.opening = write_global_objects(self.context, self.server, self.writer)
        self.saved = {}

    def _write_schemas(self, names: Sequence[str], options: ReadOptions) -> DumpStream:
        """Dump these schemas into `writer`. A failure caused by a migration raises `_ChangedError`.

        Nobody migrates a scratch server, so its errors are raised as they are.
        """
        stream = DumpStream(self.context, self.server, self.writer, self.source, self.opening.accounts)
        begun = self.context.clock.monotonic()
        try:
            stream.write(names, options)
        except (RunFailed, Unproven) as error:
            schema = error.schema if isinstance(error, TableError | ColumnsChangedError) else stream.current
            if self.server.scratch or schema not in self.source.schemas:
                raise
            failure = table_failure(error.message, self.source.schemas[schema])
            if isinstance(error, TableError):
                failure = error.failure
            is_migration = isinstance(error, ColumnsChangedError) or _MIGRATION_ERROR.search(error.message)
            if error.code == "dump.failed" and failure and failure.is_damage:
                self._raise_if_new_damage(schema, failure)
            elif failure and failure.is_lost_connection:
                self._check_server(error, schema, failure.table, begun, is_certain=True)
            elif error.code == "proof.no_trailer" and stream.splitter.last_table:
                # A server that is its container's first process takes the dump program down with it.
                self._check_server(error, schema, stream.splitter.last_table, begun, is_certain=False)
            elif isinstance(error, RunFailed) and is_migration:
                raise _ChangedError([schema], one_line(error.message)) from error
            raise with_shutdown(error) from error.__cause__
        return stream

    def _raise_if_new_damage(self, schema: str, failure: TableFailure) -> None:
        """Record a damaged table and raise `_DamagedError`, unless no further attempt could avoid it."""
        known = self._damage.setdefault(schema, {})
        earlier = known.get(failure.table)
        if earlier is None or (earlier.opens and not failure.opens):
            known[failure.table] = failure
            raise _DamagedError(schema, failure)

    def _check_server(
        self, error: HastewardError, schema: str, table: str, begun: float, *, is_certain: bool
    ) -> None:
        """Raise ConnectionLost for `table` if the server has gone away since the attempt was `begun`."""
        if has_gone_away(self.context, self.server, seconds=self.context.clock.monotonic() - begun):
            raise lost_at_table(error, schema, table, is_certain=is_certain) from error

    def _read_stamps(self, name: str) -> Stamps:
        """Return the current checksums of the definitions in the schema `name`."""
        return read_stamps(self.context, self.server, name).get(name, {})

    def _changed_objects(self, name: str, dumped: DumpedTables, after: Stamps) -> list[str]:
        """Return the names of the objects in the schema `name` that changed during its dump.

        These are the objects whose checksum differs `after` the dump, the tables that only the catalog or
        only the dump has, and the tables whose dumped rows do not fit their dumped definition (`torn`).
        """
        unexpected = (self.source.schemas[name].tables.keys() - {MARKER_TABLE}) ^ dumped.tables.keys()
        return sorted({*changed(self.source.stamps.get(name, {}), after), *unexpected, *dumped.torn})

    def _describe_dump(self, name: str, stream: DumpStream) -> SavedSchema:
        """Combine what the catalog and the dump say about a schema, for the manifest."""
        source = self.source
        schema = source.schemas[name]
        dumped = stream.dumped[name]
        torn = stream.torn.get(name, {})
        consistent = [table for table in source.without_transactions(name) if table not in torn]
        if not stream.torn:  # The rows of a MERGE table are those of its MyISAM tables.
            consistent += [table for table, engine in schema.tables.items() if engine.upper() == "MRG_MYISAM"]
        without_rows = [table for table in source.empty.get(name, ()) if table in dumped.tables]
        return SavedSchema(
            schema=schema,
            spans=dumped.spans.entry(),
            empty=[*without_rows, *schema.unread],
            without_history=[table for table in schema.versioned if (name, table) in source.without_history],
            crossings=source.crossings_of(name),
            row_sizes=dumped.row_sizes,
            damaged=source.damaged.get(name, {}),
            consistent=consistent,
            torn=torn,
        )

    def _record_failure(self, error: _ChangedError) -> None:
        """Count and report a dump that a migration broke. A schema that fails too often is left out."""
        self._failures.update(error.schemas)
        # Only the first attempts dump schemas together. Before any is given up, an error names just one.
        name = error.schemas[0]
        if self._failures[name] < _MAX_FAILURES:
            self._warn("dump.again", f"{error.message}; it begins again")
        else:
            self._left_out.append(name)
            text = (
                f"schema {name} is left out after {_MAX_FAILURES} attempts; {error.message}; {_TRUNCATE_HINT}"
            )
            self._warn("dump.left_out", text)

    def _restart(self, error: HastewardError) -> None:
        """Discard what was written, for a new attempt. Raise `error` if no new attempt is possible."""
        self.context.check_lease()
        nothing_left = self.source.schemas.keys() <= set(self._left_out)
        if nothing_left or not self.writer.restart(without=self._left_out):
            raise error
        self._read_source()

    def _read_source(self) -> None:
        """Read the server's catalog again, after a migration has changed it."""
        self.source = read_source(self.context, self.server, self.source.selection, self._damage)
        self._flag_incomplete()

    def _flag_incomplete(self) -> None:
        """Pass the schemas that a restore has left incomplete to the `flag` callback, each only once.

        ``latest`` and retention then do not count this dump as a backup of these schemas.
        """
        if not self.flag:
            return
        unreported = [name for name in self.source.incomplete if name not in self._flagged]
        if unreported:
            self.flag(unreported)
            self._flagged.update(unreported)

    def _warn(self, code: str, text: str) -> None:
        self.context.reporter.emit(Warned(code, text))


def _is_restorable(name: str, dumped: DumpedTables, before: DumpSource, after: DumpSource) -> bool:
    """Return whether the dump of a schema that changed meanwhile is still fit for a restore.

    It must have every table that existed both before and after the dump, and the table of every trigger. No
    table's rows may contradict its definition (`torn`), and the foreign keys into other schemas must be
    unchanged.
    """
    old = before.schemas[name]
    new = after.schemas.get(name)
    if new is None or dumped.torn or before.crossings_of(name) != after.crossings_of(name):
        return False
    required = set(old.content) & set(new.content)
    required.update(old.trigger_tables.values(), new.trigger_tables.values())
    return required <= dumped.tables.keys()
