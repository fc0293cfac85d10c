"""The text output of `engines`."""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING

from hasteward.cli.paint import Paint
from hasteward.cli.render.units import table
from hasteward.domain.capability import Capability
from hasteward.plugins import INSTALL_AN_ENGINE
from hasteward.plugins.engine import NOT_IMPLEMENTED

if TYPE_CHECKING:
    from hasteward_commands.engines.request import EngineData, EnginesData

#: what users call each capability
_WORDS: dict[str, str] = {
    Capability.DUMP: "backup",
    Capability.RESTORE: "restore",
    Capability.DRILL: "verify",
    Capability.RECOVER: "point in time",
    Capability.TRIAGE: "triage",
    Capability.PLAN: "repair",
    Capability.HEAL: "repair",
    Capability.NATIVE: "native backup",
    Capability.EXTRACT: "capture",
    Capability.DISCOVER: "discovery",
}
_COLUMNS = (
    Capability.DUMP,
    Capability.RESTORE,
    Capability.DRILL,
    Capability.RECOVER,
    Capability.TRIAGE,
    Capability.HEAL,
)


def engines(data: EnginesData, paint: Paint) -> Iterable[str]:
    """Yield a table of engines and capabilities, the reasons for missing capabilities, and broken plugins."""
    if not data.engines and not data.broken:
        yield "No engine is installed."
        yield f"  hint: {INSTALL_AN_ENGINE}"
        return
    if data.engines:
        rows = [(engine.name, *_marks(engine, paint), engine.title) for engine in data.engines]
        yield from table(("ENGINE", *(_WORDS[name].upper() for name in _COLUMNS), "TITLE"), rows)
        for engine in data.engines:
            yield from _reasons(engine)
    for broken in data.broken:
        yield f"{paint.bad('broken')} {broken.name} ({broken.origin}): {broken.reason}"


def _marks(engine: EngineData, paint: Paint) -> Iterable[str]:
    """Yield the engine's cell for each column."""
    supported = {capability.name for capability in engine.capabilities if capability.supported}
    for name in _COLUMNS:
        if name in supported:
            yield paint.good("yes")
        elif name == Capability.DUMP and Capability.NATIVE in supported:
            yield paint.good("native")
        else:
            yield paint.dim("no")


def _reasons(engine: EngineData) -> Iterable[str]:
    """Yield the reasons that the engine itself gives for what it cannot do."""
    lacking: dict[str, list[str]] = {}
    for capability in engine.capabilities:
        if not capability.supported and capability.reason != NOT_IMPLEMENTED:
            lacking.setdefault(capability.reason, []).append(_WORDS.get(capability.name, capability.name))
    for reason, words in lacking.items():
        yield f"{engine.name}: no {', '.join(dict.fromkeys(words))}: {reason}"
