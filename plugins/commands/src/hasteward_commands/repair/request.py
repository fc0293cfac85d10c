"""Repair the unhealthy members of a cluster."""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Any, ClassVar

from hasteward.app.output.document import Result
from hasteward.app.output.results import ClusterData, PlanData
from hasteward.domain import repair as asked
from hasteward.domain.capability import Capability
from hasteward.domain.errors import ExitCode, InvalidInput, Refused
from hasteward.domain.report import Health
from hasteward.domain.suggestion import Flag, Flags, Suggestion
from hasteward.pipelines.repair.advice import with_advice
from hasteward.pipelines.repair.run import repair
from hasteward.pipelines.repair.unpause import unpause
from hasteward.ports.context import Depth
from hasteward.ports.request import ClusterRequest, RepositoryRequest
from hasteward_commands import permissions
from hasteward_commands.repair.branches import SavedBranch, saved_branches
from hasteward_commands.repair.wording import repair_sentences, unpause_sentences
from hasteward_commands.triage.request import TriageData, triage_data

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward.ports.repository import Repository


@dataclass(frozen=True, slots=True)
class TreatedData(Result):
    """A member that was repaired, or in a dry run would be."""

    member: str
    ordinal: int
    remediation: str
    reason: str


@dataclass(frozen=True, slots=True)
class SavedData(Result):
    """A snapshot that a repair made first: of what `member` had, or of the cluster if that is empty."""

    snapshot: str
    member: str


@dataclass(frozen=True, slots=True)
class SavedBranchData(Result):
    """A branch that was given up. `command` shows the rows that only `member` had. `snapshot` is empty if
    an interrupted run has saved it, and this run could not read the repository. If the files are
    `damaged`, no server can read rows from them, and `command` exports the files.
    """

    member: str
    snapshot: str
    command: str
    damaged: bool = False


@dataclass(frozen=True, slots=True)
class RepairData(Result):
    """The members that were `treated`, those that were `skipped` and those that still recover (`waiting`).
    `snapshots` were saved first; `saved` says what each holds.

    `before` and `after` are triage reports, null if there is none. `settled` is the id of a dead run whose
    repair was dealt with first: its treatments were `finished`, `undone`, or with ``--unpause`` only
    `unpaused`. `done` says all that has happened, in sentences. `branches` were given up.
    """

    cluster: ClusterData
    treated: tuple[TreatedData, ...]
    skipped: tuple[str, ...]
    waiting: tuple[str, ...]
    snapshots: tuple[str, ...]
    settled: str
    before: TriageData | None
    after: TriageData | None
    dry_run: bool
    plan: PlanData | None
    saved: tuple[SavedData, ...]
    finished: tuple[TreatedData, ...] = ()
    undone: tuple[TreatedData, ...] = ()
    unpaused: tuple[TreatedData, ...] = ()
    done: tuple[str, ...] = ()
    branches: tuple[SavedBranchData, ...] = ()

    @property
    def status(self) -> ExitCode:
        """The exit status: UNHEALTHY if the last triage says so. A dry run is always OK."""
        last_triage = self.after or self.before
        is_ok = self.dry_run or last_triage is None or last_triage.healthy
        return ExitCode.OK if is_ok else ExitCode.UNHEALTHY

    def summarize(self) -> dict[str, Any]:
        """Return the summary that a Job reports to the operator.

        `treated` has the remediation of each member. `healthy` is None if there was no triage. `unhealthy`
        are the members that did not serve at the end.
        """
        last_triage = self.after or self.before
        members = last_triage.members if last_triage else ()
        serving = {Health.HEALTHY, Health.LAGGING}
        return {
            "treated": {target.member: target.remediation for target in self.treated},
            "done": self.done,
            "waiting": self.waiting,
            "snapshots": self.snapshots,
            "settled": self.settled,
            "healthy": last_triage.healthy if last_triage else None,
            "unhealthy": [member.member for member in members if member.health not in serving],
        }


