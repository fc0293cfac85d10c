"""Chooses what a dump holds: what was selected, as far as the login may read it. Changes nothing."""

# ruff: noqa: S608 - made of constants

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cache
from typing import Any

from hasteward import EngineContext, InvalidInput, Refused, RunFailed, Selection, Warned
from hasteward_sql.formatting import some
from hasteward_sql.postgresql.collect.catalog import USER_SCHEMA, ServerGlobals, read_databases
from hasteward_sql.postgresql.collect.client import Login, json_queries, query, query_all
from hasteward_sql.postgresql.collect.lock import HOLDERS, require_free
from hasteward_sql.postgresql.dump import gaps
from hasteward_sql.postgresql.dump.incomplete import mark_of, unmarked
from hasteward_sql.postgresql.facts.encoding import printable
from hasteward_sql.postgresql.facts.excluded_rows import (
    LARGE_OBJECTS,
    ExcludedRows,
    ForeignKey,
    Name,
    Row,
    check_pattern,
    excluding,
    is_one_line,
    shown,
    without_rows,
)
from hasteward_sql.postgresql.facts.marks import OWN_RECORD, RECORDS, RestoreRecord, has_our_name
from hasteward_sql.postgresql.facts.quoting import identifier
from hasteward_sql.postgresql.names import BUILTIN_DATABASES, PASSWORDS

_SECONDS = 60
_RELATIONS = f"FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace WHERE {USER_SCHEMA}"
_NOT_IN_EXTENSION = (
    "c.oid NOT IN (SELECT objid FROM pg_depend WHERE classid = 'pg_class'::regclass AND deptype = 'e')"
)
_CONFIG = "c.oid IN (SELECT unnest(extconfig) FROM pg_extension)"
_ALL_TABLES = f"""
SELECT coalesce(json_agg(json_build_object('oid', c.oid, 'schema', nspname, 'name', relname,
 'partitioned', relkind = 'p',
 'children', array(SELECT inhrelid FROM pg_inherits WHERE inhparent = c.oid))), '[]')
{_RELATIONS} AND relkind IN ('r', 'p')
"""
_TABLES = f"{_ALL_TABLES} AND {_NOT_IN_EXTENSION}"
_TABLES_WITH_CONFIG = f"{_ALL_TABLES} AND ({_NOT_IN_EXTENSION} OR {_CONFIG})"
#: the tables of extensions whose rows pg_dump never dumps
_OF_EXTENSIONS = f"{_ALL_TABLES} AND NOT ({_NOT_IN_EXTENSION} OR {_CONFIG})"
_IN_READ_ALL = "pg_has_role(to_regrole('pg_read_all_data')::oid, 'USAGE') IS TRUE"
_READS_ALL = f"SELECT to_json({_IN_READ_ALL})"
_READS_ALL_FROM = 14
_KEYS = """
SELECT coalesce(json_agg(json_build_object('name', conname, 'table', conrelid, 'into', confrelid)
 ORDER BY conname), '[]') FROM pg_constraint WHERE contype = 'f' AND conparentid = 0 AND convalidated
"""
_DUMPED = f"{_RELATIONS} AND relkind IN ('r', 'p', 'S') AND ({_NOT_IN_EXTENSION} OR {_CONFIG})"
#: pg_dump fails on what is `denied`, on the rows of what is `secured`, and on the `large_objects`. It passes
#: over what is `hidden`. It reads partitions, to which the row security of their table does not apply.
#: Since PostgreSQL 19, pg_read_all_data includes large objects.
_ACCESS_SQL = f"""
SELECT json_build_object(
 'granted', EXISTS (SELECT {_DUMPED} AND has_table_privilege(c.oid, 'SELECT')
   AND NOT has_table_privilege('public', c.oid, 'SELECT')),
 'secured', array(SELECT ARRAY[nspname, relname] {_DUMPED} AND relkind = 'r' AND row_security_active(c.oid)
   ORDER BY 1),
 'denied', array(SELECT c.oid::regclass::text {_DUMPED}
   AND NOT (has_schema_privilege(n.oid, 'USAGE') AND has_table_privilege(c.oid, 'SELECT')) ORDER BY 1),
 'large_objects', array(SELECT DISTINCT pg_get_userbyid(lomowner) FROM pg_largeobject_metadata
   WHERE NOT pg_has_role(lomowner, 'USAGE') AND NOT EXISTS (SELECT FROM aclexplode(lomacl)
     WHERE privilege_type = 'SELECT' AND (grantee = 0 OR pg_has_role(grantee, 'USAGE')))
   AND NOT (current_setting('server_version_num')::int >= 190000 AND {_IN_READ_ALL}) ORDER BY 1),
 'hidden', array(
  SELECT format('subscription %I', subname) FROM pg_subscription
   WHERE subdbid = (SELECT oid FROM pg_database WHERE datname = current_database())
  UNION ALL SELECT format('the options of the user mapping of %I for server %I', usename, s.srvname)
   FROM pg_user_mappings JOIN pg_foreign_server s ON s.oid = srvid
   WHERE umoptions IS NULL AND NOT CASE umuser WHEN 0 THEN pg_has_role(srvowner, 'USAGE')
    ELSE usename = current_user
     AND (pg_has_role(srvowner, 'USAGE') OR has_server_privilege(s.oid, 'USAGE')) END
  ORDER BY 1))
"""


