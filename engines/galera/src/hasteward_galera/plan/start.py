"""Plans how a cluster without a Primary component is started from one member, which all others join. Pure.

Every server is stopped first, because only then are the positions final. Until the scheduling gate is
removed, everything can be undone, unless servers that accepted writes were stopped, or damaged files deleted.
"""

from __future__ import annotations

from dataclasses import dataclass, replace

from hasteward import (
    MANIFEST,
    Absent,
    Act,
    Authority,
    ClusterRef,
    Known,
    Refused,
    Remediation,
    RepairPlan,
    Reversal,
    Target,
    Treatment,
    Unread,
)
from hasteward_galera.analyse import (
    Analysis,
    Course,
    NoChoice,
    Standing,
    cause_of,
    confirm,
    is_full,
    server_of,
    serves_without_history,
    unasked,
)
from hasteward_galera.diagnose.commands import logs_of, patch_of, repair_of
from hasteward_galera.diagnose.outage import await_recovery
from hasteward_galera.diagnose.space import more_space
from hasteward_galera.evidence import BY_STOP, Evidence, MemberEvidence
from hasteward_galera.facts.formatting import listed
from hasteward_galera.facts.helpers import as_argument, reader, writer
from hasteward_galera.plan.kinds import Kind

_READ, _BACK, _FORWARD = Reversal.READ_ONLY, Reversal.REVERSIBLE, Reversal.FORWARD_ONLY


def treat_outage(
    cluster: ClusterRef, evidence: Evidence, analysis: Analysis, target: Target, run: str
) -> Treatment:
    """The steps that start the cluster from the target. Refused if that could lose data."""
    serving = [one.name for one in evidence.members if (server := server_of(one)) and server.primary]
    if serving:
        _check_serving(cluster, evidence, analysis, target)
    elif isinstance(start := confirm(evidence, analysis.verdict, target), NoChoice):
        raise Refused(
            f"the cluster is not started from {target.member}: {start.reason}",
            hint=repair_of(cluster),
            code="plan.no_start",
        )
    member = evidence.member(target.member)
    if member is not None and is_full(member):
        raise Refused(
            f"the volume of {target.member} is full, so its server cannot start; make room first",
            hint=more_space(cluster, evidence, analysis, member),
            code="plan.full",
        )
    _check_set(cluster, evidence, target)
    acts = _StartPlan(cluster, evidence, analysis, target, tuple(serving), run).acts()
    return Treatment(target, acts, _preconditions(analysis, target))


def _check_serving(cluster: ClusterRef, evidence: Evidence, analysis: Analysis, target: Target) -> None:
    """Servers that accept writes are stopped only if nothing else keeps the data that a person has chosen:
    that of the other side of a split, or of one member under the zero UUID.
    """
    verdict, member = analysis.verdict, evidence.member(target.member)
    apart = analysis.authority is Authority.DIVERGED and verdict.standings[target.member] is Standing.OWN
    chosen = member is not None and not member.damaged and (apart or serves_without_history(member))
    if not chosen or target.remediation is not Remediation.PROMOTE:
        raise Refused(
            f"the cluster serves, so it is not stopped to be started from {target.member}",
            hint=repair_of(cluster),
            code="plan.serving",
        )
    _check_answers(cluster, evidence)


def _check_answers(cluster: ClusterRef, evidence: Evidence) -> None:
    if silent := unasked(evidence):
        raise Refused(
            f"{listed(silent)} did not answer and may accept writes",
            hint=logs_of(cluster, silent[0]),
            code="plan.unasked",
        )


def treat_threat(evidence: Evidence, analysis: Analysis, target: Target) -> Treatment:
    """The steps for a cluster that serves, but that its operator or a restart would stop or damage."""
    name, facts = target.member, evidence.cluster
    acts = [_unforce(evidence, name)] if facts.forced_pod else []
    stale = [member.name for member in evidence.members if member.stale_bootstrap]
    if stale:
        text = (
            f"remove 1-bootstrap.cnf from {listed(stale)}, or the next restart would start a second cluster"
        )
        acts.append(Act("settle", Kind.SETTLE, name, text, _FORWARD))
    if facts.latched:
        acts.append(_unlatch(name))
    return Treatment(target, tuple(acts), _preconditions(analysis, target))


def _unforce(evidence: Evidence, name: str) -> Act:
    text = f"remove forceClusterBootstrapInPod ({evidence.cluster.forced_pod}) from the MariaDB"
    return Act("unforce", Kind.UNFORCE, name, text, _BACK)


def _unlatch(name: str) -> Act:
    text = "set GaleraReady to True once the pods are ready, or the resumed operator would stop all members"
    return Act("unlatch", Kind.UNLATCH, name, text, _FORWARD)


def _preconditions(analysis: Analysis, target: Target) -> dict[str, str]:
    """The others join the target, which serves first. Data without a position gets a new history."""
    held = analysis.verdict.holdings[target.member]
    at = held.value.position if isinstance(held, Known) else None
    return {"others": target.member, "history": at.uuid if at is not None else ""}


