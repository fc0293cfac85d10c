"""Read many repositories side by side, and summarize each cluster in them."""

from __future__ import annotations

import shlex
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import date, datetime, timedelta
from functools import partial
from typing import TYPE_CHECKING, NamedTuple

from hasteward.adapters.location import redact_location
from hasteward.app.output.report import as_hasteward_error
from hasteward.app.output.results import ClusterData
from hasteward.app.threads import map_in_threads
from hasteward.domain.backups.history import kept_after_losses
from hasteward.domain.backups.naming import Naming
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import HastewardError, InvalidInput
from hasteward.domain.snapshots.damage import known_damage
from hasteward.domain.snapshots.listing import Snapshot, SnapshotEntry
from hasteward.domain.snapshots.pins import DEFAULT_DAYS
from hasteward.domain.snapshots.tags import tag_text
from hasteward.domain.suggestion import Suggestion
from hasteward_commands.fleet import rules
from hasteward_commands.fleet.results import (
    DAYS,
    FleetClusterData,
    FleetData,
    FleetDayData,
    FleetRepositoryData,
    RepositoryState,
)
from hasteward_commands.fleet.rules import BackupState
from hasteward_commands.fleet.saved_logs import stored_logs
from hasteward_monitoring.listings import AT_ONCE, RepositoryContents, contents_of
from hasteward_monitoring.scheduling.evidence import Damaged, Evidence, Fact, Obstacle, Scheduled

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward.ports.request import RepositoryRequest


class FleetClusterRow(NamedTuple):
    """A cluster in one repository: its row in the output, and the facts about its backups."""

    data: FleetClusterData
    evidence: Evidence


class _RepositorySummary(NamedTuple):
    """A repository's row in the output, the facts about it, and its clusters."""

    data: FleetRepositoryData
    evidence: Evidence
    clusters: Sequence[FleetClusterRow] = ()


