"""An installed engine as core sees it: its description, its capabilities and its hooks."""

from __future__ import annotations

import contextlib
import importlib
import inspect
from collections.abc import Mapping
from dataclasses import replace
from typing import TYPE_CHECKING, Any, cast

import pluggy

from hasteward.domain.capability import Capability, DumpLayout, EngineInfo, Feature, Supported, Unsupported
from hasteward.domain.errors import InvalidInput
from hasteward.domain.option import OptionSpec, Value
from hasteward.domain.suggestion import Hint, Suggestion
from hasteward.hookspecs import (
    CommandSpec,
)
from hasteward.plugins.entry_points import EntryPoint
from hasteward.plugins.manager import call_hook, implements_hook, takes_argument

if TYPE_CHECKING:
    from hasteward import EngineSpec

#: why a capability is missing, if the engine gives no reason
NOT_IMPLEMENTED = "the engine does not implement it"


class _HookProxy:
    """A proxy that turns a method call into a hook call on one engine's own plugin manager.

    `Engine` gives the proxy the type `EngineSpec`.
    """

    def __init__(self, plugin: object, manager: pluggy.PluginManager) -> None:
        self._plugin = plugin
        self._manager = manager

    def __getattr__(self, name: str) -> Any:
        """Return a function that calls the hook `name`, or the plugin's own attribute if it is no hook."""
        if not implements_hook(self._manager, name):
            return getattr(self._plugin, name)

        def call(*args: Any, **kwargs: Any) -> Any:
            if args:
                # pluggy accepts only keyword arguments, so the specification supplies the names.
                _self, *names = inspect.signature(getattr(self._manager.hook, name).spec.function).parameters
                kwargs = dict(zip(names, args, strict=False)) | kwargs
            return call_hook(self._manager, name, kwargs)

        return call


class Engine:
    """An installed engine. Core calls it only through `hooks`, or through `require`, which returns them.

    `info` is the engine's own description, plus the capabilities that follow from the `implemented` hooks.
    """

    def __init__(
        self,
        info: EngineInfo,
        plugin: EngineSpec,
        implemented: frozenset[str],
        options: tuple[OptionSpec, ...] = (),
        *,
        manager: pluggy.PluginManager,
    ) -> None:
        """Wrap `plugin`, which implements the hooks named in `implemented`.

        A capability that `info` does not mention is supported if its hook is implemented. `manager` is the
        pluggy manager with which the plugin is registered.
        """
        missing = Unsupported(NOT_IMPLEMENTED)
        implied = {hook: Supported() if hook in implemented else missing for hook in Capability}
        self.commands: tuple[CommandSpec, ...] = ()
        self.info = replace(info, capabilities={**implied, **info.capabilities})
        self.options = options
        self._manager = manager
        self.hooks = cast("EngineSpec", _HookProxy(plugin, self._manager))
        self._plugin = plugin
        self._implemented = implemented

    def supports(self, hook: str) -> bool:
        """Return whether the engine implements `hook` and does not declare it as unsupported."""
        declared = self.info.capability(Capability(hook)) if hook in self.info.capabilities else None
        return hook in self._implemented and not isinstance(declared, Unsupported)

    def layout(self, options: Mapping[str, Value]) -> DumpLayout:
        """Return the file name and the format that the engine's dumps have with `options`."""
        if self.supports("layout"):
            return self.hooks.layout(options=options)
        info = self.info
        return DumpLayout(
            info.dump_file, info.dump_format, features=info.features, saves_logs=self.supports("logs")
        )

    def saves_logs(self, options: Mapping[str, Value]) -> bool:
        """Return whether the data that `options` select has logs that can be saved."""
        # Without the hook `logs`, `layout` is not asked: it may need options that only a backup has.
        return self.supports("logs") and self.layout(options).saves_logs

    def logs_by_default(self, options: Mapping[str, Value]) -> bool:
        """Return whether a log job covers this data unasked. Base backups cost too much for that."""
        return self.saves_logs(options) and not self.layout(options).has_base_backups

    def compares_rows(self, options: Mapping[str, Value]) -> bool:
        """Return whether the engine can compare the rows of the kind of data that `options` select."""
        return self.supports("compare_rows") and Feature.TABLE in self.layout(options).features

    def require_features(self, wanted: Mapping[Feature, str], options: Mapping[str, Value]) -> None:
        """Raise InvalidInput if the engine does not offer a wanted feature.

        `wanted` maps each feature to the flag that asks for it, which the error names.
        """
        for feature, flag in wanted.items():
            layout = self.layout(options)
            if feature not in layout.features:
                kind = f" for {layout.file}" if self.supports("layout") else ""
                raise InvalidInput(
                    f"engine {self.info.name} does not offer {flag}{kind}",
                    hint="omit it",
                    code="option.not_offered",
                )

    def sees_options(self, hook: Capability) -> bool:
        """Return whether the engine's `hook` takes the argument ``options``, which a hook may leave out."""
        # A method that is not marked as a hook is called directly, with every argument.
        return not implements_hook(self._manager, hook) or takes_argument(self._manager, hook, "options")

    def require_options(self, hook: Capability, flag: str) -> None:
        """Raise InvalidInput for `flag` if `hook` takes no ``options``, and so would ignore it."""
        if not self.sees_options(hook):
            raise InvalidInput(
                f"engine {self.info.name} does not offer {flag}", hint="omit it", code="option.not_offered"
            )

    @property
    def module(self) -> str:
        """The module that defines the plugin's class."""
        return type(self._plugin).__module__

    def load(self, capability: Capability) -> None:
        """Import the engine's code for `capability` in advance.

        The code is expected in a module of that name next to the plugin, or in its module ``run``. Hooks
        import their code on the first call; the caller saves that time by importing it while it waits for the
        API server. An ImportError is ignored here, because the hook will raise it.
        """
        package = self.module.rpartition(".")[0]
        if package:
            with contextlib.suppress(ImportError):
                importlib.import_module(f"{package}.{capability}")
                importlib.import_module(f"{package}.{capability}.run")

    def require(self, capability: Capability) -> EngineSpec:
        """Return the engine's hooks, or raise InvalidInput if the engine does not support `capability`."""
        match self.info.capability(capability):
            case Unsupported(reason):
                raise InvalidInput(
                    f"engine {self.info.name} does not support {capability}: {reason}",
                    hint=Hint(Suggestion("engines"), "   (shows what each engine supports)"),
                    code="engine.unsupported",
                )
            case _ if capability.value not in self._implemented:
                raise InvalidInput(
                    f"engine {self.info.name} declares {capability} but does not implement it",
                    code="engine.unsupported",
                )
            case _:
                return self.hooks


def new_engine(
    entry: EntryPoint, plugin: object, manager: pluggy.PluginManager, options: tuple[OptionSpec, ...]
) -> Engine:
    """Wrap a registered plugin as an `Engine`. Raise InvalidInput if its ``info()`` is missing or wrong."""
    if not implements_hook(manager, "info"):
        raise InvalidInput("an engine must implement the hook info()")
    hooks = cast("EngineSpec", _HookProxy(plugin, manager))
    info = hooks.info()
    if not isinstance(info, EngineInfo):
        raise InvalidInput(f"info() returned {type(info).__name__}, not EngineInfo")
    if info.name != entry.name:
        raise InvalidInput(f"the engine calls itself {info.name!r} but its entry point is {entry.name!r}")
    implemented = frozenset(hook.name for hook in manager.get_hookcallers(plugin) or ())
    return Engine(info, cast("EngineSpec", plugin), implemented, options, manager=manager)
