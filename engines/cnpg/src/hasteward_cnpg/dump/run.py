"""The flow of a dump."""

from __future__ import annotations

from typing import Any

from hasteward import (
    ClusterRef,
    DumpOptions,
    DumpProof,
    DumpSink,
    EngineContext,
    Hint,
    Known,
    SectionWriter,
    Suggestion,
    Warned,
)
from hasteward_cnpg.analyse.analysis import Analysis, analyse
from hasteward_cnpg.analyse.members import server_of
from hasteward_cnpg.collect.login import login_of
from hasteward_cnpg.collect.triage import collect
from hasteward_cnpg.dump.choose import ChosenMember, choose, primary_instead, staleness_gaps
from hasteward_cnpg.evidence.cluster import Evidence
from hasteward_cnpg.plan.dump import dump_plan
from hasteward_cnpg.resources import pod_of
from hasteward_sql.postgresql import (
    DamagedTableError,
    Release,
    Source,
    read_globals,
    select,
    unlogged_tables,
    write,
)


def dump(context: EngineContext, cluster: ClusterRef, sink: DumpSink, options: DumpOptions) -> DumpProof:
    """Choose a member, show the plan, and write every section to `sink`."""
    evidence = collect(context, cluster)
    analysis = analyse(evidence)
    choice = choose(context, cluster, evidence, analysis, options.instance)
    login = login_of(pod_of(cluster, choice.member))
    server_globals = read_globals(context, login)
    release = Release(choice.server.version, choice.server.version_number)
    databases = select(
        context, login, release.major, server_globals, options.selection, expected=options.expected
    )
    unlogged: list[str] = []
    if choice.server.in_recovery:
        unlogged = unlogged_tables(context, login, databases.names, databases.excludes)
    if unlogged and options.instance is None:
        because = f"only it has the rows of unlogged tables ({', '.join(unlogged)})"
        choice = primary_instead(context, cluster, evidence, analysis, because)
    for gap in staleness_gaps(cluster, evidence, analysis, choice, context.clock.now()):
        context.reporter.emit(gap)
    plan = dump_plan(
        cluster,
        member=choice.member,
        why=choice.why,
        databases=databases.sizes,
        excluded=databases.excluded,
        doubt=analysis.doubt,
    )
    options.announce(databases.names)
    if not context.approve(plan):
        return DumpProof(choice.member, choice.server.version, (), planned_only=True)
    if databases.incomplete:
        options.flag_incomplete(databases.incomplete)
    source = source_of(cluster, analysis, choice)
    # Damage is usually of one member's files, so the primary may have a sound copy of a replica's table.
    has_other_copy = (
        options.instance is None
        and choice.server.in_recovery
        and server_of(evidence.member(analysis.primary)) is not None
    )
    try:
        writer, catalog = write(
            context, source, sink, server_globals, databases, unlogged=unlogged, salvage=not has_other_copy
        )
    except DamagedTableError as error:
        if not SectionWriter(context, sink, server_globals.algorithm).restart():
            raise
        replica = choice.member
        context.reporter.emit(Warned("dump.again", f"the dump begins again on the primary; {error.message}"))
        choice = primary_instead(context, cluster, evidence, analysis, f"{replica} cannot read a table")
        source = source_of(cluster, analysis, choice)
        writer, catalog = write(context, source, sink, server_globals, databases, salvage=True)
        if error.table not in catalog.get("without_rows", {}).get(error.database, ()):
            context.reporter.emit(_damaged_replica_warning(cluster, replica))
    return DumpProof(
        choice.member, choice.server.version, writer.sections, catalog | _position(evidence, choice)
    )


def _damaged_replica_warning(cluster: ClusterRef, replica: str) -> Warned:
    ordinal = replica.rpartition("-")[2]
    return Warned(
        "dump.damaged_member",
        Hint(
            f"{replica} has a damaged table that is sound on the primary, and a failover to it would"
            " lose that table; to clone it again: ",
            Suggestion("repair", cluster.flags, instance=ordinal, force=True),
        ),
    )


def source_of(cluster: ClusterRef, analysis: Analysis, choice: ChosenMember) -> Source:
    """Describe the chosen member as the source of a dump: its login, version, role and memory limit."""
    return Source(
        login_of(pod_of(cluster, choice.member)),
        Release(choice.server.version, choice.server.version_number),
        in_recovery=choice.server.in_recovery,
        primary=login_of(pod_of(cluster, analysis.primary)) if analysis.primary else None,
        memory_limit=choice.memory_limit,
        # where hints tell the user to change a setting of the server
        parameters="spec.postgresql.parameters",
    )


def _position(evidence: Evidence, choice: ChosenMember) -> dict[str, Any]:
    """Return the primary's name and the dumped member's timeline and LSN before the dump, for the
    manifest.
    """
    primary = evidence.cluster.value.current_primary if isinstance(evidence.cluster, Known) else ""
    position = choice.server.replayed if choice.server.in_recovery else choice.server.current
    return {"primary": primary, "timeline": choice.server.timeline, "lsn": str(position)}
