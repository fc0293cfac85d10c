"""Find the commands in a hint that is plain text.

Our own hints have their commands as values. Plain text comes from third-party engines and plugins, from
stored records, and from the JSON of another process.
"""

from __future__ import annotations

import contextlib
import re

from hasteward.cli.catalog import installed
from hasteward.domain.errors import InvalidInput
from hasteward.domain.suggestion import (
    PLACEHOLDER,
    CommandHint,
    Flags,
    Hint,
    ShellCommand,
    Suggestion,
    Syntax,
    shell_words,
)

#: programs in hints, each with a pattern for its first argument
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
_QUOTED = r"""'[^']*'|"(?:[^"\\]|\\.)*\""""
#: a word for the shell; a comma before a space belongs to the sentence
_WORD = rf"""(?:[^\s'"\\;(),]|,(?! )|\\.|{_QUOTED})+"""
_CLAUSE_START = re.compile(r"^|[:;] |, then ")
#: words up to the end of their clause, or up to a remark
_CLAUSE = re.compile(rf"{_WORD}(?: {{1,2}}{_WORD})+(?= *$|; |, then[: ]| {{3}}[(#])")
#: ``TIME`` can be the name of a table, but never a moment
_OPEN_MOMENT = re.compile(r"--at[ =]TIME\b")
_OPERATOR = re.compile(r"[|&<>#]")


def read_line(line: str) -> Hint:
    """Return a line as a hint with the same text, in which each clause that is a command is a value."""
    parts: list[str] = []
    position = 0
    for start in _CLAUSE_START.finditer(line):
        clause = _CLAUSE.match(line, start.end()) if start.start() >= position else None
        if clause and (command := _command_of(clause[0])):
            parts += [line[position : clause.start()], command]
            position = clause.end()
    return Hint(*parts, line[position:])


def read_command(text: str) -> CommandHint | None:
    """Return the command that `text` is; None if it is a sentence, or has a placeholder."""
    if isinstance(text, CommandHint):
        return text
    return _command_of(text) if _CLAUSE.fullmatch(text) else None


def _command_of(clause: str) -> CommandHint | None:
    """Return a clause as a command, if it is a complete one of a known program."""
    unquoted = re.sub(_QUOTED, "''", clause)
    if PLACEHOLDER.search(unquoted) or _OPEN_MOMENT.search(unquoted):
        return None
    words = shell_words(clause)
    if words[0] == "hasteward":
        return _hasteward_command(words)
    program = "restic" if words[0].endswith("/restic") else words[0]
    is_known = program in _PROGRAMS and re.match(_PROGRAMS[program], words[1])
    return ShellCommand(*words) if is_known else None


def _hasteward_command(words: list[str]) -> CommandHint | None:
    """Return words that begin with ``hasteward`` as a command; None if they are a sentence."""
    verb, rest = verb_of(words)
    if not verb:
        return ShellCommand(*words) if rest == ["--help"] else None
    if any(isinstance(word, Syntax) and _OPERATOR.match(word) for word in rest):
        return ShellCommand(*words)  # flags at the end of a pipe would go to another program
    passed = rest[rest.index("--") + 1 :] if "--" in rest else []
    rest = rest[: rest.index("--")] if "--" in rest else rest
    # "with" is no argument, but continues a sentence.
    has_argument = installed()[verb].arguments and rest and not rest[0].startswith("-") and rest[0] != "with"
    arguments, flag_words = (rest[:1], rest[1:]) if has_argument else ([], rest)
    if flag_words and (not flag_words[0].startswith("-") or _lacks_value(verb, flag_words[-1])):
        return None
    flags = Flags.of_words(flag_words)
    # Two words in a row that belong to no flag, as in "diff --rows finds lost rows", are a sentence.
    is_sentence = any(flag.value is not None and not flag.name.startswith("-") for flag in flags.items)
    return None if is_sentence else Suggestion(verb, flags, arguments=arguments, passed=passed)


def _lacks_value(verb: str, last: str) -> bool:
    """Return whether the `last` word of a command is a flag that still needs its value."""
    return any(
        setting.has_flag and setting.flag == last and setting.metavar and not setting.choices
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


def is_command(text: str) -> bool:
    """Return whether the text is a complete command of a known program, which can be pasted into a shell."""
    command = read_command(text)
    if isinstance(command, Suggestion) and command.verb and not installed().named_by(list(command.words[1:])):
        return False  # its plugin is not installed, or is switched off
    return command is not None and command.is_ready
