"""A directory, and hasteward on it in each of the ways that a backup of it can take."""

from __future__ import annotations

import io
import os
import shutil
import subprocess
import tarfile
import tempfile
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

import pytest
from real_restic import *  # noqa: F403  fixtures

from hasteward.domain.snapshots.listing import SnapshotFilter
from hasteward_commands.export.pipeline import export

from tests.engines.standalone.support import standalone_kit

#: for hasteward, whatever is behind an unknown prefix is another machine
ELSEWHERE = standalone_kit.HostRef(("nice", "-n", "0"))
_SPLIT_MV = """[ "$2" = -- ] || { before "$@"; exec mv "$@"; }
flag=$1 status=0
shift 2
for into; do :; done
while [ $# -gt 1 ]; do
  before "$flag" -- "$1" "$into"
  mv "$flag" -- "$1" "$into" || status=1
  shift
done
exit $status"""


@pytest.fixture
def site() -> Iterator[Path]:
    # in memory: a restore flushes what it moves
    memory = Path("/dev/shm")
    root = Path(tempfile.mkdtemp(prefix="hsf-", dir=memory if os.access(memory, os.W_OK) else "/tmp"))
    root.chmod(0o755)
    (root / "my [site]").mkdir()
    yield root / "my [site]"
    shutil.rmtree(root)


@pytest.fixture
def streamed(site: Path, tmp_path: Path) -> Any:
    """Reads the directory with tar."""
    made = standalone_kit.of_directory(site, tmp_path / "locks")
    made.via = ELSEWHERE
    return made


@pytest.fixture
def walked(site: Path, tmp_path: Path, repository: Any) -> Iterator[Any]:
    """Lets restic read the directory."""
    made = standalone_kit.of_directory(site, tmp_path / "locks")
    made.repository = repository
    yield made
    repository.close()


@pytest.fixture(params=["streamed", "walked"])
def either(request: pytest.FixtureRequest) -> Any:
    return request.getfixturevalue(request.param)


def write(folder: Path, files: Mapping[str, str]) -> None:
    for name, text in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)


def texts(folder: Path) -> dict[str, str]:
    """The live files."""
    names = (str(path.relative_to(folder)) for path in folder.rglob("*") if path.is_file())
    return {name: (folder / name).read_text() for name in names if ".hasteward-" not in name}


def exported(keeper: Any, **options: Any) -> tarfile.TarFile:
    output = io.BytesIO()
    context, engine = keeper.context(**options), standalone_kit.engine()
    export(context, keeper.repository, "latest", SnapshotFilter(), output, engine=engine)
    return tarfile.open(fileobj=io.BytesIO(output.getvalue()))


def warned(keeper: Any, code: str) -> list[str]:
    return [event.text for event in keeper.reporter.events if getattr(event, "code", "") == code]


def with_tool(tmp_path: Path, name: str, script: str) -> Any:
    """The local host, with one program wrapped in a script.

    An mv of several entries becomes one for each, so that the script can act between two renames.
    """
    tools = Path(tempfile.mkdtemp(dir=tmp_path))
    body = f"before() {{\n{script}\n}}\n{_SPLIT_MV}" if name == "mv" else f'{script}\nexec {name} "$@"'
    (tools / name).write_text(f"#!/bin/sh\nPATH=${{PATH#*:}}\n{body}\n")
    (tools / name).chmod(0o755)
    return standalone_kit.HostRef(("sh", "-c", f'PATH={tools}:$PATH; exec "$@"', "sh"))


def killed_at(tmp_path: Path, name: str, arguments: str) -> Any:
    """The local host, where a script is killed when it calls a program with arguments of this pattern."""
    return with_tool(tmp_path, name, f'case "$*" in {arguments}) kill -KILL $PPID; exit 1 ;; esac')


def busybox(tmp_path: Path, *more: str) -> Any:
    """A machine with nothing but busybox, tar and the programs in `more`."""
    if shutil.which("busybox") is None:
        pytest.skip("busybox is not installed: apt-get install busybox")
    programs = tmp_path / "busybox"
    programs.mkdir()
    subprocess.run(["busybox", "--install", "-s", str(programs)], check=True)
    # the tar of Debian's busybox cannot leave anything out
    for name in ("tar", *more):
        (programs / name).unlink(missing_ok=True)
        (programs / name).symlink_to(shutil.which(name) or pytest.skip(f"{name} is not installed"))
    return standalone_kit.HostRef(("env", f"PATH={programs}"))
