"""Chooses what a dump holds: what was selected, as far as the login may read it. Changes nothing."""

# ruff: noqa: S608 - made of constants

from __future__ import annotations

import shlex
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cache
from typing import Any

from hasteward import EngineContext, InvalidInput, Refused, RunFailed, Selection, Warned
from hasteward_sql.formatting import some
from hasteward_sql.postgresql.collect.catalog import USER_SCHEMA, Globals, read_databases
from hasteward_sql.postgresql.collect.client import Login, json_queries, query, query_all
from hasteward_sql.postgresql.collect.lock import HOLDERS, require_free
from hasteward_sql.postgresql.dump import gaps
from hasteward_sql.postgresql.dump.incomplete import mark_of, unmarked
from hasteward_sql.postgresql.facts.encoding import printable
from hasteward_sql.postgresql.facts.marks import OWN_RECORD, RECORDS, Record, has_our_name
from hasteward_sql.postgresql.facts.quoting import identifier
from hasteward_sql.postgresql.facts.without_rows import Name, WithoutRows, check_pattern, shown, without_rows
from hasteward_sql.postgresql.names import BUILTIN_DATABASES

_SECONDS = 60
#: since this version a partitioned table can have a foreign key that is NOT VALID
_NOT_VALID_FROM = 18
_RELATIONS = f"FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace WHERE {USER_SCHEMA}"
_OWN = "c.oid NOT IN (SELECT objid FROM pg_depend WHERE classid = 'pg_class'::regclass AND deptype = 'e')"
_CONFIG = "c.oid IN (SELECT unnest(extconfig) FROM pg_extension)"
_ALL_TABLES = f"""
SELECT coalesce(json_agg(json_build_object('oid', c.oid, 'schema', nspname, 'name', relname,
 'partitioned', relkind = 'p',
 'children', array(SELECT inhrelid FROM pg_inherits WHERE inhparent = c.oid))), '[]')
{_RELATIONS} AND relkind IN ('r', 'p')
"""
_TABLES = f"{_ALL_TABLES} AND {_OWN}"
#: pg_dump never dumps their rows
_OF_EXTENSIONS = f"{_ALL_TABLES} AND NOT ({_OWN} OR {_CONFIG})"
_READS_ALL = "SELECT to_json(pg_has_role(to_regrole('pg_read_all_data')::oid, 'USAGE') IS TRUE)"
_READS_ALL_FROM = 14
_KEYS = """
SELECT coalesce(json_agg(json_build_object('name', conname, 'table', conrelid, 'into', confrelid)
 ORDER BY conname), '[]') FROM pg_constraint WHERE contype = 'f' AND conparentid = 0 AND convalidated
"""
_DUMPED = f"{_RELATIONS} AND relkind IN ('r', 'p', 'S') AND ({_OWN} OR {_CONFIG})"
#: pg_dump fails on what is `denied` and on the rows of what is `secured`, and passes over what is `hidden`
_REACH = f"""
SELECT json_build_object(
 'granted', EXISTS (SELECT {_DUMPED} AND has_table_privilege(c.oid, 'SELECT')
   AND NOT has_table_privilege('public', c.oid, 'SELECT')),
 'secured', array(SELECT ARRAY[nspname, relname] {_DUMPED} AND row_security_active(c.oid) ORDER BY 1),
 'denied', array(
  SELECT c.oid::regclass::text {_DUMPED}
   AND NOT (has_schema_privilege(n.oid, 'USAGE') AND has_table_privilege(c.oid, 'SELECT'))
  UNION ALL SELECT 'large object ' || oid FROM pg_largeobject_metadata
   WHERE NOT pg_has_role(lomowner, 'USAGE') AND NOT EXISTS (SELECT FROM aclexplode(lomacl)
     WHERE privilege_type = 'SELECT' AND (grantee = 0 OR pg_has_role(grantee, 'USAGE'))) ORDER BY 1),
 'hidden', array(
  SELECT format('subscription %I', subname) FROM pg_subscription
   WHERE subdbid = (SELECT oid FROM pg_database WHERE datname = current_database())
  UNION ALL SELECT format('the options of the user mapping of %I for server %I', usename, srvname)
   FROM pg_user_mappings WHERE umoptions IS NULL AND usename <> current_user ORDER BY 1))
"""


