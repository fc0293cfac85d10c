"""ShellCheck reads each shell script in the Python source, put together as it is sent.

A false finding gets a Python comment above the statement that holds the script's text, so the script that is
sent stays as short as it was::

    # shellcheck disable=SC2086  # $options is a list of words
"""

from __future__ import annotations

import ast
import itertools
import json
import re
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest
from shell_scripts import UNKNOWN, Assembler, Module, Script, read_modules

from hasteward_kit.streams import wrapper

pytestmark = pytest.mark.full_setup

#: the checks that object to how all of these scripts are written
IGNORED = {
    "SC1007": "`a= b=` empties two variables, in few bytes of a URL",
    "SC2010": "`ls | grep` looks for fixed names; minimal images lack find",
    "SC2012": "the same for `ls | sed`",
    "SC2015": "`A && B || C` means that C runs unless both succeed",
    "SC2016": "single quotes hold the script of an inner shell",
    "SC2034": "a shared fragment sets variables that only some of its scripts use",
    "SC2317": "the same for functions",
    "SC3012": r"dash, bash and busybox all have `[ A \> B ]`, and so has POSIX since 2024",
    "SC3013": "the same for `[ A -ef B ]`",
}
#: What only shell code contains. The text of a hint may name "$@", or have a semicolon before "then".
SHELL_CODE = re.compile(
    r"""/dev/null|"\$[\w@{(].*(&&|\|\|| \| )|(&&|\|\||\bexec ).*"\$|; (then|do)$|\b(fi|esac)$""",
    re.MULTILINE,
)
#: where a literal is cut or filled in: line breaks, the fields and braces of `format`, and words to `replace`
SEAMS = re.compile(r"\n|\{\w*\}|[{}]|\b[A-Z_]{4,}\b")


@dataclass(frozen=True)
class Finding:
    origin: str
    code: str
    message: str
    line: str
    #: counted from 0
    column: int

    def is_within(self, piece: str) -> bool:
        """Return whether the finding begins in this piece of text."""
        return piece in self.line[max(0, self.column - len(piece) + 1) : self.column + len(piece)]

    def __str__(self) -> str:
        return f"{self.origin}: {self.code} {self.message}\n{self.line}\n{' ' * self.column}^"


@dataclass(frozen=True)
class Excuse:
    """One code of a directive ``disable``, for the text in the statement at `place`, or sent there."""

    place: str
    code: str
    pieces: tuple[str, ...]

    def covers(self, finding: Finding) -> bool:
        if finding.code != self.code:
            return False
        return finding.origin == self.place or any(map(finding.is_within, self.pieces))


def literals(nodes: list[ast.AST]) -> Iterator[ast.Constant]:
    """Yield the string literals that are not docstrings."""
    docstrings = {node.value for node in nodes if isinstance(node, ast.Expr)}
    for node in nodes:
        if isinstance(node, ast.Constant) and isinstance(node.value, str) and node not in docstrings:
            yield node


def pieces_of(literal: ast.Constant) -> list[str]:
    """Return the parts of a literal that reach a script unchanged."""
    return [piece.strip() for piece in SEAMS.split(str(literal.value)) if piece.strip()]


def excuses_of(module: Module) -> Iterator[Excuse]:
    for directive in module.directives():
        if directive.key == "disable":
            place = module.place_of(directive.statement)
            assert directive.reason, f"{place}: the directive needs a reason"
            texts = literals(list(ast.walk(directive.statement)))
            pieces = tuple(piece for literal in texts for piece in pieces_of(literal))
            for code in directive.value.split(","):
                yield Excuse(place, code, pieces)


def wrapper_scripts() -> Iterator[Script]:
    """Yield the wrappers of streams. Their parts depend on each other, so their own functions join them."""
    commands = []
    for fed, short, other in itertools.product([False, True], repeat=3):
        commands += [
            wrapper.coprocess_argv([], run="r", fed=fed),
            wrapper.upload_argv([], run="r", nonce="n", fed=fed, short=short, length=1 if other else None),
            wrapper.local_argv([], "upload", run="r", nonce="n", fed=fed, short=short),
        ]
        for size in (0, 10**6):
            commands += [
                wrapper.download_argv(
                    [], run="r", nonce="n", fed=fed, feed_bytes=size, short=short, held=other
                ),
                wrapper.local_argv([], "download", run="r", nonce="n", fed=fed, feed_bytes=size, short=short),
            ]
    for shell, _, text, *_ in commands:
        yield Script(text, shell, wrapper.__name__)


