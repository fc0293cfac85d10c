"""The names that hasteward has in a directory, what its scripts share, and the size of a directory."""

from __future__ import annotations

import posixpath
import re
from collections.abc import Iterable, Iterator, Sequence

from hasteward import EngineContext, Place, RunFailed, capture

#: prefix of all names that hasteward creates in a saved directory
PREFIX = ".hasteward-"
#: exists while a restore moves entries
MARKER = f"{PREFIX}swap"
#: The folder with the record of restores: all that a restore leaves is folders, which people's scripts skip.
#: Its file has the run that has written it, and the record.
RECORD = f"{PREFIX}restores"
RECORD_FILE = f"{RECORD}/{PREFIX}record"
#: how the names of locks begin, and those of the folders with extracted and with replaced files
LOCK, NEW, OLD = f"{PREFIX}lock-", f"{PREFIX}new-", f"{PREFIX}old-"
#: for scripts: reads the next line of `path_lines` into $p
NEXT_PATH = r"""next_path() {
  IFS= read -r p || return
  case $p in *\\*) p=$(printf '%b/' "$p") p=${p%/} ;; esac
}
"""
#: for scripts: rm would empty a mounted volume, and only root can delete what is in a read-only directory
WIPE = r"""unmounted() {
  [ -d "$1" ] && [ ! -L "$1" ] && [ -r /proc/self/mountinfo ] || return 0
  real=$(cd -P -- "$1" 2>/dev/null && pwd) || return 0
  while read -r _ _ _ _ mount _; do
    case $mount in *\\*) mount=$(printf %b "$(printf %s "$mount" | sed 's/\\/\\0/g')") ;; esac
    case $mount/ in "$real"/*) printf '%s is mounted\n' "$mount" >&2; return 1 ;; esac
  done </proc/self/mountinfo
}
wipe() {
  unmounted "$1" || return
  rm -rf -- "$1" 2>/dev/null && return
  find "$1" -type d ! -perm -200 -exec chmod u+w {} + 2>/dev/null
  rm -rf -- "$1"
}
"""
#: a volume that was just formatted has lost+found, and is empty all the same
_MEASURE = """[ -d "$1" ] || { echo absent; exit 0; }
[ -e "$1/$2" ] && { echo swapping; exit 0; }
l=$(ls -A -- "$1") || exit 1
[ -n "$(printf '%s\\n' "$l" | LC_ALL=C grep -v -e "^$3" -e '^lost+found$')" ] || { echo empty; exit 0; }
[ -z "$4" ] || { du -sk -- "$1/" | cut -f1; exit; }
echo 0"""
_RESOLVE = r"""for p; do printf '%s\0' "$(readlink -f "$p" || readlink "$p")"; done 2>/dev/null"""
#: so many paths fit into the URL of an exec
_IN_A_URL = 30


def path_lines(paths: Iterable[str]) -> bytes:
    """A path on each line."""
    text = "".join(path.replace("\\", "\\\\").replace("\n", "\\n") + "\n" for path in paths)
    return text.encode("utf-8", "surrogateescape")


def paths_in(lines: str) -> tuple[str, ...]:
    """The reverse of `path_lines`."""
    return tuple(
        re.sub(r"\\(.)", lambda escape: escape[1].replace("n", "\n"), line)
        for line in lines.split("\n")
        if line
    )


def shown(name: str) -> str:
    """A name for messages and for the manifest, which have to be UTF-8."""
    return name.encode("utf-8", "surrogateescape").decode("utf-8", "backslashreplace")


def ask(context: EngineContext, where: Place, script: str, folder: str, *words: str) -> str:
    """The output of a script that reads `folder`. Raises RunFailed."""
    answer = capture(context, where, ["sh", "-c", script, "sh", folder, *words])
    if answer.exit_status != 0:
        raise RunFailed(f"{folder} in {where} cannot be read: {answer.stderr.strip()}", code="files.unread")
    return answer.stdout.decode("utf-8", "surrogateescape")


def among(
    context: EngineContext, where: Place, test: str, folder: str, paths: Sequence[str]
) -> Iterator[str]:
    """The paths for which the script `test` succeeds. It runs in `folder`, with a path in $p."""
    script = f'cd -- "$1" && shift || exit; n=0; for p; do ( {test}\n) && echo $n; n=$((n + 1)); done'
    for start in range(0, len(paths), _IN_A_URL):
        some = paths[start : start + _IN_A_URL]
        yield from (some[int(number)] for number in ask(context, where, script, folder, *some).split())


def resolved(context: EngineContext, where: Place, paths: Sequence[str]) -> Iterator[str]:
    """Each of these absolute paths with its links resolved, also if it leads to nothing."""
    for start in range(0, len(paths), _IN_A_URL):
        some = paths[start : start + _IN_A_URL]
        targets = ask(context, where, _RESOLVE, *some).split("\0")[:-1]
        for path, target in zip(some, targets, strict=True):
            yield posixpath.normpath(posixpath.join(posixpath.dirname(path), target)) if target else path


def change(context: EngineContext, where: Place, argv: Sequence[str], failure: str, hint: str = "") -> bytes:
    """The output of a command of a restore. Raises RunFailed with `failure` and the command's own words."""
    answer = capture(context, where, argv)
    if answer.exit_status != 0:
        raise RunFailed(f"{failure}: {answer.stderr.strip()}", hint=hint, code="restore.files")
    return answer.stdout


def require_readable(context: EngineContext, where: Place, folders: Sequence[str]) -> None:
    """Raise RunFailed for a directory that is missing or closed: it would seem to have nothing kept."""
    for folder in folders:
        ask(context, where, 'cd -- "$1" && ls >/dev/null', folder)


def wiping(folder: str) -> list[str]:
    """The command that deletes a folder of ours."""
    return ["sh", "-c", WIPE + 'wipe "$1"', "sh", folder]


def measure(context: EngineContext, where: Place, folder: str, *, sized: bool = True) -> tuple[int, str]:
    """The size in bytes if `sized`, and what prevents a backup: ``absent``, ``swapping``, ``empty`` or ""."""
    answer = capture(context, where, ["sh", "-c", _MEASURE, "sh", folder, MARKER, PREFIX, "sized" * sized])
    said = answer.stdout.decode().strip()
    if said in {"absent", "swapping", "empty"}:
        return 0, said
    if not said.isdigit():
        raise RunFailed(f"{folder} in {where} cannot be read: {answer.stderr.strip()}", code="files.unread")
    return int(said) * 1024, ""
