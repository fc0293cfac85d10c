"""The archive of a Cluster, and the moments that it can be recovered to."""

from __future__ import annotations

from dataclasses import replace
from datetime import datetime

from hasteward import (
    ApiForbidden,
    ApiNotFound,
    ClusterRef,
    EngineContext,
    Hint,
    Json,
    Known,
    Reading,
    RecoveryWindow,
    Refused,
    RunFailed,
    Suggestion,
    Unread,
    attempt,
    kubectl,
    short,
)
from hasteward_cnpg.collect.login import login_of
from hasteward_cnpg.collect.triage import cluster_body
from hasteward_cnpg.facts.archive import (
    Archive,
    archive_of,
    base_backups,
    first_recoverability_point,
    retained_backups,
    without_other_servers,
)
from hasteward_cnpg.facts.objects import mapping, parse_cluster
from hasteward_cnpg.resources import BACKUPS, DATA_DIRECTORY, OBJECT_STORES, pod_of
from hasteward_sql.postgresql import BaseBackup, WalState, in_utc, read_archived_until, read_wal_state


def require_archive(cluster: ClusterRef, body: Json) -> Archive:
    """Return the WAL archive that the Cluster object `body` declares. Raise Refused if it has none."""
    if archive := archive_of(body):
        return archive
    raise Refused(
        f"cluster {cluster.namespace}/{cluster.name} archives no WAL with Barman Cloud",
        hint="add the Barman Cloud plugin to spec.plugins of the Cluster, or spec.backup.barmanObjectStore",
        code="recovery.off",
    )


def with_store(context: EngineContext, cluster: ClusterRef, archive: Archive) -> Archive:
    """Return the archive with the plugin's ObjectStore, if there is one and the caller may read it."""
    if not archive.store:
        return archive
    try:
        store = context.kubernetes.get(OBJECT_STORES, cluster.namespace, archive.store)
    except ApiForbidden:
        return archive
    except ApiNotFound as error:
        raise Refused(
            f"ObjectStore {archive.store}, which says where the archive is, does not exist",
            hint=Hint(
                "create it again; ", kubectl(f"get objectstores.barmancloud.cnpg.io -n {cluster.namespace}")
            ),
            code="recovery.archive",
        ) from error
    return replace(archive, store_body=store)


def usable_backups(
    context: EngineContext,
    cluster: ClusterRef,
    body: Json,
    live: WalState | None,
    archive: Archive | None = None,
) -> list[BaseBackup]:
    """Return the base backups from which the cluster can be recovered, oldest first; Refused if there is
    none.

    Backups of other servers, backups before the first recoverability point, and backups off the history of
    the `live` primary are left out. If that point is known, the permission to list Backups is not needed.
    `archive` is read unless it is given.
    """
    archive = archive or with_store(context, cluster, require_archive(cluster, body))
    forbidden = None
    try:
        backup_objects = context.kubernetes.list(BACKUPS, cluster.namespace)
    except ApiForbidden as error:
        backup_objects = []
        forbidden = error
    first_recoverable = first_recoverability_point(body, archive, backup_objects)
    if archive.store_body:
        first_recoverable = mapping(archive.windows.get(archive.server)).get("firstRecoverabilityPoint")
    if forbidden and not first_recoverable:
        raise forbidden
    backups = without_other_servers(base_backups(body, archive, backup_objects), archive)
    on_history = live.history.usable(backups) if live else backups
    if usable := retained_backups(on_history, first_recoverable):
        return usable
    raise Refused(
        f"{archive} has no completed base backup that leads to the present data",
        hint=Suggestion("backup", cluster.flags, method="native"),
        code="recovery.no_base_backup",
    )


def window(context: EngineContext, cluster: ClusterRef, *, monitoring: bool = False) -> RecoveryWindow:
    """Return the period to which the cluster can be recovered: from its oldest usable base backup until now.

    The period reaches the present because a recovery first has the primary archive its newest WAL. So it is
    an error if archiving fails or no primary answers. With `monitoring` it is not: triage reports both, and
    tolerates an archiver that only retries.
    """
    body = cluster_body(context, cluster)
    archive = require_archive(cluster, body)
    primary = pod_of(cluster, parse_cluster(body).current_primary)
    state = attempt("the primary", lambda: read_wal_state(short(context), login_of(primary)))
    live = state.value if isinstance(state, Known) else None
    backups = usable_backups(context, cluster, body, live)
    # Backup objects outlive a deleted Cluster. A recovery may still try them, because it proves its result.
    if backups[-1].ended < datetime.fromisoformat(body["metadata"]["creationTimestamp"]):
        raise Refused(
            "the known base backups are older than this Cluster, and may be of an earlier one of that name",
            hint=Suggestion("backup", cluster.flags, method="native"),
            code="recovery.no_base_backup",
        )
    earliest = backups[0].earliest
    archived: Reading[datetime] = Unread("its end is unknown without a primary")
    if live:
        place = login_of(primary).place
        archived = read_archived_until(short(context), live, place=place, directory=DATA_DIRECTORY)
    latest = live.now if live else earliest
    period = RecoveryWindow(str(archive), earliest, latest, archived=archived, is_archive_on_server=False)
    if monitoring:
        return period
    begins = f"{archive} begins at {in_utc(earliest)}"
    if not live:
        raise RunFailed(f"{begins}, but its end is unknown without a primary", code="recovery.window")
    if live.failing:
        end = f", and has nothing after {in_utc(live.archived)}" if live.archived else ""
        raise Refused(
            f"archiving fails, so recent moments are missing; {begins}{end}",
            hint=kubectl(f"logs {primary.name} -n {cluster.namespace} --all-containers"),
            code="recovery.archiver",
        )
    return period
