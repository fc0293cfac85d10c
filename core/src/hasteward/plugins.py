"""Load plugins from entry points, and call the hooks of engines and observers.

Each entry point is imported, registered and checked separately: a plugin that fails is reported by
``hasteward engines``, and the others still work.
"""

from __future__ import annotations

import contextlib
import functools
import importlib
import inspect
import os
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Any, Literal, NamedTuple, Protocol, cast

import pluggy

from hasteward.domain.capability import Capability, DumpLayout, EngineInfo, Feature, Supported, Unsupported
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

if TYPE_CHECKING:
    from hasteward.ports.kubernetes import Kubernetes
    from hasteward.ports.request import Access, RepositoryRequest

#: A function that finds the address, the password and the credentials of a named repository.
Lookup = Callable[["Kubernetes", "Access"], "RepositoryRequest"]

DISABLE_VARIABLE = "HASTEWARD_DISABLE_PLUGINS"
#: seconds that core waits for a hook of an observer
OBSERVER_SECONDS = 10.0
#: This hint names no distribution, because pip would look for it in a public index.
INSTALL_AN_ENGINE = "install hasteward from the root of its repository, which brings every engine"
#: the hooks that an engine may lack
OptionalHook = (
    Literal[
        "layout",
        "export",
        "contents",
        "identify",
        "put_back",
        "plan_stop",
        "capture",
        "survey",
        "in_container",
        "kept",
        "kept_in_use",
        "skip_reason",
        "discard",
        "recovery_window",
        "changes",
        "compare_rows",
    ]
    | Capability
)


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
    is_engine: bool = False


class _EngineHooks:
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
                _self, *names = inspect.signature(getattr(EngineSpec, name)).parameters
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
        manager: pluggy.PluginManager | None = None,
    ) -> None:
        missing = Unsupported("the engine does not implement it")
        implied = {hook: Supported() if hook in implemented else missing for hook in Capability}
        self.commands: tuple[CommandSpec, ...] = ()
        self.info = replace(info, capabilities={**implied, **info.capabilities})
        self.options = options
        self.hooks = cast(
            "EngineSpec", _EngineHooks(plugin, manager or new_manager(info.name, plugin, EngineSpec))
        )
        self._plugin = plugin
        self._implemented = implemented

    def supports(self, hook: OptionalHook) -> bool:
        """Return whether the engine implements `hook` and does not declare it as unsupported."""
        declared = self.info.capability(Capability(hook)) if hook in self.info.capabilities else None
        return hook in self._implemented and not isinstance(declared, Unsupported)

    def layout(self, options: Mapping[str, Value]) -> DumpLayout:
        """Return the file name and the format that the engine's dumps have with `options`."""
        if self.supports("layout"):
            return self.hooks.layout(options=options)
        return DumpLayout(self.info.dump_file, self.info.dump_format, features=self.info.features)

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

    @property
    def module(self) -> str:
        """The module that defines the plugin's class."""
        return type(self._plugin).__module__

    def load(self, capability: Capability) -> None:
        """Import the engine's code for `capability` in advance.

        The code is expected in a module of that name next to the plugin. Hooks import their code on the first
        call; the caller saves that time by importing it while it waits for the API server. An ImportError is
        ignored here, because the hook will raise it.
        """
        package = self.module.rpartition(".")[0]
        if package:
            with contextlib.suppress(ImportError):
                importlib.import_module(f"{package}.{capability}")

    def require(self, capability: Capability) -> EngineSpec:
        """Return the engine's hooks, or raise InvalidInput if the engine does not support `capability`."""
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

    # Kept for compatibility. New code uses `supports` and `hooks`.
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
        """Return whether the plugin implements `hook`."""
        return implements_hook(self._manager, hook)

    def call(self, hook: str, **kwargs: Any) -> None:
        """Call `hook`; exceptions propagate."""
        getattr(self._manager.hook, hook)(**kwargs)

    # Kept for compatibility.
    hears = implements
    tell = call


def observer(name: str, plugin: ObserverSpec, seconds: float = OBSERVER_SECONDS) -> Observer:
    """Wrap an observer that does not come from an entry point; its signatures are checked as well."""
    return Observer(name, new_manager(name, plugin, ObserverSpec), seconds)


