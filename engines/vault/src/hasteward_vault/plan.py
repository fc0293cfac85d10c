"""Builds plans, and the steps of a repair. Pure."""

from __future__ import annotations

import json
from dataclasses import dataclass
from enum import StrEnum

from hasteward import (
    Act,
    ClusterRef,
    Known,
    Plan,
    Refused,
    Remediation,
    RepairPlan,
    Reversal,
    Step,
    Target,
    Treatment,
    size,
)
from hasteward_vault.analyse import Analysis, Quorum, status_of
from hasteward_vault.evidence import Evidence, MemberEvidence


def dump_plan(cluster: ClusterRef, *, member: str, why: str, index: int | None, doubt: str) -> Plan:
    """The plan of a backup. `doubt` is why the member is not proven to lead; empty when it is."""
    notes = ["the snapshot is encrypted; only the unseal keys of its time can open it"]
    check = "check it against its own SHA256SUMS"
    if doubt:
        notes.append(f"{member} may not have the latest data: {doubt}")
    else:
        check += ", and that the member still leads afterwards"
    where = f" (applied entry {index})" if index is not None else ""
    return Plan(
        title=f"dump {cluster.namespace}/{cluster.name} from {member}",
        steps=(
            Step(f"take a Raft snapshot from {member}, {why}{where}; nothing is written in the pod"),
            Step(check),
        ),
        notes=tuple(notes),
    )


@dataclass(frozen=True, slots=True)
class RestoreFacts:
    """What a restore plan shows. `kept` is the file that will keep the live data; empty for none."""

    snapshot: str
    taken: str
    index: int
    live_index: int | None
    leader: str
    size: int
    kept: str
    differences: tuple[str, ...]
    notes: tuple[str, ...]


def restore_plan(cluster: ClusterRef, words: RestoreFacts) -> Plan:
    """The steps of a restore, and the data it replaces."""
    steps = []
    if words.kept:
        steps.append(
            Step(
                f"save the live data to {words.kept} on the volume of {words.leader}",
                Reversal.REVERSIBLE,
            )
        )
    forced = " with -force" if words.differences else ""
    steps += [
        Step(
            f"install the snapshot ({size(words.size)}) through {words.leader}{forced}; the server verifies"
            " its checksums first",
            Reversal.REVERSIBLE if words.kept else Reversal.FORWARD_ONLY,
        ),
        Step("wait until every member is unsealed and a majority follows the leader"),
    ]
    live = f"entry {words.live_index}" if words.live_index is not None else "an unknown entry"
    fate = f"kept in {words.kept}" if words.kept else "NOT kept"
    return Plan(
        title=(
            f"restore {cluster.namespace}/{cluster.name} from snapshot {words.snapshot[:8]}"
            f" (Raft entry {words.index}, taken {words.taken})"
        ),
        steps=tuple(steps),
        gives_up=(f"all data of {words.leader} (up to {live}; {fate})",),
        notes=(*(f"FORCED past: {difference}" for difference in words.differences), *words.notes),
    )


# --- repair -----------------------------------------------------------------------------------------------


class Kind(StrEnum):
    """The steps of this engine; `heal` has their handlers."""

    CAPTURE = "capture"
    REMOVE_PEER = "remove-peer"
    WIPE = "wipe"
    RESTART = "restart"
    REJOIN = "rejoin"
    ALONE = "alone"
    START_ALONE = "start-alone"
    LEAD = "lead"
    FOLLOW = "follow"


def repair_plan(
    cluster: ClusterRef, evidence: Evidence, analysis: Analysis, targets: tuple[Target, ...]
) -> RepairPlan:
    """How each target is repaired. Raises Refused if one cannot be captured, or no majority would remain."""
    dead = {match.peer.id for match in analysis.dead}
    treatments = []
    for target in targets:
        if target.remediation is Remediation.BOOTSTRAP:
            treatments.append(_bootstrap(cluster, evidence, analysis, target))
            continue
        if target.member in dead:
            acts: tuple[Act, ...] = (_remove(target.member, target.member),)
            treatments.append(Treatment(target, acts, {"peer": target.member}))
            continue
        member = evidence.member(target.member)
        if member is None or not analysis.leader:
            raise Refused(
                f"{target.member} cannot be repaired: {analysis.reason}",
                hint=f"hasteward triage {cluster.flags}",
                code="plan.no_leader",
            )
        treatments.append(_treat(cluster, evidence, analysis, target, member))
    return RepairPlan(tuple(treatments), notes=_repair_notes(treatments))


