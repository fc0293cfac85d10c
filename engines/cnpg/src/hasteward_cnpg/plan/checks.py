"""What must hold before anything is repaired, whichever members are treated. Pure."""

from __future__ import annotations

from collections.abc import Iterable

from hasteward import ClusterRef, GivenUp, Hint, Known, Refused, Suggestion
from hasteward_cnpg.analyse.analysis import analyse
from hasteward_cnpg.analyse.operator import operator_inactive, rewound_at_start
from hasteward_cnpg.diagnose import commands
from hasteward_cnpg.evidence.cluster import ClusterFacts, Evidence
from hasteward_cnpg.facts.names import ordinal_of
from hasteward_cnpg.resources import FENCED_INSTANCES, HIBERNATION, OPERATOR_PODS, RECONCILIATION


def not_recreated(member: str, reason: str, remedy: str) -> Refused:
    """Return the error for a pod that would not return. `reason` is a clause."""
    return Refused(
        f"pod {member} is not deleted, because nothing would recreate it: {reason}",
        hint=remedy,
        code="plan.not_recreated",
    )


class BasePlanner:
    """Base of the planners. The constructor refuses unless the operator would start a repaired member."""

    #: whether the operator has to recreate a pod
    recreates = True

    def __init__(self, cluster: ClusterRef, evidence: Evidence) -> None:
        """Raise Refused if the state of the Cluster or of its operator allows no repair."""
        self._cluster = cluster
        self._evidence = evidence
        self._facts = self._cluster_facts()

    def _refuse(self, code: str, text: str, hint: str = "") -> Refused:
        """Return the error that refuses the plan. Without a `hint` it suggests a deep triage."""
        return Refused(
            text, hint=hint or Suggestion("triage", self._cluster.flags, deep=True), code=f"plan.{code}"
        )

    def _cluster_facts(self) -> ClusterFacts:
        """Return the Cluster's facts. Raise Refused if the state of the Cluster or the operator allows no
        repair.
        """
        if not isinstance(self._evidence.cluster, Known):
            raise self._refuse(
                "no_cluster", f"the Cluster {self._cluster} could not be read, so nothing can be repaired"
            )
        facts = self._evidence.cluster.value
        if facts.reconciliation_off:
            raise self._refuse(
                "reconciliation_off",
                f"reconciliation is paused ({RECONCILIATION}: disabled), so the operator would not start a"
                " repaired member",
                commands.annotate(self._cluster, f"{RECONCILIATION}-"),
            )
        why = operator_inactive(self._evidence) if self.recreates else ""
        if why:
            raise self._refuse(
                "no_operator",
                f"the operator does not work: {why}; it would not recreate a deleted pod",
                OPERATOR_PODS,
            )
        if facts.hibernated:
            raise self._refuse(
                "hibernated",
                "the cluster is hibernated, so no member is meant to run",
                commands.annotate(self._cluster, f"--overwrite {HIBERNATION}=off"),
            )
        if facts.fence_note:  # why the fence annotation cannot be parsed
            raise self._refuse(
                "fence_unreadable",
                f"{facts.fence_note}; our fence would overwrite it",
                commands.annotate(self._cluster, f"{FENCED_INSTANCES}-"),
            )
        return facts

    def lifted_fences(self, members: Iterable[str]) -> tuple[str, ...]:
        """Return a loss to confirm for each of these members that a person has fenced.

        The plan overwrites and starts such a member. The operator's own fence of a diverged member needs no
        confirmation.
        """
        return tuple(
            GivenUp(
                f"the data and the fence of {name}",
                "this repair did not set the fence, and lifts it at the end",
            )
            for name in members
            if self._facts.is_fenced(name) and name not in self._facts.diverged
        )

    def _check_fence(self, member: str) -> None:
        """Raise Refused if the member is fenced, because it would not start after its repair."""
        if self._facts.is_fenced(member):
            raise self._refuse(
                "fenced",
                f"{member} is fenced (annotation {FENCED_INSTANCES}) and would not start after a repair;"
                " remove the fence first",
                self._unfence_commands(member),
            )

    def _unfence_commands(self, member: str) -> str:
        """Return the command that lifts the member's fence.

        If that would let the operator rewind members with commits of their own, the commands that back them
        up come first.
        """
        endangered = rewound_at_start(self._evidence, analyse(self._evidence).standing, member)
        save_commands = "".join(
            Hint(commands.save(self._cluster, ordinal_of(name)), "\n") for name in endangered
        )
        return Hint(save_commands, "to lift it: ", commands.unfence(self._cluster, self._facts, member))

    def check_no_stuck_job(self, member: str) -> None:
        """Raise Refused if the operator would create no pod for the member because of a Job that is stuck."""
        job = self._evidence.unfinished_job
        if job is not None and job.holdup is not None:
            raise not_recreated(member, job.text, job.remedy)

    def job_notes(self) -> tuple[str, ...]:
        """Return a note if a pod that the plan deletes comes back only when a Job has finished."""
        job = self._evidence.unfinished_job
        if job is None:
            return ()
        return (f"{job.text}, so a member whose pod this plan deletes stays down until then",)
