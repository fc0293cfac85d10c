"""Find the commands of all plugins, and the settings that each accepts."""

from __future__ import annotations

import contextlib
import functools
from collections.abc import Callable, Iterator, Mapping
from dataclasses import replace
from typing import Any

from hasteward.cli.command import Command, imported, with_mode
from hasteward.cli.shared import BASIC, CLUSTER, REPOSITORY, SHARED
from hasteward.config.setting import Setting, engine_settings, setting_of
from hasteward.domain.errors import InvalidInput
from hasteward.hookspecs import CommandSpec
from hasteward.plugins import Plugins, built_in, installed_entry_points, load, switched_off


class Catalog:
    """`plugins` returns all plugins. It is called only if our own do not answer a question, because looking
    for entry points takes longer than a quick command.
    """

    def __init__(self, plugins: Callable[[], Plugins] = built_in) -> None:
        self.plugins = functools.cache(plugins)
        #: imports a command; None if it does not exist, or is a function that parses its arguments itself
        self.find = functools.cache(self._import)

    def _specs(self) -> Iterator[CommandSpec]:
        yield from built_in().commands
        yield from self.plugins().commands

    def specs(self) -> dict[str, CommandSpec]:
        """All commands by name."""
        return {spec.name: spec for spec in self._specs()}

    def spec(self, name: str) -> CommandSpec | None:
        """The command with this name."""
        return next((spec for spec in self._specs() if spec.name == name), None)

    def named_by(self, words: list[str]) -> str:
        """The name of the command that the words begin with, also by an alias; "" if there is none."""
        typed = {" ".join(words[:1]), " ".join(words[:2])}
        named = (spec.name for spec in self._specs() if not typed.isdisjoint({spec.name, *spec.aliases}))
        return next(named, "")

    def is_observed(self, words: list[str]) -> bool:
        """Whether observers are told of the run of this command line."""
        spec = self.spec(self.named_by(words))
        if spec is None:
            return False
        # only our own commands have several forms, and that of a plugin may fail to be imported
        command = self.find(spec.name) if spec in built_in().commands else None
        return command.form_with(words).observed if command else spec.observed

    def is_group(self, word: str) -> bool:
        """Whether there are commands of two words that begin with this one."""
        first = next((spec.name for spec in self._specs() if f"{spec.name} ".startswith(f"{word} ")), word)
        return first != word

    def target(self, spec: CommandSpec) -> Any:
        """Import the `Command`, or the function of a command."""
        try:
            return imported(spec.target)
        except (ImportError, AttributeError) as error:
            raise InvalidInput(
                f"the command {spec.name!r} of a plugin cannot be loaded: {error}", code="plugin.command"
            ) from error

    def _import(self, name: str) -> Command | None:
        spec = self.spec(name)
        if spec is None or (command := self._declared(spec)) is None:
            return None
        plugins = () if spec.mode is None else (*built_in().loaded, *self.plugins().loaded)
        for other in dict.fromkeys(other for plugin in plugins for other in plugin.commands if other.mode):
            if other.name == name and other.mode and other.mode != spec.mode:
                command = with_mode(command, other.mode, self._declared(other) or command)
        return command

    def _declared(self, spec: CommandSpec) -> Command | None:
        if spec.context:
            from hasteward.cli.contributed import with_context

            command = with_context(spec, lambda: self.target(spec))
        elif not isinstance(command := self.target(spec), Command):
            return None
        engine = "" if spec in built_in().commands or not command.about_cluster else self._engine_of(spec)
        if problem := next((option.problem for option in command.options if option.problem), ""):
            raise InvalidInput(
                f"the command {spec.name!r} of a plugin cannot be loaded: {problem}", code="plugin.command"
            )
        settings = (*map(setting_of, command.options), *command.settings)
        observed = command.observed if command.plain else spec.observed
        return replace(command, settings=settings, help=spec.help, observed=observed, engine=engine)

    def _engine_of(self, spec: CommandSpec) -> str:
        return next((name for name, one in self.plugins().engines.items() if spec in one.commands), "")

    def __getitem__(self, name: str) -> Command:
        if (command := self.find(name)) is None:
            self.plugins().require_command(name)
            raise InvalidInput(
                f"there is no command {name!r}", hint="hasteward --help", code="command.unknown"
            )
        return command

    def commands(self) -> dict[str, Command]:
        """Import all commands. One that cannot be imported fails only when it is used."""
        found = {}
        for name in self.specs():
            with contextlib.suppress(Exception):
                found[name] = self[name]
        return found

    def settings_of(self, name: str) -> list[Setting]:
        """Every setting that a command accepts, except the options of engines."""
        command = self[name]
        if command.every_setting:
            return self.every_setting()
        added = plugin_settings(self.plugins()) if command.observed else []
        own = {one.name for one in command.settings}
        added = [one for one in added if (not one.verbs or name in one.verbs) and one.name not in own]
        return list(dict.fromkeys((*command.settings, *BASIC, *added)))

    def every_setting(self) -> list[Setting]:
        """The settings of all commands; of those with the same name, the first."""
        own = [one for command in self.commands().values() for one in command.settings]
        found: dict[str, Setting] = {}
        for one in (*CLUSTER, *REPOSITORY, *own, *BASIC, *plugin_settings(self.plugins())):
            found.setdefault(one.name, one)
        return list(found.values())

    def file_settings(self) -> list[Setting]:
        """What a configuration file may have: also the keys of our plugins that are switched off."""
        dormant = self.plugins().dormant()
        commands = filter(
            None, (self._declared(spec) for plugin in dormant.loaded for spec in plugin.commands)
        )
        theirs = (setting for command in commands for setting in command.settings if setting.in_file)
        return [*self.every_setting(), *theirs, *plugin_settings(dormant)]

    def engine_options(self, name: str) -> Mapping[str, tuple[Setting, ...]]:
        """The options that each engine adds to a command: by default to every command on one cluster."""
        command = self[name]
        if not command.about_cluster:
            return {}
        taken = {one.name for one in self.settings_of(name)}
        return {
            engine: tuple(
                one
                for one in settings
                if (not one.verbs or name in one.verbs or command.every_setting) and one.name not in taken
            )
            for engine, settings in engine_settings(self.plugins().options).items()
            if command.engine in {"", engine}
        }


def plugin_settings(plugins: Plugins) -> list[Setting]:
    """The options of all plugins that are no engines."""
    others = (plugin for plugin in plugins.loaded if not plugin.is_engine)
    return [setting_of(one, plugin=plugin.name) for plugin in others for one in plugin.options]


def installed() -> Catalog:
    """The commands that are installed here, for code that belongs to no run."""
    return _installed(switched_off())


@functools.cache
def _installed(_off: frozenset[str]) -> Catalog:
    return Catalog(lambda: load(installed_entry_points(), SHARED, after=built_in()))
