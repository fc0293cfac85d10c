"""Copying with real restic: what arrives, in which order, and what is left after a failure."""

from __future__ import annotations

import contextlib
import os
import shutil
import signal
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
import sweeps
from fault_sweep.rest_server import Backend

from hasteward.app.front import Confirmation, Finished, InitRequest, PasswordText, RepositoryRequest, run
from hasteward.domain.errors import ExitCode, InvalidInput, RepositoryMissing, WrongPassword
from hasteward.domain.events import Event, Planned
from hasteward.domain.snapshots.listing import SnapshotTags, entries, manifest_path
from hasteward.domain.snapshots.verdict import verdict_path, verdict_subject
from hasteward_commands.copy.request import CopyData, CopyRequest
from hasteward_commands.copy.restic import _progress_listener
from hasteward_restic.repository import ResticRepository

PASSWORD, OTHER = "correct horse battery", "another one"
PATH = "shop/pg/dump.sql"
WHEN = datetime(2026, 3, 1, tzinfo=UTC)

Opened = Callable[..., ResticRepository]


@pytest.fixture(autouse=True)
def own_state(monkeypatch: pytest.MonkeyPatch, tmp_path: Path, environment: dict[str, str]) -> None:
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    monkeypatch.setenv("XDG_CACHE_HOME", environment["XDG_CACHE_HOME"])


@pytest.fixture(scope="session")
def other_template(cheap_repository: Callable[[Path, str], Path], scratch: Path) -> Path:
    return cheap_repository(scratch / "other", OTHER)


@pytest.fixture
def target(other_template: Path, tmp_path: Path) -> Path:
    """Another repository with another password, empty."""
    return Path(shutil.copytree(other_template, tmp_path / "target"))


def back_up(
    repository: ResticRepository, tags: SnapshotTags, day: int, data: bytes, *, verified: bool = False
) -> None:
    """Save a run's snapshots: the manifest, the data, and optionally a drill's verdict."""
    time = WHEN + timedelta(days=day)
    tags = replace(tags, run=f"r{day}", job=f"j{day}")
    kinds = [(manifest_path(PATH), replace(tags, type="manifest"), b"manifest %d" % day), (PATH, tags, data)]
    for path, each, content in kinds:
        with repository.save(path, each, time, stall_seconds=20) as stream:
            stream.write(content)
            stream.commit()
    if verified:
        entry = entries(repository.snapshots())[0]
        about = verdict_subject(entry.snapshot.tree, entry.manifest_tree)
        verdict = replace(tags, type="verdict", subject=about, verdict="verified", seconds="1.5")
        with repository.save(verdict_path(PATH), verdict, time, stall_seconds=20) as stream:
            stream.write(b"it is all there")
            stream.commit()


def asked(location: object, password: str, seconds: float = 20) -> RepositoryRequest:
    return RepositoryRequest(str(location), PasswordText(password), stall_seconds=seconds)


def copied(source: object, *targets: object, seconds: float = 20, **more: Any) -> Finished:
    others = tuple(asked(target, OTHER, seconds) for target in targets)
    return run(CopyRequest(asked(source, PASSWORD, seconds), others, **more))


def listed(repository: ResticRepository) -> list[tuple[Any, ...]]:
    return [
        (one.snapshot.time, one.snapshot.tags, one.snapshot.tree, one.snapshot.size, one.proven, one.verdict)
        for one in entries(repository.snapshots())
    ]


def test_a_copy_is_proven_and_verified_as_the_backup_is(
    repository: ResticRepository, location: Path, target: Path, open_at: Opened, tags: SnapshotTags
) -> None:
    back_up(repository, tags, 1, b"one" * 1000, verified=True)
    back_up(repository, tags, 2, b"two" * 1000)
    source = listed(repository)

    first: CopyData = copied(location, target).result()

    assert [len(one.copied) for one in first.targets] == [2]
    assert listed(open_at(target, password=OTHER)) == source
    assert [one[4] for one in source] == [True, True]
    assert [one[5] is not None for one in source] == [False, True]
    again: CopyData = copied(location, target).result()
    assert (again.targets[0].copied, again.targets[0].there, again.plan) == ((), 2, None)


def test_a_dry_run_copies_nothing_and_says_how_much_it_would_be(
    repository: ResticRepository,
    location: Path,
    target: Path,
    tags: SnapshotTags,
    saved_files: Callable[[Path], int],
) -> None:
    back_up(repository, tags, 1, b"x" * 2048)

    request = CopyRequest(asked(location, PASSWORD), (asked(target, OTHER),))
    data: CopyData = run(request, confirmation=Confirmation(dry_run=True)).result()

    assert data.plan is not None
    assert [step.text for step in data.plan.steps] == [f"copy 1 backup (2.0 KiB) to {target}"]
    assert saved_files(target) == 0


