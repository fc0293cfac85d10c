"""Checks that a user has the privileges for a backup or a restore, and compares grants.

The user of a backup must see everything that is selected, because a server silently hides the objects on
which the user has no privilege. What the server hides in spite of the grants is left to `hidden_objects`.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace

from hasteward import EngineContext, Refused, Selection, some_of
from hasteward_sql.mysql.collect.catalog import Schema, is_ours, read_schemas
from hasteward_sql.mysql.collect.client import Flavour, Server, as_hex
from hasteward_sql.mysql.facts.privileges import Privileges
from hasteward_sql.mysql.facts.quoting import identifier
from hasteward_sql.mysql.facts.scanner import TEXT

_ROLE = re.compile(r"GRANT (`.*?`) TO ")
_NEEDED_TO_SEE = ("SELECT", "SHOW VIEW", "TRIGGER", "EVENT")


def missing_backup_privileges(grants: Iterable[str]) -> list[str]:
    """Return the global privileges that a user with these `grants` lacks for a backup of everything."""
    return Privileges(tuple(grants)).lacks(_NEEDED_TO_SEE)


def check_backup_privileges(context: EngineContext, server: Server, selection: Selection) -> None:
    """Raise Refused if the server would hide schemas, views, triggers or events from this user's dump."""
    if selection.databases:
        granted = tuple(line for line in server.grants if line.startswith("GRANT "))
        check_schema_privileges(replace(server, grants=granted), needed_to_see(server), selection.databases)
        return
    missing = missing_backup_privileges(server.grants)
    if not missing:
        return
    if any(not denial.schema for denial in server.privileges.revoked()):
        hint = f"REVOKE DENY {', '.join(missing)} ON *.* FROM that user; or use another: --db-user NAME"
    else:
        hint = f"GRANT {', '.join(missing)} ON *.* TO that user; or use another: --db-user NAME"
    listed = (name for name in read_schemas(context, server) if not is_ours(name))
    fully_visible = [name for name in listed if not server.privileges.lacks(needed_to_see(server), name)]
    if fully_visible:
        options = " ".join(f"--database {shlex.quote(name)}" for name in fully_visible)
        hint += "; or back up what it sees: " + options
    raise Refused(
        f"the database user {server.user} cannot see everything, so schemas, views, triggers or events would"
        f" silently be missing from the backup: it lacks {', '.join(missing)} on *.*",
        hint=hint,
        code="dump.rights",
    )


def _has_routines_table(server: Server) -> bool:
    return server.flavour is Flavour.MARIADB or server.is_mysql_5


def _sees_routines(server: Server) -> bool:
    """Return whether the user can read the definitions of all routines, whoever their definer is."""
    if _has_routines_table(server):
        # Routines are stored in the schema mysql, like accounts.
        return server.sees_accounts
    return server.privileges.has_any(["SELECT", "SHOW_ROUTINE"])


def needed_to_see(server: Server) -> list[str]:
    """Return the privileges on a schema without which the server hides some of its objects from this user."""
    needed = list(_NEEDED_TO_SEE)
    if not _sees_routines(server):
        needed.append("EXECUTE")
    return needed


def check_schema_privileges(server: Server, wanted: Sequence[str], schemas: Iterable[str]) -> None:
    """Raise Refused unless the user has the `wanted` privileges on all of `schemas`."""
    check_each_schema(server, dict.fromkeys(schemas, wanted))


def check_each_schema(server: Server, wanted: Mapping[str, Sequence[str]]) -> None:
    """Raise Refused unless the user has the privileges that `wanted` lists for each schema.

    The error's hint has the GRANT statements for everything that is missing.
    """
    reason_by_grant: dict[str, str] = {}
    for name, privileges in wanted.items():
        missing = ", ".join(dict.fromkeys(server.privileges.lacks(privileges, name)))
        if missing and is_ours(name):
            text = f"{missing} on the schemas in which a restore loads and keeps data"
            # These schemas get new names in each run. So the grant needs a wildcard, or must be global
            # on a server that allows no wildcards.
            grant = "ALL ON `hasteward\\_%`" if server.privileges.wildcards else f"{missing} ON *"
            reason_by_grant.setdefault(grant, text)
        elif missing:
            grant = f"{missing} ON {identifier(server.privileges.pattern_for(name))}"
            reason_by_grant[grant] = f"{missing} on schema {name}"
    if reason_by_grant:
        grants = "; GRANT ".join(f"{grant}.* TO {server.grantee}" for grant in reason_by_grant)
        raise Refused(
            f"the database user {server.user} lacks {some_of(list(reason_by_grant.values()))}",
            hint=f"GRANT {grants}{_role_hint(server)}",
            code="sql.privileges",
        )


