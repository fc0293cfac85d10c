"""Finds the programs that hold files open, and the kept files that were written to.

A swap renames files. A program that has one open goes on writing to it, in the kept folder.
"""

from __future__ import annotations

import os
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from hasteward import EngineContext, HostRef, KeptData, Place, RunFailed, Warned, counted, some_of
from hasteward_standalone.files.collect.search import search
from hasteward_standalone.files.collect.shell import PREFIX, WIPE, printable_name, script_output
from hasteward_standalone.files.restore.swap import added_to

#: Prints "812 sqlite3/app.db" for each process that has a file of the folder $1 open, or works in it.
#: Files are compared by device and inode, because a container knows them by other paths. A file with several
#: names counts only if it was opened by a name in the folder. The time limit is for dead network mounts.
#: A bind mount follows its source into the folder, so the first process that has such a mount counts too.
_HOLDERS = r"""cd / && [ -d "$1" ] || exit 0
export LC_ALL=C
limit=
! timeout 5 true 2>/dev/null || limit='timeout -s KILL 20'
mounts() {
  printf '%s\n' /proc/[0-9]*/mountinfo | $limit xargs grep -HF "/${1##*/}/" |
    awk '{ split($1, at, ":"); sub(/mountinfo$/, "root", at[1]) }
      !seen[at[2]]++ && $5 !~ /[\\"\047]/ { print at[1] $5 }'
} 2>/dev/null
open=$({ printf '%s\n' /proc/[0-9]*/fd/* /proc/[0-9]*/cwd /proc/[0-9]*/exe; mounts "$1"; } |
  $limit xargs stat -L -c 'open %d:%i %n' 2>/dev/null)
tell() {
  pid=${1#/proc/}
  pid=${pid%%/*}
  read -r program <"/proc/$pid/comm" && printf '%s %s/%s\n' "$pid" "${program%%/*}" "$2"
} 2>/dev/null
{
  printf '%s\n' "$open"
  cd -- "$1" && find . -xdev -exec stat -c 'file %d:%i %h %n' {} + 2>/dev/null
} | awk '$1 == "open" { links[$2] = links[$2] " " $3 }
  $1 == "file" && $2 in links { n = split(links[$2], link); while (n) print link[n--], $0 }' |
  while read -r link _ _ names path; do
    if [ "$names" != 1 ] && [ ! -d "$link" ]; then
      case $(readlink "$link") in *"/${1##*/}/"*) ;; *) continue ;; esac
    fi
    tell "$link" "${path#./}"
  done
real=$(cd -- "$1" && pwd -P) || exit 0
printf '%s\n' /proc/[0-9]*/maps | $limit xargs grep -HF -m 1 " $real/" 2>/dev/null |
  while read -r mapped; do tell "$mapped" "${mapped#*" $real/"}"; done
exit 0"""
#: Prints some files that are newer than the mark, which a swap writes last. A file whose time is ahead of its
#: last change was only stamped with the future. Readers of SQLite make a -shm file, and empty logs.
#: A write that keeps the time (cp -p) shows in the time of the last change, unless a chown -R has changed
#: that of all files, and so of the mark.
_WRITTEN = rf"""cd -- "$1" 2>/dev/null && [ -f {PREFIX}run ] || exit 0
files() {{
  find . -xdev ! -type d "$@" ! -name '{PREFIX}*' ! -name '*-shm' \
    ! \( -size 0 \( -name '*-wal' -o -name '*-journal' \) \) -exec stat -c '%Y %Z %n' {{}} + 2>/dev/null
}}
mark=$(stat -c '%Y %Z' {PREFIX}run)
{{
  files -newer {PREFIX}run | awk '$1 <= $2'
  [ "${{mark% *}}" != "${{mark#* }}" ] ||
    files -links 1 | awk -v mark="${{mark% *}}" '$1 <= mark && $2 > mark'
}} | cut -d ' ' -f 3- | cut -c 3- | sort -u | head -n 3"""
_HAS_MOUNT = f'{WIPE}unmounted "$1" 2>/dev/null || echo yes'


