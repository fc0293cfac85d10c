"""Plans the steps of the repair of one member, which joins a running cluster. Pure.

A StatefulSet can only be scaled down from its highest number, so a single member cannot be removed that way.
But without the StatefulSet, a deleted pod is not recreated while the other pods keep running. Once it is
recreated, it adopts them. So any member can be stopped, and given new data, without an outage.
"""

from __future__ import annotations

from dataclasses import dataclass

from hasteward import (
    MANIFEST,
    Absent,
    Act,
    Authority,
    ClusterRef,
    Known,
    Refused,
    Reversal,
    Target,
    Treatment,
    Unread,
)
from hasteward_galera.analyse import Analysis, Component, Standing, fits, server_of
from hasteward_galera.evidence import Evidence, MemberEvidence
from hasteward_galera.facts.formatting import human
from hasteward_galera.facts.helpers import (
    RECOVERY_SCRATCH,
    as_argument,
    config_folder,
    data_folder,
    reader,
    writer,
)
from hasteward_galera.facts.volumes import donor_config, old_data_folder
from hasteward_galera.plan.kinds import Kind
from hasteward_galera.resources import claim_of

_READ, _BACK, _FORWARD = Reversal.READ_ONLY, Reversal.REVERSIBLE, Reversal.FORWARD_ONLY
#: an abandoned helper pod ends after this time; a capture may take hours
_HELPER_SECONDS = 24 * 3600


def treat_member(
    cluster: ClusterRef, evidence: Evidence, analysis: Analysis, target: Target, run: str
) -> Treatment:
    """The steps for one target. Refused if they could make things worse."""
    member = evidence.member(target.member)
    kept = _component_without(evidence, analysis, target.member)
    others = _donors(evidence, kept, target.member) if kept is not None else []
    if member is None or kept is None or not others:
        raise Refused(
            f"{target.member} cannot be repaired: no other member is Synced in a Primary component",
            hint=f"hasteward triage {cluster.flags} --deep",
            code="plan.no_component",
        )
    standing = analysis.verdict.standings[target.member]
    if analysis.authority is Authority.DIVERGED and standing is Standing.IN and target.remediation.overwrites:
        raise Refused(
            f"{target.member} is on the side that the others would join, so overwriting it ends no split",
            hint=f"hasteward repair {cluster.flags}",
            code="plan.kept_side",
        )
    plan = _MemberPlan(cluster, evidence, member, target, tuple(others), run)
    return Treatment(target, plan.acts(standing), _preconditions(analysis, member, kept, others))


def _component_without(evidence: Evidence, analysis: Analysis, member: str) -> Component | None:
    """The component that the member joins; if there are several, the one that clients are directed to."""
    verdict = analysis.verdict
    if verdict.component is not None:
        return verdict.component
    left = [one for one in verdict.components if member not in one.members]
    return next((one for one in left if evidence.cluster.primary in one.members), next(iter(left), None))


def _donors(evidence: Evidence, component: Component, member: str) -> list[str]:
    """The other Synced members, the best donor first: not the primary, and with the shortest queue."""
    ranked = []
    for one in evidence.members:
        server = server_of(one)
        if one.name != member and one.name in component.members and server is not None and server.serves:
            busy = one.name == evidence.cluster.primary
            ranked.append((server.desynced, busy, server.queue, -one.ordinal, one.name))
    return [name for *_, name in sorted(ranked)]


