"""Browsers name some time zones as newer systems no longer do."""

from __future__ import annotations

import subprocess
import sys
import tomllib
from pathlib import Path


def test_the_console_brings_the_old_names_of_zones_with_it() -> None:
    project = tomllib.loads((Path(__file__).parents[3] / "console" / "pyproject.toml").read_text())["project"]
    program = "import zoneinfo; zoneinfo.ZoneInfo('Asia/Calcutta')"

    assert any(requirement.startswith("tzdata") for requirement in project["dependencies"])
    subprocess.run([sys.executable, "-c", program], env={"PYTHONTZPATH": ""}, check=True)
