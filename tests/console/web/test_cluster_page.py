"""What a cluster's page shows and does, on directories and real restic: gaps, kept data, and its runs."""

from __future__ import annotations

import contextlib
import os
import shutil
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from playwright.sync_api import expect, sync_playwright

from tests.console.support.running_console import OPERATE, VIEW, Console, Machine, started, tokens

JOBS = """
[jobs.nightly]
command = "backup"
schedule = "0 3 * * *"
[jobs.prune]
schedule = "never"
keep_daily = 14
"""


@pytest.fixture
def machine(tmp_path: Path) -> Machine:
    made = Machine.with_directories(tmp_path, "wiki")
    with (tmp_path / "config.toml").open("a") as file:
        file.write(JOBS)
    return made


def running(console: Console) -> Any:
    while not (runs := [run for run in console.get("/runs") if run["state"] == "running"]):
        time.sleep(0.2)
    return runs[0]


@contextlib.contextmanager
def held(machine: Machine, *words: str) -> Iterator[subprocess.Popen[bytes]]:
    """A command that waits for the repository's password."""
    with machine.holding(), subprocess.Popen(["hasteward", *words], env=machine.environment) as process:
        try:
            yield process
        finally:
            process.terminate()


@pytest.mark.long
@pytest.mark.skipif(not shutil.which("chromium"), reason="needs Chromium, which tools/setup installs")
def test_clicks_cancel_a_scheduled_run_accept_a_gap_and_discard_kept_data(machine: Machine) -> None:
    (large := machine.data(0) / "large").write_bytes(os.urandom(4_000_000))
    machine.hasteward("backup", "-c", "wiki")
    large.unlink()
    subprocess.run(["hasteward", "backup", "-c", "wiki"], env=machine.environment, check=False)
    machine.hasteward("restore", "-c", "wiki", "--yes")

    with started(machine.environment, *tokens(machine.folder)) as console, sync_playwright() as playwright:
        browser = playwright.chromium.launch(executable_path=shutil.which("chromium"))
        page = browser.new_page(base_url=console.url, timezone_id="Asia/Kolkata", locale="en-US")
        page.set_default_timeout(200_000)
        expect.set_options(timeout=200_000)
        console.clusters()
        page.goto(f"/login#{OPERATE}")
        expect(page.locator(".clusters")).to_contain_text("Directory · office")
        page.goto("/cluster?name=wiki")
        expect(page.locator("#schedule")).to_contain_text("Keeps the last 7, 14 daily, 12 weekly, 24 monthly")
        expect(page.locator("#kept")).to_contain_text("<img src=x")
        made = page.locator(".backups time").first
        minute = int(made.get_attribute("title").removesuffix(" UTC").split(":")[1])
        assert made.inner_text().endswith(f":{(minute + 30) % 60:02} GMT+5:30")
        assert 'action="/plans"' not in console.call("GET", "/cluster?name=wiki", VIEW).text

        for button, result in (("Accept this gap", "Accepted"), ("Discard", "Discarded")):
            page.get_by_role("button", name=button).click()
            page.get_by_label("Type wiki to confirm").fill("wiki")
            page.keyboard.press("Enter")
            expect(page.locator(".result dt")).to_have_text(result)
            page.get_by_role("link", name="Show the cluster").click()
        expect(page.locator("#kept")).to_contain_text("There are no pre-restore copies")
        expect(page.locator("#health .notice")).to_have_count(0)

        with held(machine, "run", "--due") as process:
            running(console)
            page.reload()
            page.get_by_role("link", name="Backup (job nightly)").click()
            page.get_by_role("button", name="Cancel the run").click()
            expect(page.locator("#state")).to_have_text("Cancelled")
            assert process.wait() == 130
        assert machine.hasteward("run", "--due")["jobs"] == []
        assert len(machine.hasteward("run", "--failed", "--dry-run")["jobs"]) == 1