@dataclass(frozen=True, slots=True)
class _Access:
    """What a login that is no superuser can read in a database; see `_ACCESS_SQL`."""

    #: whether it has been granted any table
    granted: bool
    denied: list[str]
    secured: list[list[str]]
    #: the owners of the large objects that it may not read
    large_objects: list[str]
    hidden: list[str]

    @property
    def obstacles(self) -> list[str]:
        """The objects that keep pg_dump from dumping the database, even without their rows."""
        # pg_dump gets one name on each line, so it cannot be told to leave out the rows of the others.
        unnamable = [(schema, name) for schema, name in self.secured if not is_one_line((schema, name))]
        return [*printable(self.denied), *map(shown, unnamable)]


@dataclass(frozen=True, slots=True)
class Choice:
    """The databases and rows that a dump contains."""

    #: the catalog rows of the databases to dump; template1 comes first, as in pg_dumpall
    databases: tuple[Mapping[str, Any], ...]
    #: the databases that cannot be dumped
    excluded: tuple[str, ...]
    #: by database, the tables whose rows the user has excluded, or the login may not read
    without_rows: Mapping[str, ExcludedRows] = field(default_factory=dict)
    #: describes what the login may not read
    unseen: tuple[str, ...] = ()
    #: the databases that a restore has not finished loading
    incomplete: tuple[str, ...] = ()
    #: if false, unlogged tables are dumped empty, as on a standby
    unlogged_rows: bool = True
    #: by database, the excluded tables of extensions, whose rows pg_dump leaves out anyway
    of_extensions: Mapping[str, ExcludedRows] = field(default_factory=dict)
    #: for a comparison of one database: if there are any, only these tables and sequences are dumped
    relations: tuple[Name, ...] = ()

    @property
    def names(self) -> list[str]:
        """The names of the databases."""
        return [str(row["datname"]) for row in self.databases]

    @property
    def sizes(self) -> list[tuple[str, int]]:
        """The name of each database, with its size on disk in bytes; 0 if that is unknown."""
        return [(str(row["datname"]), int(row["bytes"] or 0)) for row in self.databases]

    def excludes(self, database: str, table: Name) -> bool:
        """Whether the user has excluded the rows of this table."""
        for exclusions in (self.without_rows, self.of_extensions):
            if database in exclusions and table in exclusions[database].tables:
                return True
        return False

    def only(self, names: Sequence[str]) -> Choice:
        """Return a copy that dumps only the databases in `names`."""
        return replace(self, databases=tuple(row for row in self.databases if row["datname"] in names))


