"""What a command declares. The command line, jobs and the operator all make their requests from it."""

from __future__ import annotations

import importlib
from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import dataclass, field, replace
from enum import Enum, auto
from typing import TYPE_CHECKING, Any

from hasteward.cli.shared import ENGINE, NAME, VIA
from hasteward.config.setting import Setting
from hasteward.domain.errors import ExitCode, InvalidInput

if TYPE_CHECKING:
    from hasteward.app.output.document import Result
    from hasteward.app.run import Request
    from hasteward.cli.inputs import Inputs
    from hasteward.cli.paint import Paint
    from hasteward.config.resolve import Settings
    from hasteward.domain.option import OptionSpec

#: formats a result for people, one line at a time
Text = Callable[[Any, "Paint"], Iterable[str]]

#: the exit codes of every command that opens the repository
STORE_CODES: Mapping[ExitCode, str] = {
    ExitCode.INVALID: "a value is invalid, or names something that does not exist",
    ExitCode.DEPENDENCY: "restic is missing, or the repository cannot be reached",
    ExitCode.NO_REPOSITORY: "no repository",
    ExitCode.WRONG_PASSWORD: "wrong password",
    ExitCode.REFUSED: "refused, nothing was changed (--output json shows the error code)",
}
#: the exit codes of every command that opens the repository and works on a cluster
WORK_CODES: Mapping[ExitCode, str] = {
    **STORE_CODES,
    ExitCode.DEPENDENCY: "restic or a privilege is missing, or the repository or the Kubernetes API cannot"
    " be reached",
}


@dataclass(frozen=True, slots=True)
class Argument:
    """A positional argument. `several` allows more than one word; without `choices` any word is valid."""

    name: str
    choices: tuple[str, ...] = ()
    required: bool = True
    several: bool = False
    #: see `Setting.completes`
    completes: str = ""


class Verbosity(Enum):
    """Which events a command prints as text while it runs, unless ``--verbose`` or ``--quiet`` is given."""

    #: the plan and every step
    ALL_STEPS = auto()
    #: the plan, and the steps that are not routine
    CHANGES = auto()
    #: only the steps that are not routine; for a command that changes no live data
    BRIEF = auto()


@dataclass(frozen=True, slots=True)
class Work:
    """A request, and the function that formats its result for people.

    `to_stderr` prints that text on standard error, because the request uses standard output. With
    ``--watch``, the request is repeated `every` so many seconds; `timeless` removes the parts of its result
    that always change.

    `is_all_well` says that the text of a successful result names no problem, so that ``--quiet`` omits it. By
    default the text is the answer that the user has asked for, and is always printed.
    """

    request: Request
    text: Text
    to_stderr: bool = False
    every: float = 10.0
    timeless: Callable[[Any], Any] = lambda data: data
    verbosity: Verbosity = Verbosity.ALL_STEPS
    is_all_well: Callable[[Any], bool] = lambda _data: False


@dataclass(frozen=True, slots=True)
class Answer:
    """The result of a command: `data` for scripts, and `human` to format it as text."""

    data: Any
    human: Text
    exit_code: ExitCode = ExitCode.OK
    to_stderr: bool = False


@dataclass(frozen=True, slots=True)
class PlainForm:
    """The simpler `command` that runs `unless` a certain flag is given, such as ``diff`` without ``--rows``.

    The settings of the full command are then not even read from the environment or the file.
    """

    command: Command
    unless: Setting


