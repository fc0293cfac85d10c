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
from hasteward_galera.analyse.space import waits_for_space
from hasteward_galera.collect.fenced_readings import FencedReadings
from hasteward_galera.collect.volume_users import volume_users
from hasteward_galera.evidence import (
    ClaimFacts,
    ClusterFacts,
    Evidence,
    MemberEvidence,
    NeedsHelperPod,
    NeedsStop,
    PodFacts,
    Recovered,
)
from hasteward_galera.facts.galera import parse_files, parse_recovered, parse_volume
from hasteward_galera.facts.helpers import RECOVERY_KIB, data_folder, reader_pod
from hasteward_galera.facts.shell import files_argv, recover_argv
from hasteward_galera.resources import MOUNT, SCRATCH

_BY_STOP = "they can only be read while its server is kept stopped"


def deepen(
    context: EngineContext, cluster: ClusterRef, evidence: Evidence, watch: Callable[[], None]
) -> Evidence:
    """Add the Galera state files and recovered position of each stopped member, read through helper pods.

    Only a deep triage starts such pods, and only on volumes that nothing uses. Otherwise the files are marked
    Unread with the reason. `watch` is called afterwards, so that a repair can raise if the servers were not
    kept stopped.
    """
    cache = FencedReadings(context, cluster, evidence)
    members = {member.name: member for member in evidence.members}
    members_to_read = []
    for member in evidence.members:
        if skipped_member := _evidence_if_skipped(context, evidence, member):
            members[member.name] = skipped_member
        elif cached_member := cache.recall(member):
            members[member.name] = cached_member
        else:
            members_to_read.append(member)
    for member in _read_members(context, cluster, evidence.cluster, members_to_read):
        cache.keep(member)
        # Disk usage that was measured in the member's own container takes precedence.
        own_usage = members[member.name].volume
        members[member.name] = replace(member, volume=own_usage) if isinstance(own_usage, Known) else member
    watch()
    return replace(evidence, members=tuple(members.values()))


def _evidence_if_skipped(
    context: EngineContext, evidence: Evidence, member: MemberEvidence
) -> MemberEvidence | None:
    """Return the member's final evidence if no helper pod is to read its files; otherwise None.

    A member with a running server or without a PVC needs no read, and is returned unchanged. If a read is
    impossible now, its files are marked Unread with the reason.
    """
    # After its Jobs the operator scales up, and all that was read until then would have to be read again.
    recovery_jobs_run = any(other.job and not other.job.pod.restarts for other in evidence.members)
    # A read takes longer than a server stays down that the kubelet keeps restarting.
    servers_may_start = servers_keep_starting(evidence) or (recovery_jobs_run and not components(evidence))
    if servers_may_start and server_of(member) is None and not isinstance(member.pod, Unread):
        return _with_unread_files(member, NeedsStop(_BY_STOP))
    match member.pod, member.claim:
        case Known(pod), _ if pod.alive and not waits_for_space(member):
            return member
        case Unread(why), _:
            return _with_unread_files(member, Unread(why))
        case _, Absent():
            return member
        case _, Unread(why):
            return _with_unread_files(member, Unread(why))
        case pod, Known(claim):
            obstacle = _why_unreadable(context, evidence.cluster, pod, claim)
    return _with_unread_files(member, obstacle) if obstacle else None


def _with_unread_files(member: MemberEvidence, why: Unread) -> MemberEvidence:
    """Return the member's evidence with `why` as the reason that its files were not read."""
    files = replace(why, reason=f"the files of {member.name}: {why.reason}")
    return replace(member, files=files)


def _why_unreadable(
    context: EngineContext,
    facts: ClusterFacts,
    pod: Reading[PodFacts],
    claim: ClaimFacts,
) -> Unread | None:
    """Return why a helper pod cannot read a stopped member's files now; None if it can."""
    other_pods = [name for name in claim.users if claim.job is None or name != claim.job.name]
    if other_pods:
        return Unread(f"its volume is in use by {', '.join(other_pods)}")
    if claim.job is not None and not claim.job.fails:
        return NeedsStop(f"its volume is in use by {claim.job.name}; {_BY_STOP}")
    if isinstance(pod, Known) and pod.value.terminating:
        return NeedsStop(f"its pod is being deleted, and its server may still run; {_BY_STOP}")
    if claim.phase != "Bound":
        return Unread(f"its PVC is {claim.phase}")
    if context.depth < Depth.DEEP:
        return NeedsHelperPod("--deep reads them through a helper pod")
    if not facts.image:
        return Unread("the MariaDB has no image for a helper pod")
    return None


