"""Plans a restore by a login that is not a superuser, which is usual on managed services.

What the login cannot do is determined first, and is named in the plan.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass, replace

from hasteward import (
    EngineContext,
    Refused,
    RestoreOptions,
    RestoreSource,
)
from hasteward_sql.formatting import some
from hasteward_sql.postgresql.collect.client import query
from hasteward_sql.postgresql.facts.manifest import (
    GrantEntry,
    MembershipEntry,
    RoleAttribute,
    RoleEntry,
    SettingsEntry,
    catalog_of,
)
from hasteward_sql.postgresql.facts.quoting import identifier
from hasteward_sql.postgresql.facts.server_settings import settings_sql
from hasteward_sql.postgresql.facts.statements import parts
from hasteward_sql.postgresql.restore.load.non_superuser import owner_in
from hasteward_sql.postgresql.restore.model import DatabaseRestore, PreparedRestore, RolePlan, ServerSurvey
from hasteward_sql.postgresql.restore.non_superuser.empty_database import (
    EmptyDatabase,
    loads_in_one_session,
    template_for,
)

#: `alters`: since PostgreSQL 16, CREATEROLE gives no right over existing roles
_ABILITIES = """
SELECT json_build_object('createrole', rolcreaterole,
 'acts_as', array(SELECT rolname FROM pg_roles WHERE pg_has_role(oid, 'USAGE')),
 'superusers', array(SELECT rolname FROM pg_roles WHERE rolsuper),
 'alters', array(SELECT r.rolname FROM pg_roles r WHERE me.rolcreaterole AND NOT r.rolsuper
   AND (current_setting('server_version_num')::int < 160000
     OR pg_has_role(r.oid, 'MEMBER WITH ADMIN OPTION'))),
 'sets', array(SELECT name FROM pg_settings WHERE context = 'user') || '{role}')
