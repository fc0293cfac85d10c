"""Tells whether mariadb-operator is about to start a cluster from a member that lacks data, or may. Pure.

Its recovery bootstraps the first member with `safe_to_bootstrap`, else the one with the highest seqno, and
never compares histories. It chooses within seconds, and a suspension does not end a recovery that has begun.
"""

from __future__ import annotations

from hasteward import Absent, Authority, Known, Unread
from hasteward_galera.analyse.components import server_of, unasked
from hasteward_galera.analyse.verdict import Verdict
from hasteward_galera.evidence import ClusterFacts, Evidence, OperatorState
from hasteward_galera.facts.formatting import listed
from hasteward_galera.resources import ZERO

_HISTORIES = "it would compare the seqnos of different histories"


def hazard_of(evidence: Evidence, verdict: Verdict, *, down: bool) -> str:
    """Why the operator must be kept from going on; "" if it may. `down` is set if no server is Primary."""
    facts = evidence.cluster
    if (
        facts.creating
        or not facts.replicas
        or is_shut(evidence)
        or (facts.suspended and not _goes_on(evidence))
    ):
        return ""
    if facts.latched:
        # once the chosen member serves, the others keep their data until they join it
        at_stake = facts.bootstrap_pod and not all(
            one.holds_nothing_else for one in verdict.standings.values()
        )
        return wrong_start(evidence, verdict) if down or at_stake else ""
    if not down or not facts.recovery_enabled or unasked(evidence):
        return ""
    unread = unread_flags(evidence)
    unchecked = f"it follows safe_to_bootstrap without a check, and that of {listed(unread)} was not read"
    return wrong_start(evidence, verdict) or (unchecked if unread else "")


def wrong_start(evidence: Evidence, verdict: Verdict) -> str:
    """Why the member that the operator would start from may lack data; "" if no reason is known."""
    facts = evidence.cluster
    newest = () if verdict.components else verdict.newest
    if facts.forced_pod:
        unchecked = f"it would start from {facts.forced_pod} without a check (forceClusterBootstrapInPod)"
        return "" if facts.forced_pod in newest else unchecked
    if verdict.authority is Authority.DIVERGED:
        return _HISTORIES
    noted, flagged = _noted(facts), _flagged(evidence)
    if flagged and newest:
        lacks = f"it would start from {flagged}, which has safe_to_bootstrap but lacks data"
        return "" if flagged in newest else lacks
    if flagged and not _leads(flagged, noted, facts.replicas):
        return f"it would start from {flagged}, which has safe_to_bootstrap but may lack data"
    return _HISTORIES if not newest and len({row.uuid for row in noted.values()}) > 1 else ""


def unread_flags(evidence: Evidence) -> list[str]:
    """The stopped members whose `safe_to_bootstrap` neither we nor the operator's recovery have read."""
    facts = evidence.cluster
    if facts.latched and not reads_states(evidence):
        return []
    return [
        one.name
        for one in evidence.members[: facts.replicas]
        if isinstance(one.files, Unread) and server_of(one) is None
        if not (facts.latched and one.name in facts.state)
    ]


def reads_states(evidence: Evidence) -> bool:
    """Whether the recovery is still at its first step. The operator reports an error there only after five
    minutes, and then tries for another five, during which it cannot be suspended.
    """
    facts = evidence.cluster
    begins = len(facts.state) < facts.replicas and not (facts.recovered or facts.bootstrap_pod)
    return begins and _is_scaled_up(evidence)


def is_shut(evidence: Evidence) -> bool:
    """Whether all members are stopped behind our scheduling gate."""
    return evidence.gated and all(isinstance(member.pod, Absent) for member in evidence.members)


def can_halt(evidence: Evidence) -> bool:
    """Whether the volumes are known to survive a scale-down to 0, which keeps a recovery from any server."""
    return isinstance(evidence.stateful_set, Known) and not evidence.stateful_set.value.deletes_claims


def _is_scaled_up(evidence: Evidence) -> bool:
    return isinstance(evidence.stateful_set, Known) and evidence.stateful_set.value.replicas > 0


def _goes_on(evidence: Evidence) -> bool:
    """Whether a recovery that began before the suspension starts servers."""
    facts = evidence.cluster
    idle = "Ready" in facts.conditions and facts.conditions["Ready"].reason == "Suspended"
    return facts.latched and bool(facts.bootstrap_pod) and not idle and _is_scaled_up(evidence)


def _noted(facts: ClusterFacts) -> dict[str, OperatorState]:
    """The positions that this recovery has found. Those of the last one stay until the next begins."""
    rows = (*facts.state.items(), *facts.recovered.items()) if facts.latched else ()
    return {name: row for name, row in rows if row.uuid != ZERO and row.seqno >= 0}


def _leads(name: str, noted: dict[str, OperatorState], replicas: int) -> bool:
    """Whether all members were shut down cleanly, and this one last."""
    first = noted.get(name)
    if first is None or len(noted) < replicas:
        return False
    return all(row.uuid == first.uuid and row.seqno <= first.seqno for row in noted.values())


def _flagged(evidence: Evidence) -> str:
    """The member that the operator takes for its flag, in its file or in what it has noted; "" if none."""
    facts = evidence.cluster
    chosen = facts.bootstrap_pod if facts.latched else ""
    for member in evidence.members:
        saved = member.files.value.grastate if isinstance(member.files, Known) else None
        noted = facts.state.get(member.name) if facts.latched else None
        # the operator itself sets the flag in the file of the member that it has chosen
        safe = noted.safe if chosen and noted else any(one and one.safe for one in (saved, noted))
        if safe and chosen in {"", member.name}:
            return member.name
    return ""
