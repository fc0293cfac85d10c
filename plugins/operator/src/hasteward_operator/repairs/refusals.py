"""Tell the refusals of a repair that need a person from those that may pass by themselves."""

from __future__ import annotations

from dataclasses import dataclass

from hasteward.domain.errors import ExitCode
from hasteward.pipelines.repair.decision import GateRule
from hasteward_monitoring.scheduling.tasks import Outcome

#: The evidence of these gates is complete, and holds for all members. Only a person may choose.
CHOICES = frozenset({GateRule.DIVERGED, GateRule.LEADER_NOT_PRIMARY, GateRule.MAJORITY_LOST})
#: the errors of a run that has given way to another run, and has changed nothing
_GAVE_WAY = frozenset({"lease.held", "journal.changed", "journal.exists"})
#: ``heal`` refuses if the cluster has changed since the plan was made, and ``lease`` because of another run.
_PASSING_TOPICS = frozenset({"", "heal", "lease"})
#: Something could not be read, is in use, or is down and may return. Any other refusal needs a person.
_PASSING_CODES = _GAVE_WAY | {
    "capture.running",
    "dump.stale",
    "gate.no_donor",
    "gate.primary",
    "gate.undeterminable",
    "helper.left",
    "helper.would_not_start",
    "plan.no_cluster",
    "plan.no_component",
    "plan.no_leader",
    "plan.no_majority",
    "plan.no_operator",
    "plan.no_pod",
    "plan.no_primary",
    "plan.no_set",
    "plan.no_start",
    "plan.not_lost",
    "plan.outdated",
    "plan.recovering",
    "plan.serving",
    "plan.unasked",
    "plan.unknown_member",
    "plan.volume_in_use",
}
#: An Event has 1024 characters, and must have room for its command.
_MAX_TEXT = 750
#: An annotation, and each later task, holds the hint.
_MAX_HINT = 1500


@dataclass(frozen=True, slots=True)
class Refusal:
    """Why a repair needs a person, and what that person can do."""

    text: str
    hint: str = ""


def has_changed_nothing(outcome: Outcome) -> bool:
    """Whether a repair has read an unhealthy cluster, and has found no member to treat."""
    facts = outcome.facts
    has_acted = any(facts.get(name) for name in ("treated", "done", "settled"))
    return outcome.status is ExitCode.UNHEALTHY and not outcome.error and "treated" in facts and not has_acted


def refusal_of(outcome: Outcome, member: str) -> Refusal | None:
    """Return the refusal that has ended the repair of `member`, if it needs a person; otherwise None.

    A repair that has no remedy for a member, such as a replica with a full volume, ends without an error.
    Unless it waits for a member to recover, the next one would find the same.
    """
    if has_changed_nothing(outcome):
        is_stuck = member in (outcome.facts.get("unhealthy") or ()) and not outcome.facts.get("waiting")
        return Refusal(f"no repair can help {member}") if is_stuck else None
    if outcome.status is not ExitCode.REFUSED:
        return None
    may_pass = outcome.error.partition(".")[0] in _PASSING_TOPICS or outcome.error in _PASSING_CODES
    if may_pass and not outcome.facts.get("needsPerson"):
        return None
    # A command that is cut off could be another command.
    hint = outcome.hint if len(outcome.hint) <= _MAX_HINT and not outcome.hint.endswith("…") else ""
    return Refusal(outcome.message[:_MAX_TEXT] or outcome.error, hint)


def has_given_way(outcome: Outcome) -> bool:
    """Whether a repair has not even begun, because another run was working on the cluster."""
    return outcome.error in _GAVE_WAY


def concerns_cluster(outcome: Outcome) -> bool:
    """Whether a repair was refused for the state of the whole cluster, as it would be for each member."""
    return outcome.error in {f"gate.{rule}" for rule in (*CHOICES, GateRule.UNDETERMINABLE)}
