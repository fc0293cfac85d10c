"""Find and read the configuration file."""

from __future__ import annotations

import difflib
import os
import re
import stat
import tomllib
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import lru_cache
from pathlib import Path

from hasteward.adapters.small_file import read_small
from hasteward.adapters.xdg import xdg_path
from hasteward.config.setting import Setting, Value
from hasteward.config.toml_errors import explain_toml_error
from hasteward.config.values import from_toml
from hasteward.domain.errors import InvalidInput
from hasteward.domain.suggestion import Hint, Suggestion
from hasteward.domain.text import NotText, others_may_read, text_of

#: the kinds of named tables, such as ``[clusters.shop]``
TABLES = ("clusters", "repositories", "jobs")
#: read if the user has no file
SYSTEM_FILE = Path("/etc/hasteward/config.toml")
#: a valid file has four levels; hundreds would overflow the stack of the code that reads its values
_MAX_DEPTH = 20
#: a bare word or a string; one that is not closed matches too, or its rest would be searched again and again
_KEY_PART = r"""(?:[\w-]++|"(?:[^"\\\n]|\\.)*+"?+|'[^'\n]*+'?+)"""
#: the pieces of TOML in which a dot can stand: comments, strings of several lines, dotted keys, and the rest
_TOKEN = re.compile(
    r"#[^\n]*"
    r'|"""(?:[^\\]|\\.?)*?(?:"{3,5}|\Z)'
    r"|'''.*?(?:'{3,5}|\Z)"
    rf"|(?P<deep_key>{_KEY_PART}(?:[ \t]*+\.[ \t]*+{_KEY_PART}){{{_MAX_DEPTH}}})"
    rf"|{_KEY_PART}",
    re.DOTALL,
)


@dataclass(frozen=True, slots=True)
class ConfigFile:
    """The configuration file. `path` is None if there is none. `exposed` means that others can read a secret
    in it.

    `options` are the options of engines, not converted yet, because this file may also select the engine.
    `tables` are the named tables, not converted yet. `unread` is a default file that this user may not read.
    `hidden` is the machine's file, if it would have been read but for the user's own file.
    """

    path: Path | None = None
    values: Mapping[str, Value] = field(default_factory=dict)
    exposed: bool = False
    options: Mapping[str, object] = field(default_factory=dict)
    tables: Mapping[str, object] = field(default_factory=dict)
    text: str = field(default="", repr=False)
    unread: Path | None = None
    hidden: Path | None = None

    def at(self, *keys: str) -> str:
        """Return the file and line of a key, for messages."""
        return f"{self.path}, line {line_of(self.text, keys)}"


def _find_default_file(environ: Mapping[str, str]) -> ConfigFile:
    """Locate the user's configuration file, else the machine's, without reading it.

    The machine's file may be readable only by root. That is no error; the file is recorded as `unread`.
    """
    unread = None
    for path in (default_path(environ), SYSTEM_FILE):
        try:
            if path is None or not stat.S_ISREG(path.stat().st_mode):
                continue
            if path == SYSTEM_FILE and not os.access(path, os.R_OK):
                return ConfigFile(unread=path)
            return ConfigFile(path, hidden=_hidden_by(path))
        except PermissionError:
            unread = path
        except OSError:
            continue
    return ConfigFile(unread=unread)


def _hidden_by(path: Path) -> Path | None:
    """Return the machine's configuration file if it is readable but `path` is used instead."""
    if os.access(SYSTEM_FILE, os.R_OK) and not SYSTEM_FILE.samefile(path):
        return SYSTEM_FILE
    return None


def default_path(environ: Mapping[str, str]) -> Path | None:
    """Return ``hasteward/config.toml`` below XDG_CONFIG_HOME or ~/.config; None without a home directory."""
    return xdg_path(environ, "CONFIG", "hasteward/config.toml")


def read(named: str, environ: Mapping[str, str], known: Mapping[str, Setting]) -> ConfigFile:
    """Read the file `named`, or the default one if it exists. `known` are the settings that it may contain.

    Raises InvalidInput if a named file is missing, for invalid TOML, and for unknown keys.
    """
    file = _locate(named, environ)
    path = file.path
    if path is None:
        return file
    try:
        file = replace(file, text=_read_text(path))
    except FileNotFoundError:
        raise InvalidInput(
            f"the configuration file {path} does not exist",
            hint="correct the path, or write that file with `hasteward config init`",
            code="config.missing",
        ) from None
    except OSError as error:
        hint = "check that --config or HASTEWARD_CONFIG names the right file, which holds settings in TOML"
        if isinstance(error, PermissionError):
            hint = "correct its permissions, or run the command with sudo"
        raise InvalidInput(
            f"the configuration file {path} cannot be read: {error.strerror}",
            hint=hint,
            code="config.unreadable",
        ) from error
    document = _parse_toml(file)
    tables = {kind: document.pop(kind) for kind in TABLES if kind in document}
    document = _normalize_keys(document, file, known)
    values: dict[str, Value] = {}
    options: dict[str, object] = {}
    for key, value in document.items():
        setting = _setting_for_key(key, file, known)
        if setting.engine:
            options[key] = value
        else:
            require_in_file(setting, path)
            values[key] = from_toml(setting, value, f"{key} in {path}")
    has_secret = any(known[key].secret for key in document)
    exposed = has_secret and path.is_file() and others_may_read(path.stat().st_mode)
    return replace(file, values=values, exposed=exposed, options=options, tables=tables)


