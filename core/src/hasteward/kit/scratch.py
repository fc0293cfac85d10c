"""A temporary folder for a scratch server, on this machine or on the host of the live one.

A small shell process waits beside the server. When we end it or die, it stops the server and deletes the
folder. If it is killed with us, a later run does that (`dead_scratch`).
"""

from __future__ import annotations

import contextlib
import os
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path

from hasteward.domain.errors import DependencyError, HastewardError, Refused, Untried
from hasteward.domain.events import Warned
from hasteward.domain.prefix import command_line, is_this_machine, stays_here
from hasteward.domain.units import size
from hasteward.kit.dead_scratch import NOBODY, TEMPLATE, in_use, remove_dead, remove_dead_recoveries
from hasteward.kit.scratch_host import KEPT, RECOVERY, REMOVE, as_user, find_folders
from hasteward.kit.streaming import capture
from hasteward.ports.context import EngineContext
from hasteward.ports.host import HostRef, Place
from hasteward.ports.kubernetes import Channel, ExecStream, ExitStatus, Output

#: databases refuse to run as root, and this user owns no files
_NOBODY = ("setpriv", f"--reuid={NOBODY}", f"--regid={NOBODY}", "--clear-groups")
#: $1 is a folder to search for programs first, or ""
_WITH_PATH = 'cd / && PATH=${1:+$1:}$PATH && export PATH && shift && exec "$@"'
#: $1 is set for a recovery; see `scratch_host`. $2 is the KiB that are needed: /tmp is often a small tmpfs.
_GUARD = f"""umask 077
trap '' TERM HUP PIPE
l=/tmp n={TEMPLATE} needed=$2
fits() {{ set -- $(df -P -k "$1" | tail -n 1); [ "$4" -ge "$needed" ]; }} 2>/dev/null
if [ -z "$TMPDIR" ] && ! fits /tmp && [ -w /var/tmp ] && fits /var/tmp; then l=/var/tmp; fi
[ -z "$1" ] || {{ n={RECOVERY}XXXXXXXX; [ ! -w /var/tmp ] || l=/var/tmp; }}
d=$(cd "${{TMPDIR:-$l}}" && mktemp -d "${{PWD%/}}/$n") || exit 1
if [ -n "$1" ]; then
  exec 9<"$d"; flock 9; : >"$d/.guarded"
  [ -e "$l/${{d##*/}}" ] || ln -s "$d" "$l"
fi
printf '%s\\n' "$d"
cat >/dev/null
[ -z "$1" ] || [ ! -f "$d/{KEPT}" ] || exit 0{REMOVE}"""
#: prints where `_GUARD` would create the folder of a recovery
_RECOVERY_PARENT = 'l=/tmp; [ ! -w /var/tmp ] || l=/var/tmp; cd / && cd "${TMPDIR:-$l}" && pwd'


@dataclass(frozen=True, slots=True)
class ScratchLocation:
    """Where a scratch server runs. It uses `folder` alone, and MUST write its process id to the file ``pid``
    there. `host` is the shortest way to its user, for commands that are shown to people.
    """

    place: Place
    folder: str
    host: HostRef = field(default_factory=HostRef)


