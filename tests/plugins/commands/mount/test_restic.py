"""`hasteward mount`: real FUSE where there is one, else one clear refusal."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
from collections.abc import Callable
from datetime import UTC, datetime
from pathlib import Path

import pytest

from hasteward.domain.errors import DependencyError
from hasteward.domain.snapshots.listing import SnapshotTags
from hasteward_commands.mount.restic import require_fuse
from hasteward_restic.program import ResticProgram
from hasteward_restic.repository import ResticRepository

pytestmark = pytest.mark.servers
PASSWORD = "correct horse battery"
NOW = datetime(2026, 3, 4, 5, 6, 7, tzinfo=UTC)


def mount(location: Path, directory: Path, **environment: str) -> subprocess.Popen[str]:
    hasteward = [sys.executable, "-m", "hasteward.cli.main"]
    command = [*hasteward, "mount", str(directory), "--backups-path", str(location)]
    env = {**os.environ, "RESTIC_PASSWORD": PASSWORD, "XDG_STATE_HOME": str(location.parent), **environment}
    return subprocess.Popen(command, env=env, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)


@pytest.fixture
def directory(tmp_path: Path) -> Path:
    made = tmp_path / "mounted"
    made.mkdir()
    return made


def test_where_there_is_no_fuse_it_says_so_and_names_the_other_way(location: Path, directory: Path) -> None:
    child = mount(location, directory, PATH="/nowhere")
    said = child.communicate(timeout=60)[1]

    assert child.returncode == 4
    assert "nothing can be mounted on this machine: the program fusermount is missing" in said
    assert "hasteward export" in said


@pytest.mark.parametrize("ends", ["Ctrl-C", "unmounted"])
def test_a_backup_is_a_file_until_it_is_interrupted(
    ends: str,
    repository: ResticRepository,
    location: Path,
    directory: Path,
    tags: SnapshotTags,
    program: ResticProgram,
) -> None:
    try:
        fusermount = require_fuse()
    except DependencyError as error:
        pytest.skip(error.message)
    with repository.save("shop/pg/dump.sql", tags, NOW, stall_seconds=20) as stream:
        stream.write(b"SELECT 1;\n")
        saved = stream.commit().snapshot_id
    child = mount(location, directory, PATH=f"{Path(program.path).parent}:{os.environ['PATH']}")
    assert child.stderr is not None
    said = child.stderr.readline()
    assert f"the backups are in {directory}/ids" in said, said + child.stderr.read()

    assert (directory / "ids" / saved[:8] / "shop/pg/dump.sql").read_bytes() == b"SELECT 1;\n"
    assert len(list((directory / "times").iterdir())) == 2  # and `latest`
    if ends == "Ctrl-C":
        child.send_signal(signal.SIGINT)
    else:
        subprocess.run([fusermount, "-u", str(directory)], check=True)
    out, _ = child.communicate(timeout=60)
    assert (child.returncode, out) == (0, f"{directory} is unmounted.\n")
    assert not directory.is_mount()


def test_a_directory_that_is_not_empty_is_not_mounted_over(
    location: Path, directory: Path, open_at: Callable[..., ResticRepository]
) -> None:
    (directory / "mine").touch()
    child = mount(location, directory, PATH=f"{Path(__file__).parent}:{os.environ['PATH']}")
    said = child.communicate(timeout=60)[1]
    assert child.returncode in {3, 4}
    assert "is not empty" in said or "fusermount" in said
