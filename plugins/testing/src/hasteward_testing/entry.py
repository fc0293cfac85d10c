"""Load plugins without installing them."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any

from hasteward import plugins
from hasteward.hookspecs import ENGINE_GROUP
from hasteward.plugins import Engine
from hasteward_kit.contract import EngineSpec


@dataclass(frozen=True, slots=True)
class FakeEntryPoint:
    """An entry point that loads `content`: a plugin, its class, or a module.

    If `content` is an exception, loading raises it, like a failed import.
    """

    name: str
    content: object
    group: str = ENGINE_GROUP

    @property
    def value(self) -> str:
        """The origin that ``hasteward engines`` shows if the plugin is broken."""
        return f"hasteward_{self.name}.plugin"

    def load(self) -> Any:
        """Return `content`, or raise it if it is an exception."""
        if isinstance(self.content, BaseException):
            raise self.content
        return self.content


def load_engine(plugin: EngineSpec) -> Engine:
    """Load an engine as core does. Raises InvalidInput with the loader's reason if it is broken."""
    name = plugin.info().name
    return plugins.load([FakeEntryPoint(name, plugin)]).engine(name)