class Plugin:
    """A loaded plugin or engine, with the hooks that any plugin may implement."""

    def __init__(self, entry: EntryPoint, manager: pluggy.PluginManager) -> None:
        self.name = entry.name
        self.origin = entry.value
        self.is_engine = entry.group == ENGINE_GROUP
        self.is_built_in = isinstance(entry, BuiltInEntryPoint)
        self._manager = manager
        callers = manager.get_hookcallers(manager.get_plugin(entry.name)) or ()
        #: the names of the hooks that the plugin implements
        self.hooks = tuple(sorted(hook.name for hook in callers))
        self.commands: tuple[CommandSpec, ...] = tuple(self.call("commands") or ())
        self.options: tuple[OptionSpec, ...] = tuple(self.call("options") or ())

    def call(self, hook: str, **kwargs: Any) -> Any:
        """Call `hook` and return its result, or None if the plugin does not implement the hook."""
        return call_hook(self._manager, hook, kwargs) if hook in self.hooks else None

    def observers(
        self, options: Mapping[str, Value], log: Callable[[str], None], *, of_part: bool = False
    ) -> list[Observer]:
        """Create the plugin's observers for one run.

        `of_part` means that the run is part of a larger run. Observers with ``whole_runs_only`` are then
        left out.
        """
        implementations = self.call("observers", options=options, log=log) or {}
        observers = []
        for name, implementation in implementations.items():
            if of_part and getattr(implementation, "whole_runs_only", False):
                continue
            seconds = getattr(implementation, "patience", OBSERVER_SECONDS)
            observers.append(observer(name, implementation, seconds))
        return observers

    def repository(self, location: str) -> Lookup | None:
        """Return a function that looks up the repository `location`, or None if it is not this plugin's."""
        return cast("Lookup | None", self.call("repository", location=location))

    def repository_missing(self, request: RepositoryRequest) -> str:
        """Return the plugin's advice on how to get a deleted or replaced repository back, or ""."""
        return str(self.call("repository_missing", request=request) or "")


