"""A bucket without the plugin, or without its library: restic reaches it, and our guards refuse."""

from __future__ import annotations

import json
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
from stores import needs

pytestmark = [pytest.mark.servers, needs("weed")]
MAIN = """
import sys
sys.modules.update(dict.fromkeys(["botocore", "apprise", "prometheus_client", "cronsim"]))
from hasteward.cli.main import main
sys.exit(main())
"""
GROUPS = "operator,hosts,s3,notices"


def hasteward(*argv: str) -> Any:
    """The answer of an installation that lacks the optional libraries."""
    command = [sys.executable, "-c", MAIN, *argv, "--output", "json"]
    return json.loads(subprocess.run(command, stdout=subprocess.PIPE, check=False).stdout)


@pytest.fixture
def bucket(
    locked: Any,
    cheap_repository: Callable[[Path, str], Path],
    clean_environment: None,
    monkeypatch: pytest.MonkeyPatch,
    tmp_path: Path,
) -> str:
    """A copy of the empty repository ``local``."""
    local = cheap_repository(tmp_path / "local", "open sesame")
    for file in filter(Path.is_file, local.rglob("*")):
        key = f"{tmp_path.name}/{file.relative_to(local)}"
        locked.root.put_object(Bucket="my-backups", Key=key, Body=file.read_bytes())
    for name, value in locked.administrator.items():
        monkeypatch.setenv(name, value)
    return f"--backups-path=s3:{locked.url}/my-backups/{tmp_path.name}"


@pytest.mark.parametrize(("off", "cause"), [(GROUPS, "needs the plugin s3"), ("", "botocore")])
def test_each_guard_names_what_it_lacks(
    bucket: str, monkeypatch: pytest.MonkeyPatch, off: str, cause: str
) -> None:
    monkeypatch.setenv("HASTEWARD_DISABLE_PLUGINS", off)

    for answer in (hasteward("prune", bucket), hasteward("init", f"{bucket}-new")):
        (error,) = answer["errors"]
        assert (answer["data"], cause in error["message"], error["code"] != "internal") == (
            None,
            True,
            True,
        ), error
    (check,) = (row for row in hasteward("doctor", bucket)["data"]["checks"] if row["name"] == "protection")
    assert (check["state"], cause in check["text"]) == ("problem", True)
    assert hasteward("init", "--if-missing", bucket)["data"]["accepted"]
    assert hasteward("init", "--force", f"{bucket}-new")["errors"] == []


@pytest.mark.long
def test_backup_restore_and_a_local_prune_need_none_of_it(
    bucket: str, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    monkeypatch.setenv("HASTEWARD_DISABLE_PLUGINS", GROUPS)
    page, local = tmp_path / "wiki" / "page", f"--backups-path={tmp_path}/local"
    page.parent.mkdir()
    page.write_text("saved")
    wiki = (
        "-e",
        "standalone",
        "-n",
        "host",
        "-c",
        "wiki",
        "--db-type=files",
        f"--path={page.parent}",
        "--via=",
    )

    assert [hasteward("backup", *wiki, place)["errors"] for place in (bucket, local)] == [[], []]
    page.write_text("spoilt")
    assert (hasteward("restore", *wiki, bucket, "--yes")["errors"], page.read_text()) == ([], "saved")
    for off in (GROUPS, ""):
        monkeypatch.setenv("HASTEWARD_DISABLE_PLUGINS", off)
        pruned = hasteward("prune", local)
        assert (pruned["errors"], pruned["warnings"], len(pruned["data"]["kept"])) == ([], [], 1)
