"""Run a cluster's `before_backup` and `after_backup` programs around its backup, and ping its monitor."""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Any, ClassVar

from hasteward.domain.errors import ExitCode, Refused, RunFailed
from hasteward.domain.events import PhaseStarted
from hasteward.domain.hosts.command_secrets import masked_text
from hasteward.domain.run import RunInfo
from hasteward.domain.suggestion import Hint
from hasteward.domain.text import others_may_read
from hasteward.pipelines.snapshots.hold import must_wait, shared_lock
from hasteward_commands.backup.after_hook import HookProgram, run_afterwards
from hasteward_monitoring.hook_programs import MARK, HookStage, environment
from hasteward_monitoring.ping import checked_url, ping, ping_url

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward.app.run import Request
    from hasteward.cli.inputs import Inputs
    from hasteward.ports.request import ClusterRequest, RepositoryRequest

_PING_SECONDS = 10.0


@dataclass(frozen=True, slots=True)
class BackupWithHooks:
    """A backup with hook programs that run `before` and `after` it.

    `seconds` is the timeout of each program. `url` is the monitor to ping, or "" for no pings.
    """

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
        """Run the backup between its hook programs, and ping the monitor at the start and the end.

        If a program fails, so does the run. A backup with an open gap is pinged as a failure.
        """
        if run.dry_run:
            for when, argv in (("before", self.before), ("after", self.after)):
                if argv:
                    run.notes += (f"{masked_text(argv[0])} runs {when} the backup",)
            return run.perform(self.request)
        self._ping(run, "/start")
        url_suffix = "/fail"
        try:
            with self._between_hooks(run):
                data = run.perform(self.request)
            if data.status == ExitCode.OK and all(gap.accepted for gap in data.gaps):
                url_suffix = ""
            return data
        finally:
            self._ping(run, url_suffix)

    @contextmanager
    def _between_hooks(self, run: Execution) -> Iterator[None]:
        """Run `before_backup` on entry, and `after_backup` on exit even after a failure.

        Raises Refused if `before_backup` fails.
        """
        with ExitStack() as lock, ExitStack() as stack:
            if self.before and self.repository and not self.repository.claim:
                # Fail or wait now, so that the hook does not stop a service while no backup is possible.
                repository = run.repository(self.repository, for_backup=True)
                repository.open()
                if must_wait(repository):
                    lock.enter_context(shared_lock(repository))
                    # The backup is dated at the start of its run, which must not precede the wait.
                    run.run = replace(run.run, started=run.clock.now().replace(microsecond=0))
            if self.after:
                stack.enter_context(
                    run_afterwards(run, self.cluster.cluster, self._hook_program(run, "after", self.after))
                )
            stack.callback(lock.close)  # before `after_backup`, which may run a prune
            if self.before:
                run.recorder.emit(PhaseStarted("hook", f"before_backup: {masked_text(self.before[0])}"))
                if failure := self._hook_program(run, "before", self.before).run(run.recorder.detail):
                    raise Refused(
                        f"{failure}, so no backup was made",
                        hint=Hint("when that is fixed: ", self.cluster.command("backup")),
                        code="hook.refused",
                    )
            yield

    def _hook_program(self, run: Execution, when: str, argv: tuple[str, ...]) -> HookProgram:
        """Return the hook program with its environment variables. `when` is "before" or "after"."""
        ref = self.cluster.cluster
        info = RunInfo(run.run.id, self.command, run.begun, ref.engine, ref.namespace, ref.name)
        variables = environment(HookStage.PRE, info, None, os.environ) | {MARK: f"{when}_backup"}
        return HookProgram(
            f"{when}_backup {masked_text(argv[0])!r} of {ref.name}", argv, variables, self.seconds
        )

    def _ping(self, run: Execution, url_suffix: str) -> None:
        """Ping the monitor, if there is one. A failed ping is only a warning."""
        try:
            if self.url:
                ping(self.url, url_suffix, _PING_SECONDS)
        except RunFailed as error:
            run.warn("observer.failed", f"backup_ping_url: {error.message}")


def with_hooks(
    request: Request, inputs: Inputs, cluster: ClusterRequest, repository: RepositoryRequest | None
) -> BackupWithHooks:
    """Wrap a backup request in the configured hook programs and ping.

    Raises InvalidInput if the ping URL is invalid. The URL is a secret, so it is hidden in all output.
    """
    settings = inputs.settings
    run = inputs.execution
    url = settings.text("backup_ping_url")
    if url:
        run.recorder.hide(checked_url(url, "backup_ping_url"))
        url = ping_url(url, cluster.cluster, repository.table if repository else "")
        file = settings.file.path
        if file and file.is_file() and others_may_read(file.stat().st_mode):
            run.warn(
                "config.exposed", f"{file} holds a secret and others can read it; protect it with chmod 600"
            )
    return BackupWithHooks(
        request,
        cluster,
        repository,
        before=settings.items("before_backup"),
        after=settings.items("after_backup"),
        seconds=settings.seconds("backup_hook_timeout"),
        url=url,
    )
