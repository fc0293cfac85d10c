"""Plans a restore by a role that is no superuser, as managed services have it.

What it cannot do is found out first, and is named in the plan.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

from hasteward import (
    EngineContext,
    Refused,
    RestoreOptions,
    RestoreSource,
)
from hasteward_sql.formatting import some
from hasteward_sql.postgresql.collect.client import query
from hasteward_sql.postgresql.facts.quoting import identifier
from hasteward_sql.postgresql.facts.server_settings import settings_sql
from hasteward_sql.postgresql.facts.statements import parts
from hasteward_sql.postgresql.restore.empty import EmptyDatabase, loads_at_once, template_for
from hasteward_sql.postgresql.restore.owner_load import owner_in
from hasteward_sql.postgresql.restore.target import Item, Survey, Target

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
_RESERVED = ("superuser", "replication", "bypassrls")


def owned_only(found: Survey, options: RestoreOptions, wanted: Sequence[str]) -> list[str]:
    """Of the databases that were not named, those that the login can replace or create."""
    mine = [name for name in wanted if name not in found.databases or found.databases[name].owned]
    return list(wanted) if options.databases or not mine else mine


@dataclass(frozen=True, slots=True)
class _Abilities:
    """What `user` may do: it has the rights of the roles in `acts_as`, may change those in `alters`, and may
    store the parameters in `sets`.
    """

    user: str
    createrole: bool
    acts_as: list[str]
    superusers: list[str]
    alters: list[str]
    sets: list[str]


def within_rights(
    context: EngineContext,
    target: Target,
    source: RestoreSource,
    found: Survey,
    *,
    force: bool,
    empty: EmptyDatabase | None,
) -> tuple[Target, list[str]]:
    """`target` without what the login cannot do, and notes for the plan that name that. `empty` is the
    database to fill in place.
    """
    login = target.swap_context.destination.login
    may = _Abilities(login.user, **query(context, login, _ABILITIES))
    if not found.createdb and not empty:
        raise _no_database(may, target.items)
    notes = [
        f"{may.user} is not a superuser: the dump runs with its rights",
        "privileges on objects of the system and of extensions stay as the server gives them",
    ]
    owners = set() if empty else {item.entry["owner"] for item in target.items}
    absent = set(() if may.createrole else target.new_roles)
    needed = {role for item in target.items for role in item.entry.get("roles", ())}
    for _, stored in source.read([f"rights:{item.dumped_as}" for item in target.items]):
        rights = b"".join(map(bytes, stored))
        owners.update(filter(None, (owner_in(text) for _, text in parts([rights]))))
        needed.update(role for role in absent if identifier(role).encode() in rights)
    if absent:
        notes.append(_check_roles(may, absent, needed | owners, force=force))
        target = _without_roles(target, absent)
    new = target.new_roles
    foreign = owners - {*may.acts_as, *new, "pg_database_owner"}
    notes += _check_owners(may, foreign, replaces=not force and any(item.live for item in target.items))
    based = []
    for item in target.items:
        base = empty or template_for(context, login, found, item, force=force)
        based.append(replace(base.under(item), template="template1") if base else item)
        notes += _base_notes(item, base, in_place=bool(empty)) if base else ()
        notes += _denied_notes(may, found, item, base, force=force)
    lost: list[str] = []
    roles = [role for role in source.manifest.catalog.get("roles", []) if role["name"] in new]
    lost += [f"{word.upper()} of role {role['name']}" for role in roles for word in _RESERVED if role[word]]
    settings = [
        line
        for role in roles
        for line in settings_sql(
            _settable(may, role["settings"] or (), f"role {role['name']}", lost), role["name"]
        )
    ]
    items = tuple(_item(may, item, new, foreign, lost) for item in based)
    grants = _grants(may, target, owners, lost)
    lost += ["settings for all roles, and grants on parameters"] if target.swap_context.more else []
    notes += [f"not restored, because {may.user} may not: {'; '.join(lost)}"] if lost else []
    limited = replace(
        target,
        swap_context=replace(target.swap_context, more=()),
        role_settings=tuple(settings),
        items=items,
        role_keys=tuple(key for key in target.role_keys if key.startswith("role:")),
        grants=grants,
        foreign=frozenset(foreign),
        leave_out=force,
        in_place=bool(empty),
    )
    return limited, notes


def _lacks(may: _Abilities, attribute: str, needs: str, otherwise: str) -> Refused:
    return Refused(
        f"{may.user} is not a superuser and lacks {attribute}, but {needs}",
        hint=f"{otherwise}, give another role with --db-user, or have this run:"
        f" ALTER ROLE {identifier(may.user)} {attribute}",
        code="restore.not_superuser",
    )


def _no_database(may: _Abilities, items: Sequence[Item]) -> Refused:
    item, hint = items[0], "have an empty database created and name it with --as"
    if items[1:]:
        why, hint = "only one at a time is filled in place", "name one with --database"
    elif item.live is None:
        why = f"there is no empty {item.name} to fill in place"
    elif not loads_at_once(item):
        why, hint = f"the extensions or subscriptions of {item.name} need that", "restore tables with --table"
    else:
        why = f"{item.name} is not an empty one that it may fill in place"
    return _lacks(may, "CREATEDB", f"a restore loads into new databases, and {why}", hint)


def _check_roles(may: _Abilities, absent: set[str], needed: set[str], *, force: bool) -> str:
    """On a shared server, most roles are those of other customers."""
    if (missed := sorted(absent & needed)) and not force:
        raise _lacks(
            may, "CREATEROLE", f"the roles {some(missed)} are missing", "leave them out with --force"
        )
    names = some([*missed, *sorted(absent - needed)])
    return f"{may.user} lacks CREATEROLE, so these roles and their privileges are left out: {names}"


def _without_roles(target: Target, absent: set[str]) -> Target:
    def without(item: Item) -> Item:
        gone = absent - {item.entry["owner"]}
        grants = [grant for grant in item.entry["grants"] or () if grant["grantee"] not in gone]
        return replace(item, entry={**item.entry, "grants": grants})

    return replace(target, new_roles=(), role_keys=(), grants=(), items=tuple(map(without, target.items)))


def _base_notes(item: Item, base: EmptyDatabase, *, in_place: bool) -> Iterator[str]:
    if not in_place:
        yield f"{item.name} is created from template1, which has {', '.join(sorted(base.extensions))}"
    if not base.has_locale_of(item):
        was = f"{item.entry['encoding']}, {item.entry['icu_locale'] or item.entry['collate']}"
        yield f"{item.name} has another encoding or locale than in the backup ({was})"
    if base.default_privileges:
        yield f"the default privileges that {item.name} has already apply to the restored objects too"


def _denied_notes(
    may: _Abilities, found: Survey, item: Item, base: EmptyDatabase | None, *, force: bool
) -> Iterator[str]:
    lacking = (row["name"] for row in item.entry["extensions"] if not (base and base.has(row)))
    untrusted = [f"extension {name}" for name in lacking if not found.extensions[name]]
    if force:
        denied = "; ".join([*untrusted, *item.entry["superuser"]]) or "nothing"
        yield (
            f"FORCED: what {may.user} cannot create in {item.name} is left out with what depends on it, but"
            f" no table and no row security; expected: {denied}"
        )
        return
    for name in untrusted:
        yield (
            f"{name} is not trusted: the load fails unless the server lets {may.user} create it;"
            " --force then leaves it out"
        )


def _check_owners(may: _Abilities, foreign: Collection[str], *, replaces: bool) -> list[str]:
    """An application would lose its tables. No role can stand in for a superuser, so that is only noted."""
    if not foreign:
        return []
    text = f"what {', '.join(sorted(foreign))} owned will belong to {may.user}, which lacks their rights"
    if replaces and (grantable := sorted(set(foreign) - set(may.superusers))):
        raise Refused(
            text,
            hint=f"GRANT {', '.join(map(identifier, grantable))} TO {identifier(may.user)} first; or --force",
            code="restore.not_owner",
        )
    return [text]


def _settable(may: _Abilities, entries: Sequence[str], of: str, lost: list[str]) -> list[str]:
    kept = [entry for entry in entries if entry.partition("=")[0] in may.sets]
    lost += [f"the setting {entry} of {of}" for entry in entries if entry not in kept]
    return kept


def _item(may: _Abilities, item: Item, new: Sequence[str], foreign: Collection[str], lost: list[str]) -> Item:
    settings = []
    roles = {may.user, *may.alters, *new, *([] if item.live and not item.live.owned else [None])}
    for one in item.entry["settings"]:
        of = f"role {one['role']} in {item.name}" if one["role"] else f"database {item.name}"
        allowed = may if one["role"] in roles else replace(may, sets=[])
        settings.append({**one, "config": _settable(allowed, one["config"], of, lost)})
    owner = may.user if item.entry["owner"] in foreign else item.entry["owner"]
    # the owner grants in the place of whoever did, and keeps what a former owner had
    grants = [
        {
            **one,
            "grantor": owner,
            "grantee": owner if one["grantee"] == item.entry["owner"] else one["grantee"],
        }
        for one in item.entry["grants"] or ()
    ]
    # to name the default tablespace would need a privilege on it
    tablespace = "" if item.entry["tablespace"] == "pg_default" else item.entry["tablespace"]
    changed = {"settings": settings, "owner": owner, "grants": grants, "tablespace": tablespace}
    return replace(item, entry={**item.entry, **changed})


def _grants(
    may: _Abilities, target: Target, owners: Collection[str], lost: list[str]
) -> tuple[Mapping[str, Any], ...]:
    """The login joins each new role that owns something; its other memberships stay as they are."""
    plain = {"grantor": None, "admin": False, "inherit": None, "set": None}
    joined = [role for role in target.new_roles if role in owners]
    grants = [{**plain, "role": role, "member": may.user} for role in joined]
    for row in (row for row in target.grants if not (row["member"] == may.user and row["role"] in joined)):
        if row["member"] != may.user and row["role"] in {*may.alters, *target.new_roles}:
            grants.append({**row, "grantor": None})
        # since PostgreSQL 16, whoever creates a role gets such a membership
        elif (row["member"], row["inherit"], row["set"]) != (may.user, False, False):
            lost.append(f"the membership of {row['member']} in {row['role']}")
    return tuple(grants)
