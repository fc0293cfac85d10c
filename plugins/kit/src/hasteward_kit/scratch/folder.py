"""A temporary folder for a scratch server, on this machine or on the live server's host.

A small shell process, the guard, waits beside the server. When hasteward ends the guard's input or dies, the
guard stops the server and deletes the folder. If the guard is killed too, a later run cleans up
(`remove_abandoned_folders`). The guard also stops the server and empties the folder before the disk is full.
"""

from __future__ import annotations

import contextlib
import math
import os
import re
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path

from hasteward.domain.disk_space import SPACE_FUNCTIONS, shortage_error
from hasteward.domain.errors import DependencyError, HastewardError, Refused, Untried
from hasteward.domain.events import Warned
from hasteward.domain.hosts.prefix import command_line
from hasteward.domain.units import size
from hasteward.ports.context import EngineContext
from hasteward.ports.host import HostRef, Place
from hasteward.ports.kubernetes import Channel, ExecStream, Output
from hasteward_kit.processes.questions import capture
from hasteward_kit.processes.streaming import Ending, drain
from hasteward_kit.scratch.cleanup import (
    NOBODY,
    TEMPLATE,
    lock_folder,
    remove_abandoned_folders,
    remove_dead_recoveries,
)
from hasteward_kit.scratch.host import (
    KEPT_FILE,
    LINK_FOLDERS,
    RECOVERY_PREFIX,
    REMOVE_SCRIPT,
    STOP_FUNCTIONS,
    as_user,
    find_folders,
)

#: $1 is a folder to search for programs first, or ""
_WITH_PATH = 'cd / && PATH=${1:+$1:}$PATH && export PATH && shift && exec "$@"'
#: Finds the available KiB in the output of df, before the percentage. The name of a device may have spaces.
_FREE_KIB = r"2s/.* \([0-9][0-9]*\)  *[0-9]*[-%] .*/\1/p"
#: what the guard prints when it has stopped the server for lack of space
_SHORTAGE = "shortage"
# shellcheck disable=SC2115  # mktemp has made $d
#: Runs beside the guard. It leaves the hidden files: the marks, and option files without which a client would
#: connect to the live server. It goes on, because a writer that was not started in the folder does too.
_WATCH = f"""while await_shortage "$d" >/dev/null && [ ! -f "$d/{KEPT_FILE}" ]; do
  echo {_SHORTAGE}; stop_all
  for f in "$d"/.[!.]*; do [ ! -d "$f" ] || rm -rf "$f"; done
  rm -rf "$d"/*; sleep 0.1
done"""
#: The guard: creates the folder, prints its path, and removes it when standard input ends.
#: $1 is set for a recovery. $2 is the KiB that are needed: /tmp is often a small tmpfs. With 0,
#: the free space is not watched.
_GUARD = f"""umask 077
trap '' TERM HUP PIPE{STOP_FUNCTIONS}{SPACE_FUNCTIONS}
l=/tmp n={TEMPLATE} needed=$2
fits() {{ [ "$(df -P -k "$1" | sed -n '{_FREE_KIB}')" -ge "$needed" ]; }} 2>/dev/null
if [ -z "$TMPDIR" ] && ! fits /tmp && [ -w /var/tmp ] && fits /var/tmp; then l=/var/tmp; fi
[ -z "$1" ] || {{ n={RECOVERY_PREFIX}XXXXXXXX; [ ! -w /var/tmp ] || l=/var/tmp; }}
d=$(cd "${{TMPDIR:-$l}}" && mktemp -d "${{PWD%/}}/$n") || exit 1
if [ -n "$1" ]; then
  exec 9<"$d"; flock 9; : >"$d/.guarded"
  [ -e "$l/${{d##*/}}" ] || ln -s "$d" "$l"
fi
[ "$needed" = 0 ] || measure "$d"
printf '%s\\n' "$d"
[ "$needed" = 0 ] || {{ {_WATCH} 9<&- 2>/dev/null & }}
cat >/dev/null
[ "$needed" = 0 ] || {{ kill -KILL $!; wait; }} 2>/dev/null
[ -z "$1" ] || [ ! -f "$d/{KEPT_FILE}" ] || exit 0{REMOVE_SCRIPT}"""
#: A folder for a Unix socket, whose path has at most 107 bytes. Servers split options at spaces and commas.
_SOCKET_FOLDER = re.compile(r"[\w./-]{,80}", re.ASCII)
#: prints a short link to the folder $1: the one that `_GUARD` has made, or a new one
_LINK = f"""for l in {LINK_FOLDERS}; do
  k=$l/${{1##*/}}
  if [ -h "$k" ] || {{ [ ! -e "$k" ] && ln -s "$1" "$k"; }}; then exec printf %s "$k"; fi
done"""
#: prints where `_GUARD` would create the folder of a recovery
_RECOVERY_PARENT = 'l=/tmp; [ ! -w /var/tmp ] || l=/var/tmp; cd / && cd "${TMPDIR:-$l}" && pwd'


