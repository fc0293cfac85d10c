"""Compares who has access to a database before and after it is replaced. Pure.

An object that the replacement lacks takes its privileges with it, which is no loss of access by itself: every
restore removes the newer tables. It counts only for a role that is left without any privilege.
"""

from __future__ import annotations

import re
from collections import Counter, defaultdict
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property
from typing import Final, NamedTuple

from hasteward import some_of
from hasteward_sql.postgresql.facts.encoding import printable
from hasteward_sql.postgresql.facts.manifest import GrantEntry, SettingsEntry
from hasteward_sql.postgresql.facts.rights import PUBLIC, Action, Right

#: the subject that stands for the database itself, whatever its name is
DATABASE: Final = "the database"
#: a predefined role whose only member is the owner of the current database
DATABASE_OWNER: Final = "pg_database_owner"
PUBLIC_SCHEMA: Final = "SCHEMA public"

_PUBLIC_SCHEMA_CLOSED_FROM = 15
#: what every role may do with an object of a kind, until that is revoked
_OPEN_KINDS = {"ROUTINE": "EXECUTE", "PROCEDURE": "EXECUTE", "TYPE": "USAGE", "LANGUAGE": "USAGE"}
#: the privileges that predefined roles have on all objects of a kind
_PREDEFINED = {
    "pg_read_all_data": {"TABLE": {"SELECT"}, "SEQUENCE": {"SELECT"}, "SCHEMA": {"USAGE"}},
    "pg_write_all_data": {
        "TABLE": {"INSERT", "UPDATE", "DELETE"},
        "SEQUENCE": {"UPDATE"},
        "SCHEMA": {"USAGE"},
    },
}
_KIND = re.compile(r"(?:[A-Z]+ )+")
_OWNERSHIP = "ownership of"


class Privilege(NamedTuple):
    """A privilege of a role on an object, or on one of its columns."""

    role: str
    name: str
    column: str = ""


class Acl(NamedTuple):
    """The owner of an object and the privileges on it.

    Default privileges, and objects of the system or of an extension, have the owner "". Only the privileges
    that were added to their initial ones are listed.
    """

    owner: str
    privileges: frozenset[Privilege] = frozenset()

    @property
    def roles(self) -> set[str]:
        """The owner and the grantees, without PUBLIC."""
        return {self.owner, *(privilege.role for privilege in self.privileges)} - {PUBLIC}


@dataclass(frozen=True)
class Access:
    """The owners and privileges of a database. `objects` has them by `Right.subject`."""

    database: Acl
    #: None if the objects were not read. Only the `named` roles can then have any privilege on them.
    objects: Mapping[str, Acl] | None = None
    named: frozenset[str] = frozenset()
    #: The table of each sequence that belongs to a column.
    sequence_tables: Mapping[str, str] = field(default_factory=dict)
    #: The owner of each extension. A backup does not record it.
    extensions: Mapping[str, str] = field(default_factory=dict)
    #: The settings of roles in this database, as in a manifest. Their values may be secret.
    settings: Sequence[SettingsEntry] = field(default=(), repr=False)

    @cached_property
    def roles(self) -> set[str]:
        """The roles that own the database or an object, or were granted a privilege."""
        acls = {self.database, *(self.objects or {}).values()}
        return set(self.named).union(self.extensions.values(), *(acl.roles for acl in acls))


class Membership(NamedTuple):
    """`member` is in `role`. Unless it `inherits` the role's privileges, it needs SET ROLE for them."""

    role: str
    member: str
    inherits: bool


