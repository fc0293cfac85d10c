"""The pages of the Python API, from the docstrings of all public names."""

from __future__ import annotations

import ast
import functools
import importlib
import re
import textwrap
from collections.abc import Iterable, Iterator

from names import Definition, find, source
from pieces import anchor, prose

import hasteward

PAGES = {"hasteward": "api.md", "hasteward.testing": "api-testing.md", "hasteward.app.front": "api-front.md"}
#: Types that are described too, if a public signature names them: users need their members.
INDIRECT = re.compile(
    r"hasteward\.(ports|domain|hookspecs\.\w+\.(?!\w+Hooks))|hasteward_(kit|kubernetes|testing)\."
    r"|.*\.(domain|port|log_setup|protection_port)\.|.*\.(Settings|Request|Text|ErrorData|StepData)$"
)
INTRODUCTIONS = {
    "Older forms": (
        "New plugins declare a command with `Command`, and an option with `OptionSpec`. Older forms keep\n"
        "working. The target of a `CommandSpec` can be a function from the command's arguments to its exit\n"
        "status. With `context=True`, it is a function from a `CommandContext` to a `CommandOutcome`, and\n"
        "`details` is its help. A command's own option can be a `Setting` in its `settings`."
    ),
    "Types that these refer to": "They occur in the signatures above, but this module does not export them.",
}
#: The other methods of these classes are for hasteward itself.
ONLY_METHODS = {
    "hasteward.plugins.registry.Plugins": {"collect", "engine", "require"},
    "hasteward.plugins.engine.Engine": {"supports", "require"},
}
WIDTH = 80
CONTRACT = "hasteward_kit.contract"


def page(module: str) -> Iterator[str]:
    """The page of a public module."""
    groups, links = _contents()[module], Links(module, PAGES[module])
    yield f"# Python API: `{module}`"
    yield links.prose(importlib.import_module(module).__doc__)
    yield ""
    yield from (f"* [{title}](#{anchor(title)})" for title in groups)
    for title, definitions in groups.items():
        yield f"\n## {title}"
        if title in INTRODUCTIONS:
            yield f"\n{links.prose(INTRODUCTIONS[title])}"
        for definition in definitions:
            yield f"\n### {_heading(definition)}"
            yield from (f"\n{block}" for block in _section(definition, links) if block)
    yield ""
    yield from links.targets()


def public(module: str) -> dict[str, Definition]:
    """The names in ``__all__``. Exits if one is not documented."""
    names = importlib.import_module(module).__all__
    found = {name: find(module, name) for name in names}
    if silent := [f"{module}.{name}" for name, defined in found.items() if not (defined and defined.doc)]:
        raise SystemExit(f"no docstring (for a constant or alias, no #: comment): {', '.join(silent)}")
    return found


def _groups(module: str) -> dict[str, list[Definition]]:
    names = public(module)
    listed = re.findall(r"^# (.*)\n((?:from .*\n)+)", source(module), re.MULTILINE)
    groups = {title: [*map(names.pop, re.findall(r" as (\w+)", lines))] for title, lines in listed}
    return {**groups, "About the package": list(names.values())} if names else groups


@functools.cache
def _contents() -> dict[str, dict[str, list[Definition]]]:
    """The groups of each page."""
    contents = {module: _groups(module) for module in PAGES}
    shown = {definition for groups in contents.values() for group in groups.values() for definition in group}
    for groups in contents.values():
        pending, indirect = [definition for group in groups.values() for definition in group], []
        while pending:
            for used in _types(pending.pop()):
                if used not in shown and INDIRECT.match(used.path) and used.doc:
                    shown.add(used)
                    pending.append(used)
                    indirect.append(used)
        if indirect:
            groups["Types that these refer to"] = sorted(indirect, key=lambda definition: definition.name)
    return contents


class Links:
    """Turns names into links. Their targets stand at the end of the page, so that its text stays readable."""

    def __init__(self, module: str, file: str) -> None:
        self._module = module
        self._used: dict[str, str] = {}
        self._places: dict[Definition | None, str] = {}
        for other in (module, *PAGES):
            there = "" if PAGES[other] == file else PAGES[other]
            for group in _contents()[other].values():
                for definition in group:
                    self._places.setdefault(definition, f"{there}#{anchor(_heading(definition))}")

    def _link(self, text: str, definition: Definition | None) -> str:
        if (place := self._places.get(definition)) is None:
            return text
        # Markdown's labels ignore case, and two modules may use one name
        label = next((label for label in self._used if label.lower() == text.lower()), text)
        return f"[{text}]" if self._used.setdefault(label, place) == place else f"[{text}]({place})"

    def prose(self, text: str | None, within: Definition | None = None) -> str:
        """A docstring as Markdown. Only capitalized names become links: others may be arguments."""

        def linked(match: re.Match[str]) -> str:
            modules = (within.module if within else self._module, self._module, hasteward.__name__)
            meant = next(filter(None, (find(module, match[1]) for module in modules)), None)
            return self._link(match[0], None if meant == within else meant)

        return prose(re.sub(r"(?<!`)`([A-Z]\w+)[.\w]*`", linked, text or ""))

    def types(self, definition: Definition) -> str:
        """A line with the types in its signatures, which cannot be links in a block of code."""
        known = [self._link(f"`{used.name}`", used) for used in _types(definition) if used in self._places]
        return f"Types: {', '.join(known)}" if known else ""

    def targets(self) -> Iterator[str]:
        return (f"[{label}]: {place}" for label, place in sorted(self._used.items()))