def stop_outage(cluster: ClusterRef, evidence: Evidence, analysis: Analysis, run: str = "") -> RepairPlan:
    """Stop servers that wait for a Primary component, or are started again and again: until then, their files
    cannot be read.

    Refused while the operator recovers the cluster correctly. Nobody is stopped who might serve.
    """
    outage = analysis.outage
    unread = [m for m in evidence.members if isinstance(m.files, Unread) and BY_STOP in m.files.reason]
    must_read = bool(unread) and analysis.authority is Authority.UNDETERMINABLE
    # A person has to choose between diverged members, and the operator would not wait for that.
    must_hold = bool(analysis.hazard) and analysis.authority is Authority.DIVERGED
    if outage is None or not (must_read or must_hold):
        return RepairPlan(())
    if outage.recovery.course is Course.UNDER_WAY:
        raise Refused(
            f"mariadb-operator is recovering {cluster}",
            hint=await_recovery(cluster, evidence),
            code="plan.recovering",
        )
    _check_answers(cluster, evidence)
    first, why = evidence.members[0], "the operator's recovery would overwrite diverged members"
    if must_read:
        first, why = unread[0], f"{listed([member.name for member in unread])} can be read only while stopped"
    target = Target(first.name, first.ordinal, Remediation.NONE, f"no server is Primary, and {why}")
    _check_set(cluster, evidence, target)
    hold = replace(suspend(first.name), id="hold-suspend", args={"release": "resume the MariaDB"})
    args = {"release": "leave all members running"}
    gate = [replace(act, id="hold-gate", args=args) for act in _gate(evidence, first.name)]
    args = {"release": "keep the new pods", **_helpers(cluster, evidence, run)}
    stop = replace(stop_all(first.name), id="hold-stop", args=args)
    notes = ["clients are not affected: no server accepts connections"]
    if doubt := outage.recovery.reason or analysis.hazard:
        notes.append(f"the cluster is not left to mariadb-operator: {doubt}")
    return RepairPlan(
        (Treatment(target, (*([] if evidence.cluster.suspended else [hold]), *gate, stop)),),
        notes=tuple(notes),
        harmless=True,
    )


def _check_set(cluster: ClusterRef, evidence: Evidence, target: Target) -> None:
    """The volumes must survive a scale-down, and the scale-up must include the target."""
    match evidence.stateful_set:
        case Known(found) if found.deletes_claims:
            raise Refused(
                "the servers have to be stopped, and scaling down deletes volumes here"
                " (persistentVolumeClaimRetentionPolicy.whenScaled is Delete)",
                hint=f"hasteward triage {cluster.flags}   (see galera-scale-down-deletes)",
                code="plan.retention",
            )
        case Known():
            pass
        case Absent(why) | Unread(why):
            raise Refused(
                f"the StatefulSet that starts the servers could not be read: {why}",
                hint=f"kubectl get statefulset {cluster.name} -n {cluster.namespace}",
                code="plan.no_set",
            )
    if target.ordinal >= evidence.cluster.replicas:
        wanted = f'{{"spec":{{"replicas":{target.ordinal + 1}}}}}'
        raise Refused(
            f"{target.member} is not part of the cluster any more (spec.replicas is"
            f" {evidence.cluster.replicas}), but its volume has the latest data",
            hint=patch_of(cluster, wanted),
            code="plan.scaled_down",
        )


