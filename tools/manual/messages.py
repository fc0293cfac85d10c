"""Finds every error and warning in the source, with its code, message and hint."""

from __future__ import annotations

import ast
import itertools
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from functools import cache

from source_index import Function, Module, assignments, last_name, source_index
from templates import PLACEHOLDER, Scope

from hasteward.domain.errors import ExitCode

#: These classes and methods take the code and the text of a warning. Helpers that call them are followed.
_WARNINGS = ("Warned", "TableNote", "warn", "PassedOver")
#: Through how many helper functions a message is followed to their callers.
_MAX_CALLERS = 3


@dataclass(frozen=True, order=True)
class Message:
    """An error or a warning, at `place` in the source of a `distribution`.

    `status` is the exit status, which is 0 for a warning. `hints` are the hints that an error can have.
    `description` is the ``#:`` comment above a message whose whole text is put together at run time.
    """

    code: str
    status: int
    text: str
    hints: tuple[str, ...]
    description: str
    place: str
    distribution: str


@dataclass(frozen=True)
class ErrorClass:
    """A class of errors, with its default code and its exit status."""

    code: str
    status: int


@cache
def error_classes() -> dict[str, ErrorClass]:
    """Return `HastewardError` and its subclasses, by name."""
    found: dict[str, ErrorClass] = {}
    pending = [definition for _, definition in source_index().classes]
    while ready := [definition for definition in pending if _base(definition, found)]:
        for definition in ready:
            found[definition.name] = _subclass(definition, _base(definition, found))
            pending.remove(definition)
    return found


def _base(definition: ast.ClassDef, found: Mapping[str, ErrorClass]) -> ErrorClass | None:
    if definition.name == "HastewardError":
        return ErrorClass("", 0)
    return next((found[name] for name in map(last_name, definition.bases) if name in found), None)


def _subclass(definition: ast.ClassDef, base: ErrorClass) -> ErrorClass:
    values = assignments(definition)
    code = ast.literal_eval(values["code"]) if "code" in values else base.code
    status = ExitCode[last_name(values["exit_code"])].value if "exit_code" in values else base.status
    return ErrorClass(code, status)


@cache
def messages() -> list[Message]:
    """Return all errors and warnings."""
    index = source_index()
    found: set[Message] = set()
    for name, error_class in error_classes().items():
        for module, call in index.calls(name):
            # A class with a constructor of its own has its message there.
            if name == "HastewardError" or not index.function(module, call.func):
                found.update(_error(module, call, error_class))
    for module, call in index.calls("__init__"):
        owner = next((outer for outer in module.ancestors(call) if isinstance(outer, ast.ClassDef)), None)
        if owner and owner.name in error_classes() and owner.name != "HastewardError":
            found.update(_error(module, call, error_classes()[owner.name]))
    for name in _WARNINGS:
        for module, call in index.calls(name):
            parts = dict(zip(("code", "text"), call.args, strict=False)) | _keywords(call)
            found.update(_Site(module, call, parts, ExitCode.OK).messages())
    found.update(_gate_refusals())
    # An error that is raised again, with another's code, has its row where it was first raised.
    return sorted(message for message in found if not PLACEHOLDER.search(message.code))


def _keywords(call: ast.Call) -> dict[str, ast.expr]:
    return {keyword.arg: keyword.value for keyword in call.keywords if keyword.arg}


def _error(module: Module, call: ast.Call, error_class: ErrorClass) -> Iterator[Message]:
    if call.args:
        parts = {"code": ast.Constant(error_class.code), "text": call.args[0]} | _keywords(call)
        status = ExitCode.PARTIAL if _is_in_result(module, call) else error_class.status
        for message in _Site(module, call, parts, status).messages():
            yield replace(message, code=message.code or error_class.code)


def _is_in_result(module: Module, call: ast.Call) -> bool:
    """Return whether an error is not raised but put into a result, as it concerns only a part of the work."""
    functions = (outer for outer in module.ancestors(call) if isinstance(outer, ast.FunctionDef))
    return any("ErrorData" in ast.unparse(function.returns) for function in functions if function.returns)


def _gate_refusals() -> Iterator[Message]:
    """Yield the refusals of a repair's gates, which are values until the pipeline raises them."""
    for module, call in source_index().calls("GateRefusal"):
        parts = dict(zip(("rule", "text", "hint"), call.args, strict=False)) | _keywords(call)
        for rule in Scope(module).texts(parts["rule"]):
            code = f"gate.{rule.strip('<>')}"
            status = ExitCode.INVALID if code == "gate.unknown_member" else ExitCode.REFUSED
            yield from _Site(module, call, parts | {"code": ast.Constant(code)}, status).messages()


def _of_code(texts: list[str], number: int, codes: int) -> list[str]:
    """Return the texts of one of several codes. Branches that set a code and a text give as many of each."""
    return [texts[number]] if len(texts) == codes else texts


def _description(module: Module, call: ast.Call) -> str:
    statement = next(outer for outer in module.ancestors(call) if isinstance(outer, ast.stmt))
    above = map(str.strip, reversed(module.lines[: statement.lineno - 1]))
    comment = list(itertools.takewhile(lambda line: line.startswith("#: "), above))
    return " ".join(line.removeprefix("#: ") for line in reversed(comment))


@dataclass(frozen=True)
class _Site:
    """A call that makes an error or a warning. `parts` has its expressions for code, text and hint."""

    module: Module
    call: ast.Call
    parts: Mapping[str, ast.expr]
    status: int

    def messages(self, callers: tuple[_Caller, ...] = ()) -> Iterator[Message]:
        """Yield the messages. If the call is in a helper function, yield those of each of its callers."""
        if not {"code", "text"} <= self.parts.keys():
            return
        scope = self._scope(callers)
        codes = scope.branches(self.parts["code"])
        texts = scope.branches(self.parts["text"])
        hints = scope.branches(self.parts["hint"]) if "hint" in self.parts else []
        if scope.wanted and len(callers) < _MAX_CALLERS:
            helper = scope.wanted[0]
            further = [_Caller(helper, module, call) for module, call in source_index().callers(helper)]
            for caller in further:
                yield from self.messages((*callers, caller))
            if further:
                return
        module, call = (callers[-1].module, callers[-1].call) if callers else (self.module, self.call)
        for number, code in enumerate(codes):
            for text in _of_code(texts, number, len(codes)):
                yield Message(
                    code=code,
                    status=int(self.status),
                    text=text,
                    hints=tuple(dict.fromkeys(filter(None, _of_code(hints, number, len(codes))))),
                    description=_description(module, call),
                    place=module.place(call),
                    distribution=module.distribution,
                )

    def _scope(self, callers: tuple[_Caller, ...]) -> Scope:
        """Return the scope of the call when it is reached through `callers`, the nearest first."""
        scope = Scope(callers[-1].module if callers else self.module)
        for caller in reversed(callers):
            helper = caller.helper
            scope = Scope(helper.module, helper, helper.arguments(caller.call), scope, scope.wanted)
        return scope


@dataclass(frozen=True)
class _Caller:
    """A call of a helper function."""

    helper: Function
    module: Module
    call: ast.Call
