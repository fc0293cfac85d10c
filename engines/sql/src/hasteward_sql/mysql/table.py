"""Moves one table into a live schema, and out again.

The marker table that records this for an undo is moved by the RENAME that gives or takes the table's name, so
both happen or neither. Under that name it is never without its triggers and keys: see `parked`. What a crash
leaves is empty, parked or marked as loading, and the next run clears it away.
"""

from __future__ import annotations

import contextlib
import json
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass

from hasteward import EngineContext, HastewardError, RunFailed, Warned
from hasteward_sql.mysql.activate import loadable
from hasteward_sql.mysql.blockers import LockPatience, is_blocked, session_sql
from hasteward_sql.mysql.catalog import MARK, read_marks, read_schemas
from hasteward_sql.mysql.client import Flavour, Server
from hasteward_sql.mysql.definitions import only_triggers, trigger_tables, triggers_on
from hasteward_sql.mysql.dropped import Belongings, triggers_of, warn_of_orphans, warn_of_sequences
from hasteward_sql.mysql.keys import INCOMING, OWN, Key, read_keys, serialized
from hasteward_sql.mysql.parked import Table, parked_name, read_links, send_home
from hasteward_sql.mysql.parts import FOREIGN_KEY
from hasteward_sql.mysql.quoting import encoded, identifier, qualified, script, use
from hasteward_sql.mysql.scanner import unquoted
from hasteward_sql.mysql.sections import read_definitions
from hasteward_sql.mysql.state import MOVING, Kept, mark, mark_table, record_sql
from hasteward_sql.mysql.swap import Names, finish_interrupted

_Move = tuple[Table, Table]
_ERROR = re.compile(r"ERROR (\d+) \(\w+\) at line (\d+): (.*)", re.DOTALL)
#: errors that a second try would have too
_LASTING = {
    *(1044, 1142, 1143),  # a right is missing
    *(1005, 1054, 1215, 1506, 1821, 1822, 1824, 1825, 3734, 3780, 6125),  # a column or a parent does not fit
    *(1022, 1359, 1823, 1826),  # a name is taken
    *(1133, 1410),  # an account is gone
}


@dataclass(frozen=True, slots=True)
class _Part:
    """A part of the script. One with a `title` is left out, and named, if the server will not take it."""

    sql: bytes
    title: str = ""


def add_table(
    context: EngineContext,
    server: Server,
    names: Names,
    loaded: str,
    name: str,
    *,
    rows: Mapping[str, str] | None,
    belongings: Belongings | None = None,
) -> None:
    """Move the table `loaded` of `names.new` into the live schema as `name`. With `rows` for the marker
    table, it can be undone.
    """
    before, marks = record_sql(context, names.new, names.live, table=name, made="1", **rows or {}), []
    if rows is not None:
        before.append(_create(names.old))
        marks.append(((names.new, MARK), (names.old, MARK)))
    if belongings and belongings.sequences:
        before += _sequences_sql(context, server, names, belongings)
    parts = _entering(server, ((names.new, loaded), (names.live, name)), belongings or Belongings(), marks)
    _run(context, server, [*_each(before), *parts, *_dropping(names.new)], [names.live])
    if belongings:
        for text in belongings.notes:
            context.reporter.emit(Warned("restore.left_out", text))
        warn_of_orphans(context, server, (names.live, name))


def _sequences_sql(context: EngineContext, server: Server, names: Names, belongings: Belongings) -> list[str]:
    """Moves the missing ones in. Other tables may use them too, so no undo takes them out again."""
    schemas = read_schemas(context, server, names.new, names.live)
    named = {name.lower() if server.lower_case else name for name in belongings.sequences}
    used, there = named & set(schemas[names.new].sequences), set(schemas[names.live].sequences)
    warn_of_sequences(context, server, sorted(used & there), live=names.live, loaded=names.new)
    return [_rename(((names.new, name), (names.live, name))) for name in sorted(used - there)]


def move_back(context: EngineContext, server: Server, kept: Kept, new: str, old: str) -> None:
    """Undo what `kept` records: move its table out of the live schema into `old`, or back in.

    `new` is a schema to work in.
    """
    live, before = (kept.live, kept.table), [_create(new), mark_table(new), _create(old)]
    rows = {"table": kept.table, "undo": "1", "of": kept.run} | ({} if kept.made else {"made": "1"})
    before += record_sql(context, new, kept.live, **rows)
    marks, last = [((new, MARK), (old, MARK)), ((kept.name, MARK), (new, MARK))], _dropping(kept.name, new)
    if kept.made:
        ties = _read_ties(context, server, live)
        before += [mark(new, part, body) for part, body in ties.items()]
        target = (kept.live, parked_name(old)) if ties else (old, kept.table)
        _run(context, server, [*_each([*before, _rename((live, target), *marks)]), *last], [kept.live])
        if ties:
            send_home(context, server, old, read_marks(context, server, old))
        return
    stored = read_marks(context, server, kept.name)
    keys = [encoded(Key(*key).clause) for key in json.loads(stored.get(OWN, b"[]"))]
    before += [mark(kept.name, MOVING, b"1")] if OWN in stored else []
    belongings = Belongings(stored.get("programs", b""), keys)
    parts = _entering(server, ((kept.name, kept.table), live), belongings, marks)
    _run(context, server, [*_each(before), *parts, *last], [kept.live, kept.name])
    warn_of_orphans(context, server, live)