@contextlib.contextmanager
def scratch_folder(
    context: EngineContext,
    programs: str,
    room: int,
    *,
    as_root: bool = False,
    beside: HostRef | None = None,
    user: str = "",
) -> Iterator[ScratchLocation]:
    """A folder below TMPDIR. Raises Untried unless it has `room` bytes free, because a full disk would
    affect others. Without TMPDIR it is in /tmp, or in /var/tmp if only that has the space.

    Programs are searched for in `programs` first. They run as the current user; root becomes nobody, unless
    `as_root` is set because the server runs only as root.

    For a recovery, the folder is on the host `beside`, by default in /var/tmp, and `keep_scratch` can keep
    it. There root becomes `user`, if that is given, and too little space is Refused.
    """
    if beside is None:
        host = HostRef(_NOBODY if os.getuid() == 0 and not as_root else ())
    else:
        remove_dead_recoveries(context, beside)
        host = as_user(context, beside, user or str(NOBODY))
    local = beside is None or (is_this_machine(beside.prefix) and stays_here(beside.prefix))
    with_path = ["sh", "-c", _WITH_PATH, "sh", programs]
    argv = [*with_path, "sh", "-c", _GUARD, "sh", "recovery" if beside else "", str(room // 1024 + 1)]
    with (
        context.host.run(host, argv, stall_seconds=context.tuning.stall_seconds) as guard,
        contextlib.ExitStack() as lock,
    ):
        how = _how_to_set_tmpdir(beside)
        folder = _first_line(guard, how)
        try:
            if beside is None:
                with contextlib.suppress(OSError):  # where there are no locks, no run removes it either
                    lock.enter_context(in_use(Path(folder)))
                remove_dead(context, Path(folder).parent)
            # the prefix contains the folder, so that no other run mistakes these streams for its orphans
            prefix = command_line(host.prefix, [*with_path, "env", f"TMPDIR={folder}"])
            place = HostRef(tuple(prefix), "the scratch server", scratch=local)
            if (free := _free(context, place, folder)) < room:
                raise _no_space(folder, free, room, beside)
            yield ScratchLocation(place, folder, host)
        finally:
            _end(context, guard, folder)


def require_scratch_space(context: EngineContext, room: int, *, beside: HostRef, user: str = "") -> None:
    """For the plan of a recovery: raise Refused if `scratch_folder` would not have `room` bytes free."""
    host = as_user(context, beside, user or str(NOBODY))
    answer = capture(context, host, ["sh", "-c", _RECOVERY_PARENT])
    if answer.exit_status:
        return  # `scratch_folder` says what is wrong with TMPDIR
    parent = os.fsdecode(answer.stdout).rstrip("\n")
    free = _free(context, host, parent)
    if free >= room:
        return
    if any(not folder.mark for folder in find_folders(context, beside)):
        return  # the folder of a killed run is removed first, which may free enough
    raise _no_space(parent, free, room, beside)


def _no_space(folder: str, free: int, room: int, beside: HostRef | None) -> HastewardError:
    has = f"{folder} has {size(free)} free"
    hint = f"set TMPDIR to a folder with more space{_how_to_set_tmpdir(beside)}"
    if beside is None:
        return Untried(f"{has}, but the drill needs {size(room)}", hint=hint)
    return Refused(f"{has}, but the recovery needs {size(room)}", hint=hint, code="recovery.space")


def _how_to_set_tmpdir(beside: HostRef | None) -> str:
    # sudo, ssh and docker do not pass our variables on
    return ": add `env TMPDIR=DIR` to the end of --via" if beside and beside.prefix else ""


def like_scratch(context: EngineContext, beside: HostRef, user: str, programs: str) -> HostRef:
    """The user and the programs that `scratch_folder` would have, for a plan, which creates no folder."""
    host = as_user(context, beside, user or str(NOBODY))
    prefix = command_line(host.prefix, ["sh", "-c", _WITH_PATH, "sh", programs])
    return HostRef(tuple(prefix), host.name) if programs else host


def _first_line(guard: ExecStream, how: str) -> str:
    said = {Channel.STDOUT: "", Channel.STDERR: ""}
    while "\n" not in said[Channel.STDOUT]:
        match guard.receive():
            case Output(channel, data):
                said[channel] += bytes(data).decode("utf-8", "replace")
            case _:
                raise DependencyError(
                    f"cannot create a folder for the scratch server: {said[Channel.STDERR].strip()}",
                    hint=f"set TMPDIR to a writable folder{how}",
                    code="scratch.folder",
                )
    return said[Channel.STDOUT].strip()


def _free(context: EngineContext, place: HostRef, folder: str) -> int:
    said = capture(context, place, ["df", "-P", "-k", folder]).stdout.decode("utf-8", "replace")
    # without the mount point, which may contain spaces
    return int(said.split("\n")[1].partition(" /")[0].split()[-2]) * 1024


def _end(context: EngineContext, guard: ExecStream, folder: str) -> None:
    try:
        guard.finish_input()
        while not isinstance(status := guard.receive(), ExitStatus | None):
            pass
        problem = status.message if status else ""
    except HastewardError as error:
        problem = error.message
    if problem:
        context.reporter.emit(Warned("scratch.left", f"{folder} may not have been deleted: {problem}"))
