"""Lets a new repair take over the pause of reconciliation that an earlier rollback has kept. Pure."""

from __future__ import annotations

from dataclasses import replace

from hasteward import ClusterRef, Hint, Known, Refused, Remediation, Suggestion, Target
from hasteward_cnpg.analyse.rewinds import endangered_by_rewind
from hasteward_cnpg.diagnose import commands
from hasteward_cnpg.evidence.cluster import Evidence
from hasteward_cnpg.facts.names import ordinal_of


def without_pause(cluster: ClusterRef, evidence: Evidence, target: Target) -> Evidence:
    """Return the evidence as if reconciliation were running, if it is only paused by an earlier rollback.

    The planners refuse a paused cluster, but a new repair may take our own pause over and end it. Raise
    Refused if the operator would then rewind another member that may have commits of its own. A promotion is
    exempt, because it deals with every member itself.
    """
    facts = evidence.cluster
    if not isinstance(facts, Known) or not (facts.value.reconciliation_off and facts.value.held):
        return evidence
    stopped = [member.name for member in evidence.members if not isinstance(member.pod, Known)]
    at_risk = endangered_by_rewind(evidence, stopped, suspects=())
    others = [name for name in at_risk if name != target.member]
    if others and target.remediation is not Remediation.PROMOTE:
        saves = Hint.of_lines(commands.save(cluster, ordinal_of(name)) for name in at_risk)
        raise Refused(
            f"the repair of {target.member} would resume reconciliation, and the operator would rewind"
            f" {' and '.join(others)}, which may have commits that the primary lacks",
            hint=Hint(saves, "\n", Suggestion("undo", cluster.flags, force=True)),
            code="plan.held",
        )
    # a paused operator does not update the status, and must not be taken for a dead operator
    resumed = replace(facts.value, reconciliation_off=False, reported_ready=frozenset())
    return replace(evidence, cluster=replace(facts, value=resumed))
