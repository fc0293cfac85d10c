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
from hasteward_cnpg.analyse import analyse
from hasteward_cnpg.analyse.promotion import UNRECOVERABLE_DAMAGE, rewind_point
from hasteward_cnpg.diagnose import commands
from hasteward_cnpg.evidence import ClaimState, Evidence, MemberEvidence, Trouble
from hasteward_cnpg.facts.names import ordinal_of
from hasteward_cnpg.facts.objects import HelperFacts
from hasteward_cnpg.facts.repair_inputs import MemberInputs, RepairInputs
from hasteward_cnpg.facts.scratch import ROOM
from hasteward_cnpg.facts.timeline import NextTimeline, history_files
from hasteward_cnpg.plan.acts import Kind, Place, lower_number, rejoin
from hasteward_cnpg.plan.checks import Checked

#: for the socket and the log of the server that starts the timeline
_SCRATCH: Final = Scratch(ROOM, 64 * 1024 * 1024)


def promotion_plan(
    cluster: ClusterRef, evidence: Evidence, inputs: RepairInputs, target: Target, timeline: NextTimeline
) -> RepairPlan:
    """The plan for `target`, which starts `timeline`. Refused if it is not possible, with the reason."""
    promotion = _Promotion(cluster, evidence, inputs, target, timeline)
    note = f"{cluster} is down until {target.member} accepts writes; the others follow later"
    lifted = promotion.lifted_fences(one.name for one in evidence.members if one.name != target.member)
    treatment = Treatment(target, promotion.acts(), promotion.preconditions())
    return RepairPlan((treatment,), notes=(note,), gives_up=lifted)