@dataclass(frozen=True)
class Roles:
    """The roles of a server."""

    names: frozenset[str]
    superusers: frozenset[str]
    memberships: tuple[Membership, ...] = ()

    @cached_property
    def _by_member(self) -> Mapping[str, list[Membership]]:
        by_member = defaultdict(list)
        for membership in self.memberships:
            by_member[membership.member].append(membership)
        return by_member

    def acting_as(self, role: str, *, set_role: bool) -> set[str]:
        """Return `role` and all roles whose privileges it inherits, or can get with `set_role`."""
        reached = {role}
        unvisited = [role]
        while unvisited:
            for membership in self._by_member.get(unvisited.pop(), ()):
                if membership.role not in reached and (set_role or membership.inherits):
                    reached.add(membership.role)
                    unvisited.append(membership.role)
        return reached

    def can_lose(self, role: str, holders: Collection[str]) -> bool:
        """Return whether `role` depends on the privileges of one of the `holders`. A superuser never does."""
        acting = self.acting_as(role, set_role=True)
        return acting.isdisjoint(self.superusers) and not acting.isdisjoint(holders)


def database_acl(owner: str, grants: Iterable[GrantEntry] | None) -> Acl:
    """Return the ACL of a database. `grants` are as in a manifest, and None if they were never changed."""
    if grants is None:
        return Acl(owner, frozenset(Privilege(PUBLIC, name) for name in ("CONNECT", "TEMPORARY")))
    return Acl(owner, frozenset(Privilege(row["grantee"] or PUBLIC, row["privilege"]) for row in grants))


def object_acls(rights: Iterable[Right], major: int) -> dict[str, Acl]:
    """Return the ACL of each object after the statements `rights` have run in a server of version `major`."""
    owners: dict[str, str] = {}
    initial_roles: dict[str, set[str]] = {}
    granted: dict[str, set[Privilege]] = defaultdict(set)
    for right in rights:
        subject = right.subject
        if right.owner:
            owners.setdefault(subject, right.owner)
        if right.action is Action.GRANT:
            granted[subject].add(Privilege(right.roles[0], right.privilege, right.column))
        elif right.action is Action.REVOKE and not right.column:
            initial_roles[subject] = set(right.roles) - {PUBLIC}
    acls = {}
    for subject in {**owners, **granted}:
        privileges = granted[subject]
        if subject not in owners:
            initial = initial_roles.get(subject, ())
            privileges = {privilege for privilege in privileges if privilege.role not in initial}
        elif subject not in initial_roles:
            privileges |= {Privilege(PUBLIC, name) for name in _open_privileges(subject, major)}
        acls[subject] = Acl(owners.get(subject, ""), frozenset(privileges))
    return acls


def _kind(subject: str) -> str:
    return subject.partition(" ")[0]


def _open_privileges(subject: str, major: int) -> list[str]:
    """Return the privileges that every role has on an object, unless they were revoked."""
    if subject == PUBLIC_SCHEMA:
        return ["USAGE"] if major >= _PUBLIC_SCHEMA_CLOSED_FROM else ["USAGE", "CREATE"]
    return [_OPEN_KINDS[_kind(subject)]] if _kind(subject) in _OPEN_KINDS else []


class _Change(NamedTuple):
    """The ACL that objects of a kind have before and after a replacement."""

    kind: str
    before: Acl
    after: Acl


@dataclass(frozen=True, slots=True)
class Losses:
    """Who loses access to a database.

    `by_role` describes what each role loses. `owner` is the role that loses the database, or most of its
    objects; else "". `settings` has the names of each role's settings that are removed or get another value.
    """

    by_role: Mapping[str, str]
    owner: str = ""
    settings: Mapping[str, Sequence[str]] = field(default_factory=dict)

    def lines(self, database: str) -> list[str]:
        """Return a line for each group of roles that lose the same. No role is left out."""
        groups = defaultdict(list)
        for role, lost in self.by_role.items():
            if role != PUBLIC:
                groups[lost].append(role)
        lines = []
        for lost, roles in groups.items():
            who = f"role {roles[0]} loses" if len(roles) == 1 else f"roles {', '.join(roles)} lose"
            lines.append(f"{who} access to {database}: {lost}")
        if PUBLIC in self.by_role:
            lines.append(f"every role (PUBLIC) loses access to {database}: {self.by_role[PUBLIC]}")
        for role, names in self.settings.items():
            lines.append(f"role {role} loses its current settings in {database}: {', '.join(names)}")
        return printable(lines)


