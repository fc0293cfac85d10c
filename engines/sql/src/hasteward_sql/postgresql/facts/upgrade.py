"""What differs when a dump is loaded into a newer major version. Pure."""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final

#: From this version on, not every role may create objects in the schema "public" of a new database.
CLOSED_PUBLIC_FROM: Final = 15
#: From this version on, CREATEROLE gives no right over roles that others have created.
NARROW_CREATEROLE_FROM: Final = 16
#: Versions in which the same dump gives more objects of a kind: the constructors of multiranges, and the
#: triggers that partitions inherit.
_COUNTED_DIFFERENTLY_FROM = {"functions": 14, "triggers": 15}
#: a statement of the section ``rights`` about an object of the system or of an extension
_TOLERANT_PRIVILEGE = re.compile(rb"^(DO E?'BEGIN (?:GRANT|REVOKE) .*) THEN NULL; END';$", re.MULTILINE)


@dataclass(frozen=True, slots=True)
class Upgrade:
    """The major versions of the dumped server and of the server that loads the dump; they may be equal."""

    source: int
    target: int

    def crosses(self, major: int) -> bool:
        """Whether the target has what version `major` introduced, and the source does not."""
        return 0 < self.source < major <= self.target

    def comparable_counts(self, counts: Mapping[str, int] | None) -> dict[str, int] | None:
        """Return the object `counts` without the kinds that the two versions count differently."""
        if counts is None:
            return None
        comparable = dict(counts)
        for kind, major in _COUNTED_DIFFERENTLY_FROM.items():
            if self.crosses(major) and counts.get(kind):
                del comparable[kind]
        return comparable

    def rights(self, section: bytes, tag: str) -> bytes:
        """Adapt a dump's SQL for owners and privileges to a newer target version.

        Since PostgreSQL 15, not every role may create objects in "public", so that is granted if the source
        allowed it. Statements that silently skip a missing object now print a message that begins with `tag`,
        so that the restore can warn about the lost privilege.
        """
        if self.source == self.target:
            return section
        if self.crosses(CLOSED_PUBLIC_FROM) and _has_initial_public(section):
            section += b"GRANT CREATE ON SCHEMA public TO PUBLIC;\n"
        report = f" OR undefined_column THEN RAISE INFO ''{tag} lacks: %'', SQLERRM; END';".encode()
        return _TOLERANT_PRIVILEGE.sub(lambda statement: statement[1] + report, section)


def lost_privileges(output: str, tag: str) -> list[str]:
    """Return why privileges could not be restored in a newer version, each reason once.

    The SQL from `Upgrade.rights` prints them into psql's `output`: ``TAG lacks: function f() does not
    exist``.
    """
    return list(dict.fromkeys(re.findall(f"{tag} lacks: (.*)", output)))


def _has_initial_public(section: bytes) -> bool:
    """Return whether the source's schema "public" exists and still has the privileges that initdb gave it.

    `section` sets the owner of every schema, but has a REVOKE ALL only where the privileges were changed.
    """
    exists = b"\nALTER SCHEMA public OWNER TO " in section
    return exists and b"REVOKE ALL ON SCHEMA public FROM " not in section
