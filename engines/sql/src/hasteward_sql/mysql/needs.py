"""The accounts that some schemas need, by the grants in a manifest. Pure."""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping, Sequence

from hasteward_sql.mysql.catalog import account_name
from hasteward_sql.mysql.privileges import matches
from hasteward_sql.mysql.scanner import NAME_STR, unquoted

_ON = re.compile(rf"GRANT .*? ON (?:[A-Z ]+ )?({NAME_STR})\.(\*)?")
_ROLES = re.compile(r"GRANT (`.*`) TO ")


def needed_accounts(
    rights: Mapping[str, Sequence[str]], schemas: Collection[str], definers: Collection[str]
) -> set[str]:
    """Those with rights on `schemas`, directly or by a role; the `definers`; and the roles of all these.

    Rights on the whole server do not count: accounts for replication, backups and monitoring have them.
    """
    roles = {name: {role for line in grants for role in _roles(line)} for name, grants in rights.items()}
    needed = {name for name, grants in rights.items() if any(_is_on(line, schemas) for line in grants)}
    while more := {name for name in rights if roles[name] & needed} - needed:
        needed |= more
    needed |= set(definers)
    while more := {role for name in needed for role in roles.get(name, ())} - needed:
        needed |= more
    return needed


def _is_on(grant: str, schemas: Collection[str]) -> bool:
    if not (on := _ON.match(grant)):
        return False
    name = unquoted(on[1])
    return any(matches(name, schema) for schema in schemas) if on[2] else name in schemas


def _roles(grant: str) -> list[str]:
    """Whoever creates a role of MariaDB becomes its admin, and need not use it."""
    if not (granted := _ROLES.match(grant)) or grant.endswith(" WITH ADMIN OPTION"):
        return []
    names = re.finditer(rf"({NAME_STR})(?:@({NAME_STR}))?", granted[1])
    return [account_name(unquoted(name[1]), name[2] and unquoted(name[2])) for name in names]
