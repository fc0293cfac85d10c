"""Columns are aligned by the room that their text takes on a terminal."""

from __future__ import annotations

from hasteward.cli.common_text import facts
from hasteward.cli.render.units import table

WIDE = "\u6ce8\u6587"
ACCENTED = "cafe\N{COMBINING ACUTE ACCENT}"
RED = f"\x1b[31m{WIDE}\x1b[0m"


def test_a_table_is_aligned_despite_wide_characters_accents_and_colours() -> None:
    lines = table(["TABLE", "ROWS"], [[WIDE, "1"], [ACCENTED, "2"], [RED, "3"]], right=["ROWS"])

    assert lines == ["TABLE  ROWS", f"{WIDE}      1", f"{ACCENTED}      2", f"{RED}      3"]


def test_facts_are_aligned_despite_wide_characters() -> None:
    assert facts([(WIDE, "1"), ("log", "2")]) == [f"  {WIDE}  1", "  log   2"]
