"""The flows of a restore and its undo, and the data that they keep."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import NamedTuple

from hasteward import (
    ClusterRef,
    EngineContext,
    KeptData,
    PutBack,
    RestoreOptions,
    RestoreOutcome,
    RestoreSource,
    RunFailed,
    kubectl,
    short,
)
from hasteward_cnpg.analyse.analysis import analyse
from hasteward_cnpg.collect.login import ROLE_HOSTS, login_of
from hasteward_cnpg.collect.server import read_server
from hasteward_cnpg.collect.triage import collect, read_cluster
from hasteward_cnpg.evidence.cluster import Evidence, ServerFacts
from hasteward_cnpg.resources import SUPERUSER, pod_of
from hasteward_cnpg.restore.gates import check_cluster, check_space
from hasteward_cnpg.restore.related_objects import check_related_objects
from hasteward_sql import postgresql
from hasteward_sql.postgresql import Destination, Release, Texts, UnchangedCheck, restore_snapshot


class VerifiedPrimary(NamedTuple):
    """A primary that has passed the checks for a restore."""

    destination: Destination
    evidence: Evidence
    #: notes for the plan about the checks that ``--force`` has overridden
    notes: list[str]


def restore(
    context: EngineContext, cluster: ClusterRef, source: RestoreSource, options: RestoreOptions
) -> RestoreOutcome:
    """Restore a snapshot on the verified primary: show the plan, load beside the live data, compare and
    swap.
    """
    destination, evidence, notes = verified_primary(context, cluster, force=options.force)
    return restore_snapshot(
        context,
        destination,
        source,
        options,
        notes_for=lambda names: [*notes, *check_related_objects(context, cluster, names)],
        check_capacity=lambda items, wal_growth: check_space(context, cluster, evidence, items, wal_growth),
    )


def undo_restore(context: EngineContext, cluster: ClusterRef, run: str) -> PutBack:
    """Swap back the data that the restore `run` has replaced, after the same cluster checks as for a
    restore.
    """
    destination, _, notes = verified_primary(context, cluster, force=False)

    def notes_for(names: Sequence[str]) -> list[str]:
        return [*notes, *check_related_objects(context, cluster, names)]

    return postgresql.undo_restore(context, destination, run, notes_for=notes_for)


def list_kept(context: EngineContext, cluster: ClusterRef) -> tuple[KeptData, ...]:
    """List the databases and tables that restores have left on the primary.

    Listing changes nothing, so members that are down are ignored (`force`).
    """
    return postgresql.list_kept(context, verified_primary(context, cluster, force=True).destination)


def kept_in_use(context: EngineContext, cluster: ClusterRef, chosen: tuple[KeptData, ...]) -> dict[str, str]:
    """Return, by name, why discarding some of `chosen` could lose data: later writes, or no other copy.

    `chosen` are databases and tables that restores have left. Only the primary is asked, so members that are
    down are ignored (`force`).
    """
    return postgresql.in_use(context, verified_primary(context, cluster, force=True).destination, chosen)


def discard(context: EngineContext, cluster: ClusterRef, chosen: Sequence[KeptData]) -> None:
    """Drop the chosen kept data on the primary.

    This also works while a replica is down, because kept data may be what has filled the replica's volume.
    """
    postgresql.discard(context, verified_primary(context, cluster, force=True).destination, chosen)


def verified_primary(context: EngineContext, cluster: ClusterRef, *, force: bool) -> VerifiedPrimary:
    """Read the cluster, and return its primary as the destination of a restore.

    Raise Refused unless the primary provably has the latest data. `force` ignores members that are down.
    """
    evidence = collect(context, cluster)
    member, server, notes = check_cluster(cluster, evidence, analyse(evidence), force=force)
    release = Release(server.version, server.version_number)
    destination = Destination(
        cluster=cluster,
        login=replace(login_of(pod_of(cluster, member)), major=release.major),
        server=release,
        client=release,
        login_hosts=ROLE_HOSTS,
        texts=_texts(cluster, member),
        check_unchanged=_unchanged_check(cluster, member, server),
    )
    return VerifiedPrimary(destination, evidence, notes)


def _texts(cluster: ClusterRef, member: str) -> Texts:
    """Return the CloudNativePG wording for the messages and hints of the shared PostgreSQL restore."""
    return Texts(
        place=f"{cluster.namespace}/{cluster.name} on its primary {member}",
        where=member,
        whole="the cluster",
        server="the primary",
        image="the cluster's image",
        psql=kubectl(f"exec -n {cluster.namespace} {member} -it -c postgres -- psql -U {SUPERUSER}"),
        extension="add them with spec.imageName or spec.postgresql.extensions of the Cluster",
        tablespace="declare it in spec.tablespaces of the Cluster",
        login="allow password logins from 127.0.0.1 in spec.postgresql.pg_hba (the default does)",
        update="update the image to the newest minor version",
    )


def _unchanged_check(cluster: ClusterRef, member: str, before: ServerFacts) -> UnchangedCheck:
    """Return the check that runs right before a restore swaps the databases.

    It raises RunFailed if `member` is no longer the same primary as `before` the load, or if a member is
    fenced.
    """

    def check(context: EngineContext) -> None:
        facts = read_cluster(context, cluster)
        server = read_server(short(context), pod_of(cluster, member))
        if (facts.current_primary, facts.target_primary) != (member, member):
            what = f"currentPrimary is {facts.current_primary}, targetPrimary {facts.target_primary}"
        elif facts.fenced:
            what = f"instances were fenced ({', '.join(sorted(facts.fenced))})"
        elif server.in_recovery or server.timeline != before.timeline:
            what = f"{member} is now on timeline {server.timeline}, in recovery: {server.in_recovery}"
        elif server.system_id != before.system_id:
            what = f"{member} now has another system identifier"
        else:
            return
        raise RunFailed(
            f"the cluster changed during the restore: {what}; nothing was swapped",
            hint="run the same command again once the cluster is healthy",
            code="restore.changed",
        )

    return check
