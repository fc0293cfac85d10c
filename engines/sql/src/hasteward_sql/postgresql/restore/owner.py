"""A restore by a role that is no superuser, as managed services have it.

That role loads the dump itself, and gives each object to its owner as far as it is a member of that owner.
What it cannot do is found out first, and is named in the plan.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

from hasteward import (
    EngineContext,
    Refused,
    RestoreOptions,
    RestoreSource,
    StepDone,
)
from hasteward_sql.formatting import some
from hasteward_sql.postgresql.collect.client import query
from hasteward_sql.postgresql.facts.encoding import decoded, printable
from hasteward_sql.postgresql.facts.ownership import normalized_rights
from hasteward_sql.postgresql.facts.quoting import identifier, literal
from hasteward_sql.postgresql.facts.server_settings import settings_sql
from hasteward_sql.postgresql.facts.statements import NAME, Edit, Part, parts, unquoted
from hasteward_sql.postgresql.restore.database import DatabaseLoader
from hasteward_sql.postgresql.restore.load import Loader
from hasteward_sql.postgresql.restore.maintain import with_maintain
from hasteward_sql.postgresql.restore.sql import create_database, prepare_database, properties
from hasteward_sql.postgresql.restore.target import Item, Survey, Target

#: `alters`: since PostgreSQL 16, CREATEROLE gives no right over existing roles
_ABILITIES = """
SELECT json_build_object('createdb', rolcreatedb, 'createrole', rolcreaterole,
 'acts_as', array(SELECT rolname FROM pg_roles WHERE pg_has_role(oid, 'USAGE')),
 'superusers', array(SELECT rolname FROM pg_roles WHERE rolsuper),
 'alters', array(SELECT r.rolname FROM pg_roles r WHERE me.rolcreaterole AND NOT r.rolsuper
   AND (current_setting('server_version_num')::int < 160000
     OR pg_has_role(r.oid, 'MEMBER WITH ADMIN OPTION'))),
 'sets', array(SELECT name FROM pg_settings WHERE context = 'user') || '{role}')
FROM pg_roles me WHERE rolname = current_user
"""
#: A superuser alone may name the first and the last two, even with NO.
_ATTRIBUTES = re.compile(
    rb"WITH (?:NO)?SUPERUSER( \w*INHERIT \w*CREATEROLE \w*CREATEDB \w*LOGIN) \w*REPLICATION \w*BYPASSRLS"
)
_RESERVED = ("superuser", "replication", "bypassrls")
_OWNER = re.compile(
    rb"(?:ALTER .* OWNER TO (%s);|ALTER DEFAULT PRIVILEGES FOR ROLE (%s) .*)\n" % (NAME, NAME), re.DOTALL
)
#: up to PostgreSQL 14 it belongs to the bootstrap superuser, in the new database too
_OF_PUBLIC = b"ALTER SCHEMA public OWNER TO "
#: The new owner of an object needs CREATE on its schema, and the privileges come later. Nobody else can
#: connect meanwhile.
_OPEN_SCHEMAS = """
SELECT string_agg(format('GRANT CREATE ON SCHEMA %I TO PUBLIC;', nspname), '') AS open,
 string_agg(format('REVOKE CREATE ON SCHEMA %I FROM PUBLIC;', nspname), '') AS close FROM pg_namespace
WHERE nspname !~ '^pg_' AND pg_has_role(nspowner, 'USAGE')
 AND NOT has_schema_privilege('public', oid, 'CREATE') \\gset
