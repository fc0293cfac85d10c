"""Sequences that once did harm. The rules judge them; an assertion here shows that the moment was met."""

from __future__ import annotations

import itertools
import re
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from . import moves, nights
from .game import Game, Pause
from .model import KEEP_LAST, Command, State, within
from .moves import BACKUP, PRUNE_TO_ONE, RESTORE, UNDO, of_cluster, restore_of
from .targets import Target

pytestmark = [pytest.mark.servers, pytest.mark.timeout(900)]


def on(*kinds: str, long: tuple[str, ...] = ()) -> pytest.MarkDecorator:
    slow = [pytest.param(kind, marks=pytest.mark.long) for kind in long]
    return pytest.mark.parametrize("kind", [*kinds, *slow])


@pytest.fixture
def game(target: Target, folder: Path) -> Iterator[Game]:
    game = Game(target, folder)
    with game.troubles:
        moves.opening(game)
        yield game


@pytest.fixture
def scheduled(target: Target, folder: Path) -> Iterator[nights.ScheduledGame]:
    game = nights.ScheduledGame(target, folder)
    with game.troubles:
        nights.opening(game)
        yield game


@on("postgres")
def test_a_database_does_not_drop_out_of_the_nightly_backup(scheduled: nights.ScheduledGame) -> None:
    scheduled.hidden = "blog"
    for move in (nights.night, nights.prune, nights.accept):
        move(scheduled)
    assert scheduled.statuses == [0, 20, 20, 0]


@on(long=("postgres",))
def test_a_gap_that_comes_back_is_not_accepted(scheduled: nights.ScheduledGame) -> None:
    scheduled.hidden = "blog"
    nights.night(scheduled)
    nights.accept(scheduled)
    for scheduled.hidden in ("blog", "", "blog"):
        nights.night(scheduled)
    nights.exclude_or_include(scheduled)
    nights.night(scheduled)
    assert scheduled.statuses == [0, 20, 0, 0, 0, 20, 20, 0]


@on(long=("files", "postgres", "mariadb"))
def test_wiped_data_does_not_become_usual(scheduled: nights.ScheduledGame) -> None:
    nights.wipe(scheduled)
    for move in (*[nights.night] * 5, nights.prune, nights.accept):
        move(scheduled)
    assert scheduled.statuses == [0, *[20] * 6, 0]


@on(long=("files",))
def test_a_folder_that_moves_behind_a_symlink_is_missed(scheduled: nights.ScheduledGame) -> None:
    scheduled.hidden, scheduled.hides_by_moving = "blog", True
    nights.night(scheduled)
    nights.prune(scheduled)
    assert scheduled.statuses == [0, 20, 20]


@on(long=("files",))
def test_a_volume_is_missed_until_it_is_mounted_again(scheduled: nights.ScheduledGame) -> None:
    moves.load_by_hand(scheduled, "spare")
    scheduled.hides_by_moving = True
    for scheduled.hidden in ("", "spare", "spare", ""):
        nights.night(scheduled)
    nights.prune(scheduled)
    assert scheduled.statuses == [0, 0, 20, 20, 0, 0]


@on(long=("files", "mariadb", "postgres"))
def test_the_last_copy_of_a_dropped_database_stays_for_30_days(scheduled: nights.ScheduledGame) -> None:
    (last_copy,) = scheduled.model.backups
    moves.drop(scheduled, "blog")
    nights.night(scheduled)
    nights.skip_days(scheduled, 28)
    nights.night(scheduled)
    scheduled.play(PRUNE_TO_ONE)
    nights.skip_days(scheduled, 2)
    scheduled.play(PRUNE_TO_ONE)
    assert last_copy not in scheduled.model.backups


@on(long=("postgres", "mariadb", "files"))
def test_the_last_copy_of_a_shrunken_database_outlasts_later_backups(game: Game) -> None:
    moves.shrink(game, "blog")
    for command in (BACKUP, BACKUP, PRUNE_TO_ONE, BACKUP, PRUNE_TO_ONE):
        game.play(command)
    first = next(iter(game.model.backups.values()))
    assert first.loss_seen_by


@on(long=("postgres", "mariadb"))
def test_undo_and_discard_leave_the_other_cluster_of_a_server_alone(game: Game) -> None:
    game.play(of_cluster(BACKUP, "blog"))
    moves.write(game)
    game.play(of_cluster(RESTORE, "blog"))
    game.play(restore_of(game, "shop"))
    moves.write(game)
    assert game.play(of_cluster(UNDO, "blog")).changed
    assert game.play(Command("discard --yes", cluster="blog")).run.status == 0
    assert [name.rpartition("_")[2] for name in moves.kept(game)] == ["shop"]


