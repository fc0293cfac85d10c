"""Swaps the tables of one schema in a single RENAME.

MySQL and MariaDB can rename tables into another schema, but not tables with triggers, and never views or
stored programs. So the triggers of the live tables are dropped first, and the stored programs and views of
the new live tables are created from statements in our marker tables. After a crash at any point,
`finish_interrupted` finishes or reverts the swap with what is stored in the server.
"""

from __future__ import annotations

import contextlib
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from hasteward import EngineContext, HastewardError, RunFailed, StepDone, Warned
from hasteward_sql.mysql.accounts import drop_sql, pending
from hasteward_sql.mysql.activate import activate, complete, try_definers_sql
from hasteward_sql.mysql.catalog import (
    MARK,
    NEW_PREFIX,
    OLD_PREFIX,
    Schema,
    read_all,
    read_marks,
    read_schemas,
)
from hasteward_sql.mysql.client import Server
from hasteward_sql.mysql.dump import read_definitions, schema_options_sql
from hasteward_sql.mysql.fresh import end_loading
from hasteward_sql.mysql.keys import INCOMING, OWN, Key, add_keys, involving, read_keys, serialized
from hasteward_sql.mysql.placeholders import drop_placeholders_sql
from hasteward_sql.mysql.quoting import identifier, qualified
from hasteward_sql.mysql.room import end_statements
from hasteward_sql.mysql.routines import RIGHTS, grant_again, read_rights
from hasteward_sql.mysql.state import (
    Remedy,
    Stage,
    begun,
    mark,
    mark_table,
    obsolete,
    remedy,
    rename_swap_flag,
    swap_flag_table,
)

_TRIES = 5
#: lock wait timeout and deadlock: nothing was renamed
_AGAIN = ("ERROR 1205", "ERROR 1213")


@dataclass(frozen=True, slots=True)
class Names:
    """The live schema, the one with the restored tables, and the one that receives the replaced tables.

    With `vacate`, the live schema is dropped once it is empty.
    """

    live: str
    new: str
    old: str
    vacate: bool = False

    @property
    def fresh(self) -> bool:
        """Whether nothing is replaced, so that the schema is loaded under its own name."""
        return self.new == self.live


def _lock_timeout(context: EngineContext) -> int:
    """Seconds to wait for a table lock per attempt; all attempts share the run's lock timeout."""
    return max(1, round(context.tuning.lock_seconds / _TRIES))


def _moves(tables: list[str], source: str, target: str) -> list[str]:
    return [f"{qualified(source, name)} TO {qualified(target, name)}" for name in tables]


def exchange_sql(
    live: Schema, incoming: Schema, names: Names, *, lock_timeout: int, keys: Sequence[Key] = ()
) -> list[str]:
    """Drop the triggers, then move the live tables out and the new ones in with one RENAME.

    `keys` are the foreign keys between the live schema and others.
    """
    drops = [f"DROP TRIGGER IF EXISTS {qualified(names.live, name)}" for name in live.triggers]
    moves = [*_moves(live.content, names.live, names.old), *_moves(incoming.content, names.new, names.live)]
    rename = f"RENAME TABLE {', '.join([*moves, rename_swap_flag(names.old)])}"
    return [_session_sql(lock_timeout), *(key.drop for key in keys), *drops, rename]


def _session_sql(seconds: int) -> str:
    return f"SET SESSION lock_wait_timeout = {seconds}, foreign_key_checks = 0"


def return_sql(
    live: Schema, old: Schema, names: Names, *, lock_timeout: int, keys: Sequence[Key] = ()
) -> list[str]:
    """The reverse of `exchange_sql`."""
    drops = [f"DROP TRIGGER IF EXISTS {qualified(names.live, name)}" for name in live.triggers]
    moves = [*_moves(live.content, names.live, names.new), *_moves(old.content, names.old, names.live)]
    rename = f"RENAME TABLE {', '.join([*moves, rename_swap_flag(names.old, back=True)])}"
    return [_session_sql(lock_timeout), *(key.drop for key in keys), *drops, rename]


