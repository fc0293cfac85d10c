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
from typing import TYPE_CHECKING, Any, Literal, Protocol, cast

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

#: finds the address, the password and the credentials of a repository that has a name
Lookup = Callable[["Kubernetes", "Access"], "RepositoryRequest"]

DISABLE_VARIABLE = "HASTEWARD_DISABLE_PLUGINS"
#: seconds that core waits for a hook of an observer
OBSERVER_SECONDS = 10.0
#: names no distribution, which pip would look for in a public index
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


class _Hooks:
    """Calls the hooks of one engine, on its own manager. `Engine` gives it the type `EngineSpec`."""

    def __init__(self, plugin: object, manager: pluggy.PluginManager) -> None:
        self._plugin = plugin
        self._manager = manager

    def __getattr__(self, name: str) -> Any:
        if not _implements(self._manager, name):
            return getattr(self._plugin, name)

        def call(*args: Any, **kwargs: Any) -> Any:
            _self, *names = inspect.signature(getattr(EngineSpec, name)).parameters if args else ("self",)
            return _call(self._manager, name, dict(zip(names, args, strict=False)) | kwargs)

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
        return DumpLayout(self.info.dump_file, self.info.dump_format, features=self.info.features)

    def require_features(self, wanted: Mapping[Feature, str], options: Mapping[str, Value]) -> None:
        """Raise InvalidInput, which names the flag, for the first of `wanted` that is not offered."""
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


class Plugin:
    """A loaded plugin or engine, with the hooks that any plugin may implement."""

    def __init__(self, entry: EntryPoint, manager: pluggy.PluginManager) -> None:
        self.name, self.origin = entry.name, entry.value
        self.is_engine = entry.group == ENGINE_GROUP
        self.is_built_in = isinstance(entry, _BuiltIn)
        self._manager = manager
        #: the names of the hooks that it implements
        self.hooks = tuple(
            sorted(hook.name for hook in manager.get_hookcallers(manager.get_plugin(entry.name)) or ())
        )
        self.commands: tuple[CommandSpec, ...] = tuple(self.call("commands") or ())
        self.options: tuple[OptionSpec, ...] = tuple(self.call("options") or ())

    def call(self, hook: str, **kwargs: Any) -> Any:
        """Its answer to a hook; None if it does not implement it."""
        return _call(self._manager, hook, kwargs) if hook in self.hooks else None

    def observers(
        self, options: Mapping[str, Value], log: Callable[[str], None], *, of_part: bool = False
    ) -> list[Observer]:
        """Its observers for one run, or for a part of one."""
        return [
            observer(name, made, getattr(made, "patience", OBSERVER_SECONDS))
            for name, made in (self.call("observers", options=options, log=log) or {}).items()
            if not (of_part and getattr(made, "whole_runs_only", False))
        ]

    def repository(self, location: str) -> Lookup | None:
        """The function that looks the repository up, if `location` is a name of this plugin."""
        return cast("Lookup | None", self.call("repository", location=location))

    def repository_missing(self, request: RepositoryRequest) -> str:
        """How to get a deleted or replaced repository back; "" if it knows no way."""
        return str(self.call("repository_missing", request=request) or "")


