"""Runs shell scripts on a directory, and defines the names that hasteward creates in it."""

from __future__ import annotations

import posixpath
import re
from collections.abc import Iterable, Iterator, Sequence
from typing import NamedTuple

from hasteward import Captured, EngineContext, Place, RunFailed, capture, located
from hasteward_standalone.files.collect.scripts import as_fed, changing_argv, reading_argv

#: prefix of all names that hasteward creates in a saved directory
PREFIX = ".hasteward-"
#: exists while a restore moves entries
SWAP_MARKER = f"{PREFIX}swap"
#: The folder with the record of restores. A restore leaves only folders, because people's scripts skip them.
#: The file in it holds the id of the run that wrote it, followed by the record.
RECORD = f"{PREFIX}restores"
RECORD_FILE = f"{RECORD}/{PREFIX}record"
#: the prefix of lock files
LOCK_PREFIX = f"{PREFIX}lock-"
#: the prefix of folders with extracted files
NEW_PREFIX = f"{PREFIX}new-"
#: the prefix of folders with replaced files
OLD_PREFIX = f"{PREFIX}old-"
#: for scripts: reads the next line of `path_lines` into $p
NEXT_PATH = r"""next_path() {
  IFS= read -r p || return
  case $p in *\\*) p=$(printf '%b/' "$p") p=${p%/} ;; esac
}
"""
#: For scripts: `queue` collects arguments, so that one program serves many files, and `dequeue` runs a
#: command with them. xargs is missing from some images, and does not wait for its child when terminated.
#: Linux takes at least 128 KiB of arguments. In the C locale, bash counts bytes too.
QUEUE = r"""LC_ALL=C words= queued=0 bytes=0
queue() {
  queued=$((queued + 1)) bytes=$((bytes + ${#1} + 9))
  eval "word$queued=\$1"
  words="$words \"\$word$queued\""
}
full() { [ "$bytes" -gt 100000 ]; }
dequeue() { [ -z "$words" ] || eval "words= queued=0 bytes=0; \"\$@\" $words"; }
"""
#: Defines the shell function `wipe`, which deletes a folder. It is needed because
#: rm would empty a mounted volume, and only root can delete what is in a read-only directory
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
_MEASURE = """[ ! -f "$1" ] || { echo file; exit 0; }
[ -d "$1" ] || { echo absent; exit 0; }
[ -e "$1/$2" ] && { echo swapping; exit 0; }
l=$(ls -A -- "$1") || exit 1
[ -n "$(printf '%s\\n' "$l" | LC_ALL=C grep -v -e "^$3" -e '^lost+found$')" ] || { echo empty; exit 0; }
[ -z "$4" ] || { trap 'exit 143' TERM PIPE; du -sk -- "$1/" | cut -f1; exit; }
echo 0"""
#: a directory is resolved without starting a program
_RESOLVE = """if cd -P -- "$p"; then printf %s "$PWD"
else t=$(readlink -f "$p" || readlink "$p"); printf %s "$t"; fi"""
#: the number of paths that fit into the URL of a Kubernetes exec request
_PATHS_PER_EXEC = 30


def path_lines(paths: Iterable[str]) -> bytes:
    """Encode paths for a script, one on each line, with backslashes and line breaks escaped."""
    text = "".join(path.replace("\\", "\\\\").replace("\n", "\\n") + "\n" for path in paths)
    return text.encode("utf-8", "surrogateescape")


def paths_in(lines: str) -> tuple[str, ...]:
    """Decode the escaped paths that `path_lines` has written."""
    return tuple(
        re.sub(r"\\(.)", lambda escape: escape[1].replace("n", "\n"), line)
        for line in lines.split("\n")
        if line
    )


def printable_name(name: str) -> str:
    """Escape the bytes of a file name that are not UTF-8, so that messages and the manifest can hold it."""
    return name.encode("utf-8", "surrogateescape").decode("utf-8", "backslashreplace")


def script_output(context: EngineContext, where: Place, script: str, folder: str, *words: str) -> str:
    """Run a read-only script with `folder` and `words` as its arguments, and return its output.

    Raise RunFailed if the script fails.
    """
    answer = capture(context, where, reading_argv(script, folder, *words))
    if answer.exit_status != 0:
        raise RunFailed(
            f"{folder} {located(where)} cannot be read: {answer.stderr.strip()}", code="files.unread"
        )
    return answer.stdout.decode("utf-8", "surrogateescape")


