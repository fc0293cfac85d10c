"""Plans a promotion: the data of one member becomes that of the cluster, whatever its state. Pure.

An operator rewinds a former primary to the current one as soon as its pod starts, before it looks at a fence.
So the order matters. All servers are stopped, the data is read again, and whatever would be lost is
captured. Then the member gets a timeline of its own in a helper pod, and the Cluster names it as its primary,
while no pod is left that could be preferred to it. Only then the operator creates its pod. The others are
rewound to it or cloned from it before their pods return. Until the new primary starts, everything can be
undone.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import replace
from typing import Final

from hasteward import (
    RELEASE,
    Act,
    ClusterRef,
    Known,
    RepairPlan,
    Reversal,
    Scratch,
    Target,
    Treatment,
    Unread,
    why_not,
)
from hasteward_cnpg.analyse.analysis import analyse
from hasteward_cnpg.analyse.promotion import UNRECOVERABLE_DAMAGE, rewind_point
from hasteward_cnpg.diagnose import commands
from hasteward_cnpg.evidence.cluster import ClaimState, Evidence, Illegible, MemberEvidence, Trouble
from hasteward_cnpg.facts.names import ordinal_of
from hasteward_cnpg.facts.objects import HelperFacts
from hasteward_cnpg.facts.repair_inputs import MemberInputs, RepairInputs
from hasteward_cnpg.facts.scratch import ROOM
from hasteward_cnpg.facts.timeline import NextTimeline, history_files
from hasteward_cnpg.plan.acts import StepKind, VolumePlanner, describe_lower_number, rejoin
from hasteward_cnpg.plan.checks import BasePlanner

#: for the socket and the log of the server that starts the timeline
_SCRATCH: Final = Scratch(ROOM, 64 * 1024 * 1024)


def promotion_plan(
    cluster: ClusterRef, evidence: Evidence, inputs: RepairInputs, target: Target, timeline: NextTimeline
) -> RepairPlan:
    """Return the plan that promotes `target` on the new `timeline`. Raise Refused if that is impossible."""
    planner = _PromotionPlanner(cluster, evidence, inputs, target, timeline)
    planner.check_no_stuck_job(target.member)
    note = f"{cluster} is down until {target.member} accepts writes; the others follow later"
    losses_to_confirm = planner.lifted_fences(
        member.name for member in evidence.members if member.name != target.member
    )
    treatment = Treatment(target, planner.acts(), planner.preconditions())
    return RepairPlan((treatment,), notes=(note, *planner.job_notes()), gives_up=losses_to_confirm)


class _PromotionPlanner(BasePlanner):
    """Builds the steps of a promotion. The constructor raises Refused if the promotion is impossible."""

    def __init__(
        self,
        cluster: ClusterRef,
        evidence: Evidence,
        inputs: RepairInputs,
        target: Target,
        timeline: NextTimeline,
    ) -> None:
        """Check that `target` can be promoted on the new `timeline`, and raise Refused if it cannot."""
        super().__init__(cluster, evidence)
        if self._facts.source:
            text = f"{cluster} is a replica cluster of {self._facts.source}, which has the primary"
            raise self._refuse("replica_cluster", text)
        if target.member == analyse(evidence).primary:
            text = f"{target.member} is the primary and accepts writes; to keep its data, repair the others"
            raise self._refuse("is_primary", text, commands.repair(cluster))
        self._inputs = inputs
        self._target = target
        self._timeline = timeline.number
        self._why_archive_unchecked = timeline.unchecked
        self._volume_planners = {member.name: self._volume_planner(member) for member in evidence.members}
        if target.member not in self._volume_planners:
            raise self._refuse("unknown_member", f"{target.member} is no longer a member")
        self._members = {member.name: member for member in evidence.members}
        self._check_recovers(self._members[target.member])

    def _check_recovers(self, member: MemberEvidence) -> None:
        """Raise Refused unless a server can recover the member's files to a known position."""
        damage = ", ".join(sorted(member.troubles & UNRECOVERABLE_DAMAGE))
        why = why_not(member.position) or damage
        if why:
            text = f"no server can recover the data of {member.name}: {why}"
            raise self._refuse("no_recovery", text, commands.repair(self._cluster))

    @property
    def _others(self) -> list[str]:
        """The members that are not promoted, in the order in which they are stopped.

        The current primary comes first, so that its clients stop writing and the others still receive its
        WAL.
        """
        names = [name for name in self._volume_planners if name != self._target.member]
        return sorted(names, key=lambda name: (name != self._facts.current_primary, ordinal_of(name) or 0))

    def _volume_planner(self, member: MemberEvidence) -> VolumePlanner:
        """Return the planner of the steps on the member's volumes. Raise Refused if it has no usable
        volume.
        """
        name = member.name
        inputs = self._inputs.members.get(name)
        if isinstance(member.claim, Unread):
            raise self._refuse("no_claim", f"the PVC of {name} could not be read ({member.claim.reason})")
        bound = isinstance(member.claim, Known) and member.claim.value is ClaimState.BOUND
        if member.seeding:
            raise self._refuse("no_claim", f"{name} has no data yet, so the members cannot be compared")
        if inputs is None or not bound:
            text = f"{name} has no volume: remove it, and the operator creates a new member later"
            raise self._refuse("no_claim", text, commands.destroy(self._cluster, name))
        # The member to promote runs a server in its helper pod, which needs space for a socket and a log.
        scratch = (_SCRATCH,) if name == self._target.member else ()
        return VolumePlanner(
            self._cluster,
            self._inputs,
            member=name,
            primary=self._target.member,
            facts=self._require_helper_facts(inputs, name),
            scratch=scratch,
            fenced=self._facts.is_fenced(name),
            ignores_fence=Trouble.NO_LOGIN in member.troubles,
        )

    def _require_helper_facts(self, inputs: MemberInputs, name: str) -> HelperFacts:
        if inputs.helper is None:
            text = f"no image is known for a helper pod on {name}: no member has a pod"
            raise self._refuse("no_image", text)
        return inputs.helper

    # -- the steps -----------------------------------------------------------------------------------------

    def acts(self) -> tuple[Act, ...]:
        """Return all steps in order: stop every member, promote the target, have the others follow it."""
        # The files of these members cannot be read in their own container, so they get a helper pod early.
        read_in_helper = [name for name in self._others if self._needs_helper_to_read(name)]
        return (
            *self._stop_and_capture_steps(read_in_helper),
            *self._promote_steps(read_in_helper),
            *self._replica_steps(read_in_helper),
        )

    def _needs_helper_to_read(self, name: str) -> bool:
        """Return whether the member's container is down, may crash on its files, or ignores a fence."""
        member = self._members[name]
        is_ruined = bool(member.damage) or isinstance(member.files, Illegible)
        return not member.has_container or is_ruined or self._volume_planners[name].ignores_fence

    def _stop_and_capture_steps(self, read_in_helper: list[str]) -> list[Act]:
        """Return the steps that stop all servers, read their data again, and capture what would be lost.

        The member to promote and the members in `read_in_helper` have their pod replaced by a helper pod.
        """
        promoted = self._target.member
        others = self._others
        # The current primary is the first of `others`. It stops first, so that the rest still get its WAL.
        acts = [self._isolation_step(others[0], StepKind.FENCE)] if others else []
        acts.append(self._isolation_step(promoted, StepKind.PAUSE))
        acts += [self._isolation_step(name, StepKind.FENCE) for name in (*others[1:], promoted)]
        for name in (*read_in_helper, promoted):
            acts += [self._isolation_step(name, StepKind.REMOVE), self._isolation_step(name, StepKind.HELPER)]
        acts.append(self._reread_step())
        # `capture` says whether the member to promote is saved; `captures` names the others to save.
        captured = [promoted] if self._target.capture else []
        captured += self._target.captures
        acts += [_with_member_id(self._volume_planners[name].capture()) for name in captured]
        return acts

    def _promote_steps(self, read_in_helper: list[str]) -> list[Act]:
        """Return the steps that begin the new timeline, delete the remaining pods, and start the new primary.

        The pods of the members in `read_in_helper` have been deleted already.
        """
        with_pod = [name for name in self._others if name not in read_in_helper]
        acts = [self._branch_step()]
        # The old primary comes last: while its pod exists, an undo starts it again without the operator.
        acts += [self._isolation_step(name, StepKind.REMOVE) for name in reversed(with_pod)]
        acts += [
            self._name_primary_step(),
            self._release_step(self._target.member, StepKind.HELPER),
            self._start_step(),
        ]
        return acts

    def _replica_steps(self, read_in_helper: list[str]) -> list[Act]:
        """Return the steps that rewind or clone the other members, and start them as the new replicas.

        The members in `read_in_helper` have a helper pod already.
        """
        others = self._others
        acts = []
        for name in others:
            if name not in read_in_helper:
                acts.append(self._isolation_step(name, StepKind.HELPER))
            acts += self._follow_steps(name)
            acts.append(self._release_step(name, StepKind.HELPER))
        acts += [self._release_step(name, StepKind.FENCE) for name in others]
        acts.append(self._release_step(self._target.member, StepKind.PAUSE))
        acts += [self._rejoin_step(name) for name in others]
        return acts

    def preconditions(self) -> Mapping[str, str]:
        """Return the facts that the plan relies on, which the steps check again before they change anything.

        `old` is the current primary, and `primary` the member to promote. `own` says whether that member was
        a primary when it last ran. The UIDs of each member's pod and PVC follow.
        """
        member = self._members[self._target.member]
        preconditions = {
            "old": self._facts.current_primary,
            "primary": self._target.member,
            "timeline": str(self._timeline),
            "system": member.system_id,
            "own": "yes" if member.writes else "no",
        }
        for name in self._volume_planners:
            inputs = self._inputs.members[name]
            preconditions |= {f"pod {name}": inputs.pod, f"claim {name}": inputs.claim}
        return preconditions

    def _isolation_step(self, name: str, kind: StepKind) -> Act:
        """Return the member's fence, pause, remove or helper step, as an ordinary repair would plan it."""
        # `empty` only affects the verify step, which a promotion does not use.
        acts = self._volume_planners[name].quiesce(empty=False)
        return _with_member_id(next(act for act in acts if act.kind == kind))

    def _act(self, kind: StepKind, text: str, reversal: Reversal, args: Mapping[str, str]) -> Act:
        """Return a step on the member to promote."""
        return Act(f"{kind}-{self._target.member}", kind, self._target.member, text, reversal, args)

    def _reread_step(self) -> Act:
        """Return the step that checks, with all servers stopped, that the promotion loses no commits."""
        text = f"read all members again, and check that promoting {self._target.member} loses none"
        return self._act(StepKind.REREAD, text, Reversal.READ_ONLY, self._volume_arguments())

    def _volume_arguments(self) -> dict[str, str]:
        """Return the paths and the run's id, which all steps on the promoted member's volumes need.

        They are copied from a capture step, which has exactly these arguments. Nothing is captured here.
        """
        return dict(self._volume_planners[self._target.member].capture().args)

    def _histories(self) -> str:
        """Return, as JSON, a history file for each timeline below the new one: standbys request them all."""
        # where two members have a timeline of the same number, the promoted member's history counts
        positions = [self._members[name].position for name in (self._target.member, *self._others)]
        known = [position.value for position in positions if isinstance(position, Known)]
        return json.dumps(history_files(known, self._timeline))

    def _branch_step(self) -> Act:
        """Return the step that recovers the member to promote and starts the new timeline.

        Its text says how far the WAL archive was checked for a timeline of the same number.
        """
        promoted = self._target.member
        # restore_command fails in the same way for a missing file and for an archive that is away
        archive = "restore_command does not find it in the WAL archive, or cannot reach the archive"
        if self._why_archive_unchecked:
            archive = f"the WAL archive was not checked for it, because {self._why_archive_unchecked}"
        text = f"recover {promoted} in the helper pod and start timeline {self._timeline}; {archive}"
        return self._act(
            StepKind.BRANCH,
            text,
            Reversal.REVERSIBLE,
            {**self._volume_arguments(), "histories": self._histories()},
        )

    def _name_primary_step(self) -> Act:
        text = f"name {self._target.member} as the primary in the Cluster's status"
        return self._act(StepKind.NAME, text, Reversal.REVERSIBLE, {})

    def _start_step(self) -> Act:
        """Return the step that starts the new primary, after which the promotion cannot be undone."""
        promoted = self._target.member
        text = (
            f"remove the fence of {promoted} and resume reconciliation until the operator has created"
            " its pod; wait until it accepts writes"
        )
        return self._act(StepKind.START, text, Reversal.FORWARD_ONLY, {})

    def _follow_steps(self, name: str) -> list[Act]:
        """Return the steps that give a member the data of the new primary.

        The member is rewound if that is proven to work, and otherwise cloned. A member that the operator
        lists as diverged gets new PVCs instead.
        """
        if name in self._facts.diverged:
            return [_with_member_id(self._volume_planners[name].replace_volumes())]
        rewind, rename_into_place = self._volume_planners[name].rewind()
        args = {**rewind.args, "histories": self._histories()}
        promoted = self._target.member
        fork = rewind_point(self._evidence, self._members[name], self._members[promoted])
        if fork is not None:
            return [
                _with_member_id(replace(rewind, args={**args, "fork": str(fork)})),
                _with_member_id(rename_into_place),
            ]
        # With the argument "clone", the rewind step skips pg_rewind and clones at once.
        text = (
            f"delete the data of {name} and clone {promoted} (pg_basebackup): a rewind is not proven to work"
        )
        return [
            _with_member_id(replace(rewind, text=text, args={**args, "clone": "yes"})),
            _with_member_id(
                replace(rename_into_place, text=f"rename the clone to the data directory of {name}")
            ),
        ]

    def _release_step(self, name: str, kind: StepKind) -> Act:
        """Return the step that ends the member's helper pod, pause or fence, according to `kind`."""
        # The argument "of" names the kind of step that each release step ends.
        acts = {act.args["of"]: act for act in self._volume_planners[name].release()}
        return _with_member_id(acts[kind])

    def _rejoin_step(self, name: str) -> Act:
        """Return the step that waits until the member, or its replacement, streams from the new primary."""
        renamed = describe_lower_number(self._evidence, name) if name in self._facts.diverged else ""
        return _with_member_id(rejoin(self._evidence, name, self._target.member, renamed=renamed))


def _with_member_id(act: Act) -> Act:
    """Append the member's name to the step's id, because a promotion has the same steps for several members.

    A release step refers to another step by its id, so that reference is changed too.
    """
    args = dict(act.args)
    if act.kind == RELEASE:
        args["of"] = f"{args['of']}-{act.member}"
    return replace(act, id=f"{act.id}-{act.member}", args=args)