@dataclass(frozen=True, slots=True)
class Plugins:
    """All installed plugins.

    `clashes` are the commands that were left out because their names are taken. `off` are the entry points
    that are switched off, and therefore not loaded.
    """

    engines: Mapping[str, Engine]
    broken: tuple[Broken, ...]
    commands: tuple[CommandSpec, ...]
    observers: tuple[Observer, ...] = ()
    loaded: tuple[Plugin, ...] = ()
    clashes: tuple[Broken, ...] = ()
    off: tuple[EntryPoint, ...] = ()

    def collect(self, hook: str, **kwargs: Any) -> list[Any]:
        """Call a hook of `PluginSpec` on each plugin in turn, and return the results that are not None."""
        results = [plugin.call(hook, **kwargs) for plugin in self.loaded]
        return [result for result in results if result is not None]

    def is_off(self, name: str) -> bool:
        """Return whether the plugin is switched off, by its own name or by the name of its group."""
        return any(entry.name == name for entry in self.off)

    def is_missing(self, name: str) -> bool:
        """Return whether the plugin is switched off or could not be loaded."""
        return self.is_off(name) or self._load_failure(name) is not None

    def _load_failure(self, name: str) -> Broken | None:
        """Return why the plugin `name` could not be loaded, or None if it has not failed."""
        if any(plugin.name == name for plugin in self.loaded):
            return None  # Any failure belongs to another plugin with the same name.
        return next((broken for broken in self.broken if broken.name == name), None)

    def require(self, name: str, what: str) -> None:
        """Raise InvalidInput if the plugin is switched off or could not be loaded.

        `what` is the setting or guard that needs the plugin.
        """
        self.require_switched_on(name, what)
        if broken := self._load_failure(name):
            raise InvalidInput(
                f"{what} needs the plugin {name}, which cannot be loaded: {broken.reason}",
                hint="install it again; to see all that is broken: hasteward plugins",
                code="plugin.broken",
            )

    def require_switched_on(self, name: str, what: str) -> None:
        """Raise InvalidInput if the plugin is switched off. `what` names the thing that needs the plugin.

        Unlike in `require`, a broken plugin passes: a backup or a restore must not wait until it is fixed.
        """
        for entry in self.off:
            if entry.name == name:
                disabled_as = min(plugin_and_group_names(entry) & switched_off(), default=name)
                raise InvalidInput(
                    f"{what} needs the plugin {disabled_as}, which is switched off",
                    hint=f"remove {disabled_as} from {DISABLE_VARIABLE}",
                    code="plugin.disabled",
                )

    def kind(self, engine: str, options: Mapping[str, Value], stored_format: str = "") -> str:
        """Return the kind of database to display for a cluster with these options or this backup format.

        The default is the name of the engine.
        """
        kind = self.engines[engine].info.kind if engine in self.engines else ""
        if isinstance(kind, str):
            return kind or engine
        return kind(options, stored_format) or engine

    def require_command(self, words: str) -> None:
        """Raise InvalidInput if the command or command group `words` belongs to a switched-off plugin.

        This explains why a command was not found.
        """
        for plugin in self.dormant().loaded:
            if any(f"{spec.name} ".startswith(f"{words} ") for spec in plugin.commands):
                self.require(plugin.name, f"the command {words!r}")

    def require_known(self) -> None:
        """Raise InvalidInput if a name in ``HASTEWARD_DISABLE_PLUGINS`` matches no plugin and no group."""
        unknown = switched_off()
        for entry in self.off:
            unknown -= plugin_and_group_names(entry)
        if unknown:
            raise InvalidInput(
                f"{DISABLE_VARIABLE}: there is no plugin or group {min(unknown)!r}",
                hint=f"env -u {DISABLE_VARIABLE} hasteward plugins",
                code="plugin.unknown",
            )

    def dormant(self) -> Plugins:
        """Load the built-in plugins that are switched off, to see which commands and options they declare.

        An error can then name the plugin to switch on. Other switched-off plugins are never imported.
        """
        modules = tuple(entry.value for entry in self.off if isinstance(entry, BuiltInEntryPoint))
        return _load_built_in(modules, frozenset())

    def command(self, name: str) -> CommandSpec | None:
        """Return the command called `name`, or None."""
        return next((spec for spec in self.commands if spec.name == name), None)

    @property
    def options(self) -> dict[str, tuple[OptionSpec, ...]]:
        """The options of each engine, by its name."""
        return {name: engine.options for name, engine in sorted(self.engines.items())}

    def engine(self, name: str) -> Engine:
        """Return the engine called `name`. Raise InvalidInput if it is switched off, broken or unknown."""
        if name in self.engines:
            return self.engines[name]
        self.require_switched_on(name.lower(), f"a cluster of engine {name}")
        broken = next((failure for failure in self.broken if failure.name == name), None)
        if broken is not None:
            raise InvalidInput(
                f"engine {name} is installed but could not be loaded: {broken.reason}",
                hint="hasteward engines",
                code="engine.broken",
            )
        if not self.engines:
            raise InvalidInput(
                f"no engine is installed, so {name!r} is not known",
                hint=INSTALL_AN_ENGINE,
                code="engine.unknown",
            )
        raise InvalidInput(
            f"engine {name!r} is not known; installed: {', '.join(sorted(self.engines))}",
            hint="hasteward engines",
            code="engine.unknown",
        )


NO_PLUGINS = Plugins({}, (), ())


def installed_entry_points() -> Iterable[EntryPoint]:
    """Return the installed entry points of engines and of other plugins.

    Identical entry points of two distributions count once: an engine may have been installed by itself, and
    then again as a part of hasteward.
    """
    import importlib_metadata

    installed = importlib_metadata.entry_points()
    ours = (*installed.select(group=ENGINE_GROUP), *installed.select(group=PLUGIN_GROUP))
    distinct = {(entry.group, entry.name, entry.value): entry for entry in ours}
    return list(distinct.values())


@dataclass(frozen=True, slots=True)
class BuiltInEntryPoint:
    """The `EntryPoint` of a built-in plugin. `value` is the full name of its module."""

    value: str
    group = PLUGIN_GROUP

    @property
    def name(self) -> str:
        """The last component of the module's name."""
        return self.value.rpartition(".")[2]

    def load(self) -> Any:
        """Import the plugin's module."""
        return importlib.import_module(self.value)


