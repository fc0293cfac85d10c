"""Decide whether a cluster or a repository needs attention, and why.

The command line, the console, notifications, metrics and conditions only gather facts and show the reasons
that this module derives from them, so they all agree.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from datetime import datetime

from hasteward.domain.moment import format_moment
from hasteward.domain.snapshots.gaps import FORKED, REJECTED, SAVED_WITH_GAP, SHRUNK, BackupGap
from hasteward.domain.snapshots.lost_data import restore_command
from hasteward.domain.snapshots.selection import WHOLE
from hasteward.domain.suggestion import Flags, Hint, Suggestion
from hasteward_monitoring.scheduling.census import VANISHED
from hasteward_monitoring.scheduling.evidence import (
    AbandonedScratch,
    Damaged,
    Fact,
    FailedRun,
    FirstStart,
    Gaps,
    InterruptedRepair,
    NearlyFull,
    Obstacle,
    PointInTime,
    Promised,
    RefusedRepair,
    Remark,
    ReplayTest,
    SavedLogs,
    Scheduled,
    Stored,
    Triaged,
    Uncovered,
)
from hasteward_monitoring.scheduling.first_start import awaits_first_run
from hasteward_monitoring.scheduling.point_in_time import (
    NO_POSITION,
    is_declined,
    is_first_backup_missing,
    needs_attention,
)
from hasteward_monitoring.scheduling.promise import GRACE, Breach, Deadline, TaskKind, find_breach, utc_minute
from hasteward_monitoring.scheduling.replay_tests import (
    REPLAY_FAILED,
    TEST_AFTER_BACKUP,
    failed_replay,
    has_break,
    is_cured,
    what_is_at_stake,
)
from hasteward_monitoring.scheduling.saved_logs import (
    LOGS_BROKEN,
    LOGS_CRASHED,
    LOGS_LATE,
    LOGS_NEED_BACKUP,
    LOGS_NO_BASE,
    is_log_job,
    log_failure,
)

#: what a reason is about, besides the kinds of tasks
HEALTH = "health"
GAP = "gap"
SPACE = "space"
REPAIR = "repair"
SCRATCH = "scratch"
RECOVERY = "recovery"

#: codes of reasons
FAILOVER_OFF = "repair.paused"
INTERRUPTED = "repair.interrupted"
REFUSED = "repair.refused"
ABANDONED = "scratch.abandoned"
DAMAGED = "check.damaged"
DIFFERS = "verify.differs"
FULL = "repository.space"
SERVER_DOWN = "server.down"
RECOVERY_LOST = "recovery.lost"
RECOVERY_UNREAD = "recovery.unread"
_SUMMARIES = {
    RECOVERY_LOST: "no point-in-time recovery",
    RECOVERY_UNREAD: "point-in-time recovery is unknown",
    DAMAGED: "backups are damaged",
    DIFFERS: "backup differs when restored",
    SHRUNK: "backup has shrunk",
    LOGS_BROKEN: "saved logs have a break",
    LOGS_CRASHED: "saved logs may lack changes",
    LOGS_NEED_BACKUP: "saved logs need a backup",
    LOGS_LATE: "log backup is late",
    REPLAY_FAILED: "logs do not replay",
}
#: the tasks that messages do not call by their kind
_TASK_NAMES: dict[str, str] = {TaskKind.NATIVE: "native backup", TaskKind.LOGS: "log backup"}
_WORST_FIRST = (REPAIR, HEALTH, "timer", TaskKind.BACKUP, TaskKind.NATIVE, TaskKind.LOGS, "policy", GAP)


@dataclass(frozen=True, slots=True)
class Reason(Breach):
    """A reason why a cluster or repository needs a person's attention."""

    #: what has happened, in a few words
    summary: str
    #: the command to run next
    next: str
    hint: str = ""
    #: the time of the last successful run, or of the last backup without the gap
    last_good: datetime | None = None
    #: distinguishes reasons with the same topic and code: the id of a gap, or the name of a series
    item: str = ""
    #: nothing is known to be wrong, but evidence is missing
    unread: bool = False
    #: the operator still has time to fix the problem itself
    retrying: bool = False


