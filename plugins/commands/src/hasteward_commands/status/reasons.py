"""The reasons for attention in the result of ``get status``."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from datetime import datetime

from hasteward.app.output.document import Result
from hasteward.app.output.results import ClusterData
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.moment import format_moment
from hasteward.domain.suggestion import Flags, Hint, Suggestion
from hasteward_monitoring.scheduling.attention import GAP, Reason, attention_reasons, rank
from hasteward_monitoring.scheduling.evidence import Evidence, Fact, FirstStart, Remark, SavedLogs
from hasteward_monitoring.scheduling.first_start import first_runs
from hasteward_monitoring.scheduling.point_in_time import recovery_notes
from hasteward_monitoring.scheduling.promise import utc_minute
from hasteward_monitoring.scheduling.replay_tests import (
    REPLAY_FAILED,
    TEST_AFTER_BACKUP,
    are_logs_untested,
    failed_replay,
    is_cured,
)
from hasteward_monitoring.scheduling.saved_logs import logs_until

UNLISTED = "status.unlisted"


@dataclass(frozen=True, slots=True)
class ReasonData(Result):
    """Why a person is needed. `cluster` is null if it is about `repository` alone, or about the machine.

    `about` is health, repair, scratch, gap, recovery, space, policy, timer, repository, or the command of a
    job; `code` is stable.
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


@dataclass(frozen=True, slots=True)
class NoteData(Result):
    """What is worth knowing about a cluster, but needs no attention, because nobody has asked for more."""

    cluster: ClusterData
    code: str
    summary: str
    message: str
    hint: str


@dataclass(frozen=True, slots=True)
class MachineNoteData(Result):
    """What is worth knowing about this machine's timer and jobs, but needs no attention."""

    code: str
    summary: str
    message: str
    hint: str


def machine_notes_of(evidence: Sequence[Evidence]) -> tuple[MachineNoteData, ...]:
    """Return a note on the work that the timer is about to do for the first time, and the other remarks."""
    by_subject = facts_by_subject(evidence)
    own = by_subject.get("", [])
    notes = [
        MachineNoteData(fact.code, fact.summary, fact.text, fact.hint)
        for fact in own
        if isinstance(fact, Remark)
    ]
    commands = dict.fromkeys(job.command for facts in by_subject.values() for job in first_runs(facts))
    if commands and first_start_time(evidence):
        text = f"the timer runs {', '.join(commands)} for the first time on this machine, now or in minutes"
        notes.insert(0, MachineNoteData("timer.starting", "about to run", text, hint=""))
    return tuple(notes)


def first_start_time(evidence: Iterable[Evidence]) -> datetime | None:
    """Return since when the jobs that have never run are due, if a new timer is about to start them."""
    return next(
        (fact.since for item in evidence for fact in item.facts if isinstance(fact, FirstStart)), None
    )


def notes_of(evidence: Iterable[Evidence]) -> tuple[NoteData, ...]:
    """Return a note for each cluster that has no point-in-time recovery, and is not expected to.

    A hole in the saved logs is a note too if the time after it can be recovered, because nothing closes it.
    So are saved logs that no test has replayed, or none since a backup has cured a failure.
    """
    notes = []
    for subject, facts in facts_by_subject(evidence).items():
        if isinstance(subject, ClusterRef):
            cluster = ClusterData.of(subject)
            for fact in recovery_notes(facts)[:1]:
                notes.append(NoteData(cluster, fact.code, "no point-in-time recovery", fact.text, fact.hint))
            notes += _hole_notes(cluster, facts)
            notes += _replay_notes(subject, facts)
    return tuple(notes)


def _hole_notes(cluster: ClusterData, facts: Iterable[Fact]) -> Iterator[NoteData]:
    for fact in facts:
        if isinstance(fact, SavedLogs) and fact.hole:
            start, end = map(format_moment, fact.hole)
            text = f"{fact.repository} has lost pieces, so the time from {start} to {end} cannot be recovered"
            yield NoteData(cluster, "logs.hole", "hole in the saved logs", text, hint="")


def _replay_notes(subject: ClusterRef, facts: Sequence[Fact]) -> Iterator[NoteData]:
    cluster = ClusterData.of(subject)
    flags = next((fact.flags for fact in facts if isinstance(fact, SavedLogs)), subject.flags)
    command = Suggestion("verify", Flags(method="native"), flags)
    failed = failed_replay(facts)
    if failed and is_cured(facts, failed.time) and logs_until(facts):
        text = f"a newer backup has followed them, but at {utc_minute(failed.time)} {failed.failure}"
        hint = Hint(f"{TEST_AFTER_BACKUP}: ", command)
        yield NoteData(cluster, REPLAY_FAILED, "earlier logs did not replay", text, hint)
    elif are_logs_untested(facts):
        text = "there is no record that a restore test has replayed them"
        hint = Hint(
            "to test them now: ",
            command,
            "\na verify job tests them with replay_logs = true, and a BackupPolicy with nativeVerifySchedule",
        )
        yield NoteData(cluster, "logs.untested", "saved logs never tested", text, hint)


def facts_by_subject(evidence: Iterable[Evidence]) -> dict[ClusterRef | str, list[Fact]]:
    """Gather the facts about each cluster and repository. A `FirstStart` of the machine concerns them all."""
    facts: dict[ClusterRef | str, list[Fact]] = defaultdict(list)
    for item in evidence:
        facts[item.subject] += item.facts
    starts = [fact for fact in facts.get("", ()) if isinstance(fact, FirstStart)]
    for subject in facts.keys() - {""}:
        facts[subject] += starts
    return facts


def reasons_of(evidence: Iterable[Evidence], now: datetime) -> tuple[ReasonData, ...]:
    """Assess each cluster and repository by all evidence on it. Return the reasons, the worst first."""
    reasons = []
    for subject, facts in facts_by_subject(evidence).items():
        reasons += [(subject, reason) for reason in attention_reasons(facts, now)]
    reasons.sort(key=lambda pair: rank(pair[1]))
    return tuple(_reason_data(subject, reason) for subject, reason in reasons)


def _reason_data(subject: ClusterRef | str, reason: Reason) -> ReasonData:
    """Convert a reason about a cluster, a repository or the machine to its form in the result."""
    return ReasonData(
        cluster=ClusterData.of(subject) if isinstance(subject, ClusterRef) else None,
        repository=reason.repository,
        about=reason.about,
        code=reason.code,
        summary=reason.summary,
        message=reason.text,
        hint=reason.hint,
        next=reason.next,
        last_good=reason.last_good,
        unread=reason.unread,
        gap=reason.item if reason.about == GAP else "",
    )
