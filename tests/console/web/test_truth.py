"""In Chromium, the console shows nothing that is not so: of failed tests, stopped servers, or lost touch."""

from __future__ import annotations

import contextlib
import os
import re
import shutil
import signal
import subprocess
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any
from unittest import mock
from zoneinfo import ZoneInfo

import pytest
from axe_playwright_python.sync_playwright import Axe
from playwright.sync_api import Page, expect, sync_playwright

from hasteward_lab.demo.console import run_backdated

from tests.console.support.running_console import OPERATE, VIEW, Console, Machine, started, tokens
from tests.engines.sql.mysql.support.binlog_kit import LoggedSite, logged_site

pytestmark = [
    pytest.mark.servers,
    pytest.mark.timeout(600),
    pytest.mark.skipif(not shutil.which("chromium"), reason="needs Chromium, which tools/setup installs"),
]
PAGE = "/cluster?name=wiki"
GREEN = "rgb(15, 107, 92)"


@pytest.fixture
def machine(tmp_path: Path) -> Machine:
    """Its directory has a job, which somebody has run by hand."""
    made = Machine.with_directories(tmp_path, "wiki")
    with (tmp_path / "config.toml").open("a") as file:
        file.write("[jobs.backup]\n")
    (made.data(0) / "large").write_bytes(os.urandom(400_000))
    made.hasteward("run")
    return made


@contextlib.contextmanager
def browsing(console: Console, token: str = OPERATE, **options: Any) -> Iterator[Page]:
    """The cluster's page, once it is read."""
    errors: list[str] = []
    console.clusters()
    with sync_playwright() as playwright:
        browser = playwright.chromium.launch(executable_path=shutil.which("chromium"))
        page = browser.new_page(base_url=console.url, reduced_motion="reduce", **options)
        page.set_default_timeout(120_000)
        expect.set_options(timeout=120_000)
        page.on("pageerror", lambda error: errors.append(error.message))
        page.goto(f"/login#{token}")
        expect(page.locator(".clusters")).to_be_visible()
        page.goto(PAGE)
        settled(page)
        yield page
        browser.close()
    assert errors == []


def settled(page: Page) -> None:
    expect(page.locator("[data-waiting]")).to_have_count(0)


def inspect(page: Page, name: str) -> None:
    """Let axe look at the page. PICTURES=FOLDER keeps a screenshot."""
    found = Axe().run(page)
    assert found.violations_count == 0, found.generate_report()
    if folder := os.environ.get("PICTURES"):
        page.screenshot(path=Path(folder) / f"{name}.png", full_page=True)


def fact(page: Page, name: str) -> Any:
    return page.locator("#health .facts div", has=page.get_by_text(name, exact=True)).locator("dd")


def status_of(machine: Machine, *argv: str) -> int:
    return subprocess.run(["hasteward", *argv], env=machine.environment, check=False).returncode


def damage_the_largest_pack(machine: Machine) -> None:
    pack = max((machine.folder / "backups" / "data").glob("*/*"), key=lambda file: file.stat().st_size)
    content = bytearray(pack.read_bytes())
    content[1000] ^= 0xFF
    pack.chmod(0o600)
    pack.write_bytes(content)


def carry_out(page: Page, typed: str = "wiki") -> None:
    page.wait_for_url("**/plans/*")
    if page.get_by_label("to confirm").count():
        page.get_by_label("to confirm").fill(typed)
    page.get_by_role("button", name=re.compile("Start the|Accept")).click()
    expect(page.locator("#log:not([data-stream])")).to_have_count(1)


def test_a_backup_that_has_failed_its_test_is_marked_and_its_restore_warns(machine: Machine) -> None:
    damage_the_largest_pack(machine)
    assert status_of(machine, "verify", "-c", "wiki")
    (backup,) = machine.hasteward("get", "backups")["backups"]
    warning = f"snapshot {backup['id'][:8]} has failed its restore test"

    with started(machine.environment, *tokens(machine.folder)) as console, browsing(console) as page:
        inspect(page, "failed-test")
        expect(fact(page, "Last backup")).to_have_text("no good one")
        expect(page.locator("#recoverable")).to_contain_text("Nothing is known to be recoverable")
        expect(page.locator(".backups .state")).to_have_text("Failed its test")
        expect(fact(page, "Last restore test")).to_contain_text("Failed")
        tested = fact(page, "Last restore test").locator("time").get_attribute("datetime")
        assert datetime.fromisoformat(tested) == datetime.fromisoformat(backup["verdictTime"])

        page.locator("a.pin.failed").click()
        page.get_by_role("button", name="Show the plan").click()
        expect(page.locator(".notice.warn")).to_contain_text(warning)
        inspect(page, "failed-test-plan")
        assert warning in console.plan("restore", cluster="wiki", snapshot="latest")["warnings"][0]["message"]


