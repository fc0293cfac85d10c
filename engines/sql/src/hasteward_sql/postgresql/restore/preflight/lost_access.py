"""Finds the roles that lose or regain access when a restore or an undo replaces databases."""

from __future__ import annotations

import hashlib
import shlex
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import NamedTuple

from hasteward import Algorithm, EngineContext, HastewardError, Plan, RestoreOptions, RestoreSource
from hasteward_sql import lost_access as shared
from hasteward_sql.postgresql.collect.access import LiveAccess, ServerAccess, read_access
from hasteward_sql.postgresql.facts.access import (
    DATABASE_OWNER,
    Access,
    Losses,
    Membership,
    Roles,
    database_acl,
    lost_access,
    object_acls,
    regained_access,
)
from hasteward_sql.postgresql.facts.encoding import printable
from hasteward_sql.postgresql.facts.manifest import DatabaseEntry, MembershipEntry
from hasteward_sql.postgresql.facts.rights import PUBLIC, Action, rights_in
from hasteward_sql.postgresql.restore.model import DatabaseExchange, Destination, LiveDatabase, ServerSurvey


class Incoming(NamedTuple):
    """The snapshot's database `dumped_as`, with its manifest `entry`, which replaces the database `live`."""

    live: LiveDatabase
    dumped_as: str
    entry: DatabaseEntry


@dataclass(frozen=True, slots=True)
class AccessCheck:
    """Who loses access to each database that is replaced."""

    losses: Mapping[str, Losses] = field(default_factory=dict)
    #: The plan's notes on what could not be compared.
    limits: Sequence[str] = ()
    #: The access to the databases whose objects are compared only once the restore has ended.
    postponed: Mapping[str, Access] = field(default_factory=dict)
    #: Before a recovery: the id of the earlier backup that has stood in for the recovered data.
    judged_by: str = ""
    #: By database and role, the privileges that were revoked since, and come back with their objects.
    regained: Mapping[str, Mapping[str, str]] = field(default_factory=dict)
    #: The server's roles, if they were read.
    roles: Roles = field(default_factory=lambda: Roles(frozenset(), frozenset()))

    @property
    def notes(self) -> list[str]:
        """The plan's notes; none if nobody loses or regains anything."""
        lines = [*_lines(self.losses), *regained_lines(self.regained)]
        if self.judged_by:
            lines = shared.as_estimate(lines, self.judged_by)
        return [*lines, *self.limits]

    def in_plan(self, plan: Plan, options: RestoreOptions, *, databases: int) -> Plan:
        """Return the `plan` of a restore of so many `databases`, with the notes and the offer of --owner."""
        owners = {name: losses.owner for name, losses in self.losses.items() if losses.owner}
        notes = self.notes
        alternatives = []
        suits_all = len(owners) == databases and len(set(owners.values())) == 1
        for name, owner in () if options.owner else owners.items():
            flags = shlex.join(["--owner", owner])
            if suits_all:
                alternatives = [(f"to give the restored data to {owner}", flags)]
            elif options.databases:  # A command would repeat all of them.
                notes.append(f"to give {name} to {owner}, restore it by itself with {flags}")
            else:
                purpose = f"to restore only {name}, and give it to {owner}"
                alternatives.append((purpose, f"--database {shlex.quote(name)} {flags}"))
        return replace(plan, notes=(*notes, *plan.notes), alternatives=tuple(alternatives))

    def report(self, context: EngineContext, destination: Destination) -> None:
        """Warn of the access that is lost, now that the databases are replaced."""
        losses = dict(self.losses)
        problems = []
        try:
            if self.postponed:
                now = read_access(
                    context, destination.login, destination.server.major, list(self.postponed), closed={}
                )
                for name, live in now.databases.items():
                    if live.problem:
                        problems.append(_unread_note(name, live.problem))
                    else:
                        losses[name] = lost_access(self.postponed[name], live.access, now.roles)
        except HastewardError as error:  # The restore has succeeded all the same.
            problems.append(_unread_note(", ".join(self.postponed), error.message))
        shared.warn(context, [*_lines(losses), *regained_lines(self.regained), *problems])


def _lines(losses: Mapping[str, Losses]) -> list[str]:
    return [line for name, lost in losses.items() for line in lost.lines(name)]


def regained_lines(regained: Mapping[str, Mapping[str, str]]) -> list[str]:
    """Return a line for each role that gets privileges in a database which it does not have there now."""
    lines = []
    for database, by_role in regained.items():
        for role, privileges in by_role.items():
            who = "every role (PUBLIC)" if role == PUBLIC else f"role {role}"
            lines.append(f"{who} gets back what it has lost in {database}: {privileges}")
    return printable(lines)


def _unread_note(database: str, problem: str) -> str:
    return f"cannot tell who loses access to the objects of {database}: {problem}"


def _read_live(
    context: EngineContext, destination: Destination, databases: Sequence[LiveDatabase]
) -> ServerAccess:
    """Read the access to `databases`, without entering one that would refuse a session or keep it waiting."""
    closed = {}
    for live in databases:
        if not live.connectable:
            closed[live.name] = "it allows no connections"
        elif live.lock_holders:
            closed[live.name] = "it is locked"
    names = [live.name for live in databases]
    return read_access(context, destination.login, destination.server.major, names, closed=closed)


