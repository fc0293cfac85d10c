"""A lock is removed only if its holder is known to be dead."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from dataclasses import replace
from pathlib import Path

import pytest
from real_restic import PASSWORD

from hasteward.domain.errors import RepositoryLocked, RunFailed
from hasteward_restic.lock_holders import Holder
from hasteward_restic.locks import Lock, are_dead, remove_stale, run_locking
from hasteward_restic.program import ResticProgram
from hasteward_restic.repository import ResticRepository

LOCK = Lock("db1", 15, renewed=1010)
KILLED = Holder(Path("record"), "db1", 15, started=1000, last_seen=1060, is_running=False)
RUNNING = replace(KILLED, is_running=True)
EXPIRED = Lock("db2", 7, renewed=-701)


@pytest.mark.parametrize(
    ("locks", "holders", "dead"),
    [
        pytest.param([LOCK], [KILLED], True, id="killed"),
        pytest.param([EXPIRED], [], True, id="expired"),
        pytest.param([EXPIRED, LOCK], [KILLED], True, id="expired and killed"),
        pytest.param([LOCK], [KILLED, replace(RUNNING, started=1090)], True, id="our restart has its id"),
        pytest.param([replace(EXPIRED, renewed=-699)], [], False, id="nearly expired"),
        pytest.param([LOCK], [], False, id="no record"),
        pytest.param([LOCK], [RUNNING], False, id="running"),
        pytest.param([EXPIRED, LOCK], [], False, id="expired beside unknown"),
        pytest.param([LOCK], [KILLED, RUNNING], False, id="a twin of ours is running"),
        pytest.param([LOCK, replace(LOCK, renewed=1011)], [KILLED], False, id="a twin has a lock too"),
        pytest.param([replace(LOCK, renewed=999)], [KILLED], False, id="taken before the start"),
        pytest.param([replace(LOCK, renewed=1070)], [KILLED], False, id="renewed after the kill"),
        pytest.param([replace(LOCK, hostname="db2")], [KILLED], False, id="another host"),
        pytest.param([replace(LOCK, pid=16)], [KILLED], False, id="another process"),
    ],
)
def test_locks_are_dead_only_by_our_record_or_by_their_age(
    locks: list[Lock], holders: list[Holder], dead: bool
) -> None:
    assert are_dead(locks, holders, now=1100) is dead


#: Saves a stream, and commits it when its input ends. Its arguments: repository, password, host name.
BACKUP = """
import datetime, socket, sys
from hasteward_restic.password import Password
from hasteward_restic.program import find_program
from hasteward_restic.repository import ResticRepository
from hasteward.domain.snapshots.listing import SnapshotTags

socket.sethostname(sys.argv[3] or socket.gethostname())
repository = ResticRepository(sys.argv[1], Password(lambda: sys.argv[2]), find_program())
tags = SnapshotTags(engine="toy", cluster="db", namespace="shop", type="backup")
with repository.save("dump", tags, datetime.datetime.now(datetime.UTC), stall_seconds=60) as stream:
    stream.write(b"rows")
    stream.end()
    print("locked", flush=True)
    sys.stdin.read()
    stream.commit()
