"""Names the definers whose views and programs fail in a renamed copy, on which nothing is granted."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from hasteward import EngineContext
from hasteward_sql.mysql.collect.catalog import account_name, read_account_names, read_accounts
from hasteward_sql.mysql.collect.client import Server, as_hex
from hasteward_sql.mysql.facts.account_rights import Grant, granted_roles
from hasteward_sql.mysql.facts.privileges import ALL
from hasteward_sql.mysql.facts.quoting import account, identifier, text_literal

#: where information_schema lists the objects that run as their definer; events are off anyway
_DEFINED = (
    "VIEWS WHERE SECURITY_TYPE = 'DEFINER' AND TABLE_SCHEMA",
    "ROUTINES WHERE SECURITY_TYPE = 'DEFINER' AND ROUTINE_SCHEMA",
    "TRIGGERS WHERE TRIGGER_SCHEMA",
)


def powerless_definers(context: EngineContext, server: Server, *, original: str, copy: str) -> Iterator[str]:
    """Yield a line for each definer in `copy` that is missing or has no privileges there, with the remedy."""
    select = f"SELECT {as_hex('DEFINER')} FROM information_schema."  # noqa: S608 (constant)
    sql = " UNION ".join(f"{select}{objects} = {text_literal(copy)}" for objects in _DEFINED)
    # A role is a definer with an empty host.
    definers = sorted(str(definer).rpartition("@")[::2] for (definer,) in server.rows(context, sql))
    if not (definers and server.sees_accounts):
        return
    existing = read_account_names(context, server)
    scope = f"{identifier(server.privileges.pattern_for(copy))}.*"
    for user, host in definers:
        definer = (user, host or None)
        subject = f"the views and programs of {account_name(*definer)} in {copy}"
        name = account(*definer)
        if definer not in existing:
            create = f"CREATE USER {name} ACCOUNT LOCK" if host else f"CREATE ROLE {name}"
            yield f"{subject}, which is no account: {create}; GRANT {ALL} ON {scope} TO {name}"
            continue
        lines = read_accounts(context, server, [definer])[0].grants
        if not _may_reach(lines, copy):
            privileges = _privileges_on(lines, original)
            yield f"{subject}, which has no privileges there: GRANT {privileges} ON {scope} TO {name}"


def _may_reach(lines: Sequence[str], schema: str) -> bool:
    """Return whether an account's grant `lines` cover `schema`, or may do so through a role."""
    grants = filter(None, map(Grant.of, lines))
    is_covered = any(grant.among([schema]) if grant.schema else grant.is_server_wide for grant in grants)
    return is_covered or any(map(granted_roles, lines))


def _privileges_on(lines: Sequence[str], schema: str) -> str:
    """Return the privileges that the grant `lines` give on the whole `schema`; all if they give none."""
    grants = filter(None, map(Grant.of, lines))
    whole = [grant for grant in grants if grant.schema and not grant.item and grant.among([schema])]
    return ", ".join(whole[0].privileges) if whole else ALL
