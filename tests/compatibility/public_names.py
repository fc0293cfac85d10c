"""The names that the manual shows, each as a line of text.

Run with a release, ``python public_names.py CHECKOUT`` prints that release's `manual_names.txt`. A line has
the parameters of a function or class in parentheses, where `=` marks an optional one and `!` a keyword-only
one. The other members of a class follow the colon, and its methods have lines of their own.
"""

from __future__ import annotations

import enum
import importlib
import inspect
import re
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

#: the public modules, and the pages that describe them
PAGES = {
    "hasteward": ("docs/developers/api.md", "docs/developers/hooks.md"),
    "hasteward.testing": ("docs/developers/api-testing.md",),
    "hasteward.app.front": ("docs/developers/api-front.md",),
    "hasteward_sql": ("engines/sql/README.md",),
    "hasteward_sql.mysql": ("engines/sql/README.md",),
    "hasteward_sql.postgresql": ("engines/sql/README.md",),
}
_MARKS = {
    inspect.Parameter.KEYWORD_ONLY: "!",
    inspect.Parameter.VAR_POSITIONAL: "*",
    inspect.Parameter.VAR_KEYWORD: "**",
}


def parameters(value: Any) -> list[str]:
    """Return the marked parameters of a function, or of a class that a program can create."""
    function = getattr(value, "__func__", value)
    is_abstract = isinstance(value, enum.EnumMeta) or getattr(value, "_is_protocol", False)
    if is_abstract or not (inspect.isfunction(function) or inspect.isclass(function)):
        return []
    try:
        signature = inspect.signature(function)
    except ValueError:  # it is written in C
        return []
    marked = []
    for parameter in signature.parameters.values():
        optional = "" if parameter.default is parameter.empty else "="
        marked.append(f"{_MARKS.get(parameter.kind, '')}{parameter.name}{optional}")
    return marked


def _line(path: str, value: Any, members: list[str]) -> str:
    taken = " ".join(parameters(value))
    return path + (f"({taken})" if taken else "") + (f": {' '.join(members)}" if members else "")


def _lines(path: str, value: Any, shown: set[str]) -> Iterator[str]:
    """Yield the line of a name, and those of its methods. Only members among the words `shown` count."""
    own = vars(value) if inspect.isclass(value) else {}
    taken = {parameter.strip("!*=") for parameter in parameters(value)}
    members = sorted(name for name in own.keys() & shown - taken if not name.startswith(("_", "test_")))
    methods = [name for name in members if inspect.isroutine(own[name]) and parameters(getattr(value, name))]
    yield _line(path, value, [name for name in members if name not in methods])
    for method in methods:
        yield _line(f"{path}.{method}", getattr(value, method), [])


def shown_names(checkout: Path) -> Iterator[str]:
    for module_name, pages in PAGES.items():
        module = importlib.import_module(module_name)
        text = "\n".join((checkout / page).read_text(encoding="utf-8") for page in pages)
        code = " ".join(re.findall(r"```.*?```|`[^`]+`", text, re.DOTALL))
        shown = set(re.findall(r"\w+", code))
        for name in sorted(shown.intersection(module.__all__)):
            yield from _lines(f"{module_name}:{name}", getattr(module, name), shown)


if __name__ == "__main__":
    print(*shown_names(Path(sys.argv[1])), sep="\n")
