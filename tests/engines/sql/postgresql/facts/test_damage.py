"""What the output of pg_dump and psql says about damage, in any language of the server."""

from __future__ import annotations

import pytest

from hasteward_sql.postgresql.facts.damage import (
    damage_in,
    has_lost_connection,
    is_row_too_large,
    table_being_read,
)


def failure(message: str, command: str = 'COPY public."a ""b" (id) TO stdout;') -> str:
    return f"pg_dump: detail: Error message from server: {message}\npg_dump: detail: Command was: {command}"


@pytest.mark.parametrize(
    ("output", "table"),
    [
        (failure("FEHLER:  ungültige Seite in Block 0"), ("public", 'a "b')),
        (
            failure("ERROR:  invalid page", "COPY (SELECT id FROM x.config WHERE own) TO stdout;"),
            ("x", "config"),
        ),
        ("pg_dump: error: error reading large object 7: ERROR:  ...", ("pg_catalog", "pg_largeobject")),
        (failure("ERROR:  invalid page", "SELECT * FROM pg_class"), None),
        (failure("ERROR:  canceling statement due to user request"), None),
        (failure("FATAL:  terminating connection due to conflict with recovery"), None),
        (failure("ERROR:  permission denied for table a"), None),
    ],
)
def test_the_suspect_is_the_table_whose_rows_were_read(output: str, table: tuple[str, str] | None) -> None:
    assert table_being_read(output) == table


@pytest.mark.parametrize(
    ("output", "reason"),
    [
        ("FEHLER:  XX001: ungültige Seite\nLOCATION:  ReadBuffer_common, bufmgr.c:1\n", "ungültige Seite"),
        (
            "ERROR:  58P01: no status\nDETAIL:  No file.\nLOCATION:  SlruReportIOError\n",
            "no status; No file.",
        ),
        ("FEHLER:  57014: storniere Anfrage\n", ""),
        ("FEHLER:  40001: Konflikt mit der Wiederherstellung\n", ""),
        ("FEHLER:  55P03: Zeitüberschreitung einer Sperre\n", ""),
        ("FEHLER:  42501: keine Berechtigung\n", ""),
        ("FEHLER:  53100: kein Speicherplatz\n", ""),
        ("FEHLER:  53200: Speicher aufgebraucht\n", ""),
        ("FEHLER:  58030: konnte Block 1 nicht schreiben\nLOCATION:  mdwrite, md.c:1\n", ""),
        ("\n\n", ""),
    ],
)
def test_the_state_decides_what_is_damage(output: str, reason: str) -> None:
    assert damage_in(output) == reason


@pytest.mark.parametrize(
    ("message", "is_lost"),
    [
        ("server closed the connection unexpectedly", True),
        ("PANIK:  kaputter Zeilenzeiger", True),
        ("FATAL:  server conn crashed?", True),
        ("ERROR:  invalid page in block 0", False),
    ],
)
def test_a_server_that_went_away_is_recognised(message: str, is_lost: bool) -> None:
    assert has_lost_connection(failure(message)) is is_lost


@pytest.mark.parametrize(("size", "is_large"), [(1080000003, True), (18446744073709551613, False)])
def test_an_impossible_length_is_not_called_a_large_row(size: int, is_large: bool) -> None:
    assert is_row_too_large(f"invalid memory alloc request size {size}") is is_large
