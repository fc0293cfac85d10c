"""Plans the steps that give a full primary free space. Pure.

Its pod stays, because deleting it would start a failover. It is fenced, and a helper pod on the same volumes
brings the server over its next checkpoint, with the WAL on a temporary volume. Then the WAL that is still
needed returns, and the server starts in its own pod. Each of these steps can be undone, unless a person has
given up replicas. A server that still runs is not stopped: it makes the checkpoint itself.
"""

from __future__ import annotations

import json
from dataclasses import replace
from enum import StrEnum
from typing import Final

from hasteward import (
    RELEASE,
    Act,
    ClusterRef,
    GivenUp,
    Json,
    Known,
    Mount,
    RepairPlan,
    Reversal,
    Suggestion,
    Target,
    Treatment,
    manifest,
)
from hasteward_cnpg.analyse.analysis import analyse
from hasteward_cnpg.analyse.authority import cluster_of
from hasteward_cnpg.analyse.space import Relief, blocking_replicas, find_relief
from hasteward_cnpg.diagnose import commands
from hasteward_cnpg.evidence.cluster import Evidence, MemberEvidence, Trouble
from hasteward_cnpg.facts.capacity import MIB, rounded_size
from hasteward_cnpg.facts.objects import HelperFacts
from hasteward_cnpg.facts.repair_inputs import RepairInputs
from hasteward_cnpg.plan.acts import StepKind, VolumePlanner
from hasteward_cnpg.plan.checks import BasePlanner
from hasteward_cnpg.resources import (
    DATA_DIRECTORY,
    FENCED_INSTANCES,
    RECONCILIATION,
    SPARE_MOUNT,
    WAL_DIRECTORY,
)

#: space on the temporary volume beside the WAL, for its file system and for new WAL
_SPARE_BYTES: Final = 256 * MIB


class SpaceStepKind(StrEnum):
    """The kinds of steps that only occur when space is freed on a full primary."""

    CLAIM = "claim"
    MOVE_WAL = "move-wal"
    SAVE_WAL = "save-wal"
    CHECKPOINT = "checkpoint"
    DROP_COPIES = "drop-copies"
    SERVE = "serve"
    RECYCLE = "recycle"
    SAVE_READY = "save-ready"
    MARK_SAVED = "mark-saved"


def with_checkpoint(evidence: Evidence, treatments: tuple[Treatment, ...]) -> tuple[Treatment, ...]:
    """Append a checkpoint on the primary to the last replica's repair, if the primary's volume is full.

    As soon as the replicas stream, the WAL that their replication slots have retained can be removed.
    """
    cluster = cluster_of(evidence)
    primary = None if cluster is None else evidence.member(cluster.current_primary)
    if primary is None or not isinstance(primary.server, Known) or Trouble.DISK_FULL not in primary.troubles:
        return treatments
    *others, last = treatments
    return (*others, replace(last, acts=(*last.acts, _recycle_step(primary.name))))


def _recycle_step(name: str) -> Act:
    """Return the step that makes a checkpoint on the running primary, so that it removes old WAL."""
    text = f"checkpoint on {name}, whose volume is full: PostgreSQL removes WAL that is no longer retained"
    return Act(SpaceStepKind.RECYCLE.value, SpaceStepKind.RECYCLE.value, name, text, Reversal.READ_ONLY)


def _running_primary_steps(name: str, remedy: Relief) -> tuple[Act, ...]:
    """Return the steps that free space on a primary that still serves clients.

    `remedy.saved` are the unarchived segments that have to go, if any. They are saved in the repository and
    marked as archived, so that the checkpoint removes them.
    """
    if not remedy.saved:
        return (_recycle_step(name),)
    args = {"last": remedy.saved[-1]}
    size = f"{len(remedy.saved)} WAL segments"
    save_kind = SpaceStepKind.SAVE_READY.value
    mark_kind = SpaceStepKind.MARK_SAVED.value
    return (
        Act(
            save_kind,
            save_kind,
            name,
            f"save {size} that the archive does not have",
            Reversal.READ_ONLY,
            args,
        ),
        Act(
            mark_kind,
            mark_kind,
            name,
            "mark them as archived, because they are saved",
            Reversal.FORWARD_ONLY,
            args,
        ),
        _recycle_step(name),
    )


def relief_plan(
    cluster: ClusterRef, evidence: Evidence, inputs: RepairInputs, targets: tuple[Target, ...]
) -> RepairPlan:
    """Return the plan that frees space on a full primary by letting it remove WAL.

    Raise Refused if too little WAL can go. If unarchived segments have to go, the resulting gap in the WAL
    archive is listed as a loss to confirm.
    """
    planner = _ReliefPlanner(cluster, evidence)
    treatments: list[Treatment] = []
    notes: list[str] = []
    gaps: list[str] = []
    for target in targets:
        member, remedy = planner.find_relief(target)
        treatments.append(planner.treat(target, inputs, member, remedy))
        notes += planner.notes(member, remedy)
        if remedy.saved:
            gaps.append(_describe_archive_gap(cluster, remedy))
    return RepairPlan(tuple(treatments), notes=tuple(notes), gives_up=tuple(gaps))


