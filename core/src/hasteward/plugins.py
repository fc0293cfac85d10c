"""Load plugins from entry points, and call the hooks of engines and observers.

Each entry point is imported, registered and checked separately: a plugin that fails is reported by
``hasteward engines``, and the others still work.
"""

from __future__ import annotations

import contextlib
import importlib
import inspect
from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import dataclass, replace
from typing import Any, Literal, Protocol, cast

import pluggy

from hasteward.domain.capability import Capability, DumpLayout, EngineInfo, Supported, Unsupported
from hasteward.domain.errors import InvalidInput
from hasteward.domain.option import Kind, OptionSpec, Value
from hasteward.hookspecs import (
    ENGINE_GROUP,
    PLUGIN_GROUP,
    PROJECT,
    CommandSpec,
    EngineSpec,
    ObserverSpec,
    PluginSpec,
)

#: seconds that core waits for a hook of an observer
OBSERVER_SECONDS = 10.0
#: the hooks that an engine may lack
OptionalHook = Capability | Literal["layout", "identify", "put_back", "plan_stop", "capture"]


class EntryPoint(Protocol):
    """The part of `importlib.metadata.EntryPoint` that is used here; tests pass their own."""

    @property
    def name(self) -> str:
        """The name on the left of the equals sign."""

    @property
    def group(self) -> str:
        """``hasteward.engines`` or ``hasteward.plugins``."""

    @property
    def value(self) -> str:
        """``module:object``."""

    def load(self) -> Any:
        """Import the object that `value` names."""


@dataclass(frozen=True, slots=True)
class Broken:
    """A plugin that could not be loaded, and the reason."""

    name: str
    origin: str
    reason: str


class _Hooks:
    """Calls the hooks of one engine, on its own manager. `Engine` gives it the type `EngineSpec`."""

    def __init__(self, plugin: object, manager: pluggy.PluginManager) -> None:
        self._plugin = plugin
        self._manager = manager

    def __getattr__(self, name: str) -> Any:
        if not _implements(self._manager, name):
            return getattr(self._plugin, name)
        hook = getattr(self._manager.hook, name)

        def call(*args: Any, **kwargs: Any) -> Any:
            results = hook(**dict(zip(hook.spec.argnames, args, strict=False)), **kwargs)
            return results[0] if results else None

        return call


class Engine:
    """An installed engine. Core calls it only through `hooks`, or through `require`, which returns them.

    `info` is what the engine says of itself, with the capabilities that follow from the `implemented` hooks.
    """

    def __init__(
        self,
        info: EngineInfo,
        plugin: EngineSpec,
        implemented: frozenset[str],
        options: tuple[OptionSpec, ...] = (),
        *,
        manager: pluggy.PluginManager | None = None,
    ) -> None:
        missing = Unsupported("the engine does not implement it")
        implied = {hook: Supported() if hook in implemented else missing for hook in Capability}
        self.commands: tuple[CommandSpec, ...] = ()
        self.info = replace(info, capabilities={**implied, **info.capabilities})
        self.options = options
        self.hooks = cast("EngineSpec", _Hooks(plugin, manager or _managed(info.name, plugin, EngineSpec)))
        self._plugin = plugin
        self._implemented = implemented

    def supports(self, hook: OptionalHook) -> bool:
        """Whether the engine implements `hook` and does not declare it as unsupported."""
        declared = self.info.capability(Capability(hook)) if hook in self.info.capabilities else None
        return hook in self._implemented and not isinstance(declared, Unsupported)

    def layout(self, options: Mapping[str, Value]) -> DumpLayout:
        """File name and format of the engine's dumps with `options`."""
        if self.supports("layout"):
            return self.hooks.layout(options=options)
        return DumpLayout(self.info.dump_file, self.info.dump_format)

    @property
    def module(self) -> str:
        """The module that defines the plugin's class."""
        return type(self._plugin).__module__

    def load(self, capability: Capability) -> None:
        """Import the engine's code for `capability` in advance, if it is in a module of this name next to the
        plugin.

        Hooks import their code on the first call. The caller does it earlier, while it waits for the API
        server. An ImportError is ignored here; the hook will raise it.
        """
        package = self.module.rpartition(".")[0]
        if package:
            with contextlib.suppress(ImportError):
                importlib.import_module(f"{package}.{capability}")

    def require(self, capability: Capability) -> EngineSpec:
        """The hooks, if the engine supports `capability`; otherwise InvalidInput with the engine's reason."""
        match self.info.capability(capability):
            case Unsupported(reason):
                raise InvalidInput(
                    f"engine {self.info.name} does not support {capability}: {reason}",
                    code="engine.unsupported",
                )
            case _ if capability.value not in self._implemented:
                raise InvalidInput(
                    f"engine {self.info.name} declares {capability} but does not implement it",
                    code="engine.unsupported",
                )
            case _:
                return self.hooks

    # released names for `supports` and `hooks`
    puts_back = property(lambda self: self.hooks if self.supports("put_back") else None)
    identifies = property(lambda self: self.hooks if self.supports("identify") else None)
    captures = property(lambda self: self.hooks if self.supports("capture") else None)
    stops = property(lambda self: self.hooks if self.supports("plan_stop") else None)


