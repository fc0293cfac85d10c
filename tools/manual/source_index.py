"""The parsed source of core, its plugins and the engines, and which function a call reaches."""

from __future__ import annotations

import ast
from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass
from functools import cache, cached_property
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
#: Methods of strings and containers, and other names that are too common to identify a function.
_COMMON_NAMES = {*dir(str), *dir(dict), *dir(list), *dir(set), "read", "run", "text", "of"}


@dataclass(frozen=True, eq=False)
class Module:
    """One file. `distribution` is the folder of an engine, or ``core``."""

    distribution: str
    file: Path
    tree: ast.Module
    lines: list[str]

    @cached_property
    def parents(self) -> dict[ast.AST, ast.AST]:
        """The parent of each node."""
        return {child: node for node in ast.walk(self.tree) for child in ast.iter_child_nodes(node)}

    @cached_property
    def constants(self) -> dict[str, ast.expr]:
        """The top-level assignments, by name."""
        return assignments(self.tree)

    @cached_property
    def imports(self) -> dict[str, str]:
        """The dotted path of each name that the module imports from another."""
        statements = (node for node in self.parents if isinstance(node, ast.ImportFrom))
        return {
            alias.asname or alias.name: f"{statement.module}.{alias.name}"
            for statement in statements
            for alias in statement.names
        }

    @cached_property
    def name(self) -> str:
        """The dotted name by which the module is imported."""
        parts = self.file.with_suffix("").parts
        return ".".join(parts[len(parts) - parts[::-1].index("src") :]).removesuffix(".__init__")

    def ancestors(self, node: ast.AST) -> Iterator[ast.AST]:
        """Yield the nodes around `node`, the nearest first."""
        while node in self.parents:
            node = self.parents[node]
            yield node

    def place(self, node: ast.expr) -> str:
        """Return the node's file and line."""
        return f"{self.file.relative_to(ROOT)}:{node.lineno}"


@dataclass(frozen=True)
class Function:
    """A function, a method or a constructor."""

    module: Module
    node: ast.FunctionDef

    @property
    def owner(self) -> ast.ClassDef | None:
        """The class of a method."""
        parent = self.module.parents[self.node]
        return parent if isinstance(parent, ast.ClassDef) else None

    def arguments(self, call: ast.Call) -> dict[str, ast.expr]:
        """Return what the call passes, by the name of the parameter."""
        names = [parameter.arg for parameter in self.node.args.args if parameter.arg not in {"self", "cls"}]
        _, positional = callee_of(call)
        by_keyword = {keyword.arg: keyword.value for keyword in call.keywords if keyword.arg}
        return dict(zip(names, positional, strict=False)) | by_keyword

    def default(self, name: str) -> ast.expr | None:
        """Return the default of a parameter."""
        signature = self.node.args
        positional = zip(reversed(signature.args), reversed(signature.defaults), strict=False)
        by_keyword = zip(signature.kwonlyargs, signature.kw_defaults, strict=True)
        return next((value for parameter, value in (*positional, *by_keyword) if parameter.arg == name), None)


def assignments(scope: ast.Module | ast.ClassDef) -> dict[str, ast.expr]:
    """Return what the body of a module or class assigns, by name."""
    values = {}
    for statement in scope.body:
        match statement:
            case ast.Assign(targets=[ast.Name(id=name)]) | ast.AnnAssign(target=ast.Name(id=name)):
                if statement.value is not None:
                    values[name] = statement.value
    return values


def callee_of(call: ast.Call) -> tuple[ast.expr, list[ast.expr]]:
    """Return what is called and the positional arguments. `partial` counts as a call of its first one."""
    if last_name(call.func) == "partial" and call.args:
        return call.args[0], call.args[1:]
    return call.func, call.args


def last_name(node: ast.expr) -> str:
    """Return a name, or the last part of a dotted one; "" for other expressions."""
    match node:
        case ast.Name(id=name) | ast.Attribute(attr=name):
            return name
    return ""


