"""Reads what queries cannot tell: files of members that do not answer, and WAL that must be compared."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack
from dataclasses import dataclass, field, replace
from typing import Any, NamedTuple

from hasteward import (
    PODS,
    Absent,
    ApiNotFound,
    ClusterRef,
    Depth,
    EngineContext,
    HastewardError,
    Helper,
    Json,
    Known,
    PodRef,
    Reading,
    Unread,
    Wait,
    attempt,
    capture,
    helper_pod,
    helper_pods,
    why_not,
)
from hasteward_cnpg.analyse.authority import fork_to_compare, leader_of, reference_of
from hasteward_cnpg.collect.capacity import capacity_of_each
from hasteward_cnpg.collect.clusters import data_claims
from hasteward_cnpg.collect.files import DataLocation, read_checksum, read_files, read_tally, script_output
from hasteward_cnpg.collect.logs import log_lines
from hasteward_cnpg.collect.server import read_server, server_reading
from hasteward_cnpg.evidence.cluster import (
    UNREADABLE,
    BrokenControlFile,
    ClaimState,
    Comparison,
    Evidence,
    FileFacts,
    MemberEvidence,
    Position,
    ServerFacts,
    Trouble,
    failed,
)
from hasteward_cnpg.evidence.directory import Inaccessible, NeedsDeepTriage
from hasteward_cnpg.evidence.sessions import Connections
from hasteward_cnpg.evidence.volumes import VolumeFacts
from hasteward_cnpg.evidence.wal import WalFacts
from hasteward_cnpg.facts.connections import TITLES, out_of_connections, parse_process_titles
from hasteward_cnpg.facts.lineage import Relation
from hasteward_cnpg.facts.logs import denied_file, failed_write, last_error, login_troubles, troubles
from hasteward_cnpg.facts.objects import helper_facts, mapping, parse_volumes
from hasteward_cnpg.facts.wal import parse_wal
from hasteward_cnpg.resources import BOOTSTRAP_CONTAINER, CONTAINER, DATA_DIRECTORY, pod_of

# shellcheck disable=SC2046  # splitting puts the numbers on one line
#: $1 data directory, if PGDATA is not set. A slot's state file is the only source while the server is down.
WAL = r"""
d=${1:-${PGDATA:-/var/lib/postgresql/data/pgdata}}
echo "@@segments"; ls "$d/pg_wal/" || exit
echo "@@status"; ls "$d/pg_wal/archive_status/" || exit
echo "@@slots"
for s in "$d"/pg_replslot/*/state; do
  [ -f "$s" ] || continue
  n=${s%/state}
  echo "${n##*/}" $(od -A n -t u4 -N 16 "$s"; od -A n -t u4 -j 80 -N 4 "$s"; od -A n -t u8 -j 96 -N 8 "$s")
done
echo "@@special"
for f in backup_label standby.signal recovery.signal; do [ ! -e "$d/$f" ] || echo "$f"; done
echo "@@keep"
[ ! -e "$d/postmaster.pid" ] ||
  psql -XAtqw -U postgres -c "SELECT setting FROM pg_settings WHERE name = 'wal_keep_size'" 2>/dev/null
echo "@@end"
"""

_QUERY_TRIES = 3
#: The kubelet waits 0, 10, 20, 40, 80, 160 and then 300 s before a restart, so the last try gets the longest.
_READ_TRIES = 8
_DEFAULT_SEGMENT_BYTES = 16 * 1024 * 1024
#: the container of a server that cannot start ends within this time
_CRASH_SECONDS = 10.0
_POLL_SECONDS = 0.5


class _ContainerStatus(NamedTuple):
    """The part of a container's status that reveals whether it has run between two readings."""

    name: str | None
    restart_count: int | None
    is_running: bool


_Containers = list[_ContainerStatus]


class _PvcIdentity(NamedTuple):
    """The UID of a member's PVC (None without a PVC), and whether the operator is filling the PVC."""

    uid: str | None
    is_seeding: bool