@dataclass(frozen=True, slots=True)
class Fleet:
    """The repositories to survey, and what is expected of their clusters.

    `repositories` are keyed by name; the value is an error if the repository's settings are invalid. `tables`
    are the names of clusters in the configuration file, and `expected` the clusters that must have a backup.
    An empty `engine`, `namespace` or `name` matches all. For `max_age` and `copied_every`, see
    `rules.assess_backups`. Pins last for `pin_days`.
    """

    repositories: Mapping[str, RepositoryRequest | HastewardError]
    tables: Mapping[ClusterData, str] = field(default_factory=dict)
    expected: Sequence[ClusterData] = ()
    engine: str = ""
    namespace: str = ""
    max_age: str = ""
    copied_every: timedelta = rules.WEEKLY
    name: str = ""
    pin_days: int = DEFAULT_DAYS

    def read(self, run: Execution) -> FleetData:
        """Read and summarize all repositories. An unreadable repository does not stop the others."""
        data, _evidence = self.survey(run)
        return data

    def survey(self, run: Execution) -> tuple[FleetData, list[Evidence]]:
        """Read all repositories in parallel. Return their summary, and the evidence for ``get status``."""
        formats: dict[str, str] = {}
        summaries = map_in_threads(list(self.repositories), partial(self._summarize, run, formats), AT_ONCE)
        repositories = tuple(summary.data for summary in summaries)
        rows: list[FleetClusterRow] = []
        for summary in summaries:
            rows += summary.clusters
        rows += self._rows_without_backups({row.data.cluster for row in rows}, repositories)
        rows = [row for row in rows if self.shows(row.data.cluster)]
        rows.sort(key=_worst_first)
        evidence = [row.evidence for row in rows] + [summary.evidence for summary in summaries]
        return FleetData(tuple(row.data for row in rows), repositories, formats), evidence

    def _summarize(self, run: Execution, formats: dict[str, str], name: str) -> _RepositorySummary:
        """Read and summarize a repository, and add the format of each cluster's last backup to `formats`."""
        contents = contents_of(run, name, self.repositories[name])
        now = run.clock.now()
        try:
            for cluster_name, backups in contents.backups.items():
                formats[cluster_name] = backups[0].snapshot.tags.format
            summary = _describe_repository(contents, now)
            clusters = [self.cluster(contents, cluster_name, now) for cluster_name in contents.backups]
        except Exception as failure:  # noqa: BLE001  one repository must not hide the others
            return _describe_repository(replace(contents, unread=as_hasteward_error(failure).message), now)
        return summary._replace(clusters=clusters)

    def shows(self, cluster: ClusterData | ClusterRef) -> bool:
        """Return whether the cluster matches the filters `engine`, `namespace` and `name`; "" matches all."""
        return self._is_in_scope(cluster) and self.name in {"", cluster.name}

    def _is_in_scope(self, cluster: ClusterData | ClusterRef) -> bool:
        return self.engine in {"", cluster.engine} and self.namespace in {"", cluster.namespace}

    def narrowed(self, name: str, configured: ClusterData | ClusterRef | None = None) -> Fleet:
        """Return the fleet filtered by ``--cluster NAME``.

        `configured` is the cluster of the config section NAME, if there is one. It takes precedence over
        other clusters of that name, unless ``--engine`` or ``--namespace`` rules it out.
        """
        if configured is None or not self._is_in_scope(configured):
            return replace(self, name=name)
        return replace(self, engine=configured.engine, namespace=configured.namespace, name=configured.name)

    def cluster(self, contents: RepositoryContents, name: str, now: datetime) -> FleetClusterRow:
        """Assess the backups that a repository holds of the cluster ``ENGINE/NAMESPACE/NAME``."""
        backups = contents.backups[name]
        tags = backups[0].snapshot.tags
        cluster = ClusterData(tags.engine, tags.namespace, tags.cluster)
        ref = _cluster_ref(cluster)
        naming = contents.naming(ref, self.tables.get(cluster, "")) if ref else Naming(contents.name)
        retired = contents.retired.get(name, {})
        assessments = rules.assess_backups(
            backups, retired, now, self.max_age, naming=naming, copied_every=self.copied_every
        )
        data = self._describe_cluster(cluster, contents.name, backups, assessments, now)
        logs = stored_logs(contents, name, naming)
        # Of several servers with this name, the one that is furthest behind counts, as with the state.
        data = replace(data, logs_until=min((fact.until for fact in logs if fact.until), default=None))
        facts = (*_facts_of_all_series(assessments), *logs)
        return FleetClusterRow(data, Evidence(ref or contents.name, facts))

    def _describe_cluster(
        self,
        cluster: ClusterData,
        repository: str,
        backups: Sequence[SnapshotEntry],
        assessments: Sequence[rules.SeriesAssessment],
        now: datetime,
    ) -> FleetClusterData:
        """Return a cluster's row: the state of its worst series, and the figures of its last good backup.

        A series is the backups of one selection of data. `assessments` has one entry for each, the worst
        first. `backups` are newest first.
        """
        worst, *others = assessments
        reason = worst.reason
        if reason and others:
            reason += f" ({_distinguish_series(worst.series[0].snapshot, others[0].series[0].snapshot)})"
        proven = [entry for entry in backups if entry.proven]
        good = [entry for entry in proven if rules.is_good(entry, now)]
        verdicts = (entry.verdict for entry in proven if entry.verdict)
        last_test = max(verdicts, key=lambda verdict: verdict.time, default=None)
        first_day = now.date() - timedelta(days=DAYS - 1)
        data = FleetClusterData(
            cluster=cluster,
            repository=repository,
            table=self.tables.get(cluster, ""),
            state=worst.state,
            reason=reason,
            schedule=worst.schedule,
            due=worst.due,
            last_verified=next((entry.snapshot.time for entry in good if entry.verified), None),
            last_tested=last_test.time if last_test else None,
            last_verdict=last_test.result if last_test else "",
            backups=len(proven),
            kept_after_loss=len(kept_after_losses(proven, self.pin_days, now)),
            days=tuple(_daily_states(proven, first_day)),
        )
        if not good:
            return data
        last = good[0].snapshot
        recent = [entry.snapshot for entry in good if entry.snapshot.time.date() >= first_day]
        return replace(
            data,
            last_proven=last.time,
            host=tag_text(last.tags.host),
            version=last.tags.version,
            size=last.size,
            copied=last.copied,
            trend=_size_trend(recent),
        )

    def _rows_without_backups(
        self, backed_up: set[ClusterData], repositories: Sequence[FleetRepositoryData]
    ) -> Iterator[FleetClusterRow]:
        """Yield a row for each expected cluster of which no backup was found.

        If a repository is unreadable, the backups may be there, so the state is unknown rather than missing.
        """
        is_any_unread = any(repository.state == RepositoryState.UNREAD for repository in repositories)
        for cluster in self.expected:
            if cluster in backed_up:
                continue
            table = self.tables.get(cluster, "")
            ref = _cluster_ref(cluster)
            fact: Fact
            if is_any_unread:
                state = BackupState.UNKNOWN
                why = "no repository that could be read has a backup of it"
                fact = Obstacle(
                    about="repository",
                    code="repository.unread",
                    summary="repository cannot be read",
                    text=why,
                    next=Suggestion("get repositories"),
                    unread=True,
                )
            else:
                state = BackupState.MISSING
                why = "no repository has a backup of it"
                flags = f"-c {shlex.quote(table)}" if table or not ref else ref.flags
                fact = Scheduled("backup", "", last=None, due=None, next=Suggestion("backup", flags), why=why)
            data = FleetClusterData(cluster, repository="", table=table, state=state, reason=why)
            yield FleetClusterRow(data, Evidence(ref or "", (fact,)))