@dataclass(frozen=True, slots=True)
class _StartPlan:
    """The steps that start the cluster from `target`; `serving` are the members that accept writes now."""

    cluster: ClusterRef
    evidence: Evidence
    analysis: Analysis
    target: Target
    serving: tuple[str, ...]
    run: str

    @property
    def _captured(self) -> tuple[str, ...]:
        own = (self.target.member,) if self.target.capture else ()
        return tuple(dict.fromkeys((*own, *self.target.captures, *self.serving)))

    @property
    def _others(self) -> list[MemberEvidence]:
        members = self.evidence.members
        replicas = self.evidence.cluster.replicas
        return [one for one in members if one.ordinal < replicas and one.name != self.target.member]

    def acts(self) -> tuple[Act, ...]:
        """Stop, capture, prepare, start, and hand the cluster back."""
        name, facts = self.target.member, self.evidence.cluster
        acts = [] if facts.suspended else [suspend(name)]
        acts += [_unforce(self.evidence, name)] if facts.forced_pod else []
        acts += [*self._stop(), *map(_capture, self._captured), *self._prepare(), *self._clear()]
        text = (
            f"remove the scheduling gate: {name} starts the cluster, and the others join it;"
            " GaleraReady is False meanwhile, so that no probe ends a long transfer"
        )
        acts.append(Act("start", Kind.START, name, text, _FORWARD, {"replicas": str(facts.replicas)}))
        text = f"wait until {name} is Synced in a Primary component"
        acts.append(Act("lead", Kind.LEAD, name, text, _READ))
        # with the file, a restart of that member would fail, and the others would wait for it
        text = f"remove 1-bootstrap.cnf from {name}, so that it only joins after its next restart"
        acts.append(Act("settle", Kind.SETTLE, name, text, _FORWARD))
        acts += self._rejoin()
        text = "remove the copies of the files that were changed"
        acts += [Act("tidy", Kind.TIDY, name, text, _FORWARD), _unlatch(name)]
        if not facts.suspended:
            acts.append(Act("resume", Kind.RELEASE, name, "resume the MariaDB", _FORWARD, {"of": "suspend"}))
        return tuple(acts)

    def _rejoin(self) -> list[Act]:
        """Galera chooses the donors. One that is not ready would be a second outage for its clients."""
        name = self.target.member
        waits = [_rejoin(other.name, name) for other in self._others]
        # Any transfer can turn out to be a full one, if the donor's cache lacks a write-set.
        if self.evidence.cluster.sst != "mariabackup":  # with rsync, a donor is blocked anyway
            return waits
        text = "keep members in service while they send their data (availableWhenDonor)"
        return [
            Act("donors", Kind.DONORS, name, text, _BACK, {"serves": name}),
            *waits,
            Act("release-donors", Kind.RELEASE, name, "set availableWhenDonor back", _READ, {"of": "donors"}),
        ]

    def _stop(self) -> list[Act]:
        """Servers that accept writes cannot be started again as they were: one side would overwrite the
        other. So their stop cannot be undone.
        """
        name, tried = self.target.member, _helpers(self.cluster, self.evidence, self.run)
        text = "read the position of every member, unless it was read since they are stopped"
        positions = Act("positions", Kind.POSITIONS, name, text, _READ, tried)
        gate = _gate(self.evidence, name)
        idle = Act("idle", Kind.IDLE, name, "wait until the operator is idle", _READ)
        if not self.serving:
            held = self.analysis.verdict.holdings[name]
            start = held.value.position if isinstance(held, Known) else None
            text = "wait until the operator is idle, or cannot start another member"
            args = {"position": f"{start.uuid}:{start.seqno}" if start is not None else ""}
            return [*gate, stop_all(name), replace(idle, text=text, args=args), positions]
        reject = f"let {listed(self.serving)} refuse all statements, and apply what they have received"
        hold = "delete all pods: an outage until the files are captured and the cluster is started"
        server = server_of(self.evidence.member(name))
        args = {"members": ",".join(self.serving), "process": server.node if server is not None else ""}
        return [
            idle,
            *gate,
            Act("reject", Kind.REJECT, name, reject, _BACK, args),
            Act("stop", Kind.HOLD, name, hold, _FORWARD),
            positions,
        ]

    def _prepare(self) -> list[Act]:
        name, acts = self.target.member, []
        for other in (one.name for one in self._others):
            fate = "receives all data (SST)" if other in self._captured or self.serving else "can only join"
            text = f"remove bootstrap flags and the last view from {other}, so that it {fate}"
            acts.append(Act(f"join-{other}", Kind.JOIN, other, text, _BACK))
        text = f"write 1-bootstrap.cnf and safe_to_bootstrap: 1 on {name}"
        return [*acts, Act("first", Kind.FIRST, name, text, _BACK)]

    def _clear(self) -> list[Act]:
        """On damaged files, the image may end before it asks for a state transfer. They stay if it is not
        known that a server starts on those of the target.
        """
        first = self.evidence.member(self.target.member)
        if first is None or first.damaged:
            return []
        text = "delete the files of {}, which are captured and on which no server starts ({})"
        return [
            Act(f"clear-{one.name}", Kind.CLEAR, one.name, text.format(one.name, cause_of(one)), _FORWARD)
            for one in self._others
            if one.damaged and one.name in self._captured
        ]


def _helpers(cluster: ClusterRef, evidence: Evidence, run: str) -> dict[str, str]:
    """The pods that read and prepare the members, to be tried before the first change."""
    return {
        f"{MANIFEST} {helper.name}": as_argument(cluster, helper, run)
        for member in evidence.members
        if isinstance(member.claim, Known)
        for helper in (make(cluster, evidence.cluster, member, run) for make in (reader, writer))
    }


def suspend(name: str) -> Act:
    """The operator begins no new pass from then on."""
    return Act("suspend", Kind.SUSPEND, name, "suspend the MariaDB", _BACK)


def _gate(evidence: Evidence, name: str) -> list[Act]:
    if isinstance(evidence.stateful_set, Known) and evidence.stateful_set.value.gated:
        return []
    text = "keep new pods from starting, by a scheduling gate in the StatefulSet"
    return [Act("gate", Kind.GATE, name, text, _BACK)]


def stop_all(name: str) -> Act:
    """No server runs from then on."""
    text = "delete all pods and wait until no server runs"
    return Act("stop", Kind.STOP_ALL, name, text, _BACK)


def _capture(name: str) -> Act:
    text = f"capture the files of {name} and verify them"
    return Act(f"capture-{name}", Kind.CAPTURE, name, text, _READ)


def _rejoin(name: str, first: str) -> Act:
    text = f"wait until {name} is Synced in the same component as {first}"
    return Act(f"rejoin-{name}", Kind.REJOIN, name, text, _READ)