@pytest.mark.full_setup
def test_a_reason_that_is_of_no_cluster_is_shown(machine: Machine) -> None:
    with (machine.folder / "config.toml").open("a") as file:
        file.write(f'[repositories.lost]\nbackups_path = "{machine.folder}/lost"\n')

    with started(machine.environment, *tokens(machine.folder)) as console:
        console.clusters()

        assert console.get("/overview")["reasons"]
        assert 'class="notice' in console.page("/")


@pytest.mark.full_setup
def test_a_restore_that_nobody_has_confirmed_has_not_failed(machine: Machine) -> None:
    backup = machine.hasteward("backup", "-c", "wiki")["snapshot"]
    restore = ["hasteward", "restore", "-c", "wiki"]
    assert (
        subprocess.run(restore, env=machine.environment, stdin=subprocess.DEVNULL, check=False).returncode
        == 21
    )

    with started(machine.environment, *tokens(machine.folder)) as console:
        console.clusters()
        pages = [
            console.page(path) for path in ("/cluster?name=wiki", f"/runs/{console.get('/runs')[0]['id']}")
        ]

    for page in pages:
        content = page.partition("<h1>")[2]
        assert ("Not confirmed" in content, "Failed" in content, ' bad"' in content) == (True, False, False)
    assert f'aria-label="Restore the backup {backup[:8]} of ' in pages[0]
    assert 'aria-label="Only backups, from ' in pages[0]


@pytest.mark.long
def test_a_discard_takes_no_flag_for_a_name_and_removes_only_what_its_plan_has_shown(
    machine: Machine,
) -> None:
    machine.hasteward("backup", "-c", "wiki")
    machine.hasteward("restore", "-c", "wiki", "--yes")

    with started(machine.environment, *tokens(machine.folder)) as console:
        console.clusters()
        wrong = [{"cluster": "wiki", "name": name} for name in ("--yes", "", str(machine.data(0)))]
        statuses = [console.call("POST", "/api/v1/plans/discard", json=body).status_code for body in wrong]
        plan = console.plan("discard", cluster="wiki")
        machine.hasteward("restore", "-c", "wiki", "--yes")
        run = console.carry_out(plan)["run"]

        assert (statuses, run["errors"][0]["code"]) == ([422, 422, 409], "gate.token")
        assert len(console.get("/kept", cluster="wiki")["data"]["kept"]) == 2


@pytest.mark.long
def test_a_run_of_an_earlier_console_cleans_up_however_often_it_is_cancelled(machine: Machine) -> None:
    with contextlib.ExitStack() as stack:
        with started(machine.environment, *tokens(machine.folder)) as console:
            console.clusters()
            plan = console.plan("backup", cluster="wiki")
            stack.enter_context(machine.holding())
            path = console.confirm(plan).headers["Location"]
        console = stack.enter_context(started(machine.environment, *tokens(machine.folder)))
        while (run := console.call("POST", f"{path}/cancel").json())["state"] == "running":
            assert run["stage"] == "cancelling"

    assert (run["stage"], run["exitCode"], run["cancelledBy"]) == ("cancelled", 130, "olga (console)")
    assert machine.hasteward("get", "backups", "-c", "wiki")["backups"] == []


@pytest.mark.long
def test_a_run_of_a_service_is_not_cancelled_with_all_its_others(machine: Machine) -> None:
    with started(machine.environment, *tokens(machine.folder)) as console, held(machine, "serve", "--local"):
        answer = console.call("POST", f"/api/v1/runs/{running(console)['id']}/cancel")

    assert answer.json()["error"]["code"] == "run.not_cancellable"


@pytest.mark.long
def test_a_cluster_of_which_only_backups_are_known_has_their_kind_and_schedule(machine: Machine) -> None:
    machine.hasteward("run", "nightly")
    file = machine.folder / "config.toml"
    file.write_text(file.read_text().partition("[clusters")[0])
    environment = machine.environment | {"HASTEWARD_DISABLE_PLUGINS": "accept,kept"}

    with started(environment, *tokens(machine.folder)) as console:
        (key,) = console.clusters()
        page = console.page(f"/cluster?name={key}")

    assert [text for text in ("Directory · office", "0 3 * * *", "job nightly") if text not in page] == []
