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
    StepDone,
    Unread,
    attempt,
    capture_each,
    short,
    split_answers,
    why_not,
)
from hasteward_galera.analyse.components import (
    NO_SOCKET,
    cannot_accept_writes,
    components,
    has_no_socket,
    server_of,
    unasked,
)
from hasteward_galera.analyse.grace import Work, work_of
from hasteward_galera.analyse.hazard import is_shut
from hasteward_galera.collect.causes import with_logs, with_space
from hasteward_galera.collect.clusters import SINGLE_SERVER
from hasteward_galera.collect.deep import deepen
from hasteward_galera.collect.last_stop import with_last_stops, with_proven_last
from hasteward_galera.collect.login import password
from hasteward_galera.evidence import (
    BY_STOP,
    ClaimFacts,
    ClusterFacts,
    Evidence,
    MemberEvidence,
    PodFacts,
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
from hasteward_sql.mysql.quoting import option_file

__all__ = ["ask", "collect", "read_cluster", "read_pods", "read_server", "read_servers"]

#: attempts to query the servers while their component changes
_TRIES = 3
#: how long to wait for a pod to say that its server has ended
_ENDING_SECONDS = 10.0
#: a server that pauses all commits, and applies nothing for this long, has stalled
_STALL_SECONDS = 5.0
#: a server that does not start ends within this time, and its pod says so
_RESTART_SECONDS = 3.0
#: how long --deep waits for a moment in which nothing starts a server on the files
_RESTLESS_SECONDS = 120.0
Rows = Mapping[str, Mapping[str, Any]]


@dataclass(frozen=True, slots=True)
class _Inventory:
    """Pods and claims of the namespace, by name."""

    pods: Reading[Rows]
    claims: Reading[Rows]

    @property
    def reading(self) -> Reading[int]:
        """The number of pods if both pods and PVCs were listed, otherwise the failed reading."""
        if not isinstance(self.pods, Known):
            return self.pods
        if not isinstance(self.claims, Known):
            return self.claims
        return Known(len(self.pods.value), "the lists of pods and claims")


def collect(
    context: EngineContext,
    cluster: ClusterRef,
    facts: ClusterFacts | None = None,
    watch: Callable[[], None] = lambda: None,
) -> Evidence:
    """Read the MariaDB, its StatefulSet, pods, claims and servers; with --deep also the files of stopped
    members. `facts` is the MariaDB, if it was read just now. `watch` is called after the files are read.

    Raises InvalidInput if the cluster does not exist.
    """
    evidence = _collect_once(context, cluster, facts or read_cluster(context, cluster), watch)
    if context.depth < Depth.DEEP:
        return evidence
    deadline = context.clock.monotonic() + _RESTLESS_SECONDS
    for tries in itertools.count(1):
        names = [member.name for member in evidence.members if _was_restarting(member)]
        # The back-off of a crash loop doubles, and behind our gate the operator's recovery Jobs end. While
        # the operator starts the members of a recovered cluster, there is no time to wait for either.
        is_serving = bool(components(evidence)) and work_of(evidence) is not Work.RECOVERING
        can_wait = is_serving or is_shut(evidence)
        files_in_use = any(_needs_stop(member) for member in evidence.members)
        if not names or not can_wait:
            break
        if tries >= _TRIES and (not files_in_use or context.clock.monotonic() > deadline):
            break
        were = "were" if len(names) > 1 else "was"
        context.reporter.emit(StepDone("triage", f"{listed(names)} {were} being restarted; reading again"))
        context.clock.sleep(_RESTART_SECONDS)
        evidence = _collect_once(context, cluster, read_cluster(context, cluster), watch)
    return evidence


def _needs_stop(member: MemberEvidence) -> bool:
    """Return whether the member's files can only be read after stopping whatever uses them."""
    return isinstance(member.files, Unread) and BY_STOP in member.files.reason


def _was_restarting(member: MemberEvidence) -> bool:
    """Return whether the member's server was started or stopped during the read."""
    if not isinstance(member.pod, Known) or member.pod.value.ready:
        return _needs_stop(member)
    ending = member.pod.value.restarts > 0 and _is_silent(member)
    return _needs_stop(member) or ending or (member.stale_bootstrap and has_no_socket(member))


def _collect_once(
    context: EngineContext, cluster: ClusterRef, facts: ClusterFacts, watch: Callable[[], None]
) -> Evidence:
    """Read all evidence about the cluster once. Raises InvalidInput if the MariaDB does not use Galera."""
    if not facts.galera:
        raise InvalidInput(
            f"MariaDB {cluster.namespace}/{cluster.name}: {SINGLE_SERVER}",
            hint=f"kubectl get mariadb {cluster.name} -n {cluster.namespace}",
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
    if isinstance(secret, Forbidden) and _may_not_exec(context, cluster):
        members = tuple(replace(member, view_only=True) for member in members)
    evidence = Evidence(facts, stateful_set, inventory.reading, members)
    evidence = _with_servers(context, cluster, evidence, secret)
    evidence = _with_stalls(context, cluster, evidence, secret)
    evidence = with_last_stops(context, cluster, evidence)
    evidence = deepen(context, cluster, evidence, watch)
    evidence = with_proven_last(context, cluster, evidence)
    return with_space(context, cluster, evidence)


def _may_not_exec(context: EngineContext, cluster: ClusterRef) -> bool:
    """Return whether exec into pods is known to be forbidden; False if the check itself fails."""
    allowed = attempt("our rights", lambda: context.kubernetes.may("create", PODS, cluster.namespace, "exec"))
    return isinstance(allowed, Known) and not allowed.value


def read_cluster(context: EngineContext, cluster: ClusterRef) -> ClusterFacts:
    """The MariaDB object. Raises InvalidInput with the existing names if there is none."""
    try:
        body = context.kubernetes.get(MARIADBS, cluster.namespace, cluster.name)
    except ApiNotFound as error:
        try:
            existing = ", ".join(name_of(row) for row in context.kubernetes.list(MARIADBS, cluster.namespace))
        except HastewardError:
            existing = ""
        raise InvalidInput(
            f"there is no MariaDB {cluster.namespace}/{cluster.name}",
            hint=f"existing: {existing}" if existing else f"kubectl get mariadbs -n {cluster.namespace}",
            code="cluster.not_found",
        ) from error
    try:
        return parse_cluster(body, context.clock.now())
    except (KeyError, ValueError, TypeError, AttributeError) as error:
        raise InvalidInput(
            f"MariaDB {cluster.namespace}/{cluster.name}: {error}",
            hint=f"kubectl get mariadb {cluster.name} -n {cluster.namespace} -o yaml",
            code="cluster.not_understood",
        ) from error


def _list_by_name(
    context: EngineContext, cluster: ClusterRef, resource: Resource, what: str
) -> Reading[Rows]:
    return attempt(
        f"the list of {what}",
        lambda: {name_of(row): row for row in context.kubernetes.list(resource, cluster.namespace)},
    )


def _member_names(cluster: ClusterRef, facts: ClusterFacts, inventory: _Inventory) -> list[str]:
    """Return the names of the declared members, then of members whose pod or PVC a scale-down has left."""
    prefix = f"{cluster.name}-"
    names = [f"{prefix}{number}" for number in range(facts.replicas)]
    extra = set[str]()
    if isinstance(inventory.pods, Known):
        extra |= {name for name, row in inventory.pods.value.items() if _runs_server(row)}
    if isinstance(inventory.claims, Known):
        extra |= {
            name.removeprefix(claim_of(""))
            for name in inventory.claims.value
            if name.startswith(claim_of(""))
        }
    numbered = {name for name in extra if name.startswith(prefix) and name[len(prefix) :].isdigit()}
    return names + sorted(numbered - set(names), key=lambda name: int(name[len(prefix) :]))


def _runs_server(body: Mapping[str, Any]) -> bool:
    """Whether a pod runs a member's server; applications may have the same label."""
    containers = mapping(body.get("spec")).get("containers") or ()
    return any(row.get("name") == CONTAINER for row in containers)


def _initial_evidence(
    context: EngineContext, cluster: ClusterRef, facts: ClusterFacts, inventory: _Inventory, name: str
) -> MemberEvidence:
    """Build a member's evidence from its pod, PVC and logs. Its server and files are read later."""
    pod = _pod_facts(inventory, name)
    stopping = isinstance(pod, Known) and pod.value.running and pod.value.terminating
    unasked = Unread(f"{name}: its server {'is being stopped' if stopping else 'does not run'}")
    gated_pod = _gated_pod(inventory, name)
    member = MemberEvidence(
        name=name,
        ordinal=int(name.rpartition("-")[2]),
        pod=pod,
        claim=_pvc_facts(inventory, name),
        server=pod if isinstance(pod, Unread) else unasked,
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
    """The pods of these members now."""
    pods = _list_by_name(context, cluster, PODS, "pods")
    return {name: _pod_facts(_Inventory(pods, pods), name) for name in names}


def _gated_pod(inventory: _Inventory, name: str) -> str:
    """Identify the member's pod if it waits at our scheduling gate; "" otherwise."""
    rows = inventory.pods.value if isinstance(inventory.pods, Known) else {}
    if name not in rows or not is_gated(mapping(rows[name].get("spec"))):
        return ""
    metadata = rows[name]["metadata"]
    return f"{metadata.get('uid')}/{metadata.get('resourceVersion')}"


def _pod_facts(inventory: _Inventory, name: str) -> Reading[PodFacts]:
    """Return the facts of a member's pod. A pod held by our scheduling gate counts as Absent."""
    match inventory.pods:
        case Known(rows):
            if name not in rows:
                return Absent(f"there is no pod {name}")
            if _gated_pod(inventory, name):
                return Absent(f"a scheduling gate keeps pod {name} from starting")
            return attempt(f"pod {name}", lambda: parse_pod(rows[name]))
        case Absent(why) | Unread(why):
            return Unread(why)


def _pvc_facts(inventory: _Inventory, name: str) -> Reading[ClaimFacts]:
    """Return the facts of a member's PVC; Unread without the list of pods, which shows who uses the PVC."""
    match inventory.claims, inventory.pods:
        case Known(claims), Known(pods):
            if claim_of(name) not in claims:
                return Absent(f"there is no volume claim {claim_of(name)}")
            body = claims[claim_of(name)]
            return attempt(f"claim {claim_of(name)}", lambda: parse_claim(body, name, pods.values()))
        case Known(), other:
            return Unread(f"it is unknown which pods use the volume of {name} ({why_not(other)})")
        case other, _:
            return Unread(why_not(other))


# --- servers ----------------------------------------------------------------------------------------------


def _with_servers(
    context: EngineContext, cluster: ClusterRef, evidence: Evidence, secret: Reading[str]
) -> Evidence:
    """Query every server; repeat if their component changed meanwhile.

    Servers that wait for a Primary component end after half a minute and are started again, and their pods
    say so a little later. So if none is Primary, one whose container did not answer is queried again.
    """
    begun, tries = context.clock.monotonic(), 0
    while True:
        tries += 1
        members = _query_members(context, cluster, evidence.members, secret)
        evidence = replace(evidence, members=_with_new_pods(context, cluster, members))
        if not _answers_agree(evidence):
            enough = tries >= _TRIES
        else:
            late = context.clock.monotonic() - begun > _ENDING_SECONDS
            enough = late or not isinstance(secret, Known) or not _may_have_ended(evidence)
        if enough:
            return evidence
        context.clock.sleep(1)


def _with_stalls(
    context: EngineContext, cluster: ClusterRef, evidence: Evidence, secret: Reading[str]
) -> Evidence:
    """Mark as stalled the servers that pause all commits and whose seqno stands still for some seconds.

    Pausing commits is normal under load, as long as the server makes progress.
    """
    begun, stuck = context.clock.monotonic(), _throttling(evidence.members)
    while stuck and context.clock.monotonic() - begun < _STALL_SECONDS:
        context.clock.sleep(1)
        evidence = _with_servers(context, cluster, evidence, secret)
        stuck &= _throttling(evidence.members)
    members = tuple(
        replace(member, server=Known(replace(member.server.value, stalled=True), member.server.source))
        if isinstance(member.server, Known) and (member.name, member.server.value.seqno) in stuck
        else member
        for member in evidence.members
    )
    return replace(evidence, members=members)


def _throttling(members: tuple[MemberEvidence, ...]) -> set[tuple[str, int]]:
    """Return the name and seqno of each member of a Primary component that pauses all commits."""
    throttling = set()
    for member in members:
        server = server_of(member)
        if server and server.primary and server.throttling:
            throttling.add((member.name, server.seqno))
    return throttling


def _may_have_ended(evidence: Evidence) -> bool:
    """Return whether no Primary component is known and a possible writer's container did not answer.

    Such a server may have just exited, which its pod reports only a little later.
    """
    silent = [member.name for member in evidence.members if _is_silent(member)]
    return not components(evidence) and bool(set(silent) & set(unasked(evidence)))


def _is_silent(member: MemberEvidence) -> bool:
    """Return whether the member's pod reports a running container in which no command could be run."""
    return member.alive and isinstance(member.server, Unread) and not isinstance(member.volume, Known)


def _with_new_pods(
    context: EngineContext, cluster: ClusterRef, members: tuple[MemberEvidence, ...]
) -> tuple[MemberEvidence, ...]:
    """Read the pods of silent members again: their servers may have ended meanwhile."""
    if not any(_is_silent(member) for member in members):
        return members
    pods = read_pods(context, cluster, [member.name for member in members])
    return tuple(
        _with_new_pod(context, cluster, member, pods[member.name]) if _is_silent(member) else member
        for member in members
    )


def _with_new_pod(
    context: EngineContext, cluster: ClusterRef, member: MemberEvidence, pod: Reading[PodFacts]
) -> MemberEvidence:
    """Mark the member's server as ended and read its logs, if the newly read `pod` shows that it has
    ended.
    """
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
    """Query all servers in parallel, so that the answers belong together and a slow one delays nobody."""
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
            stale = parts["bootstrap"].text.strip() == "there"
            asked = replace(member, server=server, volume=volume, stale_bootstrap=stale)
            if cannot_accept_writes(asked):  # the usual state of a server that waits or receives its data
                text = f"{member.name}: its server accepts no connections yet ({NO_SOCKET})"
                return replace(asked, server=Unread(text))
            return asked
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
    if not isinstance(secret, Known):
        unread = Forbidden if isinstance(secret, Forbidden) else Unread
        return {
            name: unread(f"the server of {name} could not be queried: {why_not(secret)}") for name in names
        }
    feed = option_file(secret.value) if secret.value else ""
    argv = argv or status_argv(DATA, CONFIG, measure=context.depth >= Depth.DEEP)
    asked = [Question(pod_of(cluster, name), argv, feed) for name in names]
    answers = zip(names, capture_each(short(context), asked), strict=True)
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
    """Query some servers now, in parallel."""
    answers_by_member = ask(context, cluster, members, Known(root_password, "the Secret"))
    return {name: _server_facts(name, answers) for name, answers in answers_by_member.items()}


def _server_facts(name: str, answers: Reading[Mapping[str, Answer]]) -> Reading[ServerFacts]:
    if not isinstance(answers, Known):
        return answers
    return attempt(f"the server of {name}", lambda: parse_server(answers.value["status"]))


def read_server(
    context: EngineContext, cluster: ClusterRef, member: str, root_password: str
) -> Reading[ServerFacts]:
    """Query one server now."""
    return read_servers(context, cluster, [member], root_password)[member]
