"""Accept the open gaps of one cluster, in one or several repositories."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, ClassVar

from hasteward.app.output.document import Result
from hasteward.app.output.report import error_data
from hasteward.app.output.results import ClusterData, ErrorData, PlanData
from hasteward.domain.backups.history import open_gaps
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import ExitCode, HastewardError, InvalidInput, Refused
from hasteward.domain.moment import format_moment
from hasteward.domain.plan import GivenUp, Plan, Reversal, Step
from hasteward.domain.recovery.timeline import doubt_id, name_of_end
from hasteward.domain.snapshots.descriptions import describe_snapshot
from hasteward.domain.snapshots.gaps import FORKED, BackupGap, accepted_ids
from hasteward.domain.snapshots.listing import Snapshot, SnapshotEntry, SnapshotFilter, entries
from hasteward.domain.snapshots.log_chains import cluster_of, log_chains
from hasteward.domain.suggestion import Suggestion
from hasteward.domain.units import some_of
from hasteward.pipelines.backup.gaps import record_acceptance
from hasteward.ports.request import RepositoryRequest
from hasteward_commands.gap_output import GapData, gaps_data

if TYPE_CHECKING:
    from hasteward.app.execution import Execution

#: the code under which data from before a break is accepted
_BREAK = "backup.break"


@dataclass(frozen=True, slots=True)
class AcceptedData(Result):
    """The `gaps` that this run has accepted in a repository, or would; or the `error` that prevented it."""

    name: str
    gaps: tuple[GapData, ...]
    error: ErrorData | None


@dataclass(frozen=True, slots=True)
class AcceptData(Result):
    """The result of ``accept``. `unread` are the configured repositories that were not selected."""

    cluster: ClusterData
    repositories: tuple[AcceptedData, ...]
    unread: tuple[str, ...]
    dry_run: bool
    plan: PlanData | None

    @property
    def gaps(self) -> tuple[GapData, ...]:
        """The accepted gaps of all repositories, for notifications."""
        return tuple(gap for repository in self.repositories for gap in repository.gaps)

    @property
    def status(self) -> ExitCode:
        """The exit status: PARTIAL if a repository has failed."""
        return ExitCode.PARTIAL if self.errors_within else ExitCode.OK

    @property
    def errors_within(self) -> tuple[ErrorData, ...]:
        """The errors of the repositories that could not be read or written."""
        return tuple(repository.error for repository in self.repositories if repository.error)


@dataclass(frozen=True, slots=True)
class AcceptRequest:
    """Accept the open gaps of the single cluster that matches `wanted`, or only the gaps with `ids`.

    One plan covers all `repositories`. They are keyed by name; an error stands for invalid settings.
    """

    command: ClassVar[str] = "accept"
    repositories: Mapping[str, RepositoryRequest | HastewardError]
    wanted: SnapshotFilter
    ids: frozenset[str] = frozenset()
    #: the configured repositories that were not selected; they are only mentioned in the output
    unread: tuple[str, ...] = ()

    @property
    def about(self) -> tuple[str, ...]:
        """Engine, namespace and cluster, for observers."""
        return self.wanted.engine, self.wanted.namespace, self.wanted.cluster

    def perform(self, run: Execution) -> AcceptData:
        """Mark the gaps in a cluster's backups as intended, after the user has confirmed them.

        A gap is data that a backup lacks or holds inconsistently, though nobody excluded it. Once it is
        accepted, it no longer raises alarms or makes backups exit with status 5, and a prune may remove the
        last backup without the gap. Accepting only adds a record to each repository; a repository that fails
        does not stop the others.
        """
        usable: dict[str, RepositoryRequest] = {}
        errors: dict[str, HastewardError] = {}
        for name, repository in self.repositories.items():
            if isinstance(repository, RepositoryRequest):
                usable[name] = repository
            else:
                errors[name] = repository

        cluster, gaps_by_repository = self._read_open_gaps(run, usable, errors)
        if not self.ids:
            gaps_by_repository = _without_forks(gaps_by_repository)
        names_with_gaps = [name for name, gaps in gaps_by_repository.items() if gaps]
        if names_with_gaps and _ask_approval(run, cluster, gaps_by_repository):
            for name in names_with_gaps:
                gaps = gaps_by_repository[name]
                try:
                    run.perform(RecordAcceptance(usable[name], cluster, tuple(gap.id for gap in gaps)))
                    gaps_by_repository[name] = [replace(gap, accepted=True) for gap in gaps]
                except HastewardError as error:
                    errors[name] = error
                    del gaps_by_repository[name]
                    if not gaps_by_repository:  # all have failed, so there is no partial result
                        raise

        rows = [AcceptedData(name, gaps_data(gaps), error=None) for name, gaps in gaps_by_repository.items()]
        rows += [AcceptedData(name, gaps=(), error=error_data(error)) for name, error in errors.items()]
        return AcceptData(ClusterData.of(cluster), tuple(rows), self.unread, run.dry_run, run.recorder.plan)

    def _read_open_gaps(
        self, run: Execution, repositories: Mapping[str, RepositoryRequest], errors: dict[str, HastewardError]
    ) -> tuple[ClusterRef, dict[str, list[BackupGap]]]:
        """Return the matching cluster, and by repository name its gaps (missing data) not yet accepted.

        Repositories that cannot be read are added to `errors`. If the cluster or a requested gap is not
        found, the first of these errors is raised, because the failed repository may have it.
        """
        clusters: set[ClusterRef] = set()
        unknown_ids = set(self.ids)
        gaps_by_repository = {}
        for name, repository in repositories.items():
            try:
                matching_clusters, gaps = run.perform(ReadGaps(repository, self.wanted, self.ids))
            except HastewardError as error:
                errors[name] = error
                continue
            if matching_clusters:
                clusters |= matching_clusters
                unknown_ids -= {gap.id for gap in gaps}
                gaps_by_repository[name] = [gap for gap in gaps if not gap.accepted]
        if errors and (unknown_ids or not gaps_by_repository):
            raise next(iter(errors.values()))
        return self._single_cluster(clusters, unknown_ids), gaps_by_repository

    def _single_cluster(self, clusters: set[ClusterRef], unknown_ids: Collection[str]) -> ClusterRef:
        """Return the only matching cluster.

        Raises InvalidInput if no cluster or several match, or if a requested gap id was not found.
        """
        if not clusters:
            raise InvalidInput(
                f"{some_of(list(self.repositories))} holds no backup of {self.wanted.cluster or 'a cluster'}",
                hint=Suggestion("get status", fleet=True),
                code="snapshot.none",
            )
        if len(clusters) > 1:
            raise InvalidInput(
                f"several clusters match: {some_of(sorted(map(str, clusters)))}",
                hint="name one with --cluster, --namespace and --engine",
                code="setting.missing",
            )
        (cluster,) = clusters
        if unknown_ids:
            raise InvalidInput(
                f"no backup of {cluster} has a gap with the id {some_of(sorted(unknown_ids))}",
                hint=Suggestion("get backups", cluster.flags),
                code="gap.unknown",
            )
        return cluster


def _without_forks(gaps_by_repository: Mapping[str, list[BackupGap]]) -> dict[str, list[BackupGap]]:
    """Return the gaps that may be accepted without being named. Raises Refused if only a fork is open.

    The newest backup may be the old primary's, so accepting its gap unseen could give up the real branch.
    """
    others = {name: [gap for gap in gaps if gap.code != FORKED] for name, gaps in gaps_by_repository.items()}
    if not any(others.values()):
        for gaps in gaps_by_repository.values():
            if gaps:
                fork = gaps[0]
                text = f"{fork.text}; only --gap chooses between them"
                raise Refused(text, hint=fork.hint, code="gap.forked")
    return others


def _ask_approval(
    run: Execution, cluster: ClusterRef, gaps_by_repository: Mapping[str, list[BackupGap]]
) -> bool:
    """Show the gaps (data missing from backups) to be accepted as intended; return whether to go ahead.

    A dry run prints a token for its list of gaps. Raises Refused if ``--confirm`` gives the token of a
    different list, so that no gap is accepted unseen.
    """
    steps = []
    listed: list[tuple[str, BackupGap]] = []
    for name, gaps in gaps_by_repository.items():
        if gaps:
            steps.append(Step(f"record it in {name}", Reversal.FORWARD_ONLY))
            listed += [(name, gap) for gap in gaps]
    plan = Plan(
        f"accept gaps of {cluster}",
        tuple(steps),
        gives_up=tuple(dict.fromkeys(_describe(gap) for _, gap in listed)),
        notes=tuple(
            f"a prune may then remove {gap.last_without[:8]} from {name}, the last backup "
            + (f"of {gap.subject}" if gap.code == FORKED else f"without {gap.id}")
            for name, gap in listed
            if gap.last_without
        ),
        verb="covers",
    )
    if not run.dry_run and run.confirmation.token not in {"", plan.token}:
        raise Refused(
            f"this would accept {some_of(plan.replaced)}, which is not the list of the dry run; nothing was"
            " accepted",
            hint=Suggestion("accept", cluster.flags, dry_run=True),
            code="gate.token",
        )
    return run.approve(plan)


def _describe(gap: BackupGap) -> str:
    if gap.code == FORKED:
        return GivenUp(f"gap {gap.id}", f"gives up the commits that only {gap.subject} has")
    return GivenUp(f"gap {gap.id}", gap.text)


@dataclass(frozen=True, slots=True)
class ReadGaps:
    """Read the gaps in one repository.

    This and `RecordAcceptance` are separate requests, because each repository on a PVC needs its own Job.
    """

    command: ClassVar[str] = "accept"
    repository: RepositoryRequest
    wanted: SnapshotFilter
    ids: frozenset[str]

    def perform(self, run: Execution) -> tuple[set[ClusterRef], list[BackupGap]]:
        """Return the clusters that match `wanted`, and the gaps (missing data) that their backups record.

        With `ids`, these are the gaps with those ids in any backup; otherwise the current gaps that nobody
        has accepted yet.
        """
        repository = run.repository(self.repository)
        repository.prefetch("snapshots")
        repository.open()
        snapshots = repository.snapshots()
        listed = entries(snapshots, run.clock.now())
        backups = [entry for entry in listed if self.wanted.matches(entry.snapshot)]
        requested: dict[str, BackupGap] = {}
        for entry in reversed(backups):  # oldest first, so that the newest version of a gap wins
            requested |= {gap.id: gap for gap in entry.gaps if gap.id in self.ids}
        tags = (entry.snapshot.tags for entry in backups)
        clusters = {ClusterRef(tag.engine, tag.namespace, tag.cluster) for tag in tags}
        if self.ids - requested.keys():
            requested |= {gap.id: gap for gap in _passed_over(snapshots, backups) if gap.id in self.ids}
        gaps = list(requested.values()) if self.ids else open_gaps(backups)
        return clusters, gaps


def _passed_over(snapshots: Sequence[Snapshot], backups: Sequence[SnapshotEntry]) -> Iterator[BackupGap]:
    """Yield a gap for each backup and each end of saved logs. A restore may have printed its id."""
    accepted = accepted_ids(snapshots)
    for entry in backups:
        backup = entry.snapshot
        gap_id = doubt_id(backup.tags.run)
        text = f"later backups may lack commits of snapshot {describe_snapshot(backup)}"
        yield BackupGap(
            gap_id, _BREAK, "", text, backup.time, accepted=gap_id in accepted, last_without=backup.id
        )
    clusters = {cluster_of(entry.snapshot) for entry in backups}
    for chain in log_chains(snapshots):
        for part in chain.endings() if chain.cluster in clusters else ():
            gap_id = doubt_id(name_of_end(part))
            text = f"later backups may lack commits of the logs that end at {format_moment(part.until)}"
            yield BackupGap(gap_id, _BREAK, "", text, part.until, accepted=gap_id in accepted)


@dataclass(frozen=True, slots=True)
class RecordAcceptance:
    """Accept the gaps with these `ids`, which the user has confirmed."""

    command: ClassVar[str] = "accept"
    repository: RepositoryRequest
    cluster: ClusterRef
    ids: tuple[str, ...]

    def perform(self, run: Execution) -> None:
        """Record in the repository that these gaps (data missing from backups) are intended.

        No existing snapshot is changed, so this also works in an append-only repository.
        """
        repository = run.repository(self.repository)
        record_acceptance(repository, self.cluster, self.ids, run.clock.now(), self.repository.stall_seconds)
