"""Parse label selectors like the API server."""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping

Match = Callable[[Mapping[str, str]], bool]

_SET = re.compile(r"(?P<key>\S+)\s+(?P<how>in|notin)\s+\((?P<values>[^)]*)\)")
_EQUAL = re.compile(r"(?P<key>[^!=\s]+)\s*(?P<how>==|=|!=)\s*(?P<value>\S*)")
#: a comma that is not inside parentheses
_SEPARATOR = re.compile(r",(?![^(]*\))")


def parse(selector: str) -> Match:
    """Return a function that tests labels against a selector such as ``app=db,tier in (a,b)``."""
    requirements = [_parse_requirement(text.strip()) for text in _SEPARATOR.split(selector) if text.strip()]
    return lambda labels: all(is_met(labels) for is_met in requirements)


def _parse_requirement(text: str) -> Match:
    """Return the test for one requirement: ``k in (a,b)``, ``k notin (a)``, ``k=v``, ``k!=v``, ``!k``,
    ``k``.
    """
    if parsed := _SET.fullmatch(text):
        key = parsed["key"]
        values = {value.strip() for value in parsed["values"].split(",")}
        if parsed["how"] == "in":
            return lambda labels: labels.get(key) in values
        return lambda labels: labels.get(key) not in values
    if parsed := _EQUAL.fullmatch(text):
        key, value = parsed["key"], parsed["value"]
        if parsed["how"] == "!=":
            return lambda labels: labels.get(key) != value
        return lambda labels: labels.get(key) == value
    if text.startswith("!"):
        return lambda labels: text[1:] not in labels
    return lambda labels: text in labels