@dataclass(frozen=True, slots=True)
class Holder:
    """A `program`, with its process id, that has `path` open. The path is relative to the searched folder."""

    program: str
    path: str


def find_holders(context: EngineContext, where: Place, folder: str) -> list[Holder]:
    """Return the processes that have a file in `folder` open, or have their working directory there.

    The list may be incomplete: only root sees the processes of other users, and a container only its own.
    """
    if isinstance(where, HostRef) and where.scratch:
        return []
    holders = []
    for line in script_output(context, where, _HOLDERS, folder).split("\n")[:-1]:
        process, _, path = line.partition("/")
        pid, _, name = process.partition(" ")
        if _is_working_directory(Path(folder, path)) and _is_of_this_run(pid):
            continue  # the user's shell is named; our own programs would crowd out those to restart
        holders.append(Holder(f"{printable_name(name)} (process {pid})", path))
    return holders


def _is_working_directory(path: Path) -> bool:
    """Return whether `path` is the working directory of this process."""
    try:
        return path.samefile(".")
    except OSError:
        return False


def _is_of_this_run(pid: str) -> bool:
    """Return whether a process of this machine is hasteward, was started by it, or has ended.

    Such a process is not reported as a user of replaced files. Its parents are followed up through /proc.
    """
    ancestor = pid
    while ancestor != str(os.getpid()):
        try:
            status = Path("/proc", ancestor, "stat").read_bytes()
        except OSError:
            return ancestor == pid
        # 812 (sqlite3) S 790 ...
        ancestor = status.rpartition(b")")[2].split()[1].decode()
    return True


def _describe(holders: Sequence[Holder]) -> str:
    """Return a phrase such as ``sqlite3 (process 812) has app.db open``."""
    programs = sorted({holder.program for holder in holders})
    paths = sorted(
        {"the folder" if holder.path == "." else printable_name(holder.path) for holder in holders}
    )
    return f"{some_of(programs)} {'has' if len(programs) == 1 else 'have'} {some_of(paths)} open"


def warn_of_holders(context: EngineContext, where: Place, folders: Sequence[str]) -> list[str]:
    """Name the programs that still use the files that a swap has moved into `folders`.

    Returns the folders that are in use, or may be. The swap is done, so a failure is only a warning.
    """
    used = []
    for folder in folders:
        try:
            holders = find_holders(context, where, folder)
        except RunFailed as error:
            text = f"cannot tell whether programs have replaced files open: {error.message}"
        else:
            if not holders:
                continue
            text = (
                f"replaced files are still in use: {_describe(holders)}. Until a program is restarted, it"
                f" reads and writes the old files, which are kept in {folder}"
            )
        context.reporter.emit(Warned("restore.in_use", text))
        used.append(folder)
    return used


def in_use(context: EngineContext, where: Place, chosen: Sequence[KeptData]) -> dict[str, str]:
    """Return the kept folders that are open in a program or have changed, each with the reason.

    These folders must not be discarded without asking.
    """
    used = {}
    for data in chosen:
        reasons = []
        if holders := find_holders(context, where, data.name):
            reasons.append(_describe(holders))
        if written := script_output(context, where, _WRITTEN, data.name).splitlines():
            reasons.append(
                f"it was written to after it was set aside ({', '.join(map(printable_name, written))})"
            )
        elif added := added_to(context, where, data.name):
            reasons.append(f"it has gained {counted(added, 'file')} since it was set aside")
        if reasons and not _is_never_deleted(context, where, data.name):
            used[data.name] = ", and ".join(reasons)
    return used


def _is_never_deleted(context: EngineContext, where: Place, folder: str) -> bool:
    """Return whether a kept folder contains a mount, a repository or a file that hasteward needs.

    A discard refuses such a folder even if it is forced. So it is not reported as "in use", which would hide
    that more exact refusal.
    """
    return bool(script_output(context, where, _HAS_MOUNT, folder) or search(context, where, folder).needed)
