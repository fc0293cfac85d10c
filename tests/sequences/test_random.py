"""Random sequences do no harm. The output of a failed test has its moves as commands."""

from __future__ import annotations

import itertools
import os
import time
from collections.abc import Sequence
from pathlib import Path

import hypothesis
import pytest
import sweeps
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, rule, run_state_machine_as_test

from . import moves
from .game import Game
from .targets import Target

pytestmark = [pytest.mark.servers, pytest.mark.wide]

KINDS = ("postgres", "mariadb", "files")
#: of the long test, for all kinds together
MINUTES = float(os.environ.get("SEQUENCE_MINUTES", "9"))
TURNS = 20
#: Hypothesis mixes larger numbers with constants from the source, and a seed would not outlast a commit
PERCENT = st.sampled_from(range(100))


class Harm(BaseException):
    """Passes through Hypothesis, which would play a failed sequence again."""


class Machine(RuleBasedStateMachine):
    """One rule for all moves, because Hypothesis cannot weigh rules. `Game` has each move judged."""

    def __init__(self, game: Game) -> None:
        super().__init__()
        self.game = game

    @initialize(number=PERCENT)
    def skip_the_simplest_example(self, number: int) -> None:
        """It comes first with every seed, and repeats one move."""
        hypothesis.assume(number)

    @rule(data=st.data())
    def turn(self, data: st.DataObject) -> None:
        def pick(options: Sequence[moves.T]) -> moves.T:
            return options[data.draw(PERCENT) * len(options) // 100]

        try:
            moves.turn(self.game, pick)
        except Exception as error:
            raise Harm(error) from error


def walk(target: Target, folder: Path, seed: int) -> None:
    print(f"# {target.kind}, SEED={seed}")
    game = Game(target, folder)
    settings = hypothesis.settings(
        max_examples=1,
        stateful_step_count=TURNS + 1,
        phases=[hypothesis.Phase.generate],
        database=None,
        suppress_health_check=list(hypothesis.HealthCheck),
    )
    with game.troubles:
        moves.opening(game)
        machine = hypothesis.seed(f"{target.kind} {seed}")(lambda: Machine(game))
        run_state_machine_as_test(machine, settings=settings)
        game.restore_every_backup()


@pytest.mark.timeout(1800)
@pytest.mark.parametrize(("kind", "seed"), [("postgres", 106), ("mariadb", 105), ("files", 105)])
def test_a_seeded_sequence_does_no_harm(target: Target, seed: int, folder: Path) -> None:
    """Together these seeds play every command. Other weights need other seeds: see `pytest -s`."""
    walk(target, folder, seed)


@pytest.mark.long
@pytest.mark.timeout(60 * MINUTES + 1800)
@pytest.mark.parametrize("kind", KINDS)
def test_new_sequences_do_no_harm(target: Target, folder: Path, capsys: pytest.CaptureFixture[str]) -> None:
    end = time.monotonic() + 60 * MINUTES / len(KINDS)
    for seed in itertools.count(sweeps.SEED):
        walk(target, folder / str(seed), seed)
        if time.monotonic() > end:
            break
        capsys.readouterr()  # a failure shows only its own moves
