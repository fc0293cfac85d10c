"""Record in a repository that no more backups of a cluster are expected."""

from __future__ import annotations

import json
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import ClassVar

from hasteward.app.document import Result
from hasteward.app.execution import Execution
from hasteward.app.results import ClusterData, PlanData
from hasteward.builtin.fleet import rules
from hasteward.builtin.fleet.contents import by_cluster
from hasteward.cli.clusters import clusters_of_plugins
from hasteward.config.file import ConfigFile
from hasteward.domain.errors import InvalidInput
from hasteward.domain.plan import Plan, Step
from hasteward.domain.snapshot import (
    Snapshot,
    SnapshotEntry,
    SnapshotFilter,
    SnapshotTags,
    SnapshotType,
    entries,
)
from hasteward.domain.units import some_of
from hasteward.ports.request import RepositoryRequest

_PATH = "hasteward/retired.json"


@dataclass(frozen=True, slots=True)
class RetiredSeriesData(Result):
    """`selection` is empty for the whole cluster; `last` is the time of its last backup."""

    selection: tuple[str, ...]
    last: datetime


@dataclass(frozen=True, slots=True)
class RetireData(Result):
    """The series that this run has retired; none if nothing was left to retire."""

    cluster: ClusterData
    series: tuple[RetiredSeriesData, ...]
    dry_run: bool
    plan: PlanData | None


@dataclass(frozen=True, slots=True)
class RetireRequest:
    """Retire the one cluster that matches `wanted`. With `late`, its series that are on time go on."""

    command: ClassVar[str] = "retire"
    repository: RepositoryRequest
    wanted: SnapshotFilter
    late: bool = False

    def perform(self, run: Execution) -> RetireData:
        """Add a record for each series. Nothing is removed, so an append-only repository takes it too."""
        repository = run.repository(self.repository)
        repository.prefetch("snapshots")
        repository.open()
        snapshots = repository.snapshots()
        name, backups = self._cluster(snapshots)
        ending = self._ending(backups, rules.retirements(snapshots).get(name, {}), run.clock.now())
        steps = (Step(f"expect no more backups of {', '.join(one.selection) or name}") for one in ending)
        if ending and run.approve(Plan(f"retire {name}", tuple(steps), notes=("its backups stay",))):
            stall = self.repository.stall_seconds
            for last in ending:
                tags = SnapshotTags(
                    "", "", "", SnapshotType.RETIRED, subject=name, selection=last.tags.selection
                )
                with repository.save(_PATH, tags, last.time, stall_seconds=stall) as stream:
                    stream.write(json.dumps({"run": run.run.id, "last": last.id}).encode())
                    stream.commit()
        tags = backups[0].snapshot.tags
        return RetireData(
            ClusterData(tags.engine, tags.namespace, tags.cluster),
            tuple(RetiredSeriesData(one.selection, one.time) for one in ending),
            run.dry_run,
            run.recorder.plan,
        )

    def _cluster(self, snapshots: Sequence[Snapshot]) -> tuple[str, list[SnapshotEntry]]:
        found = by_cluster([one for one in entries(snapshots) if self.wanted.matches(one.snapshot)])
        if not found:
            name = "/".join(filter(None, (self.wanted.engine, self.wanted.namespace, self.wanted.cluster)))
            raise InvalidInput(
                f"the repository holds no backup of {name}",
                hint="hasteward get status --fleet",
                code="snapshot.none",
            )
        if len(found) > 1:
            raise InvalidInput(
                f"several clusters have this name: {some_of(sorted(found))}",
                hint="name one with --namespace and --engine",
                code="setting.missing",
            )
        return found.popitem()

    def _ending(
        self, backups: Sequence[SnapshotEntry], retired: dict[str, datetime], now: datetime
    ) -> list[Snapshot]:
        """The last backup of each selection to retire."""
        ending = rules.unretired((one for one in backups if rules.is_dated(one, now)), retired)
        judged = rules.judge(backups, retired, now, max_age="")
        if self.late and any(one.state is rules.BackupState.ON_TIME for one in judged):
            ending = [one.series[0] for one in judged if one.state is rules.BackupState.LATE]
        return list({one.snapshot.tags.selection: one.snapshot for one in reversed(ending)}.values())


@dataclass(frozen=True, slots=True)
class RetireAndForget:
    """The same for a cluster that a plugin may remember, such as a container that has gone."""

    command: ClassVar[str] = "retire"
    request: RetireRequest
    file: ConfigFile

    def perform(self, run: Execution) -> RetireData:
        """Retire it, also if it has gone before its first backup."""
        wanted = self.request.wanted
        remembered = [
            cluster.forget
            for cluster in clusters_of_plugins(self.file, run)
            if cluster.forget
            and (cluster.name, cluster.values.get("namespace")) == (wanted.cluster, wanted.namespace)
        ]
        try:
            data: RetireData = run.perform(self.request)
        except InvalidInput as error:
            if error.code != "snapshot.none" or not remembered:
                raise
            data = RetireData(
                ClusterData(wanted.engine, wanted.namespace, wanted.cluster), (), run.dry_run, None
            )
        for forget in () if run.dry_run else remembered:
            forget()
        return data