def test_a_backup_that_is_pruned_before_the_copy_has_its_lock_is_left_out(
    repository: ResticRepository, location: Path, target: Path, tags: SnapshotTags
) -> None:
    back_up(repository, tags, 1, b"old")
    back_up(repository, tags, 2, b"new")
    newest, oldest = (entry.snapshot.id for entry in entries(repository.snapshots()))

    def prune(event: Event) -> None:
        if isinstance(event, Planned):
            (location / "snapshots" / oldest).unlink()

    request = CopyRequest(asked(location, PASSWORD), (asked(target, OTHER),))
    data: CopyData = run(request, reporter=SimpleNamespace(emit=prune)).result()

    assert data.targets[0].copied == (newest,)


def test_one_repository_that_fails_does_not_stop_the_others(
    repository: ResticRepository, location: Path, target: Path, tmp_path: Path, tags: SnapshotTags
) -> None:
    back_up(repository, tags, 1, b"x")

    done = copied(location, tmp_path / "nowhere", target)

    assert done.status is ExitCode.PARTIAL
    assert [one.error and one.error.code for one in done.data.targets] == ["repository.missing", None]
    assert len(done.data.targets[1].copied) == 1


def test_a_copy_that_no_repository_can_receive_is_an_error(
    repository: ResticRepository, location: Path, tmp_path: Path
) -> None:
    with pytest.raises(RepositoryMissing):
        copied(location, tmp_path / "nowhere").result()
    with pytest.raises(InvalidInput, match="is the repository itself"):
        run(CopyRequest(asked(location, PASSWORD), (asked(location, PASSWORD),))).result()
    with pytest.raises(WrongPassword) as caught:
        copied(location, location).result()
    assert caught.value.hint == "the password was taken from the request; give this repository's own"


@dataclass
class Remote:
    """A target behind restic's REST protocol, with injectable faults."""

    backend: Backend
    folder: Path


@pytest.fixture
def remote(target: Path) -> Iterator[Remote]:
    backend = Backend(target)
    yield Remote(backend, target)
    backend.stop()


def test_killed_between_manifest_and_data_it_leaves_nothing_unproven_and_the_next_run_ends_it(
    repository: ResticRepository,
    location: Path,
    remote: Remote,
    open_at: Opened,
    tags: SnapshotTags,
    processes: Any,
) -> None:
    back_up(repository, tags, 1, os.urandom(100_000))
    accident = remote.backend.strike(("POST", "snapshots", 2))
    ended: list[Finished] = []
    thread = threading.Thread(target=lambda: ended.append(copied(location, remote.backend.url)))
    thread.start()
    assert accident.reached.wait(60)

    groups = processes.groups(remote.backend.url)
    told = b"".join(map(processes.argv_and_environment, processes.members(groups)))
    assert str(location).encode() in told
    assert not {PASSWORD, OTHER} & set(told.decode().replace("\0", "=").split("="))
    for group in groups:
        os.killpg(group, signal.SIGKILL)
    thread.join()
    remote.backend.calm()

    assert ended[0].error is not None
    assert ended[0].error.code == "restic.killed"
    there = open_at(remote.folder, password=OTHER)
    assert [one.tags.type for one in there.snapshots()] == ["manifest"]
    assert list((remote.folder / "locks").iterdir()) != []
    assert copied(location, remote.backend.url).status is ExitCode.OK
    assert listed(there) == listed(repository)


def test_the_lock_of_a_killed_prune_does_not_block_a_copy(
    repository: ResticRepository,
    location: Path,
    target: Path,
    open_at: Opened,
    tags: SnapshotTags,
    pruning: int,
) -> None:
    back_up(open_at(target, password=OTHER), tags, 1, b"x")
    os.kill(pruning, signal.SIGKILL)
    os.waitpid(pruning, 0)

    done = run(CopyRequest(asked(target, OTHER), (asked(location, PASSWORD),)))

    assert done.status is ExitCode.OK
    assert len(repository.snapshots()) == 2


@pytest.mark.parametrize(
    "code",
    [pytest.param(500, marks=pytest.mark.long, id="answers 500"), pytest.param(0, id="does not answer")],
)
def test_a_server_that_fails_ends_the_run_within_the_stall_deadline_and_the_next_one_completes(
    code: int,
    repository: ResticRepository,
    location: Path,
    remote: Remote,
    open_at: Opened,
    tags: SnapshotTags,
) -> None:
    back_up(repository, tags, 1, os.urandom(100_000))
    accident = remote.backend.strike(("POST", "data", 1), code=code)

    failed = copied(location, remote.backend.url, seconds=8)
    remote.backend.calm()

    assert accident.reached.is_set()
    assert failed.error is not None
    assert failed.error.code == "restic.stalled"
    assert open_at(remote.folder, password=OTHER).snapshots() == []
    assert copied(location, remote.backend.url).status is ExitCode.OK
    assert listed(open_at(remote.folder, password=OTHER)) == listed(repository)


