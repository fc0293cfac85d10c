"""Searches a directory for what hasteward needs, and for subdirectories that have restores of their own.

A repository is known by its layout. Core's own paths are known by device and inode, so that they are also
found through links, bind mounts and containers of this machine.
"""

from __future__ import annotations

import contextlib
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from pathlib import Path

from hasteward import EngineContext, HostRef, Place
from hasteward_standalone.collect.files import LOCK, MARKER, NEW, PREFIX, RECORD, ask
from hasteward_standalone.facts.patterns import escaped

BOOT = "/proc/sys/kernel/random/boot_id"
_OF_RESTIC = ("config", "data", "index", "keys", "locks", "snapshots")
#: prints what each path is, and the path
_LOOK = rf"""for p; do
  d=${{p%/*}}
  case ${{p##*/}} in
    {PREFIX}*) printf 'restored\0%s\0' "$d"; continue ;;
    keys) for key in "$p"/{"?" * 64}; do :; done
      [ -f "$d/config" ] && [ -d "$d/data" ] && {{ [ -f "$key" ] || [ ! -r "$p" ]; }} &&
        printf 'repository\0%s\0' "$d" ;;
  esac
  printf '%s\0%s\0' "$(stat -c %d:%i -- "$p")" "$p"
done"""
#: $2 is `_LOOK`; then the names to look at with slashes around them, and the same as tests of find, which
#: minimal images lack. The output begins with the id of the running kernel.
_SEARCH = rf"""printf '%s\0' "$(cat {BOOT} 2>/dev/null)"
[ -d "$1" ] || exit 0
cd -- "$1" || exit
look=$2 names=$3
shift 3
walk() {{
  for e in "$1"/* "$1"/.[!.]* "$1"/..?*; do
    case ${{e##*/}} in {NEW}*) continue ;; {LOCK}*) sh -c "$look" sh "$e" ;; esac
    case $names in *"/${{e##*/}}/"*) sh -c "$look" sh "$e" ;; esac
    [ ! -d "$e" ] || [ -L "$e" ] || walk "$e"
  done
}}
if find . -prune \( "$@" \) -exec true {{}} + 2>/dev/null; then
  find . -name '{NEW}*' -prune -o \( "$@" \) -exec sh -c "$look" sh {{}} + 2>/dev/null
else
  walk .
fi
[ $? -le 1 ]"""
_ABOVE = rf"""cd -P -- "$1" 2>/dev/null || exit 0
d=$PWD
while [ -n "$d" ]; do
  name=${{d##*/}} d=${{d%/*}}
  case $name in {"|".join(_OF_RESTIC)}) ;; *) continue ;; esac
  [ -f "$d/config" ] && [ -d "$d/keys" ] && [ -d "$d/snapshots" ] && printf %s "${{d:-/}}" && break
done
exit 0"""


@dataclass(frozen=True, slots=True)
class Found:
    """Relative to the directory: what is `needed`, and the `nested` directories that were restored."""

    needed: tuple[str, ...]
    nested: tuple[str, ...]

    @property
    def staying(self) -> list[str]:
        """What is needed among the live files. A kept folder of a subdirectory counts as one entry."""
        paths = set()
        for path in self.needed:
            above, ours, rest = f"/{path}".partition(f"/{PREFIX}")
            if above:
                paths.add(above[1:] + ours + rest.partition("/")[0])
        return sorted(path for path in paths if not any(path.startswith(f"{other}/") for other in paths))


def search(context: EngineContext, where: Place, folder: str) -> Found:
    """Walk `folder`, which may be missing. Links are not followed."""
    own = dict(_identified(context.own_paths())) if isinstance(where, HostRef) else {}
    names = sorted({"keys", RECORD, MARKER, *filter(None, own.values())})
    tests = ["-name", f"{LOCK}*", *(word for name in names for word in ("-o", "-name", escaped(name)))]
    tests += [word for identity in own for word in ("-o", "-inum", identity.partition(":")[2])]
    boot, *fields, _ = ask(context, where, _SEARCH, folder, _LOOK, f"/{'/'.join(names)}/", *tests).split("\0")
    with contextlib.suppress(OSError):
        if boot and boot != Path(BOOT).read_text(encoding="ascii").strip():
            own = {}
    needed: set[str] = set()
    nested = set()
    for kind, path in zip(fields[::2], fields[1::2], strict=True):
        if path == ".":
            needed.update(_OF_RESTIC if kind == "repository" else ())
        elif kind == "repository" or kind in own:
            needed.add(path[2:])
        elif kind == "restored" and f"/{PREFIX}" not in path:
            nested.add(path[2:])
    return Found(tuple(sorted(needed)), tuple(sorted(nested)))


def repository_above(context: EngineContext, where: Place, folder: str) -> str:
    """The repository whose own files are in `folder`; "" if there is none."""
    return ask(context, where, _ABOVE, folder)


def _identified(paths: Iterable[str]) -> Iterator[tuple[str, str]]:
    """Device and inode, and the name, of each path and of every link on the way to it."""
    waiting, seen = list(map(Path, paths)), set()
    while waiting:
        path = waiting.pop()
        for step in (path, *path.parents):
            with contextlib.suppress(OSError):
                status, link = step.lstat(), step.is_symlink()
                identity, rest = f"{status.st_dev}:{status.st_ino}", path.relative_to(step)
                if link or step == path:
                    yield identity, step.name
                if link and (identity, rest) not in seen and step.exists():
                    seen.add((identity, rest))
                    waiting.append(step.parent / step.readlink() / rest)
