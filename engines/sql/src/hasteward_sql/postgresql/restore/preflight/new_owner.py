"""Prepares a restore with ``--owner``: the snapshot is presented as if that role had always owned it.

So the load sets the new owner where it would set the dumped one, before the swap. No role of the backup is
created as it was, which keeps production's logins and passwords out of a staging server.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import NamedTuple

from hasteward import (
    EngineContext,
    InvalidInput,
    Manifest,
    Refused,
    RestoreSource,
    Section,
    SectionBytes,
    some_of,
)
from hasteward_sql.changed_bytes import ChangedBytes
from hasteward_sql.postgresql.collect.access import read_role_settings, read_roles
from hasteward_sql.postgresql.facts.access import Roles
from hasteward_sql.postgresql.facts.encoding import encoded, printable
from hasteward_sql.postgresql.facts.manifest import (
    Catalog,
    DatabaseEntry,
    RoleEntry,
    SettingsEntry,
    catalog_of,
)
from hasteward_sql.postgresql.facts.new_owner import Handover, RoleUses, policy_roles
from hasteward_sql.postgresql.facts.quoting import identifier
from hasteward_sql.postgresql.facts.rights import Right, rights_in
from hasteward_sql.postgresql.restore.model import Destination, ServerSurvey

#: the settings of roles in each live database
LiveSettings = Mapping[str, Sequence[SettingsEntry]]

_ROLE_SECTIONS = ("role", "role-settings")


@dataclass(frozen=True, slots=True)
class NewOwner:
    """The role of ``--owner``, in a `server` with these `roles`. `login` is the role that restores."""

    name: str
    server: ServerSurvey
    roles: Roles
    login: str

    def handover(self, manifest: Manifest, database: str, rights: Sequence[Right]) -> Handover:
        """Return how the snapshot's `database`, whose section ``rights`` is given, goes to this role."""
        catalog = catalog_of(manifest)
        return Handover(
            owner=self.name,
            dumped_owner=catalog["databases"][database]["owner"],
            rights=rights,
            dumped_superusers={role["name"] for role in catalog.get("roles", ()) if role["superuser"]},
            roles=self.server.roles,
            superusers=[self.server.superuser, *self.roles.superusers],
        )

    def extension_notes(self, entry: DatabaseEntry) -> Iterator[str]:
        """Yield the plan's note on the extensions in a database's `entry`, which cannot be handed over."""
        names = [row["name"] for row in entry["extensions"]]
        if names and self.name != self.login and self.name not in self.roles.superusers:
            creator = "a superuser" if self.login in self.roles.superusers else self.login
            yield f"but these extensions belong to {creator}, not to {self.name}: {some_of(names)}"

    def security_notes(self, uses: RoleUses) -> Iterator[str]:
        """Yield the plan's notes on what the new owner means for SECURITY DEFINER and row security."""
        if uses.definers:
            whose = f"the SUPERUSER {self.name}" if self.name in self.roles.superusers else self.name
            yield f"these SECURITY DEFINER routines will run as {whose}: {some_of(uses.definers)}"
        if uses.unforced:
            yield f"as their owner, {self.name} bypasses the row security of {some_of(uses.unforced)}"


def check_owner(
    context: EngineContext, destination: Destination, server: ServerSurvey, name: str
) -> NewOwner:
    """Raise unless the server has the role `name`, and the login can give objects to it."""
    login = destination.login
    roles = read_roles(context, login)
    if name not in roles.names:
        candidates = sorted(roles.names - roles.superusers)
        others = f", or name one that exists: {some_of(candidates)}" if candidates else ""
        raise InvalidInput(
            f"--owner: {destination.texts.whole} has no role {name!r} that can own a database",
            hint=f"create that role first{others}",
            code="restore.no_such_role",
        )
    if not login.superuser and name not in roles.acting_as(login.user, set_role=False):
        raise Refused(
            f"{login.user} cannot give objects to {name}, because it lacks the privileges of that role",
            hint=f"GRANT {identifier(name)} TO {identifier(login.user)} first; or give it with --db-user",
            code="restore.not_owner",
        )
    return NewOwner(name, server, roles, login.user)


def settings_to_keep(context: EngineContext, destination: Destination) -> LiveSettings:
    """Return the settings that the target's roles keep. Only a superuser may set all of them again."""
    return read_role_settings(context, destination.login) if destination.login.superuser else {}


@dataclass(frozen=True, slots=True)
class _ReownedSource:
    """A `RestoreSource` whose sections of roles and rights are replaced by those in `rewritten`, by key."""

    stored: RestoreSource
    snapshot_id: str
    manifest: Manifest
    rewritten: Mapping[str, bytes]

    def read(self, keys: Collection[str]) -> Iterator[tuple[Section, SectionBytes]]:
        """Yield the sections in the order of the manifest. The repository is read only for the others."""
        stored_keys = [key for key in keys if key not in self.rewritten]
        stored = self.stored.read(stored_keys) if stored_keys else iter(())
        for section in self.manifest.sections:
            if section.key in stored_keys:
                yield next(stored)
            elif section.key in keys:
                yield section, ChangedBytes([self.rewritten[section.key]])
        yield from stored  # Nothing is left, but the reader ends its checks.


