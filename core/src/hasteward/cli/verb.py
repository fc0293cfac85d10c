"""The definition of a command. Its module is imported when it is chosen, not for ``hasteward --help``."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING

from hasteward.cli.answer import Answer
from hasteward.cli.shared import BASIC, CLUSTER, OBSERVING, REPOSITORY
from hasteward.cli.verbs import GROUPS, VERBS, Entry
from hasteward.config.setting import Kind, Setting
from hasteward.domain.errors import ExitCode

if TYPE_CHECKING:
    from hasteward.cli.session import Session

__all__ = [
    "BASIC",
    "CLUSTER",
    "GROUPS",
    "REPOSITORY",
    "STORE_CODES",
    "VERBS",
    "WORK_CODES",
    "Answer",
    "Argument",
    "Entry",
    "Kind",
    "Setting",
    "Verb",
    "every_setting",
    "load_verb",
    "settings_of",
]

#: the exit codes of every command that opens the repository
STORE_CODES: Mapping[ExitCode, str] = {
    ExitCode.INVALID: "a value is invalid, or what it names does not exist",
    ExitCode.DEPENDENCY: "restic is missing, or the repository cannot be reached",
    ExitCode.NO_REPOSITORY: "no repository",
    ExitCode.WRONG_PASSWORD: "wrong password",
    ExitCode.REFUSED: "refused, nothing was changed (--output json has the code of the reason)",
}
#: the exit codes of every command that opens the repository and works on a cluster
WORK_CODES: Mapping[ExitCode, str] = {
    **STORE_CODES,
    ExitCode.DEPENDENCY: "restic or a right is missing, or the repository or the API cannot be reached",
}


@dataclass(frozen=True, slots=True)
class Argument:
    """A positional argument. `several` allows more than one word; without `choices` any word is valid."""

    name: str
    choices: tuple[str, ...] = ()
    required: bool = True
    several: bool = False


@dataclass(frozen=True, slots=True)
class Verb:
    """A command.

    `settings` are the options of its own module and the shared groups, in the order of ``--help``. `notes`
    replaces the help text of an option that means something more specific here. `data` is the class of its
    result (``module:class``), for the JSON Schema; `metrics` is the function that converts it to metrics.
    `every_setting` is for `config show`, which accepts all options. `needs_repository` is False if the
    command also works without one. `engine` is the engine that contributes the command; it then accepts only
    clusters of this engine. `help` and `observed` come from `verbs`.
    """

    run: Callable[[Session], Answer]
    details: str
    settings: tuple[Setting, ...] = ()
    exit_codes: Mapping[ExitCode, str] = field(default_factory=dict)
    notes: Mapping[str, str] = field(default_factory=dict)
    arguments: tuple[Argument, ...] = ()
    data: str = ""
    every_setting: bool = False
    needs_repository: bool = True
    metrics: str = ""
    engine: str = ""
    help: str = ""
    observed: bool = False
    #: it finds out only during the run whether it needs a repository
    repository_on_demand: bool = False

    @property
    def about_cluster(self) -> bool:
        """Whether it works on one cluster, and so accepts the options of engines."""
        return self.every_setting or set(CLUSTER) <= set(self.settings)


def load_verb(command: str) -> Verb:
    """Import the module of a command."""
    entry = VERBS[command]
    verb: Verb = entry.load()
    return replace(verb, help=entry.help, observed=entry.observed)


def settings_of(verb: Verb) -> list[Setting]:
    """Every setting that the command accepts."""
    if verb.every_setting:
        return every_setting()
    return list(dict.fromkeys((*verb.settings, *BASIC, *(OBSERVING if verb.observed else ()))))


def every_setting() -> list[Setting]:
    """All shared settings and those of each command. This imports every command.

    If commands have settings of the same name with different defaults, the first one is returned.
    """
    own = [one for command in VERBS for one in load_verb(command).settings]
    found: dict[str, Setting] = {}
    for one in (*CLUSTER, *REPOSITORY, *own, *BASIC, *OBSERVING):
        found.setdefault(one.name, one)
    return list(found.values())
