"""What was written while its lock was gone is no backup, and spoils no later one."""

from __future__ import annotations

import os
import shutil
import signal
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from datetime import UTC, datetime
from functools import cache
from pathlib import Path

import pytest
from real_restic import PASSWORD, TAGS, Processes
from rest_store import serving

from hasteward.domain.errors import RepositoryMissing, Unproven
from hasteward.domain.restic_options import ResticOptions
from hasteward.ports.repository import Saved
from hasteward.ports.tree import Walk
from hasteward_commands.copy.restic import copy
from hasteward_restic.repository import ResticRepository

NOW = datetime(2026, 3, 1, tzinfo=UTC)
LOSS = "another program removed this run's lock"
Restic = Callable[..., str]


@pytest.fixture
def remote(open_at: Callable[..., ResticRepository], location: Path) -> Iterator[ResticRepository]:
    """The repository behind a server that, like S3, confirms the deletion of a missing file."""

    def confirm_deletion(method: str, path: str) -> int:
        is_missing_lock = path.startswith("/locks/") and not (location / path[1:]).exists()
        return 200 if method == "DELETE" and is_missing_lock else 0

    with serving(location) as store:
        store.trouble = confirm_deletion
        yield open_at(store.location)


def back_up(repository: ResticRepository, meanwhile: Callable[[], object]) -> Saved:
    """Save a dump and its manifest in the order of a backup."""
    with (
        repository.save("dump", TAGS, NOW, stall_seconds=60) as dump,
        repository.save("manifest", replace(TAGS, type="manifest"), NOW, stall_seconds=60) as manifest,
    ):
        for stream in (dump, manifest):
            stream.write(b"rows")
            stream.end()
        meanwhile()
        manifest.commit()
        return dump.commit()


@pytest.mark.parametrize("place", ["repository", "remote"])
def test_a_backup_whose_locks_were_removed_saves_nothing(
    request: pytest.FixtureRequest, by_hand: Restic, place: str
) -> None:
    repository = request.getfixturevalue(place)

    with pytest.raises(Unproven, match=LOSS):
        back_up(repository, lambda: by_hand("unlock", "--remove-all"))

    assert repository.snapshots() == []
    assert back_up(repository, lambda: None).size == 4


def test_a_repository_that_vanishes_is_named_and_takes_backups_when_it_is_back(
    repository: ResticRepository, location: Path
) -> None:
    away = location.with_name("away")

    with pytest.raises(RepositoryMissing, match="disappeared during the run"):
        back_up(repository, lambda: location.rename(away))

    shutil.rmtree(location, ignore_errors=True)  # what restic wrote into the bare mount point
    away.rename(location)
    assert repository.snapshots() == []
    assert back_up(repository, lambda: None).size == 4


def test_a_long_upload_to_a_server_is_stopped_when_its_lock_is_gone(
    remote: ResticRepository, by_hand: Restic
) -> None:
    def upload_until_stopped() -> None:
        with remote.save("dump", TAGS, NOW, stall_seconds=60) as dump:
            dump.write(bytes(2_000_000))  # more than is buffered before restic has its lock
            by_hand("unlock", "--remove-all")
            while True:
                dump.write(b"row")
                time.sleep(0.1)

    with pytest.raises(Unproven, match=LOSS):
        upload_until_stopped()

    assert remote.snapshots() == []


def test_a_restic_behind_a_script_is_not_taken_to_have_lost_its_lock(
    remote: ResticRepository, tmp_path: Path
) -> None:
    program = remote.launcher.program
    script = tmp_path / "restic"
    script.write_text(f'#!/bin/sh\n{program.path} "$@"\nexit $?\n')
    script.chmod(0o755)
    remote.launcher = replace(remote.launcher, program=replace(program, path=str(script)))

    assert back_up(remote, lambda: None).size == 4


def test_the_locks_of_other_machines_are_not_read(
    open_at: Callable[..., ResticRepository], location: Path
) -> None:
    others = [f"/locks/{number:064x}" for number in range(20)]
    for path in others:
        (location / path[1:]).touch()  # restic itself passes over an empty lock
    listed = threading.Event()
    reads: list[str] = []

    def note(method: str, path: str) -> int:
        if method == "HEAD" and path in others:  # for the size of a file that was listed
            listed.set()
        if method == "GET" and path in others:
            reads.append(path)
        return 0

    with serving(location) as store:
        store.trouble = note
        remote = open_at(store.location)
        remote.probe_lock()
        assert listed.wait(60)

        back_up(remote, lambda: None)

    assert reads == []


