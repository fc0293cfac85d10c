"""Creates the stored programs and views of a schema in the live schema, because they cannot be renamed into
it.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping
from itertools import groupby
from operator import itemgetter

from hasteward import EngineContext, RunFailed, SkippedObject, Warned
from hasteward_sql.mysql.catalog import Schema, read_schemas
from hasteward_sql.mysql.charsets import CODECS, in_own_charsets
from hasteward_sql.mysql.client import Flavour, Server
from hasteward_sql.mysql.compatibility import strip_sandbox, unwrapped
from hasteward_sql.mysql.definitions import (
    Title,
    made_by_others,
    orphaned_triggers,
    replacing_triggers,
    without,
)
from hasteward_sql.mysql.events import live_definitions
from hasteward_sql.mysql.invalid_views import revive
from hasteward_sql.mysql.quoting import account, identifier, qualified, script, use
from hasteward_sql.mysql.rejections import object_failed, rejection_in
from hasteward_sql.mysql.rewrite import Rewrite, definers_in
from hasteward_sql.mysql.scanner import Kind, scan
from hasteward_sql.mysql.sections import NO_PROGRAMS, NO_VIEWS, schema_options_sql
from hasteward_sql.mysql.views import OUR_DROP, invalid_in, names_in, replacing, statements_in, view_at

#: no such table, column, schema or routine; invalid view; missing definer
_MISSING_OBJECT = (
    "ERROR 1146",
    "ERROR 1054",
    "ERROR 1049",
    "ERROR 1305",
    "ERROR 1356",
    "ERROR 1449",
    "ERROR 4091",
)
#: a server keeps a trigger whose column was dropped, and refuses to create it
_NO_COLUMN = re.compile(r"ERROR 1054 \(\w+\) at line (\d+): (Unknown column .* in '(?:OLD|NEW)')")


def try_definers_sql(scratch: str, programs: bytes, views: bytes) -> list[str]:
    """Statements that fail if the user may drop these programs and views, but not create them for their
    definers. They leave nothing in the schema `scratch`.
    """
    view = qualified(scratch, "hasteward_definer")
    # a view that is only a comment is not created
    valid = b"".join(unit.data for unit in scan([programs, views]) if unit.kind is not Kind.COMMENT)
    definers = sorted(account(*definer) for definer in definers_in(valid))
    return [
        statement
        for definer in definers
        for statement in (
            f"CREATE DEFINER={definer} VIEW {view} AS SELECT 1",
            f"DROP VIEW {view}",
        )
    ]


def _allowed(server: Server, text: bytes) -> bytes:
    """The user becomes the definer if it can name no other; `limits` has asked for consent."""
    return text if server.sets_definers else _own(server, text)


def _own(server: Server, text: bytes) -> bytes:
    """Programs or views with the user as their definer."""
    own = server.privileges.account
    return Rewrite(definers=dict.fromkeys(definers_in(text), own)).apply(text).text if own else text


def loadable(server: Server, programs: bytes) -> bytes:
    """Dumped programs as this user can create them."""
    stored = _allowed(server, unwrapped(strip_sandbox(programs)))
    return in_own_charsets(stored, names_parsed=server.flavour is Flavour.MYSQL)


def _clear_sql(schema: Schema, spared: Collection[Title]) -> list[str]:
    """The statements that drop the views, routines and events of a schema."""
    drops = [
        (kind, f"DROP {kind} IF EXISTS {OUR_DROP} {qualified(schema.name, name)}")
        for kind, name in sorted(schema.unmovable)
        if (kind.lower(), name) not in spared
    ]
    # DROP PACKAGE needs sql_mode=ORACLE; it drops the package body too
    oracle = [drop for kind, drop in drops if kind == "PACKAGE"]
    return [
        *(drop for kind, drop in drops if not kind.startswith("PACKAGE")),
        *(["SET sql_mode = ORACLE", *oracle, "SET sql_mode = ''"] if oracle else []),
    ]


def alter_like_sql(live: Schema, like: Schema) -> list[str]:
    """The statement that gives `live` the character set and comment of `like`, if they differ."""
    options = schema_options_sql(like, was=live)
    same = options == schema_options_sql(live, was=like)
    return [] if same else [f"ALTER DATABASE {identifier(live.name)} {options}"]


def sparing(
    context: EngineContext,
    server: Server,
    live: Schema,
    marks: Mapping[str, bytes],
    other: Mapping[str, bytes],
    *,
    altered: bool,
) -> tuple[dict[str, bytes], set[Title]]:
    """For `activate`: `marks` without what somebody has made in `live` since a swap began, and those objects.

    `other` are the marks of the swap's other side. `altered` is as in `made_by_others`.
    """
    parts = ("programs", "views")
    recorded = [rows.get(part, b"") for rows in (marks, other) for part in parts]
    spared = made_by_others(live_definitions(context, server, live), recorded, altered=altered)
    if spared:
        names = ", ".join(f"{kind} {name}" for kind, name in sorted(spared))
        text = f"made or changed in {live.name} since its swap began, and left as they are: {names}"
        context.reporter.emit(Warned("restore.spared", text))
    skipped = spared | {("view", name) for name in live.tables}
    return {part: without(marks.get(part, b""), skipped) for part in parts}, spared


def _over_triggers(server: Server, programs: bytes, live: Schema) -> bytes:
    """Triggers that came with their tables are never dropped, because a write could pass meanwhile. MariaDB
    has reworded them when it renamed the tables, so there they are replaced.
    """
    if server.flavour is Flavour.MYSQL:
        return loadable(server, without(programs, {("trigger", name) for name in live.triggers}))
    return replacing_triggers(loadable(server, programs)) if live.triggers else loadable(server, programs)


def activate(
    context: EngineContext,
    server: Server,
    schema: str,
    marks: Mapping[str, bytes],
    *,
    like: str = "",
    spared: Collection[Title] = (),
    new: bool = False,
) -> bool:
    """Replace the stored programs and views of `schema`, except the `spared`, by those in `marks`. Safe to
    repeat.

    The schema gets the character set and comment of `like`. All that a `new` schema has is spared.
    Returns False if a view refers to something that does not exist yet, perhaps in a schema that is restored
    later, or is rejected and may be skipped. The schema is then left without views, for `complete`.
    """
    stored = unwrapped(strip_sandbox(marks.get("programs", NO_PROGRAMS)))
    views = _allowed(server, strip_sandbox(marks.get("views", NO_VIEWS)))
    nothing = (stored, views) == (NO_PROGRAMS, NO_VIEWS)
    found = {} if new and nothing else read_schemas(context, server, schema, like)
    live = found.get(schema, Schema(schema, "", ""))
    if new:
        spared = {(kind.lower(), name) for kind, name in live.unmovable}
        spared |= {("trigger", name) for name in live.triggers}
        stored, views = without(stored, spared), without(views, spared)
    # somebody may have dropped a table since, or taken it out of a kept schema
    if gone := orphaned_triggers(loadable(server, stored), [*live.tables, *live.unread]):
        text = f"triggers of {schema} are not created, because their tables are gone: {', '.join(gone)}"
        context.reporter.emit(Warned("restore.trigger", text))
        stored = without(stored, {("trigger", name) for name in gone})
    clear = script([*_clear_sql(live, spared), *(alter_like_sql(live, found[like]) if like in found else ())])
    if nothing and not clear:
        return True
    statements = [clear, _over_triggers(server, stored, live), b"\n", views]
    try:
        server.load(context, statements, what=f"programs and views of {schema}", schema=schema)
    except RunFailed as error:
        if rest := _without_stale_trigger(context, schema, stored, error, after=clear.count(b"\n")):
            again = {"programs": rest, "views": views}
            return activate(context, server, schema, again, like=like, spared=spared)
        if not names_in(views) or not _lacks_object(error):
            rejection = rejection_in(error)
            lines_before = b"".join(statements[:-1]).count(b"\n")
            if rejection is None or not (view := view_at(views, rejection.line - lines_before)):
                raise
            if not server.omissions.allowed:
                raise object_failed(schema, "view", view, rejection.reason) from error
            server.omissions.lists_all_views = True
    else:
        revive(context, server, schema, invalid_in(views))
        return True
    activate(context, server, schema, {"programs": stored}, spared=spared)
    return False


def _lacks_object(error: RunFailed) -> bool:
    return any(number in error.message for number in _MISSING_OBJECT)


def _without_stale_trigger(
    context: EngineContext, schema: str, programs: bytes, error: RunFailed, *, after: int
) -> bytes:
    """If `error` is about a trigger whose column is gone, report it and return the other programs.

    They were loaded `after` so many lines.
    """
    failed = _NO_COLUMN.search(error.message)
    if failed is None:
        return b""
    units, line = [unit.data for unit in scan([programs])], after
    for at, data in enumerate(units):
        line += data.count(b"\n")
        if line >= int(failed[1]) and data.startswith((b"CREATE", b"/*!50003 CREATE")):
            statement = " ".join(data.decode(errors="replace").split())
            text = f"a trigger of {schema} cannot be created again ({failed[2]}): {statement}"
            context.reporter.emit(Warned("restore.trigger", text))
            return b"".join(units[:at] + units[at + 1 :])
    return b""


def complete(context: EngineContext, server: Server, pending: Mapping[str, bytes]) -> None:
    """Create the views of all these schemas, which may refer to one another: repeat while more succeed, then
    report the rest.

    No view can be built on one whose definer is missing or has no rights yet. So all are first created with
    the user as their definer, and get their own in the reverse order.
    """
    have, found, made = -1, dict[str, Schema](), dict[tuple[str, str], bytes]()
    pending = {schema: _allowed(server, strip_sandbox(views)) for schema, views in pending.items()}
    each = {(one, name): sql for one, views in pending.items() for name, sql in statements_in(views).items()}
    while pending:
        for schema, views in pending.items():
            server.load(context, [_own(server, views)], what=f"views of {schema}", schema=schema, force=True)
        found = read_schemas(context, server)
        made |= {(schema, name): sql for (schema, name), sql in each.items() if name in found[schema].views}
        now = sum(len(found[schema].views) for schema in pending)
        if now <= have:
            break
        have = now
    others = [
        (schema, sql) for (schema, _), sql in reversed((made | each).items()) if _own(server, sql) != sql
    ]
    for schema, group in groupby(others, itemgetter(0)):
        again = [replacing(sql) for _, sql in group]
        server.load(context, again, what=f"definers of the views of {schema}", schema=schema, force=True)
    found = read_schemas(context, server) if others else found
    for schema, views in pending.items():
        revive(context, server, schema, invalid_in(views))
        missing = [name for name in names_in(views) if name not in found[schema].views]
        if server.omissions.lists_all_views:
            for name in missing:
                _create_or_skip(context, server, schema, name, each[schema, name])
        elif missing:
            text = f"views of {schema} refer to missing objects and were not created: {', '.join(missing)}"
            context.reporter.emit(Warned("restore.views", text))


def _create_or_skip(context: EngineContext, server: Server, schema: str, view: str, sql: bytes) -> None:
    """Try a view by itself, to learn why the server does not create it."""
    try:
        server.load(context, [sql], what=f"view {schema}.{view}", schema=schema, short=True)
    except RunFailed as error:
        rejection = rejection_in(error)
        if rejection is None and not _lacks_object(error):
            raise
        reason = rejection.reason if rejection else error.message[error.message.find("ERROR ") :]
        *_, create = scan([sql])
        text = create.data.decode(CODECS.get(create.dialect.charset, "utf-8"), "replace").strip()
        server.omissions.skip(SkippedObject(schema, "view", view, reason, f"{use(schema)}; {text}"))
