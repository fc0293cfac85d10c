"""Every configuration example in the manual is valid."""

from __future__ import annotations

import os
import re
from pathlib import Path

import pytest
from command_lines import BY_NAME, CATALOG

from hasteward.cli.session import Session
from hasteward.config.file import read
from hasteward.config.resolve import resolve
from hasteward.domain.errors import HastewardError
from hasteward_hosts.jobs.config.tables import Jobs

ROOT = Path(__file__).parents[2]
BLOCK = re.compile(r"^```toml\n(.*?)^```", re.MULTILINE | re.DOTALL)
PAGES = {
    page.name: blocks
    for page in sorted((ROOT / "docs").rglob("*.md"))
    # skip pyproject.toml examples
    if (blocks := [one for one in BLOCK.findall(page.read_text("utf-8")) if "[project]" not in one])
}


@pytest.mark.parametrize("page", PAGES)
def test_every_configuration_of_a_page_is_understood(page: str, tmp_path: Path) -> None:
    path = tmp_path / "config.toml"

    for block in PAGES[page]:
        path.write_text(block)
        found = read(str(path), {}, BY_NAME)
        assert found.values or found.tables


def test_jobs_of_a_page_are_understood(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    shown = [block for blocks in PAGES.values() for block in blocks if "[jobs." in block]
    monkeypatch.setenv("HASTEWARD_CONFIG", str(tmp_path / "config.toml"))
    (tmp_path / "s3-credentials").write_text("AWS_ACCESS_KEY_ID=id\nAWS_SECRET_ACCESS_KEY=key\n")

    for block in shown:
        (tmp_path / "config.toml").write_text(block.replace("/etc/hasteward", str(tmp_path)))
        settings = resolve(CATALOG.settings_of("run"), {}, os.environ, BY_NAME)
        file = Jobs(session := Session("run", settings, arguments={}))
        entries = [file.make_runnable(one, session, by_schedule=True) for one in file.planned()]
        assert [one.job.request for one in entries if isinstance(one.job.request, HastewardError)] == []

    assert shown


def test_the_pages_contain_examples() -> None:
    assert {"configuration.md", "monitoring.md"} <= set(PAGES)
