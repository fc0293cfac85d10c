"""Register a plugin with a pluggy manager of its own, check its hooks, and call them."""

from __future__ import annotations

import inspect
from collections.abc import Callable, Iterable, Mapping
from types import FunctionType, MemberDescriptorType, MethodType, SimpleNamespace
from typing import Any, cast

import pluggy

from hasteward.domain.errors import InvalidInput
from hasteward.hookspecs import (
    PROJECT,
)
from hasteward.plugins.declarations import Declarations
from hasteward.plugins.entry_points import EntryPoint


def register(entry: EntryPoint) -> tuple[object, pluggy.PluginManager]:
    """Import the plugin of an entry point, and return it with a new plugin manager."""
    loaded = entry.load()
    plugin = loaded() if isinstance(loaded, type) else loaded
    if hasattr(plugin, "plugin"):  # the entry point names a module, and the plugin is its `plugin`
        plugin = plugin.plugin
    return plugin, new_manager(entry.name, plugin)


class _FastPluginManager(pluggy.PluginManager):
    """A plugin manager that inspects as few attributes as possible, because that slows down every start."""

    def parse_hookimpl_opts(self, plugin: object, name: str) -> pluggy.HookimplOpts | None:
        """Read the mark of a plain function directly, and leave only what may be a method to pluggy."""
        if name.startswith("__"):
            return None
        namespaces = (getattr(plugin, "__dict__", {}), *map(vars, type(plugin).__mro__))
        member = next((namespace[name] for namespace in namespaces if name in namespace), None)
        # Only its type is asked: any attribute of a lazy object, such as Flask's `request`, may raise.
        if type(member) is FunctionType:
            return getattr(member, f"{PROJECT}_impl", None)
        if not issubclass(type(member), MethodType | staticmethod | classmethod | MemberDescriptorType):
            return None
        return super().parse_hookimpl_opts(plugin, name)

    def parse_hookspec_opts(self, module_or_class: Any, name: str) -> pluggy.HookspecOpts | None:
        """Read the mark directly: `check_signatures` adds nothing but marked functions."""
        return getattr(vars(module_or_class).get(name), f"{PROJECT}_spec", None)


def new_manager(name: str, plugin: object) -> pluggy.PluginManager:
    """Return a manager for this plugin alone, so that its faults fail no other plugin."""
    manager = _FastPluginManager(PROJECT)
    manager.register(plugin, name=name)
    for hook in manager.get_hookcallers(plugin) or ():
        _refuse_wrappers(hook)
    return manager


def _refuse_wrappers(hook: pluggy.HookCaller) -> None:
    """Raise InvalidInput if this hook of a plugin is a wrapper, which would have nothing to wrap.

    Around another plugin's hook, a wrapper could swallow an error, or return before the data is stored.
    """
    if any(implementation.wrapper or implementation.hookwrapper for implementation in hook.get_hookimpls()):
        raise InvalidInput(
            f"{hook.name}() is marked as a wrapper, but nothing may wrap a hook of an engine or a plugin"
        )


def check_hooks(
    manager: pluggy.PluginManager, declared: Declarations, *, is_engine: bool, is_built_in: bool = False
) -> None:
    """Raise an error if the manager's plugin has an unknown hook, or a hook with a wrong signature."""
    known = []
    for name, hook in vars(manager.hook).items():
        if is_engine and len(hook.get_hookimpls()) > 1:
            raise InvalidInput(f"the engine implements the hook {name}() more than once")
        if name in declared and declared[name].is_for(is_engine=is_engine, is_built_in=is_built_in):
            known.append(name)
        elif not all(implementation.optionalhook for implementation in hook.get_hookimpls()):
            raise InvalidInput(
                f"unknown hook {name!r}; if a plugin that is absent or disabled declares it, mark it"
                " optionalhook=True"
            )
    # Each check takes time at every start. A test checks the signatures of the built-in plugins instead.
    if not is_built_in:
        check_signatures(manager, declared, known)


def check_signatures(manager: pluggy.PluginManager, declared: Declarations, hooks: Iterable[str]) -> None:
    """Raise an error if the manager's plugin implements one of `hooks` with a wrong signature."""
    if specifications := {name: getattr(declared[name].namespace, name) for name in hooks}:
        manager.add_hookspecs(cast("type", SimpleNamespace(**specifications)))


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
    if hook.spec and hook.spec.opts["firstresult"]:
        return results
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
