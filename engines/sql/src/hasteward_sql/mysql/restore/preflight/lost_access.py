# ruff: noqa: S608 - every name and value goes through quoting.py
"""Finds the accounts that lose access when a restore or an undo replaces schemas.

Grants belong to names, and existing accounts are never changed. So access is lost in only two ways: an object
with a grant of its own is missing afterwards, or a restored account intercepts the logins of another.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from hasteward import EngineContext, RestoreSource, some_of
from hasteward_sql import lost_access
from hasteward_sql.mysql.collect.accounts import split_account_name
from hasteward_sql.mysql.collect.catalog import Schema, account_name, read_account_names
from hasteward_sql.mysql.collect.client import Flavour, Server, as_hex
from hasteward_sql.mysql.facts.account_rights import intercepts
from hasteward_sql.mysql.facts.manifest import catalog_of
from hasteward_sql.mysql.facts.quoting import text_literal
from hasteward_sql.mysql.facts.scanner import ANY_NAME, unquoted

_TABLE = "table"
_DEFINITION = re.compile(
    rb"\b(VIEW|FUNCTION|PROCEDURE) (?:IF NOT EXISTS )?(?:%b\.)?(%b)" % (ANY_NAME, ANY_NAME)
)


class SchemaObject(NamedTuple):
    """A table, view, function or procedure. Its `name` is in lower case, because servers may ignore case."""

    kind: str
    name: str


class ObjectGrant(NamedTuple):
    """The `accounts` have a grant on the object `name` of a live schema, directly or through a role."""

    schema: str
    kind: str
    name: str
    accounts: frozenset[str]

    def is_among(self, objects: Collection[SchemaObject]) -> bool:
        """Return whether the object is one of `objects`. A view may have taken a table's place."""
        name = self.name.lower()
        kinds = (_TABLE, "view") if self.kind in {_TABLE, "view"} else (self.kind,)
        return any(SchemaObject(kind, name) in objects for kind in kinds)


@dataclass(frozen=True, slots=True)
class AccessCheck:
    """The `lines` about lost access, and the plan's notes on the `limits` of this check."""

    lines: Sequence[str] = ()
    limits: Sequence[str] = ()
    #: The grants whose objects are looked for only once the restore has ended.
    postponed: Sequence[ObjectGrant] = ()

    @property
    def notes(self) -> list[str]:
        """The plan's notes; none if nobody loses anything."""
        return [*self.lines, *self.limits]

    def report(self, context: EngineContext, schemas: Mapping[str, Schema]) -> None:
        """Warn of the access that is lost, now that the server has these `schemas`."""
        objects = {name: _objects_of(schema) for name, schema in schemas.items()}
        lost = [grant for grant in self.postponed if not grant.is_among(objects.get(grant.schema, ()))]
        lost_access.warn(context, [*self.lines, *_describe(lost)])


def _objects_of(schema: Schema) -> set[SchemaObject]:
    objects = objects_in([*schema.tables, *schema.unread])
    objects.update(SchemaObject("view", name.lower()) for name in schema.views)
    objects.update(SchemaObject(kind.lower(), name.lower()) for kind, name in schema.routines)
    return objects


def objects_in(tables: Iterable[str], *definitions: bytes) -> set[SchemaObject]:
    """Return the `tables`, and the views and routines that the SQL in `definitions` creates."""
    objects = {SchemaObject(_TABLE, name.lower()) for name in tables}
    for sql in definitions:
        for kind, name in _DEFINITION.findall(sql):
            objects.add(SchemaObject(kind.decode().lower(), unquoted(name).lower()))
    return objects


def _grantee(server: Server, user: object, host: object) -> str:
    """Return the name of an account in the grant tables. In MariaDB, a role has an empty host."""
    is_role = server.flavour is Flavour.MARIADB and not host
    return account_name(str(user), None if is_role else str(host or ""))


def _read_grants(context: EngineContext, server: Server, schemas: Sequence[Schema]) -> list[ObjectGrant]:
    """Return the grants on single objects that exist in the live `schemas`."""
    if not schemas or not server.sees_accounts:
        return []
    live = {schema.name: schema for schema in schemas}
    in_schemas = f"Db IN ({', '.join(map(text_literal, live))})"
    selects = []
    for table, kind, name in (
        ("tables_priv", "'table'", "Table_name"),
        ("procs_priv", "Routine_type", "Routine_name"),
    ):
        columns = ", ".join(map(as_hex, ("Db", kind, name, "User", "Host")))
        selects.append(f"SELECT {columns} FROM mysql.{table} WHERE {in_schemas}")
    rows = server.rows(context, " UNION ALL ".join(selects))
    members = _read_members(context, server) if rows else {}
    objects = {name: _objects_of(schema) for name, schema in live.items()}
    grants = []
    for schema, object_kind, object_name, user, host in rows:
        accounts = _with_members(_grantee(server, user, host), members)
        grant = ObjectGrant(str(schema), str(object_kind).lower(), str(object_name), accounts)
        # The grant on a dropped table stays, and gives access to nothing.
        if grant.is_among(objects.get(grant.schema, ())):
            is_view = grant.kind == _TABLE and grant.name in live[grant.schema].views
            grants.append(grant._replace(kind="view") if is_view else grant)
    return grants


