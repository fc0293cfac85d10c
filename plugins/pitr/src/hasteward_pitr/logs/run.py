"""Save the new part of a server's log: continue its chain, or start one from a backup.

A run takes no Lease and no lock in the database. Two runs that overlap save equal bytes for equal ranges. A
piece exists only after it was proven, so a killed run leaves a shorter chain, and nothing else.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from datetime import datetime, timedelta

from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import Refused
from hasteward.domain.events import StepDone, Warned
from hasteward.domain.moment import format_moment
from hasteward.domain.plan import Plan, Step
from hasteward.domain.recovery.current_series import cluster_selection
from hasteward.domain.snapshots.descriptions import describe_snapshot
from hasteward.domain.snapshots.gaps import truncate_text
from hasteward.domain.snapshots.identity import Identity, may_be_same, to_tag
from hasteward.domain.snapshots.listing import SnapshotEntry, data_path, entries
from hasteward.domain.snapshots.log_chains import RENEWAL, LogChain, StoredBreak, log_chains, made_at
from hasteward.domain.snapshots.log_histories import reachable_parts
from hasteward.domain.snapshots.log_pieces import BreakRecord, ChainId, LogPiece
from hasteward.domain.snapshots.selection import WHOLE, Selection
from hasteward.domain.snapshots.tags import SnapshotTags, SnapshotType, text_tag
from hasteward.domain.suggestion import Hint, Suggestion
from hasteward.pipelines.snapshots.dump_choice import dump_filter
from hasteward.pipelines.snapshots.ownership import read_identity
from hasteward.plugins import Engine
from hasteward.ports.context import EngineContext
from hasteward.ports.logs import LogBreak, LogSource
from hasteward.ports.repository import Repository
from hasteward_pitr.domain.base_backups import why_base_is_due
from hasteward_pitr.domain.break_verdict import WayBack, may_lack_dump
from hasteward_pitr.logs import follow_up
from hasteward_pitr.logs.bases import FoundBase
from hasteward_pitr.logs.drafts import LOG_IS_DAMAGED
from hasteward_pitr.logs.pieces import PIECE_BYTES, PieceWriter, with_evidence
from hasteward_pitr.logs.shared_disk import space_guard
from hasteward_pitr.logs.stored import StoredLogs
from hasteward_pitr.logs.survey import (
    ChainEnds,
    ChainGoesOn,
    LogSurvey,
    LogSurveyor,
    NoChain,
    ServerFacts,
)

_MAX_REASON_BYTES = 300
#: A run that is on time comes up to this much earlier than a whole period after the last piece was saved.
_SLACK = timedelta(minutes=1)


@dataclass(frozen=True, slots=True)
class LogsOptions:
    """The options of one run.

    `selection` is what the cluster's backups hold, and `may_contain` is what the logs may have beyond that.
    `schedule` is recorded. With `may_back_up`, the caller makes a backup if the result asks for one.

    `last_piece` is the id of a snapshot to which the repository limits its listing. The run then only
    continues that piece, and raises NeedsListing if it has to do more.
    """

    selection: Selection = WHOLE
    may_contain: tuple[str, ...] = ()
    schedule: str = ""
    may_back_up: bool = False
    last_piece: str = ""
    piece_bytes: int = PIECE_BYTES


@dataclass(frozen=True, slots=True)
class BrokenChain:
    """A chain that the server's log does not continue.

    It can be recovered up to `until`, from the backup with the id `base`; that is "" if no backup leads
    there. `obstacle` says what keeps a new chain from starting, if it is more than the lack of a backup.
    `has_data` is whether the server is known to have the saved data, and `has_lost_data` whether it is known
    to lack some. If it may, `way_back` leads to the newest saved data.
    """

    reason: str
    until: datetime
    base: str
    obstacle: str = ""
    has_data: bool = False
    has_lost_data: bool = False
    way_back: WayBack | None = None


@dataclass(frozen=True, slots=True)
class LogsResult:
    """The result of a run.

    The repository has every commit before `until`, and `snapshot` is the last piece; they are None and "" if
    no chain goes on. `size` counts the new bytes of the log. `added` and `stored` are as in `Saved`.

    `broken` is set by the run that finds a break, and until a new chain starts. `has_crashed` means that no
    backup has followed a crash, and `has_swap` that none has followed a restore or an undo which may not
    replay; either needs a backup of `selection`. `backup` is the selection of the backup that the caller is
    to make now, and `base_due` the reason why it is to make a base backup after that.
    """

    member: str = ""
    until: datetime | None = None
    snapshot: str = ""
    pieces: int = 0
    size: int = 0
    added: int = 0
    stored: int = 0
    broken: BrokenChain | None = None
    has_crashed: bool = False
    backup: Selection | None = None
    dry_run: bool = False
    has_swap: bool = False
    selection: Selection = WHOLE
    base_due: str = ""


def save_logs(
    engine: Engine, context: EngineContext, cluster: ClusterRef, repository: Repository, options: LogsOptions
) -> LogsResult:
    """Save what is new in the cluster's log, or report that the log no longer continues what was saved."""
    repository.open()
    snapshots = repository.snapshots()
    layout = engine.layout(context.options)
    stored = StoredLogs(
        chains=log_chains(snapshots, str(cluster)),
        listing=entries(snapshots, context.clock.now()),
        wanted=dump_filter(layout, cluster, None),
        is_whole=[snapshot.id for snapshot in snapshots] != [options.last_piece],
        has_base_backups=layout.has_base_backups,
    )
    surveyor = LogSurveyor(engine, context, cluster, repository, stored)
    survey = surveyor.survey(options.selection, options.may_contain)
    if not context.approve(
        Plan(f"save the logs of {cluster}", _steps(survey), notes=("the server is only read",))
    ):
        return LogsResult(dry_run=True)

    # Identifiers that could not be read this time must not get lost.
    known = survey.chain.last_snapshot.identifiers if isinstance(survey, ChainGoesOn) else {}
    tags = SnapshotTags(
        engine="",
        cluster="",
        namespace="",
        type=SnapshotType.LOGS,
        run=context.run.id,
        identity=to_tag({**known, **survey.server.identifiers}),
        subject=str(cluster),
        zone=context.run.zone,
        schedule=text_tag(options.schedule),
    )
    path = data_path(cluster, "logs")
    writer = PieceWriter(
        context,
        repository,
        path,
        tags,
        piece_bytes=options.piece_bytes,
        lacks_tables=stored.lacks_tables,
        require_space=space_guard(repository, survey.source),
        # After a base backup, a new file means a failover, and the piece before it may end in a lost tail.
        joins_files=not stored.has_base_backups,
    )
    result = _LogRun(engine, context, cluster, options, stored, survey.server, writer, surveyor).perform(
        survey
    )
    return replace(
        result,
        pieces=len(writer.saved),
        size=writer.new_bytes,
        added=sum(saved.added for _, saved in writer.saved),
        stored=sum(saved.stored or 0 for _, saved in writer.saved),
    )


