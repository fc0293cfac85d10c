"""Find the observers of a run, in the same way whichever front has started it."""

from __future__ import annotations

import os
from collections.abc import Iterator, Mapping
from typing import TYPE_CHECKING

from hasteward.config.file import ConfigFile
from hasteward.config.resolve import Origin, Resolved, resolve_job
from hasteward.config.setting import setting_of
from hasteward.domain.errors import HastewardError, Refused
from hasteward.domain.events import Warned
from hasteward.hookspecs import PLUGIN_GROUP, ObserverSpec, hookimpl
from hasteward.plugins import DISABLE_VARIABLE, Observer, Plugin, Plugins, built_in, load, observer

if TYPE_CHECKING:
    from hasteward.app.recorder import Recorder
    from hasteward.app.world import World
    from hasteward.domain.option import Value
    from hasteward.domain.run import RunInfo


def observers_of(
    run: RunInfo, world: World, plugins: Plugins, recorder: Recorder, engine_options: Mapping[str, Value]
) -> Iterator[Observer]:
    """The plugins that observe, then the observers that plugins make from their options. Raises
    InvalidInput.
    """
    if not run.part_of:
        refuse_unserved(world, plugins)
    yield from _observing_plugins(run, world, plugins, recorder)
    for plugin in plugins.loaded:
        if "observers" in plugin.hooks and (not plugin.is_engine or plugin.name == run.engine):
            options = {}
            for option in options_of(plugin, world):
                name = option.setting.name
                for secret in option.secrets:
                    recorder.hide(secret)
                if not option.setting.verbs or run.verb in option.setting.verbs:
                    options[name] = (
                        engine_options.get(name, option.value) if plugin.is_engine else option.value
                    )
            try:
                yield from plugin.observers(options, recorder.detail, of_part=bool(run.part_of))
            except Exception as error:
                if plugin.is_built_in or isinstance(error, HastewardError):
                    raise
                reason = f"observers(): {type(error).__name__}: {error}"
                yield observer(plugin.name, _Faulty(plugin.name, reason))


def _observing_plugins(
    run: RunInfo, world: World, plugins: Plugins, recorder: Recorder
) -> Iterator[Observer]:
    """Loaded anew, so that runs which overlap do not share the state of an observer.

    Nobody knows what a broken plugin would have vetoed or kept. A deletion can wait for its repair, and a
    backup or a restore cannot. The guards of our own plugins are known, and call `Plugins.require`.
    """
    entries = [entry for entry in world.entry_points() if entry.group == PLUGIN_GROUP]
    reloaded = load(entries)
    installed_origins = {entry.value for entry in entries}
    command = plugins.command(run.verb)
    # only `plugins` knows of options whose names are taken
    for broken in dict.fromkeys((*reloaded.broken, *plugins.broken)):
        if broken.is_engine:
            continue
        if command and command.deletes and broken.origin in installed_origins:
            reason = f"it cannot be loaded, and may protect what would be deleted: {broken.reason}"
            yield observer(broken.name, _Faulty(broken.name, reason))
        else:
            text = f"the plugin {broken.name} cannot be loaded and is not notified: {broken.reason}"
            recorder.emit(Warned("plugin.broken", text))
    yield from reloaded.observers


class _Faulty(ObserverSpec):
    """Stops the run for a plugin that cannot observe it: by a veto, which the other observers report."""

    def __init__(self, name: str, reason: str) -> None:
        self._name, self._reason = name, reason

    @hookimpl
    def before_run(self, run: RunInfo) -> None:
        raise Refused(
            f"the plugin {self._name} cannot observe this {run.verb}: {self._reason}",
            hint=f"repair it, or add {self._name} to {DISABLE_VARIABLE}",
            code="hook.plugin",
        )


def check_own_observers(world: World, plugins: Plugins) -> None:
    """Raise the InvalidInput with which the options of our own plugins would stop every run."""
    refuse_unserved(world, plugins)
    for plugin in built_in().loaded:
        if options := {option.setting.name: option.value for option in options_of(plugin, world)}:
            plugin.observers(options, lambda _line: None)


def refuse_unserved(world: World, plugins: Plugins) -> None:
    """Raise InvalidInput if an option of one of our plugins is set, but that plugin is switched off."""
    for plugin in plugins.dormant().loaded:
        for option in options_of(plugin, world):
            if option.origin is not Origin.DEFAULT and option.value:
                plugins.require(plugin.name, f"{option.setting.name} ({option.place})")


def options_of(plugin: Plugin, world: World) -> tuple[Resolved, ...]:
    """A plugin's options as the command of this process has them, else from the environment and its file."""
    given, file = (world.settings.all(), world.settings.file) if world.settings else ((), ConfigFile())
    owner = {"engine" if plugin.is_engine else "plugin": plugin.name}
    settings = [setting_of(option, **owner) for option in plugin.options]
    known = {option.setting.name: option for option in given if option.setting in settings}
    return resolve_job(settings, known, os.environ, file).all()
