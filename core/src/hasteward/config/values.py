"""Convert a value from a flag, an environment variable or the configuration file."""

from __future__ import annotations

import re
import shlex
from pathlib import Path

from hasteward.config.setting import Kind, Setting, Value
from hasteward.domain.errors import InvalidInput
from hasteward.domain.option import FEWEST_SECONDS, MOST_SECONDS

_TRUE = frozenset({"1", "t", "true", "yes", "on"})
#: control characters; in double quotes, TOML reads the ``\b`` in ``\\server\backups`` as one
_CONTROL = re.compile(r"[\x00-\x1f\x7f]")
#: enough for every range; Python refuses to convert thousands of digits
_DIGITS = re.compile("[0-9]{1,100}")
_FALSE = frozenset({"0", "f", "false", "no", "off", ""})
#: by the convention of no-color.org, every value means yes, except an empty one
_ANY_VALUE_IS_TRUE = "NO_COLOR"


def _invalid(setting: Setting, place: str, wanted: str, got: object) -> InvalidInput:
    """Return the error for a value of the wrong form. A value that may be secret is not quoted."""
    shown = "the value given" if setting.secret or setting.is_command else repr(got)
    return InvalidInput(f"{place}: {shown} is not {wanted}", code="setting.invalid")


def parse_boolean(text: str) -> bool | None:
    """Return True or False for the usual spellings, and None for anything else."""
    word = text.strip().lower()
    if word in _TRUE:
        return True
    return False if word in _FALSE else None


def from_text(setting: Setting, text: str, place: str) -> Value:
    """Convert `text` to the setting's type. `place` says where the text was found, for messages."""
    if not setting.secret:
        # pasted values often have spaces around them; in a password they may be intended
        text = text.strip()
    match setting.kind:
        case Kind.BOOLEAN:
            return _boolean(setting, text, place)
        case Kind.INTEGER:
            return _integer(setting, int(text) if _DIGITS.fullmatch(text) else text, place)
        case Kind.SECONDS:
            return _seconds(setting, text, place)
        case Kind.CHOICE:
            return _choice(setting, text, place)
        case Kind.LIST:
            value: Value = _words(setting, [word.strip() for word in text.split(",") if word.strip()], place)
        case Kind.COMMAND:
            value = _command(setting, text, place)
        case Kind.TEXT:
            _check_form(setting, text, place)
            value = expand_home(text) if setting.is_path else text
    return value


def expand_home(path: str) -> str:
    """Expand ``~/`` or ``$HOME/`` at the start of a path, because no shell has done it."""
    prefix = next((home for home in ("~/", "$HOME/", "${HOME}/") if path.startswith(home)), "")
    # An earlier release did not expand it, and may have made a repository below a directory named ~.
    # Such a repository, recognized by restic's file "config", stays in use.
    if not prefix or Path(path, "config").is_file():
        return path
    return str(Path.home() / path.removeprefix(prefix))


def _choice(setting: Setting, text: str, place: str) -> str:
    """Return the setting's choice that matches `text`, ignoring case. Raises InvalidInput if none does."""
    if text in setting.choices:
        return text
    match = next((choice for choice in setting.choices if choice.lower() == text.lower()), "")
    if not match:
        raise _invalid(setting, place, f"one of {', '.join(setting.choices)}", text)
    return match


def _check_form(setting: Setting, text: str, place: str) -> None:
    """Raise InvalidInput unless `text` matches the setting's pattern. It is not quoted: it may be secret."""
    if setting.form and not re.fullmatch(setting.form, text):
        wanted = f"a valid {setting.metavar or 'text'}: {setting.help}"
        raise InvalidInput(f"{place}: the value given is not {wanted}", code="setting.form")


def _boolean(setting: Setting, text: str, place: str) -> bool:
    """Parse a yes or no. If `place` is the variable NO_COLOR, any text means yes, as its convention says."""
    value = bool(text) if place == _ANY_VALUE_IS_TRUE else parse_boolean(text)
    if value is None:
        raise _invalid(setting, place, "a yes or no (1, true, yes, on, 0, false, no, off)", text)
    return value


def _words(setting: Setting, words: list[str], place: str) -> tuple[str, ...]:
    """Return the items of a list setting. If the setting has choices, each item must be one of them."""
    return tuple(_choice(setting, word, place) if setting.choices else word for word in words)


def _command(setting: Setting, text: str, place: str) -> tuple[str, ...]:
    try:
        return tuple(shlex.split(text))
    except ValueError:
        raise _invalid(setting, place, "a command whose quotes are closed", text) from None


def _integer(setting: Setting, given: object, place: str) -> int:
    if not isinstance(given, int) or isinstance(given, bool):
        raise _invalid(setting, place, "a whole number", given)
    if not 0 <= given <= setting.maximum:
        raise _invalid(setting, place, f"a whole number from 0 to {setting.maximum}", given)
    return given


def _seconds(setting: Setting, given: str | float, place: str) -> float:
    try:
        number = float(given) if isinstance(given, str) else given
    except ValueError:
        raise _invalid(setting, place, "a number of seconds", given) from None
    if not FEWEST_SECONDS <= number <= MOST_SECONDS:
        raise _invalid(setting, place, f"a number of seconds from {FEWEST_SECONDS} to {MOST_SECONDS}", given)
    return float(number)


def _check_escapes(setting: Setting, text: str, place: str) -> None:
    """Raise InvalidInput for a control character, which usually comes from a backslash in double quotes."""
    if _CONTROL.search(text) and not setting.secret:
        raise InvalidInput(
            f"{place} contains a control character: in double quotes, a backslash is an escape character",
            hint=f"put single quotes around it: {setting.name} = '...'",
            code="setting.invalid",
        )


def from_toml(setting: Setting, raw: object, place: str) -> Value:
    """Convert a value of the configuration file."""
    match setting.kind, raw:
        case Kind.BOOLEAN, bool():
            return raw
        case Kind.BOOLEAN, _:
            raise _invalid(setting, place, "true or false", raw)
        case Kind.INTEGER, _:
            return _integer(setting, raw, place)
        case Kind.SECONDS, int() | float() if not isinstance(raw, bool):
            return _seconds(setting, raw, place)
        case Kind.SECONDS, _:
            raise _invalid(setting, place, "a number of seconds", raw)
        case ((Kind.TEXT | Kind.CHOICE | Kind.COMMAND), str()):
            _check_escapes(setting, raw, place)
            return from_text(setting, raw, place)
        case ((Kind.LIST | Kind.COMMAND), list()) if all(isinstance(word, str) for word in raw):
            return tuple(raw) if setting.kind is Kind.COMMAND else _words(setting, raw, place)
        case ((Kind.LIST | Kind.COMMAND), _):
            raise _invalid(setting, place, "a list of texts in quotes", raw)
        case _:
            raise _invalid(setting, place, "text in quotes", raw)