def choose_databases(found: ServerGlobals) -> Choice:
    """Choose every database that accepts connections, except a restore's staging and kept databases.

    The other databases are listed as excluded, apart from template0.
    """
    databases: list[Mapping[str, Any]] = []
    excluded: list[str] = []
    for row in found.databases:
        name = str(row["datname"])
        belongs_to_restore = has_our_name(name, row["comment"])
        if (
            row["datallowconn"]
            and row["datconnlimit"] != gaps.DROPPING_CONNECTION_LIMIT
            and not belongs_to_restore
        ):
            databases.append(row)
        elif name != "template0":
            excluded.append(name)
    return Choice(tuple(databases), tuple(excluded))


def select(
    context: EngineContext,
    login: Login,
    major: int,  # noqa: ARG001  released engines pass it
    found: ServerGlobals,
    selection: Selection,
    *,
    expected: gaps.Expected = tuple,
) -> Choice:
    """Choose what to dump according to the user's `selection` and the login's privileges.

    Names that match nothing, and databases that cannot be read, are reported. `expected` returns the
    databases that the last backup contained; leaving one of them out is a gap.
    """
    for pattern in selection.exclude_table_data:
        check_pattern(pattern)
    choice = choose_databases(found)
    _check_names(context, login, choice, selection)
    choice = replace(choice, excluded=tuple(filter(selection.holds, choice.excluded)))
    choice = choice.only([name for name in choice.names if selection.holds(name)])
    report_closed(context, found, choice, expected)
    choice = replace(choice, unseen=() if found.has_passwords else (PASSWORDS,))
    access: dict[str, _Access] = {}
    if not login.superuser:
        access = _read_access(context, login, choice)
        choice = _limit_to_readable(context, login, choice, access, selection=selection, expected=expected)
    if not choice.databases:
        raise InvalidInput(f"no database of {login} is left to dump", code="dump.no_such_database")
    if selection.exclude_table_data:
        choice = _exclude_table_data(context, login, choice, selection.exclude_table_data)
    for name in choice.names:
        if name in access:
            choice = _without_hidden(context, login, choice, name, access[name])
    if any(mark_of(row) for row in choice.databases):
        choice = _with_incomplete(context, login, found, choice)
    return choice


def _check_names(context: EngineContext, login: Login, choice: Choice, selection: Selection) -> None:
    """Raise InvalidInput for a selected database that cannot be dumped, and warn of an unknown exclusion."""
    if unknown := [name for name in selection.databases if name not in choice.names]:
        raise InvalidInput(
            f"--database: {login} has no database {', '.join(unknown)} that can be dumped",
            hint=f"name one that it has: {', '.join(choice.names)}",
            code="dump.no_such_database",
        )
    for name in selection.exclude_databases:
        if name not in {*choice.names, *choice.excluded}:
            context.reporter.emit(Warned("dump.no_match", f"--exclude-database {name} matches no database"))


def report_closed(
    context: EngineContext, found: ServerGlobals, choice: Choice, expected: gaps.Expected = tuple
) -> None:
    """Report a gap in the backup for each database that is expected in it but allows no connections.

    `choice.excluded` are the databases that cannot be dumped. A database is expected if the login owns it, or
    if the last backup had it; `expected` returns the names in that backup.
    """
    for row in found.databases:
        if row["datname"] not in choice.excluded:
            continue
        if gap := gaps.closed_database_gap(row, expected):
            context.reporter.emit(gap)


def _with_incomplete(
    context: EngineContext, login: Login, server_globals: ServerGlobals, choice: Choice
) -> Choice:
    """Return `choice` prepared for dumping the databases that an interrupted restore has left half loaded.

    They are listed as `incomplete`, and their catalog rows lose the load's temporary owner and settings.
    Raises Refused if a session holds the restore lock, because the restore is then still running.
    """
    holders, stored = query(context, login, f"SELECT json_build_array({HOLDERS}, {OWN_RECORD})")
    require_free(context, login, holders)
    record = RestoreRecord.of(stored)
    return replace(
        choice,
        databases=tuple(
            unmarked(row, record, server_globals) if mark_of(row) else row for row in choice.databases
        ),
        incomplete=tuple(row["datname"] for row in choice.databases if mark_of(row)),
    )


