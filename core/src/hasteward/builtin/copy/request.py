"""Copy backups to other repositories."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any, ClassVar

from hasteward.adapters.restic.location import command_for
from hasteward.app.document import Result
from hasteward.app.execution import Execution, launcher_of
from hasteward.app.lines import plan_data
from hasteward.app.report import error_data
from hasteward.app.results import ErrorData, PlanData
from hasteward.app.space import after_writing
from hasteward.builtin.copy.rules import MissingBackup, lacking, not_arrived
from hasteward.domain.errors import ExitCode, HastewardError, InvalidInput, RepositoryMissing, RunFailed
from hasteward.domain.events import PhaseStarted, Progress, StepDone, Warned
from hasteward.domain.plan import Plan, Reversal, Step
from hasteward.domain.saved import without_passwords
from hasteward.domain.snapshot import Snapshot, SnapshotFilter
from hasteward.domain.units import counted, size, some_of
from hasteward.pipelines.holding import holding
from hasteward.ports.repository import Repository
from hasteward.ports.request import RepositoryRequest


@dataclass(frozen=True, slots=True)
class CopyTargetData(Result):
    """The result for one repository. `copied` are the source's ids of the backups that it has received,
    `there` is the number that it already had, and `size` is the size of the new ones. `error` says why some
    are missing.
    """

    location: str
    copied: tuple[str, ...]
    there: int
    size: int
    error: ErrorData | None


@dataclass(frozen=True, slots=True)
class CopyData(Result):
    """The results for all targets."""

    source: str
    targets: tuple[CopyTargetData, ...]
    dry_run: bool
    plan: PlanData | None

    @property
    def status(self) -> ExitCode:
        """PARTIAL if one of them has not received everything."""
        return ExitCode.PARTIAL if any(one.error for one in self.targets) else ExitCode.OK

    @property
    def errors_within(self) -> tuple[ErrorData, ...]:
        """Those of the targets."""
        return tuple(one.error for one in self.targets if one.error)

    def summarize(self) -> dict[str, Any]:
        """Totals for all repositories. `failed` has the errors of those that did not receive everything."""
        return {
            "copied": sum(len(one.copied) for one in self.targets),
            "there": sum(one.there for one in self.targets),
            "size": sum(one.size for one in self.targets),
            "failed": {one.location: one.error.message for one in self.targets if one.error},
        }


@dataclass(slots=True)
class _Target:
    """A target during the run."""

    request: RepositoryRequest
    repository: Repository | None = None
    lacks: list[MissingBackup] = field(default_factory=list)
    there: int = 0
    error: HastewardError | None = None

    @property
    def location(self) -> str:
        return without_passwords(self.request.location)

    @property
    def size(self) -> int:
        return sum(one.backup.size or 0 for one in self.lacks)

    def __str__(self) -> str:
        return f"{counted(len(self.lacks), 'backup')} ({size(self.size)}) to {self.location}"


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
        """Copy them. Existing copies are skipped, so the next run completes one that was killed."""
        source = run.repository(self.repository)
        source.prefetch("snapshots")
        targets = [self._begin(run, request) for request in self.targets]
        info = source.open()
        found = source.snapshots()
        for target in targets:
            self._compare(target, info.id, found)
        if all(target.error for target in targets):
            raise targets[0].error or AssertionError
        plan = _plan(info.location, targets)
        if plan is not None and run.approve(plan):
            # the lock is on the whole repository, so any snapshot will do
            with holding(
                source, next(lack.backup.id for target in targets for lack in target.lacks)
            ) as is_held:
                is_held()
                for target in targets:
                    _copy(run, source, target)
                    if target.repository and not target.error:
                        after_writing(run, target.request, target.repository, target.size)
            if all(target.error for target in targets):
                raise targets[0].error or AssertionError
        return CopyData(
            info.location,
            tuple(_data(target) for target in targets),
            dry_run=run.dry_run,
            plan=plan_data(plan) if plan else None,
        )

    def _begin(self, run: Execution, request: RepositoryRequest) -> _Target:
        """Start opening and listing the target in the background."""
        target = _Target(request)
        try:
            target.repository = run.repository(request, beside=self.repository)
            target.repository.prefetch("snapshots")
        except HastewardError as error:
            target.error = error
        return target

    def _compare(self, target: _Target, source: str, found: Sequence[Snapshot]) -> None:
        if target.repository is None:
            return
        try:
            if target.repository.open().id == source:
                raise InvalidInput(
                    f"{target.location} is the repository itself, or a copy of its files",
                    hint="create a separate one: hasteward init --from",
                    code="copy.same",
                )
            there = target.repository.snapshots()
            target.lacks, target.there = lacking(found, there, self.wanted, self.since)
        except RepositoryMissing as error:
            error.hint = self._creating(target.request, error.hint)
            target.error = error
        except HastewardError as error:
            target.error = error

    def _creating(self, target: RepositoryRequest, hint: str) -> str:
        """The hint for a missing target, with the source's chunker, so that both share common data."""
        source = self.repository
        plain = command_for(target.location, target.words, "init")
        if target.words == target.flags:
            # its URL has a password and is not printed, so the command would create the source
            return hint.replace(plain, "use `hasteward init --from`")
        if source.words == source.flags or source.flags not in {(), target.flags}:
            return hint  # --from cannot say how to open the source
        like = command_for(target.location, target.words, "init", "--from", source.words[1])
        return hint.replace(plain, like)


def _plan(source: str, targets: Sequence[_Target]) -> Plan | None:
    """The plan; None if there is nothing to copy."""
    steps = tuple(Step(f"copy {target}", Reversal.REVERSIBLE) for target in targets if target.lacks)
    return Plan(f"copy backups from {source}", steps) if steps else None


def _copy(run: Execution, source: Repository, target: _Target) -> None:
    from hasteward.builtin.copy.restic import copy

    if target.repository is None or not target.lacks:
        return
    parts = {part.id: part.size or 0 for lack in target.lacks for part in lack.parts}
    total = sum(parts.values())
    run.recorder.emit(PhaseStarted("copy", str(target)))
    try:
        copy(
            launcher_of(source),
            launcher_of(target.repository),
            parts,
            lambda done: run.recorder.emit(Progress("copy", done, total)),
        )
        _require_arrived(target.lacks, target.repository.snapshots())
    except HastewardError as error:
        target.error = error
        run.recorder.emit(Warned("copy.failed", f"{target.location}: {error.message}"))
    else:
        run.recorder.emit(StepDone("copy", f"copied {target}"))


def _require_arrived(lacks: Sequence[MissingBackup], there: Sequence[Snapshot]) -> None:
    """Restic passes over a snapshot that is gone, and reports success."""
    if missing := [backup.short_id for backup in not_arrived(lacks, there)]:
        raise RunFailed(
            f"{some_of(missing)} was not copied completely: a prune has removed all or part of it",
            hint="run the same command again",
            code="copy.incomplete",
        )


def _data(target: _Target) -> CopyTargetData:
    failed = target.error is not None
    return CopyTargetData(
        target.location,
        () if failed else tuple(lack.backup.id for lack in target.lacks),
        target.there,
        0 if failed else target.size,
        error_data(target.error) if target.error else None,
    )