def swap(context: EngineContext, server: Server, names: Names, *, of: str = "", last: bool = True) -> bool:
    """Make the tables of `names.new` live and keep the replaced ones in `names.old`.

    `of` is the run that this swap reverts. On an error everything is as before, unless the message says
    otherwise. Returns False if views refer to a schema that is not restored yet and this is not the `last`
    one; then `finish` completes the swap.
    """
    found, crossings = read_all(context, server, names.live)
    live = found[names.live]
    keys = read_keys(context, server, involving(crossings, names.live))
    programs, views = read_definitions(context, server, live)
    context.check_lease()
    rows = {"live": names.live.encode(), "new": names.new.encode(), "programs": programs, "views": views}
    rows |= {"run": context.run.id.encode(), "job": context.run.job.encode(), "undo": b"1" if of else b"0"}
    rows |= {"of": of.encode()} if of else {}
    rows |= {"vacate": b"1"} if names.vacate else {}
    rows[OWN] = serialized(key for key in keys if key.schema == names.live)
    rows[INCOMING] = serialized(key for key in keys if key.schema != names.live)
    rows[RIGHTS] = read_rights(context, server, live)
    statements = [
        f"CREATE DATABASE {identifier(names.old)} {schema_options_sql(live)}",
        *(try_definers_sql(names.old, programs, views) if server.sets_definers else ()),
        mark_table(names.old),
        swap_flag_table(names.old),
        *(mark(names.old, part, body) for part, body in rows.items()),
        mark(names.old, "stage", Stage.SWAPPING.value.encode()),
    ]
    try:
        server.run(context, *statements, what=f"recording the definition of {names.live}")
    except HastewardError:
        with contextlib.suppress(HastewardError):
            found = read_schemas(context, server)
            _drop_unused(context, server, found.get(names.old), found=found, own=context.run.id)
        raise
    try:
        _exchange(context, server, names)
        marks = read_marks(context, server, names.new)
        whole = activate(context, server, names.live, marks, like=names.new)
        if last and not whole:
            complete(context, server, {names.live: marks.get("views", b"")})
        _restore_keys_and_grants(context, server, marks, rows)
    except BaseException:
        revert(context, server, names)
        raise
    if whole or last:
        _mark_kept(context, server, names)
    return whole or last


def finish(
    context: EngineContext,
    server: Server,
    waiting: Sequence[Names],
    others: Mapping[str, bytes] | None = None,
) -> None:
    """Complete swaps whose views refer to one another, or to the views in `others` (by schema)."""
    views = {one.live: read_marks(context, server, one.new).get("views", b"") for one in waiting}
    complete(context, server, views | dict(others or {}))
    for one in waiting:
        _mark_kept(context, server, one)


def _exchange(context: EngineContext, server: Server, names: Names) -> None:
    for attempt in range(1, _TRIES + 1):
        found, crossings = read_all(context, server, names.live, names.new)
        keys = read_keys(context, server, involving(crossings, names.live))
        context.check_lease()
        statements = exchange_sql(
            found[names.live], found[names.new], names, lock_timeout=_lock_timeout(context), keys=keys
        )
        try:
            server.run(context, *statements, what=f"the swap of {names.live}")
        except RunFailed as error:
            if attempt == _TRIES or not any(word in error.message for word in _AGAIN):
                raise
            text = f"the swap of {names.live} is retried ({attempt} of {_TRIES}): {error.message}"
            context.reporter.emit(Warned("restore.swap_again", text))
        else:
            return


def _mark_kept(context: EngineContext, server: Server, names: Names) -> None:
    vacated = names.vacate and read_schemas(context, server)[names.live].bare
    server.run(
        context,
        f"DROP DATABASE IF EXISTS {identifier(names.new)}",
        mark(names.old, "stage", Stage.KEPT.value.encode()),
        *([f"DROP DATABASE {identifier(names.live)}"] if vacated else []),
        what=f"finishing the swap of {names.live}",
    )


def _restore_keys_and_grants(
    context: EngineContext, server: Server, live: Mapping[str, bytes], old: Mapping[str, bytes]
) -> None:
    """Restore foreign keys and grants on routines, from the marker rows of the live schema and of the
    previous one.
    """
    add_keys(context, server, [(live, OWN), (old, INCOMING)])
    grant_again(context, server, live, *([old] if old is not live else []))


