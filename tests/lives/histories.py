"""Play a given history or a seeded one to its end, and shorten one that shows a fault."""

from __future__ import annotations

import random
from collections.abc import Callable, Iterable, Sequence

from .ending import Ending
from .life import LOSSES, Life
from .moves import Move, Variant
from .sites import Site
from .truth import Kind

#: A move that is not listed has the weight 2.
_WEIGHTS = {
    Move.SHOP: 12,
    Move.BLOG: 6,
    Move.WIKI: 3,
    Move.BACKUP: 9,
    Move.NAMED: 3,
    Move.LOGS: 18,
    Move.HOURS: 4,
    Move.CUT_OFF: 4,
    Move.DAMAGE: 1,
    Move.EMPTY: 1,
    Move.EMPTY_TABLES: 1,
    Move.INSTALLED: 1,
    Move.USE_COPY: 1,
    # These are seldom possible.
    Move.EXCLUDE: 8,
    Move.SECOND_JOB: 4,
    Move.RESTORE_BACKUP: 20,
    Move.FAILBACK: 6,
    Move.LOSSY_FAILOVER: 8,
    Move.RETURN: 4,
    Move.OLDER_FILES: 4,
    Move.OLDER_FILES_WITHOUT_LOGS: 4,
    Move.RECOVER: 5,
    Move.RECOVER_FROM_COPY: 20,
    Move.UNDO: 8,
}
_REPLAY = "PYTHONPATH=tests/support .venv/bin/python -m tests.lives"
WAITS = frozenset({Move.HOURS, Move.DAYS})


def play(site: Site, moves: Iterable[Move]) -> Life:
    life = Life(site)
    for move in moves:
        life.play(move)
    Ending(life).check()
    return life


def play_seeded(site: Site, seed: int, *, longest: int, without: frozenset[Move] = frozenset()) -> Life:
    """Every third seed gives a calm history, which would otherwise be rare."""
    dice = random.Random(seed)  # noqa: S311  it must be repeatable
    if seed % 3 == 0:
        without |= LOSSES
    moves = [move for move in site.variant.moves if move not in without for _ in range(_WEIGHTS.get(move, 2))]
    drawn = iter(lambda: dice.choice(moves), None)
    life = Life(site)
    for _ in range(dice.randint(longest // 4, longest)):
        life.play(next(filter(life.allows, drawn)))
    if not _has_backup(life):
        life.play(Move.BACKUP)
    Ending(life).check()
    return life


def shortened(life: Life, new_site: Callable[[Variant], Site]) -> Life:
    """Return a life with a fault, from whose history no move can be left out."""
    for index in reversed(range(len(life.moves))):
        moves = [*life.moves[:index], *life.moves[index + 1 :]]
        shorter = _play_if_possible(new_site(life.site.variant), moves)
        if shorter and shorter.faults:
            return shortened(shorter, new_site)
    return life


def report(life: Life, *flags: str) -> str:
    """Return the faults of a life, and the command that plays it again."""
    arguments = [*flags, life.site.variant, *life.moves]
    return "\n".join([f"{_REPLAY} {' '.join(arguments)}", *life.faults])


def _play_if_possible(site: Site, moves: Sequence[Move]) -> Life | None:
    life = Life(site)
    for move in moves:
        if not life.allows(move):
            return None
        life.play(move)
    if not _has_backup(life):
        return None
    Ending(life).check()
    return life


def _has_backup(life: Life) -> bool:
    return life.truth.newest(Kind.WHOLE_BACKUP) is not None