class Reowned(NamedTuple):
    """A snapshot as it is restored for a new owner, and the plan's notes on that."""

    source: RestoreSource
    notes: list[str]


def reowned(source: RestoreSource, databases: Sequence[str], owner: NewOwner, kept: LiveSettings) -> Reowned:
    """Read the `databases` of the snapshot, and return the snapshot with `owner` as their owner.

    The dumps are read too, because their policies and user mappings may name roles. Such a role is created
    without a login if it is missing: leaving the policy out could expose rows. The `kept` settings override
    those of the snapshot.
    """
    manifest = source.manifest
    uses: dict[str, RoleUses] = {}
    stored_rights: dict[str, bytes] = {}
    keys = [f"{kind}:{name}" for name in databases for kind in ("database", "rights")]
    for section, chunks in source.read(keys):
        if section.kind == "database":
            uses[section.name] = RoleUses.of(chunks)
        else:
            stored_rights[section.name] = b"".join(map(bytes, chunks))

    entries = dict(catalog_of(manifest)["databases"])
    rewritten: dict[str, bytes] = {}
    stand_ins: set[str] = set()
    notes: list[str] = []
    for name in databases:
        handover = owner.handover(manifest, name, list(rights_in([stored_rights[name]])))
        policies = {policy: handover.policy(policy) for policy in uses[name].policies}
        named = uses[name].roles.union(*map(policy_roles, policies.values()))
        stand_ins |= named - owner.server.roles
        handover = replace(handover, roles=owner.server.roles | named)
        rewritten[f"rights:{name}"] = handover.section(stored_rights[name])
        entries[name] = _entry(entries[name], handover, policies, named)
        entries[name]["settings"] += kept.get(name, ())
        notes.append(_owner_note(name, handover))
        notes += owner.extension_notes(entries[name])
        notes += _notes(handover)
        notes += owner.security_notes(uses[name])
    for role in sorted(stand_ins):
        rewritten[f"role:{role}"] = encoded(f"CREATE ROLE {identifier(role)} NOLOGIN;\n")
    if stand_ins:
        names = ", ".join(sorted(stand_ins))
        notes.append(f"policies, user mappings or routines name these roles, which get no login: {names}")
    changed = _manifest(manifest, entries, sorted(stand_ins), rewritten)
    return Reowned(_ReownedSource(source, source.snapshot_id, changed, rewritten), printable(notes))


def _entry(
    dumped: DatabaseEntry, handover: Handover, policies: dict[str, str], named: set[str]
) -> DatabaseEntry:
    """Return the manifest's entry of a database for its new owner.

    The key "dumped" has the stored entry, and "policies" the statements that the load replaces.
    """
    return {
        **dumped,
        "dumped": dumped,
        "owner": handover.owner,
        "grants": handover.database_grants(dumped["grants"] or ()),
        "settings": handover.settings(dumped["settings"]),
        "roles": sorted({handover.owner, *named}),
        "policies": policies,
    }


def _owner_note(database: str, handover: Handover) -> str:
    """Return the plan's note on who gets the dumped `database`."""
    former = sorted(handover.former_owners - {handover.owner})
    instead = f", instead of {', '.join(former)}" if former else ""
    return f"the restored objects of {database} belong to {handover.owner}{instead}"


def _notes(handover: Handover) -> Iterator[str]:
    """Yield the plan's notes on what is not handed over."""
    owner = handover.owner
    if handover.left_out:
        yield f"not restored: the privileges of {', '.join(sorted(handover.left_out))} (no such role)"
    subjects = {right.subject for right in handover.rights}
    for role in sorted(handover.former_owners - {owner}):
        if subjects & {f"SCHEMA {role}", f"SCHEMA {identifier(role)}"}:
            yield f'{owner} does not find schema {role} through "$user": add it to the search_path'


def _without_powers(role: RoleEntry) -> RoleEntry:
    """Return the entry of a stand-in: `role` without its settings and the attributes of a superuser."""
    return {**role, "superuser": False, "replication": False, "bypassrls": False, "settings": None}


def _manifest(
    dumped: Manifest, entries: dict[str, DatabaseEntry], stand_ins: list[str], rewritten: Collection[str]
) -> Manifest:
    """Return the manifest with these database `entries`, and nothing that changes the rest of the server.

    Its key "stand_ins" lists the only roles to create.
    """
    sections = [Section("role", role, 0, 0, algorithm="", digest="") for role in stand_ins]
    for section in dumped.sections:
        if section.kind in _ROLE_SECTIONS:
            continue
        if section.key in rewritten:
            # These bytes are in memory now, and the stored digest does not describe them.
            sections.append(replace(section, offset=0, length=0, algorithm="", digest=""))
        else:
            sections.append(section)
    roles = [
        _without_powers(role) if role["name"] in stand_ins else role
        for role in catalog_of(dumped).get("roles", ())
    ]
    catalog: Catalog = {
        **catalog_of(dumped),
        "databases": entries,
        "roles": roles,
        "stand_ins": stand_ins,
        "memberships": [],
        "parameters": [],
    }
    return replace(dumped, sections=tuple(sections), catalog=catalog)