def filter_paths(
    context: EngineContext, where: Place, test: str, folder: str, paths: Sequence[str]
) -> Iterator[str]:
    """Yield the paths for which the shell code `test` succeeds. It runs in `folder`, with the path in $p."""
    script = f'cd -- "$1" && shift || exit; n=0; for p; do ( {test}\n) && echo $n; n=$((n + 1)); done'
    for start in range(0, len(paths), _PATHS_PER_EXEC):
        batch = paths[start : start + _PATHS_PER_EXEC]
        yield from (
            batch[int(number)] for number in script_output(context, where, script, folder, *batch).split()
        )


def fed_lines(texts: Iterable[str]) -> str:
    """Return a `feed` from which each call of `next_path` takes one of the `texts`."""
    lines = (re.sub(r"[\x00-\x1f\\]", lambda match: f"\\0{ord(match[0]):03o}", text) for text in texts)
    return as_fed("\n".join(lines))


def feed_paths(context: EngineContext, where: Place, script: str, paths: Iterable[str]) -> Captured:
    """Run a read-only script that takes any number of `paths` from its input, with `next_path`."""
    return capture(context, where, reading_argv(NEXT_PATH + script), feed=fed_lines(paths))


def ask_about_paths(context: EngineContext, where: Place, code: str, paths: Sequence[str]) -> list[str]:
    """Run the shell `code` with each of the absolute `paths` in $p, and return what it prints for each.

    One script gets all paths on its input, so there may be any number.
    """
    if not paths:
        return []
    script = f"while next_path; do {{ {code}\n}} </dev/null 2>/dev/null; printf '\\0'; done"
    answer = feed_paths(context, where, script, paths)
    *answers, _ = answer.stdout.decode("utf-8", "surrogateescape").split("\0")
    if len(answers) != len(paths):
        raise RunFailed(
            f"{paths[0]} {located(where)} cannot be read: {answer.stderr.strip()}", code="files.unread"
        )
    return answers


def resolve_links(context: EngineContext, where: Place, paths: Sequence[str]) -> Iterator[str]:
    """Yield each absolute path with its symbolic links resolved, even if the target does not exist."""
    for path, target in zip(paths, ask_about_paths(context, where, _RESOLVE, paths), strict=True):
        yield posixpath.normpath(posixpath.join(posixpath.dirname(path), target)) if target else path


def run_restore_command(
    context: EngineContext, where: Place, argv: Sequence[str], failure: str, hint: str = ""
) -> bytes:
    """Run a command of a restore and return its output. Raise RunFailed with `failure` and its stderr."""
    answer = capture(context, where, argv)
    if answer.exit_status != 0:
        raise RunFailed(f"{failure}: {answer.stderr.strip()}", hint=hint, code="restore.files")
    return answer.stdout


def require_readable(context: EngineContext, where: Place, folders: Sequence[str]) -> None:
    """Raise RunFailed if a directory is missing or unreadable.

    Without this check, such a directory would look as if no restore had kept any files in it.
    """
    for folder in folders:
        script_output(context, where, 'cd -- "$1" && ls >/dev/null', folder)


def wipe_command(folder: str) -> list[str]:
    """Return the command that deletes one of hasteward's folders, unless something is mounted in it."""
    return changing_argv(WIPE + 'wipe "$1"', folder)


class Measurement(NamedTuple):
    """The size of a directory in bytes, and what prevents its backup."""

    size: int
    #: ``absent``, ``file``, ``swapping`` or ``empty``; "" if the directory has entries and can be saved
    obstacle: str


def measure(context: EngineContext, where: Place, folder: str, *, sized: bool = True) -> Measurement:
    """Find out whether a directory can be saved, and its size. Without `sized`, the size is 0."""
    size_flag = "sized" if sized else ""
    answer = capture(context, where, reading_argv(_MEASURE, folder, SWAP_MARKER, PREFIX, size_flag))
    output = answer.stdout.decode().strip()
    if output in {"absent", "file", "swapping", "empty"}:
        return Measurement(size=0, obstacle=output)
    if not output.isdigit():
        raise RunFailed(
            f"{folder} {located(where)} cannot be read: {answer.stderr.strip()}", code="files.unread"
        )
    return Measurement(size=int(output) * 1024, obstacle="")