def attention_reasons(facts: Iterable[Fact], now: datetime) -> list[Reason]:
    """Return why one cluster or repository needs attention, the worst reason first; [] if all is well.

    A reason that only repeats another reason, or follows from it, is left out.
    """
    facts = list(facts)
    candidates: list[tuple[Fact, Reason]] = []
    for fact in facts:
        if awaits_first_run(fact, facts) or (
            isinstance(fact, PointInTime) and not needs_attention(fact, facts)
        ):
            continue
        candidates += [(fact, reason) for reason in _reasons(fact, now)]
    unique: dict[tuple[str, ...], Reason] = {}
    for fact, reason in candidates:
        if (
            _is_superseded_by_gaps(reason, facts)
            or _is_consequence(fact, candidates)
            or _repeats_job(fact, reason, candidates)
            or _is_needless_about_logs(fact, reason, facts)
            or _is_needless_about_replay(reason, facts)
            or _is_outdated_refusal(fact, facts)
            or _repeats_stopped_server(reason, facts)
            or _may_be_stopped(reason, facts)
        ):
            continue
        key = (reason.about, reason.repository, reason.code, reason.item)
        unique.setdefault(key, _with_cure(reason, facts))
    return sorted(unique.values(), key=rank)


def rank(reason: Reason) -> tuple[bool, int]:
    """Return the sort key that puts the worst reason first, and missing evidence after all known problems."""
    if reason.about in _WORST_FIRST:
        return reason.unread, _WORST_FIRST.index(reason.about)
    return reason.unread, len(_WORST_FIRST)


def breaks_promise(reason: Breach) -> bool:
    """Return whether the reason shows that scheduled work was not done.

    A schedule does not promise health or free space. While the operator is still retrying, or evidence is
    missing, the promise does not count as broken.
    """
    is_undecided = isinstance(reason, Reason) and (reason.retrying or reason.unread)
    return not is_undecided and reason.about not in {HEALTH, SPACE, REPAIR, SCRATCH}


def promise_of(reason: Breach) -> str:
    """Return the label ``promise`` under which metrics and alerts report this reason: usually its topic.

    A backup that has shrunk or is incomplete is reported under ``backup``, not under ``gap``.
    """
    return TaskKind.BACKUP.value if reason.code in SAVED_WITH_GAP else reason.about


def _is_superseded_by_gaps(reason: Reason, facts: Sequence[Fact]) -> bool:
    """Return whether the reason only says "saved with a gap", and `facts` list that repository's gaps.

    The reason is then left out: the gaps themselves say more, and may have been accepted since.
    """
    if reason.about != TaskKind.BACKUP or reason.code not in SAVED_WITH_GAP:
        return False
    return any(isinstance(fact, Gaps) and fact.repository == reason.repository for fact in facts)


def _repeats_job(fact: Fact, reason: Reason, candidates: Sequence[tuple[Fact, Reason]]) -> bool:
    """Return whether the fact is a duplicate of a failed native verify, and is to be left out.

    A native verify is a test recovery from the database's own archive. Its failure is remembered twice: for
    the cluster (without a repository), and for the job that ran it. Only the job's is reported.
    """
    is_of_cluster = isinstance(fact, FailedRun | ReplayTest) and not reason.repository
    if not is_of_cluster or reason.about != TaskKind.NATIVE_VERIFY:
        return False
    tests = {TaskKind.VERIFY, TaskKind.NATIVE_VERIFY}
    return any(
        other.repository and other.about in tests and other.code == reason.code for _, other in candidates
    )


def _is_needless_about_replay(reason: Reason, facts: Sequence[Fact]) -> bool:
    """Return whether the reason is a failed replay that a backup has cured, or that a break has followed.

    After a break, the advice to back up could be wrong: the server may have lost data.
    """
    return reason.code == REPLAY_FAILED and (has_break(facts) or is_cured(facts, reason.since))


def _is_outdated_refusal(fact: Fact, facts: Sequence[Fact]) -> bool:
    """Return whether the fact is the refused repair of a cluster that a triage has since found healthy."""
    return isinstance(fact, RefusedRepair) and any(
        isinstance(other, Triaged) and other.state == "healthy" for other in facts
    )


