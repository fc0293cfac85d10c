"""What the automatic repairs of a cluster have achieved for each member, and when each may have the next.

Every repair's task carries a `RepairAttempt`, with the tallies from before it. So the newest task alone,
which is never removed, tells a new leader all that the last one knew.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import asdict, dataclass, field, replace
from datetime import datetime, timedelta

from hasteward_monitoring.scheduling.backoff import backoff
from hasteward_monitoring.scheduling.tasks import Outcome
from hasteward_operator.repairs.refusals import Refusal, concerns_cluster, has_given_way, refusal_of

#: stands for a member in the repairs that have none: of an outage, or to finish another repair
CLUSTER = ""
#: stands for the members of a repair whose task does not name them
UNNAMED = "*"
#: A tally is forgotten if its member needs no repair until this long after the next one was allowed.
_MEMORY = timedelta(hours=1)
#: A triage sees neither files nor quotas, so only a repair notices that they no longer cause a refusal.
_RECHECK_INTERVAL = timedelta(hours=1)


@dataclass(frozen=True, slots=True)
class Tally:
    """The recent repairs of one member, of which the last has `ended`.

    `failures` counts them since the member was last healthy, and `recoveries` how often it became healthy.
    `is_suspect` means that a repair of several members has failed, and it is not known because of which.
    `refusal` is set while a person is needed; `evidence` is what the triage showed before that refusal.
    """

    ended: datetime
    failures: int = 0
    recoveries: int = 0
    is_suspect: bool = False
    refusal: Refusal | None = None
    evidence: str = ""

    @property
    def allowed_from(self) -> datetime:
        """When the next repair may start, if the evidence permits one.

        The first success and the first refusal cause no delay. Later ones do, so that a member that keeps
        breaking, or evidence that keeps changing, causes no endless loop.
        """
        failures = self.failures - 1 if self.refusal else self.failures
        setbacks = max(failures, self.recoveries - 1)
        return self.ended + backoff(setbacks) if setbacks > 0 else self.ended

    def stands(self, evidence: str) -> bool:
        """Whether a person was needed, and a triage shows the same `evidence` as then."""
        return self.refusal is not None and evidence == self.evidence

    def next_run(self, evidence: str) -> datetime:
        """Return when the next repair may start, given the `evidence` of the last triage."""
        if self.stands(evidence):
            return max(self.allowed_from, self.ended + _RECHECK_INTERVAL)
        return self.allowed_from

    def recovered(self) -> Tally:
        """Return the tally of a member that has become healthy, whoever has made it so."""
        has_failed = bool(self.failures or self.is_suspect)
        return Tally(self.ended, recoveries=self.recoveries + 1) if has_failed else self

    def is_outdated(self, well_until: datetime) -> bool:
        """Whether a fault that began at `well_until` is a new one, which these repairs say nothing about."""
        return self.refusal is None and well_until > self.allowed_from + _MEMORY


Tallies = Mapping[str, Tally]


@dataclass(frozen=True, slots=True)
class RepairAttempt:
    """A repair for `members`, which does not treat those in `left`.

    `evidence` is what the triage showed, and `tallies` are those of all members before this repair.
    """

    members: tuple[str, ...]
    left: tuple[str, ...] = ()
    evidence: str = ""
    tallies: Tallies = field(default_factory=dict, hash=False)

    @property
    def memo(self) -> str:
        """The attempt as the text that is saved with its task."""
        return json.dumps(asdict(self), default=datetime.isoformat, separators=(",", ":"))

    @classmethod
    def of_memo(cls, memo: str) -> RepairAttempt | None:
        """Read a task's `memo`; None if it has none, or an invalid one."""
        try:
            document = json.loads(memo)
            tallies = {member: _tally_of(row) for member, row in document["tallies"].items()}
            return cls(tuple(document["members"]), tuple(document["left"]), document["evidence"], tallies)
        except ValueError, KeyError, TypeError, AttributeError:
            return None


def _tally_of(row: dict[str, object]) -> Tally:
    refusal = row.get("refusal")
    return Tally(
        ended=datetime.fromisoformat(str(row["ended"])),
        failures=int(str(row["failures"])),
        recoveries=int(str(row["recoveries"])),
        is_suspect=bool(row["is_suspect"]),
        refusal=Refusal(**refusal) if isinstance(refusal, dict) else None,
        evidence=str(row["evidence"]),
    )


def healed_members(outcome: Outcome) -> set[str]:
    """Return the members that a repair has treated, and that served afterwards."""
    treated = set(outcome.facts.get("treated") or ())
    return treated if outcome.succeeded else treated - set(outcome.facts.get("unhealthy", treated))


def has_succeeded(memo: str, outcome: Outcome) -> bool:
    """Whether a task has done its job. A repair that has left a member alone ends in an unhealthy cluster."""
    attempt = RepairAttempt.of_memo(memo)
    if attempt is None or not attempt.left:
        return outcome.succeeded
    return outcome.succeeded or healed_members(outcome).issuperset(attempt.members)


def tallies_after(attempt: RepairAttempt, outcome: Outcome) -> Tallies:
    """Return the tallies of all members after an attempt has ended with this outcome."""
    if has_given_way(outcome):
        return attempt.tallies
    before = {member: tally for member, tally in attempt.tallies.items() if member != UNNAMED}
    healed = healed_members(outcome)
    if outcome.succeeded:
        healed |= set(attempt.members) - {UNNAMED}
        tallies = {member: tally.recovered() for member, tally in before.items()}
    else:
        failed = [member for member in attempt.members if member not in healed]
        is_unexplained = len(failed) > 1 and not concerns_cluster(outcome)
        tallies = dict(before)
        for member in failed:
            tally = attempt.tallies.get(member, Tally(outcome.ended))
            if is_unexplained:
                tallies[member] = replace(tally, is_suspect=True)
            else:
                tallies[member] = _after_failure(member, tally, attempt, outcome)
    for member in healed:
        recoveries = before[member].recoveries if member in before else 0
        tallies[member] = Tally(outcome.ended, recoveries=recoveries + 1)
    return tallies


def _after_failure(member: str, tally: Tally, attempt: RepairAttempt, outcome: Outcome) -> Tally:
    refusal = refusal_of(outcome, member)
    # A recheck that is refused again has tried nothing new.
    is_confirmation = refusal and tally.stands(attempt.evidence)
    failures = tally.failures if is_confirmation else tally.failures + 1
    return Tally(outcome.ended, failures, tally.recoveries, refusal=refusal, evidence=attempt.evidence)