\\if :{?open}
:open
\\endif
"""
_CLOSE_SCHEMAS = "\\if :{?close}\n:close\n\\endif\n"
_FOR_SUPERUSERS = ("SET session_replication_role", "RESET session_replication_role", "SELECT set_config(")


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
    createdb: bool
    createrole: bool
    acts_as: list[str]
    superusers: list[str]
    alters: list[str]
    sets: list[str]


def within_rights(
    context: EngineContext, target: Target, source: RestoreSource, found: Survey, *, force: bool
) -> tuple[Target, list[str]]:
    """`target` without what the login cannot do, and notes for the plan that name that."""
    login = target.swap_context.destination.login
    may, new = _Abilities(login.user, **query(context, login, _ABILITIES)), target.new_roles
    _check_creates(may, new)
    owners = {item.entry["owner"] for item in target.items}
    for _, stored in source.read([f"rights:{item.dumped_as}" for item in target.items]):
        owners.update(filter(None, (_owner_in(text) for _, text in parts(stored))))
    foreign = owners - {*may.acts_as, *new, "pg_database_owner"}
    notes = [
        f"{may.user} is not a superuser: the dump runs with its rights",
        "privileges on objects of the system and of extensions stay as the server gives them",
    ]
    notes += _check_owners(may, foreign, replaces=not force and any(item.live for item in target.items))
    notes += [
        f"extension {row['name']} is not trusted: the load fails unless the server lets {may.user} create it"
        for item in target.items
        for row in item.entry["extensions"]
        if not found.extensions[row["name"]]
    ]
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
    items = tuple(_item(may, item, new, foreign, lost) for item in target.items)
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
    )
    return limited, notes


def _check_creates(may: _Abilities, new_roles: Sequence[str]) -> None:
    if not may.createdb:
        lacks, needs = "CREATEDB", "a restore loads into new databases"
    elif new_roles and not may.createrole:
        lacks, needs = "CREATEROLE", f"the roles {some(new_roles)} are missing"
    else:
        return
    raise Refused(
        f"{may.user} is not a superuser and lacks {lacks}, but {needs}",
        hint=f"give another role with --db-user, or have this run: ALTER ROLE {identifier(may.user)} {lacks}",
        code="restore.not_superuser",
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
    for one in item.entry["settings"]:
        of = f"role {one['role']} in {item.name}" if one["role"] else f"database {item.name}"
        allowed = may if one["role"] in {None, may.user, *may.alters, *new} else replace(may, sets=[])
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
        else:
            lost.append(f"the membership of {row['member']} in {row['role']}")
    return tuple(grants)


def _owner_in(statement: bytes) -> str:
    """The role whose rights this statement of the section ``rights`` needs; "" if it names none."""
    found = None if statement.startswith(_OF_PUBLIC) else _OWNER.fullmatch(statement)
    return printable(decoded(unquoted(found[1] or found[2])[0])) if found else ""


def rights_script(section: bytes, foreign: Collection[str]) -> str:
    """The section ``rights`` for the login that has loaded the content, and so may grant on all of it."""
    lines = []
    for part, statement in parts([normalized_rights(section)]):
        text, owner = decoded(statement), _owner_in(statement)
        if part is not Part.STATEMENT or owner in foreign or text.startswith(_FOR_SUPERUSERS):
            continue
        if not owner and text.startswith(("ALTER ", "DO ", "GRANT ", "REVOKE ", "SET LOCAL ")):
            text = f"DO {literal(f'BEGIN {text} EXCEPTION WHEN insufficient_privilege THEN NULL; END')};\n"
        lines.append(text)
    begin = lines.index("BEGIN;\n")
    grants = (at for at, line in enumerate(lines) if re.match("DO E?'BEGIN (?:GRANT|REVOKE) ", line))
    end = next(grants, len(lines))
    return "".join([*lines[:begin], _OPEN_SCHEMAS, *lines[begin:end], _CLOSE_SCHEMAS, *lines[end:]])


class _OwnedDatabase(DatabaseLoader):
    """Loaded as the login itself. It can create no event trigger, so the content runs as in plain psql."""

    resumed = b""

    def create(self, *, rows: bool = True) -> None:  # noqa: ARG002  only a scratch server has no rows
        item, login = self.item, self._destination.login
        script = create_database(item, self._context.run.id, self._destination.server.major, login.user)
        self.begun = True
        with self._alone():
            self._script(script + prepare_database(login, item), f"creating {item.name}")

    @property
    def edit(self) -> Edit:
        # an extension that a managed service has created for us is not ours to comment on
        edit = super().edit or bytes
        return lambda statement: b"" if statement.startswith(b"COMMENT ON EXTENSION ") else edit(statement)

    def finish(self, rights: bytes) -> None:
        item, target, login, name = self.item, self._target, self._destination.login, self.item.loaded_as
        self._switch_off()
        if target.analyse:
            self._load_script("ANALYZE;\n", f"analyzing {name}")
        script = rights_script(rights, target.foreign)
        script += with_maintain(target.source_major, self._destination.server.major)
        self._script(script, f"the load of rights {item.dumped_as}", database=name)
        self._check_counts()
        # from here on we cannot connect to it either
        script = f"ALTER DATABASE {identifier(name)} CONNECTION LIMIT 0;\n"
        script += f"ALTER DATABASE {identifier(name)} OWNER TO {identifier(item.entry['owner'])};\n"
        self._script(script + properties(item, login), f"the owner, rights and settings of {item.name}")
        self._context.reporter.emit(StepDone("restore", f"database {item.name}: loaded, digest verified"))


class OwnerLoader(Loader):
    """Loads as a login that is no superuser."""

    database_loader = _OwnedDatabase

    def _role_script(self, stored: bytes) -> bytes:
        return _ATTRIBUTES.sub(rb"WITH\1", stored)
