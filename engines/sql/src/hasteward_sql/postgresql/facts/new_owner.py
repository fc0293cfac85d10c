"""Rewrites a backup's owners, privileges and policies for ``--owner``. Pure.

The new owner takes the place of the former owners. Other roles keep their privileges if the server has them.
The statements are changed before they run, because REASSIGN OWNED would need the former owners in the server,
and would also take their other databases and tablespaces.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property

from hasteward_sql.postgresql.facts.access import DATABASE_OWNER, PUBLIC_SCHEMA
from hasteward_sql.postgresql.facts.encoding import decoded, encoded
from hasteward_sql.postgresql.facts.manifest import GrantEntry, SettingsEntry
from hasteward_sql.postgresql.facts.quoting import STRING, identifier, unquote
from hasteward_sql.postgresql.facts.rights import PUBLIC, Action, Right, parse_right
from hasteward_sql.postgresql.facts.statements import Chunks, Part, edited, masked, parts
from hasteward_sql.postgresql.facts.table.names import DOTTED, WORD, QualifiedName

#: Only a superuser can own these.
OF_SUPERUSERS = ("EVENT TRIGGER ", "FOREIGN DATA WRAPPER ", "SUBSCRIPTION ")
_POLICY = re.compile(
    rf"CREATE POLICY {WORD} ON (?P<table>{DOTTED})(?: AS RESTRICTIVE)?(?: FOR \w+)?"
    rf" TO (?P<roles>{WORD}(?:, {WORD})*)"
)
_USER_MAPPING = re.compile(rf"CREATE USER MAPPING FOR (?!public )({WORD}) ")
_ROUTINE = re.compile(rf"CREATE (?:FUNCTION|PROCEDURE) ({DOTTED})\(")
_SET_ROLE = re.compile(rf"\n    SET role TO (?!'none')({STRING})\n")
_ROW_SECURITY = re.compile(rf"ALTER TABLE (?:ONLY )?({DOTTED}) (ENABLE|FORCE) ROW LEVEL SECURITY;")


@dataclass(slots=True)
class RoleUses:
    """The definitions in a dump that name a role, or that behave differently under another owner."""

    #: The statements that create a policy for named roles.
    policies: list[str] = field(default_factory=list)
    #: The roles in user mappings, and in the settings of routines.
    roles: set[str] = field(default_factory=set)
    #: The routines that are SECURITY DEFINER.
    definers: list[str] = field(default_factory=list)
    _row_security: dict[str, set[str]] = field(default_factory=dict)

    @classmethod
    def of(cls, dump: Chunks) -> RoleUses:
        """Read the dump of a database to its end."""
        uses = cls()
        for part, statement in parts(dump):
            if part is Part.STATEMENT:
                uses.add(decoded(statement))
        return uses

    def add(self, statement: str) -> None:
        """Take note of one statement of the dump."""
        if _POLICY.match(statement):
            self.policies.append(statement)
        elif mapping := _USER_MAPPING.match(statement):
            self.roles.add(unquote(mapping[1]))
        elif switch := _ROW_SECURITY.match(statement):
            self._row_security.setdefault(switch[1], set()).add(switch[2])
        elif routine := _ROUTINE.match(statement):
            # The body may have any text.
            header = statement.partition("\n    AS ")[0] + "\n"
            self.roles.update(map(unquote, _SET_ROLE.findall(header)))
            if b" SECURITY DEFINER" in masked(encoded(header)):
                self.definers.append(routine[1])

    @property
    def unforced(self) -> list[str]:
        """The tables whose row security does not apply to their owner."""
        return [table for table, switches in self._row_security.items() if switches == {"ENABLE"}]


def policy_roles(statement: str) -> list[str]:
    """Return the roles that a CREATE POLICY names; none for any other statement."""
    policy = _POLICY.match(statement)
    return [unquote(word) for word in re.findall(WORD, policy["roles"])] if policy else []


@dataclass(frozen=True)
class Handover:
    """Gives one database to the role `owner`."""

    owner: str
    #: The database's owner in the backup, and the statements of its section ``rights``.
    dumped_owner: str
    rights: Sequence[Right]
    #: The superusers of the server that was backed up.
    dumped_superusers: Collection[str]
    #: The roles and the superusers that the target has. The first superuser gets what needs one.
    roles: Collection[str]
    superusers: Sequence[str]

    @cached_property
    def former_owners(self) -> set[str]:
        """The roles that owned the database or an object in it."""
        owners = {right.owner for right in self.rights if right.action is Action.OWN}
        return {self.dumped_owner, *owners} - {DATABASE_OWNER}

    @cached_property
    def _owners(self) -> dict[str, str]:
        """The former owner of each object. Objects of the system and of extensions are not among them."""
        owned = [right for right in self.rights if right.owner in {*self.former_owners, DATABASE_OWNER}]
        return {right.subject: right.owner for right in owned}

    @cached_property
    def _table_owners(self) -> dict[QualifiedName, str]:
        """The former owner of each table."""
        return {
            QualifiedName.of(subject.removeprefix("TABLE ")): owner
            for subject, owner in self._owners.items()
            if subject.startswith("TABLE ")
        }

    @property
    def left_out(self) -> set[str]:
        """The grantees that the target lacks, apart from the former owners."""
        grantees = {right.roles[0] for right in self.rights if right.action is Action.GRANT}
        return {role for role in grantees - self.former_owners if not self._exists(role)}

    def _exists(self, role: str) -> bool:
        return role == PUBLIC or role in self.roles

    def _with_heir(self, role: str) -> list[str]:
        """Return who gets what was granted to a former owner: the new owner, and `role` if it exists.

        What was granted to a superuser is not passed on, because an application never had it.
        """
        heirs = [] if role in self.dumped_superusers else [self.owner]
        return [*heirs, role] if self._exists(role) else heirs

    def _new_owner(self, subject: str) -> str:
        """Return the owner that an object gets; "" for an object of the system or of an extension."""
        former = self._owners.get(subject, "")
        if not former or (subject, former) == (PUBLIC_SCHEMA, DATABASE_OWNER):
            return former
        if subject.startswith(OF_SUPERUSERS) and self.owner not in self.superusers:
            return former if former in self.superusers else self.superusers[0]
        return self.owner

    def _grantees(self, right: Right, role: str) -> list[str]:
        """Return the roles that take the place of `role` in a statement."""
        new_owner = self._new_owner(right.subject)
        if right.creator and role == right.creator:
            return [self._creator(right)]
        if new_owner and role == self._owners[right.subject]:
            return [new_owner]
        if role in self.former_owners and new_owner != self.owner:
            return self._with_heir(role)
        return [role] if self._exists(role) else []

    def _creator(self, right: Right) -> str:
        """Return the role whose new objects get the default privileges `right`."""
        return self.owner if right.creator in self.former_owners else right.creator

    def _rewrite(self, right: Right) -> Iterator[Right]:
        """Yield the statements that take the place of `right`."""
        creator = self._creator(right)
        if creator and not self._exists(creator):
            return
        roles = dict.fromkeys(heir for role in right.roles for heir in self._grantees(right, role))
        keeps_grantor = self._exists(right.grantor) and right.grantor not in {self.owner, *self.former_owners}
        changed = replace(right, creator=creator, grantor=right.grantor if keeps_grantor else "")
        if right.action is Action.GRANT:
            yield from (replace(changed, roles=(role,)) for role in roles)
        else:
            yield replace(changed, roles=tuple(roles))

    def section(self, stored: bytes) -> bytes:
        """Return the rewritten section ``rights``."""

        def edit(statement: bytes) -> bytes:
            right = parse_right(statement)
            if right is None:
                return statement
            return encoded("".join(changed.sql for changed in self._rewrite(right)))

        return b"".join(edited([stored], edit))

    def policy(self, statement: str) -> str:
        """Extend a CREATE POLICY for the table's or the database's owner to the new owner."""
        policy = _POLICY.match(statement)
        if policy is None:
            return statement
        table_owner = self._table_owners.get(QualifiedName.of(policy["table"]))
        predecessors = {self.dumped_owner, table_owner} - set(self.dumped_superusers)
        roles: list[str] = []
        for role in policy_roles(statement):
            roles += self._with_heir(role) if role in predecessors else [role]
        listed = ", ".join(map(identifier, dict.fromkeys(roles)))
        return statement[: policy.start("roles")] + listed + statement[policy.end("roles") :]

    def database_grants(self, grants: Sequence[GrantEntry]) -> list[GrantEntry]:
        """Return the manifest's privileges on the database itself, all granted by the new owner."""
        rewritten: list[GrantEntry] = []
        for grant in grants:
            grantee = self.owner if grant["grantee"] == self.dumped_owner else grant["grantee"]
            if grantee is None or self._exists(grantee):
                rewritten.append({**grant, "grantor": self.owner, "grantee": grantee})
        return rewritten

    def settings(self, rows: Sequence[SettingsEntry]) -> list[SettingsEntry]:
        """Return the manifest's settings of the database, and of roles in it, for the target's roles."""
        rewritten: list[SettingsEntry] = []
        # Later rows override earlier ones, so the new owner's own settings come last.
        for row in sorted(rows, key=lambda row: row["role"] == self.owner):
            role = row["role"]
            roles: Sequence[str | None]
            if role in self.former_owners:
                roles = self._with_heir(role)
            else:
                roles = [role] if role is None or self._exists(role) else []
            config = list(filter(None, map(self._setting, row["config"])))
            rewritten += [{"role": heir, "config": config} for heir in roles]
        return rewritten

    def _setting(self, entry: str) -> str:
        """Return a ``name=value`` setting, for the target's roles; "" if it names a missing role."""
        name, _, role = entry.partition("=")
        if name != "role":
            return entry
        if role in self.former_owners:
            return f"role={self.owner}"
        return entry if self._exists(role) else ""
