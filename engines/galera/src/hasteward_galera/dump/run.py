"""The flow of a dump."""

from __future__ import annotations

from dataclasses import replace

from hasteward import (
    PODS,
    Absent,
    ClusterRef,
    ConnectionLost,
    DependencyError,
    DumpOptions,
    DumpProof,
    DumpSink,
    EngineContext,
    Gap,
    HastewardError,
    Known,
    RunFailed,
    SourceLost,
    Suggestion,
    Unproven,
    noted,
    why_not,
)
from hasteward_galera.analyse.analysis import analyse
from hasteward_galera.analyse.components import pod_is_being_replaced
from hasteward_galera.collect.login import require_password
from hasteward_galera.collect.replication import on_member, on_primary, other_members
from hasteward_galera.collect.triage import collect, read_cluster, read_server
from hasteward_galera.dump.member_choice import ChosenMember, choose_member
from hasteward_galera.evidence import ClusterFacts, ServerFacts
from hasteward_galera.resources import pod_of
from hasteward_sql import mysql
from hasteward_sql.mysql import may_have_events, read_events, read_next_values

#: a server's error for any query while it is outside the Primary component
_NOT_READY = "WSREP has not yet prepared node"


def dump(context: EngineContext, cluster: ClusterRef, sink: DumpSink, options: DumpOptions) -> DumpProof:
    """Dump one member to `sink`, and record its Galera position before and after.

    Raise SourceLost if the member left its Primary component meanwhile.
    """
    facts = read_cluster(context, cluster)
    if not facts.galera:
        return _dump_without_galera(context, cluster, facts, sink, options)
    root_password = require_password(context, cluster, facts)
    evidence = collect(context, cluster)
    chosen = choose_member(cluster, evidence, analyse(evidence), options.instance)
    if chosen.doubt:
        context.reporter.emit(Gap("dump.uncompared", chosen.doubt, hint=Suggestion("triage", cluster.flags)))
    try:
        server = mysql.connect(context, pod_of(cluster, chosen.member), user="root", password=root_password)
        mysql.catch_up(context, server)
        proof = mysql.dump(
            noted(context, chosen.notes),
            cluster,
            server,
            sink,
            options.selection,
            flag_incomplete=options.flag_incomplete,
            announce=options.announce,
        )
        proof = _add_cluster_wide_state(context, proof, server, other_members(cluster, facts, server))
    except (RunFailed, Unproven) as error:
        # The others may crash on the same table, because a state transfer copies damaged files too. A second
        # crash before this member is back would cost the quorum, so the backup is left to its retry.
        if isinstance(error, ConnectionLost) and not _is_being_replaced(context, cluster, chosen.member):
            raise
        # If the member has left its component, the error is only a symptom of that.
        now = read_server(context, cluster, chosen.member, root_password)
        refused = "it refused queries" if _NOT_READY in error.message else ""
        if isinstance(now, Known):
            how = _membership_change(chosen.server, now.value) or refused
        else:
            _require_api_server(context, cluster, chosen.member)
            how = "its server no longer answers"
        if not how:
            raise
        raise _left_component_error(cluster, chosen.member, how) from error
    proof = replace(proof, member=chosen.member)
    if proof.planned_only:
        return proof
    before = chosen.server
    after = _read_state_after_dump(context, cluster, chosen, root_password)
    positions = {"uuid": before.uuid, "first": before.seqno, "last": after.seqno}
    return replace(proof, catalog=proof.catalog | {"wsrep": positions})


def _require_api_server(context: EngineContext, cluster: ClusterRef, member: str) -> None:
    """Raise an error if the API server is lost, so that a member is not blamed for its silence."""
    try:
        context.kubernetes.get(PODS, cluster.namespace, member)
    except HastewardError as error:
        # Any other error is an answer, for example that the pod is gone.
        if isinstance(error, DependencyError) and error.retryable:
            raise


def _is_being_replaced(context: EngineContext, cluster: ClusterRef, name: str) -> bool:
    """Return whether the member's pod was deleted, as in an update, so that its server has not crashed."""
    member = collect(context, cluster).member(name)
    return member is not None and (isinstance(member.pod, Absent) or pod_is_being_replaced(member))


def _dump_without_galera(
    context: EngineContext, cluster: ClusterRef, facts: ClusterFacts, sink: DumpSink, options: DumpOptions
) -> DumpProof:
    """Dump a MariaDB without Galera: the requested member, or else the primary, since replicas may lag."""
    if options.instance is None:
        context, server = on_primary(context, cluster, facts, writes=False)
    else:
        server = on_member(context, cluster, facts, options.instance)
    seconds = context.options.get("table_lock_seconds")
    proof = mysql.dump(
        context,
        cluster,
        server,
        sink,
        options.selection,
        flag_incomplete=options.flag_incomplete,
        announce=options.announce,
        table_lock_seconds=seconds if isinstance(seconds, int) else None,
    )
    proof = _add_cluster_wide_state(context, proof, server, other_members(cluster, facts, server))
    # After `on_primary`, check_lease also raises if the primary has changed during the dump.
    if not proof.planned_only:
        context.check_lease()
    # Keep only the pod's name, without its namespace.
    return replace(proof, member=proof.member.rpartition("/")[2])


def _add_cluster_wide_state(
    context: EngineContext, proof: DumpProof, server: mysql.Server, others: list[mysql.Server]
) -> DumpProof:
    """Add to the proof's catalog which events are enabled and how far the sequences have advanced.

    The dump of one member shows neither, so the `others` are queried too.
    """
    catalog = dict(proof.catalog)
    schemas = proof.catalog.get("schemas", {})
    with_events = [schema for schema, entry in schemas.items() if may_have_events(entry)]
    if with_events:
        enabled = read_events(context, server, others).enabled
        catalog["events"] = {schema: enabled.get(schema, {}) for schema in with_events}
    sequences = []
    for schema, entry in schemas.items():
        sequences += [(schema, name) for name in entry.get("sequences", ())]
    if server.galera and sequences:
        catalog["next_values"] = read_next_values(context, [server, *others], sequences)
    return replace(proof, catalog=catalog)


def _read_state_after_dump(
    context: EngineContext, cluster: ClusterRef, chosen: ChosenMember, root_password: str
) -> ServerFacts:
    """Read the server's state after the dump. Raise SourceLost unless it has stayed in its component."""
    server = read_server(context, cluster, chosen.member, root_password)
    if not isinstance(server, Known):
        _require_api_server(context, cluster, chosen.member)
        raise SourceLost(
            f"the position of {chosen.member} after the dump could not be read: {why_not(server)}",
            hint="nothing was saved; run the same command again",
            code="dump.position",
        )
    if how := _membership_change(chosen.server, server.value):
        raise _left_component_error(cluster, chosen.member, how)
    return server.value


def _membership_change(before: ServerFacts, after: ServerFacts) -> str:
    """Describe how two states of a server show that it left its component in between; "" if they do not."""
    if after.primary != before.primary:
        return f"it is {'Primary' if after.primary else 'non-Primary'} now"
    if after.uuid != before.uuid or after.seqno < before.seqno:
        return f"{before.uuid[:8]}:{before.seqno} before, {after.uuid[:8]}:{after.seqno} after"
    return "its server has rejoined" if after.node != before.node else ""


def _left_component_error(cluster: ClusterRef, member: str, how: str) -> SourceLost:
    return SourceLost(
        f"{member} left its component while it was dumped ({how})", hint=Suggestion("triage", cluster.flags)
    )