def _steps(survey: LogSurvey) -> tuple[Step, ...]:
    if isinstance(survey, NoChain):
        return (
            _step_from(survey.first)
            if survey.first
            else Step("make a base backup, and save the log after it"),
        )
    if isinstance(survey, ChainEnds):
        until = format_moment(survey.chain.until)
        first = Step(f"report that the saved logs end at {until}: {survey.broken.reason}")
    else:
        saved = survey.chain.last.range
        first = Step(f"save what the log has after position {saved.end} of {saved.file}")
    return (first, _step_from(survey.newer)) if survey.newer else (first,)


def _step_from(found: FoundBase) -> Step:
    return Step(f"save the log that follows the backup of {format_moment(found.base.time)}")


def _has_lost_data(survey: ChainEnds) -> bool:
    """Return whether the server is known to lack saved data: it is empty, or its log is shorter."""
    return not survey.verdict.has_data and (survey.live.empty or survey.broken.has_data is False)


@dataclass(frozen=True, slots=True)
class _LogRun:
    """The part of a run that writes to the repository."""

    engine: Engine
    context: EngineContext
    cluster: ClusterRef
    options: LogsOptions
    stored: StoredLogs
    server: ServerFacts
    writer: PieceWriter
    surveyor: LogSurveyor

    def perform(self, survey: LogSurvey) -> LogsResult:
        """Do what the survey calls for."""
        if isinstance(survey, NoChain):
            if survey.first is None:
                return self._ask_for_first_base()
            begun = self._begin(survey.first)
            survey.first.source.require_current()
            return begun
        if isinstance(survey, ChainEnds):
            return self._answer_break(survey)
        try:
            return self._continue(survey)
        except Refused as refusal:
            if refusal.code != LOG_IS_DAMAGED:
                raise
            self.stored.require_whole()
            saved = survey.chain.last.range
            has_forked = self.stored.has_base_backups and survey.source.sizes[saved.file] < saved.end
            broken = LogBreak(refusal.message, has_data=not has_forked)
            ending = self.surveyor.ending(self.server, survey.chain, broken, survey.source)
            return self._answer_break(replace(ending, newer=survey.newer))

    def _ask_for_first_base(self) -> LogsResult:
        """Ask for the base backup of a first chain, unless that would hide the data of the last dump."""
        selection = self._dump_for_successor()
        own = self.stored.dumps_of(self.server.identifiers)
        others = [dump for dump in self.stored.dumps_of({}) if dump not in own]
        dumps = [*own, *others] if selection is None else others
        last = next((dump for dump in dumps if not dump.snapshot.empty), None)
        live = read_identity(self.engine, self.context, self.cluster) if last else None
        if last and may_lack_dump(self.stored.timeline, last, live or Identity()):
            flags = self.cluster.flags
            raise Refused(
                f"the logs are not begun, because the server may lack the data of backup"
                f" {describe_snapshot(last.snapshot)}",
                hint=Hint(
                    "to go back to that data: ",
                    Suggestion("restore", flags, snapshot=last.snapshot.short_id),
                    "; or keep the server as it is, and save its logs after: ",
                    Suggestion("backup", flags),
                ),
                code="logs.no_base",
            )
        return LogsResult(backup=selection, base_due="the logs have none yet")

    def _dump_for_successor(self) -> Selection | None:
        """Return the selection of a dump if only other servers have one of all. Restores find logs by it."""
        wanted = self.options.selection
        own = self.stored.dumps_of(self.server.identifiers)
        with_data = (dump.snapshot for dump in own if not dump.snapshot.empty)
        if any(not Selection.of(dump.selection).lacks(wanted) for dump in with_data):
            return None
        has_other_logs = len(self.stored.chains_of(self.server.identifiers)) < len(self.stored.chains)
        return wanted if has_other_logs or len(own) < len(self.stored.dumps_of({})) else None

    def _dump_as_it_is(self, survey: ChainEnds) -> SnapshotEntry | None:
        """Return the dump that somebody has made since the break. An earlier dump may be lost too.

        A successor's dump of some databases is no consent to a dump of all.
        """
        chain = survey.chain
        dump = next(iter(self.stored.dumps_after(chain, self.server.identifiers)), None)
        if dump is None or self._dump_for_successor() is not None:
            return None
        is_in_doubt = chain.open_break is not None and made_at(dump.snapshot) < made_at(
            chain.open_break.snapshot
        )
        may_lack = may_lack_dump(self.stored.timeline, dump, survey.live, is_in_doubt=is_in_doubt)
        return None if may_lack else dump

    def _begin(self, first: FoundBase) -> LogsResult:
        """Start a new chain from a backup."""
        # A copy may still have chains that were pruned here, so the numbers do not begin at 1 again.
        first_number = int(first.base.time.timestamp())
        number = max((chain.id.number + 1 for chain in self.stored.chains), default=first_number)
        last = self.writer.begin(
            first.source, ChainId(number, first.base.run), first.base, self.server.newest_run
        )
        return self._finish(first.source, last)

    def _begin_if_readable(self, first: FoundBase) -> LogsResult | None:
        """Start a new chain. Return None if the log is damaged after this backup."""
        try:
            return self._begin(first)
        except Refused as refusal:
            if refusal.code != LOG_IS_DAMAGED:
                raise
            return None

    def _continue(self, survey: ChainGoesOn) -> LogsResult:
        """Extend the chain to the end of the log, and take a newer backup as its base."""
        chain = survey.chain
        source = survey.source
        newer = survey.newer
        seen = self.server.newest_run or chain.last.seen
        # `seen` changes only with the base, so that the next run finds the backup if this one is killed.
        last = self.writer.catch_up(source, chain.last if newer else replace(chain.last, seen=seen))
        last = self._heal(chain, source, last)
        if newer and newer.source.member == source.member:
            last = self.writer.name_base(source, replace(last, seen=seen), newer.base)
        elif newer and (moved := self._begin_if_readable(newer)):
            # The chain follows the backups to their member. Both logs reach the backup, so there is no hole.
            return moved
        elif newer:
            last = self.writer.renew(source, replace(last, seen=seen))
        # A promoted replica's own commits are saved by now, but no renewal may show a stale one as current.
        source.require_current()
        if not self.writer.saved and self._needs_renewal(chain, source, seen):
            last = self.writer.renew(source, replace(last, seen=seen))
        result = self._finish(source, last, chain.last_snapshot.id)
        if self.stored.has_base_backups and not newer:
            due = why_base_is_due(chain, last, self.context.clock.now())
            return replace(result, backup=self._dump_beside_first(chain), base_due=due)
        return result

    def _dump_beside_first(self, chain: LogChain) -> Selection | None:
        """Return the selection of a dump if the cluster has just got its first, and that has less.

        A recovery brings back the databases that the dumps select, which would then be too few.
        """
        wanted = self.options.selection
        dumps = self.stored.dumps_of({})
        are_new = bool(dumps) and dumps == self.stored.dumps_after(chain, self.server.identifiers)
        return (
            wanted
            if are_new and cluster_selection(dumps).lacks(replace(wanted, exclude_table_data=()))
            else None
        )

    def _heal(self, chain: LogChain, source: LogSource, last: LogPiece) -> LogPiece:
        """Take back the chain's recorded breaks. The log has just been saved from its seam to its end."""
        if not chain.own_break:
            return last
        healed = self.writer.renew(source, replace(last, healed=chain.own_breaks[-1].snapshot.tags.run))
        self.context.reporter.emit(StepDone("logs", f"a break has healed ({chain.own_break.record.reason})"))
        return healed

    def _finish(self, source: LogSource, last: LogPiece, earlier_snapshot: str = "") -> LogsResult:
        """Return the result for a chain that ends with `last`, and ask for a backup if it needs one."""
        is_due = self._is_backup_due(last)
        selection = self.options.selection
        if last.crash or last.swap:
            selection = follow_up.base_selection([last.base], self._backups, selection)
        if is_due:
            # A failed backup leaves no trace of its own.
            last = self.writer.renew(source, replace(last, tried=self.context.clock.now()))
        snapshot = self.writer.saved[-1][1].snapshot_id if self.writer.saved else earlier_snapshot
        return LogsResult(
            source.member,
            source.until,
            snapshot,
            has_crashed=bool(last.crash),
            has_swap=last.swap is not None,
            selection=selection,
            backup=selection if is_due else None,
        )

    def _needs_renewal(self, chain: LogChain, source: LogSource, seen: str) -> bool:
        """Return whether an idle log has to be saved again, so that the repository shows that it goes on."""
        is_stale = abs(self.context.clock.now() - chain.last_snapshot.time) >= RENEWAL - _SLACK
        # Other machines can only tell that the job is late if a piece records its schedule.
        has_new_schedule = text_tag(self.options.schedule) not in {"", chain.last_snapshot.tags.schedule}
        # The piece of an earlier release lacks the evidence that a later break needs.
        lacks_boot = not chain.last_snapshot.tags.boot and bool(with_evidence(self.writer.tags, source).boot)
        # No piece names a dump then, and a restore would take that for newer than the logs.
        is_passed = self.stored.has_base_backups and bool(self.stored.dumps_after(chain, source.identifiers))
        has_news = has_new_schedule or lacks_boot or is_passed or seen != chain.last.seen
        return is_stale or has_news or chain.open_break is not None

    def _is_backup_due(self, last: LogPiece) -> bool:
        """Return whether to make the backup that a crash, a restore or an undo calls for."""
        if not (self.options.may_back_up and (last.crash or last.swap)):
            return False
        # Only a person's command causes a swap, so its first backup need not wait.
        is_new_swap = last.swap is not None and last.tried is None
        if not (is_new_swap or self._is_backup_allowed()):
            return False
        self.stored.require_whole()
        return not follow_up.was_in_vain(self.server, last.base) and self._holds_data()

    def _answer_break(self, survey: ChainEnds) -> LogsResult:
        """Record the break, and start a new chain if a backup allows that. Otherwise ask for a backup."""
        chain = survey.chain
        has_data = survey.verdict.has_data
        report = BrokenChain(
            survey.broken.reason,
            chain.until,
            "",
            survey.obstacle,
            has_data=has_data,
            has_lost_data=_has_lost_data(survey),
            way_back=survey.verdict.way_back,
        )
        if parts := reachable_parts(chain, self.stored.listing):
            # If a piece is lost, that is not the end of the chain.
            report = replace(report, until=parts[0].part.until, base=parts[0].bases[0].entry.snapshot.id)
        if survey.newer and (restarted := self._restart(survey, survey.newer, report)):
            return restarted
        if self.stored.has_base_backups:
            return self._ask_for_next_base(survey, report)
        may_help = survey.source is not None and not follow_up.was_in_vain(self.server, chain.last.base)
        backs_up = has_data and follow_up.holds_data(survey.live) and may_help and self._is_backup_allowed()
        self._record(survey, tries_backup=backs_up)
        selection = follow_up.base_selection(chain.named_bases, self._backups, self.options.selection)
        return LogsResult(broken=report, backup=selection if backs_up else None)

    def _ask_for_next_base(self, survey: ChainEnds, report: BrokenChain) -> LogsResult:
        """Record the break, and ask for a base backup unless that could hide saved data.

        Without evidence that the server has that data, the run waits until somebody has dumped the server.
        """
        dump = self._dump_as_it_is(survey)
        is_wanted = survey.verdict.has_data or dump is not None
        # The report of a break says that a dump lets the logs go on, so each dump allows one attempt.
        attempts = (
            found.snapshot
            for found in self.stored.breaks_found_on(self.server.identifiers)
            if found.record.tries_backup
        )
        is_asked = dump is not None and all(made_at(attempt) < made_at(dump.snapshot) for attempt in attempts)
        is_pausing = self.options.may_back_up and not (is_asked or self._is_backup_allowed())
        backs_up = is_wanted and survey.source is not None and not (is_pausing or survey.live.empty)
        self._record(survey, tries_backup=backs_up)
        if is_wanted and is_pausing and survey.source:
            by_hand = Suggestion("backup", self.cluster.flags, method="logs")
            wait = Hint("the job makes at most one base backup an hour after a break; for one now: ", by_hand)
            return LogsResult(broken=replace(report, obstacle=wait))
        if not backs_up:
            return LogsResult(broken=report)
        due = LogsResult(broken=report, backup=self._dump_for_successor(), base_due="new logs begin with it")
        if dump is None or survey.chain.is_of(self.server.identifiers):
            return due
        # Another server, such as a replacement, has been dumped, which starts new logs without a failure.
        self._warn_of_new_chain(survey.chain, report)
        return replace(due, broken=None)

    def _restart(self, survey: ChainEnds, first: FoundBase, report: BrokenChain) -> LogsResult | None:
        """Start the chain that follows a break, and report the break unless an earlier run has done so."""
        chain = survey.chain
        is_own = chain.is_of(self.server.identifiers)
        if is_own or chain.open_break:
            # First, because no run looks at the old chain once the new one has a piece.
            self._record(survey)
        restarted = self._begin_if_readable(first)
        if restarted is None or self._is_reported(chain):
            return restarted
        if is_own:
            return replace(restarted, broken=report)
        # The other server may be alive, and only have the same name.
        self._warn_of_new_chain(chain, report)
        return restarted

    def _warn_of_new_chain(self, chain: LogChain, report: BrokenChain) -> None:
        text = f"the earlier logs end at {format_moment(chain.until)}: {report.reason}"
        self.context.reporter.emit(Warned("logs.new_chain", text))

    def _is_reported(self, chain: LogChain) -> bool:
        """Return whether an earlier run has recorded that the chain ends."""
        return bool(chain.own_break if chain.is_of(self.server.identifiers) else chain.open_break)

    def _record(self, survey: ChainEnds, *, tries_backup: bool = False) -> None:
        """Save a record of the break, unless earlier records say all that it would."""
        chain = survey.chain
        is_judged = survey.source is not None and not survey.verdict.has_passed_chain
        record = BreakRecord(
            chain.id,
            truncate_text(survey.broken.reason, _MAX_REASON_BYTES),
            tries_backup=tries_backup,
            has_lost_data=_has_lost_data(survey),
            spoiled="" if survey.source else self.server.newest_run,
            is_continued=survey.verdict.has_data if is_judged else None,
        )
        earlier = [found.record for found in chain.breaks]
        is_new_loss = record.has_lost_data and not self._is_loss_recorded(survey)
        spoils_more = record.spoiled not in {"", *(other.spoiled for other in earlier)}
        verdicts = [found.record.is_continued for found in chain.breaks if self._was_found_here(found)]
        is_new_verdict = record.is_continued is not None and verdicts[-1:] != [record.is_continued]
        if tries_backup or is_new_loss or is_new_verdict or spoils_more or not self._is_reported(chain):
            self.writer.record_break(record)

    def _is_loss_recorded(self, survey: ChainEnds) -> bool:
        """Return whether a record tells of this loss. An empty server has lost its later backups too."""
        losses = [made_at(found.snapshot) for found in survey.chain.breaks if found.record.has_lost_data]
        if not (losses and survey.live.empty):
            return bool(losses)
        with_data = (entry.snapshot for entry in self.server.backups if not entry.snapshot.empty)
        return all(made_at(backup) <= max(losses) for backup in with_data)

    def _was_found_here(self, found: StoredBreak) -> bool:
        return may_be_same(self.server.identifiers, found.snapshot.identifiers)

    def _is_backup_allowed(self) -> bool:
        now = self.context.clock.now()
        return self.options.may_back_up and not follow_up.is_pausing(self.stored, self.server, now)

    def _holds_data(self) -> bool:
        return follow_up.holds_data(read_identity(self.engine, self.context, self.cluster))

    @property
    def _backups(self) -> Sequence[SnapshotEntry]:
        return self.stored.timeline.backups