def _bootstrap(cluster: ClusterRef, evidence: Evidence, analysis: Analysis, target: Target) -> Treatment:
    """Capture all remaining data, then restart the survivor as the only peer."""
    left, name = analysis.survival, target.member
    survivor = next((one for one in left.fit if one.name == name), None) if left is not None else None
    member = evidence.member(name)
    if left is None or survivor is None or survivor.peer is None or member is None:
        raise Refused(
            f"the cluster cannot be bootstrapped from {name}: {analysis.reason}",
            hint=f"hasteward triage {cluster.flags}",
            code="plan.not_lost",
        )
    folder = evidence.stateful_set.data
    acts = [
        _capture(one.name, f"its log ends at entry {one.log.index}", folder)
        for one in (survivor, *(other for other in left.survivors if other is not survivor))
    ]
    peers = json.dumps([{"id": survivor.peer.id, "address": survivor.peer.address, "non_voter": False}])
    write = f"write raft/peers.json on {name}, which makes it the only peer when it starts"
    restart = (
        f"delete pod {name}; its StatefulSet recreates it, and it bootstraps the cluster from its own data"
    )
    acts += [
        Act("alone", Kind.ALONE, name, write, Reversal.REVERSIBLE, {"data": folder, "peers": peers}),
        Act("start-alone", Kind.START_ALONE, name, restart, _FORWARD),
        Act("lead", Kind.LEAD, name, f"wait until {name} leads; it has to be unsealed", Reversal.READ_ONLY),
    ]
    for other in evidence.members:
        status = status_of(other)
        if status is not None and not status.initialized:
            text = f"wait until {other.name}, which is empty, has joined; it has to be unsealed"
            acts.append(Act(f"follow-{other.name}", Kind.FOLLOW, other.name, text, Reversal.READ_ONLY))
    pod = member.pod.value.uid if isinstance(member.pod, Known) else ""
    preconditions = {"pod": pod, "term": str(survivor.log.term), "index": str(survivor.log.index)}
    return Treatment(target, tuple(acts), preconditions)


def _treat(
    cluster: ClusterRef, evidence: Evidence, analysis: Analysis, target: Target, member: MemberEvidence
) -> Treatment:
    pod = member.pod.value if isinstance(member.pod, Known) else None
    preconditions = {"pod": pod.uid if pod is not None else "", "leader": analysis.leader}
    name = target.member
    preconditions["follows"] = "yes" if name in analysis.following else "no"
    if not target.remediation.overwrites:
        acts = [
            Act("restart", Kind.RESTART, name, f"delete pod {name}; its StatefulSet recreates it", _FORWARD),
            _rejoin(name),
        ]
        return Treatment(target, tuple(acts), preconditions)
    check_majority(cluster, analysis, name)
    acts = []
    if target.capture:
        _check_capture(cluster, target, member)
        acts.append(_capture(name, "it neither leads nor follows", evidence.stateful_set.data))
    peer = next((match.peer.id for match in analysis.peers if match.member == name), "")
    if peer:
        acts.append(_remove(peer, name))
    if not evidence.stateful_set.claim:
        raise Refused(
            f"the StatefulSet has no volume claim template for the data of {name}, so it would not recreate"
            " the volume",
            hint=f"kubectl describe sts {evidence.stateful_set.name} -n {cluster.namespace}",
            code="plan.no_claim",
        )
    claim = f"{evidence.stateful_set.claim}-{name}"
    text = f"delete claim {claim} and pod {name}; its StatefulSet recreates both, empty"
    acts += [Act("wipe", Kind.WIPE, name, text, _FORWARD, {"claim": claim}), _rejoin(name)]
    return Treatment(target, tuple(acts), preconditions)


_FORWARD = Reversal.FORWARD_ONLY


def _capture(name: str, state: str, folder: str) -> Act:
    text = f"capture the Raft data of {name} ({state}) and verify it"
    return Act(f"capture-{name}", Kind.CAPTURE, name, text, Reversal.READ_ONLY, {"data": folder})


def _remove(peer: str, member: str) -> Act:
    text = f"remove peer {peer} from the Raft configuration"
    return Act("remove-peer", Kind.REMOVE_PEER, member, text, _FORWARD, {"peer": peer})


def _rejoin(name: str) -> Act:
    text = f"wait until {name} has joined (retry_join) and follows; it has to be unsealed"
    return Act("rejoin", Kind.REJOIN, name, text, Reversal.READ_ONLY)


def check_majority(cluster: ClusterRef, analysis: Analysis, name: str) -> None:
    """Raises Refused if the cluster would have no majority without this member."""
    votes = any(match.member == name and match.peer.voter for match in analysis.peers)
    if not votes or analysis.quorum is None:
        return
    left = Quorum(analysis.quorum.voters - 1, analysis.reached_without(name))
    if left.spare < 0:
        raise Refused(
            f"without {name} there is no majority ({left}): no writes until it is back",
            hint=f"hasteward triage {cluster.flags}   (repair another member first)",
            code="plan.no_majority",
        )


def _check_capture(cluster: ClusterRef, target: Target, member: MemberEvidence) -> None:
    pod = member.pod.value if isinstance(member.pod, Known) else None
    status = member.status.value if isinstance(member.status, Known) else None
    if pod is None or not pod.alive or status is None or status.active:
        raise Refused(
            f"{target.member} has to be captured before it is overwritten ({target.gives_up}), which needs a"
            " running container and a server that does not claim to lead",
            hint=f"kubectl describe pod {target.member} -n {cluster.namespace}",
            code="plan.no_capture",
        )


def _repair_notes(treatments: list[Treatment]) -> tuple[str, ...]:
    kinds = {act.kind for treatment in treatments for act in treatment.acts}
    notes = []
    if kinds & {Kind.REJOIN, Kind.LEAD}:
        notes.append("a restarted server is sealed; unseal it, unless auto-unseal is set up")
    captured = [
        act.member
        for treatment in treatments
        for act in treatment.acts
        if act.kind == Kind.CAPTURE and act.member != treatment.target.member
    ]
    if captured:
        notes.append(f"no longer peers afterwards; the next repair reseeds them: {', '.join(captured)}")
    return tuple(notes)
