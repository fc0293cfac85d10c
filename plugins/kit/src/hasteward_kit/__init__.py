"""Tools for engines. Import their names from `hasteward`."""

from __future__ import annotations

from typing import TYPE_CHECKING

from hasteward.hookspecs import hookimpl

if TYPE_CHECKING:
    from hasteward.ports.context import Shells


@hookimpl
def shells() -> Shells:
    """Return the resident shells for one run."""
    from hasteward_kit.processes.shells import ResidentShells

    return ResidentShells()
