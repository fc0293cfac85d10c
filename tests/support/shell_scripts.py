"""Finds the shell scripts in the project's Python source, and puts them together as the source does.

The search starts at ``"sh", "-c", SCRIPT`` in a list or a call, at ``sh -c {SCRIPT}`` in an f-string, and at
an assignment below the comment ``# shellcheck shell=sh``. SCRIPT is followed through constants, ``+``,
f-strings, conditions, ``format``, ``replace``, local variables, and parameters, which lead to the callers.
"""

from __future__ import annotations

import ast
import importlib
import itertools
import re
import shlex
from collections.abc import Iterator
from dataclasses import dataclass
from functools import cached_property
from typing import Any

from contracts import ROOT, SOURCES

FOLDERS = [*SOURCES, ROOT / "console" / "src", ROOT / "tests" / "lab" / "src"]
#: stands for a text that is known only at run time; it can be a path, a number or a command
UNKNOWN = "42"
_MAY_RUN_SHELL = re.compile(r'sh"\)?,\s+"-c"|sh -c \{|# shellcheck shell=')
_SHELL_ARGUMENT = re.compile(r"\b(sh|bash)'\)?$")
_SHELL_COMMAND = re.compile(r"\b(sh|bash) -c $")
_DIRECTIVE = re.compile(r"^ *# shellcheck (\w+)=(\S+)(?:  # (.+))?$", re.MULTILINE)


@dataclass(frozen=True)
class Script:
    text: str
    #: the shell that runs the script
    dialect: str
    #: the place that sends the script, as FILE:LINE
    origin: str


@dataclass(frozen=True)
class Directive:
    """A comment ``# shellcheck KEY=VALUE  # REASON``, and the Python statement below it."""

    key: str
    value: str
    reason: str
    statement: ast.stmt


@dataclass(frozen=True)
class Module:
    name: str
    path: str
    text: str

    @cached_property
    def nodes(self) -> list[ast.AST]:
        return list(ast.walk(ast.parse(self.text)))

    @cached_property
    def namespace(self) -> dict[str, Any]:
        return dict(vars(importlib.import_module(self.name)))

    @cached_property
    def functions(self) -> list[ast.FunctionDef]:
        return [node for node in self.nodes if isinstance(node, ast.FunctionDef)]

    def place_of(self, node: ast.expr | ast.stmt) -> str:
        return f"{self.path}:{node.lineno}"

    def functions_around(self, node: ast.expr) -> Iterator[ast.FunctionDef]:
        """Yield the functions that contain `node`, the innermost first."""
        for function in reversed(self.functions):
            if function.lineno <= node.lineno <= (function.end_lineno or 0):
                yield function

    def value_of(self, expression: ast.expr) -> object:
        """Return the value of an expression of global names. Return None if it needs local names."""
        try:
            return eval(ast.unparse(expression), self.namespace)  # noqa: S307  our own source
        except NameError:
            return None

    def directives(self) -> Iterator[Directive]:
        if "# shellcheck" not in self.text:
            return
        statements = [node for node in self.nodes if isinstance(node, ast.stmt)]
        for comment in _DIRECTIVE.finditer(self.text):
            line = self.text.count("\n", 0, comment.end()) + 1
            below = [statement for statement in statements if statement.lineno > line]
            key, value, reason = comment.groups("")
            yield Directive(key, value, reason, min(below, key=lambda statement: statement.lineno))


def read_modules() -> list[Module]:
    modules = []
    for folder in FOLDERS:
        for file in sorted(folder.rglob("*.py")):
            name = ".".join(file.relative_to(folder).with_suffix("").parts).removesuffix(".__init__")
            modules.append(Module(name, str(file.relative_to(ROOT)), file.read_text(encoding="utf-8")))
    return modules


