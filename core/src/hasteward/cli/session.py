"""The session of a command: its settings, run and console."""

from __future__ import annotations

import os
from collections.abc import Mapping
from dataclasses import replace
from typing import TYPE_CHECKING

from hasteward.app.execution import Execution
from hasteward.app.world import World, has_kubernetes
from hasteward.cli.command import Answer, Text
from hasteward.cli.inputs import Inputs
from hasteward.cli.render.console import Console, Log, OutputMode
from hasteward.cli.render.journal import EventPrinter
from hasteward.cli.shared import SHARED, secret_variables
from hasteward.config.resolve import Origin, Settings
from hasteward.plugins import built_in
from hasteward.ports.request import (
    Confirmation,
)

if TYPE_CHECKING:
    from hasteward.app.results import Envelope
    from hasteward.app.run import Request
    from hasteward.app.run_parts import Assignment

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
        self.command = command
        #: the settings that count as flags, but were not typed
        self.assumed: set[str] = set()
        self.settings = settings
        confirmation = Confirmation(
            dry_run="dry_run" in settings and settings.flag("dry_run"),
            agreed="yes" in settings and settings.flag("yes"),
            ask=self._ask,
            token=settings.text("confirm") if "confirm" in settings else "",
        )
        world = world or World(child_processes=True, has_kubernetes=has_kubernetes)
        execution = Execution(
            command,
            self._traced(replace(world, reserved=self._reserved())),
            confirmation,
            recorder=self._journal,
            about=self._about,
            run_id=os.environ.pop(RECORD_VARIABLE, ""),
        )
        execution.describe = self._described
        super().__init__(settings, execution, arguments)
        self.use(settings)
        self.journal.detail(f"run {self.execution.run.id}: hasteward {command}")
        if settings.file.exposed:
            self.execution.warn(
                "config.exposed", f"{settings.file.path} holds a secret and others can read it"
            )
        if settings.file.hidden:
            self.execution.warn(
                "config.hidden",
                f"{settings.file.path} is used, and hides {settings.file.hidden};"
                " choose the file with --config or HASTEWARD_CONFIG",
            )

    def use(self, settings: Settings) -> None:
        """Go on with these settings: their secrets are hidden, and the names in them are not."""
        self.settings = settings
        self.execution.world = replace(self.execution.world, settings=settings)
        vars(self).pop("namespace", None)
        for one in settings.all():
            for secret in one.secrets if one.setting.plugin else ():
                self.console.hide(secret)
            if one.setting.name in _NAMES:
                self.console.secrets.show(str(one.shown))

    def log_settings(self) -> None:
        """With ``--verbose``, print the values that were given, and where."""
        for one in self.settings.all():
            if one.origin is not Origin.DEFAULT:
                self.journal.detail(f"{one.setting.name} = {one.shown}   (from {one.place})")

    def _reserved(self) -> set[str]:
        """Names that plugins cannot use for their options."""
        settings = (one.setting for one in self.settings.all())
        return {*SHARED, *(one.name for one in settings if not (one.engine or one.plugin))}

    def _journal(self, execution: Execution) -> EventPrinter:
        settings, clock, run = self.settings, execution.clock, execution.run.id
        log = Log({"command": self.command, "run": run}, clock.now)
        self.console = Console(
            OutputMode.HUMAN if self.wide else OutputMode(settings.text("output")),
            color=not settings.flag("no_color"),
            verbose=settings.flag("verbose"),
            log=log if settings.text("log_format") == "json" else None,
        )
        hide_environment(self.console)
        tables = settings.file.tables.values()
        self.console.secrets.show(*(name for kind in tables if isinstance(kind, dict) for name in kind))
        dry_run = execution.dry_run
        now, monotonic = clock.now, clock.monotonic
        self.journal = EventPrinter(
            self.console, self.command, run, now=now, monotonic=monotonic, dry_run=dry_run
        )
        self.journal.quiet = "quiet" in settings and settings.flag("quiet")
        return self.journal

    def perform(self, request: Request, human: Text, *, to_stderr: bool = False) -> Answer:
        """Carry out the request. `human` formats its result as text."""
        data = self.execution.perform(request)
        return Answer(data, human, data.status, to_stderr=to_stderr)

    def _ask(self) -> bool | None:
        return self.console.ask('Type "yes" to continue: ') == "yes" if self.console.interactive else None

    def _about(self) -> tuple[str, str, str]:
        engine, cluster = (
            self.settings.text(name) if name in self.settings else "" for name in ("engine", "cluster")
        )
        given = self.settings.text("namespace") if "namespace" in self.settings else ""
        return engine, self.namespace if cluster else given, cluster

    def _described(self, work: Assignment, answer: Envelope) -> Assignment:
        from hasteward.cli.assignment import described, of_command

        return of_command(described(work, self.settings, self.console.complete), self.settings, answer)

    def _traced(self, world: World) -> World:
        """With ``--verbose``, log every call to Kubernetes and restic."""
        if not self.settings.flag("verbose"):
            return world
        from hasteward.cli.trace import traced

        return traced(world, lambda text: self.journal.detail(text), world.clock())  # noqa: PLW0108  made later
