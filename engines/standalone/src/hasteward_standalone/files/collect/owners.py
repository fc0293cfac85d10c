"""The names of the owners of files. Another machine may have given their ids to other names."""

from __future__ import annotations

import grp
import os
import pwd
import re
from collections.abc import Collection, Mapping
from dataclasses import dataclass

from hasteward import EngineContext, HostRef, Place
from hasteward_standalone.collect.location import is_here
from hasteward_standalone.files.collect.shell import script_output

#: the key of the catalog for the names and ids of the owners
OWNERS = "owners"
#: the kinds of owners
USER, GROUP = "user", "group"
#: a kind of owner, and an id
Account = tuple[str, int]
#: Prints the id of the user, and the entries for the names and ids in the arguments.
_LOOK_UP = """shift
id -u
for kind in passwd group; do
  echo /
  if command -v getent >/dev/null; then getent $kind "$@"; else cat /etc/$kind; fi 2>/dev/null
done
exit 0"""


@dataclass(frozen=True, slots=True)
class ChangedOwner:
    """A user or group with its id in a backup. `local_id` is None if the destination lacks the name.

    `holder` is the name that has the saved id there, if any.
    """

    kind: str
    name: str
    saved_id: int
    local_id: int | None
    holder: str = ""


@dataclass(frozen=True, slots=True)
class Accounts:
    """The users and groups of a host: those `listed` by kind and name, or else those of this machine."""

    listed: Mapping[str, Mapping[str, int]] | None = None
    remote_uid: int = 0

    @classmethod
    def read(cls, context: EngineContext, where: Place, keys: Collection[str | int]) -> Accounts:
        """Look up these names and ids in `where`."""
        if is_here(where):
            return cls()
        words = sorted({str(key) for key in (0, *keys) if not str(key).startswith("-")})
        uid, *tables = script_output(context, where, _LOOK_UP, "the accounts", *words).split("\n/\n", 1)
        listed = {}
        for kind, table in zip((USER, GROUP), f"\n{''.join(tables)}".partition("\n/\n")[::2], strict=True):
            entries = re.findall(r"^([^:\n]+):[^:\n]*:(\d+):", table, re.MULTILINE)
            listed[kind] = {name: int(number) for name, number in entries}
        return cls(listed, int(uid) if uid.isdigit() else 0)

    @property
    def is_root(self) -> bool:
        """Whether commands run as root there. Any other user becomes the owner of what is restored."""
        return (os.geteuid() if self.listed is None else self.remote_uid) == 0

    def name_of(self, kind: str, number: int) -> str:
        """Return the name of a user or group; "" if the id is unused."""
        if self.listed is not None:
            return next((name for name, listed in self.listed[kind].items() if listed == number), "")
        try:
            return pwd.getpwuid(number).pw_name if kind == USER else grp.getgrgid(number).gr_name
        except KeyError:
            return ""

    def id_of(self, kind: str, name: str) -> int | None:
        """Return the id of a user or group; None if there is none of that name."""
        if self.listed is not None:
            return self.listed[kind].get(name)
        try:
            return pwd.getpwnam(name).pw_uid if kind == USER else grp.getgrnam(name).gr_gid
        except KeyError:
            return None


_HERE = Accounts()


def is_container(where: Place) -> bool:
    """Return whether `where` is a pod or a container, whose files always keep their ids."""
    return not isinstance(where, HostRef) or "exec" in where.prefix


def owner_ids_by_name(
    owners: Collection[tuple[int, int]], accounts: Accounts = _HERE
) -> dict[str, dict[str, int]]:
    """Look up the names for these (uid, gid) pairs, and return ``{"user": {NAME: ID}, "group": {...}}``.

    A backup stores this, because the names may have other ids where it is restored. Ids without a name are
    left out.
    """
    users = {}
    groups = {}
    for uid, gid in owners:
        if user := accounts.name_of(USER, uid):
            users[user] = uid
        if group := accounts.name_of(GROUP, gid):
            groups[group] = gid
    return {USER: users, GROUP: groups}


def changed_owners(saved: Mapping[str, Mapping[str, int]], accounts: Accounts = _HERE) -> list[ChangedOwner]:
    """Return the owners in a backup that have another id among the `accounts`, or do not exist there."""
    owners = []
    for kind, ids in saved.items():
        for name, saved_id in sorted(ids.items()):
            local_id = accounts.id_of(kind, name)
            if local_id != saved_id:
                owners.append(ChangedOwner(kind, name, saved_id, local_id, accounts.name_of(kind, saved_id)))
    return owners
