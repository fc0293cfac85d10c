"""Copy backups to other repositories."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any, ClassVar

from hasteward.adapters.location import command_for
from hasteward.app.execution import Execution
from hasteward.app.output.document import Result
from hasteward.app.output.event_lines import plan_data
from hasteward.app.output.report import error_data
from hasteward.app.output.results import ErrorData, PlanData
from hasteward.domain.errors import ExitCode, HastewardError, InvalidInput, RepositoryMissing, RunFailed
from hasteward.domain.events import PhaseStarted, Progress, StepDone, Warned
from hasteward.domain.plan import Plan, Reversal, Step
from hasteward.domain.snapshots.listing import Snapshot, SnapshotFilter
from hasteward.domain.suggestion import suggestions_in, with_commands
from hasteward.domain.text import without_passwords
from hasteward.domain.units import counted, size, some_of
from hasteward.pipelines.snapshots.hold import shared_lock
from hasteward.ports.repository import LockPurpose, Repository
from hasteward.ports.request import RepositoryRequest
from hasteward_commands.copy.log_rules import missing_logs
from hasteward_commands.copy.rules import (
    MissingBackup,
    copy_key,
    held_backups,
    missing_backups,
    missing_holds,
    not_arrived,
)
from hasteward_restic.parts import launcher_of, local_disk
from hasteward_restic.space_check import after_writing


@dataclass(frozen=True, slots=True)
class CopyTargetData(Result):
    """The result for one repository. `copied` are the source's ids of the backups that it has received,
    `there` is the number that it already had, and `size` is the size of the new ones. `error` says why some
    are missing. `pieces` is the number of snapshots of saved logs that it has received, and `holds` that
    of holds and releases.
    """

    location: str
    copied: tuple[str, ...]
    there: int
    size: int
    error: ErrorData | None
    pieces: int = 0
    holds: int = 0


@dataclass(frozen=True, slots=True)
class CopyData(Result):
    """The results for all targets."""

    source: str
    targets: tuple[CopyTargetData, ...]
    dry_run: bool
    plan: PlanData | None

    @property
    def status(self) -> ExitCode:
        """The exit status: PARTIAL if a target has not received everything."""
        return ExitCode.PARTIAL if any(target.error for target in self.targets) else ExitCode.OK

    @property
    def errors_within(self) -> tuple[ErrorData, ...]:
        """The errors of the targets that have failed."""
        return tuple(target.error for target in self.targets if target.error)

    def summarize(self) -> dict[str, Any]:
        """Return the totals over all targets, and under `failed` the error of each target that has failed."""
        return {
            "copied": sum(len(target.copied) for target in self.targets),
            "there": sum(target.there for target in self.targets),
            "size": sum(target.size for target in self.targets),
            "failed": {target.location: target.error.message for target in self.targets if target.error},
        }


@dataclass(slots=True)
class _CopyTarget:
    """The state of one target repository during the run.

    `lacks` are the backups to copy to it; `there` is the number that it already has. `logs` are the
    snapshots of saved logs to copy after the backups, and `holds` the records of ``keep`` to copy first.
    """

    request: RepositoryRequest
    repository: Repository | None = None
    lacks: list[MissingBackup] = field(default_factory=list)
    logs: list[Snapshot] = field(default_factory=list)
    holds: list[Snapshot] = field(default_factory=list)
    there: int = 0
    error: HastewardError | None = None

    @property
    def location(self) -> str:
        return without_passwords(self.request.location)

    @property
    def size(self) -> int:
        return sum(missing.backup.size or 0 for missing in self.lacks)

    @property
    def parts(self) -> list[Snapshot]:
        """All snapshots to copy, in this order."""
        return self.holds + [part for missing in self.lacks for part in missing.parts] + self.logs

    def __str__(self) -> str:
        logs = f" and {counted(len(self.logs), 'piece')} of saved logs" if self.logs else ""
        holds = f" and {counted(len(self.holds), 'change')} to holds" if self.holds else ""
        return f"{counted(len(self.lacks), 'backup')} ({size(self.size)}){logs}{holds} to {self.location}"


@dataclass(frozen=True, slots=True)
class CopyRequest:
    """Copy the `wanted` backups that are not older than `since`, with their manifests and verdicts, to each
    of `targets` that does not have them. If one fails, the run continues with the others.
    """

    command: ClassVar[str] = "copy"
    repository: RepositoryRequest
    targets: tuple[RepositoryRequest, ...]
    wanted: SnapshotFilter = field(default_factory=SnapshotFilter)
    since: datetime | None = None

    @property
    def about(self) -> tuple[str, ...]:
        """Engine, namespace and cluster, for observers."""
        return self.wanted.engine, self.wanted.namespace, self.wanted.cluster

    def perform(self, run: Execution) -> CopyData:
        """Copy to each target the backups that it lacks. A target's error is raised only if all have failed.

        Existing copies are skipped, so the next run completes a run that was killed.
        """
        source = run.repository(self.repository)
        source.prefetch("snapshots")
        targets = [self._start_opening(run, request) for request in self.targets]
        info = source.open()
        snapshots = source.snapshots()
        for target in targets:
            self._find_missing_backups(target, info.id, snapshots, run.begun)
        _raise_if_all_failed(targets)
        plan = _plan(info.location, targets)
        if plan is not None and run.approve(plan):
            with shared_lock(source, LockPurpose.READ):
                if not _is_known_intact(source, snapshots):
                    self._leave_out_pruned_backups(targets, info.id, source.snapshots(), run.begun)
                _copy_to_all(run, source, targets)
            _raise_if_all_failed(targets)
        return CopyData(
            info.location,
            tuple(_target_data(target) for target in targets),
            dry_run=run.dry_run,
            plan=plan_data(plan) if plan else None,
        )

    def _start_opening(self, run: Execution, request: RepositoryRequest) -> _CopyTarget:
        """Start opening and listing the target in the background."""
        target = _CopyTarget(request)
        try:
            target.repository = run.repository(request, beside=self.repository)
            target.repository.prefetch("snapshots")
        except HastewardError as error:
            target.error = error
        return target

    def _find_missing_backups(
        self, target: _CopyTarget, source_id: str, source_snapshots: Sequence[Snapshot], now: datetime
    ) -> None:
        """Store in `target` which backups it lacks, or the error that prevents copying to it."""
        if target.repository is None:
            return
        try:
            if target.repository.open().id == source_id:
                raise InvalidInput(
                    f"{target.location} is the repository itself, or a copy of its files",
                    hint="create a separate one: hasteward init --from",
                    code="copy.same",
                )
            existing = target.repository.snapshots()
            logs = missing_logs(source_snapshots, existing, self.wanted, self.since)
            target.logs = logs.snapshots
            held = held_backups(source_snapshots, existing, now)
            target.lacks, target.there = missing_backups(
                source_snapshots, existing, self.wanted, self.since, logs.bases, held=held
            )
            new = [missing.backup for missing in target.lacks]
            target.holds = missing_holds(source_snapshots, existing, self.wanted, new)
        except RepositoryMissing as error:
            error.hint = self._init_hint(target.request, error.hint)
            target.error = error
        except HastewardError as error:
            target.error = error

    def _leave_out_pruned_backups(
        self,
        targets: Sequence[_CopyTarget],
        source_id: str,
        source_snapshots: Sequence[Snapshot],
        now: datetime,
    ) -> None:
        """Decide again what to copy, if a prune has removed some of it before the source was locked."""
        remaining = {snapshot.id for snapshot in source_snapshots}
        for target in targets:
            planned = [missing.backup for missing in target.lacks] + target.logs + target.holds
            if any(snapshot.id not in remaining for snapshot in planned):
                self._find_missing_backups(target, source_id, source_snapshots, now)

    def _init_hint(self, target: RepositoryRequest, hint: str) -> str:
        """Return `hint`, the advice for a missing target, with ``init --from SOURCE`` instead of ``init``.

        The target then gets the source's chunker, so that copies and its own backups share their data.
        """
        source = self.repository
        # `words` is ``--backups-path LOCATION`` followed by `flags`; only `flags` if the URL has a password.
        if target.words == target.flags:
            # without the target's location, a pasted command would act on the source
            init = "use `hasteward init --from`"
        elif source.words == source.flags or source.flags not in {(), target.flags}:
            return hint  # --from cannot say how to open the source
        else:
            init = command_for(target.location, target.words, "init", "--from", source.words[1])
        return with_commands(hint, lambda command: init if suggestions_in(command, "init") else command)


def _is_known_intact(source: Repository, listed: Sequence[Snapshot]) -> bool:
    """Return whether a local repository still has all `listed` snapshots, which saves a start of restic."""
    disk = local_disk(source)
    return disk is not None and disk.has_snapshots(snapshot.id for snapshot in listed)


def _raise_if_all_failed(targets: Sequence[_CopyTarget]) -> None:
    errors = [target.error for target in targets if target.error]
    if len(errors) == len(targets):
        raise errors[0]


def _plan(source: str, targets: Sequence[_CopyTarget]) -> Plan | None:
    """Return a plan with a step for each target that lacks backups, or None if there is nothing to copy."""
    steps = tuple(Step(f"copy {target}", Reversal.REVERSIBLE) for target in targets if target.parts)
    return Plan(f"copy backups from {source}", steps) if steps else None


def _copy_to_all(run: Execution, source: Repository, targets: Sequence[_CopyTarget]) -> None:
    """Copy to one target after the other."""
    for target in targets:
        _copy_to_target(run, source, target)
        if target.repository and not target.error:
            after_writing(
                run, target.request, target.repository, sum(part.size or 0 for part in target.parts)
            )


def _copy_to_target(run: Execution, source: Repository, target: _CopyTarget) -> None:
    """Copy the missing backups to one target and check that they arrived. An error is stored in `target`."""
    from hasteward_commands.copy.restic import copy

    if target.repository is None or not target.parts:
        return
    sizes = {part.id: part.size or 0 for part in target.parts}
    total = sum(sizes.values())
    run.recorder.emit(PhaseStarted("copy", str(target), routine=True))
    try:
        copy(
            launcher_of(source),
            launcher_of(target.repository),
            sizes,
            lambda done: run.recorder.emit(Progress("copy", done, total)),
        )
        _require_arrived(target, target.repository.snapshots())
    except HastewardError as error:
        target.error = error
        #: The copy to one repository failed, for the reason that follows its name.
        run.recorder.emit(Warned("copy.failed", f"{target.location}: {error.message}"))
    else:
        run.recorder.emit(StepDone("copy", f"copied {target}", routine=True))


def _require_arrived(target: _CopyTarget, target_snapshots: Sequence[Snapshot]) -> None:
    """Raise RunFailed if a copied backup or piece is not complete in the target.

    Restic skips a snapshot that has vanished from the source, and still reports success.
    """
    present = {copy_key(snapshot) for snapshot in target_snapshots}
    lost = not_arrived(target.lacks, target_snapshots)
    lost += [part for part in (*target.holds, *target.logs) if copy_key(part) not in present]
    if missing := [snapshot.short_id for snapshot in lost]:
        raise RunFailed(
            f"{some_of(missing)} was not copied completely: a prune has removed all or part of it",
            hint="run the same command again",
            code="copy.incomplete",
        )


def _target_data(target: _CopyTarget) -> CopyTargetData:
    """Return the result for one target. After an error, nothing is reported as copied."""
    if target.error is not None:
        return CopyTargetData(
            target.location, copied=(), there=target.there, size=0, error=error_data(target.error)
        )
    copied = tuple(missing.backup.id for missing in target.lacks)
    return CopyTargetData(
        target.location,
        copied=copied,
        there=target.there,
        size=target.size,
        error=None,
        pieces=len(target.logs),
        holds=len(target.holds),
    )
