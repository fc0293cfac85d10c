"""Reads a call that builds a hint or a suggested command as the parts of its text."""

from __future__ import annotations

import ast
import functools

from hasteward import Flags
from hasteward.cli.catalog import installed
from hasteward.domain.option import Kind
from hasteward.domain.suggestion import quoted


def parts_of(call: ast.Call) -> list[ast.expr]:
    """Return the expressions whose texts, joined, are that of the call; [] if it builds no such value."""
    match ast.unparse(call.func), call.args:
        case (("Hint" | "Placeholder"), parts):
            return [piece for part in parts for piece in _pieces(part)]
        case "Advised", [cause, advice]:
            return [cause, ast.Constant("; "), advice]
        case "kubectl", [arguments]:
            return [ast.Constant("kubectl "), arguments]
        case "ShellCommand", words:
            return _spaced([_quoted(word) for word in words])
        case "ShellCommand.chain", [first, second]:
            return [first, ast.Constant(" && "), second]
        case "command_for", [_location, _named, verb, *words]:
            return _spaced([ast.Constant("hasteward"), verb, ast.Constant("<flags>"), *words])
        case "restic_command", [_location, _named, *words]:
            return _spaced([ast.Constant("hasteward restic <flags> --"), *words])
        case "Suggestion", [verb, *groups]:
            arguments = _items(call, "arguments")
            passed = _items(call, "passed")
            end = [ast.Constant("--"), *passed] if passed else []
            named = [] if getattr(verb, "value", None) == "" else [verb]
            return _spaced([ast.Constant("hasteward"), *named, *arguments, *groups, *_flags(call), *end])
        case (("Flags" | "with_flags"), groups):
            return _spaced([*groups, *_flags(call)])
    return []


def _pieces(part: ast.expr) -> list[ast.expr]:
    return list(part.values) if isinstance(part, ast.JoinedStr) else [part]


def _quoted(word: ast.expr) -> ast.expr:
    return ast.Constant(quoted(str(word.value))) if isinstance(word, ast.Constant) else word


def _spaced(words: list[ast.expr]) -> list[ast.expr]:
    return [part for word in words for part in (ast.Constant(" "), word)][1:]


def _items(call: ast.Call, name: str) -> list[ast.expr]:
    """Return the items of the list that the call passes as `name`."""
    values = [keyword.value for keyword in call.keywords if keyword.arg == name]
    return [item for value in values for item in (value.elts if isinstance(value, ast.List) else [value])]


def _flags(call: ast.Call) -> list[ast.expr]:
    """Return the words for the settings of a call. An optional one is shown as if it were there."""
    words: list[ast.expr] = []
    for keyword in call.keywords:
        if keyword.arg in {None, "arguments", "passed"}:
            continue
        if isinstance(keyword.value, ast.Constant):
            words.append(ast.Constant(str(Flags(**{keyword.arg: keyword.value.value}))))
            continue
        flag = str(Flags(**{keyword.arg: True}))
        words += [ast.Constant(flag)] if flag in _switches() else [ast.Constant(flag), keyword.value]
    return words


@functools.cache
def _switches() -> set[str]:
    return {setting.flag for setting in installed().every_setting() if setting.kind is Kind.BOOLEAN}
