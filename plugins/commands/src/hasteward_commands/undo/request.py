"""Undo an unfinished repair, or the last restore."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, ClassVar

from hasteward.app.output.document import Result
from hasteward.app.output.event_lines import lacks_data
from hasteward.app.output.report import error_data
from hasteward.app.output.results import ClusterData, ErrorData, LackData, PlanData
from hasteward.domain.errors import ExitCode, InvalidInput
from hasteward.domain.lacks import Lack, LackKind, errors_about
from hasteward.domain.suggestion import Hint, Suggestion
from hasteward.ports.request import ClusterRequest
from hasteward_commands import permissions
from hasteward_commands.restore.guards import guarded_context
from hasteward_commands.undo.pipeline import capabilities, needed_capabilities, undo

if TYPE_CHECKING:
    from hasteward.app.execution import Execution


@dataclass(frozen=True, slots=True)
class UndoData(Result):
    """What was undone. `run` is the run that was undone, empty if there was none. `kept` says where the data
    is that was live until then. `untriaged` means that the engine triages other clusters, but not this one.
    `tries` are the unfinished restores before `run` that are undone with it. `further` is the command that
    undoes the restore before these, if that is still possible. `lacks` is what has not come back.
    """

    cluster: ClusterData
    run: str
    undone: tuple[str, ...]
    kept: tuple[str, ...]
    dry_run: bool
    plan: PlanData | None
    untriaged: bool = False
    tries: tuple[str, ...] = ()
    further: str = ""
    lacks: tuple[LackData, ...] = ()

    @property
    def status(self) -> ExitCode:
        """The exit status: PARTIAL if anything has not come back."""
        return ExitCode.PARTIAL if self.lacks else ExitCode.OK

    @property
    def errors_within(self) -> tuple[ErrorData, ...]:
        """The errors that explain the status PARTIAL, if any."""
        lacks = [Lack(LackKind(lack.kind), lack.name, lack.reason, lack.remedy) for lack in self.lacks]
        return tuple(map(error_data, errors_about(lacks, done="the restore is undone")))

    def summarize(self) -> dict[str, Any]:
        """Return the summary of this result that a Job reports to the operator."""
        if self.dry_run and self.plan:
            return self.plan.summarize()
        lacks = {"lacks": [lack.with_remedy for lack in self.lacks]} if self.lacks else {}
        runs = [run for run in (self.run, *self.tries) if run]
        return {"restored": self.undone, "kept": self.kept, "undoneRuns": runs, **lacks}


@dataclass(frozen=True, slots=True)
class UndoRequest:
    """Undo an unfinished repair, or the last restore. `run_id` selects an earlier run. `owner` is the
    DatabaseRestore that asks for it, as ``NAME/UID``. `force` lifts a fence that protects data.
    """

    command: ClassVar[str] = "undo"
    cluster: ClusterRequest
    run_id: str = ""
    owner: str = ""
    force: bool = False

    def perform(self, run: Execution) -> UndoData:
        """Undo the repair or restore. Raises Refused if it has passed a step that cannot be undone."""
        engine = run.engine(self.cluster)
        cluster = self.cluster.cluster
        if not capabilities(engine):
            raise InvalidInput(
                f"engine {engine.info.name} does not support undo: it cannot put back what a restore has"
                " replaced, and makes no repairs",
                hint=Hint(Suggestion("get backups"), "   # restore an earlier one with --snapshot ID"),
                code="engine.unsupported",
            )
        context = run.context(self.cluster)
        if len(capabilities(engine)) > 1 and context.via is None:
            # The engine undoes both repairs and restores. Finding out which is needed takes the API server.
            permissions.connect(context.kubernetes, cluster.namespace)
        permissions.require(run, self.cluster, engine, *needed_capabilities(engine, context, cluster))
        with guarded_context(self.owner, run, self.cluster) as guarded:
            result = undo(engine, guarded, cluster, self.run_id, force=self.force)
        lookup_error = result.unseen
        if lookup_error is not None:
            # the check for a restore failed, so "nothing to undo" could be false
            lookup_error.message = f"cannot tell whether there is a restore to undo: {lookup_error.message}"
            raise lookup_error
        if not result.run and not engine.supports("put_back"):
            run.warn("undo.not_seen", f"engine {engine.info.name} undoes only repairs, not restores")
        return UndoData(
            cluster=ClusterData.of(cluster),
            run=result.run,
            undone=result.undone,
            kept=result.kept,
            dry_run=result.dry_run,
            plan=run.recorder.plan,
            untriaged=result.untriaged,
            tries=result.tries,
            further=self.cluster.command("undo", result.further) if result.further else "",
            lacks=lacks_data(result.lacks),
        )
