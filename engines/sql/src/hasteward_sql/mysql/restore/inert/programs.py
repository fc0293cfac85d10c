"""Leaves out of a copy the triggers, routines and views that reach outside it, and those that need them.

No server can disable these. Events stay, because `Rewrite` has disabled them.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator, Mapping, MutableMapping
from dataclasses import dataclass
from functools import cached_property

from hasteward_sql.mysql.dump.definitions import without
from hasteward_sql.mysql.facts.program_rewrite import Statement, is_schema_qualifier, statements
from hasteward_sql.mysql.facts.quoting import use
from hasteward_sql.mysql.facts.reach import Reach
from hasteward_sql.mysql.facts.scanner import is_code
from hasteward_sql.mysql.restore.inert.boundary import Boundary, ObjectName

_CODE = {reach: re.compile(rf"(?<!\S)(?:{reach.value.code})(?!\S)") for reach in Reach if reach.value.code}
#: These stand before a dot, but hold no data: a trigger's rows, the catalog, and the qualifiers of types.
_NO_SCHEMAS = {"new", "old", "information_schema", "mariadb_schema", "oracle_schema", "maxdb_schema"}
_SERVER_SCHEMAS = {"mysql", "performance_schema", "sys"}
_NAME = re.compile(rb"[`\"]|\d*[A-Za-z_$\x80-\xff]")
_SQL_MODE = re.compile(rb"SET sql_mode += ('[\w,]*')")
#: the longest definition that the result prints
_PRINTED_CHARACTERS = 600
#: The kinds of objects that others can use.
_TABLES = {"table", "view"}
_ROUTINES = {"procedure", "function", "package"}


@dataclass(frozen=True)
class _Program:
    """A trigger, routine or view of the copy's `schema`. `settings` is the text of the dump before it."""

    schema: str
    statement: Statement
    settings: bytes

    @cached_property
    def title(self) -> ObjectName:
        return ObjectName(self.schema, *self.statement.title())

    @cached_property
    def code(self) -> list[bytes]:
        """Its tokens after the definer, without whitespace and comments."""
        return list(filter(is_code, self.statement.tokens[2 : self.statement.end]))

    @cached_property
    def words(self) -> list[bytes]:
        """Its `code` in upper case, with room to look ahead."""
        return [token.upper() for token in self.code] + [b""] * 4

    @cached_property
    def names(self) -> list[str]:
        """For each token of its `code`, the name that it may be, or ""."""
        return [self.statement.name(token) if _NAME.match(token) else "" for token in self.code] + [""] * 4

    def is_string(self, token: bytes) -> bool:
        return token.startswith(b"'") or (token.startswith(b'"') and not self.statement.ansi)

    def qualifiers(self) -> Iterator[int]:
        """Yield the position of ``a`` in each ``a.b`` and ``a.b.c``."""
        for index, name in enumerate(self.names):
            if name and self.words[index + 1] == b"." and self.words[index - 1] != b".":
                yield index


def leave_out_programs(boundary: Boundary, definitions: Mapping[str, MutableMapping[str, bytes]]) -> None:
    """Remove what must be off from the programs and views of a copy, and record it in `boundary`.

    `definitions` has their texts by schema of the copy, already rewritten to its name.
    """
    programs = [
        program
        for schema, texts in definitions.items()
        for text in texts.values()
        for program in _programs_in(schema, text)
    ]
    own_names = {program.title.name.lower() for program in programs if program.title.kind == "package"}
    for schema, tables in boundary.known.items():
        if schema in boundary.inside.values():
            own_names.update(map(str.lower, tables))
    for program in programs:
        if reason := _reach_of(boundary, program, own_names):
            boundary.switch_off(program.title, reason, _remedy(boundary, program))
    newly_off = set(boundary.off)
    while newly_off:
        before = set(boundary.off)
        for program in programs:
            if program.title not in boundary.off and (needed := _first_needed(boundary, program, newly_off)):
                reason = Reach.DEPENDENCY.reason(f"{needed.kind} {needed.name}")
                boundary.switch_off(program.title, reason, _remedy(boundary, program))
        newly_off = set(boundary.off) - before
    for schema, texts in definitions.items():
        titles = {(off.kind, off.name) for off in boundary.off if off.schema == schema}
        texts.update({part: without(text, titles, may_drop=True) for part, text in texts.items()})


