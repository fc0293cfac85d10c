"""Finds the volumes mounted inside a directory.

A mount point cannot be renamed. Renaming a directory above it would move the volume too. So every volume, and
every directory above one, stays in place, and its entries are replaced one by one.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import PurePosixPath

from hasteward import EngineContext, Place, RunFailed, capture
from hasteward_standalone.collect.files import PREFIX

#: belongs to the file system; where it is closed to the user, it is as fixed as a mount
LOST = "lost+found"
_LIST = f"""cd -- "$1" && pwd -P || exit 0
[ -d {LOST} ] && [ ! -r {LOST} ] && [ ! -O {LOST} ] && echo {LOST}
[ -r /proc/self/mountinfo ] || exit 0
while read -r a b c d path options rest; do printf '%s %s\\n' "$path" "$options"; done </proc/self/mountinfo
"""
_KINDS = 'for p in "$@"; do [ -d "$p" ] && [ -w "$p" ] && echo folder || echo other; done'
_OCTAL = re.compile(r"\\([0-7]{3})")


@dataclass(frozen=True, slots=True)
class Part:
    """A directory that stays in place: the saved one, a volume inside it, or a directory above such a volume.

    `path` is absolute, `below` is relative to the saved directory ("" for itself). `stay` are the names of
    entries that are not moved, with a slash around each.
    """

    path: str
    below: str
    volume: bool
    stay: str = "/"


@dataclass(frozen=True, slots=True)
class Parts:
    """A saved directory. `left` are not replaced: mounted files, read-only volumes, a closed lost+found."""

    folder: str
    parts: tuple[Part, ...]
    left: tuple[str, ...] = ()

    @property
    def closed(self) -> bool:
        """Whether it has a lost+found that the user cannot read."""
        return str(PurePosixPath(self.folder, LOST)) in self.left

    @property
    def volumes(self) -> tuple[str, ...]:
        """The volumes inside the directory."""
        return tuple(one.path for one in self.parts if one.volume)

    @property
    def mounts(self) -> tuple[str, ...]:
        """All that is mounted inside the directory, also for reading only."""
        return (*self.volumes, *(path for path in self.left if path != f"{self.folder}/{LOST}"))


def find_parts(context: EngineContext, where: Place, folder: str, staying: Sequence[str] = ()) -> Parts:
    """The parts of a directory, each before the parts below it. No volume in `staying` is one."""
    answer = capture(context, where, ["sh", "-c", _LIST, "sh", folder])
    real, *lines = answer.stdout.decode("utf-8", "surrogateescape").splitlines() or [""]
    live = (mount for mount in _below(real, lines) if not mount.startswith(PREFIX))
    outermost = (next((path for path in staying if _inside(mount, path)), mount) for mount in live)
    mounts = sorted({*outermost, *({LOST} & set(lines))})
    if not mounts:
        return Parts(folder, (Part(folder, "", volume=False),))
    paths = [str(PurePosixPath(folder, one)) for one in mounts]
    kinds = capture(context, where, ["sh", "-c", _KINDS, "sh", *paths]).stdout.decode().split()
    if len(kinds) != len(mounts):
        raise RunFailed(f"the mounts in {folder} could not be read", code="files.unread")
    volumes = {one for one, kind in zip(mounts, kinds, strict=True) if kind == "folder"} - set(staying)
    # mounts below one that is not replaced are not replaced either
    fixed = {one for one in mounts if one not in volumes}
    volumes = {one for one in volumes if not any(_inside(one, other) for other in fixed)}
    above = {str(parent) for one in {*volumes, *fixed} for parent in PurePosixPath(one).parents} - {"."}
    above = {one for one in above if not any(_inside(one, other) or one == other for other in fixed)}
    stays = [path.rpartition("/") for path in sorted(volumes | above | fixed)]
    parts = tuple(
        Part(
            path=str(PurePosixPath(folder, below)) if below else folder,
            below=below,
            volume=below in volumes,
            stay="/" + "".join(f"{name}/" for parent, _, name in stays if parent == below),
        )
        for below in ["", *sorted(volumes | above)]
    )
    return Parts(folder, parts, tuple(str(PurePosixPath(folder, one)) for one in sorted(fixed)))


def unescaped(path: str) -> str:
    """A path of mountinfo, which has spaces and the like in octal."""
    return _OCTAL.sub(lambda found: chr(int(found[1], 8)), path)


def _below(real: str, lines: list[str]) -> list[str]:
    prefix = real.rstrip("/") + "/"
    paths = [unescaped(line.split(" ")[0]) for line in lines]
    return [path.removeprefix(prefix) for path in paths if path.startswith(prefix) and path != prefix]


def _inside(path: str, other: str) -> bool:
    return path.startswith(f"{other}/")
