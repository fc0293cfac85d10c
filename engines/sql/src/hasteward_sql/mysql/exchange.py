"""Moves the live tables of schemas out and others in, so that no write passes a table without its triggers.

A table with triggers can be renamed only inside its schema, and MariaDB has no lock that outlasts a RENAME.
So one RENAME, which waits for all locks and changes all or nothing, swaps the other tables and parks these
under names of ours. There they lose their triggers, and the incoming tables get theirs before they get their
names. It is one script, which the client finishes even if we are killed; otherwise `settle` does.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass

from hasteward import EngineContext, RunFailed
from hasteward_sql.mysql.activate import alter_like_sql, loadable
from hasteward_sql.mysql.barriers import close_parked_sql
from hasteward_sql.mysql.blockers import session_sql
from hasteward_sql.mysql.catalog import INCOMPLETE, MARK, Crossing, Schema, is_ours, read_all
from hasteward_sql.mysql.client import Server
from hasteward_sql.mysql.definitions import trigger_tables, triggers_on
from hasteward_sql.mysql.keys import Key
from hasteward_sql.mysql.quoting import qualified, script, use
from hasteward_sql.mysql.state import mark, rename_swap_flag

#: row of the marker table that lists the parked tables
PARKED = "parked"
_OUT, _IN = "hasteward_out_{}", "hasteward_in_{}"
#: a parked table has a constraint with the name of an incoming one
_NAME_TAKEN = ("ERROR 1025", "ERROR 1050", "ERROR 1826", "ERROR 3822")
_NOTHING = Schema("", "", "")


@dataclass(frozen=True, slots=True)
class Move:
    """The tables of `live` go to `target`; those of `source`, which have `programs`, take their place.

    `journal` is the schema that records it: the target of a swap, and the source of its reversal.
    """

    live: str
    source: str
    target: str
    journal: str
    programs: bytes = b""


def _to(source: str, table: str, target: str, name: str = "") -> str:
    return f"{qualified(source, table)} TO {qualified(target, name or table)}"


def _rename(parts: Sequence[str]) -> list[str]:
    return [f"RENAME TABLE {', '.join(parts)}"] if parts else []


def _drop_triggers(schema: Schema, tables: Iterable[str]) -> list[str]:
    chosen = set(tables)
    names = [name for name, table in schema.trigger_tables.items() if table in chosen]
    return [f"DROP TRIGGER IF EXISTS {qualified(schema.name, name)}" for name in names]


def _parts(
    server: Server, move: Move, schemas: Mapping[str, Schema], *, all_late: bool
) -> tuple[str, list[str], bytes]:
    """What records the parked tables, the parts of the first RENAME, and what follows it."""
    live, source = schemas[move.live], schemas[move.source] if move.source else _NOTHING
    programs, outgoing, incoming = loadable(server, move.programs), set(live.content), set(source.content)
    named = {name: name.lower() if server.lower_case else name for name in trigger_tables(programs).values()}
    # one that has triggers already cannot come at all, and the first RENAME must be the one that fails
    incoming -= set(source.trigger_tables.values())
    leaving, coming = outgoing & set(live.trigger_tables.values()), incoming & set(named.values())
    parked = sorted(leaving | (incoming if all_late else coming))
    out = {name: _OUT.format(number) for number, name in enumerate(parked) if name in leaving}
    # these are parked in their own schema first, where nobody can hold them up any more
    late = {name: _IN.format(number) for number, name in enumerate(parked) if name in incoming}
    staged = {name: other for name, other in late.items() if name in coming}
    first = [_to(live.name, name, move.target) for name in live.content if name not in out]
    first += [_to(live.name, name, live.name, other) for name, other in out.items()]
    first += [_to(live.name, MARK, move.target, INCOMPLETE)] if live.loading else []
    first += [_to(source.name, INCOMPLETE, live.name, MARK)] if INCOMPLETE in source.tables else []
    first += [_to(source.name, name, live.name) for name in source.content if name not in late]
    first += [_to(source.name, name, source.name, other) for name, other in late.items()]
    first.append(rename_swap_flag(move.journal, back=move.journal == move.source))
    second = [_to(live.name, other, move.target, name) for name, other in out.items()]
    second += [_to(source.name, other, live.name, staged.get(name, name)) for name, other in late.items()]
    rest = script([*_drop_triggers(live, out), *_rename(second)])
    if staged:
        third = [_to(live.name, other, live.name, name) for name, other in staged.items()]
        rest += script([*alter_like_sql(live, source), use(live.name)])
        early = triggers_on(programs, {word: staged[name] for word, name in named.items() if name in staged})
        created = trigger_tables(early)
        rest += early + b"\n" + script(["SET NAMES utf8mb4"])
        # a trigger that the RENAME would garble is left to `activate`
        lacking = {
            named[word] for trigger, word in trigger_tables(programs).items() if trigger not in created
        }
        for name in sorted(lacking & staged.keys()):
            rest += script(close_parked_sql(live.name, name, staged[name]))
        rest += script(_rename(third))
    return mark(move.journal, PARKED, json.dumps(parked).encode()), first, rest


def exchange(
    context: EngineContext,
    server: Server,
    moves: Sequence[Move],
    schemas: Mapping[str, Schema],
    crossings: Iterable[Crossing],
    *,
    seconds: int = 0,
) -> None:
    """Run the script. Whether it fails or not, the swap flags tell what has happened, and `settle`
    follows. The first RENAME waits `seconds` for a lock.
    """
    swapped = {move.live for move in moves}
    children = {(key.schema, key.table) for key in crossings if key.target in swapped}
    # Changes nothing, but waits for the lock that `settle` needs, while the swap can still be given up.
    probes = [
        f"ALTER TABLE {qualified(schema, table)} ENABLE KEYS"
        for schema, table in sorted(children)
        if schema not in swapped and not is_ours(schema)
    ]
    what = f"the swap of {', '.join(move.live for move in moves)}"
    for all_late in (False, True):
        marks, firsts, rests = zip(
            *(_parts(server, move, schemas, all_late=all_late) for move in moves), strict=True
        )
        rename = _rename([part for first in firsts for part in first])
        before = script([session_sql(context, seconds), *marks, *probes])
        line = before.count(b"\n") + 1
        context.check_lease()
        try:
            server.load(
                context, [before, script([*rename, session_sql(context)]), *rests], what=what, short=True
            )
        except RunFailed as error:
            taken = f" at line {line}:" in error.message and any(
                code in error.message for code in _NAME_TAKEN
            )
            if all_late or not taken:
                raise
        else:
            return


def settle(
    context: EngineContext, server: Server, moves: Mapping[Move, Mapping[str, bytes]]
) -> dict[str, Schema]:
    """After the first RENAME: do what the script has left, and drop the foreign keys that have followed the
    outgoing tables. `moves` have the marker rows of their journals. Returns all schemas.
    """
    schemas, crossings = read_all(context, server)
    if rest := [sql for move, marks in moves.items() for sql in _rest_sql(move, marks, schemas)]:
        server.run(context, session_sql(context), *rest, what="giving parked tables their names")
        schemas, crossings = read_all(context, server)
    targets = {move.target for move in moves}
    keys = [
        Key(key.schema, key.table, key.key, "") for key in crossings if targets & {key.schema, key.target}
    ]
    if keys:
        drops = [key.drop for key in keys]
        server.run(context, session_sql(context), *drops, what="detaching the replaced tables")
    return schemas


def _rest_sql(move: Move, marks: Mapping[str, bytes], schemas: Mapping[str, Schema]) -> list[str]:
    """If somebody has taken the name of a parked table, the RENAME fails, and both tables stay."""
    if PARKED not in marks:
        return []
    live, parked = schemas[move.live], list(enumerate(json.loads(marks[PARKED])))
    out = {_OUT.format(number): name for number, name in parked if _OUT.format(number) in live.tables}
    parts = [_to(live.name, other, move.target, name) for other, name in out.items()]
    source = schemas.get(move.source, _NOTHING)
    closing, naming = [], []
    for number, name in parked:
        incoming = _IN.format(number)
        if incoming in source.tables:
            parts.append(_to(source.name, incoming, live.name))
        if incoming in source.tables or incoming in live.tables:
            closing += close_parked_sql(live.name, name, incoming)  # it may lack triggers until `activate`
            naming.append(_to(live.name, incoming, live.name, name))
    # a trigger that was added in our schema at the last moment would keep its table out for good
    strays = _drop_triggers(source, (_IN.format(number) for number, _ in parked))
    return [*_drop_triggers(live, out), *strays, *_rename(parts), *closing, *_rename(naming)]