def section_names(named: str, environ: Mapping[str, str], kind: str) -> list[str]:
    """Return the NAME of each ``[kind.NAME]`` in the file `named`, or in the default file.

    Unlike `read`, this checks no settings, so it needs no plugins. Raises InvalidInput and OSError.
    """
    file = _locate(named, environ)
    if file.path is None:
        return []
    sections = _parse_toml(replace(file, text=_read_text(file.path))).get(kind)
    return list(sections) if isinstance(sections, dict) else []


def _locate(named: str, environ: Mapping[str, str]) -> ConfigFile:
    if not named:
        return _find_default_file(environ)
    return ConfigFile(Path(os.path.expanduser(named)))  # noqa: PTH111  pathlib raises for an unknown ~user


def _read_text(path: Path) -> str:
    try:
        return text_of(read_small(path))
    except NotText as error:
        raise InvalidInput(
            f"the configuration file {path} is not UTF-8 text, see line {error.line}",
            hint="save it again and choose UTF-8",
            code="config.broken",
        ) from None


def _parse_toml(file: ConfigFile) -> dict[str, object]:
    """Parse the file. Errors never quote it, because it may contain a password."""
    # `tomllib` needs time and memory that grow with the square of a key's parts.
    if any(token["deep_key"] for token in _TOKEN.finditer(file.text)):
        raise _too_deep(file)
    try:
        document = tomllib.loads(file.text)
    except tomllib.TOMLDecodeError as error:
        where, why, cure = explain_toml_error(error)
        raise InvalidInput(
            f"the configuration file {file.path} is not TOML: {where}: {why}", hint=cure, code="config.broken"
        ) from None
    except RecursionError:
        raise _too_deep(file) from None
    except ValueError:  # Python limits the digits of an integer
        raise InvalidInput(
            f"the configuration file {file.path} has a number with too many digits", code="config.broken"
        ) from None
    if _is_deeper(document, _MAX_DEPTH):
        raise _too_deep(file)
    return document


def _is_deeper(value: object, levels: int) -> bool:
    """Return whether lists and tables are nested more than `levels` deep."""
    if isinstance(value, dict):
        value = list(value.values())
    if not isinstance(value, list):
        return False
    return levels == 0 or any(_is_deeper(child, levels - 1) for child in value)


def _too_deep(file: ConfigFile) -> InvalidInput:
    return InvalidInput(
        f"the configuration file {file.path} has lists or tables that are nested too deeply",
        hint="a setting is a single value, or one list of values",
        code="config.broken",
    )


def _normalize_keys(
    document: Mapping[str, object], file: ConfigFile, known: Mapping[str, Setting]
) -> dict[str, object]:
    """Return the document with normalized keys: `Backups-Path` becomes `backups_path`.

    Raises InvalidInput for a key that is set twice, and for an unknown section.
    """
    normalized: dict[str, object] = {}
    for key, value in document.items():
        canonical = key.replace("-", "_").lower()
        name = canonical if canonical in known else key
        if name in normalized:
            raise InvalidInput(
                f"{file.at(key)}: {name!r} is set twice", hint="keep one of them", code="config.broken"
            )
        if isinstance(value, dict) and name not in known:
            raise InvalidInput(
                f"{file.at(key)}: there is no section [{key}]",
                hint=f"settings belong at the top of the file, or in [{'.NAME], ['.join(TABLES)}.NAME]",
                code="config.unknown_key",
            )
        normalized[name] = value
    return normalized


def _setting_for_key(key: str, file: ConfigFile, known: Mapping[str, Setting]) -> Setting:
    """Return the setting for a key of the file, or raise InvalidInput with the most similar name."""
    match = known.get(key)
    if match is None:
        names = [setting.name for setting in known.values() if setting.in_file]
        close = difflib.get_close_matches(key.replace("-", "_").lower(), names, n=1, cutoff=0.5)
        raise InvalidInput(
            f"{file.at(key)}: there is no setting {key!r}"
            + (f"; did you mean {close[0]!r}?" if close else ""),
            hint=Hint(Suggestion("config show"), "   (lists every setting)"),
            code="config.unknown_key",
        )
    return match


def require_in_file(setting: Setting, path: Path | None) -> None:
    """Raise InvalidInput for a setting that is not allowed in a file."""
    if not setting.in_file:
        raise InvalidInput(
            f"{path}: {setting.name!r} cannot be set in a file, because it is meant for a single run",
            hint=f"use {setting.ways}",
            code="config.not_in_file",
        )


@lru_cache(maxsize=64)  # an invalid job is reported for each of its clusters
def line_of(text: str, keys: tuple[str, ...]) -> int:
    """Return the line of the TOML `text` at which a key such as ``("clusters", "shop", "via")`` begins.

    Neither `tomllib` nor tomlkit keeps the positions of keys. So this parses one statement after the other,
    each below the header of its table, until the result contains the key.
    """
    header = ""
    statement = ""
    statement_start = 1
    for number, line in enumerate(text.split("\n"), 1):
        statement += line + "\n"
        is_header = statement.lstrip().startswith("[")
        try:
            document = tomllib.loads(statement if is_header else header + statement)
        except tomllib.TOMLDecodeError:
            continue  # in the middle of a value
        if _has_key_path(document, keys):
            return statement_start
        if is_header:
            header = statement
        statement = ""
        statement_start = number + 1
    raise KeyError(".".join(keys))


def _has_key_path(document: object, keys: Sequence[str]) -> bool:
    for key in keys:
        if not isinstance(document, Mapping) or key not in document:
            return False
        document = document[key]
    return True
