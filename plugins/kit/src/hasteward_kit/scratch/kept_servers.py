"""Scratch servers on a host that outlast their run: ``restore --keep-server``."""

from __future__ import annotations

import re
import shlex
from collections.abc import Sequence

from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import Refused, RunFailed
from hasteward.domain.events import Warned
from hasteward.domain.hosts.prefix import command_line
from hasteward.ports.context import EngineContext
from hasteward.ports.host import HostRef
from hasteward_kit.domain.kept_data import KeptData, KeptKind, require_listed
from hasteward_kit.processes.questions import capture
from hasteward_kit.scratch.folder import ScratchLocation
from hasteward_kit.scratch.host import KEPT_FILE, RECOVERY_PREFIX, as_user, find_folders, remove_folder
from hasteward_kit.scratch.network import warn_of_network

#: The server may have run without fsync, so the data is synced before the mark. Prints the file system.
_KEEP = f"""cd "$1" && printf %s "$2" >{KEPT_FILE}.new || exit
sync -f . || sync
mv {KEPT_FILE}.new {KEPT_FILE} || exit
sync .; stat -f -c %T .; exit 0"""
#: Prints who uses the folder $1: a client of its socket (state 03 is connected), or a process that works in
#: the folder and does not belong to the scratch server, such as a live server that was pointed there.
_PRINT_USER = r"""cd /; n=${1##*/} s=none
[ ! -f "$1/pid" ] || read -r s <"$1/pid"
! grep -qs " 03 .*/$n/" /proc/net/unix "/proc/$s/net/unix" || exec echo a client session
for p in $(ls -l /proc/[0-9]*/cwd | sed -n "s|.* /proc/\([0-9]*\)/cwd -> .*/$n/.*|\1|p"); do
  grep -qE "^P?Pid:.$s\$" "/proc/$p/status" || [ ! -d "/proc/$p" ] || exec echo "process $p"
done"""


def keep_scratch(context: EngineContext, cluster: ClusterRef, location: ScratchLocation) -> str:
    """Mark a recovery's scratch folder as kept, so that the folder and its server outlast the run.

    The folder must come from `scratch_folder` with `beside`. Returns the name under which `kept_scratch`
    lists it.
    """
    folder = location.folder
    mark = f"{cluster.namespace}/{cluster.name} {context.run.id} {context.run.job}"
    if f"/{RECOVERY_PREFIX}" not in folder:
        raise ValueError(f"{folder} is not beside a server")
    answer = capture(context, location.place, ["sh", "-c", _KEEP, "sh", folder, mark])
    if answer.exit_status:
        raise RunFailed(f"cannot keep {folder}: {answer.stderr.strip()}", code="scratch.folder")
    if answer.stdout.strip() == b"tmpfs" or folder.startswith("/tmp/"):  # noqa: S108 - only compared
        context.reporter.emit(Warned("scratch.volatile", f"{folder} may not outlast a reboot"))
    warn_of_network(context, location)
    return folder


def scratch_command(location: ScratchLocation, argv: Sequence[str]) -> str:
    """Return a shell command for people to paste, which runs `argv` on the host and as the user of
    `location`.
    """
    return shlex.join(command_line(location.host.shown_prefix, argv))


def kept_scratch(context: EngineContext, cluster: ClusterRef, host: HostRef) -> tuple[KeptData, ...]:
    """Return the cluster's kept scratch servers on `host`, whether they are running or not."""
    return tuple(_kept_servers_with_owners(context, cluster, host))


def discard_scratch(
    context: EngineContext, cluster: ClusterRef, host: HostRef, chosen: Sequence[KeptData]
) -> None:
    """Stop and remove the `chosen` servers of `kept_scratch`.

    Raises Refused, before anything is removed, if a server is in use or is no longer listed.
    """
    owners = _kept_servers_with_owners(context, cluster, host)
    require_listed(chosen, owners)
    for data in chosen:
        # Check as the folder's owner too: root in a container may not inspect other users' processes.
        for place in dict.fromkeys((host, as_user(context, host, owners[data]))):
            answer = capture(context, place, ["sh", "-c", _PRINT_USER, "sh", data.name])
            user = answer.stdout.decode().strip()  # "a client session", "process 812" or ""
            if user:
                raise Refused(
                    f"{data.name} in {host} is in use by {user}",
                    hint="if its data is no longer needed, end that first",
                    code="discard.in_use",
                )
    for data in chosen:
        context.check_lease()
        remove_folder(context, host, data.name, owners[data])


def _kept_servers_with_owners(
    context: EngineContext, cluster: ClusterRef, host: HostRef
) -> dict[KeptData, str]:
    """Return the cluster's kept scratch servers on `host`, each with the uid that owns its folder.

    A folder's mark is ``NAMESPACE/CLUSTER RUN JOB``, followed by ``leftover`` once its removal has begun.
    """
    owners = {}
    name = re.escape(f"{cluster.namespace}/{cluster.name}")
    for folder in find_folders(context, host):
        mark = re.fullmatch(rf"{name} (\S+) (\S+)( .*)?", folder.mark)
        if mark is None:
            continue
        run, job, leftover = mark.groups()
        kind = KeptKind.LEFTOVER if leftover else KeptKind.RECOVERED
        data = KeptData(
            name=folder.path, of=f"server {cluster.name}", run=run, job=job, kind=kind, size=folder.size
        )
        owners[data] = folder.owner
    return owners