def _role_hint(server: Server) -> str:
    """Return an addition to a hint that suggests SET DEFAULT ROLE, or "" if the user has no role.

    The privileges of a granted role only count if the login activates the role.
    """
    roles = [match[1] for match in map(_ROLE.match, server.grants) if match]
    if not roles:
        return ""
    role = f"{roles[0]} FOR" if server.flavour is Flavour.MARIADB else "ALL TO"
    return f"   # or, if a role has them: SET DEFAULT ROLE {role} {server.grantee}"


def check_routines(context: EngineContext, server: Server, schemas: Iterable[Schema]) -> None:
    """Raise Refused if the user can list routines of these schemas, but cannot read their definitions."""
    names = [schema.name for schema in schemas if schema.routines]
    if not names or _sees_routines(server):
        return
    rows = server.rows(
        context,
        f"SELECT {as_hex('ROUTINE_SCHEMA')}, {as_hex('ROUTINE_NAME')} FROM information_schema.ROUTINES"  # noqa: S608 - built from constants
        " WHERE ROUTINE_DEFINITION IS NULL",
    )
    hidden = [f"{schema}.{name}" for schema, name in rows if schema in names]
    if hidden:
        privilege = "SELECT ON mysql.*" if _has_routines_table(server) else "SHOW_ROUTINE ON *.*"
        raise Refused(
            f"the database user {server.user} cannot read routines of other definers: {some_of(hidden)}",
            hint=f"GRANT {privilege} TO that user; or use their definer: --db-user NAME",
            code="sql.hidden_routines",
        )


_GRANT_OPTION = " WITH GRANT OPTION"
_PASSWORD = re.compile(r" IDENTIFIED (?:BY|VIA|WITH) .*")
_TEXT = re.compile(TEXT.decode())


def without_password_hashes(grants: Iterable[str]) -> list[str]:
    """Return `grants` without the password hash that MariaDB includes in the first grant.

    Everything from IDENTIFIED on belongs to CREATE USER and is removed, except WITH GRANT OPTION.
    """
    return [_PASSWORD.sub(_keep_grant_option, line) for line in grants]


def _keep_grant_option(clause: re.Match[str]) -> str:
    """Return what remains of a grant's IDENTIFIED clause: WITH GRANT OPTION if it has that, otherwise ""."""
    without_strings = _TEXT.sub("", clause[0])
    return _GRANT_OPTION if _GRANT_OPTION in without_strings else ""


def missing_grants(wanted: Iterable[str], have: Iterable[str]) -> list[str]:
    """Return the GRANT statements in `wanted` that the statements in `have` do not cover completely."""
    granted_by_scope: dict[str, set[str]] = {}
    for line in have:
        privileges, scope = _split_grant(line)
        granted_by_scope.setdefault(scope, set()).update(privileges)
    missing = []
    for line in wanted:
        privileges, scope = _split_grant(line)
        granted = granted_by_scope.get(scope, set())
        if "ALL PRIVILEGES" in granted:  # This covers everything except the grant option.
            privileges &= {_GRANT_OPTION}
        # USAGE means "no privileges", so it is never missing.
        if privileges - granted - {"USAGE"}:
            missing.append(line)
    return missing


def _split_grant(grant: str) -> tuple[set[str], str]:
    """Split ``GRANT SELECT, UPDATE (a, b) ON shop.t TO app`` into its privileges and ``shop.t TO app``.

    WITH GRANT OPTION counts as a privilege. The grant of a role has no ON, and is one privilege as a whole.
    """
    listed, separator, scope = grant.removeprefix("GRANT ").partition(" ON ")
    if not separator:
        return {grant}, ""
    privileges = set(re.split(r", (?![^(]*\))", listed))  # not at the commas in a list of columns
    if scope.endswith(_GRANT_OPTION):
        privileges.add(_GRANT_OPTION)
    return privileges, scope.removesuffix(_GRANT_OPTION)
