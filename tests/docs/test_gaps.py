"""`docs/reference/codes.md` tells gaps from ordinary warnings as the code does."""

from __future__ import annotations

import ast
import re
from collections.abc import Iterator
from pathlib import Path

ROOT = Path(__file__).parents[2]
SOURCES = {
    path: path.read_text()
    for pattern in ("core/src/**/*.py", "plugins/*/src/**/*.py", "engines/*/src/**/*.py")
    for path in ROOT.glob(pattern)
    if not {"testing", "operator", "scheduling"} & {*path.relative_to(ROOT).parts}
}
#: all warnings of these modules count; of the others, gaps and those with one of the prefixes
OF_BACKUPS = re.compile(r"/(dump|gaps|native|capture|backup)(/|\.py)")
PREFIXES = ("dump.", "backup.")
CALLS = {"gap": "Gaps", "warned": "Warnings", "warn": "Warnings"}
CODE = r"[a-z]+\.[a-z_]+"
#: core finds these gaps itself, and prints them as warnings
OF_CORE = {
    "backup.shrunk",
    "backup.incomplete",
    "backup.not_compared",
    "backup.more_gaps",
    "backup.forked",
    "dump.rejected",
}
#: the operator opens this gap without a backup
OF_OPERATOR = {"backup.vanished"}
#: only backups of earlier releases have this gap
STORED = {"dump.no_transactions"}


def first_arguments(source: str) -> Iterator[tuple[str, ast.expr]]:
    """Yield the called name and the code argument of each call."""
    for node in ast.walk(ast.parse(source)):
        match node:
            case ast.Call(func=ast.Name(id=name) | ast.Attribute(attr=name)):
                named = [keyword.value for keyword in node.keywords if keyword.arg == "code"]
                yield from ((name.strip("_").lower(), code) for code in named or node.args[:1])


def emitted() -> Iterator[tuple[str, str]]:
    for path, source in SOURCES.items():
        of_backups = OF_BACKUPS.search(str(path.relative_to(ROOT)))
        if not of_backups and not re.search(r'Gap\(|"(dump|backup)\.', source):
            continue
        for name, argument in first_arguments(source):
            for code in re.findall(f"'({CODE})'", ast.unparse(argument)) if name in CALLS else ():
                if code not in OF_CORE and (of_backups or name == "gap" or code.startswith(PREFIXES)):
                    yield code, CALLS[name]


def documented() -> Iterator[tuple[str, str]]:
    for section in (ROOT / "docs/reference/codes.md").read_text().split("\n## ")[1:]:
        heading = section.partition("\n")[0]
        for code in re.findall(rf"^\| `({CODE})` \|", section, re.MULTILINE):
            yield code, heading


def test_each_warning_of_a_backup_is_in_the_table_of_its_kind() -> None:
    found, listed = set(emitted()), set(documented())

    assert found - listed == set()
    assert {code for code, table in listed - found if table == "Gaps"} == OF_CORE | OF_OPERATOR | STORED
