"""Comparing rows in the console: counts, notes and a command that works, but no content and no file."""

from __future__ import annotations

import html
import json
import re
import subprocess
from collections.abc import Iterator

import pytest

from tests.console.support.running_console import Console, started, tokens
from tests.engines.sql.mysql.support.binlog_kit import LoggedSite, logged_site, moment

pytestmark = pytest.mark.servers
MARKUP = "<img src=x onerror=alert(1)>'"


@pytest.fixture(scope="module")
def wiki() -> Iterator[LoggedSite]:
    with logged_site() as site:
        site.sql(f"CREATE TABLE a.`{MARKUP}` SELECT 'canary' x")
        site.sql("INSERT INTO a.t VALUES (2, 'canary')")
        site.said("backup")
        yield site


@pytest.fixture(scope="module")
def console(wiki: LoggedSite) -> Iterator[Console]:
    folder = wiki.tool.folder
    config = folder / "config.toml"
    config.write_text(f"""
        [clusters.wiki]
        engine = "standalone"
        namespace = "here"
        cluster = "{wiki.name}"
        db_type = "mariadb"
        via = {json.dumps(" ".join(wiki.server.prefix))}
        secret_file = "{folder}/word"
        [clusters.files]
        engine = "standalone"
        db_type = "files"
        via = ""
        path = ["{folder}/tmp"]
    """)
    with started(wiki.tool.environment, "--config", str(config), *tokens(folder)) as running:
        running.clusters()
        yield running


def link_named(page: str, name: str) -> str:
    return html.unescape(re.findall(rf'href="([^"]*)">{name}<', page)[0])


def test_the_page_has_counts_and_notes_and_its_command_brings_the_row_back(
    console: Console, wiki: LoggedSite
) -> None:
    wiki.sql("DELETE FROM a.t WHERE n = 1; UPDATE a.t SET x = 'later'; INSERT INTO a.t (n) VALUES (3), (4)")
    wiki.sql(f"TRUNCATE a.`{MARKUP}`")

    plan = console.plan("compare", cluster="wiki", database=["a"])
    run = console.carry_out(plan)

    assert f"--snapshot {run['data']['source']['id'][:16]}" in plan["commandLine"]
    assert (run["data"]["file"], wiki.numbers()) == ("", "2,3,4")
    path = f"/runs/{run['run']['id']}"
    page = console.page(path)
    text = " ".join(html.unescape(re.sub("<[^>]*>", " ", page)).split())
    assert " t 1 1 2 0 x (1) " in text
    assert "No primary key" in text
    assert (MARKUP in text, "<img src=x" in page) == (True, False)
    assert "canary" not in page + console.call("GET", f"/api/v1{path}/events").text

    command = html.unescape(re.findall("<code>(hasteward diff .*?)</code>", page)[0])
    subprocess.run(["bash", "-c", command], env=wiki.tool.environment, cwd=wiki.tool.folder, check=True)
    (script,) = wiki.tool.folder.glob("a-*.sql")
    wiki.sql(script.read_text())
    assert wiki.sql("SELECT GROUP_CONCAT(x ORDER BY n), COUNT(*) FROM a.t") == "canary,later\t4"


@pytest.mark.parametrize("field", ["file", "o", "output", "programs", "scratchSetting"])
def test_a_request_names_no_file(console: Console, field: str) -> None:
    answer = console.call("POST", "/api/v1/plans/compare", json={"cluster": "wiki", field: "-"})

    assert answer.status_code == 422


def test_a_name_is_never_taken_for_a_flag(console: Console, wiki: LoggedSite) -> None:
    name = f"-o{wiki.tool.folder}/out.sql"

    answer = console.call("POST", "/plans", data={"command": "compare", "cluster": "wiki", "database": name})

    assert answer.status_code == 409
    assert f"no database {name}" in answer.text
    assert f'name="database" value="{name}"' in answer.text


def test_the_restore_form_leads_to_it_and_no_get_reads_rows(console: Console, wiki: LoggedSite) -> None:
    wiki.sql("SET GLOBAL userstat = 1")

    form = console.page(link_named(console.page("/restore?source=wiki&entry=a,t"), "compare its rows"))
    by_api = console.call("GET", "/api/v1/diff", params={"cluster": "wiki", "rows": "true"})

    assert re.findall(r'name="(?:command|database|table)" value="(.*?)"', form) == ["compare", "a", "t"]
    assert by_api.status_code == 422
    assert wiki.sql("SELECT * FROM information_schema.table_statistics WHERE table_schema = 'a'") == ""


def test_it_is_offered_only_for_data_with_rows(console: Console) -> None:
    assert "/compare?source=wiki&amp;snapshot=" in console.page("/cluster?name=wiki")
    assert "/compare" not in console.page("/cluster?name=files") + console.page("/restore?source=files")
    assert console.call("GET", "/compare?source=files").status_code == 409


@pytest.mark.long
def test_a_point_in_time_has_a_row_that_no_backup_has(console: Console, wiki: LoggedSite) -> None:
    wiki.sql("INSERT INTO b.t (n) VALUES (7)")
    before_the_accident = moment()
    moment()
    wiki.sql("DELETE FROM b.t")
    form = console.page(link_named(console.page("/compare?source=wiki"), "give a point in time"))
    assert 'name="at"' in form

    run = console.carry_out(console.plan("compare", cluster="wiki", at=before_the_accident, database=["b"]))

    page = console.page(f"/runs/{run['run']['id']}")
    assert "Compared recovered snapshot" in page
    assert "It inserts 1 row," in page


@pytest.mark.long
def test_a_comparison_can_be_cancelled(console: Console) -> None:
    run = console.confirm(console.plan("compare", cluster="wiki")).json()["id"]

    assert console.call("POST", f"/api/v1/runs/{run}/cancel").status_code == 202

    console.call("GET", f"/api/v1/runs/{run}/events")
    assert "Compare again to get the counts" in console.page(f"/runs/{run}")
