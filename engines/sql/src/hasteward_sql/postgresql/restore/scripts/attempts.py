"""Wraps statements so that they may fail without failing the load. Pure.

The session notes why each failed, and prints its notes at the end. The statements have to be tried because
only the server knows what a role may create: managed services grant more than their catalogs show.
"""

from __future__ import annotations

import re
from enum import StrEnum
from typing import Final

from hasteward import Unproven
from hasteward_sql.postgresql.facts.quoting import byte_literal
from hasteward_sql.postgresql.facts.statements import NAME, QUALIFIED, is_unfinished


class Notes(StrEnum):
    """The settings in which a session keeps notes, one on each line."""

    WARNINGS = "hasteward.notes"
    #: See `skipped_objects`.
    SKIPS = "hasteward.skips"
    #: The materialized views of a copy that read what is switched off.
    OFF = "hasteward.off"

    @property
    def sql(self) -> str:
        """The SQL expression that reads the session's notes from this setting."""
        return f"coalesce(current_setting('{self}', true), '')"


NOTES: Final = Notes.WARNINGS.sql
SKIPS: Final = Notes.SKIPS.sql
ATTEMPT: Final = b"CALL pg_temp.hasteward_attempt("
#: Notes are limited to this size, so that they fit into the part of psql's output that is kept.
_NOTE_BYTES = 24_000
#: Errors for an object that is denied, missing or a duplicate. Extensions and providers raise the last two.
_DENIED = (
    "syntax_error_or_access_rule_violation OR invalid_schema_name OR prohibited_sql_statement_attempted"
    " OR feature_not_supported OR raise_exception"
)
#: Errors for a missing object. SET SESSION AUTHORIZATION raises the last for a missing role.
_MISSING = (
    "undefined_table OR undefined_column OR undefined_object OR undefined_function OR invalid_schema_name"
    " OR invalid_parameter_value"
)
_PRIVILEGE_STATEMENTS = (b"ALTER ", b"DO ", b"GRANT ", b"REVOKE ", b"SET LOCAL ")
_FROM_PUBLIC = re.compile(rb'(REVOKE (?:[^"]|"[^"]*")* FROM PUBLIC), ')
_TABLE = re.compile(rb"CREATE (?:UNLOGGED )?TABLE (%s)" % QUALIFIED)
_COPY = re.compile(rb"COPY (%s) \((.*)\) FROM stdin;\n" % QUALIFIED, re.DOTALL)
_REQUIRED = re.compile(rb"SET |COPY |BEGIN;|COMMIT;|SELECT pg_catalog\.(?:set_config|lo)")
#: Row security and the attachment of partitions. A table must not go live without them.
_ESSENTIAL_TO_TABLE = re.compile(
    rb"CREATE POLICY %s ON (%s)|ALTER TABLE (?:ONLY )?(%s) (?:ENABLE|FORCE) ROW LEVEL SECURITY"
    rb"|ALTER TABLE ONLY %s ATTACH PARTITION (%s)" % (NAME, QUALIFIED, QUALIFIED, QUALIFIED, QUALIFIED)
)
#: The start of a statement, up to its first value, which may be a password.
_LABEL = re.compile(rb"(?:\n    (?=ADD CONSTRAINT )|(?! AS\b| WITH )[^\n'(;])*")


def note(text: str, notes: Notes = Notes.WARNINGS) -> str:
    """Return PL/pgSQL that appends the value of the SQL expression `text` to the session's notes.

    A load collects tolerated failures there, in a setting, and prints them at its end. A line is never
    repeated. Past the size limit, only "and more" is added.
    """
    line = f"CASE WHEN octet_length({notes.sql}) < {_NOTE_BYTES} THEN {text} ELSE 'and more' END || chr(10)"
    return (
        f"PERFORM set_config('{notes}', {notes.sql} || line, false)"
        f" FROM (SELECT {line}) n(line) WHERE strpos({notes.sql}, line) = 0;"
    )


def report(tag: str, notes: Notes = Notes.WARNINGS) -> str:
    """Return the statement that prints the session's notes as ``<tag HEX>``.

    Hexadecimal keeps the output independent of the client's encoding.
    """
    utf8 = "CASE getdatabaseencoding() WHEN 'SQL_ASCII' THEN 'SQL_ASCII' ELSE 'UTF8' END"
    return f"SELECT '<{tag} ' || encode(convert_to({notes.sql}, {utf8}), 'hex') || '>';\n"


def parse_report(output: str, tag: str) -> list[str]:
    """Return the notes from the last ``<tag HEX>`` that `report` has printed into a session's `output`."""
    if reports := re.findall(f"<{tag} ((?:[0-9a-f]{{2}})*)>", output):
        return bytes.fromhex(reports[-1]).decode("utf-8", "replace").split("\n")[:-1]
    return ["unknown, because the session's report did not arrive"]