def built_in() -> Plugins:
    """Load only the built-in plugins.

    They need no search for entry points, which takes longer than a quick command.
    """
    return _load_built_in(importlib.import_module("hasteward.builtin").DEFAULT_PLUGINS, switched_off())


@functools.cache
def _load_built_in(modules: tuple[str, ...], disabled: frozenset[str]) -> Plugins:
    """Load the built-in plugins in `modules`, except the `disabled` plugins and groups."""
    return _load(
        [BuiltInEntryPoint(module) for module in modules], reserved=(), after=NO_PLUGINS, disabled=disabled
    )


def switched_off() -> frozenset[str]:
    """Return the names of the plugins and groups in ``HASTEWARD_DISABLE_PLUGINS``."""
    return frozenset(os.environ.get(DISABLE_VARIABLE, "").lower().replace(",", " ").split())


def plugin_and_group_names(entry: EntryPoint) -> set[str]:
    """Return the names by which a plugin can be switched off: its own name, and the name of its group.

    Only built-in plugins have a group. ``hasteward.builtin.operator.policies`` is in the group ``operator``.
    """
    if isinstance(entry, BuiltInEntryPoint):
        return set(entry.value.split(".")[2:])
    return {entry.name.lower()}


def load(
    entry_points: Iterable[EntryPoint], reserved: Collection[str] = (), *, after: Plugins = NO_PLUGINS
) -> Plugins:
    """Load every entry point, in addition to the already loaded plugins `after`.

    If two engines have the same name, neither is used. `reserved` are the names of core's own settings, which
    a plugin cannot use for its options.
    """
    return _load(sorted(entry_points, key=lambda entry: entry.name), reserved, after, switched_off())


def _load(
    entry_points: Sequence[EntryPoint], reserved: Collection[str], after: Plugins, disabled: frozenset[str]
) -> Plugins:
    """Return the plugins `after`, plus the entry points whose name or group is not `disabled`.

    A plugin that fails to load, or that declares a `reserved` option name, is recorded as broken. It does
    not affect the other plugins.
    """
    off = [entry for entry in entry_points if plugin_and_group_names(entry) & disabled]
    enabled = [entry for entry in entry_points if not plugin_and_group_names(entry) & disabled]
    reservations = initial_reservations(reserved, after.loaded)
    engines = dict(after.engines)
    broken = list(after.broken)
    observers = list(after.observers)
    loaded = list(after.loaded)
    names = [entry.name for entry in enabled if entry.group == ENGINE_GROUP]
    for entry in enabled:
        try:
            if entry.group == ENGINE_GROUP and names.count(entry.name) > 1:
                raise InvalidInput(f"{names.count(entry.name)} installed engines are called {entry.name!r}")
            implementation, manager = register(entry)
            plugin = Plugin(entry, manager)
            engine = new_engine(entry, implementation, manager, plugin.options) if plugin.is_engine else None
            reserve_options(plugin, reservations)
        except (Exception, SystemExit) as error:  # noqa: BLE001  third-party code can raise anything
            reason = f"{type(error).__name__}: {error}"
            broken.append(Broken(entry.name, entry.value, reason, is_engine=entry.group == ENGINE_GROUP))
            continue
        loaded.append(plugin)
        if engine is not None:
            engine.commands = plugin.commands
            engines[entry.name] = engine
        elif not plugin.is_built_in:
            observers.append(Observer(entry.name, manager))
    commands, clashes = distinct_commands(loaded)
    return Plugins(
        engines=engines,
        broken=tuple(broken),
        commands=commands,
        observers=tuple(observers),
        loaded=tuple(loaded),
        clashes=clashes,
        off=(*after.off, *off),
    )


