"""Statements that may fail without failing the load. Their session notes why, and reports at its end. Pure.

Only the server knows what a role may create: managed services grant more than their catalogs show.
"""

from __future__ import annotations

import re
from enum import StrEnum
from typing import Final

from hasteward import Unproven
from hasteward_sql.postgresql.facts.quoting import byte_literal
from hasteward_sql.postgresql.facts.statements import NAME, QUALIFIED, goes_on


class Notes(StrEnum):
    """The settings in which a session keeps notes, one on each line."""

    WARNINGS = "hasteward.notes"
    #: see `skipping`
    SKIPS = "hasteward.skips"

    @property
    def sql(self) -> str:
        """The expression that reads them."""
        return f"coalesce(current_setting('{self}', true), '')"


NOTES: Final = Notes.WARNINGS.sql
SKIPS: Final = Notes.SKIPS.sql
ATTEMPT: Final = b"CALL pg_temp.hasteward_attempt("
#: so that they fit into what a stream keeps of its output
_NOTE_BYTES = 24_000
#: What is denied, missing or there already. Extensions and providers refuse with the last two.
_DENIED = (
    "syntax_error_or_access_rule_violation OR invalid_schema_name OR prohibited_sql_statement_attempted"
    " OR feature_not_supported OR raise_exception"
)
#: the last is for a missing role in SET SESSION AUTHORIZATION
_MISSING = (
    "undefined_table OR undefined_column OR undefined_object OR undefined_function OR invalid_schema_name"
    " OR invalid_parameter_value"
)
_OF_RIGHTS = (b"ALTER ", b"DO ", b"GRANT ", b"REVOKE ", b"SET LOCAL ")
_FROM_PUBLIC = re.compile(rb'(REVOKE (?:[^"]|"[^"]*")* FROM PUBLIC), ')
_TABLE = re.compile(rb"CREATE (?:UNLOGGED )?TABLE (%s)" % QUALIFIED)
_COPY = re.compile(rb"COPY (%s) \((.*)\) FROM stdin;\n" % QUALIFIED, re.DOTALL)
_REQUIRED = re.compile(rb"SET |COPY |BEGIN;|COMMIT;|SELECT pg_catalog\.(?:set_config|lo)")
#: no table goes live without these
_OF_TABLE = re.compile(
    rb"CREATE POLICY %s ON (%s)|ALTER TABLE (?:ONLY )?(%s) (?:ENABLE|FORCE) ROW LEVEL SECURITY"
    rb"|ALTER TABLE ONLY %s ATTACH PARTITION (%s)" % (NAME, QUALIFIED, QUALIFIED, QUALIFIED, QUALIFIED)
)
#: up to the first value, which may be a password
_LABEL = re.compile(rb"(?:\n    (?=ADD CONSTRAINT )|(?! AS\b| WITH )[^\n'(;])*")


def note(text: str, notes: Notes = Notes.WARNINGS) -> str:
    """PL/pgSQL that notes the expression `text`, once."""
    line = f"CASE WHEN octet_length({notes.sql}) < {_NOTE_BYTES} THEN {text} ELSE 'and more' END || chr(10)"
    return (
        f"PERFORM set_config('{notes}', {notes.sql} || line, false)"
        f" FROM (SELECT {line}) n(line) WHERE strpos({notes.sql}, line) = 0;"
    )


def report(tag: str, notes: Notes = Notes.WARNINGS) -> str:
    """The statement that prints the notes; in hexadecimal, whatever the client's encoding is."""
    utf8 = "CASE getdatabaseencoding() WHEN 'SQL_ASCII' THEN 'SQL_ASCII' ELSE 'UTF8' END"
    return f"SELECT '<{tag} ' || encode(convert_to({notes.sql}, {utf8}), 'hex') || '>';\n"


def reported(output: str, tag: str) -> list[str]:
    """The notes in the `output` of a session that has run `report`."""
    if found := re.findall(f"<{tag} ((?:[0-9a-f]{{2}})*)>", output):
        return bytes.fromhex(found[-1]).decode("utf-8", "replace").split("\n")[:-1]
    return ["unknown, because the session's report did not arrive"]