def procedure(*, denied: bool) -> bytes:
    """Return the SQL that defines the temporary procedure through which a load runs statements that may fail.

    An error about a missing object is noted instead of raised; with `denied`, also a lack of privileges. The
    argument ``of`` names a table that needs the statement: if that table exists, every error is raised.
    """
    tolerated = f"{_MISSING} OR {_DENIED}" if denied else _MISSING
    # A new error is raised, because the context of the original contains the whole statement.
    reraise = "RAISE USING ERRCODE = sqlstate, MESSAGE = label || sqlerrm;"
    return (
        "CREATE OR REPLACE PROCEDURE pg_temp.hasteward_attempt(sql text, label text = '', of text = NULL)"
        " LANGUAGE plpgsql AS $$BEGIN EXECUTE sql;"
        f" EXCEPTION WHEN {tolerated} THEN"
        f" IF to_regclass(of) IS NOT NULL THEN {reraise} END IF; {note('label || sqlerrm')}"
        f" WHEN OTHERS THEN {reraise} END$$;\n"
    ).encode()


def attempt(statement: bytes, label: bytes = b"", table: bytes = b"") -> bytes:
    """Wrap `statement` so that its failure is noted under `label` instead of stopping the load.

    If `table` is given and exists, a failure does stop the load: that table needs the statement.
    """
    prefix = label + b": " if label else b""
    arguments = [byte_literal(value) for value in (statement.rstrip(), prefix, table) if value]
    return ATTEMPT + b"%s);\n" % b", ".join(arguments)


def label_of(statement: bytes) -> bytes:
    """Return the first words of `statement`, to name it in a note without showing any of its values."""
    label = _LABEL.match(statement)
    return b" ".join(label[0].split()) if label else b""


def attempt_privilege(statement: bytes) -> bytes:
    """Wrap a statement that restores an owner or a privilege, so that its failure is only noted."""
    return attempt(statement) if statement.startswith(_PRIVILEGE_STATEMENTS) else statement


def public_first(statement: bytes) -> bytes:
    """Put a separate ``REVOKE ... FROM PUBLIC`` before a ``REVOKE ... FROM PUBLIC, role``.

    If the role is missing, the combined statement fails, and PUBLIC would keep its privileges.
    """
    revoke = _FROM_PUBLIC.match(statement)
    return revoke[1] + b";\n" + statement if revoke else statement


class AttemptedContent:
    """An `Edit` that lets a dump's statements fail, except for tables, rows and row security."""

    def __init__(self) -> None:
        self._created_tables: set[bytes] = set()
        self._unfinished = b""
        self._unsent_procedure = procedure(denied=True)

    def __call__(self, text: bytes) -> bytes:
        """Return the next statement of the dump, wrapped with `attempt` if the load can do without it.

        An unfinished statement is held back until its rest arrives. The first wrapped statement is preceded
        by the definition of the procedure that it calls.
        """
        statement = self._unfinished + text
        self._unfinished = b""
        if created := _TABLE.match(statement):
            self._created_tables.add(created[1])
            return statement
        copy = _COPY.fullmatch(statement)
        if copy and copy[1] not in self._created_tables:
            # The dump has not created this table, so it belongs to an extension, which may be missing.
            statement = _attempted_rows(table=copy[1], columns=copy[2])
        elif not statement or _REQUIRED.match(statement):
            return statement
        elif is_unfinished(statement):
            self._unfinished = statement
            return b""
        elif not statement.startswith(b"DO "):  # A DO block from `skipped_objects` handles its own failure.
            # Row security and partition attachments may fail only if their table does not exist.
            essential = _ESSENTIAL_TO_TABLE.match(statement)
            table = b"".join(essential.groups(b"")) if essential else b""
            statement = attempt(statement, label_of(statement), table)
        definition = self._unsent_procedure
        self._unsent_procedure = b""
        return definition + statement

    def end(self) -> None:
        """Raise Unproven if the dump ended in the middle of a statement, which was therefore never sent."""
        if self._unfinished:
            raise Unproven("the dump ends within a statement", code="proof.short")


def _attempted_rows(table: bytes, columns: bytes) -> bytes:
    """Return a replacement for the COPY into an extension's table, which may be missing or denied.

    A COPY cannot be wrapped with `attempt`. So it fills a temporary table, whose trigger attempts to insert
    the rows into `table`.
    """
    buffer = b"pg_temp.hasteward_rows"
    text_columns = b", ".join(name + b" text" for name in re.findall(NAME, columns))
    create = b"BEGIN CREATE TABLE %s AS SELECT %s FROM %s WITH NO DATA;" % (buffer, columns, table)
    create += b" EXCEPTION WHEN %s THEN CREATE TABLE %s (%s); END" % (_DENIED.encode(), buffer, text_columns)
    insert = b"INSERT INTO %s (%s) OVERRIDING SYSTEM VALUE TABLE %s" % (table, columns, buffer)
    insert = attempt(insert, b"the rows of " + table)
    body = byte_literal(b"BEGIN IF EXISTS (TABLE %s) THEN %s END IF; RETURN NULL; END" % (buffer, insert))
    return (
        b"DROP TABLE IF EXISTS %s;\nDO %s;\n" % (buffer, byte_literal(create))
        + b"CREATE OR REPLACE FUNCTION %s() RETURNS trigger LANGUAGE plpgsql AS %s;\n" % (buffer, body)
        + b"CREATE TRIGGER pass AFTER INSERT ON %s EXECUTE FUNCTION %s();\n" % (buffer, buffer)
        + b"COPY %s FROM stdin;\n" % buffer
    )
