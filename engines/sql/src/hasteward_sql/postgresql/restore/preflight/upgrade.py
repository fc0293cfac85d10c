"""Plans a restore into a newer major version, and names what does not carry over."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace

from hasteward import EngineContext, RestoreSource
from hasteward_sql.postgresql.collect.client import query
from hasteward_sql.postgresql.facts.manifest import RoleEntry, catalog_of
from hasteward_sql.postgresql.facts.server_settings import settings_sql
from hasteward_sql.postgresql.facts.upgrade import CLOSED_PUBLIC_FROM, NARROW_CREATEROLE_FROM, Upgrade
from hasteward_sql.postgresql.restore.model import DatabaseRestore, PreparedRestore, ServerSurvey

_EXTENSION_VERSIONS = "SELECT json_object_agg(name, default_version) FROM pg_available_extensions"
_MD5_PASSWORD = re.compile(rb" PASSWORD 'md5[0-9a-f]{32}'")
_BYTE_ORDER = ("C", "POSIX")


def for_newer_version(
    context: EngineContext, target: PreparedRestore, source: RestoreSource, survey: ServerSurvey
) -> tuple[PreparedRestore, list[str]]:
    """Adapt the restore `target` to a newer major version; return it with notes on what does not carry over.

    Role settings that no longer exist, and object counts that are not comparable, are left out.
    """
    destination = target.swap_context.destination
    upgrade = Upgrade(target.source_major, destination.server.major)
    if upgrade.source == upgrade.target:
        return target, []
    roles = [
        role for role in catalog_of(source.manifest).get("roles", []) if role["name"] in target.new_roles
    ]
    notes = [*_version_notes(upgrade, roles), *_password_notes(target, source)]
    extension_versions = query(context, destination.login, _EXTENSION_VERSIONS)
    items = []
    for item in target.items:
        notes += _database_notes(item, extension_versions)
        counts = upgrade.comparable_counts(item.entry["counts"])
        items.append(replace(item, entry={**item.entry, "counts": counts}))
    # Other logins have already left out the settings that they cannot store.
    if destination.login.superuser:
        target, setting_notes = _without_removed_settings(target, roles, survey)
        notes += setting_notes
    return replace(target, items=tuple(items), known_parameters=survey.parameters), notes


def _version_notes(upgrade: Upgrade, roles: Sequence[RoleEntry]) -> Iterator[str]:
    """Yield the plan's notes on what an upgrade means for configuration, the schema public and CREATEROLE."""
    yield (
        f"from PostgreSQL {upgrade.source} to {upgrade.target}: postgresql.conf, ALTER SYSTEM and pg_hba.conf"
        " are not carried over"
    )
    if upgrade.crosses(CLOSED_PUBLIC_FROM):
        yield "schema public keeps its privileges: every role may create objects, unless that was revoked"
    managers = [role["name"] for role in roles if role["createrole"] and not role["superuser"]]
    if managers and upgrade.crosses(NARROW_CREATEROLE_FROM):
        yield (
            f"in this version, CREATEROLE lets {', '.join(managers)} manage a restored role only after"
            " GRANT ... WITH ADMIN OPTION"
        )


def _password_notes(target: PreparedRestore, source: RestoreSource) -> Iterator[str]:
    """Yield a note for the plan if new roles have MD5 passwords, which SCRAM authentication rejects.

    The manifest says nothing about passwords, so the sections of those roles are read.
    """
    keys = [key for key in target.role_keys if key.startswith("role:")]
    if not keys:
        return
    names = []
    for section, stored in source.read(keys):
        if _MD5_PASSWORD.search(b"".join(map(bytes, stored))):
            names.append(section.name)
    if names:
        yield (
            f"roles with an MD5 password cannot log in where pg_hba.conf says scram-sha-256:"
            f" {', '.join(names)}; set each password again with psql's \\password"
        )


def _database_notes(item: DatabaseRestore, extension_versions: Mapping[str, str]) -> Iterator[str]:
    """Yield the plan's notes about changed extension versions, and a possibly changed sort order."""
    for extension in item.entry["extensions"]:
        name = extension["name"]
        dumped = extension["version"]
        installed = extension_versions.get(name, dumped)
        # TimescaleDB is always created in the version of the backup
        if installed != dumped and name != "timescaledb":
            yield f"{item.name}: extension {name} goes from version {dumped} to {installed}"
    locale = item.entry["icu_locale"] or item.entry["collate"]
    if locale not in _BYTE_ORDER and item.entry["provider"] != "builtin":
        yield (
            f"{item.name}: indexes are built with this server's version of the collation {locale},"
            " which may sort text differently"
        )


def _without_removed_settings(
    target: PreparedRestore, roles: Sequence[RoleEntry], survey: ServerSurvey
) -> tuple[PreparedRestore, list[str]]:
    """Return `target` without the role settings that the server's version lacks, and a note about each.

    The stored ``role-settings`` sections are replaced by statements for the remaining settings.
    """
    statements = []
    notes = []
    for role in roles:
        for setting in role["settings"] or ():
            if survey.parameters.accepts(setting):
                statements += settings_sql([setting], role["name"])
            else:
                notes.append(
                    f"role {role['name']} had the setting {setting}, which this version does not have"
                )
    keys = tuple(key for key in target.role_keys if not key.startswith("role-settings:"))
    return replace(target, role_keys=keys, role_settings=tuple(statements)), notes
