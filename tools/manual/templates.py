"""Reads an expression of the source as text. A value that is known only at run time becomes ``<name>``."""

from __future__ import annotations

import ast
import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field

from command_parts import parts_of
from source_index import Function, Module, last_name, source_index

PLACEHOLDER = re.compile(r"<[a-z_0-9]+>")
#: How many calls are followed, and how many texts an expression may have before it becomes a placeholder.
_MAX_DEPTH = 4
_MAX_TEXTS = 12
#: Inside a sentence, a choice between more words than this is a placeholder.
_MAX_INNER_TEXTS = 3
#: Parameters and variables with these names hold a sentence, so each of their values is shown.
_SENTENCES = {"code", "text", "message", "hint", "remedy", "why", "problem", "cause"}
#: These functions list or count their argument, so ``some_of(tables)`` is shown as ``<tables>``.
_LISTINGS = {"some_of", "some", "counted"}
#: These methods return their subject in another form, so ``name.strip()`` is shown as ``<name>``.
_EDITS = {*dir(str), *dir(dict), "decode", "total_seconds", "isoformat"} - {"join"}
#: Reading these functions would show their optional parts, or the names of their variables.
_SHOWN_AS = {
    "format_moment": "<time>",
    "describe_snapshot": "<id> of <time> UTC",
    "line_of": "<number>",
    "located": "on <host>",
}
#: Names in the code that would mislead as placeholders.
_LABELS = {"strerror": "reason", "errno": "reason", "short_id": "id"}
#: A longer constant is a script, not a sentence.
_MAX_CHARACTERS = 500
_WORD = re.compile(r"[\w-]+")


def has_words(text: str) -> bool:
    """Return whether a text says anything besides its placeholders."""
    return bool(re.search(r"[a-zA-Z]{2}", PLACEHOLDER.sub("", text)))


def tidied(text: str) -> str:
    """Return a whole message without the traces of how the code puts it together.

    A placeholder that touches a word or another placeholder is an optional clause, which brings its own
    punctuation. It is left out. A field for ``str.format`` becomes a placeholder.
    """
    text = re.sub(r"(?<![$\w]){([a-z_]+)}", r"<\1>", text)
    text = re.sub(rf"(?<=[a-z>)]){PLACEHOLDER.pattern}|{PLACEHOLDER.pattern}(?=[a-z]{{2}})", "", text)
    return re.sub(rf"{PLACEHOLDER.pattern} UTC", "<time> UTC", text)


