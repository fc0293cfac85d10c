"""Creates stored programs and views in the live schema. Unlike tables, they cannot be renamed into it."""

from __future__ import annotations

import re
from bisect import bisect_left
from collections.abc import Collection, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from itertools import accumulate

from hasteward import EngineContext, Lack, LackKind, RunFailed, Warned, some_of
from hasteward_sql.mysql.collect.catalog import Schema, read_schemas
from hasteward_sql.mysql.collect.client import Flavour, Server
from hasteward_sql.mysql.collect.lacks import report_lack
from hasteward_sql.mysql.collect.views import (
    OUR_DROP,
    invalid_views_in,
    view_at,
    view_names_in,
)
from hasteward_sql.mysql.dump.definition_reader import NO_PROGRAMS, NO_VIEWS
from hasteward_sql.mysql.dump.definitions import (
    Title,
    made_by_others,
    orphaned_triggers,
    replacing_triggers,
    trigger_tables,
    triggers_on,
    without,
)
from hasteward_sql.mysql.dump.section_writer import schema_options_sql
from hasteward_sql.mysql.facts.charsets import in_own_charsets
from hasteward_sql.mysql.facts.compatibility import strip_sandbox, unwrapped
from hasteward_sql.mysql.facts.program_rewrite import Rewrite, definers_in
from hasteward_sql.mysql.facts.quoting import account, identifier, qualified, script, use
from hasteward_sql.mysql.facts.rejections import object_failed, rejection_in
from hasteward_sql.mysql.facts.scanner import UnitKind, scan
from hasteward_sql.mysql.restore.programs.events import live_definitions
from hasteward_sql.mysql.restore.programs.invalid_views import create_invalid_views
from hasteward_sql.mysql.restore.server.parking import parking_for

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
_LINE = re.compile(r"ERROR \d+ \(\w+\) at line (\d+)")


def try_definers_sql(scratch: str, programs: bytes, views: bytes) -> list[str]:
    """Return statements that test whether the user may name each definer of these programs and views.

    A user may be allowed to drop an object, but not to recreate it for its definer. To find that out before
    anything is dropped, the statements create and drop a dummy view in the schema `scratch`.
    """
    view = qualified(scratch, "hasteward_definer")
    # The dump has invalid views only as comments. Their definers are not tested.
    valid = b"".join(unit.data for unit in scan([programs, views]) if unit.kind is not UnitKind.COMMENT)
    definers = sorted(account(*definer) for definer in definers_in(valid))
    statements = []
    for definer in definers:
        statements.append(f"CREATE DEFINER={definer} VIEW {view} AS SELECT 1")
        statements.append(f"DROP VIEW {view}")
    return statements


def with_allowed_definers(server: Server, text: bytes) -> bytes:
    """Return programs or views with the user as their definer, unless the user may name other definers.

    `check_definers` has already asked for consent to this change.
    """
    return text if server.sets_definers else with_user_as_definer(server, text)


def with_user_as_definer(server: Server, text: bytes) -> bytes:
    """Return programs or views with the connected user as their definer, if its account is known."""
    own_account = server.privileges.account
    if not own_account:
        return text
    rewrite = Rewrite(definers=dict.fromkeys(definers_in(text), own_account))
    return rewrite.apply(text).text


def loadable(server: Server, programs: bytes) -> bytes:
    """Return dumped programs as plain statements, with definers and encodings that this user can load."""
    stored = with_allowed_definers(server, unwrapped(strip_sandbox(programs)))
    return in_own_charsets(stored, names_parsed=server.flavour is Flavour.MYSQL)


def _clear_sql(schema: Schema, spared: Collection[Title]) -> list[str]:
    """Return the statements that drop the views, routines and events of a schema, except the `spared`."""
    drops = []
    package_drops = []
    for kind, name in sorted(schema.unmovable):
        if (kind.lower(), name) in spared:
            continue
        drop = f"DROP {kind} IF EXISTS {OUR_DROP} {qualified(schema.name, name)}"
        if kind == "PACKAGE":
            package_drops.append(drop)
        elif not kind.startswith("PACKAGE"):  # DROP PACKAGE drops the package body too
            drops.append(drop)
    if package_drops:
        drops += ["SET sql_mode = ORACLE", *package_drops, "SET sql_mode = ''"]
    return drops


