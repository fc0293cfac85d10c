"""The API on directories and real restic: two steps, runs that outlive it, its limits and its schemas."""

from __future__ import annotations

import contextlib
import json
import re
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from urllib.parse import urlencode

import pytest
import schemathesis

from hasteward_console.sites.plans import MAX_RUNS, MAX_STREAMS

from tests.console.support.running_console import (
    HOSTILE,
    OPERATE,
    PASSWORD,
    VIEW,
    Console,
    Machine,
    started,
    tokens,
)

pytestmark = pytest.mark.full_setup

PAGE = Path(__file__).parents[3] / "docs/reference/console.md"


@pytest.fixture(scope="module")
def machine(tmp_path_factory: pytest.TempPathFactory) -> Machine:
    made = Machine.with_directories(tmp_path_factory.mktemp("api"), "wiki", HOSTILE, "--force")
    made.hasteward("backup", "-c", "wiki")
    return made


@pytest.fixture(scope="module")
def console(machine: Machine) -> Iterator[Console]:
    # it would confirm every plan, and make a dump of a member
    environment = machine.environment | {"HASTEWARD_YES": "true", "HASTEWARD_INSTANCE": "1"}
    with started(environment, *tokens(machine.folder)) as running:
        running.clusters()
        yield running


@pytest.fixture
def page(machine: Machine) -> Path:
    """A file whose text is in the latest backup, whatever other tests have done to the machine."""
    (file := machine.data(0) / "page").write_text("as it was")
    machine.hasteward("backup", "-c", "wiki")
    return file


def test_the_overview_has_the_worst_first(tmp_path: Path) -> None:
    machine = Machine.with_directories(tmp_path, "wiki", HOSTILE, "--force")
    machine.hasteward("backup", "-c", "wiki")

    with started(machine.environment, *tokens(machine.folder)) as console:
        found = [(key, one["protection"]["state"]) for key, one in console.clusters().items()]

    assert found == [("--force", "missing"), (HOSTILE, "missing"), ("wiki", "unscheduled")]


@pytest.mark.skipif(not (shutil.which("curl") and shutil.which("jq")), reason="needs curl and jq")
def test_the_rollback_of_the_manual_brings_the_data_back(
    console: Console, machine: Machine, page: Path
) -> None:
    (script,) = re.findall(r"```sh\n(.*?)```", PAGE.read_text(encoding="utf-8"), re.DOTALL)
    page.write_text("the accident")

    variables = machine.environment | {"TOKEN": OPERATE, "URL": console.url, "no_proxy": "*"}
    run = json.loads(subprocess.check_output(["sh", "-ec", script], env=variables))
    events = console.call("GET", f"/api/v1/runs/{run['id']}/events").text

    assert page.read_text() == "as it was"
    assert json.loads(events.split("\n\n")[-3].partition("data: ")[2])["success"]
    last = machine.hasteward("get", "runs")["runs"][0]
    assert [last[name] for name in ("id", "command", "askedBy")] == [run["id"], "restore", "olga (console)"]


def test_a_plan_needs_the_name_and_its_author_and_runs_once(
    console: Console, machine: Machine, page: Path
) -> None:
    page.write_text("newer")
    plan = console.plan("restore", cluster="wiki")
    (machine.folder / "tokens").write_text(f"olga operate {OPERATE}\nvera operate {VIEW}")

    refused = [
        console.confirm(plan | {"nameToType": "Wiki"}),
        console.call("POST", "/api/v1/runs", VIEW, json={"plan": plan["id"], "name": "wiki"}),
    ]
    tokens(machine.folder)
    assert [one.json()["error"]["code"] for one in refused] == ["console.name", "console.no_plan"]
    assert "No data was changed" not in console.call("GET", "/plans/carried-out").text
    assert page.read_text() == "newer"

    machine.hasteward("backup", "-c", "wiki")  # `latest` is now another snapshot than in the plan
    restored = console.carry_out(plan)
    assert (restored["run"]["state"], page.read_text()) == ("done", "as it was")
    assert console.confirm(plan).status_code == 404

    console.carry_out(console.plan("undo", cluster="wiki", run=restored["run"]["id"]))
    assert page.read_text() == "newer"


def test_nothing_happens_if_the_plan_would_be_another_by_now(console: Console, machine: Machine) -> None:
    machine.hasteward("restore", "-c", "wiki", "--yes")
    plan = console.plan("undo", cluster="wiki")
    machine.hasteward("restore", "-c", "wiki", "--yes")  # now this is the one to undo
    (page := machine.data(0) / "page").write_text("to be kept")

    run = console.carry_out(plan)["run"]

    assert (run["state"], run["errors"][0]["code"], page.read_text()) == (
        "failed",
        "gate.token",
        "to be kept",
    )
    assert "is not what was confirmed" in console.page(f"/runs/{run['id']}")


