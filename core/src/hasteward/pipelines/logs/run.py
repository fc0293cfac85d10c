"""Save the new part of a server's log: continue its chain, or start one from a backup.

A run takes no Lease and no lock in the database. Two runs that overlap save equal bytes for equal ranges. A
piece exists only after it was proven, so a killed run leaves a shorter chain, and nothing else.
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from datetime import datetime, timedelta

from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import Refused
from hasteward.domain.events import Warned
from hasteward.domain.moment import format_moment
from hasteward.domain.plan import Plan, Step
from hasteward.domain.snapshots.gaps import truncate_text
from hasteward.domain.snapshots.identity import to_tag
from hasteward.domain.snapshots.listing import data_path
from hasteward.domain.snapshots.log_chains import RENEWAL, LogChain
from hasteward.domain.snapshots.log_pieces import BreakRecord, ChainId, LogPiece
from hasteward.domain.snapshots.selection import WHOLE, Selection
from hasteward.domain.snapshots.tags import SnapshotTags, SnapshotType, text_tag
from hasteward.pipelines.logs import follow_up
from hasteward.pipelines.logs.bases import FoundBase
from hasteward.pipelines.logs.pieces import PIECE_BYTES, PieceWriter
from hasteward.pipelines.logs.survey import LogSurvey, LogSurveyor
from hasteward.pipelines.snapshots.ownership import read_identity
from hasteward.plugins import Engine
from hasteward.ports.context import EngineContext
from hasteward.ports.logs import LogBreak, LogSource
from hasteward.ports.repository import Repository

_LOG_IS_DAMAGED = "recovery.log_broken"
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
    `has_data` is whether the server is known to have the chain's data.
    """

    reason: str
    until: datetime
    base: str
    obstacle: str = ""
    has_data: bool = False


@dataclass(frozen=True, slots=True)
class LogsResult:
    """The result of a run.

    The repository has every commit before `until`, and `snapshot` is the last piece; they are None and "" if
    no chain goes on. `size` counts the new bytes of the log. `added` and `stored` are as in `Saved`.

    `broken` is set by the run that finds a break, and until a new chain starts. `has_crashed` means that no
    backup has followed a crash. `backup` is the selection of the backup that the caller is to make now.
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


def save_logs(
    engine: Engine, context: EngineContext, cluster: ClusterRef, repository: Repository, options: LogsOptions
) -> LogsResult:
    """Save what is new in the cluster's log, or report that the log no longer continues what was saved."""
    repository.open()
    snapshots = repository.snapshots()
    is_whole = [snapshot.id for snapshot in snapshots] != [options.last_piece]
    surveyor = LogSurveyor(engine, context, cluster, repository, snapshots, is_whole=is_whole)
    survey = surveyor.survey(options.selection, options.may_contain)
    if not context.approve(_plan(cluster, survey)):
        return LogsResult(dry_run=True)

    chain = survey.chain
    # Identifiers that could not be read this time must not get lost.
    known = chain.last_snapshot.identifiers if chain and not survey.broken else {}
    tags = SnapshotTags(
        engine="",
        cluster="",
        namespace="",
        type=SnapshotType.LOGS,
        run=context.run.id,
        identity=to_tag({**known, **survey.identifiers}),
        subject=str(cluster),
        zone=context.run.zone,
        schedule=text_tag(options.schedule),
    )
    writer = PieceWriter(context, repository, data_path(cluster, "logs"), tags, options.piece_bytes)
    result = _LogRun(engine, context, cluster, options, surveyor, writer).perform(survey)
    return replace(
        result,
        pieces=len(writer.saved),
        size=writer.new_bytes,
        added=sum(saved.added for _, saved in writer.saved),
        stored=sum(saved.stored or 0 for _, saved in writer.saved),
    )


def _plan(cluster: ClusterRef, survey: LogSurvey) -> Plan:
    steps = []
    if survey.chain and survey.broken:
        until = format_moment(survey.chain.until)
        steps.append(Step(f"report that the saved logs end at {until}: {survey.broken.reason}"))
    elif survey.chain:
        saved = survey.chain.last.range
        steps.append(Step(f"save what the log has after position {saved.end} of {saved.file}"))
    if survey.newer:
        steps.append(Step(f"save the log that follows the backup of {format_moment(survey.newer.base.time)}"))
    return Plan(f"save the logs of {cluster}", tuple(steps), notes=("the server is only read",))


