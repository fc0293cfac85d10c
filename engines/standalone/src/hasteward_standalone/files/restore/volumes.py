"""Moves extracted files to the volumes inside a directory, before any live file is changed."""

from __future__ import annotations

from dataclasses import replace

from hasteward import EngineContext, Place, located
from hasteward_standalone.files.collect.mounts import DirectoryParts
from hasteward_standalone.files.collect.scripts import changing_argv
from hasteward_standalone.files.collect.shell import WIPE, run_restore_command, wipe_command
from hasteward_standalone.files.collect.tar import SHELL

# shellcheck disable=SC2086  # $x and $c are lists of options
#: $1 the extracted folder, $2 its destination, $3 "volume" if that is on another volume
_SPREAD = (
    SHELL
    + WIPE
    + r"""
if [ ! -d "$1" ] || [ -L "$1" ]; then
  rm -f -- "$1"
  if [ "$3" = volume ]; then echo absent; else mkdir -- "$2" || exit 5; fi
  exit 0
fi
if [ "$3" = volume ]; then
  mkdir -m 700 -- "$2" || exit 5
  { tar -C "$1" $x $c --numeric-owner -cf - . || : >"$2/.hasteward-bad"; } |
    tar -C "$2" $x --numeric-owner -xpf - || exit 5
  [ ! -e "$2/.hasteward-bad" ] && wipe "$1" || exit 5
else
  mv -- "$1" "$2" || exit 5
fi
: >"$2/.hasteward-own"
"""
)


def distribute_to_parts(
    context: EngineContext, where: Place, parts: DirectoryParts, new: str
) -> DirectoryParts:
    """Move the extracted files of each volume or other part into a folder `new` inside that part.

    The swap then only has to rename within one volume. Files for paths that cannot be replaced are deleted.
    Return `parts` without the volumes that the snapshot lacks, which are left as they are.
    """
    root = f"{parts.folder}/{new}"
    for path in parts.left:
        _run(context, where, wipe_command(f"{root}/{path.removeprefix(parts.folder).lstrip('/')}"), path)
    not_in_snapshot = set()
    for part in reversed(parts.parts):
        if not part.below:
            # The top directory's files are in place. The marker makes the swap restore its owner and mode
            # too.
            _run(context, where, ["touch", f"{root}/.hasteward-own"], part.path)
            continue
        kind = "volume" if part.volume else "folder"
        words = [f"{root}/{part.below}", f"{part.path}/{new}", kind]
        if _run(context, where, changing_argv(_SPREAD, *words), part.path) == "absent":
            not_in_snapshot.add(part)
    return replace(parts, parts=tuple(part for part in parts.parts if part not in not_in_snapshot))


def _run(context: EngineContext, where: Place, argv: list[str], path: str) -> str:
    """Run a command that stages the files for `path`, and return its output. Raise RunFailed if it fails."""
    failure = f"the files for {path} {located(where)} could not be written beside it"
    hint = "no live file was changed; check the free space of that volume"
    return run_restore_command(context, where, argv, failure, hint).decode().strip()
