"""Find a cluster in Kubernetes by its name, and the repositories of its policy."""

from __future__ import annotations

from dataclasses import dataclass, replace
from itertools import chain
from typing import TYPE_CHECKING

from hasteward.app.clusters import Search, discovering_engines
from hasteward.cli.inputs import Inputs
from hasteward.config.resolve import Origin, Settings
from hasteward.config.tables import tables
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import HastewardError, InvalidInput, SettingMissing
from hasteward.domain.events import StepDone
from hasteward.domain.reading import Unread

if TYPE_CHECKING:
    from hasteward.ports.discovery import FoundCluster
    from hasteward.ports.request import RepositoryRequest

#: the `place` of a repository that no setting names
FROM_POLICY = "the cluster's policy"


@dataclass(frozen=True, slots=True)
class PolicyRepositories:
    """The repositories of a cluster's policy, as values of ``--backups-path``. The first is used."""

    cluster: ClusterRef
    locations: tuple[str, ...]

    def announce(self, inputs: Inputs) -> None:
        """Say in one line which repository is used."""
        first, *others = self.locations
        text = f"{first}, from the policy of {self.cluster.namespace}/{self.cluster.name}"
        if others:
            text += f" (it also has {', '.join(others)})"
        inputs.execution.recorder.emit(StepDone("repository", text))

    def repository(self, inputs: Inputs) -> RepositoryRequest:
        """Announce the first repository, and look it up. Raises InvalidInput and the Api* errors."""
        self.announce(inputs)
        settings = with_assumed_flags(inputs.settings, {"backups_path": self.locations[0]})
        return Inputs(settings, inputs.execution).repository()


def may_be_in_kubernetes(inputs: Inputs) -> bool:
    """Return whether the settings name a cluster, and do not say that it runs on a host."""
    settings = inputs.settings
    if not all(name in settings for name in ("engine", "namespace", "cluster", "kubeconfig")):
        return False
    return bool(settings.text("cluster")) and inputs.via is None and not inputs.without_kubernetes


def clusters_named(inputs: Inputs, name: str, *, namespace: str, engine: str) -> list[FoundCluster] | Unread:
    """List the clusters of this name; "" stands for any namespace or engine.

    The answer is Unread if any listing fails, because that listing may hide a namesake.
    """
    run = inputs.execution
    engines = [
        candidate for candidate in discovering_engines(run) if engine.lower() in {"", candidate.info.name}
    ]
    listed, unread = Search(inputs.access, namespace, inputs.engine_options()).all(run, engines)
    if unread:
        _engine, failure = unread[0]
        return failure
    return [candidate for _, candidate in listed if candidate.cluster.name == name]


def find_policy(inputs: Inputs) -> PolicyRepositories | None:
    """Return the repositories of the cluster's policy; None if there is no policy, or a repository is set.

    No Secret and no repository is read. Raises InvalidInput if the policy cannot be read.
    """
    if _lacks_repository(inputs.settings) and may_be_in_kubernetes(inputs):
        return _policy_of_source(inputs) or _policy_of_cluster(inputs)
    return None


def _lacks_repository(settings: Settings) -> bool:
    """Return whether no repository is configured: no ``--backups-path``, and no table in the file."""
    is_unset = settings.resolved("backups_path").origin is Origin.DEFAULT
    return is_unset and not tables(settings.file, "repositories")


def with_assumed_flags(settings: Settings, flags: dict[str, str]) -> Settings:
    """Return the settings with the values from a cluster's policy, `flags`, added as if they were typed.

    Separate settings for the repository (`of_repository`) are dropped, because a policy's repository is
    declared in the same Kubernetes as the cluster.
    """
    assumed = [
        replace(settings.resolved(name), value=value, origin=Origin.FLAG, place=FROM_POLICY)
        for name, value in flags.items()
    ]
    return Settings((*settings.all(), *assumed), settings.file)


def _policy_of_cluster(inputs: Inputs) -> PolicyRepositories | None:
    """Return the repositories of the policy of the cluster that ``--cluster`` names, or None."""
    settings = inputs.settings
    everywhere = "all_namespaces" in settings and settings.flag("all_namespaces")
    namespace = "" if everywhere else inputs.namespace
    return _policy_of(inputs, settings.text("cluster"), namespace=namespace, engine=settings.text("engine"))


def _policy_of_source(inputs: Inputs) -> PolicyRepositories | None:
    """Return the policy's repositories for ``--from-cluster [ENGINE/]NAMESPACE/NAME``, or None.

    The backup to restore is where the source's policy has put it.
    """
    source = inputs.settings.text("from_cluster") if "from_cluster" in inputs.settings else ""
    place, _, name = source.rpartition("/")
    engine, _, namespace = place.rpartition("/")
    if not namespace:
        return None
    return _policy_of(inputs, name, namespace=namespace, engine=engine or inputs.settings.text("engine"))


def _policy_of(inputs: Inputs, name: str, *, namespace: str, engine: str) -> PolicyRepositories | None:
    """Return the repositories of the named cluster's policy; None if there is no such cluster or policy.

    Raises InvalidInput if the name is ambiguous or the policy cannot be read.
    """
    run = inputs.execution
    clusters = clusters_named(inputs, name, namespace=namespace, engine=engine)
    if isinstance(clusters, Unread):
        raise _unknown_policy_error(name, clusters.reason)
    if not clusters:
        return None
    if len(clusters) > 1:
        namesakes = " and ".join(str(candidate.cluster) for candidate in clusters)
        raise _unknown_policy_error(name, f"{namesakes} have this name; choose with --namespace or --engine")
    try:
        answers = run.plugins.collect(
            "cluster_repositories", run=run, access=inputs.access, cluster=clusters[0]
        )
    except HastewardError as error:
        raise _unknown_policy_error(name, error.message) from error
    locations = tuple(chain.from_iterable(answers))
    return PolicyRepositories(clusters[0].cluster, locations) if locations else None


def _unknown_policy_error(name: str, reason: str) -> InvalidInput:
    return SettingMissing(
        f"--backups-path is required, because the policy of {name} is not known: {reason}",
        hint="give --backups-path or HASTEWARD_BACKUPS_PATH",
        code="setting.missing",
    ).named("backups_path", says_why=True)