def test_a_page_updates_around_what_is_typed_focused_and_selected(machine: Machine) -> None:
    with started(machine.environment, *tokens(machine.folder)) as console, browsing(console) as page:
        page.goto("/")
        search = page.get_by_label("Find a cluster")
        search.press_sequentially("wk")
        search.press("ArrowLeft")
        machine.hasteward("verify", "-c", "wiki")
        expect(page.locator('[data-name="Last restore test"]')).to_contain_text("ago")
        page.keyboard.type("i")
        expect(search).to_have_value("wik")

        page.goto(PAGE)
        settled(page)
        first = page.locator(".backups tbody tr").first
        snapshot = first.locator("code").inner_text()
        first.get_by_role("link", name="Browse").focus()
        first.locator("code").evaluate("code => getSelection().selectAllChildren(code)")
        (machine.data(0) / "large").unlink()
        assert status_of(machine, "backup", "-c", "wiki") in {0, 5}
        expect(page.locator(".backups tbody th")).to_have_count(2)
        settled(page)
        assert page.evaluate("getSelection().toString()") == snapshot
        expect(page.get_by_role("link", name=f"Browse {snapshot}")).to_be_focused()

        def texts() -> list[str]:
            return [
                re.sub(r"\d+ (s|min) ago", "", text) for text in page.locator("main > *").all_inner_texts()
            ]

        patched = texts()
        page.reload()
        settled(page)
        assert [re.sub(r"[\d:-]+", "", text) for text in texts()[2:]] == [
            re.sub(r"[\d:-]+", "", text) for text in patched[2:]
        ]


def test_a_page_whose_console_hangs_says_so_and_is_not_green(machine: Machine) -> None:
    with started(machine.environment, *tokens(machine.folder)) as console, browsing(console) as page:
        state = fact(page, "Backups").locator(".state")
        expect(state).to_have_css("color", GREEN)

        console.process.send_signal(signal.SIGSTOP)
        try:
            expect(page.get_by_role("alert")).to_contain_text("Out of touch")
            expect(state).not_to_have_css("color", GREEN)
            inspect(page, "offline")
        finally:
            console.process.send_signal(signal.SIGCONT)

        expect(page.get_by_role("alert")).to_have_count(0)
        expect(state).to_have_css("color", GREEN)


@pytest.mark.long
def test_figures_that_cannot_be_read_again_are_not_green(machine: Machine) -> None:
    flags = (*tokens(machine.folder), "--refresh=5")
    cache = machine.environment["XDG_CACHE_HOME"] = str(machine.folder / "cache")
    with started(machine.environment, *flags) as console, browsing(console) as page:
        page.goto("/")
        with machine.holding():
            shutil.rmtree(cache)  # a cached listing needs no password
            expect(page.get_by_role("alert")).to_contain_text("The console has no current figures")
            expect(page.get_by_role("heading", level=1)).to_contain_text("It is not known")
            expect(page.locator(".clusters .state")).not_to_have_css("color", GREEN)
            inspect(page, "stale")
        expect(page.get_by_role("heading", level=1)).to_have_text("No cluster needs attention")

        page.goto(PAGE)
        (machine.folder / "config.toml").write_text("[")
        expect(page.get_by_role("alert")).to_contain_text("its last reading has failed")


def test_no_page_offers_what_will_not_happen(machine: Machine) -> None:
    machine.hasteward("keep", "-c", "wiki", "--label", "<i>before the upgrade")
    with started(machine.environment, *tokens(machine.folder)) as console:
        with browsing(console) as page:
            expect(page.locator(".hold")).to_have_text("held as <i>before the upgrade until it is released")
            expect(fact(page, "Next run")).to_have_text("none knownno timer was found")

            page.get_by_role("button", name="Undo").click()
            page.get_by_role("link", name="Back to wiki").click()
            page.get_by_role("link", name="Restore", exact=True).click()
            page.get_by_role("button", name="Show the plan").click()
            carry_out(page, "wiki ")
            restore = page.url
            page.get_by_role("button", name="Undo this restore").click()
            carry_out(page)
            page.goto(restore)
            expect(page.locator("main")).to_contain_text("This restore was undone")
            assert page.get_by_role("button", name="Undo this restore").count() == 0
            inspect(page, "undone")

        with browsing(console, VIEW) as page:
            assert page.locator('a[href^="/restore?"], a[href^="/restore/time"]').count() == 0
            page.locator("a.pin").click()
            expect(page.get_by_role("heading", level=1)).to_have_text("Backup of wiki")


