"""Reads what a logged statement does to tables. Pure."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from hasteward_sql.mysql.facts.scanner import ANY_NAME, unquoted
from hasteward_sql.mysql.recovery.parsing.statements import PREFIX, outline
from hasteward_sql.mysql.recovery.parsing.table_access import (
    QUALIFIED,
    ObjectName,
    TableAccess,
    find_access,
    object_name,
)
from hasteward_sql.mysql.recovery.parsing.volatility import keywords, volatile_columns, volatile_write

IF_EXISTS = rb"(?:IF\s+(?:NOT\s+)?EXISTS\b\s*)"
_WAIT = rb"(?:\s*(?:NOWAIT|WAIT\s+\?))?"
_WRITE = re.compile(rb"(?i)(?:INSERT|REPLACE|UPDATE|DELETE|LOAD|SELECT|DO|WITH)\b")
_OF_TABLE = re.compile(
    rb"(?i)(CREATE|DROP|ALTER|RENAME|TRUNCATE)\b\s*(?:(?:OR\s+REPLACE|ONLINE|IGNORE)\s+)*(TEMPORARY\s+)?"
    rb"TABLES?\b\s*(%b)?(%b)%b" % (IF_EXISTS, QUALIFIED, _WAIT)
)
_TRUNCATE = re.compile(rb"(?i)TRUNCATE\b\s*(%b)" % QUALIFIED)
_OF_INDEX = re.compile(
    rb"(?is)(?:CREATE|DROP)\s+(?:\w+\s+){0,3}INDEX\b\s*(%b)?.*?\bON\b\s*(%b)" % (IF_EXISTS, QUALIFIED)
)
_DROP_SCHEMA = re.compile(
    rb"(?i)(?:DROP|CREATE\s+OR\s+REPLACE)\s+(?:DATABASE|SCHEMA)\b\s*%b?(%b)" % (IF_EXISTS, ANY_NAME)
)
_PAIR = re.compile(rb"(?i)(%b)%b\s*TO\b\s*(%b)" % (QUALIFIED, _WAIT, QUALIFIED))
_NEW_NAME = re.compile(rb"(?i)\s*RENAME\b\s*(?:(?:TO|AS)\b|=)?\s*(%b)[\s;]*" % QUALIFIED)
_PARTNER = re.compile(rb"(?is)\s*(?:EXCHANGE|CONVERT)\b.*?\bTABLE\b\s*(%b)" % QUALIFIED)
_LIKE = re.compile(rb"(?i)[\s(]*LIKE\b\s*(%b)" % QUALIFIED)
_REFERENCE = re.compile(rb"(?i)\bREFERENCES\b\s*(%b)\s*(?:\(([^)]*)\))?" % QUALIFIED)
#: clauses of ALTER TABLE that fail, or do more, when they run a second time
_ONLY_ONCE = re.compile(rb"\s*(?:ADD|DROP|RENAME|EXCHANGE|TRUNCATE|REORGANIZE|IMPORT)\b")


@dataclass(frozen=True, slots=True)
class TableChange:
    """What one logged statement does to tables.

    `verb` is WRITE, CREATE, ALTER, RENAME, TRUNCATE, DROP or DROP SCHEMA; "" for any other statement.
    """

    verb: str = ""
    #: the subjects of DDL; an ALTER has a second one if it exchanges a partition
    tables: Sequence[ObjectName] = ()
    access: TableAccess = field(default_factory=TableAccess)
    renames: Sequence[tuple[ObjectName, ObjectName]] = ()
    #: whether a second run changes nothing, as with IF NOT EXISTS
    is_repeatable: bool = False
    is_temporary: bool = False
    #: see `volatile_columns`
    filled: Mapping[str, str] = field(default_factory=dict)
    #: the table and the columns that each new foreign key refers to
    references: Sequence[tuple[ObjectName, frozenset[str]]] = ()
    renames_columns: bool = False
    #: the table after CREATE TABLE ... LIKE
    template: ObjectName | None = None
    #: a write as a whole; of CREATE and ALTER TABLE, the definitions or clauses with commas between them
    text: bytes = b""


def normalised(text: bytes, *, lower_case: bool) -> bytes:
    """Return a whole statement from its verb on, without comments and with ``?`` for literals."""
    outlined = re.sub(rb"(?is)\A" + PREFIX, b"", outline(text, len(text)), count=1)
    return outlined.decode(errors="replace").lower().encode() if lower_case else outlined


def is_write(text: bytes) -> bool:
    """Whether the text begins with a verb that changes rows. SELECT is logged for a function that writes."""
    return bool(_WRITE.match(text))


def read_change(selected: str, statement: bytes) -> TableChange:
    """Parse what a `normalised` statement does to tables. `selected` is its default schema."""
    if is_write(statement):
        return TableChange("WRITE", access=_access(selected, statement), text=statement)
    if match := _OF_TABLE.match(statement):
        return _table_ddl(selected, match)
    if match := _TRUNCATE.match(statement):
        return TableChange("TRUNCATE", [object_name(selected, match[1])])
    if match := _OF_INDEX.match(statement):
        return TableChange("ALTER", [object_name(selected, match[2])], is_repeatable=bool(match[1]))
    if match := _DROP_SCHEMA.match(statement):
        return TableChange("DROP SCHEMA", [ObjectName(unquoted(match[1]), "")])
    return TableChange()


def _access(selected: str, statement: bytes) -> TableAccess:
    """Return the tables that a write uses, and anything that makes it non-deterministic."""
    access = find_access(selected, statement)
    access.volatile = volatile_write(statement) or access.server_state
    return access


def _table_ddl(selected: str, match: re.Match[bytes]) -> TableChange:
    """Parse a CREATE, DROP, ALTER, RENAME or TRUNCATE TABLE. CREATE ... SELECT also counts as an insert.

    The groups of `match` are the verb, TEMPORARY, IF [NOT] EXISTS, and the first table.
    """
    verb = match[1].decode().upper()
    table = object_name(selected, match[4])
    names = match.string[match.start(4) :]
    rest = match.string[match.end() :]
    if verb == "ALTER":
        return _alter(selected, table, rest)
    if verb == "RENAME":
        pairs = _PAIR.findall(names)
        renames = [(object_name(selected, old), object_name(selected, new)) for old, new in pairs]
        return TableChange(verb, renames=renames)
    tables = [table]
    if verb == "DROP":
        tables = [object_name(selected, name) for name in re.findall(QUALIFIED, names)]
    access = TableAccess()
    for word in re.finditer(ANY_NAME, rest):
        if word[0].upper() == b"SELECT":
            access = _access(selected, rest[word.start() :])
            access.writes.add(("INSERT", table))
            break
    like = _LIKE.match(rest)
    return TableChange(
        verb,
        tables,
        access,
        is_repeatable=bool(match[3]),
        is_temporary=bool(match[2]),
        references=_references(table, rest),
        template=object_name(selected, like[1]) if like else None,
        text=rest.lstrip().removeprefix(b"("),
    )


def _alter(selected: str, table: ObjectName, text: bytes) -> TableChange:
    """Parse the clauses of an ALTER TABLE; `text` is what follows the table's name.

    The partner of EXCHANGE or CONVERT PARTITION counts as a second table. The statement is repeatable unless
    a clause would fail, or do more, in a second run, as ADD without IF NOT EXISTS does.
    """
    clauses = split_clauses(text)
    tables, renames, is_repeatable = [table], [], True
    for clause in clauses:
        if new_name := _NEW_NAME.fullmatch(clause):
            renames.append((table, object_name(selected, new_name[1])))
        if partner := _PARTNER.match(clause):
            tables.append(object_name(selected, partner[1]))
        words = keywords(clause)
        if _ONLY_ONCE.match(words) and not re.search(IF_EXISTS, words):
            is_repeatable = False
    return TableChange(
        "ALTER",
        tables,
        renames=renames,
        is_repeatable=is_repeatable,
        filled=volatile_columns(clauses),
        references=_references(table, text),
        renames_columns=bool(re.search(rb"\b(?:CHANGE|RENAME\s+COLUMN)\b", keywords(text))),
        text=text,
    )


def split_clauses(text: bytes) -> list[bytes]:
    """Split at the commas that are outside of brackets and names."""
    clauses, start, depth = [], 0, 0
    for token in re.finditer(rb"%b|[(),]" % ANY_NAME, text):
        depth += {b"(": 1, b")": -1}.get(token[0], 0)
        if token[0] == b"," and depth == 0:
            clauses.append(text[start : token.start()])
            start = token.end()
    return [*clauses, text[start:]]


def _references(table: ObjectName, text: bytes) -> list[tuple[ObjectName, frozenset[str]]]:
    """Return the parent table and columns of each REFERENCES clause in the DDL of `table`."""
    references = []
    for parent, listed in _REFERENCE.findall(text):
        columns = frozenset(unquoted(column).lower() for column in re.findall(ANY_NAME, listed))
        references.append((object_name(table.schema, parent), columns))
    return references
