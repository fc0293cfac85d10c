"""Reads the files of stopped members through helper pods with a read-only mount.

The files only count if no server used them meanwhile: no other pod may use the volume (a recovery Job of the
operator does), and the member's container must be unchanged and still stopped afterwards. Two users would
never leave, and commit nothing: a recovery Job that fails, and a server that hangs at its start on a full
volume. The files are read beside them; a repair reads them again once they are gone.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import replace

from hasteward import (
    PODS,
    Absent,
    Answer,
    ClusterRef,
    Depth,
    EngineContext,
    HastewardError,
    Known,
    PodRef,
    Reading,
    Unread,
    attempt,
    capture,
    helper_pod,
    split_answers,
)
from hasteward_galera.analyse.components import cannot_accept_writes, server_of
from hasteward_galera.analyse.space import hangs
from hasteward_galera.evidence import (
    BY_HELPER,
    BY_STOP,
    ClaimFacts,
    ClusterFacts,
    Evidence,
    MemberEvidence,
    PodFacts,
    Recovered,
)
from hasteward_galera.facts.galera import parse_files, parse_recovered, parse_volume
from hasteward_galera.facts.helpers import RECOVERY_KIB, data_folder, reader
from hasteward_galera.facts.objects import is_gated, mapping, mounts
from hasteward_galera.facts.shell import files_argv, recover_argv
from hasteward_galera.resources import CONTAINER, MOUNT, SCRATCH, claim_of


def deepen(
    context: EngineContext, cluster: ClusterRef, evidence: Evidence, watch: Callable[[], None]
) -> Evidence:
    """Add the files of stopped members, as far as the depth allows, and call `watch` after each.

    Where servers wait for a Primary component, the kubelet starts them again and again. Then no files are
    read: that takes longer than a server stays down, and the waiting servers could not be read anyway.
    """
    served = any(server.primary for one in evidence.members if (server := server_of(one)) is not None)
    restless = not served and any(cannot_accept_writes(one) for one in evidence.members)
    members: list[MemberEvidence] = []
    for member in evidence.members:
        if restless and server_of(member) is None and not isinstance(member.pod, Unread):
            members.append(_unreadable(member, BY_STOP))
            continue
        found = _with_files(context, cluster, evidence.cluster, member)
        watch()
        started = isinstance(found.files, Unread) and BY_STOP in found.files.reason
        restless = restless or (started and not served)
        members.append(found)
    return replace(evidence, members=tuple(members))


def _with_files(
    context: EngineContext, cluster: ClusterRef, facts: ClusterFacts, member: MemberEvidence
) -> MemberEvidence:
    match member.pod, member.claim:
        case Known(pod), _ if pod.alive and not hangs(member):
            return member
        case Unread(why), _:
            return _unreadable(member, why)
        case _, Absent():
            return member
        case _, Unread(why):
            return _unreadable(member, why)
        case pod, Known(claim):
            obstacle = _obstacle(context, facts, pod, claim)
    if obstacle:
        return _unreadable(member, obstacle)
    found = _read_files(context, cluster, facts, member)
    return replace(found, volume=member.volume) if isinstance(member.volume, Known) else found


def _unreadable(member: MemberEvidence, why: str) -> MemberEvidence:
    return replace(member, files=Unread(f"the files of {member.name}: {why}"))


def _obstacle(
    context: EngineContext,
    facts: ClusterFacts,
    pod: Reading[PodFacts],
    claim: ClaimFacts,
) -> str:
    """Why the files cannot be read; "" if they can."""
    if others := [name for name in claim.users if claim.job is None or name != claim.job.name]:
        return f"its volume is in use by {', '.join(others)}"
    if claim.job is not None and not claim.job.fails:
        return f"its volume is in use by {claim.job.name}; {BY_STOP}"
    if isinstance(pod, Known) and pod.value.terminating:
        return f"its pod is being deleted, and its server may still run; {BY_STOP}"
    if claim.phase != "Bound":
        return f"its volume claim is {claim.phase}"
    if context.depth < Depth.DEEP:
        return BY_HELPER
    return "" if facts.image else "the MariaDB has no image for a helper pod"


def _read_files(
    context: EngineContext, cluster: ClusterRef, facts: ClusterFacts, member: MemberEvidence
) -> MemberEvidence:
    before = _users(context, cluster, member)
    try:
        with helper_pod(context, cluster.namespace, reader(cluster, facts, member, context.run.id)) as pod:
            found = _read(context, facts, member, pod)
    except (HastewardError, ValueError) as error:
        unread = Unread(f"the files of {member.name}: {error}")
        return replace(member, files=unread, recovered=unread, volume=unread)
    if _users(context, cluster, member) != before:
        unread = Unread(f"a server of {member.name} was started while its files were read; {BY_STOP}")
        return replace(member, files=unread, recovered=unread, volume=found.volume)
    return found


def _users(context: EngineContext, cluster: ClusterRef, of: MemberEvidence) -> object:
    """What must not change meanwhile: other users of the volume, and restarts of the member's container."""
    try:
        pods = context.kubernetes.list(PODS, cluster.namespace)
    except HastewardError:
        return object()  # unequal to everything, so the result counts as unproven
    member, failing = of.name, of.job.name if of.job is not None else ""
    seen: list[object] = []
    for body in pods:
        labels = mapping(body["metadata"].get("labels"))
        if claim_of(member) not in mounts(body) and body["metadata"]["name"] != member:
            continue
        if is_gated(mapping(body.get("spec"))):
            continue
        if labels.get("app.kubernetes.io/managed-by") == "hasteward" or body["metadata"]["name"] == failing:
            continue
        rows = mapping(body.get("status")).get("containerStatuses") or ()
        states = [
            (row.get("restartCount"), "running" in mapping(row.get("state")))
            for row in rows
            if row.get("name") == CONTAINER or body["metadata"]["name"] != member
        ]
        seen.append((body["metadata"]["name"], body["metadata"].get("uid"), states))
    return seen


