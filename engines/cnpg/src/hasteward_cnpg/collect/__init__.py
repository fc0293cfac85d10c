"""Collects the evidence for triage. Changes nothing; anything that cannot be read becomes Unread."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, replace
from datetime import datetime
from typing import Any

from hasteward import (
    Absent,
    ApiNotFound,
    ClusterRef,
    EngineContext,
    HastewardError,
    InvalidInput,
    Json,
    Known,
    Reading,
    Unread,
    attempt,
    short,
)
from hasteward_cnpg.analyse.authority import leader_of, reference_of
from hasteward_cnpg.analyse.grace import advanced, in_transition
from hasteward_cnpg.collect.capacity import with_fixed_volumes
from hasteward_cnpg.collect.clusters import data_claims, member_pods
from hasteward_cnpg.collect.deep import compare_with, deepen, file_reader
from hasteward_cnpg.collect.files import Place, read_files
from hasteward_cnpg.collect.logs import log_lines
from hasteward_cnpg.collect.seeding import with_seeding
from hasteward_cnpg.collect.server import read_server, server_query
from hasteward_cnpg.evidence import (
    ClaimState,
    ClusterFacts,
    ContainerState,
    Evidence,
    MemberEvidence,
    PodFacts,
    ServerFacts,
)
from hasteward_cnpg.facts.logs import troubles
from hasteward_cnpg.facts.objects import (
    Volumes,
    name_of,
    parse_cluster,
    parse_pod,
    parse_volumes,
)
from hasteward_cnpg.resources import CLUSTERS, pod_of
from hasteward_sql.postgresql.collect.client import run_each

#: pauses before another look at a member in transition; a standby retries its primary every five seconds
_PAUSES = (1.0, 2.0, 4.0)
#: number of attempts if the primary changes while the evidence is read
_ATTEMPTS = 3


@dataclass(frozen=True, slots=True)
class _Snapshot:
    """The evidence without files and logs, and the objects that it was read from."""

    evidence: Evidence
    body: Json
    pods: dict[str, Json]


def collect(context: EngineContext, cluster: ClusterRef) -> Evidence:
    """Read the Cluster, its pods and volumes, and every member whose server runs.

    The evidence should describe one moment. So a member in transition is read again, and everything is read
    again if the primary changed meanwhile. Raises InvalidInput if the cluster does not exist.
    """
    for _ in range(_ATTEMPTS):
        seen = _settled(context, cluster)
        with file_reader(short(context), cluster, seen.body, seen.pods) as reader:
            evidence = deepen(reader, seen.evidence)
        now = _cluster(context, cluster)[1]
        if _primaries(now) in {None, _primaries(evidence.cluster)}:
            break
    return with_fixed_volumes(short(context), cluster, evidence)


def _primaries(cluster: Reading[ClusterFacts]) -> tuple[str, str] | None:
    return (
        (cluster.value.current_primary, cluster.value.target_primary) if isinstance(cluster, Known) else None
    )


def _settled(context: EngineContext, cluster: ClusterRef) -> _Snapshot:
    """The first snapshot without members in transition, or the last attempt."""
    seen = _read(context, cluster)
    explained: dict[str, bool] = {}
    for pause in _PAUSES:
        between = in_transition(seen.evidence)
        for member in between:
            if member.name not in explained:
                running = isinstance(member.server, Known)
                lines = log_lines(short(context), cluster, member.name) if running else ()
                explained[member.name] = bool(troubles(lines))
        if all(explained[member.name] for member in between):
            break
        context.clock.sleep(pause)
        now = _read(context, cluster)
        members = tuple(
            replace(member, advancing=advanced(seen.evidence.member(member.name), member))
            for member in now.evidence.members
        )
        seen = replace(now, evidence=replace(now.evidence, members=members))
    return seen


def _read(context: EngineContext, cluster: ClusterRef) -> _Snapshot:
    """The primary is queried last, so that a standby's position is only ahead of it if that is true."""
    body, facts = _cluster(context, cluster)
    pods = attempt("the list of pods", lambda: member_pods(context, cluster))
    volumes = attempt("the list of volume claims", lambda: parse_volumes(data_claims(context, cluster)))
    named = facts.value.instance_names if isinstance(facts, Known) else ()
    found = dict.fromkeys(named)
    if isinstance(pods, Known):
        found |= dict.fromkeys(sorted(pods.value))
    detached: tuple[str, ...] = ()
    if isinstance(volumes, Known):
        detached = volumes.value.detached
        found |= dict.fromkeys(sorted(volumes.value.owners))
    primary = facts.value.current_primary if isinstance(facts, Known) else ""
    seen = {name: _pod(name, pods, context.clock.now()) for name in found}
    servers = _servers(context, cluster, seen, primary)
    members = []
    for name in found:
        member = MemberEvidence(name, name in named, seen[name], servers[name], _claim(name, volumes))
        if isinstance(pods, Known) and isinstance(volumes, Known) and name in volumes.value.seeding:
            member = with_seeding(context, cluster, member, pods.value)
        members.append(member)
    evidence = Evidence(facts, _inventory(pods, volumes), tuple(members), detached)
    return _Snapshot(evidence, body, pods.value if isinstance(pods, Known) else {})


