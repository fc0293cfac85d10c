"""Plans the steps of the repair of one member, which joins a running cluster. Pure.

A StatefulSet can only be scaled down from its highest number, so a single member cannot be removed that way.
But without the StatefulSet, a deleted pod is not recreated while the other pods keep running. Once it is
recreated, it adopts them. So any member can be stopped, and given new data, without an outage.
"""

from __future__ import annotations

from dataclasses import dataclass

from hasteward import (
    MANIFEST,
    RECREATED,
    Absent,
    Act,
    Authority,
    ClusterRef,
    Hint,
    Known,
    Refused,
    Reversal,
    Suggestion,
    Target,
    Treatment,
    Unread,
    kubectl,
    rounded_size,
)
from hasteward_galera.analyse.analysis import Analysis
from hasteward_galera.analyse.components import Component, is_serving, members_by_load, server_of
from hasteward_galera.analyse.members import cause_of
from hasteward_galera.analyse.space import fits
from hasteward_galera.analyse.standing import Standing
from hasteward_galera.evidence import Evidence, MemberEvidence
from hasteward_galera.facts.helpers import (
    RECOVERY_SCRATCH,
    as_argument,
    config_folder,
    data_folder,
    reader_pod,
    writer_pod,
)
from hasteward_galera.facts.volumes import donor_config, old_data_folder
from hasteward_galera.plan.kinds import StepKind
from hasteward_galera.resources import claim_of

_READ_ONLY = Reversal.READ_ONLY
_REVERSIBLE = Reversal.REVERSIBLE
_FORWARD_ONLY = Reversal.FORWARD_ONLY
#: an abandoned helper pod ends after this time; a capture may take hours
_HELPER_SECONDS = 24 * 3600


def plan_member_repair(
    cluster: ClusterRef, evidence: Evidence, analysis: Analysis, target: Target, run: str
) -> Treatment:
    """Plan the steps that bring one member back into a running cluster.

    Raise Refused if there is no donor, or if the steps would overwrite the surviving side of a split.
    """
    member = evidence.member(target.member)
    component = _component_to_join(evidence, analysis, target.member)
    donors = _donors(evidence, component, target.member) if component is not None else []
    if member is None or component is None or not donors:
        raise Refused(
            f"{target.member} cannot be repaired: no other member is Synced in a Primary component",
            hint=Suggestion("triage", cluster.flags, deep=True),
            code="plan.no_component",
        )
    standing = analysis.verdict.standings[target.member]
    if analysis.authority is Authority.DIVERGED and standing is Standing.IN and target.remediation.overwrites:
        raise Refused(
            f"{target.member} is on the side that the others would join,"
            " so overwriting it would not end the split-brain",
            hint=Suggestion("repair", cluster.flags),
            code="plan.kept_side",
        )
    plan = _MemberPlan(cluster, evidence, member, target, tuple(donors), run)
    return Treatment(target, plan.acts(standing), _preconditions(analysis, member, component, donors))


def _component_to_join(evidence: Evidence, analysis: Analysis, member: str) -> Component | None:
    """Return the Primary component that the member should join, or None if there is none.

    In a split, that is one of the other sides, preferably the side that clients are directed to.
    """
    decision = analysis.verdict
    if decision.component is not None:
        return decision.component
    other_sides = [component for component in decision.components if member not in component.members]
    with_clients = [component for component in other_sides if evidence.cluster.primary in component.members]
    candidates = with_clients or other_sides
    return candidates[0] if candidates else None


def _donors(evidence: Evidence, component: Component, member: str) -> list[str]:
    """Return the serving members that could send their data to `member`, the least loaded first."""
    candidates = members_by_load(evidence, component)
    return [name for name in candidates if name != member and is_serving(evidence.member(name))]


def _preconditions(
    analysis: Analysis, member: MemberEvidence, component: Component, donors: list[str]
) -> dict[str, str]:
    """Return the facts that the plan rests on. The steps check them again before they destroy anything."""
    data = analysis.verdict.holdings[member.name]
    position = data.value.position if isinstance(data, Known) else None
    is_synced = member.name in component.members and is_serving(member)
    return {
        "pod": member.pod.value.uid if isinstance(member.pod, Known) else "",
        "claim": member.claim.value.uid if isinstance(member.claim, Known) else "",
        "position": f"{position.uuid}:{position.seqno}" if position is not None else "",
        "history": component.uuid,
        "others": ",".join(donors),
        "synced": "yes" if is_synced else "no",
    }