def alter_like_sql(live: Schema, like: Schema) -> list[str]:
    """Return the statement that gives `live` the character set and comment of `like`; [] if it has them."""
    options = schema_options_sql(like, was=live)
    same = options == schema_options_sql(live, was=like)
    return [] if same else [f"ALTER DATABASE {identifier(live.name)} {options}"]


def spare_changed_objects(
    context: EngineContext,
    server: Server,
    live: Schema,
    marks: Mapping[str, bytes],
    other: Mapping[str, bytes],
    *,
    altered: bool,
) -> tuple[dict[str, bytes], set[Title]]:
    """Keep a swap from overwriting programs and views that somebody has created in `live` since it began.

    A swap exchanges the live schema's content with another schema's. `marks` has the recorded definitions to
    install, and `other` those of the other side. An object that is in neither was created by somebody else.
    With `altered`, an object whose definition has changed is spared too.

    Return the definitions of `marks` without the spared objects, and the kind and name of these objects.
    """
    parts = ("programs", "views")
    recorded = [marks.get(part, b"") for part in parts]
    recorded += [other.get(part, b"") for part in parts]
    definitions = live_definitions(context, server, [live])[live.name]
    spared = made_by_others(definitions, recorded, altered=altered)
    if spared:
        names = ", ".join(f"{kind} {name}" for kind, name in sorted(spared))
        text = f"made or changed in {live.name} since its swap began, and left as they are: {names}"
        context.reporter.emit(Warned("restore.spared", text))
    # A view cannot be created either if a table now has its name.
    skipped = spared | {("view", name) for name in live.tables}
    return {part: without(marks.get(part, b""), skipped) for part in parts}, spared


def _keeping_live_triggers(server: Server, programs: bytes, live: Schema) -> bytes:
    """Return `programs` in a form that can be loaded although `live` already has some of their triggers.

    Existing triggers are never dropped, because a write could bypass them meanwhile. In MySQL they are left
    as they are. MariaDB has quoted the table's name in them when it renamed the tables, so there they are
    replaced; but not in Galera, where that is unsafe on a live table (see `parking`).
    """
    if server.flavour is Flavour.MYSQL or server.galera:
        return loadable(server, without(programs, {("trigger", name) for name in live.triggers}))
    return replacing_triggers(loadable(server, programs)) if live.triggers else loadable(server, programs)


@dataclass(frozen=True, slots=True)
class Activation:
    """The definitions in `marks` are to replace the stored programs and views of `schema`.

    The `spared` objects are left alone, as is every existing object of a `new` schema. The schema gets the
    character set and comment of the schema `like`. The marker table of `journal` records the restore.
    """

    schema: str
    marks: Mapping[str, bytes]
    journal: str
    like: str = ""
    spared: Collection[Title] = ()
    new: bool = False

    @property
    def has_definitions(self) -> bool:
        """Whether there is anything to create."""
        has_programs = self.marks.get("programs", NO_PROGRAMS) != NO_PROGRAMS
        return has_programs or self.marks.get("views", NO_VIEWS) != NO_VIEWS

    def is_needed(self, schemas: Mapping[str, Schema]) -> bool:
        """Return whether there is anything to create, drop or alter, if the server has these `schemas`."""
        live = schemas[self.schema]
        has_other_options = self.like in schemas and bool(alter_like_sql(live, schemas[self.like]))
        return self.has_definitions or has_other_options or bool(live.unmovable)


@dataclass(frozen=True, slots=True)
class _Script:
    """The SQL for an `activation`, whose marks have only what this script creates."""

    activation: Activation
    clear: bytes
    programs: bytes
    views: bytes

    @property
    def before_views(self) -> bytes:
        return self.clear + self.programs + b"\n"


