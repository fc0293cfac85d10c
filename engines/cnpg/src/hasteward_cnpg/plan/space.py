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
    Json,
    Known,
    Mount,
    RepairPlan,
    Reversal,
    Target,
    Treatment,
    manifest,
)
from hasteward_cnpg.analyse import analyse
from hasteward_cnpg.analyse.authority import cluster_of
from hasteward_cnpg.analyse.space import Relief, blocking_replicas, relief
from hasteward_cnpg.diagnose import commands
from hasteward_cnpg.evidence import Evidence, MemberEvidence, Trouble
from hasteward_cnpg.facts.capacity import MIB, human
from hasteward_cnpg.facts.objects import HelperFacts
from hasteward_cnpg.facts.repair_inputs import RepairInputs
from hasteward_cnpg.plan.acts import Kind, Place
from hasteward_cnpg.plan.checks import Checked
from hasteward_cnpg.resources import (
    DATA_DIRECTORY,
    FENCED_INSTANCES,
    RECONCILIATION,
    SPARE_MOUNT,
    WAL_DIRECTORY,
)

#: space on the temporary volume beside the WAL, for its file system and for new WAL
_SPARE: Final = 256 * MIB


class SpaceKind(StrEnum):
    """The kinds of steps, in addition to those of `Kind` that fence the member and pause its operator."""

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
    """The treatments of replicas, with a checkpoint on the primary at the end if its volume is full: as soon
    as they stream, the WAL that their replication slots retained can be removed.
    """
    cluster = cluster_of(evidence)
    primary = None if cluster is None else evidence.member(cluster.current_primary)
    if primary is None or not isinstance(primary.server, Known) or Trouble.DISK_FULL not in primary.troubles:
        return treatments
    *others, last = treatments
    return (*others, replace(last, acts=(*last.acts, _recycle(primary.name))))


def _recycle(name: str) -> Act:
    text = f"checkpoint on {name}, whose volume is full: PostgreSQL removes WAL that is no longer retained"
    return Act(SpaceKind.RECYCLE.value, SpaceKind.RECYCLE.value, name, text, Reversal.READ_ONLY)


def _running_acts(name: str, found: Relief) -> tuple[Act, ...]:
    """The steps on a server that still serves clients."""
    if not found.saved:
        return (_recycle(name),)
    last = {"last": found.saved[-1]}
    size = f"{len(found.saved)} WAL segments"
    save, mark = SpaceKind.SAVE_READY.value, SpaceKind.MARK_SAVED.value
    return (
        Act(save, save, name, f"save {size} that the archive does not have", Reversal.READ_ONLY, last),
        Act(mark, mark, name, "mark them as archived, because they are saved", Reversal.FORWARD_ONLY, last),
        _recycle(name),
    )


def relief_plan(
    cluster: ClusterRef, evidence: Evidence, inputs: RepairInputs, targets: tuple[Target, ...]
) -> RepairPlan:
    """The plan for a full primary. Refused if its volume has no WAL that nobody needs."""
    planner = _Planner(cluster, evidence)
    treatments: list[Treatment] = []
    notes: list[str] = []
    gaps: list[str] = []
    for target in targets:
        member, found = planner.found(target)
        treatments.append(planner.treat(target, inputs, member, found))
        notes += planner.notes(member, found)
        gaps += [_gap(cluster, found)] if found.saved else []
    return RepairPlan(tuple(treatments), notes=tuple(notes), gives_up=tuple(gaps))


def _gap(cluster: ClusterRef, found: Relief) -> str:
    return (
        f"the unbroken WAL archive from {found.saved[0]} on (the WAL is saved as a snapshot first; no later"
        " point in time can be restored until there is a new base backup:"
        f" hasteward backup {cluster.flags} --method native)"
    )


class _Planner(Checked):
    """Builds the steps. The operator may be down, because no pod is deleted."""

    recreates = False

    def found(self, target: Target) -> tuple[MemberEvidence, Relief]:
        """The member, and how it gets free space."""
        self._check_fence(target.member)
        member = self._evidence.member(target.member)
        how = "it is no longer a member"
        if member is not None:
            standing = analyse(self._evidence).standing
            without = blocking_replicas(self._evidence, standing, member) if target.gives_up else ()
            found = relief(self._evidence, standing, member, without)
            if isinstance(found, Relief):
                return member, found
            how = found
        raise self._refuse("no_space", f"{target.member} gets no free space: {how}")

    def notes(self, member: MemberEvidence, found: Relief) -> tuple[str, ...]:
        """What else the user should know."""
        larger = (commands.enlarge(self._cluster, self._facts, field, member.name) for field in member.full)
        small = f"the volume stays as small as it is; enlarge it afterwards: {'; '.join(larger)}"
        if member.fixed.intersection(member.full):
            small = (
                "the volume cannot grow; it fills again unless wal_keep_size, max_wal_size and"
                " max_slot_wal_keep_size in spec.postgresql.parameters fit on it"
            )
        paused = f"there is no failover until {member.name} accepts writes, because reconciliation is paused"
        return (small,) if found.running else (paused, small)

    def treat(self, target: Target, inputs: RepairInputs, member: MemberEvidence, found: Relief) -> Treatment:
        """The steps for one member."""
        own = inputs.members.get(target.member)
        if found.running:
            return Treatment(target, _running_acts(target.member, found))
        if own is None or not own.pod or own.helper is None:
            raise self._refuse(
                "no_pod",
                f"{target.member} has no pod, so a failover is possible as soon as anything is done",
                commands.describe(self._cluster),
            )
        acts = _acts(self._cluster, inputs, own.helper, member, found)
        return Treatment(target, acts, {"pod": own.pod, "claim": own.claim})