class Assembler:
    """Works out each text that an expression of the source can have."""

    def __init__(self, modules: list[Module]) -> None:
        self._modules = modules
        #: the values that are being followed, so that ``script = prefix + script`` comes to an end
        self._followed: set[ast.expr] = set()

    def scripts_of(self, module: Module) -> Iterator[Script]:
        """Yield the scripts that the module gives to a shell."""
        if not _MAY_RUN_SHELL.search(module.text):
            return
        for node in module.nodes:
            match node:
                case ast.List(elts=words) | ast.Tuple(elts=words) | ast.Call(args=words):
                    yield from self._scripts_in_argv(words, module)
                case ast.JoinedStr(values=parts):
                    yield from self._scripts_in_command_line(parts, module)
        for directive in module.directives():
            if directive.key == "shell":
                assert isinstance(directive.statement, ast.Assign), module.place_of(directive.statement)
                for text in self._texts(directive.statement.value, module):
                    yield Script(text, directive.value, module.place_of(directive.statement))

    def _scripts_in_argv(self, words: list[ast.expr], module: Module) -> Iterator[Script]:
        for program, option, script in zip(words, words[1:], words[2:], strict=False):
            if _literal(option) == "-c" and (shell := _SHELL_ARGUMENT.search(ast.unparse(program))):
                for text in self._texts(script, module):
                    yield Script(text, shell[1], module.place_of(script))

    def _scripts_in_command_line(self, parts: list[ast.expr], module: Module) -> Iterator[Script]:
        for before, script in itertools.pairwise(parts):
            if shell := _SHELL_COMMAND.search(_literal(before)):
                for quoted in self._texts(script, module):
                    yield Script(shlex.split(quoted)[0], shell[1], module.place_of(script))

    def _texts(self, expression: ast.expr, module: Module) -> list[str]:
        match expression:
            case ast.IfExp(body=first, orelse=second):
                return self._texts(first, module) + self._texts(second, module)
            case ast.BinOp(left=left, op=ast.Add(), right=right):
                return ["".join(texts) for texts in self._combinations([left, right], module)]
            case ast.JoinedStr(values=parts):
                return ["".join(texts) for texts in self._combinations(parts, module)]
            case ast.FormattedValue(value=first) | ast.Starred(value=first) | ast.List(elts=[first, *_]):
                return self._texts(first, module)
            case ast.Call(func=ast.Attribute(attr="format" | "replace" | "quote") as function):
                return list(self._results(expression, function, module))
            case ast.Name() if texts := self._texts_of_variable(expression, module):
                return texts
        value = module.value_of(expression)
        return [str(value) if isinstance(value, str | int) else UNKNOWN]

    def _combinations(self, parts: list[ast.expr], module: Module) -> Iterator[tuple[str, ...]]:
        return itertools.product(*(self._texts(part, module) for part in parts))

    def _results(self, call: ast.Call, function: ast.Attribute, module: Module) -> Iterator[str]:
        """Yield the results of ``shlex.quote``, or of a method of a text."""
        if function.attr == "quote":
            yield from map(shlex.quote, self._texts(call.args[0], module))
            return
        names = [str(keyword.arg) for keyword in call.keywords]
        values = [keyword.value for keyword in call.keywords]
        for text, *arguments in self._combinations([function.value, *call.args], module):
            for keywords in self._combinations(values, module):
                yield getattr(text, function.attr)(*arguments, **dict(zip(names, keywords, strict=True)))

    def _texts_of_variable(self, variable: ast.Name, module: Module) -> list[str]:
        """Return the texts of a local variable or a parameter, and none for a global name."""
        texts = []
        for function in module.functions_around(variable):
            values = [(value, module) for value in _assigned_values(variable.id, function)]
            values += self._arguments(variable.id, function, module)
            for value, its_module in values:
                if value not in self._followed:
                    self._followed.add(value)
                    texts += self._texts(value, its_module)
                    self._followed.remove(value)
        return list(dict.fromkeys(texts))

    def _arguments(
        self, name: str, function: ast.FunctionDef, module: Module
    ) -> Iterator[tuple[ast.expr, Module]]:
        """Yield what the callers of `function` pass for its parameter `name`."""
        positional = [parameter.arg for parameter in function.args.args if parameter.arg != "self"]
        if name not in positional + [parameter.arg for parameter in function.args.kwonlyargs]:
            return
        for caller in self._possible_callers(function, module):
            for call in _calls(function, module, caller):
                arguments = dict(zip(positional, call.args, strict=False))
                arguments |= {keyword.arg: keyword.value for keyword in call.keywords if keyword.arg}
                if name in arguments:
                    yield arguments[name], caller

    def _possible_callers(self, function: ast.FunctionDef, module: Module) -> Iterator[Module]:
        yield module
        if function.name.startswith("_"):
            return
        package, _, short_name = module.name.rpartition(".")
        imports = (f"from {module.name} import", f"from {package} import {short_name}")
        for other in self._modules:
            if f"{function.name}(" in other.text and any(line in other.text for line in imports):
                yield other


def _calls(function: ast.FunctionDef, module: Module, caller: Module) -> Iterator[ast.Call]:
    """Yield the calls in `caller` of a function of `module`. A method is known only by its name."""
    is_method = [parameter.arg for parameter in function.args.args[:1]] == ["self"]
    for node in caller.nodes:
        match node:
            case ast.Call(func=ast.Attribute(attr=function.name)) if is_method:
                yield node
            case ast.Call(func=ast.Name(id=function.name) | ast.Attribute(attr=function.name) as called):
                if caller.value_of(called) is module.namespace.get(function.name):
                    yield node


def _literal(node: ast.expr) -> str:
    return str(node.value) if isinstance(node, ast.Constant) else ""


def _assigned_values(name: str, function: ast.FunctionDef) -> Iterator[ast.expr]:
    for node in ast.walk(function):
        if isinstance(node, ast.Assign) and name in map(ast.unparse, node.targets):
            yield node.value
