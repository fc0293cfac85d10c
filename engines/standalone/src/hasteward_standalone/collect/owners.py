"""The names of the owners of files. Another machine may have given their ids to other names."""

from __future__ import annotations

import grp
import pwd
from collections.abc import Collection, Mapping
from dataclasses import dataclass

#: the key of the catalog for `named`
OWNERS = "owners"
#: the kinds of owners
USER, GROUP = "user", "group"


@dataclass(frozen=True, slots=True)
class ChangedOwner:
    """A user or group with its id in a backup. `local_id` is None if this machine lacks the name."""

    kind: str
    name: str
    saved_id: int
    local_id: int | None


def named(owners: Collection[tuple[int, int]]) -> dict[str, dict[str, int]]:
    """The users and groups of these pairs of numbers, as far as they have names on this machine."""
    return {
        USER: {name: uid for uid, _ in owners if (name := name_of(USER, uid))},
        GROUP: {name: gid for _, gid in owners if (name := name_of(GROUP, gid))},
    }


def changed_owners(saved: Mapping[str, Mapping[str, int]]) -> list[ChangedOwner]:
    """The `named` owners of a backup that have another id on this machine, or do not exist here."""
    owners = []
    for kind, ids in saved.items():
        for name, saved_id in sorted(ids.items()):
            local_id = _id_of(kind, name)
            if local_id != saved_id:
                owners.append(ChangedOwner(kind, name, saved_id, local_id))
    return owners


def name_of(kind: str, number: int) -> str:
    """The name of a user or group on this machine; "" if the id is unused."""
    try:
        return pwd.getpwuid(number).pw_name if kind == USER else grp.getgrgid(number).gr_name
    except KeyError:
        return ""


def _id_of(kind: str, name: str) -> int | None:
    try:
        return pwd.getpwnam(name).pw_uid if kind == USER else grp.getgrnam(name).gr_gid
    except KeyError:
        return None
