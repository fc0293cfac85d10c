"""The command line on a directory of this machine."""

from __future__ import annotations

import json
import shlex
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
from real_restic import PASSWORD

from tests.engines.standalone.support.files_kit import *  # noqa: F403  fixtures
from tests.engines.standalone.support.files_kit import texts, write

pytestmark = [pytest.mark.timeout(600)]


@pytest.fixture
def tool(
    site: Path, location: Path, cheap_repository: Any, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> Callable[..., Any]:
    """Runs a command and returns its JSON. The cluster `site` and the repository `copy` are in its file."""
    cheap_repository(tmp_path / "copy", PASSWORD)
    write(
        tmp_path,
        {
            "hasteward/config.toml": f"""backups_path = "{location}"
[clusters.site]
engine = "standalone"
namespace = "here"
via = ""
db_type = "files"
path = ["{site}"]
exclude_path = ["*.log"]
[jobs.small]
command = "backup"
exclude_path = ["cache"]
[repositories.copy]
backups_path = "{tmp_path}/copy"
limit_upload = 10000
restic_option = ["local.connections=1"]
"""
        },
    )
    for name in ("XDG_CONFIG_HOME", "XDG_STATE_HOME", "XDG_CACHE_HOME"):
        monkeypatch.setenv(name, str(tmp_path))
    monkeypatch.setenv("RESTIC_PASSWORD", PASSWORD)

    def run(*words: str, status: int = 0) -> Any:
        argv = [sys.executable, "-m", "hasteward.cli.main", *words, "--output", "json"]
        done = subprocess.run(argv, capture_output=True, text=True, check=False)
        assert done.returncode == status, done.stdout + done.stderr
        answer = json.loads(done.stdout)
        return answer["errors"][0]["message"] if status else answer["data"]

    return run


@pytest.mark.long
def test_trees_are_compared_copied_pruned_and_checked(tool: Callable[..., Any], site: Path) -> None:
    write(site, {"changed": "1", "removed": "", "same": "", "a.log": "1"})
    tool("backup", "-c", "site")
    (site / "removed").unlink()
    write(site, saved := {"changed": "22", "added": "", "same": "", "a.log": "2"})
    newest = tool("backup", "-c", "site")["snapshot"]

    assert tool("diff")["files"] == [
        {"path": f"{site}/{name}", "change": name} for name in ("added", "changed", "removed")
    ]
    tool("verify", "-c", "site")
    tool("prune", "--keep-last=1", "--keep-daily=0", "--keep-weekly=0", "--keep-monthly=0")
    tool("copy", "--to", "copy")
    tool("check", "--backups-path", "copy")
    (listed,) = tool("get", "backups", "--backups-path", "copy")["backups"]
    assert (listed["proven"], listed["verdict"], listed["size"]) == (True, "verified", 2)
    assert [one["id"] for one in tool("get", "backups")["backups"]] == [newest]
    assert [(one["cluster"], one["size"]) for one in tool("stats")["clusters"]] == [("site", 2)]
    write(site, {"changed": "live"})
    tool("restore", "-c", "site", "--backups-path", "copy", "--yes")
    assert texts(site) == saved


def test_only_a_flag_names_the_target_of_a_restore(
    tool: Callable[..., Any], site: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    write(site, {"conf": "saved"})
    tool("backup", "-c", "site")
    monkeypatch.setenv("HASTEWARD_INTO", str(tmp_path / "variable"))

    assert "variable" not in str(tool("restore", "-c", "site", "--dry-run")["plan"])
    assert "is not an absolute path" in tool("restore", "-c", "site", "--into=", "--yes", status=3)
    assert "it is empty" in tool("restore", "-c", "site", "--include-path=", "--yes", status=3)
    assert "is not known" in tool("get", "backups", "--restic-option=local.colour=red", status=1)
    undo = tool("restore", "-c", "site", "--into", str(tmp_path / "flag"))["undo"]
    assert texts(tmp_path / "flag") == {"conf": "saved"}
    tool(*shlex.split(undo)[1:], "--yes")
    assert (texts(tmp_path / "flag"), texts(site)) == ({}, {"conf": "saved"})
    with (tmp_path / "hasteward" / "config.toml").open("a") as file:
        file.write('[clusters.other]\nengine = "standalone"\ninto = "/tmp/x"\n')
    assert "has no setting 'into'" in tool("restore", "-c", "other", "--dry-run", status=3)


def test_the_files_of_another_cluster_are_restored(tool: Callable[..., Any], site: Path) -> None:
    write(site, {"conf": "saved"})
    tool("backup", "-c", "site")
    staging = ("-e", "standalone", "-n", "staging", "-c", "web", "--via=", "--db-type=files")

    tool("restore", *staging, f"--path={site}", "--from-cluster=here/site", f"--into={site}-staging")

    assert texts(Path(f"{site}-staging")) == {"conf": "saved"}


def test_what_the_configuration_names_stays_in_a_restored_directory(
    tool: Callable[..., Any], site: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    config = tmp_path / "hasteward" / "config.toml"
    text = f'{config.read_text()}restic_password_command = ["cat", "{site}/etc/password"]\n'
    write(site, {"etc/config": text, "etc/password": "saved", "etc/other": "saved"})
    config.unlink()
    config.symlink_to(site / "etc" / "config")
    monkeypatch.setenv("XDG_STATE_HOME", str(site / "state"))
    tool("backup", "-c", "site")
    write(site, {"etc/config": f"{text}\n", "etc/password": "live", "etc/other": "live"})
    state = (site / "state" / "hasteward").stat().st_ino

    tool("restore", "-c", "site", "--yes")

    assert texts(site / "etc") == {"config": f"{text}\n", "password": "live", "other": "saved"}
    assert (site / "state" / "hasteward").stat().st_ino == state


def test_a_job_has_its_own_exclusions(tool: Callable[..., Any], site: Path) -> None:
    write(site, {"conf": "", "cache/x": ""})

    tool("run", "small")

    assert tool("get", "backups")["backups"][0]["selection"] == ["!cache", str(site)]


def test_the_restore_that_ls_prints_can_be_pasted(tool: Callable[..., Any], site: Path) -> None:
    name = "FILE 2026-01-01T00:00:00Z '*\n\x1b[1m\udcff"
    write(site, {name: "saved", "other": "saved"})
    snapshot = tool("backup", "-c", "site")["snapshot"]
    write(site, {name: "live", "other": "live"})
    program = [sys.executable, "-m", "hasteward.cli.main"]

    listed = subprocess.check_output([*program, "ls", "--snapshot", snapshot, site / name], text=True)
    command = listed.splitlines()[-1].removeprefix("Get it back: hasteward")
    subprocess.run(["bash", "-c", f"{shlex.join(program)} {command} --yes"], check=True)

    assert listed.replace("\n", "").isprintable()
    assert "--cluster" not in command
    assert texts(site) == {name: "saved", "other": "live"}
