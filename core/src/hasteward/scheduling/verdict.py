"""Whether a cluster or a repository needs attention, and why.

The command line, the console, messages, metrics and conditions gather facts and show the answer of `verdict`.
None of them judges by itself.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from datetime import datetime

from hasteward.domain.gaps import SAVED_WITH_GAP, SHRUNK
from hasteward.scheduling.census import VANISHED
from hasteward.scheduling.evidence import (
    AbandonedScratch,
    Damaged,
    Fact,
    FailedRun,
    Gaps,
    InterruptedRepair,
    NearlyFull,
    Obstacle,
    Promised,
    Scheduled,
    Triaged,
    Uncovered,
)
from hasteward.scheduling.promise import GRACE, Breach, Deadline, TaskKind, judge, utc_minute
from hasteward.scheduling.renamed_fields import keep_old_field_names

#: what a reason is about, besides the kinds of tasks
HEALTH, GAP, SPACE = "health", "gap", "space"
REPAIR, SCRATCH = "repair", "scratch"
FAILOVER_OFF, INTERRUPTED, ABANDONED = "repair.paused", "repair.interrupted", "scratch.abandoned"
DAMAGED, DIFFERS, FULL = "check.damaged", "verify.differs", "repository.space"
_SUMMARIES = {
    DAMAGED: "backups are damaged",
    DIFFERS: "backup differs when restored",
    SHRUNK: "backup has shrunk",
}
_WORST_FIRST = (REPAIR, HEALTH, "timer", TaskKind.BACKUP, TaskKind.NATIVE, "policy", GAP)


@dataclass(frozen=True, slots=True)
class Reason(Breach):
    """Why a person is needed. `summary` says in a few words what has happened, and `next` is one command.
    `last_good` is the time of the last run that succeeded, or of the last backup without the gap. `item`
    tells reasons apart that are about the same thing: it is the id of a gap, or names a series.

    With `unread`, evidence is missing. With `retrying`, the operator still has time to put it right.
    """

    summary: str
    next: str
    hint: str = ""
    last_good: datetime | None = None
    item: str = ""
    unread: bool = False
    retrying: bool = False


keep_old_field_names(Reason, promise="about", obstacle="code")


def verdict(facts: Iterable[Fact], now: datetime) -> list[Reason]:
    """The reasons for one cluster or repository, the worst first; none if all is well."""
    facts = list(facts)
    found = [(fact, reason) for fact in facts for reason in _reasons(fact, now)]
    reasons: dict[tuple[str, ...], Reason] = {}
    for fact, reason in found:
        if not _is_outdated(reason, facts) and not _follows(fact, found) and not _repeats_job(fact, facts):
            reasons.setdefault((reason.about, reason.repository, reason.code, reason.item), reason)
    return sorted(reasons.values(), key=rank)


def rank(reason: Reason) -> tuple[bool, int]:
    """Sorts the worst first."""
    return reason.unread, (*_WORST_FIRST, reason.about).index(reason.about)


def breaks_promise(reason: Breach) -> bool:
    """Whether something that was promised is not done. Nobody promises health or free space."""
    undecided = isinstance(reason, Reason) and (reason.retrying or reason.unread)
    return not undecided and reason.about not in {HEALTH, SPACE, REPAIR, SCRATCH}


def promise_of(reason: Breach) -> str:
    """The promise that it breaks. Alerts know a backup that has shrunk or is incomplete as `backup`."""
    return TaskKind.BACKUP.value if reason.code in SAVED_WITH_GAP else reason.about


def _is_outdated(reason: Reason, facts: Sequence[Fact]) -> bool:
    """A backup that ended with 5 is saved. Its gaps say more, and may have been accepted since."""
    saved = reason.about == TaskKind.BACKUP and reason.code in SAVED_WITH_GAP
    return saved and any(isinstance(fact, Gaps) and fact.repository == reason.repository for fact in facts)


def _repeats_job(fact: Fact, facts: Sequence[Fact]) -> bool:
    """A failed test of an archive is remembered for its cluster, and also for the job that ran it, if any."""
    if not isinstance(fact, FailedRun) or fact.command != TaskKind.NATIVE_VERIFY or fact.repository:
        return False
    of_jobs = [other for other in facts if isinstance(other, FailedRun) and other.repository]
    return any((other.command, other.code) == (fact.command, fact.code) for other in of_jobs)


def _follows(fact: Fact, found: Sequence[tuple[Fact, Reason]]) -> bool:
    """Whether it is only late because its runs fail, or because there is no backup to work on."""
    if not isinstance(fact, Scheduled):
        return False
    for other, reason in found:
        failed = isinstance(other, FailedRun) and other.code not in SAVED_WITH_GAP
        if failed and (reason.about, reason.repository) == (fact.command, fact.repository):
            return True
        if reason.code == "backup.missing" and fact.command != TaskKind.BACKUP and fact.last is None:
            return True
    return False


def _reasons(fact: Fact, now: datetime) -> Iterator[Reason]:  # noqa: C901  a case for each fact
    match fact:
        case Triaged(state, text, flags) if state not in {"healthy", "untriaged"}:
            summary = "health is unknown" if state in {"unknown", "unread"} else state
            command = f"hasteward triage {flags}"
            yield Reason(HEALTH, "", now, f"health.{state}", text, summary, command, unread=state == "unread")
        case Promised():
            yield from _unkept(fact, now)
        case FailedRun(command, repository, code, cause, again, since, succeeded, hint):
            yield Reason(
                command, repository, since, code, cause, _failed(command, code), again, hint, succeeded
            )
        case Scheduled():
            yield from _late(fact, now)
        case Gaps():
            yield from _open(fact)
        case Damaged(repository, text, flags, differs):
            about, code = ("verify", DIFFERS) if differs else ("check", DAMAGED)
            yield Reason(about, repository, now, code, text, _SUMMARIES[code], _command(about, flags))
        case NearlyFull(repository, text, flags):
            command, hint = _command("prune --dry-run", flags), "enlarge it, or see what a prune would remove"
            yield Reason(SPACE, repository, now, FULL, text, "repository is nearly full", command, hint)
        case Obstacle(about, code, summary, text, command, repository, since, unread):
            yield Reason(
                about, repository, since or now, code, text, summary, command, item=text, unread=unread
            )
        case InterruptedRepair():
            yield _interrupted(fact, now)
        case AbandonedScratch(name, flags):
            text = f"an interrupted recovery has left the scratch cluster {name} with its volumes"
            command = _command(f"discard {name}", flags)
            yield Reason(SCRATCH, "", now, ABANDONED, text, "scratch cluster was left", command, item=name)
        case Triaged() | Uncovered():
            pass


def _interrupted(fact: InterruptedRepair, now: datetime) -> Reason:
    code, summary = INTERRUPTED, "repair is unfinished"
    text = f"the repair of run {fact.run} was interrupted"
    if fact.failover_off:
        code, summary = FAILOVER_OFF, "failover is off"
        text += " and has left the database's operator paused, so failover is off"
    if fact.held:
        text += f"; {fact.held}"
    return Reason(REPAIR, "", now, code, text, summary, _command("repair", fact.flags))


def _failed(command: str, code: str) -> str:
    return _SUMMARIES.get(code, "backup has a gap" if code in SAVED_WITH_GAP else f"{command} failed")


def _command(words: str, flags: str) -> str:
    return f"hasteward {words} {flags}".rstrip()


def _unkept(fact: Promised, now: datetime) -> Iterator[Reason]:
    promise, record = fact.promise, fact.record
    broken = judge(promise, record, now)
    breach = judge(promise, record, record.due + GRACE) if record.error and record.due else broken
    if breach:
        what = "native backup" if promise.kind is TaskKind.NATIVE else promise.kind.value
        summary = _failed(what, record.error) if record.error else f"{what} is late"
        said = breach.about, breach.repository, breach.since, breach.code, breach.text
        yield Reason(*said, summary, fact.next, record.hint, record.succeeded, retrying=broken is None)
    elif fact.missing:
        yield _missing(fact, now)


def _missing(fact: Promised, now: datetime) -> Reason:
    """Status shows it at once. Nobody is notified unless the operator's run fails or is late."""
    promise = fact.promise
    if fact.record.missing:
        summary, text = f"last {promise.kind} is gone", f"the last {promise} is not there any more"
    else:
        summary, text = f"no {promise} yet", f"no {promise} is known yet"
    return Reason(
        about=promise.kind.value,
        repository=promise.target or promise.repository,
        since=now,
        code=f"{promise.kind}.missing",
        text=f"{text}; the operator makes one without waiting for the schedule",
        summary=summary,
        next=fact.next,
        retrying=True,
    )


