"""An upgrade removes no backup that an earlier release keeps."""

from __future__ import annotations

import json
from pathlib import Path

import pytest
from logged_history import pruned

from tests.compatibility.logged_prune_histories import recorded_prunes
from tests.compatibility.loss_histories import NIGHTS, SEEDS, play
from tests.compatibility.prune_histories import kept


@pytest.mark.parametrize("release", ["985aa077", "a798272d", "9a6f843c"])
def test_a_prune_keeps_all_that_a_release_keeps(release: str) -> None:
    released = json.loads((Path(__file__).parent / release / "kept.json").read_text())
    assert len(released) == 500
    for seed, backups in enumerate(released):
        assert set(backups) <= set(kept(seed)), seed


def has_recurred(sizes: list[int], night: int) -> bool:
    """Whether a part that was lost after `night` grew back to half of its size, and has halved again."""
    later = sizes[night + 1 :]
    regrown = next((index for index, size in enumerate(later) if 2 * size >= sizes[night]), len(later))
    return any(2 * later[index] < max(later[regrown:index]) for index in range(regrown + 1, len(later)))


def test_after_losses_a_prune_keeps_all_that_the_release_keeps_unless_they_recur() -> None:
    released = json.loads((Path(__file__).parent / "a798272d/kept_after_losses.json").read_text())
    assert len(released) == SEEDS
    displaced = 0
    for seed, backups in enumerate(released):
        today = play(seed)
        for night in set(backups) - set(today.kept):
            displaced += 1
            by_part = [
                [today.sizes[index].get(name, 0) for index in range(NIGHTS)] for name in today.sizes[night]
            ]
            lost = [sizes for sizes in by_part if 2 * sizes[night + 1] < sizes[night]]
            unrecurred = sum(
                sizes[night] - sizes[night + 1] for sizes in lost if not has_recurred(sizes, night)
            )
            assert (any(has_recurred(sizes, night) for sizes in lost), unrecurred <= 4096) == (True, True), (
                seed
            )
    assert displaced


#: In these histories, 9a6f843c took a part that had grown back for a cache, and left it out of the size of
#: its database or path. Today that part counts, so that other losses make up a different share.
WITH_GUESSED_CACHES = {3, 7, 12, 13, 14, 19, 21, 23, 35}


def test_after_losses_a_prune_keeps_all_that_9a6f843c_keeps() -> None:
    released = json.loads((Path(__file__).parent / "9a6f843c/kept_after_losses.json").read_text())
    alerts = json.loads((Path(__file__).parent / "9a6f843c/alerts_after_losses.json").read_text())
    assert len(released) == SEEDS
    for seed, backups in enumerate(released):
        today = play(seed, prunes_nightly=False)
        # In history 7, an alert has also named a file of trivial size.
        assert set(backups) - set(today.kept) == ({8} if seed == 7 else set()), seed
        # An open gap keeps a backup for longer than a pin does, so no alert may go missing either.
        nights = zip(alerts[seed], today.alerts, strict=True)
        names_all = all(set(named) <= set(named_today) for named, named_today in nights)
        assert names_all is (seed not in WITH_GUESSED_CACHES), seed


def test_with_saved_logs_a_prune_keeps_all_that_9a6f843c_keeps() -> None:
    prunes = recorded_prunes("9a6f843c")
    assert len(prunes) == 360
    for released in prunes:
        today = {snapshot.id for snapshot in pruned(released.listing, released.policy, released.day)}

        assert released.kept - today == set(), (released.seed, released.ending, released.day)