def _repeats_stopped_server(reason: Reason, facts: Sequence[Fact]) -> bool:
    """Return whether another reason already stands for a stopped server.

    That is the failure of its backup job, or else the reason that the server does not answer.
    """
    failures = (fact for fact in facts if isinstance(fact, FailedRun) and fact.code not in SAVED_WITH_GAP)
    if any(failure.command in {TaskKind.BACKUP, TaskKind.LOGS} for failure in failures):
        return reason.code == SERVER_DOWN
    is_down = any(isinstance(fact, Obstacle) and fact.code == SERVER_DOWN for fact in facts)
    return is_down and reason.code == RECOVERY_UNREAD


def _may_be_stopped(reason: Reason, facts: Sequence[Fact]) -> bool:
    """Return whether the reason is a stopped server of which no backup is due, such as a spare one."""
    return reason.code == SERVER_DOWN and any(isinstance(fact, Uncovered) for fact in facts)


def _with_cure(reason: Reason, facts: Sequence[Fact]) -> Reason:
    """Let a failed replay suggest the backup that cures it, because the same test would only fail again."""
    test = failed_replay(facts)
    if reason.code != REPLAY_FAILED or test is None:
        return reason
    # The backup has to go where the logs are.
    saved = (
        fact for fact in facts if isinstance(fact, SavedLogs) and reason.repository in {"", fact.repository}
    )
    flags, selection = next(((fact.flags, fact.selection) for fact in saved), (test.flags, WHOLE))
    hint = Hint(f"{TEST_AFTER_BACKUP}: ", Suggestion("verify", Flags(method="native"), flags))
    return replace(reason, next=selection.backup_command(flags), hint=hint)


def _is_needless_about_logs(fact: Fact, reason: Reason, facts: Sequence[Fact]) -> bool:
    """Return whether a reason about saved logs is left out, because another fact says it better.

    A scheduler knows more than the repository: its current schedule, and why a run has failed.
    """
    if not isinstance(fact, SavedLogs):
        return log_failure(fact) == LOGS_NO_BASE and any(map(is_first_backup_missing, facts))
    if is_declined(facts):
        return True
    if reason.code == LOGS_LATE:
        return any(map(is_log_job, facts)) or any(map(log_failure, facts))
    return reason.code in map(log_failure, facts)


def _is_consequence(fact: Fact, candidates: Sequence[tuple[Fact, Reason]]) -> bool:
    """Return whether a scheduled command is late only as a consequence of another reported reason.

    That is so if its runs fail, or if it has never run because there is no backup to work on. `candidates`
    are all reasons found, each with the fact that it comes from.
    """
    if not isinstance(fact, Scheduled):
        return False
    for other, reason in candidates:
        has_failed = isinstance(other, FailedRun) and other.code not in SAVED_WITH_GAP
        if has_failed and (reason.about, reason.repository) == (fact.command, fact.repository):
            return True
        if reason.code == "backup.missing" and fact.command != TaskKind.BACKUP and fact.last is None:
            return True
    return False


def _reasons(fact: Fact, now: datetime) -> Iterator[Reason]:  # noqa: C901, PLR0912  a case for each fact
    """Yield the reasons for attention that follow from one fact, if any."""
    match fact:
        case Triaged() if fact.state not in {"healthy", "changing", "untriaged"}:
            yield _health_reason(fact, now)
        case Promised():
            yield from _promise_reasons(fact, now)
        case FailedRun():
            yield _failed_run_reason(fact)
        case Scheduled():
            yield from _schedule_reasons(fact, now)
        case Gaps():
            yield from _gap_reasons(fact)
        case Damaged():
            yield _damage_reason(fact, now)
        case NearlyFull():
            yield _space_reason(fact, now)
        case Obstacle():
            yield _obstacle_reason(fact, now)
        case InterruptedRepair():
            yield _repair_reason(fact, now)
        case RefusedRepair():
            yield _refusal_reason(fact, now)
        case AbandonedScratch():
            yield _scratch_reason(fact, now)
        case PointInTime():
            yield _recovery_reason(fact, now)
        case SavedLogs():
            yield from _log_reasons(fact, now)
        case ReplayTest() if fact.failure:
            yield _replay_reason(fact)
        case Triaged() | Uncovered() | ReplayTest() | FirstStart() | Remark() | Stored():
            pass


