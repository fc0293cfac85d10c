"""Hosts without Kubernetes, reached with ``--via``, behind core's ports."""

from __future__ import annotations

import os
from typing import TYPE_CHECKING

from hasteward.hookspecs import hookimpl
from hasteward_via.specs import HostEngineHooks

if TYPE_CHECKING:
    from hasteward.ports.host import Host
    from hasteward.ports.site import Site


@hookimpl
def host() -> Host:
    """Return what runs processes on this machine.

    Its lock files are in the state directory, or in a temporary directory if that cannot be written.
    """
    from hasteward.adapters.folders import lock_folder
    from hasteward_via.processes import HostProcesses

    return HostProcesses(os.environ, lock_folder(os.environ))


@hookimpl
def site() -> Site:
    """Return a host as the place where clusters run."""
    from hasteward_via.host_site import HostSite

    return HostSite()


@hookimpl
def hookspecs() -> tuple[object, ...]:
    """Declare the hooks of this project."""
    return (HostEngineHooks,)
