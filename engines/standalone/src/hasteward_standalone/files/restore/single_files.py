"""Finds the places of single files, for a restore and for what it keeps.

A file is swapped as one entry of its directory. Nothing else in that directory is looked at or moved.
"""

from __future__ import annotations

import posixpath
from collections import defaultdict
from collections.abc import Mapping, Sequence

from hasteward import EngineContext, InvalidInput, Place
from hasteward_standalone.files.collect.backup import DirectoryBackup
from hasteward_standalone.files.collect.shell import PREFIX, ask_about_paths, resolve_links
from hasteward_standalone.files.dump.single_files import require_apart

# shellcheck shell=sh
# shellcheck disable=SC2154  # `ask_about_paths` sets $p
#: Prints something if a restore has extracted or swapped the file $p. The lists escape backslashes.
_WAS_RESTORED = rf"""line=$(printf '%s\n' "${{p##*/}}" | sed 's/\\/\\\\/g')
for e in "${{p%/*}}"/{PREFIX}*; do
  if [ -e "$e/${{p##*/}}" ] || grep -qsxF -- "$line" "$e/{PREFIX}paths"; then echo yes; fi
done"""
_KIND = 'if [ -d "$p" ]; then printf directory; elif [ -e "$p" ]; then printf file; fi'


def file_destinations(
    context: EngineContext, where: Place, saved: DirectoryBackup, into: Mapping[str, str]
) -> dict[str, dict[str, str]]:
    """Return the saved single files among `into`, by the directory and the name that each is restored to.

    A file goes into its destination, unless that ends with the file's name. A link is followed only to where
    it led at the backup. Any other is replaced, or whoever made it could have any file overwritten.
    """
    asked = {}
    for path in filter(saved.files.__contains__, into):
        name = posixpath.basename(path)
        asked[path] = into[path] if posixpath.basename(into[path]) == name else f"{into[path]}/{name}"
    if not asked:
        return {}
    taken = list(resolve_links(context, where, [into[path] for path in into if path not in asked]))
    destinations: dict[str, dict[str, str]] = defaultdict(dict)
    for path, wanted in asked.items():
        entry, target = _entry_and_target(context, where, wanted)
        destination = target if wanted == path and target == saved.files[path].real else entry
        require_apart(path, destination, taken)
        taken.append(destination)
        folder, name = posixpath.split(destination)
        if folder == "/":
            raise InvalidInput(
                f"{destination} is directly in /", hint="name a directory with --into", code="option.invalid"
            )
        destinations[folder][name] = path
    return dict(destinations)


def _entry_and_target(context: EngineContext, where: Place, path: str) -> Sequence[str]:
    """Return `path` with the links above it resolved, and with all links resolved."""
    folder, target = resolve_links(context, where, [posixpath.dirname(path), path])
    return posixpath.join(folder, posixpath.basename(path)), target


def kinds_of(context: EngineContext, where: Place, paths: Sequence[str]) -> dict[str, str]:
    """Return what each path leads to: ``directory``, ``file`` for anything else, or "" for nothing."""
    return dict(zip(paths, ask_about_paths(context, where, _KIND, paths), strict=True))


def restored_places(context: EngineContext, where: Place, paths: Sequence[str]) -> dict[str, tuple[str, ...]]:
    """Return the directories in which restores of `paths` keep data, each with the names of its single files.

    A missing path counts as a directory, unless a restore has left a folder that names it.
    """
    places: dict[str, tuple[str, ...]] = {}
    for path, kind in kinds_of(context, where, paths).items():
        if kind == "directory":
            places[path] = ()
            continue
        candidates = list(dict.fromkeys(_entry_and_target(context, where, path)))
        answers = ask_about_paths(context, where, _WAS_RESTORED, candidates)
        files = [file for file, answer in zip(candidates, answers, strict=True) if answer]
        if not (files or kind):
            places[path] = ()
        for folder, name in map(posixpath.split, files or (candidates[-1:] if kind else ())):
            if places.get(folder) != ():
                places[folder] = (*places.get(folder, ()), name)
    return places
