"""A transaction is the primary's too only by its domain, its server and its number."""

from __future__ import annotations

import pytest

from hasteward_galera.analyse.gtids import GtidComparison, compare, has_more
from hasteward_galera.evidence import BinlogStart, Gtid, ReplicationFacts

MINE = (Gtid(0, 2, 5),)
SHARED, ERRANT, UNKNOWN = GtidComparison(), GtidComparison(errant=MINE), GtidComparison(unknown=MINE)


def server(logged: str, applied: str = "") -> ReplicationFacts:
    own, others = (
        tuple(Gtid(*map(int, one.split("-"))) for one in text.split()) for text in (logged, applied)
    )
    return ReplicationFacts(1, read_only=False, position=own, logged=own, applied=others, channel=None)


@pytest.mark.parametrize(
    ("primary", "since_its_promotion", "perhaps_older"),
    [
        (server("0-2-5"), SHARED, SHARED),
        (server("0-1-9", "0-2-6"), SHARED, SHARED),
        (server("0-1-5 1-2-9"), ERRANT, ERRANT),
        (server("0-1-9 0-2-4"), ERRANT, ERRANT),
        (server("0-1-9", "0-3-5"), ERRANT, ERRANT),
        (server("0-1-9", "0-3-6"), UNKNOWN, UNKNOWN),
        (server("0-1-9"), ERRANT, UNKNOWN),
        (server(""), ERRANT, UNKNOWN),
    ],
)
def test_a_transaction_is_errant_unless_the_primary_has_it_or_may_have_forgotten_it(
    primary: ReplicationFacts, since_its_promotion: GtidComparison, perhaps_older: GtidComparison
) -> None:
    assert compare(server("0-2-5"), primary, older=False) == since_its_promotion
    assert compare(server("", "0-2-5"), primary, older=True) == perhaps_older


def test_what_a_replica_has_received_does_not_hide_what_was_written_on_it() -> None:
    assert compare(server("0-2-5", "0-1-9"), server("0-1-9"), older=False) == ERRANT


@pytest.mark.parametrize(
    ("position", "more"), [("0-1-5", False), ("0-2-4", False), ("0-2-5", True), ("1-1-1", True)]
)
def test_the_same_number_from_another_server_is_another_transaction(position: str, more: bool) -> None:
    assert has_more(server(position), server("0-1-5")) is more


@pytest.mark.parametrize(
    ("start", "wanted"),
    [
        (BinlogStart((Gtid(0, 1, 5),)), [ERRANT, ERRANT]),
        (BinlogStart((Gtid(0, 1, 6),)), [UNKNOWN, UNKNOWN]),
        (BinlogStart((Gtid(0, 3, 2), Gtid(0, 1, 4)), purged=True), [ERRANT, ERRANT]),
        (BinlogStart((Gtid(0, 1, 6),), purged=True), [ERRANT, UNKNOWN]),
        (BinlogStart((Gtid(1, 1, 5), Gtid(0, 3, 5))), [ERRANT, UNKNOWN]),
    ],
)
def test_the_primarys_first_number_tells_what_was_written_before_its_promotion(
    start: BinlogStart, wanted: list[GtidComparison]
) -> None:
    assert [
        compare(server("0-2-5"), server("0-1-9"), older=older, start=start) for older in (False, True)
    ] == wanted
