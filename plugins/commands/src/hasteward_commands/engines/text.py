"""The text output of `engines`."""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING

from hasteward.cli.paint import Paint
from hasteward.cli.render.units import table
from hasteward.plugins import INSTALL_AN_ENGINE

if TYPE_CHECKING:
    from hasteward_commands.engines.request import EngineData, EnginesData


def engines(data: EnginesData, paint: Paint) -> Iterable[str]:
    """Yield a table of engines and capabilities, the reasons for missing capabilities, and broken plugins."""
    if not data.engines and not data.broken:
        yield "No engine is installed."
        yield f"  hint: {INSTALL_AN_ENGINE}"
        return
    if data.engines:
        names = [capability.name for capability in data.engines[0].capabilities]
        rows = []
        for engine in data.engines:
            marks = [
                paint.good("yes") if capability.supported else paint.dim("no")
                for capability in engine.capabilities
            ]
            rows.append((engine.name, *marks, engine.title))
        yield from table(("ENGINE", *(name.upper() for name in names), "TITLE"), rows)
        for engine in data.engines:
            reasons: dict[str, list[str]] = {}
            for capability in engine.capabilities:
                if not capability.supported:
                    reasons.setdefault(capability.reason, []).append(capability.name)
            yield from (
                f"{engine.name}: no {', '.join(unsupported)}: {reason}"
                for reason, unsupported in reasons.items()
            )
            yield from _old_names(engine)
    for broken in data.broken:
        yield f"{paint.bad('broken')} {broken.name} ({broken.origin}): {broken.reason}"


def _old_names(engine: EngineData) -> Iterable[str]:
    """Yield import statements that replace the engine's outdated names and can be pasted into its code."""
    modules: dict[str, list[str]] = {}
    for old in engine.old_names:
        module, _, name = old.now.rpartition(".")
        old_name = old.name.rpartition(".")[2]
        modules.setdefault(module, []).append(name if name == old_name else f"{name} as {old_name}")
    if modules:
        yield f"{engine.name}: uses {len(engine.old_names)} old names of hasteward, which still work; now:"
        yield from (f"  from {module} import {', '.join(sorted(names))}" for module, names in modules.items())
