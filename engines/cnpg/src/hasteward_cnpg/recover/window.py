"""The archive of a Cluster, and the moments that it can be recovered to."""

from __future__ import annotations

from dataclasses import replace
from datetime import datetime

from hasteward import (
    ApiForbidden,
    ApiNotFound,
    ClusterRef,
    EngineContext,
    Json,
    Known,
    RecoveryWindow,
    Refused,
    RunFailed,
    attempt,
    short,
)
from hasteward_cnpg.collect import cluster_body
from hasteward_cnpg.collect.login import login_of
from hasteward_cnpg.facts.archive import (
    Archive,
    archive_of,
    base_backups,
    first_point,
    since_first,
    without_other_servers,
)
from hasteward_cnpg.facts.objects import mapping, parse_cluster
from hasteward_cnpg.resources import BACKUPS, OBJECT_STORES, pod_of
from hasteward_sql.postgresql.recovery.history import BaseBackup, in_utc
from hasteward_sql.postgresql.recovery.live import WalState, read_wal_state


def require_archive(cluster: ClusterRef, body: Json) -> Archive:
    """Raises Refused if there is none."""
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
            hint=f"create it again; kubectl get objectstores.barmancloud.cnpg.io -n {cluster.namespace}",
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
    """Return the base backups, oldest first and at least one. `archive` is read unless it is given."""
    archive = archive or with_store(context, cluster, require_archive(cluster, body))
    try:
        objects, forbidden = context.kubernetes.list(BACKUPS, cluster.namespace), None
    except ApiForbidden as error:
        objects, forbidden = [], error
    first = first_point(body, archive, objects)
    if archive.store_body:
        first = mapping(archive.windows.get(archive.server)).get("firstRecoverabilityPoint")
    if forbidden and not first:
        raise forbidden
    backups = without_other_servers(base_backups(body, archive, objects), archive)
    if usable := since_first(live.history.usable(backups) if live else backups, first):
        return usable
    raise Refused(
        f"{archive} has no completed base backup that leads to the present data",
        hint=f"hasteward backup {cluster.flags} --method native",
        code="recovery.no_base_backup",
    )


def window(context: EngineContext, cluster: ClusterRef) -> RecoveryWindow:
    """Up to now while the archiver works, because a recovery has it save the newest WAL."""
    body = cluster_body(context, cluster)
    archive, primary = require_archive(cluster, body), pod_of(cluster, parse_cluster(body).current_primary)
    state = attempt("the primary", lambda: read_wal_state(short(context), login_of(primary)))
    live = state.value if isinstance(state, Known) else None
    backups = usable_backups(context, cluster, body, live)
    # Backup objects outlive a deleted Cluster. A recovery may still try them, because it proves its result.
    if backups[-1].ended < datetime.fromisoformat(body["metadata"]["creationTimestamp"]):
        raise Refused(
            "the known base backups are older than this Cluster, and may be of an earlier one of that name",
            hint=f"hasteward backup {cluster.flags} --method native",
            code="recovery.no_base_backup",
        )
    earliest = backups[0].earliest
    begins = f"{archive} begins at {in_utc(earliest)}"
    if not live:
        raise RunFailed(f"{begins}, but no primary tells where it ends", code="recovery.window")
    if live.failing:
        end = f", and has nothing after {in_utc(live.archived)}" if live.archived else ""
        raise Refused(
            f"archiving fails, so recent moments are missing; {begins}{end}",
            hint=f"kubectl logs {primary.name} -n {cluster.namespace} --all-containers",
            code="recovery.archiver",
        )
    return RecoveryWindow(str(archive), earliest, live.now)
