"""The console in Chromium, on real servers. No page may log an error, and axe may find no fault."""

from __future__ import annotations

import contextlib
import json
import os
import re
import secrets
import shutil
import subprocess
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from itertools import pairwise
from pathlib import Path
from typing import Any

import pytest
from axe_playwright_python.sync_playwright import Axe
from playwright.sync_api import Locator, Page, expect, sync_playwright

from hasteward_lab.demo import console as demo

from tests.console.support.running_console import HOSTILE, started, without_settings

pytestmark = [
    pytest.mark.servers,
    pytest.mark.timeout(900),
    pytest.mark.skipif(not shutil.which("chromium"), reason="needs Chromium, which tools/setup installs"),
]
PICTURE = Path(__file__).parents[3] / "docs" / "console.png"
WIDE, PHONE = {"width": 1200, "height": 800}, {"width": 360, "height": 740}
ROWS = "SELECT count(*), md5(string_agg(o::text, '' ORDER BY id)) FROM orders o"


@contextlib.contextmanager
def browsing(fleet: demo.Fleet) -> Iterator[Page]:
    """A page that has opened the address which a console has printed."""
    errors: list[str] = []
    with started(without_settings(**fleet.environment)) as console, sync_playwright() as playwright:
        browser = playwright.chromium.launch(executable_path=shutil.which("chromium"))
        page = browser.new_page(viewport=WIDE, base_url=console.url, reduced_motion="reduce")
        page.set_default_timeout(200_000)
        expect.set_options(timeout=200_000)
        page.on("console", lambda message: errors.append(message.text) if message.type == "error" else None)
        page.on("pageerror", lambda error: errors.append(error.message))
        page.on("dialog", lambda dialog: errors.append(f"a script has run: {dialog.message}"))
        page.on("request", lambda sent: None if sent.url.startswith(console.url) else errors.append(sent.url))
        page.goto(console.printed)
        expect(page.locator(".clusters tbody")).to_have_count(3)
        yield page
        browser.close()
    assert errors == []


def new_fleet(folders: pytest.TempPathFactory) -> contextlib.AbstractContextManager[demo.Fleet]:
    return demo.fleet(folders.mktemp("browser"), f"t{secrets.token_hex(4)}", (3,), ())


@pytest.fixture(scope="module")
def shared_fleet(tmp_path_factory: pytest.TempPathFactory) -> Iterator[demo.Fleet]:
    """For tests that need only the split brain of `billing`, and add only backups and rows to `shop`."""
    with new_fleet(tmp_path_factory) as made:
        yield made


@pytest.fixture
def shared_page(shared_fleet: demo.Fleet) -> Iterator[Page]:
    """A thread can have only one Playwright at a time, so no browser outlives its test."""
    with browsing(shared_fleet) as opened:
        yield opened


@pytest.fixture
def fleet(tmp_path_factory: pytest.TempPathFactory) -> Iterator[demo.Fleet]:
    """For tests that need the first backups to be the latest, or leave gaps and repaired members."""
    with new_fleet(tmp_path_factory) as made:
        yield made


@pytest.fixture
def page(fleet: demo.Fleet) -> Iterator[Page]:
    with browsing(fleet) as opened:
        yield opened


def sql(fleet: demo.Fleet, text: str, database: str = "app") -> str:
    """In a thread, because both the lab's client and Playwright run an event loop."""
    with ThreadPoolExecutor(1) as pool:
        return pool.submit(fleet.shop.psql, "shop-1", text, database).result()


def settled(page: Page) -> None:
    expect(page.locator("[data-waiting]")).to_have_count(0)


def inspect(page: Page) -> None:
    """Let axe look at the page, light on a desk and dark on a phone, where it must not scroll sideways."""
    settled(page)
    for scheme, viewport in (("dark", PHONE), ("light", WIDE)):
        page.emulate_media(color_scheme=scheme)
        page.set_viewport_size(viewport)
        found = Axe().run(page)
        assert found.violations_count == 0, found.generate_report()
        assert page.evaluate("document.documentElement.scrollWidth") <= viewport["width"]