@dataclass(frozen=True, slots=True)
class Choice:
    """The databases to dump, template1 first as in pg_dumpall, and the names of those that cannot be dumped.

    `without_rows` is by database. `unseen` describes what the login may not read. `incomplete` are those
    that a restore has marked as loading. Without `unlogged_rows`, the dump is like that of a standby.
    `of_extensions` are, by database, the excluded tables whose rows pg_dump leaves out anyway.
    """

    databases: tuple[Mapping[str, Any], ...]
    excluded: tuple[str, ...]
    without_rows: Mapping[str, WithoutRows] = field(default_factory=dict)
    unseen: tuple[str, ...] = ()
    incomplete: tuple[str, ...] = ()
    unlogged_rows: bool = True
    of_extensions: Mapping[str, WithoutRows] = field(default_factory=dict)

    @property
    def names(self) -> list[str]:
        """The names of the databases."""
        return [str(row["datname"]) for row in self.databases]

    @property
    def sizes(self) -> list[tuple[str, int]]:
        """The names with their size on disk."""
        return [(str(row["datname"]), int(row["bytes"] or 0)) for row in self.databases]

    def excludes(self, database: str, table: Name) -> bool:
        """Whether the user has excluded the rows of this table."""
        kinds = self.without_rows, self.of_extensions
        return any(table in kind[database].tables for kind in kinds if database in kind)

    def only(self, names: Sequence[str]) -> Choice:
        """The same with only these databases."""
        return replace(self, databases=tuple(row for row in self.databases if row["datname"] in names))


def choose_databases(found: Globals) -> Choice:
    """Every database that accepts connections, except template0 and those that a restore has named."""
    databases: list[Mapping[str, Any]] = []
    excluded: list[str] = []
    for row in found.databases:
        name = str(row["datname"])
        ours = has_our_name(name, row["comment"])
        if row["datallowconn"] and row["datconnlimit"] != gaps.INVALID and not ours:
            databases.append(row)
        elif name != "template0":
            excluded.append(name)
    return Choice(tuple(databases), tuple(excluded))


def select(
    context: EngineContext,
    login: Login,
    major: int,
    found: Globals,
    selection: Selection,
    *,
    expected: gaps.Expected = tuple,
) -> Choice:
    """Apply `selection`; report what does not match it or cannot be read. For `expected`, see DumpOptions."""
    for pattern in selection.exclude_table_data:
        check_pattern(pattern)
    choice = choose_databases(found)
    if unknown := [name for name in selection.databases if name not in choice.names]:
        raise InvalidInput(
            f"--database: {login} has no database {', '.join(unknown)} that can be dumped",
            hint=f"name one that it has: {', '.join(choice.names)}",
            code="dump.no_such_database",
        )
    for name in selection.exclude_databases:
        if name not in {*choice.names, *choice.excluded}:
            context.reporter.emit(Warned("dump.no_match", f"--exclude-database {name} matches no database"))
    choice = replace(choice, excluded=tuple(filter(selection.holds, choice.excluded)))
    choice = choice.only([name for name in choice.names if selection.holds(name)])
    report_closed(context, found, choice, expected)
    if not login.superuser:
        choice = _within_reach(context, login, choice, selection, expected)
    if not choice.databases:
        raise InvalidInput(f"no database of {login} is left to dump", code="dump.no_such_database")
    if selection.exclude_table_data:
        choice = _without_rows(context, login, major, choice, selection.exclude_table_data)
    return _with_incomplete(context, login, found, choice) if any(map(mark_of, choice.databases)) else choice


def report_closed(
    context: EngineContext, found: Globals, choice: Choice, expected: gaps.Expected = tuple
) -> None:
    """Emit a gap for each database of the user that cannot be dumped."""
    for row in found.databases:
        if row["datname"] in choice.excluded and (gap := gaps.closed(row, expected)):
            context.reporter.emit(gap)


def _with_incomplete(context: EngineContext, login: Login, found: Globals, choice: Choice) -> Choice:
    """Raises Refused if their restore is still running."""
    holders, stored = query(context, login, f"SELECT json_build_array({HOLDERS}, {OWN_RECORD})")
    require_free(context, login, holders)
    record = Record.of(stored)
    return replace(
        choice,
        databases=tuple(unmarked(row, record, found) if mark_of(row) else row for row in choice.databases),
        incomplete=tuple(row["datname"] for row in choice.databases if mark_of(row)),
    )


def require_not_swapped(context: EngineContext, login: Login, found: Globals, choice: Choice) -> None:
    """After a dump: raise Refused if a restore or an undo has swapped one of its databases meanwhile."""
    if tuple(query(context, login, f"SELECT to_json({RECORDS})")) == found.records:
        return
    now = read_databases(context, login)
    for row in found.databases:
        name = row["datname"]
        if name in choice.names and now.get(name) != {"oid": int(row["oid"]), "comment": row["comment"]}:
            raise Refused(
                f"a restore or an undo has replaced database {name} during the backup; nothing was saved",
                hint="run the same command again",
                code="dump.swapped",
            )