def _read(context: EngineContext, facts: ClusterFacts, member: MemberEvidence, pod: PodRef) -> MemberEvidence:
    data = data_folder(facts)
    source = f"the files of {member.name}"
    answers = _run(context, pod, files_argv(MOUNT, data))
    volume = attempt(f"df of {member.name}", lambda: parse_volume(answers["disk"], answers.get("data")))
    match answers["presence"].text.strip():
        case "empty":
            empty = Absent(f"{source}: the volume is mounted and has no data")
            return replace(member, files=empty, recovered=empty, volume=volume)
        case "there":
            files = attempt(source, lambda: parse_files(answers))
        case _:
            unread = Unread(f"{source}: it is unknown whether there is a data directory")
            return replace(member, files=unread, recovered=unread, volume=volume)
    recovered = recover(context, pod, member.name, data, facts.library)
    return replace(member, files=files, recovered=recovered, volume=volume)


def recover(context: EngineContext, pod: PodRef, member: str, data: str, library: str) -> Reading[Recovered]:
    """The position of a stopped member, from a copy of its files in a helper pod."""
    argv = recover_argv(data, SCRATCH, RECOVERY_KIB, library)
    found = attempt(f"wsrep-recover of {member}", lambda: parse_recovered(_run(context, pod, argv)))
    if not isinstance(found, Known):
        return found
    return found.value if isinstance(found.value, Absent) else Known(found.value, found.source)


def _run(context: EngineContext, pod: PodRef, argv: list[str]) -> Mapping[str, Answer]:
    answer = capture(context, pod, argv)
    if answer.exit_status != 0:
        message = " ".join(answer.stderr.split()) or "no message"
        raise ValueError(f"reading the files in {pod} exited with {answer.exit_status}: {message}")
    return split_answers(answer.stdout.decode("utf-8", "replace"))
