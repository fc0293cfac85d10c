"""Random sequences do no harm. The output of a failed test has its moves as commands."""

from __future__ import annotations

import itertools
import os
import time
from collections.abc import Callable, Sequence
from functools import partial
from pathlib import Path

import hypothesis
import pytest
import sweeps
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, rule, run_state_machine_as_test

from . import moments, moves, nights
from .game import Game
from .targets import Target

pytestmark = pytest.mark.servers

KINDS = ("postgres", "mariadb", "files")
#: of the long test, for all kinds together
MINUTES = float(os.environ.get("SEQUENCE_MINUTES", "9"))
TURNS, NIGHTS = 20, 14
#: of the fixed seeds
SEEDED_TURNS = 16
#: Hypothesis mixes larger numbers with constants from the source, and a seed would not outlast a commit
PERCENT = st.sampled_from(range(100))


class Harm(BaseException):
    """Passes through Hypothesis, which would play a failed sequence again."""


class Machine(RuleBasedStateMachine):
    """One rule for all moves, because Hypothesis cannot weigh rules. `Game` has each move judged."""

    def __init__(self, play: Callable[[moves.Pick], None]) -> None:
        super().__init__()
        self.play = play

    @initialize(number=PERCENT)
    def skip_the_simplest_example(self, number: int) -> None:
        """It comes first with every seed, and repeats one move."""
        hypothesis.assume(number)

    @rule(data=st.data())
    def turn(self, data: st.DataObject) -> None:
        def pick(options: Sequence[moves.T]) -> moves.T:
            return options[data.draw(PERCENT) * len(options) // 100]

        try:
            self.play(pick)
        except Exception as error:
            raise Harm(error) from error


def play_turns(turn: Callable[[moves.Pick], None], seed: str, turns: int) -> None:
    settings = hypothesis.settings(
        max_examples=1,
        stateful_step_count=turns + 1,
        phases=[hypothesis.Phase.generate],
        database=None,
        suppress_health_check=list(hypothesis.HealthCheck),
    )
    run_state_machine_as_test(hypothesis.seed(seed)(lambda: Machine(turn)), settings=settings)


def walk(target: Target, folder: Path, seed: int, turns: int = TURNS) -> None:
    print(f"# {target.kind}, SEED={seed}")
    game = Game(target, folder)
    with game.troubles:
        if seed % 2:
            moves.mount(game, "blog")
        moves.opening(game)
        play_turns(partial(moves.turn, game), f"{target.kind} {seed}", turns)
        moves.ending(game)


def walk_by_night(target: Target, folder: Path, seed: int) -> list[int]:
    """Returns how ``get status`` has ended during the random turns."""
    print(f"# {target.kind}, SEED={seed}")
    game = nights.ScheduledGame(target, folder)
    game.hides_by_moving = bool(seed % 2)
    with game.troubles:
        nights.opening(game)
        play_turns(partial(nights.turn, game), f"{target.kind} {seed}", NIGHTS)
        statuses = game.statuses[1:]
        nights.ending(game)
    return statuses


@pytest.mark.timeout(1800)
@pytest.mark.parametrize(
    ("kind", "seed"),
    [
        ("postgres", 106),
        pytest.param("mariadb", 105, marks=pytest.mark.long),
        pytest.param("files", 105, marks=pytest.mark.long),
    ],
)
def test_a_seeded_sequence_does_no_harm(target: Target, seed: int, folder: Path) -> None:
    """With their endings, they play every command. Other weights need other seeds: see `pytest -s`."""
    walk(target, folder, seed, SEEDED_TURNS)


@pytest.mark.long
@pytest.mark.timeout(1800)
@pytest.mark.parametrize(("kind", "seed"), [("postgres", 1), ("mariadb", 2), ("files", 1)])
def test_in_seeded_nights_green_means_protected(target: Target, seed: int, folder: Path) -> None:
    statuses = walk_by_night(target, folder, seed)

    assert min(statuses.count(0), statuses.count(20)) >= 3, "this seed says little about the rule"


@pytest.mark.long
@pytest.mark.timeout(1800)
@pytest.mark.parametrize("is_new", [False, True])
def test_a_sequence_with_recoveries_does_no_harm(logged_mariadb: Target, folder: Path, is_new: bool) -> None:
    seed = sweeps.SEED if is_new else 1
    print(f"# SEED={seed}")
    game = Game(logged_mariadb, folder)
    with game.troubles:
        moves.opening(game)
        play_turns(partial(moments.turn, game), f"moments {seed}", SEEDED_TURNS)

    statuses = [attempt.run.status for attempt in game.model.attempts if attempt.command.after("--at")]
    assert is_new or statuses.count(0) >= 3, "this seed says little about recoveries"


@pytest.mark.long
@pytest.mark.timeout(60 * MINUTES + 1800)
@pytest.mark.parametrize("kind", KINDS)
def test_new_sequences_do_no_harm(target: Target, folder: Path, capsys: pytest.CaptureFixture[str]) -> None:
    end = time.monotonic() + 60 * MINUTES / len(KINDS)
    for seed in itertools.count(sweeps.SEED):
        (walk if seed % 3 else walk_by_night)(target, folder / str(seed), seed)
        if time.monotonic() > end:
            break
        capsys.readouterr()  # a failure shows only its own moves
