"""Who may enter a directory and the directories above it. Files are often private only through these."""

from __future__ import annotations

import os
import stat
from collections.abc import Iterator, Sequence
from pathlib import Path, PurePosixPath
from typing import NamedTuple

from hasteward import EngineContext, Place
from hasteward_standalone.collect.location import is_here
from hasteward_standalone.files.collect.acl import ACL_ATTRIBUTES
from hasteward_standalone.files.collect.backup import DirectoryBackup
from hasteward_standalone.files.collect.shell import ask_about_paths, printable_name

#: the key of the catalog for the `Permissions` of each saved directory and its parents
PARENTS = "parents"
#: stands for an ACL that exists, but could not be read
UNREAD_ACL = "?"
_PRINT_ACLS = f"""import os, sys
for name in {ACL_ATTRIBUTES}:
    print(os.getxattr(sys.argv[1], name).hex() if name in os.listxattr(sys.argv[1]) else "", end=":")"""
# shellcheck shell=sh
# shellcheck disable=SC2154  # `ask_about_paths` sets $p
#: Prints a record such as ``750:0:33:ACL:DEFAULT:/srv/`` for the directory $p and each one above it.
_READ = f"""d=$p
until cd -P -- "$d/"; do [ -n "$d" ] || break; d=${{d%/*}}; done
d=${{PWD%/}}
while [ -n "$d" ] && figures=$(stat -c %a:%u:%g "$d"); do
  case $(ls -ld "$d") in
    ??????????+*) acls=$(python3 -I -S -c '{_PRINT_ACLS.replace("'", '"')}' "$d") || acls='{UNREAD_ACL}::' ;;
    *) acls=:: ;;
  esac
  printf '%s:%s%s/\\n' "$figures" "$acls" "$d"
  d=${{d%/*}}
done"""


class Permissions(NamedTuple):
    """The mode and owner of a directory, and its ACLs as Linux stores them, in hexadecimal."""

    path: str
    mode: int
    uid: int
    gid: int
    acl: str = ""
    default_acl: str = ""


def read_permissions(
    context: EngineContext, where: Place, folders: Sequence[str]
) -> dict[str, list[Permissions]]:
    """Return for each folder the existing directories on the way to it, from the top and with links resolved.

    The folder itself is the last, and the root is left out. The list is empty in an image without stat.
    """
    if is_here(where):
        return {folder: list(_read_here(folder)) for folder in folders}
    found = {}
    for folder, answer in zip(folders, ask_about_paths(context, where, _READ, folders), strict=True):
        records = (record.split(":", 5) for record in reversed(answer.split("/\n")[:-1]))
        found[folder] = [
            Permissions(printable_name(path), int(mode, 8), int(uid), int(gid), acl, default_acl)
            for mode, uid, gid, acl, default_acl, path in records
        ]
    return found


def _read_here(folder: str) -> Iterator[Permissions]:
    for path in from_top(os.path.realpath(folder)):
        try:
            status = Path(path).stat()
        except OSError:
            return
        acls = (_acl_here(path, name) for name in ACL_ATTRIBUTES)
        yield Permissions(
            printable_name(path), stat.S_IMODE(status.st_mode), status.st_uid, status.st_gid, *acls
        )


def _acl_here(path: str, name: str) -> str:
    try:
        return os.getxattr(path, name).hex() if hasattr(os, "getxattr") else ""
    except OSError:
        return ""


def from_top(folder: str) -> list[str]:
    """Return the directories on the way to `folder`, with itself and without the root."""
    path = PurePosixPath(folder)
    return [str(above) for above in (*reversed(path.parents), path)][1:]


def saved_permissions(saved: DirectoryBackup, folder: str) -> list[Permissions] | None:
    """Return the permissions of a saved directory and its parents; None if the backup does not have them.

    An older tree has no record of them, but restic has saved the directories. Each takes a start of restic.
    """
    if recorded := saved.catalog.get(PARENTS, {}).get(folder):
        return [Permissions(*fields) for fields in recorded]
    if saved.tree is None:
        return None
    found = []
    for path in from_top(saved.place(folder)):
        nodes = [node for node in saved.tree.list_path(path) if node.path == path]
        found += [Permissions(path, node.mode, node.uid, node.gid) for node in nodes]
    return found
