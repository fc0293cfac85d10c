"""Commands on a repository whose claim this machine has not mounted. The operator is down."""

from __future__ import annotations

import base64
import contextlib
import gzip
import json
import os
import pty
import signal
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from hasteward_lab.conformance import Hasteward
from hasteward_lab.lab import Lab

pytestmark = [pytest.mark.servers, pytest.mark.timeout(900)]
DEPLOY = Path(__file__).parents[4] / "deploy"
PASSWORD = "canary of the claim"
PG = ("-e", "cnpg", "-c", "pg", "-n", "db")
JOBS = "/apis/batch/v1/namespaces/hasteward/jobs"


def kubectl(lab: Lab, *argv: str, stdin: str = "") -> str:
    command = ["kubectl", "--kubeconfig", str(lab.kubeconfig), *argv]
    done = subprocess.run(command, input=stdin, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    return done.stdout


def declare(lab: Lab, name: str) -> None:
    """A claim, and a BackupRepository on it."""
    for file in ("volume.yaml", "repository.yaml"):
        text = (DEPLOY / "repository" / file).read_text().replace("local-backups", name)
        kubectl(lab, "apply", "-n", "hasteward", "-f", "-", stdin=text.replace("restic/local", name))


@contextlib.contextmanager
def new_lab() -> Iterator[Lab]:
    with Lab.up(members=1) as lab:
        objects = kubectl(lab, "kustomize", str(DEPLOY / "operator")).replace("replicas: 2", "replicas: 0")
        kubectl(lab, "apply", "--server-side", "-f", "-", stdin=objects)
        secret = ("secret", "generic", "restic-password", f"--from-literal=password={PASSWORD}")
        kubectl(lab, "create", "-n", "hasteward", *secret)
        declare(lab, "near")
        lab.psql(lab.primary, "CREATE TABLE t AS SELECT 'saved' AS word", "app")
        lab.psql(lab.primary, "CREATE TABLE big AS SELECT repeat('x', 6000000)", "app")
        yield lab


@contextlib.contextmanager
def workstation(lab: Lab, folder: Path, repository: str) -> Iterator[Hasteward]:
    """The command line, after it has initialized a declared repository."""
    with Hasteward.on(lab, folder) as tool:
        tool.environment["HASTEWARD_BACKUPS_PATH"] = f"kubernetes:{repository}"
        tool.told("init")
        yield tool


@pytest.fixture(scope="module")
def lab() -> Iterator[Lab]:
    with new_lab() as lab:
        yield lab


@pytest.fixture(scope="module")
def tool(lab: Lab, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Hasteward]:
    """Its repository gets no other backup than that of `backup`."""
    with workstation(lab, tmp_path_factory.mktemp("workstation"), "near") as tool:
        yield tool


@pytest.fixture(scope="module")
def backup(tool: Hasteward) -> list[dict[str, Any]]:
    """The JSON lines of a backup."""
    return [json.loads(line) for line in tool.told("backup", *PG, "--output", "jsonl")[0].splitlines()]


@pytest.fixture
def changed(lab: Lab, backup: object) -> None:
    lab.psql(lab.primary, "UPDATE t SET word = 'changed'", "app")


def word(lab: Lab) -> str:
    return lab.psql(lab.primary, "SELECT word FROM t", "app").strip()


def jobs(lab: Lab) -> list[dict[str, Any]]:
    found: list[dict[str, Any]] = lab.client.call("GET", JOBS)["items"]
    return found


def left_behind(lab: Lab) -> tuple[bool, str]:
    """Whether the one Job that is left has succeeded, and its log. It is removed."""
    lab.wait(lambda: "conditions" in jobs(lab)[0].get("status", {}), 200)
    (job,) = jobs(lab)
    log = kubectl(lab, "logs", "-n", "hasteward", f"job/{job['metadata']['name']}")
    kubectl(lab, "delete", "job", "-n", "hasteward", job["metadata"]["name"])
    return job["status"].get("succeeded") == 1, log


class Terminal:
    """A command on a terminal."""

    def __init__(self, tool: Hasteward, *argv: str) -> None:
        self._ours, theirs = pty.openpty()
        self.shown = ""
        self.process = subprocess.Popen(
            [sys.executable, "-m", "hasteward.cli.main", *argv],
            stdin=theirs,
            stdout=theirs,
            stderr=theirs,
            env=tool.environment | {"TERM": "dumb", "COLUMNS": "1000"},
            text=True,
        )
        tool.started.append(self.process)
        os.close(theirs)

    def until(self, text: str) -> Terminal:
        start = len(self.shown)
        while text not in self.shown[start:]:
            try:
                self.shown += os.read(self._ours, 4096).decode(errors="replace")
            except OSError:
                pytest.fail(f"it has ended without {text!r}: {self.shown}")
        return self

    def type(self, line: str) -> Terminal:
        os.write(self._ours, f"{line}\n".encode())
        return self

    def status(self) -> int:
        status = self.process.wait(200)
        os.close(self._ours)
        return status


def test_a_backup_reports_its_events_and_result_as_one_run(lab: Lab, backup: list[dict[str, Any]]) -> None:
    *events, result = backup

    assert (result["success"], result["data"]["cluster"]["name"]) == (True, "pg")
    assert {"phase", "plan", "progress", "step"} <= {one["type"] for one in events}
    assert {one["run"] for one in events} == {result["runId"]}
    assert not jobs(lab)
    assert not Path("/backups/near").exists()


def test_a_confirmed_restore_can_be_undone_by_the_command_that_it_prints(
    lab: Lab, tool: Hasteward, changed: None
) -> None:
    terminal = Terminal(tool, "restore", *PG, "--context", "admin").until('Type "yes"')
    assert word(lab) == "changed"

    terminal.type("yes").until("--context admin")

    assert (terminal.status(), word(lab)) == (0, "saved")
    undo = terminal.shown.partition("hasteward undo ")[2].splitlines()[0].split()
    tool.told("undo", *undo, "--yes")
    assert word(lab) == "changed"


def test_without_a_terminal_a_restore_is_refused_with_its_plan(
    lab: Lab, tool: Hasteward, changed: None
) -> None:
    _, said = tool.told("restore", *PG, status=21)

    assert "confirmation required: this restore replaces" in said
    assert "next: hasteward restore --engine cnpg --cluster pg --namespace db --confirm " in said
    assert (word(lab), jobs(lab)) == ("changed", [])


def test_ctrl_c_ends_the_run_in_the_job(lab: Lab, tool: Hasteward, changed: None) -> None:
    terminal = Terminal(tool, "restore", *PG).until('Type "yes"')

    terminal.process.send_signal(signal.SIGINT)

    assert terminal.until("stopped by SIGINT").status() == 130
    assert (word(lab), jobs(lab)) == ("changed", [])


def test_killed_after_the_confirmation_the_job_finishes_the_restore(
    lab: Lab, tool: Hasteward, changed: None
) -> None:
    terminal = Terminal(tool, "restore", *PG).until('Type "yes"').type("yes").until("\nrestore: ")

    terminal.process.kill()

    assert terminal.status() == -signal.SIGKILL
    succeeded, log = left_behind(lab)
    assert (succeeded, word(lab)) == (True, "saved"), log
    assert "hasteward undo " in log
    assert PASSWORD not in log


@pytest.mark.long
def test_killed_before_the_confirmation_nothing_is_changed(lab: Lab, tool: Hasteward, changed: None) -> None:
    terminal = Terminal(tool, "restore", *PG).until('Type "yes"')

    terminal.process.kill()

    assert terminal.status() == -signal.SIGKILL
    succeeded, log = left_behind(lab)
    assert (succeeded, word(lab)) == (False, "changed")
    assert "not confirmed; nothing was changed" in log


@pytest.mark.long
def test_a_worker_that_is_killed_is_reported_and_its_run_is_not_repeated(
    lab: Lab, tool: Hasteward, changed: None
) -> None:
    terminal = Terminal(tool, "restore", *PG).until('Type "yes"')
    workers = ("pods", "-n", "hasteward", "-l", "app.kubernetes.io/component=worker")
    kubectl(lab, "delete", *workers)

    assert terminal.type("yes").until("next: kubectl logs").status() == 1
    lab.wait(lambda: "conditions" in jobs(lab)[0].get("status", {}), 200)
    assert word(lab) == "changed"
    kubectl(lab, "delete", "jobs", "--all", "-n", "hasteward")


def test_an_export_arrives_on_the_workstation(tool: Hasteward, backup: list[dict[str, Any]]) -> None:
    data = json.loads(tool.told("export", *PG, "-o", "pg.sql.gz", "--output", "json")[0])["data"]

    dump = gzip.decompress((tool.folder / "pg.sql.gz").read_bytes())
    assert (data["proven"], data["size"]) == (True, len(dump))
    assert b"\nsaved\n" in dump
    assert "pg.sql.gz exists" in tool.told("export", *PG, "-o", "pg.sql.gz", status=3)[1]


@pytest.mark.long
@pytest.mark.parametrize(
    ("fault", "status", "text"),
    [
        ("cut", 1, "next: kubectl logs -n hasteward job/worker-"),
        ("false-success", 1, "next: kubectl logs -n hasteward job/worker-"),
        ("flip", 22, "differs from what the Job has sent"),
    ],
)
def test_an_export_that_is_damaged_on_its_way_leaves_no_file(
    lab: Lab, tool: Hasteward, backup: object, fault: str, status: int, text: str
) -> None:
    lab.add_fault(fault, command="worker.out", after=3_000_001)
    try:
        _, said = tool.told("export", *PG, "-o", "damaged.sql", status=status)
    finally:
        lab.clear_faults()

    assert text in said
    assert not [*tool.folder.glob("damaged*"), *tool.folder.glob(".*.part")]
    if status == 1:
        left_behind(lab)


@pytest.mark.long
@pytest.mark.parametrize(
    ("command", "shown"),
    [
        ("get backups -A", "proven"),
        ("get repositories", "ready"),
        ("stats", "pg"),
        ("ls --snapshot {snapshot} --recursive", "get it back"),
        ("check", "no damage"),
        ("prune --keep-last 1 --dry-run", "pg"),
        ("diff {snapshot} {snapshot}", "pg"),
        ("verify -c pg -n db --scratch-namespace hasteward-drills", "verified"),
        ("repair -c pg -n db", "nothing to repair"),
        ("doctor", "at /backups/near"),
        ("key list", "in use"),
    ],
)
def test_every_command_works(tool: Hasteward, backup: list[Any], command: str, shown: str) -> None:
    words = command.format(snapshot=backup[-1]["data"]["snapshot"]).split()

    assert shown in tool.told(*words)[0].lower()


@pytest.mark.long
def test_passwords_are_changed_where_the_user_keeps_them(tmp_path: Path) -> None:
    """It has a lab of its own, because the repositories of the other tests share the Secret."""
    with new_lab() as lab, workstation(lab, tmp_path, "near") as tool:
        tool.told("backup", *PG)
        tool.told("key", "add", "--new-password-file", "second")
        tool.told("key", "rotate", "--yes")

        stored = lab.client.call("GET", "/api/v1/namespaces/hasteward/secrets/restic-password")["data"]
        assert base64.b64decode(stored["password"]).decode() != PASSWORD
        keys = tool.told("key", "list", "--restic-password-file", "second", "--output", "json")[0]
        assert len(json.loads(keys)["data"]["keys"]) == 2
        tool.told("key", "list", "--restic-password-file", "password", status=12)


@pytest.mark.long
def test_backups_are_copied_from_one_claim_to_another(lab: Lab, tool: Hasteward, backup: object) -> None:
    declare(lab, "far")
    tool.told("init", "--backups-path", "kubernetes:far", "--from", "kubernetes:near")

    assert "1 copied" in tool.told("copy", "--to", "kubernetes:far")[0]


@pytest.mark.long
def test_a_gap_is_accepted_in_a_job(lab: Lab, tool: Hasteward) -> None:
    declare(lab, "gaps")
    there = ("--backups-path", "kubernetes:gaps")
    lab.psql(lab.primary, "CREATE DATABASE wiped", "app")
    lab.psql(lab.primary, "CREATE TABLE t AS SELECT repeat('x', 100000)", "wiped")
    back_up = ("backup", *PG, *there, "--database", "wiped")
    tool.told("init", *there)
    tool.told(*back_up)
    lab.psql(lab.primary, "TRUNCATE t", "wiped")
    tool.told(*back_up, status=5)

    assert "is accepted" in tool.told("accept", *PG, *there, "--yes")[0]

    tool.told(*back_up)
    lab.psql(lab.primary, "DROP DATABASE wiped", "app")


@pytest.mark.long
def test_rows_are_compared_in_the_job_and_the_script_is_written_here(lab: Lab, tmp_path: Path) -> None:
    declare(lab, "rows")
    with workstation(lab, tmp_path, "rows") as tool:
        lab.psql(
            lab.primary,
            "CREATE TABLE keyed (word text PRIMARY KEY); INSERT INTO keyed VALUES ('lost')",
            "app",
        )
        tool.told("backup", *PG)
        lab.psql(lab.primary, "DELETE FROM keyed", "app")
        file = tool.folder / "back.sql"

        (database,) = tool.json("diff", "--rows", *PG, "--database", "app", "-o", str(file))["databases"]

        assert (file.stat().st_mode & 0o777, jobs(lab)) == (0o600, [])
        subprocess.run(["sh", "-c", database["commands"]["apply"]], env=tool.environment, check=True)
        assert lab.psql(lab.primary, "TABLE keyed", "app") == "lost"