def _acts(
    cluster: ClusterRef, inputs: RepairInputs, facts: HelperFacts, member: MemberEvidence, found: Relief
) -> tuple[Act, ...]:
    name = member.name
    place = Place(cluster, inputs, name, name, facts)
    args = {
        "data": DATA_DIRECTORY,
        "wal": WAL_DIRECTORY if facts.wal_volume else f"{DATA_DIRECTORY}/pg_wal",
        "spare": SPARE_MOUNT,
        "run": inputs.run,
    }
    claim = _claim(cluster, inputs, member)
    size = human(int(claim["spec"]["resources"]["requests"]["storage"]))
    helper = place.helper()
    mount = Mount(claim["metadata"]["name"], SPARE_MOUNT, read_only=False)
    pod = manifest(cluster.namespace, replace(helper, mounts=(*helper.mounts, mount)), inputs.run)

    def act(kind: StrEnum, text: str, reversal: Reversal, **more: str) -> Act:
        return Act(kind.value, kind.value, name, text, reversal, more)

    def release(kind: StrEnum, text: str) -> Act:
        return Act(f"release-{kind.value}", RELEASE, name, text, Reversal.READ_ONLY, {"of": kind.value})

    change = Reversal.REVERSIBLE
    save = act(SpaceKind.SAVE_WAL, "save the WAL that the archive does not have", Reversal.READ_ONLY, **args)
    return (
        act(Kind.PAUSE, f"pause reconciliation ({RECONCILIATION}: disabled), so no failover starts", change),
        act(Kind.FENCE, f"fence {name} (its own entry in {FENCED_INSTANCES}); its pod stays", change),
        act(
            SpaceKind.CLAIM,
            f"create a temporary volume of {size} for the WAL of {name}",
            change,
            manifest=json.dumps(claim),
        ),
        act(
            Kind.HELPER,
            f"start a helper pod on both volumes, beside pod {name}",
            change,
            manifest=json.dumps(pod),
        ),
        act(SpaceKind.MOVE_WAL, f"move the WAL of {name} to the temporary volume", change, **args),
        *((save,) if found.saved else ()),
        *_checkpoint(member, found, args),
        release(SpaceKind.MOVE_WAL, f"move the rest of the WAL of {name} back"),
        release(Kind.HELPER, "delete the helper pod"),
        release(Kind.FENCE, f"remove our fence of {name}: its server starts"),
        act(SpaceKind.SERVE, f"wait until {name} accepts writes", Reversal.READ_ONLY),
        release(Kind.PAUSE, "resume reconciliation"),
        release(SpaceKind.CLAIM, "delete the temporary volume"),
    )


def _checkpoint(member: MemberEvidence, found: Relief, args: dict[str, str]) -> tuple[Act, ...]:
    """The steps that remove WAL. The standbys retain the same WAL, on volumes of the same size, so they get
    their space before the primary sends them more.
    """
    name, kind, copies = member.name, SpaceKind.CHECKPOINT.value, SpaceKind.DROP_COPIES.value
    args = args | _settings(member, found)
    text = (
        f"recover {name} there up to its next checkpoint, at which PostgreSQL removes about"
        f" {human(found.frees)} of WAL"
    )
    if not found.retention.dropped:
        return (Act(kind, kind, name, f"{text} that nobody needs", Reversal.REVERSIBLE, args),)
    slots = f"replication slot {', '.join(found.retention.dropped)}"
    drop, final = {"drop": json.dumps(found.retention.dropped)}, Reversal.FORWARD_ONLY
    return (
        Act(kind, kind, name, f"drop {slots}, and {text}", final, args | drop),
        Act(copies, copies, name, f"drop the copies of {slots} on the standbys, with their WAL", final, drop),
    )


def _settings(member: MemberEvidence, found: Relief) -> dict[str, str]:
    """The arguments of the recovery."""
    segment = member.files.value.control.segment_bytes if isinstance(member.files, Known) else 0
    slots = {name: str(position) for name, position in found.retention.slots.items()}
    return {
        "keep": str(found.retention.keep * segment // MIB),
        "archive": "on" if found.archive else "off",
        "slots": json.dumps(slots),
    }


def _claim(cluster: ClusterRef, inputs: RepairInputs, member: MemberEvidence) -> Json:
    """The manifest of the temporary volume's claim."""
    size = _SPARE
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