def _within_reach(
    context: EngineContext, login: Login, choice: Choice, selection: Selection, expected: gaps.Expected
) -> Choice:
    """Leave out the databases of others that cannot be read whole. One that is owned or named is refused
    instead: a backup must not lose it because somebody has added a table.

    It is a gap if it was backed up before, or if grants show that it should be. A neighbour's is none.
    """
    readable, unseen, reported = [], ["the passwords of roles"], []
    reads_all = cache(lambda: query(context, login, _READS_ALL))
    for row in choice.databases:
        name, reach = str(row["datname"]), None
        ours = row["owned"] or name in selection.databases
        if mark_of(row) and row["datconnlimit"] == 0:
            why, remedy = "incomplete, and closed to all but superusers", "run its restore again"
        else:
            if row["bytes"] is not None:  # the size is known if we have CONNECT
                reach = _reach(context, login, name, selection.exclude_table_data)
            if reach and not (reach["denied"] or reach["secured"]):
                readable.append(name)
                unseen += [f"{what} in database {name}" for what in reach["hidden"]]
                continue
            why, remedy = _denial(login, name, reach)
            if ours:
                raise Refused(
                    f"database {name} cannot be dumped whole: {why}",
                    hint=f"{remedy}; or leave it out: --exclude-database {shlex.quote(name)}",
                    code="dump.rights",
                )
        unseen.append(f"database {name} ({why})")
        granted = reach["granted"] if reach else name not in BUILTIN_DATABASES and reads_all()
        if ours or (granted and name not in gaps.PROVIDER_DATABASES) or name in expected():
            context.reporter.emit(gaps.left_out(name, why, remedy))
            reported.append(unseen[-1])
    ordinary = "; ".join(what for what in unseen if what not in reported)
    text = f"{login.user} is not a superuser, so the backup lacks {ordinary}"
    context.reporter.emit(Warned("dump.unseen", text))
    return replace(choice.only(readable), unseen=tuple(unseen))


def _denial(login: Login, database: str, reach: Mapping[str, Any] | None) -> tuple[str, str]:
    """Why the user cannot dump it, and the remedy."""
    user = login.user
    role = identifier(user)
    if reach is None:
        grant = f"GRANT CONNECT ON DATABASE {identifier(database)} TO {role}"
        return f"{user} may not connect to it", f"{grant} (pg_hba.conf must admit it too)"
    denied = list(dict.fromkeys([*reach["denied"], *reach["secured"]]))
    if not reach["denied"]:
        flags = " ".join(f"--exclude-table-data {shlex.quote(table)}" for table in denied)
        remedy = f"ALTER ROLE {role} BYPASSRLS; or leave out the rows under row security: {flags}"
    elif all(what.startswith("large object ") for what in reach["denied"]):
        remedy = f"GRANT SELECT ON {denied[0].upper()} TO {role} (and on each other one)"
    elif login.major and login.major < _READS_ALL_FROM:
        remedy = f"grant {role} SELECT on them and USAGE on their schemas (row security needs BYPASSRLS)"
    else:
        remedy = f"GRANT pg_read_all_data TO {role} (row security needs BYPASSRLS)"
    return f"{user} may not read all of {some(denied)}", remedy


def _reach(context: EngineContext, login: Login, name: str, patterns: Sequence[str]) -> dict[str, Any] | None:
    """The answer to `_REACH`, without excluded rows; None if we may not connect."""
    try:
        reach, tables = query_all(context, login, (_REACH, _TABLES), database=name, seconds=_SECONDS)
    except RunFailed as error:
        if "pg_hba.conf" not in error.message:
            raise
        return None
    excluded = without_rows(name, tables, (), patterns).tables
    secured = [shown(table) for table in reach["secured"] if tuple(table) not in excluded]
    return printable({**reach, "secured": secured})


def _without_rows(
    context: EngineContext, login: Login, major: int, choice: Choice, patterns: Sequence[str]
) -> Choice:
    asked = json_queries(
        context, login, [(name, (_TABLES, _KEYS, _OF_EXTENSIONS)) for name in choice.names], seconds=_SECONDS
    )
    found, of_extensions = {}, {}
    for name, (tables, keys, members) in zip(choice.names, asked.run(context), strict=True):
        found[name] = without_rows(name, tables, keys, patterns)
        of_extensions[name] = without_rows(name, members, (), patterns)
    for pattern in patterns:
        if not any(pattern in rows.matched for rows in (*found.values(), *of_extensions.values())):
            context.reporter.emit(Warned("dump.no_match", f"--exclude-table-data {pattern} matches no table"))
    for name, key in ((name, key) for name, one in found.items() for key in one.keys):
        table = f"{name}.{shown(key.table)}"
        text = f"foreign key {printable(key.name)} of {table} refers to excluded rows of {shown(key.into)}"
        if key.partitioned and major < _NOT_VALID_FROM:
            raise Refused(
                f"{text}; on a partitioned table it could not be restored",
                hint=f"keep those rows, or add --exclude-table-data {shlex.quote(table)}",
                code="dump.foreign_key",
            )
        context.reporter.emit(Warned("dump.foreign_key", f"{text}; a restore creates it NOT VALID"))
    emptied = {name: rows for name, rows in found.items() if rows.tables}
    return replace(choice, without_rows=emptied, of_extensions=of_extensions)