def lost_access(before: Access, after: Access, roles: Roles, joined: Sequence[Membership] = ()) -> Losses:
    """Return who has access `before` that it lacks `after`, directly or through a membership.

    `joined` are the memberships that the replacement adds. A superuser loses only settings. What PUBLIC
    loses is not repeated for each role.
    """
    comparison = _Comparison(
        before, after, roles, Roles(roles.names, roles.superusers, (*roles.memberships, *joined))
    )
    by_role = {}
    holders = before.roles | _PREDEFINED.keys()
    concerned = [role for role in sorted(roles.names) if roles.can_lose(role, holders)]
    for role in (*concerned, PUBLIC):
        if lost := comparison.describe(role):
            by_role[role] = lost
    owner = comparison.displaced_owner(by_role.keys() - {PUBLIC})
    return Losses(by_role, owner, _lost_settings(before, after))


def regained_access(live: Access, incoming: Access, roles: Roles) -> dict[str, str]:
    """Describe, by role, what it may do in the `incoming` database but not with the same `live` objects."""
    comparison = _Comparison(replace(incoming, extensions={}), live, roles, roles)
    holders = incoming.roles
    concerned = [role for role in sorted(roles.names) if roles.can_lose(role, holders)]
    described = {role: comparison.describe(role, with_gone=False) for role in (*concerned, PUBLIC)}
    return {role: text for role, text in described.items() if text}


def _lost_settings(before: Access, after: Access) -> dict[str, list[str]]:
    """Return the names of each role's settings that are missing afterwards, or have another value."""
    later = _setting_values(after)
    lost = defaultdict(list)
    for (role, name), value in _setting_values(before).items():
        if later.get((role, name)) != value:
            lost[role].append(name)
    return dict(lost)


def _setting_values(access: Access) -> dict[tuple[str, str], str]:
    """Return the values by role and name. A later row overrides an earlier row."""
    values = {}
    for row in access.settings:
        if row["role"] is None:  # the settings of the database itself
            continue
        for entry in row["config"]:
            name, _, value = entry.partition("=")
            values[row["role"], name] = value
    return values