def test_where_the_index_cannot_be_repaired_backups_wait_for_a_person(
    open_at: Callable[..., ResticRepository], location: Path, by_hand: Restic
) -> None:
    def append_only(method: str, path: str) -> int:
        return 403 if method == "DELETE" and not path.startswith("/locks/") else 0

    def lose_locks_and_indexed_data() -> None:
        by_hand("unlock", "--remove-all")
        for pack in location.glob("data/*/*"):
            pack.unlink()

    with serving(location) as store:
        store.trouble = append_only
        back_up(open_at(store.location), lambda: None)
        with pytest.raises(Unproven, match=LOSS):
            back_up(open_at(store.location), lose_locks_and_indexed_data)

        with pytest.raises(Unproven, match="no backup is made until") as refusal:
            back_up(open_at(store.location), lambda: None)
        assert refusal.value.hint.endswith("repair index")

        by_hand("repair", "index")
        saved = back_up(open_at(store.location), lambda: None)

    assert by_hand("dump", saved.snapshot_id, "dump") == "rows"


def test_a_copy_to_a_server_notices_a_loss_before_the_first_look(
    remote: ResticRepository,
    open_at: Callable[..., ResticRepository],
    cheap_repository: Callable[[Path, str], Path],
    by_hand: Restic,
    tmp_path: Path,
) -> None:
    source = open_at(cheap_repository(tmp_path / "source", PASSWORD))
    with source.save("dump", TAGS, NOW, stall_seconds=60) as dump:
        dump.write(os.urandom(10_000_000))
        original = dump.commit()
    slow_target = replace(remote.launcher, options=ResticOptions(limit_upload=50))
    unlock_once = cache(lambda: by_hand("unlock", "--remove-all"))

    with pytest.raises(Unproven, match=LOSS):
        copy(source.launcher, slow_target, {original.snapshot_id: original.size}, lambda _: unlock_once())

    assert remote.snapshots() == []


def save_folder(repository: ResticRepository, folder: Path) -> Saved:
    walk = Walk([str(folder)], [], parent="")
    return repository.save_tree(walk, TAGS, NOW, stall_seconds=60, tell=lambda _: None)


@pytest.mark.parametrize("command", ["backup", "copy"])
def test_a_prune_beside_an_upload_leaves_no_snapshot_and_the_next_one_is_whole(
    open_at: Callable[..., ResticRepository],
    cheap_repository: Callable[[Path, str], Path],
    location: Path,
    by_hand: Restic,
    processes: Processes,
    tmp_path: Path,
    command: str,
) -> None:
    folder = tmp_path / "photos"
    folder.mkdir()
    (folder / "large").write_bytes(os.urandom(40_000_000))
    source = open_at(cheap_repository(tmp_path / "source", PASSWORD))
    original = save_folder(source, folder)

    def upload(options: ResticOptions) -> None:
        target = open_at(location, patience=60)
        target.launcher = replace(target.launcher, options=options)
        if command == "backup":
            save_folder(target, folder)
        else:
            copy(source.launcher, target.launcher, {original.snapshot_id: original.size}, lambda _: None)

    def large_packs() -> list[Path]:
        return [pack for pack in location.glob("data/*/" + "?" * 64) if pack.stat().st_size > 1_000_000]

    with ThreadPoolExecutor() as pool:
        slow_upload = pool.submit(upload, ResticOptions(("local.connections=1",), 6000))
        while not large_packs():
            assert not slow_upload.done()
            time.sleep(0.01)
        (restic,) = processes.groups(location)
        os.killpg(restic, signal.SIGSTOP)
        try:
            by_hand("unlock", "--remove-all")
            by_hand("prune")
            assert large_packs() == []
        finally:
            os.killpg(restic, signal.SIGCONT)
        with pytest.raises(Unproven, match=LOSS):
            slow_upload.result()

    assert by_hand("list", "snapshots") == ""
    upload(ResticOptions())
    assert "no errors were found" in by_hand("check", "--read-data")
