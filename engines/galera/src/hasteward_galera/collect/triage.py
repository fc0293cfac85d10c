"""Collects the evidence for triage. Changes nothing; anything that cannot be read becomes Unread."""

from __future__ import annotations

import itertools
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from typing import Any

from hasteward import (
    PERSISTENT_VOLUME_CLAIMS,
    PODS,
    Absent,
    Answer,
    ApiNotFound,
    Captured,
    ClusterRef,
    Depth,
    EngineContext,
    Forbidden,
    HastewardError,
    InvalidInput,
    Known,
    Question,
    Reading,
    Resource,
    RunFailed,
    Unread,
    Wait,
    attempt,
    capture_each,
    kubectl,
    short,
    split_answers,
    why_not,
)
from hasteward_galera.analyse.components import (
    NO_SOCKET,
    cannot_accept_writes,
    components,
    has_no_socket,
    possible_writers,
    server_of,
)
from hasteward_galera.analyse.hazard import is_stopped_behind_gate
from hasteward_galera.analyse.operator_activity import OperatorWork, work_of
from hasteward_galera.collect.causes import with_logs, with_space
from hasteward_galera.collect.clusters import SINGLE_SERVER
from hasteward_galera.collect.deep_triage import deepen
from hasteward_galera.collect.last_stop import with_last_stops, with_proven_last
from hasteward_galera.collect.login import password
from hasteward_galera.diagnose.login import forbidden_error
from hasteward_galera.evidence import (
    ClaimFacts,
    ClusterFacts,
    Evidence,
    MemberEvidence,
    NeedsStop,
    PodFacts,
    SecretForbidden,
    ServerFacts,
    Volume,
)
from hasteward_galera.facts.formatting import listed
from hasteward_galera.facts.galera import parse_server, parse_volume
from hasteward_galera.facts.objects import (
    hints,
    is_gated,
    mapping,
    name_of,
    parse_claim,
    parse_cluster,
    parse_pod,
    parse_set,
)
from hasteward_galera.facts.shell import status_argv
from hasteward_galera.resources import (
    CONFIG,
    CONTAINER,
    DATA,
    MARIADBS,
    STATEFUL_SETS,
    claim_of,
    pod_of,
)
from hasteward_sql.mysql import option_file

__all__ = ["ask", "collect", "read_cluster", "read_pods", "read_server", "read_servers"]

#: attempts to query the servers while their component changes
_TRIES = 3
#: how long to wait for a pod to say that its server has ended
_EXIT_REPORT_SECONDS = 10.0
#: a server that pauses all commits, and applies nothing for this long, has stalled
_STALL_SECONDS = 5.0
#: a server that does not start ends within this time, and its pod says so
_RESTART_SECONDS = 3.0
#: how long --deep waits for a moment in which nothing starts a server on the files
_FILES_IN_USE_SECONDS = 120.0
ObjectsByName = Mapping[str, Mapping[str, Any]]


@dataclass(frozen=True, slots=True)
class _Inventory:
    """The pods and PVCs of the namespace, by name."""

    pods: Reading[ObjectsByName]
    claims: Reading[ObjectsByName]

    @property
    def reading(self) -> Reading[int]:
        """The number of pods if both pods and PVCs were listed, otherwise the failed reading."""
        if not isinstance(self.pods, Known):
            return self.pods
        if not isinstance(self.claims, Known):
            return self.claims
        return Known(len(self.pods.value), "the lists of pods and PVCs")


