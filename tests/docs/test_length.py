"""The pages for users stay short enough to be read whole. Details belong in docs/reference."""

from __future__ import annotations

from pathlib import Path

import pytest

DOCS = Path(__file__).parents[2] / "docs"
MAX_WORDS = 2000


@pytest.mark.parametrize("section", ["start", "databases", "recovery", "operate"])
def test_no_page_for_users_is_too_long(section: str) -> None:
    pages = (DOCS / section).glob("*.md")
    words = {page.name: len(page.read_text(encoding="utf-8").split()) for page in pages}

    assert words
    assert {name: count for name, count in words.items() if count > MAX_WORDS} == {}
