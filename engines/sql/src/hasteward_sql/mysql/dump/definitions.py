"""Picks single triggers, routines, events and views out of the statements that create them. Pure.

Every function keeps the numbers of the lines, by which a client reports its errors.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Mapping
from itertools import chain, pairwise

from hasteward_sql.mysql.collect.catalog import BARRIER_PREFIX
from hasteward_sql.mysql.collect.views import view_names_in
from hasteward_sql.mysql.facts.program_rewrite import Statement, statements
from hasteward_sql.mysql.facts.quoting import identifier
from hasteward_sql.mysql.facts.scanner import scan

#: a kind in lower case, and a name
Title = tuple[str, str]
_VIEW_START = re.compile(rb"/\*!50001 CREATE ALGORITHM=\w+ \*/(?=\n\Z)")


def _is_invalid_view(statement: Statement) -> bool:
    """Return whether the statement is an invalid view, which a dump holds only as a comment."""
    return statement.tokens[0].startswith(b"--")


def _make_no_op(statement: Statement) -> None:
    """Turn the statement into a no-op of as many lines, so that line numbers in errors stay correct."""
    end = statement.end
    lines = b"\n" * b"".join(statement.tokens[:end]).count(b"\n")
    statement.tokens[:end] = [lines if _is_invalid_view(statement) else b"DO 0" + lines]


def _joined(parts: Iterable[Statement]) -> bytes:
    """Join tokenised statements into SQL text."""
    return b"".join(chain.from_iterable(statement.tokens for statement in parts))


def without(text: bytes, titles: Collection[Title], *, may_drop: bool = False) -> bytes:
    """Return dumped programs or views without the objects whose kind and name are in `titles`.

    mysqldump drops a view before it creates it, so a view in its form is left out only with `may_drop`.
    """
    if not titles:
        return text
    head, *rest = statements(text)
    for previous, statement in pairwise([head, *rest]):
        is_of_dump_program = statement.tokens[0].startswith(b"/*")
        if statement.title() not in titles or (is_of_dump_program and not may_drop):
            continue
        if is_of_dump_program:  # the view begins on the line before
            settings = b"".join(previous.tokens[previous.end :])
            previous.tokens[previous.end :] = [_VIEW_START.sub(b"", settings)]
        _make_no_op(statement)
    return _joined([head, *rest])


def _trigger_table_index(statement: Statement) -> int | None:
    """Return the index of the table's token in ``CREATE TRIGGER ... ON table FOR EACH ROW``, or None."""
    kind, _ = statement.title()
    if kind != "trigger":
        return None
    code = statement.code()
    words = [statement.tokens[index].upper() for index in code]
    starts = (start for start in range(len(words)) if words[start : start + 2] == [b"FOR", b"EACH"])
    for_each = next(starts, None)
    return None if for_each is None else code[for_each - 1]


def titles_in(programs: bytes) -> set[Title]:
    """Return the kind and the name of each of the dumped programs."""
    _, *rest = statements(programs)
    return {statement.title() for statement in rest}


def trigger_tables(programs: bytes) -> dict[str, str]:
    """Map the name of each trigger among dumped programs to the name of its table."""
    _, *rest = statements(programs)
    tables = {}
    for statement in rest:
        index = _trigger_table_index(statement)
        if index is not None:
            _, trigger = statement.title()
            tables[trigger] = statement.name(statement.tokens[index])
    return tables


def orphaned_triggers(programs: bytes, tables: Iterable[str]) -> list[str]:
    """Return the triggers whose table is certainly not among `tables`. Only ASCII names are compared.

    A dump has such triggers if a migration ran between the dumps of its tables and its programs.
    """
    existing = set(map(str.lower, tables))
    return [
        name
        for name, table in trigger_tables(programs).items()
        if table.isascii() and table.lower() not in existing
    ]


