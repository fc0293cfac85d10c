"""The statements that take a restored role's login and server-wide rights, and give them back. Pure."""

from __future__ import annotations

from collections.abc import Sequence

from hasteward_sql.postgresql.facts.manifest import RoleAttribute, RoleEntry
from hasteward_sql.postgresql.facts.quoting import identifier, literal

#: the attributes that reach beyond the databases in which a role has privileges
SERVER_WIDE: tuple[RoleAttribute, ...] = ("superuser", "createrole", "replication")
#: Ends the comment of a confined role. A later restore thus tells it from one that a person has disabled.
_MARK = "[hasteward restored this role without LOGIN]"


def is_marked(comment: str | None) -> bool:
    """Return whether a role with this comment was created without its login."""
    return (comment or "").endswith(_MARK)


def confining_sql(role: RoleEntry, attributes: Sequence[RoleAttribute]) -> list[str]:
    """Return the statements that take `attributes` from the manifest's `role`, and mark a lost login."""
    name = identifier(role["name"])
    statements = [f"ALTER ROLE {name} NO{attribute.upper()};" for attribute in attributes]
    if "login" in attributes:
        comment = f"{role['comment'] or ''} {_MARK}".lstrip()
        statements.append(f"COMMENT ON ROLE {name} IS {literal(comment)};")
    return statements


def enabling_sql(role: RoleEntry, attributes: Sequence[RoleAttribute]) -> list[str]:
    """Return the statement that gives `attributes` back to the manifest's `role`; none for no attributes."""
    words = " ".join(attribute.upper() for attribute in attributes)
    return [f"ALTER ROLE {identifier(role['name'])} {words};"] if attributes else []


def unmarking_sql(role: RoleEntry) -> str:
    """Return the statement that gives the manifest's `role` its own comment again."""
    return f"COMMENT ON ROLE {identifier(role['name'])} IS {literal(role['comment'] or '')};"