def test_a_full_disk_leaves_a_repository_that_can_be_read_and_the_next_run_completes(
    repository: ResticRepository,
    location: Path,
    small_file_system: Path,
    other_template: Path,
    open_at: Opened,
    tags: SnapshotTags,
) -> None:
    back_up(repository, tags, 1, os.urandom(3_000_000))
    target = Path(shutil.copytree(other_template, small_file_system / "target"))
    ballast = small_file_system / "ballast"
    ballast.write_bytes(bytes(4 * 1024 * 1024))

    failed = copied(location, target)

    assert failed.error is not None
    assert failed.error.code == "restic.full"
    assert failed.error.message.endswith(": no space left on device")
    assert open_at(target, password=OTHER).snapshots() == []
    ballast.unlink()
    assert copied(location, target).status is ExitCode.OK
    assert listed(open_at(target, password=OTHER)) == listed(repository)


def test_with_the_same_chunker_a_backup_that_is_in_both_repositories_costs_no_data(
    repository: ResticRepository, location: Path, tmp_path: Path, open_at: Opened, tags: SnapshotTags
) -> None:
    data = os.urandom(3_000_000)
    back_up(repository, tags, 1, data)
    like = run(InitRequest(asked(tmp_path / "like", OTHER), like=asked(location, PASSWORD)))
    assert like.status is ExitCode.OK
    back_up(open_at(tmp_path / "like", password=OTHER), tags, 2, data)
    before = _bytes(tmp_path / "like")

    assert copied(location, tmp_path / "like").status is ExitCode.OK

    assert _bytes(tmp_path / "like") - before < 100_000


def _bytes(folder: Path) -> int:
    return sum(file.stat().st_size for file in (folder / "data").rglob("*") if file.is_file())


SAID = b"""
snapshot aaaaaaaa of [/db/pg/dump.sql] at 2026-12-03 00:00:00 +0000 UTC by root@vm
  copy started, this may take a while...
[0:10] 50.00%  1 / 2 packs copied
[0:20] 100.00%  2 / 2 packs copied

snapshot bbbbbbbb of [/db/pg/dump.sql] at 2026-12-01 00:00:00 +0000 UTC by root@vm
  copy started, this may take a while...
"""


@pytest.mark.parametrize(
    ("printed", "done"),
    [
        (b"", []),
        (SAID, [1100]),
        (SAID + b"[0:30] 25.00%  1 / 4 packs copied\n", [1150]),
        (SAID + b"[0:30] 25.00%  1 / 4 packs copied\n[0:40] 75.00%  3 / 4 packs copied\n", [1250]),
    ],
    ids=["nothing yet", "one is done", "a quarter of the next", "and more"],
)
def test_progress_is_reported_during_a_copy(printed: bytes, done: list[int]) -> None:
    told: list[int] = []

    _progress_listener({"a" * 64: 100, "b" * 64: 200}, 1000, told.append)(printed)

    assert told == done


@pytest.mark.long
@pytest.mark.timeout(900)
def test_killed_at_any_moment_everything_in_the_target_is_proven_and_the_last_run_ends_it(
    repository: ResticRepository, location: Path, target: Path, open_at: Opened, tags: SnapshotTags
) -> None:
    for day in range(6):
        back_up(repository, tags, day, os.urandom(2_000_000), verified=day % 2 == 0)
    there = open_at(target, password=OTHER)
    environment = os.environ | {
        "RESTIC_PASSWORD": PASSWORD,
        "HASTEWARD_CONFIG": str(target.with_name("toml")),
    }
    password = target.with_name("password")
    password.write_text(OTHER, encoding="utf-8")
    target.with_name("toml").write_text(
        f'[repositories.other]\nbackups_path = "{target}"\nrestic_password_file = "{password}"\n'
    )
    program = str(Path(sys.executable).with_name("hasteward"))
    argv = [program, "copy", "--backups-path", str(location), "--to", "other"]
    ends = set()

    for moment in sweeps.some(range(24), 6):
        child = subprocess.Popen(argv, env=environment, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        with contextlib.suppress(subprocess.TimeoutExpired):
            child.wait(0.5 + moment / 8)
        child.kill()
        ends.add(child.wait())
        assert [one.snapshot.id for one in entries(there.snapshots()) if not one.proven] == []

    assert -signal.SIGKILL in ends
    assert subprocess.run(argv, env=environment, check=False, capture_output=True).returncode == 0
    assert listed(there) == listed(repository)
