"""Determine the value of each setting, from its flag, the environment, the file or its default."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from enum import StrEnum

from hasteward.config.file import ConfigFile, read, require_in_file
from hasteward.config.setting import Kind, Setting, Value
from hasteward.config.values import from_text, from_toml
from hasteward.domain.command_secrets import masked_text, masked_words
from hasteward.domain.errors import InvalidInput
from hasteward.domain.saved import without_passwords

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

    `of_repository` are those with which its repository is opened, if that has a table of its own.
    """

    def __init__(
        self, resolved: Iterable[Resolved], file: ConfigFile, of_repository: Settings | None = None
    ) -> None:
        self._resolved = {one.setting.name: one for one in resolved}
        self.file = file
        self.of_repository = of_repository or self

    def __contains__(self, name: str) -> bool:
        return name in self._resolved

    def all(self) -> tuple[Resolved, ...]:
        """Every value, in the order of the settings."""
        return tuple(self._resolved.values())

    def resolved(self, name: str) -> Resolved:
        """One value with its origin."""
        return self._resolved[name]

    def text(self, name: str) -> str:
        """A text or a choice; "" if it is not set."""
        value = self._resolved[name].value
        return "" if value is None else str(value)

    def required(self, name: str) -> str:
        """A text that must be set. Raises InvalidInput, which names the flag and the variable."""
        found = self.text(name)
        if not found:
            setting = self._resolved[name].setting
            raise InvalidInput(
                f"{setting.flag} is required", hint=f"give {setting.ways}", code="setting.missing"
            )
        return found

    def options(self) -> dict[str, Value]:
        """The options of the selected engine, by name."""
        return {name: one.value for name, one in self._resolved.items() if one.setting.engine}

    def flag(self, name: str) -> bool:
        """A boolean."""
        return bool(self._resolved[name].value)

    def integer(self, name: str) -> int | None:
        """A whole number; None if it is not set."""
        value = self._resolved[name].value
        return value if isinstance(value, int) else None

    def seconds(self, name: str) -> float:
        """A number of seconds."""
        value = self._resolved[name].value
        assert isinstance(value, int | float)  # noqa: S101  every such setting has a default
        return float(value)

    def items(self, name: str) -> tuple[str, ...]:
        """A list, or the words of a command."""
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
    config = _one(known["config"], given, environ, ConfigFile())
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
    """The same with a file that was read. The values in `tables` override everything but flags."""

    def value(setting: Setting) -> Resolved:
        typed = given.get(setting.name) not in (None, ())
        of_table = tables.get(setting.name)
        if of_table and typed:
            return replace(_one(setting, given, environ, file), overridden=of_table.value)
        return of_table or _one(setting, given, environ, file)

    found = {one.name: value(one) for one in settings}
    if chosen := found.get("engine"):
        engine = _spelled(str(chosen.value or ""), engines)
        found["engine"] = replace(chosen, value=engine or chosen.value)
        found |= {one.name: value(one) for one in _options(engine, given, engines)}
    return Settings(found.values(), file)


def without_flags(
    settings: Iterable[Setting], environ: Mapping[str, str], file: ConfigFile
) -> dict[str, Value]:
    """The values of settings from the environment, the file and the defaults only."""
    return {one.name: _one(one, {}, environ, file).value for one in settings}


def _spelled(engine: str, engines: Iterable[str]) -> str:
    """The engine in its own spelling, whatever the case in `engine` is."""
    meant = [one for one in engines if one.lower() == engine.lower()]
    return meant[0] if len(meant) == 1 else engine


def _options(engine: str, given: Given, engines: Mapping[str, Sequence[Setting]]) -> list[Setting]:
    """The options of `engine`; if that is "", those of all engines, each name once."""
    if not engine:
        return list({one.name: one for settings in engines.values() for one in settings}.values())
    if engine not in engines:
        return []  # the unknown engine is reported later, with the list of installed ones
    chosen = list(engines[engine])
    names = {one.name for one in chosen}
    for owner, settings in engines.items():
        for one in settings:
            if one.name not in names and given.get(one.name) not in (None, ()):
                raise InvalidInput(
                    f"{one.flag} is an option of engine {owner}, not of {engine}", code="option.other_engine"
                )
    return chosen


def _one(setting: Setting, given: Given, environ: Mapping[str, str], file: ConfigFile) -> Resolved:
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