@dataclass(slots=True)
class MemberFileReader:
    """Reads each member's files, in its own container or in a helper pod that lives as long as `stack`."""

    context: EngineContext
    cluster: ClusterRef
    #: the Cluster object
    body: Mapping[str, Any]
    pods: Mapping[str, Json]
    stack: ExitStack
    #: where each member's data directory can be read, by member name
    places: dict[str, DataLocation] = field(default_factory=dict)
    #: the measured volumes of the members whose container runs, by member name
    volumes: dict[str, tuple[VolumeFacts, ...]] = field(default_factory=dict)

    def start_helpers(self, members: Sequence[MemberEvidence]) -> None:
        """Start the helper pods of the members without a running container side by side, for `files`."""
        if self.context.depth < Depth.DEEP:
            return
        helpers = []
        for member in members:
            is_bound = isinstance(member.claim, Known) and member.claim.value is ClaimState.BOUND
            is_down = not member.has_container and not isinstance(member.server, Known)
            if is_bound and is_down and not member.seeding:
                with contextlib.suppress(ValueError):  # the read of its files reports that
                    helpers.append(self._helper_spec(member.name))
        if len(helpers) > 1:
            self.stack.enter_context(helper_pods(self.context, self.cluster.namespace, helpers))

    def files(self, member: MemberEvidence) -> Reading[FileFacts]:
        """Read the member's files, unless the member is being seeded or its PVC is not known to be bound."""
        if member.seeding:
            return Unread(f"{member.name} is being seeded")
        match member.claim:
            case Absent(proof):
                return Absent(proof)
            case Known(state) if state is not ClaimState.BOUND:
                return Unread(f"the PVC of {member.name} is {state.value}")
            case Unread(why):
                return Unread(why)
            case Known():
                pass
        return self._read(member)

    def _read(self, member: MemberEvidence) -> Reading[FileFacts]:
        """Read the files in the member's container or, in a deep triage, in a helper pod if that is down.

        After a successful read, the location is noted in `places`, for the later comparison of WAL.
        """
        is_deep = self.context.depth >= Depth.DEEP
        if member.has_container:
            place = DataLocation(pod_of(self.cluster, member.name), "")
            files = read_files(self.context, place)
            if isinstance(files, Known):
                self.places[member.name] = place
            if not failed(files) or not is_deep:
                return files
            # The container of a crashing server may have ended before the exec. Only then is a helper used.
            if self._writer_may_run(self._container_states(member.name)):
                return files
        if not is_deep:
            return NeedsDeepTriage(
                f"the server of {member.name} is down; --deep reads its files through a helper pod"
            )
        return self._read_in_helper_pod(member)

    @staticmethod
    def _writer_may_run(containers: Known[_Containers] | Unread) -> bool:
        """Return whether a container runs that writes to the volumes; True if that is unknown."""
        if isinstance(containers, Unread):
            return True
        writers = {CONTAINER, BOOTSTRAP_CONTAINER}
        return any(container.is_running for container in containers.value if container.name in writers)

    def _read_in_helper_pod(self, member: MemberEvidence) -> Reading[FileFacts]:
        """Read the member's files through a helper pod that mounts its volumes.

        The result is Unread if something may write to the volume, or if the PVC changed during the read.
        """
        pvc_before = self._pvc_identity(member.name)
        if isinstance(pvc_before, Unread):
            return pvc_before
        in_use = self._why_in_use(member.name, seeding=pvc_before.value.is_seeding)
        if in_use is not None:
            return in_use
        try:
            helper = self._helper_spec(member.name)
            pod = self.stack.enter_context(helper_pod(self.context, self.cluster.namespace, helper))
        except (HastewardError, ValueError) as error:
            return Unread(f"the files of {member.name}: {error}")
        place = DataLocation(pod, DATA_DIRECTORY)
        files = self._read_between_starts(member.name, place)
        pvc_after = self._pvc_identity(member.name)
        if isinstance(pvc_after, Unread):
            return pvc_after
        if pvc_after != pvc_before:
            return Unread(f"the volume of {member.name} was replaced while its files were read")
        if isinstance(files, Known):
            self.places[member.name] = place
        return files

    def _why_in_use(self, name: str, *, seeding: bool) -> Unread | None:
        """Return the reason why something may write to the member's volume, or None if nothing does.

        `seeding` means that the operator is filling the volume. A crashing container first gets time to end.
        """
        if seeding:
            return Unread(f"{name} is being seeded")
        containers = self._wait_until_ended(name)
        if isinstance(containers, Unread):
            return containers
        if self._writer_may_run(containers):
            return Unread(f"the container of {name} was started before its files could be read")
        return None

    def _read_between_starts(self, name: str, place: DataLocation) -> Reading[FileFacts]:
        """Read the files of a crash-looping member while its container is not running.

        If the container started during the read, try again: the next back-off is longer.
        """
        started_meanwhile = Unread(f"the container of {name} was started while its files were read")
        last_failure = started_meanwhile
        for _ in range(_READ_TRIES):
            containers_before = self._wait_until_ended(name)
            if isinstance(containers_before, Unread):
                return containers_before
            if self._writer_may_run(containers_before):
                return started_meanwhile
            files = read_files(self.context, place)
            containers_after = self._container_states(name)
            if containers_after == containers_before:
                return files
            last_failure = containers_after if isinstance(containers_after, Unread) else started_meanwhile
        return last_failure

    def _wait_until_ended(self, name: str) -> Known[_Containers] | Unread:
        """Wait a while until the server's container is known to have ended, and return the last reading."""
        wait = Wait(self.context, "triage", f"the container of {name} to end", _CRASH_SECONDS)
        containers = self._container_states(name)
        while self._writer_may_run(containers) and not wait.is_over:
            wait.sleep(_POLL_SECONDS)
            containers = self._container_states(name)
        return containers

    def reread_server(self, member: MemberEvidence) -> Reading[ServerFacts]:
        """Query the member's server again, with retries; return the first answer or the last failure."""
        server: Reading[ServerFacts] = member.server
        pod = pod_of(self.cluster, member.name)
        for _ in range(_QUERY_TRIES):
            server = server_reading(member.name, lambda: read_server(self.context, pod))
            if isinstance(server, Known):
                break
        return server

    def _container_states(self, name: str) -> Known[_Containers] | Unread:
        """Read the pod's container states and restart counts, which must not change while files are read."""

        def read() -> _Containers:
            try:
                body = self.context.kubernetes.get(PODS, self.cluster.namespace, name)
            except ApiNotFound:  # without a pod, no server runs
                return []
            status = mapping(body.get("status"))
            statuses = list(status.get("initContainerStatuses") or ())
            statuses.extend(status.get("containerStatuses") or ())
            return [
                _ContainerStatus(
                    name=container.get("name"),
                    restart_count=container.get("restartCount"),
                    is_running="running" in mapping(container.get("state")),
                )
                for container in statuses
            ]

        return attempt(f"whether the container of {name} runs", read)

    def _pvc_identity(self, name: str) -> Known[_PvcIdentity] | Unread:
        """Read the UID of the member's PVC, and whether the PVC is being seeded.

        The UID reveals a replacement, because a new PVC reuses the name of the old PVC.
        """

        def read() -> _PvcIdentity:
            volumes = parse_volumes(data_claims(self.context, self.cluster))
            return _PvcIdentity(uid=volumes.identities.get(name), is_seeding=name in volumes.seeding)

        return attempt(f"the PVC of {name}", read)

    def _helper_spec(self, member: str) -> Helper:
        """Return the specification of a helper pod that mounts the member's volumes."""
        facts = helper_facts(self.body, self.pods.get(member), self.pods)
        return facts.on_volumes(self.cluster, member, f"hasteward-{member}-{self.context.run.id}")

    def free_bytes(self, member: MemberEvidence) -> dict[str, int]:
        """Return the free bytes of the member's volumes, by their field in the Cluster's spec.

        Without a measurement in the running container, the numbers come from the read of the member's files.
        There, equal numbers for data and WAL are taken to mean one shared volume.
        """
        if member.volumes:
            return {volume.field: volume.free for volume in member.volumes}
        if not isinstance(member.files, Known) or member.files.value.free is None:
            return {}
        data_free, wal_free = member.files.value.free
        if data_free == wal_free:
            return {"storage": data_free}
        return {"storage": data_free, "walStorage": wal_free}


