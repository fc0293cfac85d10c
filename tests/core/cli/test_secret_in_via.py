"""A password in ``via`` is neither printed nor stored, and suggested commands still run."""

from __future__ import annotations

import os
import re
import shlex
import subprocess
import sys
from pathlib import Path

from hasteward_lab.repository import write_repository


def test_it_is_in_no_output_and_no_record(tmp_path: Path) -> None:
    site, config = tmp_path / "site", tmp_path / "config.toml"
    site.mkdir()
    (site / "page").write_text("saved")
    write_repository(tmp_path / "repository", "of-the-test")
    config.write_text(
        f'backups_path = "{tmp_path}/repository"\n[jobs.backup]\n[clusters.site]\nengine = "standalone"\n'
        f'via = "env SSHPASS=plum-7741"\ndb_type = "files"\npath = ["{site}"]\n'
    )
    environment = {
        "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}",
        "HOME": str(tmp_path / "home"),
        "HASTEWARD_CONFIG": str(config),
        "RESTIC_PASSWORD": "of-the-test",
    }

    def run(command: str) -> str:
        done = subprocess.run(
            shlex.split(command), env=environment, capture_output=True, text=True, check=True
        )
        return done.stdout + done.stderr

    output = run("hasteward run --verbose")
    (site / "page").write_text("live")
    output += run("hasteward restore -c site --yes --verbose")
    undo = re.findall("hasteward undo .*", output)[-1]
    output += run(f"{undo} --yes")

    records = b"".join(path.read_bytes() for path in (tmp_path / "home").rglob("*") if path.is_file())
    assert (site / "page").read_text() == "live"
    assert "--via" not in undo
    assert b"restore" in records
    assert b"plum-7741" not in records + output.encode()
