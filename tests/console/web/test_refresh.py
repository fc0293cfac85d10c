"""The console follows the runs that the timer or a person starts."""

from __future__ import annotations

import os
import shutil
import subprocess
from pathlib import Path

import pytest
from playwright.sync_api import expect, sync_playwright

from tests.console.support.running_console import OPERATE, Machine, started, tokens

PAGE = "/cluster?name=wiki"


@pytest.fixture
def machine(tmp_path: Path) -> Machine:
    """Its job has saved a large file, which is now gone."""
    made = Machine.with_directories(tmp_path, "wiki")
    with (tmp_path / "config.toml").open("a") as file:
        file.write("[jobs.backup]\n")
    (large := made.data(0) / "large").write_bytes(os.urandom(4_000_000))
    made.hasteward("run")
    large.unlink()
    return made


def back_up_with_a_gap(machine: Machine) -> None:
    done = subprocess.run(["hasteward", "backup", "-c", "wiki"], env=machine.environment, check=False)
    assert done.returncode == 5


def test_no_page_is_on_time_above_a_gap_that_it_has_not_read_yet(machine: Machine) -> None:
    with started(machine.environment, *tokens(machine.folder)) as console:
        console.clusters()
        assert "On time" in console.page(PAGE)
        back_up_with_a_gap(machine)

        with machine.holding():
            page, overview = (console.call("GET", path).text for path in (PAGE, "/"))
        assert ("Saved with a gap" in page, "On time" in page + overview) == (True, False)
        assert "No cluster needs attention" not in overview
        assert "At risk" in console.page(PAGE)


def test_a_hold_is_shown_at_once(machine: Machine) -> None:
    with started(machine.environment, *tokens(machine.folder)) as console:
        console.clusters()
        assert "held as" not in console.page(PAGE)

        machine.hasteward("keep", "-c", "wiki", "--label", "upgrade")

        assert "held as" in console.page(PAGE)


def test_a_page_of_an_earlier_console_is_outdated(machine: Machine) -> None:
    editions = set()
    for _ in range(2):
        with started(machine.environment, *tokens(machine.folder)) as console:
            console.clusters()
            editions.add(console.call("GET", "/edition").text)

    assert len(editions) == 2


@pytest.mark.long
@pytest.mark.skipif(not shutil.which("chromium"), reason="needs Chromium, which tools/setup installs")
def test_an_open_page_follows_a_run_of_the_command_line(machine: Machine) -> None:
    with started(machine.environment, *tokens(machine.folder)) as console, sync_playwright() as playwright:
        browser = playwright.chromium.launch(executable_path=shutil.which("chromium"))
        page = browser.new_page(base_url=console.url)
        errors: list[str] = []
        page.on("pageerror", lambda error: errors.append(error.message))
        # less than the console's own five minutes
        expect.set_options(timeout=200_000)
        console.clusters()
        page.goto(f"/login#{OPERATE}")
        expect(page.locator(".clusters")).to_contain_text("On time")
        page.goto(PAGE)
        expect(page.locator("[data-waiting]")).to_have_count(0)

        back_up_with_a_gap(machine)

        expect(page.locator("#health")).to_contain_text("At risk")
        expect(page.locator("#schedule")).to_contain_text("Saved with a gap")
        expect(page.locator("[data-waiting]")).to_have_count(0)
        browser.close()
    assert errors == []