def revert(context: EngineContext, server: Server, names: Names) -> None:
    """After a failure: move the tables back and restore their stored programs."""
    try:
        found, crossings = read_all(context, server)
        old = found.get(names.old)
        if old is None:
            return
        marks = read_marks(context, server, names.old)
        if remedy(marks, old) is Remedy.FORWARD:
            context.check_lease()
            keys = read_keys(context, server, involving(crossings, names.live))
            back = return_sql(found[names.live], old, names, lock_timeout=_lock_timeout(context), keys=keys)
            server.run(context, *back, what=f"reverting the swap of {names.live}")
        if not activate(context, server, names.live, marks, like=names.old):
            complete(context, server, {names.live: marks.get("views", b"")})
        _restore_keys_and_grants(context, server, marks, marks)
        server.run(context, f"DROP DATABASE {identifier(names.old)}", what="removing an empty schema")
    except HastewardError as error:
        text = f"the swap of {names.live} could not be reverted: {error.message}; run the restore again"
        context.reporter.emit(Warned("restore.half_swapped", text))


def _resume(context: EngineContext, server: Server, names: Names, old: Mapping[str, bytes]) -> bool:
    marks = read_marks(context, server, names.new)
    if not marks:  # only the last step was left, which drops that schema; its programs are live
        return True
    whole = activate(context, server, names.live, marks, like=names.new)
    _restore_keys_and_grants(context, server, marks, old)
    return whole


def finish_interrupted(context: EngineContext, server: Server) -> list[str]:
    """Finish or revert the swaps of interrupted runs; returns messages. The Lease excludes runs that are
    still alive.
    """
    messages, waiting = [], list[Names]()
    found = read_schemas(context, server)
    for old in (schema for name, schema in found.items() if name.startswith(OLD_PREFIX)):
        marks = read_marks(context, server, old.name)
        live, new = marks.get("live", b"").decode(), marks.get("new", b"").decode()
        chosen = remedy(marks, old)
        names = Names(live, new, old.name, vacate="vacate" in marks)
        if _drop_unused(context, server, old, found=found):
            continue
        if chosen is Remedy.NOTHING or live not in found:
            continue
        context.check_lease()
        if chosen is Remedy.BACK:
            if not activate(context, server, live, marks, like=old.name):
                complete(context, server, {live: marks.get("views", b"")})
            _restore_keys_and_grants(context, server, marks, marks)
            server.run(context, f"DROP DATABASE {identifier(old.name)}", what="removing an empty schema")
            messages.append(
                f"restored the triggers, views and routines of schema {live}, which an interrupted restore"
                " had dropped"
            )
        else:
            if not _resume(context, server, names, marks):
                waiting.append(names)
            else:
                _mark_kept(context, server, names)
            messages.append(f"finished the restore of schema {live}, which an interrupted run had started")
    finish(context, server, waiting)
    messages += _drop_waiting(context, server)
    for text in messages:
        context.reporter.emit(StepDone("restore", text))
    return messages


def _drop_unused(
    context: EngineContext, server: Server, old: Schema | None, *, found: Mapping[str, Schema], own: str = ""
) -> bool:
    """Drop the schema for replaced tables if nothing can have been moved into it, or if it only records a
    copy that is not among the schemas `found`.

    Once its stage is written a table may have been moved, except by the run `own`, which knows that none was.
    """
    if old is None or old.content:
        return False
    marks = read_marks(context, server, old.name)
    if begun(marks) and marks.get("run") != own.encode() and not obsolete(marks, found):
        return False
    context.check_lease()
    server.run(context, f"DROP DATABASE {identifier(old.name)}", what="removing an empty schema")
    return True


def _drop_waiting(context: EngineContext, server: Server) -> list[str]:
    """Remove schemas that an interrupted run was loading. Without a marker table only an empty one is
    certainly ours.
    """
    messages = []
    for name, schema in read_schemas(context, server).items():
        if schema.standins:
            server.run(
                context,
                *drop_placeholders_sql(name, schema.standins),
                what=f"dropping placeholder sequences in {name}",
            )
        if schema.loading:
            messages.append(end_loading(context, server, schema))
        if not name.startswith(NEW_PREFIX):
            continue
        if MARK in schema.tables or not schema.tables:
            accounts = drop_sql(pending(read_marks(context, server, name)))
            context.check_lease()
            end_statements(context, server, [name])
            drop = f"DROP DATABASE {identifier(name)}"
            server.run(context, *accounts, drop, what="removing what an interrupted run left")
            messages.append(f"removed {name}, which an interrupted run was loading")
    return messages
