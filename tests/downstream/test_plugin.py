"""The plugin of the manual, installed from its wheel beside core alone."""

from __future__ import annotations

import json
import os
import re
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path
from types import ModuleType, SimpleNamespace

import pytest

import hasteward
from hasteward.hookspecs import PLUGIN_GROUP
from hasteward.plugins import built_in, load
from hasteward.testing import FakeEntryPoint

PLUGIN = Path(__file__).with_name("hasteward-weights")
PAGE = Path(__file__).parents[2] / "docs" / "developers" / "plugins.md"


def test_the_page_shows_its_files() -> None:
    shown = re.findall(r"^```(?:toml|python)\n(.*?)^```", PAGE.read_text("utf-8"), re.MULTILINE | re.DOTALL)
    files = [PLUGIN / "pyproject.toml", PLUGIN / "src" / "hasteward_weights" / "__init__.py"]

    assert shown == [path.read_text(encoding="utf-8") for path in files]
    assert len("".join(shown[1:]).splitlines()) < 60


def test_the_hook_that_the_page_declares_reaches_a_plugin_that_also_loads_without_it() -> None:
    section = PAGE.read_text("utf-8").partition("## Declare a hook of your own")[2]
    modules = []
    for code in re.findall(r"^```py\n(.*?)^```", section, re.MULTILINE | re.DOTALL)[:2]:
        module = ModuleType("example")
        vars(module)["hw"] = hasteward
        exec(code, vars(module))  # noqa: S102  the code of our own page
        modules.append(module)
    declaring = FakeEntryPoint("prices", modules[0], group=PLUGIN_GROUP)
    implementing = FakeEntryPoint("cloud", modules[1], group=PLUGIN_GROUP)

    run = SimpleNamespace(plugins=load([declaring, implementing], after=built_in()))

    assert modules[0].total_price(run, 2) == 6
    assert not load([implementing], after=built_in()).broken


@pytest.mark.servers
def test_it_is_found_by_its_entry_point_and_runs_as_a_job(
    environment: Path,
    run: Callable[..., subprocess.CompletedProcess[str]],
    wheel_of: Callable[[Path, Path], Path],
    tmp_path: Path,
) -> None:
    pip = [sys.executable, "-m", "pip", "--python", environment / "bin" / "python", "install", "--quiet"]
    site = tmp_path / "site"
    subprocess.run(
        [*pip, "--no-index", "--no-deps", "--target", site, wheel_of(PLUGIN, tmp_path)], check=True
    )
    config = tmp_path / "config.toml"
    config.write_text('backups_path = "store"\n[jobs.weigh]\ncommand = "get weights"\nlast = 3\n')
    variables = {"PATH": os.environ["PATH"], "PYTHONPATH": str(site), "RESTIC_PASSWORD": "sesame"}
    assert run("hasteward", "init", "--config", config, **variables).returncode == 0

    done = run("hasteward", "run", "--config", config, "--output", "json", **variables)

    (job,) = json.loads(done.stdout)["data"]["jobs"]
    assert job["answer"]["data"] == {"snapshotCount": 0, "size": 0}
