"""Builds the plans of backups, restores and repairs. Pure."""

from __future__ import annotations

import json
from dataclasses import dataclass
from enum import StrEnum

from hasteward import (
    RECREATED,
    Absent,
    Act,
    ClusterRef,
    GivenUp,
    Hint,
    Known,
    Plan,
    Refused,
    Remediation,
    RepairPlan,
    Reversal,
    Step,
    Suggestion,
    Target,
    Treatment,
    kubectl,
    size,
)
from hasteward_vault.analyse.analysis import Analysis
from hasteward_vault.analyse.leadership import is_capturable, status_of
from hasteward_vault.evidence import Evidence, MemberEvidence


def dump_plan(cluster: ClusterRef, *, member: str, why: str, index: int | None, doubt: str) -> Plan:
    """Build the plan of a backup from `member`, which has applied the Raft log up to `index`.

    `why` is the reason for choosing the member. `doubt` is why it is not proven to lead; "" if it is.
    """
    notes = ["the snapshot is encrypted; only the unseal keys that were valid when it was taken can open it"]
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


def restore_plan(cluster: ClusterRef, facts: RestoreFacts) -> Plan:
    """Build the plan of a restore: its steps, and the data that it replaces."""
    steps = []
    if facts.kept:
        steps.append(
            Step(
                f"save the live data to {facts.kept} on the volume of {facts.leader}",
                Reversal.REVERSIBLE,
            )
        )
    forced = " with -force" if facts.differences else ""
    steps += [
        Step(
            f"install the snapshot ({size(facts.size)}) through {facts.leader}{forced}; the server verifies"
            " its checksums first",
            Reversal.REVERSIBLE if facts.kept else Reversal.FORWARD_ONLY,
        ),
        Step("wait until every member is unsealed and a majority follows the leader"),
    ]
    live = f"entry {facts.live_index}" if facts.live_index is not None else "an unknown entry"
    fate = f"kept in {facts.kept}" if facts.kept else "NOT kept"
    forced_notes = tuple(f"FORCED past: {difference}" for difference in facts.differences)
    return Plan(
        title=(
            f"restore {cluster.namespace}/{cluster.name} from snapshot {facts.snapshot[:8]}"
            f" (Raft entry {facts.index}, taken {facts.taken})"
        ),
        steps=tuple(steps),
        gives_up=(GivenUp(f"all data of {facts.leader}", f"up to {live}; {fate}"),),
        notes=forced_notes + facts.notes,
    )


# --- repair -----------------------------------------------------------------------------------------------


class StepKind(StrEnum):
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
    """Plan the repair of each target.

    Raises Refused if a member's data cannot be captured, or if no majority would remain.
    """
    dead = {match.peer.id for match in analysis.dead}
    treatments = []
    for target in targets:
        if target.remediation is Remediation.BOOTSTRAP:
            treatments.append(_plan_bootstrap(cluster, evidence, analysis, target))
            continue
        if target.member in dead:
            acts: tuple[Act, ...] = (_remove_peer_step(target.member, target.member),)
            treatments.append(Treatment(target, acts, {"peer": target.member}))
            continue
        member = evidence.member(target.member)
        if member is None or not analysis.leader:
            raise Refused(
                f"{target.member} cannot be repaired: {analysis.reason}",
                hint=Suggestion("triage", cluster.flags),
                code="plan.no_leader",
            )
        treatments.append(_plan_member_repair(cluster, evidence, analysis, target, member))
    return RepairPlan(tuple(treatments), notes=_repair_notes(treatments))


def _plan_bootstrap(cluster: ClusterRef, evidence: Evidence, analysis: Analysis, target: Target) -> Treatment:
    """Plan a bootstrap: capture all remaining data, then restart the target as the only peer.

    This gives a cluster a leader again after its majority was lost for good. Raises Refused unless the target
    is a peer with the latest log of all survivors.
    """
    name = target.member
    remaining = analysis.survival
    candidates = remaining.fit if remaining is not None else ()
    survivor = next((candidate for candidate in candidates if candidate.name == name), None)
    member = evidence.member(name)
    if remaining is None or survivor is None or survivor.peer is None or member is None:
        raise Refused(
            f"the cluster cannot be bootstrapped from {name}: {analysis.reason}",
            hint=Suggestion("triage", cluster.flags),
            code="plan.not_lost",
        )
    folder = evidence.stateful_set.data
    others = [other for other in remaining.survivors if other is not survivor]
    acts = [
        _capture_step(server.name, f"its log ends at entry {server.log.index}", folder)
        for server in [survivor] + others
    ]
    acts += [_capture_step(other, "its files give no position", folder) for other in remaining.illegible]
    peers_json = json.dumps([{"id": survivor.peer.id, "address": survivor.peer.address, "non_voter": False}])
    write = f"write raft/peers.json on {name}, which makes it the only peer when it is next unsealed"
    restart = (
        f"restart the server of {name} in its pod unless it is sealed, so that it bootstraps the cluster"
    )
    acts += [
        Act("alone", StepKind.ALONE, name, write, Reversal.REVERSIBLE, {"data": folder, "peers": peers_json}),
        Act("start-alone", StepKind.START_ALONE, name, restart, _FORWARD),
        Act(
            "lead", StepKind.LEAD, name, f"wait until {name} leads; it has to be unsealed", Reversal.READ_ONLY
        ),
    ]
    for other in evidence.members:
        if status_of(other) is not None and isinstance(other.log, Absent):
            text = f"wait until {other.name}, which is empty, has joined; it has to be unsealed"
            acts.append(Act(f"follow-{other.name}", StepKind.FOLLOW, other.name, text, Reversal.READ_ONLY))
    pod_uid = member.pod.value.uid if isinstance(member.pod, Known) else ""
    preconditions = {"pod": pod_uid, "term": str(survivor.log.term), "index": str(survivor.log.index)}
    return Treatment(target, tuple(acts), preconditions)


