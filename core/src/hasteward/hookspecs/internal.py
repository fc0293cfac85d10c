"""The hooks by which core reaches its own essential plugins. They are private, and may change at any time."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from hasteward.hookspecs.markers import hookspec

if TYPE_CHECKING:
    from hasteward.domain.errors import InvalidInput
    from hasteward.domain.run import RunPart
    from hasteward.ports.context import Shells
    from hasteward.ports.host import Host
    from hasteward.ports.kubernetes_clients import KubernetesClients
    from hasteward.ports.site import Site
    from hasteward.ports.storage import Storage


class InternalHooks:
    """Hooks that only built-in plugins may implement. `Any` stands for a type of the layers above."""

    # Adapters

    @hookspec
    def storage(self) -> Storage:
        """Return the program that keeps repositories."""
        raise NotImplementedError

    @hookspec
    def credential_prefixes(self) -> tuple[str, ...]:
        """Return how the names of the variables with a storage's credentials begin. MUST work on Windows."""
        raise NotImplementedError

    @hookspec
    def kubernetes_clients(self) -> KubernetesClients:
        """Return what makes clients of the Kubernetes API."""
        raise NotImplementedError

    @hookspec
    def host(self) -> Host:
        """Return what runs processes on this machine, and behind a prefix."""
        raise NotImplementedError

    @hookspec
    def site(self) -> Site:
        """Return the lock and the journal for the clusters that this plugin reaches."""
        raise NotImplementedError

    @hookspec
    def shells(self) -> Shells:
        """Return the resident shells for one run. Without them, each command starts a process of its own."""
        raise NotImplementedError

    # The command line

    @hookspec
    def complete_settings(self, command: Any) -> None:
        """Fill in the settings of the `TypedCommand` that the user has not typed. Raises InvalidInput."""

    @hookspec
    def explain_error(self, command: Any, error: InvalidInput) -> None:
        """Improve the message or the hint of an error of the `TypedCommand`."""

    @hookspec
    def explain_empty(self, command: Any, answer: Any) -> Any:
        """Return the `Answer` of a listing that has found nothing, with hints on what the user may mean."""

    # The end of a run

    @hookspec
    def run_parts(self, work: Any, answer: Any) -> list[RunPart]:
        """Return what observers report separately, for the run's `Assignment` and its `Envelope`."""
        raise NotImplementedError
