"""Remove the backups that a retention policy does not keep."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import asdict, dataclass, field, replace
from datetime import datetime
from typing import TYPE_CHECKING, Any, ClassVar

from hasteward.app.clusters import Search
from hasteward.app.execution import Execution
from hasteward.app.output.document import Result
from hasteward.app.output.report import error_data
from hasteward.app.output.results import ErrorData
from hasteward.domain.backups.retention_policy import LOG_DAYS, ConfiguredRetention, Policy
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import (
    DependencyError,
    ExitCode,
    HastewardError,
    InvalidInput,
    NotInRepository,
    PermissionDenied,
    Refused,
    RunFailed,
)
from hasteward.domain.events import PhaseStarted
from hasteward.domain.plan import Plan, Reversal, Step
from hasteward.domain.snapshots.listing import (
    LOG_TYPES,
    RECORD_TYPES,
    Snapshot,
    SnapshotEntry,
    SnapshotFilter,
    SnapshotType,
    entries,
)
from hasteward.domain.suggestion import Hint, Suggestion
from hasteward.domain.units import counted, some_of
from hasteward.pipelines.snapshots.catalog import with_selection
from hasteward.ports.request import RepositoryRequest
from hasteward_commands.holds import Holds
from hasteward_commands.protection import store_protections
from hasteward_commands.prune import restic
from hasteward_commands.prune.announcement import announce_removal
from hasteward_commands.prune.leftovers import leftovers, spent_pins
from hasteward_commands.prune.log_rules import LogDecision, decide_base_backups, decide_logs
from hasteward_commands.prune.retention_sources import RetentionSources
from hasteward_commands.prune.retentions import ClusterKey, Retentions, key_of, read_retentions, widened_by
from hasteward_commands.prune.rules import PruneDecision, apply_holds, decide, keep_bases, snapshots_of
from hasteward_commands.prune.space_hints import ways_to_free_space
from hasteward_commands.removals import RENEWAL, finished_removals
from hasteward_restic.disk import Disk
from hasteward_restic.free_space import expected_growth, shortage
from hasteward_restic.parts import launcher_of, local_disk

if TYPE_CHECKING:
    from hasteward.ports.repository import Repository
    from hasteward_commands.protection_port import StoreProtection

#: errors of restic if it was not allowed to remove a snapshot; it may also report success
_REFUSED = frozenset({"restic.denied", "restic.failed"})
#: how many old backups are inspected in parallel; each restic process uses a CPU core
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
    rejected: bool = False


@dataclass(frozen=True, slots=True)
class RetentionInEffectData(Result):
    """The values of the ``--keep`` options that were applied. `cluster` is ``ENGINE/NAMESPACE/NAME`` if each
    cluster has its own policy, else empty. `takenFrom` are the jobs and BackupPolicies that keep more than
    the defaults, and have supplied the values of omitted options.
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
    logs: int = LOG_DAYS


@dataclass(frozen=True, slots=True)
class PrunedLogsData(Result):
    """The numbers of pieces in the saved logs of `cluster`, which is ``ENGINE/NAMESPACE/NAME``.

    `superseded` pieces are removed as well, but a longer piece has their content.
    """

    cluster: str
    kept: int
    removed: int
    superseded: int

    @property
    def text(self) -> str:
        """What happens to the pieces, in words."""
        text = "keep all saved logs"
        if self.removed:
            text = f"remove {counted(self.removed, 'snapshot')} of saved logs, keep {self.kept}"
        return f"{text}, and remove {counted(self.superseded, 'duplicate')}" if self.superseded else text


