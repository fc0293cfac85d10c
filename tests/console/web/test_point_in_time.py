"""A restore to a point in time: in Chromium on MariaDB, and by the API on a cluster that has no dump."""

from __future__ import annotations

import html
import json
import re
import shutil
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from pathlib import Path
from urllib.parse import parse_qsl
from zoneinfo import ZoneInfo

import pytest
from axe_playwright_python.sync_playwright import Axe
from playwright.sync_api import expect, sync_playwright

from hasteward_lab.conformance import Hasteward, cheap_repository
from hasteward_lab.postgres.archived import archived_lab

from tests.console.support.running_console import OPERATE, Console, started, tokens
from tests.engines.sql.mysql.support.binlog_kit import LoggedSite, logged_site, moment
from tests.engines.sql.postgresql.support.postgres_kit import Postgres, debian

pytestmark = pytest.mark.servers


@pytest.fixture(scope="module")
def wiki() -> Iterator[LoggedSite]:
    with logged_site() as site:
        site.said("backup")
        yield site


@pytest.fixture(scope="module")
def console(wiki: LoggedSite) -> Iterator[Console]:
    folder = wiki.tool.folder
    (config := folder / "config.toml").write_text(f"""
        [clusters.wiki]
        engine = "standalone"
        namespace = "here"
        cluster = "{wiki.name}"
        db_type = "mariadb"
        via = {json.dumps(" ".join(wiki.server.prefix))}
        secret_file = "{folder}/word"
        [clusters.pod]
        engine = "standalone"
        namespace = "db"
        db_type = "postgres"
        [clusters.files]
        engine = "standalone"
        db_type = "files"
        via = ""
        path = ["{folder}/tmp"]
    """)
    # neither UTC nor the browser's zone
    variables = {"HASTEWARD_CONFIG": str(config), "TZ": "America/Lima"}
    with started({**wiki.tool.environment, **variables}, *tokens(folder)) as running:
        running.clusters()
        yield running


@pytest.mark.parametrize("name", ["files", "pod"])
def test_it_is_not_offered_where_the_engine_cannot_recover(console: Console, name: str) -> None:
    assert "/restore/time" not in console.page(f"/cluster?name={name}")
    assert console.call("GET", f"/restore/time?source={name}").status_code == 409


@pytest.mark.parametrize(
    ("at", "zone", "why"),
    [
        ("", "UTC", "no point in time was given"),
        ("noonish", "UTC", "is not a time"),
        ("00:00", "Berlin", "is not a time zone"),
        ("00:00", "../UTC", "is not a time zone"),
        ("2025-10-26 02:30", "Europe/Berlin", "occurs twice"),
        ("2025-01-01 02:30", "Europe/Berlin", "the nearest backup is"),
    ],
)
def test_a_refused_time_returns_to_the_form(console: Console, at: str, zone: str, why: str) -> None:
    fields = {"command": "restore", "cluster": "wiki", "fromCluster": "wiki", "at": at, "zone": zone}

    answer = console.call("POST", "/plans", data=fields)

    shown = (why, f'name="at" value="{at}"', f'name="zone" value="{zone}"')
    assert (answer.status_code, [text for text in shown if text not in answer.text]) == (409, [])
    assert "data-zone" not in answer.text


def test_a_relative_time_stays_that_of_the_plan(console: Console, wiki: LoggedSite) -> None:
    wiki.sql("INSERT INTO b.t (n) VALUES (1)")
    earliest = datetime.fromisoformat(moment())
    moment()
    plan = console.plan("restore", cluster="wiki", at="1 second ago", database=["b"])
    at = datetime.fromisoformat(plan["at"])
    assert earliest <= at <= datetime.now(UTC) - timedelta(seconds=1)
    wiki.sql("INSERT INTO b.t (n) VALUES (2)")

    recovery = console.carry_out(plan)["data"]["recovery"]

    assert (datetime.fromisoformat(recovery["at"]), wiki.numbers("b.t")) == (at, "1")
    in_utc = console.plan("restore", cluster="wiki", at=f"{at:%F %T}", database=["b"])
    assert in_utc["at"] == plan["at"]


@pytest.mark.long
def test_a_restore_can_go_on_without_a_constraint_that_fails(console: Console, wiki: LoggedSite) -> None:
    # the server keeps both numbers, but dumps them without their decimals
    wiki.sql(
        "CREATE DATABASE c; CREATE TABLE c.t (n INT, f FLOAT, UNIQUE by_f (f));"
        " INSERT INTO c.t VALUES (1, 7.1), (2, 7.2); ALTER TABLE c.t MODIFY f FLOAT(9, 0)"
    )
    at = moment()
    wiki.sql("DELETE FROM c.t")
    assert 'name="skipBroken"' in console.page("/restore/time?source=wiki")

    run = console.carry_out(console.plan("restore", cluster="wiki", at=at, database=["c"], skipBroken=True))

    page = console.page(f"/runs/{run['run']['id']}")
    shown = ("Objects skipped", "ADD UNIQUE KEY `by_f`", "Undo this restore")
    assert (wiki.numbers("c.t"), [text for text in shown if text not in page]) == ("1,2", [])