class Observer:
    """A plugin that observes runs. `seconds` is how long core waits for one of its hooks."""

    def __init__(self, name: str, manager: pluggy.PluginManager, seconds: float = OBSERVER_SECONDS) -> None:
        self.name = name
        self.seconds = seconds
        self._manager = manager

    def implements(self, hook: str) -> bool:
        """Whether the plugin implements `hook`."""
        return _implements(self._manager, hook)

    def call(self, hook: str, **kwargs: Any) -> None:
        """Call `hook`; exceptions propagate."""
        getattr(self._manager.hook, hook)(**kwargs)

    # released names
    hears = implements
    tell = call


def observer(name: str, plugin: ObserverSpec, seconds: float = OBSERVER_SECONDS) -> Observer:
    """Wrap an observer that does not come from an entry point; its signatures are checked as well."""
    return Observer(name, _managed(name, plugin, ObserverSpec), seconds)


@dataclass(frozen=True, slots=True)
class Plugins:
    """All installed plugins."""

    engines: Mapping[str, Engine]
    broken: tuple[Broken, ...]
    commands: tuple[CommandSpec, ...]
    observers: tuple[Observer, ...] = ()

    @property
    def options(self) -> dict[str, tuple[OptionSpec, ...]]:
        """The options of each engine, by its name."""
        return {name: engine.options for name, engine in sorted(self.engines.items())}

    def engine(self, name: str) -> Engine:
        """The engine called `name`; otherwise InvalidInput with the names that are installed."""
        if name in self.engines:
            return self.engines[name]
        broken = next((b for b in self.broken if b.name == name), None)
        if broken is not None:
            raise InvalidInput(
                f"engine {name} is installed but could not be loaded: {broken.reason}",
                hint="hasteward engines",
                code="engine.broken",
            )
        if not self.engines:
            raise InvalidInput(
                f"no engine is installed, so {name!r} is not known",
                hint=f"pip install hasteward-{name}",
                code="engine.unknown",
            )
        raise InvalidInput(
            f"engine {name!r} is not known; installed: {', '.join(sorted(self.engines))}",
            hint="hasteward engines",
            code="engine.unknown",
        )


def installed_entry_points() -> Iterable[EntryPoint]:
    """The installed entry points of both groups."""
    import importlib_metadata

    found = importlib_metadata.entry_points()
    return [*found.select(group=ENGINE_GROUP), *found.select(group=PLUGIN_GROUP)]


def load(entry_points: Iterable[EntryPoint], reserved: Collection[str] = ()) -> Plugins:
    """Load every entry point. If two engines have the same name, neither is used.

    `reserved` are the names of core's own settings: an engine cannot declare an option with one of them.
    """
    found = sorted(entry_points, key=lambda entry: entry.name)
    shapes: dict[str, tuple[Kind, str]] = dict.fromkeys(reserved, (Kind.TEXT, ""))
    engines: dict[str, Engine] = {}
    broken: list[Broken] = []
    commands: list[CommandSpec] = []
    observers: list[Observer] = []
    names = [entry.name for entry in found if entry.group == ENGINE_GROUP]
    for entry in found:
        try:
            if entry.group == ENGINE_GROUP and names.count(entry.name) > 1:
                raise InvalidInput(f"{names.count(entry.name)} installed engines are called {entry.name!r}")
            plugin, manager = _register(entry)
            added = _commands(manager, plugin)
            if entry.group == ENGINE_GROUP:
                engine = _engine(entry, plugin, manager)
                _reserve_options(engine, shapes)
                engine.commands = added
                engines[entry.name] = engine
            else:
                observers.append(Observer(entry.name, manager))
            commands.extend(added)
        except (Exception, SystemExit) as error:  # noqa: BLE001  code of others can raise anything
            broken.append(Broken(entry.name, entry.value, f"{type(error).__name__}: {error}"))
    return Plugins(engines, tuple(broken), tuple(commands), tuple(observers))


