"""Find the commands of all plugins, and the settings that each accepts."""

from __future__ import annotations

import contextlib
import functools
from collections.abc import Callable, Iterator, Mapping
from dataclasses import replace
from itertools import chain
from typing import Any

from hasteward.cli.command import Command, import_target, with_mode
from hasteward.cli.shared import BASIC, CLUSTER, REPOSITORY, SHARED
from hasteward.cli.shared.output import QUIET
from hasteward.config.setting import Setting, engine_settings, setting_of
from hasteward.domain.errors import InvalidInput
from hasteward.domain.suggestion import Suggestion
from hasteward.hookspecs import CommandSpec
from hasteward.plugins import Plugins, built_in, installed_entry_points, load, switched_off


class Catalog:
    """The commands of all plugins, and their settings.

    `plugins` returns all plugins. It is called only if the built-in plugins do not answer a question, because
    looking for entry points takes longer than a quick command.
    """

    def __init__(self, plugins: Callable[[], Plugins] = built_in) -> None:
        """Create the catalog. `plugins` loads all plugins; that is slow, so it is called only if needed."""
        self.plugins = functools.cache(plugins)
        #: imports a command; None if it does not exist, or is a function that parses its arguments itself
        self.find = functools.cache(self._import)

    def _specs(self) -> Iterator[CommandSpec]:
        """Yield the built-in commands first, so that a search which ends early loads no other plugins."""
        yield from built_in().commands
        yield from self.plugins().commands

    def specs(self) -> dict[str, CommandSpec]:
        """Return the declarations of all commands by name, without importing the commands."""
        return {spec.name: spec for spec in self._specs()}

    def spec(self, name: str) -> CommandSpec | None:
        """Return the declaration of the command `name`; None if there is no such command."""
        return next((spec for spec in self._specs() if spec.name == name), None)

    def named_by(self, words: list[str]) -> str:
        """Return the command whose name or alias is the first one or two `words`; "" if there is none."""
        candidates = {" ".join(words[:1]), " ".join(words[:2])}
        for spec in self._specs():
            if candidates & {spec.name, *spec.aliases}:
                return spec.name
        return ""

    def is_observed(self, words: list[str]) -> bool:
        """Return whether observers, such as notifications and run records, follow this command line."""
        spec = self.spec(self.named_by(words))
        if spec is None:
            return False
        # only built-in commands have several forms, and importing a plugin's command may fail
        command = self.find(spec.name) if spec in built_in().commands else None
        return command.form_with(words).observed if command else spec.observed

    def is_group(self, word: str) -> bool:
        """Return whether `word` begins two-word commands, as ``get`` does. The first match decides."""
        for spec in self._specs():
            if spec.name == word:
                return False
            if spec.name.startswith(f"{word} "):
                return True
        return False

    def target(self, spec: CommandSpec) -> Any:
        """Import the `Command`, or the function of a command."""
        try:
            return import_target(spec.target)
        except (ImportError, AttributeError) as error:
            raise InvalidInput(
                f"the command {spec.name!r} of a plugin cannot be loaded: {error}",
                hint="install the plugin again, or tell its author",
                code="plugin.command",
            ) from error

    def _import(self, name: str) -> Command | None:
        """Import a command, and merge in the modes that other plugins declare under the same name.

        A mode is a flag that runs another plugin's command, as in ``serve --local``. Returns None if the
        command does not exist, or is a function that parses its arguments itself.
        """
        spec = self.spec(name)
        if spec is None:
            return None
        command = self._load_command(spec)
        if command is None or spec.mode is None:
            return command
        modes: list[CommandSpec] = []
        for plugin in (*built_in().loaded, *self.plugins().loaded):
            modes.extend(other for other in plugin.commands if other.name == name and other not in modes)
        for other in modes:
            if other.mode and other.mode != spec.mode:
                command = with_mode(command, other.mode, self._load_command(other) or command)
        return command

    def _load_command(self, spec: CommandSpec) -> Command | None:
        """Import the command of `spec`, and fill in its settings, help text and engine.

        Returns None for a function that parses its arguments itself. Raises InvalidInput for a bad option.
        """
        if spec.context:
            from hasteward.cli.plugin_command import with_context

            command = with_context(spec, lambda: self.target(spec))
        else:
            target = self.target(spec)
            if not isinstance(target, Command):
                return None
            command = target
        engine = ""
        if spec not in built_in().commands and command.about_cluster:
            engine = self._engine_of(spec)
        for option in command.options:
            if problem := option.problem:
                raise InvalidInput(
                    f"the command {spec.name!r} of a plugin cannot be loaded: {problem}",
                    hint="install the plugin again, or tell its author",
                    code="plugin.command",
                )
        settings = (*map(setting_of, command.options), *command.settings)
        # A command with two forms sets `observed` for each form itself.
        observed = command.observed if command.plain else spec.observed
        return replace(command, settings=settings, help=spec.help, observed=observed, engine=engine)

    def _engine_of(self, spec: CommandSpec) -> str:
        """Return the name of the engine that adds this command; "" if no engine does."""
        return next((name for name, engine in self.plugins().engines.items() if spec in engine.commands), "")

    def __getitem__(self, name: str) -> Command:
        """Import the command `name`. Raise an error if it is unknown, or its plugin is switched off."""
        command = self.find(name)
        if command is None:
            self.plugins().require_command(name)
            raise InvalidInput(
                f"there is no command {name!r}", hint=Suggestion("", help=True), code="command.unknown"
            )
        return command

    def commands(self) -> dict[str, Command]:
        """Import all commands. A broken command is left out here, and fails only when it is used."""
        commands = {}
        for name in self.specs():
            with contextlib.suppress(Exception):
                commands[name] = self[name]
        return commands

    def settings_of(self, name: str) -> list[Setting]:
        """Return every setting that a command accepts, except the options of engines."""
        command = self[name]
        if command.every_setting:
            return self.every_setting()
        settings = [*command.settings, *BASIC]
        if command.observed:
            own_names = {setting.name for setting in command.settings}
            for setting in plugin_settings(self.plugins()):
                applies = not setting.verbs or name in setting.verbs
                if applies and setting.name not in own_names:
                    settings.append(setting)
        if QUIET not in command.settings and self._has_other_quiet(name, settings):
            settings.remove(QUIET)
        if command.own_flags:
            settings = [_beside_program(setting, command) for setting in settings]
        return list(dict.fromkeys(settings))

    def _has_other_quiet(self, name: str, settings: list[Setting]) -> bool:
        """Return whether a plugin or engine gives the command `name` its own ``--quiet`` or ``-q``."""
        options = [setting for setting in settings if setting != QUIET]
        if self[name].about_cluster:
            of_engines = chain.from_iterable(engine_settings(self.plugins().options).values())
            options += [option for option in of_engines if not option.verbs or name in option.verbs]
        return any(
            option.name == QUIET.name or option.flag == QUIET.flag or option.short == QUIET.short
            for option in options
        )

    def every_setting(self) -> list[Setting]:
        """Return the settings of all commands. If several have the same name, the first is kept."""
        of_commands = list(chain.from_iterable(command.settings for command in self.commands().values()))
        by_name: dict[str, Setting] = {}
        for setting in (*CLUSTER, *REPOSITORY, *of_commands, *BASIC, *plugin_settings(self.plugins())):
            by_name.setdefault(setting.name, setting)
        return list(by_name.values())

    def file_settings(self) -> list[Setting]:
        """Return the settings that a configuration file may contain, even for disabled built-in plugins.

        Otherwise switching a plugin off would make its keys in the file an error.
        """
        dormant = self.plugins().dormant()
        settings = self.every_setting()
        for plugin in dormant.loaded:
            for spec in plugin.commands if plugin.is_installed else ():
                if command := self._load_command(spec):
                    settings.extend(setting for setting in command.settings if setting.in_file)
        return settings + plugin_settings(dormant)

    def engine_options(self, name: str) -> Mapping[str, tuple[Setting, ...]]:
        """Return the options that each engine adds to the command `name`, if it works on one cluster."""
        command = self[name]
        if not command.about_cluster:
            return {}
        taken_names = {setting.name for setting in self.settings_of(name)}

        def is_accepted(option: Setting) -> bool:
            applies = not option.verbs or name in option.verbs or command.every_setting
            return applies and option.name not in taken_names

        return {
            engine: tuple(filter(is_accepted, options))
            for engine, options in engine_settings(self.plugins().options).items()
            if command.engine in {"", engine}
        }


def _beside_program(setting: Setting, command: Command) -> Setting:
    """Return a setting as it applies to a command that leaves other flags and its output to a program."""
    if setting.name in {"output", "report"}:
        return replace(setting, has_flag=False, env=(), in_file=False)
    return setting if setting.flag in command.own_flags else replace(setting, has_flag=False, short="")


def plugin_settings(plugins: Plugins) -> list[Setting]:
    """Return the options of all plugins except engines, as settings."""
    settings: list[Setting] = []
    for plugin in plugins.loaded:
        if not plugin.is_engine:
            settings.extend(setting_of(option, plugin=plugin.name) for option in plugin.options)
    return settings


def installed() -> Catalog:
    """Return the catalog of the installed commands, for code that belongs to no run."""
    return _installed(switched_off())


@functools.cache
def _installed(_off: frozenset[str]) -> Catalog:
    """Build the catalog once for each set of disabled plugins; the argument is only the cache key."""
    return Catalog(lambda: load(installed_entry_points(), SHARED, after=built_in()))
