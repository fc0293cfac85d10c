"""Who gets restored files: the saved ids, which container volumes need, or on request the saved names."""

from __future__ import annotations

import itertools
import os
import shlex
import stat
import struct
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from hasteward import InvalidInput, Place, RunFailed
from hasteward_standalone.collect.listing import is_here
from hasteward_standalone.collect.owners import GROUP, OWNERS, USER, ChangedOwner, changed_owners, name_of
from hasteward_standalone.collect.saved import Saved

_FLAG = "--ownership-by-name"
#: neither useradd nor systemd hands out the ids from here on, and they exist in a user namespace too
_FIRST_SPARE_ID = 60800
_CAPABILITIES = "security.capability"
_ACLS = ("system.posix_acl_access", "system.posix_acl_default")
#: Linux stores an ACL as a version, followed by entries of tag, permissions and id
_ACL_HEADER_BYTES, _ACL_ENTRY = 4, struct.Struct("<HHI")
_KIND_OF_ACL_TAG = {0x02: USER, 0x08: GROUP}


@dataclass(frozen=True, slots=True)
class Ownership:
    """The owners whose ids have `changed` since the backup, and whether files follow their names."""

    changed: Sequence[ChangedOwner] = ()
    by_name: bool = False

    @classmethod
    def read(cls, saved: Saved, where: Place, *, by_name: bool) -> Ownership:
        """Raises InvalidInput if files cannot be given to their owners `by_name`."""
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
        """What the plan of a restore into `folders` says about owners."""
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
        # chown would also change live and kept files, whose ids are right already
        if were_empty and not self.by_name and (commands := self._chown_commands(folders)):
            yield f"or run this once after the restore (it clears setuid bits): {' && '.join(commands)}"

    def _new_ids(self) -> dict[tuple[str, int], int]:
        """The local ids, by kind and saved id."""
        return {
            (owner.kind, owner.saved_id): owner.local_id
            for owner in self.changed
            if owner.local_id is not None
        }

    def _chown_commands(self, folders: Sequence[str]) -> list[str]:
        """Files whose new id is the old id of others wait under a spare id, or both would be mixed."""
        paths = shlex.join(f"{folder}/" for folder in folders)

        def chown(kind: str, old_id: int, new_id: int) -> str:
            mark = ":" if kind == GROUP else ""
            return f"chown -hR --from={mark}{old_id} {mark}{new_id} {paths}"

        new_ids, spare_ids = self._new_ids(), self._spare_ids()
        first, last = [], []
        for (kind, saved_id), local_id in new_ids.items():
            if (kind, local_id) in new_ids:
                spare_id = next(spare_ids)
                first.append(chown(kind, saved_id, spare_id))
                last.append(chown(kind, spare_id, local_id))
            else:
                first.append(chown(kind, saved_id, local_id))
        return first + last

    def _spare_ids(self) -> Iterator[int]:
        saved_ids = {owner.saved_id for owner in self.changed}
        for number in itertools.count(_FIRST_SPARE_ID):
            if not (number in saved_ids or name_of(USER, number) or name_of(GROUP, number)):
                yield number

    def apply(self, extracted: Path) -> None:
        """Give extracted files to their owners by name, if that was asked for. Raises RunFailed."""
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
    """A file with several hard links comes once: a second change would swap two ids back."""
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
    uid = new_ids.get((USER, status.st_uid), status.st_uid)
    gid = new_ids.get((GROUP, status.st_gid), status.st_gid)
    # chown clears capabilities and the setuid and setgid bits, so these are set again
    attributes = _access_attributes(path)
    os.lchown(path, uid, gid)
    if status.st_mode & (stat.S_ISUID | stat.S_ISGID):
        path.chmod(stat.S_IMODE(status.st_mode))
    for name, value in attributes.items():
        new_value = _renumbered_acl(value, new_ids) if name in _ACLS else value
        os.setxattr(path, name, new_value, follow_symlinks=False)


def _access_attributes(path: Path) -> dict[str, bytes]:
    try:
        names = set(os.listxattr(path, follow_symlinks=False))
    except OSError:
        return {}  # the file system has no extended attributes
    return {name: os.getxattr(path, name, follow_symlinks=False) for name in names & {_CAPABILITIES, *_ACLS}}


def _renumbered_acl(acl: bytes, new_ids: Mapping[tuple[str, int], int]) -> bytes:
    renumbered = acl[:_ACL_HEADER_BYTES]
    for tag, permissions, number in _ACL_ENTRY.iter_unpack(acl[_ACL_HEADER_BYTES:]):
        kind = _KIND_OF_ACL_TAG.get(tag, "")
        renumbered += _ACL_ENTRY.pack(tag, permissions, new_ids.get((kind, number), number))
    return renumbered