def _read_members(
    context: EngineContext, cluster: ClusterRef, facts: ClusterFacts, members: list[MemberEvidence]
) -> list[MemberEvidence]:
    """Read the members' files in parallel helper pods; members whose pod finds no room are read afterwards.

    A reading is discarded if the users of the volume changed meanwhile, because a server may have written to
    it.
    """
    users_before = {member.name: _volume_users(context, cluster, member) for member in members}
    helpers = [reader_pod(cluster, facts, member, context.run.id) for member in members]
    results = []
    mounted = []
    postponed = []
    with helper_pods(context, cluster.namespace, helpers) as pods:
        for member, pod in zip(members, pods, strict=True):
            if isinstance(pod, PodRef):
                mounted.append((member, pod))
            elif pod is None:  # no room beside the other helper pods
                postponed.append(member)
            else:  # the error that kept the pod from starting
                results.append(_with_read_error(member, error=pod))
        read_members = _read_in_helper_pods(context, facts, mounted)
    for member in read_members:
        if _volume_users(context, cluster, member) == users_before[member.name]:
            results.append(member)
        else:
            unread = NeedsStop(f"a server of {member.name} was started while its files were read; {_BY_STOP}")
            results.append(replace(member, files=unread, recovered=unread))
    if postponed:
        results += _read_members(context, cluster, facts, postponed)
    return results


def _with_read_error(member: MemberEvidence, error: Exception) -> MemberEvidence:
    """Return the member's evidence with all that its failed helper pod was to read marked as Unread."""
    unread = Unread(f"the files of {member.name}: {error}")
    return replace(member, files=unread, recovered=unread, volume=unread)


def _volume_users(context: EngineContext, cluster: ClusterRef, owner: MemberEvidence) -> object:
    """Return the pods on a member's volume, to compare before and after a read.

    The member's failing recovery Job does not count.
    """
    try:
        users = volume_users(context, cluster, owner.name)
    except HastewardError:
        return object()  # unequal to everything, so the result counts as unproven
    return [user for user in users if owner.job is None or user.pod != owner.job.name]


def _read_in_helper_pods(
    context: EngineContext, facts: ClusterFacts, mounted: list[tuple[MemberEvidence, PodRef]]
) -> list[MemberEvidence]:
    """Read each member's files in its helper pod, then recover the position of each member that has data."""
    data_directory = data_folder(facts)
    results = []
    with_data = []
    outputs = capture_each(context, [Question(pod, files_argv(MOUNT, data_directory)) for _, pod in mounted])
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
    pods_with_data = {member.name: pod for member, pod in with_data}
    positions = _recover_each(context, pods_with_data, data_directory, facts.library)
    for member, _pod in with_data:
        results.append(replace(member, recovered=positions[member.name]))
    return results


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
    """Return a stopped member's position, by running wsrep-recover on a copy of its files in a helper pod.

    `data` is the data directory in that pod, and `library` is the Galera provider library.
    """
    return _recover_each(context, {member: pod}, data, library)[member]


def _recover_each(
    context: EngineContext, pods: Mapping[str, PodRef], data_directory: str, library: str
) -> dict[str, Reading[Recovered]]:
    """Run wsrep-recover on a copy of the files in each helper pod, and return the positions by member."""
    argv = recover_argv(data_directory, SCRATCH, RECOVERY_KIB, library)
    outputs = capture_each(context, [Question(pod, argv) for pod in pods.values()])
    return {
        name: _parse_recovery_output(name, pods[name], output)
        for name, output in zip(pods, outputs, strict=True)
    }


def _parse_recovery_output(member: str, pod: PodRef, output: Captured | HastewardError) -> Reading[Recovered]:
    """Parse the position that wsrep-recover printed; Absent if there is none, Unread if the run failed."""
    parsed = attempt(f"wsrep-recover of {member}", lambda: parse_recovered(_split_output(pod, output)))
    if not isinstance(parsed, Known):
        return parsed
    if isinstance(parsed.value, Absent):
        return parsed.value
    return Known(parsed.value, parsed.source)


def _split_output(pod: PodRef, output: Captured | HastewardError) -> Mapping[str, Answer]:
    """Split a script's output into its named parts. Raises if the exec or the script has failed."""
    if isinstance(output, HastewardError):
        raise output
    if output.exit_status != 0:
        message = " ".join(output.stderr.split()) or "no message"
        raise ValueError(f"reading the files in {pod} exited with {output.exit_status}: {message}")
    return split_answers(output.stdout.decode("utf-8", "replace"))
