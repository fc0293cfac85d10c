"""What the state of the compared server means for a comparison."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace

from hasteward import DataOperation, EngineContext, RowComparison, ServerLook


def compare_admitted(
    context: EngineContext, look: ServerLook, database: str, compare: Callable[[], RowComparison]
) -> RowComparison:
    """Warn of the server's states, and `compare`. Suggest no client command that the script would stop."""
    look.admit(DataOperation.COMPARE, [database], tell=context.reporter.emit)
    comparison = compare()
    if look.allows(DataOperation.APPLY_SQL, [database]):
        return comparison
    return replace(comparison, client=())
