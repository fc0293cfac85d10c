"""Compares privileges by the output of SHOW GRANTS.

A user that makes a backup must see everything that is selected, because a server silently hides objects
without a privilege.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Collection, Iterable, Mapping, Sequence

from hasteward import EngineContext, Refused, Selection, some_of
from hasteward_sql.mysql.catalog import SYSTEM, Schema, is_ours, read_schemas
from hasteward_sql.mysql.client import Flavour, Server, shown
from hasteward_sql.mysql.privileges import Privileges
from hasteward_sql.mysql.quoting import identifier
from hasteward_sql.mysql.scanner import TEXT

_ROLE = re.compile(r"GRANT (`.*?`) TO ")
_SEES = ("SELECT", "SHOW VIEW", "TRIGGER", "EVENT")


def missing_rights(grants: Iterable[str], excluded: Collection[str] = ()) -> list[str]:
    """The global privileges that a backup needs and these grants lack, and the partial revokes of them from
    schemas that are not `excluded`.
    """
    have = Privileges(tuple(grants))
    revoked = [
        f"REVOKE {', '.join(lost)} ON {identifier(schema)}.*"
        for schema, rights in have.revoked().items()
        if schema not in {*SYSTEM, *excluded} and (lost := [one for one in rights if one in _SEES])
    ]
    return revoked + have.lacks(_SEES)


def check_rights(context: EngineContext, server: Server, selection: Selection) -> None:
    """Refuse if schemas, views, triggers or events could be missing from the dump unnoticed."""
    if selection.databases:
        check_schemas(server, needed_to_see(server), selection.databases)
        return
    missing = missing_rights(server.grants, selection.exclude_databases)
    if not missing:
        return
    if any(each.startswith("REVOKE ") for each in missing):
        hint = "use a user without partial revokes"
    else:
        hint = f"GRANT {', '.join(missing)} ON *.* TO that user; or use another: --db-user NAME"
    seen = (name for name in read_schemas(context, server) if not is_ours(name))
    if whole := [name for name in seen if not server.privileges.lacks(needed_to_see(server), name)]:
        hint += "; or back up what it sees: " + " ".join(f"--database {shlex.quote(one)}" for one in whole)
    raise Refused(
        f"the database user {server.user} cannot see everything, so schemas, views, triggers or events would"
        f" silently be missing from the backup: it lacks {', '.join(missing)} on *.*",
        hint=hint,
        code="dump.rights",
    )


def _sees_routines(server: Server) -> bool:
    if server.flavour is Flavour.MARIADB:
        return server.sees_accounts
    return server.privileges.has_any(["SELECT", "SHOW_ROUTINE"])


def needed_to_see(server: Server) -> list[str]:
    """The privileges on a schema without which the server hides some of its objects from this user."""
    return [*_SEES, *([] if _sees_routines(server) else ["EXECUTE"])]


def check_schemas(server: Server, wanted: Sequence[str], schemas: Iterable[str]) -> None:
    """Refuse unless the user has the privileges `wanted` on each schema."""
    check_each_schema(server, dict.fromkeys(schemas, wanted))


def check_each_schema(server: Server, wanted: Mapping[str, Sequence[str]]) -> None:
    """Refuse unless the user has the privileges that are `wanted` by schema. The hint grants all of them."""
    lacks: dict[str, str] = {}
    for name, privileges in wanted.items():
        missing = ", ".join(dict.fromkeys(server.privileges.lacks(privileges, name)))
        if missing and is_ours(name):
            text = f"{missing} on the schemas in which a restore loads and keeps data"
            # their names change with each run, so without patterns only a global grant covers them
            grant = "ALL ON `hasteward\\_%`" if server.privileges.wildcards else f"{missing} ON *"
            lacks.setdefault(grant, text)
        elif missing:
            lacks[f"{missing} ON {identifier(server.privileges.pattern_for(name))}"] = (
                f"{missing} on schema {name}"
            )
    if lacks:
        grants = "; GRANT ".join(f"{grant}.* TO {server.grantee}" for grant in lacks)
        raise Refused(
            f"the database user {server.user} lacks {some_of(list(lacks.values()))}",
            hint=f"GRANT {grants}{_role_hint(server)}",
            code="sql.privileges",
        )


def _role_hint(server: Server) -> str:
    """A role that was granted counts only if a login activates it."""
    roles = [granted[1] for line in server.grants if (granted := _ROLE.match(line))]
    if not roles:
        return ""
    role = f"{roles[0]} FOR" if server.flavour is Flavour.MARIADB else "ALL TO"
    return f"   # or, if a role has them: SET DEFAULT ROLE {role} {server.grantee}"


def check_routines(context: EngineContext, server: Server, schemas: Iterable[Schema]) -> None:
    """Refuse if the user can list routines of these schemas, but not read them."""
    names = [schema.name for schema in schemas if schema.routines]
    if not names or _sees_routines(server):
        return
    rows = server.rows(
        context,
        f"SELECT {shown('ROUTINE_SCHEMA')}, {shown('ROUTINE_NAME')} FROM information_schema.ROUTINES"  # noqa: S608 - words of ours
        " WHERE ROUTINE_DEFINITION IS NULL",
    )
    if hidden := [f"{schema}.{name}" for schema, name in rows if schema in names]:
        right = "SELECT ON mysql.*" if server.flavour is Flavour.MARIADB else "SHOW_ROUTINE ON *.*"
        raise Refused(
            f"the database user {server.user} cannot read routines of other definers: {some_of(hidden)}",
            hint=f"GRANT {right} TO that user; or use their definer: --db-user NAME",
            code="sql.hidden_routines",
        )


_GRANTABLE = " WITH GRANT OPTION"
_PASSWORD = re.compile(r" IDENTIFIED (?:BY|VIA|WITH) .*")
_TEXT = re.compile(TEXT.decode())


def shown_rights(grants: Iterable[str]) -> list[str]:
    """Grants without the password hash that MariaDB includes in the first one.

    The rest of that clause belongs to CREATE USER, except WITH GRANT OPTION.
    """
    return [_PASSWORD.sub(_after_password, line) for line in grants]


def _after_password(found: re.Match[str]) -> str:
    return _GRANTABLE if _GRANTABLE in _TEXT.sub("", found[0]) else ""


def lacking(wanted: Iterable[str], have: Iterable[str]) -> list[str]:
    """The grants in `wanted` that `have` does not cover completely."""
    there = [_parts(line) for line in have]
    missing = []
    for line in wanted:
        rights, rest = _parts(line)
        given = set[str]().union(*(more for more, where in there if where == rest))
        if "ALL PRIVILEGES" in given:
            rights &= {_GRANTABLE}
        if rights - given - {"USAGE"}:
            missing.append(line)
    return missing


def _parts(grant: str) -> tuple[set[str], str]:
    """The privileges of a grant, and its object and grantee. A grant of a role is kept whole."""
    rights, on, rest = grant.removeprefix("GRANT ").partition(" ON ")
    if not on:
        return {grant}, ""
    passed_on = {_GRANTABLE} if rest.endswith(_GRANTABLE) else set[str]()
    return set(re.split(r", (?![^(]*\))", rights)) | passed_on, rest.removesuffix(_GRANTABLE)
