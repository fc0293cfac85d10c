"""Finds every place in the code that refuses, with its code, message and hint.

It finds calls of `Refused`, of methods that build one (`_refuse`, `refused`), and of `GateRefusal`.
Values that are only known at run time are shown as `…`.
"""

from __future__ import annotations

import ast
from collections.abc import Iterator
from collections.abc import Set as AbstractSet
from dataclasses import dataclass, field
from functools import cache, cached_property
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
FILLED = "…"
#: methods that make a Refused of a code and a text
HELPERS = ("_refuse", "refused")
#: How many names are followed from a refusal. Many fields are called `text` or `hint` and are passed on to
#: each other, so the number of paths grows exponentially.
_MAX_DEPTH = 4


@dataclass(frozen=True, order=True)
class Row:
    """One refusal. `where` is the folder of the distribution, `place` file and line."""

    where: str
    code: str
    message: str
    hint: str
    place: str


@dataclass(frozen=True)
class Source:
    """One parsed module, with access to all others for resolving names."""

    where: str
    file: Path
    tree: ast.Module
    everything: Everything

    @cached_property
    def constants(self) -> dict[str, ast.expr]:
        """The module's top-level assignments, by name."""
        return {
            target.id: node.value
            for node in self.tree.body
            if isinstance(node, ast.Assign | ast.AnnAssign) and node.value is not None
            for target in (node.targets if isinstance(node, ast.Assign) else [node.target])
            if isinstance(target, ast.Name)
        }


@dataclass
class Everything:
    """All modules of the core and of the engines."""

    sources: list[Source] = field(default_factory=list)

    @cached_property
    def functions(self) -> dict[str, list[tuple[Source, ast.FunctionDef]]]:
        """All function definitions, by name."""
        found: dict[str, list[tuple[Source, ast.FunctionDef]]] = {}
        for source in self.sources:
            for function in _functions(source.tree):
                found.setdefault(function.name, []).append((source, function))
        return found

    @cached_property
    def constants(self) -> dict[str, ast.expr]:
        """The public constants of all modules, by name."""
        shared = {name: value for source in self.sources for name, value in source.constants.items()}
        return {name: value for name, value in shared.items() if name.isupper() and not name.startswith("_")}

    @cached_property
    def keywords(self) -> dict[str, list[tuple[Source, ast.FunctionDef | None, ast.expr]]]:
        """All keyword arguments by name, used to find the values that a field can have."""
        found: dict[str, list[tuple[Source, ast.FunctionDef | None, ast.expr]]] = {}
        for source in self.sources:
            inner = _enclosing(source.tree)
            for call in _calls(source.tree):
                for keyword in call.keywords:
                    one = (source, inner.get(id(call)), keyword.value)
                    found.setdefault(keyword.arg or "", []).append(one)
        return found


@dataclass(frozen=True)
class Reader:
    """Reads expressions of one function as text."""

    source: Source
    function: ast.FunctionDef | None
    met: AbstractSet[str] = frozenset()

    def either(self, node: ast.expr | None) -> str:
        """All texts that the expression can have, joined by slashes."""
        found = [] if node is None else self.texts(node)
        if found == [FILLED] and isinstance(node, ast.Name):
            found = list(self._passed(node.id)) or found
        return " / ".join(dict.fromkeys(found))

    def _passed(self, parameter: str) -> Iterator[str]:
        """What callers give for a positional parameter of the function, also through `partial`."""
        assert self.function is not None
        names = [argument.arg for argument in self.function.args.args]
        for source in self.source.everything.sources:
            for call in _calls(source.tree) if source.where == self.source.where else ():
                callee, *given = call.args if _is(call.func, "partial") else (call.func, *call.args)
                if _is(callee, self.function.name) and parameter in names[: len(given)]:
                    yield from Reader(source, None).texts(given[names.index(parameter)])

    def texts(self, node: ast.expr) -> list[str]:  # noqa: C901  a case for each kind of expression
        """Each text that the expression may be."""
        found: list[str] = []
        match node:
            case ast.Constant(value=str() as value):
                found = [value]
            case ast.JoinedStr(values=values):
                found = ["".join(self._filled_in(part) for part in values)]
            case ast.BinOp(left=left, op=ast.Add(), right=right):
                found = [one + other for one in self.texts(left) for other in self.texts(right)]
            case ast.IfExp(body=one, orelse=other):
                found = self.texts(one) + self.texts(other)
            case ast.BoolOp(values=values):
                found = [text for value in values for text in self.texts(value) if text != FILLED]
            case _ if len(self.met) >= _MAX_DEPTH:
                pass
            case ast.Name(id=name) if name not in self.met:
                found = self._named(name)
            case ast.Call(func=ast.Attribute(attr="hint"), args=[ast.Constant(value=str() as word), *_]):
                found = [f"{FILLED} {word}"]  # a command of another program
            case ast.Call(func=ast.Name(id=name) | ast.Attribute(attr=name)) if name not in self.met:
                found = self._returned(name)
            case ast.Attribute(attr=name) if name not in self.met:
                found = self._handed_over(name)
            case _:
                pass
        return found or [FILLED]

    def _filled_in(self, part: ast.expr) -> str:
        """Render one part of an f-string; a name with a single known value is expanded."""
        if isinstance(part, ast.Constant):
            return str(part.value)
        known = isinstance(part, ast.FormattedValue) and isinstance(part.value, ast.Name)
        found = self.texts(part.value) if known else []  # type: ignore[attr-defined]
        return found[0] if len(found) == 1 else FILLED

    def _inside(self, name: str, source: Source, function: ast.FunctionDef | None) -> Reader:
        return Reader(source, function, {*self.met, name})

    def _named(self, name: str) -> list[str]:
        deeper = self._inside(name, self.source, self.function)
        found = []
        for node in ast.walk(self.function) if self.function is not None else ():
            if isinstance(node, ast.Assign) and any(_is(target, name) for target in node.targets):
                found += deeper.texts(node.value)
        constant = self.source.constants.get(name) or self.source.everything.constants.get(name)
        return found if found or constant is None else deeper.texts(constant)

    def _returned(self, name: str) -> list[str]:
        found = []
        for source, function in self.source.everything.functions.get(name, []):
            if source.where == self.source.where:
                deeper = self._inside(name, source, function)
                returns = [node for node in ast.walk(function) if isinstance(node, ast.Return) and node.value]
                found += [text for node in returns if node.value for text in deeper.texts(node.value)]
        return [text for text in found if text.strip(f"{FILLED}/ ")]

    def _handed_over(self, name: str) -> list[str]:
        found = []
        for source, function, value in self.source.everything.keywords.get(name, []):
            found += self._inside(name, source, function).texts(value)
        return [text for text in found if len(text.strip(f"{FILLED}/ ")) > 10 and " " in text]


