"""Find what jobs and BackupPolicies keep, so that the defaults of a manual prune remove none of it."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from functools import cache, partial
from typing import TYPE_CHECKING, TypeVar

from hasteward.app.clusters import Search
from hasteward.app.permissions import connect
from hasteward.app.threads import call_with_timeout
from hasteward.domain.backups.retention_policy import ConfiguredRetention, Policy
from hasteward.domain.errors import HastewardError
from hasteward.domain.snapshots.listing import Snapshot
from hasteward.ports.kubernetes import NO_KUBERNETES
from hasteward_commands.prune.retentions import (
    POLICY_PLUGINS,
    Retentions,
    cluster_key,
    find_clusters,
    key_of,
    widened_by,
)

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward.ports.discovery import FoundCluster

T = TypeVar("T")
#: part of the warning about a policy that could not be read
UNREAD = "so this prune does not keep more than its own options and the jobs say"


@dataclass(frozen=True, slots=True)
class ByHand:
    """Where a manual prune finds values for the ``--keep`` options that were not given.

    `rules` are the fields of `Policy` that were not given, and `jobs` the answers to the hook
    `configured_retention`. Kubernetes has `seconds` to answer.
    """

    rules: tuple[str, ...]
    jobs: tuple[ConfiguredRetention, ...]
    search: Search
    seconds: float

    def retentions(self, run: Execution, given: Policy, backups: Sequence[Snapshot]) -> Retentions:
        """Return the policy for each cluster of `backups`: `given`, raised to what is configured for it.

        Raise if a cluster has a BackupPolicy but a plugin that reads it is missing, because the prune could
        then remove backups that the policy keeps.
        """
        missing = [name for name in POLICY_PLUGINS if run.plugins.is_missing(name)]
        if missing and self._has_policy(run, backups):
            run.plugins.require(missing[0], "keeping what the BackupPolicy of these backups keeps")
        policies = dict.fromkeys(map(key_of, backups), given)
        return widened_by(policies, self.configured(run, backups), self.rules, run.begun)

    def configured(self, run: Execution, backups: Sequence[Snapshot]) -> Iterator[ConfiguredRetention]:
        """Yield the retentions of the jobs, and those that plugins know for the clusters of `backups`.

        Each plugin is asked separately, so that a plugin that fails does not hide the others' answers.
        """
        yield from self.jobs
        hook = "cluster_retention"
        list_clusters = cache(partial(self._clusters, run, backups))
        for plugin in run.plugins.loaded:
            if hook not in plugin.hooks:
                continue
            ask = partial(
                plugin.call, hook, run=run, access=self.search.access, clusters=list_clusters, by_policy=False
            )
            what = "BackupPolicies" if plugin.is_built_in else f"policies of plugin {plugin.name}"
            yield from self._ask_or_warn(run, backups, what, ask) or ()

    def _clusters(self, run: Execution, backups: Sequence[Snapshot]) -> list[FoundCluster]:
        """Return the clusters in Kubernetes to which any of the backups belongs."""
        keys = set(map(key_of, backups))
        listed = find_clusters(run, self.search, "and their policies are not applied")
        return [cluster for cluster in listed if cluster_key(cluster.cluster) in keys]

    def _has_policy(self, run: Execution, backups: Sequence[Snapshot]) -> bool:
        """Return whether a cluster of `backups` names a BackupPolicy.

        If Kubernetes cannot tell, return whether the operator has made one of the backups.
        """

        def is_named() -> bool:
            connect(run.kubernetes(self.search.access), self.search.namespace)
            return any(cluster.annotation("policy") for cluster in self._clusters(run, backups))

        named = self._ask_or_warn(run, backups, "BackupPolicies", is_named)
        return _may_have_policy(run, backups, asked=True) if named is None else named

    def _ask_or_warn(
        self, run: Execution, backups: Sequence[Snapshot], what: str, ask: Callable[[], T]
    ) -> T | None:
        """Call `ask` with a time limit. If it fails, warn that `what` could not be read, and return None.

        There is no warning if Kubernetes or the CRD is absent and the backups cannot have a policy. The call
        runs in a daemon thread, because the client retries for minutes and a credential plugin may wait for
        ever.
        """
        try:
            return call_with_timeout(ask, self.seconds)
        except TimeoutError:
            why = f"Kubernetes did not answer within {self.seconds:g} s"
        except HastewardError as error:
            was_asked = error.code not in NO_KUBERNETES
            is_absent = not was_asked or error.code == "resource.not_installed"
            if is_absent and not _may_have_policy(run, backups, asked=was_asked):
                return None
            why = error.message
        run.warn(
            "policy.unread",
            f"the {what} could not be read, {UNREAD}: {why}; read the plan with --dry-run first",
        )
        return None


def _may_have_policy(run: Execution, backups: Sequence[Snapshot], *, asked: bool) -> bool:
    """Guess from the backups' tags whether a BackupPolicy applies, when the policies cannot be read.

    One does if the operator has made any of the backups. `asked` is False if there was no API server to ask;
    then a backup of an engine that only runs in Kubernetes is enough. Other backups need no warning about
    unread policies.
    """
    if any(backup.tags.schedule_name == "policy" for backup in backups):
        return True
    if asked:
        return False
    kubernetes_engines = {name for name, engine in run.plugins.engines.items() if not engine.info.via}
    return any(backup.tags.engine in kubernetes_engines for backup in backups)
