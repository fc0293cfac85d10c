"""The spelling of commands for login shells. `plugins/via/test_prefixes.py` gives them to real ones."""

from __future__ import annotations

import pytest

from hasteward.domain.hosts.quoting import as_lines, quoted


@pytest.mark.parametrize(
    ("word", "expected"),
    [
        ("--table=a.b%", "--table=a.b%"),
        ("", "''"),
        ("=ls", "'=ls'"),
        ("!a", r"\!'a'"),
        ("it's", "'it'\"'\"'s'"),
        ("a\\\\b!", r"'a'\\\\'b'\!"),
    ],
)
def test_backslashes_and_exclamation_marks_stand_outside_the_quotes(word: str, expected: str) -> None:
    assert quoted(word) == expected


def test_a_script_travels_as_lines() -> None:
    script = '_lf=${IFS#??}; exec sh -c "${1}$_lf${2}" mark "${3}"'

    assert as_lines(["sh", "-c", "a\nb c", "mark", ""]) == ["sh", "-c", script, "sh", "a", "b c", ""]
