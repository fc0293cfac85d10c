"""The users and groups in POSIX ACLs, which Linux stores by id in extended attributes."""

from __future__ import annotations

import os
import re
import struct
from collections.abc import Mapping

from hasteward_standalone.files.collect.owners import GROUP, USER, Account

ACL_ATTRIBUTES = ("system.posix_acl_access", "system.posix_acl_default")
#: an ACL is a version, followed by entries of tag, permissions and id
_HEADER_BYTES = 4
_ENTRY = struct.Struct("<HHI")
_USER_TAG, _OWN_GROUP_TAG, _GROUP_TAG = 0x02, 0x04, 0x08
_KIND_OF_TAG = {_USER_TAG: USER, _GROUP_TAG: GROUP}
_LETTER_OF_TAG = {0x01: "u", _USER_TAG: "u", _OWN_GROUP_TAG: "g", _GROUP_TAG: "g", 0x10: "m", 0x20: "o"}
#: In a tar, an ACL is text. tar looks up an entry by itself if that has a name instead of a number.
TAR_ACLS = ("SCHILY.acl.access", "SCHILY.acl.default")
NUMBERED_ENTRY = re.compile(rf"\b({USER}|{GROUP}):(\d+):")


def acl_owners(path: str, status: os.stat_result) -> set[tuple[int, int]]:
    """Return the users and groups that a file's ACLs name, as (uid, gid) pairs like the owners of files.

    An ACL entry has only a user or a group, so the file's own group or user completes the pair.
    """
    if not hasattr(os, "listxattr"):
        return set()  # not Linux
    try:
        names = os.listxattr(path, follow_symlinks=False)
        acls = [os.getxattr(path, name) for name in names if name in ACL_ATTRIBUTES]
    except OSError:
        return set()  # the file is gone, or its file system has no extended attributes
    owners = set()
    for acl in acls:
        for tag, _, number in _ENTRY.iter_unpack(acl[_HEADER_BYTES:]):
            if tag == _USER_TAG:
                owners.add((number, status.st_gid))
            elif tag == _GROUP_TAG:
                owners.add((status.st_uid, number))
    return owners


def entering_by_acl(acl: bytes, gid: int) -> dict[Account, bool]:
    """Return whether each user and group in the ACL of a directory of the group `gid` has the right ``x``."""
    entering: dict[Account, bool] = {}
    for tag, permissions, number in _ENTRY.iter_unpack(acl[_HEADER_BYTES:]):
        if tag in {_USER_TAG, _OWN_GROUP_TAG, _GROUP_TAG}:
            account = (GROUP, gid) if tag == _OWN_GROUP_TAG else (_KIND_OF_TAG[tag], number)
            entering[account] = entering.get(account, False) or bool(permissions & os.X_OK)
    return entering


def acl_text(acl: bytes) -> str:
    """Return a binary POSIX ACL as ``setfacl --set`` takes it."""
    entries = []
    for tag, permissions, number in _ENTRY.iter_unpack(acl[_HEADER_BYTES:]):
        rights = "".join(letter if permissions & 4 >> bit else "-" for bit, letter in enumerate("rwx"))
        entries.append(f"{_LETTER_OF_TAG[tag]}:{number if tag in _KIND_OF_TAG else ''}:{rights}")
    return ",".join(entries)


def renumbered_acl(acl: bytes, new_ids: Mapping[tuple[str, int], int]) -> bytes:
    """Return a binary POSIX ACL with the ids that its users and groups have on this machine.

    `new_ids` maps (kind, saved id) to the new id. An id may occur only once: if a new id equals the id of an
    entry that is not renumbered, the renumbered entry wins.
    """
    unchanged = {}
    changed = {}
    for tag, permissions, number in _ENTRY.iter_unpack(acl[_HEADER_BYTES:]):
        new_id = new_ids.get((_KIND_OF_TAG.get(tag, ""), number))
        if new_id is None:
            unchanged[tag, number] = permissions
        else:
            changed[tag, new_id] = permissions
    renumbered = acl[:_HEADER_BYTES]
    for (tag, number), permissions in sorted((unchanged | changed).items()):
        renumbered += _ENTRY.pack(tag, permissions, number)
    return renumbered
