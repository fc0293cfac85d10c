"""The site's search, in Chromium, leads to the page that answers a new user's question."""

from __future__ import annotations

import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from urllib.parse import quote

import pytest
from playwright.sync_api import Page, expect, sync_playwright

pytestmark = [
    pytest.mark.long,
    pytest.mark.timeout(600),
    pytest.mark.skipif(not shutil.which("chromium"), reason="needs Chromium, which tools/setup installs"),
]

ROOT = Path(__file__).parents[2]
ANSWERS = {
    "recover deleted rows": "recovery/deleted-rows",
    "Patroni RDS": "start/compatibility",
    "large database": "operate/sizing",
    "upgrade": "start/upgrade",
    "PostgreSQL privileges": "databases/postgresql",
    "PgBouncer": "databases/postgresql",
    "nightly backup S3 alerts": "start/setup",
    "server lost": "recovery/disaster",
    "PITR": "recovery/pitr",
    "Galera all nodes down": "recovery/repair-mariadb",
    "test restore": "operate/verify",
    "ransomware": "operate/immutable",
    "backup failed": "recovery/troubleshooting",
    "retention": "operate/retention",
    "PVC": "operate/operator-install",
    "plugin": "developers/plugins",
    "EngineContext": "developers/api",
}


@pytest.fixture(scope="module")
def page(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Page]:
    site = tmp_path_factory.mktemp("site")
    build = [sys.executable, "-m", "sphinx", "--quiet", "--conf-dir", "docs", ".", site]
    subprocess.run(build, cwd=ROOT, check=True)
    with sync_playwright() as playwright:
        browser = playwright.chromium.launch(executable_path=shutil.which("chromium"))
        yield browser.new_page(base_url=f"{site.as_uri()}/")
        browser.close()


@pytest.mark.parametrize("query", ANSWERS)
def test_the_answer_is_among_the_first_three_results(page: Page, query: str) -> None:
    page.goto(f"search.html?q={quote(query)}")
    expect(page.locator(".search-summary")).not_to_be_empty(timeout=60_000)

    links = page.locator("ul.search > li > a").all()[:3]

    assert f"docs/{ANSWERS[query]}.html" in [link.get_attribute("href").partition("#")[0] for link in links]
