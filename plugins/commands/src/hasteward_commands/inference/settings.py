"""Complete the settings of a command before it runs."""

from __future__ import annotations

from hasteward.cli.policy_repository import may_be_in_kubernetes
from hasteward.cli.suggestions import Suggester
from hasteward.cli.typed_command import TypedCommand
from hasteward.domain.events import StepDone
from hasteward_commands.inference.clusters import apply_cluster_table, assume_only_cluster
from hasteward_commands.inference.discovery import (
    apply_declared_options,
    assume_namespace,
    assume_policy_repository,
    has_table,
)
from hasteward_commands.inference.repositories import (
    RESTIC_VARIABLES,
    with_default_repository,
    with_repository,
)


def complete(command: TypedCommand) -> None:
    """Fill in the cluster, namespace, repository and options that the user has not typed.

    They come from Kubernetes, the tags of a named snapshot, and the tables of the configuration file.
    """
    session = command.session
    if not command.asked.verb.cluster_is_filter:
        _infer_from_cluster(command)
    has_cluster = "cluster" in session.settings and session.settings.text("cluster")
    lists_clusters = not has_cluster or command.asked.verb.cluster_is_filter
    # suggested commands repeat the repository's name, not the values of its table
    session.console.suggest = Suggester(session.settings, session, lists_clusters)
    if "backups_path" in session.settings:
        session.use(with_repository(with_default_repository(command)))
        location = session.settings.resolved("backups_path")
        if location.place in RESTIC_VARIABLES:
            session.journal.emit(StepDone("repository", f"{location.shown}, from {location.place}"))


def _infer_from_cluster(command: TypedCommand) -> None:
    """Find the cluster that the command works on, and fill in the settings that follow from it."""
    session = command.session
    without_table = may_be_in_kubernetes(session) and not has_table(session)
    if without_table:
        assume_namespace(command)
        assume_policy_repository(command)  # first, because a snapshot's id is looked up there
    if command.ids or (command.asked.verb.backups_only and not command.needs_cluster):
        from hasteward_commands.inference.snapshots import assume_from_snapshot

        assume_from_snapshot(command)
    if command.needs_cluster or ("cluster" in session.settings and session.settings.text("cluster")):
        if command.omits("cluster"):
            assume_only_cluster(command)
        # a cluster that only its snapshot describes has no table, even if one has its name
        is_from_snapshot = command.assumed.get("engine") and command.assumed.get("cluster")
        if session.settings.text("cluster") and not is_from_snapshot:
            apply_cluster_table(command.in_full, session, command.environ)
    if without_table and may_be_in_kubernetes(session):
        apply_declared_options(command)
    elif may_be_in_kubernetes(session):
        assume_policy_repository(command)  # only now has the table said where the cluster is