def _health_reason(fact: Triaged, now: datetime) -> Reason:
    """Return the reason for a cluster that triage has not found healthy."""
    summary = "health is unknown" if fact.state in {"unknown", "unread"} else fact.state
    return Reason(
        about=HEALTH,
        repository="",
        since=now,
        code=f"health.{fact.state}",
        text=fact.reason,
        summary=summary,
        next=Suggestion("triage", fact.flags),
        unread=fact.state == "unread",
    )


def _failed_run_reason(fact: FailedRun) -> Reason:
    return Reason(
        about=fact.command,
        repository=fact.repository,
        since=fact.since,
        code=fact.code,
        text=fact.cause,
        summary=_failure_summary(fact.command, fact.code),
        next=fact.next,
        hint=fact.hint,
        last_good=fact.succeeded,
    )


def _replay_reason(fact: ReplayTest) -> Reason:
    return Reason(
        about=TaskKind.NATIVE_VERIFY.value,
        repository="",
        since=fact.time,
        code=REPLAY_FAILED,
        text=what_is_at_stake(fact.failure),
        summary=_SUMMARIES[REPLAY_FAILED],
        next=Suggestion("backup", fact.flags),
    )


def _damage_reason(fact: Damaged, now: datetime) -> Reason:
    """Return the reason for damaged backups. It suggests repeating the command that found the damage."""
    command = "verify" if fact.differs else "check"
    code = DIFFERS if fact.differs else DAMAGED
    return Reason(
        about=command,
        repository=fact.repository,
        since=now,
        code=code,
        text=fact.text,
        summary=_SUMMARIES[code],
        next=Suggestion(command, fact.flags),
    )


def _space_reason(fact: NearlyFull, now: datetime) -> Reason:
    return Reason(
        about=SPACE,
        repository=fact.repository,
        since=now,
        code=FULL,
        text=fact.text,
        summary="repository is nearly full",
        next=Suggestion("prune", Flags(dry_run=True), fact.flags),
        hint="enlarge it, or see what a prune would remove",
    )


def _obstacle_reason(fact: Obstacle, now: datetime) -> Reason:
    """Return the obstacle as a reason. Obstacles with different texts count as different reasons."""
    return Reason(
        about=fact.about,
        repository=fact.repository,
        since=fact.since or now,
        code=fact.code,
        text=fact.text,
        summary=fact.summary,
        next=fact.next,
        item=fact.text,
        unread=fact.unread,
    )


def _scratch_reason(fact: AbandonedScratch, now: datetime) -> Reason:
    return Reason(
        about=SCRATCH,
        repository="",
        since=now,
        code=ABANDONED,
        text=f"an interrupted recovery has left the scratch cluster {fact.name} with its volumes",
        summary="scratch cluster was left",
        next=Suggestion("discard", fact.flags, arguments=[fact.name]),
        item=fact.name,
    )


def _recovery_reason(fact: PointInTime, now: datetime) -> Reason:
    """Return the reason for a point-in-time recovery that somebody relies on, but that is not possible."""
    code = RECOVERY_UNREAD if fact.unread else RECOVERY_LOST
    hints = (fact.hint, f"if point-in-time recovery is not needed, set {fact.opt_out}")
    return Reason(
        about=RECOVERY,
        repository="",
        since=now,
        code=code,
        text=fact.text,
        summary=_SUMMARIES[code],
        next=Suggestion("doctor", fact.flags),
        hint=Hint.of_lines(hints),
        unread=fact.unread,
    )


