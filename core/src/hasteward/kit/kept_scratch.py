"""Scratch servers on a host that outlast their run: ``restore --keep-server``."""

from __future__ import annotations

import re
import shlex
from collections.abc import Sequence

from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import RunFailed
from hasteward.domain.events import Warned
from hasteward.domain.kept import KeptData, KeptKind, require_listed
from hasteward.domain.prefix import command_line
from hasteward.kit.scratch import ScratchLocation
from hasteward.kit.scratch_host import KEPT, RECOVERY, find_folders, remove_folder
from hasteward.kit.streaming import capture
from hasteward.ports.context import EngineContext
from hasteward.ports.host import HostRef

#: The server may have run without fsync, so the data is synced before the mark. Prints the file system.
_KEEP = f"""cd "$1" && printf %s "$2" >{KEPT}.new || exit
sync -f . || sync
mv {KEPT}.new {KEPT} || exit
sync .; stat -f -c %T .; exit 0"""


def keep_scratch(context: EngineContext, cluster: ClusterRef, location: ScratchLocation) -> str:
    """Let a `scratch_folder` that is `beside` a server stay, with its processes. Returns its name in
    `kept_scratch`.
    """
    folder, mark = location.folder, f"{cluster.namespace}/{cluster.name} {context.run.id} {context.run.job}"
    if f"/{RECOVERY}" not in folder:
        raise ValueError(f"{folder} is not beside a server")
    answer = capture(context, location.place, ["sh", "-c", _KEEP, "sh", folder, mark])
    if answer.exit_status:
        raise RunFailed(f"cannot keep {folder}: {answer.stderr.strip()}", code="scratch.folder")
    if answer.stdout.strip() == b"tmpfs" or folder.startswith("/tmp/"):  # noqa: S108 - only compared
        context.reporter.emit(Warned("scratch.volatile", f"{folder} may not outlast a reboot"))
    return folder


def scratch_command(location: ScratchLocation, argv: Sequence[str]) -> str:
    """A line to paste into a shell, which runs `argv` on the host of `location`, as its user."""
    return shlex.join(command_line(location.host.prefix, argv))


def kept_scratch(context: EngineContext, cluster: ClusterRef, host: HostRef) -> tuple[KeptData, ...]:
    """The cluster's kept servers on `host`, whether they run or not."""
    return tuple(_owners(context, cluster, host))


def discard_scratch(
    context: EngineContext, cluster: ClusterRef, host: HostRef, chosen: Sequence[KeptData]
) -> None:
    """Stop and remove servers of `kept_scratch`. Raises Refused if one is not listed any more."""
    owners = _owners(context, cluster, host)
    require_listed(chosen, owners)
    for data in chosen:
        context.check_lease()
        remove_folder(context, host, data.name, owners[data])


def _owners(context: EngineContext, cluster: ClusterRef, host: HostRef) -> dict[KeptData, str]:
    owners, name = {}, re.escape(f"{cluster.namespace}/{cluster.name}")
    for folder in find_folders(context, host):
        if mark := re.fullmatch(rf"{name} (\S+) (\S+)( .*)?", folder.mark):
            kind = KeptKind.LEFTOVER if mark[3] else KeptKind.RECOVERED
            data = KeptData(folder.path, f"server {cluster.name}", mark[1], mark[2], kind, folder.size)
            owners[data] = folder.owner
    return owners
