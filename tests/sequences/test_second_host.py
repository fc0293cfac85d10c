"""A prune from a second host, with the commands of the first host between two of its steps."""

from __future__ import annotations

from pathlib import Path

import pytest

from . import moves
from .game import Game
from .model import Command
from .moves import BACKUP, PRUNE_TO_ONE
from .targets import Target

pytestmark = [pytest.mark.servers, pytest.mark.timeout(900)]


@pytest.mark.parametrize("kind", ["files"])
@pytest.mark.parametrize(
    ("meanwhile", "kill"),
    [
        pytest.param((BACKUP, PRUNE_TO_ONE), False, id="a backup and a second prune"),
        pytest.param((Command("verify"),), True, id="killed", marks=pytest.mark.long),
    ],
)
def test_an_unfinished_prune_disturbs_no_other_host(
    target: Target, folder: Path, meanwhile: tuple[Command, ...], kill: bool
) -> None:
    game = Game(target, folder)
    with game.troubles:
        moves.opening(game)
        game.play(BACKUP)

        prune = moves.prune_from_second_host(game, meanwhile, kill=kill)

        assert prune.disturbed, "it was not stopped between its steps"
        assert kill or prune.run.status == 0
        assert len(game.model.backups) == 1
        game.restore_every_backup()