def procedure(*, denied: bool) -> bytes:
    """Defines for one session what `attempt` calls. It passes over what is missing, and perhaps `denied`."""
    # raised anew, because the context of the error has the whole statement
    again = "RAISE USING ERRCODE = sqlstate, MESSAGE = label || sqlerrm;"
    return (
        "CREATE OR REPLACE PROCEDURE pg_temp.hasteward_attempt(sql text, label text = '', of text = NULL)"
        " LANGUAGE plpgsql AS $$BEGIN EXECUTE sql;"
        f" EXCEPTION WHEN {_MISSING}{f' OR {_DENIED}' if denied else ''} THEN"
        f" IF to_regclass(of) IS NOT NULL THEN {again} END IF; {note('label || sqlerrm')}"
        f" WHEN OTHERS THEN {again} END$$;\n"
    ).encode()


def attempt(statement: bytes, label: bytes = b"", table: bytes = b"") -> bytes:
    """`statement` so that its failure is noted after `label`; but it must not fail if `table` exists."""
    given = filter(None, (statement.rstrip(), label and label + b": ", table))
    return ATTEMPT + b"%s);\n" % b", ".join(map(byte_literal, given))


def label_of(statement: bytes) -> bytes:
    """The first words of `statement`, by which a note names it."""
    label = _LABEL.match(statement)
    return b" ".join(label[0].split()) if label else b""


def attempted_right(statement: bytes) -> bytes:
    """The same for a statement of the section ``rights``."""
    return attempt(statement) if statement.startswith(_OF_RIGHTS) else statement


def public_first(statement: bytes) -> bytes:
    """A REVOKE that names a missing role must still take the privileges of PUBLIC."""
    return found[1] + b";\n" + statement if (found := _FROM_PUBLIC.match(statement)) else statement


class AttemptedContent:
    """An `Edit` that attempts all of a dump but its tables, their rows and their row security."""

    def __init__(self) -> None:
        self._tables: set[bytes] = set()
        self._begun = b""
        self._procedure = procedure(denied=True)

    def __call__(self, text: bytes) -> bytes:
        """What takes the place of `text`; nothing while its statement goes on."""
        statement, self._begun = self._begun + text, b""
        if found := _TABLE.match(statement):
            self._tables.add(found[1])
            return statement
        if (found := _COPY.fullmatch(statement)) and found[1] not in self._tables:
            statement = _attempted_rows(found[1], found[2])
        elif not statement or _REQUIRED.match(statement):
            return statement
        elif goes_on(statement):
            self._begun = statement
            return b""
        elif not statement.startswith(b"DO "):  # a block of `skipping` handles its own failure
            table = b"".join(found.groups(b"")) if (found := _OF_TABLE.match(statement)) else b""
            statement = attempt(statement, label_of(statement), table)
        first, self._procedure = self._procedure, b""
        return first + statement

    def end(self) -> None:
        """Raise Unproven if a statement was not passed on."""
        if self._begun:
            raise Unproven("the dump ends within a statement", code="proof.short")


def _attempted_rows(table: bytes, columns: bytes) -> bytes:
    """The COPY for the table of an extension. It cannot be attempted, so it fills a temporary table, whose
    trigger passes the rows on.
    """
    rows, texts = b"pg_temp.hasteward_rows", b", ".join(name + b" text" for name in re.findall(NAME, columns))
    create = b"BEGIN CREATE TABLE %s AS SELECT %s FROM %s WITH NO DATA;" % (rows, columns, table)
    create += b" EXCEPTION WHEN %s THEN CREATE TABLE %s (%s); END" % (_DENIED.encode(), rows, texts)
    insert = b"INSERT INTO %s (%s) OVERRIDING SYSTEM VALUE TABLE %s" % (table, columns, rows)
    insert = attempt(insert, b"the rows of " + table)
    body = byte_literal(b"BEGIN IF EXISTS (TABLE %s) THEN %s END IF; RETURN NULL; END" % (rows, insert))
    return (
        b"DROP TABLE IF EXISTS %s;\nDO %s;\n" % (rows, byte_literal(create))
        + b"CREATE OR REPLACE FUNCTION %s() RETURNS trigger LANGUAGE plpgsql AS %s;\n" % (rows, body)
        + b"CREATE TRIGGER pass AFTER INSERT ON %s EXECUTE FUNCTION %s();\n" % (rows, rows)
        + b"COPY %s FROM stdin;\n" % rows
    )