@dataclass(frozen=True, slots=True)
class PruneData(Result):
    """The snapshots, newest first. In a dry run, `removed` are those that would be removed.

    `locked` is the number of files whose object lock was extended. `left_alone` are the clusters, as
    ``ENGINE/NAMESPACE/NAME``, that have backups but no active policy. `policies` are those in effect.
    `lockError` says why object locks were not extended (exit status 5), else it is null. `choices` are the
    ways to more space, if there is still too little. `token` is that of a dry run, for ``--confirm``.
    `keptAfterLoss` is the number of backups that stay only because later ones have lost some of their data.
    The pieces of saved logs are only counted, in `logs`.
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
    kept_after_loss: int = 0
    logs: tuple[PrunedLogsData, ...] = ()

    @property
    def status(self) -> ExitCode:
        """The exit status: PARTIAL if the object locks were not extended."""
        return ExitCode.PARTIAL if self.lock_error else ExitCode.OK

    @property
    def errors_within(self) -> tuple[ErrorData, ...]:
        """The error that kept the object locks from being extended, if any."""
        return (self.lock_error,) if self.lock_error else ()

    @property
    def removes_any(self) -> bool:
        """Whether a backup or a piece of saved logs is removed."""
        return bool(self.removed) or any(row.removed or row.superseded for row in self.logs)

    def summarize(self) -> dict[str, Any]:
        """Return the counts that a Job reports to the operator."""
        pinned = {"keptAfterLoss": self.kept_after_loss} if self.kept_after_loss else {}
        return {"removed": len(self.removed), "kept": len(self.kept), **pinned}


@dataclass(frozen=True, slots=True)
class PruneRequest:
    """Apply `policy` to all matching clusters. An empty filter matches all. More than one must be confirmed.

    With `by_policy`, each cluster is pruned by its own BackupPolicy instead. Clusters without one are left
    alone, and no confirmation is needed. With `by_hand`, the prune also keeps what others have configured
    for a cluster. With `rebuild_index`, no snapshot is removed; see `restic.rebuild_index`.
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
    by_hand: RetentionSources | None = None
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
        disk = local_disk(repository)
        snapshots = repository.snapshots()
        was_tight = bool(disk and disk.is_tight())
        try:
            if self.rebuild_index:
                data = _rebuild_index(run, repository, disk, snapshots)
            else:
                if disk and disk.may_lack_index() and not run.dry_run:
                    # Finish an interrupted --rebuild-index first.
                    restic.rebuild_index(launcher_of(repository), disk, info.id)
                    snapshots = repository.snapshots()
                data = self._prune(
                    run, repository, self._matching(snapshots), protections, is_tight=was_tight
                )
        except RunFailed as error:
            if error.code == restic.FULL:
                self._add_space_hints(run, repository, error, before=snapshots)
            raise
        return self._with_space_warning(run, repository, data, snapshots)

    def _add_space_hints(
        self, run: Execution, repository: Repository, error: RunFailed, *, before: Sequence[Snapshot]
    ) -> None:
        """Add ways to free space to the error of a prune that has failed on a full disk.

        `before` are the snapshots before the attempt. If removing snapshots has failed or has not helped, no
        further removal is suggested, because it could lose backups for nothing.
        """
        remaining = repository.snapshots()
        has_tried_removal = len(remaining) < len(before) or isinstance(error, restic.ForgetFailed)
        removable = [] if has_tried_removal else remaining
        error.hint = Hint.of_lines((error.hint, *self._space_hints(run, repository, removable)))

    def _with_space_warning(
        self, run: Execution, repository: Repository, data: PruneData, snapshots: Sequence[Snapshot]
    ) -> PruneData:
        """If the disk is still nearly full after the prune, warn and add ways to free space to the result."""
        disk = local_disk(repository)
        space = disk.space() if disk else None
        if not space:
            return data
        if data.dry_run and data.removes_any:
            # It is not known how much the removal would free.
            return data
        reason = shortage(space, expected_growth(snapshots, run.clock.now()))
        if not reason:
            return data
        state = "is full" if space.is_full else "will soon be full"
        run.warn("repository.space", f"the file system of the repository {state}: {reason}")
        removed = {snapshot.id for snapshot in data.removed}
        remaining = [snapshot for snapshot in snapshots if snapshot.id not in removed]
        hints = self._space_hints(run, repository, remaining)
        if removed:
            hints = ("if a backup has failed, retry it before you remove more backups", *hints)
        return replace(data, choices=hints)

    def _space_hints(
        self, run: Execution, repository: Repository, remaining: Sequence[Snapshot]
    ) -> tuple[str, ...]:
        """Return the hints on how to free space, including stricter prunes of the `remaining` snapshots."""
        backups = entries(remaining)
        configured: list[ConfiguredRetention] = []
        with suppress(DependencyError):  # the other ways to free space remain
            configured = self._kept_by_others(run, repository, backups)
        applied = self._policies_of_pinned(run, backups, configured)
        logged = {key_of(snapshot) for snapshot in remaining if snapshot.tags.type == SnapshotType.LOGS}
        now = run.clock.now()
        holds = Holds(remaining)
        return tuple(
            ways_to_free_space(self.repository, configured, backups, now, applied, holds=holds, logged=logged)
        )

    def _policies_of_pinned(
        self, run: Execution, backups: Sequence[SnapshotEntry], configured: Sequence[ConfiguredRetention]
    ) -> dict[ClusterKey, Policy]:
        """Return the policy that this prune applies to each of its clusters that has pinned backups.

        A pinned backup is kept because it has the last copy of deleted data. The hints on freeing space
        suggest the same policy without the pins.
        """
        pinned = [entry for entry in backups if entry.pins and self._matching([entry.snapshot])]
        if not pinned:
            return {}
        from_policies = read_retentions(run, self.by_policy) if self.by_policy else None
        retentions = self._raised_retentions(run, from_policies, pinned, configured)
        if retentions:
            return dict(retentions.policies)
        return {key_of(entry.snapshot): self.policy for entry in pinned}

    def _prune(
        self,
        run: Execution,
        repository: Repository,
        matching: list[Snapshot],
        protections: Sequence[StoreProtection],
        *,
        is_tight: bool,
    ) -> PruneData:
        """Decide which matching snapshots to keep and, if the plan is approved, remove the others.

        Object locks are extended afterwards. `is_tight` says that the repository's disk is nearly full.
        """
        from_policies = read_retentions(run, self.by_policy) if self.by_policy else None
        snapshots = _with_retention(matching, from_policies)
        backups = entries(snapshots)
        left_alone = (
            tuple(sorted(_cluster_names(matching) - _cluster_names(snapshots))) if from_policies else ()
        )
        _require_engines(run, backups)
        clusters = sorted({name.partition("/")[2] for name in _cluster_names(snapshots)})
        # The first backup of a cluster may have filled the disk and left no snapshot to match.
        if clusters or left_alone or not is_tight:
            self._require_intended(run, clusters, left_alone)
        configured = self._kept_by_others(run, repository, backups)
        retentions = self._raised_retentions(run, from_policies, backups, configured)
        decisions, logs = self._decide(run, repository, retentions, snapshots, backups)
        ids_to_confirm = [snapshot.id for snapshot in (*snapshots_of(decisions, kept=False), *logs.removed)]
        # Every run of the log job supersedes a piece, which must not outdate the token of a dry run.
        ids_to_remove = ids_to_confirm + [piece.id for piece in logs.superseded]

        def recheck() -> None:
            """Decide again after waiting, and raise Refused if a snapshot to remove must now be kept."""
            current = _with_retention(self._matching(repository.snapshots()), retentions)
            new_decisions, new_logs = self._decide(run, repository, retentions, current, entries(current))
            _require_still_removable(ids_to_remove, [*snapshots_of(new_decisions, kept=True), *new_logs.kept])

        log_rows = _log_rows(logs)
        plan = _plan(decisions, log_rows, by_cluster=retentions is not None)
        # This ties the token of a dry run to the repository and to exactly these snapshots.
        plan = replace(plan, about=(self.command, repository.open().id, *sorted(ids_to_confirm)))
        locked = 0
        lock_error = None
        if _approve(run, plan, ids_to_confirm):
            self._remove(run, repository, retentions, snapshots, ids_to_remove, recheck=recheck)
            locked, lock_error = _extend_object_locks(protections)
        return PruneData(
            repository.open().id,
            removed=tuple(_snapshot_rows(decision for decision in decisions if not decision.kept)),
            kept=tuple(_snapshot_rows(decision for decision in decisions if decision.kept)),
            locked=locked,
            dry_run=run.dry_run,
            left_alone=left_alone,
            policies=self._describe_policies(retentions, backups),
            lock_error=lock_error,
            token=plan.token if run.dry_run else "",
            kept_after_loss=sum(decision.after_loss for decision in decisions),
            logs=log_rows,
        )

    def _kept_by_others(
        self, run: Execution, repository: Repository, backups: Sequence[SnapshotEntry]
    ) -> list[ConfiguredRetention]:
        """Return the retentions that jobs, hosts and BackupPolicies have for the clusters of `backups`."""
        if self.by_hand is None or not backups:
            return []
        configured = list(self.by_hand.configured(run, repository, backups, self.type))
        if self.by_policy is None:
            configured += self.by_hand.declared(run, [entry.snapshot for entry in backups])
        return configured

    def _raised_retentions(
        self,
        run: Execution,
        from_policies: Retentions | None,
        backups: Sequence[SnapshotEntry],
        configured: Sequence[ConfiguredRetention],
    ) -> Retentions | None:
        """Return the policy of each cluster, raised to what is `configured` for it.

        Return None if `policy` applies to all clusters unchanged.
        """
        given = {key_of(entry.snapshot): self.policy for entry in backups}
        policies = from_policies.policies if from_policies else given
        raised = widened_by(policies, configured, self.by_hand.rules if self.by_hand else (), run.begun)
        return raised if raised.sources or raised.namesakes else from_policies

    def _decide(
        self,
        run: Execution,
        repository: Repository,
        retentions: Retentions | None,
        snapshots: Sequence[Snapshot],
        backups: Sequence[SnapshotEntry],
    ) -> tuple[list[PruneDecision], LogDecision]:
        """Decide which backups and logs to keep: by each cluster's own retention, or else by `policy`.

        `backups` are the entries of `snapshots`. Only those of the requested type are considered; an empty
        type means all. Saved logs go with the type ``backup``.
        """
        types = {self.type}
        if self.type == SnapshotType.BACKUP:
            # Otherwise no scheduled prune would ever remove these.
            types |= {SnapshotType.RECOVERED, SnapshotType.IMPORTED}
        candidates = [entry for entry in backups if not self.type or entry.snapshot.tags.type in types]
        base_backups = [entry for entry in backups if entry.snapshot.tags.type == SnapshotType.BASE]
        candidates = [entry for entry in candidates if entry.snapshot.tags.type != SnapshotType.BASE]
        candidates = _with_selections(run, repository, candidates)
        now = run.clock.now()
        decisions = retentions.decide(candidates, now) if retentions else decide(candidates, self.policy, now)
        decisions = apply_holds(decisions, Holds(snapshots), now)
        if self.type not in {"", SnapshotType.BACKUP}:
            return decisions, LogDecision()
        logs = decide_logs(snapshots, lambda piece: _policy_of(piece, retentions, self.policy), now)
        decisions += decide_base_backups(base_backups, snapshots, now)
        return keep_bases(decisions, logs.bases), logs

    def _describe_policies(
        self, retentions: Retentions | None, backups: Sequence[SnapshotEntry]
    ) -> tuple[RetentionInEffectData, ...]:
        """Describe the applied policies for the result: one for each cluster, or a single one for all."""
        if retentions is None:
            return (RetentionInEffectData("", **asdict(self.policy)),)
        clusters = sorted({key_of(entry.snapshot) for entry in backups})
        return tuple(
            RetentionInEffectData(
                "/".join(key), **asdict(retentions.policies[key]), taken_from=retentions.sources.get(key, ())
            )
            for key in clusters
        )

    def _matching(self, snapshots: Iterable[Snapshot]) -> list[Snapshot]:
        """Return the selected clusters' snapshots of every type, and all records, such as those of checks."""
        wanted = SnapshotFilter(namespace=self.namespace, cluster=self.cluster, clusters=self.clusters)
        engine = self.engine.lower()

        def is_selected(snapshot: Snapshot) -> bool:
            is_of_logs = snapshot.tags.type in LOG_TYPES
            matches = (
                wanted.matches_cluster(snapshot.tags.subject) if is_of_logs else wanted.matches(snapshot)
            )
            return matches and engine in {"", key_of(snapshot)[0]}

        return [
            snapshot for snapshot in snapshots if snapshot.tags.type in RECORD_TYPES or is_selected(snapshot)
        ]

    def _require_intended(self, run: Execution, clusters: Sequence[str], left_alone: Sequence[str]) -> None:
        """Raise if the prune may not be what the user intended.

        A named cluster must be among the `clusters` to prune; `left_alone` are clusters without a policy.
        Pruning several clusters, or a repository that the user has not named, needs a confirmation.
        """
        if self.cluster and not clusters and left_alone:
            raise InvalidInput(
                f"no policy applies to {', '.join(left_alone)}",
                hint=Suggestion("get policies"),
                code="policy.none",
            )
        if self.cluster and not clusters:
            name = f"{self.namespace}/{self.cluster}".removeprefix("/")
            raise NotInRepository(
                f"the repository holds no snapshot of {name}",
                hint=Suggestion("get backups"),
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
        retentions: Retentions | None,
        snapshots: Sequence[Snapshot],
        ids_to_remove: Sequence[str],
        *,
        recheck: Callable[[], None],
    ) -> None:
        """Remove the backups, then the manifests and records that are left over, then the unused data.

        In this order, an interruption leaves no backup without its manifest. `recheck` raises if the backups
        must no longer be removed, because the repository has changed meanwhile.

        A manifest without data may belong to a backup that is about to finish. Restic waits for running
        backups before it removes anything, so a manifest is removed only if it has no data both before and
        after that wait.
        """
        launcher = launcher_of(repository)
        removed = set(ids_to_remove)
        staying = [snapshot for snapshot in snapshots if snapshot.id not in removed]
        unneeded_before = self._unneeded_ids(run, retentions, staying)
        run.recorder.emit(
            PhaseStarted("prune", f"{counted(len(ids_to_remove), 'snapshot')} to remove", routine=True)
        )
        refusal: HastewardError | None = None
        if ids_to_remove:
            announced: datetime | None = None

            def announce_and_recheck() -> None:
                """In this order, a `keep` either sees the announcement, or its hold is seen here."""
                nonlocal announced
                while announced is None or run.clock.now() - announced > RENEWAL:
                    announced = run.clock.now()
                    announce_removal(run, repository, snapshots, removed, self.repository.stall_seconds)
                # That may have waited for another prune, and a chain may have begun at one of the backups.
                recheck()

            announce_and_recheck()
            try:
                restic.forget(launcher, ids_to_remove, announce_and_recheck)
            except HastewardError as error:
                if error.code not in _REFUSED:
                    raise
                refusal = error
        else:
            restic.prune(launcher)
            if not unneeded_before:
                return
        # Restic may report success although the server has refused, so look at what is left.
        listed = repository.snapshots()
        remaining = self._matching(listed)
        if self.by_policy:
            remaining = _with_retention(remaining, retentions)
        if survivors := removed & {snapshot.id for snapshot in remaining}:
            raise _not_removed_error(
                repository.open().location, len(survivors), len(ids_to_remove)
            ) from refusal
        still_unneeded = unneeded_before & self._unneeded_ids(run, retentions, remaining)
        still_unneeded |= finished_removals(listed, leaving=still_unneeded)
        if still_unneeded:
            restic.forget(launcher, sorted(still_unneeded))
        restic.prune(launcher)

    def _unneeded_ids(
        self, run: Execution, retentions: Retentions | None, snapshots: Sequence[Snapshot]
    ) -> set[str]:
        """Return the ids of the manifests, records and pins among `snapshots` that no backup needs."""

        def pin_days(backup: Snapshot) -> int:
            return _policy_of(backup, retentions, self.policy).after_loss

        spent_holds = Holds(snapshots).spent(snapshots)
        return leftovers(snapshots) | spent_pins(snapshots, pin_days, run.clock.now()) | spent_holds


