"""Reads surviving_mutants.txt, and describes a mutant as that file does: by its function and its change.

Code is compared as `ast.unparse` writes it, so comments, docstrings and line breaks do not count.
"""

from __future__ import annotations

import ast
from collections.abc import Iterator
from dataclasses import dataclass
from itertools import takewhile
from pathlib import Path

LIST = Path(__file__).parents[1] / "surviving_mutants.txt"
#: The spaces are doubled, unlike those in the code on both sides.
ARROW = "  ->  "
REMOVED = "(removed)"
#: how many unchanged words of its line stand on each side of a change, for the reader
CONTEXT = 2


@dataclass(frozen=True)
class Change:
    before: str
    after: str

    def __str__(self) -> str:
        return f"{self.before}{ARROW}{self.after or REMOVED}"

    def has_one_place_in(self, code: str) -> bool:
        return _in_one_line(code).count(self.before) == 1

    def turns(self, original: str, *, into: str) -> bool:
        changed = _in_one_line(original).replace(self.before, self.after)
        return self.has_one_place_in(original) and _in_one_line(changed) == _in_one_line(into)


@dataclass(frozen=True)
class Mutant:
    module: str
    #: NAME, or CLASS.NAME
    function: str
    original_code: str
    mutated_code: str


@dataclass(frozen=True)
class Entry:
    module: str
    function: str
    change: Change
    reason: str

    def __str__(self) -> str:
        return f"{self.module} {self.function}\n    {self.change}\n    {self.reason}\n"

    def describes(self, mutant: Mutant) -> bool:
        if (self.module, self.function) != (mutant.module, mutant.function):
            return False
        return self.change.turns(mutant.original_code, into=mutant.mutated_code)


def parse_entries(text: str) -> list[Entry]:
    lines = [line.strip() for line in text.splitlines() if line.strip() and not line.startswith("#")]
    entries = []
    for place, change, reason in zip(lines[0::3], lines[1::3], lines[2::3], strict=True):
        assert ARROW in change, f"an entry has three lines, and the second has the arrow: {place}"
        module, function = place.split()
        before, after = change.split(ARROW)
        entries.append(Entry(module, function, Change(before, "" if after == REMOVED else after), reason))
    return entries


def as_text(entries: list[Entry]) -> str:
    return "\n".join(str(entry) for entry in entries)


def listed_entries() -> list[Entry]:
    return parse_entries(LIST.read_text(encoding="utf-8"))


def new_entry(mutant: Mutant) -> Entry:
    """Return an entry with a short change that fits only one place in the mutant's function."""
    for change in _changes_with_growing_context(mutant):
        if change.turns(mutant.original_code, into=mutant.mutated_code):
            return Entry(mutant.module, mutant.function, change, reason="REASON")
    raise AssertionError(f"no change describes {mutant}")


def functions_in(source: str) -> dict[str, str]:
    """Return the code of each function and method of a module, by NAME or CLASS.NAME."""
    functions = {}
    for node in ast.parse(source).body:
        if isinstance(node, ast.FunctionDef):
            functions[node.name] = _code(node)
        elif isinstance(node, ast.ClassDef):
            for member in node.body:
                if isinstance(member, ast.FunctionDef):
                    functions[f"{node.name}.{member.name}"] = _code(member)
    return functions


def _code(function: ast.FunctionDef) -> str:
    """Leave out the name, which mutmut changes, and the decorators and the docstring, which it ignores."""
    statements = function.body[1:] if ast.get_docstring(function) else function.body
    parts = [f"({ast.unparse(function.args)}):", *map(ast.unparse, statements)]
    return "\n".join(parts)


def _changes_with_growing_context(mutant: Mutant) -> Iterator[Change]:
    """Words of other lines come last, because an edit of those lines would outdate the entry."""
    original_lines = mutant.original_code.splitlines()
    mutated_lines = mutant.mutated_code.splitlines()
    changed_lines = _difference(original_lines, mutated_lines, context=0)

    original_words = changed_lines.before.split()
    for context in range(CONTEXT, CONTEXT + len(original_words)):
        yield _difference(original_words, changed_lines.after.split(), context=context)
    for context in range(1, len(original_lines) + 1):
        yield _difference(original_lines, mutated_lines, context=context)


def _difference(before: list[str], after: list[str], *, context: int) -> Change:
    """Cut off the equal words or lines at both ends, except for `context` of them on each side."""
    equal_start = _count_equal(before, after)
    equal_end = _count_equal(before[equal_start:][::-1], after[equal_start:][::-1])
    cut_start = max(equal_start - context, 0)
    cut_end = max(equal_end - context, 0)
    return Change(
        before=_in_one_line(" ".join(before[cut_start : len(before) - cut_end])),
        after=_in_one_line(" ".join(after[cut_start : len(after) - cut_end])),
    )


def _count_equal(first: list[str], second: list[str]) -> int:
    equal_pairs = takewhile(lambda pair: pair[0] == pair[1], zip(first, second, strict=False))
    return len(list(equal_pairs))


def _in_one_line(code: str) -> str:
    return " ".join(code.split())