@dataclass(frozen=True, slots=True)
class Command:
    """A command. Keep its module quick to import: ``--help`` and the configuration file need it.

    `run` takes the `Inputs` and returns the `Work` to do; it changes nothing itself. (Only core's own
    commands answer at once.) ``--help`` shows `details` and `examples`; ``--help-all`` adds `exit_codes`.

    `options` are its own, and `settings` those that it shares with other commands, such as `CLUSTER` and
    `REPOSITORY`. `notes` replaces the help text of an option that means something more specific here. `data`
    is the class of its result, and `metrics` the function that converts it for ``--output prometheus``; both
    can be given as ``module:name``. With `job`, it can be a job of the configuration file. `help`, `observed`
    and `engine` are set from the `CommandSpec` and the plugin.
    """

    run: Callable[[Inputs], Work | Answer]
    details: str
    settings: tuple[Setting, ...] = ()
    exit_codes: Mapping[ExitCode, str] = field(default_factory=dict)
    notes: Mapping[str, str] = field(default_factory=dict)
    arguments: tuple[Argument, ...] = ()
    data: type[Result] | str = ""
    #: it accepts the options of all commands
    every_setting: bool = False
    #: False, or a test of the settings, if it also works without a repository
    needs_repository: bool | Callable[[Settings], bool] = True
    metrics: Callable[[Any], Iterable[str]] | str = ""
    #: the engine that adds the command; it then accepts only clusters of this engine
    engine: str = ""
    help: str = ""
    observed: bool = False
    #: it finds out only during the run whether it needs a repository
    repository_on_demand: bool = False
    examples: tuple[str, ...] = ()
    job: bool = False
    #: False if it also works without a cluster, although it accepts one
    needs_cluster: bool = True
    #: the cluster's name may be given without ``-c``
    bare_cluster: bool = False
    #: has no effect; accepted for plugins of earlier releases
    confirm_forced: bool = False
    #: it may find nothing to do, and observers are notified only if `run` calls ``inputs.execution.begin()``
    may_idle: bool = False
    #: the configuration file is not read, so it may be missing or invalid
    without_file: bool = False
    #: it takes a cluster's options only to choose among its backups, so the cluster may be gone
    backups_only: bool = False
    options: tuple[OptionSpec, ...] = ()
    #: the options that ``--help`` explains, in this order. By default, it explains the command's own options
    #: and those that select the cluster and the repository.
    essential: tuple[str, ...] = ()
    #: the global flags that it accepts with a warning if it has no use for them; it refuses the others
    ignores: frozenset[str] = frozenset()
    #: its form without a certain flag, as ``diff`` without ``--rows``; each form sets its own `observed`
    plain: PlainForm | None = None
    #: the hint for a usage error, if people often mistake this command for another
    usage_hint: str = ""
    #: ``--cluster`` only filters its result, so no other setting is inferred from the cluster
    cluster_is_filter: bool = False
    #: False if silence is normal, as for a server or a dialogue; only built-in commands show their waits
    shows_waits: bool = True
    #: For a command that runs another program: each spelling of a flag that is ours, and the flag that it
    #: stands for. All other words become the command's only argument, and its output has no other format.
    own_flags: Mapping[str, str] = field(default_factory=dict)

    @property
    def about_cluster(self) -> bool:
        """Whether the command works on one cluster, and so accepts the options of engines."""
        return self.every_setting or {ENGINE, NAME, VIA} <= set(self.settings)

    @property
    def reaches_cluster(self) -> bool:
        """Whether the command connects to the cluster, and does not only use its name or settings."""
        return self.about_cluster and not (self.backups_only or self.every_setting)

    def form_with(self, words: Collection[str]) -> Command:
        """Return the variant of the command that a command line with these `words` runs.

        Some commands have a simpler form unless a certain flag is given, as ``diff`` without ``--rows``.
        """
        if self.plain and self.plain.unless.flag not in words:
            return self.plain.command
        return self

    def work(self, inputs: Inputs) -> Work:
        """Return the work for a job or the operator. Raises InvalidInput if the command answers directly."""
        work = self.run(inputs)
        if not isinstance(work, Work):
            raise InvalidInput("this command can only be run on the command line", code="command.no_request")
        return work

    def opens_repository(self, settings: Settings) -> bool:
        """Return whether the command needs a repository with these settings."""
        if "backups_path" not in settings:
            return False
        if callable(self.needs_repository):
            return self.needs_repository(settings)
        return self.needs_repository


def with_mode(first: Command, flag: str, other: Command) -> Command:
    """Combine two commands into one, which runs `other` if the option `flag` is set and `first` otherwise.

    Together with `flag`, the flags that only `first` accepts are refused.
    """
    from hasteward.config.resolve import Origin

    def run(inputs: Inputs) -> Work | Answer:
        if not inputs.settings.flag(flag):
            return first.run(inputs)
        for setting in first.settings:
            if setting not in other.settings and inputs.settings.resolved(setting.name).origin is Origin.FLAG:
                message = f"{setting.flag} has no meaning with --{flag}"
                raise InvalidInput(message, hint="omit it", code="setting.conflict")
        return other.run(inputs)

    added = (setting for setting in other.settings if setting not in first.settings)
    return replace(
        first,
        run=run,
        details=f"{first.details} {other.details}",
        settings=(*added, *first.settings),
        examples=(*first.examples[:1], *other.examples),
        essential=(flag, *first.essential, *other.essential) if first.essential else (),
    )


def import_target(target: Any) -> Any:
    """Import the object that ``module:name`` refers to. Anything but a string is returned unchanged."""
    if not isinstance(target, str):
        return target
    module, _, name = target.partition(":")
    return getattr(importlib.import_module(module), name)