@dataclass(frozen=True)
class _Comparison:
    """A database and the server's roles, before and after the database is replaced."""

    before: Access
    after: Access
    roles_before: Roles
    roles_after: Roles

    @cached_property
    def _changes(self) -> Mapping[_Change, list[str]]:
        """The objects on both sides. Thousands of tables usually share a few ACLs, so they are grouped."""
        changes = defaultdict(list)
        changes[_Change(DATABASE, self.before.database, self.after.database)].append(DATABASE)
        for subject, acl in (self.before.objects or {}).items():
            if (later := self._later_acl(subject, acl)) is not None:
                changes[_Change(_kind(subject), acl, later)].append(subject)
        for name, owner in self.before.extensions.items():
            if later_owner := self.after.extensions.get(name):
                changes[_Change("EXTENSION", Acl(owner), Acl(later_owner))].append(f"EXTENSION {name}")
        return changes

    def _later_acl(self, subject: str, acl: Acl) -> Acl | None:
        """Return the ACL of an object after the replacement; None if it is gone, or was not read."""
        objects = self.after.objects
        if objects is None:
            return None
        if subject in objects:
            return objects[subject]
        # The remaining kinds are listed only once their privileges were changed.
        if table := objects.get(self.before.sequence_tables.get(subject, "")):
            return Acl(table.owner)
        if not acl.owner:
            return Acl("", frozenset(privilege for privilege in acl.privileges if privilege.role == PUBLIC))
        return None

    def _acting(self, role: str, *, set_role: bool) -> tuple[set[str], set[str]]:
        """Return the roles whose privileges `role` has before, and those whose privileges it has after."""
        earlier = self.roles_before.acting_as(role, set_role=set_role)
        later = self.roles_after.acting_as(role, set_role=set_role)
        for acting, access in ((earlier, self.before), (later, self.after)):
            if access.database.owner in acting:
                acting.add(DATABASE_OWNER)
        return earlier - {PUBLIC}, later - {PUBLIC}

    def describe(self, role: str, *, with_gone: bool = True) -> str:
        """Describe what `role` loses; "" if nothing. `with_gone` counts missing objects too."""
        subjects_by_loss: dict[str, list[str]] = defaultdict(list)
        # A privilege that needs SET ROLE afterwards is lost to an application that did not need it before.
        views = [self._acting(role, set_role=False), self._acting(role, set_role=True)]
        for change, subjects in self._changes.items():
            for earlier, later in views:
                if lost := _describe_loss(change, earlier, later, is_public=role == PUBLIC):
                    subjects_by_loss[lost] += subjects
                    break
        earlier, later = views[-1]
        if with_gone and not subjects_by_loss and not later & (self.after.roles | _PREDEFINED.keys()):
            objects = self.before.objects or {}
            if held := [subject for subject, acl in objects.items() if self._is_gone(subject, acl, earlier)]:
                subjects_by_loss["all its privileges, which are on"] = held
        return "; ".join(
            f"{lost} {some_of([_describe_subject(subject) for subject in subjects])}"
            for lost, subjects in subjects_by_loss.items()
        )

    def _is_gone(self, subject: str, acl: Acl, acting: set[str]) -> bool:
        """Return whether one of the `acting` roles has rights on an object that the replacement may lack."""
        return bool(acl.roles & acting) and self._later_acl(subject, acl) is None

    def displaced_owner(self, losers: Collection[str]) -> str:
        """Return the database's owner if it is replaced, or else the loser of more than half the objects."""
        owner = self.before.database.owner
        if owner in losers and owner != self.after.database.owner:
            return owner
        counts: Counter[str] = Counter()
        objects = self.before.objects or {}
        owned = {subject: acl for subject, acl in objects.items() if acl.owner and subject != PUBLIC_SCHEMA}
        for subject, acl in owned.items():
            later = self._later_acl(subject, acl)
            is_displaced = later.owner != acl.owner if later else acl.owner not in self.after.roles
            if acl.owner in losers and is_displaced:
                counts[acl.owner] += 1
        return next((role for role, count in counts.items() if 2 * count > len(owned)), "")


def _describe_loss(change: _Change, roles_before: set[str], roles_after: set[str], *, is_public: bool) -> str:
    """Describe what a role loses on an object: ``ownership of``, ``INSERT, SELECT on``, or "" for nothing.

    The role has the privileges of `roles_before` before the `change`, and those of `roles_after` after it.
    `is_public` says that the role is PUBLIC. A lost grant to PUBLIC is reported for PUBLIC alone, and not
    again for every role.
    """
    owns_afterwards = change.after.owner in roles_after
    if owns_afterwards:
        return ""
    owned_before = change.before.owner in roles_before
    if owned_before:
        return _OWNERSHIP
    grantees = {PUBLIC} if is_public else roles_before
    held = {(name, column) for role, name, column in change.before.privileges if role in grantees}
    kept = _privileges_after(change, roles_after)
    lost = set()
    for name, column in held - kept:
        is_kept_on_whole_object = (name, "") in kept
        if not is_kept_on_whole_object:
            lost.add(f"{name} ({column})" if column else name)
    return f"{', '.join(sorted(lost))} on" if lost else ""


def _privileges_after(change: _Change, roles: set[str]) -> set[tuple[str, str]]:
    """Return name and column of each privilege that the `roles` have after the change; "" is all columns."""
    grantees = roles | {PUBLIC}
    privileges = {(name, column) for role, name, column in change.after.privileges if role in grantees}
    for role in roles & _PREDEFINED.keys():
        privileges.update((name, "") for name in _PREDEFINED[role].get(change.kind, ()))
    return privileges


def _describe_subject(subject: str) -> str:
    """Write the kind of an object in lower case, as in ``table public.orders``."""
    kind = _KIND.match(subject)
    return kind[0].lower() + subject[kind.end() :] if kind else subject