def activate(context: EngineContext, server: Server, activations: Sequence[Activation]) -> dict[str, bytes]:
    """Replace the stored programs and views of schemas, in one session if none fails. Safe to repeat.

    Return, by schema, the views that are left for `complete_views`: one of them refers to something that does
    not exist yet, perhaps in a schema that is restored later, or is rejected and may be skipped.
    """
    views = {each.schema: each.marks.get("views", b"") for each in activations}
    needed = [each for each in activations if each.has_definitions or not each.new]
    waiting = _scripts(context, server, needed)
    if len(waiting) == 1:
        schema = waiting[0].activation.schema
        return {} if _load_alone(context, server, waiting[0]) else {schema: views[schema]}
    pending_views = {}
    while waiting:
        done = _load_together(context, server, waiting)
        for loaded in waiting[:done]:
            create_invalid_views(context, server, loaded.activation.schema, invalid_views_in(loaded.views))
        if done == len(waiting):
            break
        alone = waiting[done].activation
        if not _start_again(context, server, alone):
            pending_views[alone.schema] = views[alone.schema]
        waiting = waiting[done + 1 :]
    return pending_views


def _scripts(
    context: EngineContext, server: Server, activations: Sequence[Activation], *, again: bool = False
) -> list[_Script]:
    """Return the scripts of those `activations` that have anything to do, for the schemas as they are now.

    `again` means that their scripts have failed midway. The routines that these have created in a new schema
    stay, because the server would drop their grants with them.
    """
    names = {name for each in activations for name in (each.schema, each.like)}
    schemas = read_schemas(context, server, *sorted(names)) if names else {}
    scripts = []
    for each in activations:
        live = schemas.get(each.schema, Schema(each.schema, "", ""))
        programs = unwrapped(strip_sandbox(each.marks.get("programs", NO_PROGRAMS)))
        views = with_allowed_definers(server, strip_sandbox(each.marks.get("views", NO_VIEWS)))
        spared = each.spared
        if each.new:
            spared = {
                *spared,
                *((kind, name) for kind, name in _titles_of(live) if kind != "view" or not again),
            }
            programs = without(programs, spared)
            views = without(views, spared)
        programs = _without_orphaned_triggers(context, server, live, programs)
        alter = alter_like_sql(live, schemas[each.like]) if each.like in schemas else []
        clear = script(_clear_sql(live, spared) + alter)
        if not (each.has_definitions or clear):
            continue
        if server.galera:
            live = _create_parked_triggers(context, server, live, programs, alter=alter, journal=each.journal)
        settled = replace(each, marks={"programs": programs, "views": views}, spared=spared)
        scripts.append(_Script(settled, clear, _keeping_live_triggers(server, programs, live), views))
    return scripts


def _load_together(context: EngineContext, server: Server, scripts: Sequence[_Script]) -> int:
    """Run `scripts` in one session until one fails. Return how many of them are known to have succeeded."""
    names = [each.activation.schema for each in scripts]
    # A view leaves its character set behind.
    texts = [
        script(["SET NAMES utf8mb4", "SET sql_mode = ''", use(name)]) + each.before_views + each.views + b"\n"
        for name, each in zip(names, scripts, strict=True)
    ]
    try:
        server.load(context, texts, what=f"programs and views of {some_of(names)}", short=True)
    except RunFailed as error:
        line = _LINE.search(error.message)
        last_lines = list(accumulate(text.count(b"\n") for text in texts[:-1]))
        return bisect_left(last_lines, int(line[1])) if line else 0
    return len(scripts)


def _start_again(context: EngineContext, server: Server, activation: Activation) -> bool:
    """Run an activation whose script has failed midway. Return whether the schema has got its views."""
    scripts = _scripts(context, server, [activation], again=True)
    return all(_load_alone(context, server, each) for each in scripts)


def _load_alone(context: EngineContext, server: Server, sql: _Script) -> bool:
    """Run one schema's script, and deal with a rejected trigger or view. Return whether it has its views."""
    activation, views = sql.activation, sql.views
    schema, programs = activation.schema, activation.marks["programs"]
    try:
        what = f"programs and views of {schema}"
        server.load(context, [sql.before_views, views], what=what, schema=schema, short=True)
    except RunFailed as error:
        if remaining := _without_stale_trigger(context, server, sql, error):
            return _start_again(
                context, server, replace(activation, marks={"programs": remaining, "views": views})
            )
        if not view_names_in(views) or not is_missing_object(error):
            _tolerate_rejected_view(server, schema, views, error, lines_before=sql.before_views.count(b"\n"))
    else:
        create_invalid_views(context, server, schema, invalid_views_in(views))
        return True
    # A view has failed. Start again with the programs alone, which also drops the views created so far.
    _start_again(context, server, replace(activation, marks={"programs": programs}, like=""))
    return False


