"""Accept the open gaps of one cluster, in one or several repositories."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, ClassVar

from hasteward.app.document import Result
from hasteward.app.gaps import GapData, gaps_data
from hasteward.app.report import error_data
from hasteward.app.results import ClusterData, ErrorData, PlanData
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import ExitCode, HastewardError, InvalidInput, Refused
from hasteward.domain.gaps import BackupGap
from hasteward.domain.history import open_gaps
from hasteward.domain.plan import Plan, Reversal, Step
from hasteward.domain.snapshot import SnapshotFilter, entries
from hasteward.domain.units import some_of
from hasteward.pipelines.gaps import accept
from hasteward.ports.request import RepositoryRequest

if TYPE_CHECKING:
    from hasteward.app.execution import Execution


@dataclass(frozen=True, slots=True)
class AcceptedData(Result):
    """The `gaps` that this run has accepted in a repository, or would; or the `error` that prevented it."""

    name: str
    gaps: tuple[GapData, ...]
    error: ErrorData | None


@dataclass(frozen=True, slots=True)
class AcceptData(Result):
    """`unread` are the configured repositories that were not asked for."""

    cluster: ClusterData
    repositories: tuple[AcceptedData, ...]
    unread: tuple[str, ...]
    dry_run: bool
    plan: PlanData | None

    @property
    def gaps(self) -> tuple[GapData, ...]:
        """Those of all repositories, for messages."""
        return tuple(gap for found in self.repositories for gap in found.gaps)

    @property
    def status(self) -> ExitCode:
        """PARTIAL if a repository has failed."""
        return ExitCode.PARTIAL if self.errors_within else ExitCode.OK

    @property
    def errors_within(self) -> tuple[ErrorData, ...]:
        """Those of the repositories."""
        return tuple(found.error for found in self.repositories if found.error)


@dataclass(frozen=True, slots=True)
class AcceptRequest:
    """Accept the open gaps of the one cluster that matches `wanted`, or only those with `ids`. One plan
    covers all `repositories`, which are by name.
    """

    command: ClassVar[str] = "accept"
    repositories: Mapping[str, RepositoryRequest | HastewardError]
    wanted: SnapshotFilter
    ids: frozenset[str] = frozenset()
    unread: tuple[str, ...] = ()

    @property
    def about(self) -> tuple[str, ...]:
        """Engine, namespace and cluster, for observers."""
        return self.wanted.engine, self.wanted.namespace, self.wanted.cluster

    def perform(self, run: Execution) -> AcceptData:
        """A repository that fails does not hold up the others."""
        usable = {name: it for name, it in self.repositories.items() if isinstance(it, RepositoryRequest)}
        errors = {name: it for name, it in self.repositories.items() if isinstance(it, HastewardError)}
        clusters: set[ClusterRef] = set()
        found: dict[str, list[BackupGap]] = {}
        for name, repository in usable.items():
            try:
                matching, gaps = run.perform(ReadGaps(repository, self.wanted, self.ids))
            except HastewardError as error:
                errors[name] = error
                continue
            if matching:
                clusters |= matching
                found[name] = gaps
        unknown = self.ids - {gap.id for gaps in found.values() for gap in gaps}
        if errors and (unknown or not found):
            raise next(iter(errors.values()))
        cluster = self._cluster(clusters, unknown)
        found = {name: [gap for gap in gaps if not gap.accepted] for name, gaps in found.items()}
        if any(found.values()) and _approved(run, cluster, found):
            for name in list(filter(found.get, found)):
                try:
                    run.perform(RecordAcceptance(usable[name], cluster, tuple(gap.id for gap in found[name])))
                    found[name] = [replace(gap, accepted=True) for gap in found[name]]
                except HastewardError as error:
                    errors[name] = error
                    del found[name]
                    if not found:
                        raise
        rows = [AcceptedData(name, gaps_data(gaps), None) for name, gaps in found.items()]
        rows += [AcceptedData(name, (), error_data(error)) for name, error in errors.items()]
        return AcceptData(ClusterData.of(cluster), tuple(rows), self.unread, run.dry_run, run.recorder.plan)

    def _cluster(self, clusters: set[ClusterRef], unknown: Collection[str]) -> ClusterRef:
        if not clusters:
            raise InvalidInput(
                f"{some_of(list(self.repositories))} holds no backup of {self.wanted.cluster or 'a cluster'}",
                hint="hasteward get status --fleet",
                code="snapshot.none",
            )
        if len(clusters) > 1:
            raise InvalidInput(
                f"several clusters match: {some_of(sorted(map(str, clusters)))}",
                hint="name one with --cluster, --namespace and --engine",
                code="setting.missing",
            )
        (cluster,) = clusters
        if unknown:
            raise InvalidInput(
                f"no backup of {cluster} has a gap with the id {some_of(sorted(unknown))}",
                hint=f"hasteward get backups {cluster.flags}",
                code="gap.unknown",
            )
        return cluster


def _approved(run: Execution, cluster: ClusterRef, found: Mapping[str, list[BackupGap]]) -> bool:
    listed = [(name, gap) for name, gaps in found.items() for gap in gaps]
    plan = Plan(
        f"accept gaps of {cluster}",
        tuple(Step(f"record it in {name}", Reversal.FORWARD_ONLY) for name in filter(found.get, found)),
        gives_up=tuple(dict.fromkeys(f"gap {gap.id} ({gap.text})" for _, gap in listed)),
        notes=tuple(
            f"a prune may then remove {gap.last_without[:8]} from {name}, the last backup without {gap.id}"
            for name, gap in listed
            if gap.last_without
        ),
        verb="covers",
    )
    if not run.dry_run and run.confirmation.token not in {"", plan.token}:
        raise Refused(
            f"this would accept {some_of(plan.replaced)}, which is not the list of the dry run; nothing was"
            " accepted",
            hint=f"hasteward accept {cluster.flags} --dry-run",
            code="gate.token",
        )
    return run.approve(plan)


@dataclass(frozen=True, slots=True)
class ReadGaps:
    """This and `RecordAcceptance` are requests of their own, because each claim needs its own Job."""

    command: ClassVar[str] = "accept"
    repository: RepositoryRequest
    wanted: SnapshotFilter
    ids: frozenset[str]

    def perform(self, run: Execution) -> tuple[set[ClusterRef], list[BackupGap]]:
        """The clusters that match, and their gaps with `ids`; without any, the open ones."""
        repository = run.repository(self.repository)
        repository.prefetch("snapshots")
        repository.open()
        listed = entries(repository.snapshots(), run.clock.now())
        backups = [entry for entry in listed if self.wanted.matches(entry.snapshot)]
        named = {gap.id: gap for entry in reversed(backups) for gap in entry.gaps if gap.id in self.ids}
        tags = (entry.snapshot.tags for entry in backups)
        clusters = {ClusterRef(tag.engine, tag.namespace, tag.cluster) for tag in tags}
        return clusters, list(named.values()) if self.ids else open_gaps(backups)


@dataclass(frozen=True, slots=True)
class RecordAcceptance:
    """Accept the gaps with these `ids`, which the user has confirmed."""

    command: ClassVar[str] = "accept"
    repository: RepositoryRequest
    cluster: ClusterRef
    ids: tuple[str, ...]

    def perform(self, run: Execution) -> None:
        """Add a record, which an append-only repository takes too."""
        repository = run.repository(self.repository)
        accept(repository, self.cluster, self.ids, run.clock.now(), self.repository.stall_seconds)
