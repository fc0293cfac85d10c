"""Loads a schema table by table, after the server has rejected something in it.

A rejected table is created without its indexes and constraints. They are added one at a time after its rows.
Every other table is loaded as it was dumped. A restore that may not skip objects uses this module only to
name the rejected object.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Mapping
from dataclasses import dataclass, field
from enum import Enum, IntEnum, auto
from itertools import chain, groupby

from hasteward import EngineContext, RunFailed, Warned
from hasteward_sql.mysql.collect.catalog import BARRIER_PREFIX, CrossSchemaKey, read_schemas
from hasteward_sql.mysql.collect.client import Server
from hasteward_sql.mysql.collect.foreign_keys import read_keys, read_parents
from hasteward_sql.mysql.collect.views import OUR_DROP
from hasteward_sql.mysql.facts.compatibility import with_unique_checks
from hasteward_sql.mysql.facts.quoting import encoded, identifier, use
from hasteward_sql.mysql.facts.rejections import Rejection, object_failed, rejection_in
from hasteward_sql.mysql.facts.scanner import Chunks, Unit, clauses, created_table, scan, tokens, with_clauses
from hasteward_sql.mysql.facts.table_filter import FOREIGN_KEY, begins_table
from hasteward_sql.mysql.restore.load.constraints import CONSTRAINT, LoadedTable, add_each, alter

#: an AUTO_INCREMENT column needs an index from the start
_COUNTER_KEY = b"KEY `hasteward_counter`"
_BARRIER = f"CONSTRAINT `{BARRIER_PREFIX}".encode()
_COUNTER_NEEDS_KEY = "ERROR 1075 "


class _Progress(Enum):
    """How far the failed load got with a table. A load creates and fills tables in the order of the dump."""

    PASSED = auto()
    LAST = auto()
    MISSING = auto()


class _Form(IntEnum):
    """How much of its definition a table has while it gets its rows. Each form is tried in turn."""

    WHOLE = 0
    PRIMARY_KEY = 1
    COLUMNS = 2


@dataclass(frozen=True, slots=True)
class _DumpedTable:
    """A table of a dump. `settings` precede its definition; `rows` can be read once."""

    name: str
    settings: bytes
    definition: bytes
    rows: Chunks

    def split(self, form: _Form) -> tuple[bytes, list[bytes]]:
        """Return the CREATE TABLE that is reduced to `form`, and the keys and constraints to add later.

        Write barriers always stay. An AUTO_INCREMENT column that loses its index gets a temporary index.
        """
        all_clauses = clauses(self.definition).body
        postponed = [
            clause for clause in all_clauses if CONSTRAINT.match(clause) and not clause.startswith(_BARRIER)
        ]
        if form is _Form.PRIMARY_KEY:
            postponed = [clause for clause in postponed if not clause.startswith(b"PRIMARY KEY ")]
        if form is _Form.WHOLE or not postponed:
            return self.definition, []
        kept = [clause for clause in all_clauses if clause not in postponed]
        counter_columns = [words[0] for words in map(tokens, kept) if b"AUTO_INCREMENT" in words]
        for column in counter_columns:
            if not any(clause.startswith(b"PRIMARY KEY (" + column) for clause in kept):
                kept.append(b"%b (%b)" % (_COUNTER_KEY, column))
        return with_clauses(self.definition, kept), postponed


def _tables_in(chunks: Chunks) -> Iterator[_DumpedTable]:
    """Yield the tables of a schema's dump, each with the dump's settings, so that it can be loaded alone."""
    count = 0

    def table_number(unit: Unit) -> int:
        """Return the number of the table that `unit` belongs to, or 0 for the dump's header."""
        nonlocal count
        if begins_table(unit):
            count += 1
        return count

    head = b""
    for number, units in groupby(scan(with_unique_checks(chunks)), table_number):
        if number:
            yield from _table_in(units, head)
        else:
            head = b"".join(unit.data for unit in units)


def _table_in(units: Iterator[Unit], settings: bytes) -> Iterator[_DumpedTable]:
    """Yield the one table that `units` define, if any. Its rows remain unread in `units`.

    The statements before CREATE TABLE, except DROP, are appended to the dump's `settings`.
    """
    for unit in units:
        if title := created_table(unit):
            yield _DumpedTable(title.name, settings, unit.data, (rest.data for rest in units))
            return
        if not unit.data.startswith(b"DROP "):
            settings += unit.data