@dataclass(frozen=True, slots=True)
class Plugins:
    """All installed plugins. `clashes` are the commands that were left out, because their names are taken.
    Those that are switched `off` are not loaded.
    """

    engines: Mapping[str, Engine]
    broken: tuple[Broken, ...]
    commands: tuple[CommandSpec, ...]
    observers: tuple[Observer, ...] = ()
    loaded: tuple[Plugin, ...] = ()
    clashes: tuple[Broken, ...] = ()
    off: tuple[EntryPoint, ...] = ()

    def collect(self, hook: str, **kwargs: Any) -> list[Any]:
        """What the plugins answer to a hook of `PluginSpec`, in their order, without None."""
        return [answer for plugin in self.loaded if (answer := plugin.call(hook, **kwargs)) is not None]

    def is_off(self, name: str) -> bool:
        """Whether the plugin is switched off, by its own name or by that of its group."""
        return any(entry.name == name for entry in self.off)

    def is_missing(self, name: str) -> bool:
        """Whether the plugin is switched off, or could not be loaded."""
        return self.is_off(name) or self._load_failure(name) is not None

    def _load_failure(self, name: str) -> Broken | None:
        if any(plugin.name == name for plugin in self.loaded):
            return None  # only a namesake can have failed
        return next((broken for broken in self.broken if broken.name == name), None)

    def require(self, name: str, what: str) -> None:
        """Raise InvalidInput if the plugin is switched off, or could not be loaded. `what` is the setting or
        guard that needs it.
        """
        self.require_switched_on(name, what)
        if broken := self._load_failure(name):
            raise InvalidInput(
                f"{what} needs the plugin {name}, which cannot be loaded: {broken.reason}",
                hint="install it again; to see all that is broken: hasteward plugins",
                code="plugin.broken",
            )

    def require_switched_on(self, name: str, what: str) -> None:
        """Like `require`, but a broken plugin passes: a backup or a restore must not wait for its repair."""
        for entry in self.off:
            if entry.name == name:
                word = min(_names_of(entry) & switched_off(), default=name)
                raise InvalidInput(
                    f"{what} needs the plugin {word}, which is switched off",
                    hint=f"remove {word} from {DISABLE_VARIABLE}",
                    code="plugin.disabled",
                )

    def kind(self, engine: str, options: Mapping[str, Value], stored_format: str = "") -> str:
        """What people call a cluster with these options or backups. By default, the name of its engine."""
        kind = self.engines[engine].info.kind if engine in self.engines else ""
        return (kind if isinstance(kind, str) else kind(options, stored_format)) or engine

    def require_command(self, words: str) -> None:
        """The same for a command, or a group of commands, that was not found."""
        for plugin in self.dormant().loaded:
            if any(f"{spec.name} ".startswith(f"{words} ") for spec in plugin.commands):
                self.require(plugin.name, f"the command {words!r}")

    def require_known(self) -> None:
        """Raise InvalidInput if a name that should switch something off is misspelt."""
        if unknown := switched_off().difference(*map(_names_of, self.off)):
            raise InvalidInput(
                f"{DISABLE_VARIABLE}: there is no plugin or group {min(unknown)!r}",
                hint=f"env -u {DISABLE_VARIABLE} hasteward plugins",
                code="plugin.unknown",
            )

    def dormant(self) -> Plugins:
        """What our plugins that are off declare, to refuse it by name. Others are never imported."""
        return _built_in(tuple(entry.value for entry in self.off if isinstance(entry, _BuiltIn)), frozenset())

    def command(self, name: str) -> CommandSpec | None:
        """The command with this name."""
        return next((spec for spec in self.commands if spec.name == name), None)

    @property
    def options(self) -> dict[str, tuple[OptionSpec, ...]]:
        """The options of each engine, by its name."""
        return {name: engine.options for name, engine in sorted(self.engines.items())}

    def engine(self, name: str) -> Engine:
        """The engine called `name`; otherwise InvalidInput with the names that are installed."""
        if name in self.engines:
            return self.engines[name]
        self.require_switched_on(name.lower(), f"a cluster of engine {name}")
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
    """The installed entry points of both groups. One that two distributions declare alike counts once: an
    engine may have been installed by itself, and then again as a part of hasteward.
    """
    import importlib_metadata

    found = importlib_metadata.entry_points()
    ours = (*found.select(group=ENGINE_GROUP), *found.select(group=PLUGIN_GROUP))
    return list({(one.group, one.name, one.value): one for one in ours}.values())


@dataclass(frozen=True, slots=True)
class _BuiltIn:
    """One of our own plugins, as an entry point."""

    value: str
    group = PLUGIN_GROUP

    @property
    def name(self) -> str:
        return self.value.rpartition(".")[2]

    def load(self) -> Any:
        return importlib.import_module(self.value)


def built_in() -> Plugins:
    """Our own plugins. They need no search for entry points, which takes longer than a quick command."""
    return _built_in(importlib.import_module("hasteward.builtin").DEFAULT_PLUGINS, switched_off())


@functools.cache
def _built_in(modules: tuple[str, ...], off: frozenset[str]) -> Plugins:
    return _load([_BuiltIn(module) for module in modules], (), NO_PLUGINS, off)


def switched_off() -> frozenset[str]:
    """The names of plugins and groups in ``HASTEWARD_DISABLE_PLUGINS``."""
    return frozenset(os.environ.get(DISABLE_VARIABLE, "").lower().replace(",", " ").split())


