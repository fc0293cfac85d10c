"""The names of the owners of files. Another machine may have given their ids to other names."""

from __future__ import annotations

import grp
import pwd
from collections.abc import Collection, Mapping
from dataclasses import dataclass

#: the key of the catalog for the names and ids of the owners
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


def owner_ids_by_name(owners: Collection[tuple[int, int]]) -> dict[str, dict[str, int]]:
    """Look up the names for these (uid, gid) pairs, and return ``{"user": {NAME: ID}, "group": {...}}``.

    A backup stores this, because the names may have other ids where it is restored. Ids without a name on
    this machine are left out.
    """
    users = {}
    groups = {}
    for uid, gid in owners:
        if user := name_of(USER, uid):
            users[user] = uid
        if group := name_of(GROUP, gid):
            groups[group] = gid
    return {USER: users, GROUP: groups}


def changed_owners(saved: Mapping[str, Mapping[str, int]]) -> list[ChangedOwner]:
    """Return the owners in a backup that have another id on this machine, or do not exist here."""
    owners = []
    for kind, ids in saved.items():
        for name, saved_id in sorted(ids.items()):
            local_id = _id_of(kind, name)
            if local_id != saved_id:
                owners.append(ChangedOwner(kind, name, saved_id, local_id))
    return owners


def name_of(kind: str, number: int) -> str:
    """Return the name of a user or group on this machine; "" if the id is unused."""
    try:
        return pwd.getpwuid(number).pw_name if kind == USER else grp.getgrgid(number).gr_name
    except KeyError:
        return ""


def _id_of(kind: str, name: str) -> int | None:
    try:
        return pwd.getpwnam(name).pw_uid if kind == USER else grp.getgrnam(name).gr_gid
    except KeyError:
        return None
