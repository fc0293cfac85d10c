"""The source of releases, and archives of what they stored. Their repositories lack the reserve of space."""

from __future__ import annotations

import subprocess
import sys
import tarfile
from pathlib import Path

import pytest


def unpack(release: str, archive: str, into: Path) -> None:
    with tarfile.open(Path(__file__).parent / release / archive) as packed:
        packed.extractall(into, filter="data")


def check_out(release: str, into: Path) -> None:
    """Put the release's ``core/src`` into a folder, and into that a typer that the release accepts."""
    git = ["git", "-C", Path(__file__).parents[2], "archive", release, "core/src"]
    source = subprocess.run(git, capture_output=True, check=False)
    if source.returncode:
        pytest.skip(f"this checkout lacks the history with {release}")
    subprocess.run(["tar", "-xC", into], input=source.stdout, check=True)
    install = ["install", "--quiet", "--no-deps", "--target", into / "core/src", "typer==0.28.0"]
    subprocess.run([sys.executable, "-m", "pip", *install], check=True)