@dataclass(frozen=True, slots=True)
class _MemberPlan:
    """The steps for `member`; `others` are the Synced members, the best donor first."""

    cluster: ClusterRef
    evidence: Evidence
    member: MemberEvidence
    target: Target
    others: tuple[str, ...]
    run: str

    def _act(self, kind: StepKind, text: str, reversal: Reversal, **args: str) -> Act:
        """Build a step on this member, with its kind as its ID."""
        return Act(kind.value, kind, self.member.name, text, reversal, args)

    def acts(self, standing: Standing) -> tuple[Act, ...]:
        """Return the steps of the least invasive repair that works.

        That is a restart, a rejoin with the member's own data (IST), or a full copy from a donor (SST).
        """
        name = self.member.name
        switchover = self._switch_primary()
        if not self.target.remediation.overwrites and not self.member.stale_bootstrap:
            text = f"delete pod {name}; its StatefulSet recreates it on the same volume"
            restart = self._act(StepKind.RESTART, text, _FORWARD_ONLY, **{RECREATED: name})
            server = server_of(self.member)
            if server is not None and server.stalled:  # it will have to be killed, and then needs an SST
                return (*switchover, *self._suspend(), *self._rejoin_undisturbed(restart))
            return (*switchover, restart, self._rejoin())
        self._check_volume()
        aside = ""
        if self.target.remediation.overwrites:
            aside, clear = self._clear(standing)
            volume_steps = [*self._recheck_position(standing), self._helper(), *self._capture(), clear]
        else:
            volume_steps = [*self._recheck_position(standing), self._helper(), self._save_position()]
        adopt = "recreate the StatefulSet, which adopts the pods and creates the missing one"
        return (
            *switchover,
            *self._isolate(),
            *volume_steps,
            self._join_only(aside),
            self._release_of(StepKind.HELPER, f"delete the helper pod on the volumes of {name}"),
            *self._rejoin_undisturbed(self._release_of(StepKind.ORPHAN, adopt)),
            self._tidy(aside),
        )

    def _switch_primary(self) -> list[Act]:
        """Plan a switchover if this member is the primary. The new primary is preferably not the donor.

        There is no step if the operator would not switch. The repair's safety checks then admit only a member
        that serves no clients.
        """
        name = self.member.name
        facts = self.evidence.cluster
        if facts.primary != name or not facts.would_switch:
            return []
        # `others` begins with the donor.
        new = self.others[-1]
        text = f"make {new} the primary instead of {name}: writes pause for about a second"
        args = {"from": str(self.member.ordinal), "to": str(self._ordinal(new))}
        return [self._act(StepKind.SWITCH_PRIMARY, text, _REVERSIBLE, **args)]

    def _ordinal(self, name: str) -> int:
        return next(member.ordinal for member in self.evidence.members if member.name == name)

    # -- keep everybody else away --------------------------------------------------------------------------

    def _suspend(self) -> list[Act]:
        """Plan to suspend the MariaDB, unless it is suspended already."""
        text = "suspend the MariaDB and wait until the operator is idle"
        return [] if self.evidence.cluster.suspended else [self._act(StepKind.SUSPEND, text, _REVERSIBLE)]

    def _isolate(self) -> list[Act]:
        """Plan to stop the member so that neither the operator nor the StatefulSet starts it again.

        If its data is to be captured, the stop cannot be undone, because a restart could overwrite the data.
        """
        name = self.member.name
        acts = self._suspend()
        text = "delete the StatefulSet and keep all pods running (--cascade=orphan)"
        acts.append(self._act(StepKind.ORPHAN, text, _REVERSIBLE, **{RECREATED: name}))
        if self.target.capture:
            text = f"delete pod {name}; it stays down until its data is captured, or a restart could lose it"
            acts.append(self._act(StepKind.HOLD, text, _FORWARD_ONLY))
        else:
            acts.append(self._act(StepKind.STOP, f"delete pod {name}; the others go on serving", _REVERSIBLE))
        return acts

    def _helper(self) -> Act:
        """Plan the helper pod on the member's volumes, with scratch space if it must recover a position."""
        name = self.member.name
        facts = self.evidence.cluster
        scratch = () if self.target.remediation.overwrites else (RECOVERY_SCRATCH,)
        helper = writer_pod(
            self.cluster, facts, self.member, self.run, seconds=_HELPER_SECONDS, scratch=scratch
        )
        body = as_argument(self.cluster, helper, self.run)
        text = f"start a helper pod on the volumes of {name}, once no other pod uses them"
        return self._act(StepKind.HELPER, text, _REVERSIBLE, **{MANIFEST: body})

    def _rejoin_undisturbed(self, start: Act) -> list[Act]:
        """Surround `start`, the step that starts the member, with steps that protect its state transfer.

        A startup probe allows 50 s by default and would restart the member in the middle of any longer
        transfer, again and again. While GaleraReady is False the probes let it live, and the suspended
        operator does not recover anything.
        """
        name = self.member.name
        sole_donor = ""
        if len(self.others) == 1 and self.evidence.cluster.sst == "mariabackup":
            sole_donor = self.others[0]
        text = f"set GaleraReady to False until {name} is Synced, so that probes do not end a long transfer"
        if sole_donor:
            text += f"; keep {sole_donor} in service while it sends (availableWhenDonor)"
        acts = [
            self._act(StepKind.LATCH, text, _REVERSIBLE, serves=sole_donor),
            start,
            self._rejoin(),
            self._release_of(
                StepKind.LATCH, "set GaleraReady to True, or a resumed operator would stop all members"
            ),
        ]
        if not self.evidence.cluster.suspended:
            acts.append(self._release_of(StepKind.SUSPEND, "resume the MariaDB"))
        return acts

    def _release_of(self, kind: StepKind, text: str) -> Act:
        """Plan a step that reverses the earlier, temporary step of this `kind`."""
        return Act(
            f"release-{kind}", StepKind.RELEASE, self.member.name, text, _READ_ONLY, {"of": kind.value}
        )

    # -- the data ------------------------------------------------------------------------------------------

    def _recheck_position(self, standing: Standing) -> list[Act]:
        """Plan to verify again, once the member is stopped, that it has no data of its own.

        That is unnecessary if its data is captured or given up.
        """
        if self.target.capture or self.target.gives_up:
            return []
        text = f"read the position of {self.member.name} again while its server is stopped"
        empty = "yes" if standing is Standing.EMPTY else "no"
        helper = reader_pod(self.cluster, self.evidence.cluster, self.member, self.run)
        manifest = {MANIFEST: as_argument(self.cluster, helper, self.run)}
        return [self._act(StepKind.RECOVER, text, _READ_ONLY, empty=empty, **manifest)]

    def _save_position(self) -> Act:
        """Plan to write the member's recovered position into ``grastate.dat``, to avoid a full transfer.

        A crash leaves no position in the file, and the image recovers none, which would force an SST.
        """
        facts = self.evidence.cluster
        text = f"write the position of {self.member.name} into its grastate.dat"
        return self._act(
            StepKind.SAVE_POSITION, text, _FORWARD_ONLY, data=data_folder(facts), library=facts.library
        )

    def _capture(self) -> list[Act]:
        """Plan to capture the member's files, if the target asks for that."""
        if not self.target.capture:
            return []
        facts = self.evidence.cluster
        args = {"data": data_folder(facts), "ordinal": str(self.member.ordinal), "image": facts.image}
        args |= doubt_argument(self.member)
        return [
            self._act(
                StepKind.CAPTURE,
                f"capture the files of {self.member.name} and verify them",
                _READ_ONLY,
                **args,
            )
        ]

    def _clear(self, standing: Standing) -> tuple[str, Act]:
        """Plan to empty the data directory. If there is enough space, the old data is only moved aside.

        Return the folder for the old data ("" if it is deleted), and the step.
        """
        name = self.member.name
        facts = self.evidence.cluster
        free = self._space_beside_old_data()
        if standing is Standing.EMPTY:
            aside = ""
            text = f"empty the volume of {name}, which has no data of the cluster"
        elif free:
            aside = old_data_folder(facts.sst, self.run)
            text = f"move the data of {name} aside on its volume ({free} free) until it is Synced"
        else:
            aside = ""
            text = f"delete the data of {name}: there may be no space to keep it beside the new"
        return aside, self._act(StepKind.CLEAR, text, _FORWARD_ONLY, data=data_folder(facts), aside=aside)

    def _space_beside_old_data(self) -> str:
        """Return the free space as text if the donor's data is known to fit beside the old data, else ""."""
        free = self.member.volume.value.free if isinstance(self.member.volume, Known) else 0
        return rounded_size(free) if fits(self.evidence.member(self.others[0]), free) else ""

    def _join_only(self, aside: str) -> Act:
        """Plan to configure the member so that it joins from the best donor and cannot bootstrap.

        `aside` is the folder with its old data, or "".
        """
        name = self.member.name
        donor = self.others[0]
        sent = "all its data, an SST" if self.target.remediation.overwrites else "what it lacks, an IST"
        text = f"let {name} only join (no 1-bootstrap.cnf), and {donor} send it {sent} (9-donor.cnf)"
        args = {"config": config_folder(self.evidence.cluster), "donor": donor_config(donor, aside)}
        return self._act(StepKind.JOIN_ONLY, text, _FORWARD_ONLY, **args)

    def _rejoin(self) -> Act:
        name = self.member.name
        return self._act(
            StepKind.REJOIN, f"wait until {name} is Synced in the same component as the others", _READ_ONLY
        )

    def _tidy(self, aside: str) -> Act:
        """Plan the final cleanup of the donor setting and of the old data in the folder `aside`, if any."""
        old = "its old data and " if aside else ""
        text = f"delete {old}9-donor.cnf from the volumes of {self.member.name}, once it is Synced"
        return self._act(StepKind.TIDY, text, _FORWARD_ONLY, aside=aside)

    def _check_volume(self) -> None:
        """Raise Refused if the member's PVC is in use or unreadable, or if a scale-down would delete it."""
        name = self.member.name
        stateful_set = self.evidence.stateful_set
        match self.member.claim:
            case Known(claim) if claim.users:
                raise Refused(
                    f"the volume of {name} is in use by {', '.join(claim.users)}",
                    hint=kubectl(f"describe pod {claim.users[0]} -n {self.cluster.namespace}"),
                    code="plan.volume_in_use",
                )
            case Known():
                pass
            case Absent() | Unread():
                raise Refused(
                    f"PVC {claim_of(name)} could not be read",
                    hint=kubectl(f"get pvc -n {self.cluster.namespace}"),
                    code="plan.no_claim",
                )
        if isinstance(stateful_set, Known) and stateful_set.value.deletes_claims:
            raise Refused(
                "scaling down deletes volumes here (persistentVolumeClaimRetentionPolicy.whenScaled is"
                " Delete), and the operator's recovery scales to 0",
                hint=Hint(Suggestion("triage", self.cluster.flags), "   (see galera-scale-down-deletes)"),
                code="plan.retention",
            )


def repair_notes(evidence: Evidence, treatments: tuple[Treatment, ...]) -> tuple[str, ...]:
    """Return the side effects that the user should know of before confirming the repair."""
    lines = []
    if any(treatment.target.remediation.overwrites for treatment in treatments):
        lines.append("a donor sends all its data; it stays in the cluster but may be slow meanwhile")
    # A suspension by one of our repairs (`held`) is lifted. Anybody else's stays.
    if evidence.cluster.suspended and not evidence.cluster.held:
        lines.append("the MariaDB stays suspended, as it was before")
    return tuple(lines)


def doubt_argument(member: MemberEvidence | None) -> dict[str, str]:
    """Return the argument with which a capture records that no server starts on the member's files."""
    return {"doubt": cause_of(member)} if member is not None and member.damaged else {}