def _require_engines(run: Execution, backups: Sequence[SnapshotEntry]) -> None:
    """Require the engine plugins of the backups, so that nothing is removed for lack of information.

    Only its engine can find the policy of a cluster, and the series of an old backup.
    """
    for engine in sorted({entry.snapshot.tags.engine.lower() for entry in backups}):
        run.plugins.require(engine, f"pruning the backups of {engine}")


def _rebuild_index(
    run: Execution, repository: Repository, disk: Disk | None, snapshots: Sequence[Snapshot]
) -> PruneData:
    """Carry out ``--rebuild-index``: free space on a full local disk without removing any snapshot."""
    if disk is None:
        raise InvalidInput(
            "--rebuild-index is for a repository in a directory or on a PVC",
            hint="run it on the server, with the repository's path",
            code="setting.conflict",
        )
    step = Step("delete the index, then the unused data, and write a new index", Reversal.FORWARD_ONLY)
    note = "no backup can be restored meanwhile; if it is interrupted, run it again"
    repository_id = repository.open().id
    launcher = launcher_of(repository)
    if run.approve(Plan("prune a full repository", (step,), notes=(note,))):
        restic.rebuild_index(launcher, disk, repository_id)
        restic.prune(launcher)
    kept = PruneDecision(tuple(entries(snapshots)), kept=True, reasons=("--rebuild-index",))
    return PruneData(
        repository_id, removed=(), kept=tuple(_snapshot_rows([kept])), locked=0, dry_run=run.dry_run
    )


