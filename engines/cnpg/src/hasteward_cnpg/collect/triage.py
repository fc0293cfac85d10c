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
    Wait,
    attempt,
    kubectl,
    short,
)
from hasteward_cnpg.analyse.authority import leader_of, reference_of
from hasteward_cnpg.analyse.grace import has_advanced, members_in_transition
from hasteward_cnpg.collect.capacity import with_fixed_volumes
from hasteward_cnpg.collect.clusters import data_claims, member_pods
from hasteward_cnpg.collect.deep_triage import compare_with, deepen, file_reader
from hasteward_cnpg.collect.files import DataLocation, read_files
from hasteward_cnpg.collect.logs import log_lines
from hasteward_cnpg.collect.seeding import with_seeding
from hasteward_cnpg.collect.server import read_server, server_query, server_reading
from hasteward_cnpg.collect.vacancies import with_vacancies
from hasteward_cnpg.evidence.cluster import (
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
from hasteward_sql.postgresql import run_each

#: pauses before another look at a member in transition; a standby retries its primary every five seconds
_PAUSE_SECONDS = (1.0, 2.0, 4.0)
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
        snapshot = _read_until_settled(context, cluster)
        with file_reader(short(context), cluster, snapshot.body, snapshot.pods) as reader:
            evidence = deepen(reader, snapshot.evidence)
        _body, current_facts = _try_read_cluster(context, cluster)
        primaries_now = _primaries(current_facts)
        if primaries_now is None or primaries_now == _primaries(evidence.cluster):
            break
    evidence = with_vacancies(short(context), cluster, snapshot.body, evidence)
    # Finally, note which volumes cannot be enlarged.
    return with_fixed_volumes(short(context), cluster, evidence)


def _primaries(cluster: Reading[ClusterFacts]) -> tuple[str, str] | None:
    """Return the current and the target primary, or None if the Cluster could not be read."""
    if not isinstance(cluster, Known):
        return None
    return cluster.value.current_primary, cluster.value.target_primary


def _read_until_settled(context: EngineContext, cluster: ClusterRef) -> _Snapshot:
    """Read the cluster until no member is in transition or the pauses run out; return the last snapshot.

    A member is in transition if its state is normal for a moment: it has no pod yet, or it reconnects. There
    is no wait for a member whose log shows a known problem, because that explains its state.
    """
    snapshot = _read_snapshot(context, cluster)
    has_known_trouble: dict[str, bool] = {}
    wait = Wait(context, "triage", "members that are starting or reconnecting")
    for pause in _PAUSE_SECONDS:
        unsettled = members_in_transition(snapshot.evidence)
        for member in unsettled:
            if member.name not in has_known_trouble:
                has_known_trouble[member.name] = _logs_known_trouble(context, cluster, member)
        if all(has_known_trouble[member.name] for member in unsettled):
            break
        wait.sleep(pause, ", ".join(member.name for member in unsettled))
        latest = _read_snapshot(context, cluster)
        snapshot = replace(latest, evidence=_with_progress(latest.evidence, since=snapshot.evidence))
    return snapshot


def _logs_known_trouble(context: EngineContext, cluster: ClusterRef, member: MemberEvidence) -> bool:
    """Return whether the member's server answers and its log shows a known problem."""
    if not isinstance(member.server, Known):
        return False
    lines = log_lines(short(context), cluster, member.name)
    return bool(troubles(lines))


def _with_progress(evidence: Evidence, *, since: Evidence) -> Evidence:
    """Mark the members that have advanced in the WAL since the earlier evidence was read.

    This reveals a standby that does not stream, but is catching up from the WAL archive.
    """
    members = []
    for member in evidence.members:
        earlier = since.member(member.name)
        members.append(replace(member, advancing=has_advanced(earlier, member)))
    return replace(evidence, members=tuple(members))


def _read_snapshot(context: EngineContext, cluster: ClusterRef) -> _Snapshot:
    """Read the Cluster, its pods, its PVCs and its running servers once."""
    body, facts = _try_read_cluster(context, cluster)
    pods = attempt("the list of pods", lambda: member_pods(context, cluster))
    volumes = attempt("the list of PVCs", lambda: parse_volumes(data_claims(context, cluster)))
    declared_names = facts.value.instance_names if isinstance(facts, Known) else ()
    member_names = _member_names(declared_names, pods, volumes)
    primary = facts.value.current_primary if isinstance(facts, Known) else ""
    pod_facts = {name: _pod_facts(name, pods, context.clock.now()) for name in member_names}
    servers = _query_servers(context, cluster, pod_facts, primary)
    members = []
    for name in member_names:
        member = MemberEvidence(
            name,
            named=name in declared_names,
            pod=pod_facts[name],
            server=servers[name],
            claim=_pvc_state(name, volumes),
        )
        if isinstance(pods, Known) and isinstance(volumes, Known) and name in volumes.value.seeding:
            member = with_seeding(context, cluster, member, pods.value)
        members.append(member)

    detached = volumes.value.detached if isinstance(volumes, Known) else ()
    evidence = Evidence(facts, _pod_count(pods, volumes), tuple(members), detached)
    return _Snapshot(evidence, body, pods.value if isinstance(pods, Known) else {})


def _member_names(
    declared_names: tuple[str, ...], pods: Reading[dict[str, Json]], volumes: Reading[Volumes]
) -> list[str]:
    """Return the instances that the Cluster's status lists, then any others that have a pod or a PVC."""
    names = list(declared_names)
    if isinstance(pods, Known):
        names += sorted(pods.value)
    if isinstance(volumes, Known):
        names += sorted(volumes.value.owners)
    return list(dict.fromkeys(names))


def reread(context: EngineContext, cluster: ClusterRef, member: str, place: DataLocation) -> Evidence:
    """Read the files of a member whose pod is gone, and compare them with the current primary.

    A repair does this before it overwrites the member. `place` is the helper pod on the member's volumes.
    """
    body, facts = _try_read_cluster(context, cluster)
    primary = facts.value.current_primary if isinstance(facts, Known) else ""
    stopped_member = MemberEvidence(
        member,
        named=True,
        pod=Absent("its pod is gone"),
        server=Unread("its pod is gone"),
        claim=Known(ClaimState.BOUND, "the helper pod"),
        files=read_files(context, place),
    )
    server = server_reading(primary, lambda: read_server(short(context), pod_of(cluster, primary)))
    primary_member = MemberEvidence(primary, named=True, pod=Unread("not read"), server=server)
    members = (primary_member, stopped_member)
    evidence = Evidence(facts, Known(len(members), "the plan"), members)
    with file_reader(context, cluster, body, {}) as reader:
        reader.places[member] = place
        reader.places[primary] = DataLocation(pod_of(cluster, primary), directory="")
        return compare_with(reader, evidence, reference_of(evidence))


def reread_all(context: EngineContext, cluster: ClusterRef, places: Mapping[str, DataLocation]) -> Evidence:
    """Read and compare the files of all members, after a promotion has stopped their servers.

    `places` says where each member's files are. Every member is compared with the Cluster's primary, and then
    with the member that is furthest ahead of that primary, if any.
    """
    body, facts = _try_read_cluster(context, cluster)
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
    """Read and parse the Cluster object. Raises InvalidInput if it does not exist."""
    return parse_cluster(cluster_body(context, cluster))


def cluster_body(context: EngineContext, cluster: ClusterRef) -> Json:
    """Return the Cluster object as JSON. Raises InvalidInput, with the existing names, if it is missing."""
    try:
        return context.kubernetes.get(CLUSTERS, cluster.namespace, cluster.name)
    except ApiNotFound as error:
        raise InvalidInput(
            f"there is no CloudNativePG cluster {cluster.namespace}/{cluster.name}",
            hint=_existing_clusters_hint(context, cluster),
            code="cluster.not_found",
        ) from error


def _try_read_cluster(
    context: EngineContext, cluster: ClusterRef
) -> tuple[Json, Known[ClusterFacts] | Unread]:
    """Return the Cluster's JSON and its parsed facts, or `{}` and Unread if reading or parsing fails.

    A cluster that does not exist raises InvalidInput instead.
    """
    try:
        body = cluster_body(context, cluster)
        return body, Known(parse_cluster(body, context.clock.now()), "the Cluster object")
    except InvalidInput:
        raise
    except HastewardError as error:
        return {}, Unread(f"the Cluster object: {error.message}")
    except (ValueError, TypeError) as error:
        return {}, Unread(f"the Cluster object could not be parsed ({error})")


def _existing_clusters_hint(context: EngineContext, cluster: ClusterRef) -> str:
    """Return a hint that names the clusters in the namespace, or else the command that lists all."""
    try:
        names = [name_of(body) for body in context.kubernetes.list(CLUSTERS, cluster.namespace)]
    except HastewardError:
        names = []
    if names:
        return f"clusters in {cluster.namespace}: {', '.join(sorted(names))}"
    return kubectl("get clusters.postgresql.cnpg.io --all-namespaces")


def _pod_count(pods: Known[Any] | Unread, volumes: Known[Any] | Unread) -> Reading[int]:
    """Return the number of pods if both pods and PVCs were listed, otherwise the failed reading.

    Triage uses this as its proof that the list of members is complete, which takes both listings.
    """
    if isinstance(pods, Unread):
        return pods
    if isinstance(volumes, Unread):
        return volumes
    return Known(len(pods.value), pods.source)


def _pod_facts(name: str, pods: Known[dict[str, Json]] | Unread, now: datetime) -> Reading[PodFacts]:
    """Return the facts of a member's pod. It is Absent only if the pods were listed without it."""
    if isinstance(pods, Unread):
        return pods
    if name not in pods.value:
        return Absent(f"{pods.source} has no pod {name}")
    body = pods.value[name]
    return attempt(pods.source, lambda: parse_pod(body, now))


def _pvc_state(name: str, volumes: Known[Volumes] | Unread) -> Reading[ClaimState]:
    """Return the state of a member's PVC. It is Absent only if the PVCs were listed without it."""
    if isinstance(volumes, Unread):
        return volumes
    if name in volumes.value.claims:
        return Known(volumes.value.claims[name], volumes.source)
    return Absent(f"{volumes.source} has no PVC of {name}")


def _query_servers(
    context: EngineContext, cluster: ClusterRef, pods: Mapping[str, Reading[PodFacts]], primary: str
) -> dict[str, Reading[ServerFacts]]:
    """Query every server whose container runs: the replicas in parallel, then the primary.

    The primary is queried last, so that a standby only appears to be ahead of it if it really is.
    """
    short_context = short(context)
    why_not_running = {name: _why_not_running(name, pod) for name, pod in pods.items()}
    running = [name for name in pods if not why_not_running[name]]
    queries = {name: server_query(short_context, pod_of(cluster, name)) for name in running}
    replica_queries = [query for name, query in queries.items() if name != primary]
    run_each(short_context, *replica_queries)
    run_each(short_context, queries.get(primary))

    servers: dict[str, Reading[ServerFacts]] = {}
    for name in pods:
        if name in queries:
            servers[name] = server_reading(name, queries[name].result)
        else:
            servers[name] = Unread(why_not_running[name])
    return servers


def _why_not_running(name: str, pod: Reading[PodFacts]) -> str:
    """Return why the member's container is not running; "" if it runs or its pod could not be read.

    "" tells the caller that the server is worth querying.
    """
    match pod:
        case Absent(proof):
            return proof
        case Known(facts) if facts.container is not ContainerState.RUNNING:
            return f"container postgres of {name} is {facts.container} ({facts.reason or facts.phase})"
        case Known() | Unread():
            return ""