def check_restore(
    context: EngineContext,
    destination: Destination,
    source: RestoreSource,
    incoming: Iterable[Incoming],
    *,
    grants: Iterable[MembershipEntry] = (),
    foreign: Collection[str] = (),
    thorough: bool = False,
) -> AccessCheck:
    """Compare the access to the live databases with what the snapshot's `incoming` databases will give.

    `grants` are the memberships that the restore adds. What the `foreign` roles owned stays with the login.
    If `thorough`, single objects are compared even if nobody can lose access to them.
    """
    # Nobody has access to a database that is half dropped or half loaded.
    replacing = [item for item in incoming if not (item.live.invalid or item.live.incomplete)]
    if not replacing:
        return AccessCheck()
    server = _read_live(context, destination, [item.live for item in replacing])
    replacing = [item for item in replacing if item.live.name in server.databases]
    relevant = [
        item
        for item in replacing
        if thorough or _objects_matter(server.databases[item.live.name], item, server.roles)
    ]
    sections = _rights_sections(source, relevant, server)
    joined = [Membership(row["role"], row["member"], inherits=row["inherit"] is not False) for row in grants]
    losses = {}
    limits = []
    postponed = {}
    regained = {}
    for item in replacing:
        name = item.live.name
        live = server.databases[name]
        entry = item.entry
        database = database_acl(entry["owner"], None if entry["acl"] is None else entry["grants"] or ())
        after = Access(
            database,
            named=frozenset(entry.get("roles", server.roles.names)),
            # PostgreSQL cannot give an extension to another role than the one that creates it.
            extensions={row["name"]: destination.login.user for row in entry["extensions"]},
            settings=entry["settings"],
        )
        if name in sections:
            objects = object_acls(rights_in([sections[name]]), destination.server.major)
            for subject, acl in objects.items():
                if acl.owner in foreign:
                    objects[subject] = acl._replace(owner=destination.login.user)
            after = replace(after, objects=objects, named=frozenset())
        elif live.problem:
            limits.append(_unread_note(name, live.problem))
        elif item in relevant:
            postponed[name] = live.access
            limits.append(shared.postponed_note(f"single objects of {name}"))
        losses[name] = lost_access(live.access, after, server.roles, joined)
        regained[name] = regained_access(live.access, after, server.roles)
    return AccessCheck(losses, limits, postponed, regained=regained, roles=server.roles)


def _objects_matter(live: LiveAccess, item: Incoming, roles: Roles) -> bool:
    """Return whether the snapshot's privileges on single objects are needed to tell who loses access.

    They are not if nothing was granted, and one role or the superusers own everything on both sides.
    """
    if live.access.objects is None:
        return False
    if any(right.action is Action.GRANT for right in rights_in([live.rights])):
        return True
    owners = {acl.owner for acl in live.access.objects.values()} - {DATABASE_OWNER}
    # An existing role that the snapshot names may get a revoked privilege back.
    if roles.names.intersection(item.entry.get("roles", ())) - owners - roles.superusers:
        return True
    if owners <= roles.superusers:
        return False
    return len(owners) > 1 or owners != set(item.entry.get("roles", ())) - {DATABASE_OWNER}


def _rights_sections(
    source: RestoreSource, items: Sequence[Incoming], server: ServerAccess
) -> dict[str, bytes]:
    """Return the snapshot's section ``rights`` for each live database, unless that would take long."""
    sections = {}
    names_by_key = {}
    for item in items:
        live = server.databases[item.live.name]
        section = source.manifest.section(f"rights:{item.dumped_as}")
        if section is None:
            continue
        if section.digest and _digest(live.rights, section.algorithm) == section.digest:
            sections[item.live.name] = live.rights
        elif section.offset <= shared.READ_AHEAD:
            names_by_key[section.key] = item.live.name
    if names_by_key:
        for section, chunks in source.read(names_by_key):
            sections[names_by_key[section.key]] = b"".join(map(bytes, chunks))
    return sections


def _digest(data: bytes, algorithm: str) -> str:
    if algorithm == Algorithm.SHA256:
        return hashlib.sha256(data).hexdigest()
    return hashlib.blake2b(data, digest_size=32).hexdigest()


def check_without_backup(
    context: EngineContext, destination: Destination, databases: Sequence[LiveDatabase]
) -> AccessCheck:
    """Name the roles whose access is at stake, if only a replay can show what replaces the `databases`."""
    server = _read_live(context, destination, databases)
    roles = server.roles
    limits = []
    for name, live in server.databases.items():
        users = [role for role in sorted(roles.names) if roles.can_lose(role, live.access.roles)]
        if users:
            limits.append(f"these roles lose any access to {name} that they got later: {', '.join(users)}")
    return AccessCheck(limits=limits)


def check_undo(
    context: EngineContext,
    destination: Destination,
    server: ServerSurvey,
    exchanges: Sequence[DatabaseExchange],
) -> AccessCheck:
    """Compare the access to the live databases with the access to the kept databases that come back."""
    kept_by_name = {}
    for exchange in exchanges:
        live = exchange.outgoing
        if exchange.incoming and live and not (live.invalid or live.incomplete):
            kept_by_name[live.name] = exchange.incoming.name
    if not kept_by_name:
        return AccessCheck()
    names = [*kept_by_name, *kept_by_name.values()]
    access = _read_live(context, destination, [server.databases[name] for name in names])
    losses = {}
    limits = []
    regained = {}
    for name, kept_name in kept_by_name.items():
        if name not in access.databases or kept_name not in access.databases:
            continue  # It was dropped just now, so the undo will refuse.
        before = access.databases[name]
        after = access.databases[kept_name]
        if problem := before.problem or after.problem:
            limits.append(_unread_note(name, problem))
            known = Access(before.access.database, settings=before.access.settings)
            losses[name] = lost_access(known, after.access, access.roles)
        else:
            losses[name] = lost_access(before.access, after.access, access.roles)
        regained[name] = regained_access(before.access, after.access, access.roles)
    return AccessCheck(losses, limits, regained=regained)
