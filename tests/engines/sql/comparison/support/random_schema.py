"""Random tables with awkward names, keys, types and values, as SQL for PostgreSQL, MariaDB or MySQL.

Every row has a number in the column `row_no`, from which its key follows. Statements find rows by number.
"""

# ruff: noqa: S608  the statements are test data

from __future__ import annotations

import random
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

TEXTS = (
    *(
        "",
        " ",
        "trailing  ",
        "NULL",
        "\\N",
        "\\.",
        "\n\\.\n",
        "it's",
        '"',
        "`",
        "\\",
        "\\\\'",
        "%s {0} :name",
    ),
    *(
        "a\tb",
        "a\nb",
        "a\r\nb",
        "\r",
        "\x1a\x08\x0b\x0c\x7f",
        "ä☃𝄞",
        "\u2028\x85\ufeff",
        "0x41",
        "_binary 'a'",
    ),
    *("'),('", "),\n(", ");\n", "-- a", "/* a", "*/", "$$", "\n\\q\n", "\nDELIMITER x\n", "Case", "case"),
)
TABLE_NAMES = ("plain", "order", "Mixed Case", "it's", "naïve", 'q"uo`te', "a*/b", "$$", "per%cent")
COLUMN_NAMES = ("value", "select", "Two Words", "o'clock", "größe", 'q"uo`te', "a,b", "(c)", "t", "n")
KEY_KINDS = ("int", "text", "date", "binary")
#: the rows that other rows may refer to
PARENT_ROWS = range(8)
ROWS = range(12)

_COMMON_TYPES = {
    "bigint": ("0", "-9223372036854775807", "9223372036854775807"),
    "decimal(30, 10)": ("0", "-0.0000000001", "12345678901234567890.0123456789"),
    "double precision": ("0.1", "0.30000000000000004", "1.7976931348623157e308", "-2.2250738585072014e-308"),
    "boolean": ("true", "false"),
    "char(5)": ("''", "'a'", "'A'", "' a b'"),
    "json": ("'null'", """'{"b": 1,  "a": [1.50, "ä𝄞"]}'""", """'"it''s"'""", "'[]'"),
}
_POSTGRESQL_TYPES = {
    "bytea": ("''", r"'\x00ff5c0a0927'", r"'\x5c4e'"),
    "real": ("'NaN'", "'-Infinity'", "'-0'", "0", "1234567", "1e-40"),
    "numeric": ("1.0", "1.00", "'NaN'"),
    "timestamptz": ("'infinity'", "'2026-10-25 02:30:00.000001+02'", "'0044-03-15 12:00+00 BC'"),
    "interval": ("'1 day'", "'24 hours'", "'-1 year +2 days -00:00:00.5'"),
    "jsonb": ("'null'", r"""'{"a": "\n\\"}'""", "'1.0'", "'1'"),
    "text[]": ("'{}'", """'{NULL,"NULL","a,b"}'""", "'[0:1]={a,b}'", "'{{a},{b}}'"),
    "point": ("'(0,0)'", "'(0.1,-1e300)'"),
    "int4range": ("'empty'", "'[1,)'"),
    "bit(3)": ("B'000'", "B'101'"),
    "money": ("'-1234.56'", "'0'"),
    "inet": ("'192.0.2.1'", "'2001:db8::/32'"),
    "mood": ("''", "'it''s'", "'a,b'"),
    "pair": ("'(,)'", """'(1,"a ""b")'""", """'(,"")'"""),
}
_POSTGRESQL_PRELUDE = "CREATE TYPE mood AS ENUM ('', 'it''s', 'a,b'); CREATE TYPE pair AS (a int, b text)"
_MYSQL_TYPES = {
    "blob": ("''", "X'00ff5c0a0927'", "X'5c4e'", "X'bf27'", "'NULL'"),
    "binary(3)": ("''", "X'ff'", "'a  '"),
    "float": ("0.1", "-1234567", "1e-30"),
    "bigint unsigned": ("0", "18446744073709551615"),
    "int(5) zerofill": ("0", "42"),
    "timestamp(6)": ("'1971-01-01 00:00:01'", "'2026-10-25 02:30:00.000001'"),
    "datetime": ("'0000-00-00 00:00:00'", "'2026-00-00 00:00:00'", "'9999-12-31 23:59:59'"),
    "time(3)": ("'-838:59:58.999'", "'00:00:00'"),
    "year": ("0", "2155"),
    "bit(9)": ("b'0'", "b'100100111'", "b'1010'"),
    "enum('2', '1', 'it''s', 'a,b)')": ("'1'", "'2'", "'it''s'", "'a,b)'"),
    "set('a', 'b c')": ("''", "'a,b c'"),
    "varchar(9) CHARACTER SET latin1": ("'ä€'", "'a'", "'A'", "'a '"),
    "varchar(9) CHARACTER SET utf16": ("'𝄞'", "'a'", "''"),
    "geometry": ("ST_GeomFromText('POINT(0.1 2)')", "ST_GeomFromText('LINESTRING(0 0, 1 1)')"),
}


