"""Keeps the passwords of other servers out of the role settings that come with a copy. Pure.

Every role can read these settings.
"""

from __future__ import annotations

from dataclasses import replace

from hasteward_sql.postgresql.facts.manifest import Catalog
from hasteward_sql.postgresql.facts.passwords import text_without_passwords
from hasteward_sql.postgresql.facts.server_settings import settings_sql
from hasteward_sql.postgresql.restore.model import PreparedRestore


def with_inert_roles(target: PreparedRestore, catalog: Catalog) -> PreparedRestore:
    """Return the restore of a copy, `target`, without passwords in the settings of roles, and in its plan."""
    stored = [
        role for role in catalog.get("roles", []) if f"role-settings:{role['name']}" in target.role_keys
    ]
    statements = list(target.role_settings)
    for role in stored:
        statements += settings_sql(role["settings"] or (), role["name"])
    for_all_roles = target.swap_context.more
    changed = [sql for sql in (*statements, *for_all_roles) if text_without_passwords(sql) != sql]
    if not changed:
        return target
    return replace(
        target,
        role_keys=tuple(key for key in target.role_keys if not key.startswith("role-settings:")),
        role_settings=tuple(map(text_without_passwords, statements)),
        swap_context=replace(target.swap_context, more=tuple(map(text_without_passwords, for_all_roles))),
        plan=replace(target.plan, notes=tuple(map(text_without_passwords, target.plan.notes))),
        switched_off=tuple(
            f"the password in a setting: {sql.partition(' TO ')[0]} TO '...';" for sql in changed
        ),
    )