def _extend_object_locks(protections: Iterable[StoreProtection]) -> tuple[int, ErrorData | None]:
    """Extend the object locks. Return how many were extended, and the error if some were not.

    The error is returned and not raised, because the prune itself has succeeded and must be reported.
    """
    locked = 0
    failure = None
    for protection in protections:
        try:
            locked += protection.renew()
        except HastewardError as error:
            text = "the object locks were not extended, so the backups lose their protection"
            failure = replace(error_data(error), code="prune.locks", message=f"{text}: {error.message}")
    return locked, failure


def _approve(run: Execution, plan: Plan, ids_to_remove: Sequence[str]) -> bool:
    """Return whether to carry out the plan. Raise Refused if ``--confirm`` was given for other snapshots."""
    if run.dry_run or run.confirmation.token in {"", plan.token}:
        return run.approve(plan)
    if ids_to_remove:
        raise Refused(
            f"this would remove {some_of([snapshot[:8] for snapshot in ids_to_remove])},"
            " which is not the list of the dry run; nothing was removed",
            hint="replace --confirm and its token with --dry-run, and read the new list",
            code="gate.token",
        )
    # The token differs because an interrupted run has removed the snapshots. Their data is still to delete.
    return True


def _require_still_removable(ids_to_remove: Sequence[str], to_keep: Iterable[Snapshot]) -> None:
    """Raise Refused if a snapshot that is about to be removed is now among those `to_keep`.

    While this prune waited, a restore test, a check or another prune may have changed which backups are the
    good ones, and a log job which of them its chain needs. A person may have held one.
    """
    kept = {snapshot.id for snapshot in to_keep}
    if needed := sorted(snapshot[:8] for snapshot in kept.intersection(ids_to_remove)):
        raise Refused(
            f"the repository has changed while this prune waited: the policy now keeps {some_of(needed)}",
            hint="run the same command again",
            code="plan.outdated",
        )


