"""Dumps the least loaded Synced member, and records its position before and after.

The member is not desynced for it: a killed run would leave it so, and a dump in one transaction does not
block writes.
"""

from __future__ import annotations

from dataclasses import replace

from hasteward import (
    ClusterRef,
    DumpOptions,
    DumpProof,
    DumpSink,
    EngineContext,
    Gap,
    Known,
    RunFailed,
    SourceLost,
    Unproven,
    noted,
    why_not,
)
from hasteward_galera.analyse import analyse
from hasteward_galera.collect import collect, read_cluster, read_server
from hasteward_galera.collect.login import require_password
from hasteward_galera.collect.replication import on_member, on_primary, other_members
from hasteward_galera.dump.choose import Chosen, choose_member
from hasteward_galera.evidence import ClusterFacts, ServerFacts
from hasteward_galera.resources import pod_of
from hasteward_sql import mysql
from hasteward_sql.mysql.events import read_events
from hasteward_sql.mysql.manifest import may_have_events
from hasteward_sql.mysql.sequences import read_next_values

#: a server answers so while it is outside of the Primary component
_NOT_READY = "WSREP has not yet prepared node"


def dump(context: EngineContext, cluster: ClusterRef, sink: DumpSink, options: DumpOptions) -> DumpProof:
    """Show the plan, dump, and verify that the member stayed in one component."""
    if not (facts := read_cluster(context, cluster)).galera:
        return _without_galera(context, cluster, facts, sink, options)
    evidence = collect(context, cluster)
    chosen = choose_member(cluster, evidence, analyse(evidence), options.instance)
    root_password = require_password(context, cluster, evidence.cluster)
    if chosen.doubt:
        context.reporter.emit(Gap("dump.uncompared", chosen.doubt, hint=f"hasteward triage {cluster.flags}"))
    try:
        server = mysql.connect(context, pod_of(cluster, chosen.member), user="root", password=root_password)
        proof = mysql.dump(
            noted(context, chosen.notes),
            cluster,
            server,
            sink,
            options.selection,
            flag_incomplete=options.flag_incomplete,
            announce=options.announce,
        )
        proof = _with_others(context, proof, server, other_members(cluster, facts, server))
    except (RunFailed, Unproven) as error:
        # a member that leaves ends the dump with any error, which is then not the cause
        now = read_server(context, cluster, chosen.member, root_password)
        refused = "it refused queries" if _NOT_READY in error.message else ""
        if isinstance(now, Known):
            how = _change(chosen.server, now.value) or refused
        else:
            how = "its server no longer answers"
        if not how:
            raise
        raise _left(cluster, chosen.member, how) from error
    proof = replace(proof, member=chosen.member)
    if proof.planned_only:
        return proof
    before, after = chosen.server, _after(context, cluster, chosen, root_password)
    positions = {"uuid": before.uuid, "first": before.seqno, "last": after.seqno}
    return replace(proof, catalog=proof.catalog | {"wsrep": positions})


def _without_galera(
    context: EngineContext, cluster: ClusterRef, facts: ClusterFacts, sink: DumpSink, options: DumpOptions
) -> DumpProof:
    """Dump the primary. A replica may be behind."""
    if options.instance is None:
        context, server = on_primary(context, cluster, facts, writes=False)
    else:
        server = on_member(context, cluster, facts, options.instance)
    proof = mysql.dump(
        context,
        cluster,
        server,
        sink,
        options.selection,
        flag_incomplete=options.flag_incomplete,
        announce=options.announce,
    )
    proof = _with_others(context, proof, server, other_members(cluster, facts, server))
    if not proof.planned_only:
        context.check_lease()
    return replace(proof, member=proof.member.rpartition("/")[2])


def _with_others(
    context: EngineContext, proof: DumpProof, server: mysql.Server, others: list[mysql.Server]
) -> DumpProof:
    """The dump of one member tells neither which events are enabled nor how far the sequences have got."""
    catalog, entries = dict(proof.catalog), proof.catalog.get("schemas", {}).items()
    if names := [name for name, entry in entries if may_have_events(entry)]:
        enabled = read_events(context, server, others).enabled
        catalog["events"] = {name: enabled.get(name, {}) for name in names}
    sequences = [(schema, name) for schema, entry in entries for name in entry.get("sequences", ())]
    if server.galera and sequences:
        catalog["next_values"] = read_next_values(context, [server, *others], sequences)
    return replace(proof, catalog=catalog)


def _after(context: EngineContext, cluster: ClusterRef, chosen: Chosen, root_password: str) -> ServerFacts:
    """The server after the dump. Raises SourceLost if it left its component or joined another."""
    found = read_server(context, cluster, chosen.member, root_password)
    if not isinstance(found, Known):
        raise SourceLost(
            f"the position of {chosen.member} after the dump could not be read: {why_not(found)}",
            hint="nothing was saved; run the same command again",
            code="dump.position",
        )
    if how := _change(chosen.server, found.value):
        raise _left(cluster, chosen.member, how)
    return found.value


def _change(before: ServerFacts, after: ServerFacts) -> str:
    """What shows that a server is no longer where it was; "" if nothing does."""
    if after.primary != before.primary:
        return f"it is {'Primary' if after.primary else 'non-Primary'} now"
    if after.uuid != before.uuid or after.seqno < before.seqno:
        return f"{before.uuid[:8]}:{before.seqno} before, {after.uuid[:8]}:{after.seqno} after"
    return "its server has joined anew" if after.node != before.node else ""


def _left(cluster: ClusterRef, member: str, how: str) -> SourceLost:
    return SourceLost(
        f"{member} left its component while it was dumped ({how})", hint=f"hasteward triage {cluster.flags}"
    )
