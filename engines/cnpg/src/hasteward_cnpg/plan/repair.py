"""Plans the steps to repair each member. Pure.

A member is repaired in place: it is fenced, reconciliation is paused, its pod is deleted, and a helper pod
gets exclusive use of its volumes. Then the evidence is read again from files that nothing writes to, data
that only this member has is captured, and only then anything is overwritten. The operator's own method
(``alpha.cnpg.io/unrecoverable``) deletes the volumes without a check, so it is only used for members without
data. A replica that the operator has fenced as diverged takes the same steps up to its capture, and then
its claims are deleted.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Final

from hasteward import (
    Act,
    ClusterRef,
    Known,
    Refused,
    Remediation,
    RepairPlan,
    Reversal,
    Target,
    Treatment,
    why_not,
)
from hasteward_cnpg.analyse import Analysis, Standing, analyse
from hasteward_cnpg.analyse.members import readable_when_stopped
from hasteward_cnpg.analyse.operator import fences_in_the_way
from hasteward_cnpg.analyse.remedy import is_lost, streams
from hasteward_cnpg.diagnose import commands
from hasteward_cnpg.diagnose.space import more_space
from hasteward_cnpg.evidence import Evidence, MemberEvidence, ServerFacts, Trouble
from hasteward_cnpg.facts.capacity import human
from hasteward_cnpg.facts.names import ordinal_of
from hasteward_cnpg.facts.objects import HelperFacts
from hasteward_cnpg.facts.repair_inputs import MemberInputs, RepairInputs
from hasteward_cnpg.facts.server import commits_need, streams_damaged
from hasteward_cnpg.plan.acts import Kind, Place, lower_number, rejoin, unfence
from hasteward_cnpg.plan.checks import Checked
from hasteward_cnpg.plan.space import relief_plan, with_checkpoint
from hasteward_cnpg.resources import UNRECOVERABLE

#: ``alpha.cnpg.io/unrecoverable`` exists since this version
_UNRECOVERABLE_SINCE: Final = (1, 28)
#: since this version a new member gets the lowest free number, before that the next one
_LOWEST_SINCE: Final = (1, 30)
#: since this version the operator creates pods while another member is fenced
_PASSES_FENCES_SINCE: Final = (1, 31)
#: space to leave free beside a second copy, for new WAL and the file system
_SPARE: Final = 128 * 1024 * 1024


def repair_plan(
    cluster: ClusterRef, evidence: Evidence, inputs: RepairInputs, targets: tuple[Target, ...]
) -> RepairPlan:
    """The plan for these targets. Refused if one cannot be repaired, with the reason."""
    if any(target.remediation is Remediation.RELIEF for target in targets):
        return relief_plan(cluster, evidence, inputs, targets)
    planner = _Planner(cluster, evidence, inputs, analyse(evidence))
    treatments = with_checkpoint(evidence, tuple(planner.treat(target) for target in targets))
    names = [target.member for target in targets]
    return RepairPlan(
        treatments,
        notes=(*_notes(treatments), *planner.held_up(names)),
        gives_up=(*planner.lifted_fences(names), *planner.lost_quorum(names)),
    )


def stop_plan(
    cluster: ClusterRef, evidence: Evidence, inputs: RepairInputs, *, patience: float
) -> RepairPlan:
    """The plan to stop members whose files can only be read then, in steps that can be undone. Refused as
    above. A server may take `patience` seconds to start, as in triage.
    """
    unread = readable_when_stopped(evidence, patience=patience)
    if not unread:
        return RepairPlan(())
    planner = _Planner(cluster, evidence, inputs, analyse(evidence))
    treatments = tuple(planner.stop(member) for member in unread)
    return RepairPlan(treatments, notes=_notes(treatments))


def _notes(treatments: tuple[Treatment, ...]) -> tuple[str, ...]:
    kinds = {act.kind for treatment in treatments for act in treatment.acts}
    if Kind.PAUSE not in kinds:
        return ()
    return ("while reconciliation is paused there is no failover; it resumes before the member starts",)


class _Planner(Checked):
    """Builds the steps, from facts that all members share."""

    def __init__(
        self, cluster: ClusterRef, evidence: Evidence, inputs: RepairInputs, analysis: Analysis
    ) -> None:
        super().__init__(cluster, evidence)
        self._grounds = inputs
        self._analysis = analysis
        self._primary = self._primary_facts()

    # -- what must be so, whoever is treated -------------------------------------------------------------

    def _primary_facts(self) -> ServerFacts:
        """The primary that every repair relies on. Refused unless the named one accepts writes."""
        member = self._evidence.member(self._analysis.primary)
        if member is None or not isinstance(member.server, Known):
            raise self._no_primary()
        return member.server.value

    def _no_primary(self) -> Refused:
        """The hint shows why it does not run; if its volume is full, it enlarges it."""
        name = self._facts.current_primary
        named, assessed = self._evidence.member(name), self._analysis.assessment(name)
        why = f" ({assessed.reason})" if assessed is not None and assessed.reason else ""
        enlarge = named and "\n".join(
            more_space(self._cluster, self._facts, named, one) for one in named.full
        )
        has_pod = named is not None and isinstance(named.pod, Known)
        show = commands.describe_pod(self._cluster, name) if has_pod else commands.describe(self._cluster)
        return self._refuse(
            "no_primary",
            f"the primary {name or 'that is named'} does not accept writes{why}, so there is nothing to"
            " clone or stream from",
            enlarge or show,
        )

    def lost_quorum(self, names: list[str]) -> Iterator[str]:
        """A person must confirm that commits wait for a standby that still confirms them."""
        for member in self._evidence.members:
            if (
                member.name in names
                and streams_damaged(member, self._primary)
                and commits_need(self._primary, member.name)
            ):
                yield f"the synchronous standby {member.name} (commits wait until it streams again)"

    def held_up(self, names: list[str]) -> Iterator[str]:
        """Says which of these members cannot return because another one is fenced."""
        if self._grounds.version is not None and self._grounds.version >= _PASSES_FENCES_SINCE:
            return
        for name in names:
            for other in fences_in_the_way(self._evidence, name):
                yield f"the operator creates no pod for {name} while {other} is fenced; that fence stays"

    # -- one member --------------------------------------------------------------------------------------

    def treat(self, target: Target) -> Treatment:
        """The steps for one target."""
        member = self._evidence.member(target.member)
        inputs = self._grounds.members.get(target.member)
        if member is None or inputs is None:
            raise self._refuse("unknown_member", f"{target.member} is no longer a member")
        known = self._preconditions(member, inputs)
        if not target.remediation.overwrites:
            return Treatment(target, self._restart(target, inputs), known)
        self._check_comparable(target.member)
        why = self._why_by_operator(target, member, inputs)
        if why:
            return Treatment(target, self._mark_unrecoverable(target, why), known)
        return Treatment(target, self._in_place(target, member, inputs), known)

    def _check_comparable(self, name: str) -> None:
        """Refuse now what the comparison would refuse once the member is stopped."""
        primary = self._evidence.member(self._analysis.primary)
        if primary is not None and not isinstance(primary.position, Known):
            text = f"no standby can follow {primary.name}: {why_not(primary.position)}"
            raise self._refuse("no_history", text, commands.repair(self._cluster))
        if self._analysis.standing.get(name) is Standing.AHEAD:
            text = f"{name} has every commit of the primary and more, so it is never overwritten"
            raise self._refuse("ahead", text, commands.repair(self._cluster))

    def stop(self, member: MemberEvidence) -> Treatment:
        """The steps that only stop one member."""
        inputs = self._grounds.members.get(member.name)
        ordinal = ordinal_of(member.name)
        if inputs is None or ordinal is None:
            raise self._refuse("unknown_member", f"{member.name} is no longer a member")
        place = self._place(member, inputs)
        reason = "its server runs but does not answer, so its data can only be read while it is stopped"
        target = Target(member.name, ordinal, Remediation.NONE, reason)
        return Treatment(target, tuple(place.stop_to_read()), self._preconditions(member, inputs))

    def _preconditions(self, member: MemberEvidence, inputs: MemberInputs) -> Mapping[str, str]:
        """What `heal` checks again before it destroys anything."""
        position = member.position.value.end if isinstance(member.position, Known) else None
        return {
            "pod": inputs.pod,
            "claim": inputs.claim,
            "primary": self._analysis.primary,
            "system": self._primary.system_id,
            "timeline": str(self._primary.timeline),
            "position": "" if position is None else str(position),
            "follows": "yes" if streams(member, self._primary) else "no",
            "diverged": "yes" if self._analysis.standing.get(member.name) is Standing.DIVERGED else "no",
        }

    def _restart(self, target: Target, inputs: MemberInputs) -> tuple[Act, ...]:
        name = target.member
        if not inputs.pod and not self._grounds.all_others_active(name):
            # the operator creates it once the others are ready, perhaps as a result of this plan
            return (self._rejoin(name),)
        if not inputs.pod:
            raise self._refuse(
                "no_pod",
                f"{name} has no pod to restart, and the operator has not created one",
                commands.events(self._cluster, name),
            )
        text = f"delete pod {name}; the operator recreates it on the same volumes"
        return (Act("restart", Kind.RESTART, name, text, Reversal.FORWARD_ONLY), self._rejoin(name))

    def _rejoin(self, name: str, *, renamed: str = "") -> Act:
        return rejoin(self._evidence, name, self._analysis.primary, renamed=renamed)

    # -- the operator's way ------------------------------------------------------------------------------

    def _why_by_operator(self, target: Target, member: MemberEvidence, inputs: MemberInputs) -> str:
        """Why the operator is asked to clone the member; "" if it is repaired in place."""
        version = self._grounds.version
        able = version is not None and version >= _UNRECOVERABLE_SINCE
        lost = is_lost(member.claim)
        empty = self._analysis.standing.get(target.member) is Standing.NOTHING
        if target.remediation is not Remediation.RESEED or target.capture or not (lost or empty):
            return ""
        if not able or not inputs.pod or not self._grounds.all_others_active(target.member):
            if lost:
                found = ".".join(map(str, version)) if version else "unknown"
                raise self._refuse(
                    "no_claim",
                    f"{target.member} has no volume, and the operator (version {found}) replaces a member"
                    " only"
                    " since 1.28, and only while the pods of all other members run",
                    commands.destroy(self._cluster, target.member),
                )
            return ""
        return "its volume is lost" if lost else "it has no data"

    def _mark_unrecoverable(self, target: Target, why: str) -> tuple[Act, ...]:
        name = target.member
        text = (
            f"annotate pod {name} with {UNRECOVERABLE}: {why}, so the operator deletes its volumes and clones"
            " it again (method operator)"
        )
        act = Act("give-up", Kind.MARK_UNRECOVERABLE, name, text, Reversal.FORWARD_ONLY)
        lifted = (unfence(name),) if self._facts.is_fenced(name) else ()
        return (act, *lifted, self._rejoin(name, renamed=self._renamed(name)))

    def _renamed(self, name: str) -> str:
        """Why the replacement for `name` gets another name; "" if it does not."""
        version = self._grounds.version
        if version is None or version < _LOWEST_SINCE:
            return "this operator version uses the next number"
        return lower_number(self._evidence, name)

    # -- in place ----------------------------------------------------------------------------------------

    def _helper(self, name: str, inputs: MemberInputs) -> HelperFacts:
        if inputs.helper is None:
            raise self._refuse(
                "no_image",
                f"no image is known for a helper pod on {name}: no member has a pod",
                f"kubectl get clusters.postgresql.cnpg.io {self._cluster.name} -n {self._cluster.namespace}"
                " -o jsonpath='{.status.image}'",
            )
        return inputs.helper

    def _place(self, member: MemberEvidence, inputs: MemberInputs) -> Place:
        return Place(
            self._cluster,
            self._grounds,
            member.name,
            self._analysis.primary,
            self._helper(member.name, inputs),
            fenced=self._facts.is_fenced(member.name) or member.name in self._facts.diverged,
            ignores_fence=Trouble.NO_LOGIN in member.troubles,
        )

    def _in_place(self, target: Target, member: MemberEvidence, inputs: MemberInputs) -> tuple[Act, ...]:
        empty = self._analysis.standing.get(target.member) is Standing.NOTHING
        place = self._place(member, inputs)
        acts = place.quiesce(empty=empty)
        if target.capture:
            acts.append(place.capture())
        if target.member in self._facts.diverged:
            rejoined = self._rejoin(target.member, renamed=lower_number(self._evidence, target.member))
            return (*acts, place.replace_volumes(), *place.release(), rejoined)
        kept = ""
        if target.remediation is Remediation.REWIND:
            acts += place.rewind()
        else:
            kept = "" if empty else self._space_for_both(inputs)
            acts += place.clone(kept=kept, empty=empty)
        acts += [*place.release(), self._rejoin(target.member)]
        if kept:
            acts.append(place.discard())
        return tuple(acts)

    def _space_for_both(self, inputs: MemberInputs) -> str:
        """How much space is free, if the old data can stay beside a clone; "" if not, or if unknown."""
        sizes = [database.size for database in self._primary.databases]
        if self._grounds.tablespaces or not isinstance(inputs.free_space, Known):
            return ""
        needed = sum(size or 0 for size in sizes)
        if (
            None in sizes
            or inputs.free_space.value.data < needed + _SPARE
            or inputs.free_space.value.wal < _SPARE
        ):
            return ""
        return f"{human(inputs.free_space.value.data)} free"
