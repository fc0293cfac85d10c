"""Finds the volumes mounted inside a directory.

A mount point cannot be renamed. Renaming a directory above it would move the volume too. So every volume, and
every directory above one, stays in place, and its entries are replaced one by one.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Sequence
from dataclasses import dataclass
from pathlib import PurePosixPath

from hasteward import EngineContext, Place, RunFailed, capture
from hasteward_standalone.files.collect.scripts import reading_argv
from hasteward_standalone.files.collect.shell import PREFIX

#: It belongs to the file system. If the user cannot read it, it stays in place like a mount.
LOST_AND_FOUND = "lost+found"
_LIST = f"""cd -- "$1" && pwd -P || exit 0
[ -d {LOST_AND_FOUND} ] && [ ! -r {LOST_AND_FOUND} ] && [ ! -O {LOST_AND_FOUND} ] && echo {LOST_AND_FOUND}
[ -r /proc/self/mountinfo ] || exit 0
while read -r a b c d path options rest; do printf '%s %s\\n' "$path" "$options"; done </proc/self/mountinfo
"""
_KINDS = 'for p in "$@"; do [ -d "$p" ] && [ -w "$p" ] && echo folder || echo other; done'
_OCTAL = re.compile(r"\\([0-7]{3})")


@dataclass(frozen=True, slots=True)
class DirectoryPart:
    """A directory that stays in place: the saved one, a volume inside it, or a directory above such a volume.

    `path` is absolute, `below` is relative to the saved directory ("" for itself). `stay` are the names of
    entries that are not moved, with a slash around each.
    """

    path: str
    below: str
    volume: bool
    stay: str = "/"


@dataclass(frozen=True, slots=True)
class DirectoryParts:
    """A saved directory, divided into the `parts` that are swapped separately.

    The paths in `left` are not replaced: mounted files, read-only volumes, and an unreadable lost+found.
    """

    folder: str
    parts: tuple[DirectoryPart, ...]
    left: tuple[str, ...] = ()

    @property
    def closed(self) -> bool:
        """Whether the directory has a lost+found that the user cannot read."""
        return str(PurePosixPath(self.folder, LOST_AND_FOUND)) in self.left

    @property
    def volumes(self) -> tuple[str, ...]:
        """The volumes inside the directory."""
        return tuple(part.path for part in self.parts if part.volume)

    def limited_to(self, names: Collection[str]) -> DirectoryParts:
        """Return the one part in which the files with these names are swapped."""
        left = tuple(path for path in self.left if path.removeprefix(f"{self.folder}/") in names)
        return DirectoryParts(self.folder, (DirectoryPart(self.folder, "", volume=False),), left)

    @property
    def mounts(self) -> tuple[str, ...]:
        """The paths of all mounts inside the directory, including read-only mounts."""
        return (*self.volumes, *(path for path in self.left if path != f"{self.folder}/{LOST_AND_FOUND}"))


def find_parts(
    context: EngineContext, where: Place, folder: str, staying: Sequence[str] = ()
) -> DirectoryParts:
    """Divide a directory at its mounts into parts, each listed before the parts below it.

    A mount point cannot be renamed, so a restore swaps the entries of each part separately. `staying` are
    relative paths that it leaves alone, so a volume there does not become a part.
    """
    mounts = _read_mounts(context, where, folder, staying)
    if not mounts:
        return DirectoryParts(folder, (DirectoryPart(folder, "", volume=False),))
    paths = [str(PurePosixPath(folder, mount)) for mount in mounts]
    kinds = capture(context, where, reading_argv(_KINDS, *paths)).stdout.decode().split()
    if len(kinds) != len(mounts):
        raise RunFailed(f"the mounts in {folder} could not be read", code="files.unread")
    writable = {mount for mount, kind in zip(mounts, kinds, strict=True) if kind == "folder"}
    replaceable = writable - set(staying)
    return _divide(folder, replaceable, fixed=set(mounts) - replaceable)


def _read_mounts(context: EngineContext, where: Place, folder: str, staying: Sequence[str]) -> list[str]:
    """Return the relative paths in `folder` that a restore cannot move: mounts, and an unreadable lost+found.

    A mount inside a path that the restore leaves alone (`staying`) is represented by that path. Mounts in
    hasteward's own folders are ignored.
    """
    answer = capture(context, where, reading_argv(_LIST, folder))
    real, *lines = answer.stdout.decode("utf-8", "surrogateescape").splitlines() or [""]
    mounts = set()
    for mount in _mount_points_below(real, lines):
        if not mount.startswith(PREFIX):
            enclosing = [path for path in staying if _is_inside(mount, path)]
            mounts.add(enclosing[0] if enclosing else mount)
    if LOST_AND_FOUND in lines:
        mounts.add(LOST_AND_FOUND)
    return sorted(mounts)


def _divide(folder: str, replaceable: set[str], *, fixed: set[str]) -> DirectoryParts:
    """Divide `folder` into the directories that stay in place while a restore swaps their entries.

    These parts are `folder`, each `replaceable` volume, and each directory above a mount. The `fixed` mounts
    are not replaced, and neither is anything below them. Both sets hold relative paths.
    """

    def is_fixed(path: str) -> bool:
        return path in fixed or any(_is_inside(path, mount) for mount in fixed)

    volumes = {mount for mount in replaceable if not is_fixed(mount)}
    parents: set[str] = set()
    for mount in volumes | fixed:
        parents.update(map(str, PurePosixPath(mount).parents))
    parents = {path for path in parents if path != "." and not is_fixed(path)}
    unmoved = [path.rpartition("/") for path in sorted(volumes | parents | fixed)]
    parts = []
    for below in ["", *sorted(volumes | parents)]:
        path = str(PurePosixPath(folder, below)) if below else folder
        # The entries of this part that must not be moved, as "/name/name/".
        stay = "/" + "".join(f"{name}/" for parent, _, name in unmoved if parent == below)
        parts.append(DirectoryPart(path, below, volume=below in volumes, stay=stay))
    left = tuple(str(PurePosixPath(folder, mount)) for mount in sorted(fixed))
    return DirectoryParts(folder, tuple(parts), left)


def unescaped(path: str) -> str:
    """Decode a path from mountinfo, which writes spaces and similar characters in octal."""
    return _OCTAL.sub(lambda escape: chr(int(escape[1], 8)), path)


def _mount_points_below(real: str, lines: list[str]) -> list[str]:
    """Return the mount points below the directory `real`, relative to it. A line is ``PATH OPTIONS``."""
    prefix = real.rstrip("/") + "/"
    paths = [unescaped(line.split(" ")[0]) for line in lines]
    return [path.removeprefix(prefix) for path in paths if path.startswith(prefix) and path != prefix]


def _is_inside(path: str, other: str) -> bool:
    return path.startswith(f"{other}/")