FROM pg_roles me WHERE rolname = current_user
"""
_SUPERUSER_ATTRIBUTES: tuple[RoleAttribute, ...] = ("superuser", "replication", "bypassrls")


def owned_only(server: ServerSurvey, options: RestoreOptions, wanted: Sequence[str]) -> list[str]:
    """Narrow `wanted` to the databases that the login owns or that do not exist yet.

    Nothing is removed if the user has named the databases, or if none would be left.
    """
    restorable = [name for name in wanted if name not in server.databases or server.databases[name].owned]
    if options.databases or not restorable:
        return list(wanted)
    return restorable


@dataclass(frozen=True, slots=True)
class _Abilities:
    """What the login `user` may do in the server."""

    user: str
    createrole: bool
    #: The roles whose privileges it has.
    acts_as: list[str]
    superusers: list[str]
    #: The roles that it may alter.
    alters: list[str]
    #: The parameters that it may store as settings.
    sets: list[str]


def limit_to_privileges(
    context: EngineContext,
    target: PreparedRestore,
    source: RestoreSource,
    server: ServerSurvey,
    *,
    force: bool,
    empty: EmptyDatabase | None,
) -> tuple[PreparedRestore, list[str]]:
    """Reduce `target` to what a non-superuser login can restore. Return it with notes on what is left out.

    `empty` is the database to fill in place, if any. Raises Refused if the login can neither create nor fill
    a database; without `force`, also if needed roles or the owners of objects would be lost.
    """
    login = target.swap_context.destination.login
    abilities = _Abilities(login.user, **query(context, login, _ABILITIES))
    if not server.createdb and not empty:
        raise _cannot_create_database(abilities, target.items)
    notes = [
        f"{abilities.user} is not a superuser: the dump runs with its privileges",
        "privileges on objects of the system and of extensions stay as the server gives them",
    ]

    absent = set() if abilities.createrole else set(target.new_roles)
    owners, needed = _referenced_roles(source, target.items, absent)
    if not empty:
        owners.update(item.entry["owner"] for item in target.items)
    if not abilities.createrole:
        target = replace(target, role_plan=RolePlan())
    if absent:
        notes.append(_check_roles(abilities, absent, needed | owners, force=force))
        target = _without_roles(target, absent)
    # The login cannot give objects to these owners, because it is not a member of them.
    foreign = owners - {*abilities.acts_as, *target.new_roles, "pg_database_owner"}
    replaces_live = any(item.live for item in target.items)
    notes += _check_owners(abilities, foreign, strict=replaces_live and not force)

    lost: list[str] = []
    roles = [
        role for role in catalog_of(source.manifest).get("roles", []) if role["name"] in target.new_roles
    ]
    role_settings = _allowed_role_settings(abilities, server, roles, lost)
    items = []
    for item in target.items:
        base = empty or template_for(context, login, server, item, force=force)
        adapted = item
        if base:
            adapted = replace(base.without_existing_kinds(item), template="template1")
            notes += _base_notes(item, base, in_place=bool(empty))
        notes += _denied_notes(abilities, server, item, base, force=force)
        items.append(_limit_item(abilities, adapted, target.new_roles, foreign, lost))
    grants = _allowed_memberships(abilities, target, owners, lost)
    if target.swap_context.more:
        lost.append("settings for all roles, and grants on parameters")
    if lost:
        notes.append(f"not restored, because {abilities.user} may not: {'; '.join(lost)}")

    limited = replace(
        target,
        swap_context=replace(target.swap_context, more=()),
        role_settings=tuple(role_settings),
        items=tuple(items),
        role_keys=tuple(key for key in target.role_keys if key.startswith("role:")),
        grants=grants,
        foreign=frozenset(foreign),
        leave_out=force,
        in_place=bool(empty),
    )
    return limited, notes


def _referenced_roles(
    source: RestoreSource, items: Sequence[DatabaseRestore], absent: set[str]
) -> tuple[set[str], set[str]]:
    """Return the roles that own objects in the databases `items`, and the roles that these refer to.

    The `absent` roles cannot be created, so it matters whether they are needed. Besides the manifest's list,
    the SQL of the privileges (the ``rights`` sections) is searched for their names.
    """
    owners: set[str] = set()
    needed: set[str] = set()
    for item in items:
        needed.update(item.entry.get("roles", ()))
    for _, stored in source.read([f"rights:{item.dumped_as}" for item in items]):
        section = b"".join(map(bytes, stored))
        for _, statement in parts([section]):
            if owner := owner_in(statement):
                owners.add(owner)
        needed.update(role for role in absent if identifier(role).encode() in section)
    return owners, needed


def _allowed_role_settings(
    abilities: _Abilities, server: ServerSurvey, roles: Sequence[RoleEntry], lost: list[str]
) -> list[str]:
    """Return the statements for the settings of the new `roles` that the login may store.

    The other settings, and the attributes that only a superuser can give, are appended to `lost`.
    """
    for role in roles:
        lost += [
            f"{attribute.upper()} of role {role['name']}"
            for attribute in _SUPERUSER_ATTRIBUTES
            if role[attribute]
        ]
    statements = []
    for role in roles:
        allowed = _allowed_settings(abilities, role["settings"] or (), f"role {role['name']}", lost)
        for setting in allowed:
            if server.parameters.accepts(setting):
                statements += settings_sql([setting], role["name"])
            else:
                lost.append(f"the setting {setting} of role {role['name']}")
    return statements


def _missing_attribute(abilities: _Abilities, attribute: str, why_needed: str, alternative: str) -> Refused:
    """Return the refusal for a login that lacks a role `attribute` such as CREATEDB."""
    return Refused(
        f"{abilities.user} is not a superuser and lacks {attribute}, but {why_needed}",
        hint=f"{alternative}, give another role with --db-user, or ask an administrator to run:"
        f" ALTER ROLE {identifier(abilities.user)} {attribute}",
        code="restore.not_superuser",
    )


def _cannot_create_database(abilities: _Abilities, items: Sequence[DatabaseRestore]) -> Refused:
    """Return the refusal for a login without CREATEDB, saying why it cannot fill a database in place."""
    item = items[0]
    hint = "have an empty database created and name it with --as"
    if len(items) > 1:
        why = "only one at a time is filled in place"
        hint = "name one with --database"
    elif item.live is None:
        why = f"there is no empty {item.name} to fill in place"
    elif not loads_in_one_session(item):
        why = f"the extensions or subscriptions of {item.name} need that"
        hint = "restore tables with --table"
    else:
        why = f"{item.name} is not an empty one that it may fill in place"
    return _missing_attribute(abilities, "CREATEDB", f"a restore loads into new databases, and {why}", hint)


def _check_roles(abilities: _Abilities, absent: set[str], needed: set[str], *, force: bool) -> str:
    """Return the plan's note about the `absent` roles, which the login cannot create.

    Without `force`, raises Refused if one of them is `needed`. The others are no reason to refuse: on a
    shared server, most roles belong to other customers.
    """
    missed = sorted(absent & needed)
    if missed and not force:
        alternative = "give the data to an existing role with --owner ROLE, leave them out with --force"
        raise _missing_attribute(
            abilities, "CREATEROLE", f"the roles {some(missed)} are missing", alternative
        )
    names = some([*missed, *sorted(absent - needed)])
    return f"{abilities.user} lacks CREATEROLE, so these roles and their privileges are left out: {names}"


def _without_roles(target: PreparedRestore, absent: set[str]) -> PreparedRestore:
    """Adapt `target` to a login that cannot create roles: it gets no new roles and no memberships.

    Database privileges of the `absent` roles are removed, except the owner's, which the login takes over.
    """
    items = []
    for item in target.items:
        omitted = absent - {item.entry["owner"]}
        grants = [grant for grant in item.entry["grants"] or () if grant["grantee"] not in omitted]
        items.append(replace(item, entry={**item.entry, "grants": grants}))
    return replace(target, new_roles=(), role_keys=(), grants=(), items=tuple(items))


def _base_notes(item: DatabaseRestore, base: EmptyDatabase, *, in_place: bool) -> Iterator[str]:
    """Yield the plan's notes on what `item` inherits from `base`: template1, or the database to fill."""
    if not in_place:
        yield f"{item.name} is created from template1, which has {', '.join(sorted(base.extensions))}"
    if not base.has_locale_of(item):
        was = f"{item.entry['encoding']}, {item.entry['icu_locale'] or item.entry['collate']}"
        yield f"{item.name} has another encoding or locale than in the backup ({was})"
    if base.default_privileges:
        yield f"the default privileges that {item.name} has already apply to the restored objects too"


