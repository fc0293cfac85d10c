"""Sections that are built from the catalogs: header, roles, memberships, tablespaces.

pg_dumpall would write them in one piece. A restore must create only the missing roles and keep the passwords
of the others, without parsing SQL, so each role is a section.
"""

from __future__ import annotations

from collections.abc import Sequence

from hasteward_sql.postgresql.facts.encoding import encoded, set_encoding
from hasteward_sql.postgresql.facts.manifest import MembershipEntry, ParameterGrantEntry
from hasteward_sql.postgresql.facts.memberships import Row, grant_sql, grants_in_order
from hasteward_sql.postgresql.facts.quoting import identifier, literal
from hasteward_sql.postgresql.facts.server_settings import parameters_sql, settings_sql

HEADER = b"""--
-- PostgreSQL databases and roles, written by hasteward; replays with plain psql
--

SET default_transaction_read_only = off;
SET client_encoding = 'UTF8';
SET standard_conforming_strings = on;

"""

_ATTRIBUTES = (
    ("rolsuper", "SUPERUSER"),
    ("rolinherit", "INHERIT"),
    ("rolcreaterole", "CREATEROLE"),
    ("rolcreatedb", "CREATEDB"),
    ("rolcanlogin", "LOGIN"),
    ("rolreplication", "REPLICATION"),
    ("rolbypassrls", "BYPASSRLS"),
)


def role_sql(role: Row, superuser: str = "") -> bytes:
    """Return the SQL that creates a role with everything but its settings.

    It is one transaction, so that no half-created role remains. The bootstrap `superuser` is created only if
    it does not exist, so that a replay keeps its password.
    """
    name = identifier(role["rolname"])
    attributes = [word if role[column] else f"NO{word}" for column, word in _ATTRIBUTES]
    if role["rolconnlimit"] != -1:
        attributes.append(f"CONNECTION LIMIT {int(role['rolconnlimit'])}")
    if role.get("rolpassword") is not None:
        attributes.append(f"PASSWORD {literal(role['rolpassword'])}")
    if role.get("rolvaliduntil") is not None:
        attributes.append(f"VALID UNTIL {literal(role['rolvaliduntil'])}")
    lines = [f"CREATE ROLE {name};", f"ALTER ROLE {name} WITH {' '.join(attributes)};"]
    if role["comment"] is not None:
        lines.append(f"COMMENT ON ROLE {name} IS {literal(role['comment'])};")
    if role["rolname"] == superuser:
        existing = f"SELECT FROM pg_catalog.pg_roles WHERE rolname = {literal(superuser)}"
        body = f"BEGIN IF NOT EXISTS ({existing}) THEN {' '.join(lines)} END IF; END"
        return _encode_lines([f"DO {literal(body)};", ""])
    return _encode_lines(["BEGIN;", *lines, "COMMIT;", ""])


def role_settings_sql(role: Row) -> bytes:
    """Return ``ALTER ROLE ... SET`` for each of a role's settings.

    These are replayed after all roles are created, because a setting may name another role.
    """
    return _encode_lines([*settings_sql(role["settings"], str(role["rolname"])), ""])


def global_settings_sql(
    settings: Sequence[str], parameters: Sequence[ParameterGrantEntry], superuser: str
) -> bytes:
    """Return the section with the settings for all roles, and the grants on parameters."""
    lines = [*settings_sql(settings), *parameters_sql(parameters, superuser)]
    if not lines:
        lines = ["-- no settings for everybody"]
    return _encode_lines([*lines, ""])


def memberships_sql(memberships: Sequence[MembershipEntry], superuser: str) -> bytes:
    """Return the GRANT statements for role memberships, with their options and grantors."""
    grants = [grant_sql(row) for row in grants_in_order(memberships, superuser)]
    return _encode_lines([*grants, ""])


def tablespaces_sql(tablespaces: Sequence[Row]) -> bytes:
    """Return comments that list the tablespaces. Creating them would need directories on the host."""
    if not tablespaces:
        return b"-- no tablespaces\n\n"
    lines = ["-- Tablespaces that must exist before the databases can be restored:"]
    for row in tablespaces:
        words = f"{row['name']}, owner {row['owner']}, location {row['location']}"
        lines.append("-- " + words.replace("\n", " ").replace("\r", " "))
    return _encode_lines([*lines, ""])


def sequences_sql(positions: Sequence[tuple[str, str, int]]) -> bytes:
    """Return SQL that sets each sequence to its value on the primary, skipping those that do not exist.

    It corrects the dump of a standby. Each of `positions` is a schema, a name and a value.
    """
    if not positions:
        return b"-- no sequence was used\n\n"
    rows = ",\n  ".join(f"({literal(schema)}, {literal(name)}, {value})" for schema, name, value in positions)
    return _encode_lines(
        [
            "-- Sequences as the primary has them: a replica's are up to 32 values ahead",
            set_encoding(rows),
            "SELECT pg_catalog.setval(c.oid::pg_catalog.regclass, v.value, true)",
            "FROM (VALUES",
            f"  {rows}",
            ") AS v(space, name, value)",
            "JOIN pg_catalog.pg_namespace n ON n.nspname = v.space",
            "JOIN pg_catalog.pg_class c ON c.relnamespace = n.oid",
            "  AND c.relname = v.name AND c.relkind = 'S';",
            "",
        ]
    )


def connect_sql(database: str) -> bytes:
    """Return the section that connects to postgres or template1, which need not be created."""
    comment = f"-- {database} exists in every server; its content follows"
    return _encode_lines(["--", comment, "--", "", f"\\connect {database}", ""])


def _encode_lines(lines: Sequence[str]) -> bytes:
    return encoded("\n".join(lines) + "\n")