def require_not_swapped(context: EngineContext, login: Login, found: ServerGlobals, choice: Choice) -> None:
    """Raise Refused if a restore or an undo has replaced one of the chosen databases during the dump.

    `found` holds the catalogs from before the dump, which would no longer describe the dumped content.
    """
    if tuple(query(context, login, f"SELECT to_json({RECORDS})")) == found.records:  # no restore since then
        return
    current = read_databases(context, login)
    for row in found.databases:
        name = row["datname"]
        if name in choice.names and current.get(name) != {"oid": int(row["oid"]), "comment": row["comment"]}:
            raise Refused(
                f"a restore or an undo has replaced database {name} during the backup; nothing was saved",
                hint="run the same command again",
                code="dump.swapped",
            )


def _read_access(context: EngineContext, login: Login, choice: Choice) -> dict[str, _Access]:
    """Return what the login can read in each of the chosen databases to which it can connect."""
    # The size is known if we have CONNECT.
    rows = [row for row in choice.databases if row["bytes"] is not None and not _is_being_loaded(row)]
    return _read_access_in(context, login, [str(row["datname"]) for row in rows]) if rows else {}


def _read_access_in(context: EngineContext, login: Login, names: Sequence[str]) -> dict[str, _Access]:
    """Ask all databases with one psql. If pg_hba.conf closes one of them, ask each by itself."""
    asked = [(name, (_ACCESS_SQL,)) for name in names]
    try:
        answers = json_queries(context, login, asked, seconds=_SECONDS).run(context)
    except RunFailed as error:
        if "pg_hba.conf" not in error.message:
            raise
        access: dict[str, _Access] = {}
        for name in names if len(names) > 1 else ():
            access |= _read_access_in(context, login, [name])
        return access
    return {name: _Access(**answer) for name, (answer,) in zip(names, answers, strict=True)}


def _is_being_loaded(row: Row) -> bool:
    """Return whether a restore has not finished loading a database, which only superusers can then enter."""
    return bool(mark_of(row)) and row["datconnlimit"] == 0


def _limit_to_readable(
    context: EngineContext,
    login: Login,
    choice: Choice,
    access_by_name: Mapping[str, _Access],
    *,
    selection: Selection,
    expected: gaps.Expected,
) -> Choice:
    """Return `choice` without the databases that a non-superuser cannot dump. Raise Refused if none is left.

    Such a database is a gap if the login owns it, if the user has named it, if the last backup had it
    (`expected`), or if the login has been granted a part of it or pg_read_all_data. Any other database is
    taken for another tenant's, and only mentioned in a warning.
    """
    readable = []
    unseen = list(choice.unseen)
    ordinary = list(choice.unseen)
    missing = []
    reads_all = cache(lambda: query(context, login, _READS_ALL))
    for row in choice.databases:
        name = str(row["datname"])
        access = access_by_name.get(name)
        if access and not access.obstacles:
            readable.append(name)
            continue
        why, remedy = _explain_denial(login, row, access)
        unseen.append(f"database {name} ({why})")
        is_required = row["owned"] or name in selection.databases
        has_grants = access.granted if access else name not in BUILTIN_DATABASES and reads_all()
        if is_required or (has_grants and name not in gaps.PROVIDER_DATABASES) or name in expected():
            missing.append(gaps.missing_database_gap(name, why, remedy))
        else:
            ordinary.append(unseen[-1])
    if missing and not readable:
        raise Refused(f"nothing can be saved: {missing[0].text}", hint=missing[0].hint, code="dump.rights")
    for gap in missing:
        context.reporter.emit(gap)
    if ordinary:
        text = f"{login.user} is not a superuser, so the backup lacks {'; '.join(ordinary)}"
        context.reporter.emit(Warned("dump.unseen", f"{text}; keep these elsewhere"))
    return replace(choice.only(readable), unseen=tuple(unseen))


