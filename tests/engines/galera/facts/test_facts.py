"""Parsing Galera's files and the servers' answers."""

from __future__ import annotations

from datetime import UTC, datetime

import pytest

from hasteward_galera.evidence import Grastate, Position, View
from hasteward_galera.facts.galera import (
    began_before,
    has_gtid,
    parse_grastate,
    parse_gvwstate,
    parse_recovered,
    parse_server,
    parse_volume,
    position,
)
from hasteward_kit.processes.answers import Answer

from tests.engines.galera.support.galera_kit import ZERO, U, grastate, gvwstate, node


@pytest.mark.parametrize(("uuid", "seqno"), [(ZERO, 5), (ZERO, -1), (U, -1)])
def test_placeholder_values_are_not_positions(uuid: str, seqno: int) -> None:
    """An unknown position read as 0 would be compared with real ones."""
    assert position(uuid, seqno) is None


@pytest.mark.parametrize(("uuid", "seqno"), [("67a4", 1), (U, 10**13)])
def test_impossible_values_are_an_error(uuid: str, seqno: int) -> None:
    with pytest.raises(ValueError, match=r"is not a UUID|is impossible"):
        position(uuid, seqno)


def test_a_state_file_is_read() -> None:
    assert parse_grastate(grastate(U, 26, 1)) == Grastate(U, 26, safe=True, position=Position(U, 26))
    assert parse_grastate(grastate(U, -1, 0)).position is None


@pytest.mark.parametrize("gone", ["uuid", "seqno", "safe_to_bootstrap"])
def test_a_state_file_that_lacks_a_line_is_an_error(gone: str) -> None:
    with pytest.raises(ValueError, match=f"has no {gone}"):
        parse_grastate("\n".join(line for line in grastate().splitlines() if not line.startswith(gone)))


def test_a_view_that_was_not_primary_is_none() -> None:
    assert parse_gvwstate(gvwstate(node(0), node(1)), U) == View(U, frozenset({node(0), node(1)}))
    assert parse_gvwstate(gvwstate(node(0), kind=1), U) is None


def test_the_last_recovered_position_counts() -> None:
    """A log that is appended to repeats those of earlier starts."""
    text = f"WSREP: Recovered position: {U}:50522\nx\nWSREP: Recovered position: {U}:54784,0-1-5\n"

    found = parse_recovered({"recover": Answer(0, text), "view": Answer(1, "")})

    assert (found.position, found.view) == (Position(U, 54784), None)


def test_a_recovery_that_was_skipped_is_an_error() -> None:
    """Without Galera's library the server skips the recovery and still exits with 0."""
    with pytest.raises(ValueError, match="disabled, skipping"):
        parse_recovered({"recover": Answer(0, "WSREP: disabled, skipping position recovery")})


def test_a_server_without_galera_is_no_member() -> None:
    rows = "hasteward_version\t11\nwsrep_on_now\tOFF\nhasteward_end\tok"

    with pytest.raises(ValueError, match="Galera is disabled"):
        parse_server(Answer(0, rows))


def test_a_server_that_refuses_says_why() -> None:
    with pytest.raises(ValueError, match="Access denied"):
        parse_server(Answer(1, "ERROR 1045 (28000): Access denied for user 'root'@'localhost'"))


def test_a_line_of_df_without_the_size_is_reported_with_its_text() -> None:
    with pytest.raises(ValueError, match="df printed '10 90 10% /data'"):
        parse_volume(Answer(0, "10 90 10% /data"))


def test_a_uuid_tells_when_its_cluster_began() -> None:
    made_by_galera = "ca23416c-0774-11f2-864c-565d1ff7260a"
    without_time = "1337bc73-f8ac-4976-9e29-0ecc28f211d4"
    times = [datetime(2027, 1, 3, 12, 54, second, tzinfo=UTC) for second in (18, 19)]

    assert [began_before(made_by_galera, time) for time in times] == [False, True]
    assert not began_before(without_time, datetime.max.replace(tzinfo=UTC))


@pytest.mark.parametrize(
    ("gtids", "expected"),
    [("[]", False), ("[0-1-123,1-1-900]", False), ("[0-1-124]", True), ("[0-1-7,0-2-130]", True)],
)
def test_a_gtid_is_looked_for_in_its_own_domain(gtids: str, expected: bool) -> None:
    assert has_gtid(gtids, "0-1-124") is expected
