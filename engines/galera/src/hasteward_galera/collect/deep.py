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
    Captured,
    ClusterRef,
    Depth,
    EngineContext,
    HastewardError,
    Known,
    PodRef,
    Question,
    Reading,
    Unread,
    attempt,
    capture_each,
    helper_pods,
    split_answers,
)
from hasteward_galera.analyse.components import components, server_of, servers_keep_starting
from hasteward_galera.analyse.space import hangs
from hasteward_galera.collect.fenced_readings import FencedReadings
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
    """Add the files of stopped members, as far as the depth allows, and call `watch` afterwards.

    Where servers wait for a Primary component, the kubelet starts them again and again. Then no files are
    read: that takes longer than a server stays down, and the waiting servers could not be read anyway.
    """
    readings = FencedReadings(context, cluster, evidence)
    members: dict[str, MemberEvidence] = {}
    wanted = []
    for member in evidence.members:
        settled = _without_reading(context, evidence, member) or readings.recall(member)
        members[member.name] = settled or member
        if settled is None:
            wanted.append(member)
    for member in _read_members(context, cluster, evidence.cluster, wanted):
        readings.keep(member)
        measured = members[member.name].volume
        members[member.name] = replace(member, volume=measured) if isinstance(measured, Known) else member
    watch()
    return replace(evidence, members=tuple(members.values()))


def _without_reading(
    context: EngineContext, evidence: Evidence, member: MemberEvidence
) -> MemberEvidence | None:
    """Return the member's evidence if its files need not or cannot be read; None if they are to be read."""
    # After its Jobs the operator scales up, and all that was read until then would have to be read again.
    jobs_run = any(other.job and not other.job.pod.restarts for other in evidence.members)
    restless = servers_keep_starting(evidence) or (jobs_run and not components(evidence))
    if restless and server_of(member) is None and not isinstance(member.pod, Unread):
        return _with_unread_files(member, BY_STOP)
    match member.pod, member.claim:
        case Known(pod), _ if pod.alive and not hangs(member):
            return member
        case Unread(why), _:
            return _with_unread_files(member, why)
        case _, Absent():
            return member
        case _, Unread(why):
            return _with_unread_files(member, why)
        case pod, Known(claim):
            obstacle = _why_unreadable(context, evidence.cluster, pod, claim)
    return _with_unread_files(member, obstacle) if obstacle else None


def _with_unread_files(member: MemberEvidence, why: str) -> MemberEvidence:
    return replace(member, files=Unread(f"the files of {member.name}: {why}"))


