"""Chooses the member whose rows are compared with a snapshot."""

from __future__ import annotations

from hasteward import ClusterRef, CompareOptions, EngineContext, RestoreSource, RowComparison
from hasteward_cnpg.analyse.analysis import analyse
from hasteward_cnpg.analyse.members import server_of
from hasteward_cnpg.collect.login import login_of
from hasteward_cnpg.collect.triage import collect
from hasteward_cnpg.dump.choose import choose, primary_instead
from hasteward_cnpg.dump.run import source_of
from hasteward_cnpg.resources import pod_of
from hasteward_sql.postgresql import compare_snapshots, compare_with_live


def compare_rows(
    context: EngineContext, cluster: ClusterRef, source: RestoreSource, options: CompareOptions
) -> RowComparison:
    """Compare the rows of a snapshot with a second snapshot (`options.against`) or with the live cluster.

    Live rows come from the primary if it can be read, and otherwise from the member that a backup would use.
    """
    if options.against is not None:
        # Two snapshots are compared without reading the cluster, so the primary's name is unknown. The login
        # names the -rw Service instead, which kubectl exec resolves to the primary.
        service = login_of(pod_of(cluster, f"service/{cluster.name}-rw"))
        return compare_snapshots(context, service, source, options)
    evidence = collect(context, cluster)
    analysis = analyse(evidence)
    choice = choose(context, cluster, evidence, analysis, None)
    if choice.server.in_recovery and server_of(evidence.member(analysis.primary)) is not None:
        choice = primary_instead(context, cluster, evidence, analysis, "a replica lacks the latest writes")
    return compare_with_live(context, source_of(cluster, analysis, choice), source, options)