class SourceIndex:
    """All modules that users run, which excludes the test kits."""

    def __init__(self) -> None:
        self.modules = list(_parse_modules())
        self._functions: dict[str, list[Function]] = defaultdict(list)
        self._calls: dict[str, list[tuple[Module, ast.Call]]] = defaultdict(list)
        self.classes: list[tuple[Module, ast.ClassDef]] = []
        for module in self.modules:
            for node in module.parents:
                self._add(module, node)

    def _add(self, module: Module, node: ast.AST) -> None:
        if isinstance(node, ast.FunctionDef):
            function = Function(module, node)
            self._functions[_called_name(function)].append(function)
        elif isinstance(node, ast.Call):
            callee, _ = callee_of(node)
            self._calls[last_name(callee)].append((module, node))
        elif isinstance(node, ast.ClassDef):
            self.classes.append((module, node))

    def calls(self, name: str) -> list[tuple[Module, ast.Call]]:
        """Return all calls of anything that has this name."""
        return self._calls.get(name, [])

    def callers(self, function: Function) -> Iterator[tuple[Module, ast.Call]]:
        """Yield the calls that reach the function."""
        for module, call in self.calls(_called_name(function)):
            callee, _ = callee_of(call)
            if self.function(module, callee) == function:
                yield module, call

    def function(self, module: Module, callee: ast.expr) -> Function | None:
        """Return the function that an expression of `module` names, or None if that is not certain."""
        name = last_name(callee)
        candidates = self._functions.get(name, [])
        is_plain = isinstance(callee, ast.Name) or _is_imported(module, callee)
        if is_plain:
            functions = [
                function for function in candidates if not function.owner or function.owner.name == name
            ]
        else:
            functions = [function for function in candidates if function.owner and name not in _COMMON_NAMES]
        origin = _origin(module, callee)
        for is_near in (
            lambda other: other.name == origin,
            lambda other: other.distribution == module.distribution,
            lambda _other: True,
        ):
            if near := [function for function in functions if is_near(function.module)]:
                return near[0] if len(near) == 1 else None
        return None

    def constant(self, module: Module, node: ast.expr) -> tuple[Module, ast.expr] | None:
        """Return the definition of the module constant that an expression names."""
        name = last_name(node)
        if not name.isupper():
            return None
        definers = [other for other in self.modules if name in other.constants]
        origin = _origin(module, node)
        # A name that is imported from a facade is defined elsewhere.
        definers = [other for other in definers if other.name == origin] or definers
        is_imported = _is_imported(module, node)
        if len(definers) == 1 and (is_imported or definers[0] is module):
            return definers[0], definers[0].constants[name]
        return None


def _called_name(function: Function) -> str:
    owner = function.owner
    return owner.name if owner and function.node.name == "__init__" else function.node.name


def _is_imported(module: Module, node: ast.expr) -> bool:
    """Return whether the expression is an imported name, or a name in an imported module."""
    match node:
        case ast.Name(id=name):
            return name in module.imports
        case ast.Attribute(value=ast.Name(id=name)):
            return name in module.imports and name.islower()
    return False


def _origin(module: Module, node: ast.expr) -> str:
    """Return the name of the module from which `module` takes a name such as ``x`` or ``other.x``."""
    match node:
        case ast.Name(id=name) if name in module.imports:
            return module.imports[name].rpartition(".")[0]
        case ast.Attribute(value=ast.Name(id=name)) if name in module.imports:
            return module.imports[name]
    return module.name


def _parse_modules() -> Iterator[Module]:
    for folder in [ROOT / "core", *sorted(ROOT.glob("plugins/*")), *sorted(ROOT.glob("engines/*"))]:
        distribution = folder.name if folder.parent.name == "engines" else "core"
        for file in sorted((folder / "src").rglob("*.py")):
            if folder.name != "testing":
                text = file.read_text(encoding="utf-8")
                yield Module(distribution, file, ast.parse(text), text.split("\n"))


@cache
def source_index() -> SourceIndex:
    """Parse the source, once."""
    return SourceIndex()
