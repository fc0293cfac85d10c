"""Record in a repository that no more backups of a cluster are expected."""

from __future__ import annotations

import json
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import ClassVar

from hasteward.app.execution import Execution
from hasteward.app.output.document import Result
from hasteward.app.output.results import ClusterData, PlanData
from hasteward.cli.cluster_tables import clusters_of_plugins
from hasteward.config.file import ConfigFile
from hasteward.domain.backups.history import retirements
from hasteward.domain.backups.naming import Naming
from hasteward.domain.errors import InvalidInput, NotInRepository
from hasteward.domain.plan import Plan, Step
from hasteward.domain.snapshots.listing import (
    Snapshot,
    SnapshotEntry,
    SnapshotFilter,
    SnapshotTags,
    SnapshotType,
    entries,
)
from hasteward.domain.snapshots.log_chains import RETIRED_LOGS, log_chains
from hasteward.domain.suggestion import Suggestion
from hasteward.domain.units import some_of
from hasteward.ports.repository import Repository
from hasteward.ports.request import RepositoryRequest
from hasteward_commands.fleet import rules
from hasteward_commands.fleet.saved_logs import assess_logs
from hasteward_monitoring.listings import by_cluster
from hasteward_monitoring.scheduling.attention import attention_reasons
from hasteward_monitoring.scheduling.evidence import SavedLogs
from hasteward_monitoring.scheduling.saved_logs import LOGS_BROKEN, LOGS_LATE

_PATH = "hasteward/retired.json"


@dataclass(frozen=True, slots=True)
class RetiredSeriesData(Result):
    """A retired series. `selection` is empty for the whole cluster; `last` is the time of its last backup."""

    selection: tuple[str, ...]
    last: datetime


@dataclass(frozen=True, slots=True)
class RetireData(Result):
    """The series that this run has retired; none if nothing was left. With `logs`, saved logs are too."""

    cluster: ClusterData
    series: tuple[RetiredSeriesData, ...]
    dry_run: bool
    plan: PlanData | None
    logs: bool = False


