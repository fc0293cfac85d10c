"""Looking into a backup and restoring one entry of it, on directories and real restic."""

from __future__ import annotations

import html
import json
import os
import re
from collections.abc import Iterator
from typing import Any

import pytest

from hasteward_console.sites.backup_contents import PAGE_SIZE, entry_name
from hasteward_console.web.rendering import link

from tests.console.support.running_console import VIEW, Console, Machine, started, tokens

CONTENT = "canary-content-of-a-file"
PATTERN = "[ab]*, 100%41"
ODD = os.fsdecode(b"two\nlines\xff")
#: they are never reached
SERVERS = {
    "shop": 'engine = "cnpg"',
    "blog": 'engine = "standalone"\ndb_type = "postgres"',
    "logs": 'engine = "standalone"\ndb_type = "mongo"',
    "keys": 'engine = "vault"',
}


@pytest.fixture(scope="module")
def machine(tmp_path_factory: pytest.TempPathFactory) -> Machine:
    """`wiki` has a second directory, with a pattern that is valid only together with it."""
    made = Machine.with_directories(tmp_path_factory.mktemp("browse"), "wiki", "other")
    (made.data(0) / ODD).mkdir()
    for name in (PATTERN, "a, 100%41", "--force", f"{ODD}/inner"):
        (made.data(0) / name).write_text(CONTENT)
    (many := made.folder / "many").mkdir()
    for number in range(PAGE_SIZE + 1):
        (many / f"{number:03}").touch()
    file, first = made.folder / "config.toml", json.dumps(str(made.data(0)))
    text = file.read_text().replace(f"{first}]", f'{first}, "{many}"]\nexclude_path = ["{many}/cache"]')
    tables = (f'[clusters.{name}]\nnamespace = "db"\n{table}\n' for name, table in SERVERS.items())
    file.write_text(text + "".join(tables))
    made.hasteward("backup", "-c", "wiki")
    made.hasteward("backup", "-estandalone", "-ngone", "-cold", "--via=", "--db-type=files", f"--path={many}")
    return made


@pytest.fixture(scope="module")
def console(machine: Machine) -> Iterator[Console]:
    config = ("--config", str(machine.folder / "config.toml"))
    with started(machine.environment, *tokens(machine.folder), *config) as running:
        running.clusters()
        yield running


def address(page: str, label: str) -> str:
    """Where the link with this text leads."""
    (found,) = re.findall(rf'href="([^"]*)">{re.escape(label)}</a>', page)
    return html.unescape(found)


def test_names_stay_text_and_a_viewer_gets_neither_content_nor_a_restore(
    console: Console, machine: Machine
) -> None:
    path = link("/browse", source="wiki", entry=entry_name([str(machine.data(0))]))

    page = console.page(path)
    viewed = console.call("GET", path, VIEW).text
    listed = console.get("/ls", cluster="wiki", entry=str(machine.data(0) / "--force"))

    assert ("<img src=x" in page, "&lt;img src=x" in page) == (False, True)
    assert "<bdi>inner</bdi>" in console.page(address(page, r"two\nlines\xff"))
    assert ("/restore?" in page, "/restore?" in viewed, "--force" in viewed) == (True, False, True)
    assert listed["data"]["entry"]["size"] == len(CONTENT)
    assert CONTENT not in page + json.dumps(listed)


def test_a_place_that_the_backup_lacks_is_named(console: Console) -> None:
    assert "This backup has no <b>/&lt;i&gt;</b>" in console.page(
        link("/browse", source="wiki", entry="/<i>")
    )


def test_the_next_page_has_the_rest(console: Console, machine: Machine) -> None:
    first = console.page(link("/browse", source="wiki", entry=machine.folder / "many"))
    second = console.page(address(first, "Next"))

    assert re.findall(r"<bdi>(\d+)", first + second) == [f"{number:03}" for number in range(PAGE_SIZE + 1)]
    assert ">Next<" not in second


