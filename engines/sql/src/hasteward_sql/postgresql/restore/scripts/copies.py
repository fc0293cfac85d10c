"""What makes a copy inert besides the edits of its dump (`edits.inert_copy`): its functions and settings."""

# ruff: noqa: S608 - every name and value is quoted

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping, Sequence
from typing import Final

from hasteward import Refused
from hasteward_sql.postgresql.collect.client import Login
from hasteward_sql.postgresql.facts.encoding import encoded
from hasteward_sql.postgresql.facts.manifest import SettingsEntry
from hasteward_sql.postgresql.facts.outside import (
    CHANNELS,
    STOPPED_BY_DEFINITIONS,
    is_wrapper,
    with_functions_to_disable,
)
from hasteward_sql.postgresql.facts.passwords import REMOVED, text_without_passwords
from hasteward_sql.postgresql.facts.quoting import byte_literal, do_block, literal
from hasteward_sql.postgresql.restore.model import DatabaseRestore
from hasteward_sql.postgresql.restore.scripts import attempts

OF_DATABASE: Final = (
    "FROM pg_subscription WHERE subdbid = (SELECT oid FROM pg_database WHERE datname = current_database())"
)
#: A database with a subscription cannot be dropped. Without its slot, the publisher is not contacted.
UNSUBSCRIBE: Final = (
    f"SELECT format('ALTER SUBSCRIPTION %I SET (slot_name = NONE)', subname) {OF_DATABASE} \\gexec\n"
    f"SELECT format('DROP SUBSCRIPTION %I', subname) {OF_DATABASE} \\gexec\n"
)

#: Put before the symbol of a C function, so that no library has it. The server's error shows it. Privileges
#: would stop neither a superuser nor a superuser's function, and a view would follow a new name.
_OFF = "off_in_this_copy_"
_FUNCTIONS = """pg_extension x JOIN pg_depend d ON d.refclassid = x.tableoid AND d.refobjid = x.oid
  AND d.deptype = 'e' AND d.classid = 'pg_proc'::regclass"""
_CALLING = " OR ".join(
    f"extname = {literal(channel.extension)} AND proname ~ {literal(f'^({channel.functions})$')}"
    for channel in CHANNELS
    if channel.functions
)
#: The body of an event trigger that disables an extension's functions as soon as it is created.
DISABLE_FUNCTIONS: Final = f"""
BEGIN
  UPDATE pg_proc p SET prosrc = '{_OFF}' || prosrc FROM {_FUNCTIONS}
    WHERE p.oid = d.objid AND probin IS NOT NULL AND NOT starts_with(prosrc, '{_OFF}') AND ({_CALLING}
      OR prorettype = 'fdw_handler'::regtype
      AND extname NOT IN ({", ".join(map(literal, STOPPED_BY_DEFINITIONS))}));
END
"""
#: The libraries of the disabled functions, by extension.
DISABLED: Final = f"""
SELECT coalesce(json_object_agg(extname, probin ORDER BY extname), '{{}}') FROM {_FUNCTIONS}
 JOIN pg_proc p ON p.oid = d.objid WHERE starts_with(prosrc, '{_OFF}')
"""
#: Errors of a query that needs what is off: a user mapping, a handler, a function, a file or an empty view.
_OFF_ERRORS = ("user mapping not found", "has no handler", "off_in_this_copy", "has not been populated")
#: The same, for a login whose messages may be in any language.
_OFF_CONDITIONS = b"undefined_object OR object_not_in_prerequisite_state OR undefined_file"
#: Errors of a scratch server's query that needs a foreign table, a connection or a view that stayed empty.
_ISOLATION_ERRORS = ("foreign table is restricted", "08001: ", "has not been populated")
_WAS_REMOVED = re.compile(rb"=.*(?:= *%s\b|:%s@)" % (REMOVED, REMOVED))
_REFRESH = b"REFRESH MATERIALIZED VIEW "


def notes(items: Sequence[DatabaseRestore], login: Login, *, force: bool) -> list[str]:
    """Return the plan's notes on what is off in each copy, as far as the manifest shows it.

    Raises Refused if a copy has functions that reach outside, which only a superuser can disable.
    """
    lines = []
    for item in items:
        if not item.copy:
            continue
        extensions = [row["name"] for row in item.entry["extensions"]]
        staying = [] if login.superuser else with_functions_to_disable(extensions)
        if staying:
            lines.append(_check_staying(item, login, staying, force=force))
        off = [f"subscription {name}" for name in item.subscriptions]
        off += [row.title for row in CHANNELS if row.extension in extensions and row.extension not in staying]
        off += [f"tables of {name}" for name in extensions if is_wrapper(name) and name not in staying]
        if off:
            lines.append(f"switched off in {item.name}: {', '.join(off)}")
    return lines


def _check_staying(item: DatabaseRestore, login: Login, extensions: Iterable[str], *, force: bool) -> str:
    """Refuse a copy whose `extensions` stay able to reach outside. With `force`, return a note instead."""
    risk = (
        f"the copy {item.name} could reach other servers through {', '.join(extensions)},"
        f" which {login.user} cannot switch off"
    )
    if not force:
        hint = "give a superuser with --db-user; --force leaves that on, without the passwords in its code"
        raise Refused(risk, hint=hint, code="restore.needs_superuser").forcible()
    return risk


def start_functions(database: str, libraries: Mapping[str, str]) -> list[str]:
    """Return the result's lines for the answer to `DISABLED`."""
    titles = {channel.extension: channel.title for channel in CHANNELS}
    return [
        f"{titles.get(extension, f'tables of {extension}')} in {database}, as superuser: UPDATE pg_proc"
        f" SET prosrc = replace(prosrc, '{_OFF}', '') WHERE probin = {literal(library)};"
        for extension, library in libraries.items()
    ]


def settings_without_passwords(settings: Iterable[SettingsEntry]) -> list[SettingsEntry]:
    """Return the dumped `settings` of a database without the passwords of connection strings and URLs."""
    return [{**row, "config": list(map(text_without_passwords, row["config"]))} for row in settings]


def start_settings(item: DatabaseRestore) -> list[str]:
    """Return the result's line for each setting of the copy `item` that has lost its password."""
    settings = (setting for row in item.entry["settings"] for setting in row["config"])
    names = [setting.partition("=")[0] for setting in settings if _WAS_REMOVED.search(encoded(setting))]
    return [f"the password in setting {name} in {item.name}: set it as in the original" for name in names]


def needs_what_is_off(error: str) -> bool:
    """Return whether this `error` of a view's refresh comes from something that is off in the copy."""
    return any(words in error for words in _OFF_ERRORS)


def needs_what_is_isolated(error: str) -> bool:
    """Return whether this `error` of a view's refresh comes from the isolation of a scratch server."""
    return any(words in error for words in _ISOLATION_ERRORS)


def attempt_refresh(statement: bytes) -> bytes:
    """Let the refresh of a view fail if it needs what is off, and note the view in `attempts.Notes.OFF`."""
    if not statement.startswith(_REFRESH):
        return statement
    view = byte_literal(statement.removeprefix(_REFRESH).removesuffix(b";\n"))
    note = attempts.note("view_name", attempts.Notes.OFF).encode()
    body = b"DECLARE view_name text := %s; BEGIN %s EXCEPTION WHEN %s THEN %s END"
    return do_block(body % (view, statement, _OFF_CONDITIONS, note))


def start_view(database: str, view: str) -> str:
    """Return the result's line for a materialized view that is empty because it reads what is off."""
    start = f"REFRESH MATERIALIZED VIEW {view};"
    return f"materialized view {view} in {database}, once what it reads is on: {start}"
