"""The plugin by which core gets its repositories."""

from __future__ import annotations

from typing import TYPE_CHECKING

from hasteward.hookspecs import hookimpl

if TYPE_CHECKING:
    from hasteward.ports.storage import Storage


@hookimpl
def storage() -> Storage:
    """Return restic as the program that keeps repositories."""
    from hasteward_restic.storage.adapter import ResticStorage

    return ResticStorage()