@pytest.mark.long
def test_a_table_comes_back_from_before_its_drop(console: Console, wiki: LoggedSite) -> None:
    wiki.sql("CREATE TABLE b.gone SELECT 7 n; DROP TABLE b.gone")
    drop = wiki.json("get", "changes")["changes"][-1]["id"]

    run = console.carry_out(
        console.plan("restore", cluster="wiki", before=drop, database=["b"], table="gone")
    )

    assert wiki.numbers("b.gone") == "7"
    # the three buttons of its snapshot
    snapshot = run["data"]["snapshot"]
    assert "recovered ·" in console.page(f"/browse?source=wiki&snapshot={snapshot}")
    for command in ("verify", "restore"):
        assert snapshot[:8] in console.plan(command, cluster="wiki", snapshot=snapshot)["commandLine"]


@pytest.mark.long
@pytest.mark.skipif(not shutil.which("chromium"), reason="needs Chromium, which tools/setup installs")
def test_a_time_is_typed_and_shown_in_the_zone_of_the_browser(console: Console, wiki: LoggedSite) -> None:
    last_backup = console.clusters()["wiki"]["protection"]["lastProven"]
    wiki.sql("INSERT INTO a.t (n) VALUES (2)")
    gtid, typed = wiki.gtid, f"{datetime.fromisoformat(moment()).astimezone(ZoneInfo('Asia/Tokyo')):%F %T}"
    moment()
    wiki.sql("DELETE FROM a.t")
    with sync_playwright() as playwright:
        browser = playwright.chromium.launch(executable_path=shutil.which("chromium"))
        page = browser.new_page(timezone_id="Asia/Tokyo", locale="en-US")
        page.set_default_timeout(200_000)
        expect.set_options(timeout=200_000)
        page.goto(f"{console.url}/login#{OPERATE}")
        page.get_by_role("link", name="wiki", exact=True).click()
        page.get_by_role("link", name="Restore to a time").click()
        expect(page.get_by_label("Time zone")).to_have_value("Asia/Tokyo")
        for name, text in {"at": typed, "database": "a", "table": "t", "as": "earlier"}.items():
            page.locator(f"[name={name}]").fill(text)
        assert Axe().run(page).violations_count == 0
        page.get_by_role("button", name="Show the plan").click()
        expect(page.locator("main")).to_contain_text(f"Point in time: {typed} GMT+9")
        page.get_by_role("button", name="Start the restore").click()
        expect(page.locator(".result")).to_contain_text(re.compile(rf"Last commit.*GMT\+9 .*{gtid}"))
        page.get_by_role("link", name="Show the cluster").click()
        expect(page.locator("[data-waiting]")).to_have_count(0)
        assert re.search(r"Recovered\s+not a backup; expires", page.locator(".backups").inner_text())
        assert page.locator(".chart").count() == 0
        browser.close()

    assert (wiki.numbers("a.earlier"), wiki.numbers()) == ("1,2", "NULL")
    assert console.clusters()["wiki"]["protection"]["lastProven"] == last_backup


@pytest.mark.long
def test_a_cluster_without_a_dump_is_restored_from_its_archive(tmp_path: Path) -> None:
    key = "cnpg/db/pg"
    with archived_lab(volume_size="2Gi") as lab, Hasteward.on(lab, tmp_path, password="word") as tool:
        cheap_repository(tool.repository, "word")
        lab.psql("pg-1", "CREATE TABLE t AS SELECT 7 AS n FROM pg_sleep(1)", "app")
        at = lab.psql("pg-1", "SELECT now()")
        lab.psql("pg-1", "DELETE FROM t", "app")
        with started(tool.environment, *tokens(tmp_path)) as console:
            console.clusters()
            form = console.page(f"/restore/time?source={key}")
            assert ('name="at"' in form, 'name="before"' in form) == (True, False)
            (drawn,) = re.findall(r'<a class="server" href="(.*?)"', console.page(f"/cluster?name={key}"))
            end = dict(parse_qsl(html.unescape(drawn)))["at"]
            assert console.plan("restore", cluster=key, at=end, database=["app"])["at"]

            console.carry_out(console.plan("restore", cluster=key, at=at, database=["app"]))

            assert lab.psql("pg-1", "TABLE t", "app") == "7"
            page = console.page(f"/cluster?name={key}")
            assert ("not a backup; expires" in page, "No backup of this cluster" in page) == (True, True)
            assert "Point-in-time recovery from " in page
            assert console.clusters()[key]["protection"]["lastProven"] is None


def test_a_plain_server_without_an_archive_has_neither_the_button_nor_a_health(
    console: Console, wiki: LoggedSite, tmp_path: Path
) -> None:
    assert "/restore/time" in console.page("/cluster?name=wiki")
    server = Postgres(debian() or pytest.skip("PostgreSQL is not installed"), hba="local all all trust\n")
    (config := tmp_path / "config.toml").write_text(f"""
        [clusters.plain]
        engine = "standalone"
        db_type = "postgres"
        via = {json.dumps(" ".join(server.prefix))}
    """)
    try:
        with started(wiki.tool.environment, "--config", str(config), *tokens(tmp_path)) as running:
            running.clusters()
            cluster, comparison = running.page("/cluster?name=plain"), running.page("/compare?source=plain")
            overview = running.page("/")
    finally:
        server.stop()

    assert ("Restore to a time" in cluster, "give a point in time" in comparison) == (False, False)
    assert (">Health<" in cluster, "No triage" in overview) == (False, False)