class _Promotion(Checked):
    def __init__(
        self,
        cluster: ClusterRef,
        evidence: Evidence,
        inputs: RepairInputs,
        target: Target,
        timeline: NextTimeline,
    ) -> None:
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
        self._unchecked = timeline.unchecked
        self._places = {member.name: self._place(member) for member in evidence.members}
        if target.member not in self._places:
            raise self._refuse("unknown_member", f"{target.member} is no longer a member")
        self._members = {member.name: member for member in evidence.members}
        self._check_recovers(self._members[target.member])

    def _check_recovers(self, member: MemberEvidence) -> None:
        """Refused unless a server can recover the member's files to a known position."""
        damage = ", ".join(sorted(member.troubles & UNRECOVERABLE_DAMAGE))
        why = why_not(member.position) or damage
        if why:
            text = f"no server can recover the data of {member.name}: {why}"
            raise self._refuse("no_recovery", text, commands.repair(self._cluster))

    @property
    def _others(self) -> list[str]:
        """The other members, the primary first: its clients stop writing, and the others have its WAL."""
        names = [name for name in self._places if name != self._target.member]
        return sorted(names, key=lambda name: (name != self._facts.current_primary, ordinal_of(name) or 0))

    def _place(self, member: MemberEvidence) -> Place:
        name = member.name
        inputs = self._inputs.members.get(name)
        if isinstance(member.claim, Unread):
            raise self._refuse("no_claim", f"the claim of {name} could not be read ({member.claim.reason})")
        bound = isinstance(member.claim, Known) and member.claim.value is ClaimState.BOUND
        if inputs is None or not bound or member.seeding:
            text = f"{name} has no data yet, so the members cannot be compared" if member.seeding else ""
            text = text or f"{name} has no volume: remove it, and the operator creates a new member later"
            command = commands.destroy(self._cluster, name)
            raise self._refuse("no_claim", text, "" if member.seeding else command)
        scratch = (_SCRATCH,) if name == self._target.member else ()
        return Place(
            self._cluster,
            self._inputs,
            name,
            self._target.member,
            self._helper(inputs, name),
            scratch,
            fenced=self._facts.is_fenced(name),
            ignores_fence=Trouble.NO_LOGIN in member.troubles,
        )

    def _helper(self, inputs: MemberInputs, name: str) -> HelperFacts:
        if inputs.helper is None:
            text = f"no image is known for a helper pod on {name}: no member has a pod"
            raise self._refuse("no_image", text)
        return inputs.helper

    # -- the steps -----------------------------------------------------------------------------------------

    def acts(self) -> tuple[Act, ...]:
        """All steps, in their order."""
        new, others = self._target.member, self._others
        stopped = [
            name
            for name in others
            if not self._members[name].has_container or self._places[name].ignores_fence
        ]
        running = [name for name in others if name not in stopped]
        acts = [self._of(others[0], Kind.FENCE)] if others else []
        acts.append(self._of(new, Kind.PAUSE))
        acts += [self._of(name, Kind.FENCE) for name in (*others[1:], new)]
        for name in (*stopped, new):
            acts += [self._of(name, Kind.REMOVE), self._of(name, Kind.HELPER)]
        acts.append(self._reread())
        captured = [new] if self._target.capture else []
        acts += [_named(self._places[name].capture()) for name in (*captured, *self._target.captures)]
        acts.append(self._branch())
        # the primary last: while its pod exists, undo starts it again without the operator
        acts += [self._of(name, Kind.REMOVE) for name in reversed(running)]
        acts += [self._name(), self._release(new, Kind.HELPER), self._start()]
        for name in others:
            acts += [] if name in stopped else [self._of(name, Kind.HELPER)]
            acts += [*self._follow(name), self._release(name, Kind.HELPER)]
        acts += [self._release(name, Kind.FENCE) for name in others]
        acts.append(self._release(new, Kind.PAUSE))
        acts += [self._rejoin(name) for name in others]
        return tuple(acts)

    def preconditions(self) -> Mapping[str, str]:
        """What the steps check again. `own` says whether the member was a primary when it last ran."""
        member = self._members[self._target.member]
        known = {
            "old": self._facts.current_primary,
            "primary": self._target.member,
            "timeline": str(self._timeline),
            "system": member.system_id,
            "own": "yes" if member.writes else "no",
        }
        for name in self._places:
            found = self._inputs.members[name]
            known |= {f"pod {name}": found.pod, f"claim {name}": found.claim}
        return known

    def _of(self, name: str, kind: Kind) -> Act:
        """A step that stops a member."""
        acts = self._places[name].quiesce(empty=False)
        return _named(next(act for act in acts if act.kind == kind))

    def _act(self, kind: Kind, text: str, reversal: Reversal, args: Mapping[str, str]) -> Act:
        return Act(f"{kind}-{self._target.member}", kind, self._target.member, text, reversal, args)

    def _reread(self) -> Act:
        text = f"read all members again, and check that promoting {self._target.member} loses none"
        return self._act(Kind.REREAD, text, Reversal.READ_ONLY, self._arguments())

    def _arguments(self) -> dict[str, str]:
        return dict(self._places[self._target.member].capture().args)

    def _histories(self) -> str:
        # where two members have a timeline of the same number, that of the promoted one counts
        positions = [self._members[name].position for name in (self._target.member, *self._others)]
        known = [position.value for position in positions if isinstance(position, Known)]
        return json.dumps(history_files(known, self._timeline))

    def _branch(self) -> Act:
        new = self._target.member
        # restore_command fails in the same way for a missing file and for an archive that is away
        archive = "restore_command does not find it in the WAL archive, or cannot reach the archive"
        if self._unchecked:
            archive = f"the WAL archive was not checked for it, because {self._unchecked}"
        text = f"recover {new} in the helper pod and start timeline {self._timeline}; {archive}"
        return self._act(
            Kind.BRANCH, text, Reversal.REVERSIBLE, {**self._arguments(), "histories": self._histories()}
        )

    def _name(self) -> Act:
        text = f"name {self._target.member} as the primary in the Cluster's status"
        return self._act(Kind.NAME, text, Reversal.REVERSIBLE, {})

    def _start(self) -> Act:
        new = self._target.member
        text = (
            f"remove the fence of {new} and resume reconciliation until the operator has created its pod;"
            " wait until it accepts writes"
        )
        return self._act(Kind.START, text, Reversal.FORWARD_ONLY, {})

    def _follow(self, name: str) -> list[Act]:
        if name in self._facts.diverged:
            return [_named(self._places[name].replace_volumes())]
        rewind, adopt = self._places[name].rewind()
        args = {**rewind.args, "histories": self._histories()}
        new = self._target.member
        fork = rewind_point(self._evidence, self._members[name], self._members[new])
        if fork is not None:
            return [_named(replace(rewind, args={**args, "fork": str(fork)})), _named(adopt)]
        text = f"delete the data of {name} and clone {new} (pg_basebackup): a rewind is not proven to work"
        return [
            _named(replace(rewind, text=text, args={**args, "clone": "yes"})),
            _named(replace(adopt, text=f"rename the clone to the data directory of {name}")),
        ]

    def _release(self, name: str, kind: Kind) -> Act:
        acts = {act.args["of"]: act for act in self._places[name].release()}
        return _named(acts[kind])

    def _rejoin(self, name: str) -> Act:
        renamed = lower_number(self._evidence, name) if name in self._facts.diverged else ""
        return _named(rejoin(self._evidence, name, self._target.member, renamed=renamed))


def _named(act: Act) -> Act:
    """The act with its member in its id, because a promotion has the same acts for several."""
    args = dict(act.args)
    if act.kind == RELEASE:
        args["of"] = f"{args['of']}-{act.member}"
    return replace(act, id=f"{act.id}-{act.member}", args=args)
