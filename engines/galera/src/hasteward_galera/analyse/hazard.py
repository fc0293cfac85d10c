"""Tells whether mariadb-operator is about to start a cluster from a member that lacks data, or may. Pure.

Its recovery bootstraps the first member with `safe_to_bootstrap`, else the one with the highest seqno, and
never compares histories. It chooses within seconds, and a suspension does not end a recovery that has begun.
"""

from __future__ import annotations

from hasteward import Absent, Authority, Known, Unread
from hasteward_galera.analyse.authority import AuthorityDecision
from hasteward_galera.analyse.components import possible_writers, server_of
from hasteward_galera.analyse.last_stop import (
    LastStopProof,
    flagged_member,
    may_lack_data,
    stop_of,
    stopped_last,
)
from hasteward_galera.analyse.operator_activity import stranded_member
from hasteward_galera.evidence import ClusterFacts, Evidence, MemberEvidence, OperatorState
from hasteward_galera.facts.formatting import listed
from hasteward_galera.resources import ZERO

_DIFFERENT_HISTORIES = "it would compare the seqnos of different histories"


def hazard_of(evidence: Evidence, decision: AuthorityDecision, *, down: bool) -> str:
    """Return why the operator's running or imminent recovery may lose data, or "" if it may go on.

    `down` is set if no server is Primary.
    """
    facts = evidence.cluster
    if facts.creating or not facts.replicas or is_stopped_behind_gate(evidence):
        return ""
    if facts.suspended and not _recovery_continues(evidence):
        return ""
    # GaleraReady is False, so the recovery has begun.
    if facts.latched:
        # once the chosen member serves, the others keep their data until they join it
        stranded = stranded_member(evidence)
        at_stake = facts.bootstrap_pod and not all(
            standing.holds_nothing_else for name, standing in decision.standings.items() if name != stranded
        )
        return why_bootstrap_is_unsafe(evidence, decision) if down or at_stake else ""
    # No recovery runs yet. It is imminent only if it is enabled and the cluster is known to be down.
    if not down or not facts.recovery_enabled or possible_writers(evidence):
        return ""
    return why_bootstrap_is_unsafe(evidence, decision) or _unread_flag_hazard(evidence)


def lacks_only_evidence(evidence: Evidence, decision: AuthorityDecision) -> bool:
    """Tell whether nothing speaks against the operator's choice, although nothing proves it right either.

    Every ordinary recovery looks so for a while: a pod that is being replaced shows no flag, a starting
    server resets its seqno to -1, and the logs with the positions go with the pods.
    """
    if not why_bootstrap_is_unsafe(evidence, decision):
        return True
    flagged = flagged_member(evidence)
    is_judged = decision.authority is Authority.DIVERGED or (decision.newest and not decision.components)
    if flagged is None or evidence.cluster.forced_pod or is_judged or decision.illegible:
        return False
    stop = stop_of(evidence, flagged)
    has_no_history = stop is not None and stop.uuid == ZERO
    return stopped_last(evidence, flagged) is LastStopProof.MISSING and not has_no_history


def _unread_flag_hazard(evidence: Evidence) -> str:
    """Return a warning if the operator may follow a `safe_to_bootstrap` that was not read, otherwise ""."""
    unread = unread_flags(evidence)
    if not unread:
        return ""
    return f"it follows safe_to_bootstrap without a check, and that of {listed(unread)} was not read"


def why_bootstrap_is_unsafe(evidence: Evidence, decision: AuthorityDecision) -> str:
    """Return why the member that the operator would bootstrap may lack data; "" if no reason is known.

    The checks follow the operator's order of choice: a forced pod, the member with `safe_to_bootstrap`, and
    then the highest seqno.
    """
    facts = evidence.cluster
    newest = () if decision.components else decision.newest
    if facts.forced_pod:
        unchecked = f"it would start from {facts.forced_pod} without a check (forceClusterBootstrapInPod)"
        return "" if facts.forced_pod in newest else unchecked
    if decision.authority is Authority.DIVERGED:
        return _DIFFERENT_HISTORIES
    flagged = flagged_member(evidence)
    if flagged is not None:
        return _flag_choice_hazard(evidence, flagged, newest)
    if not newest and len({row.uuid for row in _operator_positions(facts).values()}) > 1:
        return _DIFFERENT_HISTORIES
    return _seqno_choice_hazard(evidence, decision, newest)


