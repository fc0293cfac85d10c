"""Remove the backups that a retention policy does not keep."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import asdict, dataclass, field, replace
from datetime import datetime
from typing import TYPE_CHECKING, Any, ClassVar

from hasteward.adapters.restic.disk import Disk
from hasteward.app.clusters import Search
from hasteward.app.document import Result
from hasteward.app.execution import Execution, launcher_of
from hasteward.app.protection import store_protections
from hasteward.app.report import error_data
from hasteward.app.results import ErrorData
from hasteward.builtin.prune import restic
from hasteward.builtin.prune.choices import choices
from hasteward.builtin.prune.configured import ByHand
from hasteward.builtin.prune.retentions import Key, Retentions, key_of, read_retentions
from hasteward.builtin.prune.rules import PruneDecision, decide, leftovers, spent_pins
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import (
    ExitCode,
    HastewardError,
    InvalidInput,
    PermissionDenied,
    Refused,
    RunFailed,
)
from hasteward.domain.events import PhaseStarted
from hasteward.domain.plan import Plan, Reversal, Step
from hasteward.domain.retention_policy import Policy
from hasteward.domain.snapshot import RECORDS, Snapshot, SnapshotEntry, SnapshotFilter, SnapshotType, entries
from hasteward.domain.space import expected_growth, shortage
from hasteward.domain.units import counted, some_of
from hasteward.pipelines.catalog import with_selection
from hasteward.ports.request import RepositoryRequest

if TYPE_CHECKING:
    from hasteward.ports.protection import StoreProtection
    from hasteward.ports.repository import Repository

#: errors of restic if it was not allowed to remove a snapshot; it may also report success
_REFUSED = frozenset({"restic.denied", "restic.failed"})
#: each restic process uses a CPU core
_AT_ONCE = 4


@dataclass(frozen=True, slots=True)
class PrunedData(Result):
    """A snapshot, with the reasons why it is kept or removed."""

    id: str
    time: datetime
    type: str
    engine: str
    namespace: str
    cluster: str
    job: str
    proven: bool
    verified: bool
    reasons: tuple[str, ...]
    damaged: bool = False
    selection: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class RetentionInEffectData(Result):
    """The values of the ``--keep`` options that were applied. `cluster` is ``ENGINE/NAMESPACE/NAME`` if each
    cluster has its own policy, else empty. `takenFrom` are the jobs and BackupPolicies that keep more than
    the defaults, and have given the values that were not.
    """

    cluster: str
    last: int
    daily: int
    weekly: int
    monthly: int
    yearly: int
    within: str
    min_backups: int
    taken_from: tuple[str, ...] = ()
    after_loss: int = 0


@dataclass(frozen=True, slots=True)
class PruneData(Result):
    """The snapshots, newest first. In a dry run, `removed` are those that would be removed.

    `locked` is the number of files whose object lock was extended. `left_alone` are the clusters, as
    ``ENGINE/NAMESPACE/NAME``, that have backups but no active policy. `policies` are those in effect.
    `lockError` says why object locks were not extended (exit status 5), else it is null. `choices` are the
    ways to more space, if there is still too little. `token` is that of a dry run, for ``--confirm``.
    """

    repository: str
    removed: tuple[PrunedData, ...]
    kept: tuple[PrunedData, ...]
    locked: int
    dry_run: bool
    left_alone: tuple[str, ...] = ()
    policies: tuple[RetentionInEffectData, ...] = ()
    lock_error: ErrorData | None = None
    choices: tuple[str, ...] = ()
    token: str = ""

    @property
    def status(self) -> ExitCode:
        """PARTIAL if object locks were not extended."""
        return ExitCode.PARTIAL if self.lock_error else ExitCode.OK

    @property
    def errors_within(self) -> tuple[ErrorData, ...]:
        """Why object locks were not extended."""
        return (self.lock_error,) if self.lock_error else ()

    def summarize(self) -> dict[str, Any]:
        """The facts for the operator."""
        return {"removed": len(self.removed), "kept": len(self.kept)}


@dataclass(frozen=True, slots=True)
class PruneRequest:
    """Apply `policy` to all matching clusters. An empty filter matches all. More than one must be confirmed.

    With `by_policy`, each cluster is pruned by its own BackupPolicy instead. Clusters without one are left
    alone, and no confirmation is needed. With `by_hand`, the rules that were not given keep at least what is
    configured for a cluster. With `rebuild_index`, no snapshot is removed; see `restic.rebuild_index`.
    """

    command: ClassVar[str] = "prune"
    repository: RepositoryRequest
    policy: Policy = field(default_factory=Policy)
    engine: str = ""
    namespace: str = ""
    cluster: str = ""
    type: str = "backup"
    clusters: tuple[ClusterRef, ...] = ()
    by_policy: Search | None = None
    by_hand: ByHand | None = None
    rebuild_index: bool = False
    #: only a policy or restic's variable names the repository, so the user may have meant another one
    is_assumed: bool = False

    @property
    def about(self) -> tuple[str, ...]:
        """Engine, namespace and cluster, for observers."""
        return self.engine, self.namespace, self.cluster

    def perform(self, run: Execution) -> PruneData:
        """Remove the snapshots, then their manifests and verdicts, then the data that is no longer needed."""
        if self.by_policy:
            run.plugins.require("policies", "--by-policy")
        protections = store_protections(run, self.repository, "extending object locks after a prune")
        repository = run.repository(self.repository)
        repository.prefetch("snapshots")
        info = repository.open()
        disk: Disk | None = getattr(repository, "disk", None)
        snapshots, was_tight = repository.snapshots(), bool(disk and disk.is_tight())
        try:
            if self.rebuild_index:
                data = _rebuild_index(run, repository, disk, snapshots)
            else:
                if disk and disk.may_lack_index() and not run.dry_run:
                    restic.rebuild_index(launcher_of(repository), disk, info.id)
                    snapshots = repository.snapshots()
                data = self._prune(
                    run, repository, self._matching(snapshots), protections, is_tight=was_tight
                )
        except RunFailed as error:
            if error.code == restic.FULL:
                left = repository.snapshots()
                # if removing some has failed or not helped, removing more may be a loss for nothing
                tried = len(left) < len(snapshots) or error.message.startswith(restic.FORGETTING)
                ways = self._choices(run, [] if tried else left)
                error.hint = "\n".join((error.hint, *ways))
            raise
        # what a removal would free is not known
        if not disk or not (space := disk.space()) or (data.dry_run and data.removed):
            return data
        if not (reason := shortage(space, expected_growth(snapshots, run.clock.now()))):
            return data
        state = "is full" if space.is_full else "will soon be full"
        run.warn("repository.space", f"the file system of the repository {state}: {reason}")
        removed = {snapshot.id for snapshot in data.removed}
        left = [snapshot for snapshot in snapshots if snapshot.id not in removed]
        retry = ("if a backup has failed, try it again before you give up more",) if removed else ()
        return replace(data, choices=(*retry, *self._choices(run, left)))

    def _choices(self, run: Execution, left: Sequence[Snapshot]) -> tuple[str, ...]:
        configured = tuple(self.by_hand.configured(run, left)) if self.by_hand and left else ()
        backups = entries(left)
        applied = self._policies_of_pinned(run, backups)
        return tuple(choices(self.repository, configured, backups, run.clock.now(), applied))

    def _policies_of_pinned(self, run: Execution, backups: Sequence[SnapshotEntry]) -> dict[Key, Policy]:
        """The policy of this prune for each of its clusters that has pinned backups."""
        pinned = [entry for entry in backups if entry.pins and self._matching([entry.snapshot])]
        if not pinned:
            return {}
        rules = read_retentions(run, self.by_policy) if self.by_policy else self._widened(run, pinned)
        return dict(rules.policies) if rules else {key_of(entry.snapshot): self.policy for entry in pinned}

    def _prune(
        self,
        run: Execution,
        repository: Repository,
        everything: list[Snapshot],
        protections: Sequence[StoreProtection],
        *,
        is_tight: bool,
    ) -> PruneData:
        rules = read_retentions(run, self.by_policy) if self.by_policy else None
        found = _covered(everything, rules)
        there = entries(found)
        left_alone = tuple(sorted(_names(everything) - _names(found))) if rules else ()
        # only its engine finds the policy of a cluster, and the series of an old backup
        for engine in sorted({entry.snapshot.tags.engine.lower() for entry in there}):
            run.plugins.require(engine, f"pruning the backups of {engine}")
        # the first backup of a cluster may have filled the disk, and left no snapshot
        if there or left_alone or not is_tight:
            self._require_meant(run, sorted({one.snapshot.cluster for one in there}), left_alone)
        applied = rules or self._widened(run, there)
        decisions = self._decide(run, repository, applied, there)
        gone = [entry.snapshot.id for one in decisions if not one.kept for entry in one.entries]

        def recheck() -> None:
            listed = entries(_covered(self._matching(repository.snapshots()), applied))
            _require_unkept(gone, self._decide(run, repository, applied, listed))

        locked, lock_error = 0, None
        plan = _plan(decisions, by_cluster=applied is not None)
        plan = replace(plan, about=(self.command, repository.open().id, *sorted(gone)))
        if _approved(run, plan, gone):
            self._remove(run, repository, applied, found, gone, recheck=recheck)
            locked, lock_error = _renew(protections)
        return PruneData(
            repository.open().id,
            removed=tuple(_data(one for one in decisions if not one.kept)),
            kept=tuple(_data(one for one in decisions if one.kept)),
            locked=locked,
            dry_run=run.dry_run,
            left_alone=left_alone,
            policies=self._in_effect(applied, there),
            lock_error=lock_error,
            token=plan.token if run.dry_run else "",
        )

    def _widened(self, run: Execution, there: Sequence[SnapshotEntry]) -> Retentions | None:
        """The policy of each cluster; None if `policy` applies to all as it is."""
        if self.by_hand is None or not there:
            return None
        retentions = self.by_hand.retentions(run, self.policy, [entry.snapshot for entry in there])
        return retentions if retentions.sources else None

    def _decide(
        self, run: Execution, repository: Repository, rules: Retentions | None, there: Sequence[SnapshotEntry]
    ) -> list[PruneDecision]:
        # or no scheduled prune would ever remove a recovered snapshot
        types = {self.type, SnapshotType.RECOVERED} if self.type == SnapshotType.BACKUP else {self.type}
        data = [entry for entry in there if not self.type or entry.snapshot.tags.type in types]
        data, now = _with_selections(run, repository, data), run.clock.now()
        return rules.decide(data, now) if rules else decide(data, self.policy, now)

    def _in_effect(
        self, rules: Retentions | None, there: Sequence[SnapshotEntry]
    ) -> tuple[RetentionInEffectData, ...]:
        if rules is None:
            return (RetentionInEffectData("", **asdict(self.policy)),)
        clusters = sorted({key_of(one.snapshot) for one in there})
        return tuple(
            RetentionInEffectData(
                "/".join(key), **asdict(rules.policies[key]), taken_from=rules.sources.get(key, ())
            )
            for key in clusters
        )

    def _matching(self, snapshots: Iterable[Snapshot]) -> list[Snapshot]:
        """All matching snapshots of every type, including manifests and records of checks."""
        wanted = SnapshotFilter(namespace=self.namespace, cluster=self.cluster, clusters=self.clusters)
        engine = self.engine.lower()
        return [
            one
            for one in snapshots
            if one.tags.type in RECORDS or (wanted.matches(one) and engine in {"", one.tags.engine.lower()})
        ]

    def _require_meant(self, run: Execution, clusters: Sequence[str], left_alone: Sequence[str]) -> None:
        if self.cluster and not clusters and left_alone:
            raise InvalidInput(
                f"no policy applies to {', '.join(left_alone)}",
                hint="hasteward get policies",
                code="policy.none",
            )
        if self.cluster and not clusters:
            name = f"{self.namespace}/{self.cluster}".removeprefix("/")
            raise InvalidInput(
                f"the repository holds no snapshot of {name}",
                hint="hasteward get backups",
                code="snapshot.none",
            )
        confirmed = run.confirmation.agreed or run.confirmation.token
        if self.by_policy is None and len(clusters) > 1 and not (run.dry_run or confirmed):
            raise Refused(
                f"this would prune {len(clusters)} clusters: {', '.join(clusters)}",
                hint="name one with --cluster and --namespace, or add --yes",
                code="gate.yes",
            )
        if self.is_assumed and not (run.dry_run or confirmed):
            source = "the cluster's policy" if self.repository.name else "restic's variable"
            raise Refused(
                f"this would remove old backups from a repository that only {source} names",
                hint="see which with --dry-run, or add --yes",
                code="gate.yes",
            )

    def _remove(
        self,
        run: Execution,
        repository: Repository,
        rules: Retentions | None,
        found: Sequence[Snapshot],
        gone: Sequence[str],
        *,
        recheck: Callable[[], None],
    ) -> None:
        """Remove the data before the manifests, so that an interruption leaves no backup without its
        manifest.

        A manifest without data may belong to a backup that is about to finish. Restic waits for running
        backups before it removes anything, so a manifest that still has no data afterwards can be removed.
        """
        launcher = launcher_of(repository)
        removed = set(gone)

        def days(backup: Snapshot) -> int:
            return _policy_of(backup, rules, self.policy).after_loss

        def unneeded(snapshots: Sequence[Snapshot]) -> set[str]:
            return leftovers(snapshots) | spent_pins(snapshots, days, run.clock.now())

        alone = unneeded([one for one in found if one.id not in removed])
        run.recorder.emit(PhaseStarted("prune", f"{counted(len(gone), 'snapshot')} to remove"))
        refusal: HastewardError | None = None
        try:
            if gone:
                restic.forget(launcher, gone, recheck)
            else:
                restic.prune(launcher)
        except HastewardError as error:
            if not gone or error.code not in _REFUSED:
                raise
            refusal = error
        if not gone and not alone:
            return
        left = _covered(self._matching(repository.snapshots()), rules if self.by_policy else None)
        if still := removed & {one.id for one in left}:
            raise _not_removed(repository.open().location, len(still), len(gone)) from refusal
        if beside := alone & unneeded(left):
            restic.forget(launcher, sorted(beside))
        restic.prune(launcher)


def _rebuild_index(
    run: Execution, repository: Repository, disk: Disk | None, snapshots: Sequence[Snapshot]
) -> PruneData:
    if disk is None:
        raise InvalidInput(
            "--rebuild-index is for a repository in a directory or on a claim",
            hint="run it on the server, with the repository's path",
            code="setting.conflict",
        )
    step = Step("delete the index, then the unused data, and write a new index", Reversal.FORWARD_ONLY)
    note = "no backup can be restored meanwhile; if it is interrupted, run it again"
    repository_id, launcher = repository.open().id, launcher_of(repository)
    if run.approve(Plan("prune a full repository", (step,), notes=(note,))):
        restic.rebuild_index(launcher, disk, repository_id)
        restic.prune(launcher)
    kept = PruneDecision(tuple(entries(snapshots)), kept=True, reasons=("--rebuild-index",))
    return PruneData(repository_id, removed=(), kept=tuple(_data([kept])), locked=0, dry_run=run.dry_run)


def _renew(protections: Iterable[StoreProtection]) -> tuple[int, ErrorData | None]:
    """The number of locks that were extended, and the error if some were not."""
    locked, failure = 0, None
    for protection in protections:
        try:
            locked += protection.renew()
        except HastewardError as error:
            text = "the object locks were not extended, so the backups lose their protection"
            failure = replace(error_data(error), code="prune.locks", message=f"{text}: {error.message}")
    return locked, failure


def _approved(run: Execution, plan: Plan, gone: Sequence[str]) -> bool:
    if run.dry_run or run.confirmation.token in {"", plan.token}:
        return run.approve(plan)
    if gone:
        raise Refused(
            f"this would remove {some_of([snapshot[:8] for snapshot in gone])}, which is not the list of the"
            " dry run; nothing was removed",
            hint="replace --confirm and its token with --dry-run, and read the new list",
            code="gate.token",
        )
    return True  # an interrupted run has removed them, but not their data


def _require_unkept(gone: Sequence[str], decisions: Sequence[PruneDecision]) -> None:
    """A drill, a check or another prune may have changed which backups are the good ones."""
    kept = {entry.snapshot.id for decision in decisions if decision.kept for entry in decision.entries}
    if needed := sorted(snapshot[:8] for snapshot in kept.intersection(gone)):
        raise Refused(
            f"the repository has changed while this prune waited: the policy now keeps {some_of(needed)}",
            hint="run the same command again",
            code="plan.outdated",
        )


def _with_selections(
    run: Execution, repository: Repository, found: Sequence[SnapshotEntry]
) -> list[SnapshotEntry]:
    """Add the selections of backups that are older than that tag, so that each counts in its own series."""
    selections = {name: engine.info.selections for name, engine in run.plugins.engines.items()}

    def completed(entry: SnapshotEntry) -> SnapshotEntry:
        return with_selection(repository, entry, selections[entry.snapshot.tags.engine])

    old = [
        one
        for one in found
        if not one.snapshot.tags.selection
        and one.snapshot.tags.format in selections.get(one.snapshot.tags.engine, ())
    ]
    with ThreadPoolExecutor(_AT_ONCE) as pool:
        known = {one.snapshot.id: one for one in pool.map(completed, old)}
    return [known.get(one.snapshot.id, one) for one in found]


def _not_removed(location: str, still: int, asked: int) -> HastewardError:
    if still == asked:
        return PermissionDenied(
            f"nothing can be removed from the repository at {location}: it is append-only, or these"
            " credentials are only for backups",
            hint="prune with the credentials of its administrator",
            code="repository.append_only",
        )
    return RunFailed(
        f"{still} of {counted(asked, 'snapshot')} could not be removed from {location}", hint="run it again"
    )


def _covered(found: list[Snapshot], rules: Retentions | None) -> list[Snapshot]:
    """Leave out snapshots of clusters without rules. Records of checks belong to no cluster and stay."""
    if rules is None:
        return found
    return [one for one in found if one.tags.type in RECORDS or rules.covers(one)]


def _policy_of(backup: Snapshot, rules: Retentions | None, default: Policy) -> Policy:
    return rules.policies.get(key_of(backup), default) if rules else default


def _names(found: Iterable[Snapshot]) -> set[str]:
    """The clusters of these snapshots."""
    return {"/".join(key_of(one.snapshot)) for one in entries(list(found))}


def _plan(decisions: Sequence[PruneDecision], *, by_cluster: bool) -> Plan:
    """The plan. If each cluster has its own policy, it has a step for each."""
    counts: dict[str, Counter[bool]] = defaultdict(Counter)
    for one in decisions:
        name = "/".join(key_of(one.entries[0].snapshot)) if by_cluster else ""
        counts[name][one.kept] += len(one.entries)
    steps = [
        Step(
            f"{name}{': ' if name else ''}remove {counted(count[False], 'snapshot')}, keep {count[True]}",
            Reversal.FORWARD_ONLY,
        )
        for name, count in sorted(counts.items())
        if count[False]
    ]
    free = Step("delete the data that no snapshot needs any more", Reversal.FORWARD_ONLY)
    stay = (
        f"{name}: keep all of {counted(count[True], 'snapshot')}"
        for name, count in sorted(counts.items())
        if not count[False]
    )
    return Plan("prune the repository", (*steps, free), notes=tuple(stay) if by_cluster else ())


def _data(decisions: Iterable[PruneDecision]) -> Iterator[PrunedData]:
    for decision in decisions:
        for entry in decision.entries:
            snapshot, tags = entry.snapshot, entry.snapshot.tags
            yield PrunedData(
                id=snapshot.id,
                time=snapshot.time,
                type=tags.type,
                engine=tags.engine,
                namespace=tags.namespace,
                cluster=tags.cluster,
                job=tags.job,
                proven=entry.proven,
                verified=entry.verified,
                reasons=decision.reasons,
                damaged=entry.damaged,
                selection=snapshot.selection,
            )
