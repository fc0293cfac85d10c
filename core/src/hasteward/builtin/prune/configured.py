"""For a prune by hand: what the jobs and BackupPolicies keep, so that a default removes none of it."""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import Future
from dataclasses import dataclass
from functools import cache, partial
from typing import TYPE_CHECKING, TypeVar

from hasteward.app.clusters import Search
from hasteward.app.rights import connect
from hasteward.builtin.prune.retentions import (
    POLICY_PLUGINS,
    Retentions,
    cluster_key,
    find_clusters,
    key_of,
    widened_by,
)
from hasteward.domain.errors import HastewardError
from hasteward.domain.retention_policy import ConfiguredRetention, Policy
from hasteward.domain.snapshot import Snapshot

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward.ports.discovery import FoundCluster

T = TypeVar("T")
UNREAD = "so this prune does not keep more than its own options and the jobs say"


@dataclass(frozen=True, slots=True)
class ByHand:
    """`rules` are the fields of `Policy` that were not given, and `jobs` the answers to the hook
    `configured_retention`. Kubernetes has `seconds` to answer. `after_loss` is never among the `rules`,
    because a claim's Job of 0.2.0 would fail on that name.
    """

    rules: tuple[str, ...]
    jobs: tuple[ConfiguredRetention, ...]
    search: Search
    seconds: float
    after_loss_given: bool = False

    def retentions(self, run: Execution, given: Policy, backups: Sequence[Snapshot]) -> Retentions:
        """The policy for each cluster of `backups`."""
        missing = [name for name in POLICY_PLUGINS if run.plugins.is_missing(name)]
        if missing and self._has_policy(run, backups):
            run.plugins.require(missing[0], "keeping what the BackupPolicy of these backups keeps")
        policies = dict.fromkeys(map(key_of, backups), given)
        rules = self.rules if self.after_loss_given else (*self.rules, "after_loss")
        return widened_by(policies, self.configured(run, backups), rules, run.begun)

    def configured(self, run: Execution, backups: Sequence[Snapshot]) -> Iterator[ConfiguredRetention]:
        """The retentions that the plugins know of. One that cannot answer does not silence the others."""
        yield from self.jobs
        hook, clusters = "cluster_retention", cache(partial(self._clusters, run, backups))
        for plugin in run.plugins.loaded:
            if hook in plugin.hooks:
                ask = partial(
                    plugin.call, hook, run=run, access=self.search.access, clusters=clusters, by_policy=False
                )
                what = "BackupPolicies" if plugin.is_built_in else f"policies of plugin {plugin.name}"
                yield from self._read(run, backups, what, ask) or ()

    def _clusters(self, run: Execution, backups: Sequence[Snapshot]) -> list[FoundCluster]:
        keys = set(map(key_of, backups))
        listed = find_clusters(run, self.search, "and their policies are not applied")
        return [found for found in listed if cluster_key(found.cluster) in keys]

    def _has_policy(self, run: Execution, backups: Sequence[Snapshot]) -> bool:
        """Whether a cluster of `backups` names a policy; if that is unknown, whether a policy made one."""

        def is_named() -> bool:
            connect(run.kubernetes(self.search.access), self.search.namespace)
            return any(found.annotation("policy") for found in self._clusters(run, backups))

        named = self._read(run, backups, "BackupPolicies", is_named)
        return _may_have_policy(run, backups, asked=True) if named is None else named

    def _read(self, run: Execution, backups: Sequence[Snapshot], what: str, ask: Callable[[], T]) -> T | None:
        """In a daemon thread: the client retries for minutes, and a credential plugin may wait for ever."""
        answer: Future[T] = Future()

        def read() -> None:
            try:
                answer.set_result(ask())
            except Exception as error:  # noqa: BLE001  raised below; else it would pass for a time-out
                answer.set_exception(error)

        threading.Thread(target=read, daemon=True).start()
        try:
            return answer.result(self.seconds)
        except TimeoutError:
            why = f"Kubernetes did not answer within {self.seconds:g} s"
        except HastewardError as error:
            absent = error.code in {"kubeconfig.missing", "resource.not_installed"}
            if absent and not _may_have_policy(run, backups, asked=error.code != "kubeconfig.missing"):
                return None
            why = error.message
        run.warn("policy.unread", f"the {what} could not be read, {UNREAD}: {why}")
        return None


def _may_have_policy(run: Execution, backups: Sequence[Snapshot], *, asked: bool) -> bool:
    """Whether the operator has made one of them; or, if no API server was `asked`, could have. A host
    without Kubernetes needs no warning.
    """
    in_kubernetes = {name for name, engine in run.plugins.engines.items() if not (asked or engine.info.via)}
    return any(
        backup.tags.schedule_name == "policy" or backup.tags.engine in in_kubernetes for backup in backups
    )
