"""The archive of a Cluster, and the moments that it can be recovered to."""

from __future__ import annotations

import contextlib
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
from hasteward_cnpg.facts.archive import Archive, archive_of, base_backups, first_point, since_first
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


def usable_backups(
    context: EngineContext, cluster: ClusterRef, body: Json, live: WalState | None
) -> list[BaseBackup]:
    """Oldest first, and at least one."""
    api, archive = context.kubernetes, require_archive(cluster, body)
    try:
        objects, forbidden = api.list(BACKUPS, cluster.namespace), None
    except ApiForbidden as error:
        objects, forbidden = [], error
    first = first_point(body, archive, objects)
    if archive.store:
        with contextlib.suppress(ApiForbidden, ApiNotFound):
            status = mapping(api.get(OBJECT_STORES, cluster.namespace, archive.store).get("status"))
            windows = mapping(status.get("serverRecoveryWindow"))
            first = mapping(windows.get(archive.server)).get("firstRecoverabilityPoint")
    if forbidden and not first:
        raise forbidden
    backups = base_backups(body, archive, objects)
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
