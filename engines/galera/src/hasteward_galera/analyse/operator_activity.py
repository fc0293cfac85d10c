"""Recognises work of mariadb-operator during which members are expected not to be ready. Pure."""

from __future__ import annotations

from enum import StrEnum

from hasteward import Known
from hasteward_galera.analyse.components import components
from hasteward_galera.evidence import CRASHES, ClusterFacts, Evidence, MemberEvidence

_NOT_RESTARTED = "error restarting Pods"
#: messages of a recovery that will fail again
_FAILURE_MESSAGES = (
    "recovery status not completed",
    "bootstrap source not found",
    "error getting state",
    "error performing recovery",
    _NOT_RESTARTED,
)
#: after this time the operator gives up a bootstrap, and stops all members again
_BOOTSTRAP_SECONDS = 10 * 60
#: container status reasons that can resolve without intervention
_TRANSIENT_REASONS = frozenset(
    {"", "ContainerCreating", "PodInitializing", "Completed", "Error", "CrashLoopBackOff"}
)


class OperatorWork(StrEnum):
    """What the operator does."""

    CREATING = "mariadb-operator is creating the cluster"
    RECOVERING = "mariadb-operator has started the cluster, and is about to end its recovery"
    UPDATING = "mariadb-operator restarts one member after the other (a rolling update)"


def work_of(evidence: Evidence) -> OperatorWork | None:
    """Return what the operator is doing with the cluster: creating, recovering or updating it.

    Return None if it does nothing, or if a member has a problem that this work will not resolve.
    """
    facts = evidence.cluster
    if facts.suspended:
        return None
    # GaleraReady is False, so the operator is in a recovery.
    if facts.latched:
        # The operator restarts every member that is not Synced. Its message still shows failures from
        # before the bootstrap, so only a failed restart counts here.
        fresh = facts.bootstrap_seconds < _BOOTSTRAP_SECONDS and _NOT_RESTARTED not in failed_recovery(facts)
        goes_well = fresh and components(evidence) and not stranded_member(evidence)
        return OperatorWork.RECOVERING if goes_well else None
    if any(_is_stuck(member) for member in evidence.members):
        return None
    if facts.creating:
        return OperatorWork.CREATING
    unready = [member for member in evidence.members[: facts.replicas] if not _is_ready(member)]
    update_is_pending = "Updated" in facts.conditions and facts.conditions["Updated"].status == "False"
    one_by_one = len(unready) == 1 or (update_is_pending and not unready)
    return OperatorWork.UPDATING if facts.updating and one_by_one else None


def stranded_member(evidence: Evidence) -> str:
    """Return the member that the operator has bootstrapped, if it was restarted after others had joined it.

    With its bootstrap file it cannot rejoin, and the operator's next pass would make it a second cluster.
    Return "" if there is no such member.
    """
    bootstrapped = evidence.member(evidence.cluster.chosen_pod)
    serving = components(evidence)
    if bootstrapped is None or not bootstrapped.stale_bootstrap or not serving:
        return ""
    return "" if any(bootstrapped.name in component.names for component in serving) else bootstrapped.name


def failed_recovery(facts: ClusterFacts) -> str:
    """Return the operator's message if its recovery has failed and will fail again, otherwise "".

    Missing positions alone are no failure: they are normal at the start of a recovery.
    """
    ready = facts.conditions.get("Ready")
    if ready is not None and any(text in ready.message for text in _FAILURE_MESSAGES):
        return ready.message
    return ""


def _is_ready(member: MemberEvidence) -> bool:
    return isinstance(member.pod, Known) and member.pod.value.alive and member.pod.value.ready


def _is_stuck(member: MemberEvidence) -> bool:
    """Tell whether an unready pod keeps crashing, has no node, or has an error that will not pass."""
    if not isinstance(member.pod, Known) or member.pod.value.ready or member.pod.value.terminating:
        return False
    pod = member.pod.value
    return pod.restarts >= CRASHES or not pod.scheduled or pod.reason not in _TRANSIENT_REASONS
