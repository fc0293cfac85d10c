"""What belongs around each backup of one cluster: its two programs, and its ping."""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, ClassVar

from hasteward.adapters.ping import checked_url, ping, ping_url
from hasteward.app.hook_programs import MARK, Moment, environment
from hasteward.builtin.backup.closing import HookProgram, closing
from hasteward.domain.command_secrets import masked_text
from hasteward.domain.errors import ExitCode, Refused, RunFailed
from hasteward.domain.events import PhaseStarted
from hasteward.domain.run import RunInfo
from hasteward.domain.saved import others_may_read

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward.app.run import Request
    from hasteward.cli.inputs import Inputs
    from hasteward.ports.request import ClusterRequest, RepositoryRequest

_PING_SECONDS = 10.0


@dataclass(frozen=True, slots=True)
class Surrounded:
    """A backup, with the programs `before` and `after` it, which have `seconds` each."""

    command: ClassVar[str] = "backup"
    on_this_machine: ClassVar[bool] = True
    request: Request
    cluster: ClusterRequest
    repository: RepositoryRequest | None
    before: tuple[str, ...]
    after: tuple[str, ...]
    seconds: float
    url: str = field(repr=False)

    def perform(self, run: Execution) -> Any:
        """Carry out the backup. If a program fails, so does the run."""
        if run.dry_run:
            named = (("before", self.before), ("after", self.after))
            run.notes += tuple(
                f"{masked_text(argv[0])} runs {when} the backup" for when, argv in named if argv
            )
            return run.perform(self.request)
        self._ping(run, "/start")
        ending = "/fail"
        try:
            with self._programs(run):
                data = run.perform(self.request)
            if data.status == ExitCode.OK and all(gap.accepted for gap in data.gaps):
                ending = ""
            return data
        finally:
            self._ping(run, ending)

    @contextmanager
    def _programs(self, run: Execution) -> Iterator[None]:
        if self.before and self.repository and not self.repository.claim:
            # no service is stopped for a repository that is away
            run.repository(self.repository).open()
        with ExitStack() as stack:
            if self.after:
                stack.enter_context(
                    closing(run, self.cluster.cluster, self._program(run, "after", self.after))
                )
            if self.before:
                run.recorder.emit(PhaseStarted("hook", f"before_backup: {masked_text(self.before[0])}"))
                if why := self._program(run, "before", self.before).run(run.recorder.detail):
                    raise Refused(
                        f"{why}, so no backup was made",
                        hint=f"when that is fixed: {self.cluster.command('backup')}",
                        code="hook.refused",
                    )
            yield

    def _program(self, run: Execution, when: str, argv: tuple[str, ...]) -> HookProgram:
        ref = self.cluster.cluster
        info = RunInfo(run.run.id, self.command, run.begun, ref.engine, ref.namespace, ref.name)
        variables = environment(Moment.PRE, info, None, os.environ) | {MARK: f"{when}_backup"}
        return HookProgram(
            f"{when}_backup {masked_text(argv[0])!r} of {ref.name}", argv, variables, self.seconds
        )

    def _ping(self, run: Execution, ending: str) -> None:
        try:
            if self.url:
                ping(self.url, ending, _PING_SECONDS)
        except RunFailed as error:
            run.warn("observer.failed", f"backup_ping_url: {error.message}")


def surrounded(
    request: Request, inputs: Inputs, cluster: ClusterRequest, repository: RepositoryRequest | None
) -> Surrounded:
    """The backup with what the settings put around it. Raises InvalidInput."""
    chosen, run = inputs.settings, inputs.execution
    if url := chosen.text("backup_ping_url"):
        run.recorder.hide(checked_url(url, "backup_ping_url"))
        url = ping_url(url, cluster.cluster, repository.table if repository else "")
        if (file := chosen.file.path) and file.is_file() and others_may_read(file.stat().st_mode):
            run.warn("config.exposed", f"{file} holds a secret and others can read it")
    before, after = chosen.items("before_backup"), chosen.items("after_backup")
    return Surrounded(request, cluster, repository, before, after, chosen.seconds("backup_hook_timeout"), url)
