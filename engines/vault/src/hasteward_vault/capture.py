"""Saves the files of a member, for a repair or for `hasteward capture`. No server is stopped.

A BoltDB file is consistent between two writes, so a copy counts if nothing was written meanwhile.
"""

from __future__ import annotations

from collections.abc import Callable

from hasteward import (
    Absent,
    Algorithm,
    Captures,
    ClusterRef,
    DumpProof,
    DumpSink,
    EngineContext,
    InvalidInput,
    Plan,
    RunFailed,
    SectionWriter,
    Step,
    Suggestion,
    Unproven,
)
from hasteward_vault.analyse.leadership import status_of
from hasteward_vault.collect.pods import at_files
from hasteward_vault.collect.scripts import script
from hasteward_vault.collect.triage import collect
from hasteward_vault.evidence import Illegible, MemberEvidence, SetFacts
from hasteward_vault.facts.shell import CAPTURE, WRITTEN_MEANWHILE
from hasteward_vault.resources import CAPTURE_FILE, CAPTURE_FORMAT

_END_MARKER = bytes(512)
#: a standby writes each new entry, and a crashing server writes at each start
_TRIES = 3


def capture_member(context: EngineContext, cluster: ClusterRef, captures: Captures, instance: int) -> None:
    """Save the files of the member with this number. Only a leader can take a snapshot instead."""
    evidence = collect(context, cluster)
    triage = Suggestion("triage", cluster.flags)
    member = next((member for member in evidence.members if member.ordinal == instance), None)
    if member is None:
        raise InvalidInput(f"there is no member {instance}", hint=triage, code="member.unknown")
    if member.deleted:
        text = f"the files of {member.name} were deleted, and only its running server still has them"
        raise RunFailed(text, hint=triage, code="capture.no_files")
    steps = (
        Step(f"read the data folder of {member.name} without changing it"),
        Step("save it as a snapshot of type diverged, unless its server wrote to it meanwhile"),
    )
    if context.approve(Plan(f"capture the files of {cluster.namespace}/{member.name}", steps)):
        save_files(context, cluster, captures, evidence.stateful_set, member)


def save_files(
    context: EngineContext,
    cluster: ClusterRef,
    captures: Captures,
    stateful_set: SetFacts,
    member: MemberEvidence,
    *,
    check: Callable[[], object] = lambda: None,
) -> None:
    """Save the member's data folder as a tar. `check` runs after the read; if it raises, nothing is saved.

    The files of a server that does not answer are read in a helper pod, because its container may exit.
    """
    status = status_of(member)
    version = status.version if status is not None else ""
    is_joining = status is not None and status.sealed and isinstance(member.log, Absent | Illegible)
    argv = script(CAPTURE, stateful_set.data, "joining" if is_joining else "")

    def produce(sink: DumpSink) -> DumpProof:
        writer = SectionWriter(context, sink, Algorithm.SHA256)
        with at_files(context, cluster, stateful_set, member.name, in_helper=status is None) as pod:
            writer.stream("raft-data", "", pod, argv, end_marker=_END_MARKER)
        check()
        return DumpProof(member.name, version, writer.sections, {"data": stateful_set.data})

    for _ in range(_TRIES):
        try:
            captures.save(member.ordinal, CAPTURE_FILE, CAPTURE_FORMAT, produce)
        except RunFailed as error:
            if error.program_status != WRITTEN_MEANWHILE:
                raise
        else:
            return
    if status is not None and status.leader_cluster_address:
        raise RunFailed(
            f"{member.name} keeps receiving writes from its leader, whose snapshot has the same data",
            hint=Suggestion("backup", cluster.flags),
            code="capture.no_files",
        )
    raise Unproven(
        f"the server of {member.name} kept writing to its files while they were read; nothing was saved",
        hint=Suggestion("triage", cluster.flags),
        code="capture.moved",
    )
