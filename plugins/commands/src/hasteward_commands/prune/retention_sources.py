"""Find what jobs, BackupPolicies and the hosts of the backups keep, so that a prune removes none of it."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from functools import cache, partial
from typing import TYPE_CHECKING

from hasteward.app.clusters import Search
from hasteward.app.threads import call_with_timeout
from hasteward.domain.backups.retention_policy import ConfiguredRetention
from hasteward.domain.errors import DependencyError, HastewardError, InvalidInput
from hasteward.domain.hosts.machine import is_of_machine
from hasteward.domain.snapshots.listing import Snapshot, SnapshotEntry
from hasteward.domain.snapshots.tags import tag_text
from hasteward.domain.suggestion import Hint
from hasteward.pipelines.snapshots.manifests import read_manifest
from hasteward.ports.kubernetes import NO_KUBERNETES
from hasteward_commands.permissions import connect
from hasteward_commands.prune.retentions import (
    POLICY_PLUGINS,
    ClusterKey,
    NamesakeRetention,
    cluster_key,
    find_clusters,
    key_of,
)
from hasteward_commands.prune.saved_retention import current_backups, namesakes, saved_retentions

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward.ports.discovery import FoundCluster
    from hasteward.ports.repository import Repository

#: the BackupPolicy's backups have this in the tag `schedule_name`
_BY_OPERATOR = "policy"
_EVERY_RULE = (
    "or choose the whole retention yourself: give --keep-last, --keep-daily, --keep-weekly, --keep-monthly,"
    " --keep-yearly, --keep-within and --min-backups"
)


@dataclass(frozen=True, slots=True)
class RetentionSources:
    """Where a prune finds what others keep.

    `rules` are the fields of `Policy` that these may raise: all for a job, else those that were not given.
    `jobs` are the answers to the hook `configured_retention`. Kubernetes has `seconds` to answer.

    `own_clusters` are those whose retention this machine's file sets, as namespace ("" for any) and name. It
    is newer than what this machine has saved with their backups. With `is_chosen`, every count was given,
    so a source that cannot be read does not stop the prune.
    """

    rules: tuple[str, ...]
    jobs: tuple[ConfiguredRetention, ...]
    search: Search
    seconds: float
    host: str = ""
    own_clusters: tuple[tuple[str, str], ...] = ()
    is_job: bool = False
    is_chosen: bool = False

    def configured(
        self, run: Execution, repository: Repository, backups: Sequence[SnapshotEntry], snapshot_type: str
    ) -> Iterator[ConfiguredRetention]:
        """Yield the retentions of this machine's jobs, and those that are saved with the `backups`."""
        yield from self.jobs
        by_cluster: dict[ClusterKey, list[SnapshotEntry]] = defaultdict(list)
        for entry in backups:
            by_cluster[key_of(entry.snapshot)].append(entry)
        for cluster_backups in by_cluster.values():
            newest = [entry for entry in current_backups(cluster_backups) if not self._is_own(entry.snapshot)]
            for entry in newest:
                yield from self._saved_with(run, repository, entry, snapshot_type)
            for identities, own_backups in namesakes(cluster_backups):
                for entry in current_backups(own_backups):
                    # Another machine may have the very name of this one.
                    is_known = self._is_own(entry.snapshot) and not is_of_machine(entry.snapshot.identifiers)
                    if not (is_known or entry in newest):
                        for saved in self._saved_with(run, repository, entry, snapshot_type):
                            yield NamesakeRetention(saved.source, saved.policy, saved.clusters, identities)

    def declared(self, run: Execution, backups: Sequence[Snapshot]) -> Iterator[ConfiguredRetention]:
        """Yield the retentions that plugins know for the clusters of `backups`, such as BackupPolicies.

        Each plugin is asked separately, so that a plugin that fails does not hide the others' answers.
        """
        if (self.is_job or self.is_chosen) and not _has_operator_made(backups):
            return
        missing = [name for name in POLICY_PLUGINS if run.plugins.is_missing(name)]
        if missing and not self.is_chosen and self._has_policy(run, backups):
            run.plugins.require(missing[0], "keeping what the BackupPolicy of these backups keeps")
        hook = "cluster_retention"
        list_clusters = cache(partial(self._clusters, run, backups))
        for plugin in run.plugins.loaded:
            if hook not in plugin.hooks:
                continue
            ask = partial(
                plugin.call, hook, run=run, access=self.search.access, clusters=list_clusters, by_policy=False
            )
            what = "BackupPolicies" if plugin.is_built_in else f"policies of plugin {plugin.name}"
            # Only the operator leaves a trace in the backups, so another plugin's policy may always apply.
            applies = not plugin.is_built_in or _has_operator_made(backups)
            yield from self._ask(run, backups, what, ask, is_needed=applies) or ()

    def _is_own(self, backup: Snapshot) -> bool:
        tags = backup.tags
        is_in_file = {(tags.namespace, tags.cluster), ("", tags.cluster)}.intersection(self.own_clusters)
        return bool(is_in_file) and tag_text(tags.host) == self.host

    def _saved_with(
        self, run: Execution, repository: Repository, entry: SnapshotEntry, snapshot_type: str
    ) -> list[ConfiguredRetention]:
        backup = entry.snapshot
        if backup.tags.schedule_name == _BY_OPERATOR:
            return []
        what = f"retention that is saved with backup {backup.short_id} of {backup.cluster}"
        try:
            saved = read_manifest(repository, entry).configuration
        except HastewardError as error:
            self._go_on_without(run, what, error.message, remedy="back the cluster up again")
            return []
        try:
            return list(saved_retentions(backup, saved, snapshot_type)) if saved else []
        except AttributeError, KeyError, TypeError, ValueError, InvalidInput:
            self._go_on_without(run, what, "it is invalid", remedy="correct it on its host, and back up")
            return []

    def _clusters(self, run: Execution, backups: Sequence[Snapshot]) -> list[FoundCluster]:
        """Return the clusters in Kubernetes to which any of the backups belongs."""
        keys = set(map(key_of, backups))
        needed = {backup.tags.engine for backup in backups if backup.tags.schedule_name == _BY_OPERATOR}
        listed = find_clusters(run, self.search, "and their policies are not applied", needed=needed)
        return [cluster for cluster in listed if cluster_key(cluster.cluster) in keys]

    def _has_policy(self, run: Execution, backups: Sequence[Snapshot]) -> bool:
        """Return whether a cluster of `backups` names a BackupPolicy.

        If Kubernetes cannot tell, return whether the operator has made one of the backups.
        """

        def is_named() -> bool:
            connect(run.kubernetes(self.search.access), self.search.namespace)
            return any(cluster.annotation("policy") for cluster in self._clusters(run, backups))

        named = self._ask(run, backups, "BackupPolicies", is_named, is_needed=False)
        return _has_operator_made(backups) if named is None else named

    def _ask[T](
        self, run: Execution, backups: Sequence[Snapshot], what: str, ask: Callable[[], T], *, is_needed: bool
    ) -> T | None:
        """Call `ask` with a time limit. If it fails and `what` is not needed, warn and return None.

        The call runs in a daemon thread, because the client retries for minutes and a credential plugin may
        wait for ever.
        """
        try:
            return call_with_timeout(ask, self.seconds)
        except TimeoutError:
            why = f"Kubernetes did not answer within {self.seconds:g} s"
            is_needed = is_needed or _are_of_kubernetes(run, backups)
        except HastewardError as error:
            if error.code == "resource.not_installed":
                return None
            if error.code in NO_KUBERNETES and not _has_operator_made(backups):
                if not _are_of_kubernetes(run, backups):
                    return None
                is_needed = False
            why = error.message
        self._go_on_without(run, what, why, remedy="run it where they can be read", is_needed=is_needed)
        return None

    def _go_on_without(
        self, run: Execution, what: str, why: str, *, remedy: str, is_needed: bool = True
    ) -> None:
        """Raise if a retention that could not be read may keep backups that this prune would remove."""
        if is_needed and not self.is_chosen:
            raise DependencyError(
                f"nothing was removed, because the {what} could not be read: {why}",
                hint=Hint.of_lines((remedy, _EVERY_RULE)),
                code="policy.unread",
            )
        run.warn("policy.unread", f"this prune goes on without the {what}, which could not be read: {why}")


def _has_operator_made(backups: Sequence[Snapshot]) -> bool:
    """Return whether a BackupPolicy has made any of the backups, and so may keep them."""
    return any(backup.tags.schedule_name == _BY_OPERATOR for backup in backups)


def _are_of_kubernetes(run: Execution, backups: Sequence[Snapshot]) -> bool:
    """Return whether any of the backups is of an engine that runs only in Kubernetes."""
    engines = {name for name, engine in run.plugins.engines.items() if not engine.info.via}
    return any(backup.tags.engine in engines for backup in backups)
