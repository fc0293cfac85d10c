"""The accounts that some schemas need, by the grants in a manifest. Pure."""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping, Sequence
from itertools import chain

from hasteward_sql.mysql.collect.catalog import account_name
from hasteward_sql.mysql.facts.privileges import matches_schema
from hasteward_sql.mysql.facts.scanner import NAME_STR, unquoted

_ON = re.compile(rf"GRANT .*? ON (?:[A-Z ]+ )?({NAME_STR})\.(\*)?")
_ROLES = re.compile(r"GRANT (`.*`) TO ")


def needed_accounts(
    rights: Mapping[str, Sequence[str]], schemas: Collection[str], definers: Collection[str]
) -> set[str]:
    """Return the accounts to restore together with `schemas`. `rights` has the grants of each account.

    These are the accounts with privileges on the schemas, directly or through a role, the `definers`, and all
    their roles. Global privileges do not count: accounts for replication, backups and monitoring have them.
    """
    roles = {name: set(chain.from_iterable(map(_granted_roles, grants))) for name, grants in rights.items()}
    needed = {name for name, grants in rights.items() if any(_is_on(line, schemas) for line in grants)}
    while role_members := {name for name in rights if roles[name] & needed} - needed:
        needed |= role_members
    needed |= set(definers)
    unvisited = list(needed)
    while unvisited:
        new_roles = roles.get(unvisited.pop(), set()) - needed
        needed |= new_roles
        unvisited.extend(new_roles)
    return needed


def _is_on(grant: str, schemas: Collection[str]) -> bool:
    """Return whether a GRANT is on any of `schemas`, or on an object in them.

    Only in a grant on a whole schema (``ON `shop%`.*``) is the name a pattern.
    """
    target = _ON.match(grant)
    if target is None:
        return False
    name = unquoted(target[1])
    is_pattern = bool(target[2])
    return any(matches_schema(name, schema) for schema in schemas) if is_pattern else name in schemas


def _granted_roles(grant: str) -> list[str]:
    """Return the roles that a line such as ``GRANT `reader` TO `app`@`%` `` grants.

    Roles WITH ADMIN OPTION do not count: whoever creates a role in MariaDB gets that, and need not use it.
    """
    granted = _ROLES.match(grant)
    if granted is None or grant.endswith(" WITH ADMIN OPTION"):
        return []
    names = re.findall(rf"({NAME_STR})(?:@({NAME_STR}))?", granted[1])
    return [account_name(unquoted(user), unquoted(host) if host else None) for user, host in names]