def _denied_notes(
    abilities: _Abilities,
    server: ServerSurvey,
    item: DatabaseRestore,
    base: EmptyDatabase | None,
    *,
    force: bool,
) -> Iterator[str]:
    """Yield the plan's notes about objects that the server will probably not let the login create.

    Extensions that are already installed in `base`, the database that the load starts from, do not count.
    """
    lacking = (row["name"] for row in item.entry["extensions"] if not (base and base.has(row)))
    untrusted = [f"extension {name}" for name in lacking if not server.extensions[name]]
    if force:
        denied = "; ".join([*untrusted, *item.entry["superuser"]]) or "nothing"
        yield (
            f"FORCED: what {abilities.user} cannot create in {item.name} is left out with what depends on it,"
            f" but no table and no row security; expected: {denied}"
        )
        return
    for name in untrusted:
        yield (
            f"{name} is not trusted: the load fails unless the server lets {abilities.user} create it;"
            " --force then leaves it out"
        )


def _check_owners(abilities: _Abilities, foreign: Collection[str], *, strict: bool) -> list[str]:
    """Return the plan's note that the login will own the objects of roles it is no member of (`foreign`).

    If `strict`, raise Refused instead, because an application would lose access to its tables. An owner that
    is a superuser is always only noted: no GRANT lets the login stand in for it.
    """
    if not foreign:
        return []
    text = (
        f"what {', '.join(sorted(foreign))} owned will belong to {abilities.user},"
        " which lacks their privileges"
    )
    if strict and (grantable := sorted(set(foreign) - set(abilities.superusers))):
        raise Refused(
            text,
            hint=f"GRANT {', '.join(map(identifier, grantable))} TO {identifier(abilities.user)} first;"
            " or name another owner with --owner ROLE; or --force",
            code="restore.not_owner",
        )
    return [text]


