"""Tells the user if a scratch server on a host has that host's network."""

from __future__ import annotations

from hasteward.domain.events import Warned
from hasteward.ports.context import EngineContext
from hasteward_kit.processes.questions import capture
from hasteward_kit.scratch.folder import ScratchLocation

#: Prints "open" unless the server of the folder $1 is seen in another network namespace than this shell.
#: Every user may look at these files, and each namespace has its own.
_PRINT_OPEN = """read -r p <"$1/pid" || exit 0
mine=$(ls -i /proc/self/net/dev) its=$(ls -i "/proc/$p/net/dev")
[ -n "$its" ] && [ "${mine%%/*}" != "${its%%/*}" ] || echo open"""


def warn_of_network(context: EngineContext, location: ScratchLocation) -> None:
    """Warn if the running scratch server in `location` has the network, as where namespaces are forbidden.

    `on_this_machine` and `keep_scratch` call this. A recovery SHOULD do so before it runs the logs' SQL.
    """
    if capture(context, location.place, ["sh", "-c", _PRINT_OPEN, "sh", location.folder]).stdout.strip():
        text = (
            "the scratch server has network access, so code in its data could connect to other machines;"
            " allow `unshare --net` there, or use a pod or an isolated machine"
        )
        context.reporter.emit(Warned("scratch.open", text))
