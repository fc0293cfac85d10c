"""The hooks that core calls. Features declare their own, and `hasteward_kit.contract` gathers them all."""

from hasteward.hookspecs.engine import EngineHooks
from hasteward.hookspecs.markers import ENGINE_GROUP, PLUGIN_GROUP, PROJECT, hookimpl, hookspec
from hasteward.hookspecs.plugin import CommandSpec, ObserverHooks, PluginHooks

__all__ = [
    "ENGINE_GROUP",
    "PLUGIN_GROUP",
    "PROJECT",
    "CommandSpec",
    "EngineHooks",
    "ObserverHooks",
    "PluginHooks",
    "hookimpl",
    "hookspec",
]
