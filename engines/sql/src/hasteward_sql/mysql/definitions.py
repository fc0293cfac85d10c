"""Picks single triggers, routines, events and views out of the statements that create them. Pure.

Every function keeps the numbers of the lines, by which a client reports its errors.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping

from hasteward_sql.mysql.catalog import BARRIER_PREFIX
from hasteward_sql.mysql.quoting import identifier
from hasteward_sql.mysql.rewrite import Statement, statements
from hasteward_sql.mysql.scanner import scan
from hasteward_sql.mysql.views import names_in

#: a kind in lower case, and a name
Title = tuple[str, str]


def _is_invalid(statement: Statement) -> bool:
    return statement.tokens[0].startswith(b"--")


def _omit(statement: Statement) -> None:
    end = statement.end
    lines = b"\n" * b"".join(statement.tokens[:end]).count(b"\n")
    statement.tokens[:end] = [lines if _is_invalid(statement) else b"DO 0" + lines]


def _joined(parts: Iterable[Statement]) -> bytes:
    return b"".join(token for statement in parts for token in statement.tokens)


def without(text: bytes, titles: Collection[Title]) -> bytes:
    """The statements that create all but these."""
    if not titles:
        return text
    head, *rest = statements(text)
    for statement in rest:
        # mysqldump spreads a view over several comments, which cannot be cut apart
        if statement.title() in titles and not statement.tokens[0].startswith(b"/*"):
            _omit(statement)
    return _joined([head, *rest])


def _table_at(statement: Statement) -> int | None:
    """The position of the table of a trigger; None for anything else."""
    if statement.title()[0] != "trigger":
        return None
    code = statement.code()
    words = [statement.tokens[at].upper() for at in code]
    return next((code[n - 1] for n in range(len(words)) if words[n : n + 2] == [b"FOR", b"EACH"]), None)


def trigger_tables(programs: bytes) -> dict[str, str]:
    """The table of each trigger."""
    _, *rest = statements(programs)
    return {
        statement.title()[1]: statement.name(statement.tokens[at])
        for statement in rest
        if (at := _table_at(statement)) is not None
    }


def orphaned_triggers(programs: bytes, tables: Iterable[str]) -> list[str]:
    """The triggers that are certainly on none of `tables`."""
    have = set(map(str.lower, tables))
    return [name for name, on in trigger_tables(programs).items() if on.isascii() and on.lower() not in have]


def triggers_on(programs: bytes, tables: Mapping[str, str]) -> bytes:
    """Only the triggers of `tables`, each on the table's other name."""
    head, *rest = statements(programs)
    for statement in rest:
        at = _table_at(statement)
        table = "" if at is None else statement.name(statement.tokens[at])
        # when MariaDB renames a table, it writes the name into its triggers in UTF-8
        if at is not None and table in tables and (table.isascii() or statement.codec == "utf-8"):
            statement.tokens[at] = identifier(tables[table]).encode()
        else:
            _omit(statement)
    return _joined([head, *rest])


def only_triggers(programs: bytes, names: Collection[str]) -> bytes:
    """These triggers alone, and nothing that alters their schema; empty if there are none."""
    if not names:
        return b""
    head, *rest = statements(programs)
    for statement in rest:
        kind, name = statement.title()
        if kind != "trigger" or name not in names:
            _omit(statement)
    units = scan([_joined([head, *rest])])
    return b"".join(b"\n" if unit.data.startswith(b"ALTER DATABASE ") else unit.data for unit in units)


def replacing_triggers(programs: bytes) -> bytes:
    """With CREATE OR REPLACE for each trigger, which only MariaDB has."""
    head, *rest = statements(programs)
    for statement in rest:
        if statement.title()[0] == "trigger":
            statement.tokens[0] = b"CREATE OR REPLACE DEFINER="
            condition = statement.code()[3:6]
            if [statement.tokens[at].upper() for at in condition] == [b"IF", b"NOT", b"EXISTS"]:
                del statement.tokens[condition[0] : condition[-1] + 1]
    return _joined([head, *rest])


def _worded(texts: Iterable[bytes]) -> set[tuple[Title, bytes | None]]:
    """Without definers, quotes and comments. None for a view that is invalid or was written by
    mysqldump: the same view has other words then.
    """
    worded: set[tuple[Title, bytes | None]] = set()
    for text in texts:
        for statement in list(statements(text))[1:]:
            end = statement.end
            code = (statement.tokens[at] for at in statement.code() if 1 < at < end)
            words = b" ".join(word if word[:1] == b"'" else word.strip(b'`"').lower() for word in code)
            worded.add((statement.title(), words if statement.tokens[0].startswith(b"CREATE") else None))
    return worded


def made_by_others(live: Iterable[bytes], recorded: Collection[bytes], *, altered: bool) -> set[Title]:
    """What is `live` and was not `recorded`: by its name, and with `altered` also by its definition."""
    known = _worded(recorded)
    titles = {title for title, _ in known} | {("view", name) for text in recorded for name in names_in(text)}
    return {
        title
        for title, words in _worded(live)
        if not title[1].startswith(BARRIER_PREFIX)
        if title not in titles or (altered and words and not {(title, words), (title, None)} & known)
    }