@pytest.mark.parametrize(
    ("entry", "restored", "untouched"),
    [
        (PATTERN, PATTERN, "a, 100%41"),
        pytest.param(ODD, f"{ODD}/inner", PATTERN, marks=pytest.mark.long, id="odd bytes"),
        pytest.param("", "--force", "../many/000", marks=pytest.mark.long, id="one of two directories"),
    ],
)
def test_only_the_entry_is_restored(
    console: Console, machine: Machine, entry: str, restored: str, untouched: str
) -> None:
    files = [machine.data(0) / restored, machine.data(0) / untouched]
    for file in files:
        file.write_text("newer")

    plan = console.plan("restore", cluster="wiki", entry=entry_name([str(machine.data(0) / entry)]))
    assert plan["givesUp"]
    assert "<img src=x" not in console.page(f"/plans/{plan['id']}")
    run = console.carry_out(plan)["run"]

    assert [file.read_text() for file in files] == [CONTENT, "newer"]
    assert "Undo this restore" in console.page(f"/runs/{run['id']}")


def test_a_restore_of_one_file_speaks_of_that_file_and_not_of_patterns(
    console: Console, machine: Machine
) -> None:
    file = machine.data(0) / "page"
    file.unlink()

    def restored() -> tuple[list[str], str]:
        plan = console.plan("restore", cluster="wiki", entry=entry_name([str(file)]))
        assert not any("only what matches" in note for note in plan["notes"])
        return plan["givesUp"], console.page(f"/runs/{console.carry_out(plan)['run']['id']}")

    gives_up, page = restored()
    assert gives_up == []
    assert f"<dt>Restored</dt><dd>{html.escape(str(file))}</dd></div>" in page
    assert "<dt>Pre-restore copy" not in page

    (live,), page = restored()
    assert live.startswith(f"{file} (kept in ")
    assert f"<dt>Replaced</dt><dd>{html.escape(str(file))}</dd></div>" in page
    assert "<dt>Pre-restore copy" in page


@pytest.mark.parametrize(
    ("entry", "more", "code"),
    [
        ("{}/../password", {}, "ls.no_such_entry"),
        ("{}/*", {}, "ls.no_such_entry"),
        ("--help", {}, "ls.no_such_entry"),
        ("{}/page%00", {}, "console.no_entry"),
        ("{}/page", {"cluster": "other", "fromCluster": "wiki"}, "console.other_directory"),
        ("{}/page", {"table": "orders"}, "setting.conflict"),
        ("{}/page", {"into": "/srv"}, "console.invalid"),
        ("{}/page", {"includePath": ["*"]}, "console.invalid"),
    ],
)
def test_only_an_entry_of_the_snapshot_is_restored_and_only_to_a_configured_place(
    console: Console, machine: Machine, entry: str, more: dict[str, Any], code: str
) -> None:
    fields = {"cluster": "wiki", "entry": entry.format(machine.data(0)), **more}

    assert console.call("POST", "/api/v1/plans/restore", json=fields).json()["error"]["code"] == code


@pytest.mark.parametrize(
    ("source", "fields", "targets"),
    [
        ("wiki", [], ["wiki"]),
        ("standalone/gone/old", [], ["other", "wiki"]),
        ("keys", [], ["keys"]),
        ("logs", ["database", "as"], ["logs"]),
        ("shop", ["database", "table", "as"], ["blog", "shop"]),
    ],
)
def test_a_form_fits_the_kind_of_data(
    console: Console, source: str, fields: list[str], targets: list[str]
) -> None:
    page = console.page(f"/restore?source={source}")

    assert re.findall(r'<input name="(database|table|as)"', page) == fields
    cluster_menu = page.partition('<select name="cluster"')[2].partition("</select>")[0]
    assert re.findall(r'<option value="(\w+)"', cluster_menu) == targets
    assert ('<select name="skipBroken"' in page) == ("table" in fields)


@pytest.mark.parametrize(("snapshot", "status"), [("0123abcd", 409), ("yesterday", 422)])
def test_a_refused_form_keeps_its_input(console: Console, snapshot: str, status: int) -> None:
    typed = {"snapshot": snapshot, "database": "app", "table": '"><b>', "as": "copy"}
    fields = {"command": "restore", "fromCluster": "shop", "cluster": "blog", **typed}

    answer = console.call("POST", "/plans", data=fields)

    kept = re.findall(r'<input name="(\w+)" value="([^"]*)"', answer.text)
    assert (answer.status_code, {name: html.unescape(value) for name, value in kept}) == (status, typed)
    assert '<option value="blog" selected>' in answer.text
    assert '<div role="alert">' in answer.text
    assert 'data-address="/restore?source=' in answer.text
