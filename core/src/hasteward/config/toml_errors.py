"""Explain why a line of the configuration file is not valid TOML, and how to correct it.

Messages quote only the names of settings, because values may be secrets.
"""

from __future__ import annotations

import re
import unicodedata

_PLACE = re.compile(r"\(at line (\d+), column (\d+)\)")
#: ``cluster = box``, ``cluster: box``, ``cluster box``
_SETTING = re.compile(r"\s*([A-Za-z][\w-]*)\s*([=:]?)\s*(.*)")
_CURLY = re.compile("[\u2018-\u201f\u00ab\u00bb]")
_WORDS = {"true": "true", "yes": "true", "on": "true", "false": "false", "no": "false", "off": "false"}


def explain_toml_error(text: str, problem: str) -> tuple[str, str, str]:
    """The place, the reason and the correction for an error message of `tomllib`."""
    lines = text.replace("\r\n", "\n").split("\n")  # as TOML counts them
    place = _PLACE.search(problem)
    number = int(place[1]) if place else _last_with_text(lines)
    where = f"line {number}"
    if "overwrite" in problem:
        return where, "it sets something that is already set", "keep one of the lines"
    line = lines[min(number, len(lines)) - 1]
    if place and (unseen := _invisible(line[int(place[2]) - 1 :][:1])):
        return f"{where}, column {place[2]}", *unseen
    if line.startswith("```"):
        return where, "it is a code fence of Markdown", "remove the lines with backticks"
    found = _SETTING.fullmatch(line)
    if found is None:
        return (
            where + (f", column {place[2]}" if place else ""),
            "it is not a setting",
            'write: name = "value"',
        )
    name, sign, value = found.groups()
    return (where, *_setting(name, sign, value.strip()))


def _invisible(character: str) -> tuple[str, str] | None:
    """The reason and the correction, if the parser has stopped at something that an editor does not show."""
    if character == "\r":
        return "it ends with a carriage return alone", "save the file with Unix line ends"
    if character.isprintable() or character == "\t":
        return None
    name = unicodedata.name(character, "control character").lower()
    return f"there is an invisible {name} (U+{ord(character):04X})", "type the line again"


def _last_with_text(lines: list[str]) -> int:
    """The last line that is not empty, where the error is if the file ends too early."""
    return max((number for number, line in enumerate(lines, 1) if line.strip()), default=1)


def _setting(name: str, sign: str, value: str) -> tuple[str, str]:
    right = f'write: {name} = "..."'
    why = f"the quotes or brackets of {name} do not match"
    if sign != "=":
        why = f"there is no equals sign after {name}"
    elif not value or value.startswith("#"):
        why = f"{name} has no value"
    elif _CURLY.search(value[0] + value[-1]):
        why, right = (
            f"the value of {name} has typographic quotes",
            f"{right}, with plain quotes",
        )
    elif value.lower() in _WORDS:
        why = f"the value of {name} is not a boolean of TOML"
        right = f"write: {name} = {_WORDS[value.lower()]}"
    elif value[0] not in "\"'[{":
        why = f"the value of {name} has no quotes around it"
    elif "\\" in value and value[0] == '"':
        why, right = (
            f"the value of {name} contains a backslash",
            f"put single quotes around it: {name} = '...'",
        )
    return why, right
