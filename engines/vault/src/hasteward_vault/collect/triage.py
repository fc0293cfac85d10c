"""Collects the evidence for triage. Changes nothing but the token's expiry; what cannot be read is Unread."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

from hasteward import (
    Absent,
    Answer,
    ClusterRef,
    DependencyError,
    EngineContext,
    Forbidden,
    HastewardError,
    InvalidInput,
    Known,
    PodRef,
    Reading,
    Unread,
    Wait,
    attempt,
    kubectl,
    why_not_recreated,
)
from hasteward_vault.analyse.leadership import claims_to_lead, leads
from hasteward_vault.collect.files import with_files
from hasteward_vault.collect.pods import list_pods
from hasteward_vault.collect.scripts import ask_server
from hasteward_vault.collect.token import Access, access
from hasteward_vault.evidence import (
    NO_LIFETIME,
    Evidence,
    InvalidToken,
    Lifetime,
    MemberEvidence,
    PodFacts,
    Raft,
    SecretForbidden,
    SetFacts,
)
from hasteward_vault.facts.answers import (
    document,
    host_of,
    parse_autopilot,
    parse_deleted,
    parse_kept,
    parse_key_term,
    parse_peers,
    parse_status,
    parse_volume,
)
from hasteward_vault.facts.lifetime import parse_lifetime
from hasteward_vault.facts.objects import (
    choose_set,
    has_chart_label,
    name_of,
    ordinal_of,
    parse_pod,
    parse_set,
)
from hasteward_vault.facts.shell import RAFT, RENEW, STATUS
from hasteward_vault.resources import LABEL_INSTANCE, STATEFUL_SETS, pod_of

_DENIED = "permission denied"
#: how long a server with damaged files needs to start and exit
_CRASH_SECONDS = 2.0
#: how runc and crun report that a container lacks the program of an exec
_NO_PROGRAM = re.compile(r"executable file (\S+ )?not found in \$PATH")
_LOOPBACK = ("127.0.0.1", "::1", "localhost")


def collect(context: EngineContext, cluster: ClusterRef, *, deep: bool = False) -> Evidence:
    """Read the StatefulSet, its pods, every server's status, and the Raft configuration of claimed leaders.

    With `deep`, helper pods read the files of crashed servers. Raises InvalidInput if the cluster does not
    exist, and DependencyError if its image has no shell.
    """
    evidence = _read_servers(context, cluster)
    if any(map(_may_be_crashing, evidence.members)):
        # Between two crashes a container runs for a moment, in which nothing about it can be read.
        Wait(context, "triage", "a restarted server to answer or to crash").sleep(_CRASH_SECONDS)
        evidence = _read_servers(context, cluster)
    has_leader = any(_may_lead(member) for member in evidence.members)
    return with_files(context, cluster, evidence, has_leader=has_leader, deep=deep)


def _read_servers(context: EngineContext, cluster: ClusterRef) -> Evidence:
    body = _find_set(context, cluster)
    stateful_set = _parse_set(cluster, body)
    pods = attempt("the list of pods", lambda: list_pods(context, cluster, stateful_set))
    ordinals = range(stateful_set.first, stateful_set.first + stateful_set.replicas)
    names = [f"{stateful_set.name}-{ordinal}" for ordinal in ordinals]
    if isinstance(pods, Known):
        names += sorted(set(pods.value) - set(names), key=ordinal_of)
    members = tuple(_read_member(context, cluster, stateful_set, name, pods) for name in names)
    _require_shell(cluster, stateful_set, members)
    if isinstance(pods, Known):
        now = context.clock.now()
        members = tuple(
            replace(member, not_recreated=why_not_recreated(body, pods.value, member.name, now))
            for member in members
        )
    inventory = Known(len(pods.value), pods.source) if isinstance(pods, Known) else pods
    return Evidence(stateful_set, inventory, members)


def _require_shell(cluster: ClusterRef, stateful_set: SetFacts, members: Sequence[MemberEvidence]) -> None:
    """Raise DependencyError if no running member has a shell, without which nothing can be read."""
    statuses = [
        member.status for member in members if isinstance(member.pod, Known) and member.pod.value.alive
    ]
    if statuses and all(
        isinstance(status, Unread) and _NO_PROGRAM.search(status.reason) for status in statuses
    ):
        raise DependencyError(
            f"container {stateful_set.container} of {cluster.namespace}/{stateful_set.name} has no shell,"
            " as in a distroless image; hasteward needs one to run the server's CLI",
            hint="use the image openbao/openbao in the same version (Helm value server.image.repository),"
            " and restart the pods one by one",
            code="vault.no_shell",
        )


def _may_be_crashing(member: MemberEvidence) -> bool:
    """Whether a container that has crashed before runs, but its server did not answer."""
    if not isinstance(member.pod, Known) or isinstance(member.status, Known):
        return False
    return member.pod.value.alive and member.pod.value.restarts > 0


def _may_lead(member: MemberEvidence) -> bool:
    """Whether the member claims to lead, and its Raft configuration agrees or could not be read."""
    if not claims_to_lead(member):
        return False
    return not isinstance(member.raft, Known) or leads(member)


def read_set(context: EngineContext, cluster: ClusterRef) -> SetFacts:
    """Read the StatefulSet. Raises InvalidInput if there is none, and names those that exist."""
    return _parse_set(cluster, _find_set(context, cluster))


def _find_set(context: EngineContext, cluster: ClusterRef) -> Mapping[str, Any]:
    sets = context.kubernetes.list(STATEFUL_SETS, cluster.namespace)
    body = choose_set(sets, cluster.name)
    if body is None:
        existing = ", ".join(name_of(candidate) for candidate in sets if has_chart_label(candidate))
        raise InvalidInput(
            f"there is no StatefulSet {cluster.namespace}/{cluster.name}, nor exactly one"
            f" with the label {LABEL_INSTANCE}={cluster.name}",
            hint=f"give an existing one: {existing}"
            if existing
            else kubectl(f"get sts -n {cluster.namespace}"),
            code="cluster.not_found",
        )
    return body


def _parse_set(cluster: ClusterRef, body: Mapping[str, Any]) -> SetFacts:
    try:
        return parse_set(body)
    except (KeyError, ValueError, IndexError) as error:
        raise InvalidInput(
            f"StatefulSet {cluster.namespace}/{name_of(body)} could not be parsed: {error}",
            code="cluster.not_understood",
        ) from error


def _read_member(
    context: EngineContext,
    cluster: ClusterRef,
    stateful_set: SetFacts,
    name: str,
    pods: Reading[dict[str, Mapping[str, Any]]],
) -> MemberEvidence:
    """Collect one member's evidence. Its Raft configuration is read only if it claims to lead."""
    pod = _find_pod(stateful_set, name, pods)
    if not isinstance(pod, Known) or not pod.value.alive:
        unread = pod if isinstance(pod, Unread) else Unread(f"{name}: its container does not run")
        return MemberEvidence(name, ordinal_of(name), pod, status=unread, volume=unread, raft=unread)
    member = _read_server(context, cluster, stateful_set, name, pod)
    match member.status:
        case Known(server) if server.active and not server.sealed:
            return replace(member, raft=read_raft(context, cluster, stateful_set, name))
        case Known():
            return member
        case Absent(why) | Unread(why):
            return replace(member, raft=Unread(why))


