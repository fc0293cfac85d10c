"""Server-wide settings that a restore brings back: defaults for all roles, and grants on parameters."""

from __future__ import annotations

from collections.abc import Iterable

from hasteward_sql.postgresql.facts.manifest import Catalog, ParameterGrantEntry
from hasteward_sql.postgresql.facts.server_settings import parameters_sql, settings_sql
from hasteward_sql.postgresql.restore.model import RolePlan, ServerSurvey


def server_setting_statements(
    catalog: Catalog, server: ServerSurvey, roles: RolePlan, *, whole: bool
) -> tuple[tuple[str, ...], list[str]]:
    """Return the statements that restore server-wide settings and parameter grants, and notes for the plan.

    The statements run in the transaction of the swap. Settings that the server has already are kept. Grants
    come back to the new `roles` that are not confined, and to PUBLIC if the `whole` server is replaced.
    """
    statements: list[str] = []
    notes: list[str] = []
    if whole:
        for role, wanted in _dumped_settings(catalog, server.superuser):
            missing = _missing_settings(wanted, server.settings.get(role or "", ()))
            known = [entry for entry in missing if server.parameters.accepts(entry)]
            statements += settings_sql(known, role)
            whom = f"role {role}" if role else "every role"
            notes += [f"{whom} gets the setting {entry}" for entry in known]
            notes += [
                f"{whom} had the setting {entry}, which this version does not have"
                for entry in missing
                if entry not in known
            ]
    # The dumped server's bootstrap superuser stands in for each grantor that this restore does not create.
    superuser = catalog.get("superuser", "")
    new_roles = set(roles.new) - roles.verdict.confined
    grants: list[ParameterGrantEntry] = []
    for row in catalog.get("parameters", []):
        is_to_public = row["grantee"] is None
        if row["grantee"] in new_roles or (is_to_public and whole and roles.verdict.is_replacement):
            grantor = row["grantor"] if row["grantor"] in new_roles else superuser
            grants.append({**row, "grantor": grantor})
    statements += parameters_sql(grants, superuser)
    notes += [f"{_describe_grantee(row)} may {row['privilege']} parameter {row['name']}" for row in grants]
    return tuple(statements), notes


def _dumped_settings(catalog: Catalog, superuser: str) -> list[tuple[str | None, list[str]]]:
    """Return the dumped settings for all roles (as the role None), and for the bootstrap superuser.

    That superuser exists before any restore, so its settings do not come back with a new role.
    """
    settings: list[tuple[str | None, list[str]]] = [(None, catalog.get("settings", []))]
    for role in catalog.get("roles", []):
        if role["name"] == superuser:
            settings.append((superuser, role["settings"] or []))
    return settings


def _missing_settings(wanted: Iterable[str], existing: Iterable[str]) -> list[str]:
    """Return the `wanted` settings (``name=value``) whose parameter no `existing` setting has."""
    already_set = {_parameter_name(entry) for entry in existing}
    return [entry for entry in wanted if _parameter_name(entry) not in already_set]


def _parameter_name(entry: str) -> str:
    """Return the name in a ``name=value`` setting."""
    return entry.partition("=")[0]


def _describe_grantee(row: ParameterGrantEntry) -> str:
    """Name the grantee of a privilege for the plan. None stands for PUBLIC."""
    return "every role" if row["grantee"] is None else f"role {row['grantee']}"