def collect(
    context: EngineContext,
    cluster: ClusterRef,
    facts: ClusterFacts | None = None,
    watch: Callable[[], None] = lambda: None,
) -> Evidence:
    """Read the MariaDB, its StatefulSet, pods, PVCs and servers; with --deep also stopped members' files.

    A deep read is repeated if members were restarting meanwhile. `facts` is the MariaDB, if the caller has
    just read it. `watch` is called after the files are read, so that a repair can raise if the servers were
    not kept stopped. Raises InvalidInput if the cluster does not exist.
    """
    evidence = _collect_once(context, cluster, facts or read_cluster(context, cluster), watch)
    if context.depth < Depth.DEEP:
        return evidence
    wait = Wait(context, "triage", "a pause between restarts", _FILES_IN_USE_SECONDS)
    for tries in itertools.count(1):
        restarting = [member.name for member in evidence.members if _was_restarting(member)]
        if not restarting or not _can_wait_for_restarts(evidence):
            break
        files_in_use = any(_needs_stop(member) for member in evidence.members)
        # Beyond the usual number of tries, wait only for files that are in use, and only until the deadline.
        if tries >= _TRIES and (not files_in_use or wait.is_over):
            break
        verb = "were" if len(restarting) > 1 else "was"
        wait.sleep(_RESTART_SECONDS, f"{listed(restarting)} {verb} being restarted")
        evidence = _collect_once(context, cluster, read_cluster(context, cluster), watch)
    return evidence


def _can_wait_for_restarts(evidence: Evidence) -> bool:
    """Return whether a deep triage can afford to wait until restarting members' files can be read.

    It can if the cluster serves and the operator is not recovering it, or if our scheduling gate keeps all
    members stopped. Waiting helps, because the pauses of a crash loop grow and recovery Jobs end.
    """
    is_serving = bool(components(evidence)) and work_of(evidence) is not OperatorWork.RECOVERING
    return is_serving or is_stopped_behind_gate(evidence)


def _needs_stop(member: MemberEvidence) -> bool:
    """Return whether the member's files can only be read after stopping whatever uses them."""
    return isinstance(member.files, NeedsStop)


def _was_restarting(member: MemberEvidence) -> bool:
    """Return whether the member seems to have been caught in a restart, so that another read may tell more.

    The signs are files that were in use, a restarted container that ran no command, and a starting server
    that a leftover bootstrap file is about to make exit.
    """
    if _needs_stop(member):
        return True
    if not isinstance(member.pod, Known) or member.pod.value.ready:
        return False
    if member.pod.value.restarts > 0 and _is_container_unreachable(member):
        return True
    return member.stale_bootstrap and has_no_socket(member)


def _collect_once(
    context: EngineContext, cluster: ClusterRef, facts: ClusterFacts, watch: Callable[[], None]
) -> Evidence:
    """Read all evidence about the cluster once. Raises InvalidInput if the MariaDB does not use Galera.

    `watch` is called after the files are read, so that a repair can raise if the servers were not kept
    stopped.
    """
    if not facts.galera:
        raise InvalidInput(
            f"MariaDB {cluster.namespace}/{cluster.name}: {SINGLE_SERVER}",
            hint=kubectl(f"get mariadb {cluster.name} -n {cluster.namespace}"),
            code="cluster.not_understood",
        )
    stateful_set = attempt(
        f"StatefulSet {cluster.name}",
        lambda: parse_set(context.kubernetes.get(STATEFUL_SETS, cluster.namespace, cluster.name)),
    )
    if isinstance(stateful_set, Known):
        facts = replace(facts, template=stateful_set.value.template)
    inventory = _Inventory(
        _list_by_name(context, cluster, PODS, "pods"),
        _list_by_name(context, cluster, PERSISTENT_VOLUME_CLAIMS, "claims"),
    )
    secret = password(context, cluster, facts)
    members = tuple(
        _initial_evidence(context, cluster, facts, inventory, name)
        for name in _member_names(cluster, facts, inventory)
    )
    if isinstance(secret, SecretForbidden):
        if context.depth >= Depth.DEEP:  # a repair would miss the password after it has stopped the cluster
            raise forbidden_error(cluster, facts, secret)
    elif isinstance(secret, Forbidden):
        # A role that may only view objects can query no server. Health is then judged by the probes.
        members = tuple(replace(member, view_only=True) for member in members)
    evidence = Evidence(facts, stateful_set, inventory.reading, members)
    evidence = _with_servers(context, cluster, evidence, secret)
    evidence = _with_stalls(context, cluster, evidence, secret)
    evidence = with_last_stops(context, cluster, evidence)
    evidence = deepen(context, cluster, evidence, watch)
    evidence = with_proven_last(context, cluster, evidence)
    return with_space(context, cluster, evidence)