def test_hostile_names_stay_text_and_no_secret_is_shown(console: Console) -> None:
    runs = [console.carry_out(console.plan("backup", cluster=name))["run"] for name in (HOSTILE, "--force")]
    console.clusters(lambda found: all(one["protection"]["lastProven"] for one in found.values()))
    plan = console.plan("restore", cluster=HOSTILE)
    paths = [
        *("/", "/runs", "/repositories", f"/runs/{runs[0]['id']}", f"/plans/{plan['id']}"),
        *(f"/?{urlencode({'q': HOSTILE})}", f"/cluster?{urlencode({'name': HOSTILE})}"),
        f"/restore?{urlencode({'source': HOSTILE, 'snapshot': HOSTILE, 'repository': HOSTILE})}",
    ]

    pages = {path: console.page(path) for path in paths}
    refused = console.call("POST", "/plans", data={"command": "restore", "cluster": HOSTILE, "as": HOSTILE})
    pages |= {
        "refused": refused.text,
        "unknown": console.call("GET", "/cluster", params={"name": f"{HOSTILE}!"}).text,
    }

    assert [(run["state"], run["cluster"]) for run in runs] == [("done", "files-1"), ("done", "files-2")]
    assert [path for path, text in pages.items() if "<img src=x" in text] == []
    assert {path for path, text in pages.items() if "&lt;img src=x" not in text} <= {
        "/runs",
        "/repositories",
        "refused",
    }
    assert not [secret for secret in (OPERATE, VIEW, PASSWORD) if secret in "".join(pages.values())]


def test_only_configured_clusters_and_repositories_can_be_named(console: Console, machine: Machine) -> None:
    wrong = [
        {"cluster": "standalone/office/other"},
        {"cluster": "wiki", "repository": str(machine.folder / "backups")},
        {"cluster": "wiki", "fromCluster": "office/files-1"},
    ]

    assert [console.call("POST", "/api/v1/plans/restore", json=one).status_code for one in wrong] == [404] * 3


def test_the_locks_of_a_repository_are_shown(console: Console, machine: Machine) -> None:
    environment = machine.environment | {"RESTIC_PASSWORD": PASSWORD}
    argv = ["restic", "-r", str(machine.folder / "backups"), "backup", "--stdin", "--quiet"]

    with subprocess.Popen(argv, env=environment, stdin=subprocess.PIPE, stderr=subprocess.DEVNULL) as restic:
        while not (found := machine.hasteward("get", "locks", "--backups-path", "local"))["count"]:
            assert restic.poll() is None
        console.carry_out(console.plan("backup", cluster="wiki"))  # the console forgets its older answers
        page = console.page("/repositories")
        restic.terminate()

    assert [(one["pid"], one["exclusive"], one["stale"]) for one in found["locks"]] == [
        (restic.pid, False, False)
    ]
    assert f"A shared lock of process {restic.pid}" in page


@pytest.mark.long
def test_every_answer_is_within_the_openapi_document(
    console: Console, machine: Machine, tmp_path: Path
) -> None:
    run = console.get("/runs")[0]["id"]
    (tmp_path / "schemathesis.toml").write_text(
        f'[parameters]\n"query.cluster" = "wiki"\n"query.repository" = "local"\n"path.run" = "{run}"\n'
    )
    checks = "not_a_server_error,status_code_conformance,content_type_conformance,response_schema_conformance"
    argv = [sys.executable, "-m", "schemathesis.cli", "run", f"{console.url}/api/v1/openapi.json"]
    argv += ["-H", f"Authorization: Bearer {OPERATE}", "--checks", checks, "--phases", "coverage,fuzzing"]
    argv += ["--max-examples", "5", "--generation-deterministic", "--request-timeout", "200"]

    variables = machine.environment | {"no_proxy": "*"}
    done = subprocess.run(argv, cwd=tmp_path, env=variables, capture_output=True, text=True, check=False)

    assert done.returncode == 0, done.stdout + done.stderr
    # generated bodies name no cluster that exists, so they get no plan and no run
    schema = schemathesis.openapi.from_dict(console.get("/openapi.json"))
    planned = console.call("POST", "/api/v1/plans/backup", json={"cluster": "wiki"})
    schema["/api/v1/plans/backup"]["POST"].validate_response(planned)
    schema["/api/v1/runs"]["POST"].validate_response(confirmed := console.confirm(planned.json()))
    assert console.call("GET", f"{confirmed.headers['Location']}/events").ok


def test_runs_outlive_the_console_and_limits_refuse_at_once(machine: Machine) -> None:
    with contextlib.ExitStack() as hold:
        with (
            started(machine.environment, *tokens(machine.folder)) as console,
            contextlib.ExitStack() as streams,
        ):
            console.clusters()
            plans = [console.plan("backup", cluster="wiki") for _ in range(MAX_RUNS + 1)]
            hold.enter_context(machine.holding())
            answers = [console.confirm(plan) for plan in plans]
            events = f"{answers[0].headers['Location']}/events"
            opened = [
                streams.enter_context(console.call("GET", events, stream=True))
                for _ in range(MAX_STREAMS + 1)
            ]

            assert [one.status_code for one in answers] == [202] * MAX_RUNS + [429]
            assert [one.status_code for one in opened] == [200] * MAX_STREAMS + [429]
        assert [one["state"] for one in machine.hasteward("get", "runs")["runs"][:MAX_RUNS]] == [
            "running"
        ] * MAX_RUNS

    with started(machine.environment, *tokens(machine.folder)) as console:
        for answer in answers[:MAX_RUNS]:
            console.call("GET", f"{answer.headers['Location']}/events")
        assert "done" in {one["state"] for one in console.get("/runs", last=MAX_RUNS)} <= {"done", "failed"}


def test_other_commands_load_nothing_of_the_console(machine: Machine) -> None:
    argv = [
        sys.executable,
        "-X",
        "importtime",
        "-m",
        "hasteward.cli.main",
        "backup",
        "-c",
        "wiki",
        "--dry-run",
    ]

    loaded = subprocess.run(argv, env=machine.environment, capture_output=True, text=True, check=True).stderr

    assert "hasteward_commands.backup.request" in loaded
    assert not re.findall(
        r"\| +(?:fastapi|starlette|uvicorn|jinja2|hasteward_console\.server)$", loaded, re.MULTILINE
    )