@dataclass(slots=True)
class Salvage:
    """Reloads the schemas in which an object was rejected. `live_names` maps them to their final names."""

    context: EngineContext
    server: Server
    live_names: Mapping[str, str]
    #: by schema, the tables that a session of their own has created, outside the order of the dump
    out_of_order: Mapping[str, Collection[str]] = field(default_factory=dict)
    #: The postponed foreign keys. They are added last, when their parent tables have their indexes.
    _foreign_keys: list[tuple[LoadedTable, bytes]] = field(default_factory=list)

    def reload(self, schema: str, read: Callable[[], Chunks], rejection: Rejection | None) -> None:
        """Load every table of `schema` again, one at a time, skipping the keys that the server rejects.

        Even the finished tables are reloaded, because no digest proves what a failed session has received.
        `read` returns the dump from its beginning. `rejection` is the error that ended the first load, or
        None if it was about another schema in the same session.
        """
        retries: dict[str, _Form] = {}
        for dumped, progress in self._with_progress(schema, read(), rejection):
            # The table whose rows were rejected would fail again, so it starts with only its primary key.
            suspected = progress is _Progress.LAST and rejection is not None and rejection.of_rows
            self._reload_table(schema, dumped, _Form.PRIMARY_KEY if suspected else _Form.WHOLE, retries)
        while retries:
            for dumped in _tables_in(read()):
                if dumped.name in retries:
                    self._reload_table(schema, dumped, retries.pop(dumped.name), retries)

    def name_object(self, schema: str, chunks: Chunks, rejection: Rejection) -> None:
        """Find the object that made a load fail, and raise an error that names it. Return if none is found.

        If rows were rejected, the object belongs to the last table that exists. Otherwise it belongs to the
        first missing table, which is created key by key until the server rejects one.
        """
        for dumped, progress in self._with_progress(schema, chunks, rejection):
            table = self._loaded_table(schema, dumped.name)
            if progress is _Progress.LAST and rejection.of_rows:
                if name := rejection.name or self._find_violated_key(table, dumped):
                    name = name.removeprefix(f"{table.name}.")
                    raise object_failed(table.live, "constraint", f"{table.name}.{name}", rejection.reason)
                return
            if progress is _Progress.MISSING:
                self._add_keys(table, dumped, self._create(table, dumped, _Form.WHOLE))
                self.add_foreign_keys()
                return

    def add_foreign_keys(self) -> None:
        """Add the postponed foreign keys one at a time. Call this after all schemas are complete."""
        for table, clause in self._foreign_keys:
            add_each(self.context, self.server, table, [clause])

    def _loaded_table(self, schema: str, name: str) -> LoadedTable:
        """Return where a dumped table is loaded, with its name in lower case if the server stores it so."""
        return LoadedTable(schema, self.live_names[schema], name.lower() if self.server.lower_case else name)

    def _with_progress(
        self, schema: str, chunks: Chunks, rejection: Rejection | None
    ) -> Iterator[tuple[_DumpedTable, _Progress]]:
        """Yield each dumped table with how far the failed session got, judging by the tables that exist.

        The tables that this session has certainly not worked on count as passed.
        """
        existing = set(read_schemas(self.context, self.server, schema)[schema].content)
        if rejection and rejection.table:
            only = self._loaded_table(schema, rejection.table).name
            others = set()
            unseen = existing & {only}
        else:
            only = ""
            others = {self._loaded_table(schema, name).name for name in self.out_of_order.get(schema, ())}
            unseen = existing - others
        for dumped in _tables_in(chunks):
            name = self._loaded_table(schema, dumped.name).name
            if name in others or only not in {"", name}:
                yield dumped, _Progress.PASSED
            elif name in unseen:
                unseen.remove(name)
                yield dumped, _Progress.PASSED if unseen else _Progress.LAST
            else:
                yield dumped, _Progress.MISSING

    def _find_violated_key(self, table: LoadedTable, dumped: _DumpedTable) -> str:
        """Send a table's rows again to learn which unique key they violate. Return its name, or "".

        MariaDB's failed bulk insert names no key and leaves the table empty. This time unique_checks is on,
        so the error names the key.
        """
        try:
            self._send(table, chain([dumped.settings], dumped.rows))
        except RunFailed as error:
            rejection = rejection_in(error)
            return rejection.name if rejection else ""
        return ""

    def _reload_table(
        self, schema: str, dumped: _DumpedTable, form: _Form, retries: dict[str, _Form]
    ) -> None:
        """Drop a table, create it with only the keys that `form` allows, fill it, and add the other keys.

        If its rows are rejected, a form with fewer keys is put into `retries`. The rows can be read only
        once, so the caller has to read the dump again for the next attempt.
        """
        table = self._loaded_table(schema, dumped.name)
        self._drop(table)
        form = self._create(table, dumped, form)
        try:
            self._send(table, chain([dumped.settings], dumped.rows))
        except RunFailed as error:
            rejection = rejection_in(error)
            if rejection is None or not rejection.of_rows or form is _Form.COLUMNS:
                raise
            retries[dumped.name] = _Form(form + 1)
        else:
            self._add_keys(table, dumped, form)

    def _drop(self, table: LoadedTable) -> None:
        """Drop a table before it is loaded again, and forget its postponed foreign keys."""
        drop = f"DROP TABLE IF EXISTS {OUR_DROP} {identifier(table.name)}"
        what = f"emptying table {table.live}.{table.name}"
        self.server.run(self.context, use(table.schema), "SET foreign_key_checks = 0", drop, what=what)
        # The table's definition will bring these keys back.
        self._foreign_keys = [(child, clause) for child, clause in self._foreign_keys if child != table]

    def _create(self, table: LoadedTable, dumped: _DumpedTable, form: _Form) -> _Form:
        """Create the empty table with the keys that `form` allows: all, only the primary key, or none.

        If the server rejects that, the next smaller form is tried. Return the form that worked.
        """
        if form is not _Form.WHOLE:
            self._postpone_incoming_keys(table)
        definition, _ = dumped.split(form)
        try:
            self._send(table, [dumped.settings, definition])
        except RunFailed as error:
            if rejection_in(error) is None or form is _Form.COLUMNS:
                raise
            return self._create(table, dumped, _Form(form + 1))
        return form

    def _postpone_incoming_keys(self, parent: LoadedTable) -> None:
        """Drop the foreign keys of loaded tables that refer to `parent`, and remember to add them last.

        While these keys exist, the server refuses to create `parent` without its indexes.
        """
        incoming = [
            CrossSchemaKey(schema, child, key, parent.schema)
            for (schema, child, key), target in read_parents(self.context, self.server).items()
            if target == (parent.schema, parent.name) and schema in self.live_names
        ]
        for key in read_keys(self.context, self.server, incoming):
            table = self._loaded_table(key.schema, key.table)
            alter(self.context, self.server, table, encoded(f"DROP FOREIGN KEY {identifier(key.name)}"))
            self._foreign_keys.append((table, encoded(key.clause)))

    def _add_keys(self, table: LoadedTable, dumped: _DumpedTable, form: _Form) -> None:
        """Add the indexes and checks that `form` has left out, and postpone the foreign keys.

        Then drop the temporary index of an AUTO_INCREMENT column, or warn if the column still needs it.
        """
        definition, later = dumped.split(form)
        self._foreign_keys += [(table, clause) for clause in later if FOREIGN_KEY.match(clause)]
        add_each(self.context, self.server, table, [key for key in later if not FOREIGN_KEY.match(key)])
        if _COUNTER_KEY not in definition or _COUNTER_KEY in dumped.definition:
            return
        try:
            alter(self.context, self.server, table, b"DROP " + _COUNTER_KEY)
        except RunFailed as error:
            if _COUNTER_NEEDS_KEY not in error.message:
                raise
            text = f"table {table.live}.{table.name} has got the index hasteward_counter for AUTO_INCREMENT"
            self.context.reporter.emit(Warned("restore.left_out", text))

    def _send(self, table: LoadedTable, chunks: Chunks) -> None:
        """Run a part of the dump in the table's schema, in a new session."""
        self.context.check_lease()
        self.server.load(self.context, chunks, what=f"table {table.live}.{table.name}", schema=table.schema)