def carry_out(page: Page, name: str = "", state: str = "Done") -> None:
    """On the page of a plan, confirm it and wait for the end of its run."""
    page.wait_for_url("**/plans/*")
    if name:
        page.get_by_label(f"Type {name} to confirm").fill(name)
    page.get_by_role("button", name="Start the").click()
    # the state can read "Done" before the page reloads itself, which would abort the next navigation
    expect(page.locator("#log:not([data-stream])")).to_have_count(1)
    assert page.locator("#state").inner_text() == state, page.locator("main").inner_text()


@pytest.mark.long
def test_the_picture_of_the_readme(tmp_path: Path) -> None:
    """WRITE_PICTURE=1 replaces the one in the manual."""
    picture = PICTURE if os.environ.get("WRITE_PICTURE") else tmp_path / PICTURE.name
    with demo.fleet(tmp_path, f"t{secrets.token_hex(4)}", (3, 2, 1, 0), ()) as fleet:
        # at its usual place, no command on the page has to name the file
        (tmp_path / "hasteward").mkdir()
        shutil.copy(fleet.environment.pop("HASTEWARD_CONFIG"), tmp_path / "hasteward")
        fleet.environment["XDG_CONFIG_HOME"] = str(tmp_path)
        with browsing(fleet) as page:
            page.set_viewport_size({"width": 1000, "height": 600})
            page.get_by_role("link", name="billing").click()
            expect(page.locator(".histories")).to_contain_text("commits that another branch lacks")
            settled(page)
            assert " /" not in "".join(page.locator("#health .notice").all_inner_texts())
            bottom = page.locator(".histories").evaluate("drawing => drawing.getBoundingClientRect().bottom")
            page.set_viewport_size({"width": 1000, "height": round(bottom) + 24})
            page.screenshot(path=picture)

    assert picture.stat().st_size < 140_000


@pytest.mark.long
def test_the_drawing_of_a_split_brain_says_what_triage_says(page: Page, fleet: demo.Fleet) -> None:
    def triage() -> Any:
        argv = ["hasteward", "triage", "-c", "billing", "--output", "json"]
        done = subprocess.run(
            argv, env=without_settings(**fleet.environment), capture_output=True, check=False
        )
        return json.loads(done.stdout)["data"]

    expect(page.locator(".clusters tbody").first).to_contain_text(
        re.compile(r"billing.*Split brain", re.DOTALL)
    )
    inspect(page)
    assert page.locator(".clusters tbody").count() == 3  # Kubernetes lists shop too
    before = triage()
    page.get_by_role("link", name="billing").click()
    inspect(page)
    after = triage()

    lanes = page.locator(".histories ol > li").all()
    assert [lane.locator(".tips b").all_inner_texts() for lane in lanes] == [["pg-1", "pg-3"], ["pg-2"]]
    for number, (lane, least) in enumerate(zip(lanes, (41, 3), strict=True)):
        drawn = int(lane.locator(".count").inner_text().removesuffix(" commits that another branch lacks"))
        first, last = (report["members"][number]["branch"] for report in (before, after))
        # autovacuum commits, too
        assert least <= first["commits"] <= drawn <= last["commits"] < least + 30
        assert f" after {page.locator('.trunk code').inner_text()}" in last["text"]
    suggested = page.locator(".findings .command code").all_inner_texts()
    assert any("--promote 2 --force" in line and "--backups-path local" in line for line in suggested)
    assert [line for line in suggested if str(fleet.billing.kubeconfig) not in line] == []
    assert "cnpg-diverged" in page.locator(".findings h3 code").all_inner_texts()


def test_a_split_brain_is_not_repaired_by_a_click(shared_page: Page) -> None:
    fields = {"command": "repair", "cluster": "billing"}

    answer = shared_page.request.post("/plans", form=fields, headers={"Sec-Fetch-Site": "same-origin"})

    assert answer.status == 409
    assert "--force" in answer.text()


