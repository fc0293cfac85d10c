"""The flow of a restore."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace

from hasteward import (
    ClusterRef,
    EngineContext,
    Known,
    RestoreOptions,
    RestoreOutcome,
    RestoreSource,
    RunFailed,
    StepDone,
    Unproven,
    Wait,
    Warned,
    counted,
    noted,
)
from hasteward_galera.analyse.analysis import analyse
from hasteward_galera.collect.login import require_password
from hasteward_galera.collect.replication import on_primary, other_members
from hasteward_galera.collect.triage import collect, read_cluster, read_servers
from hasteward_galera.facts.formatting import listed
from hasteward_galera.resources import pod_of
from hasteward_galera.restore.preconditions import RestoreTarget, check_space, find_target
from hasteward_sql import mysql
from hasteward_sql.mysql import qualified, read_schemas

#: wait until the member has applied what was written through another one
_SYNC_WAIT = "SET SESSION wsrep_sync_wait = 15"
#: A member that has not caught up within `repl.causal_read_timeout`, 30 s by default, reports a lock timeout.
_STILL_BEHIND = "ERROR 1205"
_SEQUENCE_QUERY = (
    "SELECT next_not_cached_value, cycle_count, IF(increment, 1, @@global.auto_increment_increment) FROM "
)


def restore(
    context: EngineContext, cluster: ClusterRef, source: RestoreSource, options: RestoreOptions
) -> RestoreOutcome:
    """Restore a dump into the running cluster, after checking its health and its free space.

    The dump is loaded beside the live schemas, compared on all Galera members, and only then swapped in.
    """
    facts = read_cluster(context, cluster)
    if not facts.galera:
        context, primary = on_primary(context, cluster, facts, writes=True)
        replicas = other_members(cluster, facts, primary)
        outcome = mysql.restore(context, cluster, primary, source, options, replicas=replicas)
        return replace(outcome, untriaged=not facts.replication)
    root_password = require_password(context, cluster, facts)
    evidence = collect(context, cluster)
    target = find_target(cluster, evidence, analyse(evidence), options)
    check_space(cluster, evidence, target, source.manifest, options)
    server = mysql.connect(context, pod_of(cluster, target.member), user="root", password=root_password)
    members = _Members(cluster, target, server)
    replicas = other_members(cluster, facts, server)
    outcome = mysql.restore(
        noted(context, target.notes), cluster, server, source, options, group=members, replicas=replicas
    )
    if outcome.planned_only:
        return outcome
    return replace(
        outcome, checks=(*outcome.checks, *_check_still_synced(context, cluster, target, root_password))
    )


@dataclass(frozen=True, slots=True)
class _Members:
    """All members of the component, whose checksums must match."""

    cluster: ClusterRef
    target: RestoreTarget
    server: mysql.Server

    def agree(self, context: EngineContext, schemas: Sequence[str]) -> list[str]:
        """Raise Unproven unless all members have equal table checksums and sequences in these schemas.

        A missing table counts as a difference. Return a description of the check, for the report.
        """
        catalog = read_schemas(context, self.server)
        sequences = []
        tables = []
        for schema in schemas:
            loaded = catalog[schema]
            tables += [
                qualified(schema, name) for name in sorted(loaded.content) if name not in loaded.sequences
            ]
            # Under its own name, even a write that is rejected draws from a sequence, on its member alone.
            if not loaded.loading:
                sequences += [qualified(schema, name) for name in loaded.sequences]
        checksum_queries = (f"CHECKSUM TABLE {', '.join(batch)}" for batch in mysql.batches(tables))
        sums = self._query_all(context, checksum_queries)
        sequence_queries = mysql.batches(_SEQUENCE_QUERY + name for name in sequences)
        states = self._query_all(context, ("; ".join(batch) for batch in sequence_queries))
        first = self.target.member
        for name in self.target.others:
            pairs = zip(sequences, states[name], states[first], strict=True)
            differ = sorted(set(sums[name]) ^ set(sums[first]))
            differ += [sequence for sequence, own, other in pairs if not _sequences_agree(own, other)]
            if differ:
                raise Unproven(
                    f"{name} differs from {first} in the loaded tables: {', '.join(differ[:4])}",
                    hint="nothing was swapped; check the members with hasteward triage",
                    code="restore.members_differ",
                )
        text = f"{listed(tuple(sums))} have equal checksums of {counted(len(sums[first]), 'table')}"
        if sequences:
            text += f", and agree on {counted(len(sequences), 'sequence')}"
        context.reporter.emit(StepDone("restore", text, routine=True))
        return [text]

    def _query_all(self, context: EngineContext, queries: Iterable[str]) -> dict[str, list[str]]:
        """Run each query on all members in parallel, once they have caught up. Return the lines by member."""
        names = (self.target.member, *self.target.others)
        servers = [replace(self.server, place=pod_of(self.cluster, name)) for name in names]
        lines: dict[str, list[str]] = {name: [] for name in names}
        for query in queries:
            answers = _query_when_caught_up(context, servers, query)
            for name, answer in zip(names, answers, strict=True):
                lines[name] += answer.splitlines()
        return lines


def _query_when_caught_up(context: EngineContext, servers: Sequence[mysql.Server], query: str) -> list[str]:
    """Run a query on each server once it has applied all commits, and return the outputs.

    A slow member must not cost the whole load, so it gets as long as a stalled stream.
    """
    wait = Wait(context, "restore", "all members to apply the loaded rows", context.tuning.stall_seconds)
    while True:
        try:
            return mysql.plain_each(context, servers, f"{_SYNC_WAIT}; {query}")
        except RunFailed as error:
            if _STILL_BEHIND not in error.message:
                raise
            if wait.is_over:
                error.add_hint(
                    "that member still applies the loaded rows; --stall-timeout gives it more time"
                )
                raise
        wait.sleep(1)


def _sequences_agree(own: str, other: str) -> bool:
    """Tell whether two members agree on a sequence. Each row is next value, cycle and step: ``1001 0 3``.

    The values may differ by less than one step: with INCREMENT BY 0, each member rounds the next value up
    to a number that only it gives out.
    """
    value, cycle, step = map(int, own.split())
    other_value, other_cycle, _ = map(int, other.split())
    return cycle == other_cycle and abs(value - other_value) < step


def _check_still_synced(
    context: EngineContext, cluster: ClusterRef, target: RestoreTarget, root_password: str
) -> list[str]:
    """Check that every member is still Synced after the swap. Return the passed check, or warn."""
    servers = read_servers(context, cluster, (target.member, *target.others), root_password)
    gone = [
        name
        for name, server in servers.items()
        if not isinstance(server, Known) or not server.value.synced or server.value.uuid != target.uuid
    ]
    if gone:
        text = f"no longer Synced after the restore, or not answering: {listed(tuple(gone))}"
        context.reporter.emit(Warned("restore.member_lost", text))
        return []
    return [f"{listed((target.member, *target.others))} are Synced after the restore"]
