"""Plays the moves of a history on a site, and keeps the truth up to date."""

from __future__ import annotations

import itertools
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta

from .evidence import PROMOTIONS, Evidence
from .moves import Move, Variant
from .sites import FIRST_DATABASES, WIKI, Commit, LogsAnswer, Restore, RestoreAnswer, Site
from .truth import Data, Kind, Truth

#: The log job makes at most one backup in this time.
_PAUSE = timedelta(hours=1)
_PERIODS = {Move.HOURS: timedelta(hours=2), Move.DAYS: timedelta(days=12)}
_RESTORES = {
    Move.RESTORE: Restore(),
    Move.RECOVER: Restore(at_latest=True),
    Move.RECOVER_FROM_COPY: Restore(at_latest=True, from_copy=True),
}
#: After one of these, a server may lack what was saved, or a repository what it had.
LOSSES = frozenset(
    {
        Move.DAMAGE,
        Move.RETURN,
        Move.LOSSY_FAILOVER,
        Move.OLDER_FILES,
        Move.OLDER_FILES_WITHOUT_LOGS,
        Move.EMPTY,
        Move.EMPTY_TABLES,
        Move.INSTALLED,
        Move.USE_COPY,
    }
)


@dataclass
class Machine:
    """The truth about one server.

    `files` is what the copy of its data directory holds, and `before_restore` what an undo brings back.
    `of_replica` is what its replica holds, if that is cut off.
    """

    data: Data = field(default_factory=Data)
    number: int = field(default_factory=itertools.count().__next__)
    is_damaged: bool = False
    has_backup: bool = False
    files: Data | None = None
    before_restore: Data | None = None
    of_replica: Data | None = None