@cache
def sources() -> list[Source]:
    """Parse the modules of core, its plugins and the engines, and return all but the test kits."""
    everything = Everything()
    for folder in [ROOT / "core", *sorted(ROOT.glob("plugins/*")), *sorted(ROOT.glob("engines/*"))]:
        distribution = "core" if folder.parent.name == "plugins" else folder.name
        for file in sorted((folder / "src").rglob("*.py")):
            tree = ast.parse(file.read_text(encoding="utf-8"))
            everything.sources.append(Source(distribution, file, tree, everything))
    return [source for source in everything.sources if "testing" not in source.file.parts]


def rows() -> list[Row]:
    """Return every refusal of core and the engines."""
    return sorted(row for source in sources() for row in _of(source))


def _is(node: ast.expr, name: str) -> bool:
    return isinstance(node, ast.Name) and node.id == name


@cache
def _functions(tree: ast.AST) -> list[ast.FunctionDef]:
    return [node for node in ast.walk(tree) if isinstance(node, ast.FunctionDef)]


@cache
def _calls(tree: ast.AST) -> list[ast.Call]:
    return [node for node in ast.walk(tree) if isinstance(node, ast.Call)]


def _enclosing(tree: ast.AST) -> dict[int, ast.FunctionDef]:
    return {id(call): function for function in _functions(tree) for call in _calls(function)}


def _of(source: Source) -> Iterator[Row]:
    inner = _enclosing(source.tree)
    for call in _calls(source.tree):
        function = inner.get(id(call))
        if function is not None:
            place = f"{source.file.relative_to(ROOT)}:{call.lineno}"
            for code, message, hint in _said(call, Reader(source, function)):
                yield Row(source.where, code, message, hint, place)


def _said(call: ast.Call, reader: Reader) -> Iterator[tuple[str, str, str]]:
    """Code, message and hint of a call that refuses; nothing for any other."""
    name = call.func.id if isinstance(call.func, ast.Name) else getattr(call.func, "attr", "")
    given = dict(enumerate(call.args))
    named = {keyword.arg: keyword.value for keyword in call.keywords}
    if name == "GateRefusal":
        for code in _rules(given[0], reader):
            yield f"gate.{code.lower()}", reader.either(given[1]), reader.either(given.get(2))
    elif (
        name in {"Refused", "Held", "Overtaken"}
        and reader.function is not None
        and reader.function.name not in HELPERS
    ):
        codes = reader.texts(named["code"]) if "code" in named else ["gate.refused"]
        for code in codes:
            yield code, reader.either(given[0]), reader.either(named.get("hint"))
    elif name in HELPERS and isinstance(given.get(0), ast.Constant):
        prefix, usual = _made_by(name, reader)
        hint = given.get(2) or named.get("hint")
        yield (
            f"{prefix}{reader.texts(given[0])[0]}",
            reader.either(given[1]),
            usual if hint is None else reader.either(hint),
        )


def _rules(node: ast.expr, reader: Reader) -> list[str]:
    """The rule names that an expression can have; a variable may hold any value assigned to it."""
    if isinstance(node, ast.Attribute):
        return [node.attr]
    assert reader.function is not None
    return [
        part.attr
        for assigned in ast.walk(reader.function)
        if isinstance(assigned, ast.Assign) and any(_is(t, ast.unparse(node)) for t in assigned.targets)
        for part in ast.walk(assigned.value)
        if isinstance(part, ast.Attribute) and _is(part.value, "GateRule")
    ]


def _made_by(name: str, reader: Reader) -> tuple[str, str]:
    """The code prefix and the default hint of a method that builds refusals."""
    for source, function in reader.source.everything.functions.get(name, []):
        if source.where != reader.source.where:
            continue
        inside = Reader(source, function)
        for call in _calls(function):
            named = {keyword.arg: keyword.value for keyword in call.keywords}
            if _is(call.func, "Refused"):
                return inside.texts(named["code"])[0].removesuffix(FILLED), inside.either(named["hint"])
    raise AssertionError(f"{name} of {reader.source.file} makes no Refused")
