"""The moves with ``--at``, for a MariaDB with a binary log."""

from __future__ import annotations

from . import moves
from .game import Game
from .model import Command
from tests.engines.sql.mysql.support.binlog_kit import moment


def note_moment(game: Game) -> None:
    """The log has whole seconds, so this waits for the next."""
    game.model.moments[moment()] = game.model.state


def recovery(game: Game, pick: moves.Pick) -> Command:
    """Everything, one database or a copy, as it was at one of the last moments."""
    database = pick(["shop", "blog"])
    commands = {moves.RESTORE: 2, moves.restore_of(game, database): 3, moves.copy_of(database): 1}
    at = pick(list(game.model.moments)[-4:])
    return moves.plus(pick(moves.weighted(commands)), f"--at {at}")


def turn(game: Game, pick: moves.Pick) -> None:
    """An ordinary turn, or an accident and a recovery."""
    is_settled = all(swap.run.status == 0 for swap in game.model.swaps[-1:])
    # most moments after a kill are refused, and would crowd out the others
    if is_settled or pick([True, False, False, False]):
        note_moment(game)
    moves.turn(game, pick, pick([moves.next_command, recovery, recovery]))
