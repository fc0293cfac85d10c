"""Tells whether mariadb-operator is at work on a cluster, so that members are not ready for a good reason.
Pure.
"""

from __future__ import annotations

from enum import StrEnum

from hasteward import Known
from hasteward_galera.analyse.components import components
from hasteward_galera.evidence import CRASHES, ClusterFacts, Evidence, MemberEvidence

_NOT_RESTARTED = "error restarting Pods"
#: messages of a recovery that will fail again
_FAILED = (
    "recovery status not completed",
    "bootstrap source not found",
    "error getting state",
    "error performing recovery",
    _NOT_RESTARTED,
)
#: after this time the operator gives up a bootstrap, and stops all members again
_BOOTSTRAP_SECONDS = 10 * 60
#: reasons of a container that pass by themselves
_PASSING = frozenset({"", "ContainerCreating", "PodInitializing", "Completed", "Error", "CrashLoopBackOff"})


class Work(StrEnum):
    """What the operator does."""

    CREATING = "mariadb-operator is creating the cluster"
    RECOVERING = "mariadb-operator has started the cluster, and is about to end its recovery"
    UPDATING = "mariadb-operator restarts one member after the other (a rolling update)"


def work_of(evidence: Evidence) -> Work | None:
    """None if the operator does nothing, or if a member is in a state that its work does not end."""
    facts = evidence.cluster
    if facts.suspended:
        return None
    if facts.latched:
        # it restarts every member that is not Synced; failures before the bootstrap stay in its message
        fresh = facts.bootstrap_seconds < _BOOTSTRAP_SECONDS and _NOT_RESTARTED not in failed_recovery(facts)
        goes_well = fresh and components(evidence) and not stranded_member(evidence)
        return Work.RECOVERING if goes_well else None
    if any(_is_stuck(member) for member in evidence.members):
        return None
    if facts.creating:
        return Work.CREATING
    unready = [one for one in evidence.members[: facts.replicas] if not _is_ready(one)]
    pending = "Updated" in facts.conditions and facts.conditions["Updated"].status == "False"
    one_by_one = len(unready) == 1 or (pending and not unready)
    return Work.UPDATING if facts.updating and one_by_one else None


def stranded_member(evidence: Evidence) -> str:
    """Return the member that the operator has bootstrapped, if it was restarted after others had joined it.

    With its bootstrap file it cannot rejoin, and the operator's next pass would make it a second cluster.
    """
    first, serving = evidence.member(evidence.cluster.chosen_pod), components(evidence)
    if first is None or not first.stale_bootstrap or not serving:
        return ""
    return "" if any(first.name in component.names for component in serving) else first.name


def failed_recovery(facts: ClusterFacts) -> str:
    """The operator's message if its recovery has failed and will fail again; "" otherwise. Missing positions
    alone are normal at the start of a recovery.
    """
    ready = facts.conditions.get("Ready")
    failed = ready is not None and any(text in ready.message for text in _FAILED)
    return ready.message if ready is not None and failed else ""


def _is_ready(member: MemberEvidence) -> bool:
    return isinstance(member.pod, Known) and member.pod.value.alive and member.pod.value.ready


def _is_stuck(member: MemberEvidence) -> bool:
    if not isinstance(member.pod, Known) or member.pod.value.ready or member.pod.value.terminating:
        return False
    pod = member.pod.value
    return pod.restarts >= CRASHES or not pod.scheduled or pod.reason not in _PASSING