def _log_reasons(fact: SavedLogs, now: datetime) -> Iterator[Reason]:
    """Yield the worst that a repository shows about a chain: a break, a stopped job, a crash or an undo."""
    command = fact.selection.backup_command(fact.flags)
    hint: str = Hint(
        "only if its logs are no longer saved on purpose: ", Suggestion("retire", fact.flags, late=True)
    )
    end = f"end at {format_moment(fact.until)}" if fact.until else "cannot be recovered"
    since = fact.saved
    if fact.broken:
        code = LOGS_BROKEN
        text = f"the saved logs {end}: {fact.broken}"
        restore = Suggestion("restore", fact.flags, at="latest", snapshot=fact.base, dry_run=True)
        data = f"the data of {format_moment(fact.base_time)}" if fact.base_time else "the saved data"
        if fact.base and fact.has_data is False:
            text += f"; the server lacks {data}"
            hint = Hint(
                "if the server has lost no data, back it up instead, for a new chain: ", command, "\n", hint
            )
            command = restore
        elif fact.base and fact.has_data is None:
            hint = Hint(f"if the server has lost data, first go back to {data}: ", restore, "\n", hint)
    elif fact.due and Deadline(fact.due, GRACE).has_passed(now):
        code = LOGS_LATE
        text = f"the saved logs {end}, and more were due at {utc_minute(fact.due)}"
        command = Suggestion("backup", Flags(method="logs"), fact.flags)
        since = fact.due
    elif fact.has_crashed:
        code = LOGS_CRASHED
        text = "the server has crashed, which can truncate its log, and no backup has followed"
        hint = ""
    elif fact.has_swap:
        code = LOGS_NEED_BACKUP
        text = "an undo or a restore has moved data that the last backup lacks, so the logs may not replay"
        hint = ""
    else:
        return
    yield Reason(
        about=TaskKind.LOGS.value,
        repository=fact.repository,
        since=since,
        code=code,
        text=text,
        summary=_SUMMARIES[code],
        next=command,
        hint=hint,
        last_good=fact.until,
    )


def _repair_reason(fact: InterruptedRepair, now: datetime) -> Reason:
    """Return the reason for an interrupted repair, with a code of its own if it has left failover off."""
    code = INTERRUPTED
    summary = "repair is unfinished"
    text = f"the repair of run {fact.run} was interrupted"
    if fact.failover_off:
        code = FAILOVER_OFF
        summary = "failover is off"
        text += " and has left the database's operator paused, so failover is off"
    if fact.held:
        text += f"; {fact.held}"
    command = Suggestion("repair", fact.flags)
    return Reason(about=REPAIR, repository="", since=now, code=code, text=text, summary=summary, next=command)


def _refusal_reason(fact: RefusedRepair, now: datetime) -> Reason:
    """Return the reason for a refused repair. A dry run shows the choices as they are by then."""
    return Reason(
        about=REPAIR,
        repository="",
        since=now,
        code=REFUSED,
        text=f"the automatic repair is refused: {fact.text}",
        summary="repair needs your decision",
        next=Suggestion("repair", fact.flags, dry_run=True),
        hint=fact.hint,
    )


def _failure_summary(command: str, code: str) -> str:
    """Return the summary for a run of `command` that has failed with this error code."""
    default = "backup has a gap" if code in SAVED_WITH_GAP else f"{_TASK_NAMES.get(command, command)} failed"
    return _SUMMARIES.get(code, default)


def _promise_reasons(fact: Promised, now: datetime) -> Iterator[Reason]:
    """Yield a reason if a task of the operator has failed or is late, or if its backup does not exist.

    A failure is shown at once, but is marked as `retrying` until the grace period has passed.
    """
    promise = fact.promise
    record = fact.record
    breach = find_breach(promise, record, now)
    # A retry cannot fix a break in the saved logs.
    has_time_left = breach is None and record.error != LOGS_BROKEN
    if record.error and record.due:
        # Ask as if the grace period were over, to get the failure's breach now.
        breach = find_breach(promise, record, record.due + GRACE)
    if breach:
        task = _TASK_NAMES.get(promise.kind, promise.kind.value)
        summary = _failure_summary(task, record.error) if record.error else f"{task} is late"
        yield Reason(
            about=breach.about,
            repository=breach.repository,
            since=breach.since,
            code=breach.code,
            text=breach.text,
            summary=summary,
            next=fact.next,
            hint=record.hint,
            last_good=record.succeeded,
            retrying=has_time_left,
        )
    elif fact.missing:
        yield _missing_backup_reason(fact, now)


