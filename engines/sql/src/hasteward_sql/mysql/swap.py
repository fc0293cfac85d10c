"""Swaps schemas, all or none: their tables by `exchange`, then what cannot be renamed into another schema.

Stored programs and views are created from statements in our marker tables. After a crash at any point,
`finish_interrupted` finishes or reverts the swap with what is stored in the server.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass
from itertools import count

from hasteward import EngineContext, HastewardError, RunFailed, StepDone, Warned
from hasteward_sql.mysql.activate import activate, complete, sparing, try_definers_sql
from hasteward_sql.mysql.barriers import has_barrier_triggers, remove_barriers
from hasteward_sql.mysql.blockers import LockPatience, is_blocked
from hasteward_sql.mysql.catalog import (
    MARK,
    OLD_PREFIX,
    SWAPPED,
    WAITING,
    Crossing,
    Schema,
    read_all,
    read_marks,
    read_schemas,
)
from hasteward_sql.mysql.client import Server
from hasteward_sql.mysql.definitions import Title
from hasteward_sql.mysql.events import live_definitions
from hasteward_sql.mysql.exchange import Move, exchange, settle
from hasteward_sql.mysql.keys import INCOMING, OWN, add_keys, involving, read_keys, serialized
from hasteward_sql.mysql.leftovers import remove_leftovers
from hasteward_sql.mysql.parked import send_home
from hasteward_sql.mysql.quoting import identifier, qualified
from hasteward_sql.mysql.record import read_survey
from hasteward_sql.mysql.replacement import journal
from hasteward_sql.mysql.routines import RIGHTS, grant_again, read_rights
from hasteward_sql.mysql.sections import schema_options_sql
from hasteward_sql.mysql.state import (
    MOVING,
    REPLACING,
    Remedy,
    Stage,
    kept_name,
    mark,
    mark_table,
    origin_sql,
    remedy,
    swap_flag_table,
    unmark_sql,
)

#: row of the marker table: the schema to which a reversal moves the live tables; empty until one begins
_BACK = "back"
_Marks = Mapping[str, bytes]


@dataclass(frozen=True, slots=True)
class Names:
    """The live schema, the one with the restored tables if any, and the one that receives the replaced
    tables.

    With `vacate`, the live schema is dropped once it is empty. A `fresh` one is missing or empty, and needs
    no swap.
    """

    live: str
    new: str
    old: str
    vacate: bool = False
    fresh: bool = False

    @property
    def in_place(self) -> bool:
        """Whether the schema is loaded under its own name."""
        return self.new == self.live


def swap(
    context: EngineContext,
    server: Server,
    swaps: Sequence[Names],
    *,
    announce: Callable[[], None],
    rows: Mapping[str, str],
) -> dict[str, bytes]:
    """Make the tables of each `new` live and keep the replaced ones in `old`, whose marker also gets `rows`.

    `announce` is called right before. On an error everything is as before, unless a warning says otherwise.
    Returns the views that refer to something that is not there yet, for `finish`.
    """
    incoming = {names: read_marks(context, server, names.new) for names in swaps}
    moves = [_forward(names, marks.get("programs", b"")) for names, marks in incoming.items()]
    made: set[str] = set()
    patience = LockPatience(context, server, [name for names in swaps for name in (names.live, names.new)])
    try:
        for attempt in count(1):
            before, crossings = _prepare_all(context, server, swaps, rows, made)
            if attempt == 1:
                patience.schemas |= {key.schema for key in crossings if key.target in patience.schemas}
                announce()
            try:
                exchange(context, server, moves, before, crossings, seconds=patience.seconds)
            except RunFailed as error:
                old = read_schemas(context, server, swaps[0].old).get(swaps[0].old)
                if old is not None and SWAPPED in old.tables:
                    break  # `activate` deals with a trigger that the server has refused
                if not is_blocked(error):
                    raise
                for names in swaps:
                    _abandon(context, server, names.old)
                patience.pause_after(error)
            else:
                break
        return _activate_restored(context, server, incoming, before)
    except BaseException:
        revert(context, server, swaps)
        raise


def _forward(names: Names, programs: bytes = b"") -> Move:
    return Move(names.live, names.new, names.old, names.old, programs)


def _prepare_all(
    context: EngineContext, server: Server, swaps: Sequence[Names], rows: Mapping[str, str], made: set[str]
) -> tuple[dict[str, Schema], list[Crossing]]:
    """Each attempt records the schemas anew, because others may have changed them while the last one
    waited. `made` collects those that were missing, which an undo drops again.
    """
    schemas, crossings = read_all(context, server)
    for names in swaps:
        if names.live not in schemas:
            schemas[names.live] = create_missing(context, server, names, schemas)
            made.add(names.live)
        live = schemas[names.live]
        more = {**rows, "made": "1"} if names.live in made and live.bare else rows
        _prepare(context, server, names, live, crossings, swaps=swaps, more=more)
    return schemas, crossings


def create_missing(
    context: EngineContext, server: Server, names: Names, schemas: Mapping[str, Schema]
) -> Schema:
    """Create a live schema that was dropped since, so that tables can be moved into it."""
    options = schema_options_sql(schemas[names.new]) if names.new else ""
    context.check_lease()
    server.run(context, f"CREATE DATABASE {identifier(names.live)} {options}", what=f"creating {names.live}")
    return read_schemas(context, server, names.live)[names.live]


def _prepare(
    context: EngineContext,
    server: Server,
    names: Names,
    live: Schema,
    crossings: Sequence[Crossing],
    *,
    swaps: Sequence[Names],
    more: Mapping[str, str],
) -> None:
    """Create `names.old` with all that is needed to bring the live schema back."""
    swapped = [other.live for other in swaps]
    keys = read_keys(context, server, involving(crossings, names.live))
    programs, views = live_definitions(context, server, live)
    texts = {"new": names.new, "beside": json.dumps(swapped), _BACK: "", **more}
    texts["tables"] = json.dumps(live.content)
    texts |= {"vacate": "1"} if names.vacate else {}
    rows = {"programs": programs, "views": views, RIGHTS: read_rights(context, server, live)}
    rows[OWN] = serialized(key for key in keys if key.schema == names.live)
    rows[INCOMING] = serialized(key for key in keys if key.schema not in swapped)
    context.check_lease()
    server.run(
        context,
        f"CREATE DATABASE {identifier(names.old)} {schema_options_sql(live)}",
        *(try_definers_sql(names.old, programs, views) if server.sets_definers else ()),
        mark_table(names.old),
        swap_flag_table(names.old),
        *origin_sql(context, names.old, names.live, **texts),
        *(mark(names.old, part, body) for part, body in rows.items()),
        mark(names.old, "stage", Stage.SWAPPING.value.encode()),
        what=f"recording the definition of {names.live}",
    )


def _activate_restored(
    context: EngineContext, server: Server, incoming: Mapping[Names, _Marks], before: Mapping[str, Schema]
) -> dict[str, bytes]:
    """All that follows the RENAME. `before` has the schemas that this run has just recorded."""
    outgoing = {names: read_marks(context, server, names.old) for names in incoming}
    schemas = settle(context, server, {_forward(names): marks for names, marks in outgoing.items()})
    waiting = {}
    for names, stored in incoming.items():
        live, marks, spared = schemas[names.live], stored, set[Title]()
        if names.live not in before or before[names.live].unmovable != live.unmovable:
            marks, spared = sparing(context, server, live, stored, outgoing[names], altered=True)
        if not activate(context, server, names.live, marks, like=names.new, spared=spared):
            waiting[names.live] = marks.get("views", b"")
        add_keys(context, server, [(stored, OWN), (outgoing[names], INCOMING)])
        grant_again(context, server, stored, outgoing[names])
        _open(context, server, live)
    return waiting


def _open(context: EngineContext, server: Server, live: Schema) -> None:
    """Remove the barriers of tables that got their names before their triggers. An incomplete schema that an
    undo brings back stays closed.
    """
    if has_barrier_triggers(live) and not live.loading:
        remove_barriers(context, server, [live.name])


def finish(
    context: EngineContext, server: Server, swaps: Sequence[Names], views: Mapping[str, bytes]
) -> None:
    """Create the `views` that had to wait for other schemas, and end the swaps."""
    complete(context, server, views)
    for names in swaps:
        schemas = read_schemas(context, server, names.live, names.new)
        live, new = schemas.get(names.live), schemas.get(names.new)
        emptied = [f"DROP DATABASE IF EXISTS {identifier(names.new)}"] if new else []
        # kept tables that could not be moved stay kept
        if new and new.name.startswith(OLD_PREFIX) and not new.empty:
            emptied = unmark_sql(new.name)
        server.run(
            context,
            *emptied,
            *([f"DROP DATABASE {identifier(names.live)}"] if names.vacate and live and live.bare else []),
            mark(names.old, "stage", Stage.KEPT.value.encode()),
            what=f"finishing the swap of {names.live}",
        )


def _abandon(context: EngineContext, server: Server, name: str) -> None:
    """Remove the schema that was to receive the replaced tables; only its marks, if it holds any table."""
    old = read_schemas(context, server, name).get(name)
    if old is None:
        return
    # The RENAME of a killed run may still wait for a lock. Either it fails without the flag, or this does.
    flag = [f"DROP TABLE {qualified(name, WAITING)}"] if {WAITING, SWAPPED} & old.tables.keys() else []
    rest = (
        f"TABLE IF EXISTS {qualified(name, MARK)}"
        if old.content or old.unread
        else f"DATABASE {identifier(name)}"
    )
    server.run(context, *flag, f"DROP {rest}", what="removing an empty schema")


def revert(context: EngineContext, server: Server, swaps: Sequence[Names]) -> None:
    """After a failure: move the tables back and restore their stored programs."""
    try:
        schemas = read_schemas(context, server)
        begun = {names: read_marks(context, server, names.old) for names in swaps if names.old in schemas}
        if any(remedy(marks, schemas[names.old]) is Remedy.FORWARD for names, marks in begun.items()):
            _move_back(context, server, begun)
            begun = {names: read_marks(context, server, names.old) for names in begun}
            _activate_replaced(context, server, begun, altered=False)
        for names in begun:
            _abandon(context, server, names.old)
    except HastewardError as error:
        live = ", ".join(names.live for names in swaps)
        text = f"the swap of {live} could not be reverted: {error.message}; run the restore again"
        context.reporter.emit(Warned("restore.half_swapped", text))


def _move_back(context: EngineContext, server: Server, begun: Mapping[Names, _Marks]) -> None:
    """The restored tables were live and may have taken writes, so they are kept."""
    context.check_lease()
    taken = set(settle(context, server, {_forward(names): marks for names, marks in begun.items()}))
    moves, statements = [], []
    for names, marks in begun.items():
        aside = names.new
        if not aside.startswith(OLD_PREFIX):
            aside = kept_name(context.run.job, names.live, taken, lower_case=bool(server.lower_case))
            taken.add(aside)
            statements += [f"CREATE DATABASE {identifier(aside)}", mark_table(aside)]
            statements += origin_sql(context, aside, names.live)
        statements.append(mark(names.old, _BACK, aside.encode()))
        moves.append(Move(names.live, names.old, aside, names.old, marks["programs"]))
    server.run(context, *statements, what="preparing to revert the swap")
    try:
        exchange(context, server, moves, *read_all(context, server))
    except RunFailed:
        if SWAPPED in read_schemas(context, server)[moves[0].journal].tables:
            raise
    for move in moves:
        text = (
            f"other tables of {move.live} were live for a moment; with any writes, they are in {move.target}"
        )
        context.reporter.emit(Warned("restore.set_aside", text))


def _activate_replaced(
    context: EngineContext, server: Server, begun: Mapping[Names, _Marks], *, altered: bool
) -> None:
    """Give the tables that were live before the swap their programs, views and keys again."""
    moves = {
        Move(names.live, names.old, marks[_BACK].decode(), names.old): marks
        for names, marks in begun.items()
        if _BACK in marks
    }
    schemas, waiting = settle(context, server, moves), {}
    for names, stored in begun.items():
        restored = read_marks(context, server, names.new)
        marks, spared = sparing(context, server, schemas[names.live], stored, restored, altered=altered)
        if not activate(context, server, names.live, marks, like=names.old, spared=spared):
            waiting[names.live] = marks.get("views", b"")
        add_keys(context, server, [(stored, OWN), (stored, INCOMING)])
        grant_again(context, server, stored)
        _open(context, server, schemas[names.live])
    complete(context, server, waiting)


def finish_interrupted(context: EngineContext, server: Server, restored: Collection[str] = ()) -> list[str]:
    """Finish or revert the swaps of interrupted runs, and remove their leftovers; returns messages. The Lease
    or the lock excludes runs that are still alive. Runs of other clusters are left alone, unless they have
    worked on a schema that is `restored` now.
    """
    spared: set[str] = set()
    if not context.share.is_whole:
        spared = read_survey(context, server).of_other_clusters(restored)
    schemas = read_schemas(context, server)
    chosen: dict[Remedy, dict[Names, _Marks]] = {kind: {} for kind in Remedy}
    messages = []
    for name in (name for name in schemas if name.startswith(OLD_PREFIX) and name not in spared):
        marks = read_marks(context, server, name)
        live, new = marks.get("live", b"").decode(), marks.get("new", b"").decode()
        if REPLACING in marks:
            outcome = "finished" if journal.settle(context, server, name) else "reverted"
            table = f"{live}.{marks['table'].decode()}"
            messages.append(f"{outcome} the replacement of {table}, which an interrupted run had started")
        if MOVING in marks:
            send_home(context, server, name, marks)
            messages.append(f"table {marks['table'].decode()} is in {name}; an interrupted run was moving it")
        chosen[remedy(marks, schemas[name])][Names(live, new, name, vacate="vacate" in marks)] = marks
    back, forward = chosen[Remedy.BACK], list(chosen[Remedy.FORWARD])
    if back or forward:
        context.check_lease()
        # a swap without the row is of a version that dropped triggers before the RENAME
        if changed := {
            names: marks for names, marks in back.items() if marks.get(_BACK) != b"" and names.live in schemas
        }:
            _activate_replaced(context, server, changed, altered=True)
        for names in back:
            _abandon(context, server, names.old)
        incoming = {
            names: read_marks(context, server, names.new) for names in forward if names.live in schemas
        }
        # without its marks only the last step was left, which drops that schema; its programs are live
        incoming = {names: marks for names, marks in incoming.items() if marks or not names.new}
        finish(context, server, forward, _activate_restored(context, server, incoming, {}))
    if back or forward or messages:
        schemas = read_schemas(context, server)
    started = "which an interrupted run had started"
    messages += [f"reverted the swap of schema {names.live}, {started}" for names in back]
    messages += [f"finished the restore of schema {names.live}, {started}" for names in forward]
    messages += remove_leftovers(context, server, schemas, spared)
    for text in messages:
        context.reporter.emit(StepDone("restore", text))
    return messages