def _heading(definition: Definition) -> str:
    """With its kind, because `Manifest`, `manifest` and `MANIFEST` would share an anchor."""
    return f"{definition.kind} `{definition.name}`"


def _section(definition: Definition, links: Links) -> Iterator[str]:
    # A class of the contract has only bases, which are private. Its attributes are in that of core.
    body = definition
    if definition.module == CONTRACT:
        body = find("hasteward.hookspecs", definition.name.replace("Spec", "Hooks"))
    yield re.sub(r"\b(Engine|Observer|Plugin)Hooks\b", r"\1Spec", declaration(body))
    yield links.prose(_sentence(definition.doc), definition)
    for member in body.members():
        if member.name not in ONLY_METHODS.get(definition.path, {member.name}):
            continue
        if member.kind == "function" and member.doc and not member.is_decorated("hookspec", "hookimpl"):
            signature = _signature(member, width=1000).removeprefix(member.name).removeprefix(": ")
            text = f"**`{member.name}`** `{signature}`\n\n{links.prose(member.doc, definition)}"
            yield "* " + textwrap.indent(text, "  ").lstrip()
    if definition.module == CONTRACT:
        yield f"See [its hooks](hooks.md#{anchor(definition.name)})."
    else:
        yield links.types(definition)


def declaration(definition: Definition) -> str:
    """A block of code without bodies: a signature, an assignment, or a class with its fields."""
    node = definition.node
    if definition.kind == "function":
        lines = [f"def {_signature(definition)}"]
    elif definition.kind == "class":
        lines = ["@dataclass"] if definition.is_decorated("dataclass") else []
        start = f"class {node.name}{_type_parameters(node)}"
        lines.append(_wrapped(start, map(ast.unparse, node.bases), "", WIDTH) if node.bases else start)
        if fields := "\n".join(_fields(definition)):
            lines[-1] += ":\n" + textwrap.indent(fields, "    ")
    elif definition.name == "__version__" or (
        definition.kind == "constant" and node.lineno < node.end_lineno
    ):
        return ""
    else:
        lines = [ast.unparse(node)]
    return "\n".join(["```python", *lines, "```"])


def _type_parameters(node: ast.ClassDef) -> str:
    return f"[{', '.join(map(ast.unparse, node.type_params))}]" if node.type_params else ""


def _fields(definition: Definition) -> Iterator[str]:
    for member in definition.members():
        if member.name == "__init__":
            yield f"def {_signature(member)}"
        elif member.kind not in {"function", "class"}:
            yield from (f"# {line}" for line in textwrap.wrap(prose(member.doc), WIDTH - 6))
            yield _field(member)


def _field(member: Definition) -> str:
    """Its name, type and default; a default that is a private detail is shown as ``...``."""
    annotation, value = getattr(member.node, "annotation", None), member.node.value
    default = ast.unparse(value) if value else ""
    if default.startswith("field("):
        given = {keyword.arg: ast.unparse(keyword.value) for keyword in value.keywords}
        default = f"{given['default_factory']}()" if "default_factory" in given else given.get("default", "")
    default = re.sub(r"^(_|lambda).*", "...", default)
    return (
        member.name + (f": {ast.unparse(annotation)}" if annotation else "") + (default and f" = {default}")
    )


def _signature(function: Definition, width: int = WIDTH - 4) -> str:
    returns = ast.unparse(function.node.returns)
    if function.is_decorated("property"):
        return f"{function.name}: {returns}"
    if function.is_decorated("contextmanager"):
        returns = re.sub(r"^\w+", "ContextManager", returns)
    declared = _spelled_out(function.module, ast.unparse(function.node.args).replace("=", " = "))
    # a comma begins an argument only if a name with its type, or a star, follows
    arguments = re.split(r", (?=\w+: |\*)", declared)
    return _wrapped(function.name, arguments, f" -> {returns}", width)


def _spelled_out(module: str, code: str) -> str:
    """With the values of private aliases and constants, which a reader cannot look up."""

    def value(match: re.Match[str]) -> str:
        private = find(module, match[0])
        return ast.unparse(private.node.value) if private and private.kind != "class" else match[0]

    return re.sub(r"\b_[A-Z]\w+", value, code)


def _wrapped(start: str, items: Iterable[str], end: str, width: int) -> str:
    items = list(items)
    line = f"{start}({', '.join(items)}){end}"
    return (
        line
        if len(line) <= width
        else "\n".join([f"{start}(", *(f"    {item}," for item in items), f"){end}"])
    )


def _sentence(text: str) -> str:
    """The comment of a constant may lack the capital and the full stop."""
    return text[0].upper() + text[1:].removesuffix(".") + "." if text[0].islower() else text


@functools.cache
def _types(definition: Definition) -> list[Definition]:
    """The types of hasteward in its bases and annotations, and in those of its members."""
    nodes = [definition.node.value] if definition.kind == "type" else [*getattr(definition.node, "bases", ())]
    for part in (definition, *definition.members()):
        nodes += [getattr(part.node, field, None) for field in ("annotation", "args", "returns")]
    names = re.findall(r"\b[A-Z][a-z]\w*", " ".join(map(ast.unparse, filter(None, nodes))))
    found = (find(definition.module, name) for name in sorted(set(names)))
    types = [used for used in found if used and used != definition]
    if definition.module == CONTRACT:  # its hooks are in its bases
        return [used for base in types for used in _types(base)]
    return types
