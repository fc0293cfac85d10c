"""Determine the value of each setting, from its flag, the environment, the file or its default."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from enum import StrEnum
from itertools import chain

from hasteward.config.file import ConfigFile, read, require_in_file
from hasteward.config.setting import Kind, Setting, Value
from hasteward.config.values import from_text, from_toml
from hasteward.domain.errors import InvalidInput, SettingMissing
from hasteward.domain.hosts.command_secrets import masked_text, masked_words
from hasteward.domain.text import without_passwords

#: printed instead of a secret
HIDDEN = "***"


class Origin(StrEnum):
    """Where a value comes from, highest priority first."""

    FLAG = "flag"
    #: a table of the configuration file for one cluster, repository or job
    TABLE = "table"
    ENVIRONMENT = "environment"
    FILE = "file"
    DEFAULT = "default"

    @property
    def is_particular(self) -> bool:
        """Whether the value applies only to this run, so that suggested commands must repeat it."""
        return self in {Origin.FLAG, Origin.TABLE}


@dataclass(frozen=True, slots=True)
class Resolved:
    """A value and its origin. `place` names the flag, table, variable or file."""

    setting: Setting
    value: Value
    origin: Origin
    place: str = ""
    #: the name of the table, if it comes from one
    table: str = ""
    #: whether a flag has named that table
    by_flag: bool = False
    #: the value in a table that a flag has overridden
    overridden: Value = None

    @property
    def secrets(self) -> tuple[str, ...]:
        """The texts that must not be printed."""
        if not (self.setting.secret and self.value):
            return ()
        return self.value if isinstance(self.value, tuple) else (str(self.value),)

    @property
    def shown(self) -> Value:
        """The value, or ``***`` for a secret that is set."""
        if self.setting.secret and self.value:
            return HIDDEN
        if self.setting.is_command and self.value:
            return masked_words(self.value) if isinstance(self.value, tuple) else masked_text(str(self.value))
        return without_passwords(self.value) if isinstance(self.value, str) else self.value


Given = Mapping[str, str | bool | tuple[str, ...] | None]


class Settings:
    """The settings of one run by name. Reading a setting that the command does not have is a bug.

    `of_repository` are the settings with which its repository is opened, if that has a table of its own.
    """

    def __init__(
        self, resolved: Iterable[Resolved], file: ConfigFile, of_repository: Settings | None = None
    ) -> None:
        """Index the values by name. Of two values for one setting, the later wins.

        `of_repository` are separate settings for opening the repository, whose table can have its own
        `kubeconfig` and `context`. By default they are these settings.
        """
        self._resolved = {value.setting.name: value for value in resolved}
        self.file = file
        self.of_repository = of_repository or self

    def __contains__(self, name: str) -> bool:
        return name in self._resolved

    def all(self) -> tuple[Resolved, ...]:
        """Return every value with its origin, in the order of the settings."""
        return tuple(self._resolved.values())

    def resolved(self, name: str) -> Resolved:
        """Return one value with its origin."""
        return self._resolved[name]

    def text(self, name: str) -> str:
        """Return a text or a choice; "" if it is not set."""
        value = self._resolved[name].value
        return "" if value is None else str(value)

    def required(self, name: str) -> str:
        """Return a text that must be set. Raises InvalidInput, which names the flag and the variable."""
        value = self.text(name)
        if not value:
            setting = self._resolved[name].setting
            raise SettingMissing(
                f"{setting.flag} is required", hint=f"give {setting.ways}", code="setting.missing"
            ).named(name)
        return value

    def options(self) -> dict[str, Value]:
        """Return the options of the selected engine, by name."""
        return {name: option.value for name, option in self._resolved.items() if option.setting.engine}

    def flag(self, name: str) -> bool:
        """Return the value of a boolean setting."""
        return bool(self._resolved[name].value)

    def integer(self, name: str) -> int | None:
        """Return a whole number; None if it is not set."""
        value = self._resolved[name].value
        return value if isinstance(value, int) else None

    def seconds(self, name: str) -> float:
        """Return a number of seconds."""
        value = self._resolved[name].value
        assert isinstance(value, int | float)  # noqa: S101  every such setting has a default
        return float(value)

    def items(self, name: str) -> tuple[str, ...]:
        """Return a list, or the words of a command; empty if the setting is not set."""
        value = self._resolved[name].value
        return value if isinstance(value, tuple) else ()


_NO_ENGINES: Mapping[str, Sequence[Setting]] = {}
_NO_FLAGS: Given = {}


def resolve(
    settings: Iterable[Setting],
    given: Given,
    environ: Mapping[str, str],
    known: Mapping[str, Setting],
    engines: Mapping[str, Sequence[Setting]] = _NO_ENGINES,
) -> Settings:
    """Resolve `settings`, and the options of the engine that they select.

    `known` are all settings that the file may contain, including those of other commands. `engines` are the
    options that each installed engine adds to the command. Raises InvalidInput for invalid values and files,
    and for a flag of another engine.
    """
    config = _resolve_setting(known["config"], given, environ, ConfigFile())
    file = read(str(config.value or ""), environ, known)
    return resolve_job(settings, {}, environ, file, engines, given)


def resolve_job(  # noqa: PLR0917  one argument for each source of values
    settings: Iterable[Setting],
    tables: Mapping[str, Resolved],
    environ: Mapping[str, str],
    file: ConfigFile,
    engines: Mapping[str, Sequence[Setting]] = _NO_ENGINES,
    given: Given = _NO_FLAGS,
) -> Settings:
    """Resolve `settings` and the selected engine's options, with a configuration file that is already read.

    The order of priority is: the flags in `given`, `tables`, the environment, the top of the file, defaults.
    """

    def value(setting: Setting) -> Resolved:
        """Resolve one setting. If a flag overrides a table's value, that value is kept as `overridden`."""
        has_flag = given.get(setting.name) not in (None, ())
        of_table = tables.get(setting.name)
        if of_table and has_flag:
            return replace(_resolve_setting(setting, given, environ, file), overridden=of_table.value)
        return of_table or _resolve_setting(setting, given, environ, file)

    values = {setting.name: value(setting) for setting in settings}
    if chosen := values.get("engine"):
        engine = _canonical_engine(str(chosen.value or ""), engines)
        values["engine"] = replace(chosen, value=engine or chosen.value)
        values |= {option.name: value(option) for option in _engine_options(engine, given, engines)}
    return Settings(values.values(), file)


