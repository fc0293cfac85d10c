"""Finds what cannot move to the other product at all. Nothing is changed here."""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass, field

from hasteward import EngineContext
from hasteward_sql.mysql.collect.client import Server
from hasteward_sql.mysql.facts.charsets import CODECS
from hasteward_sql.mysql.facts.program_rewrite import statements
from hasteward_sql.mysql.facts.quoting import script, text_literal
from hasteward_sql.mysql.facts.rejections import shortened
from hasteward_sql.mysql.facts.row_digest import values_in
from hasteward_sql.mysql.facts.scanner import (
    NAME,
    ROWS_END,
    Unit,
    UnitKind,
    clauses,
    created_table,
    insert_target,
    scan,
    unquoted,
    with_clauses,
)
from hasteward_sql.mysql.restore.edits.other_product.conversion import MaskedSql
from hasteward_sql.mysql.restore.edits.other_product.programs import SQL_MODE
from hasteward_sql.mysql.restore.load.constraints import CONSTRAINT

_ERROR = re.compile(r"^ERROR (\d+) \(\w+\) at line (\d+): (.*)", re.MULTILINE)
#: syntax, character set, collation, data type
_NOT_UNDERSTOOD = {"1064", "1115", "1273", "4161"}
_NO_FUNCTION = "1305"
_EXPRESSION = re.compile(r" (?:DEFAULT|GENERATED ALWAYS AS) .*")
#: a function, and not the type of a cast
_CALL = re.compile(r"(?<! as )(?<! returning )\b([a-z][a-z0-9_]*)\(")
_DECLARED = re.compile(rb"\n    (?:DETERMINISTIC|NO SQL|READS SQL DATA)\n")
_COLUMN = re.compile(rb"(%b) (\w+)" % NAME)
_LAST_TIMESTAMP = b"'2038-01-19 03:14:07.999999'"
_LATE_YEAR = re.compile(rb"'2(?:03[89]|0[4-9]\d|10\d)-")


@dataclass(frozen=True, slots=True)
class EssentialDefinition:
    """A table or a stored program, which a restore never skips."""

    kind: str
    schema: str
    name: str
    sql: str
    sql_mode: str = ""
    #: what the defaults and generated columns of a table call
    functions: frozenset[str] = frozenset()

    def __str__(self) -> str:
        return f"{self.kind} {self.schema}.{self.name}"

    @property
    def needs_trust(self) -> bool:
        """Whether a server with a binary log takes it only with log_bin_trust_function_creators."""
        return self.kind == "function" and not _DECLARED.search(self.sql.encode())


def essential_table(schema: str, name: str, create: bytes) -> EssentialDefinition:
    """Return the part of a CREATE TABLE that the server must accept, and the functions that it calls.

    Constraints are left out, because a restore can skip them.
    """
    columns = [clause for clause in clauses(create)[1] if not CONSTRAINT.match(clause)]
    expressions = _EXPRESSION.findall(MaskedSql(b"\n".join(columns)).code)
    sql = with_clauses(create, columns).decode(errors="replace")
    return EssentialDefinition(
        "table", schema, name, sql, functions=frozenset(_CALL.findall("".join(expressions)))
    )


def essential_programs(schema: str, programs: bytes) -> list[EssentialDefinition]:
    """Return the triggers, routines and events in a schema's dump, each with its sql_mode."""
    essentials, sql_mode = [], ""
    for unit in scan([programs]):
        if setting := SQL_MODE.match(unit.data):
            sql_mode = setting[1].decode()
        elif unit.data.startswith(b"CREATE DEFINER="):
            *_, program = statements(b"DELIMITER ;;\n" + unit.data)
            kind, name = program.title()
            sql = unit.data.decode(CODECS.get(unit.dialect.charset, "utf-8"), "replace")
            essentials.append(EssentialDefinition(kind, schema, name, sql, sql_mode))
    return essentials


def unsupported_definitions(
    context: EngineContext, server: Server, essentials: Sequence[EssentialDefinition]
) -> dict[EssentialDefinition, str]:
    """Return the definitions that the server cannot parse or whose functions it lacks, with the reasons.

    This is a probe that creates nothing: the statements go through PREPARE, but are never executed.
    """
    errors = _prepare_each(context, server, essentials)
    reasons = {tried: shortened(text) for tried, number, text in errors if number in _NOT_UNDERSTOOD}
    # PREPARE of a CREATE TABLE does not look up its functions, so each gets a SELECT of its own.
    functions = sorted({function for essential in essentials for function in essential.functions})
    calls = [EssentialDefinition("call", "", function, f"SELECT {function}()") for function in functions]
    missing = {
        call.name for call, number, _ in _prepare_each(context, server, calls) if number == _NO_FUNCTION
    }
    for essential in essentials:
        if lacking := sorted(missing & essential.functions):
            reasons[essential] = f"no function {', '.join(lacking)}"
    return reasons


def _prepare_each(
    context: EngineContext, server: Server, essentials: Sequence[EssentialDefinition]
) -> list[tuple[EssentialDefinition, str, str]]:
    """PREPARE each definition without running it, and return the failures with error number and text.

    Each definition is one line of the script, so the line number of an error identifies it.
    """
    lines = []
    for essential in essentials:
        # in information_schema, the parser gives up at the first table that a program names
        schema = "information_schema" if essential.kind in {"table", "view"} else "performance_schema"
        sql = text_literal(essential.sql.rstrip("; \n"))
        settings = f"SET sql_mode = '{essential.sql_mode}', @tried = {sql}"
        lines.append(f"{settings}; USE {schema}; PREPARE tried FROM @tried")
    proof = server.load(context, [script([*lines, "DO 0"])], what="checking the definitions", force=True)
    return [(essentials[int(line) - 1], number, text) for number, line, text in _ERROR.findall(proof.said)]


@dataclass(slots=True)
class LateTimestamps:
    """Finds a dump's TIMESTAMP columns with values after January 2038, which MySQL would store as zero."""

    #: as TABLE.COLUMN
    columns: set[str] = field(default_factory=set)
    #: the current table's column types, by column name
    _types: dict[str, bytes] = field(default_factory=dict)
    #: its TIMESTAMP columns, by their position in a row
    _watched: dict[int, str] = field(default_factory=dict)
    _rows: bytearray = field(default_factory=bytearray)

    def take(self, unit: Unit) -> None:
        """Read the dump's next unit: learn which columns are TIMESTAMPs, or search rows for late values."""
        if created_table(unit):
            columns = filter(None, map(_COLUMN.match, clauses(unit.data)[1]))
            self._types = {unquoted(column[1]): column[2] for column in columns}
        elif unit.kind is UnitKind.INSERT:
            table, listed = insert_target(unit)
            names = enumerate(listed or self._types)
            self._watched = {
                at: f"{table}.{name}" for at, name in names if self._types.get(name) == b"timestamp"
            }
        elif unit.kind is UnitKind.ROWS and self._watched:
            self._rows += unit.data
            if unit.data.endswith(ROWS_END):
                self._search(bytes(self._rows))
                self._rows.clear()

    def _search(self, rows: bytes) -> None:
        """Record the TIMESTAMP columns in which these rows have a value after January 2038."""
        if not _LATE_YEAR.search(rows):
            return
        for values in values_in(rows):
            for at, value in enumerate(values):
                if at in self._watched and _LATE_YEAR.match(value) and value > _LAST_TIMESTAMP:
                    self.columns.add(self._watched[at])
