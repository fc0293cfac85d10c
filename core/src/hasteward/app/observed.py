"""Find the observers of a run, in the same way whichever front has started it."""

from __future__ import annotations

import os
from collections.abc import Iterator, Mapping
from typing import TYPE_CHECKING

from hasteward.config.file import ConfigFile
from hasteward.config.resolve import Origin, Resolved, resolve_job
from hasteward.config.setting import setting_of
from hasteward.domain.events import Warned
from hasteward.hookspecs import PLUGIN_GROUP
from hasteward.plugins import Observer, Plugin, Plugins, load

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
    # anew, so that runs which overlap do not share the state of an observer
    found = load(entry for entry in world.entry_points() if entry.group == PLUGIN_GROUP)
    for broken in found.broken:
        text = f"the plugin {broken.name} cannot be loaded and is not notified: {broken.reason}"
        recorder.emit(Warned("plugin.broken", text))
    yield from found.observers
    for plugin in plugins.loaded:
        if "observers" in plugin.hooks and (not plugin.is_engine or plugin.name == run.engine):
            options = {}
            for option in _options(plugin, world):
                name = option.setting.name
                for secret in option.secrets:
                    recorder.hide(secret)
                if not option.setting.verbs or run.verb in option.setting.verbs:
                    options[name] = (
                        engine_options.get(name, option.value) if plugin.is_engine else option.value
                    )
            yield from plugin.observers(options, recorder.detail, of_part=bool(run.part_of))


def refuse_unserved(world: World, plugins: Plugins) -> None:
    """Raise InvalidInput if an option of one of our plugins is set, but that plugin is switched off."""
    for plugin in plugins.dormant().loaded:
        for option in _options(plugin, world):
            if option.origin is not Origin.DEFAULT and option.value:
                plugins.require(plugin.name, f"{option.setting.name} ({option.place})")


def _options(plugin: Plugin, world: World) -> tuple[Resolved, ...]:
    """As the command of this process has them; the others from the environment and its file."""
    given, file = (world.settings.all(), world.settings.file) if world.settings else ((), ConfigFile())
    owner = {"engine" if plugin.is_engine else "plugin": plugin.name}
    settings = [setting_of(option, **owner) for option in plugin.options]
    known = {option.setting.name: option for option in given if option.setting in settings}
    return resolve_job(settings, known, os.environ, file).all()
