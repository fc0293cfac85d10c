"""Converts the tables of a dump for the other product. The rows pass unchanged. Pure."""

from __future__ import annotations

import re
from dataclasses import dataclass, field

from hasteward_sql.mysql.collect.catalog import NAME_CHARACTERS
from hasteward_sql.mysql.collect.client import Flavour
from hasteward_sql.mysql.facts.quoting import encoded, identifier, script
from hasteward_sql.mysql.facts.scanner import (
    Unit,
    UnitKind,
    clauses,
    created_table,
    insert_target,
    tokens,
    unquoted,
)
from hasteward_sql.mysql.facts.table_filter import begins_table, ends_tables
from hasteward_sql.mysql.restore.edits.other_product.collations import (
    convert_collations,
    with_explicit_collations,
)
from hasteward_sql.mysql.restore.edits.other_product.conversion import NAME, TEXT, Conversion, MaskedSql
from hasteward_sql.mysql.restore.edits.other_product.expressions import (
    remove_introducers,
    use_regexp_operator,
)
from hasteward_sql.mysql.restore.edits.other_product.upgrade import upgraded_table

#: A pattern, its replacement, and the note for the plan; "" if only the spelling differs.
_Rule = tuple[str, str, str]
_ASCII = "CHARACTER SET ascii COLLATE ascii_general_ci"
_CLAUSE_RULES: dict[Flavour, list[_Rule]] = {
    Flavour.MYSQL: [
        (rf"^({NAME}) uuid\b", rf"\1 char(36) {_ASCII}", "type UUID becomes CHAR(36)"),
        (rf"^({NAME}) inet[46]\b", rf"\1 varchar(45) {_ASCII}", "types INET4 and INET6 become VARCHAR(45)"),
        (r" CHECK \(json_valid\(", r"\g<0>", "MariaDB's JSON stays LONGTEXT with a check"),
        (r" /\*M?!100301 COMPRESSED\*/", "", "columns are not compressed"),
        (r" IGNORED\b", " INVISIBLE", ""),
        (r"\b(KEY .*) USING HASH", r"\1", ""),
    ],
    Flavour.MARIADB: [
        (rf"^{NAME} json\b", r"\g<0>", "type JSON becomes LONGTEXT with a check, and compares as text"),
        (r"^CONSTRAINT .* NOT ENFORCED \*/$", "", "checks that are not enforced are left out"),
        (r"(\) (?:VIRTUAL|STORED)) NOT NULL", r"\1", "generated columns lose NOT NULL"),
        (r"(\) (?:VIRTUAL|STORED)) NULL", r"\1", ""),
        (r" /\*!80003 SRID \d+ \*/", "", "spatial columns accept any SRID, and are computed in a plane"),
        (r"/\*!80000 INVISIBLE \*/", "IGNORED", ""),
        (r"( NOT NULL) /\*!80023 INVISIBLE \*/", r"\1", "invisible columns without a default become visible"),
        (r"/\*!80023 INVISIBLE \*/", "INVISIBLE", ""),
        (rf"^(?:UNIQUE )?KEY {NAME} \((?:.*,)?\(", r"\g<0>", "MariaDB has no functional indexes; skipped"),
        (r" DEFAULT \(uuid_to_bin\(uuid\(\)\)\)", " DEFAULT (unhex(replace(uuid(),'-','')))", ""),
    ],
}
_NOT_ENCRYPTED = "tables lose their own setting for ENCRYPTION"
_OPTION_RULES: dict[Flavour, list[_Rule]] = {
    Flavour.MYSQL: [
        (r"(ENGINE=Aria.*) ROW_FORMAT=\w+", r"\1", ""),
        (r"(ENGINE ?= ?)Aria\b", r"\1InnoDB", "storage engine Aria becomes InnoDB"),
        (r" (?:PAGE_CHECKSUM=\d|TRANSACTIONAL=\d|ROW_FORMAT=PAGE)", "", ""),
    ],
    Flavour.MARIADB: [
        (rf" /\*!50100 TABLESPACE {NAME} \*/| TABLESPACE = {NAME}", "", "tables leave their tablespace"),
        (rf" COMPRESSION={TEXT}", "", "tables lose their page compression"),
        (rf" (?:/\*!\d+ )?ENCRYPTION={TEXT}(?: \*/)?", "", _NOT_ENCRYPTED),
    ],
}
#: MariaDB prints the options of a storage engine with quoted names, such as `ENCRYPTED`=YES
_ENGINE_OPTION = rf" {NAME}=(?:{TEXT}|\w+)"
_COLUMN_CHECK = re.compile(r" (CHECK \(.*\))")
_DEFAULT = re.compile(rf"({NAME} (\w+).*? DEFAULT )(.+?)( (?:ON UPDATE|INVISIBLE|COMMENT)\b.*|)")
_LITERAL = re.compile(rf"(?:\w+ ?)?{TEXT}|[-+.e\d]+|0x\w+")
_WITHOUT_LITERAL_DEFAULT = ("text", "blob", "geometry", "point", "linestring", "polygon")


