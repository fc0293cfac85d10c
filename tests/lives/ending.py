"""The end of every life: the server is lost, and the answers of hasteward are compared with the truth."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from .life import Life
from .moves import Move
from .sites import NOTES, Offer, Restore, RestoreAnswer
from .truth import Data, Kind

PLAIN = Restore()
AT_LATEST = Restore(at_latest=True)


class Ending:
    """Adds its faults to those of the life. Each restore is tried on an empty server of its own."""

    def __init__(self, life: Life) -> None:
        self._life = life
        self._site = life.site
        self._truth = life.truth
        self._answers: dict[tuple[Restore, ...], RestoreAnswer] = {}

    def check(self) -> None:
        newest_backup = self._truth.newest(Kind.WHOLE_BACKUP)
        newest_state = self._truth.newest(Kind.WHOLE_BACKUP, Kind.LOGS)
        assert newest_backup, "a history needs a backup"
        assert newest_state
        self._truth.note_expiry(self._site.now())
        if self._has_given_up_standby():
            return
        if self._life.is_calm:
            self._check_that_alerts_pass()
        suggestions = self._suggestions_for_empty_server()
        self._check_restore(PLAIN, self._truth.as_new_as(newest_backup))
        newest = self._truth.as_new_as(newest_state)
        self._check_restore(AT_LATEST, newest)
        for offer in suggestions:
            self._check_suggestion(offer, newest)

    def _check_that_alerts_pass(self) -> None:
        """Without a loss or a fork, all is well after the next scheduled backup."""
        life = self._life
        with self._site.trial():
            backup = life.note("next backup", self._site.back_up())
            logs = life.note("next logs", self._site.save_logs())
            status = life.note("next status", self._site.status())
        alerts = set(status.alerts)
        if self._has_unknown_stand_in():
            alerts.discard("logs.late")
        if not backup.is_saved or backup.reports_fork or not logs.is_saved or alerts:
            self._fault(f"an alert lasts without a loss or a fork: {backup}, {logs}, {status}")

    def _suggestions_for_empty_server(self) -> list[Offer]:
        life = self._life
        with self._site.trial():
            self._site.replace_servers()
            logs = life.note("logs of the empty server", self._site.save_logs())
            of_status = [offer for offer in self._site.status().offers if not offer.restore.table]
        life.note("status of the empty server", of_status)
        if logs.has_backed_up:
            self._fault("the log job backs up the empty server")
        if self._truth.must_have_logs() and not logs.offers:
            self._fault("the log job suggests no restore for the empty server")
        return [*logs.offers, *of_status]

    def _check_restore(self, restore: Restore, newest: list[Data]) -> None:
        """A restore brings back the newest data or names a command that does, and so for all the rest."""
        answer = self._answer(restore)
        if not self._leads_to(restore, newest):
            self._fault(
                f"{restore} gives {sorted(answer.commits)}, and names no command for the newest data,"
                f" {sorted(newest[-1].commits)} {answer.error}"
            )
        if answer.must_choose:
            self._check_choice(answer)
        elif answer.is_refused:
            has_logs = self._truth.must_have_logs() and not self._has_unknown_stand_in()
            if self._life.is_calm and (has_logs or not restore.at_latest):
                self._fault(f"{restore} is refused without a loss or a fork: {answer.error}")
        else:
            self._check_result(restore, answer)

    def _check_result(
        self, restore: Restore, answer: RestoreAnswer, named_before: Sequence[Offer] = ()
    ) -> None:
        if restore == PLAIN:
            self._check_that_no_logs_are_dropped(answer)
        left_out = self._truth.owed() - answer.commits
        for offer in (*answer.passed_over, *named_before):
            if left_out:
                left_out -= self._answer(offer.restore).commits
        if left_out and not self._has_hidden_fork():
            self._fault(f"{restore} leaves out the saved {sorted(left_out)}, and names no command for them")
        for offer in answer.passed_over:
            self._check_passed_over(restore, offer)
        if any(commit.database == "shop" for commit in answer.commits):
            self._check_notes(restore, answer)
        elif not (self._may_have_two_clusters() if answer.commits else self._may_take_empty_backup(restore)):
            self._fault(f"{restore} takes a partial or an empty backup for the whole server")

    def _check_choice(self, refusal: RestoreAnswer) -> None:
        """Both commands of the refusal work, and it was not about nothing."""
        with_logs, without, *others = refusal.advice
        for offer in refusal.advice:
            self._check_offer(PLAIN, offer)
        is_same = self._answer(with_logs.restore).commits == self._answer(without.restore).commits
        if is_same and self._life.is_ordinary and Move.RESTORE not in self._life.moves:
            self._fault(f"{PLAIN} is refused, although {with_logs.restore} has no other commits")
        answer = self._answer(with_logs.restore)
        if not answer.is_refused:
            self._check_result(with_logs.restore, answer, others)

    def _check_that_no_logs_are_dropped(self, plain: RestoreAnswer) -> None:
        recovered = self._answer(AT_LATEST).commits
        is_one_cluster = self._life.is_calm and not (
            self._has_unknown_stand_in() or self._may_have_two_clusters()
        )
        if plain.commits < recovered and is_one_cluster:
            self._fault(f"{PLAIN} drops the saved {sorted(recovered - plain.commits)}")

    def _has_hidden_fork(self) -> bool:
        """After a reset, a promoted MariaDB still reports the position of the primary that has returned."""
        is_reset = self._has_played(Move.FAILOVER, Move.RESET, Move.RETURN)
        # The replica of a new server with the old server id passes for a lagging member of the lost cluster.
        is_installed = self._has_played(Move.INSTALLED, Move.FAILOVER, Move.RETURN)
        return (is_reset or is_installed) and self._site.variant.is_mariadb

    def _has_played(self, *in_order: Move) -> bool:
        moves = iter(self._life.moves)
        return all(move in moves for move in in_order)

    def _has_given_up_standby(self) -> bool:
        """A standby that has missed a restore has only commits that a person has discarded since."""
        return self._has_played(Move.FAILBACK, Move.RESTORE, Move.RETURN)

    def _has_unknown_stand_in(self) -> bool:
        """Without GTIDs, nothing tells the stand-in of a failover from a namesake.

        Its log job then counts as late until a person retires it. If its backup is the newest, the logs of
        the first server are not taken for its own.
        """
        return Move.FAILBACK in self._life.moves and not self._site.variant.has_gtids

    def _may_take_empty_backup(self, restore: Restore) -> bool:
        """The restore must still name the data from before the empty server."""
        moves = self._life.moves
        # Backups with a new selection continue no series, and so do not count as those of a successor.
        has_new_series = Move.EXCLUDE in moves
        # Without an identifier, the logs after an empty backup pass for the cluster's, and may hold commits.
        may_replay = restore.at_latest and not self._site.variant.has_identifier
        return Move.EMPTY_TABLES in moves and (has_new_series or may_replay)

    def _may_have_two_clusters(self) -> bool:
        """A server that nothing links to the one before is another cluster. Its backups may be partial."""
        life = self._life
        # After an undo, the record of restores no longer links a replacement to the lost server.
        has_new_server = not {Move.INSTALLED, Move.FAILOVER, Move.UNDO}.isdisjoint(life.moves)
        return has_new_server and self._site.variant.has_identifier and not life.is_ordinary

    def _check_passed_over(self, restore: Restore, offer: Offer) -> None:
        if self._life.is_ordinary and not (offer.is_routine or offer.restore.databases):
            self._fault(f"{restore} warns after an ordinary life: {offer.reason}")
        if not (offer.time and offer.reason):
            self._fault(f"{restore} names {offer.restore} without a time and a reason")
        self._check_offer(restore, offer)

    def _check_offer(self, restore: Restore, offer: Offer) -> None:
        """A printed restore works, and brings back the data of the time that it was offered for."""
        answer = self._answer(offer.restore)
        if answer.is_refused:
            self._fault(f"{restore} names {offer.restore}, which is refused: {answer.error}")
        elif answer.commits and offer.time:
            if not self._truth.was_saved(answer.commits, offer.time, offer.restore.databases):
                self._fault(f"{restore} dates the data of {offer.restore} wrongly")

    def _check_notes(self, restore: Restore, answer: RestoreAnswer) -> None:
        """A restore that leaves out rows which nobody has excluded says so, and names their last backup."""
        lacks_database = any(offer.restore.databases for offer in answer.passed_over)
        if answer.is_incomplete and answer.has_notes and not lacks_database:
            self._fault(f"{restore} reports missing rows, although it has brought back all")
        if answer.has_notes or self._life.are_notes_given_up:
            return
        if not answer.is_incomplete:
            self._fault(f"{restore} succeeds without the rows of {NOTES}")
        of_table = [offer.restore for offer in answer.advice if offer.restore.table == NOTES]
        if not any(self._answer(restore, mending).has_notes for mending in of_table):
            self._fault(f"{restore} names no command that brings back the rows of {NOTES}")

    def _check_suggestion(self, offer: Offer, newest: list[Data]) -> None:
        """A suggested restore that gives older data says so, and names the command for the newest."""
        logs = self._truth.newest(Kind.LOGS)
        # A returning primary that nothing links to the logged server passes for another cluster.
        if Move.RETURN in self._life.moves and logs and self._leads_to(offer.restore, [logs.data]):
            return
        # Without GTIDs, that holds in both directions.
        if Move.RETURN in self._life.moves and not self._site.variant.has_gtids:
            return
        commits = self._answer(offer.restore).commits
        if self._answer(offer.restore).must_choose:
            self._fault(f"the suggested {offer.restore} is refused because of the saved logs")
        if not commits and Move.EXCLUDE in self._life.moves and self._may_take_empty_backup(offer.restore):
            return
        if not self._leads_to(offer.restore, newest):
            self._fault(
                f"the suggested {offer.restore} gives {sorted(commits)}, not {sorted(newest[-1].commits)}"
            )

    def _leads_to(self, restore: Restore, wanted: list[Data]) -> bool:
        """Return whether the restore, or one that its answer names, brings back the wanted commits."""
        answer = self._answer(restore)
        named = [offer.restore for offer in (*answer.passed_over, *answer.advice) if not offer.restore.table]
        if restore != PLAIN and PLAIN in named:
            # Without saved logs, ``--at latest`` refers to the plain restore, which has its own say.
            return self._leads_to(PLAIN, wanted)
        results = (self._answer(candidate).commits for candidate in (restore, *named))
        return any(data.is_within(commits) for commits in results for data in wanted)

    def _answer(self, *restores: Restore) -> RestoreAnswer:
        """Run the restores in turn on a new empty server, and return the answer of the last."""
        if restores not in self._answers:
            with self._site.trial():
                self._site.replace_servers()
                answers = [self._run(restore) for restore in restores]
            self._answers[restores] = self._life.note(f"{restores[-1]} at the end", answers[-1])
        return self._answers[restores]

    def _run(self, restore: Restore) -> RestoreAnswer:
        """A recovery from a backup that lacks a table's rows is inexact, and needs a consent."""
        answer = self._site.restore(restore)
        forced = replace(restore, force=True)
        if Move.DAMAGE in self._life.moves and Offer(forced) in answer.advice:
            return self._site.restore(forced)
        return answer

    def _fault(self, text: str) -> None:
        self._life.faults.append(text)