def test_after_an_accident_clicks_restore_the_rows_and_undo_that(
    shared_page: Page, shared_fleet: demo.Fleet
) -> None:
    table = HOSTILE.replace('"', '""')
    sql(shared_fleet, f'CREATE TABLE "{table}" AS SELECT generate_series(1, 50000); ANALYZE')
    before = sql(shared_fleet, ROWS)
    shared_page.goto("/cluster?name=shop")
    shared_page.get_by_role("button", name="Back up now").click()
    carry_out(shared_page)
    sql(shared_fleet, "DELETE FROM orders WHERE id % 2 = 0")
    damaged = sql(shared_fleet, ROWS)

    shared_page.get_by_role("link", name="Show the cluster").click()
    expect(shared_page.locator(".growth")).to_contain_text("<img src=x onerror=alert(1)>")
    inspect(shared_page)
    shared_page.get_by_role("link", name="Restore", exact=True).click()
    inspect(shared_page)
    shared_page.get_by_label("Only this database").press("Enter")
    expect(shared_page.locator(".replaces")).to_contain_text("app")
    inspect(shared_page)
    assert sql(shared_fleet, ROWS) == damaged != before
    carry_out(shared_page, "shop")
    assert sql(shared_fleet, ROWS) == before
    inspect(shared_page)

    shared_page.get_by_role("button", name="Undo this restore").click()
    carry_out(shared_page, "shop")
    assert sql(shared_fleet, ROWS) == damaged


def restore_by_clicks(page: Page, name: str) -> None:
    """From the listing that has this name to the plan."""
    inspect(page)
    page.get_by_role("link", name=f"Restore {name}", exact=True).click()
    inspect(page)
    page.get_by_role("button", name="Show the plan").click()


@pytest.mark.long
def test_a_deleted_file_comes_back_from_an_earlier_backup(page: Page, fleet: demo.Fleet) -> None:
    wiki = Path(fleet.environment["HASTEWARD_CONFIG"]).with_name("wiki")
    before = (file := wiki / "page-3.md").read_text()
    file.unlink()
    (newer := wiki / "newer.md").write_text(before)  # a backup that shrinks has a gap
    page.goto("/cluster?name=wiki")
    page.get_by_role("button", name="Back up now").click()
    carry_out(page)

    page.get_by_role("link", name="Show the cluster").click()
    page.get_by_role("link", name="Browse", exact=True).click()
    page.get_by_role("link", name=str(wiki), exact=True).click()
    expect(page.locator(".entries bdi")).to_have_text([newer.name])
    page.get_by_role("link", name="Earlier backup").click()
    restore_by_clicks(page, file.name)
    expect(page.locator(".restores li")).to_have_text([str(file)])
    expect(page.locator(".replaces")).to_have_count(0)
    carry_out(page, "wiki")
    expect(page.locator(".result div", has_text="Restored").locator("dd")).to_have_text([str(file)])
    assert (file.read_text(), newer.exists()) == (before, True)

    page.get_by_role("button", name="Undo this restore").click()
    carry_out(page, "wiki")
    assert (file.exists(), newer.exists()) == (False, True)


@pytest.mark.long
def test_a_dropped_table_comes_back(page: Page, fleet: demo.Fleet) -> None:
    sql(fleet, "DROP TABLE customers; INSERT INTO orders (total) VALUES (1)")
    orders = sql(fleet, ROWS)

    page.goto("/browse?source=shop")
    page.get_by_role("link", name="app", exact=True).click()
    restore_by_clicks(page, "public.customers")
    carry_out(page)

    assert (sql(fleet, "SELECT count(*) FROM customers"), sql(fleet, ROWS)) == ("150", orders)

    page.get_by_role("button", name="Undo this restore").click()
    carry_out(page, "shop")
    assert (sql(fleet, "SELECT to_regclass('customers')"), sql(fleet, ROWS)) == ("", orders)


@pytest.mark.long
def test_a_backup_with_100_000_files_is_browsed_in_pages(page: Page, fleet: demo.Fleet) -> None:
    (many := Path(fleet.environment["HASTEWARD_CONFIG"]).with_name("wiki") / "many").mkdir()
    names = [f"{number:05}.txt" for number in range(100_000)]
    for name in names:
        (many / name).touch()
    page.goto("/cluster?name=wiki")
    page.get_by_role("button", name="Back up now").click()
    carry_out(page)
    shutil.rmtree(many)

    page.goto(f"/browse?source=wiki&entry={many}")
    page.get_by_role("link", name="Next").click()
    expect(page.locator(".pages")).to_contain_text("101 to 200 of 100,000")
    assert page.locator(".entries bdi").all_inner_texts() == names[100:200]
    inspect(page)

    page.get_by_label("Filter by name").fill("99999")
    page.keyboard.press("Enter")
    expect(page.locator(".entries bdi")).to_have_text(names[-1:])