def _missing_backup_reason(fact: Promised, now: datetime) -> Reason:
    """Return the reason for a backup or copy that does not exist, and that the operator is about to make.

    ``get status`` shows it at once. Nobody is notified unless the operator's run fails or is late.
    """
    promise, due = fact.promise, fact.record.due
    remedy = "the operator makes one without waiting for the schedule"
    if fact.record.missing:
        summary = f"last {promise.kind} is gone"
        text = f"the last {promise} is not there any more"
    else:
        summary = f"no {promise} yet"
        text = f"no {promise} is known yet"
        if promise.kind is TaskKind.BACKUP and due and due > now:
            remedy = (
                f"if it was created again after a loss, restore it before its backup at {utc_minute(due)}"
            )
    return Reason(
        about=promise.kind.value,
        repository=promise.target or promise.repository,
        since=now,
        code=f"{promise.kind}.missing",
        text=f"{text}; {remedy}",
        summary=summary,
        next=fact.next,
        retrying=True,
    )


def _schedule_reasons(fact: Scheduled, now: datetime) -> Iterator[Reason]:
    """Yield a reason if a scheduled command has missed its deadline, or has neither a last nor a next run."""
    command = fact.command
    task = _TASK_NAMES.get(command, command)
    if fact.due is not None and Deadline(fact.due, fact.patience).has_passed(now):
        state = "late"
        summary = f"{task} is late"
        default_text = f"a {task} was due at {utc_minute(fact.due)}"
    elif fact.due is None and fact.last is None:
        state = "missing"
        summary = f"no {task} yet"
        default_text = f"a {task} is scheduled, but none was found"
    else:
        return
    text = fact.why or default_text
    if fact.series:
        text += f" ({fact.series})"
    yield Reason(
        about=command,
        repository=fact.repository,
        since=fact.due or now,
        code=f"{command}.{state}",
        text=text,
        summary=summary,
        next=fact.next,
        hint=fact.hint,
        last_good=fact.last,
        item=fact.series,
    )


def _gap_reasons(fact: Gaps) -> Iterator[Reason]:
    """Yield a reason for each gap that nobody has accepted, with a hint on how to accept it.

    A gap is a defect of a saved backup, such as missing data or a sudden drop in size.
    """
    accept_command = fact.accept or Suggestion("accept", fact.flags)
    accept_hint = Hint("if this is intended: ", accept_command)
    for gap in fact.gaps:
        if gap.accepted:
            continue
        restores = [restore_command(fact.flags, flags) for flags in gap.restores]
        first, *further = restores or [Suggestion("get backups", fact.flags)]
        hint = Hint.of_lines((*further, gap.hint, accept_hint))
        if gap.code == FORKED and not fact.accept:
            hint = gap.hint  # It offers both branches, and the newest backup may be the stale one.
        if gap.code == REJECTED:
            # An acceptance would not make the dump valid.
            first, hint = Suggestion("backup", fact.flags), gap.hint
        yield Reason(
            about=GAP,
            repository=fact.repository,
            since=gap.since,
            code=gap.code,
            text=gap.text,
            summary=_gap_summary(gap),
            next=first,
            hint=hint,
            last_good=gap.last_without_time,
            item=gap.id,
        )


def _gap_summary(gap: BackupGap) -> str:
    if gap.code == SHRUNK:
        return f"backup of {gap.subject} has shrunk" if gap.subject else _SUMMARIES[SHRUNK]
    if gap.code == FORKED:
        return "backups of two branches"
    if gap.code == NO_POSITION:
        return _SUMMARIES[RECOVERY_LOST]
    if gap.code == VANISHED:
        return "backups have vanished"
    if gap.code == REJECTED:
        return "backup is not valid"
    if gap.lost and gap.subject:
        return f"backup lacks {gap.subject}"
    return "backup has a gap"