def deepen(reader: MemberFileReader, evidence: Evidence) -> Evidence:
    """Add free space, files, logs and WAL comparisons where they can change the answer."""
    running = [pod_of(reader.cluster, member.name) for member in evidence.members if member.has_container]
    reader.volumes = capacity_of_each(reader.context, running)
    reader.start_helpers(evidence.members)
    members = tuple(_with_free_space(reader, _with_details(reader, member)) for member in evidence.members)
    evidence = _reread_writers(reader, replace(evidence, members=members))
    evidence = compare_with(reader, evidence, reference_of(evidence))
    # if several members are ahead of the reference, one may have all commits of the others
    return compare_with(reader, evidence, leader_of(evidence))


def _reread_writers(reader: MemberFileReader, evidence: Evidence) -> Evidence:
    """Query the Cluster's primary and any other writable server again, if a member's files were read.

    The files were read after the first query and may contain newer WAL. Compared with the old answer, their
    member would wrongly appear to be ahead of the primary.
    """
    if not any(isinstance(member.files, Known) for member in evidence.members):
        return evidence
    reference = reference_of(evidence)
    members = []
    for member in evidence.members:
        if isinstance(member.server, Known) and (member is reference or not member.server.value.in_recovery):
            members.append(replace(member, server=reader.reread_server(member)))
        else:
            members.append(member)
    return replace(evidence, members=tuple(members))