@on(long=("files",))
def test_what_was_written_to_a_replaced_file_is_not_discarded(game: Game) -> None:
    moves.hold_transaction(game, "shop")
    game.play(Command("restore --yes --force"))
    assert game.model.written_late
    game.play(Command("discard --yes"))


@on(long=("files",))
@pytest.mark.parametrize("place", ["shop", "shop/notes"])
def test_nothing_is_changed_behind_a_symlink(game: Game, place: str) -> None:
    moves.move_behind_link(game, "shop")
    for command in (restore_of(game, place), UNDO, RESTORE, Command("discard --yes")):
        game.play(command)
    assert moves.kept(game) == []


@on(long=("mariadb", "postgres"))
def test_a_backup_is_of_one_moment_while_the_application_writes(game: Game) -> None:
    """The opening has written in the middle of its dump, as it does in every random sequence."""
    assert game.play(RESTORE).run.status == 0


@on("mariadb", long=("postgres",))
def test_a_database_that_was_loaded_by_hand_after_a_kill_stays(game: Game) -> None:
    moves.drop(game, "shop")
    before = game.model.state
    loading = Pause(when=lambda state: any(row.table == "orders" for row in state - before), kill=True)
    assert game.play(restore_of(game, "shop"), loading).run.status == -9
    moves.load_by_hand(game, "shop")
    assert game.play(moves.copy_of("blog")).run.status == 0


@on(long=("mariadb",))
def test_an_undo_does_not_call_a_schema_gone_that_others_have_filled(game: Game) -> None:
    moves.drop(game, "shop")
    assert game.play(restore_of(game, "shop")).run.status == 0

    undo = game.play(UNDO, Pause(when=game.differs, meanwhile=lambda: moves.load_by_hand(game, "shop")))

    assert undo.run.status == 0
    assert undo.run.data["undone"][0].startswith("schema shop stays")


@on(long=("postgres", "mariadb", "files"))
def test_undo_does_not_go_back_to_an_older_restore(game: Game) -> None:
    assert game.play(restore_of(game, "shop")).run.status == 0
    moves.write(game)
    assert game.play(moves.plus(restore_of(game, "blog"), "--no-keep-old")).run.status == 0
    assert game.play(UNDO).run.status == 21


@on(long=("files", "postgres", "mariadb"))
def test_a_token_dies_with_the_next_restore(game: Game) -> None:
    planned = game.play(moves.dry_run(RESTORE))
    assert game.play(RESTORE).run.status == 0
    moves.write(game)
    assert game.play(moves.confirmation(planned)).run.status == 21


@on(long=("mariadb", "postgres"))
@pytest.mark.timeout(1800)
@pytest.mark.parametrize("move", [moves.migrate, moves.write])
def test_others_act_before_each_command_of_a_backup(game: Game, move: Callable[[Game, str], None]) -> None:
    for at in itertools.count():
        backup = game.play(BACKUP, Pause(at, meanwhile=lambda: move(game, "shop")))
        assert backup.run.status == 0
        if not backup.disturbed:
            break
    game.restore_every_backup()


@on(long=("mariadb", "postgres"))
@pytest.mark.parametrize("table", ["notes", "postings"])
def test_a_dropped_table_comes_back_and_is_undone(game: Game, table: str) -> None:
    restore = game.play(moves.after_drop_of(game, table))
    assert restore.run.status == 0
    moves.write(game)
    assert game.play(UNDO).changed >= restore.changed != set()


@on(long=("files",))
def test_a_backup_from_the_future_is_not_the_latest(game: Game) -> None:
    moves.set_clock(game, "+1 year")
    game.play(BACKUP)
    moves.write(game)
    game.play(BACKUP)
    assert game.play(RESTORE).run.status == 0


@on(long=("files",))
def test_prune_by_hand_keeps_what_the_job_keeps(game: Game) -> None:
    for _ in range(KEEP_LAST):
        game.play(BACKUP)
    assert game.play(Command("prune")).run.status == 0


@on(long=("files",))
def test_sqlite_in_a_read_only_folder_is_restored(game: Game) -> None:
    for way in (0, 1):
        moves.revoke(game, "blog")
        assert game.play(BACKUP, way=way).run.status == 0
    game.restore_every_backup()


@on(long=("mariadb", "postgres", "files"))
def test_undoing_an_undo_leaves_no_empty_database(game: Game) -> None:
    game.play(restore_of(game, "blog"))
    moves.drop(game, "blog")
    undo = game.play(UNDO)
    assert game.play(Command(f"undo {undo.run.id} --yes")).changed == undo.changed != set()


