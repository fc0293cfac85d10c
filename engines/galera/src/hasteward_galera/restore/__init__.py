"""Restores into a running cluster: loads beside the live schemas, compares on every member, then swaps.

Galera replicates a RENAME in total order, so every member swaps at the same position of its history. Before
that, the checksums of the loaded tables are compared on every member; no client writes to them yet.
"""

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
    StepDone,
    Unproven,
    Warned,
    noted,
)
from hasteward_galera.analyse import analyse
from hasteward_galera.collect import collect, read_cluster, read_servers
from hasteward_galera.collect.login import require_password
from hasteward_galera.collect.replication import on_primary, other_members
from hasteward_galera.facts.formatting import counted, listed
from hasteward_galera.resources import pod_of
from hasteward_galera.restore.gates import Target, check_space, find_target
from hasteward_sql import mysql
from hasteward_sql.mysql.catalog import read_schemas
from hasteward_sql.mysql.quoting import qualified

#: wait until the member has applied what was written through another one
_WAIT = "SET SESSION wsrep_sync_wait = 15"
_SEQUENCE = (
    "SELECT next_not_cached_value, cycle_count, IF(increment, 1, @@global.auto_increment_increment) FROM "
)


def restore(
    context: EngineContext, cluster: ClusterRef, source: RestoreSource, options: RestoreOptions
) -> RestoreOutcome:
    """Check, show the plan, load, compare on all members, swap, and verify that they are still Synced."""
    if not (facts := read_cluster(context, cluster)).galera:
        context, primary = on_primary(context, cluster, facts, writes=True)
        replicas = other_members(cluster, facts, primary)
        outcome = mysql.restore(context, cluster, primary, source, options, replicas=replicas)
        return replace(outcome, untriaged=not facts.replication)
    evidence = collect(context, cluster)
    target = find_target(cluster, evidence, analyse(evidence), options)
    check_space(cluster, evidence, target, source.manifest, options)
    root_password = require_password(context, cluster, evidence.cluster)
    server = mysql.connect(context, pod_of(cluster, target.member), user="root", password=root_password)
    members, replicas = _Members(cluster, target, server), other_members(cluster, facts, server)
    outcome = mysql.restore(
        noted(context, target.notes), cluster, server, source, options, group=members, replicas=replicas
    )
    if outcome.planned_only:
        return outcome
    return replace(outcome, checks=(*outcome.checks, *_afterwards(context, cluster, target, root_password)))


@dataclass(frozen=True, slots=True)
class _Members:
    """All members of the component, whose checksums must match."""

    cluster: ClusterRef
    target: Target
    server: mysql.Server

    def agree(self, context: EngineContext, schemas: Sequence[str]) -> list[str]:
        """Raise Unproven unless all members have equal checksums of the tables, and their sequences in step.

        They compute in parallel; a missing table counts as a difference.
        """
        found = read_schemas(context, self.server)
        sequences = [qualified(schema, name) for schema in schemas for name in found[schema].sequences]
        everything = [qualified(schema, name) for schema in schemas for name in sorted(found[schema].content)]
        tables = mysql.batches(name for name in everything if name not in sequences)
        sums = self._ask(context, (f"CHECKSUM TABLE {', '.join(batch)}" for batch in tables))
        states = self._ask(context, map("; ".join, mysql.batches(_SEQUENCE + name for name in sequences)))
        first = self.target.member
        for name in self.target.others:
            pairs = zip(sequences, states[name], states[first], strict=True)
            differ = sorted(set(sums[name]) ^ set(sums[first]))
            differ += [sequence for sequence, own, other in pairs if not _in_step(own, other)]
            if differ:
                raise Unproven(
                    f"{name} differs from {first} in the loaded tables: {', '.join(differ[:4])}",
                    hint="nothing was swapped; check the members with hasteward triage",
                    code="restore.members_differ",
                )
        text = f"{listed(tuple(sums))} have equal checksums of {counted(len(sums[first]), 'table')}"
        text += f", and agree on {counted(len(sequences), 'sequence')}" if sequences else ""
        context.reporter.emit(StepDone("restore", text))
        return [text]

    def _ask(self, context: EngineContext, queries: Iterable[str]) -> dict[str, list[str]]:
        names = (self.target.member, *self.target.others)
        servers = [replace(self.server, place=pod_of(self.cluster, name)) for name in names]
        found: dict[str, list[str]] = {name: [] for name in names}
        for query in queries:
            answers = mysql.plain_each(context, servers, f"{_WAIT}; {query}")
            for name, answer in zip(names, answers, strict=True):
                found[name] += answer.splitlines()
        return found


def _in_step(own: str, other: str) -> bool:
    """With INCREMENT BY 0, each member rounds the next value up to one that only it gives out."""
    (value, cycle, step), (other_value, other_cycle, _) = (map(int, row.split()) for row in (own, other))
    return cycle == other_cycle and abs(value - other_value) < step


def _afterwards(context: EngineContext, cluster: ClusterRef, target: Target, root_password: str) -> list[str]:
    """Verify that every member is still Synced after the swap, and warn about those that are not."""
    found = read_servers(context, cluster, (target.member, *target.others), root_password)
    gone = [
        name
        for name, server in found.items()
        if not isinstance(server, Known) or not server.value.synced or server.value.uuid != target.uuid
    ]
    if gone:
        text = f"no longer Synced after the restore, or not answering: {listed(tuple(gone))}"
        context.reporter.emit(Warned("restore.member_lost", text))
        return []
    return [f"{listed((target.member, *target.others))} are Synced after the restore"]
