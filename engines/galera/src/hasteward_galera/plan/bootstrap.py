"""Plans how a cluster without a Primary component is started from one member, which all others join. Pure.

Every server is stopped first, because only then are the positions final. Until the scheduling gate is
removed, everything can be undone, unless servers that accepted writes were stopped, or damaged files deleted.
"""

from __future__ import annotations

import json
from dataclasses import dataclass, replace

from hasteward import (
    BESIDE_MEMBER,
    MANIFEST,
    Absent,
    Act,
    Authority,
    ClusterRef,
    Hint,
    Json,
    Known,
    Refused,
    Remediation,
    RepairPlan,
    Reversal,
    Suggestion,
    Target,
    Treatment,
    Unread,
    kubectl,
    manifest,
)
from hasteward_galera.analyse.analysis import Analysis
from hasteward_galera.analyse.bootstrap import NoChoice, confirm_bootstrap
from hasteward_galera.analyse.components import (
    possible_writers,
    primary_servers,
    server_of,
    serves_without_history,
)
from hasteward_galera.analyse.fence_release import evidence_against_operator
from hasteward_galera.analyse.members import cause_of
from hasteward_galera.analyse.outage import RecoveryStatus
from hasteward_galera.analyse.space import is_full
from hasteward_galera.analyse.standing import Standing
from hasteward_galera.diagnose.commands import logs_command, patch_command, repair_command
from hasteward_galera.diagnose.outage import await_recovery, next_command
from hasteward_galera.diagnose.space import space_advice
from hasteward_galera.evidence import Evidence, MemberEvidence, NeedsStop
from hasteward_galera.facts.formatting import listed
from hasteward_galera.facts.helpers import reader_pod, writer_pod
from hasteward_galera.plan.kinds import AGAINST_OPERATOR, HELPERS, StepKind
from hasteward_galera.plan.member import doubt_argument

_READ_ONLY = Reversal.READ_ONLY
_REVERSIBLE = Reversal.REVERSIBLE
_FORWARD_ONLY = Reversal.FORWARD_ONLY


def plan_bootstrap(
    cluster: ClusterRef, evidence: Evidence, analysis: Analysis, target: Target, run: str
) -> Treatment:
    """Plan the steps that bootstrap the cluster from the target. Raise Refused if that could lose data."""
    serving = list(primary_servers(evidence))
    if serving:
        _check_may_stop_serving(cluster, evidence, analysis, target)
    else:
        start = confirm_bootstrap(evidence, analysis.verdict, target)
        if isinstance(start, NoChoice):
            raise Refused(
                f"the cluster is not started from {target.member}: {start.reason}",
                hint=next_command(cluster, evidence, analysis),
                code="plan.no_start",
            )
    member = evidence.member(target.member)
    if member is not None and is_full(member):
        raise Refused(
            f"the volume of {target.member} is full, so its server cannot start; free some space first",
            hint=space_advice(cluster, evidence, analysis, member),
            code="plan.full",
        )
    _check_stateful_set(cluster, evidence, target)
    acts = _StartPlan(cluster, evidence, analysis, target, tuple(serving), run).acts()
    return Treatment(target, acts, _preconditions(analysis, target) | _outage_facts(evidence, analysis))


def _check_may_stop_serving(
    cluster: ClusterRef, evidence: Evidence, analysis: Analysis, target: Target
) -> None:
    """Raise Refused unless servers that accept writes may be stopped to bootstrap from the target.

    That is allowed only if the user has chosen data (PROMOTE) that cannot be kept in any other way: the other
    side of a split, or one of the members that serve under the zero UUID.
    """
    decision = analysis.verdict
    member = evidence.member(target.member)
    is_other_side = (
        analysis.authority is Authority.DIVERGED and decision.standings[target.member] is Standing.OWN
    )
    needs_bootstrap = (
        member is not None and not member.damaged and (is_other_side or serves_without_history(member))
    )
    if not needs_bootstrap or target.remediation is not Remediation.PROMOTE:
        raise Refused(
            f"the cluster is serving clients, so it is not stopped for a bootstrap from {target.member}",
            hint=repair_command(cluster),
            code="plan.serving",
        )
    _check_all_answered(cluster, evidence)


