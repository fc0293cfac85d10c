"""Checks other objects that refer to the restored databases: refuses if they would undo the restore."""

from __future__ import annotations

from collections.abc import Sequence

from hasteward import ClusterRef, EngineContext, Forbidden, Hint, Known, Refused, Unread, kubectl
from hasteward_cnpg.collect.related_objects import read_related_objects
from hasteward_cnpg.facts.related_objects import RelatedObject, RelatedObjects


def check_related_objects(context: EngineContext, cluster: ClusterRef, names: Sequence[str]) -> list[str]:
    """Check the objects that refer to the databases `names`, and return notes on them for the restore's plan.

    Raise Refused if the operator would drop the restored databases or write into them, or if that is unknown.
    """
    match read_related_objects(context, cluster):
        case Forbidden(reason):
            raise Refused(
                f"{reason}; a restore must know them, because the operator may undo it",
                hint="grant list on poolers, databases, publications and subscriptions of postgresql.cnpg.io"
                " (the Role in docs/operate/security.md)",
                code="restore.surroundings_unread",
            )
        case Unread(reason):
            raise Refused(
                f"{reason}; a restore must know them, because the operator may undo it",
                hint="run the same command again once the API server answers",
                code="restore.surroundings_unread",
            )
        case Known(related):
            _check_not_replica_cluster(cluster, related)
            _check_declared(cluster, related, names)
            return _notes(cluster, related, names)


def _check_not_replica_cluster(cluster: ClusterRef, related: RelatedObjects) -> None:
    """Refuse a restore into a replica cluster, which is read-only."""
    if related.source is not None:
        raise Refused(
            f"{cluster.namespace}/{cluster.name} is a replica cluster: its data comes from {related.source},"
            " so it cannot be written to",
            hint="restore into that cluster, or promote this one first (spec.replica)"
            ", after which it no longer follows its source",
            code="restore.replica_cluster",
        )


def _check_declared(cluster: ClusterRef, related: RelatedObjects, names: Sequence[str]) -> None:
    """Raise Refused if a Database or Subscription object would make the operator undo the restore."""
    for item in related.databases:
        if item.target in names and not item.wanted:
            raise Refused(
                f"Database object {item.name} declares that database {item.target} must not exist:"
                " the operator would drop the restored database when it next applies the object",
                hint=Hint(
                    _delete_command("databases", item, cluster),
                    "\nwith databaseReclaimPolicy: delete, that also drops a live database of this name",
                ),
                code="restore.declared_absent",
            )
    for item in related.subscriptions:
        if item.database in names and item.wanted:
            raise Refused(
                f"Subscription object {item.name} declares subscription {item.target} in database"
                f" {item.database}: when the operator next applies the object, it would create the"
                " subscription again, whose initial copy would write into the restored database",
                hint=Hint(
                    _delete_command("subscriptions", item, cluster), "; create it again after the restore"
                ),
                code="restore.declared_subscription",
            )


def _delete_command(plural: str, item: RelatedObject, cluster: ClusterRef) -> str:
    return kubectl(f"delete {plural}.postgresql.cnpg.io {item.name} -n {cluster.namespace}")


def _reapply_command(plural: str, item: RelatedObject, cluster: ClusterRef) -> str:
    """Return the command that makes the operator apply a declarative object again.

    The operator skips an object whose generation it has observed, so the command resets that. Deleting and
    recreating the object instead could drop the database.
    """
    return kubectl(
        f"patch {plural}.postgresql.cnpg.io {item.name} -n {cluster.namespace} --subresource status"
        ' --type merge -p \'{"status":{"observedGeneration":0}}\''
    )


def _notes(cluster: ClusterRef, related: RelatedObjects, names: Sequence[str]) -> list[str]:
    """Return notes for the plan on how restoring the databases `names` affects the related objects."""
    notes: list[str] = [
        Hint(
            f"Database object {item.name} declares database {item.target}: the operator does not apply"
            " its owner, settings, schemas and extensions again until the object changes. To have them"
            " applied, run afterwards: ",
            _reapply_command("databases", item, cluster),
        )
        for item in related.databases
        if item.target in names
    ]
    notes += [
        Hint(
            f"Publication object {item.name} declares publication {item.target} in database"
            f" {item.database}: its subscribers must recreate their subscriptions, because replication"
            " slots are not restored. To have it applied again, run afterwards: ",
            _reapply_command("publications", item, cluster),
        )
        for item in related.publications
        if item.database in names
    ]
    if related.poolers:
        poolers = ", ".join(item.name for item in related.poolers)
        notes.append(
            f"clients of pooler {poolers} lose their sessions at the swap like all others, and reach the"
            " restored databases afterwards"
        )
    notes += [
        f"{keeper} manages the Cluster object {cluster.name}: it restores the roles and databases declared"
        " there"
        for keeper in related.keepers
    ]
    return notes
