"""The layout of ``--help``: what a person looks for comes first, what all commands share comes last."""

from __future__ import annotations

import re
import textwrap
from bisect import bisect
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING, Any

from hasteward.cli.shared import BASIC, CLUSTER, DRY_RUN, REPOSITORY
from hasteward.config.setting import Setting

if TYPE_CHECKING:
    from hasteward.cli.command import Command
    from hasteward.hookspecs import CommandSpec
    from hasteward.plugins import Broken

#: like ``--help``, but it explains every option
ALL = "--help-all"
#: two screens
_MAX_LINES = 48
#: the columns of the terminal that the formatter leaves free
_MARGIN = 2
#: in the help of an option: all sentences but the first, and the variables
_DETAILS = re.compile(r"(?<=\w\.) \S.*?(?=  \[|$)|(?<=\[)env: [\w, ]+(; )?")
_SHARED = {"cluster": CLUSTER, "repository": REPOSITORY, "output": BASIC}
#: the note of an option that a command accepts without using it begins with this word
_UNUSED = "Accepted"


def commands(formatter: Any, specs: Iterable[CommandSpec], clashes: Iterable[Broken]) -> None:
    """Write the list of commands by section, and a warning for each plugin whose command clashes."""
    sections: dict[str, list[CommandSpec]] = {}
    width = 0
    for spec in specs:
        sections.setdefault(spec.section, []).append(spec)
        width = max(width, len(spec.name))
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


@dataclass(frozen=True, slots=True)
class CommandHelp:
    """The options, examples and exit statuses of a command. `records` has the flags and the help of each
    option.
    """

    name: str
    command: Command
    settings: Sequence[Setting]
    of_engines: Sequence[Setting]
    records: Mapping[Any, Any]

    def write_all(self, formatter: Any) -> None:
        """Explain every option."""
        own, shared = split(self.command, self.settings)
        self._write_options(formatter, "Options", own)
        self._write_examples(formatter)
        self._write_options(formatter, "Options of engines", self.of_engines)
        for subject, options in shared.items():
            self._write_options(formatter, f"Options for the {subject}", options)
        formatter.write_paragraph()
        self._write_statuses(formatter)

    def write(self, formatter: Any) -> None:
        """Write the short help, which names every option and explains as many as fit on two screens.

        Options are explained in full if all fit, otherwise in one sentence each. The exit statuses are left
        out if the essential options need the room. Layouts are tried in turn; the last one written stays.
        """
        own, shared = split(self.command, self.settings)
        groups = {"command": own, "engines": self.of_engines, **shared}
        by_name = {setting.name: setting for setting in (*own, *self.of_engines)}
        essential_first = dict.fromkeys((*self.command.essential, *by_name))
        ranked = [by_name[name] for name in essential_first if name in by_name]
        start = len(formatter.buffer)

        def rewrite(count: int, *, brief: bool = True, with_statuses: bool = True) -> int:
            """Replace the page with a layout that explains `count` options, and return its height."""
            del formatter.buffer[start:]
            self._write_options(formatter, "Options", ranked[:count], brief=brief)
            self._write_examples(formatter)
            with formatter.section("More options"):
                for subject, options in groups.items():
                    if rest := [setting for setting in options if setting not in ranked[:count]]:
                        formatter.write(_flag_list(subject, rest, formatter.width))
            formatter.write_paragraph()
            if with_statuses:
                self._write_statuses(formatter)
            formatter.write(f"All options and exit statuses: hasteward {self.name} {ALL}\n")
            return _height(formatter)

        max_explained = _MAX_LINES // 2
        if len(ranked) <= max_explained and rewrite(len(ranked), brief=False) <= _MAX_LINES:
            return
        essential_count = len(by_name.keys() & self.command.essential)
        statuses_fit = rewrite(essential_count) <= _MAX_LINES
        rewrite_briefly = partial(rewrite, with_statuses=statuses_fit)
        counts = range(1, min(len(ranked), max_explained) + 1)
        largest_fitting_count = bisect(counts, _MAX_LINES, key=rewrite_briefly)
        rewrite_briefly(largest_fitting_count)

    def _write_options(
        self, formatter: Any, title: str, options: Iterable[Setting], *, brief: bool = False
    ) -> None:
        """Write a section of options. `brief` keeps only the first sentence and the default of each."""
        rows = [self.records[setting.name] for setting in options]
        if brief:
            rows = [(flags, _DETAILS.sub("", text).replace("  []", "")) for flags, text in rows]
        if rows:
            with formatter.section(title):
                formatter.write_dl(rows, col_max=22 if brief else 30)

    def _write_examples(self, formatter: Any) -> None:
        if self.command.examples:
            with formatter.section("Examples"):
                # not wrapped, so that they can be pasted
                formatter.write("".join(f"  {example}\n" for example in self.command.examples))

    def _write_statuses(self, formatter: Any) -> None:
        meanings = "; ".join(f"{code} {text}" for code, text in statuses(self.command))
        formatter.write_text(f"Exit status: {meanings}.")


def _height(formatter: Any) -> int:
    """Return the number of terminal rows written so far. A line that is too wide counts twice."""
    lines = formatter.getvalue().splitlines()
    too_wide = [line for line in lines if len(line) > formatter.width + _MARGIN]
    return len(lines) + len(too_wide)


def split(command: Command, settings: Sequence[Setting]) -> tuple[list[Setting], dict[str, list[Setting]]]:
    """Sort a command's options for ``--help``: return its own, and the shared ones by subject.

    A shared option counts as the command's own if the command has a special help text (a note) for it, unless
    that only says "Accepted ..." of an unused option. ``--dry-run`` needs no note for that.
    """
    own: list[Setting] = []
    shared: dict[str, list[Setting]] = {}
    for setting in settings:
        if not setting.has_flag:
            continue
        subject = next((subject for subject, group in _SHARED.items() if setting in group), "")
        if note := command.notes.get(setting.name, ""):
            is_special = not note.startswith(_UNUSED)
        else:
            is_special = setting is DRY_RUN
        if is_special or not subject:
            own.append(setting)
        else:
            shared.setdefault(subject, []).append(setting)
    return own, shared


def statuses(command: Command) -> list[tuple[int, str]]:
    """Return the exit statuses of a command in ascending order, with their meanings."""
    texts = {0: "done", 1: "failed", 2: "usage", 130: "interrupted"}
    texts |= {code.value: text for code, text in command.exit_codes.items()}
    return sorted(texts.items())


def _flag_list(subject: str, options: Iterable[Setting], width: int) -> str:
    """Format the subject and the bare flags of its options as a wrapped paragraph."""
    flags = " ".join(f"{option.short}/{option.flag}" if option.short else option.flag for option in options)
    label = f"  {subject:<12}"
    filled = textwrap.fill(
        flags, width, initial_indent=label, subsequent_indent=" " * len(label), break_on_hyphens=False
    )
    return f"{filled}\n"
