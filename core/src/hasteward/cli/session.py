"""The session of a command: its settings, run and console."""

from __future__ import annotations

import os
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import replace
from typing import TYPE_CHECKING

from hasteward.app.execution import Execution
from hasteward.app.world import World, has_kubernetes, kubernetes, server_version
from hasteward.cli.command import Answer, Text
from hasteward.cli.inputs import Inputs
from hasteward.cli.render.console import Console, Log, OutputMode
from hasteward.cli.render.event_printer import EventPrinter
from hasteward.cli.shared import SHARED, secret_variables
from hasteward.cli.shared.output import QUIET, is_quiet, is_verbose
from hasteward.config.resolve import Origin, Settings
from hasteward.plugins import built_in
from hasteward.ports.request import (
    Confirmation,
)

if TYPE_CHECKING:
    from datetime import datetime

    from hasteward.app.observing.assignment import Assignment
    from hasteward.app.output.results import Envelope
    from hasteward.app.run import Request

#: set by `Runs.start` to the id that it has recorded for this run
RECORD_VARIABLE = "HASTEWARD_RECORD"
#: settings whose values are printed in ordinary sentences
_NAMES = frozenset({"engine", "cluster", "namespace", "backups_path", "via", "context"})


def hide_environment(console: Console) -> None:
    """Hide the secrets in our environment variables from all output."""
    for variable in secret_variables(built_in()):
        console.hide(os.environ.get(variable, ""))


class Session(Inputs):
    """The inputs of a run on the command line, with its console."""

    def __init__(
        self,
        command: str,
        settings: Settings,
        *,
        arguments: Mapping[str, tuple[str, ...]],
        world: World | None = None,
    ) -> None:
        """Set up the run and the console for the command named `command`.

        `arguments` are its positional arguments. Tests pass a `world` of fakes. Creating the `Execution`
        calls `_create_printer`, which sets `console` and `journal`.
        """
        self.command = command
        #: the settings that count as flags, but were not typed
        self.assumed: set[str] = set()
        #: the moment that each setting such as ``--at '10 minutes ago'`` has meant in this run
        self.moments: dict[str, datetime] = {}
        self.settings = settings
        confirmation = Confirmation(
            dry_run="dry_run" in settings and settings.flag("dry_run"),
            agreed="yes" in settings and settings.flag("yes"),
            ask=self._ask,
            token=settings.text("confirm") if "confirm" in settings else "",
        )
        world = world or World(
            kubernetes=lambda access: kubernetes(access, self.journal.lend_terminal),
            server_version=lambda access: server_version(access, self.journal.lend_terminal),
            child_processes=True,
            has_kubernetes=has_kubernetes,
        )
        execution = Execution(
            command,
            self._traced(replace(world, reserved=self._reserved_names())),
            confirmation,
            recorder=self._create_printer,
            about=self._about,
            run_id=os.environ.pop(RECORD_VARIABLE, ""),
        )
        execution.describe = self._describe_work
        super().__init__(settings, execution, arguments)
        self.use(settings)
        self.journal.detail(f"run {self.execution.run.id}: hasteward {command}")
        if settings.file.exposed:
            self.execution.warn(
                "config.exposed",
                f"{settings.file.path} holds a secret and others can read it; protect it with chmod 600",
            )
        if settings.file.hidden:
            self.execution.warn(
                "config.hidden",
                f"{settings.file.path} is used, and hides {settings.file.hidden};"
                " choose the file with --config or HASTEWARD_CONFIG",
            )

    def use(self, settings: Settings) -> None:
        """Switch to these settings, and tell the console what to redact.

        Secrets in the options of plugins are hidden in all output. Names, such as the cluster's, are marked
        as visible, because messages need them.
        """
        self.settings = settings
        self.execution.world = replace(self.execution.world, settings=settings)
        self.execution.method = settings.text("method") if "method" in settings else ""
        with suppress(AttributeError):
            del self.namespace  # cached from the previous settings
        for value in settings.all():
            if value.setting.plugin:
                for secret in value.secrets:
                    self.console.hide(secret)
            if value.setting.name in _NAMES:
                self.console.secrets.show(str(value.shown))

    def moment(self, name: str) -> datetime:
        """Parse the setting `name` as a time in the past, and remember it for suggested commands."""
        self.moments[name] = super().moment(name)
        return self.moments[name]

    def log_settings(self) -> None:
        """With ``--verbose``, print the values that were given, and where."""
        for value in self.settings.all():
            if value.origin is not Origin.DEFAULT:
                self.journal.detail(f"{value.setting.name} = {value.shown}   (from {value.place})")

    def _reserved_names(self) -> set[str]:
        """Return the names of core's settings, which plugins cannot use for their options."""
        settings = [value.setting for value in self.settings.all() if value.setting != QUIET]
        return set(SHARED) | {setting.name for setting in settings if not (setting.engine or setting.plugin)}

    def _create_printer(self, execution: Execution) -> EventPrinter:
        """Create the session's console, and the recorder that prints the run's events on it."""
        settings = self.settings
        clock = execution.clock
        run = execution.run.id
        log = Log({"command": self.command, "run": run}, clock.now)
        self.console = Console(
            OutputMode.HUMAN if self.wide else OutputMode(settings.text("output")),
            color=not settings.flag("no_color"),
            verbose=is_verbose(settings),
            log=log if settings.text("log_format") == "json" else None,
        )
        hide_environment(self.console)
        for tables in settings.file.tables.values():
            if isinstance(tables, dict):
                self.console.secrets.show(*tables.keys())
        self.journal = EventPrinter(
            self.console,
            self.command,
            run,
            now=clock.now,
            monotonic=clock.monotonic,
            dry_run=execution.dry_run,
        )
        self.journal.quiet = is_quiet(settings)
        return self.journal

    def perform(self, request: Request, human: Text, *, to_stderr: bool = False) -> Answer:
        """Carry out the request. `human` formats its result as text."""
        data = self.execution.perform(request)
        return Answer(data, human, data.status, to_stderr=to_stderr)

    def _ask(self) -> bool | None:
        """Ask the user to confirm the plan. Returns None if there is no terminal to ask on."""
        if not self.console.interactive:
            return None
        return self.console.ask('Type "yes" to continue: ') == "yes"

    def _about(self) -> tuple[str, str, str]:
        """Return engine, namespace and cluster for observers.

        The default namespace is filled in only if a cluster is named.
        """

        def text(name: str) -> str:
            return self.settings.text(name) if name in self.settings else ""

        cluster = text("cluster")
        namespace = self.namespace if cluster else text("namespace")
        return text("engine"), namespace, cluster

    def _describe_work(self, work: Assignment, answer: Envelope) -> Assignment:
        """Add what notifications need to `work`: names, repository, selection and the last success."""
        from hasteward.cli.assignment import describe_work, identify_command

        work = replace(work, is_at_terminal=self.console.interactive)
        described = describe_work(work, self.settings, self.console.suggest)
        return identify_command(described, self.settings, answer)

    def _traced(self, world: World) -> World:
        """With ``--verbose``, log every call to Kubernetes and restic."""
        if not is_verbose(self.settings):
            return world
        from hasteward.cli.trace import traced

        return traced(world, lambda text: self.journal.detail(text), world.clock())  # noqa: PLW0108  `journal` is set later