def test_a_day_is_labelled_where_it_begins_for_the_user(machine: Machine) -> None:
    with mock.patch.dict(os.environ, machine.environment):
        run_backdated(timedelta(days=4), "backup", "-c", "wiki")
    zone = "America/Los_Angeles"
    with (
        started(machine.environment, *tokens(machine.folder)) as console,
        browsing(console, timezone_id=zone) as page,
    ):
        inspect(page, "days")
        pin = page.locator("a.pin").first
        since, until = int(pin.get_attribute("data-at") or ""), datetime.now(UTC).timestamp()
        labels = page.locator(".ticks text").all()
        assert len(labels) > 1
        for label in labels:
            share = float((label.get_attribute("x") or "").removesuffix("%")) / 100
            noon = datetime.fromtimestamp(since + share * (until - since) + 12 * 3600, ZoneInfo(zone))
            assert label.text_content() == f"{noon:%b} {noon.day}"
            assert abs(noon.hour + noon.minute / 60 - 12) <= 1.1  # the clocks may be changed that day


def console_of(site: LoggedSite) -> contextlib.AbstractContextManager[Console]:
    """A console that knows the server as wiki, with a backup job."""
    config = site.tool.folder / "config.toml"
    config.write_text(f"""
        [clusters.wiki]
        engine = "standalone"
        namespace = "here"
        cluster = "{site.name}"
        db_type = "mariadb"
        via = "{" ".join(site.server.prefix)}"
        secret_file = "{site.tool.folder}/word"
        [jobs.backup]
    """)
    return started(site.tool.environment, "--config", str(config), *tokens(site.tool.folder))


def test_an_import_can_be_restored_but_is_no_backup() -> None:
    with logged_site() as site:
        (dump := site.tool.folder / "old.sql").write_text(
            "CREATE TABLE t (n INT); INSERT INTO t VALUES (7);\n"
        )
        site.said("import", str(dump), "--database", "old")
        with console_of(site) as console, browsing(console) as page:
            inspect(page, "import")
            assert [run["command"] for run in console.get("/runs")] == ["import"]
            expect(fact(page, "Backups")).to_have_text("No backup")
            expect(fact(page, "Last backup")).to_have_text("never")
            row = page.locator(".backups tbody tr")
            expect(row).to_contain_text(
                re.compile(r"Imported\s*another tool's dump\s*held until it is released")
            )

            row.get_by_role("link", name="Restore").click()
            page.get_by_role("button", name="Show the plan").click()
            carry_out(page)
            assert site.numbers("old.t") == "7"


def test_lost_rows_saved_logs_and_a_stopped_server_are_shown_as_that() -> None:
    with logged_site("--binlog-format=ROW") as site:
        site.sql(
            "CREATE TABLE a.pages (PRIMARY KEY (seq)) SELECT seq, md5(seq) AS text FROM a.seq_1_to_50000"
        )
        site.said("backup")
        site.sql("DELETE FROM a.pages WHERE seq > 1000")
        site.said("backup", status=5)
        site.save_logs()
        with console_of(site) as console, browsing(console) as page:
            expect(page.locator("#schedule a").first).to_contain_text("Log backup")
            page.get_by_role("button", name="Accept this gap").click()
            carry_out(page)
            page.goto(PAGE)
            settled(page)
            assert page.locator(".growth li span").all_inner_texts() == ["a / pages"]
            expect(page.locator(".growth li b")).to_contain_text("\u2212")

            site.server.stop()
            site.said("backup", status=1)
            page.goto(PAGE)
            expect(fact(page, "Health")).to_have_text("Down")
            expect(fact(page, "Backups")).to_have_text("At risk")
            expect(page.locator("#health .notice")).to_contain_text("Server does not answer")
            settled(page)
            inspect(page, "stopped")
