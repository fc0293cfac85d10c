"""Take from a cluster's object in Kubernetes what was not typed: namespace, repository and options."""

from __future__ import annotations

from typing import TYPE_CHECKING

from hasteward.cli.cluster_tables import cluster_inputs, cluster_tables
from hasteward.cli.policy_repository import clusters_named, find_policy, with_assumed_flags
from hasteward.cli.shared import NAMESPACE
from hasteward.config.resolve import Origin, Resolved, Settings
from hasteward.domain.errors import InvalidInput
from hasteward.domain.events import StepDone
from hasteward.domain.reading import Unread
from hasteward_commands.inference.repositories import declared_repositories, with_default_repository

if TYPE_CHECKING:
    from hasteward.cli.inputs import Inputs
    from hasteward.cli.typed_command import TypedCommand


def namespaces_of(inputs: Inputs) -> list[str]:
    """List the namespaces that have the named cluster; the list is empty if that is not known."""
    settings = inputs.settings
    clusters = clusters_named(inputs, settings.text("cluster"), namespace="", engine=settings.text("engine"))
    if isinstance(clusters, Unread):
        return []
    return sorted({candidate.cluster.namespace for candidate in clusters})


def assume_namespace(typed: TypedCommand) -> None:
    """Fill in a missing ``--namespace`` if exactly one namespace has a cluster of the given name.

    Nothing is searched if the kubeconfig's context already sets a namespace.
    """
    session = typed.session
    if not typed.needs_cluster or not typed.omits("namespace") or session.namespace:
        return
    # A snapshot id implies its own namespace. With --from-cluster, the search could find the source instead
    # of the target. A HASTEWARD_NAMESPACE that is set but empty is a mistake.
    if typed.ids or typed.asked.given.get("from_cluster") or typed.environ.keys() & NAMESPACE.env:
        return
    namespaces = namespaces_of(session)
    if len(namespaces) == 1:
        typed.assume({"namespace": namespaces[0]})
        name = session.settings.text("cluster")
        session.journal.emit(StepDone("namespace", f"{namespaces[0]}, the only one with a cluster {name}"))


def assume_policy_repository(typed: TypedCommand) -> None:
    """Fill in a missing ``--backups-path`` from the backup policy that the cluster has in Kubernetes."""
    session = typed.session
    verb = typed.asked.verb
    if not verb.opens_repository(session.settings) or (verb.repository_on_demand and typed.needs_cluster):
        return  # such a command calls `find_policy` itself
    if with_default_repository(typed).text("backups_path") or _is_configured_on_host(session):
        return
    policy = None
    try:
        policy = find_policy(session)
    except InvalidInput as error:
        typed.policy_error = error  # reported only if the command finds no repository in another way
    if policy is None:
        _assume_only_repository(typed)
        return
    flags = {"backups_path": policy.locations[0]}
    if typed.changes_data and not typed.needs_cluster:
        # Without these, a prune would also cover other clusters of the same name, even deleted ones.
        flags |= {"engine": policy.cluster.engine, "namespace": policy.cluster.namespace}
    typed.policy_repositories = policy.locations
    typed.assumed |= flags
    session.use(with_assumed_flags(session.settings, flags))
    policy.announce(session)


def _assume_only_repository(typed: TypedCommand) -> None:
    """If plugins declare exactly one repository, use it for a command that reads snapshots.

    A deleted or recreated cluster has no policy, but its backups must still be found. Other commands get no
    such default: a backup or a prune must not go to a repository that nobody has chosen for the cluster.
    """
    session = typed.session
    if "snapshot" not in session.settings and "snapshot_ids" not in session.settings:
        return
    locations = declared_repositories(session)
    if len(locations) == 1:
        flags = {"backups_path": locations[0]}
        typed.assumed |= flags
        session.use(with_assumed_flags(session.settings, flags))
        session.journal.emit(StepDone("repository", f"{locations[0]}, the only one there is"))


def _is_configured_on_host(inputs: Inputs) -> bool:
    """Return whether the cluster is a configured ``[clusters.NAME]`` on a host, outside Kubernetes.

    The table's `via` says so, and is read directly because commands such as prune have no ``--via``. Such a
    cluster must not get the backup policy of a Kubernetes cluster with the same name.
    """
    name = inputs.settings.resolved("cluster").table
    if not name:
        return False
    table = cluster_tables(inputs.settings.file, inputs.execution)[name]
    return cluster_inputs(table, inputs.execution).via is not None


def has_table(inputs: Inputs) -> bool:
    """Return whether the configuration file or a plugin describes the named cluster."""
    return inputs.settings.text("cluster") in cluster_tables(inputs.settings.file, inputs.execution)


def apply_declared_options(typed: TypedCommand) -> None:
    """Take the engine's options from the cluster's Kubernetes object, if one like ``--db-type`` is missing.

    The object's values override the environment and the configuration file, but not flags.
    """
    session = typed.session
    settings = session.settings
    if not (typed.needs_cluster and _lacks_required_option(typed) and session.namespace):
        return
    name = settings.text("cluster")
    engine = settings.text("engine")
    clusters = clusters_named(session, name, namespace=session.namespace, engine=engine)
    if isinstance(clusters, Unread) or len(clusters) != 1 or clusters[0].problem:
        return
    declared = []
    for option, value in clusters[0].options.items():
        if isinstance(value, str) and typed.assumed.get(option, value) != value:
            return  # the snapshot has another kind of data than the object describes
        if option in settings and settings.resolved(option).origin is not Origin.FLAG:
            setting = settings.resolved(option).setting
            # Origin.TABLE makes suggested commands repeat the value, which is needless for a default.
            origin = Origin.DEFAULT if value in (None, (), setting.default) else Origin.TABLE
            declared.append(Resolved(setting, value, origin, f"the object of {name}"))
    session.use(Settings((*settings.all(), *declared), settings.file, settings.of_repository))


def _lacks_required_option(typed: TypedCommand) -> bool:
    """Return whether the engine needs more options, such as ``--db-type``, to know what data to handle.

    The engine's `layout` is the test: it raises if such an option is missing. Options that were only inferred
    from a snapshot do not count as given.
    """
    settings = typed.session.settings
    engine = typed.session.execution.plugins.engines.get(settings.text("engine"))
    works_on_members = typed.asked.command in {"triage", "capture", "repair"}
    if engine is None or works_on_members:
        return False
    options = {option.name: option.default for option in engine.options} | settings.options()
    for option in options.keys() & typed.assumed.keys():
        options[option] = settings.resolved(option).setting.default
    try:
        engine.layout(options)
    except InvalidInput as error:
        return error.code == "setting.missing"
    return False
