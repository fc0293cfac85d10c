"""List the installed engines and what they can do."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING, ClassVar

from hasteward.app.output.document import Result
from hasteward.domain.capability import Capability, Unsupported
from hasteward.domain.errors import InvalidInput

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward.plugins import Engine


@dataclass(frozen=True, slots=True)
class CapabilityData(Result):
    """Whether an engine supports a capability. `reason` says why not."""

    name: str
    supported: bool
    reason: str


@dataclass(frozen=True, slots=True)
class OldNameData(Result):
    """An old name of hasteward, and the name that it has `now`."""

    name: str
    now: str


@dataclass(frozen=True, slots=True)
class EngineData(Result):
    """An installed engine. `old_names` is always empty."""

    name: str
    title: str
    capabilities: tuple[CapabilityData, ...]
    old_names: tuple[OldNameData, ...] = ()


@dataclass(frozen=True, slots=True)
class BrokenData(Result):
    """A plugin that could not be loaded, and why."""

    name: str
    origin: str
    reason: str


@dataclass(frozen=True, slots=True)
class EnginesData(Result):
    """The installed engines, and the plugins that cannot be loaded."""

    engines: tuple[EngineData, ...]
    broken: tuple[BrokenData, ...]


@dataclass(frozen=True, slots=True)
class EnginesRequest:
    """List the installed engines and what they can do."""

    command: ClassVar[str] = "engines"

    def perform(self, run: Execution) -> EnginesData:
        """List the engines, and the plugins that could not be loaded."""
        plugins = run.plugins
        engines = tuple(_engine_data(plugins.engines[name]) for name in sorted(plugins.engines))
        broken = tuple(BrokenData(plugin.name, plugin.origin, plugin.reason) for plugin in plugins.broken)
        return EnginesData(engines, broken)


def _engine_data(engine: Engine) -> EngineData:
    """Describe an engine. A capability counts as supported only if it is both declared and implemented."""
    capabilities = []
    for capability in Capability:
        declared = engine.info.capability(capability)
        reason = declared.reason if isinstance(declared, Unsupported) else ""
        if not reason:
            try:
                engine.require(capability)
            except InvalidInput:
                reason = "it is declared, but not implemented"
        capabilities.append(CapabilityData(capability.value, not reason, reason))
    return EngineData(engine.info.name, engine.info.title, tuple(capabilities))
