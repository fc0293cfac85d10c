"""Extracts the owners and privileges of some tables from the section ``rights``. Pure."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Collection, Iterator
from dataclasses import dataclass, field, replace

from hasteward_sql.postgresql.facts.quoting import identifier, literal
from hasteward_sql.postgresql.facts.rights import Action, rights_in
from hasteward_sql.postgresql.facts.statements import Chunks
from hasteward_sql.postgresql.facts.table.links import attempt
from hasteward_sql.postgresql.facts.table.names import DOTTED, QualifiedName

_RELATION = re.compile(rf"(?:TABLE|SEQUENCE|STATISTICS) ({DOTTED})")
#: the number of privileges on a table before PostgreSQL 17
_TABLE_PRIVILEGE_COUNT = 7


@dataclass(frozen=True, slots=True)
class Grant:
    """A granted privilege. An empty `grantee` means PUBLIC, and an empty `grantor` means the owner."""

    privilege: str
    grantee: str
    grantor: str
    option: str


@dataclass(slots=True)
class ObjectPrivileges:
    """The owner and grants of an object. The owner also has its default privileges, unless `revoked`."""

    owner: str = ""
    revoked: bool = False
    grants: list[Grant] = field(default_factory=list)

    def given_to(self, owner: str) -> ObjectPrivileges:
        """Return these privileges with `owner` in place of the former owner."""
        grants = [
            replace(grant, grantee=owner) if self.owner and grant.grantee == self.owner else grant
            for grant in self.grants
        ]
        return ObjectPrivileges(owner, self.revoked, grants)

    def lacking(self, roles: Collection[str]) -> set[str]:
        """Return the grantees that are not among the existing `roles`, apart from PUBLIC and the owner."""
        return {grant.grantee for grant in self.grants} - {"", self.owner, *roles}

    def statements(
        self, name: QualifiedName, owner: str, roles: Collection[str], *, maintain: bool
    ) -> Iterator[str]:
        """Yield the statements that grant these privileges on `name`, skipping grantees not in `roles`.

        `owner` takes the place of the former owner. With `maintain`, a role that had all privileges also gets
        MAINTAIN, which is new in PostgreSQL 17.
        """
        lacking = self.lacking(roles)
        grants = [grant for grant in self.grants if grant.grantee not in lacking]
        if maintain:
            grants += _maintain_grants(grants)
        if self.revoked:
            yield f"REVOKE ALL ON {name.sql} FROM {identifier(owner)};\n"
        for grant in grants:
            role = owner if grant.grantee == self.owner else grant.grantee
            whom = identifier(role) if grant.grantee else "PUBLIC"
            sql = f"GRANT {grant.privilege} ON {name.sql} TO {whom}{grant.option};"
            if grant.grantor:
                # Grant as the original grantor if that works, and otherwise as the current role.
                by_grantor = f"SET LOCAL ROLE {identifier(grant.grantor)}; {sql} SET LOCAL ROLE NONE;"
                sql = f"DO {literal(attempt(by_grantor, sql))};"
            yield f"{sql}\n"


def _maintain_grants(grants: list[Grant]) -> list[Grant]:
    """Return a grant of MAINTAIN for each role that has all seven older table privileges from one grantor.

    Such a role had GRANT ALL, which includes MAINTAIN since PostgreSQL 17.
    """
    # A privilege on a column, such as "SELECT (id)", does not count.
    counts = Counter((grant.grantee, grant.grantor) for grant in grants if grant.privilege.isalpha())
    grantees = [grantee for (grantee, _), count in counts.items() if count == _TABLE_PRIVILEGE_COUNT]
    return [Grant("MAINTAIN", grantee, grantor="", option="") for grantee in grantees]


def read_privileges(
    section: Chunks, names: Collection[QualifiedName]
) -> dict[QualifiedName, ObjectPrivileges]:
    """Return the owner and privileges of each of `names`, from a backup's ``rights`` `section`.

    That section is SQL: ALTER ... OWNER TO, REVOKE and GRANT. It is read to its end.
    """
    rights_by_name = {name: ObjectPrivileges() for name in names}
    for right in rights_in(section):
        relation = _RELATION.fullmatch(right.target)
        rights = rights_by_name.get(QualifiedName.of(relation[1])) if relation else None
        if rights is None:
            continue
        if right.action is Action.GRANT:
            option = " WITH GRANT OPTION" if right.grantable else ""
            rights.grants.append(Grant(right.privilege_on_column, right.roles[0], right.grantor, option))
        rights.owner = right.owner or rights.owner
        rights.revoked |= right.action is Action.REVOKE and not right.column
    return rights_by_name