def read_cluster(context: EngineContext, cluster: ClusterRef) -> ClusterFacts:
    """Read and parse the MariaDB object. Raises InvalidInput if it is missing or cannot be parsed."""
    try:
        body = context.kubernetes.get(MARIADBS, cluster.namespace, cluster.name)
    except ApiNotFound as error:
        existing = ", ".join(_mariadb_names(context, cluster.namespace))
        raise InvalidInput(
            f"there is no MariaDB {cluster.namespace}/{cluster.name}",
            hint=f"existing: {existing}" if existing else kubectl(f"get mariadbs -n {cluster.namespace}"),
            code="cluster.not_found",
        ) from error
    try:
        return parse_cluster(body, context.clock.now())
    except (KeyError, ValueError, TypeError, AttributeError) as error:
        raise InvalidInput(
            f"MariaDB {cluster.namespace}/{cluster.name}: {error}",
            hint=kubectl(f"get mariadb {cluster.name} -n {cluster.namespace} -o yaml"),
            code="cluster.not_understood",
        ) from error


def _mariadb_names(context: EngineContext, namespace: str) -> list[str]:
    """Return the names of the MariaDB objects in the namespace; none if they cannot be listed."""
    try:
        return [name_of(body) for body in context.kubernetes.list(MARIADBS, namespace)]
    except HastewardError:
        return []


def _list_by_name(
    context: EngineContext, cluster: ClusterRef, resource: Resource, plural: str
) -> Reading[ObjectsByName]:
    """List all objects of one kind in the cluster's namespace, by name. Messages call them `plural`."""
    return attempt(
        f"the list of {plural}",
        lambda: {name_of(body): body for body in context.kubernetes.list(resource, cluster.namespace)},
    )


def _member_names(cluster: ClusterRef, facts: ClusterFacts, inventory: _Inventory) -> list[str]:
    """Return the names of the declared members, then of members whose pod or PVC a scale-down has left."""
    prefix = f"{cluster.name}-"
    declared = [f"{prefix}{ordinal}" for ordinal in range(facts.replicas)]
    candidates: set[str] = set()
    if isinstance(inventory.pods, Known):
        candidates.update(name for name, pod in inventory.pods.value.items() if _runs_server(pod))
    if isinstance(inventory.claims, Known):
        pvc_prefix = claim_of("")
        for pvc_name in inventory.claims.value:
            if pvc_name.startswith(pvc_prefix):
                candidates.add(pvc_name.removeprefix(pvc_prefix))

    leftovers = []
    for name in candidates - set(declared):
        if name.startswith(prefix) and name.removeprefix(prefix).isdigit():
            leftovers.append(name)
    leftovers.sort(key=lambda name: int(name.removeprefix(prefix)))
    return declared + leftovers


def _runs_server(pod: Mapping[str, Any]) -> bool:
    """Return whether a pod has a MariaDB container. Labels cannot tell: applications may share them."""
    containers = mapping(pod.get("spec")).get("containers") or ()
    return any(container.get("name") == CONTAINER for container in containers)