def _read_members(context: EngineContext, server: Server) -> Mapping[str, set[str]]:
    """Return the members of each role. In MariaDB, its creator only administers it."""
    columns = ("FROM_USER", "FROM_HOST", "TO_USER", "TO_HOST")
    table = "mysql.role_edges"
    if server.flavour is Flavour.MARIADB:
        columns = ("Role", "''", "User", "Host")
        table = "mysql.roles_mapping WHERE Admin_option = 'N'"
    elif server.release < (8,):
        return {}
    members = defaultdict(set)
    for role, role_host, user, host in server.rows(
        context, f"SELECT {', '.join(map(as_hex, columns))} FROM {table}"
    ):
        members[_grantee(server, role, role_host)].add(_grantee(server, user, host))
    return members


def _with_members(account: str, members: Mapping[str, set[str]]) -> frozenset[str]:
    """Return `account`, and if it is a role, its direct and indirect members."""
    reached = {account}
    unvisited = [account]
    while unvisited:
        new = members.get(unvisited.pop(), set()) - reached
        reached |= new
        unvisited += new
    return frozenset(reached)


def _describe(lost: Iterable[ObjectGrant]) -> list[str]:
    """Return a line for each group of accounts that lose the same objects. No account is left out."""
    objects_by_account = defaultdict(set)
    for grant in lost:
        for account in grant.accounts:
            objects_by_account[account].add(f"{grant.kind} {grant.schema}.{grant.name}")
    groups = defaultdict(list)
    for account, objects in sorted(objects_by_account.items()):
        groups[some_of(sorted(objects))].append(account)
    lines = []
    for listed, accounts in groups.items():
        who = f"account {accounts[0]} loses" if len(accounts) == 1 else f"accounts {', '.join(accounts)} lose"
        lines.append(f"{who} access to {listed}, which will be missing")
    return lines


def _unseen_notes(server: Server, schemas: Sequence[Schema]) -> list[str]:
    """Return a note if the login cannot read the grants on routines, which the server drops in a swap."""
    names = [schema.name for schema in schemas if schema.routines]
    if server.sees_accounts or not names:
        return []
    return [f"{server.user} cannot see accounts, so grants on single routines of {some_of(names)} are lost"]


def _intercepted_logins(context: EngineContext, server: Server, new_accounts: Sequence[str]) -> list[str]:
    """Name the accounts whose clients will meet one of the `new_accounts` instead."""
    existing = read_account_names(context, server) if new_accounts else []
    lines = []
    for new_account in new_accounts:
        new_user, new_host = split_account_name(new_account)
        lines += [
            f"account {account_name(*pair)} loses access from {new_host}: such logins will meet"
            f" the restored account {new_account}, with the password and grants of the backup"
            for pair in existing
            if intercepts((new_user, new_host), pair, loopback=False)
        ]
    return lines


def check_restored_access(
    context: EngineContext,
    server: Server,
    source: RestoreSource,
    replaced: Mapping[str, Schema],
    new_accounts: Sequence[str],
) -> AccessCheck:
    """Find who loses access by a restore. `replaced` has the live schemas, by their names in the snapshot."""
    grants = _read_grants(context, server, list(replaced.values()))
    entries = catalog_of(source.manifest)["schemas"]
    lost: list[ObjectGrant] = []
    postponed: list[ObjectGrant] = []
    limits = _unseen_notes(server, list(replaced.values()))
    for name, live in replaced.items():
        tables = objects_in(entries[name]["tables"])
        doubtful = [grant for grant in grants if grant.schema == live.name and not grant.is_among(tables)]
        if not doubtful:
            continue
        # A manifest lists neither views nor routines.
        keys = {f"programs:{name}", f"views:{name}"}
        sections = [section for section in source.manifest.sections if section.key in keys]
        if any(section.offset > lost_access.READ_AHEAD for section in sections):
            lost += [grant for grant in doubtful if grant.kind == _TABLE]
            if programs := [grant for grant in doubtful if grant.kind != _TABLE]:
                postponed += programs
                limits.append(lost_access.postponed_note(f"the views and routines of {live.name}"))
            continue
        stored = source.read([section.key for section in sections])
        defined = objects_in((), *(b"".join(map(bytes, chunks)) for _, chunks in stored))
        lost += [grant for grant in doubtful if not grant.is_among(defined)]
    return AccessCheck(
        [*_describe(lost), *_intercepted_logins(context, server, new_accounts)], limits, postponed
    )


def check_returning_access(
    context: EngineContext, server: Server, returning: Sequence[tuple[Schema, Collection[SchemaObject]]]
) -> AccessCheck:
    """Find who loses access by an undo. `returning` pairs live schemas with the objects that come back."""
    schemas = [live for live, _ in returning]
    objects = {live.name: kept for live, kept in returning}
    grants = _read_grants(context, server, schemas)
    lost = [grant for grant in grants if not grant.is_among(objects[grant.schema])]
    return AccessCheck(_describe(lost), _unseen_notes(server, schemas))