def triggers_on(programs: bytes, tables: Mapping[str, str]) -> bytes:
    """Return the dumped triggers of some tables, rewritten to be created on other table names.

    `tables` maps each dumped name to the name that the table has now, such as its temporary name during a
    swap. All other programs are left out, and so is a trigger that a later RENAME of its table would garble.
    """
    head, *rest = statements(programs)
    for statement in rest:
        index = _trigger_table_index(statement)
        table = "" if index is None else statement.name(statement.tokens[index])
        # when MariaDB renames a table, it writes the name into its triggers in UTF-8
        if index is not None and table in tables and (table.isascii() or statement.codec == "utf-8"):
            statement.tokens[index] = identifier(tables[table]).encode()
        else:
            _make_no_op(statement)
    return _joined([head, *rest])


def only_triggers(programs: bytes, names: Collection[str]) -> bytes:
    """Return only the triggers `names` of dumped programs; b"" for no names.

    A dump has ALTER DATABASE around a program from a time when its schema had another collation. These
    statements are removed, so that creating the triggers leaves the schema as it is.
    """
    if not names:
        return b""
    head, *rest = statements(programs)
    for statement in rest:
        kind, name = statement.title()
        if kind != "trigger" or name not in names:
            _make_no_op(statement)
    units = scan([_joined([head, *rest])])
    return b"".join(b"\n" if unit.data.startswith(b"ALTER DATABASE ") else unit.data for unit in units)


def replacing_triggers(programs: bytes) -> bytes:
    """Return the programs with CREATE OR REPLACE (MariaDB only), and no IF NOT EXISTS, for each trigger.

    An existing trigger is then replaced in one step, so no write can bypass it meanwhile.
    """
    head, *rest = statements(programs)
    for statement in rest:
        if statement.title()[0] == "trigger":
            statement.tokens[0] = b"CREATE OR REPLACE DEFINER="
            condition = statement.code()[3:6]  # the three words after CREATE, the definer and TRIGGER
            if [statement.tokens[at].upper() for at in condition] == [b"IF", b"NOT", b"EXISTS"]:
                del statement.tokens[condition[0] : condition[-1] + 1]
    return _joined([head, *rest])


def _comparable_definitions(texts: Iterable[bytes]) -> set[tuple[Title, bytes | None]]:
    """Return the title and the comparable definition of each program and view in `texts`."""
    definitions: set[tuple[Title, bytes | None]] = set()
    for text in texts:
        _, *rest = statements(text)
        definitions.update((statement.title(), _normalised(statement)) for statement in rest)
    return definitions


def _normalised(statement: Statement) -> bytes | None:
    """Return a definition without definer, quotes and comments, and in lower case except for strings.

    Return None for a view that is invalid or was written by mysqldump: its wording cannot be compared.
    """
    end = statement.end
    # Tokens 0 and 1 are CREATE and the definer.
    code = [statement.tokens[index] for index in statement.code() if 1 < index < end]
    words = [word if word.startswith(b"'") else word.strip(b'`"').lower() for word in code]
    return b" ".join(words) if statement.tokens[0].startswith(b"CREATE") else None


def made_by_others(live: Iterable[bytes], recorded: Collection[bytes], *, altered: bool) -> set[Title]:
    """Return the programs and views that somebody else has created during a swap, which must spare them.

    These are the objects in the `live` SQL that are not in the SQL that the restore has `recorded`. With
    `altered`, an object with a changed definition counts too. The restore's own triggers that block writes
    (barriers) never count.
    """
    known = _comparable_definitions(recorded)
    known_titles = {title for title, _ in known}
    for text in recorded:
        known_titles.update(("view", name) for name in view_names_in(text))
    unknown = set()
    for title, definition in _comparable_definitions(live):
        _, name = title
        is_new = title not in known_titles
        # A definition of None cannot be compared, and counts as unchanged.
        is_changed = bool(definition) and (title, definition) not in known and (title, None) not in known
        if not name.startswith(BARRIER_PREFIX) and (is_new or (altered and is_changed)):
            unknown.add(title)
    return unknown
