"""Finds the expressions whose result depends on a session variable that the binary log lacks. Pure.

The replay has the server's global values. Nothing records whether a session had others, so an expression
counts if it is one for which people set them. Plain arithmetic does not, nor a quotient that is rounded to
the four places that it has by default.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import dataclass, field

from hasteward_sql.mysql.recovery.parsing.statements import outline
from hasteward_sql.mysql.recovery.parsing.volatility import keywords

_DEFAULT_PLACES = 4
_ROUNDING = {"ROUND", "TRUNCATE", "FORMAT", "FLOOR", "CEIL", "CEILING"}
_TO_TEXT = {"CONCAT", "CONCAT_WS", "JSON_OBJECT", "JSON_ARRAY"}
_CASTS = {"CAST", "CONVERT"}
_AGGREGATES = {"GROUP_CONCAT", "JSON_ARRAYAGG", "JSON_OBJECTAGG"}
#: without a fourth argument, the mode that needs the third comes from the session
_AES_WITH_VECTOR = 3
_HINT = re.compile(
    rb"(?:week|extract|concat|concat_ws|agg|crypt|round|truncate|format|cast|convert|json_object|json_array)\s*\("
)
_WORD = re.compile(r"(?:(?:INSERT|REPLACE|IGNORE|INTO)\s+)*[\w$.@]+\s*\(|[\w$.@]+|[(),/]")


@dataclass(slots=True)
class _Call:
    """A pair of brackets. `words` are those of its last argument that are outside of further brackets."""

    name: str
    words: list[str] = field(default_factory=list)
    arguments: int = 1
    #: whether a quotient or an average is in it, with all of its decimal places
    has_quotient: bool = False

    @property
    def variable(self) -> str:
        """The variable on which the result depends, or ""."""
        if self.name in _AGGREGATES:
            return "group_concat_max_len"
        is_week = self.name == "WEEK" and self.arguments == 1
        if is_week or (self.name == "EXTRACT" and self.words[:1] == ["WEEK"]):
            return "default_week_format"
        if self.name in {"AES_ENCRYPT", "AES_DECRYPT"} and self.arguments == _AES_WITH_VECTOR:
            return "block_encryption_mode"
        return "div_precision_increment" if self.has_quotient and self._shows_more_places else ""

    @property
    def _shows_more_places(self) -> bool:
        if self.name in _ROUNDING:
            places = "".join(self.words)
            return self.arguments > 1 and places.isdecimal() and float(places) > _DEFAULT_PLACES
        return self.name in _TO_TEXT or (self.name in _CASTS and "CHAR" in self.words)


def may_depend_on_session(text: bytes) -> bool:
    """Return whether raw SQL may have such an expression. This quick test spares most the parsing."""
    return bool(_HINT.search(text.lower()))


def session_dependency(text: bytes) -> str:
    """Return the first such function of raw SQL with its variable, as messages show them, or ""."""
    if not may_depend_on_session(text):
        return ""
    code = keywords(outline(text, len(text), keep_numbers=True)).decode(errors="replace")
    for call in _calls(code):
        # SET STATEMENT is logged with its variables.
        if call.variable and not re.search(rf"(?i)\b{call.variable}\s*=", code):
            return f"{call.name}(), which depends on the session's {call.variable}"
    return ""


def _calls(code: str) -> Iterator[_Call]:
    """Yield each pair of brackets when it closes."""
    stack = [_Call("")]
    for word in _WORD.findall(code):
        call = stack[-1]
        if word.endswith("("):
            stack.append(_Call(word[:-1].strip()))
            call.words.append(stack[-1].name)
        elif word == ")" and len(stack) > 1:
            yield stack.pop()
            is_rounded = call.name in _ROUNDING | _CASTS
            stack[-1].has_quotient |= call.name == "AVG" or (call.has_quotient and not is_rounded)
        elif word == ",":
            call.arguments += 1
            call.words = []
        elif word == "/":
            call.has_quotient = True
        else:
            call.words.append(word)
