"""The defaults of a step handler."""

from __future__ import annotations

from hasteward import Act, EngineContext, Memo, Record


class Step:
    """A step that needs no preparation and has no undo, unless it says otherwise."""

    def prepare(self, context: EngineContext, act: Act, record: Record) -> Memo:
        """Needs no preparation."""
        del context, act, record
        return {}

    def undo(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Nothing to undo."""