def without_flags(
    settings: Iterable[Setting], environ: Mapping[str, str], file: ConfigFile
) -> dict[str, Value]:
    """Return the values of settings from the environment, the file and the defaults only."""
    return {setting.name: _resolve_setting(setting, {}, environ, file).value for setting in settings}


def _canonical_engine(engine: str, engines: Iterable[str]) -> str:
    """Return the installed engine's name that matches `engine` ignoring case; else `engine` unchanged."""
    matches = [name for name in engines if name.lower() == engine.lower()]
    return matches[0] if len(matches) == 1 else engine


def _engine_options(engine: str, given: Given, engines: Mapping[str, Sequence[Setting]]) -> list[Setting]:
    """Return the options of `engine`, or if that is "", the options of all engines with each name once.

    Raises InvalidInput if a flag of another engine was given.
    """
    if not engine:
        by_name = {option.name: option for option in chain.from_iterable(engines.values())}
        return list(by_name.values())
    if engine not in engines:
        return []  # the unknown engine is reported later, with the list of installed ones
    chosen = list(engines[engine])
    names = {option.name for option in chosen}
    for owner, settings in engines.items():
        for option in settings:
            if option.name not in names and given.get(option.name) not in (None, ()):
                raise InvalidInput(
                    f"{option.flag} is an option of engine {owner}, not of {engine}",
                    hint="omit it, or correct -e",
                    code="option.other_engine",
                )
    return chosen


def _resolve_setting(
    setting: Setting, given: Given, environ: Mapping[str, str], file: ConfigFile
) -> Resolved:
    """Resolve one setting: from its flag, else the environment, else the top of the file, else its
    default.
    """
    flag = given.get(setting.name)
    if flag not in (None, ()):
        value = from_text(setting, flag, setting.flag) if isinstance(flag, str) else flag
        return Resolved(setting, value, Origin.FLAG, setting.flag)
    for variable in setting.env:
        text = environ.get(variable)
        # an empty variable counts as not set, except that it means no for a boolean
        if text or (text is not None and setting.kind is Kind.BOOLEAN):
            return Resolved(setting, from_text(setting, text, variable), Origin.ENVIRONMENT, variable)
    if setting.engine and setting.name in file.options:
        require_in_file(setting, file.path)
        value = from_toml(setting, file.options[setting.name], f"{setting.name} in {file.path}")
        return Resolved(setting, value, Origin.FILE, str(file.path))
    if setting.in_file and setting.name in file.values:
        return Resolved(setting, file.values[setting.name], Origin.FILE, str(file.path))
    return Resolved(setting, setting.default, Origin.DEFAULT)
