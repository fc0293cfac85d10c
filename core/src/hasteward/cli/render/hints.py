"""Separate the commands in a hint from its explanations.

Hints and remedies are sentences that contain commands. Each command is printed on a line of its own after
``next:``, so that it can be pasted; explanations are printed after ``hint:``.
"""

from __future__ import annotations

import contextlib
import re
import shlex

from hasteward.cli.catalog import installed
from hasteward.domain.errors import InvalidInput

#: programs in our hints, each with a pattern for its first argument
_PROGRAMS = {
    "kubectl": r"[a-z-]+",
    "restic": r"-r$",
    "pip": r"install$",
    "mkdir": r"[./]",
    "chmod": r"\d",
    "psql": r"-",
    "env": r"[A-Z_]+=",
    "docker": r"exec$|run$|build$",
    "podman": r"exec$",
    "systemctl": r"enable$|--user$",
    "loginctl": r"enable-linger$",
}
#: placeholders that have to be filled in first
_OPEN = re.compile(
    r"(?:^|[\s/=])(?:N|ID|RUN|NAME|NAMESPACE:NAME|PATH|FILE|DIR|URL|<[^>]+>|\.\.\.|…)(?=[\s/.,]|$)"
)
#: a comma that ends a word, outside of quotes, belongs to a sentence
_PROSE = re.compile(r"\w, ")
_QUOTED = re.compile(r"""(['"]).*?\1""")
_REMARK = re.compile(r" {3}(?:\((.*)\)|# (.*))$")
_PARTS = re.compile(r"; |(?<=[a-z0-9)]), then:? ")
_LED = re.compile(r"(.*[^:]): (.+)")


def is_command(text: str) -> bool:
    """Whether the text is a complete command that can be pasted into a shell."""
    reader = shlex.shlex(text, posix=True, punctuation_chars=";()")
    reader.whitespace_split = True
    reader.commenters = ""
    try:
        words = list(reader)
    except ValueError:
        return False
    if any(word and set(word) <= set(";()") for word in words):
        return False  # two commands, or a remark
    unfit = _OPEN.search(text) or _PROSE.search(_QUOTED.sub("", text))
    if len(words) < 2 or unfit:  # noqa: PLR2004 (a program and an argument)
        return False
    if words[0] != "hasteward":
        program = "restic" if words[0].endswith("/restic") else words[0]
        return program in _PROGRAMS and bool(re.match(_PROGRAMS[program], words[1]))
    verb, rest = verb_of(words)
    if verb and installed()[verb].arguments and rest and not rest[0].startswith("-") and rest[0] != "with":
        rest = rest[1:]  # the positional argument
    if not verb or not rest:
        return bool(verb) or rest == ["--help"]
    return rest[0].startswith("-") and not _lacks_value(verb, rest[-1])


def _lacks_value(verb: str, last: str) -> bool:
    return any(one.flag == last and one.metavar and not one.choices for one in installed()[verb].settings)


def verb_of(words: list[str]) -> tuple[str, list[str]]:
    """The verb of a hasteward command, "" if there is none, and the words after it."""
    if words[1].startswith("-"):
        return "", words[1:]
    catalog = installed()
    verb = catalog.named_by(words[1:])
    with contextlib.suppress(InvalidInput):
        if verb and catalog.find(verb):
            return verb, words[1 + len(verb.split()) :]
    return "", words[2:] if catalog.is_group(words[1]) else words[1:]


def hint_lines(text: str) -> list[tuple[str, str]]:
    """The lines of a hint, each with its label: ``next`` for a command, ``hint`` for everything else."""
    return [line for part in text.split("\n") for line in _lines(part)]


def indented_hint(hint: str) -> list[str]:
    """The same as text, to stand below a finding."""
    return [f"  {mark}: {text}" for mark, text in hint_lines(hint) if text]


def _lines(text: str) -> list[tuple[str, str]]:
    remark = _REMARK.search(text)
    text = _REMARK.sub("", text)
    lines: list[tuple[str, str]] = []
    for part in [text] if is_command(text) else _PARTS.split(text):
        led = _LED.fullmatch(part)
        if is_command(part):
            lines.append(("next", part))
        elif led and is_command(led[2]):
            lines += [] if led[1] == "then" else [("hint", led[1])]
            lines.append(("next", led[2]))
        elif lines and lines[-1][0] == "hint":
            lines[-1] = ("hint", f"{lines[-1][1]}; {part}")
        else:
            lines.append(("hint", part))
    return [*lines, ("hint", remark[1] or remark[2])] if remark else lines
