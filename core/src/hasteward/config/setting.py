"""The definition of a setting. Commands and engines define them; `KnownSettings` finds them by name."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from hasteward.domain.option import LARGEST_INTEGER, Kind, OptionSpec, Value

__all__ = ["Kind", "KnownSettings", "Setting", "Value", "engine_settings"]

#: the default in `lasting` and `per_run`, for the kinds where that is not None
_EMPTY: Mapping[Kind, Value] = {Kind.BOOLEAN: False, Kind.LIST: ()}


@dataclass(frozen=True, slots=True)
class Setting:
    """An option as core resolves it, such as `YES`. A plugin declares its own with `OptionSpec`.

    `env` are its variables; the first one that is set counts. `in_file` is False if it must be given for each
    run. `negated` adds a ``--no-`` flag to a boolean. `bare` is the value if the flag has no argument.
    `has_flag` is False for settings of the machine, and for those that must not appear in the process list.
    `engine` is the engine that defines the option, and `verbs` are the commands that accept it (empty: every
    command on a cluster). A text must match `form`, otherwise it is refused without being shown. `is_path`
    allows a path that starts with the home directory.
    """

    name: str
    kind: Kind
    help: str
    short: str = ""
    env: tuple[str, ...] = ()
    default: Value = None
    choices: tuple[str, ...] = ()
    metavar: str = ""
    form: str = ""
    secret: bool = False
    in_file: bool = True
    negated: bool = False
    bare: str = ""
    has_flag: bool = True
    engine: str = ""
    verbs: tuple[str, ...] = ()
    is_path: bool = False
    #: the plugin that defines the option, if that is no engine
    plugin: str = ""
    #: the flag, if that is not the name: a name has one meaning in the whole file, a flag only in its command
    spelled: str = ""
    #: see `OptionSpec.essential_for`
    essential_for: tuple[str, ...] = ()
    #: the kind of config section whose names Tab completes: "clusters", "repositories" or "jobs"
    completes: str = ""
    #: whether two different values of the flag are refused, because users expect that both count
    one_per_run: bool = False
    #: whether only hasteward itself passes the flag, so that only ``--help-all`` shows it
    internal: bool = False
    #: the largest value of an INTEGER
    maximum: int = LARGEST_INTEGER

    @property
    def is_command(self) -> bool:
        """Whether the value is a command line, which may hold a password."""
        return self.kind is Kind.COMMAND or self.name == "via"

    @property
    def flag(self) -> str:
        """``--long-name``, "" if there is none."""
        if not self.has_flag:
            return ""
        return self.spelled or "--" + self.name.replace("_", "-")

    @property
    def ways(self) -> str:
        """All ways to set it, for messages: ``--engine (-e) or HASTEWARD_ENGINE``."""
        flag = f"{self.flag} ({self.short})" if self.short else self.flag
        return " or ".join(way for way in (flag, *self.env) if way)


def lasting(name: str, kind: Kind, text: str, **more: Any) -> Setting:
    """Define a setting that can also be in the file, or in the variable ``HASTEWARD_<NAME>``."""
    more.setdefault("default", _EMPTY.get(kind))
    return Setting(name, kind, text, env=(f"HASTEWARD_{name.upper()}",), **more)


def per_run(name: str, kind: Kind, text: str, **more: Any) -> Setting:
    """Define a setting that the top of the file cannot set. It has a variable only if `env` is passed."""
    more.setdefault("default", _EMPTY.get(kind))
    return Setting(name, kind, text, in_file=False, **more)


class KnownSettings(Mapping[str, Setting]):
    """Settings by name, loaded lazily. The functions in `more` are called only for a name not yet known."""

    def __init__(self, first: Iterable[Setting], *more: Callable[[], Iterable[Setting]]) -> None:
        self._by_name = {setting.name: setting for setting in first}
        self._pending_sources = list(more)

    def _load_next_source(self) -> None:
        """Add the settings of the next source. Names that are already known keep their setting."""
        source = self._pending_sources.pop(0)
        for setting in source():
            self._by_name.setdefault(setting.name, setting)

    def __getitem__(self, name: str) -> Setting:
        while name not in self._by_name and self._pending_sources:
            self._load_next_source()
        return self._by_name[name]

    def __iter__(self) -> Iterator[str]:
        while self._pending_sources:
            self._load_next_source()
        return iter(self._by_name)

    def __len__(self) -> int:
        return sum(1 for _ in self)


def engine_settings(options: Mapping[str, Iterable[OptionSpec]]) -> dict[str, tuple[Setting, ...]]:
    """Convert the options of all engines to settings, by engine."""
    return {
        engine: tuple(setting_of(spec, engine=engine) for spec in specs) for engine, specs in options.items()
    }


def setting_of(spec: OptionSpec, *, engine: str = "", plugin: str = "") -> Setting:
    """Convert the option of an engine, or of another plugin, to a setting."""
    return Setting(
        spec.name,
        spec.kind,
        spec.help,
        env=(spec.env,) if spec.in_environment else (),
        default=() if spec.kind is Kind.LIST and spec.default is None else spec.default,
        choices=spec.choices,
        metavar=spec.metavar,
        form=spec.form,
        secret=spec.secret,
        in_file=spec.in_file,
        engine=engine,
        verbs=spec.verbs,
        has_flag=spec.has_flag,
        plugin=plugin,
        essential_for=spec.essential_for,
        maximum=spec.maximum,
        # a run can switch off what a cluster's table has switched on
        negated=bool(engine) and spec.kind is Kind.BOOLEAN and spec.in_file,
    )
