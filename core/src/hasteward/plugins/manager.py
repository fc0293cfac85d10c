"""Register a plugin with a pluggy manager of its own, check its hooks, and call them."""

from __future__ import annotations

import contextlib
import inspect
from collections.abc import Callable, Mapping
from typing import Any, cast

import pluggy

from hasteward.domain.errors import InvalidInput
from hasteward.hookspecs import (
    ENGINE_GROUP,
    PROJECT,
    EngineSpec,
    ObserverSpec,
    PluginSpec,
)
from hasteward.plugins.entry_points import EntryPoint


def register(entry: EntryPoint) -> tuple[PluginSpec, pluggy.PluginManager]:
    """Import the plugin of an entry point, and return it with a new plugin manager.

    Each plugin has its own manager, so an unknown hook or a wrong signature fails for this plugin only.
    """
    loaded = entry.load()
    plugin = loaded() if isinstance(loaded, type) else loaded
    if hasattr(plugin, "plugin"):  # the entry point names a module, and the plugin is its `plugin`
        plugin = plugin.plugin
    manager = new_manager(entry.name, plugin, EngineSpec if entry.group == ENGINE_GROUP else ObserverSpec)
    return cast("PluginSpec", plugin), manager


class _FastPluginManager(pluggy.PluginManager):
    """A plugin manager that inspects as few attributes as possible, because that slows down every start."""

    def parse_hookimpl_opts(self, plugin: object, name: str) -> pluggy.HookimplOpts | None:
        """Skip dunder names in pluggy's search for hook implementations, so that commands start faster."""
        if name.startswith("__"):
            return None
        return super().parse_hookimpl_opts(plugin, name)

    def parse_hookspec_opts(self, module_or_class: Any, name: str) -> pluggy.HookspecOpts | None:
        """Skip dunder names and the hooks that the plugin does not implement, so that commands start
        faster.
        """
        if not hasattr(self.hook, name) or name.startswith("__"):
            return None
        return super().parse_hookspec_opts(module_or_class, name)


def new_manager(name: str, plugin: object, contract: type[PluginSpec]) -> pluggy.PluginManager:
    """Return a manager for this plugin alone, after checking the plugin's hooks against `contract`."""
    manager = _FastPluginManager(PROJECT)
    manager.register(plugin, name=name)
    with contextlib.suppress(ValueError):  # The plugin implements none of these hooks.
        manager.add_hookspecs(contract)
    manager.check_pending()
    if contract is EngineSpec:
        for hook in manager.get_hookcallers(plugin) or ():
            _check_engine_hook(hook)
    return manager


def _check_engine_hook(hook: pluggy.HookCaller) -> None:
    """Raise InvalidInput unless a single plain function implements this hook of an engine.

    A wrapper could swallow an error, or return before the data is stored.
    """
    implementations = hook.get_hookimpls()
    if any(implementation.wrapper or implementation.hookwrapper for implementation in implementations):
        raise InvalidInput(f"{hook.name}() is marked as a wrapper, but nothing may wrap a hook of an engine")
    if len(implementations) > 1:
        raise InvalidInput(f"the engine implements the hook {hook.name}() more than once")


def call_hook(manager: pluggy.PluginManager, name: str, arguments: Mapping[str, Any]) -> Any:
    """Call a hook of the manager's only plugin with the arguments that it accepts, and return the result."""
    hook = getattr(manager.hook, name)
    function = hook.get_hookimpls()[-1].function
    if arguments and _has_keyword_only_parameters(function):
        # pluggy passes nothing to a keyword-only parameter or to ``**kwargs``
        parameters = inspect.signature(function).parameters
        takes_all = any(parameter.kind is parameter.VAR_KEYWORD for parameter in parameters.values())
        accepted = {key: value for key, value in arguments.items() if takes_all or key in parameters}
        return function(**accepted)
    results = hook(**arguments)
    return next(iter(results), None)


def _has_keyword_only_parameters(function: Callable[..., object]) -> bool:
    parameters = inspect.signature(function, follow_wrapped=False).parameters.values()
    return any(parameter.kind in {parameter.KEYWORD_ONLY, parameter.VAR_KEYWORD} for parameter in parameters)


def takes_argument(manager: pluggy.PluginManager, hook: str, argument: str) -> bool:
    """Return whether the plugin's implementation of `hook` is given `argument`."""
    function = getattr(manager.hook, hook).get_hookimpls()[-1].function
    parameters = inspect.signature(function).parameters.values()
    return any(
        parameter.name == argument or parameter.kind is parameter.VAR_KEYWORD for parameter in parameters
    )


def implements_hook(manager: pluggy.PluginManager, hook: str) -> bool:
    """Return whether the manager's plugin implements `hook`."""
    caller = getattr(manager.hook, hook, None)
    return bool(caller and cast("Callable[[], list[Any]]", caller.get_hookimpls)())