def _seqno_choice_hazard(evidence: Evidence, decision: AuthorityDecision, newest: tuple[str, ...]) -> str:
    """Return why the member that the operator chose by seqno may lack data; "" if no reason is known.

    `newest` are the members that are proven to have the latest data, if any.
    """
    facts = evidence.cluster
    if _choice_is_behind(facts, newest):
        return f"it would start from {facts.chosen_pod}, which lacks data"
    chosen = evidence.member(facts.chosen_pod)
    if chosen is not None and not newest and not decision.components and may_lack_data(evidence, chosen):
        return f"it would start from {chosen.name}, which may lack data"
    return ""


def _flag_choice_hazard(evidence: Evidence, flagged: MemberEvidence, newest: tuple[str, ...]) -> str:
    """Return why the member with `safe_to_bootstrap` may lack data; "" if it provably has all data.

    `newest` are the members that are proven to have the latest data, if any.
    """
    choice = f"it would start from {flagged.name}, which has safe_to_bootstrap"
    if newest:
        return "" if flagged.name in newest else f"{choice} but lacks data"
    return "" if stopped_last(evidence, flagged) is LastStopProof.PROVEN else f"{choice} but may lack data"


def unread_flags(evidence: Evidence) -> list[str]:
    """Return the stopped members whose `safe_to_bootstrap` neither we nor the operator have read.

    The operator would follow such a flag unchecked. Once its recovery is past reading the flags, none is
    returned. The flag of a server that `only_waits` for a Primary component is known from its log.
    """
    facts = evidence.cluster
    if facts.latched and not reads_states(evidence):
        return []
    names = []
    for member in evidence.members[: facts.replicas]:
        unread_by_us = (
            isinstance(member.files, Unread) and server_of(member) is None and not member.only_waits
        )
        read_by_operator = facts.latched and member.name in facts.state
        if unread_by_us and not read_by_operator:
            names.append(member.name)
    return names


def reads_states(evidence: Evidence) -> bool:
    """Tell whether the operator's recovery is still at its first step, reading each ``grastate.dat``.

    The operator reports an error in this step only after five minutes. It then tries for another five, during
    which it cannot be suspended.
    """
    facts = evidence.cluster
    begins = len(facts.state) < facts.replicas and not (facts.recovered or facts.bootstrap_pod)
    return begins and _is_scaled_up(evidence)


def is_stopped_behind_gate(evidence: Evidence) -> bool:
    """Tell whether all members are stopped, and our scheduling gate keeps them from starting."""
    return evidence.gated and all(isinstance(member.pod, Absent) for member in evidence.members)


def can_halt(evidence: Evidence) -> bool:
    """Tell whether the operator's recovery can be halted safely, by scaling the StatefulSet to 0.

    That is safe only if the PVCs are known to survive a scale-down.
    """
    return isinstance(evidence.stateful_set, Known) and not evidence.stateful_set.value.deletes_claims


def _is_scaled_up(evidence: Evidence) -> bool:
    return isinstance(evidence.stateful_set, Known) and evidence.stateful_set.value.replicas > 0


def _recovery_continues(evidence: Evidence) -> bool:
    """Tell whether a recovery that began before the MariaDB was suspended is still starting servers."""
    facts = evidence.cluster
    return bool(facts.chosen_pod) and not facts.idle and _is_scaled_up(evidence)


def _operator_positions(facts: ClusterFacts) -> dict[str, OperatorState]:
    """Return the valid positions that the operator's current recovery has recorded, by member.

    The status keeps the positions of a finished recovery until the next begins; these are ignored.
    """
    rows = (*facts.state.items(), *facts.recovered.items()) if facts.latched else ()
    return {name: row for name, row in rows if row.uuid != ZERO and row.seqno >= 0}


def _choice_is_behind(facts: ClusterFacts, newest: tuple[str, ...]) -> bool:
    """Tell whether the operator has chosen to bootstrap a member that is behind another member.

    Operator 26.10 skips a member with a zero UUID in grastate.dat, even if its Job recovered the highest
    seqno. Without proven `newest` members, the operator's own positions are compared.
    """
    if newest:
        return facts.chosen_pod not in {"", *newest}
    noted = _operator_positions(facts)
    chosen = noted.get(facts.chosen_pod)
    return chosen is not None and any(row.seqno > chosen.seqno for row in noted.values())
