"""Finds the live files that programs have open for writing, before a swap takes them away.

A program goes on writing to the replaced file. For a database, its commits are then lost at its next start.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass

from hasteward import EngineContext, HostRef, Place, Refused, some_of
from hasteward_standalone.collect.location import is_here
from hasteward_standalone.files.collect.host_path import host_folder
from hasteward_standalone.files.collect.shell import PREFIX, printable_name, script_output
from hasteward_standalone.files.plan.scope import SIDECARS

#: Prints "updates binary 812 sqlite3/app.db" for each process that can write to a file in the folder $1.
#: Files are compared by device and inode, because a container knows them by other paths. A shared mapping
#: outlives its descriptor; it is compared by inode and name, because some file systems give it another
#: device. Of the processes of other users, only the locks can be seen. The time limit is for dead mounts.
_WRITERS = rf"""cd -- "$1" 2>/dev/null || exit 0
export LC_ALL=C
limit=
! timeout 5 true 2>/dev/null || limit='timeout -s KILL 20'
each() {{ $limit xargs "$@" 2>/dev/null; }}
{{
  printf '%s\n' /proc/[0-9]*/fd/* | each stat -c '%A %n' | awk '/^l.w/ {{ print $2 }}' |
    each stat -L -c 'open %d:%i %n'
  printf '%s\n' /proc/[0-9]*/maps | each grep -H '^[^ ]* .w.s ' | sed 's/^/mapped /'
  sed -n 's/^[0-9]*: POSIX/locked/p' /proc/locks
  find . -name '{PREFIX}*' -prune -o -type f -exec stat -c 'file %d:%i %n' {{}} +
}} 2>/dev/null | awk '
  function name(path) {{ sub(/.*\//, "", path); return path }}
  function add(key, how) {{ if (!seen[key, how]++) users[key] = users[key] " " how }}
  $1 == "open" {{ split($3, at, "/"); add($2, at[3] ":" at[5]) }}
  $1 == "mapped" {{ split($2, at, "/"); add($6 "/" name($0), at[3] ":mapped") }}
  $1 == "locked" {{ add("lock " $5, $4 ":locked") }}
  $1 == "file" {{
    split($2, at, ":")
    device = sprintf("%02x:%02x", int(at[1] / 256) % 4096, at[1] % 256 + int(at[1] / 1048576) * 256)
    n = split(users[$2] users[at[2] "/" name($0)] users["lock " device ":" at[2]], how, " ")
    while (n) print how[n--], substr($0, length($2) + 7)
  }}' |
  while read -r how path; do
    pid=${{how%:*}} fd=${{how#*:}} use=updates content=text
    case $fd in
      mapped) ;;
      locked) [ ! -r "/proc/$pid/fd" ] || continue ;;
      *) case $(stat -c %A "/proc/$pid/fd/$fd") in l-*) use=writes ;; esac ;;
    esac
    [ "$(head -c 4096 "$path" | tr -dc '\000' | wc -c)" -eq 0 ] || content=binary
    [ "$(head -c 15 "$path" | tr -d '\000')" != 'SQLite format 3' ] || content=sqlite
    read -r program <"/proc/$pid/comm" || program='a program'
    printf '%s %s %s %s/%s\n' "$use" "$content" "$pid" "${{program%%/*}}" "${{path#./}}"
  done 2>/dev/null
exit 0"""
#: these are databases even if they are empty or text, or only appended to, as those of Redis and LevelDB
_DATABASE_NAME = re.compile(r".*\.(db3?|sqlite3?|aof)|MANIFEST-\d+")
#: these are none, even if they are binary and updated in place
_OTHER_NAME = re.compile(r".*\.(log|journal|lock|pid|sw[a-p]|tmp|part)|[uwb]tmp|lastlog")


@dataclass(frozen=True, slots=True)
class OpenFile:
    """A file that a `program` has open for writing, by its full `path`."""

    program: str
    path: str
    is_database: bool


def files_open_for_writing(
    context: EngineContext, where: Place, folder: str, is_replaced: Callable[[str], bool]
) -> list[OpenFile]:
    """Return the files in `folder` that are open for writing, if their relative path `is_replaced`.

    A container sees only its own processes, so its volume is also looked at from this machine, if possible.
    """
    on_host = None if is_here(where) else host_folder(context, where, folder)
    lines = script_output(context, HostRef(), _WRITERS, on_host) if on_host else ""
    found = list(_parse(lines, folder, is_replaced))
    seen = {file.path for file in found}
    there = _parse(script_output(context, where, _WRITERS, folder), folder, is_replaced)
    return found + [file for file in there if file.path not in seen]


def _parse(lines: str, folder: str, is_replaced: Callable[[str], bool]) -> Iterator[OpenFile]:
    for line in lines.split("\n")[:-1]:
        facts, _, path = line.partition("/")
        use, content, pid, program = facts.split(" ", 3)
        # Readers of SQLite write to the sidecars too. A writer has the database itself open.
        if path.endswith(SIDECARS) or not is_replaced(path):
            continue
        name = path.rpartition("/")[2]
        is_updated_in_place = (use, content) == ("updates", "binary") and not _OTHER_NAME.fullmatch(name)
        is_database = content == "sqlite" or is_updated_in_place or bool(_DATABASE_NAME.fullmatch(name))
        yield OpenFile(
            printable_name(f"{program} (process {pid})"), printable_name(f"{folder}/{path}"), is_database
        )


def describe_writers(files: Iterable[OpenFile]) -> str:
    """Return a phrase such as ``sqlite3 (process 812) has /srv/app.db open for writing``."""
    files = list(files)
    programs = sorted({file.program for file in files})
    paths = sorted({file.path for file in files})
    return f"{some_of(programs)} {'has' if len(programs) == 1 else 'have'} {some_of(paths)} open for writing"


def open_database_error(files: Iterable[OpenFile]) -> Refused | None:
    """Return the refusal to replace the databases among `files`; None if there are none."""
    databases = [file for file in files if file.is_database]
    if not databases:
        return None
    return Refused(
        f"{describe_writers(databases)}, and what is written to a replaced database is lost",
        hint="stop the program, then run the same command again",
        code="restore.in_use",
    )
