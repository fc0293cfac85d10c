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
_PLACEHOLDER = re.compile(
    r"(?:^|[\s/=])(?:N|ID|RUN|NAME|NAMESPACE:NAME|PATH|PREFIX|FILE|DIR|URL|<[^>]+>|\.\.\.|…)(?=[\s/.,]|$)"
)
#: a comma that ends a word, outside of quotes, belongs to a sentence
_PROSE = re.compile(r"\w, ")
_QUOTED = re.compile(r"""(['"]).*?\1""")
_REMARK = re.compile(r" {3}(?:\((.*)\)|# (.*))$")
_CLAUSE_SEPARATOR = re.compile(r"; |(?<=[a-z0-9)]), then:? ")
_INTRODUCED_COMMAND = re.compile(r"(?P<introduction>.*[^:]): (?P<command>.+)")


def is_command(text: str) -> bool:
    """Return whether the text is a complete command of a known program, which can be pasted into a shell."""
    reader = shlex.shlex(text, posix=True, punctuation_chars=";()")
    reader.whitespace_split = True
    reader.commenters = ""
    try:
        words = list(reader)
    except ValueError:
        return False
    if any(word and set(word) <= set(";()") for word in words):
        return False  # two commands, or a remark
    is_template_or_prose = _PLACEHOLDER.search(text) or _PROSE.search(_QUOTED.sub("", text))
    if len(words) < 2 or is_template_or_prose:  # noqa: PLR2004 (a program and an argument)
        return False
    if words[0] != "hasteward":
        program = "restic" if words[0].endswith("/restic") else words[0]
        return program in _PROGRAMS and bool(re.match(_PROGRAMS[program], words[1]))
    return _is_hasteward_command(words)


def _is_hasteward_command(words: list[str]) -> bool:
    """Return whether words that begin with ``hasteward`` are a complete command, and not a sentence."""
    verb, rest = verb_of(words)
    if not verb:
        return rest == ["--help"]
    if installed()[verb].arguments and rest and not rest[0].startswith("-") and rest[0] != "with":
        rest = rest[1:]  # skip the positional argument; "with" is none, but continues a sentence
    if not rest:
        return True
    return rest[0].startswith("-") and not _lacks_value(verb, rest[-1])


def _lacks_value(verb: str, last: str) -> bool:
    """Return whether the `last` word of a command is a flag that still needs its value."""
    return any(
        setting.flag == last and setting.metavar and not setting.choices
        for setting in installed()[verb].settings
    )


def verb_of(words: list[str]) -> tuple[str, list[str]]:
    """Split ``hasteward VERB ...`` into the verb ("" if it is unknown) and the words after it."""
    if words[1].startswith("-"):
        return "", words[1:]
    catalog = installed()
    verb = catalog.named_by(words[1:])
    with contextlib.suppress(InvalidInput):
        if verb and catalog.find(verb):
            return verb, words[1 + len(verb.split()) :]
    rest = words[2:] if catalog.is_group(words[1]) else words[1:]
    return "", rest


def hint_lines(text: str) -> list[tuple[str, str]]:
    """Split a hint into pairs of label and text: ``next`` for a command, ``hint`` for everything else."""
    lines = []
    for line in text.split("\n"):
        lines += _split_line(line)
    return lines


def indented_hint(hint: str) -> list[str]:
    """Format a hint as labelled, indented lines, to stand below a finding."""
    return [f"  {mark}: {text}" for mark, text in hint_lines(hint) if text]


def _split_line(text: str) -> list[tuple[str, str]]:
    """Split one line of a hint into labelled explanations and commands.

    ``fix it, then: hasteward doctor   (checks all)`` gives a ``hint``, a ``next`` and another ``hint``.
    Consecutive explanations stay on one line.
    """
    remark = _REMARK.search(text)
    text = _REMARK.sub("", text)
    clauses = [text] if is_command(text) else _CLAUSE_SEPARATOR.split(text)
    lines: list[tuple[str, str]] = []
    for clause in clauses:
        introduced = _INTRODUCED_COMMAND.fullmatch(clause)
        if is_command(clause):
            lines.append(("next", clause))
        elif introduced and is_command(introduced["command"]):
            if introduced["introduction"] != "then":
                lines.append(("hint", introduced["introduction"]))
            lines.append(("next", introduced["command"]))
        elif lines and lines[-1][0] == "hint":
            _label, previous = lines.pop()
            lines.append(("hint", f"{previous}; {clause}"))
        else:
            lines.append(("hint", clause))
    if remark:
        lines.append(("hint", remark[1] or remark[2]))
    return lines