def _with_selections(
    run: Execution, repository: Repository, backups: Sequence[SnapshotEntry]
) -> list[SnapshotEntry]:
    """Add to old backups which part of the cluster they hold, which newer backups have as a tag.

    Each selection is counted separately, so that backups of one part do not displace those of another.
    """
    selections = {name: engine.info.selections for name, engine in run.plugins.engines.items()}

    def lacks_selection(entry: SnapshotEntry) -> bool:
        tags = entry.snapshot.tags
        return not tags.selection and tags.format in selections.get(tags.engine, ())

    def add_selection(entry: SnapshotEntry) -> SnapshotEntry:
        return with_selection(repository, entry, selections[entry.snapshot.tags.engine])

    untagged = [entry for entry in backups if lacks_selection(entry)]
    with ThreadPoolExecutor(_AT_ONCE) as pool:
        completed = {entry.snapshot.id: entry for entry in pool.map(add_selection, untagged)}
    return [completed.get(entry.snapshot.id, entry) for entry in backups]


def _not_removed_error(location: str, remaining: int, requested: int) -> HastewardError:
    """Return the error for snapshots that have survived their removal. If all have, it was not permitted."""
    if remaining == requested:
        return PermissionDenied(
            f"nothing can be removed from the repository at {location}: it is append-only, or these"
            " credentials are only for backups",
            hint="prune with the credentials of its administrator",
            code="repository.append_only",
        )
    return RunFailed(
        f"{remaining} of {counted(requested, 'snapshot')} could not be removed from {location}",
        hint="run it again",
    )