@dataclass(frozen=True, slots=True)
class _LogRun:
    """The part of a run that writes to the repository."""

    engine: Engine
    context: EngineContext
    cluster: ClusterRef
    options: LogsOptions
    surveyor: LogSurveyor
    writer: PieceWriter

    def perform(self, survey: LogSurvey) -> LogsResult:
        """Do what the survey calls for."""
        chain = survey.chain
        if chain and survey.broken:
            return self._answer_break(survey, chain, survey.broken)
        if chain and survey.source:
            try:
                return self._continue(survey, chain, survey.source)
            except Refused as refusal:
                if refusal.code != _LOG_IS_DAMAGED:
                    raise
                self.surveyor.require_whole_listing()
                return self._answer_break(survey, chain, LogBreak(refusal.message, has_data=True))
        return self._begin(survey, survey.newer) if survey.newer else LogsResult()

    def _continue(self, survey: LogSurvey, chain: LogChain, source: LogSource) -> LogsResult:
        """Extend the chain to the end of the log, and take a newer backup as its base."""
        newer = survey.newer
        if newer and newer.source.member != source.member:
            # The chain follows the backups to their member. Both logs reach the backup, so there is no hole.
            self.writer.catch_up(source, chain.last)
            return self._begin(survey, newer)
        seen = _newest_run(survey) or chain.last.seen
        if newer:
            # `seen` changes with the base, so that the next run finds the backup if this one is killed.
            last = self.writer.catch_up(source, chain.last)
            last = self.writer.name_base(source, replace(last, seen=seen), newer.base)
        else:
            last = self.writer.catch_up(source, replace(chain.last, seen=seen))
        now = self.context.clock.now()
        is_stale = abs(now - chain.last_snapshot.time) >= RENEWAL - _SLACK
        if not self.writer.saved and (is_stale or seen != chain.last.seen or chain.open_break):
            last = self.writer.renew(source, last)
        result = self._result(source, last, chain.last_snapshot.id)
        if last.crash and self.options.may_back_up:
            self.surveyor.require_whole_listing()
            # A failed backup leaves no trace, so only the first piece of each hour tries again.
            is_turn = not chain.last.crash or (
                self.writer.saved and now.hour != chain.last_snapshot.time.hour
            )
            if is_turn and follow_up.may_help(survey.backups, chain, now):
                return replace(result, backup=self._selection(chain))
        return result

    def _begin(self, survey: LogSurvey, first: FoundBase) -> LogsResult:
        """Start a new chain from a backup."""
        # A copy may still have chains that were pruned here, so the numbers do not begin at 1 again.
        first_number = int(first.base.time.timestamp())
        number = max((chain.id.number + 1 for chain in self.surveyor.chains), default=first_number)
        last = self.writer.begin(
            first.source, ChainId(number, first.base.run), first.base, _newest_run(survey)
        )
        return self._result(first.source, last, "")

    def _result(self, source: LogSource, last: LogPiece, earlier_snapshot: str) -> LogsResult:
        snapshot = self.writer.saved[-1][1].snapshot_id if self.writer.saved else earlier_snapshot
        return LogsResult(source.member, source.until, snapshot, has_crashed=bool(last.crash))

    def _answer_break(self, survey: LogSurvey, chain: LogChain, broken: LogBreak) -> LogsResult:
        """Record the break, and start a new chain if a backup allows that."""
        base = chain.base_of_end(self.surveyor.listing)
        report = BrokenChain(broken.reason, chain.until, base.snapshot.id if base else "", survey.obstacle)
        is_own = chain.is_of(survey.identifiers)
        is_recorded = bool(chain.own_break if is_own else chain.open_break)
        if survey.newer and (restarted := self._begin_if_readable(survey, survey.newer)):
            if is_recorded:
                return restarted
            if is_own:
                self._record(BreakRecord(chain.id, broken.reason))
                return replace(restarted, broken=report)
            # The other server may be alive, and only have the same name.
            text = f"the earlier logs end at {format_moment(chain.until)}: {broken.reason}"
            self.context.reporter.emit(Warned("logs.new_chain", text))
            return restarted

        has_data = survey.source is not None and follow_up.has_data_of(
            chain,
            broken,
            survey.source,
            read_identity(self.engine, self.context, self.cluster),
            self.surveyor.listing,
        )
        is_worthwhile = follow_up.may_help(survey.backups, chain, self.context.clock.now())
        backs_up = self.options.may_back_up and has_data and is_worthwhile
        if backs_up or not is_recorded:
            self._record(BreakRecord(chain.id, broken.reason, tries_backup=backs_up))
        backup = self._selection(chain) if backs_up else None
        return LogsResult(broken=replace(report, has_data=has_data), backup=backup)

    def _begin_if_readable(self, survey: LogSurvey, first: FoundBase) -> LogsResult | None:
        """Start a new chain. Return None if the damage that has ended the old one follows this backup too."""
        try:
            return self._begin(survey, first)
        except Refused as refusal:
            if refusal.code != _LOG_IS_DAMAGED:
                raise
            return None

    def _record(self, record: BreakRecord) -> None:
        self.writer.record_break(replace(record, reason=truncate_text(record.reason, _MAX_REASON_BYTES)))

    def _selection(self, chain: LogChain) -> Selection:
        return follow_up.base_selection(chain, self.surveyor.listing, self.options.selection)


def _newest_run(survey: LogSurvey) -> str:
    """Return the run of the server's newest backup, or "" if none is listed."""
    return survey.backups[0].snapshot.tags.run if survey.backups else ""