def _describe_archive_gap(cluster: ClusterRef, remedy: Relief) -> str:
    """Describe the loss that a person must confirm: removing unarchived WAL leaves a gap in the archive."""
    new_backup = Suggestion("backup", cluster.flags, method="native")
    return GivenUp(
        f"the unbroken WAL archive from {remedy.saved[0]} on",
        "the WAL is saved as a snapshot first; no later point in time can be restored until there is a new"
        f" base backup: {new_backup}",
    )


class _ReliefPlanner(BasePlanner):
    """Builds the steps for a full primary. The operator may be down, because no pod is deleted."""

    #: no pod has to be recreated, so the check of the operator is skipped
    recreates = False

    def find_relief(self, target: Target) -> tuple[MemberEvidence, Relief]:
        """Return the full primary and the way to free space on it. Raise Refused if there is no way.

        If the user has accepted a loss (`target.gives_up`), the WAL that is retained for absent replicas may
        be removed too. These replicas must then be cloned again.
        """
        self._check_fence(target.member)
        member = self._evidence.member(target.member)
        why_not = "it is no longer a member"
        if member is not None:
            standing = analyse(self._evidence).standing
            given_up_replicas = blocking_replicas(self._evidence, standing, member) if target.gives_up else ()
            outcome = find_relief(self._evidence, standing, member, given_up_replicas)
            if isinstance(outcome, Relief):
                return member, outcome
            why_not = outcome
        raise self._refuse("no_space", f"{target.member} gets no free space: {why_not}")

    def notes(self, member: MemberEvidence, remedy: Relief) -> tuple[str, ...]:
        """Return the notes for a plan that frees space on the full primary `member`.

        One note says how to keep the volume from filling again: enlarge it or, if it cannot grow (`fixed`),
        retain less WAL. For a stopped primary, another note warns that there is no failover during the
        repair.
        """
        enlarge = (commands.enlarge(self._cluster, self._facts, field, member.name) for field in member.full)
        size_note = f"the volume stays as small as it is; enlarge it afterwards: {'; '.join(enlarge)}"
        if member.fixed.intersection(member.full):
            size_note = (
                "the volume cannot grow; it fills again unless wal_keep_size, max_wal_size and"
                " max_slot_wal_keep_size in spec.postgresql.parameters fit on it"
            )
        paused = f"there is no failover until {member.name} accepts writes, because reconciliation is paused"
        return (size_note,) if remedy.running else (paused, size_note)

    def treat(
        self, target: Target, inputs: RepairInputs, member: MemberEvidence, remedy: Relief
    ) -> Treatment:
        """Return the steps that free space on the primary, running or stopped. A stopped one must have a
        pod.
        """
        member_inputs = inputs.members.get(target.member)
        if remedy.running:
            return Treatment(target, _running_primary_steps(target.member, remedy))
        if member_inputs is None or not member_inputs.pod or member_inputs.helper is None:
            raise self._refuse(
                "no_pod",
                f"{target.member} has no pod, so a failover is possible as soon as anything is done",
                commands.describe(self._cluster),
            )
        acts = _stopped_primary_steps(self._cluster, inputs, member_inputs.helper, member, remedy)
        return Treatment(target, acts, {"pod": member_inputs.pod, "claim": member_inputs.claim})