def _late(fact: Scheduled, now: datetime) -> Iterator[Reason]:
    what, due = fact.command, fact.due
    if due is not None and Deadline(due, fact.patience).has_passed(now):
        state, summary = "late", f"{what} is late"
        text = f"a {what} was due at {utc_minute(due)}"
    elif due is None and fact.last is None:
        state, summary = "missing", f"no {what} yet"
        text = f"a {what} is scheduled, but none was found"
    else:
        return
    text = (fact.why or text) + (f" ({fact.series})" if fact.series else "")
    reason = Reason(what, fact.repository, due or now, f"{what}.{state}", text, summary, fact.next)
    yield replace(reason, hint=fact.hint, last_good=fact.last, item=fact.series)


def _open(fact: Gaps) -> Iterator[Reason]:
    accept = f"if this is meant to be: {fact.accept or _command('accept', fact.flags)}"
    for gap in fact.gaps:
        if gap.accepted:
            continue
        summary = f"backup lacks {gap.subject}" if gap.lost and gap.subject else "backup has a gap"
        if gap.code == SHRUNK:
            summary = f"backup of {gap.subject} has shrunk" if gap.subject else _SUMMARIES[SHRUNK]
        elif gap.code == VANISHED:
            summary = "backups have vanished"
        yield Reason(
            GAP,
            fact.repository,
            gap.since,
            gap.code,
            gap.text,
            summary,
            _command("get backups", fact.flags),
            hint="\n".join(filter(None, (gap.hint, accept))),
            last_good=gap.last_without_time,
            item=gap.id,
        )
