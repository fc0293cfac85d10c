"""Who gets restored files: the saved ids, which container volumes need, or the saved names."""

from __future__ import annotations

import os
import stat
import tarfile
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from hasteward import EngineContext, InvalidInput, Place, Refused, RunFailed, located, some_of
from hasteward_standalone.files.collect.acl import ACL_ATTRIBUTES, NUMBERED_ENTRY, TAR_ACLS, renumbered_acl
from hasteward_standalone.files.collect.backup import DirectoryBackup
from hasteward_standalone.files.collect.new_host import is_container_storage
from hasteward_standalone.files.collect.owners import (
    GROUP,
    OWNERS,
    USER,
    Account,
    Accounts,
    ChangedOwner,
    changed_owners,
    is_container,
)
from hasteward_standalone.files.collect.parents import UNREAD_ACL, Permissions

_FLAG = "--ownership-by-name"
#: neither useradd nor systemd assigns ids in this range, and they exist in a user namespace too
_FIRST_SPARE_ID = 60800
_CAPABILITIES = "security.capability"


@dataclass(frozen=True, slots=True)
class Ownership:
    """The owners whose ids have `changed` since the backup. `new_ids` is set if files follow their names.

    The destinations in `volumes` belong to containers, and keep their ids in any case.
    """

    changed: Sequence[ChangedOwner] = ()
    new_ids: Mapping[Account, int] = field(default_factory=dict)
    volumes: Sequence[str] = ()

    @classmethod
    def read(
        cls,
        context: EngineContext,
        where: Place,
        saved: DirectoryBackup,
        into: Mapping[str, str],
        *,
        by_name: bool,
        by_id: bool,
    ) -> Ownership:
        """Compare the owners in a backup with the accounts of the destinations, to which `into` maps.

        Raise Refused if ids have changed their meaning and the user has not chosen, and InvalidInput if
        ownership `by_name` cannot work there.
        """
        if is_container(where) or OWNERS not in saved.catalog:
            if by_name:
                obstacle = "needs the names of the owners, and this snapshot has only their ids"
                if is_container(where):
                    obstacle = f"is for directories of a host, not of {where}"
                raise InvalidInput(f"{_FLAG} {obstacle}", hint="leave it out", code="option.invalid")
            return cls()
        volumes = [path for folder, path in into.items() if any(map(is_container_storage, (folder, path)))]
        if len(volumes) == len(into):
            return cls()
        owners: Mapping[str, Mapping[str, int]] = saved.catalog[OWNERS]
        saved_ids = [number for ids in owners.values() for number in ids.values()]
        spare_ids = range(_FIRST_SPARE_ID, _FIRST_SPARE_ID + 2 * len(saved_ids)) if by_name else ()
        names = [name for ids in owners.values() for name in ids]
        accounts = Accounts.read(context, where, [*names, *saved_ids, *spare_ids])
        changed = changed_owners(owners, accounts)
        if by_name and not accounts.is_root:
            raise InvalidInput(f"{_FLAG} needs root", hint="leave it out", code="option.invalid")
        if not accounts.is_root:
            return cls()  # The files become those of the user who restores.
        if by_name:
            unused = [
                number
                for number in spare_ids
                if not (
                    number in saved_ids or accounts.name_of(USER, number) or accounts.name_of(GROUP, number)
                )
            ]
            return cls(changed, ids_by_name(changed, unused), volumes)
        if not by_id:
            require_same_meaning(changed, where)
        return cls(changed)

    def notes(self) -> Iterator[str]:
        """Yield the plan's notes on owners whose ids have changed since the backup."""
        for owner in self.changed:
            files = f"the files of {owner.kind} {owner.name}"
            new_id = self.new_ids.get((owner.kind, owner.saved_id))
            if owner.local_id is None and (new_id or not owner.holder):
                yield (
                    f"{files} get the unused id {new_id or owner.saved_id}, because there is no such"
                    f" {owner.kind}: create it with that id"
                )
            elif new_id is None:
                yield f"{files} keep the id {owner.saved_id}, which is {owner.holder or 'unused'} there"
            else:
                yield f"{files} get its present id, {new_id} instead of {owner.saved_id}"

    def ids_for(self, path: str) -> Mapping[Account, int]:
        """Return the ids that change in the destination `path`."""
        return {} if path in self.volumes else self.new_ids

    def renumbered(self, path: str, saved: Permissions) -> Permissions:
        """Return a saved directory's permissions with the ids that they get in the destination `path`."""
        new_ids = self.ids_for(path)
        acl, default_acl = (
            acl if acl in {"", UNREAD_ACL} else renumbered_acl(bytes.fromhex(acl), new_ids).hex()
            for acl in (saved.acl, saved.default_acl)
        )
        uid = new_ids.get((USER, saved.uid), saved.uid)
        gid = new_ids.get((GROUP, saved.gid), saved.gid)
        return saved._replace(uid=uid, gid=gid, acl=acl, default_acl=default_acl)


