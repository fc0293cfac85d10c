"""Collects the evidence for triage. Changes nothing but the token's expiry; what cannot be read is Unread."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from hasteward import (
    PODS,
    Absent,
    Answer,
    ClusterRef,
    EngineContext,
    Forbidden,
    HastewardError,
    InvalidInput,
    Known,
    PodRef,
    Reading,
    Unread,
    attempt,
)
from hasteward_vault.analyse.leadership import claims_to_lead, leads
from hasteward_vault.collect.files import with_files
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
    SetFacts,
    Status,
    Volume,
)
from hasteward_vault.facts.answers import (
    document,
    host_of,
    parse_autopilot,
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
_LOOPBACK = ("127.0.0.1", "::1", "localhost")


def collect(context: EngineContext, cluster: ClusterRef) -> Evidence:
    """Read the StatefulSet, its pods, every server's status, and the Raft configuration of claimed leaders.

    Raises InvalidInput if the cluster does not exist.
    """
    stateful_set = read_set(context, cluster)
    pods = attempt("the list of pods", lambda: _list_pods(context, cluster, stateful_set))
    names = [f"{stateful_set.name}-{number}" for number in range(stateful_set.replicas)]
    if isinstance(pods, Known):
        names += sorted(set(pods.value) - set(names), key=ordinal_of)
    members = tuple(_read_member(context, cluster, stateful_set, name, pods) for name in names)
    inventory = Known(len(pods.value), pods.source) if isinstance(pods, Known) else pods
    evidence = Evidence(stateful_set, inventory, members)
    if any(_may_lead(member) for member in members):
        return evidence
    # Without a leader, only the Raft files and the PVCs show who has the latest data.
    return with_files(context, cluster, evidence)


def _may_lead(member: MemberEvidence) -> bool:
    """Whether the member claims to lead, and its Raft configuration agrees or could not be read."""
    if not claims_to_lead(member):
        return False
    return not isinstance(member.raft, Known) or leads(member)


def read_set(context: EngineContext, cluster: ClusterRef) -> SetFacts:
    """Read the StatefulSet. Raises InvalidInput if there is none, and names those that exist."""
    sets = context.kubernetes.list(STATEFUL_SETS, cluster.namespace)
    body = choose_set(sets, cluster.name)
    if body is None:
        existing = ", ".join(name_of(candidate) for candidate in sets if has_chart_label(candidate))
        raise InvalidInput(
            f"there is no StatefulSet {cluster.namespace}/{cluster.name}, nor exactly one"
            f" with the label {LABEL_INSTANCE}={cluster.name}",
            hint=f"give an existing one: {existing}"
            if existing
            else f"kubectl get sts -n {cluster.namespace}",
            code="cluster.not_found",
        )
    try:
        return parse_set(body)
    except (KeyError, ValueError, IndexError) as error:
        raise InvalidInput(
            f"StatefulSet {cluster.namespace}/{name_of(body)} could not be parsed: {error}",
            code="cluster.not_understood",
        ) from error


def _list_pods(
    context: EngineContext, cluster: ClusterRef, stateful_set: SetFacts
) -> dict[str, Mapping[str, Any]]:
    """Return the pods of the StatefulSet by name: they match its selector and are named like its members."""
    labels = ",".join(f"{key}={value}" for key, value in stateful_set.selector.items())
    pods = {name_of(pod): pod for pod in context.kubernetes.list(PODS, cluster.namespace, labels=labels)}
    prefix = f"{stateful_set.name}-"
    return {name: pod for name, pod in pods.items() if name.startswith(prefix) and _has_ordinal(name)}


def _has_ordinal(name: str) -> bool:
    return name.rpartition("-")[2].isdigit()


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
    status, volume, kept = _read_server(context, cluster, stateful_set, name, pod.value)
    raft: Reading[Raft] = Absent(f"{name} does not claim to lead, so its Raft configuration was not read")
    match status:
        case Known(server) if server.active and not server.sealed:
            raft = read_raft(context, cluster, stateful_set, name)
        case Known():
            pass
        case Absent(why) | Unread(why):
            raft = Unread(why)
    return MemberEvidence(name, ordinal_of(name), pod, status, volume, raft, kept)


def _read_server(
    context: EngineContext, cluster: ClusterRef, stateful_set: SetFacts, name: str, pod: PodFacts
) -> tuple[Reading[Status], Reading[Volume], tuple[str, ...]]:
    """Read a server's status, the space on its volume, and the files that restores have kept there."""
    match attempt(
        f"status of {name}", lambda: _query_local_server(context, cluster, stateful_set, name, pod)
    ):
        case Known(parts):
            status = attempt(f"status of {name}", lambda: parse_status(document(parts["status"])))
            volume = attempt(f"df in {name}", lambda: parse_volume(parts["disk"]))
            kept_files = parse_kept(parts["kept"]) if "kept" in parts else ()
            return status, volume, kept_files
        case Unread() as unread:
            return unread, unread, ()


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
    permission, and Unread for any other failure.
    """
    source = f"the Raft configuration of {name}"
    pod = pod_of(cluster, name, found.container)
    parts: Mapping[str, Answer] = {}
    try:
        token_access = access(context, cluster)
        parts = ask_server(context, pod, RAFT, access=token_access)
        peers = parse_peers(document(parts["peers"]))
    except HastewardError as error:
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