@dataclass(frozen=True, slots=True)
class RepairRequest:
    """Repair the unhealthy members or only member `instance`, or let the data of member `promote` win.

    Without a `repository`, nothing is saved first. The exception is `unset`, the error that explains why no
    repository is configured: it is raised if the repair has to save something.

    ``hasteward.RepairRequest`` is another class, which the tests of an engine use.
    """

    command: ClassVar[str] = "repair"
    cluster: ClusterRequest
    repository: RepositoryRequest | None
    instance: int | None = None
    force: bool = False
    discard_branch: int | None = None
    depth: Depth = Depth.PLAIN
    promote: int | None = None
    unset: InvalidInput | None = None
    leave: tuple[str, ...] = ()

    def perform(self, run: Execution, *, on_demand: Repository | None = None) -> RepairData:
        """Repair the members one after the other, the least destructive way that works.

        `on_demand` stands in for a missing `repository`, and is opened only if something has to be saved.
        `self.unset` is the error that says why no repository is configured. It is raised if the repair has to
        save data, and is otherwise a warning.
        """
        if self.instance is not None and self.promote is not None:
            raise InvalidInput(
                f"-i {self.instance} names a member to overwrite, --promote {self.promote} one whose data"
                " stays: give only one of them",
                code="repair.promote_and_instance",
            )
        # for a dry run, the engine only has to support planning
        engine = run.engine(self.cluster, Capability.PLAN if run.dry_run else Capability.HEAL)
        repository = run.repository(self.repository) if self.repository else on_demand
        needed = [Capability.TRIAGE, Capability.PLAN, Capability.HEAL]
        if self.repository:
            needed.append(Capability.DUMP)
        # The repository is not opened yet: if it is unreachable, an interrupted repair must still finish.
        permissions.require(run, self.cluster, engine, *needed)
        request = asked.RepairRequest(
            instance=self.instance,
            force=self.force,
            escrow=repository is not None or self.unset is not None,
            discard_branch=self.discard_branch,
            promote=self.promote,
            leave=self.leave,
        )
        context = run.context(self.cluster, self.depth)
        try:
            result = repair(
                engine,
                context,
                self.cluster.cluster,
                repository,
                request,
                open_on_demand=on_demand is not None,
            )
        except Refused as error:
            if self.unset is None or error.code != "escrow.no_repository":
                raise
            text = f"this repair saves data first: {self.unset.message}"
            raise InvalidInput(text, hint=self.unset.hint, code=self.unset.code) from error
        if self.unset is not None:
            run.warn(
                "repair.no_repository", f"a repair that saves data first would fail: {self.unset.message}"
            )
        if result.after is not None:
            result = replace(result, after=with_advice(engine, context, result.after))
        branches = saved_branches(engine, context, self.cluster.cluster, repository, result)
        return RepairData(
            cluster=ClusterData.of(self.cluster.cluster),
            treated=_targets_data(result.treated),
            finished=_targets_data(result.finished),
            undone=_targets_data(result.undone),
            skipped=result.skipped,
            waiting=result.waiting,
            snapshots=result.snapshots,
            settled=result.settled,
            before=None if result.before is None else triage_data(result.before),
            after=None if result.after is None else triage_data(result.after),
            dry_run=result.dry_run,
            plan=run.recorder.plan,
            saved=tuple(SavedData(saved.snapshot, saved.member) for saved in result.saved),
            done=repair_sentences(result),
            branches=tuple(map(self._branch_data, branches)),
        )

    def _branch_data(self, branch: SavedBranch) -> SavedBranchData:
        """Describe a member's diverged data that was given up, with the command that shows its rows."""
        place = Flags(
            self.cluster.cluster.flags,
            Flags.of_words(self.cluster.flags + (self.repository.words if self.repository else ())),
        )
        snapshot = branch.snapshot[:8]
        if branch.is_damaged:
            files = Flags(instance=branch.ordinal, snapshot=snapshot, raw=True, file=f"{branch.member}.tar")
            command = Suggestion("export", files, place)
        else:
            source = Flag(snapshot) if snapshot else Flags(instance=branch.ordinal)
            command = Suggestion("diff", Flags(rows=True), source, place)
        return SavedBranchData(branch.member, branch.snapshot, command, branch.is_damaged)


@dataclass(frozen=True, slots=True)
class UnpauseRequest:
    """Undo as much of an interrupted repair as loses no data, and repair nothing."""

    command: ClassVar[str] = "repair"
    cluster: ClusterRequest

    def perform(self, run: Execution) -> RepairData:
        """Resume the database's operator, which an interrupted repair has left paused.

        Raises Refused if the pause must stay.
        """
        engine = run.engine(self.cluster, Capability.HEAL)
        permissions.require(run, self.cluster, engine, Capability.HEAL)
        result = unpause(engine, run.context(self.cluster), self.cluster.cluster)
        return RepairData(
            cluster=ClusterData.of(self.cluster.cluster),
            treated=(),
            skipped=(),
            waiting=(),
            snapshots=(),
            settled=result.run,
            before=None,
            after=None,
            dry_run=result.dry_run,
            plan=run.recorder.plan,
            saved=(),
            undone=_targets_data(result.undone),
            unpaused=_targets_data(result.unpaused),
            done=unpause_sentences(result),
        )


def _targets_data(targets: tuple[asked.Target, ...]) -> tuple[TreatedData, ...]:
    return tuple(
        TreatedData(target.member, target.ordinal, target.remediation.value, target.reason)
        for target in targets
    )