def _initial_evidence(
    context: EngineContext, cluster: ClusterRef, facts: ClusterFacts, inventory: _Inventory, name: str
) -> MemberEvidence:
    """Build a member's evidence from its pod, PVC and logs. Its server and files are read later."""
    pod = _pod_facts(inventory.pods, name)
    is_stopping = isinstance(pod, Known) and pod.value.running and pod.value.terminating
    server_state = "is being stopped" if is_stopping else "does not run"
    not_queried = Unread(f"{name}: its server {server_state}")
    gated_pod = _gated_pod_id(inventory.pods, name)
    member = MemberEvidence(
        name=name,
        ordinal=int(name.rpartition("-")[2]),
        pod=pod,
        claim=_pvc_facts(inventory, name),
        server=pod if isinstance(pod, Unread) else not_queried,
        files=Unread(f"{name}: its files were not read"),
        recovered=Unread("the position in InnoDB was not recovered"),
        volume=Unread("df was not run"),
        hints=hints(facts, name),
        gated=bool(gated_pod),
        gated_pod=gated_pod,
    )
    return with_logs(context, cluster, member)


def read_pods(
    context: EngineContext, cluster: ClusterRef, names: Sequence[str]
) -> dict[str, Reading[PodFacts]]:
    """Read the current state of these members' pods, and return it by member name."""
    pods = _list_by_name(context, cluster, PODS, "pods")
    return {name: _pod_facts(pods, name) for name in names}


def _gated_pod_id(pods: Reading[ObjectsByName], name: str) -> str:
    """Return "UID/resourceVersion" of the member's pod if it waits at our scheduling gate; otherwise "".

    The value changes with any change of the pod, which invalidates what was cached about the member's files.
    """
    if not isinstance(pods, Known) or name not in pods.value:
        return ""
    pod = pods.value[name]
    if not is_gated(mapping(pod.get("spec"))):
        return ""
    metadata = pod["metadata"]
    return f"{metadata.get('uid')}/{metadata.get('resourceVersion')}"


def _pod_facts(pods: Reading[ObjectsByName], name: str) -> Reading[PodFacts]:
    """Return the facts of a member's pod. A pod held by our scheduling gate counts as Absent."""
    if not isinstance(pods, Known):
        return Unread(why_not(pods))
    if name not in pods.value:
        return Absent(f"there is no pod {name}")
    if _gated_pod_id(pods, name):
        return Absent(f"a scheduling gate keeps pod {name} from starting")
    return attempt(f"pod {name}", lambda: parse_pod(pods.value[name]))


def _pvc_facts(inventory: _Inventory, name: str) -> Reading[ClaimFacts]:
    """Return the facts of a member's PVC; Unread without the list of pods, which shows who uses the PVC."""
    if not isinstance(inventory.claims, Known):
        return Unread(why_not(inventory.claims))
    if not isinstance(inventory.pods, Known):
        return Unread(f"it is unknown which pods use the volume of {name} ({why_not(inventory.pods)})")
    pvc_name = claim_of(name)
    if pvc_name not in inventory.claims.value:
        return Absent(f"there is no PVC {pvc_name}")
    pvc = inventory.claims.value[pvc_name]
    pods = inventory.pods.value.values()
    return attempt(f"claim {pvc_name}", lambda: parse_claim(pvc, name, pods))


# --- servers ----------------------------------------------------------------------------------------------


def _with_servers(
    context: EngineContext, cluster: ClusterRef, evidence: Evidence, secret: Reading[str]
) -> Evidence:
    """Add every server's answer to the evidence; query again if the membership changed meanwhile.

    Servers that wait for a Primary component exit after half a minute and are restarted, and their pods
    report that a little later. So the queries are also repeated for a while if no server is Primary and a
    container did not answer.
    """
    wait = Wait(context, "triage", "the servers to give consistent answers", _EXIT_REPORT_SECONDS)
    tries = 0
    while True:
        tries += 1
        members = _query_members(context, cluster, evidence.members, secret)
        evidence = replace(evidence, members=_with_reread_pods(context, cluster, members))
        if not _answers_agree(evidence):
            is_done = tries >= _TRIES
        else:
            is_done = wait.is_over or not isinstance(secret, Known) or not _writer_may_have_exited(evidence)
        if is_done:
            return evidence
        wait.sleep(1)


