"""The layout of ``--help``: what a person looks for comes first, what all commands share comes last."""

from __future__ import annotations

import textwrap
from collections.abc import Iterable, Mapping, Sequence
from typing import TYPE_CHECKING, Any

from hasteward.cli.shared import BASIC, CLUSTER, DRY_RUN, REPOSITORY
from hasteward.config.setting import Setting

if TYPE_CHECKING:
    from hasteward.cli.command import Command
    from hasteward.hookspecs import CommandSpec
    from hasteward.plugins import Broken

#: like ``--help``, but it also explains the shared options
ALL = "--help-all"
_SHARED = {"cluster": CLUSTER, "repository": REPOSITORY, "output": BASIC}
#: the note of an option that a command accepts without using it begins with this word
_UNUSED = "Accepted"


def commands(formatter: Any, specs: Iterable[CommandSpec], clashes: Iterable[Broken]) -> None:
    """The commands by section."""
    sections: dict[str, list[CommandSpec]] = {}
    for spec in specs:
        sections.setdefault(spec.section, []).append(spec)
    width = max(len(spec.name) for section in sections.values() for spec in section)
    for title, section in sections.items():
        with formatter.section(title):
            formatter.write_dl([(spec.name.ljust(width), spec.help) for spec in section])
    formatter.write_paragraph()
    formatter.write_text(
        "`hasteward COMMAND --help` shows its options, with examples. Each is taken from its flag, else from"
        " its environment variable, else from the configuration file; `hasteward config show` shows which."
    )
    for clash in clashes:
        formatter.write_text(f"warning: plugin {clash.name}: {clash.reason}")


def command(
    formatter: Any,
    command: Command,
    settings: Sequence[Setting],
    of_engines: Sequence[Setting],
    records: Mapping[Any, Any],
    *,
    everything: bool,
) -> None:
    """The options, examples and exit statuses of a command. `records` has the help of each option."""
    own, shared = split(command, settings)

    def explain(title: str, options: Iterable[Setting]) -> None:
        if rows := [records[one.name] for one in options]:
            with formatter.section(title):
                formatter.write_dl(rows)

    explain("Options", own)
    if command.examples:
        with formatter.section("Examples"):
            # not wrapped, so that they can be pasted
            formatter.write("".join(f"  {example}\n" for example in command.examples))
    explain("Options of engines", of_engines)
    if everything:
        for subject, options in shared.items():
            explain(f"Options for the {subject}", options)
    else:
        with formatter.section(f"Shared options ({ALL} explains them)"):
            for subject, options in shared.items():
                formatter.write(_briefly(subject, options, formatter.width))
    formatter.write_paragraph()
    formatter.write_text(f"Exit status: {'; '.join(f'{code} {text}' for code, text in statuses(command))}.")


def split(command: Command, settings: Sequence[Setting]) -> tuple[list[Setting], dict[str, list[Setting]]]:
    """The flags that are the command's own or mean something special to it, and the others by subject."""
    own: list[Setting] = []
    shared: dict[str, list[Setting]] = {}
    for one in (one for one in settings if one.has_flag):
        subject = next((subject for subject, group in _SHARED.items() if one in group), "")
        note = command.notes.get(one.name, "")
        if not subject or (one is DRY_RUN and not note) or (note and not note.startswith(_UNUSED)):
            own.append(one)
        else:
            shared.setdefault(subject, []).append(one)
    return own, shared


def statuses(command: Command) -> list[tuple[int, str]]:
    """The exit statuses of a command, with their meanings."""
    texts = {0: "done", 1: "failed", 2: "usage", 130: "interrupted"}
    return sorted((texts | {code.value: text for code, text in command.exit_codes.items()}).items())


def _briefly(subject: str, options: Iterable[Setting], width: int) -> str:
    flags = " ".join(f"{one.short}/{one.flag}" if one.short else one.flag for one in options)
    first = f"  {subject:<12}"
    filled = textwrap.fill(
        flags, width, initial_indent=first, subsequent_indent=" " * len(first), break_on_hyphens=False
    )
    return f"{filled}\n"