def _why_unreadable(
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


def _read_members(
    context: EngineContext, cluster: ClusterRef, facts: ClusterFacts, members: list[MemberEvidence]
) -> list[MemberEvidence]:
    """Read the members' files in parallel helper pods; members whose pod finds no room are read afterwards.

    A reading is discarded if the users of the volume changed meanwhile, because a server may have written to
    it.
    """
    users = {member.name: _volume_users(context, cluster, member) for member in members}
    helpers = [reader(cluster, facts, member, context.run.id) for member in members]
    results, mounted, postponed = [], [], []
    with helper_pods(context, cluster.namespace, helpers) as pods:
        for member, pod in zip(members, pods, strict=True):
            if isinstance(pod, PodRef):
                mounted.append((member, pod))
            elif pod is None:
                postponed.append(member)
            else:
                results.append(_with_read_error(member, pod))
        read = _read(context, facts, mounted)
    for member in read:
        if _volume_users(context, cluster, member) == users[member.name]:
            results.append(member)
        else:
            unread = Unread(f"a server of {member.name} was started while its files were read; {BY_STOP}")
            results.append(replace(member, files=unread, recovered=unread))
    if postponed:
        results += _read_members(context, cluster, facts, postponed)
    return results


def _with_read_error(member: MemberEvidence, error: Exception) -> MemberEvidence:
    unread = Unread(f"the files of {member.name}: {error}")
    return replace(member, files=unread, recovered=unread, volume=unread)


def _volume_users(context: EngineContext, cluster: ClusterRef, owner: MemberEvidence) -> object:
    """Return a snapshot of the pods that use a member's volume, to compare before and after a read.

    It includes restart counts. Gated pods, hasteward's own pods and the member's failing recovery Job are
    left out.
    """
    try:
        pods = context.kubernetes.list(PODS, cluster.namespace)
    except HastewardError:
        return object()  # unequal to everything, so the result counts as unproven
    member, job_pod = owner.name, owner.job.name if owner.job is not None else ""
    users: list[object] = []
    for body in pods:
        labels = mapping(body["metadata"].get("labels"))
        if claim_of(member) not in mounts(body) and body["metadata"]["name"] != member:
            continue
        if is_gated(mapping(body.get("spec"))):
            continue
        if labels.get("app.kubernetes.io/managed-by") == "hasteward" or body["metadata"]["name"] == job_pod:
            continue
        rows = mapping(body.get("status")).get("containerStatuses") or ()
        states = [
            (row.get("restartCount"), "running" in mapping(row.get("state")))
            for row in rows
            if row.get("name") == CONTAINER or body["metadata"]["name"] != member
        ]
        users.append((body["metadata"]["name"], body["metadata"].get("uid"), states))
    return users


def _read(
    context: EngineContext, facts: ClusterFacts, mounted: list[tuple[MemberEvidence, PodRef]]
) -> list[MemberEvidence]:
    """Read the files, and then the positions, in the helper pods of these members."""
    data = data_folder(facts)
    results, with_data = [], []
    outputs = capture_each(context, [Question(pod, files_argv(MOUNT, data)) for _, pod in mounted])
    for (member, pod), output in zip(mounted, outputs, strict=True):
        try:
            answers = _split_output(pod, output)
        except (HastewardError, ValueError) as error:
            results.append(_with_read_error(member, error))
            continue
        if answers["presence"].text.strip() == "there":
            with_data.append((_with_files(member, answers), pod))
        else:
            results.append(_with_files(member, answers))
    positions = _recover_each(context, {member.name: pod for member, pod in with_data}, data, facts.library)
    return results + [replace(member, recovered=positions[member.name]) for member, _ in with_data]


def _with_files(member: MemberEvidence, answers: Mapping[str, Answer]) -> MemberEvidence:
    """Add the parsed files and disk usage to the member. The files of an empty volume are Absent."""
    source = f"the files of {member.name}"
    volume = attempt(f"df of {member.name}", lambda: parse_volume(answers["disk"], answers.get("data")))
    match answers["presence"].text.strip():
        case "empty":
            empty = Absent(f"{source}: the volume is mounted and has no data")
            return replace(member, files=empty, recovered=empty, volume=volume)
        case "there":
            return replace(member, files=attempt(source, lambda: parse_files(answers)), volume=volume)
        case _:
            unread = Unread(f"{source}: it is unknown whether there is a data directory")
            return replace(member, files=unread, recovered=unread, volume=volume)


def recover(context: EngineContext, pod: PodRef, member: str, data: str, library: str) -> Reading[Recovered]:
    """The position of a stopped member, from a copy of its files in a helper pod."""
    return _recover_each(context, {member: pod}, data, library)[member]


def _recover_each(
    context: EngineContext, pods: Mapping[str, PodRef], data: str, library: str
) -> dict[str, Reading[Recovered]]:
    """Run wsrep-recover on a copy of the files in each helper pod, and return the positions by member."""
    argv = recover_argv(data, SCRATCH, RECOVERY_KIB, library)
    outputs = capture_each(context, [Question(pod, argv) for pod in pods.values()])
    return {
        name: _parse_recovery_output(name, pods[name], output)
        for name, output in zip(pods, outputs, strict=True)
    }


def _parse_recovery_output(member: str, pod: PodRef, output: Captured | HastewardError) -> Reading[Recovered]:
    parsed = attempt(f"wsrep-recover of {member}", lambda: parse_recovered(_split_output(pod, output)))
    if not isinstance(parsed, Known):
        return parsed
    return parsed.value if isinstance(parsed.value, Absent) else Known(parsed.value, parsed.source)


def _split_output(pod: PodRef, output: Captured | HastewardError) -> Mapping[str, Answer]:
    """Split a script's output into its named parts. Raises if the exec or the script has failed."""
    if isinstance(output, HastewardError):
        raise output
    if output.exit_status != 0:
        message = " ".join(output.stderr.split()) or "no message"
        raise ValueError(f"reading the files in {pod} exited with {output.exit_status}: {message}")
    return split_answers(output.stdout.decode("utf-8", "replace"))
