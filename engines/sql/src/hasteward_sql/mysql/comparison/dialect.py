"""The `Dialect` of MariaDB and MySQL."""

from __future__ import annotations

import glob
from collections import Counter
from collections.abc import Callable, Collection, Iterable, Sequence
from dataclasses import replace

from hasteward import CompareOptions, Manifest, Selection
from hasteward_sql.comparison.dialect import KeeperOf, Script, TakeRows
from hasteward_sql.comparison.tables import Column, TableName
from hasteward_sql.long_values import ReadValue
from hasteward_sql.mysql.collect.client import Flavour
from hasteward_sql.mysql.comparison.literals import RowLiterals
from hasteward_sql.mysql.comparison.reader import SchemaReader
from hasteward_sql.mysql.comparison.script import write_script
from hasteward_sql.mysql.facts.look import MysqlLook
from hasteward_sql.mysql.facts.manifest import catalog_of, has_exact_floats
from hasteward_sql.mysql.facts.scanner import unquoted
from hasteward_sql.mysql.restore.rows.column_types import spelling
from hasteward_sql.mysql.restore.server.checks import check_source


class MysqlDialect:
    """Serves one comparison of a `backup`.

    `client` is the command that logs in to the server, and `lower_case` is its lower_case_table_names. For a
    comparison of two backups, the second backup tells both, and the `flavour`; there is no `look` then.
    """

    def __init__(
        self,
        run_id: str,
        backup: Manifest,
        options: CompareOptions,
        *,
        client: Sequence[str] = (),
        lower_case: int = 0,
        flavour: Flavour = Flavour.MARIADB,
        look: MysqlLook | None = None,
    ) -> None:
        self._rounds_floats = not has_exact_floats(backup)
        if options.against is not None:
            self._rounds_floats |= not has_exact_floats(options.against.manifest)
            catalog = catalog_of(options.against.manifest)
            flavour = Flavour(catalog["flavour"])
            client = client or ["mysql" if flavour is Flavour.MYSQL else "mariadb"]
            lower_case = catalog.get("lower_case_table_names", 0)
        self._run_id = run_id
        self._client = client
        self._flavour = flavour
        self._look = look
        self._lower_case = lower_case
        # with 2, a server ignores the case of names, but stores them as they were given
        self._schema = options.database.lower() if lower_case == 1 else options.database
        self._readers: list[SchemaReader] = []

    def _fold_name(self, name: str) -> str:
        return name.lower() if self._lower_case else name

    def sections(self, manifest: Manifest) -> Collection[str]:
        """Return the sections of a backup to read: the schema's tables, and its programs for the triggers.

        Raise if the backup lacks the schema.
        """
        spellings = {self._fold_name(name): name for name in catalog_of(manifest).get("schemas", {})}
        schema = spellings.get(self._fold_name(self._schema), self._schema)
        check_source(manifest, [schema])
        return [f"tables:{schema}", f"programs:{schema}"]

    def selection(self, without_rows: Sequence[TableName]) -> Selection:
        """Return the selection for the live dump: this schema, without the rows of `without_rows`.

        The dump program ignores the case of the names that it leaves out, so `Orders` keeps its rows if there
        is also a table `orders`.
        """
        # The first reader has read the backup.
        namesakes = Counter(name.lower() for name in self._readers[0].tables)
        names = [f"{self._schema}.{name}" for (name,) in without_rows if namesakes[name.lower()] == 1]
        return Selection(databases=(self._schema,), exclude_table_data=tuple(map(glob.escape, names)))

    def reader(
        self, take_rows: TakeRows, wants_rows: Callable[[TableName], bool], keeper_of: KeeperOf
    ) -> SchemaReader:
        """Return a reader that passes a dump's rows to `take_rows`, for the tables that `wants_rows` accepts.

        The reader is kept, because the script needs the table definitions that it collects.
        """
        reader = SchemaReader(
            self._schema,
            take_rows,
            wants_rows,
            self._fold_name,
            rounds_floats=self._rounds_floats,
            keeper_of=keeper_of,
        )
        self._readers.append(reader)
        return reader

    def shown(self, table: TableName) -> str:
        """Return a table's name as ``--table`` takes it. In these products a `TableName` has one part."""
        return table[0]

    def find_table(self, typed: str, tables: Collection[TableName]) -> TableName | None:
        """Return the table of this name, which may also be given in backticks or with its schema."""
        for name in (typed, unquoted(typed.removeprefix(f"{self._schema}."))):
            table = (self._fold_name(name),)
            if table in tables:
                return table
        return None

    def keeps_values(self, old: Column, new: Column) -> bool:
        """Return whether a column's old and new type are dumped alike, so that its values can be compared."""
        return spelling(old.type) == spelling(new.type)

    def write_script(self, script: Script) -> Iterable[bytes]:
        """Return the SQL that puts rows back, for the tables as the newer dump (read last) defines them."""
        script = replace(script, database=self._schema)
        tables = self._readers[-1].tables
        return write_script(script, tables, self._run_id, flavour=self._flavour, compared=self._look)

    def literals(
        self, table: TableName, columns: Sequence[str], values: Sequence[bytes], read_value: ReadValue
    ) -> Iterable[bytes]:
        """Return the `values` of a row as SQL literals on one line, in the types of the newer dump."""
        definition = self._readers[-1].tables[table[0]]
        return RowLiterals(definition, columns, read_value).pieces(values)

    def client(self) -> tuple[str, ...]:
        """Return the command that applies the script."""
        return (*self._client, f"--database={self._schema}")