def _explain_denial(login: Login, row: Row, access: _Access | None) -> tuple[str, str]:
    """Return why the user cannot dump the database in `row`, and how to fix that.

    An `access` of None means that the user cannot connect.
    """
    user = login.user
    role = identifier(user)
    if _is_being_loaded(row):
        return "incomplete, and closed to all but superusers", "run its restore again"
    if access is None:
        grant = f"GRANT CONNECT ON DATABASE {identifier(row['datname'])} TO {role}"
        return f"{user} may not connect to it", f"{grant} (pg_hba.conf must admit it too)"
    if login.major and login.major < _READS_ALL_FROM:
        remedy = f"grant {role} SELECT on them and USAGE on their schemas (row security needs BYPASSRLS)"
    else:
        remedy = f"GRANT pg_read_all_data TO {role} (row security needs BYPASSRLS)"
    return f"{user} may not read all of {some(access.obstacles)}", remedy


def _without_hidden(
    context: EngineContext, login: Login, choice: Choice, database: str, access: _Access
) -> Choice:
    """Report a gap for all that the server hides from the login in `database`, unless it is excluded.

    Return `choice` without the hidden rows, on which pg_dump would fail.
    """
    unseen = list(choice.unseen)
    for what in printable(access.hidden):
        context.reporter.emit(gaps.hidden_object_gap(database, what))
        unseen.append(f"{what} in database {database}")
    choice = replace(choice, unseen=tuple(unseen))
    hidden: list[Name] = [(schema, name) for schema, name in access.secured]
    if access.large_objects:
        hidden.append(LARGE_OBJECTS)
    hidden = [table for table in hidden if not choice.excludes(database, table)]
    if not hidden:
        return choice
    for table in hidden:
        owners = printable(access.large_objects)
        context.reporter.emit(gaps.hidden_rows_gap(database, table, login.user, large_object_owners=owners))
    by_user = choice.without_rows.get(database, ExcludedRows())
    excluded = excluding({*by_user.tables, *hidden}, *read_dumped_tables(context, login, database))
    warn_of_foreign_keys(context, database, [key for key in excluded.keys if key not in by_user.keys])
    return replace(choice, without_rows={**choice.without_rows, database: excluded})


def _exclude_table_data(
    context: EngineContext, login: Login, choice: Choice, patterns: Sequence[str]
) -> Choice:
    """Return `choice` with the tables that match the `patterns` of ``--exclude-table-data``."""
    statements = [(name, (_TABLES, _KEYS, _OF_EXTENSIONS)) for name in choice.names]
    results = json_queries(context, login, statements, seconds=_SECONDS).run(context)
    of_users = {}
    of_extensions = {}
    matched: set[str] = set()
    for name, (tables, keys, extension_tables) in zip(choice.names, results, strict=True):
        of_users[name] = without_rows(name, tables, keys, patterns)
        of_extensions[name] = without_rows(name, extension_tables, (), patterns)
        matched.update(of_users[name].matched, of_extensions[name].matched)
    for pattern in patterns:
        if pattern not in matched:
            context.reporter.emit(Warned("dump.no_match", f"--exclude-table-data {pattern} matches no table"))
    for name, excluded in of_users.items():
        warn_of_foreign_keys(context, name, excluded.keys)
    emptied = {name: excluded for name, excluded in of_users.items() if excluded.tables}
    return replace(choice, without_rows=emptied, of_extensions=of_extensions)


def read_dumped_tables(context: EngineContext, login: Login, database: str) -> tuple[list[Row], list[Row]]:
    """Return the catalog rows of the tables whose rows pg_dump reads, and those of the foreign keys."""
    tables, keys = query_all(
        context, login, (_TABLES_WITH_CONFIG, _KEYS), database=database, seconds=_SECONDS
    )
    return tables, keys


def warn_of_foreign_keys(context: EngineContext, database: str, keys: Sequence[ForeignKey]) -> None:
    """Warn about each foreign key that refers to excluded rows, because a restore creates it NOT VALID."""
    for key in keys:
        table = f"{database}.{shown(key.table)}"
        text = f"foreign key {printable(key.name)} of {table} refers to excluded rows of {shown(key.into)}"
        context.reporter.emit(Warned("dump.foreign_key", f"{text}; a restore creates it NOT VALID"))
