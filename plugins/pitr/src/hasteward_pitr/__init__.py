"""Save the logs of a database, and recover it to a point in time."""

from __future__ import annotations

from hasteward.hookspecs import hookimpl
from hasteward_pitr.specs import RecoveryEngineHooks, RecoveryHooks


@hookimpl
def hookspecs() -> tuple[object, ...]:
    """Declare the hooks of this project."""
    return (RecoveryEngineHooks, RecoveryHooks)
