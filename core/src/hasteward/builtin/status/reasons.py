"""The verdict in the answer of ``get status``."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable
from dataclasses import dataclass
from datetime import datetime

from hasteward.app.document import Result
from hasteward.app.results import ClusterData
from hasteward.domain.cluster import ClusterRef
from hasteward.scheduling.evidence import Evidence, Fact
from hasteward.scheduling.verdict import GAP, rank, verdict

UNLISTED = "status.unlisted"


@dataclass(frozen=True, slots=True)
class ReasonData(Result):
    """Why a person is needed. `cluster` is null if it is about `repository` alone, or about the machine.

    `about` is health, repair, scratch, gap, space, policy, timer, repository, or the command of a job;
    `code` is stable.
    `summary` says in a few words what has happened, `message` why, and `next` is one command. `lastGood` is
    the time of the last run that succeeded, or of the last backup without the gap. With `unread`, nothing is
    known to be wrong, but evidence is missing. `gap` is the id of the gap that it is about, if any.
    """

    cluster: ClusterData | None
    repository: str
    about: str
    code: str
    summary: str
    message: str
    hint: str
    next: str
    last_good: datetime | None
    unread: bool
    gap: str = ""


@dataclass(frozen=True, slots=True)
class UncoveredData(Result):
    """A cluster, a server or a container's data that no backup covers."""

    name: str
    message: str
    next: str


def reasons_of(found: Iterable[Evidence], now: datetime) -> tuple[ReasonData, ...]:
    """The verdict on each subject, from all that is known about it. The worst comes first."""
    known: dict[ClusterRef | str, list[Fact]] = defaultdict(list)
    for evidence in found:
        known[evidence.subject] += evidence.facts
    judged = [(subject, reason) for subject, facts in known.items() for reason in verdict(facts, now)]
    return tuple(
        ReasonData(
            ClusterData.of(subject) if isinstance(subject, ClusterRef) else None,
            reason.repository,
            reason.about,
            reason.code,
            reason.summary,
            reason.text,
            reason.hint,
            reason.next,
            reason.last_good,
            reason.unread,
            reason.item if reason.about == GAP else "",
        )
        for subject, reason in sorted(judged, key=lambda row: rank(row[1]))
    )