def _register(entry: EntryPoint) -> tuple[PluginSpec, pluggy.PluginManager]:
    """Each plugin has its own manager, so an unknown hook or a wrong signature fails for this plugin only."""
    loaded = entry.load()
    plugin = loaded() if isinstance(loaded, type) else loaded
    if hasattr(plugin, "plugin"):  # the entry point names a module, and the plugin is its `plugin`
        plugin = plugin.plugin
    manager = _managed(entry.name, plugin, EngineSpec if entry.group == ENGINE_GROUP else ObserverSpec)
    return cast("PluginSpec", plugin), manager


class _Manager(pluggy.PluginManager):
    """Skips dunder names when it looks for hooks: they are most of the names, and slow down every start."""

    def parse_hookimpl_opts(self, plugin: object, name: str) -> pluggy.HookimplOpts | None:
        return None if name.startswith("__") else super().parse_hookimpl_opts(plugin, name)

    def parse_hookspec_opts(self, module_or_class: Any, name: str) -> pluggy.HookspecOpts | None:
        return None if name.startswith("__") else super().parse_hookspec_opts(module_or_class, name)


def _managed(name: str, plugin: object, contract: type[PluginSpec]) -> pluggy.PluginManager:
    manager = _Manager(PROJECT)
    manager.add_hookspecs(contract)
    manager.register(plugin, name=name)
    manager.check_pending()
    if contract is EngineSpec:
        for hook in manager.get_hookcallers(plugin) or ():
            _check_engine_hook(hook)
            _pass_by_name(hook)
    return manager


def _check_engine_hook(hook: pluggy.HookCaller) -> None:
    """Exactly one function answers: a wrapper could swallow an error, or return before the data is stored."""
    implementations = hook.get_hookimpls()
    if any(implementation.wrapper or implementation.hookwrapper for implementation in implementations):
        raise InvalidInput(f"{hook.name}() is marked as a wrapper, but nothing may wrap a hook of an engine")
    if len(implementations) > 1:
        raise InvalidInput(f"the engine implements the hook {hook.name}() more than once")


def _pass_by_name(hook: pluggy.HookCaller) -> None:
    """Engines get their arguments by name. By itself, pluggy passes them by position, and so passes none to a
    keyword-only parameter or to ``**kwargs``.
    """
    implementation: Any = hook.get_hookimpls()[0]
    offered = hook.spec.argnames if hook.spec else ()
    parameters = inspect.signature(implementation.function).parameters
    takes_all = any(parameter.kind is parameter.VAR_KEYWORD for parameter in parameters.values())
    implementation.argnames = ()
    implementation.kwargnames = tuple(name for name in offered if takes_all or name in parameters)


def _implements(manager: pluggy.PluginManager, hook: str) -> bool:
    caller = getattr(manager.hook, hook, None)
    return bool(caller and cast("Callable[[], list[Any]]", caller.get_hookimpls)())


def _commands(manager: pluggy.PluginManager, plugin: PluginSpec) -> tuple[CommandSpec, ...]:
    return plugin.commands() if _implements(manager, "commands") else ()


def _engine(entry: EntryPoint, plugin: PluginSpec, manager: pluggy.PluginManager) -> Engine:
    if not _implements(manager, "info"):
        raise InvalidInput("an engine must implement the hook info()")
    hooks = cast("EngineSpec", _Hooks(plugin, manager))
    info = hooks.info()
    if not isinstance(info, EngineInfo):
        raise InvalidInput(f"info() returned {type(info).__name__}, not EngineInfo")
    if info.name != entry.name:
        raise InvalidInput(f"the engine calls itself {info.name!r} but its entry point is {entry.name!r}")
    implemented = frozenset(hook.name for hook in manager.get_hookcallers(plugin) or ())
    options = tuple(hooks.options()) if "options" in implemented else ()
    return Engine(info, cast("EngineSpec", plugin), implemented, options, manager=manager)


def _reserve_options(engine: Engine, shapes: dict[str, tuple[Kind, str]]) -> None:
    """Reserve the names of the engine's options; InvalidInput if one is already used differently."""
    own: dict[str, tuple[Kind, str]] = {}
    for option in engine.options:
        if option.problem:
            raise InvalidInput(option.problem)
        if option.name in own:
            raise InvalidInput(f"it declares option {option.name!r} twice")
        shape, owner = shapes.get(option.name, (option.shape, engine.info.name))
        if not owner:
            raise InvalidInput(f"option {option.name!r} has the name of one of hasteward's own settings")
        if shape is not option.shape:
            raise InvalidInput(
                f"option {option.name!r} is {option.shape.value} here and {shape.value} for engine {owner}"
            )
        own[option.name] = (shape, owner)
    shapes.update(own)