@pytest.mark.long
def test_a_restore_that_is_cancelled_while_it_loads_leaves_the_live_data(
    page: Page, fleet: demo.Fleet
) -> None:
    pause = "CASE WHEN current_database() = 'app' THEN 0 ELSE 600 END"
    sql(fleet, f"CREATE TABLE slow (id int CHECK (pg_sleep({pause}) IS NOT NULL))")
    sql(fleet, "INSERT INTO slow VALUES (1)")
    page.goto("/cluster?name=shop")
    page.get_by_role("button", name="Back up now").click()
    carry_out(page)
    sql(fleet, "DROP TABLE slow")
    fields = {"command": "restore", "cluster": "shop"}
    page.goto(page.request.post("/plans", form=fields, headers={"Sec-Fetch-Site": "same-origin"}).url)
    page.get_by_label("Type shop to confirm").fill("shop")
    page.keyboard.press("Enter")
    loading = "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'"
    while sql(fleet, loading) == "0":
        expect(page.locator("#state")).to_have_text("Running")
        page.wait_for_timeout(500)
    inspect(page)

    page.get_by_role("button", name="Cancel the run").click()

    expect(page.get_by_role("button", name="Undo this restore")).to_be_visible()
    assert (sql(fleet, loading), sql(fleet, "SELECT to_regclass('slow')")) == ("0", "")
    page.goto("/cluster?name=shop")
    page.get_by_role("button", name="Back up now").click()
    carry_out(page)


@pytest.mark.long
def test_a_backup_of_another_cluster_is_restored_under_a_new_name(page: Page, fleet: demo.Fleet) -> None:
    page.goto("/restore?source=billing")
    page.get_by_label("Target cluster").select_option("shop")
    page.get_by_label("Only this database").fill("app")
    page.get_by_label("Under a new name").fill("<b>copy</b>")
    page.get_by_role("button", name="Show the plan").click()
    carry_out(page)

    expect(page.locator("#log")).to_contain_text("<b>copy</b>")
    assert sql(fleet, "SELECT count(*) FROM orders", "<b>copy</b>") == "300"


@pytest.mark.long
def test_clicks_verify_a_backup_and_repair_a_member_that_has_lost_its_files(
    page: Page, fleet: demo.Fleet
) -> None:
    page.goto("/cluster?name=shop")
    page.get_by_role("button", name="Verify").first.click()
    with ThreadPoolExecutor(1) as pool:
        carry_out(page)
        pool.submit(demo.lose_a_replica, fleet.shop).result()
    expect(page.locator(".result")).to_contain_text("Verified")

    page.get_by_role("link", name="Show the cluster").click()
    inspect(page)
    page.get_by_role("button", name="Plan a repair").click()
    carry_out(page, "shop")

    page.get_by_role("link", name="Show the cluster").click()
    expect(page.locator("#health .facts")).to_contain_text("Healthy")


def paste(fleet: demo.Fleet, command: str) -> None:
    """Run a command in a shell that has the demo's variables, and agree to its plan."""
    environment = without_settings(**fleet.environment)
    subprocess.run(["sh", "-c", f"{command} --yes"], env=environment, check=True)


@pytest.mark.long
@pytest.mark.parametrize("choice", ["-i 2 --force", "--promote 2 --force"])
def test_every_cluster_of_the_demo_is_repaired_by_what_its_page_offers(
    fleet: demo.Fleet, choice: str
) -> None:
    demo.lose_a_replica(fleet.shop)
    with browsing(fleet) as page:
        expect(page.get_by_role("heading", level=1)).to_have_text("3 of 3 clusters need attention")

        page.goto("/cluster?name=billing")
        settled(page)
        assert page.get_by_role("button", name="Plan a repair").count() == 0
        paste(fleet, page.locator(".findings .command code", has_text=choice).first.inner_text())

        page.goto("/cluster?name=shop")
        page.get_by_role("button", name="Plan a repair").click()
        carry_out(page, "shop")
        steps = page.locator("#log span").all_inner_texts()
        assert [step for step, following in pairwise(steps) if step == following] == []

        for cluster in ("wiki", "shop", "billing"):  # each is overdue
            page.goto(f"/cluster?name={cluster}")
            page.get_by_role("button", name="Back up now").click()
            carry_out(page)
        page.goto("/")
        expect(page.get_by_role("heading", level=1)).to_have_text("No cluster needs attention")


