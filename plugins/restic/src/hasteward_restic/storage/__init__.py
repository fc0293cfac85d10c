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


@hookimpl
def credential_prefixes() -> tuple[str, ...]:
    """Return how the names of the variables with a backend's credentials begin."""
    from hasteward_restic.stores.variables import ALL_CREDENTIALS

    return ALL_CREDENTIALS