def _read_server(
    context: EngineContext, cluster: ClusterRef, stateful_set: SetFacts, name: str, pod: Known[PodFacts]
) -> MemberEvidence:
    """Read what needs no token: a server's status, and the space and the files on its volume."""
    source = f"status of {name}"
    answers = attempt(source, lambda: _query_local_server(context, cluster, stateful_set, name, pod.value))
    if isinstance(answers, Unread):
        return MemberEvidence(name, ordinal_of(name), pod, status=answers, volume=answers, raft=answers)
    parts = answers.value
    return MemberEvidence(
        name,
        ordinal_of(name),
        pod,
        status=attempt(source, lambda: parse_status(document(parts["status"]))),
        volume=attempt(f"df in {name}", lambda: parse_volume(parts["disk"])),
        raft=Absent(f"{name} does not claim to lead, so its Raft configuration was not read"),
        kept=parse_kept(parts["kept"]) if "kept" in parts else (),
        deleted=parse_deleted(parts["deleted"]) if "deleted" in parts else (),
    )


def _find_pod(
    stateful_set: SetFacts, name: str, pods: Reading[dict[str, Mapping[str, Any]]]
) -> Reading[PodFacts]:
    """Find the pod `name` in the list of pods and parse it. It is Absent only if the list was read."""
    match pods:
        case Known(rows):
            if name not in rows:
                return Absent(f"there is no pod {name}")
            return attempt(f"pod {name}", lambda: parse_pod(rows[name], stateful_set.container))
        case Absent(why) | Unread(why):
            return Unread(why)