@dataclass
class Link:
    """A foreign key, to the parent's key or to its unique column `code`."""

    parent: RandomTable = field(repr=False)
    #: the child's column for each column of the parent
    columns: dict[str, str]
    on_delete: str
    is_required: bool
    #: the columns are part of the child's key
    is_identifying: bool = False


@dataclass
class RandomTable:
    name: str
    #: the kind of each column that follows from the row's number: those of the key, and `code`
    identifiers: dict[str, str]
    #: the type of each column with arbitrary values
    payload: dict[str, str]
    links: list[Link] = field(default_factory=list)

    @property
    def key(self) -> list[str]:
        return [column for column in self.identifiers if column != "code"]

    @property
    def columns(self) -> list[str]:
        columns = ["row_no", *self.identifiers, *self.payload]
        for link in self.links:
            columns.extend(link.columns.values())
        return columns


class RandomSchema:
    def __init__(self, dice: random.Random, *, is_postgresql: bool) -> None:
        self.dice = dice
        self.is_postgresql = is_postgresql
        self._types: dict[str, Sequence[str]] = {"text": [self._text(text) for text in TEXTS]}
        self._types |= _COMMON_TYPES | (_POSTGRESQL_TYPES if is_postgresql else _MYSQL_TYPES)
        self._key_texts = dice.sample(TEXTS, len(TEXTS))
        self.tables = [self._table(name) for name in dice.sample(TABLE_NAMES, dice.randint(2, 5))]
        for position, table in enumerate(self.tables):
            if position > 0:
                self._add_link(table, dice.choice(self.tables[:position]))
            if dice.random() < 0.6:
                # Any table may be the parent, which gives self references and circles.
                self._add_link(table, dice.choice(self.tables))
        last_link = self.tables[-1].links[0]
        last_link.is_identifying = last_link.is_required and dice.random() < 0.5

    def creation(self) -> list[str]:
        """The statements that create and fill the tables. Foreign keys come last, because of circles."""
        statements = [_POSTGRESQL_PRELUDE] if self.is_postgresql else []
        parents = {table.name: PARENT_ROWS for table in self.tables}
        for table in self.tables:
            statements.append(self._create_table(table))
            statements.extend(self.insert(table, row, parents) for row in ROWS)
        for table in self.tables:
            statements.extend(self._add_foreign_key(table, link) for link in table.links)
        return statements

    def insert(self, table: RandomTable, row: int, parents: Mapping[str, Sequence[int]]) -> str:
        values = {"row_no": str(row)}
        for column, kind in table.identifiers.items():
            values[column] = self._identifier(kind, row)
        for column in table.payload:
            values[column] = self.value(table, column)
        for link in table.links:
            values |= self.reference(link, parents[link.parent.name])
        literals = ", ".join(values.values())
        return f"INSERT INTO {self.quote(table.name)} ({self._list(list(values))}) VALUES ({literals})"

    def update(self, table: RandomTable, rows: Sequence[int], values: Mapping[str, str]) -> str:
        assignments = ", ".join(f"{self.quote(column)} = {value}" for column, value in values.items())
        return f"UPDATE {self.quote(table.name)} SET {assignments} {_where(rows)}"

    def delete(self, table: RandomTable, rows: Sequence[int]) -> str:
        return f"DELETE FROM {self.quote(table.name)} {_where(rows)}"

    def select(self, table: RandomTable) -> str:
        """A query for a line per row: the table's position, the row's number, and the exact values."""
        if self.is_postgresql:
            values = "encode(convert_to(whole_row::text, 'UTF8'), 'hex')"
        else:
            values = ", ".join(f"HEX(CAST({self.quote(column)} AS BINARY))" for column in table.columns)
        return f"SELECT {self.tables.index(table)}, row_no, {values} FROM {self.quote(table.name)} whole_row"

    def value(self, table: RandomTable, column: str) -> str:
        if self.dice.random() < 0.15:
            return "NULL"
        return self.dice.choice(self._types[table.payload[column]])

    def reference(self, link: Link, parent_rows: Sequence[int]) -> dict[str, str]:
        """Values for the columns of a foreign key: those of one of the parent's rows, or NULL."""
        if not link.is_required and self.dice.random() < 0.3:
            return dict.fromkeys(link.columns.values(), "NULL")
        parent_row = self.dice.choice(parent_rows)
        values = {}
        for parent_column, column in link.columns.items():
            values[column] = self._identifier(link.parent.identifiers[parent_column], parent_row)
        return values

    def quote(self, name: str) -> str:
        mark = '"' if self.is_postgresql else "`"
        return mark + name.replace(mark, mark * 2) + mark

    def _table(self, name: str) -> RandomTable:
        identifiers = {}
        if self.dice.random() < 0.4:
            identifiers["tenant"] = "shared"
        identifiers["id"] = self.dice.choice(KEY_KINDS)
        if self.dice.random() < 0.5:
            identifiers["code"] = self.dice.choice(KEY_KINDS)
        first_column, *other_columns = self.dice.sample(COLUMN_NAMES, self.dice.randint(2, 7))
        payload = {first_column: "text"}
        for column in other_columns:
            payload[column] = self.dice.choice(list(self._types))
        return RandomTable(name, identifiers, payload)

    def _add_link(self, table: RandomTable, parent: RandomTable) -> None:
        referenced = parent.key
        if "code" in parent.identifiers and self.dice.random() < 0.4:
            referenced = ["code"]
        columns = {column: f"link{len(table.links)}_{column}" for column in referenced}
        on_delete = self.dice.choice(("CASCADE", "CASCADE", "SET NULL"))
        is_required = on_delete == "CASCADE" and self.dice.random() < 0.5
        table.links.append(Link(parent, columns, on_delete, is_required))

    def _create_table(self, table: RandomTable) -> str:
        parts = ["row_no int NOT NULL"]
        for column, kind in table.identifiers.items():
            constraint = "UNIQUE" if column == "code" else "NOT NULL"
            parts.append(f"{column} {self._identifier_type(kind)} {constraint}")
        for column, column_type in table.payload.items():
            parts.append(f"{self.quote(column)} {column_type} NULL")
        for link in table.links:
            constraint = "NOT NULL" if link.is_required else "NULL"
            for parent_column, column in link.columns.items():
                column_type = self._identifier_type(link.parent.identifiers[parent_column])
                parts.append(f"{column} {column_type} {constraint}")
        if self.dice.random() < 0.3:
            parts.append("doubled int GENERATED ALWAYS AS (row_no * 2) STORED")
        self.dice.shuffle(parts)
        parts.extend(self._key_constraints(table))
        return f"CREATE TABLE {self.quote(table.name)} ({', '.join(parts)})"

    def _key_constraints(self, table: RandomTable) -> list[str]:
        key = self._list(table.key)
        for link in table.links:
            if link.is_identifying:
                return [f"PRIMARY KEY ({self._list(list(link.columns.values()))}, {key})", f"UNIQUE ({key})"]
        if self.dice.random() < 0.2:
            return [f"UNIQUE ({key})"]
        return [f"PRIMARY KEY ({key})"]

    def _add_foreign_key(self, table: RandomTable, link: Link) -> str:
        return (
            f"ALTER TABLE {self.quote(table.name)}"
            f" ADD FOREIGN KEY ({self._list(list(link.columns.values()))})"
            f" REFERENCES {self.quote(link.parent.name)} ({self._list(list(link.columns))})"
            f" ON DELETE {link.on_delete}"
        )

    def _identifier_type(self, kind: str) -> str:
        binary = "bytea" if self.is_postgresql else "varbinary(8)"
        return {"shared": "int", "int": "int", "text": "varchar(40)", "date": "date", "binary": binary}[kind]

    def _identifier(self, kind: str, row: int) -> str:
        """The value of a key's column. All kinds but "shared" are unique in any collation."""
        if kind == "shared":
            return str(row % 2)
        if kind == "int":
            return str(row - 1)
        if kind == "date":
            return f"'{2000 + row}-01-02'"
        if kind == "text":
            return self._text(f"{row:03}{self._key_texts[row % len(TEXTS)]}")
        digits = f"ff{row:02x}5c00"
        return f"'\\x{digits}'" if self.is_postgresql else f"X'{digits}'"

    def _text(self, text: str) -> str:
        digits = text.encode().hex()
        return f"convert_from('\\x{digits}', 'UTF8')" if self.is_postgresql else f"_utf8mb4 X'{digits}'"

    def _list(self, columns: Sequence[str]) -> str:
        return ", ".join(self.quote(column) for column in columns)


def _where(rows: Sequence[int]) -> str:
    return f"WHERE row_no IN ({', '.join(map(str, rows))})"