@dataclass(frozen=True)
class Scope:
    """A module, as seen from one call. `arguments` has what that call passes to the function `called`.

    The call itself is in the scope `caller`. `wanted` collects the functions whose parameters hold a sentence
    but have no value here; reading the expression again from each of their callers would show more.
    """

    module: Module
    called: Function | None = None
    arguments: Mapping[str, ast.expr] = field(default_factory=dict)
    caller: Scope | None = None
    wanted: list[Function] = field(default_factory=list)
    depth: int = 0

    def texts(self, node: ast.expr) -> list[str]:
        """Return each text that the expression can have."""
        return list(dict.fromkeys(self.branches(node)))

    def branches(self, node: ast.expr) -> list[str]:
        """Return the text of each branch of the code that leads to the expression, with repetitions."""
        texts = self._read(node)
        is_readable = 0 < len(texts) <= _MAX_TEXTS and max(map(len, texts)) <= _MAX_CHARACTERS
        return texts if is_readable else [f"<{_label(node)}>"]

    def _read(self, node: ast.expr) -> list[str]:
        match node:
            case ast.Constant(value=str() | int() as value):
                return [str(value)]
            case ast.JoinedStr():
                return self._joined(node.values)
            case ast.BinOp(op=ast.Add()):
                return self._joined([node.left, node.right])
            case ast.IfExp():
                return self.texts(node.body) + self.texts(node.orelse)
            case ast.BoolOp(op=ast.Or()):
                return self._first_nonempty(node.values)
            case ast.Name():
                return self._variable(node) or self._constant(node)
            case ast.Attribute():
                return self._constant(node)
            case ast.Subscript():
                return self._entries(node.value)
            case ast.Call():
                parts = parts_of(node)
                return self._joined(parts) if parts else self._result(node)
        return []

    def _joined(self, parts: Sequence[ast.expr]) -> list[str]:
        """Return enough sentences to show each text of each part once."""
        choices = [self._part(part) for part in parts]
        count = max(map(len, choices), default=1)
        return ["".join(texts[number % len(texts)] for texts in choices) for number in range(count)]

    def _part(self, node: ast.expr) -> list[str]:
        """Return the texts of one part of a sentence. An optional part is shown as if it were there."""
        value = node.value if isinstance(node, ast.FormattedValue) else node
        if isinstance(value, ast.Constant):
            return self.texts(value)
        label = _label(value)
        texts = self.texts(value)
        texts = [text for text in texts if text] or texts
        if isinstance(value, ast.Call) and last_name(value.func) in _SHOWN_AS:
            return texts
        if label in _SENTENCES and any(map(has_words, texts)):
            return list(filter(has_words, texts))
        # A caller that passes no sentence does not get as far as this message.
        if len(texts) > _MAX_INNER_TEXTS or (label in _SENTENCES and texts == [""]):
            return [f"<{label}>"]
        if all(_WORD.fullmatch(text) for text in texts):
            return ["/".join(texts)]
        if texts == [""] or any(map(has_words, texts)):
            return texts
        punctuation = re.match(r"[^\w<]*", texts[0])[0]
        closing = ")" if punctuation.endswith("(") and texts[0].endswith(")") else ""
        return [f"{punctuation}<{label}>{closing}"]

    def _first_nonempty(self, nodes: Sequence[ast.expr]) -> list[str]:
        """Return the texts of ``a or b``."""
        texts: list[str] = []
        for node in nodes:
            values = self.texts(node)
            texts += filter(None, values)
            if all(map(has_words, values)):
                break
        return texts

    def _variable(self, node: ast.Name) -> list[str]:
        """Return the texts of a local variable or a parameter."""
        texts: list[str] = []
        suffixes: list[ast.expr] = []
        for statement, is_certain in _earlier_statements(self.module, node):
            if isinstance(statement, ast.AugAssign) and last_name(statement.target) == node.id:
                suffixes.insert(0, statement.value)
            elif (value := _assigned(statement, node.id)) is not None:
                texts += self._joined([value, *suffixes]) if suffixes else self.texts(value)
                if is_certain:
                    return texts
        return texts + self._parameter(node)

    def _parameter(self, node: ast.Name) -> list[str]:
        functions = (
            Function(self.module, outer) for outer in self.module.ancestors(node) if _takes(outer, node.id)
        )
        function = next(functions, None)
        if function is None:
            return []
        if function == self.called and self.caller:
            if node.id in self.arguments:
                return self.caller.texts(self.arguments[node.id])
            default = function.default(node.id)
            return self.texts(default) if default else []
        if node.id in _SENTENCES:
            self.wanted.append(function)
        return []

    def _constant(self, node: ast.expr) -> list[str]:
        """Return the texts of a module's constant."""
        definition = source_index().constant(self.module, node)
        if definition is None:
            return []
        module, value = definition
        return list(filter(_is_literal, Scope(module).texts(value)))

    def _entries(self, table: ast.expr) -> list[str]:
        """Return the texts of all values of a constant dictionary."""
        match source_index().constant(self.module, table):
            case module, ast.Dict(values=values):
                return [text for value in values for text in Scope(module).texts(value)]
        return []

    def _result(self, call: ast.Call) -> list[str]:
        """Return the texts that a function returns, if it writes a sentence."""
        if shown := _SHOWN_AS.get(last_name(call.func)):
            return [shown]
        function = source_index().function(self.module, call.func)
        if function is None or self.depth >= _MAX_DEPTH:
            return []
        inside = Scope(function.module, function, function.arguments(call), self, self.wanted, self.depth + 1)
        returns = (node for node in _own_nodes(function.node) if isinstance(node, ast.Return) and node.value)
        texts = [text for node in returns for text in inside.texts(node.value)]
        is_sentence = any(" " in text and has_words(text) for text in texts)
        return texts if is_sentence and function.node.name not in _LISTINGS else []