def _with_stalls(
    context: EngineContext, cluster: ClusterRef, evidence: Evidence, secret: Reading[str]
) -> Evidence:
    """Mark as stalled the servers that pause all commits and whose seqno stands still for some seconds.

    Pausing commits is normal under load, as long as the server makes progress.
    """
    wait = Wait(context, "triage", "the servers that pause all commits to make progress")
    stuck = _throttling_seqnos(evidence.members)
    while stuck and wait.waited < _STALL_SECONDS:
        wait.sleep(1)
        evidence = _with_servers(context, cluster, evidence, secret)
        stuck &= _throttling_seqnos(evidence.members)  # A member whose seqno has advanced drops out.
    members = []
    for member in evidence.members:
        if isinstance(member.server, Known) and (member.name, member.server.value.seqno) in stuck:
            stalled_server = replace(member.server.value, stalled=True)
            members.append(replace(member, server=Known(stalled_server, member.server.source)))
        else:
            members.append(member)
    return replace(evidence, members=tuple(members))


def _throttling_seqnos(members: tuple[MemberEvidence, ...]) -> set[tuple[str, int]]:
    """Return the name and seqno of each member of a Primary component that pauses all commits."""
    throttling = set()
    for member in members:
        server = server_of(member)
        if server and server.primary and server.throttling:
            throttling.add((member.name, server.seqno))
    return throttling


def _writer_may_have_exited(evidence: Evidence) -> bool:
    """Return whether no Primary component is known and a possible writer's container did not answer.

    Such a server may have just exited, which its pod reports only a little later.
    """
    unreachable = [member.name for member in evidence.members if _is_container_unreachable(member)]
    if components(evidence):
        return False
    return any(name in unreachable for name in possible_writers(evidence))


def _is_container_unreachable(member: MemberEvidence) -> bool:
    """Return whether the member's pod reports a running container in which no command could be run.

    The status script runs df even if the server does not answer, so an unread volume means that it never ran.
    """
    return member.alive and isinstance(member.server, Unread) and not isinstance(member.volume, Known)


def _with_reread_pods(
    context: EngineContext, cluster: ClusterRef, members: tuple[MemberEvidence, ...]
) -> tuple[MemberEvidence, ...]:
    """Read the pods again in whose containers no command could be run: their servers may have ended."""
    if not any(_is_container_unreachable(member) for member in members):
        return members
    pods = read_pods(context, cluster, [member.name for member in members])
    return tuple(
        _with_reread_pod(context, cluster, member, pods[member.name])
        if _is_container_unreachable(member)
        else member
        for member in members
    )


def _with_reread_pod(
    context: EngineContext, cluster: ClusterRef, member: MemberEvidence, pod: Reading[PodFacts]
) -> MemberEvidence:
    """Mark the member's server as ended and read its logs, if the newly read `pod` no longer runs it."""
    if isinstance(pod, Unread) or (isinstance(pod, Known) and pod.value.alive):
        return member
    ended = replace(member, pod=pod, server=Unread(f"{member.name}: its server does not run"))
    return with_logs(context, cluster, ended)


def _answers_agree(evidence: Evidence) -> bool:
    """Return whether the servers' answers agree, so that no membership change happened between them.

    They disagree if the views of two Primary components overlap, if a component lists a server that says it
    is not Primary, or if more servers claim to be in a component than its size allows.
    """
    primary_components = components(evidence)
    views = [component.view for component in primary_components if component.view is not None]
    if any(view.meets(other) for view, other in itertools.permutations(views, 2)):
        return False
    for member in evidence.members:
        server = server_of(member)
        is_listed = any(member.name in component.names for component in primary_components)
        if is_listed and server is not None and not server.primary:
            return False
    return all(len(component.members) <= component.size for component in primary_components)


