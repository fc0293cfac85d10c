# ruff: noqa: S608 - every name and value goes through quoting.py
"""Finds the columns whose values the dump program would change, and selects each value exactly.

The dump program reads ``SELECT *`` as text in utf8mb4. That rounds a FLOAT to six digits, replaces the bytes
of a character set that Unicode lacks, and prints two values of an ENUM or SET with the member '' alike.
"""

from __future__ import annotations

import re
from collections.abc import Container, Iterable
from dataclasses import dataclass

from hasteward import EngineContext
from hasteward_sql.mysql.collect.catalog import not_system_schema
from hasteward_sql.mysql.collect.client import Flavour, Server, as_hex
from hasteward_sql.mysql.dump.table_session import Part, TableSession
from hasteward_sql.mysql.facts.floats import IS_PLAIN_FLOAT, looks_rounded
from hasteward_sql.mysql.facts.quoting import identifier, literal

#: a schema, and a table in it
TableName = tuple[str, str]

_NUMBER = re.compile(r"(?:tiny|small|medium|big)?int|decimal|float|double|year")
_BINARY = re.compile(r"\w*blob|\w*binary|bit|vector|geom\w+|\w*point|\w*linestring|\w*polygon")
#: Some bytes of these character sets do not survive the way to utf8mb4 and back.
_LOSSY_CHARSETS = (
    *("armscii8", "ascii", "big5", "cp1250", "cp1251", "cp1256", "cp1257", "cp932", "dec8", "eucjpms"),
    *("euckr", "gb2312", "gbk", "geostd8", "greek", "hebrew", "hp8", "sjis", "swe7", "tis620", "ucs2"),
    "ujis",
)
_LISTS = ("enum", "set")
_MEMBER = re.compile(r"'(?:[^']|'')*'")
_IS_INEXACT = (
    "IFNULL(GENERATION_EXPRESSION, '') = '' AND CASE"
    " WHEN DATA_TYPE = 'float' THEN NUMERIC_SCALE IS NULL"
    f" WHEN DATA_TYPE IN {_LISTS} THEN COLUMN_TYPE REGEXP '[(,]''''[,)]'"
    f" ELSE CHARACTER_SET_NAME IN {_LOSSY_CHARSETS} END"
)
#: selects schema and name of each table that has a column whose values the dump program may change
INEXACT_TABLES_SQL = (
    f"SELECT DISTINCT {as_hex('TABLE_SCHEMA')}, {as_hex('TABLE_NAME')} FROM information_schema.COLUMNS"
    f" WHERE {not_system_schema('TABLE_SCHEMA')} AND {_IS_INEXACT}"
)
_DESCRIPTION = (
    "COLUMN_NAME",
    "DATA_TYPE",
    "COLUMN_TYPE",
    "CHARACTER_SET_NAME",
    "EXTRA",
    "GENERATION_EXPRESSION",
)


