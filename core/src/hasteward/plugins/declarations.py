"""Which hooks exist: those of core, and those that plugins declare."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from types import FunctionType
from typing import Any, NamedTuple

from hasteward.domain.errors import InvalidInput
from hasteward.hookspecs import PROJECT, EngineHooks, ObserverHooks, PluginHooks
from hasteward.hookspecs.internal import InternalHooks


class Declaration(NamedTuple):
    """The class or module that specifies a hook, and the plugin that has declared it; "" for core."""

    namespace: Any
    owner: str

    def is_for(self, *, is_engine: bool, is_built_in: bool) -> bool:
        """Return whether a plugin of this kind may implement the hook."""
        if not isinstance(self.namespace, type):
            return True
        if issubclass(self.namespace, EngineHooks):
            return is_engine
        if issubclass(self.namespace, ObserverHooks):
            return not is_engine
        return is_built_in or self.namespace is not InternalHooks


#: by the name of the hook
Declarations = Mapping[str, Declaration]


def with_hooks_of(known: Declarations, namespaces: Iterable[Any], owner: str) -> Declarations:
    """Return `known`, and the hooks that the plugin `owner` specifies in these classes or modules.

    Inherited hooks and static methods do not count. Raises InvalidInput if a name is taken, or a namespace
    has no hook.
    """
    declarations = dict(known)
    for namespace in namespaces:
        functions = {name: member for name, member in vars(namespace).items() if type(member) is FunctionType}
        names = [name for name, function in functions.items() if hasattr(function, f"{PROJECT}_spec")]
        if not names:
            raise InvalidInput(
                f"hookspecs() names {namespace.__name__}, in which nothing is marked @hookspec"
            )
        for name in names:
            if name in known and known[name].owner != owner:
                other = f"the plugin {known[name].owner}" if known[name].owner else "hasteward"
                raise InvalidInput(f"it declares the hook {name}(), which {other} has declared")
            declarations[name] = Declaration(namespace, owner)
    return declarations


CORE_HOOKS = with_hooks_of({}, (EngineHooks, PluginHooks, ObserverHooks, InternalHooks), owner="")