def distinct_commands(plugins: Iterable[Plugin]) -> tuple[tuple[CommandSpec, ...], tuple[Broken, ...]]:
    """Return the plugins' commands, and a `Broken` for each command whose name was already taken.

    A word cannot be both a command and a group. A further mode of an existing command only extends its help.
    """
    commands: dict[str, CommandSpec] = {}
    owners: dict[str, str] = {}
    clashes = []
    for plugin in plugins:
        for spec in plugin.commands:
            group = spec.name.rpartition(" ")[0]
            base = commands.get(spec.name)
            if spec.mode and base and base.mode is not None:
                commands[spec.name] = replace(base, help=f"{base.help} {spec.help}")
                continue
            taken = ""
            if spec.name in owners:
                taken = spec.name
            elif group in commands:
                taken = group
            if taken:
                reason = f"its command {spec.name!r} is left out: {owners[taken]} already has {taken!r}"
                clashes.append(Broken(plugin.name, plugin.origin, reason))
                continue
            commands[spec.name] = spec
            owners[spec.name] = plugin.origin
            owners.setdefault(group, plugin.origin)
    return tuple(commands.values()), tuple(clashes)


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
        """Skip dunder names in the search for hook implementations."""
        if name.startswith("__"):
            return None
        return super().parse_hookimpl_opts(plugin, name)

    def parse_hookspec_opts(self, module_or_class: Any, name: str) -> pluggy.HookspecOpts | None:
        """Skip dunder names, and the specifications of hooks that the plugin does not implement."""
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


def implements_hook(manager: pluggy.PluginManager, hook: str) -> bool:
    """Return whether the manager's plugin implements `hook`."""
    caller = getattr(manager.hook, hook, None)
    return bool(caller and cast("Callable[[], list[Any]]", caller.get_hookimpls)())


def new_engine(
    entry: EntryPoint, plugin: PluginSpec, manager: pluggy.PluginManager, options: tuple[OptionSpec, ...]
) -> Engine:
    """Wrap a registered plugin as an `Engine`. Raise InvalidInput if its ``info()`` is missing or wrong."""
    if not implements_hook(manager, "info"):
        raise InvalidInput("an engine must implement the hook info()")
    hooks = cast("EngineSpec", _EngineHooks(plugin, manager))
    info = hooks.info()
    if not isinstance(info, EngineInfo):
        raise InvalidInput(f"info() returned {type(info).__name__}, not EngineInfo")
    if info.name != entry.name:
        raise InvalidInput(f"the engine calls itself {info.name!r} but its entry point is {entry.name!r}")
    implemented = frozenset(hook.name for hook in manager.get_hookcallers(plugin) or ())
    return Engine(info, cast("EngineSpec", plugin), implemented, options, manager=manager)


class Reservation(NamedTuple):
    """The use of an option name: the shape of its value, and the engine that declared it first."""

    shape: Kind
    #: "" if the name belongs to core or to a plugin that is no engine
    engine: str


def initial_reservations(reserved: Collection[str], loaded: Iterable[Plugin]) -> dict[str, Reservation]:
    """Reserve the names of core's own settings, and the options of the plugins that are already loaded."""
    names = list(reserved)
    for plugin in loaded:
        names.extend(option.name for option in plugin.options)
    return dict.fromkeys(names, Reservation(Kind.TEXT, engine=""))


def reserve_options(plugin: Plugin, reservations: dict[str, Reservation]) -> None:
    """Add the plugin's options to `reservations`, or raise InvalidInput if a name is invalid or taken.

    Only engines can share an option name, and only if its value has the same shape for all of them.
    """
    engine = plugin.name if plugin.is_engine else ""
    own: dict[str, Reservation] = {}
    for option in plugin.options:
        if option.problem:
            raise InvalidInput(option.problem)
        if option.name in own:
            raise InvalidInput(f"it declares option {option.name!r} twice")
        shape, owner = reservations.get(option.name, Reservation(option.shape, engine))
        if option.name in reservations and not owner:
            raise InvalidInput(f"option {option.name!r} has the name of one of hasteward's own settings")
        if owner and not plugin.is_engine:
            raise InvalidInput(f"option {option.name!r} has the name of an option of engine {owner}")
        if shape is not option.shape:
            raise InvalidInput(
                f"option {option.name!r} is {option.shape.value} here and {shape.value} for engine {owner}"
            )
        own[option.name] = Reservation(shape, owner)
    reservations.update(own)
