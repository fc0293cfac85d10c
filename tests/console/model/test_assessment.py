"""The console shows the reasons of ``get status``, and has none of its own."""

from __future__ import annotations

import html
import json
import os
import re
import shutil
import socket
import subprocess
import time
from pathlib import Path
from typing import Any

import pytest

from tests.console.support.running_console import Machine, started, tokens

DAILY = '[jobs.backup]\nschedule = "@daily"\nclusters = ["wiki"]\n'


def machine_with(folder: Path, more: str) -> Machine:
    machine = Machine.with_directories(folder, "wiki", "spare")
    with (folder / "config.toml").open("a") as file:
        file.write(more)
    return machine


def failing(machine: Machine, *words: str) -> Any:
    argv = ["hasteward", *words, "--output", "json"]
    done = subprocess.run(argv, env=machine.environment, capture_output=True, check=False)
    assert done.returncode
    return json.loads(done.stdout)["data"]


def codes(subject: Any) -> list[str]:
    return [reason["code"] for reason in subject["reasons"]]


@pytest.mark.parametrize("flags", [(), pytest.param(("-n", "another"), marks=pytest.mark.long)])
def test_a_job_that_has_only_failed_needs_attention(tmp_path: Path, flags: tuple[str, ...]) -> None:
    machine = machine_with(tmp_path, DAILY)
    machine.hasteward("backup", "-c", "wiki")
    shutil.rmtree(machine.data(0))
    failing(machine, "run")
    (reason,) = failing(machine, "get", "status")["reasons"]
    reason["next"] += f" --config {tmp_path}/config.toml"

    with started(machine.environment, *tokens(tmp_path), *flags) as console:
        clusters, page = console.clusters(), console.page("/?q=wiki")

    assert clusters["wiki"]["reasons"] == [reason | {"cluster": "standalone/office/files-0"}]
    assert (clusters["wiki"]["protection"]["state"], clusters["spare"]["reasons"]) == ("late", [])
    shown = ("1 of 2 clusters needs attention", "Backup failed", reason["next"], "standalone/office/files-1")
    assert [text for text in shown if text not in page] == []
    assert [text for text in ("No schedule", "<img src=x") if text in page] == []


@pytest.mark.long
def test_a_gap_needs_attention_until_the_command_on_the_page_accepts_it(tmp_path: Path) -> None:
    machine = machine_with(tmp_path, DAILY)
    (large := machine.data(0) / "large").write_bytes(os.urandom(4_000_000))
    good = machine.hasteward("backup", "-c", "wiki")["snapshot"]
    large.unlink()
    failing(machine, "run")

    with started(machine.environment, *tokens(tmp_path)) as console:
        assert codes(console.clusters()["wiki"]) == ["backup.shrunk"]
        page = console.page("/cluster?name=wiki")
        assert f"last backup without this gap: <code>{good[:8]}" in page
        (accept,) = re.findall("<code>(hasteward accept .*?)</code>", page)
        subprocess.run(["sh", "-c", f"{html.unescape(accept)} --yes"], env=machine.environment, check=True)
        console.carry_out(console.plan("verify", cluster="wiki"))
        console.clusters(lambda found: not found["wiki"]["reasons"])

        assert "No cluster needs attention" in console.page("/")
        assert "Accepted gap" in console.page("/cluster?name=wiki")


@pytest.mark.long
def test_a_repository_needs_attention_and_what_has_left_the_file_is_not_acted_on(tmp_path: Path) -> None:
    machine = machine_with(tmp_path, DAILY)
    machine.hasteward("run")
    top = (tmp_path / "config.toml").read_text().partition("[clusters")[0]
    (tmp_path / "config.toml").write_text(f'{top}[repositories.gone]\nbackups_path = "{tmp_path}/gone"\n')

    with started(machine.environment, *tokens(tmp_path)) as console:
        (cluster,) = console.clusters().values()
        overview, page = console.get("/overview"), console.page("/")

    assert (cluster["reachable"], cluster["reasons"]) == (False, [])
    assert codes(overview) == [problem["code"] for problem in overview["problems"]] == ["repository.unread"]
    assert "Something needs attention" in page


@pytest.mark.long
def test_a_triage_that_hangs_does_not_hide_the_other_reasons(tmp_path: Path) -> None:
    stuck = f'[clusters.stuck]\nengine = "cnpg"\nnamespace = "db"\nkubeconfig = "{tmp_path}/kubeconfig"\n'
    machine = machine_with(tmp_path, DAILY + stuck)
    with socket.create_server(("127.0.0.1", 0)) as silent:
        (tmp_path / "kubeconfig").write_text(
            f"clusters: [{{name: a, cluster: {{server: 'http://127.0.0.1:{silent.getsockname()[1]}'}}}}]\n"
            "users: [{name: a, user: {token: x}}]\n"
            "contexts: [{name: a, context: {cluster: a, user: a}}]\ncurrent-context: a\n"
        )
        with started(machine.environment, *tokens(tmp_path)) as console:
            while "backup.missing" not in str(console.get("/overview")):
                time.sleep(0.2)
            assert console.get("/overview")["time"] is None
            silent.close()
            assert codes(console.clusters()["stuck"]) in (["health.unread"], ["health.unknown"])