def _preconditions(
    analysis: Analysis, member: MemberEvidence, kept: Component, others: list[str]
) -> dict[str, str]:
    """What is compared again before anything is destroyed."""
    held = analysis.verdict.holdings[member.name]
    at = held.value.position if isinstance(held, Known) else None
    server = server_of(member)
    inside = member.name in kept.members and server is not None and server.serves
    return {
        "pod": member.pod.value.uid if isinstance(member.pod, Known) else "",
        "claim": member.claim.value.uid if isinstance(member.claim, Known) else "",
        "position": f"{at.uuid}:{at.seqno}" if at is not None else "",
        "history": kept.uuid,
        "others": ",".join(others),
        "synced": "yes" if inside else "no",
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

    def _act(self, kind: Kind, text: str, reversal: Reversal, **args: str) -> Act:
        return Act(kind.value, kind, self.member.name, text, reversal, args)

    def acts(self, standing: Standing) -> tuple[Act, ...]:
        """The least that works: a restart, a return with its data (IST), or new data (SST)."""
        name = self.member.name
        first = self._switch_primary()
        if not self.target.remediation.overwrites and not self.member.stale_bootstrap:
            text = f"delete pod {name}; its StatefulSet recreates it on the same volume"
            restart, server = self._act(Kind.RESTART, text, _FORWARD), server_of(self.member)
            if server is not None and server.stalled:  # it will have to be killed, and then needs an SST
                return (*first, *self._suspend(), *self._rejoin_undisturbed(restart))
            return (*first, restart, self._rejoin())
        self._check_volume()
        aside, steps = "", []
        if self.target.remediation.overwrites:
            aside, clear = self._clear(standing)
            steps = [*self._look(standing), self._helper(), *self._capture(), clear]
        else:
            steps = [*self._look(standing), self._helper(), self._save_position()]
        adopt = "recreate the StatefulSet, which adopts the pods and creates the missing one"
        return (
            *first,
            *self._isolate(),
            *steps,
            self._join_only(aside),
            self._release_of(Kind.HELPER, f"delete the helper pod on the volumes of {name}"),
            *self._rejoin_undisturbed(self._release_of(Kind.ORPHAN, adopt)),
            self._tidy(aside),
        )

    def _switch_primary(self) -> list[Act]:
        """Make another member the primary, if this one is: preferably not the donor.

        Where the operator would not switch, the gates have let only a member pass that serves nobody.
        """
        name, facts = self.member.name, self.evidence.cluster
        if facts.primary != name or not facts.would_switch:
            return []
        new = self.others[-1]
        text = f"make {new} the primary instead of {name}: writes pause for about a second"
        args = {"from": str(self.member.ordinal), "to": str(self._ordinal(new))}
        return [self._act(Kind.SWITCH_PRIMARY, text, _BACK, **args)]

    def _ordinal(self, name: str) -> int:
        return next(one.ordinal for one in self.evidence.members if one.name == name)

    # -- keep everybody else away --------------------------------------------------------------------------

    def _suspend(self) -> list[Act]:
        text = "suspend the MariaDB and wait until the operator is idle"
        return [] if self.evidence.cluster.suspended else [self._act(Kind.SUSPEND, text, _BACK)]

    def _isolate(self) -> list[Act]:
        name, acts = self.member.name, self._suspend()
        text = "delete the StatefulSet and keep all pods running (--cascade=orphan)"
        acts.append(self._act(Kind.ORPHAN, text, _BACK))
        if self.target.capture:
            text = f"delete pod {name}; it stays down until its data is captured, or a restart could lose it"
            acts.append(self._act(Kind.HOLD, text, _FORWARD))
        else:
            acts.append(self._act(Kind.STOP, f"delete pod {name}; the others go on serving", _BACK))
        return acts

    def _helper(self) -> Act:
        name, facts = self.member.name, self.evidence.cluster
        scratch = () if self.target.remediation.overwrites else (RECOVERY_SCRATCH,)
        helper = writer(self.cluster, facts, self.member, self.run, seconds=_HELPER_SECONDS, scratch=scratch)
        body = as_argument(self.cluster, helper, self.run)
        text = f"start a helper pod on the volumes of {name}, once no other pod uses them"
        return self._act(Kind.HELPER, text, _BACK, **{MANIFEST: body})

    def _rejoin_undisturbed(self, start: Act) -> list[Act]:
        """`start` the member again, and let the operator work once it is Synced.

        A startup probe allows 50 s by default and would restart the member in the middle of any longer
        transfer, again and again. While GaleraReady is False the probes let it live, and the suspended
        operator does not recover anything.
        """
        name = self.member.name
        serves = ""
        if len(self.others) == 1 and self.evidence.cluster.sst == "mariabackup":
            serves = self.others[0]
        text = f"set GaleraReady to False until {name} is Synced, so that probes do not end a long transfer"
        if serves:
            text += f"; keep {serves} in service while it sends (availableWhenDonor)"
        acts = [
            self._act(Kind.LATCH, text, _BACK, serves=serves),
            start,
            self._rejoin(),
            self._release_of(
                Kind.LATCH, "set GaleraReady to True, or a resumed operator would stop all members"
            ),
        ]
        if not self.evidence.cluster.suspended:
            acts.append(self._release_of(Kind.SUSPEND, "resume the MariaDB"))
        return acts

    def _release_of(self, kind: Kind, text: str) -> Act:
        return Act(f"release-{kind}", Kind.RELEASE, self.member.name, text, _READ, {"of": kind.value})

    # -- the data ------------------------------------------------------------------------------------------

    def _look(self, standing: Standing) -> list[Act]:
        if self.target.capture or self.target.gives_up:
            return []
        text = f"read the position of {self.member.name} again while its server is stopped"
        empty = "yes" if standing is Standing.EMPTY else "no"
        helper = reader(self.cluster, self.evidence.cluster, self.member, self.run)
        tried = {MANIFEST: as_argument(self.cluster, helper, self.run)}
        return [self._act(Kind.RECOVER, text, _READ, empty=empty, **tried)]

    def _save_position(self) -> Act:
        """A crash leaves no position in grastate.dat and the image recovers none, which forces an SST."""
        facts = self.evidence.cluster
        text = f"write the position of {self.member.name} into its grastate.dat"
        return self._act(Kind.SAVE_POSITION, text, _FORWARD, data=data_folder(facts), library=facts.library)

    def _capture(self) -> list[Act]:
        if not self.target.capture:
            return []
        facts = self.evidence.cluster
        args = {"data": data_folder(facts), "ordinal": str(self.member.ordinal), "image": facts.image}
        return [
            self._act(Kind.CAPTURE, f"capture the files of {self.member.name} and verify them", _READ, **args)
        ]

    def _clear(self, standing: Standing) -> tuple[str, Act]:
        """Make room for the new data. The old data stays beside it if there is enough space."""
        name, facts = self.member.name, self.evidence.cluster
        free = self._room()
        if standing is Standing.EMPTY:
            aside, text = "", f"empty the volume of {name}, which has no data of the cluster"
        elif free:
            aside = old_data_folder(facts.sst, self.run)
            text = f"move the data of {name} aside on its volume ({free} free) until it is Synced"
        else:
            aside = ""
            text = f"delete the data of {name}: there may be no space to keep it beside the new"
        return aside, self._act(Kind.CLEAR, text, _FORWARD, data=data_folder(facts), aside=aside)

    def _room(self) -> str:
        """How much space is free, if the donor's data fits beside the old; "" if not, or if unknown."""
        free = self.member.volume.value.free if isinstance(self.member.volume, Known) else 0
        return human(free) if fits(self.evidence.member(self.others[0]), free) else ""

    def _join_only(self, aside: str) -> Act:
        name, donor = self.member.name, self.others[0]
        sent = "all its data, an SST" if self.target.remediation.overwrites else "what it lacks, an IST"
        text = f"let {name} only join (no 1-bootstrap.cnf), and {donor} send it {sent} (9-donor.cnf)"
        args = {"config": config_folder(self.evidence.cluster), "donor": donor_config(donor, aside)}
        return self._act(Kind.JOIN_ONLY, text, _FORWARD, **args)

    def _rejoin(self) -> Act:
        name = self.member.name
        return self._act(
            Kind.REJOIN, f"wait until {name} is Synced in the same component as the others", _READ
        )

    def _tidy(self, aside: str) -> Act:
        old = "its old data and " if aside else ""
        text = f"delete {old}9-donor.cnf from the volumes of {self.member.name}, once it is Synced"
        return self._act(Kind.TIDY, text, _FORWARD, aside=aside)

    def _check_volume(self) -> None:
        """Refused if its volume cannot be used, or if the operator might delete it."""
        name, stateful_set = self.member.name, self.evidence.stateful_set
        match self.member.claim:
            case Known(claim) if claim.users:
                raise Refused(
                    f"the volume of {name} is in use by {', '.join(claim.users)}",
                    hint=f"kubectl describe pod {claim.users[0]} -n {self.cluster.namespace}",
                    code="plan.volume_in_use",
                )
            case Known():
                pass
            case Absent() | Unread():
                raise Refused(
                    f"claim {claim_of(name)} could not be read",
                    hint=f"kubectl get pvc -n {self.cluster.namespace}",
                    code="plan.no_claim",
                )
        if isinstance(stateful_set, Known) and stateful_set.value.deletes_claims:
            raise Refused(
                "scaling down deletes volumes here (persistentVolumeClaimRetentionPolicy.whenScaled is"
                " Delete), and the operator's recovery scales to 0",
                hint=f"hasteward triage {self.cluster.flags}   (see galera-scale-down-deletes)",
                code="plan.retention",
            )


def notes(evidence: Evidence, treatments: tuple[Treatment, ...]) -> tuple[str, ...]:
    """What the user should know before agreeing."""
    found = []
    if any(treatment.target.remediation.overwrites for treatment in treatments):
        found.append("a donor sends all its data; it stays in the cluster but may be slow meanwhile")
    if evidence.cluster.suspended and not evidence.cluster.held:
        found.append("the MariaDB stays suspended, as it was before")
    return tuple(found)
