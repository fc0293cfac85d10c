"""Who gets restored files: the saved ids, which container volumes need, or on request the saved names."""

from __future__ import annotations

import itertools
import os
import shlex
import stat
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from hasteward import InvalidInput, Place, RunFailed
from hasteward_standalone.collect.location import is_here
from hasteward_standalone.files.collect.acl import ACL_ATTRIBUTES, renumbered_acl
from hasteward_standalone.files.collect.backup import DirectoryBackup
from hasteward_standalone.files.collect.new_host import is_container_storage
from hasteward_standalone.files.collect.owners import (
    GROUP,
    OWNERS,
    USER,
    ChangedOwner,
    changed_owners,
    name_of,
)

_FLAG = "--ownership-by-name"
#: neither useradd nor systemd assigns ids in this range, and they exist in a user namespace too
_FIRST_SPARE_ID = 60800
_CAPABILITIES = "security.capability"


@dataclass(frozen=True, slots=True)
class Ownership:
    """The owners whose ids have `changed` since the backup, and whether files follow their names."""

    changed: Sequence[ChangedOwner] = ()
    by_name: bool = False

    @classmethod
    def read(cls, saved: DirectoryBackup, where: Place, *, by_name: bool) -> Ownership:
        """Compare the owners in a backup with the accounts of this machine, if that is possible.

        Raise InvalidInput if ownership `by_name` is requested but cannot work here.
        """
        if not is_here(where):
            obstacle = f"is for directories of this machine, not of {where}"
        elif OWNERS not in saved.catalog:
            obstacle = "needs the names of the owners, and this snapshot has only their ids"
        elif by_name and os.geteuid() != 0:
            obstacle = "needs root"
        else:
            return cls(changed_owners(saved.catalog[OWNERS]), by_name)
        if by_name:
            raise InvalidInput(f"{_FLAG} {obstacle}", hint="leave it out", code="option.invalid")
        return cls()

    def notes(self, folders: Sequence[str], *, were_empty: bool) -> Iterator[str]:
        """Yield the plan's notes on owners whose ids have changed since the backup.

        If the destinations `were_empty`, a chown command for after the restore is offered too.
        """
        if not self.by_name and all(map(is_container_storage, folders)):
            return  # following the advice would lock the container out of its files
        for owner in self.changed:
            files = f"the files of {owner.kind} {owner.name}"
            holder = name_of(owner.kind, owner.saved_id) or "unused"
            unchanged = f"{files} keep the id {owner.saved_id}, which is {holder} here"
            if owner.local_id is None:
                yield f"{unchanged}: to change that, create {owner.name} and restore with {_FLAG}"
            elif self.by_name:
                yield f"{files} get its id here, {owner.local_id} instead of {owner.saved_id}"
            else:
                yield f"{unchanged}: {_FLAG} gives them to {owner.name}"
        if self._new_ids():
            yield "files that a container mounts need their saved ids, whatever these are called here"
        # chown would also change live and kept files, whose ids are right already
        if were_empty and not self.by_name:
            of_host = [folder for folder in folders if not is_container_storage(folder)]
            if commands := " && ".join(self._chown_commands(of_host)):
                yield f"to change owners after the restore, run this once (it clears setuid bits): {commands}"

    def _new_ids(self) -> dict[tuple[str, int], int]:
        """Map (kind, saved id) to the id that the same name has here. Missing accounts are left out."""
        return {
            (owner.kind, owner.saved_id): owner.local_id
            for owner in self.changed
            if owner.local_id is not None
        }

    def _chown_commands(self, folders: Sequence[str]) -> list[str]:
        """Return the chown commands that change the saved ids in `folders` to the local ids.

        If one owner's new id is another owner's old id, its files first get a spare id, or both would be
        mixed.
        """
        paths = shlex.join(f"{folder}/" for folder in folders)

        def chown(kind: str, old_id: int, new_id: int) -> str:
            mark = ":" if kind == GROUP else ""
            return f"chown -hR --from={mark}{old_id} {mark}{new_id} {paths}"

        new_ids = self._new_ids()
        spare_ids = self._spare_ids()
        first = []
        last = []
        for (kind, saved_id), local_id in new_ids.items():
            if (kind, local_id) in new_ids:
                spare_id = next(spare_ids)
                first.append(chown(kind, saved_id, spare_id))
                last.append(chown(kind, spare_id, local_id))
            else:
                first.append(chown(kind, saved_id, local_id))
        return first + last

    def _spare_ids(self) -> Iterator[int]:
        """Yield ids for temporary use, which neither a local account nor a changed owner has."""
        saved_ids = {owner.saved_id for owner in self.changed}
        for number in itertools.count(_FIRST_SPARE_ID):
            if not (number in saved_ids or name_of(USER, number) or name_of(GROUP, number)):
                yield number

    def apply(self, extracted: Path) -> None:
        """Give extracted files to their owners by name, if that was asked for. Raise RunFailed."""
        new_ids = self._new_ids()
        if not (self.by_name and new_ids and extracted.exists()):
            return
        try:
            for path, status in _each_inode(extracted):
                _change_owner(path, status, new_ids)
        except OSError as error:
            raise RunFailed(
                f"the owner of {error.filename} cannot be changed: {error.strerror}",
                hint=f"no live file was changed; leave out {_FLAG}",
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
