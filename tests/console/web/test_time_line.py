"""What can be recovered of a real MariaDB whose saved logs have a break: in `get status`, and in Chromium."""

from __future__ import annotations

import contextlib
import json
import re
import shutil
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any
from urllib.parse import urlencode

import pytest
from axe_playwright_python.sync_playwright import Axe
from playwright.sync_api import Page, expect, sync_playwright

from tests.console.support.running_console import HOSTILE, OPERATE, Console, started, tokens
from tests.engines.sql.mysql.support.binlog_kit import LoggedSite, logged_site, moment

pytestmark = [pytest.mark.servers, pytest.mark.timeout(600)]
needs_chromium = pytest.mark.skipif(
    not shutil.which("chromium"), reason="needs Chromium, which tools/setup installs"
)
NAME = f"{HOSTILE} $(id)"
PAGE = f"/cluster?{urlencode({'name': NAME})}"
SECOND = timedelta(seconds=1)


@dataclass
class Wiki:
    """The first logs have the row 2, which was written after `before_row`. Then they break."""

    site: LoggedSite
    config: tuple[str, str]
    before_row: datetime

    def periods(self, kind: str) -> list[tuple[datetime, datetime]]:
        (data,) = self.site.tool.json("get", "status", "-c", NAME, *self.config)["recoverable"]
        rows = (row for row in data["periods"] if row["kind"] == kind)
        return [(datetime.fromisoformat(row["since"]), datetime.fromisoformat(row["until"])) for row in rows]


def wait(seconds: int) -> datetime:
    return [datetime.fromisoformat(moment()) for _ in range(seconds)][-1]


@pytest.fixture(scope="module")
def wiki() -> Iterator[Wiki]:
    with logged_site("--binlog-format=ROW") as site:
        config = site.tool.folder / "config.toml"
        config.write_text(f"""
            [clusters.{json.dumps(NAME)}]
            engine = "standalone"
            namespace = "here"
            cluster = "{site.name}"
            db_type = "mariadb"
            via = {json.dumps(" ".join(site.server.prefix))}
            secret_file = "{site.tool.folder}/word"
        """)
        site.said("backup")
        before_row = wait(2)
        site.sql("INSERT INTO a.t (n) VALUES (2)")
        wait(2)
        site.save_logs()
        site.sql("INSERT INTO a.t (n) VALUES (3); RESET MASTER")
        site.save_logs(status=5)
        wait(3)
        site.said("backup")
        wait(2)
        site.save_logs()
        yield Wiki(site, ("--config", str(config)), before_row)


@pytest.fixture(scope="module")
def console(wiki: Wiki) -> Iterator[Console]:
    with started(wiki.site.tool.environment, *wiki.config, *tokens(wiki.site.tool.folder)) as running:
        running.clusters()
        yield running


@contextlib.contextmanager
def browsing(console: Console, **options: Any) -> Iterator[Page]:
    """The cluster's page. The browser may log no error, which a breach of the security policy would be."""
    errors: list[str] = []
    with sync_playwright() as playwright:
        browser = playwright.chromium.launch(executable_path=shutil.which("chromium"))
        page = browser.new_page(base_url=console.url, timezone_id="Asia/Kolkata", locale="en-US", **options)
        page.set_default_timeout(100_000)
        expect.set_options(timeout=100_000)
        page.on("console", lambda message: errors.append(message.text) if message.type == "error" else None)
        page.on("pageerror", lambda error: errors.append(error.message))
        page.goto(f"/login#{OPERATE}")
        expect(page.locator(".clusters")).to_be_visible()
        console.page(PAGE)
        page.goto(PAGE)
        inspect(page)
        yield page
        browser.close()
    assert errors == []


def inspect(page: Page) -> None:
    expect(page.locator("[data-waiting]")).to_have_count(0)
    found = Axe().run(page)
    assert found.violations_count == 0, found.generate_report()
    assert page.evaluate("document.documentElement.scrollWidth <= innerWidth")


def asked_time(page: Page) -> datetime:
    """The time in the form of a restore."""
    return datetime.fromisoformat(page.locator("[name=at]").input_value().replace(" UTC", "Z"))


def test_status_has_the_periods_that_a_restore_accepts(wiki: Wiki) -> None:
    site = wiki.site
    text = site.tool.said("get", "status", "-c", NAME, *wiki.config)
    (first, second), ((broken, resumed),) = wiki.periods("saved"), wiki.periods("break")

    assert re.search(
        r"2 backups, back to .*saved logs.*break, only backups: .*by the binary logs", text, re.DOTALL
    )
    assert broken == first[1] < resumed <= second[0]
    for time in (*first, resumed):
        site.said("restore", "--at", time.isoformat(), "--dry-run")
    site.said("restore", "--at", (broken + SECOND).isoformat(), "--dry-run", status=21)
    assert site.tool.json("get", "status", *wiki.config)["recoverable"] == []


@needs_chromium
def test_a_finger_opens_a_backup_and_the_moments_beside_a_break(wiki: Wiki, console: Console) -> None:
    phone = {"viewport": {"width": 360, "height": 740}, "has_touch": True, "color_scheme": "dark"}
    ((broken, _),) = wiki.periods("break")
    with browsing(console, **phone) as page:
        line = page.get_by_role("group", name="Time line")
        line.get_by_role("link", name="Restore the backup").first.tap()
        expect(page.locator("[name=snapshot]")).to_have_value(wiki.site.backups()[-1]["id"][:8])

        page.go_back()
        line.get_by_role("link", name=re.compile("Break, from .* UTC: .*RESET MASTER")).tap()
        expect(page.locator(".notice:visible")).to_contain_text("That moment cannot be recovered.")
        inspect(page)
        page.get_by_role("link", name="Restore the earlier moment").tap()
        expect(page.get_by_role("heading", level=1)).to_have_text(f"Restore {NAME} to a point in time")
        assert asked_time(page) == broken


@needs_chromium
def test_the_mouse_and_the_keyboard_restore_the_moment_that_they_point_at(
    wiki: Wiki, console: Console
) -> None:
    since, until = wiki.periods("saved")[0]
    with browsing(console) as page:
        logs = page.get_by_role("group", name="Time line").get_by_role("link", name="Saved logs").first
        logs.click()
        assert abs(asked_time(page) - (since + (until - since) / 2)) <= SECOND

        page.go_back()
        page.locator("a.pin").last.focus()
        page.keyboard.press("ArrowLeft")
        expect(page.locator("a.pin").first).to_be_focused()
        logs.focus()
        for key in ("End", "ArrowRight", *["Shift+ArrowLeft"] * ((until - wiki.before_row) // SECOND)):
            page.keyboard.press(key)
        local = wiki.before_row + timedelta(hours=5.5)
        expect(page.locator(".pointed")).to_have_text(f"Restore to {local:%F %T} GMT+5:30")
        page.keyboard.press("Enter")
        page.get_by_label("Only this database").fill("a")
        page.get_by_label("Under a new name").fill("then")
        page.get_by_role("button", name="Show the plan").click()
        page.get_by_role("button", name="Start the restore").click()
        expect(page.locator("#log:not([data-stream])")).to_have_count(1)

    assert (wiki.site.numbers("`then`.t"), wiki.site.numbers()) == ("1", "1,2,3")