def _programs_in(schema: str, text: bytes) -> Iterator[_Program]:
    previous, *rest = statements(text)
    for statement in rest:
        program = _Program(schema, statement, b"".join(previous.tokens[previous.end :]))
        if program.title.kind != "event":
            yield program
        previous = statement


def _reach_of(boundary: Boundary, program: _Program, own_names: Collection[str]) -> str:
    """Return how a program reaches outside the copy, or "" if it does not."""
    if schema := next(_other_schemas(boundary, program, own_names), ""):
        return Reach.OTHER_SCHEMA.reason(schema)
    plain = (b"'" if program.is_string(word) else re.sub(rb"\s", b"_", word) for word in program.words)
    code = b" ".join(plain).decode(errors="replace")
    for reach, pattern in _CODE.items():
        if pattern.search(code) and not (reach.value.ends_at_server and boundary.is_alone):
            return reach.reason()
    return ""


def _other_schemas(boundary: Boundary, program: _Program, own_names: Collection[str]) -> Iterator[str]:
    """Yield the schemas outside the copy that a program names.

    ``a.b`` can also be a column of the table, alias or variable ``a``, which then stands without a dot
    somewhere. Or ``a`` is one of `own_names`: a table, sequence or package of the copy.
    """
    names, words = program.names, program.words
    undotted = {name.lower() for name, following in zip(names, words[1:], strict=False) if following != b"."}
    for index in program.qualifiers():
        name = names[index]
        is_servers = name.lower() in _SERVER_SCHEMAS
        if boundary.holds(name) or (is_servers and boundary.is_alone):
            continue
        known = [tables for schema, tables in boundary.known.items() if boundary.is_same(schema, name)]
        if name.lower() in _NO_SCHEMAS:
            is_schema = bool(known) and _is_table_of(known, program, index) and name.lower() in {"new", "old"}
        elif not (known or is_servers):
            is_schema = words[index + 3] == b"." or not (
                name.lower() in undotted or name.lower() in own_names
            )
        elif name.lower() in undotted:
            is_schema = is_schema_qualifier(words, index) or _is_table_of(known, program, index)
        else:
            is_schema = True
        if is_schema:
            yield name


def _is_table_of(known: Collection[Collection[str]], program: _Program, index: int) -> bool:
    """Return whether the ``a.b`` at `index` may be a table, because schema ``a`` has a ``b`` in `known`.

    The server prints a view so that a table always follows FROM or JOIN.
    """
    table = program.names[index + 2].lower()
    return program.title.kind != "view" and any(table in map(str.lower, tables) for tables in known)


def _first_needed(boundary: Boundary, program: _Program, off: Collection[ObjectName]) -> ObjectName | None:
    """Return one of the tables, views and routines in `off` that the program uses, if there is one."""
    usable: dict[str, list[ObjectName]] = {}
    for what in sorted(off):
        usable.setdefault(what.name.lower(), []).append(what)
    words = program.words
    for index, name in enumerate(program.names[: len(program.code)]):
        is_qualified = words[index - 1] == b"."
        schema = program.names[index - 2] if is_qualified else program.schema
        is_call = words[index + 1] in {b"(", b"."} or words[index - (3 if is_qualified else 1)] == b"CALL"
        for what in usable.get(name.lower(), ()):
            is_table = what.kind in _TABLES and words[index - 1] != b"AS"
            if boundary.is_same(schema, what.schema) and (is_table or (what.kind in _ROUTINES and is_call)):
                return what
    return None


def _remedy(boundary: Boundary, program: _Program) -> str:
    """Return the line for the client that creates a program, or else the command that shows it.

    A string in a program may be a password, so such a program is never printed.
    """
    statement = program.statement
    tokens = statement.tokens[: statement.end]
    is_plain = tokens[0].startswith(b"CREATE") and program.title.kind != "package"
    spaced = [token if is_code(token) else b" " for token in tokens if token]
    pieces = [token for token, last in zip(spaced, [b"", *spaced], strict=False) if token + last != b"  "]
    create = b"".join(pieces).decode(statement.codec, "replace").strip()
    is_printable = create.isprintable() and len(create) <= _PRINTED_CHARACTERS
    if not (is_plain and is_printable) or any(map(program.is_string, program.code)):
        return boundary.as_exported(database=boundary.inside[program.schema])
    settings = [use(program.schema)]
    settings += [f"SET sql_mode = {mode.decode()}" for mode in _SQL_MODE.findall(program.settings)[-1:]]
    if b";" in program.code:
        create = rf"\d ;; {create} ;; \d ;"
    return "; ".join([*settings, create])
