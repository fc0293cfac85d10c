"""Plans the steps to repair each member. Pure.

A member is repaired in place: it is fenced, reconciliation is paused, its pod is deleted, and a helper pod
gets exclusive use of its volumes. Then the evidence is read again from files that nothing writes to, data
that only this member has is captured, and only then anything is overwritten. The operator's own method
(``alpha.cnpg.io/unrecoverable``) deletes the volumes without a check, so it is only used for members without
data. A replica that the operator has fenced as diverged takes the same steps up to its capture, and then
its PVCs are deleted.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Final

from hasteward import (
    Act,
    ClusterRef,
    GivenUp,
    Hint,
    Known,
    Refused,
    Remediation,
    RepairPlan,
    Reversal,
    Target,
    Treatment,
    kubectl,
    why_not,
)
from hasteward_cnpg.analyse.analysis import Analysis, analyse
from hasteward_cnpg.analyse.authority import Standing
from hasteward_cnpg.analyse.members import readable_when_stopped, server_of
from hasteward_cnpg.analyse.operator import blocking_fences, why_holds_up_pods
from hasteward_cnpg.analyse.remedy import is_lost, is_streaming
from hasteward_cnpg.diagnose import commands
from hasteward_cnpg.diagnose.space import space_advice
from hasteward_cnpg.evidence.cluster import Evidence, MemberEvidence, ServerFacts, Trouble
from hasteward_cnpg.evidence.directory import Leftovers
from hasteward_cnpg.facts.capacity import rounded_size
from hasteward_cnpg.facts.names import ordinal_of
from hasteward_cnpg.facts.objects import HelperFacts
from hasteward_cnpg.facts.repair_inputs import MemberInputs, RepairInputs
from hasteward_cnpg.facts.server import is_damaged_but_streaming, is_needed_for_commits
from hasteward_cnpg.plan.acts import StepKind, VolumePlanner, describe_lower_number, rejoin, unfence
from hasteward_cnpg.plan.checks import BasePlanner, not_recreated
from hasteward_cnpg.plan.space import relief_plan, with_checkpoint
from hasteward_cnpg.resources import UNRECOVERABLE

#: ``alpha.cnpg.io/unrecoverable`` exists since this version
_UNRECOVERABLE_SINCE: Final = (1, 28)
#: since this version a new member gets the lowest free number, before that the next one
_LOWEST_SINCE: Final = (1, 30)
#: since this version the operator creates pods while another member is fenced
_PASSES_FENCES_SINCE: Final = (1, 31)
#: space to leave free beside a second copy, for new WAL and the file system
_SPARE_BYTES: Final = 128 * 1024 * 1024


def repair_plan(
    cluster: ClusterRef, evidence: Evidence, inputs: RepairInputs, targets: tuple[Target, ...]
) -> RepairPlan:
    """Return the plan that repairs these targets. Raise Refused if any of them cannot be repaired."""
    if any(target.remediation is Remediation.RELIEF for target in targets):
        return relief_plan(cluster, evidence, inputs, targets)
    planner = _RepairPlanner(cluster, evidence, inputs, analyse(evidence))
    treatments = with_checkpoint(evidence, tuple(planner.treat(target) for target in targets))
    names = [target.member for target in targets]
    planner.check_recreation(names)
    return RepairPlan(
        treatments,
        notes=(*_pause_notes(treatments), *planner.fence_notes(names), *planner.job_notes()),
        gives_up=(*planner.lifted_fences(names), *planner.lost_quorum(names)),
    )


def stop_plan(
    cluster: ClusterRef, evidence: Evidence, inputs: RepairInputs, *, patience: float
) -> RepairPlan:
    """Return the plan that stops unresponsive members, so that their files can be read.

    All of its steps can be undone. Raise Refused if the cluster allows no repair. A server may take
    `patience` seconds to start, as in triage.
    """
    unresponsive = readable_when_stopped(evidence, patience=patience)
    if not unresponsive:
        return RepairPlan(())
    planner = _RepairPlanner(cluster, evidence, inputs, analyse(evidence))
    treatments = tuple(planner.stop(member) for member in unresponsive)
    planner.check_recreation([member.name for member in unresponsive])
    return RepairPlan(treatments, notes=(*_pause_notes(treatments), *planner.job_notes()))


def _pause_notes(treatments: tuple[Treatment, ...]) -> tuple[str, ...]:
    """Return a note that there is no failover, if any step pauses reconciliation."""
    note = "while reconciliation is paused there is no failover; it resumes before the member starts"
    for treatment in treatments:
        if any(act.kind == StepKind.PAUSE for act in treatment.acts):
            return (note,)
    return ()


class _RepairPlanner(BasePlanner):
    """Builds the steps that repair replicas from a running primary."""

    def __init__(
        self, cluster: ClusterRef, evidence: Evidence, inputs: RepairInputs, analysis: Analysis
    ) -> None:
        super().__init__(cluster, evidence)
        self._inputs = inputs
        self._analysis = analysis
        self._primary = self._primary_facts()

    # -- checks and notes for the whole plan -------------------------------------------------------------

    def _primary_facts(self) -> ServerFacts:
        """Return the facts of the primary that every repair relies on. Raise Refused unless it accepts
        writes.
        """
        member = self._evidence.member(self._analysis.primary)
        if member is None or not isinstance(member.server, Known):
            raise self._no_primary_error()
        return member.server.value

    def _no_primary_error(self) -> Refused:
        """Return the error for a primary that does not accept writes.

        Its hint enlarges the primary's full volumes if it has any, and otherwise shows why it does not run.
        """
        name = self._facts.current_primary
        primary = self._evidence.member(name)
        assessed = self._analysis.assessment(name)
        why = f" ({assessed.reason})" if assessed is not None and assessed.reason else ""
        enlarge = "" if primary is None else self._enlarge_commands(primary)
        has_pod = primary is not None and isinstance(primary.pod, Known)
        show = commands.describe_pod(self._cluster, name) if has_pod else commands.describe(self._cluster)
        return self._refuse(
            "no_primary",
            f"the primary {name or 'that is named'} does not accept writes{why}, so there is nothing to"
            " clone or stream from",
            enlarge or show,
        )

    def _enlarge_commands(self, member: MemberEvidence) -> str:
        """Return a line for each full volume of the member that says how to get more space."""
        return Hint.of_lines(
            space_advice(self._cluster, self._facts, member, volume) for volume in member.full
        )

    def lost_quorum(self, names: list[str]) -> Iterator[str]:
        """Yield a loss to confirm for each of these members that commits need as a synchronous standby.

        Such a standby is damaged but still streams. While it is stopped for its repair, commits wait.
        """
        for member in self._evidence.members:
            if (
                member.name in names
                and is_damaged_but_streaming(member, self._primary)
                and is_needed_for_commits(self._primary, member.name)
            ):
                yield GivenUp(f"the synchronous standby {member.name}", "commits wait until it streams again")

    def fence_notes(self, names: list[str]) -> Iterator[str]:
        """Yield a note for each of these members that will get no pod because another member is fenced."""
        for name in names:
            for other in self._blocking_fences(name):
                yield f"the operator creates no pod for {name} while {other} is fenced; that fence stays"

    def _blocking_fences(self, name: str) -> tuple[str, ...]:
        """Return the other members for whose fence this version of the operator creates no pod."""
        if self._inputs.version is not None and self._inputs.version >= _PASSES_FENCES_SINCE:
            return ()
        return blocking_fences(self._evidence, name)

    def check_recreation(self, names: list[str]) -> None:
        """Raise Refused if the plan for these members deletes a pod that the operator would not recreate.

        A pod that holds up the operator itself may go although another does too: no pod returns before both
        are gone, so one of them has to be the first.
        """
        for member in self._evidence.members:
            if member.name not in names or not isinstance(member.pod, Known):
                continue
            self.check_no_stuck_job(member.name)
            if not self._facts.is_fenced(member.name) and not why_holds_up_pods(member):
                self._check_others_let_return(member.name, treated=names)

    def _check_others_let_return(self, name: str, *, treated: list[str]) -> None:
        """Raise Refused if a member that the plan leaves as it is keeps the operator from creating a pod."""
        for other in self._evidence.members:
            if other.name in treated:
                continue
            if state := why_holds_up_pods(other):
                remedy = self._enlarge_commands(other) or commands.describe_pod(self._cluster, other.name)
                raise not_recreated(name, f"the operator creates no pod while {other.name} {state}", remedy)
            if other.name in self._blocking_fences(name):
                remedy = Hint(
                    self._unfence_commands(other.name),
                    "\nor rebuild it first: ",
                    commands.repair(self._cluster, ordinal_of(other.name)),
                )
                raise not_recreated(name, f"the operator creates no pod while {other.name} is fenced", remedy)

    # -- one member --------------------------------------------------------------------------------------

    def treat(self, target: Target) -> Treatment:
        """Return the repair of one target: a restart, a clone by the operator, or a rewind or clone in
        place.
        """
        member = self._evidence.member(target.member)
        inputs = self._inputs.members.get(target.member)
        if member is None or inputs is None:
            raise self._refuse("unknown_member", f"{target.member} is no longer a member")
        preconditions = self._preconditions(member, inputs)
        if not target.remediation.overwrites:
            return Treatment(target, self._restart_steps(target, inputs), preconditions)
        self._check_comparable(target.member)
        self._check_primary_is_whole(target.member)
        why_by_operator = self._why_by_operator(target, member, inputs)
        if why_by_operator:
            return Treatment(target, self._operator_clone_steps(target, why_by_operator), preconditions)
        return Treatment(target, self._in_place_steps(target, member, inputs), preconditions)

    def _check_primary_is_whole(self, member: str) -> None:
        """Raise Refused if the primary lacks the files of a database: `member` may have the last copy."""
        primary = server_of(self._evidence.member(self._analysis.primary))
        if primary is not None and primary.lost_databases:
            raise self._refuse(
                "database_lost",
                f"{self._analysis.primary} has lost the files of database"
                f" {', '.join(primary.lost_databases)}, so {member} is not overwritten with its data",
            )

    def _check_comparable(self, name: str) -> None:
        """Raise Refused if the primary's history is unknown, or if the member is ahead of the primary.

        The repair itself would refuse both too, but only after it has stopped the member.
        """
        primary = self._evidence.member(self._analysis.primary)
        if primary is not None and not isinstance(primary.position, Known):
            text = f"no standby can follow {primary.name}: {why_not(primary.position)}"
            raise self._refuse("no_history", text, commands.repair(self._cluster))
        if self._analysis.standing.get(name) is Standing.AHEAD:
            text = f"{name} has every commit of the primary and more, so it is never overwritten"
            raise self._refuse("ahead", text, commands.repair(self._cluster))

    def stop(self, member: MemberEvidence) -> Treatment:
        """Return the steps that stop one member so that its files can be read, without repairing it."""
        inputs = self._inputs.members.get(member.name)
        ordinal = ordinal_of(member.name)
        if inputs is None or ordinal is None:
            raise self._refuse("unknown_member", f"{member.name} is no longer a member")
        volume_planner = self._volume_planner(member, inputs)
        reason = "its server runs but does not answer, so its data can only be read while it is stopped"
        target = Target(member.name, ordinal, Remediation.NONE, reason)
        return Treatment(target, tuple(volume_planner.stop_to_read()), self._preconditions(member, inputs))

    def _preconditions(self, member: MemberEvidence, inputs: MemberInputs) -> Mapping[str, str]:
        """Return the facts that the plan relies on, which `heal` checks again before it destroys anything.

        "pod" and "claim" are the UIDs of the member's pod and PVC, and "follows" says whether it streams.
        """
        position = member.position.value.end if isinstance(member.position, Known) else None
        return {
            "pod": inputs.pod,
            "claim": inputs.claim,
            "primary": self._analysis.primary,
            "system": self._primary.system_id,
            "timeline": str(self._primary.timeline),
            "position": "" if position is None else str(position),
            "follows": "yes" if is_streaming(member, self._primary) else "no",
            "diverged": "yes" if self._analysis.standing.get(member.name) is Standing.DIVERGED else "no",
        }

    def _restart_steps(self, target: Target, inputs: MemberInputs) -> tuple[Act, ...]:
        """Return the steps that delete the member's pod and wait until the member streams.

        A member without a pod cannot be restarted. If the operator is only waiting for other members to
        become ready, the plan just waits for the member. Otherwise raise Refused.
        """
        name = target.member
        if not inputs.pod and not self._inputs.all_others_active(name):
            # the operator creates it once the others are ready, perhaps as a result of this plan
            return (self._rejoin_step(name),)
        job = self._evidence.unfinished_job
        if not inputs.pod and job is not None:
            raise self._refuse("no_pod", f"{name} has no pod to restart: {job.text}", job.remedy)
        if not inputs.pod:
            raise self._refuse(
                "no_pod",
                f"{name} has no pod to restart, and the operator has not created one",
                commands.events(self._cluster, name),
            )
        text = f"delete pod {name}; the operator recreates it on the same volumes"
        return (Act("restart", StepKind.RESTART, name, text, Reversal.FORWARD_ONLY), self._rejoin_step(name))

    def _rejoin_step(self, name: str, *, renamed: str = "") -> Act:
        """Return the step that waits until the member streams from the primary.

        `renamed` says why a new member with another name will replace it; "" if it keeps its name.
        """
        return rejoin(self._evidence, name, self._analysis.primary, renamed=renamed)

    # -- the operator's way ------------------------------------------------------------------------------

    def _why_by_operator(self, target: Target, member: MemberEvidence, inputs: MemberInputs) -> str:
        """Return why the operator is asked to clone the member; "" if the member is repaired in place.

        The operator deletes the volumes without a check, so it is only asked for a member without data. That
        takes version 1.28, a pod to annotate, and all other members ready. Without these, an empty member is
        repaired in place; a lost volume cannot be, so Refused is raised.
        """
        version = self._inputs.version
        is_supported = version is not None and version >= _UNRECOVERABLE_SINCE
        lost = is_lost(member.claim)
        empty = self._analysis.standing.get(target.member) is Standing.NOTHING
        has_files = target.capture or isinstance(member.files, Leftovers)
        if target.remediation is not Remediation.RESEED or has_files or not (lost or empty):
            return ""
        if not is_supported or not inputs.pod or not self._inputs.all_others_active(target.member):
            if lost:
                version_text = ".".join(map(str, version)) if version else "unknown"
                raise self._refuse(
                    "no_claim",
                    f"{target.member} has no volume, and the operator (version {version_text}) replaces"
                    " a member only since 1.28, and only while the pods of all other members run",
                    commands.destroy(self._cluster, target.member),
                )
            return ""
        return "its volume is lost" if lost else "it has no data"

    def _operator_clone_steps(self, target: Target, why: str) -> tuple[Act, ...]:
        """Return the steps by which the operator deletes and clones the member; `why` says why that is
        safe.
        """
        name = target.member
        text = (
            f"annotate pod {name} with {UNRECOVERABLE}: {why}, so the operator deletes its volumes and clones"
            " it again (method operator)"
        )
        mark_step = Act("give-up", StepKind.MARK_UNRECOVERABLE, name, text, Reversal.FORWARD_ONLY)
        unfence_steps = (unfence(name),) if self._facts.is_fenced(name) else ()
        return (mark_step, *unfence_steps, self._rejoin_step(name, renamed=self._why_renamed(name)))

    def _why_renamed(self, name: str) -> str:
        """Return why the operator gives the replacement for `name` another name; "" if it keeps the name."""
        version = self._inputs.version
        if version is None or version < _LOWEST_SINCE:
            return "this operator version uses the next number"
        return describe_lower_number(self._evidence, name)

    # -- in place ----------------------------------------------------------------------------------------

    def _require_helper_facts(self, name: str, inputs: MemberInputs) -> HelperFacts:
        if inputs.helper is None:
            raise self._refuse(
                "no_image",
                f"no image is known for a helper pod on {name}: no member has a pod",
                kubectl(
                    f"get clusters.postgresql.cnpg.io {self._cluster.name} -n {self._cluster.namespace} -o"
                    " jsonpath='{.status.image}'"
                ),
            )
        return inputs.helper

    def _volume_planner(self, member: MemberEvidence, inputs: MemberInputs) -> VolumePlanner:
        """Return the planner of the steps on the member's volumes, with the current primary as their
        source.
        """
        return VolumePlanner(
            self._cluster,
            self._inputs,
            member=member.name,
            primary=self._analysis.primary,
            facts=self._require_helper_facts(member.name, inputs),
            # The operator itself fences a member that it lists as diverged, and renews a lifted fence.
            fenced=self._facts.is_fenced(member.name) or member.name in self._facts.diverged,
            ignores_fence=Trouble.NO_LOGIN in member.troubles,
        )

    def _in_place_steps(
        self, target: Target, member: MemberEvidence, inputs: MemberInputs
    ) -> tuple[Act, ...]:
        """Return the steps that stop the member, capture it if asked, rewind or clone it, and start it again.

        A member that the operator lists as diverged gets new PVCs instead. If there is space, the old data
        stays beside a clone until the member streams.
        """
        empty = self._analysis.standing.get(target.member) is Standing.NOTHING
        volume_planner = self._volume_planner(member, inputs)
        acts = volume_planner.quiesce(empty=empty)
        if target.capture:
            acts.append(volume_planner.capture())
        if target.member in self._facts.diverged:
            rejoin_step = self._rejoin_step(
                target.member, renamed=describe_lower_number(self._evidence, target.member)
            )
            return (*acts, volume_planner.replace_volumes(), *volume_planner.release(), rejoin_step)
        why_kept = ""
        if target.remediation is Remediation.REWIND:
            acts += volume_planner.rewind()
        else:
            why_kept = "" if empty else self._why_old_data_can_stay(inputs)
            acts += volume_planner.clone(kept=why_kept, empty=empty)
        acts += [*volume_planner.release(), self._rejoin_step(target.member)]
        if why_kept:
            acts.append(volume_planner.discard())
        return tuple(acts)

    def _why_old_data_can_stay(self, inputs: MemberInputs) -> str:
        """Return a text such as "12 GiB free" if the member's old data can be kept beside a new clone.

        Return "" if a clone of the primary's databases would not fit, or if that is unknown. It is unknown
        for a cluster with tablespaces, whose volumes are not measured.
        """
        sizes = [database.size for database in self._primary.databases]
        if self._inputs.tablespaces or not isinstance(inputs.free_space, Known):
            return ""
        free = inputs.free_space.value
        clone_bytes = sum(size or 0 for size in sizes)
        if None in sizes or free.data < clone_bytes + _SPARE_BYTES or free.wal < _SPARE_BYTES:
            return ""
        return f"{rounded_size(free.data)} free"
