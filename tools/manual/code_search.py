"""Finds the codes of errors, gaps, warnings and findings in the source of core and the engines.

Codes reach the user through constants, tables and helper functions. So every string of the form
``GROUP.NAME`` or ``GROUP-NAME`` counts as a code, if some other code is known to be in that group.
"""

from __future__ import annotations

import ast
import re
from collections import defaultdict
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field

import refusals
from refusals import Source

from hasteward.domain import errors

CODE = re.compile(r"([a-z]+\.)[a-z_0-9]+|([a-z]+-)[a-z-]*[a-z]")
#: modules that list the names of other modules, which look like codes
MODULE_LISTS = {"deprecated.py", "wire_names.py"}
#: names of files, steps and identifiers that look like codes
NOT_CODES = {"files.tar", "galera-uuid", "key.json", "state.bin", "vault.db"}
#: codes that are put together at run time
COMPUTED = {
    "COMMAND.failed",
    "COMMAND.late",
    "COMMAND.missing",
    "health.STATE",
    "vault-not-initialized",
    "vault-other-storage",
}
WARNING_CALLS = {"Warned", "warn", "_warn"}
#: calls whose first argument is a code
CODE_CALLS = {*WARNING_CALLS, "Gap", "Diagnosis"}


@dataclass
class Usage:
    """How the source uses a code: in errors with these exit statuses, and perhaps in a warning."""

    statuses: set[int] = field(default_factory=set)
    is_warning: bool = False


def find_codes(documented: Iterable[str]) -> dict[str, Usage]:
    """Return all codes. `documented` only adds to the groups that are searched for."""
    nodes = [
        (source, node)
        for source in refusals.sources()
        if source.file.name not in MODULE_LISTS
        for node in ast.walk(source.tree)
        if isinstance(node, ast.Call | ast.ClassDef | ast.Constant)
    ]
    statuses = _statuses_by_class([node for _, node in nodes if isinstance(node, ast.ClassDef)])
    usages: dict[str, Usage] = defaultdict(Usage)
    for refusal in refusals.rows():
        usages[refusal.code].statuses.add(errors.ExitCode.REFUSED)
    for source, node in nodes:
        for owner, expression in _code_expressions(node):
            for name in _strings(expression, source):
                if owner in statuses:
                    usages[name].statuses.add(statuses[owner])
                elif CODE.fullmatch(name):
                    usages[name].is_warning |= owner in WARNING_CALLS

    groups = {_group(name) for name in (*usages, *documented)} - {""}
    literals = {str(node.value) for _, node in nodes if isinstance(node, ast.Constant)}
    in_known_group = {literal for literal in literals if _group(literal) in groups}
    return {name: usages[name] for name in {*usages, *in_known_group, *COMPUTED} - NOT_CODES}


def _group(text: str) -> str:
    match = CODE.fullmatch(text)
    return (match[1] or match[2]) if match else ""


def _statuses_by_class(classes: list[ast.ClassDef]) -> dict[str, int]:
    """Return the exit status of each error class, by the class's name."""
    statuses = {name: value.exit_code for name, value in vars(errors).items() if hasattr(value, "exit_code")}
    statuses["BadUsage"] = errors.ExitCode.USAGE
    for definition in classes:
        for base in map(ast.unparse, definition.bases):
            if base in statuses:
                statuses.setdefault(definition.name, statuses[base])
    return statuses


def _code_expressions(node: ast.AST) -> Iterator[tuple[str, ast.expr]]:
    """Yield the code that a call passes or a class declares, with the name of the callee or class."""
    match node:
        case ast.Call(func=ast.Name(id=name) | ast.Attribute(attr=name)):
            yield from ((name, keyword.value) for keyword in node.keywords if keyword.arg == "code")
            if name in CODE_CALLS and node.args:
                yield name, node.args[0]
        case ast.ClassDef():
            for statement in node.body:
                match statement:
                    case ast.Assign(targets=[ast.Name(id="code")], value=value):
                        yield node.name, value


def _strings(node: ast.expr | None, source: Source) -> list[str]:
    """Return the values of a string literal, of a constant, or of a choice between these."""
    match node:
        case ast.Constant(value=str() as value) if value:
            return [value]
        case ast.IfExp():
            return _strings(node.body, source) + _strings(node.orelse, source)
        case ast.Name(id=name):
            return _strings(source.constants.get(name) or source.everything.constants.get(name), source)
    return []