def compare_with(reader: MemberFileReader, evidence: Evidence, other: MemberEvidence | None) -> Evidence:
    """Add to each member the comparison of its WAL with the WAL of `other`, where one is needed."""
    if other is None:
        return evidence
    members = tuple(_with_comparison(reader, member, other) for member in evidence.members)
    return replace(evidence, members=members)


def _with_details(reader: MemberFileReader, member: MemberEvidence) -> MemberEvidence:
    """Add the member's volumes to its evidence, and read what may explain its state.

    A primary's log is searched for a failed write, and the log of a standby that does not stream for known
    problems. If a server has no free connection, its sessions are counted. If it does not answer for another
    reason, its files and its log are read.
    """
    member = replace(member, volumes=reader.volumes.get(member.name, ()))
    if isinstance(member.server, Known):
        server = member.server.value
        reader.places[member.name] = DataLocation(pod_of(reader.cluster, member.name), "")
        is_streaming = server.receiver is not None and server.receiver.status == "streaming"
        if server.in_recovery:
            return member if is_streaming else _with_log(reader, member)
        # a quota or a failing disk shows nowhere else
        lines = log_lines(reader.context, reader.cluster, member.name, previous=False)
        return replace(member, failed_write=failed_write(lines, reader.context.clock.now()))
    connections = read_connections(reader.context, pod_of(reader.cluster, member.name), member)
    if connections is not None:
        return replace(member, connections=connections)
    denied = denied_file(why_not(member.server))
    files = (
        Inaccessible(f"the files of {member.name}: {denied}", (denied,)) if denied else reader.files(member)
    )
    member = _with_log(reader, replace(member, files=files))
    if _has_broken_control_file(member.files):
        return replace(member, troubles=member.troubles | {Trouble.NO_CONTROL})
    if isinstance(member.files, Known) and member.files.value.missing:
        return replace(member, troubles=member.troubles | {Trouble.INCOMPLETE})
    return replace(member, troubles=member.troubles | login_troubles(why_not(member.server)))


def _with_log(reader: MemberFileReader, member: MemberEvidence) -> MemberEvidence:
    """Add the known problems and the last error from the member's server log."""
    lines = log_lines(reader.context, reader.cluster, member.name)
    return replace(member, troubles=troubles(lines), last_error=last_error(lines))


def _has_broken_control_file(files: Reading[FileFacts]) -> bool:
    """Return whether the read of a member's files has found its pg_control missing or damaged."""
    if isinstance(files, Known):
        return files.value.control.state == UNREADABLE
    return isinstance(files, BrokenControlFile)


def _with_free_space(reader: MemberFileReader, member: MemberEvidence) -> MemberEvidence:
    """Mark the volumes on which no WAL segment fits as full, and then read what retains the WAL.

    Measured free space overrides a "disk full" in the server's log, which only counts without a measurement.
    """
    free_by_volume = reader.free_bytes(member)
    if not free_by_volume:
        return member
    full_volumes = tuple(field for field, free in free_by_volume.items() if free < _segment_bytes(member))
    other_troubles = member.troubles - {Trouble.DISK_FULL}
    if not full_volumes:
        return replace(member, troubles=other_troubles)
    place = reader.places.get(member.name)
    wal = member.wal if place is None else read_wal(reader.context, place)
    return replace(member, full=full_volumes, wal=wal, troubles=other_troubles | {Trouble.DISK_FULL})


def _with_comparison(
    reader: MemberFileReader, member: MemberEvidence, reference: MemberEvidence
) -> MemberEvidence:
    """Compare the member's WAL with the WAL of `reference`, and add the result to the member.

    The member is returned unchanged if it has that comparison already, needs none (as when it streams from
    `reference`), or cannot be compared (as when a position is unknown).
    """
    if member.against(reference.name) is not None:
        return member
    relation = fork_to_compare(member, reference)
    if relation is None:
        return member
    if not isinstance(member.position, Known) or not isinstance(reference.position, Known):
        return member
    member_wal = _WalReader(reader, member, member.position.value)
    reference_wal = _WalReader(reader, reference, reference.position.value)
    comparison = _compare_wal(member_wal, reference_wal, relation)
    return replace(member, comparisons=(*member.comparisons, comparison))