def _check_all_answered(cluster: ClusterRef, evidence: Evidence) -> None:
    """Raise Refused if a server did not answer, because it may be accepting writes."""
    if silent := possible_writers(evidence):
        raise Refused(
            f"{listed(silent)} did not answer and may accept writes",
            hint=logs_command(cluster, silent[0]),
            code="plan.unasked",
        )


def plan_threat_removal(evidence: Evidence, analysis: Analysis, target: Target) -> Treatment:
    """Plan to remove whatever would make the operator, or a restart, stop or damage a serving cluster."""
    name = target.member
    facts = evidence.cluster
    acts = [_unforce_step(evidence, name)] if facts.forced_pod else []
    stale = [member.name for member in evidence.members if member.stale_bootstrap]
    if stale:
        text = (
            f"remove 1-bootstrap.cnf from {listed(stale)}, or the next restart would start a second cluster"
        )
        acts.append(Act("settle", StepKind.SETTLE, name, text, _FORWARD_ONLY))
    if facts.latched:
        acts.append(_galera_ready_step(name))
    return Treatment(target, tuple(acts), _preconditions(analysis, target))


def _unforce_step(evidence: Evidence, name: str) -> Act:
    """Plan to remove `forceClusterBootstrapInPod`, which makes the operator bootstrap a member unchecked."""
    text = f"remove forceClusterBootstrapInPod ({evidence.cluster.forced_pod}) from the MariaDB"
    return Act("unforce", StepKind.UNFORCE, name, text, _REVERSIBLE)


def _galera_ready_step(name: str) -> Act:
    text = "set GaleraReady to True once the pods are ready, or the resumed operator would stop all members"
    return Act("unlatch", StepKind.UNLATCH, name, text, _FORWARD_ONLY)


def _preconditions(analysis: Analysis, target: Target) -> dict[str, str]:
    """Return what the steps need to know: the member that the others join, and its history's UUID.

    The UUID is "" for data without a position, which gets a new history.
    """
    data = analysis.verdict.holdings[target.member]
    position = data.value.position if isinstance(data, Known) else None
    return {"others": target.member, "history": position.uuid if position is not None else ""}


def _outage_facts(evidence: Evidence, analysis: Analysis) -> dict[str, str]:
    """Return the precondition by which an undo without helper pods decides whether to lift the fence."""
    if analysis.outage is None:
        return {}
    return {AGAINST_OPERATOR: evidence_against_operator(evidence, analysis.verdict)}


def stop_outage(cluster: ClusterRef, evidence: Evidence, analysis: Analysis, run: str = "") -> RepairPlan:
    """Plan to stop all servers during an outage, before it is decided how to repair it.

    This is needed to read the files of servers that wait or keep restarting, and to keep the operator from
    overwriting diverged members. Otherwise the plan is empty.

    Raise Refused while the operator is recovering the cluster correctly, or if a server might be serving.
    """
    outage = analysis.outage
    unread = [member for member in evidence.members if isinstance(member.files, NeedsStop)]
    must_read = bool(unread) and analysis.authority is Authority.UNDETERMINABLE
    # A person has to choose between diverged members, and the operator would not wait for that.
    must_hold = bool(analysis.hazard) and analysis.authority is Authority.DIVERGED
    if outage is None or not (must_read or must_hold):
        return RepairPlan(())
    if outage.recovery.course is RecoveryStatus.UNDER_WAY:
        raise Refused(
            f"mariadb-operator is recovering {cluster}",
            hint=await_recovery(cluster, evidence),
            code="plan.recovering",
        )
    _check_all_answered(cluster, evidence)
    first = evidence.members[0]
    why = "the operator's recovery would overwrite diverged members"
    if must_read:
        first = unread[0]
        why = f"{listed([member.name for member in unread])} can be read only while stopped"
    target = Target(first.name, first.ordinal, Remediation.NONE, f"no server is Primary, and {why}")
    _check_stateful_set(cluster, evidence, target)
    acts = _hold_steps(evidence, first.name, _helper_checks(cluster, evidence, analysis, run))
    treatment = Treatment(target, acts, _outage_facts(evidence, analysis))
    notes = ["clients are not affected: no server accepts connections"]
    if doubt := outage.recovery.reason or analysis.hazard:
        notes.append(f"the cluster is not left to mariadb-operator: {doubt}")
    return RepairPlan((treatment,), notes=tuple(notes), harmless=True)