@on("files", long=("postgres", "mariadb"))
@pytest.mark.parametrize("is_missing", [False, pytest.param(True, marks=pytest.mark.long)])
def test_undo_goes_back_through_killed_tries(game: Game, is_missing: bool) -> None:
    (moves.drop if is_missing else moves.write)(game, "shop")
    before = within(game.model.state, ["shop"])

    def has_restored_rows(state: State) -> bool:
        rows = within(state, ["shop"])
        return rows != before and any(row.table for row in rows)

    first = game.play(RESTORE, Pause(when=has_restored_rows, kill=True))
    moves.write(game, "shop")
    assert game.play(RESTORE, Pause(3, kill=True)).run.status == first.run.status == -9
    last = game.play(RESTORE)

    undo = game.play(Command(f"undo {last.run.id} --yes"))

    assert (undo.run.status, undo.run.data["tries"]) == (0, [first.run.id])


@on(long=("mariadb",))
@pytest.mark.sweep(3)
@pytest.mark.parametrize("at", range(0, 63, 3))
def test_a_database_is_dropped_while_a_killed_swap_is_undone(game: Game, at: int) -> None:
    assert game.play(RESTORE, Pause(when=game.differs, kill=True)).run.status == -9
    assert game.play(UNDO, Pause(at, meanwhile=lambda: moves.drop(game, "shop"))).disturbed
    assert game.play(RESTORE).run.status == 0


@on(long=("postgres", "mariadb", "files"))
@pytest.mark.sweep(4)
@pytest.mark.parametrize("move", [moves.drop, moves.load_by_hand, moves.write])
@pytest.mark.parametrize("kill", [False, True])
def test_others_act_as_soon_as_a_swap_shows(
    game: Game, move: Callable[[Game, str], None], kill: bool
) -> None:
    for command in (RESTORE, UNDO):
        swapping = Pause(when=game.differs, meanwhile=lambda: move(game, "shop"), kill=kill)
        game.play(command, swapping)
    game.play(UNDO)
    assert game.play(RESTORE).run.status == 0


@on("postgres", long=("mariadb",))
def test_ids_that_are_reused_after_truncate_are_never_taken_for_the_lost_rows(game: Game) -> None:
    moves.write(game)
    game.play(BACKUP)
    truncate = {
        "postgres": "TRUNCATE invoices, postings",
        "mariadb": "SET foreign_key_checks = 0; TRUNCATE invoices; TRUNCATE postings",
    }[game.target.kind]
    game.world(game.target.sql(f"{truncate}; ALTER SEQUENCE numbers RESTART", "shop"))
    moves.write(game)

    compared = game.ask("diff", "--rows", "-c", "app", "--database", "shop", *game.target.ways[0])
    assert compared.stdout.count(b"1 key may have been reused") == 2
    assert not re.search(b"next:.*--(changed|trust-key)", compared.stdout)
    for command in (moves.in_place(game, "invoices"), UNDO):
        run = game.play(command).run
        notes = " ".join(run.plan["notes"])
        assert run.status == 0
        assert re.search(r"invoices may have been reused.*\(number 1\).* 1 row of \w+.postings", notes)


@on(long=("postgres", "mariadb"))
def test_a_table_goes_back_in_place_and_no_later_write_is_lost(game: Game) -> None:
    assert game.play(moves.in_place(game, "invoices")).run.error["code"] == "restore.orphans"
    for pause in (None, Pause(when=game.differs, kill=True)):
        assert game.play(moves.in_place(game, "notes"), pause).changed
        moves.write(game)
        assert game.play(UNDO).run.status == 0
    assert game.play(moves.plus(RESTORE, "--no-keep-old")).run.status == 0
    assert game.play(Command("discard --yes")).run.status == 0


@on(long=("postgres", "mariadb"))
def test_the_undo_of_a_copied_table_keeps_what_was_written_to_the_copy(game: Game) -> None:
    assert game.play(moves.as_copy(game, "orders_a")).run.status == 0
    moves.write(game)
    assert game.play(UNDO).changed


@on(long=("files",))
def test_a_folder_that_is_restored_as_a_backup_starts_is_no_loss(game: Game) -> None:
    moves.drop(game, "shop")
    backup = game.play(BACKUP, Pause(0, meanwhile=lambda: game.play(restore_of(game, "shop"), way=1)))
    assert game.play(PRUNE_TO_ONE).run.status == 0
    assert list(game.model.backups) == [backup.run.data["snapshot"]]

    moves.drop(game, "shop")
    assert game.play(restore_of(game, "shop")).changed