def reread(context: EngineContext, cluster: ClusterRef, member: str, place: Place) -> Evidence:
    """Read the files of a member whose pod is gone, and compare them with the current primary."""
    body, facts = _cluster(context, cluster)
    primary = facts.value.current_primary if isinstance(facts, Known) else ""
    gone = MemberEvidence(
        member,
        named=True,
        pod=Absent("its pod is gone"),
        server=Unread("its pod is gone"),
        claim=Known(ClaimState.BOUND, "the helper pod"),
        files=read_files(context, place),
    )
    server = attempt(f"psql on {primary}", lambda: read_server(short(context), pod_of(cluster, primary)))
    named = MemberEvidence(primary, named=True, pod=Unread("not read"), server=server)
    evidence = Evidence(facts, Known(2, "the plan"), (named, gone))
    with file_reader(context, cluster, body, {}) as reader:
        reader.places |= {member: place, primary: Place(pod_of(cluster, primary), "")}
        return compare_with(reader, evidence, reference_of(evidence))


def reread_all(context: EngineContext, cluster: ClusterRef, places: Mapping[str, Place]) -> Evidence:
    """Read the files of all members, whose servers are stopped, and compare them."""
    body, facts = _cluster(context, cluster)
    members = tuple(
        MemberEvidence(
            name,
            named=True,
            pod=Unread("not read"),
            server=Unread("it is stopped"),
            claim=Known(ClaimState.BOUND, "the plan"),
            files=read_files(context, place),
        )
        for name, place in places.items()
    )
    evidence = Evidence(facts, Known(len(members), "the plan"), members)
    with file_reader(context, cluster, body, {}) as reader:
        reader.places |= places
        evidence = compare_with(reader, evidence, reference_of(evidence))
        return compare_with(reader, evidence, leader_of(evidence))


def read_cluster(context: EngineContext, cluster: ClusterRef) -> ClusterFacts:
    """The Cluster object. Raises InvalidInput with the existing names if there is none."""
    return parse_cluster(cluster_body(context, cluster))


def cluster_body(context: EngineContext, cluster: ClusterRef) -> Json:
    """The Cluster object as stored. Raises as `read_cluster` does."""
    try:
        return context.kubernetes.get(CLUSTERS, cluster.namespace, cluster.name)
    except ApiNotFound as error:
        raise InvalidInput(
            f"there is no CloudNativePG cluster {cluster.namespace}/{cluster.name}",
            hint=_existing(context, cluster),
            code="cluster.not_found",
        ) from error


def _cluster(context: EngineContext, cluster: ClusterRef) -> tuple[Json, Known[ClusterFacts] | Unread]:
    """As `attempt`, but a cluster that does not exist raises InvalidInput instead of becoming Unread."""
    try:
        body = cluster_body(context, cluster)
        return body, Known(parse_cluster(body, context.clock.now()), "the Cluster object")
    except InvalidInput:
        raise
    except HastewardError as error:
        return {}, Unread(f"the Cluster object: {error.message}")
    except (ValueError, TypeError) as error:
        return {}, Unread(f"the Cluster object could not be parsed ({error})")


def _existing(context: EngineContext, cluster: ClusterRef) -> str:
    try:
        names = [name_of(body) for body in context.kubernetes.list(CLUSTERS, cluster.namespace)]
    except HastewardError:
        names = []
    if names:
        return f"clusters in {cluster.namespace}: {', '.join(sorted(names))}"
    return "kubectl get clusters.postgresql.cnpg.io --all-namespaces"


def _inventory(pods: Known[Any] | Unread, volumes: Known[Any] | Unread) -> Reading[int]:
    if isinstance(pods, Unread):
        return pods
    if isinstance(volumes, Unread):
        return volumes
    return Known(len(pods.value), pods.source)


def _pod(name: str, pods: Known[dict[str, Json]] | Unread, now: datetime) -> Reading[PodFacts]:
    if isinstance(pods, Unread):
        return pods
    if name not in pods.value:
        return Absent(f"{pods.source} has no pod {name}")
    body = pods.value[name]
    return attempt(pods.source, lambda: parse_pod(body, now))


def _claim(name: str, volumes: Known[Volumes] | Unread) -> Reading[ClaimState]:
    """A claim is only absent if the list was read and does not contain it."""
    if isinstance(volumes, Unread):
        return volumes
    if name in volumes.value.claims:
        return Known(volumes.value.claims[name], volumes.source)
    return Absent(f"{volumes.source} has no claim of {name}")


def _servers(
    context: EngineContext, cluster: ClusterRef, pods: Mapping[str, Reading[PodFacts]], primary: str
) -> dict[str, Reading[ServerFacts]]:
    """Query every server whose container runs: the replicas in parallel, then the primary."""
    near = short(context)
    not_running = {name: why for name, pod in pods.items() if (why := _why_not_running(name, pod))}
    asked = {name: server_query(near, pod_of(cluster, name)) for name in pods if name not in not_running}
    run_each(near, *(one for name, one in asked.items() if name != primary))
    run_each(near, asked.get(primary))
    return {
        name: Unread(not_running[name])
        if name in not_running
        else attempt(f"psql on {name}", asked[name].result)
        for name in pods
    }


def _why_not_running(name: str, pod: Reading[PodFacts]) -> str:
    match pod:
        case Absent(proof):
            return proof
        case Known(facts) if facts.container is not ContainerState.RUNNING:
            return f"container postgres of {name} is {facts.container} ({facts.reason or facts.phase})"
        case Known() | Unread():
            return ""
