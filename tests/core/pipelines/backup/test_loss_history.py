"""What a manifest carries on to the next backup about sizes and losses."""

from __future__ import annotations

import json
from dataclasses import fields

import pytest

from hasteward.domain.backups import loss_history
from hasteward.domain.backups.loss_history import (
    AcceptedLoss,
    Copy,
    History,
    MissingPart,
    Peak,
    Turnover,
    decode_history,
    encode_history,
)
from hasteward.domain.backups.sizes import BackupPart
from hasteward.domain.snapshots.lost_data import DataKind

CARTS, ORDERS, USERS = (BackupPart("shop", name) for name in ("carts", "orders", "users"))


def peak(size: int, run: str = "run1") -> Peak:
    return Peak(Copy(size, run, 100), since=200, is_falling=True)


def lost(size: int, gap: str = "") -> MissingPart:
    return MissingPart(DataKind.TABLE, Copy(size, "run1", 100), left=5, since=200, gap=gap)


def test_a_loss_is_ordinary_up_to_five_times_the_size_of_an_earlier_one() -> None:
    history = History(regrown_sizes={CARTS: 100}, replaced_sizes={ORDERS: 100})

    assert [history.comes_and_goes(CARTS, size) for size in (500, 501)] == [True, False]
    assert [history.rotates(ORDERS, size) for size in (500, 501)] == [True, False]


@pytest.mark.parametrize(
    ("history", "is_uneventful"),
    [
        pytest.param(History(peaks={CARTS: peak(100, "run2")}), True, id="about the size of the peak"),
        pytest.param(History(peaks={CARTS: peak(100, "run1")}), False, id="an older backup has more"),
        pytest.param(History(missing={CARTS: lost(100)}), False, id="a loss"),
    ],
)
def test_a_history_is_uneventful_if_the_newest_backup_says_it_all(
    history: History, is_uneventful: bool
) -> None:
    assert history.is_uneventful("run2") is is_uneventful


def test_a_part_whose_gap_has_closed_is_still_missing() -> None:
    history = History(missing={CARTS: lost(1, "open"), ORDERS: lost(2, "closed"), USERS: lost(3, "open")})

    after = history.with_gaps(lambda part, key: key == "open" and part != USERS)

    assert after.missing == {CARTS: lost(1, "open"), ORDERS: lost(2), USERS: lost(3)}


def test_an_excused_loss_counts_towards_no_later_alert() -> None:
    history = History(missing={CARTS: lost(1), ORDERS: lost(2)}).without_pending([CARTS, USERS])

    assert {part: loss.is_pending for part, loss in history.missing.items()} == {CARTS: False, ORDERS: True}


def test_every_field_comes_back_from_a_manifest() -> None:
    sample = frozenset({"a", "b"})
    loss = lost(70, "key")._replace(sample=sample, age=2, was_alerted=True, steps=3, has_successor=True)
    loss = loss._replace(cut_file=7, cut_head=8)
    values = {field.name: {CARTS: number} for number, field in enumerate(fields(History))} | {
        "peaks": {CARTS: peak(50)},
        "accepted": {ORDERS: AcceptedLoss(60, 1, 300)},
        "missing": {USERS: loss},
        "turnovers": {CARTS: Turnover(sample, 9, 400, 2, 70)},
    }
    history = History(**values)

    assert decode_history(json.loads(json.dumps(encode_history(history)))) == history
    assert encode_history(History()) == {}


def test_a_long_history_keeps_the_parts_of_gaps_and_then_the_largest(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(loss_history, "MAX_ROWS", 2)
    history = History(
        peaks={CARTS: peak(1), ORDERS: peak(2), USERS: peak(3)},
        missing={CARTS: lost(2), ORDERS: lost(3), USERS: lost(1, "key")},
        regrown_sizes={CARTS: 1, ORDERS: 2, USERS: 3},
    )

    assert decode_history(encode_history(history)) == History(
        peaks={ORDERS: peak(2), USERS: peak(3)},
        missing={ORDERS: lost(3), USERS: lost(1, "key")},
        regrown_sizes={ORDERS: 2, USERS: 3},
    )