def _query_members(
    context: EngineContext, cluster: ClusterRef, members: tuple[MemberEvidence, ...], secret: Reading[str]
) -> tuple[MemberEvidence, ...]:
    """Query the servers of all running members, and return the members with their answers.

    The queries run in parallel, so that the answers describe one moment and a slow server delays no other.
    """
    alive = [member.name for member in members if member.alive]
    answers = ask(context, cluster, alive, secret)
    return tuple(
        _with_answers(member, answers[member.name]) if member.name in answers else member
        for member in members
    )


def _with_answers(member: MemberEvidence, answers: Reading[Mapping[str, Answer]]) -> MemberEvidence:
    """Add the status script's output to the member: server state, disk usage and a stale bootstrap file."""
    match answers:
        case Known(parts):
            server = _server_facts(member.name, answers)
            volume: Reading[Volume] = attempt(
                f"df in {member.name}",
                lambda: parse_volume(parts["disk"], parts.get("data"), parts.get("faults")),
            )
            has_bootstrap_file = parts["bootstrap"].text.strip() == "there"
            updated = replace(member, server=server, volume=volume, stale_bootstrap=has_bootstrap_file)
            if cannot_accept_writes(updated):  # the usual state of a server that waits or receives its data
                reason = f"{member.name}: its server accepts no connections yet ({NO_SOCKET})"
                return replace(updated, server=Unread(reason))
            return updated
        case Absent(why):
            return replace(member, server=Unread(why), volume=Unread(why))
        case Unread():
            return replace(member, server=answers, volume=answers)


def ask(
    context: EngineContext,
    cluster: ClusterRef,
    names: Sequence[str],
    secret: Reading[str],
    argv: Sequence[str] = (),
) -> dict[str, Reading[Mapping[str, Answer]]]:
    """Run a script in these members in parallel, with root's password, and return its output by member.

    Without `argv`, the script reads Galera's status.
    """
    if isinstance(secret, SecretForbidden):
        return dict.fromkeys(names, secret)
    if not isinstance(secret, Known):
        failure_type = Forbidden if isinstance(secret, Forbidden) else Unread
        return {
            name: failure_type(f"the server of {name} could not be queried: {why_not(secret)}")
            for name in names
        }
    client_options = option_file(secret.value) if secret.value else ""
    argv = argv or status_argv(DATA, CONFIG, measure=context.depth >= Depth.DEEP)
    questions = [Question(pod_of(cluster, name), argv, client_options) for name in names]
    answers = zip(names, capture_each(short(context), questions), strict=True)
    return {
        name: attempt(f"the server of {name}", partial(_split_output, name, answer))
        for name, answer in answers
    }


def _split_output(member: str, answer: Captured | HastewardError) -> Mapping[str, Answer]:
    """Split a script's output into its named parts. Raises if the exec or the script has failed."""
    if isinstance(answer, HastewardError):
        raise answer
    if answer.exit_status != 0:
        message = " ".join(answer.stderr.split()) or f"exit status {answer.exit_status}"
        raise RunFailed(f"{member} cannot be queried: {message}", code="galera.ask")
    return split_answers(answer.stdout.decode("utf-8", "replace"))


def read_servers(
    context: EngineContext, cluster: ClusterRef, members: Sequence[str], root_password: str
) -> dict[str, Reading[ServerFacts]]:
    """Query the Galera status of these members' servers in parallel, and return it by member name."""
    answers_by_member = ask(context, cluster, members, Known(root_password, "the Secret"))
    return {name: _server_facts(name, answers) for name, answers in answers_by_member.items()}


def _server_facts(name: str, answers: Reading[Mapping[str, Answer]]) -> Reading[ServerFacts]:
    """Parse the server's state from the status script's output. A failed reading is passed on."""
    if not isinstance(answers, Known):
        return answers
    return attempt(f"the server of {name}", lambda: parse_server(answers.value["status"]))


def read_server(
    context: EngineContext, cluster: ClusterRef, member: str, root_password: str
) -> Reading[ServerFacts]:
    """Query the Galera status of one member's server."""
    return read_servers(context, cluster, [member], root_password)[member]
