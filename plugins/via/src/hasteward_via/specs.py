"""The hooks by which engines find their data on a host.

The optional plugin `hosts` calls them. They are declared here, because an engine must load without that one.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from hasteward.hookspecs import EngineHooks, hookspec

if TYPE_CHECKING:
    from hasteward.domain.cluster import ClusterRef
    from hasteward.domain.hosts.container import Container, ContainerUse
    from hasteward.domain.recovery.survival import LiveData
    from hasteward.ports.context import (
        EngineContext,
        RestoreSource,
    )
    from hasteward.ports.discovery import LocalCluster


class HostEngineHooks(EngineHooks):
    """Hooks by which an engine finds its data on a host."""

    @hookspec
    def survey(self, directories: tuple[str, ...]) -> tuple[LocalCluster, ...]:
        """List the servers of this engine that run on this machine: for ``hasteward config init``, and to
        name those that no backup covers. MUST be cheap.

        `directories` are those that the user wants backed up; an engine that saves directories lists them
        too. MUST NOT change anything or log in: core calls `checks` on each. Optional.
        """
        raise NotImplementedError

    @hookspec
    def in_container(self, container: Container) -> ContainerUse | None:
        """Say how to back up a container of Docker or podman through ``--via``; None if it holds nothing for
        this engine. Core asks about every container, and uses those that have opted in by their label.

        MUST NOT connect to anything. Labels are data: none may become a command, or a path or address on this
        machine. Raises InvalidInput for one that is wrong. Optional.
        """
        raise NotImplementedError

    @hookspec
    def compare_live(self, context: EngineContext, cluster: ClusterRef, source: RestoreSource) -> LiveData:
        """Return which databases, tables or files of a backup the live cluster lacks.

        After a loss, ``config init`` suggests no restore for a server that has its data. MUST only read, with
        the privileges of `dump`, and MUST raise if the server cannot be read. It need not compare rows.
        Optional: without this hook, `identify` tells whether the server holds data.
        """
        raise NotImplementedError
