"""The alert about lost data and its restore, on directories, MariaDB and real restic."""

from __future__ import annotations

import html
import json
import os
import re
import shutil
import subprocess
from pathlib import Path

import pytest

from tests.console.support.running_console import PASSWORD, VIEW, Console, Machine, started, tokens
from tests.engines.sql.mysql.support.binlog_kit import logged_site

pytestmark = pytest.mark.long
LOST = ("img/[ab]*, <i>", os.fsdecode(b"img/two\nlines\xff"), "docs/deep/manual")
CONTENT = "saved" * 20_000
PAGE = "/cluster?name=wiki"


def back_up_with_gap(machine: Machine) -> None:
    backup = subprocess.run(["hasteward", "backup", "-c", "wiki"], env=machine.environment, check=False)
    assert backup.returncode == 5


@pytest.fixture
def machine(tmp_path: Path) -> Machine:
    machine = Machine.with_directories(tmp_path, "wiki")
    files = [machine.data(0) / name for name in LOST]
    for file in files:
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(CONTENT)
    machine.hasteward("backup", "-c", "wiki")
    for file in files:
        file.unlink()
    shutil.rmtree(machine.data(0) / "docs")
    (machine.data(0) / "img/newer").write_text("newer")
    back_up_with_gap(machine)
    return machine


def test_the_first_button_restores_only_the_lost_files(machine: Machine) -> None:
    folder = machine.data(0)
    (folder / "page").unlink()
    back_up_with_gap(machine)

    with started(machine.environment, *tokens(machine.folder)) as console:
        console.clusters()
        alert = console.page(PAGE).partition("Backup has shrunk")[2]
        buttons = re.findall(r"<button[^>]*>([^<]*)", alert)
        assert buttons[:2] == ["Restore 3 missing files and directories", "Accept this gap"]
        assert "/page</b>" not in alert
        inputs = re.findall(r'name="(\w+)" value="([^"]*)"', alert.partition("</form>")[0])
        form = {name: html.unescape(value) for name, value in inputs}

        viewed = console.call("GET", PAGE, VIEW).text
        assert "[ab]*, &lt;i&gt;</b>" in viewed
        assert "/restore/lost" not in viewed
        assert console.call("POST", "/restore/lost", VIEW, data=form).status_code == 403
        assert console.call("POST", "/restore/lost", data=form | {"entry": str(folder)}).status_code == 409

        def plan() -> dict[str, str]:
            address = console.call("POST", "/restore/lost", data=form).headers["Location"]
            return {"id": address.rpartition("/")[2], "nameToType": "wiki", "page": console.page(address)}

        outdated = plan()
        assert "nothing is overwritten" in outdated["page"]
        (folder / LOST[0]).write_text("written since")
        assert console.carry_out(outdated)["run"]["errors"][0]["code"] == "gate.token"
        assert "&lt;i&gt; (kept in " in plan()["page"].partition("This replaces")[2]
        (folder / LOST[0]).unlink()
        console.carry_out(plan())

    assert [(folder / name).read_text() == CONTENT for name in LOST] == [True] * 3
    assert ((folder / "img/newer").exists(), (folder / "page").exists()) == (True, False)


def test_no_restore_is_offered_if_the_last_good_backup_is_gone(machine: Machine) -> None:
    backups = machine.hasteward("get", "backups", "-c", "wiki")["backups"]
    (good,) = (backup["id"] for backup in backups if not backup["gaps"])
    forget = ["restic", "-r", str(machine.folder / "backups"), "forget", good]
    subprocess.run(forget, env=machine.environment | {"RESTIC_PASSWORD": PASSWORD}, check=True)

    with started(machine.environment, *tokens(machine.folder)) as console:
        console.clusters()
        page = console.page(PAGE)

    assert "may have been pruned" in page
    assert "/restore/lost" not in page


def test_a_directory_that_is_no_longer_backed_up_is_offered_with_a_warning(tmp_path: Path) -> None:
    machine = Machine.with_directories(tmp_path, "wiki")
    (machine.data(0) / "page").write_text(CONTENT)
    (uploads := machine.data(0) / "uploads").mkdir()
    (uploads / "logo").write_text("saved")
    machine.hasteward("backup", "-c", "wiki")
    uploads.symlink_to(uploads.rename(tmp_path / "elsewhere"))
    back_up_with_gap(machine)

    with started(machine.environment, *tokens(machine.folder)) as console:
        console.clusters()
        page = console.page(PAGE)

    assert f"Restore directory {uploads}</button>" in html.unescape(page)
    assert "The live data may be intact" in page


def click(console: Console, page: str, button: str) -> str:
    """Submit the form that has this button, and return the next page."""
    (form,) = (form for form in re.findall("(?s)<form.*?</form>", page) if f">{button}</button>" in form)
    fields = {name: html.unescape(value) for name, value in re.findall(r'name="(\w+)" value="(.*?)"', form)}
    answer = console.call("POST", re.findall('action="(.*?)"', form)[0], data=fields)
    return console.page(answer.headers["Location"]) if answer.is_redirect else answer.text


@pytest.mark.servers
def test_recreated_tables_and_databases_are_restored_as_copies() -> None:
    with logged_site() as wiki:
        wiki.sql("CREATE TABLE a.orders SELECT seq n, MD5(seq) FROM a.seq_1_to_12000")
        wiki.sql("CREATE TABLE a.cust SELECT 1 n; CREATE TABLE a.notes SELECT 1 n")
        wiki.said("backup")
        wiki.sql("DELETE FROM a.orders WHERE n > 1; TRUNCATE a.cust; DROP TABLE a.notes; DROP DATABASE b")
        wiki.said("backup", status=5)
        wiki.sql("CREATE TABLE a.notes SELECT 2 n; CREATE DATABASE b; CREATE TABLE b.t SELECT 2 n")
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
        """)
        with started(wiki.tool.environment, "--config", str(config), *tokens(folder)) as console:
            console.clusters()
            alert = console.page(PAGE)
            assert re.findall(r"<b>Table (\w+) in a</b>\s*has shrunk", alert) == ["orders", "cust"]
            assert re.search(r"accept it on the command line:</p>\s*<div[^>]*><code>hasteward accept", alert)
            buttons, _, replacing = html.unescape(alert).partition("To replace the live data instead")
            assert re.search(
                r"copy of table orders in a<.*?--table orders --as orders_\w{8} --dry-run", buttons, re.DOTALL
            )
            assert ("--replace-table" in buttons, "--replace-table" in replacing) == (False, True)
            assert re.search(r"<span>a / orders</span>\s*<b>\u2212", alert.partition("Size changes")[2])

            refusal = click(console, alert, "Restore table notes in a")
            replacement = click(console, alert, "Restore database b")
            assert "will no longer be live" in replacement
            for page, name in (
                (refusal, "table notes in a"),
                (replacement, "database b"),
                (alert, "database a"),
            ):
                plan = click(console, page, f"Restore a copy of {name}")
                assert "will still lack any lost data" in plan
            (snapshot,) = re.findall(r'href="/compare[^"]*snapshot=(\w{8})', plan)
            (plan_id,) = re.findall(r'action="/plans/(\w+)"', plan)
            assert console.carry_out({"id": plan_id, "nameToType": ""})["run"]["state"] == "done"

        assert [wiki.numbers(f"a_{snapshot}.cust"), wiki.numbers("a.notes")] == ["1", "2"]
