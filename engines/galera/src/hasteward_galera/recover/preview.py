"""The gates of the restore that follows a recovery, checked before the recovery's plan is confirmed."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from functools import partial

from hasteward import ClusterRef, EngineContext, Plan, RestoreOptions, RestoreSource
from hasteward_galera.analyse.analysis import analyse
from hasteward_galera.collect.login import require_password
from hasteward_galera.collect.replication import on_primary
from hasteward_galera.collect.triage import collect, read_cluster
from hasteward_galera.resources import pod_of
from hasteward_galera.restore.preconditions import check_space, find_target
from hasteward_sql import mysql
from hasteward_sql.mysql import RestorePreview, catalog_of, check_replicated, entries_of, preview


def restore_preview(context: EngineContext, cluster: ClusterRef, asked: RestoreOptions) -> RestorePreview:
    """Raise Refused unless the cluster can take a restore. Return the checks that depend on the backup."""
    facts = read_cluster(context, cluster)
    if not facts.galera:
        _, primary = on_primary(context, cluster, facts, writes=True)
        return partial(preview, context, cluster, primary)
    evidence = collect(context, cluster, facts)
    target = find_target(cluster, evidence, analyse(evidence), asked)
    password = require_password(context, cluster, facts)
    server = mysql.connect(context, pod_of(cluster, target.member), user="root", password=password)

    def preview_on_members(source: RestoreSource, options: RestoreOptions, *, schemas: Sequence[str]) -> Plan:
        notes = list(target.notes)
        # The backup stands in for the recovered data, as far as it has that already.
        backed_up = catalog_of(source.manifest)["schemas"]
        known = tuple(
            name
            for name in schemas
            if name in backed_up and (not options.table or options.table in backed_up[name]["tables"])
        )
        if known:
            estimate = replace(options, databases=known)
            check_space(cluster, evidence, target, source.manifest, estimate)
            notes += check_replicated(entries_of(source.manifest, estimate), options)
        plan = preview(context, cluster, server, source, options, schemas=schemas, grouped=True)
        return replace(plan, notes=(*notes, *plan.notes))

    return preview_on_members
