"""Searches a directory for what hasteward needs, and for subdirectories that have restores of their own.

A repository is known by its layout. Core's own paths are known by device and inode, so that they are also
found through links, bind mounts and containers of this machine.
"""

from __future__ import annotations

import contextlib
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

from hasteward import EngineContext, HostRef, Place
from hasteward_standalone.facts.patterns import escaped
from hasteward_standalone.files.collect.shell import (
    LOCK_PREFIX,
    NEW_PREFIX,
    PREFIX,
    RECORD,
    SWAP_MARKER,
    script_output,
)

BOOT_ID_FILE = "/proc/sys/kernel/random/boot_id"
_RESTIC_ENTRIES = ("config", "data", "index", "keys", "locks", "snapshots")
# shellcheck shell=sh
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
_SEARCH = rf"""printf '%s\0' "$(cat {BOOT_ID_FILE} 2>/dev/null)"
[ -d "$1" ] || exit 0
cd -- "$1" || exit
look=$2 names=$3
shift 3
walk() {{
  for e in "$1"/* "$1"/.[!.]* "$1"/..?*; do
    case ${{e##*/}} in {NEW_PREFIX}*) continue ;; {LOCK_PREFIX}*) sh -c "$look" sh "$e" ;; esac
    case $names in *"/${{e##*/}}/"*) sh -c "$look" sh "$e" ;; esac
    [ ! -d "$e" ] || [ -L "$e" ] || walk "$e"
  done
}}
if find . -prune \( "$@" \) -exec true {{}} + 2>/dev/null; then
  find . -name '{NEW_PREFIX}*' -prune -o \( "$@" \) -exec sh -c "$look" sh {{}} + 2>/dev/null
else
  walk .
fi
[ $? -le 1 ]"""
#: the same for some entries of the directory
_SEARCH_ENTRIES = rf"""printf '%s\0' "$(cat {BOOT_ID_FILE} 2>/dev/null)"
[ -d "$1" ] || exit 0
cd -- "$1" && shift || exit
{{ {_LOOK}
}} 2>/dev/null"""
_ABOVE = rf"""cd -P -- "$1" 2>/dev/null || exit 0
d=$PWD
while [ -n "$d" ]; do
  name=${{d##*/}} d=${{d%/*}}
  case $name in {"|".join(_RESTIC_ENTRIES)}) ;; *) continue ;; esac
  [ -f "$d/config" ] && [ -d "$d/keys" ] && [ -d "$d/snapshots" ] && printf %s "${{d:-/}}" && break
done
exit 0"""


@dataclass(frozen=True, slots=True)
class SearchResult:
    """The result of a search, as paths relative to the searched directory.

    `needed` are repositories and other files that hasteward needs. `nested` are subdirectories that have
    restores of their own.
    """

    needed: tuple[str, ...]
    nested: tuple[str, ...]

    @property
    def staying(self) -> list[str]:
        """The outermost live paths that a restore must leave in place, because hasteward needs them.

        A path inside ``SUBDIR/.hasteward-*`` is shortened to that folder, so that all of it stays. A path
        inside a top-level ``.hasteward-*`` folder is dropped, because a restore does not move these folders
        anyway.
        """
        paths = set()
        for path in self.needed:
            parent, own_prefix, rest = f"/{path}".partition(f"/{PREFIX}")
            if parent:
                paths.add(parent[1:] + own_prefix + rest.partition("/")[0])
        return sorted(path for path in paths if not any(path.startswith(f"{other}/") for other in paths))


def search(context: EngineContext, where: Place, folder: str, only: Sequence[str] = ()) -> SearchResult:
    """Search `folder` for repositories, hasteward's own files, and subdirectories that were restored.

    A restore must leave the repositories and hasteward's files in place, and must respect the locks and
    records in those subdirectories. `folder` may be missing. Symbolic links are not followed. With `only`,
    just the files of these names are looked at.
    """
    own_files = dict(_inodes_and_names(context.own_paths())) if isinstance(where, HostRef) else {}
    # A folder named "keys" may be part of a restic repository.
    names = sorted({"keys", RECORD, SWAP_MARKER, *own_files.values()} - {""})
    tests = _find_tests(names, own_files)
    if only:
        output = script_output(context, where, _SEARCH_ENTRIES, folder, *(f"./{name}" for name in only))
    else:
        output = script_output(context, where, _SEARCH, folder, _LOOK, f"/{'/'.join(names)}/", *tests)
    boot_id, *fields, _ = output.split("\0")
    with contextlib.suppress(OSError):
        if boot_id and boot_id != Path(BOOT_ID_FILE).read_text(encoding="ascii").strip():
            own_files = {}  # our inodes mean nothing on another machine
    needed: set[str] = set()
    nested = set()
    # `kind` is "repository", "restored", or the path's device:inode.
    for kind, path in zip(fields[::2], fields[1::2], strict=True):
        relative = path[len("./") :]
        if path == ".":
            if kind == "repository":
                needed.update(_RESTIC_ENTRIES)
        elif kind == "repository" or kind in own_files:
            needed.add(relative)
        elif kind == "restored" and f"/{PREFIX}" not in path:
            nested.add(relative)
    return SearchResult(tuple(sorted(needed)), tuple(sorted(nested)))


def _find_tests(names: Iterable[str], identities: Iterable[str]) -> list[str]:
    """Return the arguments of find that match lock files, these names, or these ``device:inode`` values."""
    tests = ["-name", f"{LOCK_PREFIX}*"]
    for name in names:
        tests += ["-o", "-name", escaped(name)]
    for identity in identities:
        tests += ["-o", "-inum", identity.partition(":")[2]]
    return tests


def repository_above(context: EngineContext, where: Place, folder: str) -> str:
    """Return the path of the restic repository that `folder` is a part of; "" if there is none."""
    return script_output(context, where, _ABOVE, folder)


def _inodes_and_names(paths: Iterable[str]) -> Iterator[tuple[str, str]]:
    """Yield ``device:inode`` and the name of each path, and of every symbolic link on the way to it.

    The links count too, because a restore that moved such a link would make the path unreachable.
    """
    waiting = list(map(Path, paths))
    seen = set()
    while waiting:
        path = waiting.pop()
        for component in (path, *path.parents):
            with contextlib.suppress(OSError):
                status = component.lstat()
                is_link = component.is_symlink()
                identity = f"{status.st_dev}:{status.st_ino}"
                rest = path.relative_to(component)
                if is_link or component == path:
                    yield identity, component.name
                if is_link and (identity, rest) not in seen and component.exists():
                    seen.add((identity, rest))
                    waiting.append(component.parent / component.readlink() / rest)
