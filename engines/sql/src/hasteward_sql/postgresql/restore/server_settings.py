"""Server-wide settings that a restore brings back: defaults for all roles, and grants on parameters."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from typing import Any

from hasteward_sql.postgresql.facts.server_settings import parameters_sql, settings_sql
from hasteward_sql.postgresql.restore.target import Survey


def server_settings(
    catalog: Mapping[str, Any], found: Survey, new_roles: Collection[str], *, whole: bool
) -> tuple[tuple[str, ...], list[str]]:
    """Statements for the transaction of the swap, and notes for the plan.

    Settings that the server has already are kept. Unless the `whole` server is restored, only new roles are
    considered.
    """
    lines: list[str] = []
    notes: list[str] = []
    for role, wanted in _settings(catalog, found.superuser) if whole else ():
        missing = _missing(wanted, found.settings.get(role or "", ()))
        known = [entry for entry in missing if found.knows(entry)]
        lines += settings_sql(known, role)
        whom = f"role {role}" if role else "every role"
        notes += [f"{whom} gets the setting {entry}" for entry in known]
        notes += [
            f"{whom} had the setting {entry}, which this version does not have"
            for entry in missing
            if entry not in known
        ]
    superuser = catalog.get("superuser", "")
    rights = [
        {**row, "grantor": row["grantor"] if row["grantor"] in new_roles else superuser}
        for row in catalog.get("parameters", [])
        if row["grantee"] in new_roles or (row["grantee"] is None and whole)
    ]
    lines += parameters_sql(rights, superuser)
    notes += [f"{_whom(row)} may {row['privilege']} parameter {row['name']}" for row in rights]
    return tuple(lines), notes


def _settings(catalog: Mapping[str, Any], superuser: str) -> list[tuple[str | None, list[str]]]:
    """Settings for all roles, and those of the bootstrap superuser, who exists before any restore."""
    own = [role["settings"] or [] for role in catalog.get("roles", []) if role["name"] == superuser]
    return [(None, catalog.get("settings", [])), *((superuser, config) for config in own)]


def _missing(wanted: Iterable[str], there: Iterable[str]) -> list[str]:
    have = {_name(entry) for entry in there}
    return [entry for entry in wanted if _name(entry) not in have]


def _name(entry: str) -> str:
    return entry.partition("=")[0]


def _whom(row: Mapping[str, Any]) -> str:
    return "every role" if row["grantee"] is None else f"role {row['grantee']}"
