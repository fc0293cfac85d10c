"""What a program sees of a public name, as a line of text. Each release records its own, in its checkout.

``python public_names.py MODULE... | sort -u`` made `names.txt` (0.1.0). ``python public_names.py --offered
MODULE... MODULE:NAME... | sort -u`` made the later ones: every module, what its ``__all__`` offers, and
the names that the manual showed. Of parameters, `=` marks an optional one and `!` a keyword-only one. After
`:` stand the members of an enumeration.
"""

from __future__ import annotations

import ast
import enum
import importlib
import inspect
import sys
from collections.abc import Iterator
from types import ModuleType
from typing import Any


def parameters(function: Any) -> list[str]:
    """Each with its marks; none of what is written in C."""
    marks = {inspect.Parameter.KEYWORD_ONLY: "!", inspect.Parameter.VAR_POSITIONAL: "*"}
    marks[inspect.Parameter.VAR_KEYWORD] = "**"
    try:
        found = inspect.signature(function).parameters.values()
    except ValueError:
        return []
    return [f"{marks.get(one.kind, '')}{one.name}{'' if one.default is one.empty else '='}" for one in found]


def described(path: str, thing: Any) -> Iterator[str]:
    """The line of a name, and those of what a class adds to it."""
    thing = getattr(thing, "__func__", thing)
    if isinstance(thing, enum.EnumMeta):
        yield f"{path}: {' '.join(thing.__members__)}"
    elif inspect.isclass(thing):
        taken = [] if getattr(thing, "_is_protocol", False) else parameters(thing)
        yield f"{path}({' '.join(taken)})"
        known = {one.strip("!*=") for one in taken}
        for name, value in sorted(vars(thing).items()):
            if not name.startswith(("_", "test_")) and name not in known:
                yield from described(f"{path}.{name}", value)
    else:
        yield f"{path}({' '.join(parameters(thing))})" if inspect.isfunction(thing) else path


def defined(module: ModuleType) -> Iterator[str]:
    """Names that get their value in the module itself."""
    for node in ast.parse(inspect.getsource(module)).body:
        if isinstance(node, ast.FunctionDef | ast.ClassDef):
            yield node.name
        elif isinstance(node, ast.Assign | ast.AnnAssign):
            targets = node.targets if isinstance(node, ast.Assign) else [node.target]
            yield from (one.id for one in targets if isinstance(one, ast.Name))


def lines(module: ModuleType) -> Iterator[str]:
    """Of all that the module defines, and the names that it passes on."""
    own = {name for name in defined(module) if not name.startswith("_")}
    for name in own:
        yield from described(f"{module.__name__}.{name}", getattr(module, name))
    yield from (f"{module.__name__}.{name}" for name in {*getattr(module, "__all__", ())} - own)


def offered(target: str) -> Iterator[str]:
    """The lines of ``MODULE:NAME``, or of a module and its ``__all__``."""
    path, _, name = target.partition(":")
    module = importlib.import_module(path)
    yield path
    for each in [name] if name else getattr(module, "__all__", ()):
        yield from described(f"{path}.{each}", getattr(module, each))


if __name__ == "__main__":
    only_offered = sys.argv[1] == "--offered"
    for argument in sys.argv[1 + only_offered :]:
        print(*offered(argument) if only_offered else lines(importlib.import_module(argument)), sep="\n")