@dataclass(frozen=True, slots=True)
class Column:
    """A column, as information_schema describes it."""

    name: str
    data_type: str
    column_type: str = ""
    charset: str = ""
    extra: str = ""
    generation: str = ""

    @property
    def is_number(self) -> bool:
        """Whether its values are written without quotes."""
        return bool(_NUMBER.fullmatch(self.data_type))

    def select(self, flavour: Flavour) -> str:
        """Return the expressions that read the column: one for a number, else a form and a value.

        The form tells `TableText` how to write the value: ``t`` as text, ``b`` as binary, and ``n`` without
        quotes. The client prints NULL like the text 'NULL', so only the form tells them apart.
        """
        name = identifier(self.name)
        if self.is_number:
            return self._number(name, flavour)
        form = "'b'" if _BINARY.fullmatch(self.data_type) else "'t'"
        value = name
        if self.generation:
            pass  # The server computes it again.
        elif is_ambiguous := self._ambiguous_member(name):
            form = f"IF({is_ambiguous}, 'n', 't')"
            value = f"IF({is_ambiguous}, CONCAT({name} | 0), CONVERT({name} USING utf8mb4))"
        elif self.charset in _LOSSY_CHARSETS and self.data_type not in _LISTS:
            stored = f"CONVERT({name} USING binary)"
            text = f"CONVERT({name} USING utf8mb4)"
            if self.charset == "ascii":  # Its text is its bytes, which spares the server most conversions.
                survives = f"{stored} = CONVERT({text} USING binary)"
                value = stored
            else:
                survives = f"{stored} = CONVERT(CONVERT({text} USING {self.charset}) USING binary)"
                value = f"IF({survives}, CONVERT({text} USING binary), {stored})"
            form = f"IF({survives}, 't', 'b')"
        return f"IF(ISNULL({name}), 'n', {form}), {value}"

    def _number(self, name: str, flavour: Flavour) -> str:
        """Return the expression for a number. A FLOAT is read as DOUBLE, which is printed exactly.

        A FLOAT(M,D) is printed with all decimals that it holds.
        """
        if self.data_type not in {"float", "double"} or "(" in self.column_type or self.generation:
            return name
        is_float = self.data_type == "float"
        if flavour is Flavour.MARIADB and not is_float:
            return name
        # A server reads -0 as 0. MariaDB stores a negative zero only if a FLOAT underflows.
        negative_zero = "-0e0" if flavour is Flavour.MYSQL else "-1e-60"
        value = f"{name} * 1e0" if is_float else name
        return f"IF({name} = 0 AND ATAN2({name}, -1) < 0, '{negative_zero}', {value})"

    def _ambiguous_member(self, name: str) -> str:
        """Return the condition under which an ENUM or SET is printed like another of its values, or ""."""
        members = _MEMBER.findall(self.column_type) if self.data_type in _LISTS else []
        if "''" not in members:
            return ""
        if self.data_type == "enum":
            return f"({name} | 0) = 0"
        bit = 1 << members.index("''")
        return f"({name} & {bit}) > 0"


def rounded_defaults(context: EngineContext, server: Server, schemas: Container[str]) -> list[str]:
    """Return the FLOAT columns of `schemas` whose default may have more than the six digits that it shows.

    Writing all digits would not help, because each ALTER TABLE of a restore rounds the default again.
    """
    names = ", ".join(map(as_hex, ("TABLE_SCHEMA", "TABLE_NAME", "COLUMN_NAME")))
    sql = (
        f"SELECT {names} FROM information_schema.COLUMNS WHERE {not_system_schema('TABLE_SCHEMA')}"
        f" AND {IS_PLAIN_FLOAT} AND COLUMN_DEFAULT REGEXP '^[0-9.e+-]+$'"
        f" AND ({looks_rounded('COLUMN_DEFAULT')})"
    )
    return sorted(".".join(map(str, row)) for row in server.rows(context, sql) if str(row[0]) in schemas)


def read_columns(
    context: EngineContext, server: Server, schemas: Iterable[str]
) -> dict[TableName, list[Column]]:
    """Return the columns of each table of `schemas`, in their order.

    They are streamed, because they may be more than the answer to a query can hold.
    """
    described = ", ".join(as_hex(f"IFNULL({name}, '')") for name in _DESCRIPTION)
    sql = (
        f"SELECT ORDINAL_POSITION, {as_hex('TABLE_SCHEMA')}, {as_hex('TABLE_NAME')}, {described}"
        " FROM information_schema.COLUMNS"
        f" WHERE CAST(TABLE_SCHEMA AS BINARY) IN ({', '.join(map(literal, schemas))});"
    )
    output = bytearray()
    TableSession(context, server, "the list of columns").run([Part(sql, write=output.extend)])
    rows = [line.split("\t") for line in output.decode().splitlines()]
    columns: dict[TableName, list[Column]] = {}
    for _position, *encoded in sorted(rows, key=lambda row: int(row[0])):
        schema, table, *description = (bytes.fromhex(field).decode(errors="replace") for field in encoded)
        columns.setdefault((schema, table), []).append(Column(*description))
    return columns
