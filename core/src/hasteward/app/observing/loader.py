"""Find the observers of a run, in the same way for the command line and for every other caller."""

from __future__ import annotations

import os
from collections.abc import Iterator, Mapping
from dataclasses import replace
from typing import TYPE_CHECKING

from hasteward.config.file import ConfigFile
from hasteward.config.resolve import Origin, Resolved, resolve_job
from hasteward.config.setting import setting_of
from hasteward.domain.errors import HastewardError, Refused
from hasteward.domain.events import Warned
from hasteward.hookspecs import PLUGIN_GROUP, ObserverHooks, hookimpl
from hasteward.plugins import (
    DISABLE_VARIABLE,
    NO_PLUGINS,
    Observer,
    Plugin,
    Plugins,
    built_in,
    load,
    observer,
)

if TYPE_CHECKING:
    from hasteward.app.recorder import Recorder
    from hasteward.app.world import World
    from hasteward.domain.option import Value
    from hasteward.domain.run import RunInfo


def observers_of(
    run: RunInfo, world: World, plugins: Plugins, recorder: Recorder, engine_options: Mapping[str, Value]
) -> Iterator[Observer]:
    """Yield the plugins that observe runs, then the observers that plugins create from their options.

    A third-party plugin that crashes here is replaced by an observer that vetoes the run. `run.part_of` is
    set for an inner run, such as one job of ``hasteward run``. Raises InvalidInput for invalid options.
    """
    if not run.part_of:
        refuse_disabled_options(world, plugins)
    yield from _observing_plugins(run, world, plugins, recorder)
    for plugin in plugins.loaded:
        if "observers" not in plugin.hooks:
            continue
        if plugin.is_engine and plugin.name != run.engine:
            continue
        options = _observer_options(plugin, run, world, recorder, engine_options)
        try:
            yield from plugin.observers(options, recorder.detail, of_part=bool(run.part_of))
        except Exception as error:
            if plugin.is_built_in or isinstance(error, HastewardError):
                raise
            reason = f"observers(): {type(error).__name__}: {error}"
            yield observer(plugin.name, _BrokenPluginVeto(plugin.name, reason))


def _observer_options(
    plugin: Plugin, run: RunInfo, world: World, recorder: Recorder, engine_options: Mapping[str, Value]
) -> dict[str, Value]:
    """Return the options from which a plugin creates its observers: those that apply to this command.

    For an engine, the run's own `engine_options` take precedence. The secrets in all of the plugin's options
    are registered with the `recorder`, which masks them in the output.
    """
    options = {}
    for option in options_of(plugin, world):
        for secret in option.secrets:
            recorder.hide(secret)
        if option.setting.verbs and run.verb not in option.setting.verbs:
            continue
        name = option.setting.name
        options[name] = engine_options.get(name, option.value) if plugin.is_engine else option.value
    return options


def _observing_plugins(
    run: RunInfo, world: World, plugins: Plugins, recorder: Recorder
) -> Iterator[Observer]:
    """Yield the plugins that observe runs, loaded anew so that overlapping runs share no state.

    A third-party plugin that cannot be loaded might have protected data, so a stand-in vetoes commands that
    delete. Other commands only get a warning, because a backup or a restore cannot wait for the fix. A broken
    built-in plugin needs no stand-in: the code that relies on it calls `Plugins.require`.
    """
    entries = [entry for entry in world.entry_points() if entry.group == PLUGIN_GROUP]
    reloaded = load(entries, after=replace(NO_PLUGINS, declared=plugins.declared))
    installed_origins = {entry.value for entry in entries}
    command = plugins.command(run.verb)
    # `plugins.broken` adds the plugins that were rejected because an option's name is already taken
    for broken in dict.fromkeys((*reloaded.broken, *plugins.broken)):
        if broken.is_engine:
            continue
        if command and command.deletes and broken.origin in installed_origins:
            reason = f"it cannot be loaded, and may protect what would be deleted: {broken.reason}"
            yield observer(broken.name, _BrokenPluginVeto(broken.name, reason))
        else:
            text = f"the plugin {broken.name} cannot be loaded and is not notified: {broken.reason}"
            recorder.emit(Warned("plugin.broken", text))
    yield from reloaded.observers


class _BrokenPluginVeto(ObserverHooks):
    """Stands in for a plugin that cannot observe the run. It vetoes the run, which other observers report."""

    def __init__(self, name: str, reason: str) -> None:
        self._name = name
        self._reason = reason

    @hookimpl
    def before_run(self, run: RunInfo) -> None:
        raise Refused(
            f"the plugin {self._name} cannot observe this {run.verb}: {self._reason}",
            hint=f"repair it, or add {self._name} to {DISABLE_VARIABLE}",
            code="hook.plugin",
        )


def check_own_observers(world: World, plugins: Plugins) -> None:
    """Create the built-in observers once and discard them, only to validate their options.

    A service thus raises InvalidInput at its start, instead of failing in every later run.
    """
    refuse_disabled_options(world, plugins)
    for plugin in built_in().loaded:
        if options := {option.setting.name: option.value for option in options_of(plugin, world)}:
            plugin.observers(options, lambda _line: None)


def refuse_disabled_options(world: World, plugins: Plugins) -> None:
    """Raise InvalidInput if the user has set an option of a built-in plugin that is switched off.

    Otherwise the option, such as a hook program, would be ignored silently.
    """
    for plugin in plugins.dormant().loaded:
        for option in options_of(plugin, world):
            if option.origin is not Origin.DEFAULT and option.value:
                plugins.require(plugin.name, f"{option.setting.name} ({option.place})")


def options_of(plugin: Plugin, world: World) -> tuple[Resolved, ...]:
    """Return the values of a plugin's options.

    Values that the running command has already resolved, such as its flags, are reused. The other options are
    read from the environment and the configuration file.
    """
    command_values = world.settings.all() if world.settings else ()
    file = world.settings.file if world.settings else ConfigFile()
    if plugin.is_engine:
        settings = [setting_of(option, engine=plugin.name) for option in plugin.options]
    else:
        settings = [setting_of(option, plugin=plugin.name) for option in plugin.options]
    resolved = {value.setting.name: value for value in command_values if value.setting in settings}
    return resolve_job(settings, resolved, os.environ, file).all()
