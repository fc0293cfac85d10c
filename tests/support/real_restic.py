"""Real restic on small repositories. Nearly all of a call's time would be key derivation, so one repository
is made with a cheap key, and every test works on its own copy of it.
"""

from __future__ import annotations

import os
import shutil
import signal
import subprocess
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from hasteward.domain.snapshots.listing import SnapshotTags
from hasteward_lab.repository import write_repository
from hasteward_restic.password import Password
from hasteward_restic.program import ResticProgram, find_program
from hasteward_restic.repository import ResticRepository

PASSWORD = "correct horse battery"
_FETCHED_RESTIC = Path(__file__).parents[2] / ".tools" / "bin" / "restic"
TAGS = SnapshotTags(
    engine="cnpg", cluster="pg", namespace="shop", type="backup", job="j1", run="r1", proof="commit-1"
)


@pytest.fixture(scope="session")
def program() -> ResticProgram:
    return find_program(shutil.which("restic") or str(_FETCHED_RESTIC))


@pytest.fixture(scope="session")
def scratch(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return tmp_path_factory.mktemp("restic")


@pytest.fixture(scope="session")
def environment(scratch: Path) -> dict[str, str]:
    """The environment variables that restic gets in addition to those of the tests."""
    return {"XDG_CACHE_HOME": str(scratch / "cache")}


@pytest.fixture(scope="session")
def cheap_repository() -> Callable[[Path, str], Path]:
    """A function that creates an empty repository whose key is cheap to derive."""
    return write_repository


@pytest.fixture(scope="session")
def template(cheap_repository: Callable[[Path, str], Path], scratch: Path) -> Path:
    """The empty repository that each test copies."""
    return cheap_repository(scratch / "template", PASSWORD)


@pytest.fixture
def location(template: Path, tmp_path: Path) -> Path:
    """The path of a fresh, empty repository."""
    return Path(shutil.copytree(template, tmp_path / "repository"))


@pytest.fixture(scope="session")
def open_at(program: ResticProgram, environment: dict[str, str]) -> Callable[..., ResticRepository]:
    """A function that returns the restic adapter for a location."""

    def make(
        location: object,
        *,
        password: str = PASSWORD,
        patience: float = 20,
        program: ResticProgram = program,
        needed: tuple[str, ...] = (),
    ) -> ResticRepository:
        secret = Password(lambda: password, "the tests")
        return ResticRepository(str(location), secret, program, environment, patience=patience, needed=needed)

    return make


@pytest.fixture
def repository(open_at: Callable[..., ResticRepository], location: Path) -> ResticRepository:
    return open_at(location)


@pytest.fixture
def by_hand(program: ResticProgram, location: Path, environment: dict[str, str]) -> Callable[..., str]:
    """A function that runs restic on the repository without our adapter, and returns its output."""

    def run(*arguments: str) -> str:
        variables = _restic_environment(location, environment)
        result = subprocess.run(
            [program.path, *arguments], env=variables, check=True, capture_output=True, text=True
        )
        return result.stdout

    return run


def _restic_environment(location: Path, environment: dict[str, str]) -> dict[str, str]:
    return {**os.environ, **environment, "RESTIC_PASSWORD": PASSWORD, "RESTIC_REPOSITORY": str(location)}


def _locks(location: Path) -> list[Path]:
    return [path for path in (location / "locks").iterdir() if "-tmp-" not in path.name]


@pytest.fixture
def pruning(repository: ResticRepository, location: Path) -> Iterator[int]:
    """The process id of a prune of ours that is stopped while it holds its exclusive lock."""
    prune = repository.launcher.start(["prune"])
    try:
        # restic waits 200 ms after it has created its lock, which is enough time to stop it.
        while not _locks(location):
            assert not prune.gone
            time.sleep(0.001)
        os.kill(prune.pid, signal.SIGSTOP)
        assert _locks(location)
        yield prune.pid
    finally:
        prune.kill()


@pytest.fixture(scope="session")
def tags() -> SnapshotTags:
    return TAGS


@pytest.fixture
def saved_files() -> Callable[[Path], int]:
    """A function that counts the snapshot files of a repository, without running restic."""
    return lambda location: sum(1 for _ in (location / "snapshots").iterdir())


class Processes:
    """Finds restic processes and their helpers in /proc."""

    def groups(self, location: object) -> set[int]:
        """Return the process groups that work on the repository at `location`."""
        variable = f"RESTIC_REPOSITORY={location}\0".encode()
        groups = {self._group(pid) for pid in self._pids() if variable in self._read(pid, "environ")}
        return groups - {0}

    def members(self, groups: set[int]) -> list[int]:
        """Return the ids of the live processes in these groups."""
        return [pid for pid in self._pids() if self._group(pid) in groups]

    def wait_until_gone(self, groups: set[int], seconds: float = 10) -> list[int]:
        """Wait for the groups to exit, and return the ids of the processes that still run."""
        deadline = time.monotonic() + seconds
        while (survivors := self.members(groups)) and time.monotonic() < deadline:
            time.sleep(0.02)
        return survivors

    def argv_and_environment(self, pid: int) -> bytes:
        """Return a process's arguments and environment, which other processes can read."""
        return self._read(pid, "cmdline") + self._read(pid, "environ")

    def _pids(self) -> list[int]:
        return [int(path.name) for path in Path("/proc").iterdir() if path.name.isdigit()]

    def _read(self, pid: int, name: str) -> bytes:
        try:
            return Path(f"/proc/{pid}/{name}").read_bytes()
        except OSError:
            return b""

    def _group(self, pid: int) -> int:
        """Return the group of a process, or 0 if the process has exited or is a zombie."""
        # The format is "PID (NAME) STATE PARENT GROUP ...".
        fields = self._read(pid, "stat").rpartition(b") ")[2].split()
        if not fields or fields[0] == b"Z":
            return 0
        return int(fields[2])


@pytest.fixture(scope="session")
def processes() -> Processes:
    return Processes()


@contextmanager
def file_system(options: str) -> Iterator[Path]:
    """Mount a tmpfs in the namespace of a sleeping process, and yield its path through /proc."""
    unshare = ["unshare", "--mount"] if os.geteuid() == 0 else ["unshare", "--map-root-user", "--mount"]
    script = f"mount -t tmpfs -o {options} none /mnt && echo mounted && exec sleep 900"
    holder = subprocess.Popen([*unshare, "sh", "-c", script], stdout=subprocess.PIPE, text=True)
    assert holder.stdout is not None
    try:
        assert holder.stdout.readline() == "mounted\n"
        yield Path(f"/proc/{holder.pid}/root/mnt")
    finally:
        holder.kill()
        holder.wait()
        holder.stdout.close()


@pytest.fixture
def small_file_system() -> Iterator[Path]:
    """A file system of 6 MiB."""
    with file_system("size=6m") as directory:
        yield directory


@pytest.fixture
def small_repository(template: Path, small_file_system: Path) -> Path:
    """An empty repository on the small file system."""
    return Path(shutil.copytree(template, small_file_system / "repository"))


@pytest.fixture
def read_only() -> Iterator[Path]:
    """A directory in which not even root can write."""
    with file_system("ro") as directory:
        yield directory