def _create_parked_triggers(
    context: EngineContext, server: Server, live: Schema, programs: bytes, *, alter: list[str], journal: str
) -> Schema:
    """Create the triggers of `programs` that `live` lacks while their tables are parked. Return the schema.

    `alter` first sets the schema's collation, which a trigger inherits. If a trigger is rejected, `activate`
    tries it again under the table's real name, and reports why it fails.
    """
    missing = loadable(server, without(programs, {("trigger", name) for name in live.triggers}))
    places = {
        table: (live.name, table.lower() if server.lower_case else table)
        for table in trigger_tables(missing).values()
    }
    if not places:
        return live
    with suppress(RunFailed), parking_for(context, server, places.values(), journal=journal) as parking:
        triggers = triggers_on(missing, {table: parking.name_of(place) for table, place in places.items()})
        sql = parking.around(script([use(live.name), *alter]) + triggers + b"\n")
        server.load(context, [sql], what=f"triggers of {live.name}", short=True)
    return read_schemas(context, server, live.name)[live.name]


def _titles_of(schema: Schema) -> set[Title]:
    """Return kind and name of each view, routine, event and trigger of a schema."""
    triggers = {("trigger", name) for name in schema.triggers}
    return triggers | {(kind.lower(), name) for kind, name in schema.unmovable}


def _without_orphaned_triggers(
    context: EngineContext, server: Server, live: Schema, programs: bytes
) -> bytes:
    """Return `programs` without the triggers whose tables are not in `live`, and warn about them.

    Somebody may have dropped a table meanwhile, or taken it out of a kept schema.
    """
    orphans = orphaned_triggers(loadable(server, programs), [*live.tables, *live.unread])
    if not orphans:
        return programs
    text = f"triggers of {live.name} are not created, because their tables are gone: {', '.join(orphans)}"
    context.reporter.emit(Warned("restore.trigger", text))
    return without(programs, {("trigger", name) for name in orphans})


def _tolerate_rejected_view(
    server: Server, schema: str, views: bytes, error: RunFailed, *, lines_before: int
) -> None:
    """Let the restore go on if the server has rejected a view and skipping objects is allowed; else raise.

    Setting `lists_all_views` makes `complete_views` try each missing view alone, and list those that fail.
    The view is found by the error's line number; the failed script had `lines_before` lines ahead of `views`.
    """
    rejection = rejection_in(error)
    if rejection is None:
        raise error
    view = view_at(views, rejection.line - lines_before)
    if not view:
        raise error
    if not server.omissions.allowed:
        raise object_failed(schema, "view", view, rejection.reason) from error
    server.omissions.lists_all_views = True


def is_missing_object(error: RunFailed) -> bool:
    """Return whether a statement failed because a table, column, routine or definer is missing."""
    return any(number in error.message for number in _MISSING_OBJECT)


def _without_stale_trigger(context: EngineContext, server: Server, sql: _Script, error: RunFailed) -> bytes:
    """If `error` is about a trigger whose column is gone, report it, and return the other programs of `sql`.

    A server keeps such a trigger but refuses to create it, so the caller retries without it. Return b"" for
    any other error. The trigger is found by the error's line number.
    """
    failure = _NO_COLUMN.search(error.message)
    if failure is None:
        return b""
    failed_line, reason = failure.groups()
    schema = sql.activation.schema
    units = [unit.data for unit in scan([sql.activation.marks["programs"]])]
    line = sql.clear.count(b"\n")
    for index, data in enumerate(units):
        line += data.count(b"\n")
        if line >= int(failed_line) and data.startswith((b"CREATE", b"/*!50003 CREATE")):
            name = f"trigger {next(iter(trigger_tables(data)), '')} in {schema}"
            statement = " ".join(data.decode(errors="replace").split())
            report_lack(context, server, Lack(LackKind.OBJECT, name, reason, f"{use(schema)}; {statement}"))
            return b"".join(units[:index] + units[index + 1 :])
    return b""