@dataclass(frozen=True, slots=True)
class _WalReader:
    """Reads one member's WAL around the point where it forks from another member's WAL."""

    reader: MemberFileReader
    member: MemberEvidence
    position: Position

    def tally(self, relation: Relation, extent: int) -> Reading[Any]:
        """Count the member's commits past the fork. `extent` is how much WAL the member has past it."""
        place = self.reader.places.get(self.member.name)
        if place is None:
            return Unread(f"the WAL of {self.member.name} cannot be read")
        if extent == 0:
            return Absent(f"{self.member.name} has no WAL past {relation.fork}")
        segment_bytes = _segment_bytes(self.member)
        return read_tally(self.reader.context, place, self.position, relation.fork, segment_bytes)

    def checksum(self, relation: Relation) -> Reading[str]:
        """Read a checksum of the member's last WAL bytes before the fork."""
        place = self.reader.places.get(self.member.name)
        if place is None:
            return Unread(f"the WAL of {self.member.name} cannot be read")
        segment_bytes = _segment_bytes(self.member)
        checksum = read_checksum(self.reader.context, place, self.position, relation.fork, segment_bytes)
        if isinstance(checksum, Absent):
            return Absent(f"{self.member.name} no longer has {checksum.proof}")
        return checksum


def _segment_bytes(member: MemberEvidence) -> int:
    """Return the member's WAL segment size, or PostgreSQL's default if neither files nor server tell it."""
    if isinstance(member.files, Known):
        return member.files.value.control.segment_bytes
    if isinstance(member.server, Known):
        return member.server.value.segment_bytes
    return _DEFAULT_SEGMENT_BYTES


def _compare_wal(mine: _WalReader, theirs: _WalReader, relation: Relation) -> Comparison:
    """Count both members' commits past the fork, and check that their WAL just before it is equal.

    Members that were promoted separately can have the same timeline numbers, so only equal bytes prove a
    shared history.
    """
    return Comparison(
        to=theirs.member.name,
        fork=relation.fork,
        mine=mine.tally(relation, relation.mine),
        theirs=theirs.tally(relation, relation.theirs),
        alike=_checksums_match(mine.checksum(relation), theirs.checksum(relation)),
    )


def _checksums_match(mine: Reading[str], theirs: Reading[str]) -> Reading[bool]:
    """Return whether two checksums are equal, or else the reading that gave no checksum."""
    if not isinstance(theirs, Known):
        return theirs
    if not isinstance(mine, Known):
        return mine
    return Known(mine.value == theirs.value, f"{mine.source} and {theirs.source}")


@contextlib.contextmanager
def file_reader(
    context: EngineContext, cluster: ClusterRef, body: Mapping[str, Any], pods: Mapping[str, Json]
) -> Iterator[MemberFileReader]:
    """Yield a reader of the members' files, and delete its helper pods when the block ends.

    `body` is the Cluster object, and `pods` are the members' pods by name.
    """
    with ExitStack() as stack:
        yield MemberFileReader(context, cluster, body, pods, stack)


def read_wal(context: EngineContext, place: DataLocation) -> Reading[WalFacts]:
    """Read a member's WAL segments, their archive status and its slots, whether its server runs or not."""
    source = f"the WAL of {place.pod.name}"
    return attempt(source, lambda: parse_wal(script_output(context, place, WAL, place.directory)))


def read_connections(context: EngineContext, pod: PodRef, member: MemberEvidence) -> Connections | None:
    """Count the sessions of a server that has no free connection, from its process titles.

    Returns None unless the server rejected the query for that reason. All counts are 0 if the titles cannot
    be read.
    """
    if not isinstance(member.server, Unread) or not out_of_connections(member.server.reason):
        return None
    unknown = Connections(limit=0, reserved=0, used=0)
    try:
        answer = capture(context, pod, ["env", "LC_ALL=C", "sh", "-c", TITLES])
    except HastewardError:
        return unknown
    titles = answer.stdout.decode("utf-8", "replace").splitlines()
    return parse_process_titles(titles) or unknown