def require_same_meaning(changed: Sequence[ChangedOwner], where: Place) -> None:
    """Raise Refused if an owner's id is another's now, or the owner has another id.

    Only the user knows whether the files belong to the host's accounts or to a container that mounts them.
    """
    differences = [
        f"{owner.kind} {owner.name} had the id {owner.saved_id}, "
        + (f"which is {owner.holder} now" if owner.holder else f"and has {owner.local_id} now")
        for owner in changed
        if owner.holder or owner.local_id is not None
    ]
    if differences:
        raise Refused(
            f"ids {located(where)} mean other users than in the backup: {some_of(differences)}",
            hint=f"add {_FLAG} to give the files to the same names; or --ownership-by-id to keep the"
            " numbers, if a container mounts these files",
            code="restore.owners",
        )


def ids_by_name(changed: Sequence[ChangedOwner], unused: Sequence[int]) -> dict[Account, int]:
    """Map each saved id to the id that its name has now.

    A missing account whose id is another's gets one of the `unused` ids, so that nobody gets its files.
    """
    spare_ids = iter(unused)
    new_ids = {}
    for owner in changed:
        if owner.local_id is not None:
            new_ids[owner.kind, owner.saved_id] = owner.local_id
        elif owner.holder:
            new_ids[owner.kind, owner.saved_id] = next(spare_ids)
    return new_ids


def renumber_entry(header: tarfile.TarInfo, new_ids: Mapping[Account, int]) -> None:
    """Give an entry of a tar its new owner, group and ACL entries."""
    header.uid = new_ids.get((USER, header.uid), header.uid)
    header.gid = new_ids.get((GROUP, header.gid), header.gid)
    fields = {name: value for name, value in header.pax_headers.items() if name not in {"uid", "gid"}}
    for name in fields.keys() & TAR_ACLS:
        fields[name] = NUMBERED_ENTRY.sub(
            lambda entry: f"{entry[1]}:{new_ids.get((entry[1], int(entry[2])), entry[2])}:", fields[name]
        )
    header.pax_headers = fields


def renumber_files(extracted: Path, new_ids: Mapping[Account, int]) -> None:
    """Give extracted files of this machine their new owners, groups and ACL entries. Raise RunFailed."""
    if not (new_ids and extracted.exists()):
        return
    try:
        for path, status in _each_inode(extracted):
            _change_owner(path, status, new_ids)
    except OSError as error:
        raise RunFailed(
            f"the owner of {error.filename} cannot be changed: {error.strerror}",
            hint="no live file was changed; give --ownership-by-id instead",
            code="restore.files",
        ) from error


def _each_inode(top: Path) -> Iterator[tuple[Path, os.stat_result]]:
    """Yield `top` and everything below it with its status, each inode only once.

    Changing the owner of a hard-linked file twice could swap two ids back.
    """
    waiting = [top]
    linked_inodes = set()
    while waiting:
        path = waiting.pop()
        status = path.lstat()
        if stat.S_ISDIR(status.st_mode):
            waiting += path.iterdir()
        elif status.st_ino in linked_inodes:
            continue
        elif status.st_nlink > 1:
            linked_inodes.add(status.st_ino)
        yield path, status


def _change_owner(path: Path, status: os.stat_result, new_ids: Mapping[tuple[str, int], int]) -> None:
    """Renumber a file's owner, group and ACL entries, keeping its setuid bits and capabilities."""
    uid = new_ids.get((USER, status.st_uid), status.st_uid)
    gid = new_ids.get((GROUP, status.st_gid), status.st_gid)
    # chown clears capabilities and the setuid and setgid bits, so these are set again
    attributes = _access_attributes(path)
    os.lchown(path, uid, gid)
    if status.st_mode & (stat.S_ISUID | stat.S_ISGID):
        path.chmod(stat.S_IMODE(status.st_mode))
    for name, value in attributes.items():
        new_value = renumbered_acl(value, new_ids) if name in ACL_ATTRIBUTES else value
        os.setxattr(path, name, new_value, follow_symlinks=False)


def _access_attributes(path: Path) -> dict[str, bytes]:
    """Return the extended attributes that hold a file's ACLs and capabilities."""
    try:
        names = set(os.listxattr(path, follow_symlinks=False))
    except OSError:
        return {}  # the file system has no extended attributes
    return {
        name: os.getxattr(path, name, follow_symlinks=False)
        for name in names & {_CAPABILITIES, *ACL_ATTRIBUTES}
    }