def _read_ties(context: EngineContext, server: Server, table: Table) -> dict[str, bytes]:
    """The marker rows for the triggers and foreign keys of a live table; none if it has neither."""
    live, name = table
    schema = read_schemas(context, server, live)[live]
    programs = read_definitions(context, server, schema)[0] if name in schema.trigger_tables.values() else b""
    keys = read_keys(context, server, read_links(context, server, table))
    if not (programs or keys):
        return {}
    return {
        "programs": only_triggers(programs, triggers_of(server, programs, name)),
        OWN: serialized(key for key in keys if (key.schema, key.table) == table),
        INCOMING: serialized(key for key in keys if (key.schema, key.table) != table),
        MOVING: b"1",
    }


def _entering(server: Server, move: _Move, belongings: Belongings, marks: Sequence[_Move]) -> Iterator[_Part]:
    source, (live, name) = move
    parked, late = parked_name(source[0]), []
    here, mariadb = script(["SET NAMES utf8mb4", use(live)]), server.flavour is Flavour.MARIADB
    if belongings.keys or belongings.triggers:
        yield _Part(script([_rename((source, (live, parked)))]))
        source = (live, parked)
    for clause in belongings.keys:
        add = b"ALTER TABLE %b ADD %b;\n" % (parked.encode(), _while_parked(clause, name, parked))
        yield _Part(here + add, clause.decode(errors="replace"))
    for trigger, table in trigger_tables(belongings.triggers).items():
        create = loadable(server, only_triggers(belongings.triggers, [trigger])) + b"\n"
        early, title = triggers_on(create, {table: parked}), f"trigger {trigger}"
        if trigger_tables(early):
            yield _Part(here + early, title)
        else:  # the RENAME would garble it
            late.append(_Part(here + create, title))
    yield _Part(here + script([_rename((source, (live, name)), *marks)]))
    yield from late
    # otherwise MariaDB would create an account that was dropped meanwhile, without a password
    mode = f"SET sql_mode = '{'NO_AUTO_CREATE_USER' if mariadb else ''}'"
    yield from (_Part(here + script([mode, grant]), grant) for grant in belongings.grants)


def _while_parked(clause: bytes, name: str, parked: str) -> bytes:
    """A foreign key may refer to its own table."""
    key = FOREIGN_KEY.match(clause)
    if key is None or key[1] or unquoted(key[2]) != name:
        return clause
    return clause[: key.start(2)] + parked.encode() + clause[key.end(2) :]


def _create(schema: str) -> str:
    return f"CREATE DATABASE {identifier(schema)}"


def _rename(*moves: _Move) -> str:
    return "RENAME TABLE " + ", ".join(f"{qualified(*old)} TO {qualified(*new)}" for old, new in moves)


def _each(statements: Iterable[str]) -> list[_Part]:
    """One part for each statement, so that the script can go on at any of them."""
    return [_Part(script([statement])) for statement in statements]


def _dropping(*schemas: str) -> list[_Part]:
    return _each(f"DROP DATABASE {identifier(name)}" for name in schemas)


def _run(context: EngineContext, server: Server, parts: Sequence[_Part], schemas: Sequence[str]) -> None:
    """In one script, which the client finishes even if we are killed. It locks tables of `schemas`."""
    patience = LockPatience(context, server, schemas)
    while parts:
        parts = [*_each([session_sql(context, patience.seconds)]), *parts]
        context.check_lease()
        try:
            parts = _attempt(context, server, parts, patience)
        except HastewardError:
            with contextlib.suppress(HastewardError):
                finish_interrupted(context, server)
            raise


def _attempt(
    context: EngineContext, server: Server, parts: Sequence[_Part], patience: LockPatience
) -> Sequence[_Part]:
    """Return the parts that are still to run, because one was blocked or had to be left out."""
    try:
        server.load(context, [part.sql for part in parts], what="moving the table", short=True)
    except RunFailed as error:
        failure = _ERROR.search(error.message)
        if failure is None or not (rest := _from_line(parts, int(failure[2]))):
            raise
        if is_blocked(error):
            patience.pause_after(error)
            return rest
        if int(failure[1]) not in _LASTING or not rest[0].title:
            raise
        context.reporter.emit(Warned("restore.left_out", f"{rest[0].title} is left out: {failure[3]}"))
        return rest[1:]
    return []


def _from_line(parts: Sequence[_Part], line: int) -> Sequence[_Part]:
    """Return the part that has this line of the script, and all later parts."""
    for at, part in enumerate(parts):
        line -= part.sql.count(b"\n")
        if line <= 0:
            return parts[at:]
    return []
