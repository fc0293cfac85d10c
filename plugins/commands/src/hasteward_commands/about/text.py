"""The answers of `config show` and `version`, which only the command line has."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from typing import Any

from hasteward.app.output.document import Result
from hasteward.cli.paint import Paint
from hasteward.cli.render.units import table


@dataclass(frozen=True, slots=True)
class SettingData(Result):
    """A setting. `origin` is ``flag``, ``table``, ``environment``, ``file`` or ``default``; `place` is the
    flag, the table, the variable or the file.
    """

    name: str
    flag: str
    env: tuple[str, ...]
    value: Any
    origin: str
    place: str


@dataclass(frozen=True, slots=True)
class ConfigData(Result):
    """All settings. `file` is the configuration file, "" if there is none.

    `password` says where the repository's password is taken from, or why there is none.
    """

    file: str
    settings: tuple[SettingData, ...]
    password: str


@dataclass(frozen=True, slots=True)
class VersionData(Result):
    """The versions of hasteward and Python, and the system."""

    version: str
    python: str
    system: str


def config(data: ConfigData, paint: Paint) -> Iterable[str]:
    """Yield a table of all settings with their values and origins."""
    yield f"file: {data.file or 'none'}"
    rows = []
    for setting in data.settings:
        value = paint.dim("-") if setting.value in (None, "", ()) else _format_value(setting.value)
        rows.append((setting.name, value, setting.origin, setting.place))
    yield from table(("SETTING", "VALUE", "FROM", "WHERE"), rows)
    yield f"password of the repository: {data.password}"


def _format_value(value: object) -> str:
    if isinstance(value, bool):
        return "true" if value else "false"
    if isinstance(value, float) and value.is_integer():
        return str(int(value))
    return ", ".join(map(str, value)) if isinstance(value, tuple) else str(value)


def version(data: VersionData, _paint: Paint) -> Iterable[str]:
    """Yield one line with the versions of hasteward and Python, and the system."""
    yield f"hasteward {data.version} (Python {data.python}, {data.system})"
