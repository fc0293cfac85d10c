"""Saved logs in `get status` and in Chromium, from the first piece to the replacement of a lost server."""

from __future__ import annotations

import json
import re
import shutil
import urllib.request
from collections.abc import Iterator
from contextlib import suppress
from typing import Any

import pytest
from axe_playwright_python.sync_playwright import Axe
from local_servers import free_port
from office import until
from playwright.sync_api import expect, sync_playwright

from tests.console.support.running_console import OPERATE, started, tokens
from tests.engines.sql.mysql.support.binlog_kit import LOGGING, LoggedSite, logged_site, moment

pytestmark = [pytest.mark.servers, pytest.mark.timeout(600)]


@pytest.fixture
def site() -> Iterator[LoggedSite]:
    """A server whose first log file is only in the repository."""
    with logged_site() as made:
        folder = made.tool.folder
        (folder / "config.toml").write_text(f"""
            [clusters.wiki]
            engine = "standalone"
            namespace = "here"
            cluster = "{made.name}"
            db_type = "mariadb"
            via = {json.dumps(" ".join(made.server.prefix))}
            secret_file = "{folder}/word"
        """)
        made.said("backup")
        made.sql("INSERT INTO a.t (n) VALUES (2); FLUSH BINARY LOGS")
        moment()  # The logs cover a moment only from the second after the backup.
        made.save_logs("--schedule", "*/5 * * * *")
        made.purge()
        yield made


def status(site: LoggedSite, *flags: str, exits: int = 0) -> str:
    return site.tool.said(
        "get", "status", "--config", f"{site.tool.folder}/config.toml", *flags, status=exits
    )


def status_data(site: LoggedSite, *flags: str, exits: int = 0) -> Any:
    return json.loads(status(site, *flags, "--output", "json", exits=exits))["data"]


def test_status_shows_the_age_of_the_logs_and_a_break_until_they_are_retired(site: LoggedSite) -> None:
    data = status_data(site)
    until = data["clusters"][0]["logsUntil"]
    assert (bool(until), data["reasons"]) == (True, [])
    assert [note["code"] for note in data["notes"]] == ["logs.untested"]
    assert "\nhasteward_logs_saved_until_timestamp{" in status(site, "--output", "prometheus")

    site.sql("RESET MASTER")
    site.save_logs(status=5)

    (reason,) = status_data(site, exits=20)["reasons"]
    assert (reason["code"], reason["lastGood"]) == ("logs.broken", until)
    assert re.search(
        r"LOGS .* at-risk .* the saved logs end at", status(site, "--fleet", exits=20), re.DOTALL
    )
    assert "\nhasteward_fleet_logs_saved_until_timestamp{" in status(
        site, "--fleet", "--output", "prometheus", exits=20
    )

    retired = site.tool.json("retire", "-c", site.name, "--late")
    assert (retired["logs"], retired["series"]) == (True, [])
    assert status_data(site, "--fleet")["fleet"]["clusters"][0]["logsUntil"] is None


def test_serve_exports_the_end_of_the_logs_and_a_break(site: LoggedSite) -> None:
    config = site.tool.folder / "config.toml"
    jobs = '[jobs.logs]\ncommand = "backup"\nmethod = "logs"\nrestart_chain = false\n'
    config.write_text(config.read_text() + jobs)
    site.sql("RESET MASTER")
    port = free_port()

    def has_sample(pattern: str) -> bool:
        direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with suppress(OSError), direct.open(f"http://127.0.0.1:{port}/metrics") as answer:
            return bool(re.search(pattern, answer.read().decode()))
        return False

    with site.tool.start("serve", "--local", f"--metrics-port={port}", "--config", str(config)) as serve:
        try:
            until(lambda: has_sample('promise_broken_seconds{.*obstacle="logs.broken",promise="logs"'), serve)
            until(lambda: has_sample("logs_saved_until_timestamp{"), serve)
            until(lambda: has_sample("recovery_point_timestamp{.*} 0.0"), serve)  # all is on this machine
        finally:
            serve.terminate()
            serve.communicate()


@pytest.mark.long
@pytest.mark.skipif(not shutil.which("chromium"), reason="needs Chromium, which tools/setup installs")
def test_the_console_shows_a_break_and_restores_to_the_end_of_the_saved_logs(site: LoggedSite) -> None:
    site.replace_server(*LOGGING)
    site.save_logs(status=5)
    folder = site.tool.folder
    environment = {**site.tool.environment, "HASTEWARD_CONFIG": f"{folder}/config.toml"}
    with started(environment, *tokens(folder)) as console, sync_playwright() as playwright:
        console.clusters()
        browser = playwright.chromium.launch(executable_path=shutil.which("chromium"))
        page = browser.new_page()
        page.set_default_timeout(200_000)
        expect.set_options(timeout=200_000)
        page.goto(f"{console.url}/login#{OPERATE}")
        expect(page.locator(".clusters")).to_contain_text(re.compile("logs: .*have a break", re.DOTALL))
        page.get_by_role("link", name="wiki", exact=True).click()
        expect(page.locator("#health")).to_contain_text(re.compile("Logs saved until.*end at", re.DOTALL))
        page.locator(".time-line a.saved").click()
        expect(page.locator("main")).to_contain_text("The saved logs that continue backup")
        page.get_by_role("button", name="Show the plan").click()
        expect(page.locator("main")).to_contain_text(re.compile("replay .* of the saved binary logs"))
        page.goto(f"{console.url}/cluster?name=wiki")
        page.get_by_role("link", name="Restore", exact=True).first.click()
        page.get_by_role("link", name="restore to the end of the saved logs").click()
        expect(page.locator("[name=at]")).to_have_value("latest")
        assert Axe().run(page).violations_count == 0
        page.get_by_role("button", name="Show the plan").click()
        expect(page.locator("main")).to_contain_text("Point in time: the end of the logs")
        for field in page.locator("[name=name]").all():
            field.fill("wiki")
        page.get_by_role("button", name="Start the restore").click()
        expect(page.locator("#log:not([data-stream])")).to_have_count(1)
        browser.close()

    assert site.numbers() == "1,2"
    site.save_logs("--restart-chain", status=5)
    assert status_data(site)["reasons"] == []
