"""The session of a command: its settings, run, console and observers."""

from __future__ import annotations

import os
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import replace
from typing import TYPE_CHECKING, Any, cast

from hasteward.app.execution import Execution
from hasteward.app.world import Secret, World
from hasteward.cli.answer import Answer
from hasteward.cli.render.console import Console, Log, Mode, Paint
from hasteward.cli.render.journal import Journal
from hasteward.cli.requests import Requests
from hasteward.cli.shared import SHARED
from hasteward.config.resolve import Origin, Settings
from hasteward.ports.request import (
    Access,
    ClusterRequest,
    Confirmation,
    RepositoryRequest,
)

if TYPE_CHECKING:
    from hasteward.app.run import Request
    from hasteward.plugins import Observer
    from hasteward.ports.kubernetes import Kubernetes
    from hasteward.ports.repository import Repository

#: settings whose values are printed in ordinary sentences
_NAMES = frozenset({"engine", "cluster", "namespace", "backups_path", "via", "context"})


def hide_environment(console: Console) -> None:
    """Hide the secrets in our environment variables from all output."""
    for setting in SHARED.values():
        for variable in setting.env if setting.secret else ():
            console.hide(os.environ.get(variable, ""))


class Session(Requests):
    """Passed to the command."""

    def __init__(
        self,
        command: str,
        settings: Settings,
        *,
        arguments: Mapping[str, tuple[str, ...]],
        world: World | None = None,
    ) -> None:
        self.command = command
        self.settings = settings
        self._arguments = arguments
        confirmation = Confirmation(
            dry_run="dry_run" in settings and settings.flag("dry_run"),
            agreed="yes" in settings and settings.flag("yes"),
            ask=self._ask,
        )
        self.execution = Execution(
            command,
            self._traced(replace(world or World(), reserved=self._reserved())),
            confirmation,
            recorder=self._journal,
            observers=self._observers,
            about=self._about,
        )
        detail = self.journal.detail
        detail(f"run {self.execution.run.id}: hasteward {command}")
        for one in settings.all():
            if one.origin is not Origin.DEFAULT:
                detail(f"{one.setting.name} = {one.shown}   (from {one.place})")
        if settings.file.exposed:
            self.execution.warn(
                "config.exposed", f"{settings.file.path} holds a secret and others can read it"
            )

    def _reserved(self) -> set[str]:
        """Names that engines cannot use for their options."""
        return {*SHARED, *(one.setting.name for one in self.settings.all() if not one.setting.engine)}

    @property
    def wide(self) -> bool:
        """Whether tables show all columns (``--output wide``)."""
        return self.settings.text("output") == "wide"

    def words(self, argument: str) -> tuple[str, ...]:
        """The words of a positional argument."""
        return self._arguments.get(argument, ())

    def word(self, argument: str) -> str:
        """The first word of a positional argument, "" if it was not given."""
        return next(iter(self.words(argument)), "")

    def _journal(self, execution: Execution) -> Journal:
        settings, clock, run = self.settings, execution.clock, execution.run.id
        log = Log({"command": self.command, "run": run}, clock.now)
        self.console = Console(
            Mode.HUMAN if self.wide else Mode(settings.text("output")),
            color=not settings.flag("no_color"),
            verbose=settings.flag("verbose"),
            log=log if settings.text("log_format") == "json" else None,
        )
        hide_environment(self.console)
        tables = settings.file.tables.values()
        self.console.secrets.show(*(str(one.shown) for one in settings.all() if one.setting.name in _NAMES))
        self.console.secrets.show(*(name for kind in tables if isinstance(kind, dict) for name in kind))
        dry_run = execution.dry_run
        now, monotonic = clock.now, clock.monotonic
        self.journal = Journal(self.console, self.command, run, now=now, monotonic=monotonic, dry_run=dry_run)
        return self.journal

    def perform(
        self, request: Request, human: Callable[[Any, Paint], Iterable[str]], *, to_stderr: bool = False
    ) -> Answer:
        """Carry out the request. `human` formats its result as text."""
        data = request.perform(self.execution)
        return Answer(data, human, data.status, to_stderr=to_stderr)

    def has_triage(self, request: ClusterRequest) -> bool:
        """Whether the cluster's engine supports triage."""
        from hasteward.domain.capability import Capability, Supported

        engine = self.execution.plugins.engine(request.cluster.engine)
        return isinstance(engine.info.capability(Capability.TRIAGE), Supported)

    def _ask(self) -> bool | None:
        return self.console.ask('Type "yes" to continue: ') == "yes" if self.console.interactive else None

    # -- observers -----------------------------------------------------------------------------------------

    def _about(self) -> tuple[str, str, str]:
        engine, cluster = (
            self.settings.text(name) if name in self.settings else "" for name in ("engine", "cluster")
        )
        given = self.settings.text("namespace") if "namespace" in self.settings else ""
        return engine, self.namespace if cluster else given, cluster

    def _observers(self) -> Iterator[Observer]:
        """The configured hook programs and URLs. A run that was started by a hook has none."""
        chosen = self.settings
        commands = {name: argv for name in ("pre", "post", "error") if (argv := chosen.items(f"{name}_hook"))}
        urls = {name: text for name in ("ping_url", "notice_url") if (text := chosen.text(name))}
        if "HASTEWARD_HOOK" in os.environ or not (commands or urls):
            return
        from hasteward.builtin.notices import observers

        verbs = chosen.items("hook_verbs")
        if commands:
            patience = chosen.seconds("hook_timeout")
            yield observers.programs(commands, verbs, patience, os.environ, self.journal.detail)
        for url in urls.values():
            self.console.hide(url)
        seconds = chosen.seconds("notice_timeout")
        if "ping_url" in urls:
            yield observers.ping(urls["ping_url"], chosen.resolved("ping_url").place, seconds)
        if "notice_url" in urls:
            always, place = chosen.text("notice_when") == "always", chosen.resolved("notice_url").place
            yield observers.notice(urls["notice_url"], place, verbs, seconds, always=always)

    def _traced(self, world: World) -> World:
        """With ``--verbose``, log every call to Kubernetes and restic."""
        if not self.settings.flag("verbose"):
            return world
        from hasteward.cli.trace import Traced

        def say(text: str) -> None:
            self.journal.detail(text)

        def kubernetes(access: Access) -> Kubernetes:
            return cast(
                "Kubernetes", Traced("kubernetes", world.kubernetes(access), say, self.execution.clock)
            )

        def repository(request: RepositoryRequest, secret: Secret) -> Repository:
            made = world.repository(request, secret)
            return cast("Repository", Traced("restic", made, say, self.execution.clock))

        return replace(world, kubernetes=kubernetes, repository=repository)
