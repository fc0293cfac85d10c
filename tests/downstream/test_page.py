"""The pages on engines show the toy's files as they are, or link to them."""

from __future__ import annotations

import re
from pathlib import Path

FOLDER = Path(__file__).parents[2] / "docs" / "developers"


def test_every_file_of_the_toy_is_shown_as_it_is_or_linked(toy: Path) -> None:
    page = (FOLDER / "engines.md").read_text(encoding="utf-8").partition("## Go further")[2]
    page += "".join(path.read_text(encoding="utf-8") for path in sorted(FOLDER.glob("engine-*.md")))
    shown = re.findall(r"^```(?:toml|python)\n(.*?)^```", page, re.MULTILINE | re.DOTALL)
    files = {
        path.relative_to(toy).as_posix(): path.read_text(encoding="utf-8")
        for path in toy.rglob("*")
        if path.suffix in {".py", ".toml"} and path.name != "__init__.py"
    }

    assert sorted(shown) == sorted(text for name, text in files.items() if f"/{name})" not in page)
    assert [name for name in files if f"`{name}`" not in page] == []