@dataclass(frozen=True, slots=True)
class RetireRequest:
    """Retire the one cluster that matches `wanted`. With `late`, its series that are on time stay active."""

    command: ClassVar[str] = "retire"
    repository: RepositoryRequest
    wanted: SnapshotFilter
    late: bool = False

    def perform(self, run: Execution) -> RetireData:
        """Save a retirement record for each series.

        Nothing is removed, so this also works on an append-only repository.
        """
        repository = run.repository(self.repository)
        repository.prefetch("snapshots")
        repository.open()
        snapshots = repository.snapshots()
        name, backups = self._find_cluster(snapshots)
        already_retired = retirements(snapshots).get(name, {})
        now = run.clock.now()
        chains = list(assess_logs(log_chains(snapshots, name), backups, already_retired, Naming()))
        if self.late:
            chains = [chain for chain in chains if _has_stopped(chain.fact, now)]
        last_logs = max((chain.last_trace for chain in chains), key=lambda last: last.time, default=None)
        last_backups = self._last_backups_to_retire(backups, already_retired, now, with_logs=bool(chains))
        series_names = [", ".join(last.selection) or name for last in last_backups]
        steps = tuple(Step(f"expect no more backups of {series}") for series in series_names)
        if last_logs:
            steps += (Step(f"expect no more saved logs of {name}"),)
        if steps and run.approve(Plan(f"retire {name}", steps, notes=("its backups stay",))):
            for last in last_backups:
                self._save_record(run, repository, name, last, last.tags.selection)
            if last_logs:
                self._save_record(run, repository, name, last_logs, RETIRED_LOGS)
        tags = backups[0].snapshot.tags
        return RetireData(
            cluster=ClusterData(tags.engine, tags.namespace, tags.cluster),
            series=tuple(RetiredSeriesData(last.selection, last.time) for last in last_backups),
            dry_run=run.dry_run,
            plan=run.recorder.plan,
            logs=bool(last_logs),
        )

    def _save_record(
        self, run: Execution, repository: Repository, cluster_name: str, last: Snapshot, selection: str
    ) -> None:
        """Record that the series with this `selection` tag has ended with the snapshot `last`.

        The record gets the time of that snapshot, so that the clock of this machine does not matter.
        """
        # engine, cluster and namespace stay empty; a record names its cluster in `subject`
        tags = SnapshotTags("", "", "", SnapshotType.RETIRED, subject=cluster_name, selection=selection)
        with repository.save(_PATH, tags, last.time, stall_seconds=self.repository.stall_seconds) as stream:
            stream.write(json.dumps({"run": run.run.id, "last": last.id}).encode())
            stream.commit()

    def _find_cluster(self, snapshots: Sequence[Snapshot]) -> tuple[str, list[SnapshotEntry]]:
        """Return the full name and the backups of the matching cluster. Raise unless exactly one matches."""
        clusters = by_cluster([entry for entry in entries(snapshots) if self.wanted.matches(entry.snapshot)])
        if not clusters:
            name = "/".join(filter(None, (self.wanted.engine, self.wanted.namespace, self.wanted.cluster)))
            raise NotInRepository(
                f"the repository holds no backup of {name}",
                hint=Suggestion("get status", fleet=True),
            )
        if len(clusters) > 1:
            raise InvalidInput(
                f"several clusters have this name: {some_of(sorted(clusters))}",
                hint="name one with --namespace and --engine",
                code="setting.missing",
            )
        return clusters.popitem()

    def _last_backups_to_retire(
        self,
        backups: Sequence[SnapshotEntry],
        retired: dict[str, datetime],
        now: datetime,
        *,
        with_logs: bool,
    ) -> list[Snapshot]:
        """Return the last backup of each series (selection of data) that is to be retired.

        Normally that is every series that is not `retired` yet. With ``--late``, only the late series are
        retired, provided that another one is on time, or that the saved logs are retired (`with_logs`).
        """
        dated = [entry for entry in backups if rules.has_plausible_date(entry, now)]
        ending = rules.unretired(dated, retired)
        assessments = rules.assess_backups(backups, retired, now, max_age="")
        states = {assessment.state for assessment in assessments}
        if self.late and (with_logs or rules.BackupState.ON_TIME in states):
            ending = [
                assessment.series[0]
                for assessment in assessments
                if assessment.state is rules.BackupState.LATE
            ]
        newest_by_selection = {entry.snapshot.tags.selection: entry.snapshot for entry in reversed(ending)}
        return list(newest_by_selection.values())


def _has_stopped(logs: SavedLogs, now: datetime) -> bool:
    return any(reason.code in {LOGS_BROKEN, LOGS_LATE} for reason in attention_reasons([logs], now))


@dataclass(frozen=True, slots=True)
class RetireAndForget:
    """Retire a cluster, and make the plugins that remember it forget it, as for a container that has gone."""

    command: ClassVar[str] = "retire"
    request: RetireRequest
    file: ConfigFile

    def perform(self, run: Execution) -> RetireData:
        """Retire and forget the cluster. A remembered cluster is forgotten even if it never had a backup."""
        forget_callbacks = self._forget_callbacks(run)
        try:
            data: RetireData = run.perform(self.request)
        except InvalidInput as error:
            if error.code != "snapshot.none" or not forget_callbacks:
                raise
            wanted = self.request.wanted
            cluster = ClusterData(wanted.engine, wanted.namespace, wanted.cluster)
            data = RetireData(cluster, series=(), dry_run=run.dry_run, plan=None)
        if not run.dry_run:
            for forget in forget_callbacks:
                forget()
        return data

    def _forget_callbacks(self, run: Execution) -> list[Callable[[], object]]:
        """Return the functions that make plugins forget the cluster; [] if no plugin remembers it."""
        wanted = self.request.wanted
        callbacks: list[Callable[[], object]] = []
        for cluster in clusters_of_plugins(self.file, run):
            is_wanted = cluster.name == wanted.cluster and cluster.values.get("namespace") == wanted.namespace
            if is_wanted and cluster.forget:
                callbacks.append(cluster.forget)
        return callbacks
