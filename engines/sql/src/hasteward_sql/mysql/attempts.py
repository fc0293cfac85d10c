"""Dumps all schemas in one transaction, and begins again if a migration runs meanwhile.

After two such attempts each schema gets its own transaction, and one that keeps changing is treated alone:
first its dump is kept with the tables that it has, and if no dump of it comes to an end, it is left out.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field, replace

from hasteward import EngineContext, RunFailed, SectionWriter, Unproven, Warned, some_of
from hasteward_sql.mysql.binlog import (
    OPTION,
    Log,
    NoPosition,
    position,
    read_clock,
    read_log,
    without_snapshot,
)
from hasteward_sql.mysql.catalog import MARK, Crossing, Schema, is_ours
from hasteward_sql.mysql.changes import Stamps, altered_tables, changed, read_stamps
from hasteward_sql.mysql.client import Flavour, Server, one_line
from hasteward_sql.mysql.manifest import BinlogPosition, Catalog, SpansEntry
from hasteward_sql.mysql.sections import Opening, Stream, dumped_accounts, write_opening
from hasteward_sql.mysql.snapshot_position import SnapshotSearch
from hasteward_sql.mysql.source import Source, read_source, why_separately
from hasteward_sql.mysql.split import Dumped

Flag = Callable[[Sequence[str]], None] | None
_TOGETHER = 2
#: After so many broken dumps of a schema, one is kept although objects were created or dropped; although
#: tables were altered; and the schema is left out.
_ACCEPT_CREATED, _ACCEPT_ALTERED, _GIVE_UP = 2, 3, 5
#: A schema, column, table, routine, view, trigger or event is gone, a table was rebuilt after the snapshot
#: (1412), or Galera has aborted the transaction for DDL (1213).
_CODES = "1049|1054|1146|1213|1305|1347|1356|1360|1412|1539|1932"
_MIGRATED = re.compile(
    rf"error:? (?:{_CODES})\b|\((?:{_CODES})\)|Couldn't find table|Error in field count", re.IGNORECASE
)
_TRUNCATED = "for a table that is truncated all the time, give --exclude-table-data SCHEMA.TABLE"


class _ChangedError(Unproven):
    """Migrations in these `schemas` have broken a dump."""

    def __init__(self, schemas: Sequence[str], evidence: str) -> None:
        super().__init__(
            f"definitions changed during the dump: {evidence}",
            hint=f"run the same command again when the migration has ended; {_TRUNCATED}",
            code="dump.changing",
        )
        self.schemas = schemas


@dataclass(frozen=True, slots=True)
class Saved:
    """A schema as its dump has it. `changed` are the objects that may be of another moment than the rest."""

    schema: Schema
    spans: SpansEntry
    empty: list[str]
    history: bool
    crossings: Sequence[Crossing]
    changed: Sequence[str] = ()


@dataclass(slots=True)
class Attempts:
    """After `run`, the fields describe what `writer` holds. `flag` is `DumpOptions.flag_incomplete`."""

    context: EngineContext
    server: Server
    writer: SectionWriter
    source: Source
    flag: Flag
    opening: Opening = field(default_factory=Opening)
    saved: dict[str, Saved] = field(default_factory=dict)
    one_moment: bool = False
    binlog: BinlogPosition | NoPosition = field(default=NoPosition("the schemas are of different moments"))
    binlog_lock: bool = False
    #: the log after the dump, if `binlog` holds only for the tables that were not changed until then
    _log_end: Log | None = None
    _started: int | None = None
    _broken: Counter[str] = field(default_factory=Counter)
    _left_out: list[str] = field(default_factory=list)
    _flagged: set[str] = field(default_factory=set)

    def run(self) -> None:
        """Write all sections but the grants."""
        self._started = read_clock(self.context, self.server)
        for _ in range(_TOGETHER):
            if reason := why_separately(self.server, self.source):
                break
            try:
                return self._together()
            except _ChangedError as error:
                self._count(error)
                self._restart(error)
        else:
            reason = f"migrations in {some_of(sorted(self._broken))} broke the dump twice"
        self._warn("dump.separately", f"each schema is dumped at its own moment: {reason}")
        while True:
            try:
                return self._separately()
            except _ChangedError as error:
                self._restart(error)

    def record_position(self, catalog: Catalog) -> str:
        """Add what a recovery needs to `catalog`. Returns what holds, in words."""
        finished = read_clock(self.context, self.server)
        if self._started is not None and finished is not None:
            catalog["server_time"] = {"started": self._started, "finished": finished}
        if isinstance(self.binlog, NoPosition):
            catalog["no_position"] = self.binlog.reason
            return f"no position in the binary log: {self.binlog.reason}"
        text = f"position in the binary log: {self.binlog['file']}:{self.binlog['offset']}"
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
        if tables := self._without_snapshot():
            return f"{text}; it holds for {some_of(tables)} unless written during the dump; see `doctor`"
        return f"{text}; DDL ran during the dump, and `doctor` checks whether it has changed a table"

    def _without_snapshot(self) -> list[str]:
        return [
            f"{name}.{table}"
            for name, saved in self.saved.items()
            for table in without_snapshot(saved.schema.tables, saved.schema.sequences)
            if table not in saved.empty
        ]

    def _find_position(self, before: Log, report: bytes | SnapshotSearch) -> BinlogPosition | NoPosition:
        context, server = self.context, self.server
        after = read_log(context, server)
        if isinstance(after, NoPosition):
            return after
        if (
            after.may_have_other_accounts(before)
            and dumped_accounts(context, server) != self.opening.accounts
        ):
            return NoPosition("accounts were changed during the dump")
        if after.ran_since(before) or self._without_snapshot():
            self._log_end = after
        return position(before, after, report)

    def _together(self) -> None:
        context, server, source = self.context, self.server, self.source
        log = read_log(context, server, source.schemas.values())
        self._open()
        search, options = None, []
        if isinstance(log, Log) and server.flavour is Flavour.MYSQL:
            search = SnapshotSearch(context, server, may_lock=self.binlog_lock)
        elif isinstance(log, Log):
            options = [OPTION]
        stream = self._stream(source.uses.in_order(source.schemas), options, search)
        after = read_stamps(context, server)
        changes = {
            name: self._changes(name, dumped, after.get(name, {})) for name, dumped in stream.dumped.items()
        }
        new = sorted(name for name in after.keys() - source.stamps.keys() if not is_ours(name))
        changes |= {name: ["the schema is new"] for name in new if source.selection.holds(name)}
        if busy := [name for name in changes if changes[name]]:
            raise _ChangedError(busy, some_of([f"{name} ({some_of(changes[name])})" for name in busy]))
        self.saved = {name: self._saved(name, dumped) for name, dumped in stream.dumped.items()}
        self.one_moment, report = True, search or bytes(stream.splitter.remarks)
        self.binlog = self._find_position(log, report) if isinstance(log, Log) else log

    def _separately(self) -> None:
        """Busy schemas come first: a broken dump that is too large to take back costs all before it."""
        self._open()
        busy_first = sorted(self.source.schemas, key=lambda name: -self._broken[name])
        for name in self.source.uses.in_order(busy_first):
            while name not in self.saved and name not in self._left_out and self._still_there(name):
                written = len(self.writer.sections)
                try:
                    with self.writer.together():
                        self.saved[name] = self._alone(name)
                except _ChangedError as error:
                    self._count(error)
                    if name in self._left_out or len(self.writer.sections) > written:
                        raise
        if not self.saved:
            raise Unproven("every schema was dropped during the dump", code="dump.changing")

    def _still_there(self, name: str) -> bool:
        """Brings `source` up to date for this schema."""
        if self._stamps(name) != self.source.stamps.get(name, {}):
            self._read_source()
        return name in self.source.schemas

    def _alone(self, name: str) -> Saved:
        before, broken = self.source, self._broken[name]
        # with their columns named, rows that do not fit their table are noticed
        dumped = self._stream([name], ["--complete-insert"] * (broken >= _ACCEPT_CREATED)).dumped[name]
        saved, stamps = self._saved(name, dumped), self._stamps(name)
        if not (changes := self._changes(name, dumped, stamps)):
            return saved
        self._read_source()
        needed = _ACCEPT_ALTERED if altered_tables(before.stamps.get(name, {}), stamps) else _ACCEPT_CREATED
        if broken < needed or not _loads(name, dumped, before, self.source):
            raise _ChangedError([name], f"{name} ({some_of(changes)})")
        return replace(saved, schema=dumped.described(saved.schema), changed=changes)

    def _open(self) -> None:
        self._flag()
        self.opening, self.saved = write_opening(self.context, self.server, self.writer), {}

    def _stream(
        self, names: Sequence[str], options: Sequence[str], search: SnapshotSearch | None = None
    ) -> Stream:
        stream = Stream(self.context, self.server, self.writer, self.source, self.opening.accounts)
        try:
            stream.write(names, options, search)
        except RunFailed as error:
            if self.server.scratch or not _MIGRATED.search(error.message):
                raise
            raise _ChangedError([stream.current], one_line(error.message)) from error
        return stream

    def _stamps(self, name: str) -> Stamps:
        return read_stamps(self.context, self.server, name).get(name, {})

    def _changes(self, name: str, dumped: Dumped, after: Stamps) -> list[str]:
        unexpected = (self.source.schemas[name].tables.keys() - {MARK}) ^ dumped.tables.keys()
        return sorted({*changed(self.source.stamps.get(name, {}), after), *unexpected, *dumped.torn})

    def _saved(self, name: str, dumped: Dumped) -> Saved:
        source, spans = self.source, dumped.spans.entry()
        empty = [table for table in source.empty.get(name, ()) if table in dumped.tables]
        return Saved(source.schemas[name], spans, empty, source.has_history(name), source.crossings_of(name))

    def _count(self, error: _ChangedError) -> None:
        self._broken.update(error.schemas)
        if self._broken[name := error.schemas[0]] < _GIVE_UP:
            self._warn("dump.again", f"{error.message}; it begins again")
        else:
            self._left_out.append(name)
            text = f"schema {name} is left out after {_GIVE_UP} attempts; {error.message}; {_TRUNCATED}"
            self._warn("dump.left_out", text)

    def _restart(self, error: _ChangedError) -> None:
        self.context.check_lease()
        nothing_left = self.source.schemas.keys() <= set(self._left_out)
        if nothing_left or not self.writer.restart(without=self._left_out):
            raise error
        self._read_source()

    def _read_source(self) -> None:
        self.source = read_source(self.context, self.server, self.source.selection)
        self._flag()

    def _flag(self) -> None:
        if self.flag and (new := [name for name in self.source.incomplete if name not in self._flagged]):
            self.flag(new)
            self._flagged.update(new)

    def _warn(self, code: str, text: str) -> None:
        self.context.reporter.emit(Warned(code, text))


def _loads(name: str, dumped: Dumped, before: Source, after: Source) -> bool:
    """Whether the dump of a schema that has changed meanwhile can be restored, and lacks no lasting table."""
    was, now = before.schemas[name], after.schemas.get(name)
    if now is None or dumped.torn or before.crossings_of(name) != after.crossings_of(name):
        return False
    lasting = set(was.content) & set(now.content)
    return {*lasting, *was.trigger_tables.values(), *now.trigger_tables.values()} <= dumped.tables.keys()
