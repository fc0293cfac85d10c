"""Role memberships as GRANT statements."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from hasteward_sql.postgresql.facts.manifest import MembershipEntry
from hasteward_sql.postgresql.facts.quoting import identifier, literal

Row = Mapping[str, Any]
#: PostgreSQL 16 checks that the grantor has the admin option
_CHECKED_FROM = 16


def grants_in_order[G: Row](
    grants: Sequence[G], owner: str, *, what: str = "role", whom: str = "member", on: str = "admin"
) -> list[G]:
    """Order grants so that each comes after the grant that entitles its grantor (PostgreSQL 16 checks).

    The `owner` may always grant. `what`, `whom` and `on` are the keys under which a row has the granted
    object, the grantee and the grant option.
    """
    ordered: list[G] = []
    remaining = list(grants)
    grantors: set[tuple[str, str | None]] = set()
    while remaining:
        ready = [
            grant
            for grant in remaining
            if grant["grantor"] == owner or (grant[what], grant["grantor"]) in grantors
        ]
        # If no remaining grantor has the grant option, no order helps: keep the rest as it is.
        ready = ready or remaining
        for row in ready:
            ordered.append(row)
            if row[on]:
                grantors.add((row[what], row[whom]))
        remaining = [grant for grant in remaining if grant not in ready]
    return ordered


def grant_sql(row: MembershipEntry) -> str:
    """Return the GRANT for a role membership, with PostgreSQL 16's options only if the source had them."""
    options = []
    if row["inherit"] is not None:
        options.append(f"ADMIN {'TRUE' if row['admin'] else 'FALSE'}")
        options.append(f"INHERIT {'TRUE' if row['inherit'] else 'FALSE'}")
    if row["set"] is not None:
        options.append(f"SET {'TRUE' if row['set'] else 'FALSE'}")
    if not options and row["admin"]:
        options.append("ADMIN OPTION")
    sql = f"GRANT {identifier(row['role'])} TO {identifier(row['member'])}"
    if options:
        sql += f" WITH {', '.join(options)}"
    if row["grantor"]:
        sql += f" GRANTED BY {identifier(row['grantor'])}"
    return sql + ";"


def grant_or_fallback(row: MembershipEntry, major: int) -> str:
    """Return SQL that grants a role membership on a server of version `major`.

    The original grantor is tried first, and the superuser if the server refuses that. A source before
    PostgreSQL 16 ("inherit" is None) did not check grantors, so on 16 or newer its grantor is not even tried.
    """
    by_superuser = grant_sql({**row, "grantor": None})
    if not row["grantor"] or (row["inherit"] is None and major >= _CHECKED_FROM):
        return by_superuser
    refused = "insufficient_privilege OR undefined_object OR invalid_grant_operation"
    body = f"BEGIN {grant_sql(row)} EXCEPTION WHEN {refused} THEN {by_superuser} END"
    return f"DO {literal(body)};"


def membership_entry(row: Row) -> MembershipEntry:
    """Return the manifest entry of a role membership; `inherit` and `set` are null before PostgreSQL 16."""
    return {
        "role": row["role"],
        "member": row["member_name"],
        "grantor": row["grantor_name"],
        "admin": row["admin_option"],
        "inherit": row.get("inherit_option"),
        "set": row.get("set_option"),
    }
