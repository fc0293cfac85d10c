"""Compares the rows of a snapshot with the live cluster, or with a second backup."""

from __future__ import annotations

from hasteward import (
    ClusterRef,
    CompareOptions,
    DumpOptions,
    DumpProof,
    DumpSink,
    EngineContext,
    RestoreSource,
    RowComparison,
    Selection,
)
from hasteward_galera.analyse.analysis import analyse
from hasteward_galera.analyse.components import synced_members
from hasteward_galera.collect.login import require_password
from hasteward_galera.collect.replication import on_primary
from hasteward_galera.collect.triage import collect, read_cluster
from hasteward_galera.dump.member_choice import choose_member
from hasteward_galera.dump.run import dump
from hasteward_galera.resources import pod_of
from hasteward_sql import mysql
from hasteward_sql.mysql import compare_backups, compare_with_server


def compare_rows(
    context: EngineContext, cluster: ClusterRef, source: RestoreSource, options: CompareOptions
) -> RowComparison:
    """Compare a backup's rows with a second backup (`options.against`) or with the live cluster.

    The live rows come from the member that a backup would read.
    """
    if options.against is not None:
        return compare_backups(context, source, options)

    def dump_selection(sink: DumpSink, selection: Selection) -> DumpProof:
        return dump(context, cluster, sink, DumpOptions(selection=selection))

    return compare_with_server(context, _server_for_script(context, cluster), source, options, dump_selection)


def _server_for_script(context: EngineContext, cluster: ClusterRef) -> mysql.Server:
    """Connect to the server that the comparison's SQL script is meant for: the primary, if it is healthy.

    On another member, the application's writes could abort the script.
    """
    facts = read_cluster(context, cluster)
    if not facts.galera:
        _, server = on_primary(context, cluster, facts, writes=False)
        return server
    evidence = collect(context, cluster, facts)
    analysis = analyse(evidence)
    name = choose_member(cluster, evidence, analysis, None).member
    component = analysis.verdict.component
    synced = synced_members(evidence)
    if component and facts.primary in component.members and facts.primary in synced:
        name = facts.primary
    password = require_password(context, cluster, facts)
    return mysql.connect(context, pod_of(cluster, name), user="root", password=password)
