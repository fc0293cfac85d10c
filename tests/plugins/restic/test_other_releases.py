"""Releases of restic that answer differently from the installed one. Scripts imitate them."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path

import pytest

from hasteward.domain.errors import WrongPassword
from hasteward_commands.stats.restic import stored_size
from hasteward_restic.program import ResticProgram
from hasteward_restic.repository import ResticRepository

pytestmark = pytest.mark.servers


def release(folder: Path, version: str, script: str) -> ResticProgram:
    path = folder / "restic"
    path.write_text(f"#!/bin/sh\n{script}\n")
    path.chmod(0o755)
    return ResticProgram(str(path), version)


def test_0_19_0_prints_progress_before_the_size(
    open_at: Callable[..., ResticRepository], program: ResticProgram, location: Path, tmp_path: Path
) -> None:
    script = f'echo "[0:00] 100.00%  0 / 0 snapshots, 0 B"; exec {program.path} "$@"'
    repository = open_at(location, program=release(tmp_path, "0.19.0", script))

    assert stored_size(repository.launcher) == 0


def test_0_17_0_exits_with_1_for_a_wrong_password(
    open_at: Callable[..., ResticRepository], location: Path, tmp_path: Path
) -> None:
    script = 'echo "Fatal: wrong password or no key found" >&2; exit 1'
    repository = open_at(location, program=release(tmp_path, "0.17.0", script))

    with pytest.raises(WrongPassword):
        repository.open()