def assembled_scripts(modules: list[Module]) -> list[Script]:
    assembler = Assembler(modules)
    scripts = list(wrapper_scripts())
    for module in modules:
        if module.name != wrapper.__name__:
            scripts += assembler.scripts_of(module)
    return list({script.text: script for script in scripts}.values())


def unchecked_code(modules: list[Module], scripts: list[Script]) -> list[str]:
    """Return the places of the shell code that is in none of the scripts."""
    # The lab runs the scripts of scenario files, which are not in the source.
    places = [
        script.origin
        for script in scripts
        if script.text == UNKNOWN and not script.origin.startswith("tests/")
    ]
    checked = "\n".join(script.text for script in scripts)
    for module in modules:
        if "$" not in module.text:
            continue
        for literal in literals(module.nodes):
            text = str(literal.value)
            is_shell = "$" in text and SHELL_CODE.search(text) and "#compdef" not in text  # that is zsh
            if is_shell and not all(piece in checked for piece in pieces_of(literal)):
                places.append(module.place_of(literal))
    return places


def shellcheck(scripts: list[Script], folder: Path) -> list[Finding]:
    files = {f"{number}.sh": script for number, script in enumerate(scripts)}
    for name, script in files.items():
        (folder / name).write_text(f"#!/bin/{script.dialect}\n{script.text}\n", encoding="utf-8")
    argv = ["shellcheck", "--norc", "--format=json1", "--severity=info", f"--exclude={','.join(IGNORED)}"]
    ran = subprocess.run([*argv, *files], cwd=folder, capture_output=True, text=True, check=False)
    assert ran.returncode in {0, 1}, ran.stderr
    findings = []
    for comment in json.loads(ran.stdout)["comments"]:
        lines = (folder / comment["file"]).read_text(encoding="utf-8").split("\n")
        findings.append(
            Finding(
                origin=files[comment["file"]].origin,
                code=f"SC{comment['code']}",
                message=comment["message"],
                line=lines[comment["line"] - 1],
                column=comment["column"] - 1,
            )
        )
    return findings


def complaints(modules: list[Module], scripts: list[Script], folder: Path) -> list[str]:
    findings = shellcheck(scripts, folder)
    excuses = [excuse for module in modules for excuse in excuses_of(module)]
    found = [str(finding) for finding in findings if not any(excuse.covers(finding) for excuse in excuses)]
    for excuse in excuses:
        if not any(map(excuse.covers, findings)):
            found.append(f"{excuse.place}: nothing here causes {excuse.code}; remove it from the directive")
    for place in unchecked_code(modules, scripts):
        found.append(f"{place}: not checked; put `# shellcheck shell=sh` above the whole script's assignment")
    return list(dict.fromkeys(found))


def test_shellcheck_reads_every_script_and_finds_nothing(tmp_path: Path) -> None:
    modules = read_modules()

    found = complaints(modules, assembled_scripts(modules), tmp_path)

    assert not found, "\n".join(found)


PLANTED = """
START = 'folder=$1; '
# shellcheck disable=SC2086,SC2046  # a list of words
LIST = 'ls $2 "$folder"'
LOST = 'cd "$1" || exit'

def argv(script):
    return ["sh", "-c", START + script]

def commands(given):
    return [argv(LIST), argv('rm $folder'), argv('echo "$fodler"'), ["sh", "-c", given.text]]

IN_SH = ["sh", "-c", "[[ -e $1 ]]"]
IN_BASH = ["bash", "-c", "[[ -d $1 ]]"]
"""


def test_planted_mistakes_are_found(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "planted_scripts.py").write_text(PLANTED)
    monkeypatch.syspath_prepend(tmp_path)
    module = Module("planted_scripts", "planted", PLANTED)

    found = complaints([module], list(Assembler([module]).scripts_of(module)), tmp_path)

    assert sorted(" ".join(complaint.split()[:2]) for complaint in found) == [
        "planted:11: not",  # a script that cannot be followed
        "planted:13: SC3010",  # not POSIX
        "planted:4: nothing",  # a needless directive
        "planted:5: not",  # shell code that reaches no shell
        "planted:8: SC2086",  # not quoted
        "planted:8: SC2154",  # misspelt
    ]
