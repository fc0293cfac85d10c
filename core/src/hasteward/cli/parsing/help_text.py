"""The layout of ``--help``: what a person looks for comes first, what all commands share comes last."""

from __future__ import annotations

import re
import textwrap
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from hasteward.cli.shared import BASIC, CLUSTER, DRY_RUN, REPOSITORY
from hasteward.config.setting import Setting

if TYPE_CHECKING:
    from hasteward.cli.command import Command
    from hasteward.hookspecs import CommandSpec
    from hasteward.plugins import Broken

#: like ``--help``, but it explains every option, and also shows what is internal
ALL = "--help-all"
_TROUBLE = "When something is wrong"
#: Whoever has lost data reads that section first, so it begins with these, wherever else they are listed.
_FIRST_AID = ("restore", "diff", "get changes", "undo")
#: the headings of ``hasteward --help``, in order; those that plugins bring follow them
SECTIONS = (
    "Get started",
    "Backup and restore",
    _TROUBLE,
    "Look around",
    "Schedules and notifications",
    "Repositories",
    "This installation",
)
#: a command, its flags, and what it is for
_FIRST_STEPS = (
    ("config init", " --backups-path /backups", "find its databases"),
    ("timer install", "", "back them up every night"),
    ("get status", "", "see that it works"),
)
#: the environment variables in the help of an option
_VARIABLES = re.compile(r"(?<=\[)env: [\w, ]+(; )?")
_SHARED = {"cluster": CLUSTER, "repository": REPOSITORY, "output": BASIC}
#: the note of an option that a command accepts without using it begins with this word
_UNUSED = "Accepted"


def first_steps(formatter: Any, names: Collection[str]) -> None:
    """Write how to start, unless one of the commands for that is switched off, and so not in `names`."""
    if all(name in names for name, _, _ in _FIRST_STEPS):
        steps = [(f"hasteward {name}{flags}", f"# {text}") for name, flags, text in _FIRST_STEPS]
        with formatter.section("To protect this server, run"):
            formatter.write_dl(steps, col_max=50)


def commands(formatter: Any, specs: Sequence[CommandSpec], clashes: Iterable[Broken]) -> None:
    """Write the list of commands by section, and a warning for each plugin whose command clashes."""
    sections: dict[str, list[CommandSpec]] = {title: [] for title in SECTIONS}
    sections[_TROUBLE] = [spec for name in _FIRST_AID for spec in specs if spec.name == name]
    for spec in specs:
        if spec not in sections.setdefault(spec.section, []):
            sections[spec.section].append(spec)
    width = max((len(spec.name) for spec in specs), default=0)
    for title, section in sections.items():
        if section:
            with formatter.section(title):
                formatter.write_dl([(spec.name.ljust(width), spec.help) for spec in section])
    formatter.write_paragraph()
    formatter.write_text(
        "A cluster is whatever is backed up under one name: a database server, directories, or a replicated"
        " cluster with several members. -c NAME selects it."
    )
    formatter.write_paragraph()
    formatter.write_text(
        f"`hasteward COMMAND --help` shows a command's main options, with examples; {ALL} shows everything."
        " A flag overrides the environment, which overrides the configuration file. `hasteward config show`"
        " prints the result. With --quiet, a run prints only problems. With --verbose, it prints every step."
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
        """Write the short help, which explains the essential options and only names the others.

        It leaves out the internal ones.
        """
        own, shared = split(self.command, self.settings)
        essential = self._essential_options(own)
        self._write_options(formatter, "Options", essential, brief=True)
        self._write_examples(formatter)
        with formatter.section("More options"):
            for subject, options in {"command": own, "engines": self.of_engines, **shared}.items():
                if rest := [
                    setting for setting in options if setting not in essential and not setting.internal
                ]:
                    formatter.write(_flag_list(subject, rest, formatter.width))
        formatter.write_paragraph()
        formatter.write(f"All options and exit statuses: hasteward {self.name} {ALL}\n")

    def _essential_options(self, own: Sequence[Setting]) -> list[Setting]:
        """Return the options that the command declares as essential, and then those that plugins do."""
        options = {
            option.name: option
            for option in (*self.settings, *self.of_engines)
            if option.has_flag and not option.internal
        }
        names = list(self.command.essential)
        if not names:
            names += ["cluster", "namespace"]
            if self.command.needs_repository:
                names.append("backups_path")
            names += [option.name for option in self.of_engines if option.verbs == (self.name,)]
            names += [option.name for option in own]
        names += [option.name for option in options.values() if self.name in option.essential_for]
        return [options[name] for name in dict.fromkeys(names) if name in options]

    def _write_options(
        self, formatter: Any, title: str, options: Iterable[Setting], *, brief: bool = False
    ) -> None:
        """Write a section of options. `brief` leaves out their environment variables."""
        rows = [self.records[setting.name] for setting in options]
        if brief:
            rows = [(flags, _VARIABLES.sub("", text).replace("  []", "")) for flags, text in rows]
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
