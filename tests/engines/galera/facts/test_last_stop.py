"""Where a member stopped is read from the log of its next server, and from one page of its files."""

from __future__ import annotations

import base64
import subprocess
from pathlib import Path

import pytest

from hasteward import split_answers
from hasteward_galera.evidence import LastStop, Position, View
from hasteward_galera.facts.last_stop import (
    WAITING_FILES,
    parse_last_stop,
    parse_members_page,
    with_waiting_files,
)
from hasteward_galera.facts.volumes import script

from tests.engines.galera.support.galera_kit import OTHER, ZERO, U, grastate, members_page, node, start_log

JOINED = "[Note] WSREP: New COMPONENT: primary = yes, bootstrap = no, my_idx = 0, memb_num = 1\n"
WAITS = JOINED.replace("primary = yes", "primary = no")
CACHE = f"""[Note] WSREP: Recovering GCache ring buffer: version: 2, UUID: {U}, offset: 1280
[Note] WSREP: Recovering GCache ring buffer: found gapless sequence 4-353
"""
NO_CRASH = "[Note] WSREP: restore pc from disk failed\n"
AT_353 = Position(U, 353)
PAGE = members_page(U, [node(0), node(1), node(2)], ["db-0", "db-1", "db-2"], deleted="db-1")
VIEW = View(U, frozenset({node(0), node(2)}), frozenset({"db-0", "db-2"}))


@pytest.mark.parametrize(
    ("log", "stop"),
    [
        (JOINED, None),
        (start_log(353, safe=1) + WAITS, LastStop(U, AT_353, safe=True)),
        (start_log(353) + start_log(-1), LastStop(U, AT_353)),
        (start_log(353) + JOINED, LastStop(U, AT_353, joined=True)),
        (start_log(353) + JOINED + start_log(-1), LastStop(U, None)),
        (start_log(353) + start_log(-1, uuid=ZERO), LastStop(ZERO, None)),
        (start_log(-1) + CACHE + NO_CRASH, LastStop(U, AT_353)),
        (start_log(-1) + CACHE, LastStop(U, None)),
        (start_log(-1) + CACHE + start_log(-1) + CACHE + NO_CRASH, LastStop(U, None)),
        (start_log(-1, uuid=OTHER) + CACHE + NO_CRASH, LastStop(OTHER, None)),
        (start_log(353) + start_log(1)[:50], None),
    ],
)
def test_a_position_outlasts_only_the_servers_that_have_not_joined(log: str, stop: LastStop | None) -> None:
    assert parse_last_stop(log) == stop


def test_a_deleted_row_is_no_member_of_the_view() -> None:
    assert parse_members_page(PAGE) == VIEW


@pytest.mark.parametrize(
    "page",
    [b"", bytes(16384), PAGE[:200], PAGE[:123] + bytes(2) + PAGE[125:], members_page(U, [], [])],
    ids=["missing", "zeros", "cut off", "endless", "no rows"],
)
def test_a_page_of_another_format_gives_no_view(page: bytes) -> None:
    assert parse_members_page(page) is None


def test_the_page_counts_only_after_a_clean_shutdown_in_the_same_history() -> None:
    answers = split_answers(f"@@ grastate 0\n{grastate()}\n@@ members 0\n{base64.encodebytes(PAGE).decode()}")

    assert with_waiting_files(LastStop(U, AT_353), answers).view == VIEW
    assert with_waiting_files(LastStop(U, None), answers).view is None
    assert with_waiting_files(LastStop(OTHER, Position(OTHER, 1)), answers).view is None


def view_page(uuid: str, seqno: int) -> bytes:
    """The root page of ``mysql.wsrep_cluster``, with its only row."""
    before_row, _, _ = members_page(U, [node(0)], ["db-0"]).partition(node(0).encode())
    return before_row + uuid.encode() + bytes(13 + 8) + (2**63 + seqno).to_bytes(8)


@pytest.mark.parametrize(
    ("members", "view", "view_since"),
    [
        (1, view_page(U, 352), 352),
        (2, view_page(U, 352), 352),
        (1, view_page(OTHER, 352), None),
        (1, b"", None),
    ],
    ids=["alone", "together", "another history", "missing"],
)
def test_the_last_view_tells_when_its_component_was_formed(
    members: int, view: bytes, view_since: int | None
) -> None:
    page = members_page(U, [node(0), node(1)][:members], ["db-0", "db-1"][:members])
    output = f"@@ grastate 0\n{grastate()}\n@@ members 0\n{base64.encodebytes(page).decode()}"
    output += f"@@ view 0\n{base64.encodebytes(view).decode()}"

    assert with_waiting_files(LastStop(U, AT_353), split_answers(output)).view_since == view_since


@pytest.mark.parametrize(
    ("option", "limit", "recoverable"),
    [
        ("encrypt=3\n# innodb_encrypt_log=ON", 1024, True),
        ("loose-innodb-encrypt-log", 1024, False),
        ("", 16, False),
    ],
)
def test_a_waiting_member_tells_whether_its_position_can_be_recovered(
    tmp_path: Path, option: str, limit: int, recoverable: bool
) -> None:
    data, options = tmp_path / "data", tmp_path / "options"
    data.mkdir()
    options.mkdir()
    (data / "grastate.dat").write_text(grastate())
    (data / "ibdata1").write_bytes(b"x" * 65536)
    (options / "my.cnf").write_text(option)

    output = subprocess.check_output(script(WAITING_FILES, str(data), str(limit), str(options)), text=True)

    assert with_waiting_files(LastStop(U, None), split_answers(output)).recoverable is recoverable