@dataclass(frozen=True, slots=True)
class ScratchLocation:
    """The place and the folder in which a scratch server runs.

    The server uses only `folder`, and MUST write its process id to the file ``pid`` there. `host` is the
    shortest command prefix that leads to the server's user, for commands that are shown to people.
    `short_folder` is a link to `folder` whose path is short and plain enough for a socket, if that is not.
    """

    place: Place
    folder: str
    host: HostRef = field(default_factory=HostRef)
    short_folder: str = ""

    @property
    def socket_folder(self) -> str:
        """A path to `folder` below which a Unix socket can be made."""
        return self.short_folder or self.folder


#: The former name of `ScratchLocation`.
Quarters = ScratchLocation


@contextlib.contextmanager
def scratch_folder(
    context: EngineContext,
    programs: str,
    room: int,
    *,
    as_root: bool = False,
    beside: HostRef | None = None,
    user: str = "",
    inside: str = "",
) -> Iterator[ScratchLocation]:
    """Provide a temporary folder for a scratch server; after the block, stop the server and delete the
    folder.

    The folder is below TMPDIR. Without TMPDIR it is in /tmp, or in /var/tmp if only that has the space.
    Raises Untried unless `room` bytes are free, because a full disk would affect others. If the disk runs
    short later, the server is stopped, and Untried replaces the result or the error of the block. A `room` of
    0 is for files that a backup or a restore needs, whatever space they take.

    Programs are searched for in `programs` first. They run as the current user; root becomes nobody, unless
    `as_root` is set because the server runs only as root.

    For a recovery, the folder is on the host `beside`, by default in /var/tmp, and `keep_scratch` can keep
    it. There root becomes `user`, if that is given, and too little space raises Refused. With
    `inside`, the folder is made in that directory, so that its files can be moved there.
    """
    more_space = "give a directory with more space" if inside else _more_space_hint(beside)
    is_local = beside is None or beside.is_local
    if beside and inside:
        beside = HostRef(tuple(command_line(beside.prefix, ["env", f"TMPDIR={inside}"])), str(beside))
    if beside is None:
        host = HostRef()
        if os.getuid() == 0 and not as_root:  # databases refuse to run as root, and nobody owns no files
            host = as_user(context, host, str(NOBODY))
    else:
        remove_dead_recoveries(context, beside)
        host = as_user(context, beside, user or str(NOBODY))
    with_path = ["sh", "-c", _WITH_PATH, "sh", programs]
    mode = "recovery" if beside else ""
    needed_kib = math.ceil(room / 1024)
    argv = [*with_path, "sh", "-c", _GUARD, "sh", mode, str(needed_kib)]
    with (
        context.host.run(host, argv, stall_seconds=context.tuning.stall_seconds) as guard,
        contextlib.ExitStack() as lock,
    ):
        folder = _read_folder_path(guard, _how_to_set_tmpdir(beside))
        shortage = shortage_error(folder, more_space)
        try:
            if beside is None:
                with contextlib.suppress(OSError):  # where there are no locks, no run removes it either
                    lock.enter_context(lock_folder(Path(folder)))
                remove_abandoned_folders(context, Path(folder).parent)
            # the prefix contains the folder, so that no other run mistakes these streams for its orphans
            prefix = command_line(host.prefix, [*with_path, "env", f"TMPDIR={folder}"])
            place = HostRef(tuple(prefix), "the scratch server", scratch=is_local)
            free = _free_bytes(context, place, folder)
            if free < room:
                refusal = _no_space_error(folder, free, room, beside)
                refusal.hint = more_space
                raise refusal
            fits = _SOCKET_FOLDER.fullmatch(folder)
            link = b"" if fits else capture(context, place, ["sh", "-c", _LINK, "sh", folder]).stdout
            yield ScratchLocation(place, folder, host, os.fsdecode(link))
        except BaseException as error:
            if _end_guard(context, guard, folder) and isinstance(error, Exception):
                raise shortage from error
            raise
        if _end_guard(context, guard, folder):
            raise shortage