@dataclass(slots=True)
class TableConverter:
    """Converts the dump of one schema's tables for the other product, unit by unit.

    MariaDB dumps values for generated columns, and MySQL rejects such rows. So these values go into spare
    columns, which are dropped after the rows.
    """

    conversion: Conversion
    schema: str
    _table: str = ""
    _columns: list[str] = field(default_factory=list)
    #: the spare column for each generated column of the current table
    _spares: dict[str, str] = field(default_factory=dict)
    _constraint_names: set[str] = field(default_factory=set)

    def converted(self, unit: Unit) -> bytes:
        """Return the SQL that replaces this unit of the dump.

        A CREATE TABLE is converted. MySQL rejects values for generated columns, so an INSERT sends them to
        spare columns, which are dropped after the table's rows.
        """
        if self.conversion.is_upgrade:
            return upgraded_table(self.conversion, self.schema, unit)
        if title := created_table(unit):
            self._table, self._columns = title[1], []
            return self._convert_definition(unit.data)
        if not self._spares:
            return unit.data
        table = identifier(self._table)
        if unit.kind is UnitKind.INSERT:
            names = [self._spares.get(name, name) for name in insert_target(unit)[1] or self._columns]
            return encoded(f"INSERT INTO {table} ({', '.join(map(identifier, names))}) VALUES")
        if begins_table(unit) or ends_tables(unit):
            drops = ", ".join(f"DROP {identifier(spare)}" for spare in self._spares.values())
            self._spares = {}
            return script([f"ALTER TABLE {table} {drops}"]) + unit.data
        return unit.data

    @property
    def _subject(self) -> str:
        """The current table, as the plan's notes name it."""
        return f"{self.schema}.{self._table}"

    def _convert_definition(self, create: bytes) -> bytes:
        """Convert the clauses and options of a CREATE TABLE, and drop MariaDB's storage engine options.

        MySQL rejects the dumped values of generated columns, so spare columns are added to receive them.
        """
        head, own, rest = clauses(create)
        parts = []
        for clause in own:
            parts += [part for part in self._convert_clause(clause) if part]
        parts += [encoded(f"{identifier(spare)} longblob") for spare in self._spares.values()]
        options = self._apply_rules(rest, _OPTION_RULES, self._subject)
        for option in re.findall(_ENGINE_OPTION, options.code.partition("PARTITION")[0]):
            options.code = options.code.replace(option, "")
            shown = options.revealed(option).decode(errors="replace")
            self.conversion.note(f"tables lose the option{shown}", self._subject)
        return head + b",".join(b"\n  " + part for part in parts) + options.sql

    def _apply_rules(self, text: bytes, rules: dict[Flavour, list[_Rule]], subject: str) -> MaskedSql:
        """Convert the collations in `text`, and apply those `rules` that are for the destination product.

        A rule that changes more than the spelling adds a note about `subject`, such as a column, to the plan.
        """
        sql = MaskedSql(text)
        sql.code = with_explicit_collations(self.conversion, sql.code)
        convert_collations(self.conversion, sql, self.schema)
        for pattern, replacement, change in rules[self.conversion.into]:
            if sql.replace(pattern, replacement) and change:
                self.conversion.note(change, subject)
        return sql

    def _convert_clause(self, clause: bytes) -> list[bytes]:
        """Convert one column, key or constraint of a CREATE TABLE into the clauses that replace it."""
        name = next((unquoted(token) for token in tokens(clause) if token.startswith(b"`")), "")
        sql = self._apply_rules(clause, _CLAUSE_RULES, f"{self._subject}.{name}")
        if self.conversion.into is Flavour.MARIADB:
            remove_introducers(sql)
            use_regexp_operator(sql)
            return [sql.sql]
        if clause.startswith(b"`"):
            return self._convert_column(name, sql)
        if clause.startswith(b"CONSTRAINT "):  # split below into CONSTRAINT, its name, and its definition
            return [self._uniquely_named(name, sql.revealed(sql.code.split(" ", 2)[2]))]
        return [sql.sql]

    def _convert_column(self, name: str, sql: MaskedSql) -> list[bytes]:
        """Convert a column for MySQL. Its CHECK becomes a separate constraint, which a restore can skip.

        A generated column is assigned a spare column for its dumped values.
        """
        self._columns.append(name)
        checks = []
        if check := _COLUMN_CHECK.search(sql.code):
            sql.code = sql.code.replace(check[0], "")
            checks.append(
                self._uniquely_named(f"{self._table}_{name}"[:NAME_CHARACTERS], sql.revealed(check[1]))
            )
        if " GENERATED ALWAYS AS (" in sql.code:
            self._spares[name] = f"hasteward_spare_{len(self._spares)}"
            self.conversion.note("MySQL recomputes generated columns", f"{self._subject}.{name}")
        elif default := _DEFAULT.fullmatch(sql.code):
            before, column_type, value, after = default.groups()
            if _needs_brackets(column_type, value):
                sql.code = f"{before}({value}){after}"
        return [sql.sql, *checks]

    def _uniquely_named(self, name: str, constraint: bytes) -> bytes:
        """Return a CONSTRAINT clause whose name is unique in the schema, adding a number if it is taken.

        In MySQL no two tables of a schema can have constraints of one name, such as CONSTRAINT_1.
        """
        free, number = name, 1
        while free.lower() in self._constraint_names:
            number += 1
            suffix = f"_{number}"
            free = name[: NAME_CHARACTERS - len(suffix)] + suffix
        self._constraint_names.add(free.lower())
        if free != name:
            self.conversion.note("constraints whose name is taken get a number", f"{self._subject}.{free}")
        return encoded(f"CONSTRAINT {identifier(free)} ") + constraint


def _needs_brackets(column_type: str, default: str) -> bool:
    """Return whether MySQL accepts this default of MariaDB only as an expression: ``DEFAULT (...)``."""
    if default == "NULL":
        return False
    if default.startswith("current_timestamp("):
        return column_type not in {"datetime", "timestamp"}
    return column_type.endswith(_WITHOUT_LITERAL_DEFAULT) or not _LITERAL.fullmatch(default)
