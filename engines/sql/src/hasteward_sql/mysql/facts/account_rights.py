"""What the lines of SHOW GRANTS let an account reach, and how to limit them to some schemas. Pure."""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Iterator, Sequence
from dataclasses import dataclass

from hasteward import AccountRights
from hasteward_sql.mysql.facts.privileges import ALL, matches_schema
from hasteward_sql.mysql.facts.quoting import identifier
from hasteward_sql.mysql.facts.scanner import NAME_STR, unquoted

_ON = re.compile(
    rf"GRANT ((?:{NAME_STR}|[^`])+?) ON (?:([A-Z ]+) )?(\*|{NAME_STR})\.(\*|{NAME_STR}) TO (.*)", re.DOTALL
)
_ROLE = rf"({NAME_STR})(?:@({NAME_STR}))?"
_ROLES = re.compile(rf"GRANT ((?:{_ROLE},? ?)+) TO ")
_GRANTEE = re.compile(rf"{_ROLE}|PUBLIC")
#: the global privileges that can also be granted on one schema
_OF_SCHEMAS = frozenset(
    {ALL, "SELECT", "INSERT", "UPDATE", "DELETE", "CREATE", "DROP", "ALTER", "INDEX", "REFERENCES", "EXECUTE"}
    | {"CREATE TEMPORARY TABLES", "LOCK TABLES", "CREATE VIEW", "SHOW VIEW", "TRIGGER", "EVENT"}
    | {"CREATE ROUTINE", "ALTER ROUTINE", "DELETE HISTORY"}
)
_LOOPBACK = {"localhost", "127.0.0.1", "::1"}


@dataclass(frozen=True, slots=True)
class Grant:
    """A GRANT of `privileges` on the server (no `schema`), on a pattern of schemas, or on one `item`."""

    privileges: tuple[str, ...]
    schema: str
    item: str
    #: the account, as SQL has it
    grantee: str
    #: such as PROCEDURE, if the `item` is a routine
    routine_kind: str = ""

    @classmethod
    def of(cls, line: str) -> Grant | None:
        """Parse a line of SHOW GRANTS. Return None for one about roles, proxies or denials."""
        match = _ON.match(line)
        if match is None:
            return None
        listed, kind, *scope, rest = match.groups()
        schema, item = ("" if name == "*" else unquoted(name) for name in scope)
        grantee = _GRANTEE.match(rest)
        return cls(tuple(re.split(", ?", listed)), schema, item, grantee[0] if grantee else rest, kind or "")

    @property
    def is_server_wide(self) -> bool:
        """Whether it gives a global privilege, or one on the tables that hold accounts and programs."""
        if self.schema:
            return bool(self.among(["mysql"])) and not self.item.startswith("time_zone")
        return self.privileges != ("USAGE",)

    def among(self, schemas: Collection[str]) -> set[str]:
        """Return those of `schemas` that it names. Without an `item`, the name is a pattern."""
        if self.item:
            return {self.schema}.intersection(schemas)
        return {schema for schema in schemas if matches_schema(self.schema, schema)}


def is_on(line: str, schemas: Collection[str]) -> bool:
    """Return whether a line of SHOW GRANTS names any of `schemas`, or an object in them."""
    grant = Grant.of(line)
    return bool(grant and grant.among(schemas))


def granted_roles(line: str) -> set[str]:
    """Return the roles that a line such as ``GRANT `reader` TO `app`@`%` `` grants; none for another line."""
    granted = _ROLES.match(line)
    names = re.findall(_ROLE, granted[1]) if granted else []
    return {f"{unquoted(user)}@{unquoted(host)}" if host else unquoted(user) for user, host in names}


def rights_of(name: str, lines: Sequence[str], schemas: Collection[str], *, logs_in: bool) -> AccountRights:
    """Return what the account's own grant `lines` let it do in `schemas`, which are all that are known.

    A schema has no owner here, so the accounts that may insert into all its tables stand for one.
    """
    grants = [grant for grant in map(Grant.of, lines) if grant]
    everywhere = any(grant.is_server_wide for grant in grants) or any(map(_is_proxy, lines))
    databases: set[str] = set()
    owned: set[str] = set()
    for grant in grants:
        databases |= grant.among(schemas)
        if not grant.item and not {ALL, "INSERT"}.isdisjoint(grant.privileges):
            owned |= grant.among(schemas)
    groups: set[str] = set()
    for line in lines:
        # An administrator gets each role that it creates in MariaDB, and need not use it.
        if not (everywhere and line.endswith(" WITH ADMIN OPTION")):
            groups |= granted_roles(line)
    return AccountRights(name, logs_in, frozenset(databases), everywhere, frozenset(groups), frozenset(owned))


def _is_proxy(line: str) -> bool:
    return line.startswith("GRANT PROXY ON ")


@dataclass(frozen=True, slots=True)
class Confinement:
    """Limits an account's grants to the `restored` schemas, among all `known` ones.

    A lock alone is not enough: the views and programs of a locked definer still run with its privileges.
    """

    restored: Collection[str]
    known: Collection[str]
    #: returns what a GRANT must name to cover one schema alone
    pattern_for: Callable[[str], str]

    def split(self, lines: Sequence[str], roles: Collection[str]) -> tuple[list[str], list[str]]:
        """Return the statements to run, and the withheld `lines`. The account may have `roles`."""
        has_all_roles = all(granted_roles(line) <= set(roles) for line in lines)
        # MySQL's partial revokes apply only to global grants, so a narrowed grant would escape them.
        may_narrow = not any(line.startswith("REVOKE ") for line in lines)
        allowed: list[str] = []
        withheld: list[str] = []
        for line in lines:
            grant = Grant.of(line)
            if grant:
                is_allowed = self._stays_inside(grant)
            elif granted := granted_roles(line):
                is_allowed = granted <= set(roles)
            else:
                is_allowed = line.startswith("DENY ") or (line.startswith("SET DEFAULT ") and has_all_roles)
            (allowed if is_allowed else withheld).append(line)
            if grant and may_narrow and not is_allowed:
                allowed += self._narrowed(grant)
        return allowed, withheld

    def _stays_inside(self, grant: Grant) -> bool:
        if grant.is_server_wide:
            return False
        named = grant.among(self.known)
        return not grant.schema or (bool(named) and named <= set(self.restored))

    def _narrowed(self, grant: Grant) -> Iterator[str]:
        """Yield the part of a wider `grant` that is on the restored schemas, which definers need."""
        privileges = ", ".join(name for name in grant.privileges if name in _OF_SCHEMAS)
        schemas = grant.among(self.restored) if grant.schema else self.restored
        for schema in sorted(schemas) if privileges and not grant.item else ():
            yield f"GRANT {privileges} ON {identifier(self.pattern_for(schema))}.* TO {grant.grantee}"


def intercepts(new: tuple[str, str | None], existing: tuple[str, str | None], *, loopback: bool) -> bool:
    """Return whether logins that get the `existing` account may meet the `new` one, each as user and host.

    The server takes the account with the most specific host, and an anonymous account matches every user.
    With `loopback`, the names of the local host count as one, as they do if the server resolves names.
    """
    (new_user, new_host), (user, host) = new, existing
    if not (host and new_host) or host == new_host or new_user not in {user, ""}:
        return False
    return matches_schema(host.lower(), new_host.lower()) or (loopback and {host, new_host} <= _LOOPBACK)
