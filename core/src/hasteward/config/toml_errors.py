"""Explain why a line of the configuration file is not valid TOML, and how to correct it.

Messages quote only the names of settings, because values may be secrets.
"""

from __future__ import annotations

import re
import unicodedata
from tomllib import TOMLDecodeError

#: ``cluster = box``, ``cluster: box``, ``cluster box``
_SETTING = re.compile(r"\s*([A-Za-z][\w-]*)\s*([=:]?)\s*(.*)")
_CURLY = re.compile("[\u2018-\u201f\u00ab\u00bb]")
_BOOLEANS = {"true": "true", "yes": "true", "on": "true", "false": "false", "no": "false", "off": "false"}


def explain_toml_error(error: TOMLDecodeError) -> tuple[str, str, str]:
    """Return the place, the reason and the correction for an error of `tomllib`."""
    lines = error.doc.split("\n")
    ends_too_early = error.pos >= len(error.doc)
    number = _last_with_text(lines) if ends_too_early else error.lineno
    where = f"line {number}"
    if "overwrite" in error.msg:
        return where, "it sets something that is already set", "keep one of the lines"
    line = lines[number - 1]
    with_column = where
    if not ends_too_early:
        with_column = f"{where}, column {error.colno}"
        if explanation := _explain_invisible(line[error.colno - 1 : error.colno]):
            return with_column, *explanation
    if line.startswith("```"):
        return where, "it is a code fence of Markdown", "remove the lines with backticks"
    setting = _SETTING.fullmatch(line)
    if setting is None:
        return with_column, "it is not a setting", 'write: name = "value"'
    name, sign, value = setting.groups()
    return (where, *_explain_setting(name, sign, value.strip()))


def _explain_invisible(character: str) -> tuple[str, str] | None:
    """Return the reason and the correction if an editor would not show `character`; otherwise None."""
    if character == "\r":
        return "it ends with a carriage return alone", "save the file with Unix line ends"
    if character.isprintable() or character == "\t":
        return None
    name = unicodedata.name(character, "control character").lower()
    return f"there is an invisible {name} (U+{ord(character):04X})", "type the line again"


def _last_with_text(lines: list[str]) -> int:
    """Return the number of the last non-empty line, where the error is if the file ends too early."""
    return max((number for number, line in enumerate(lines, 1) if line.strip()), default=1)


def _explain_setting(name: str, sign: str, value: str) -> tuple[str, str]:
    """Return the reason and the correction for an invalid line such as ``cluster: box``."""
    correction = f'write: {name} = "..."'
    if sign != "=":
        return f"there is no equals sign after {name}", correction
    if not value or value.startswith("#"):
        return f"{name} has no value", correction
    if _CURLY.search(value[0] + value[-1]):
        return f"the value of {name} has typographic quotes", f"{correction}, with plain quotes"
    if value.lower() in _BOOLEANS:
        return f"the value of {name} is not a boolean of TOML", f"write: {name} = {_BOOLEANS[value.lower()]}"
    if value[0] not in "\"'[{":
        return f"the value of {name} has no quotes around it", correction
    if "\\" in value and value[0] == '"':
        return f"the value of {name} contains a backslash", f"put single quotes around it: {name} = '...'"
    return f"the quotes or brackets of {name} do not match", correction
