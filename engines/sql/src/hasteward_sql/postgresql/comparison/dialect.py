"""PostgreSQL's `Dialect`."""

from __future__ import annotations

import re
import shlex
from collections.abc import Callable, Collection, Iterable, Sequence

from hasteward import InvalidInput, Manifest, RestoreOptions, RestoreSource, ServerLook
from hasteward_sql.comparison.dialect import DumpReader, KeeperOf, Script, TakeRows
from hasteward_sql.comparison.tables import Column, TableName
from hasteward_sql.long_values import ReadValue
from hasteward_sql.postgresql.collect.client import Login
from hasteward_sql.postgresql.comparison.literals import Literals
from hasteward_sql.postgresql.comparison.money import MoneyReader
from hasteward_sql.postgresql.comparison.script import write_script
from hasteward_sql.postgresql.facts.encoding import printable
from hasteward_sql.postgresql.facts.quoting import conninfo, identifier
from hasteward_sql.postgresql.restore.gates import check_source
from hasteward_sql.postgresql.restore.rows.values import keeps_values


class PostgresDialect:
    """The PostgreSQL-specific part of one comparison of the rows in a database."""

    def __init__(
        self,
        database: str,
        login: Login | None = None,
        compared: ServerLook | None = None,
        snapshot: RestoreSource | None = None,
    ) -> None:
        """Prepare to compare `database`. `login` only appears in the command that is shown to the user.

        `compared` is the server that the script is meant for, as far as it is known. The script takes large
        objects from the `snapshot`.
        """
        self._compared = compared
        self._snapshot = snapshot
        self._database = database
        self._login = login
        #: the first has read the snapshot, and the last what it is compared with
        self._readers: list[MoneyReader] = []

    def sections(self, manifest: Manifest) -> Collection[str]:
        """Return the key of the section with the database's content. Raises if the backup lacks it."""
        check_source(manifest, RestoreOptions(databases=(self._database,)))
        return [f"database:{self._database}"]

    def reader(
        self, take_rows: TakeRows, wants_rows: Callable[[TableName], bool], keeper_of: KeeperOf
    ) -> DumpReader:
        """Return a new reader for one dump, and keep it for later questions about its schema.

        It calls `take_rows` with the rows of each table for which `wants_rows` is true.
        """
        user = self._login.user if self._login else ""
        snapshot = self._readers[0] if self._readers else None
        reader = MoneyReader(
            self._database, take_rows, wants_rows, keeper_of=keeper_of, user=user, snapshot=snapshot
        )
        self._readers.append(reader)
        return reader

    def shown(self, table: TableName) -> str:
        """Return SCHEMA.TABLE, with quotes if a dot within a name would make that ambiguous."""
        has_dot = any("." in part for part in table)
        name = _quoted(table) if has_dot else ".".join(table)
        return name if name.isascii() else printable(name)  # which is slow for thousands of tables

    def find_table(self, typed: str, tables: Collection[TableName]) -> TableName | None:
        """Return the table that the user means by TABLE or SCHEMA.TABLE, or None if there is none.

        Raises InvalidInput if the name is ambiguous or names a partition.
        """
        matches = self._matches(typed, tables)
        if len(matches) > 1:
            choices = " or ".join(shlex.quote(self.shown(table)) for table in sorted(matches))
            raise InvalidInput(
                f"database {self._database} has {len(matches)} tables named {typed}",
                hint=f"give the schema too: {choices}",
                code="option.invalid",
            )
        if matches:
            return matches[0]
        schema = self._readers[0].schema
        for name in self._matches(typed, schema.relations):
            root = schema.root_of(name)
            if root in tables:
                raise InvalidInput(
                    f"{typed} is a partition, and its rows are compared as part of {self.shown(root)}",
                    hint=f"name that table instead: {shlex.quote(self.shown(root))}",
                    code="option.invalid",
                )
        return None

    def keeps_values(self, old: Column, new: Column) -> bool:
        """Whether values have the same spelling and meaning in both types."""
        return keeps_values(old.type, new.type)

    def write_script(self, script: Script) -> Iterable[bytes]:
        """Return the pieces of the psql script that puts rows back.

        The dump that was read last gives the encoding of the database that the script will change.
        """
        snapshot, newer = self._readers[0], self._readers[-1]
        # The live server has the newer locale under this name. If the two differ, no money is put back.
        locale = (newer.locale or snapshot.locale) if snapshot.has_money else ""
        texts = write_script(
            script, newer.encoding, self._compared, money_locale=locale, snapshot=self._snapshot
        )
        return map(str.encode, texts)

    def literals(
        self,
        table: TableName,  # noqa: ARG002 - every type is written as a string
        columns: Sequence[str],  # noqa: ARG002 - as above
        values: Sequence[bytes],
        read_value: ReadValue,
    ) -> Iterable[bytes]:
        """Return the `values` of a row as SQL literals on one line, in pieces."""
        return map(str.encode, Literals(self._readers[-1].encoding, read_value).values(values))

    def client(self) -> tuple[str, ...]:
        """Return the psql command that applies the script. With ``-f -``, errors have line numbers."""
        is_plain = re.fullmatch(r"\w[\w.-]*", self._database)
        arguments = ("-X", "-d", self._database if is_plain else conninfo(self._database), "-f", "-")
        if self._login is None:
            # Without a host, psql would write to a local database of the same name.
            return ("psql", "-h", "PRIMARY_HOST", *arguments)
        return tuple(self._login.shown_argv(*arguments, exec_flags=["-i"]))

    def with_partitions(self, table: TableName) -> list[TableName]:
        """Return `table` and the partitions that it has in the snapshot."""
        relation = self._readers[0].schema.relations.get(table)
        return [member.name for member in relation.family()] if relation else [table]

    def _matches(self, typed: str, tables: Collection[TableName]) -> list[TableName]:
        """Return the tables that match `typed` with their schema, or else by their name alone."""
        matches = [table for table in tables if typed in self._qualified_names(table)]
        return matches or [table for table in tables if typed in {table[-1], identifier(table[-1])}]

    def _qualified_names(self, table: TableName) -> set[str]:
        """Return the ways in which a user may spell SCHEMA.TABLE."""
        schema, name = table
        return {f"{schema}.{name}", f"{schema}.{identifier(name)}", _quoted(table), self.shown(table)}


def _quoted(table: TableName) -> str:
    return ".".join(map(identifier, table))
