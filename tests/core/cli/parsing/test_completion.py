"""Tab completes the names of the configuration file, through the script for bash."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest

pytestmark = pytest.mark.no_cover

PRESS_TAB = """
COMP_WORDS=("$@") COMP_CWORD=$(($# - 1))
_hasteward_completion "$1"
echo "${COMPREPLY[@]}"
"""


@pytest.mark.parametrize(
    ("line", "offered"),
    [
        ("backup -c ", "shop wiki"),
        ("get status --cluster = w", "wiki"),
        ("backup --config = other.toml -c ", "blog"),
        ("--config other.toml backup -c ", "blog"),
        ("backup --config broken.toml -c ", ""),
        ("copy --to ", "offsite"),
        ("run ", "nightly"),
        ("--hel", "--help"),
    ],
)
def test_configured_names_are_offered(
    line: str, offered: str, cli: Any, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    script = cli("completion", "bash").out + PRESS_TAB
    sections = "[clusters.shop]\n[clusters.wiki]\n[repositories.offsite]\n[jobs.nightly]\n"
    (tmp_path / "main.toml").write_text(sections)
    (tmp_path / "other.toml").write_text("[clusters.blog]\n")
    (tmp_path / "broken.toml").write_text("[clusters.blog\n")
    monkeypatch.setenv("HASTEWARD_CONFIG", "main.toml")
    argv = ["bash", "-c", script, "bash", str(Path(sys.executable).with_name("hasteward")), *line.split(" ")]

    done = subprocess.run(argv, cwd=tmp_path, capture_output=True, text=True, check=True, timeout=30)

    assert (done.stdout.strip(), done.stderr) == (offered, "")
