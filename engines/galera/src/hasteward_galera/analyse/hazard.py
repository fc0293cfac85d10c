"""Tells whether mariadb-operator is about to start a cluster from a member that lacks data, or may. Pure.

Its recovery bootstraps the first member with `safe_to_bootstrap`, else the one with the highest seqno, and
never compares histories. It chooses within seconds, and a suspension does not end a recovery that has begun.
"""

from __future__ import annotations

from hasteward import Absent, Authority, Known, Unread
from hasteward_galera.analyse.components import server_of, unasked
from hasteward_galera.analyse.grace import stranded_member
from hasteward_galera.analyse.last_stop import Proof, flagged_member, may_lack_data, stopped_last
from hasteward_galera.analyse.verdict import Verdict
from hasteward_galera.evidence import ClusterFacts, Evidence, MemberEvidence, OperatorState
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
        stranded = stranded_member(evidence)
        at_stake = facts.bootstrap_pod and not all(
            standing.holds_nothing_else for name, standing in verdict.standings.items() if name != stranded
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
    flagged = flagged_member(evidence)
    if flagged is not None:
        return _wrong_flag(evidence, flagged, newest)
    if not newest and len({row.uuid for row in _noted(facts).values()}) > 1:
        return _HISTORIES
    return _wrong_seqno(evidence, verdict, newest)


def _wrong_seqno(evidence: Evidence, verdict: Verdict, newest: tuple[str, ...]) -> str:
    facts = evidence.cluster
    if _choice_is_behind(facts, newest):
        return f"it would start from {facts.chosen_pod}, which lacks data"
    chosen = evidence.member(facts.chosen_pod)
    if chosen is not None and not newest and not verdict.components and may_lack_data(evidence, chosen):
        return f"it would start from {chosen.name}, which may lack data"
    return ""


def _wrong_flag(evidence: Evidence, flagged: MemberEvidence, newest: tuple[str, ...]) -> str:
    choice = f"it would start from {flagged.name}, which has safe_to_bootstrap"
    if newest:
        return "" if flagged.name in newest else f"{choice} but lacks data"
    return "" if stopped_last(evidence, flagged) is Proof.PROVEN else f"{choice} but may lack data"


def unread_flags(evidence: Evidence) -> list[str]:
    """The stopped members whose `safe_to_bootstrap` neither we nor the operator's recovery have read."""
    facts = evidence.cluster
    if facts.latched and not reads_states(evidence):
        return []
    return [
        member.name
        for member in evidence.members[: facts.replicas]
        if isinstance(member.files, Unread) and server_of(member) is None and not member.only_waits
        if not (facts.latched and member.name in facts.state)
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
    return bool(facts.chosen_pod) and not facts.idle and _is_scaled_up(evidence)


def _noted(facts: ClusterFacts) -> dict[str, OperatorState]:
    """The positions that this recovery has found. Those of the last one stay until the next begins."""
    rows = (*facts.state.items(), *facts.recovered.items()) if facts.latched else ()
    return {name: row for name, row in rows if row.uuid != ZERO and row.seqno >= 0}


def _choice_is_behind(facts: ClusterFacts, newest: tuple[str, ...]) -> bool:
    """26.10 passes over a member with a zero UUID in grastate.dat, even if its Job has found the most."""
    if newest:
        return facts.chosen_pod not in {"", *newest}
    noted = _noted(facts)
    chosen = noted.get(facts.chosen_pod)
    return chosen is not None and any(row.seqno > chosen.seqno for row in noted.values())
