"""Load all plugins, and look up their engines and commands."""

from __future__ import annotations

import functools
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, NamedTuple

import pluggy

from hasteward.domain.errors import InvalidInput
from hasteward.domain.option import OptionSpec, Value
from hasteward.domain.suggestion import Hint, ShellCommand, Suggestion
from hasteward.hookspecs import (
    ENGINE_GROUP,
    CommandSpec,
)
from hasteward.plugins.bundled import (
    OPTIONAL_PROJECTS,
    BuiltInEntryPoint,
    Bundle,
    absent_groups,
    bundle,
)
from hasteward.plugins.conflicts import distinct_commands, initial_reservations, reserve_options
from hasteward.plugins.declarations import CORE_HOOKS, Declarations, with_hooks_of
from hasteward.plugins.engine import Engine, new_engine
from hasteward.plugins.entry_points import DISABLE_VARIABLE, EntryPoint, plugin_and_group_names, switched_off
from hasteward.plugins.manager import call_hook, implements_hook, register
from hasteward.plugins.plugin import Broken, Observer, Plugin

#: This hint names no distribution, because pip would look for it in a public index.
INSTALL_AN_ENGINE = "install hasteward from the root of its repository, which brings every engine"


@dataclass(frozen=True, slots=True)
class Plugins:
    """All installed plugins.

    `clashes` are the commands that were left out because their names are taken. `off` are the entry points
    that are switched off or were left out of the build, and are therefore not loaded.
    """

    engines: Mapping[str, Engine]
    broken: tuple[Broken, ...]
    commands: tuple[CommandSpec, ...]
    observers: tuple[Observer, ...] = ()
    loaded: tuple[Plugin, ...] = ()
    clashes: tuple[Broken, ...] = ()
    off: tuple[EntryPoint, ...] = ()
    #: the hooks that these plugins may implement
    declared: Declarations = field(default_factory=lambda: CORE_HOOKS)

    def collect(self, hook: str, **kwargs: Any) -> list[Any]:
        """Call a hook on each plugin in turn, and return the results that are not None."""
        results = [plugin.call(hook, **kwargs) for plugin in self.loaded]
        return [result for result in results if result is not None]

    def ask(self, name: str, hook: str, what: str, /, **kwargs: Any) -> Any:
        """Call a hook of the plugin `name`, without which `what` cannot be done.

        Raises InvalidInput if that plugin is not loaded.
        """
        for plugin in self.loaded:
            if plugin.name == name:
                return plugin.call(hook, **kwargs)
        self.require(name, what)
        raise InvalidInput(
            f"{what} needs the plugin {name}, which is not installed",
            hint="install it",
            code="plugin.disabled",
        )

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
        failures = [broken for broken in self.broken if broken.name == name]
        # Nobody knows which plugins a damaged project has, so any of them may be the one that is needed.
        failures += [broken for broken in self.broken if broken.is_project]
        return next(iter(failures), None)

    def require(self, name: str, what: str) -> None:
        """Raise InvalidInput if the plugin is switched off or could not be loaded.

        `what` is the setting or guard that needs the plugin.
        """
        self.require_switched_on(name, what)
        if broken := self._load_failure(name):
            raise InvalidInput(
                f"{what} needs the plugin {name}, which cannot be loaded: {broken.reason}",
                hint=Hint("install it again; to see all that is broken: ", Suggestion("plugins")),
                code="plugin.broken",
            )

    def require_switched_on(self, name: str, what: str) -> None:
        """Raise InvalidInput if the plugin is switched off. `what` names the thing that needs the plugin.

        Unlike in `require`, a broken plugin passes: a backup or a restore must not wait until it is fixed.
        """
        for entry in self.off:
            if entry.name != name:
                continue
            if isinstance(entry, BuiltInEntryPoint) and not entry.is_installed:
                raise InvalidInput(
                    f"{what} needs the plugin {entry.project}, which is not installed",
                    hint=f"install hasteward again, and leave {entry.project} out of the setting without=",
                    code="plugin.disabled",
                )
            disabled_as = min(plugin_and_group_names(entry) & switched_off(), default=name)
            raise InvalidInput(
                f"{what} needs the plugin {disabled_as}, which is switched off",
                hint=f"remove {disabled_as} from {DISABLE_VARIABLE}",
                code="plugin.disabled",
            )

    def kind(self, engine: str, options: Mapping[str, Value], stored_format: str = "") -> str:
        """Return the kind of database to display for a cluster with these options or this backup format.

        An engine declares either a fixed text or, if it serves several kinds, a function that tells them
        apart. The default is the name of the engine.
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
        unknown = switched_off() - frozenset(OPTIONAL_PROJECTS)
        for entry in self.off:
            unknown -= plugin_and_group_names(entry)
        if unknown:
            raise InvalidInput(
                f"{DISABLE_VARIABLE}: there is no plugin or group {min(unknown)!r}",
                hint=ShellCommand("env", "-u", DISABLE_VARIABLE, "hasteward", "plugins"),
                code="plugin.unknown",
            )

    def dormant(self) -> Plugins:
        """Load the built-in plugins that are switched off, to see which commands and options they declare.

        An error can then name the plugin to switch on. Other switched-off plugins are never imported.
        """
        entry_points = tuple(entry for entry in self.off if isinstance(entry, BuiltInEntryPoint))
        return _load_built_in(Bundle(entry_points), frozenset(), is_dormant=True)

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
                hint=Suggestion("engines"),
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
            hint=Suggestion("engines"),
            code="engine.unknown",
        )


NO_PLUGINS = Plugins({}, (), ())


def built_in() -> Plugins:
    """Load only the built-in plugins.

    They need no search for entry points, which takes longer than a quick command.
    """
    return _load_built_in(bundle(), switched_off() | absent_groups())


@functools.cache
def _load_built_in(plugins: Bundle, disabled: frozenset[str], *, is_dormant: bool = False) -> Plugins:
    """Load built-in plugins, except the `disabled` plugins and groups.

    Dormant plugins may implement the hooks that the others declare.
    """
    damaged = tuple(
        Broken(project, f"hasteward_{project}", reason, is_project=True)
        for project, reason in plugins.damaged
    )
    before = replace(NO_PLUGINS, broken=damaged, declared=built_in().declared if is_dormant else CORE_HOOKS)
    return _load(plugins.entry_points, reserved=(), after=before, disabled=disabled)


def load(
    entry_points: Iterable[EntryPoint], reserved: Collection[str] = (), *, after: Plugins = NO_PLUGINS
) -> Plugins:
    """Load every entry point, in addition to the already loaded plugins `after`.

    If two engines have the same name, neither is used. `reserved` are the names of core's own settings, which
    a plugin cannot use for its options.
    """
    declared = {**built_in().declared, **after.declared}
    ordered = sorted(entry_points, key=lambda entry: entry.name)
    return _load(ordered, reserved, replace(after, declared=declared), switched_off())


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
    # All plugins are imported first, because one may implement a hook that a later one declares.
    imported = _import_all(enabled, after.declared)
    broken += imported.broken
    for entry, implementation, manager in imported.plugins:
        try:
            plugin = Plugin(entry, manager, imported.declared)
            engine = new_engine(entry, implementation, manager, plugin.options) if plugin.is_engine else None
            reserve_options(plugin, reservations)
        except (Exception, SystemExit) as error:  # noqa: BLE001  third-party code can raise anything
            broken.append(_broken(entry, error))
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
        declared=imported.declared,
    )


class _Imported(NamedTuple):
    """Plugins whose hooks are not checked yet, those that have failed, and all hooks that exist with them."""

    plugins: list[tuple[EntryPoint, object, pluggy.PluginManager]]
    broken: list[Broken]
    declared: Declarations


def _import_all(entry_points: Sequence[EntryPoint], declared: Declarations) -> _Imported:
    """Import each plugin, and add the hooks that it declares to those `declared` so far."""
    plugins = []
    broken = []
    names = [entry.name for entry in entry_points if entry.group == ENGINE_GROUP]
    for entry in entry_points:
        try:
            if entry.group == ENGINE_GROUP and names.count(entry.name) > 1:
                raise InvalidInput(f"{names.count(entry.name)} installed engines are called {entry.name!r}")
            implementation, manager = register(entry)
            if implements_hook(manager, "hookspecs"):
                declared = with_hooks_of(declared, call_hook(manager, "hookspecs", {}) or (), entry.name)
        except (Exception, SystemExit) as error:  # noqa: BLE001  third-party code can raise anything
            broken.append(_broken(entry, error))
        else:
            plugins.append((entry, implementation, manager))
    return _Imported(plugins, broken, declared)


def _broken(entry: EntryPoint, error: BaseException) -> Broken:
    reason = f"{type(error).__name__}: {error}"
    return Broken(entry.name, entry.value, reason, is_engine=entry.group == ENGINE_GROUP)