class Life:
    """`answers` has all that hasteward has answered, and `faults` the rules that it has broken."""

    def __init__(self, site: Site) -> None:
        self.site = site
        self.truth = Truth(site.variant.has_identifier, has_timelines=site.variant is Variant.POSTGRESQL)
        self.moves: list[Move] = []
        self.answers: list[tuple[str, object]] = []
        self.faults: list[str] = []
        self.primary = Machine()
        self._standby: Machine | None = None
        self._can_fail_back = False
        self._numbers = itertools.count(1)
        #: whether a backup has found the damage, and whether the rows of that table were given up since
        self._has_unread_notes = False
        self.are_notes_given_up = False
        self._evidence = Evidence(site.variant)
        self._is_recovered = False
        self._has_asked_for_latest = False
        self._pause_ends: datetime | None = None
        self._install()

    @property
    def is_calm(self) -> bool:
        """Whether the history has neither a loss nor a fork, nor what cannot be told from a fork."""
        return LOSSES.isdisjoint(self.moves) and not self._evidence.mimics_fork

    @property
    def is_ordinary(self) -> bool:
        """Whether the history is calm, and there was evidence of that at all times."""
        return self.is_calm and self._evidence.is_complete

    def note[Answer](self, question: object, answer: Answer) -> Answer:
        self.answers.append((str(question), answer))
        return answer

    def allows(self, move: Move) -> bool:
        """Return whether the move is possible now."""
        primary = self.primary
        has_data = bool(primary.data.commits)
        is_sound = not primary.is_damaged
        has_backup = self.truth.newest(Kind.WHOLE_BACKUP) is not None
        has_logs = self.truth.newest(Kind.LOGS) is not None
        copied = {saved.kind for saved in self.truth.copied}
        conditions = {
            Move.SHOP: has_data,
            Move.BLOG: has_data,
            Move.WIKI: has_data,
            Move.PARTIAL: has_data,
            Move.NAMED: has_data and Move.DAMAGE not in self.moves,
            Move.SECOND_JOB: any(commit.database == WIKI for commit in primary.data.commits),
            Move.RESTORE_BACKUP: has_logs and not has_data,
            # PostgreSQL's log job makes base backups of its own.
            Move.LOGS: has_backup or self.site.variant is Variant.POSTGRESQL,
            Move.DAMAGE: has_data and has_backup and {Move.DAMAGE, Move.NAMED}.isdisjoint(self.moves),
            Move.EXCLUDE: self._has_unread_notes and Move.EXCLUDE not in self.moves,
            Move.FAILOVER: has_data and is_sound,
            Move.CUT_OFF: has_data and primary.of_replica is None,
            Move.LOSSY_FAILOVER: primary.of_replica is not None,
            Move.FAILBACK: self._can_fail_back and is_sound,
            Move.RETURN: self._standby is not None,
            Move.SAVE_FILES: has_data and is_sound,
            Move.OLDER_FILES: primary.files is not None,
            Move.OLDER_FILES_WITHOUT_LOGS: primary.files is not None,
            Move.EMPTY: has_backup,
            Move.EMPTY_TABLES: has_backup,
            Move.INSTALLED: has_backup,
            Move.RESTORE: has_backup and is_sound,
            # Without a loss, the server's own log would only lead to what the server has already.
            Move.RECOVER: has_logs and is_sound and not LOSSES.isdisjoint(self.moves),
            Move.RECOVER_FROM_COPY: Kind.LOGS in copied and not has_data,
            Move.UNDO: primary.before_restore is not None and is_sound,
            Move.COPY: has_backup,
            Move.USE_COPY: Kind.WHOLE_BACKUP in copied,
            Move.PRUNE: has_backup,
        }
        return move in self.site.variant.moves and conditions.get(move, True)

    def play(self, move: Move) -> None:  # noqa: C901, PLR0912  one case for each kind of move
        assert self.allows(move), f"{move} is not possible after: {' '.join(self.moves)}"
        self.moves.append(move)
        self._evidence.note_move(move)
        self.truth.server = self.primary.number
        if move in LOSSES | PROMOTIONS | {Move.RESTORE, Move.RESTORE_BACKUP, Move.UNDO}:
            self._is_recovered = False
        match move:
            case Move.SHOP | Move.BLOG | Move.WIKI:
                self._write(move.value)
            case Move.BACKUP:
                self._back_up()
            case Move.PARTIAL:
                self._back_up(("blog",))
            case Move.NAMED:
                self._back_up(FIRST_DATABASES)
            case Move.SECOND_JOB:
                self._back_up((WIKI,), job="second")
            case Move.LOGS:
                self._save_logs()
            case Move.HOURS | Move.DAYS:
                self.site.wait(_PERIODS[move])
            case Move.RESTORE | Move.RECOVER | Move.RECOVER_FROM_COPY:
                self._restore(_RESTORES[move])
            case Move.RESTORE_BACKUP:
                self._restore_backup()
            case Move.UNDO:
                self._undo()
            case Move.EXCLUDE:
                self.site.exclude_notes()
                self.are_notes_given_up = True
            case Move.COPY | Move.USE_COPY | Move.PRUNE:
                self._tend_repository(move)
            case Move.FAILOVER | Move.LOSSY_FAILOVER | Move.FAILBACK | Move.RETURN:
                self._change_primary(move)
            case Move.EMPTY | Move.EMPTY_TABLES | Move.INSTALLED:
                self._replace_servers(move)
            case _:
                self._befall_server(move)

    def _install(self) -> None:
        self.site.primary.create_tables()
        self.site.primary.write_notes()
        for database in FIRST_DATABASES:
            self._write(database)

    def _write(self, database: str) -> None:
        commit = Commit(next(self._numbers), database)
        self.site.primary.write(commit)
        data = self.primary.data
        self.primary.data = replace(data, commits=data.commits | {commit})

    def _befall_server(self, move: Move) -> None:
        server, machine = self.site.primary, self.primary
        match move:
            case Move.DAMAGE:
                server.damage_notes()
                machine.is_damaged = True
            case Move.RESTART:
                server.restart()
            case Move.CRASH:
                server.crash()
            case Move.RESET:
                server.reset_log()
                self._can_fail_back = False
            case Move.PURGE:
                server.purge_log()
                self._can_fail_back = False
            case Move.CUT_OFF:
                server.cut_off_replica()
                machine.of_replica = machine.data
            case Move.SAVE_FILES:
                server.save_files()
                machine.files = machine.data
            case _:
                assert machine.files
                server.put_files_back(with_logs=move is Move.OLDER_FILES)
                self.primary = replace(
                    machine, data=machine.files, is_damaged=False, before_restore=None, of_replica=None
                )
                self._can_fail_back = False

    def _change_primary(self, move: Move) -> None:
        former = self.primary
        of_replica = former.of_replica
        former.before_restore = former.of_replica = None
        self._can_fail_back = move in PROMOTIONS
        match move:
            case Move.FAILOVER:
                self.site.fail_over()
                self.primary, self._standby = Machine(former.data), former
            case Move.LOSSY_FAILOVER:
                assert of_replica
                self.site.fail_over(is_behind=True)
                self.primary, self._standby = Machine(of_replica), former
            case Move.FAILBACK:
                assert self._standby
                self.site.fail_back()
                self.primary, self._standby = replace(self._standby, data=former.data), former
            case _:
                assert self._standby
                self.site.swap_servers()
                self.primary, self._standby = self._standby, former
        if move in PROMOTIONS:
            self.truth.note_promotion(self.site.primary.gtids())

    def _replace_servers(self, move: Move) -> None:
        self.site.replace_servers()
        self.primary, self._standby = Machine(), None
        self._can_fail_back = False
        if move is Move.EMPTY_TABLES:
            self.site.primary.create_tables()
        elif move is Move.INSTALLED:
            self._install()

    def _tend_repository(self, move: Move) -> None:
        match move:
            case Move.COPY:
                self.site.copy()
                self.truth.note_copy()
            case Move.USE_COPY:
                self.site.use_copy()
                self.truth.note_use_of_copy()
            case _:
                self.site.prune()
                self.truth.note_prune(self.site.now())

    def _back_up(self, databases: tuple[str, ...] = (), job: str = "") -> None:
        answer = self.note(self.moves[-1], self.site.back_up(databases, job))
        if answer.is_saved:
            self._note_saved(Kind.PARTIAL_BACKUP if databases else Kind.WHOLE_BACKUP, databases)
        elif self.primary.data.commits:
            self.faults.append("a backup of a server with data is refused")
        if answer.reports_fork and self.is_calm:
            self.faults.append("a backup reports a fork, although there is none")

    def _note_saved(self, kind: Kind, databases: tuple[str, ...] = ()) -> None:
        data, gtids = self.primary.data, self.site.primary.gtids()
        self.truth.note_look(data, gtids, by=kind)
        self.truth.note_saved(kind, self.site.now(), data, gtids, databases)
        if kind is not Kind.LOGS:
            self._evidence.note_backup()
        if kind is Kind.PARTIAL_BACKUP and not self.primary.has_backup:
            self._evidence.note_only_partial_backup()
        if kind is Kind.WHOLE_BACKUP:
            self.primary.has_backup = True
            self._has_unread_notes |= self.primary.is_damaged

    def _save_logs(self) -> None:
        answer = self.note(Move.LOGS, self.site.save_logs())
        if answer.reports_break:
            self.truth.note_look(self.primary.data, self.site.primary.gtids(), by=None)
        self._judge_log_job(answer)
        if answer.has_backed_up:
            self._note_saved(Kind.WHOLE_BACKUP)
        if answer.has_backed_up or (answer.has_base_backup and answer.reports_break):
            self._pause_ends = self.site.now() + _PAUSE
        self._evidence.note_log_run()
        if answer.is_saved:
            self._note_saved(Kind.LOGS)
            self._evidence.note_piece()
            self._is_recovered = self._has_asked_for_latest = False

    def _judge_log_job(self, answer: LogsAnswer) -> None:
        """The job goes on by itself if there is evidence that it may, and never hides a loss by a backup."""
        last_piece = self.truth.newest(Kind.LOGS)
        if last_piece is None:
            return
        is_pausing = self._pause_ends is not None and self.site.now() < self._pause_ends
        # Without GTIDs, the stand-in's backups may have commits that the recovered logs lack.
        is_recovered = self._is_recovered and (self.site.variant.has_gtids or Move.FAILBACK not in self.moves)
        has_evidence = is_recovered or (self.is_calm and not self._evidence.is_missing)
        if has_evidence and not is_pausing and not answer.is_saved:
            self.faults.append(
                "the log job stops, although there is evidence that the server has all commits"
            )
        lost = self.primary.data.lacks(last_piece.data.commits)
        # After a crash or an undo, it backs up a server whose own chain goes on, perhaps from a new backup.
        newest = self.truth.newest(Kind.WHOLE_BACKUP, Kind.LOGS)
        is_hidden_already = newest is not None and newest.data.lacks(lost)
        # A base backup may follow a dump of any size, as a chain of binary logs may begin with one.
        last = self.truth.saved[-1]
        follows_dump = last.kind is not Kind.LOGS and (
            last.is_excused or not self.primary.data.lacks(last.data.commits)
        )
        backs_up = answer.has_backed_up or (answer.has_base_backup and not follows_dump)
        hides_loss = lost and backs_up and answer.reports_break and not is_hidden_already
        if hides_loss and not (last_piece.is_excused or self._has_asked_for_latest):
            self.faults.append(f"the log job backs up a server that lacks the saved {sorted(lost)}")

    def _restore_backup(self) -> None:
        answer = self._restore(Restore())
        if answer.must_choose:
            dump = answer.advice[1].restore
            if self._restore(dump).must_choose:
                self.faults.append(f"the printed {dump} is refused again")

    def _restore(self, restore: Restore) -> RestoreAnswer:
        answer = self.note(restore, self.site.restore(restore))
        self._note_restore(restore, answer)
        return answer

    def _note_restore(self, restore: Restore, answer: RestoreAnswer) -> None:
        machine = self.primary
        if answer.is_refused:
            # A server with data refuses the backups of another, even of the primary that it has replicated.
            if self.is_calm and machine.has_backup:
                self.faults.append(f"{restore} is refused without a loss or a fork: {answer.error}")
            return
        before = machine.data
        machine.before_restore = machine.data if machine.data.commits else None
        machine.data = self.truth.after_restore(machine.data, answer.commits)
        self.are_notes_given_up |= not answer.has_notes
        last_piece = self.truth.newest(Kind.LOGS)
        has_last_piece = last_piece is not None and last_piece.data.commits <= answer.commits
        is_current = (
            not restore.from_copy or self.truth.newest(Kind.WHOLE_BACKUP, Kind.LOGS) in self.truth.copied
        )
        # A server that lacks nothing is recovered from its own log, which proves nothing about the saved one.
        was_lacking = last_piece is not None and not last_piece.data.commits <= before.commits
        self._is_recovered = restore.at_latest and has_last_piece and is_current and was_lacking
        # The job may go on after a newer backup has taken the place of the logs. Restores must name them.
        self._has_asked_for_latest |= restore.at_latest

    def _undo(self) -> None:
        machine = self.primary
        assert machine.before_restore
        self.site.undo()
        machine.data = machine.data.replaced_by(machine.before_restore.commits)
        machine.before_restore = None