def _allowed_settings(
    abilities: _Abilities, entries: Sequence[str], subject: str, lost: list[str]
) -> list[str]:
    """Return the ``name=value`` settings that the login may store, and describe the others in `lost`.

    `subject` names the role or database that has the settings. `lost` is shown in the plan.
    """
    allowed = [entry for entry in entries if entry.partition("=")[0] in abilities.sets]
    lost += [f"the setting {entry} of {subject}" for entry in entries if entry not in allowed]
    return allowed


def _limit_item(
    abilities: _Abilities,
    item: DatabaseRestore,
    new_roles: Sequence[str],
    foreign: Collection[str],
    lost: list[str],
) -> DatabaseRestore:
    """Return the database `item` with the settings, owner and privileges that a non-superuser can restore.

    If its owner is a role that the login is no member of (`foreign`), the login becomes the owner. Omitted
    settings are appended to `lost`, for the plan.
    """
    alterable: set[str | None] = {abilities.user, *abilities.alters, *new_roles}
    if not item.live or item.live.owned:
        alterable.add(None)  # The role None stands for the settings of the database itself.
    settings: list[SettingsEntry] = []
    for row in item.entry["settings"]:
        subject = f"role {row['role']} in {item.name}" if row["role"] else f"database {item.name}"
        # For a role that the login may not alter, it can set no parameter at all.
        allowed = abilities if row["role"] in alterable else replace(abilities, sets=[])
        settings.append({**row, "config": _allowed_settings(allowed, row["config"], subject, lost)})

    former_owner = item.entry["owner"]
    owner = abilities.user if former_owner in foreign else former_owner
    # The owner becomes the grantor of every privilege, and gets the privileges of the former owner.
    grants: list[GrantEntry] = []
    for grant in item.entry["grants"] or ():
        grantee = owner if grant["grantee"] == former_owner else grant["grantee"]
        grants.append({**grant, "grantor": owner, "grantee": grantee})
    # Naming the default tablespace would need a privilege on it.
    tablespace = "" if item.entry["tablespace"] == "pg_default" else item.entry["tablespace"]
    entry = item.entry.copy()
    entry.update({"settings": settings, "owner": owner, "grants": grants, "tablespace": tablespace})
    return replace(item, entry=entry)


def _allowed_memberships(
    abilities: _Abilities, target: PreparedRestore, owners: Collection[str], lost: list[str]
) -> tuple[MembershipEntry, ...]:
    """Return the role memberships that the login can grant, and describe the others in `lost`.

    The login joins each new role among `owners`, so that it can give that role its objects. Its other
    memberships stay as they are.
    """
    joined = [role for role in target.new_roles if role in owners]
    grants: list[MembershipEntry] = [
        {
            "role": role,
            "member": abilities.user,
            "grantor": None,
            "admin": False,
            "inherit": None,
            "set": None,
        }
        for role in joined
    ]
    for row in target.grants:
        if row["member"] == abilities.user and row["role"] in joined:
            continue
        if row["member"] != abilities.user and row["role"] in {*abilities.alters, *target.new_roles}:
            grants.append({**row, "grantor": None})
        # A membership without INHERIT and SET is no loss: since PostgreSQL 16, a role's creator gets it.
        elif (row["member"], row["inherit"], row["set"]) != (abilities.user, False, False):
            lost.append(f"the membership of {row['member']} in {row['role']}")
    return tuple(grants)