def _hold_steps(evidence: Evidence, name: str, helper_checks: dict[str, str]) -> tuple[Act, ...]:
    """Plan to suspend the MariaDB, set the gate and stop all servers, omitting what is already in place.

    This hold keeps the cluster stopped until its repair is decided. The steps are recorded under the member
    `name`. The argument "release" describes what happens to each step when the hold ends.
    """
    acts = []
    if not evidence.cluster.suspended:
        acts.append(replace(suspend(name), id="hold-suspend", args={"release": "resume the MariaDB"}))
    for gate in _gate_steps(evidence, name):
        acts.append(replace(gate, id="hold-gate", args={"release": "leave all members running"}))
    stop_args = {"release": "keep the new pods", **helper_checks}
    acts.append(replace(stop_all(name), id="hold-stop", args=stop_args))
    return tuple(acts)


def _check_stateful_set(cluster: ClusterRef, evidence: Evidence, target: Target) -> None:
    """Raise Refused unless the StatefulSet keeps its PVCs on a scale-down and will start the target."""
    match evidence.stateful_set:
        case Known(stateful_set) if stateful_set.deletes_claims:
            raise Refused(
                "the servers have to be stopped, and scaling down deletes volumes here"
                " (persistentVolumeClaimRetentionPolicy.whenScaled is Delete)",
                hint=Hint(Suggestion("triage", cluster.flags), "   (see galera-scale-down-deletes)"),
                code="plan.retention",
            )
        case Known():
            pass
        case Absent(why) | Unread(why):
            raise Refused(
                f"the StatefulSet that starts the servers could not be read: {why}",
                hint=kubectl(f"get statefulset {cluster.name} -n {cluster.namespace}"),
                code="plan.no_set",
            )
    if target.ordinal >= evidence.cluster.replicas:
        patch = f'{{"spec":{{"replicas":{target.ordinal + 1}}}}}'
        raise Refused(
            f"{target.member} is not part of the cluster any more (spec.replicas is"
            f" {evidence.cluster.replicas}), but its volume has the latest data",
            hint=patch_command(cluster, patch),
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
        """The members to capture, each once: the members that the target lists, and all that serve now."""
        own = (self.target.member,) if self.target.capture else ()
        return tuple(dict.fromkeys((*own, *self.target.captures, *self.serving)))

    @property
    def _others(self) -> list[MemberEvidence]:
        """The members that will join the target. Members beyond `spec.replicas` are left out."""
        members = self.evidence.members
        replicas = self.evidence.cluster.replicas
        return [
            member for member in members if member.ordinal < replicas and member.name != self.target.member
        ]

    def acts(self) -> tuple[Act, ...]:
        """Return all steps of the bootstrap: stop, capture, prepare, start, and resume the operator."""
        name = self.target.member
        facts = self.evidence.cluster
        acts = [] if facts.suspended else [suspend(name)]
        if facts.forced_pod:
            acts.append(_unforce_step(self.evidence, name))
        acts += self._stop()
        acts += [_capture_step(self.evidence, member) for member in self._captured]
        acts += self._prepare()
        acts += self._clear()
        text = (
            f"remove the scheduling gate from {name}, which starts the cluster;"
            " GaleraReady is False meanwhile, so that no probe ends a long transfer"
        )
        acts.append(
            Act("start", StepKind.START, name, text, _FORWARD_ONLY, {"replicas": str(facts.replicas)})
        )
        text = f"wait until {name} accepts writes in a Primary component"
        acts.append(Act("lead", StepKind.LEAD, name, text, _READ_ONLY))
        service = f"Service {self.cluster.name}-primary"
        text = f"if the primary is not ready, point {service} at {name} without waiting for its probes"
        acts.append(Act("route", StepKind.ROUTE, name, text, _REVERSIBLE))
        # with the file, a restart of that member would fail, and the others would wait for it
        text = f"remove 1-bootstrap.cnf from {name}, so that it only joins after its next restart"
        acts.append(Act("settle", StepKind.SETTLE, name, text, _FORWARD_ONLY))
        acts += self._rejoin()
        text = "remove the copies of the files that were changed"
        acts += [Act("tidy", StepKind.TIDY, name, text, _FORWARD_ONLY), _galera_ready_step(name)]
        text = f"let {service} follow the probes again"
        acts.append(Act("release-route", StepKind.RELEASE, name, text, _READ_ONLY, {"of": "route"}))
        if not facts.suspended:
            acts.append(
                Act("resume", StepKind.RELEASE, name, "resume the MariaDB", _FORWARD_ONLY, {"of": "suspend"})
            )
        return tuple(acts)

    def _rejoin(self) -> list[Act]:
        """Plan to wait for each other member to join, while donors are kept in service.

        Galera chooses the donors. A donor that became unready would be a second outage for its clients.
        """
        name = self.target.member
        waits = [_rejoin(other.name, name) for other in self._others]
        if waits:
            start = f"start the other members once they can resolve {name}, and "
            waits[0] = replace(waits[0], text=start + waits[0].text, reversal=_FORWARD_ONLY)
        # Any transfer can turn out to be a full one, if the donor's cache lacks a write-set.
        if self.evidence.cluster.sst != "mariabackup":  # with rsync, a donor is blocked anyway
            return waits
        text = "keep members in service while they send their data (availableWhenDonor)"
        return [
            Act("donors", StepKind.DONORS, name, text, _REVERSIBLE, {"serves": name}),
            *waits,
            Act(
                "release-donors",
                StepKind.RELEASE,
                name,
                "set availableWhenDonor back",
                _READ_ONLY,
                {"of": "donors"},
            ),
        ]

    def _stop(self) -> list[Act]:
        """Plan to stop all servers, wait for the operator, and read the final positions.

        Servers that accept writes first reject new statements. Their stop cannot be undone: if they were
        started again as they were, one side would overwrite the other.
        """
        name = self.target.member
        helper_checks = _helper_checks(self.cluster, self.evidence, self.analysis, self.run)
        text = "read the position of every member, unless it was read since they are stopped"
        positions = Act("positions", StepKind.POSITIONS, name, text, _READ_ONLY)
        gate = _gate_steps(self.evidence, name)
        idle = Act("idle", StepKind.IDLE, name, "wait until the operator is idle", _READ_ONLY)
        if not self.serving:
            data = self.analysis.verdict.holdings[name]
            start = data.value.position if isinstance(data, Known) else None
            text = "wait until the operator is idle, or cannot start another member"
            args = {"position": f"{start.uuid}:{start.seqno}" if start is not None else ""}
            stop = replace(stop_all(name), args=helper_checks)
            return [*gate, stop, replace(idle, text=text, args=args), positions]
        reject = f"let {listed(self.serving)} refuse all statements, and apply what they have received"
        hold = "delete all pods: an outage until the files are captured and the cluster is started"
        server = server_of(self.evidence.member(name))
        args = {"members": ",".join(self.serving), "process": server.node if server is not None else ""}
        return [
            idle,
            *gate,
            Act("reject", StepKind.REJECT, name, reject, _REVERSIBLE, args),
            Act("stop", StepKind.HOLD, name, hold, _FORWARD_ONLY, helper_checks),
            positions,
        ]

    def _prepare(self) -> list[Act]:
        """Plan to edit the members' files, so that only the target bootstraps and all others join."""
        name = self.target.member
        acts = []
        for other in (member.name for member in self._others):
            fate = "receives all data (SST)" if other in self._captured or self.serving else "can only join"
            text = f"remove bootstrap flags and the last view from {other}, so that it {fate}"
            acts.append(Act(f"join-{other}", StepKind.JOIN, other, text, _REVERSIBLE))
        text = f"write 1-bootstrap.cnf and safe_to_bootstrap: 1 on {name}"
        return [*acts, Act("first", StepKind.FIRST, name, text, _REVERSIBLE)]

    def _clear(self) -> list[Act]:
        """Plan to delete the damaged or incomplete files of joining members, provided they are captured.

        On such files, a container may exit before it asks for a state transfer. Nothing is deleted if the
        target's own files failed to open too: the fault may then lie with our helper pod.
        """
        target = self.evidence.member(self.target.member)
        if target is None or target.damaged:
            return []
        acts = []
        for member in self._others:
            fault = self._fault_of_files(member)
            if fault and member.name in self._captured:
                text = f"delete the files of {member.name}, which are captured and {fault}"
                acts.append(Act(f"clear-{member.name}", StepKind.CLEAR, member.name, text, _FORWARD_ONLY))
        return acts

    def _fault_of_files(self, member: MemberEvidence) -> str:
        """Return what is wrong with a stopped member's files, to end a sentence; "" if nothing is known."""
        if member.damaged:
            return f"on which no server starts ({cause_of(member)})"
        data = self.analysis.verdict.holdings[member.name]
        has_position = isinstance(data, Known) and data.value.position is not None
        was_read = isinstance(member.recovered, Known)
        return "incomplete or without a position" if was_read and not has_position else ""


def _helper_checks(cluster: ClusterRef, evidence: Evidence, analysis: Analysis, run: str) -> dict[str, str]:
    """Return the arguments for the step that stops all servers, which have the helper pods tried beforehand.

    The repair needs helper pods once the servers are stopped. Trying them first keeps it from stopping a
    cluster that it then cannot read. That takes time, so when it is done depends on the operator.
    """
    manifests = _helper_manifests(cluster, evidence, run)
    operator_may_lose_data = analysis.outage is not None and bool(analysis.hazard)
    if not operator_may_lose_data:
        # Core tries every `MANIFEST` argument before the repair's first change.
        return {f"{MANIFEST} {body['metadata']['name']}": json.dumps(body) for body in manifests}
    if evidence_against_operator(evidence, analysis.verdict):
        # Its recovery shows signs of harm, so the servers are stopped even if no helper pod can start.
        return {}
    # Suspending the operator is urgent. So the stop step itself tries `HELPERS`, after the suspension.
    return {HELPERS: json.dumps(manifests)}


def _helper_manifests(cluster: ClusterRef, evidence: Evidence, run: str) -> list[Json]:
    """Return the manifests of the helper pods that read and prepare the members once all are stopped."""
    manifests = []
    with_pvc = [member for member in evidence.members if isinstance(member.claim, Known)]
    for member in with_pvc:
        for make_helper in (reader_pod, writer_pod):
            # The member's gated pod has no node, so only its volume ties the helper pod to one.
            helper = replace(make_helper(cluster, evidence.cluster, member, run), node="")
            body = manifest(cluster.namespace, helper, run)
            body["metadata"]["annotations"][BESIDE_MEMBER] = "true"
            manifests.append(body)
    return manifests


def suspend(name: str) -> Act:
    """Plan to suspend the MariaDB, so that the operator begins no new reconciliation pass."""
    return Act("suspend", StepKind.SUSPEND, name, "suspend the MariaDB", _REVERSIBLE)


def _gate_steps(evidence: Evidence, name: str) -> list[Act]:
    """Plan to set the scheduling gate, unless the StatefulSet has it already."""
    if isinstance(evidence.stateful_set, Known) and evidence.stateful_set.value.gated:
        return []
    text = "keep new pods from starting, by a scheduling gate in the StatefulSet"
    return [Act("gate", StepKind.GATE, name, text, _REVERSIBLE)]


def stop_all(name: str) -> Act:
    """Plan to stop all servers. `name` is the member under which the step is recorded."""
    text = "delete all pods and wait until no server runs"
    return Act("stop", StepKind.STOP_ALL, name, text, _REVERSIBLE)


def _capture_step(evidence: Evidence, name: str) -> Act:
    text = f"capture the files of {name} and verify them"
    return Act(
        f"capture-{name}", StepKind.CAPTURE, name, text, _READ_ONLY, doubt_argument(evidence.member(name))
    )


def _rejoin(name: str, first: str) -> Act:
    text = f"wait until {name} is Synced in the same component as {first}"
    return Act(f"rejoin-{name}", StepKind.REJOIN, name, text, _READ_ONLY)