def _names_of(entry: EntryPoint) -> set[str]:
    """The name of a plugin, and that of its group: the folder in ``builtin`` that it lies in."""
    return set(entry.value.split(".")[2:]) if isinstance(entry, _BuiltIn) else {entry.name.lower()}


def load(
    entry_points: Iterable[EntryPoint], reserved: Collection[str] = (), *, after: Plugins = NO_PLUGINS
) -> Plugins:
    """Load every entry point, in addition to the plugins `after`. If two engines have the same name, neither
    is used.

    `reserved` are the names of core's own settings: a plugin cannot declare an option with one of them.
    """
    return _load(sorted(entry_points, key=lambda entry: entry.name), reserved, after, switched_off())


def _load(
    found: Sequence[EntryPoint], reserved: Collection[str], after: Plugins, unwanted: frozenset[str]
) -> Plugins:
    off = (*after.off, *(entry for entry in found if _names_of(entry) & unwanted))
    found = [entry for entry in found if not _names_of(entry) & unwanted]
    taken = (*reserved, *(option.name for plugin in after.loaded for option in plugin.options))
    shapes: dict[str, tuple[Kind, str]] = dict.fromkeys(taken, (Kind.TEXT, ""))
    engines, broken = dict(after.engines), list(after.broken)
    observers, loaded = list(after.observers), list(after.loaded)
    names = [entry.name for entry in found if entry.group == ENGINE_GROUP]
    for entry in found:
        try:
            if entry.group == ENGINE_GROUP and names.count(entry.name) > 1:
                raise InvalidInput(f"{names.count(entry.name)} installed engines are called {entry.name!r}")
            implementation, manager = _register(entry)
            plugin = Plugin(entry, manager)
            engine = _engine(entry, implementation, manager, plugin.options) if plugin.is_engine else None
            _reserve_options(plugin, shapes)
        except (Exception, SystemExit) as error:  # noqa: BLE001  code of others can raise anything
            reason = f"{type(error).__name__}: {error}"
            broken.append(Broken(entry.name, entry.value, reason, is_engine=entry.group == ENGINE_GROUP))
            continue
        loaded.append(plugin)
        if engine is not None:
            engine.commands = plugin.commands
            engines[entry.name] = engine
        elif not plugin.is_built_in:
            observers.append(Observer(entry.name, manager))
    commands, clashes = _distinct_commands(loaded)
    return Plugins(engines, tuple(broken), commands, tuple(observers), tuple(loaded), clashes, off)


def _distinct_commands(plugins: Iterable[Plugin]) -> tuple[tuple[CommandSpec, ...], tuple[Broken, ...]]:
    """The first command of each name, and the others. A word cannot be both a command and a group."""
    commands: dict[str, CommandSpec] = {}
    owners: dict[str, str] = {}
    clashes = []
    for plugin in plugins:
        for spec in plugin.commands:
            group = spec.name.rpartition(" ")[0]
            if spec.mode and (base := commands.get(spec.name)) and base.mode is not None:
                commands[spec.name] = replace(base, help=f"{base.help} {spec.help}")
                continue
            if taken := spec.name if spec.name in owners else group if group in commands else "":
                reason = f"its command {spec.name!r} is left out: {owners[taken]} already has {taken!r}"
                clashes.append(Broken(plugin.name, plugin.origin, reason))
                continue
            commands[spec.name] = spec
            owners[spec.name] = plugin.origin
            owners.setdefault(group, plugin.origin)
    return tuple(commands.values()), tuple(clashes)


def _register(entry: EntryPoint) -> tuple[PluginSpec, pluggy.PluginManager]:
    """Each plugin has its own manager, so an unknown hook or a wrong signature fails for this plugin only."""
    loaded = entry.load()
    plugin = loaded() if isinstance(loaded, type) else loaded
    if hasattr(plugin, "plugin"):  # the entry point names a module, and the plugin is its `plugin`
        plugin = plugin.plugin
    manager = _managed(entry.name, plugin, EngineSpec if entry.group == ENGINE_GROUP else ObserverSpec)
    return cast("PluginSpec", plugin), manager