def _is_literal(text: str) -> bool:
    return not PLACEHOLDER.match(text)


def _own_nodes(function: ast.AST) -> Iterator[ast.AST]:
    """Yield the nodes of a function in the order of the source, without those of inner functions."""
    for child in ast.iter_child_nodes(function):
        if not isinstance(child, ast.FunctionDef):
            yield child
            yield from _own_nodes(child)


def _takes(node: ast.AST, name: str) -> bool:
    if not isinstance(node, ast.FunctionDef):
        return False
    return any(parameter.arg == name for parameter in (*node.args.args, *node.args.kwonlyargs))


def _earlier_statements(module: Module, node: ast.AST) -> Iterator[tuple[ast.AST, bool]]:
    """Yield the statements of a function that can run before `node`, the latest first.

    The flag says that the statement always runs before `node`.
    """
    for outer in module.ancestors(node):
        if isinstance(outer, ast.Module | ast.ClassDef):
            return
        for _, block in ast.iter_fields(outer):
            if isinstance(node, ast.stmt) and isinstance(block, list) and node in block:
                for statement in reversed(block[: block.index(node)]):
                    yield statement, True
                    yield from ((inner, False) for inner in reversed(list(_continuing(statement))))
        node = outer


def _continuing(node: ast.AST) -> Iterator[ast.AST]:
    """Yield the statements inside `node`, except those of a block that leaves the function or the loop."""
    for _, block in ast.iter_fields(node):
        if isinstance(node, ast.FunctionDef) or not isinstance(block, list) or not block:
            continue
        if not isinstance(block[-1], ast.Raise | ast.Return | ast.Continue):
            for inner in block:
                if isinstance(inner, ast.stmt | ast.match_case | ast.ExceptHandler):
                    yield inner
                    yield from _continuing(inner)


def _assigned(statement: ast.AST, name: str) -> ast.expr | None:
    """Return what the statement assigns to the name."""
    match statement:
        case ast.Assign(targets=[ast.Name(id=target)]) | ast.AnnAssign(target=ast.Name(id=target)):
            return statement.value if target == name else None
        case ast.Assign(targets=[ast.Tuple(elts=targets)], value=ast.Tuple(elts=values)):
            return dict(zip(map(last_name, targets), values, strict=False)).get(name)
    return None


def _label(node: ast.AST) -> str:
    """Return the word for a placeholder: the name of the value that the expression is about."""
    match node:
        case ast.Name(id=name) | ast.Attribute(attr=name):
            return "name" if name == "self" else _LABELS.get(name, name.strip("_").lower())
        case (
            ast.Subscript(slice=ast.Constant(value=str() as key))
            | ast.Call(func=ast.Attribute(attr="get"), args=[ast.Constant(value=str() as key), *_])
        ):
            return re.sub(r"\W", "_", key).lower()
        case ast.Call(func=ast.Attribute(value=subject, attr=method)) if method in _EDITS:
            return _label(subject)
        case ast.Call(func=ast.Name(id="map"), args=[_, inner]):
            return _label(inner)
        case ast.Call(args=[inner, *_]) | ast.Call(func=inner):
            return _label(inner)
        case ast.Subscript(value=inner) | ast.BinOp(left=inner) | ast.IfExp(body=inner):
            return _label(inner)
        case (
            ast.BoolOp(values=[inner, *_]) | ast.GeneratorExp(generators=[ast.comprehension(iter=inner), *_])
        ):
            return _label(inner)
    return "value"