def _stopped_primary_steps(
    cluster: ClusterRef, inputs: RepairInputs, facts: HelperFacts, member: MemberEvidence, remedy: Relief
) -> tuple[Act, ...]:
    """Return the steps that free space on a primary that cannot start because its volume is full.

    Its WAL is moved to a temporary volume, where a checkpoint has room to run and removes old segments. The
    rest is moved back, and the server starts.
    """
    name = member.name
    volume_planner = VolumePlanner(cluster, inputs, member=name, primary=name, facts=facts)
    args = {
        "data": DATA_DIRECTORY,
        "wal": WAL_DIRECTORY if facts.wal_volume else f"{DATA_DIRECTORY}/pg_wal",
        "spare": SPARE_MOUNT,
        "run": inputs.run,
    }
    claim = _spare_claim_manifest(cluster, inputs, member)
    size = rounded_size(int(claim["spec"]["resources"]["requests"]["storage"]))
    helper = volume_planner.helper()
    mount = Mount(claim["metadata"]["name"], SPARE_MOUNT, read_only=False)
    pod = manifest(cluster.namespace, replace(helper, mounts=(*helper.mounts, mount)), inputs.run)

    def act(kind: StrEnum, text: str, reversal: Reversal, **step_args: str) -> Act:
        return Act(kind.value, kind.value, name, text, reversal, step_args)

    def release(kind: StrEnum, text: str) -> Act:
        """Return the step that undoes the earlier step of this kind once it is no longer needed."""
        return Act(f"release-{kind.value}", RELEASE, name, text, Reversal.READ_ONLY, {"of": kind.value})

    reversible = Reversal.REVERSIBLE
    acts = [
        act(
            StepKind.PAUSE,
            f"pause reconciliation ({RECONCILIATION}: disabled), so no failover starts",
            reversible,
        ),
        act(StepKind.FENCE, f"fence {name} (its own entry in {FENCED_INSTANCES}); its pod stays", reversible),
        act(
            SpaceStepKind.CLAIM,
            f"create a temporary volume of {size} for the WAL of {name}",
            reversible,
            manifest=json.dumps(claim),
        ),
        act(
            StepKind.HELPER,
            f"start a helper pod on both volumes, beside pod {name}",
            reversible,
            manifest=json.dumps(pod),
        ),
        act(SpaceStepKind.MOVE_WAL, f"move the WAL of {name} to the temporary volume", reversible, **args),
    ]
    if remedy.saved:
        text = "save the WAL that the archive does not have"
        acts.append(act(SpaceStepKind.SAVE_WAL, text, Reversal.READ_ONLY, **args))
    acts += _checkpoint_steps(member, remedy, args)
    return (
        *acts,
        release(SpaceStepKind.MOVE_WAL, f"move the rest of the WAL of {name} back"),
        release(StepKind.HELPER, "delete the helper pod"),
        release(StepKind.FENCE, f"remove our fence of {name}: its server starts"),
        act(SpaceStepKind.SERVE, f"wait until {name} accepts writes", Reversal.READ_ONLY),
        release(StepKind.PAUSE, "resume reconciliation"),
        release(SpaceStepKind.CLAIM, "delete the temporary volume"),
    )


def _checkpoint_steps(member: MemberEvidence, remedy: Relief, args: dict[str, str]) -> tuple[Act, ...]:
    """Return the checkpoint that removes WAL and, if replicas are given up, the dropping of their slots.

    The standbys retain the same WAL through their copies of those slots, on volumes of the same size. So
    their copies are dropped too, before the primary sends them more WAL.
    """
    name = member.name
    checkpoint = SpaceStepKind.CHECKPOINT.value
    copies = SpaceStepKind.DROP_COPIES.value
    args = args | _retention_arguments(member, remedy)
    text = f"recover {name} there up to its next checkpoint, at which PostgreSQL removes about"
    if not remedy.retention.dropped:
        return (Act(checkpoint, checkpoint, name, f"{text} {remedy.text}", Reversal.REVERSIBLE, args),)
    text += f" {rounded_size(remedy.frees)} of WAL"
    slots = f"replication slot {', '.join(remedy.retention.dropped)}"
    drop_args = {"drop": json.dumps(remedy.retention.dropped)}
    irreversible = Reversal.FORWARD_ONLY
    return (
        Act(checkpoint, checkpoint, name, f"drop {slots}, and {text}", irreversible, args | drop_args),
        Act(
            copies,
            copies,
            name,
            f"drop the copies of {slots} on the standbys, with their WAL",
            irreversible,
            drop_args,
        ),
    )


def _retention_arguments(member: MemberEvidence, remedy: Relief) -> dict[str, str]:
    """Return the checkpoint step's arguments that say which WAL must stay.

    `keep` is in MiB, `archive` says whether unarchived segments stay, and `slots` are the slots' new
    positions.
    """
    segment_bytes = member.files.value.control.segment_bytes if isinstance(member.files, Known) else 0
    slots = {name: str(position) for name, position in remedy.retention.slots.items()}
    return {
        "keep": str(remedy.retention.keep * segment_bytes // MIB),
        "archive": "on" if remedy.archive else "off",
        "slots": json.dumps(slots),
    }


def _spare_claim_manifest(cluster: ClusterRef, inputs: RepairInputs, member: MemberEvidence) -> Json:
    """Return the manifest of the temporary PVC, sized for the member's WAL plus 10 % and a fixed reserve."""
    size = _SPARE_BYTES
    if isinstance(member.wal, Known) and isinstance(member.files, Known):
        size += len(member.wal.value.segments) * member.files.value.control.segment_bytes * 11 // 10
    return {
        "apiVersion": "v1",
        "kind": "PersistentVolumeClaim",
        "metadata": {
            "name": f"hasteward-wal-{member.name}-{inputs.run}",
            "namespace": cluster.namespace,
            "labels": {"app.kubernetes.io/managed-by": "hasteward"},
        },
        "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": str(size)}}},
    }