def _cluster_ref(cluster: ClusterData) -> ClusterRef | None:
    """Return the cluster's reference, or None if its names are invalid, as tags of other tools may be."""
    try:
        return ClusterRef(cluster.engine, cluster.namespace, cluster.name)
    except InvalidInput:
        return None


def _facts_of_all_series(assessments: Sequence[rules.SeriesAssessment]) -> Iterator[Fact]:
    """Yield the facts of all backup series of a cluster.

    If there are several series, each `Scheduled` fact gets its series' name, so that a message can say which
    is late.
    """
    for assessment in assessments:
        for fact in assessment.facts:
            if len(assessments) > 1 and isinstance(fact, Scheduled):
                yield replace(fact, series=rules.series_name(assessment.series[0].snapshot.selection))
            else:
                yield fact


def _worst_first(row: FleetClusterRow) -> tuple[int, str, str, str]:
    """Return the sort key that orders clusters by their state, the worst first, and then by name."""
    cluster = row.data.cluster
    return BackupState(row.data.state).rank, cluster.namespace, cluster.name, cluster.engine


def _distinguish_series(meant: Snapshot, other: Snapshot) -> str:
    """Return words that tell the user which of a cluster's backup series a message is about.

    `meant` is a backup of that series, and `other` of another. Usually the selected data names the series. If
    both select the same, they are of different clusters with one name, and a snapshot id is given.
    """
    if meant.tags.selection == other.tags.selection:
        return f"of the clusters with this name, that of snapshot {meant.short_id}"
    return rules.series_name(meant.selection)


def _size_trend(backups: Sequence[Snapshot]) -> float | None:
    """Return the growth from the oldest to the newest backup (0.1 is 10 %), or None if it is not known.

    `backups` are newest first. Only backups with the path and the selection of the newest are compared.
    """
    sizes = []
    for backup in backups:
        is_comparable = backup.path == backups[0].path and backup.tags.selection == backups[0].tags.selection
        if is_comparable and backup.size is not None:
            sizes.append(backup.size)
    if len(sizes) <= 1 or not sizes[-1]:
        return None
    return round(sizes[0] / sizes[-1] - 1, 4)


def _daily_states(proven: Sequence[SnapshotEntry], first: date) -> Iterator[FleetDayData]:
    """Yield the state and the size of the last backup for each of `DAYS` days, starting with `first`."""
    by_day = defaultdict(list)
    for entry in proven:
        by_day[entry.snapshot.time.date()].append(entry)
    for number in range(DAYS):
        backups = by_day[first + timedelta(days=number)]
        size = backups[0].snapshot.size if backups else None
        yield FleetDayData(_day_state(backups), size)


def _day_state(proven: Sequence[SnapshotEntry]) -> str:
    """Return the state of a day with these proven backups. A fault in any of them takes precedence."""
    if not proven:
        return "none"
    if any(entry.damaged for entry in proven) or all(entry.snapshot.is_rejected for entry in proven):
        return "damaged"
    if any(entry.has_failed_test for entry in proven):
        return "differs"
    if any(entry.verified for entry in proven):
        return "verified"
    return "proven"


def _describe_repository(contents: RepositoryContents, now: datetime) -> _RepositorySummary:
    """Summarize a repository without its clusters: it is unread, damaged, empty or ready."""
    name = contents.name
    facts = list(contents.facts(now))
    location = redact_location(contents.location)
    data = FleetRepositoryData(name, location, contents.id, RepositoryState.UNREAD, contents.unread)
    if contents.unread:
        return _RepositorySummary(data, Evidence(name, tuple(facts)))
    sizes = [entry.snapshot.size or 0 for entry in contents.entries if entry.proven]
    data = replace(
        data, state=RepositoryState.READY, backups=len(sizes), size=sum(sizes), checked=contents.checked
    )
    if damage := known_damage(contents.snapshots):
        why = next(fact.text for fact in facts if isinstance(fact, Damaged))
        data = replace(data, state=RepositoryState.DAMAGED, reason=why, damage_found=damage.found)
    elif contents.unreadable:
        data = replace(data, state=RepositoryState.DAMAGED, reason=contents.unreadable)
    elif not contents.backups:
        data = replace(data, state=RepositoryState.EMPTY, reason="no backup has arrived")
        empty = Obstacle(
            about="repository",
            code="repository.empty",
            summary="repository is empty",
            text=data.reason,
            next=Suggestion("get backups", contents.flags),
            repository=name,
        )
        facts.append(empty)
    return _RepositorySummary(data, Evidence(name, tuple(facts)))