def give_up_a_branch(fleet: demo.Fleet) -> None:
    writes = "INSERT INTO customers VALUES (9000, 'Ann'); UPDATE orders SET total = 0 WHERE id = 1"
    fleet.billing.psql("pg-2", writes, "app")
    paste(fleet, "hasteward repair -c billing -i 2 --force")


@pytest.mark.long
def test_the_rows_of_a_branch_that_was_given_up_are_compared(page: Page, fleet: demo.Fleet) -> None:
    with ThreadPoolExecutor(1) as pool:
        pool.submit(give_up_a_branch, fleet).result()
    page.goto("/runs")
    page.get_by_role("link", name="Repair").first.click()
    expect(page.locator(".result .command")).to_contain_text("hasteward diff ")
    inspect(page)

    page.get_by_role("link", name="Show the cluster").click()
    inspect(page)
    branch = page.locator(".backups tr", has_text="diverged").first
    branch.get_by_role("link", name="Compare rows").click()
    inspect(page)
    page.get_by_role("button", name="Show the plan").click()
    carry_out(page)

    result = page.locator(".comparison", has_text="Database app").inner_text()
    assert "Compared the branch of member 2" in result
    assert "It inserts 1 row," in result
    inspect(page)


def back_up(fleet: demo.Fleet, cluster: str) -> None:
    argv = ["hasteward", "backup", "-c", cluster]
    subprocess.run(argv, env=without_settings(**fleet.environment), check=True)


def open_alert(page: Page, cluster: str) -> Locator:
    """Make a backup that has shrunk, and return its alert."""
    page.goto(f"/cluster?name={cluster}")
    page.get_by_role("button", name="Back up now").click()
    carry_out(page, state="Saved with a gap")
    page.get_by_role("link", name="Show the cluster").click()
    inspect(page)
    return page.locator("#health .notice", has_text="has shrunk")


@pytest.mark.long
def test_an_alert_restores_lost_tables_and_keeps_newer_rows(
    page: Page, fleet: demo.Fleet, tmp_path: Path
) -> None:
    rows = "AS SELECT n, md5(n::text) FROM generate_series(1, 30000) n"
    sql(fleet, f'CREATE TABLE "Odd, <b>" {rows}; CREATE TABLE events {rows}')
    for _ in range(3):
        back_up(fleet, "shop")
    sql(fleet, 'DROP TABLE "Odd, <b>"; TRUNCATE events')
    alert = open_alert(page, "shop")
    sql(fleet, "INSERT INTO events VALUES (0, 'newer')")
    page.screenshot(path=tmp_path / "alert.png")
    buttons = alert.locator("form button").all_inner_texts()
    assert buttons == [
        "Restore a copy of database app",
        "Restore table public.Odd, <b> in app",
        "Restore a copy of table public.events in app",
        "Accept this gap",
    ]

    for button in buttons[1:3]:
        alert.get_by_role("button", name=button).click()
        carry_out(page)
        page.get_by_role("link", name="Show the cluster").click()
        settled(page)

    copy = sql(fleet, "SELECT tablename FROM pg_tables WHERE tablename ~ '^events_'")
    counts = [len(sql(fleet, f"TABLE {table}").splitlines()) for table in ('"Odd, <b>"', copy, "events")]
    assert counts == [30000, 30000, 1]
    expect(page.locator(".growth .bad", has_text="public.events")).to_contain_text("\u2212")


@pytest.mark.long
def test_a_run_has_failed_only_on_the_page_of_the_cluster_that_failed(page: Page, fleet: demo.Fleet) -> None:
    wiki = Path(fleet.environment["HASTEWARD_CONFIG"]).with_name("wiki")
    moved = wiki.rename(wiki.with_name("moved"))
    subprocess.run(["hasteward", "run", "backup"], env=without_settings(**fleet.environment), check=False)
    moved.rename(wiki)

    for cluster, state in (("wiki", "Failed"), ("shop", "Done")):
        page.goto(f"/cluster?name={cluster}")
        assert page.locator("#schedule .state").first.inner_text() == state


@pytest.mark.parametrize("path", ["/runs", "/repositories", "/login"])
def test_the_other_pages_have_no_fault(shared_page: Page, path: str) -> None:
    shared_page.goto(path)

    inspect(shared_page)