def _with_retention(snapshots: list[Snapshot], retentions: Retentions | None) -> list[Snapshot]:
    """Leave out the snapshots of clusters that have no retention. Without `retentions`, return all.

    Records, such as those of checks, belong to no cluster and stay in the list.
    """
    if retentions is None:
        return snapshots
    return [
        snapshot
        for snapshot in snapshots
        if snapshot.tags.type in RECORD_TYPES or retentions.covers(snapshot)
    ]


def _policy_of(backup: Snapshot, retentions: Retentions | None, default: Policy) -> Policy:
    """Return the policy of the backup's cluster, or `default` if the cluster has none of its own."""
    return retentions.policies.get(key_of(backup), default) if retentions else default


def _cluster_names(snapshots: Sequence[Snapshot]) -> set[str]:
    """Return ``ENGINE/NAMESPACE/NAME`` of each cluster that has data among the snapshots."""
    pieces = [snapshot for snapshot in snapshots if snapshot.tags.type == SnapshotType.LOGS]
    backups = [entry.snapshot for entry in entries(snapshots)]
    return {"/".join(key_of(snapshot)) for snapshot in (*backups, *pieces)}


def _log_rows(logs: LogDecision) -> tuple[PrunedLogsData, ...]:
    """Count the pieces of each cluster."""
    kept = Counter(piece.tags.subject for piece in logs.kept)
    removed = Counter(piece.tags.subject for piece in logs.removed)
    superseded = Counter(piece.tags.subject for piece in logs.superseded)
    return tuple(
        PrunedLogsData(name, kept=kept[name], removed=removed[name], superseded=superseded[name])
        for name in sorted(kept + removed + superseded)
    )


