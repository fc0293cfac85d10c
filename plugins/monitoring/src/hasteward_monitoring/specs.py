"""The hooks of status and notifications."""

from __future__ import annotations

from typing import TYPE_CHECKING

from hasteward.hookspecs import hookspec

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from hasteward.app.execution import Execution
    from hasteward.cli.inputs import Inputs
    from hasteward.domain.run import RunPart
    from hasteward.ports.discovery import FoundCluster
    from hasteward.ports.request import Access
    from hasteward_monitoring.listings import Listings
    from hasteward_monitoring.notifications import Message
    from hasteward_monitoring.promises import Promises
    from hasteward_monitoring.scheduling.evidence import Evidence


class MonitoringHooks:
    """Hooks by which a plugin sends notifications, and adds to ``get status``."""

    @hookspec
    def send(self, url: str, message: Message, seconds: float) -> bool:
        """Send a notification to `url` within `seconds`. Return False if this plugin does not handle the URL.

        Installed plugins are asked before the bundled ones. If sending fails, raise RunFailed, and leave the
        URL out of its text: it is a secret.
        """
        raise NotImplementedError

    @hookspec
    def probe(self, url: str, seconds: float) -> str | None:
        """Return why the server of `url` could not take a notification now.

        Return "" if the server answers within `seconds`, and None if this plugin cannot tell. ``config
        init``, ``timer install`` and ``doctor`` warn with the text. MUST NOT send a message, raise, or return
        the URL.
        """
        raise NotImplementedError

    @hookspec
    def remind(self, inputs: Inputs, standing: frozenset[str], parts: Sequence[RunPart] = ()) -> None:
        """Send reminders of the problems that are still open. MUST be cheap, and MUST NOT raise.

        If ``notify`` is set, the hook is called whenever the timer or ``serve --local`` finds no job due.
        `standing` is as in `RunOutcome`. Once an hour, `parts` has what ``get status`` reports about this
        host.
        """
        raise NotImplementedError

    @hookspec
    def promises(self, run: Execution, access: Access, clusters: tuple[FoundCluster, ...]) -> Promises:
        """Return what this plugin has promised for the `clusters`, and which of its promises are broken.

        Called by ``get status``. MUST NOT change anything. An error fails the command.
        """
        raise NotImplementedError

    @hookspec
    def evidence(self, inputs: Inputs, listings: Listings) -> Iterable[Evidence]:
        """Return the facts about this machine and its clusters that ``get status`` is to judge.

        `listings` reads each repository once for all plugins. MUST NOT change anything. An error fails the
        command.
        """
        raise NotImplementedError
