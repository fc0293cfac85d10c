"""exit-codes.md, from the enum of exit codes and the tree of errors."""

from __future__ import annotations

import ast
import inspect
import re
from collections.abc import Iterator
from pathlib import Path

from pieces import code, prose, table

from hasteward.app.output import report
from hasteward.cli.parsing.corrections import BadUsage
from hasteward.domain import errors

CORE = Path(__file__).resolve().parents[3] / "core" / "src"


def exit_codes() -> Iterator[str]:
    """The statuses, and the codes of errors."""
    yield "# Exit codes"
    yield "The exit status of every command. Treat a status that is not in this table as a failure."
    yield ""
    said = re.findall(r"#: (.+)\n\s+(\w+) = \d+", inspect.getsource(errors.ExitCode))
    meanings = {name: meaning for meaning, name in said} | {"OK": "done"}
    rows = [(str(one.value), one.name, meanings[one.name]) for one in errors.ExitCode]
    yield from table(("status", "name", "meaning"), rows)
    yield "[Commands](commands.md) says what a status means for each command."
    yield ""
    yield "## Error codes"
    yield ""
    yield "With `--output json` or `jsonl` an error also has a `code`, a `category` and `retryable`"
    yield "([JSON answers](json.md)). `code` is stable. It is the general one of its kind,"
    yield "or a more particular one; the exit status is the same for both."
    yield ""
    general = [
        (
            str(kind.exit_code.value),
            code(kind.code),
            str(report.category(kind(""))),
            "yes" if kind.retryable else "no",
            " ".join(prose(kind.__doc__).split()).rstrip("."),
        )
        for kind in kinds()
    ]
    yield from table(("status", "general code", "category", "retryable", "meaning"), general)
    yield "More particular codes of the core, by exit status:"
    yield ""
    for status, names in sorted(particular_codes().items()):
        if status != errors.ExitCode.REFUSED:
            yield f"* {status}: {', '.join(map(code, sorted(names)))}"
    yield ""
    yield "`internal` is a mistake in hasteward itself: run the command again with `--verbose` and report it."
    yield "Engines add codes of their own. [Refusals](refusals.md) has all of status 21."


def kinds() -> Iterator[type[errors.HastewardError]]:
    """The classes of errors, in the order of the tree."""
    yield errors.RunFailed
    yield BadUsage
    for one in vars(errors).values():
        one_of_ours = isinstance(one, type) and issubclass(one, errors.HastewardError)
        if one_of_ours and one not in {errors.HastewardError, errors.RunFailed}:
            yield one


def particular_codes() -> dict[int, set[str]]:
    """Every ``SomeError(..., code="...")`` in core, by exit status."""
    found: dict[int, set[str]] = {}
    for path in sorted(CORE.rglob("*.py")):
        for node in ast.walk(ast.parse(path.read_text(encoding="utf-8"))):
            if not (isinstance(node, ast.Call) and isinstance(node.func, ast.Name)):
                continue
            kind = getattr(errors, node.func.id, None)
            for keyword in node.keywords:
                value = keyword.value
                if keyword.arg == "code" and isinstance(value, ast.Constant) and isinstance(kind, type):
                    found.setdefault(int(kind.exit_code), set()).add(str(value.value))  # type: ignore[attr-defined]
    found.get(1, set()).discard("internal")
    return found