class _Manager(pluggy.PluginManager):
    """Skips dunder names, and the specifications of hooks that the plugin does not implement. They would slow
    down every start.
    """

    def parse_hookimpl_opts(self, plugin: object, name: str) -> pluggy.HookimplOpts | None:
        return None if name.startswith("__") else super().parse_hookimpl_opts(plugin, name)

    def parse_hookspec_opts(self, module_or_class: Any, name: str) -> pluggy.HookspecOpts | None:
        return (
            super().parse_hookspec_opts(module_or_class, name)
            if hasattr(self.hook, name) and not name.startswith("__")
            else None
        )


def _managed(name: str, plugin: object, contract: type[PluginSpec]) -> pluggy.PluginManager:
    manager = _Manager(PROJECT)
    manager.register(plugin, name=name)
    with contextlib.suppress(ValueError):  # it implements none of them
        manager.add_hookspecs(contract)
    manager.check_pending()
    if contract is EngineSpec:
        for hook in manager.get_hookcallers(plugin) or ():
            _check_engine_hook(hook)
    return manager


def _check_engine_hook(hook: pluggy.HookCaller) -> None:
    """Exactly one function answers: a wrapper could swallow an error, or return before the data is stored."""
    implementations = hook.get_hookimpls()
    if any(implementation.wrapper or implementation.hookwrapper for implementation in implementations):
        raise InvalidInput(f"{hook.name}() is marked as a wrapper, but nothing may wrap a hook of an engine")
    if len(implementations) > 1:
        raise InvalidInput(f"the engine implements the hook {hook.name}() more than once")


def _call(manager: pluggy.PluginManager, name: str, arguments: Mapping[str, Any]) -> Any:
    """The answer of the manager's one plugin, which gets the arguments that it names."""
    hook = getattr(manager.hook, name)
    function = hook.get_hookimpls()[-1].function
    if arguments and any(
        map(_is_by_name, inspect.signature(function, follow_wrapped=False).parameters.values())
    ):
        # pluggy passes nothing to a keyword-only parameter or to ``**kwargs``
        parameters = inspect.signature(function).parameters
        takes_all = any(parameter.kind is parameter.VAR_KEYWORD for parameter in parameters.values())
        return function(**{key: value for key, value in arguments.items() if takes_all or key in parameters})
    return next(iter(hook(**arguments)), None)


def _is_by_name(parameter: inspect.Parameter) -> bool:
    return parameter.kind in {parameter.KEYWORD_ONLY, parameter.VAR_KEYWORD}


def _implements(manager: pluggy.PluginManager, hook: str) -> bool:
    caller = getattr(manager.hook, hook, None)
    return bool(caller and cast("Callable[[], list[Any]]", caller.get_hookimpls)())


def _engine(
    entry: EntryPoint, plugin: PluginSpec, manager: pluggy.PluginManager, options: tuple[OptionSpec, ...]
) -> Engine:
    if not _implements(manager, "info"):
        raise InvalidInput("an engine must implement the hook info()")
    hooks = cast("EngineSpec", _Hooks(plugin, manager))
    info = hooks.info()
    if not isinstance(info, EngineInfo):
        raise InvalidInput(f"info() returned {type(info).__name__}, not EngineInfo")
    if info.name != entry.name:
        raise InvalidInput(f"the engine calls itself {info.name!r} but its entry point is {entry.name!r}")
    implemented = frozenset(hook.name for hook in manager.get_hookcallers(plugin) or ())
    return Engine(info, cast("EngineSpec", plugin), implemented, options, manager=manager)


def _reserve_options(plugin: Plugin, shapes: dict[str, tuple[Kind, str]]) -> None:
    """Reserve the names of the plugin's options. Only engines can share one, and only of the same shape."""
    own: dict[str, tuple[Kind, str]] = {}
    for option in plugin.options:
        if option.problem:
            raise InvalidInput(option.problem)
        if option.name in own:
            raise InvalidInput(f"it declares option {option.name!r} twice")
        shape, owner = shapes.get(option.name, (option.shape, plugin.name if plugin.is_engine else ""))
        if option.name in shapes and not owner:
            raise InvalidInput(f"option {option.name!r} has the name of one of hasteward's own settings")
        if owner and not plugin.is_engine:
            raise InvalidInput(f"option {option.name!r} has the name of an option of engine {owner}")
        if shape is not option.shape:
            raise InvalidInput(
                f"option {option.name!r} is {option.shape.value} here and {shape.value} for engine {owner}"
            )
        own[option.name] = (shape, owner)
    shapes.update(own)
