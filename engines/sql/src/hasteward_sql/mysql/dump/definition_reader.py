"""Reads the stored programs and the views of schemas, with few clients for many schemas."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from contextlib import suppress
from typing import NamedTuple

from hasteward import EngineContext, RunFailed, Unproven, Warned, download, rounded_size, some_of
from hasteward_sql.mysql.collect.catalog import Schema, read_account_names
from hasteward_sql.mysql.collect.client import Server
from hasteward_sql.mysql.collect.views import View, read_views, views_sql
from hasteward_sql.mysql.dump.dump_program import dump_command, fits_command_line, programs_options
from hasteward_sql.mysql.dump.schema_splitter import END_MARKER, split_programs
from hasteward_sql.mysql.facts.quoting import account

NO_PROGRAMS = b"-- no programs\n"
NO_VIEWS = b"-- no views\n"
_MAX_BYTES_IN_MEMORY = 64 * 1024 * 1024


class Definitions(NamedTuple):
    """The SQL of a schema's triggers, routines and events, and that of its views."""

    programs: bytes
    views: bytes


def read_definitions(
    context: EngineContext,
    server: Server,
    schemas: Sequence[Schema],
    *,
    accounts: Collection[tuple[str, str | None]] = (),
) -> Iterator[Definitions]:
    """Yield the definitions of each of `schemas`, in their order. Warn of invalid views.

    An error is raised in the turn of the schema that it is about. `accounts` are the existing users and
    hosts, and are read if not given. They are needed because the definer of a view may have been dropped.
    """
    programs = _programs_together(context, server, schemas)
    with_views = [schema for schema in schemas if schema.views]
    views = read_views(context, server, with_views)
    if with_views and not accounts:
        accounts = read_account_names(context, server)
    existing = {account(user, host) for user, host in accounts}
    for schema in schemas:
        yield Definitions(
            programs.pop(schema.name, b"") or read_programs(context, server, schema),
            _views_sql(context, schema, next(views), existing) if schema.views else NO_VIEWS,
        )


def _views_sql(context: EngineContext, schema: Schema, views: list[View], accounts: Collection[str]) -> bytes:
    invalid = [f"{view.name} ({view.invalid})" for view in views if view.invalid]
    if invalid:
        text = f"views of {schema.name} refer to missing objects: {', '.join(invalid)}"
        context.reporter.emit(Warned("dump.broken_views", f"{text}; they are saved as they are"))
    return views_sql(views, accounts)


def _has_programs(schema: Schema) -> bool:
    return bool(schema.triggers or schema.routines or schema.events)


def _programs_together(context: EngineContext, server: Server, schemas: Sequence[Schema]) -> dict[str, bytes]:
    """Return, by schema, what `read_programs` would, from shared runs of the dump program.

    The schemas of a run that fails are missing. Each is then read alone, which shows the one at fault.
    """
    programs: dict[str, bytes] = {}
    for has_events in (False, True):
        group = [schema for schema in schemas if _has_programs(schema) and bool(schema.events) == has_events]
        names = [schema.name for schema in group]
        options = programs_options(server, group)
        if len(group) > 1 and fits_command_line(options):
            with suppress(RunFailed, Unproven):
                dump = dump_to_memory(context, server, options, f"the programs of {some_of(names)}")
                programs |= split_programs(dump, names)
    return programs


def read_programs(context: EngineContext, server: Server, schema: Schema) -> bytes:
    """Return the SQL that creates the triggers, routines and events of `schema`."""
    if not _has_programs(schema):
        return NO_PROGRAMS
    options = programs_options(server, [schema])
    return dump_to_memory(context, server, options, f"the programs of {schema.name}")


def dump_to_memory(context: EngineContext, server: Server, options: list[str], what: str) -> bytes:
    """Run the dump program and return its output. Raise Unproven if that is too large or is cut off."""
    output = bytearray()

    def keep(data: bytes | memoryview) -> None:
        if len(output) + len(data) > _MAX_BYTES_IN_MEMORY:
            raise Unproven(f"{what} are more than {rounded_size(_MAX_BYTES_IN_MEMORY)}")
        output.extend(data)

    argv, feed = dump_command(server, options)
    with server.naming_option_files():
        download(context, server.place, argv, keep, what=what, algorithm=server.algorithm, feed=feed)
    if END_MARKER not in output[-512:]:
        raise Unproven(f"{what} do not end with {END_MARKER.decode()!r}", code="proof.end_marker")
    return bytes(output)