def _query_local_server(
    context: EngineContext, cluster: ClusterRef, stateful_set: SetFacts, name: str, pod: PodFacts
) -> Mapping[str, Answer]:
    """Run the status script in a member's container, and return its answers by name.

    Raises ValueError if BAO_ADDR or VAULT_ADDR may point to another server, whose status would be mistaken
    for this member's.
    """
    parts = ask_server(context, pod_of(cluster, name, stateful_set.container), STATUS, stateful_set.data)
    address = parts["address"].text
    host = host_of(address)
    if host not in _LOOPBACK and host != pod.address and host.split(".", maxsplit=1)[0] != name:
        raise ValueError(f"BAO_ADDR or VAULT_ADDR in the container is {address}, which may be another server")
    return parts


def read_raft(context: EngineContext, cluster: ClusterRef, found: SetFacts, name: str) -> Reading[Raft]:
    """Read the Raft configuration from a server that claims to lead, and renew the token if that is due.

    `found` describes the cluster's StatefulSet.
    Returns InvalidToken if the server does not know the token, Forbidden if the token only lacks the
    permission, SecretForbidden if we may not read the token, and Unread for any other failure.
    """
    source = f"the Raft configuration of {name}"
    pod = pod_of(cluster, name, found.container)
    parts: Mapping[str, Answer] = {}
    try:
        token_access = access(context, cluster)
        parts = ask_server(context, pod, RAFT, access=token_access)
        peers = parse_peers(document(parts["peers"]))
    except HastewardError as error:
        if error.code == "token.forbidden":
            return SecretForbidden(error.message)
        return Unread(f"{source}: {error.message}")
    except (ValueError, KeyError, TypeError) as error:
        if _DENIED not in str(error):
            return Unread(f"{source}: {error}")
        # A stored token that may not even look itself up is invalid, and does not just lack a permission.
        if token_access.lasting and "token" in parts and _DENIED in parts["token"].text:
            why = f"the token has expired, was revoked, or has no policy ({token_access.source})"
            return InvalidToken(f"{source}: {error}: {why}")
        return Forbidden(f"{source}: {error}")
    autopilot = attempt(f"autopilot of {name}", lambda: parse_autopilot(document(parts["autopilot"])))
    key_term = attempt(f"sys/key-status of {name}", lambda: parse_key_term(document(parts["keys"])))
    lifetime = _renew_if_due(context, pod, token_access, parts) if token_access.lasting else NO_LIFETIME
    return Known(Raft(peers, autopilot, key_term, lifetime), source)


def _renew_if_due(
    context: EngineContext, pod: PodRef, token_access: Access, parts: Mapping[str, Answer]
) -> Reading[Lifetime]:
    """Renew the token if its lookup in `parts` shows that this is due, and return its lifetime.

    `parts` are the answers of the script that reads the Raft configuration. Every command runs that script
    first, so every command keeps the token alive.
    """
    lifetime = attempt("its lookup", lambda: parse_lifetime(parts["token"]))
    if not isinstance(lifetime, Known) or not lifetime.value.due:
        return lifetime
    seconds = str(lifetime.value.full)

    def renew() -> Lifetime:
        answers = ask_server(context, pod, RENEW, seconds, access=token_access)
        return parse_lifetime(answers["token"])

    return attempt("its renewal", renew)


__all__ = ["collect", "read_raft", "read_set"]
