"""Correct common mistakes on the command line.

A harmless correction is applied. Otherwise the error shows the corrected command line.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence

from hasteward.cli.catalog import Catalog
from hasteward.cli.command import Command
from hasteward.cli.parsing import help_text
from hasteward.cli.parsing.global_flags import LEADING
from hasteward.cli.shared import SHARED
from hasteward.config.setting import Kind
from hasteward.domain.errors import ExitCode, HastewardError
from hasteward.domain.suggestion import ShellCommand, Suggestion


class BadUsage(HastewardError):
    """The command line could not be parsed."""

    exit_code = ExitCode.USAGE
    code = "usage"


def correct_arguments(arguments: Sequence[str], catalog: Catalog) -> list[str]:
    """Return the arguments with aliases resolved, ``help`` as ``--help``, and ``-o`` as ``--output``.

    kubectl's ``-o json`` is only translated if the command has no ``-o`` of its own.
    """
    words = list(arguments)
    start = command_index(words)
    if start is None:
        return words
    if words[start] == "help":
        return [*words[:start], *words[start + 1 :], "--help"]
    verb = catalog.named_by(words[start:])
    command = catalog.find(verb) if verb else None
    if command is None:
        return words
    end = start + len(verb.split())
    words[start:end] = verb.split()
    if command.own_flags:
        return [*words[:end], *_own_flags_first(words[end:], command)]
    if words[end : end + 1] == ["help"]:
        words[end] = "--help"
    replacements = {"-o": "--output"}
    for form in SHARED["output"].choices:
        replacements[f"-o{form}"] = replacements[f"-o={form}"] = f"--output={form}"
    if not replacements.keys().isdisjoint(words) and all(
        setting.short != "-o" for setting in command.settings
    ):
        words = replace_options(words, replacements)
    return words


def _own_flags_first(words: Sequence[str], command: Command) -> list[str]:
    """Sort the words of a command that runs another program: our flags, ``--``, and the program's words.

    A ``--`` before the program's first word is ours. A later one is the program's.
    """
    switches = {setting.flag for setting in command.settings if setting.kind is Kind.BOOLEAN}
    ours: list[str] = []
    theirs: list[str] = []
    remaining = iter(words)
    for word in remaining:
        spelling, equals, value = word.partition("=")
        if word == "--":
            theirs += [word, *remaining] if theirs else remaining
        elif flag := command.own_flags.get(spelling):
            ours.append(f"{flag}{equals}{value}")
            if not equals and flag not in switches:
                following = next(remaining, None)
                if following is None:
                    return ours  # the parser says that the value is missing
                ours.append(following)
        else:
            theirs.append(word)
    if "--" not in words and theirs in ([], ["-h"], ["--help"], [help_text.ALL]):
        return [*ours, *(theirs or ["--help"])]
    return [*ours, "--", *theirs]


def replace_options(words: Sequence[str], replacements: Mapping[str, str]) -> list[str]:
    """Apply `replacements` to the words before ``--``, after which there are no options."""
    end = words.index("--") if "--" in words else len(words)
    return [*(replacements.get(word, word) for word in words[:end]), *words[end:]]


def _takes_value(word: str) -> bool:
    """Return whether `word` is a flag that may precede the command and is followed by a value."""
    matches = (setting for setting in LEADING if word in {setting.flag, setting.short} and word)
    return any(setting.kind is not Kind.BOOLEAN for setting in matches)


def command_index(words: Sequence[str]) -> int | None:
    """Return the index of the command: the first word that is neither an option nor an option's value."""
    is_value = False
    for index, word in enumerate(words):
        if is_value:
            is_value = False
        elif word.startswith("-"):
            is_value = _takes_value(word)
        else:
            return index
    return None


def unexpected_words(
    command: str,
    extra: Sequence[str],
    arguments: Sequence[str],
    *,
    about_cluster: bool,
    takes_id: bool = False,
) -> BadUsage:
    """Return the usage error for the words `extra` in `arguments`, which belong to no option.

    A single word is probably a snapshot id (if the command still `takes_id`) or a cluster's name (if it is
    `about_cluster` and has none yet). The hint then shows the command line with the forgotten flag inserted,
    unless it contains a secret.
    """
    is_id = takes_id and re.fullmatch("[0-9a-f]{8,64}|latest(-verified)?", extra[0])
    what, flag = ("the snapshot", "--snapshot") if is_id else ("the cluster's name", "-c")
    if not (is_id or about_cluster) or len(extra) > 1:
        return BadUsage(
            f"unexpected argument for {command}: {' '.join(extra)!r}", hint=Suggestion(command, help=True)
        )
    words = list(arguments)
    last_occurrence = max(index for index, word in enumerate(words) if word == extra[0])
    words.insert(last_occurrence, flag)
    secret_flags = {setting.flag for setting in SHARED.values() if setting.secret}
    has_secret = any(word.partition("=")[0] in secret_flags for word in words)
    return BadUsage(
        f"{command} takes {what} after {flag}",
        hint=Suggestion(command, help=True) if has_secret else ShellCommand("hasteward", *words),
    )
