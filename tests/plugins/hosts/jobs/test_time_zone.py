"""Jobs follow the machine's time zone, also if it has no name."""

from __future__ import annotations

import json
import os
import subprocess
import sys
from pathlib import Path

import pytest


@pytest.mark.parametrize(
    ("rule", "zone"), [("IST-5:30", "Local"), ("GMT0BST,M3.5.0/1,M10.5.0", "Local"), ("UTC0", "Etc/UTC")]
)
def test_a_zone_without_a_name_is_not_rounded_to_a_fixed_hour(tmp_path: Path, rule: str, zone: str) -> None:
    config = tmp_path / "config.toml"
    config.write_text(f'backups_path = "{tmp_path}/repository"\njobs.prune = {{schedule = "0 3 * * *"}}\n')
    command = [sys.executable, "-m", "hasteward", "get", "jobs", "--config", str(config), "--output", "json"]
    environment = os.environ | {"TZ": rule, "RESTIC_PASSWORD": "of-the-test"}

    answer = json.loads(subprocess.run(command, env=environment, capture_output=True, check=False).stdout)

    assert [job["zone"] for job in answer["data"]["jobs"]] == [zone]