def _plan_member_repair(
    cluster: ClusterRef, evidence: Evidence, analysis: Analysis, target: Target, member: MemberEvidence
) -> Treatment:
    """Plan the restart or the reseed of one member of a cluster that has a leader.

    A reseed captures the member's data if required, removes its peer, and deletes its PVC and pod. The
    preconditions let the steps notice that the pod or its role has changed since the plan was made.
    """
    pod = member.pod.value if isinstance(member.pod, Known) else None
    preconditions = {"pod": pod.uid if pod is not None else "", "leader": analysis.leader}
    name = target.member
    preconditions["follows"] = "yes" if name in analysis.following else "no"
    if not target.remediation.overwrites:
        acts = [
            Act(
                "restart",
                StepKind.RESTART,
                name,
                f"delete pod {name}; its StatefulSet recreates it",
                _FORWARD,
                {RECREATED: name},
            ),
            _rejoin_step(name),
        ]
        return Treatment(target, tuple(acts), preconditions)
    check_majority(cluster, analysis, name)
    acts = []
    if target.capture:
        _require_capturable(cluster, target, member)
        acts.append(_capture_step(name, "it neither leads nor follows", evidence.stateful_set.data))
    peer = next((match.peer.id for match in analysis.peers if match.member == name), "")
    if peer:
        acts.append(_remove_peer_step(peer, name))
    if not evidence.stateful_set.claim:
        raise Refused(
            f"the StatefulSet has no volumeClaimTemplate for the data of {name},"
            " so it would not recreate the volume",
            hint=kubectl(f"describe sts {evidence.stateful_set.name} -n {cluster.namespace}"),
            code="plan.no_claim",
        )
    claim = f"{evidence.stateful_set.claim}-{name}"
    text = f"delete claim {claim} and pod {name}; its StatefulSet recreates both, empty"
    acts += [
        Act("wipe", StepKind.WIPE, name, text, _FORWARD, {"claim": claim, RECREATED: name}),
        _rejoin_step(name),
    ]
    return Treatment(target, tuple(acts), preconditions)


_FORWARD = Reversal.FORWARD_ONLY


def _capture_step(name: str, state: str, folder: str) -> Act:
    """Build the step that captures the data `folder` of member `name`; `state` is shown in the plan."""
    text = f"capture the Raft data of {name} ({state}) and verify it"
    return Act(f"capture-{name}", StepKind.CAPTURE, name, text, Reversal.READ_ONLY, {"data": folder})


def _remove_peer_step(peer: str, member: str) -> Act:
    text = f"remove peer {peer} from the Raft configuration"
    return Act("remove-peer", StepKind.REMOVE_PEER, member, text, _FORWARD, {"peer": peer})


def _rejoin_step(name: str) -> Act:
    text = f"wait until {name} has joined and follows; it has to be unsealed"
    return Act("rejoin", StepKind.REJOIN, name, text, Reversal.READ_ONLY)


def check_majority(cluster: ClusterRef, analysis: Analysis, name: str) -> None:
    """Raise Refused if the other voters would have no majority once member `name` is removed."""
    remaining = analysis.quorum_without(name)
    if remaining is not None and remaining.spare < 0:
        raise Refused(
            f"without {name} there is no majority ({remaining}): no writes until it is back",
            hint=Hint(Suggestion("triage", cluster.flags), "   (repair another member first)"),
            code="plan.no_majority",
        )


def _require_capturable(cluster: ClusterRef, target: Target, member: MemberEvidence) -> None:
    """Raise Refused unless the member's data can be captured."""
    if not is_capturable(member):
        raise Refused(
            f"{target.member} has to be captured before it is overwritten ({target.gives_up}), which needs"
            " files that can be read and a server that does not claim to lead",
            hint=Suggestion("triage", cluster.flags, deep=True),
            code="plan.no_capture",
        )


def _repair_notes(treatments: list[Treatment]) -> tuple[str, ...]:
    """Return the plan's notes on what is left to do: unsealing servers, and reseeding former peers."""
    kinds = set()
    former_peers = []
    for treatment in treatments:
        for act in treatment.acts:
            kinds.add(act.kind)
            # Only a bootstrap captures members other than its target, and it drops them as peers.
            if act.kind == StepKind.CAPTURE and act.member != treatment.target.member:
                former_peers.append(act.member)
    notes = []
    if kinds & {StepKind.REJOIN, StepKind.LEAD}:
        notes.append("a restarted server is sealed; unseal it, unless auto-unseal is set up")
    if former_peers:
        notes.append(f"no longer peers afterwards; another repair rebuilds them: {', '.join(former_peers)}")
    return tuple(notes)