def require_scratch_space(context: EngineContext, room: int, *, beside: HostRef, user: str = "") -> None:
    """Raise Refused if a recovery's scratch folder on the host `beside` would not have `room` bytes free.

    This is for the recovery's plan, so no folder is created. Root checks as `user`, by default nobody.
    """
    host = as_user(context, beside, user or str(NOBODY))
    answer = capture(context, host, ["sh", "-c", _RECOVERY_PARENT])
    if answer.exit_status:
        return  # `scratch_folder` says what is wrong with TMPDIR
    parent = os.fsdecode(answer.stdout).rstrip("\n")
    free = _free_bytes(context, host, parent)
    if free >= room:
        return
    if any(not folder.mark for folder in find_folders(context, beside)):
        return  # the folder of a killed run is removed first, which may free enough
    raise _no_space_error(parent, free, room, beside)


def _no_space_error(folder: str, free: int, room: int, beside: HostRef | None) -> HastewardError:
    """Return the error for a scratch `folder` that has less than the needed `room`.

    `beside` is the host of a recovery, which is Refused. None means a restore test, which is Untried, because
    the lack of space says nothing about the backup.
    """
    state = f"{folder} has {size(free)} free"
    hint = _more_space_hint(beside)
    if beside is None:
        return Untried(f"{state}, but the restore test needs {size(room)}", hint=hint)
    return Refused(f"{state}, but the recovery needs {size(room)}", hint=hint, code="recovery.space")


def _more_space_hint(beside: HostRef | None) -> str:
    return f"set TMPDIR to a folder with more space{_how_to_set_tmpdir(beside)}"


def _how_to_set_tmpdir(beside: HostRef | None) -> str:
    """Return the end of a hint on how to set TMPDIR behind ``--via``, or "" without a command prefix.

    sudo, ssh and docker do not pass our environment variables on.
    """
    return ": add `env TMPDIR=DIR` to the end of --via" if beside and beside.prefix else ""


def like_scratch(context: EngineContext, beside: HostRef, user: str, programs: str) -> HostRef:
    """Return the host `beside` with the user and PATH of a scratch server, without creating its folder.

    A plan uses it to try the server's programs. Root becomes `user` (by default nobody), and the folder
    `programs`, unless it is "", comes first in PATH.
    """
    host = as_user(context, beside, user or str(NOBODY))
    prefix = command_line(host.prefix, ["sh", "-c", _WITH_PATH, "sh", programs])
    return HostRef(tuple(prefix), host.name) if programs else host


def _read_folder_path(guard: ExecStream, tmpdir_advice: str) -> str:
    """Return the path of the folder that the guard process has created, which it prints as its first line.

    Raises DependencyError if the guard exits before that.
    """
    output = {Channel.STDOUT: "", Channel.STDERR: ""}
    while "\n" not in output[Channel.STDOUT]:
        match guard.receive():
            case Output(channel, data):
                output[channel] += bytes(data).decode("utf-8", "replace")
            case _:
                raise DependencyError(
                    f"cannot create a folder for the scratch server: {output[Channel.STDERR].strip()}",
                    hint=f"set TMPDIR to a writable folder{tmpdir_advice}",
                    code="scratch.folder",
                )
    return output[Channel.STDOUT].strip()


def _free_bytes(context: EngineContext, place: HostRef, folder: str) -> int:
    """Return the free bytes in the file system of `folder`.

    After its header, ``df -P -k`` prints device, size, used, available, capacity and mount point:
    ``/dev/sda1 1000 400 600 40% /var``.
    """
    output = capture(context, place, ["df", "-P", "-k", folder]).stdout.decode("utf-8", "replace")
    line = output.split("\n")[1]
    # Cut off the mount point, which may contain spaces.
    columns = line.partition(" /")[0].split()
    available_kib = int(columns[-2])
    return available_kib * 1024


def _end_guard(context: EngineContext, guard: ExecStream, folder: str) -> bool:
    """Close the guard's input and wait while it stops the server and deletes `folder`. Warn if that fails.

    Return whether the guard had stopped the server before, for lack of space.
    """
    printed = bytearray()
    ending = Ending()
    try:
        if context.shells is not None:
            context.shells.close()  # The guard would wait for an idle one that was started in the folder.
        guard.finish_input()
        drain(guard, ending, printed.extend)
        ended = ending.broken or ending.status
        problem = ended.message if ended else ""
    except HastewardError as error:
        problem = error.message
    if problem:
        context.reporter.emit(Warned("scratch.left", f"{folder} may not have been deleted: {problem}"))
    return _SHORTAGE.encode() in printed