def _plan(decisions: Sequence[PruneDecision], logs: Sequence[PrunedLogsData], *, by_cluster: bool) -> Plan:
    """Return the plan that says how many snapshots are removed and kept: `by_cluster`, or in total."""
    kept: Counter[str] = Counter()
    removed: Counter[str] = Counter()
    for decision in decisions:
        name = "/".join(key_of(decision.entries[0].snapshot)) if by_cluster else ""
        counts = kept if decision.kept else removed
        counts[name] += len(decision.entries)
    steps = []
    notes = []
    for name in sorted(kept.keys() | removed.keys()):
        if removed[name]:
            prefix = f"{name}: " if name else ""
            text = f"{prefix}remove {counted(removed[name], 'snapshot')}, keep {kept[name]}"
            steps.append(Step(text, Reversal.FORWARD_ONLY))
        elif by_cluster:
            notes.append(f"{name}: keep all of {counted(kept[name], 'snapshot')}")
    for row in logs:
        if row.removed or row.superseded:
            steps.append(Step(f"{row.cluster}: {row.text}", Reversal.FORWARD_ONLY))
    steps.append(Step("delete the data that no snapshot needs any more", Reversal.FORWARD_ONLY))
    return Plan("prune the repository", tuple(steps), notes=tuple(notes))


def _snapshot_rows(decisions: Iterable[PruneDecision]) -> Iterator[PrunedData]:
    """Yield a row of the result for each snapshot of the decisions."""
    for decision in decisions:
        for entry in decision.entries:
            snapshot = entry.snapshot
            tags = snapshot.tags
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
                rejected=snapshot.is_rejected,
            )