"""
Container = subprocess.Popen[str]


@pytest.fixture
def backup_in_container(location: Path) -> Iterator[Callable[..., Container]]:
    """Starts a backup with process ids of its own, and returns once that backup has its lock."""

    def start(hostname: str = "", **variables: str) -> Container:
        unshare = ["unshare", "--map-root-user", "--uts", "--pid", "--fork", "--mount-proc", "--kill-child"]
        container = subprocess.Popen(
            [*unshare, sys.executable, "-c", BACKUP, str(location), PASSWORD, hostname],
            env=os.environ | variables,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
        )
        stack.enter_context(container)
        stack.callback(container.kill)
        assert container.stdout.readline() == "locked\n"
        return container

    with ExitStack() as stack:
        yield start


def kill(container: Container) -> None:
    """Kill all of its processes. `unshare` exits only after the last of them."""
    first_process = int(subprocess.check_output(["pgrep", "--parent", str(container.pid)]))
    restic = int(subprocess.check_output(["pgrep", "--parent", str(first_process)]))
    # restic first, or it may still remove its lock
    os.kill(restic, signal.SIGKILL)
    os.kill(first_process, signal.SIGKILL)
    container.wait()


def finish(container: Container) -> int:
    container.communicate()
    return container.returncode


def locks_in(location: Path) -> set[Path]:
    return set((location / "locks").iterdir())


def records() -> list[Path]:
    return list((Path.home() / ".local/state/hasteward/locks/restic").iterdir())


@pytest.mark.always
@pytest.mark.parametrize("state", [".local/state", "other-state"])
def test_the_lock_of_a_backup_in_a_container_of_our_name_stays(
    backup_in_container: Callable[..., Container], repository: ResticRepository, location: Path, state: str
) -> None:
    backup = backup_in_container(XDG_STATE_HOME=str(Path.home() / state))
    before = locks_in(location)

    remove_stale(repository.launcher)

    assert locks_in(location) == before
    assert finish(backup) == 0


@pytest.mark.parametrize("hostname", ["", "3f9c01d2a7be"])
def test_a_killed_container_with_our_state_folder_blocks_no_prune(
    backup_in_container: Callable[..., Container], repository: ResticRepository, location: Path, hostname: str
) -> None:
    kill(backup_in_container(hostname))
    assert len(locks_in(location)) == 1
    waits: list[str] = []
    repository.launcher.retries.on_lock_wait = waits.append

    run_locking(repository.launcher, ["prune"], doing="pruning")

    assert (locks_in(location), records(), waits) == (set(), [], [])


def test_a_dead_lock_beside_a_live_one_is_removed_after_the_live_one_has_gone(
    backup_in_container: Callable[..., Container], repository: ResticRepository, location: Path
) -> None:
    victim = backup_in_container()
    survivor = backup_in_container(XDG_STATE_HOME=str(Path.home() / "other-state"))
    kill(victim)

    remove_stale(repository.launcher)
    assert len(locks_in(location)) == 2

    assert finish(survivor) == 0
    remove_stale(repository.launcher)
    assert locks_in(location) == set()


def test_a_lock_without_a_record_is_left_to_a_person_whose_command_is_printed(
    backup_in_container: Callable[..., Container], repository: ResticRepository, location: Path
) -> None:
    kill(backup_in_container(XDG_STATE_HOME=str(Path.home() / "other-state")))

    with pytest.raises(RepositoryLocked) as refusal:
        run_locking(replace(repository.launcher, patience=8), ["prune"], doing="pruning")

    condition, _, command = refusal.value.hint.partition("then: ")
    assert "every backup, copy and prune of this repository has ended" in condition
    subprocess.run(["sh", "-c", command], env=os.environ | {"RESTIC_PASSWORD": PASSWORD}, check=True)
    assert locks_in(location) == set()


def test_the_empty_file_of_an_interrupted_lock_does_not_keep_a_dead_lock(
    pruning: int, repository: ResticRepository, location: Path
) -> None:
    os.kill(pruning, signal.SIGKILL)
    os.waitpid(pruning, 0)
    empty_lock = location / "locks" / ("0" * 64)
    empty_lock.touch()

    remove_stale(repository.launcher)

    assert locks_in(location) == {empty_lock}


def test_a_damaged_lock_is_left_to_a_person_whose_command_is_printed(
    repository: ResticRepository, location: Path
) -> None:
    (location / "locks" / ("0" * 64)).write_bytes(b"damaged" * 20)

    # restic tries to read it for 35 seconds
    with pytest.raises(RunFailed) as refusal:
        run_locking(replace(repository.launcher, patience=120), ["prune"], doing="pruning")

    command = refusal.value.hint.partition("then: ")[2]
    subprocess.run(["sh", "-c", command], env=os.environ | {"RESTIC_PASSWORD": PASSWORD}, check=True)
    assert locks_in(location) == set()


def test_the_wait_for_a_lock_says_that_its_process_has_ended_and_how_to_remove_it(
    repository: ResticRepository, program: ResticProgram, location: Path
) -> None:
    backup = [program.path, "--repo", location, "backup", "--stdin"]
    with subprocess.Popen(
        backup, env=os.environ | {"RESTIC_PASSWORD": PASSWORD}, stdin=subprocess.PIPE
    ) as restic:
        while not list(location.glob("locks/" + "?" * 64)):
            time.sleep(0.05)
        restic.kill()
    waits: list[str] = []
    repository.on_lock_wait(waits.append)

    with pytest.raises(RepositoryLocked):
        run_locking(replace(repository.launcher, retry_lock=3), ["prune"], doing="pruning")

    assert f"no process {restic.pid} runs here" in waits[0]
    assert waits[0].endswith("unlock` removes it now")
    assert len(locks_in(location)) == 1
