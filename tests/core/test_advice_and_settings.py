"""Checks across all of core: every advised command parses, and deadlines are configurable."""

from __future__ import annotations

import ast
import functools
import re
import shlex
from collections.abc import Iterator
from dataclasses import fields
from pathlib import Path

import pytest
from command_lines import SETTINGS

from hasteward import plugins
from hasteward.cli.parsing import parser
from hasteward.ports.context import Tuning

pytestmark = pytest.mark.no_cover

ROOT = Path(__file__).parents[2]
SPOKEN = re.compile(r"`(hasteward [a-z][^`]*)`")


def texts(tree: ast.AST) -> Iterator[str]:
    """Every complete string in a module, with `1` for each interpolated value."""
    parts = {id(part) for node in ast.walk(tree) if isinstance(node, ast.JoinedStr) for part in node.values}
    for node in ast.walk(tree):
        if isinstance(node, ast.Constant) and isinstance(node.value, str) and id(node) not in parts:
            yield node.value
        elif isinstance(node, ast.JoinedStr):
            yield "".join(str(p.value) if isinstance(p, ast.Constant) else "1" for p in node.values)


def advised(file: Path) -> Iterator[str]:
    """The hasteward commands that a module's messages advise."""
    for text in texts(ast.parse(file.read_text(encoding="utf-8"))):
        if re.match(r"hasteward (get|config|lab|[a-z]+)( |$)", text) and "\n" not in text:
            yield re.split(r"   | \(|[,;:] ", text)[0]
        yield from SPOKEN.findall(text)


def sources() -> list[Path]:
    return sorted(
        [
            *(ROOT / "core/src").rglob("*.py"),
            *ROOT.glob("plugins/*/src/**/*.py"),
            *ROOT.glob("engines/*/src/**/*.py"),
        ]
    )


#: Phrases that look like commands but are prose.
PROSE = {
    "hasteward cannot read a binary log that is kept in InnoDB",
    "hasteward init --from",
    "hasteward key remove",
    "hasteward mount",
    "hasteward export writes any snapshot to a file",
    "hasteward export writes the snapshot to a file",
    "hasteward on 1",
    "hasteward operator",
    "hasteward has not written this timer",
    "hasteward has not written 1",
    "hasteward run report",
    "hasteward runs on Linux only",
}


def filled_in(words: list[str]) -> list[str]:
    """Replace the placeholder SHELL, and drop placeholders for any number of arguments."""
    said = ["bash" if word == "SHELL" else word for word in words if word != "..."]
    before = ["", *said]
    return [
        word for word, last in zip(said, before, strict=False) if set(word) != {"1"} or last.startswith("-")
    ]


@functools.cache
def installed() -> plugins.Plugins:
    """What is installed here, the lab's commands too."""
    return plugins.load(plugins.installed_entry_points())


def problem(line: str) -> str:
    """Why the command line does not understand it; "" if it does."""
    try:
        parser.parse(filled_in(shlex.split(line)[1:]), installed)
    except (parser.UsageProblem, SystemExit) as error:
        return f"{line}: {error}"
    return ""


def test_every_command_that_a_message_advises_exists() -> None:
    found = {
        f"{path.name}: {line}": problem(line)
        for path in sources()
        for line in advised(path)
        if line not in PROSE
    }

    assert {place: why for place, why in found.items() if why} == {}


def test_there_are_messages_that_advise_a_command() -> None:
    found = [line for path in sources() for line in advised(path)]

    assert "hasteward get backups" in found
    assert len(found) > 10


def test_every_setting_is_in_the_reference_with_its_variables() -> None:
    page = (ROOT / "docs/reference/configuration.md").read_text(encoding="utf-8")
    missing = [name for setting in SETTINGS for name in setting.env if name not in page]

    assert missing == []
    assert sum(len(setting.env) for setting in SETTINGS) > 10


def test_no_deadline_that_a_large_database_could_miss_is_fixed() -> None:
    names = {setting.name for setting in SETTINGS}
    theirs = {
        "stall_seconds": "stall_timeout",
        "heal_seconds": "heal_timeout",
        "delete_seconds": "delete_timeout",
    }

    assert set(theirs.values()) <= names
    # The lock timeout does not depend on a database's size, and `parallel` is no deadline.
    assert {field.name for field in fields(Tuning)} - set(theirs) == {"lock_seconds", "parallel"}
