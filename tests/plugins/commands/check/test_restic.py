"""Damages every kind of repository file in every way: `check` reports it, and which backups still restore."""

from __future__ import annotations

import contextlib
import os
import random
import shutil
import subprocess
import sys
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import pytest
from fault_sweep.rest_server import Backend

from hasteward.app.front import Confirmation, Finished, PasswordText, RepositoryRequest, run
from hasteward.cli.paint import Paint
from hasteward.domain.errors import ExitCode, HastewardError, RunFailed
from hasteward.domain.snapshots.listing import SnapshotTags, entries, manifest_path
from hasteward_commands.check.affected_snapshots import affected
from hasteward_commands.check.request import CheckRequest, RepositoryCheckData
from hasteward_commands.check.restic import Findings, examine
from hasteward_commands.check.text import check as text_of
from hasteward_commands.prune.request import PruneRequest
from hasteward_restic.password import Password
from hasteward_restic.process import Launcher
from hasteward_restic.program import ResticProgram
from hasteward_restic.repository import ResticRepository

pytestmark = [pytest.mark.servers, pytest.mark.sweep(4)]

PASSWORD = "correct horse battery"
BEGAN = datetime(2026, 3, 4, 5, 6, 7, tzinfo=UTC)
LOCK = "locks/" + "12" * 32


def _back_up(repository: ResticRepository, cluster: str, number: int, data: bytes) -> None:
    path, time = f"shop/{cluster}/dump.sql", BEGAN + timedelta(days=number)
    about = {
        "engine": "cnpg",
        "cluster": cluster,
        "namespace": "shop",
        "run": f"r{number}",
        "proof": "commit-1",
    }
    with repository.save(path, SnapshotTags(type="backup", **about), time, stall_seconds=20) as stream:
        stream.write(data)
        tags = SnapshotTags(type="manifest", **about)
        with repository.save(manifest_path(path), tags, time, stall_seconds=20) as beside:
            beside.write(b"{}")
            beside.commit()
        stream.commit()


@pytest.fixture(scope="module")
def filled(
    open_at: Callable[..., ResticRepository], template: Path, tmp_path_factory: pytest.TempPathFactory
) -> Path:
    """Two backups of `a`, which share most of their data, and one of `b`."""
    location = Path(shutil.copytree(template, tmp_path_factory.mktemp("checked") / "repository"))
    chance = random.Random(1)  # noqa: S311 (data, not secrets)
    first = chance.randbytes(5_000_000)
    _back_up(open_at(location), "a", 1, first)
    _back_up(open_at(location), "a", 2, first + chance.randbytes(3_000_000))
    _back_up(open_at(location), "b", 3, chance.randbytes(2_000_000))
    return location


@pytest.fixture
def location(filled: Path, tmp_path: Path) -> Path:
    return Path(shutil.copytree(filled, tmp_path / "repository"))


@pytest.fixture
def check(
    location: Path, environment: dict[str, str], program: Any, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> Callable[..., Finished]:
    monkeypatch.setenv("PATH", str(Path(program.path).parent), prepend=":")
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    for name, value in environment.items():
        monkeypatch.setenv(name, value)

    def act(*, at: object = location, stall_seconds: float = 60, **asked: Any) -> Finished:
        repository = RepositoryRequest(str(at), PasswordText(PASSWORD), stall_seconds=stall_seconds)
        return run(CheckRequest(repository, **asked))

    return act


def _files(location: Path, kind: str) -> list[Path]:
    found = [path for path in (location / kind).rglob("*") if path.is_file()]
    return sorted(found, key=lambda path: (path.stat().st_size, path.name))


def _damage(file: Path, way: str) -> None:
    if way == "remove":
        file.unlink()
        return
    content = bytearray(file.read_bytes())
    middle = len(content) // 2
    content[middle] ^= 0xFF
    file.chmod(0o600)
    file.write_bytes(content[:middle] if way == "cut" else content)


def _restores(repository: ResticRepository, snapshot: str, path: str) -> bool:
    try:
        with repository.read(snapshot, path, stall_seconds=20) as chunks:
            return sum(len(chunk) for chunk in chunks) > 0
    except RunFailed:
        return False


def _lacking(location: Path, program: ResticProgram, tmp_path: Path) -> dict[str, str]:
    """What each backup that does not restore lacks, found by reading it."""
    # without the cache of this machine, which has copies of what was damaged
    elsewhere = {"XDG_CACHE_HOME": str(tmp_path / "cache")}
    repository = ResticRepository(str(location), Password(lambda: PASSWORD), program, elsewhere)
    lacks = {}
    for entry in entries(repository.snapshots()):
        one = entry.snapshot
        if not _restores(repository, one.id, one.path):
            lacks[one.id] = "data"
        elif not (entry.proven and _restores(repository, entry.manifest_id, manifest_path(one.path))):
            lacks[one.id] = "manifest"
    return lacks


#: File kinds by size rank: data and tree packs, an index that other backups need, and a manifest's index.
KINDS = [
    ("data", -1),
    ("data", 0),
    ("data", 6),
    ("index", -1),
    ("index", 0),
    ("snapshots", -1),
    ("snapshots", 0),
]
WAYS = ["flip", "cut", "remove"]
#: Each kind and each damage once; the full matrix takes a minute.
QUICK = {("data", -1, "flip"), ("data", 6, "cut"), ("index", -1, "remove"), ("snapshots", 0, "remove")}


@pytest.mark.parametrize(
    ("kind", "which", "way"),
    [
        pytest.param(kind, which, way, marks=() if (kind, which, way) in QUICK else pytest.mark.long)
        for kind, which in KINDS
        for way in WAYS
    ],
)
def test_it_names_the_backups_that_do_not_restore_and_no_others(
    kind: str,
    which: int,
    way: str,
    location: Path,
    check: Callable[..., Finished],
    program: ResticProgram,
    tmp_path: Path,
) -> None:
    damaged = _files(location, kind)[which]
    if (kind, way) == ("snapshots", "remove"):
        # only an earlier check can tell a lost snapshot from one that was never saved
        assert check().result().whole
    _damage(damaged, way)
    finished = check(everything=True)

    assert finished.status is ExitCode.UNPROVEN, finished.error
    data: RepositoryCheckData = finished.result()
    assert not data.whole
    lacks = {one.id: one.lacks for one in data.damaged}
    if kind == "index" and way != "remove":
        assert set(lacks.values()) == {"index"}
        return
    # a backup without its snapshot file is not listed, so it cannot be tried
    listed = {one: what for one, what in lacks.items() if what != "snapshot"}
    assert listed == _lacking(location, program, tmp_path)
    assert sum(one.whole for one in data.clusters) == 3 - len(lacks)


def test_a_whole_repository_is_whole(location: Path, check: Callable[..., Finished]) -> None:
    data: RepositoryCheckData = check(everything=True).result()

    assert (data.whole, data.findings, data.damaged, data.next) == (True, (), (), ())
    assert [(one.cluster, one.backups, one.whole) for one in data.clusters] == [("a", 2, 2), ("b", 1, 1)]


@pytest.mark.parametrize(
    ("kind", "way"),
    [
        ("config", "remove"),
        ("keys", "flip"),
        *(pytest.param("config", way, marks=pytest.mark.long) for way in ("flip", "cut")),
        *(pytest.param("keys", way, marks=pytest.mark.long) for way in ("cut", "remove")),
    ],
)
def test_damage_that_prevents_opening_the_repository_is_reported_as_damage(
    kind: str, way: str, location: Path, check: Callable[..., Finished]
) -> None:
    _damage(location / "config" if kind == "config" else _files(location, "keys")[0], way)
    finished = check()

    assert finished.error is not None
    assert (finished.status, finished.error.code) == (ExitCode.UNPROVEN, "check.closed")
    assert kind in finished.error.message
    assert "nothing in the repository can be restored" in finished.error.message


@pytest.mark.long
def test_a_damaged_lock_is_reported_because_it_blocks_backups(
    location: Path, check: Callable[..., Finished], by_hand: Callable[..., str]
) -> None:
    (location / LOCK).write_bytes(b"cut")
    data: RepositoryCheckData = check().result()

    assert data.findings == (f"lock {LOCK[6:]}: its file is damaged, so no backup can begin",)
    assert data.damaged == ()
    (advice,) = data.next
    by_hand(*advice.partition(f"hasteward restic --backups-path {location} -- ")[2].split())
    assert check().result().whole


def test_what_it_advises_brings_the_older_backups_back(
    location: Path,
    check: Callable[..., Finished],
    by_hand: Callable[..., str],
    open_at: Callable[..., ResticRepository],
) -> None:
    data = b"".join(_dump(open_at(location), "b"))
    _damage(_files(location, "data")[-3], "remove")
    found: RepositoryCheckData = check().result()
    assert {one.cluster for one in found.damaged} == {"b"}

    by_hand(*found.next[0].partition(f"hasteward restic --backups-path {location} -- ")[2].split())
    _back_up(open_at(location), "b", 4, data)
    again = check(everything=True).result()
    assert (again.findings, again.damaged) == ((), ())


def _dump(repository: ResticRepository, cluster: str) -> list[bytes]:
    newest = next(
        one.snapshot for one in entries(repository.snapshots()) if one.snapshot.tags.cluster == cluster
    )
    with repository.read(newest.id, newest.path, stall_seconds=20) as chunks:
        return [bytes(chunk) for chunk in chunks]


def test_what_an_interrupted_prune_leaves_is_finished_by_the_next_one(
    location: Path,
    check: Callable[..., Finished],
    by_hand: Callable[..., str],
    open_at: Callable[..., ResticRepository],
) -> None:
    assert check().result().whole
    every = open_at(location).snapshots()
    by_hand("forget", *(one.id for one in every if (one.tags.run, one.tags.type) == ("r2", "backup")))
    data: RepositoryCheckData = check().result()

    assert [one.lacks for one in data.damaged] == ["snapshot"]
    (advice,) = data.next
    assert "`hasteward prune`" in advice
    repository = RepositoryRequest(str(location), PasswordText(PASSWORD))
    pruned = run(PruneRequest(repository), confirmation=Confirmation(agreed=True))
    assert pruned.status is ExitCode.OK, pruned.error
    assert check().result().whole


def test_damage_is_remembered_until_the_file_was_read_again_and_is_sound(
    location: Path, check: Callable[..., Finished], open_at: Callable[..., ResticRepository]
) -> None:
    def hurt() -> set[str]:
        return {one.snapshot.id for one in entries(open_at(location).snapshots()) if one.damaged}

    file = _files(location, "data")[-1]
    sound = file.read_bytes()
    _damage(file, "flip")
    found = {one.id for one in check(everything=True).result().damaged}
    assert hurt() == found != set()

    again = check(days=0)
    assert (again.status, {one.id for one in again.result().damaged}) == (ExitCode.UNPROVEN, found)
    assert [one.code for one in again.answer().errors] == ["check.damaged"]
    repository = RepositoryRequest(str(location), PasswordText(PASSWORD))
    assert run(PruneRequest(repository), confirmation=Confirmation(agreed=True)).status is ExitCode.OK
    assert hurt() == found

    file.write_bytes(sound)
    mended: RepositoryCheckData = check(days=0).result()
    assert (mended.whole, mended.read_again, hurt()) == (True, True, set())


def test_a_run_that_never_became_a_backup_is_no_damage(
    location: Path, check: Callable[..., Finished], open_at: Callable[..., ResticRepository]
) -> None:
    assert check().result().whole
    tags = SnapshotTags("cnpg", "a", "shop", "manifest", run="r9", proof="commit-1")
    with open_at(location).save(manifest_path("shop/a/dump.sql"), tags, BEGAN, stall_seconds=20) as stream:
        stream.write(b"{}")
        stream.commit()
    data: RepositoryCheckData = check().result()

    assert (data.whole, data.leftovers, data.backups) == (True, 1, 3)


def test_a_repository_without_backups_is_not_reported_as_healthy(
    template: Path, tmp_path: Path, check: Callable[..., Finished]
) -> None:
    finished = check(at=shutil.copytree(template, tmp_path / "empty"), days=0)

    assert [one.code for one in finished.answer().warnings] == ["check.empty"]
    assert next(iter(text_of(finished.result(), Paint()))).startswith("No backups in ")


def test_what_was_read_is_remembered_for_every_machine(
    location: Path, check: Callable[..., Finished], open_at: Callable[..., ResticRepository]
) -> None:
    first: RepositoryCheckData = check(days=7).result()
    second: RepositoryCheckData = check(days=7).result()

    assert (len(first.read.parts), first.read.of, first.last) == (1, 7, None)
    assert second.last is not None
    assert second.read.parts == (), "today's part was read"
    assert len(entries(open_at(location).snapshots())) == 3, "the note is no backup"


def test_a_check_succeeds_even_if_it_cannot_be_recorded(
    small_repository: Path, check: Callable[..., Finished]
) -> None:
    with contextlib.suppress(OSError):
        (small_repository.parent / "full").write_bytes(bytes(7_000_000))
    finished = check(at=small_repository)

    assert finished.status is ExitCode.OK, finished.error
    assert '"check.not_remembered"' in finished.report()


@pytest.fixture
def backend(location: Path) -> Iterator[Backend]:
    serving = Backend(location)
    yield serving
    serving.stop()


@pytest.mark.parametrize("code", [500, 0], ids=["500s", "no answer"])
def test_a_backend_that_fails_is_no_damage_and_leaves_no_lock(
    code: int, backend: Backend, location: Path, check: Callable[..., Finished]
) -> None:
    backend.strike(("GET", "data", 1), code=code)
    finished = check(at=backend.url, everything=True, stall_seconds=3.0)

    assert finished.error is not None
    assert finished.status is ExitCode.DEPENDENCY
    assert list((location / "locks").iterdir()) == []
    backend.calm()
    assert check(at=backend.url).result().whole


@pytest.mark.parametrize(
    ("kind", "which"),
    [
        pytest.param("data", -1, id="data"),
        pytest.param("data", 1, marks=pytest.mark.long, id="a tree"),
        pytest.param("index", 0, marks=pytest.mark.long, id="index"),
    ],
)
def test_a_file_that_the_backend_never_delivers_counts_as_missing(
    kind: str,
    which: int,
    backend: Backend,
    location: Path,
    check: Callable[..., Finished],
    program: ResticProgram,
    tmp_path: Path,
) -> None:
    file = _files(location, kind)[which]
    backend.unreadable = frozenset({file.name})
    finished = check(at=backend.url, everything=True, stall_seconds=10.0)

    assert finished.status is ExitCode.UNPROVEN, finished.error
    data: RepositoryCheckData = finished.result()
    (finding,) = data.findings
    assert finding.startswith(f"{kind}/{file.name}: the backend does not deliver this file: ")
    assert not any(" repair " in advice for advice in data.next)
    lacks = {one.id: one.lacks for one in data.damaged}
    if kind == "index":
        assert list(lacks.values()) == ["index"] * 3
        return
    # which backups share a pack depends on the chunker, which is random for each repository
    file.unlink()
    assert lacks == _lacking(location, program, tmp_path) != {}


@pytest.mark.parametrize(
    ("kind", "which"),
    [
        ("data", -1),
        ("keys", 0),
        *(
            pytest.param(*one, marks=pytest.mark.long)
            for one in (("data", 0), ("index", 0), ("snapshots", 0))
        ),
    ],
)
def test_a_file_that_may_not_be_read_is_no_damage(
    kind: str, which: int, backend: Backend, location: Path, check: Callable[..., Finished]
) -> None:
    backend.unreadable, backend.unreadable_code = frozenset({_files(location, kind)[which].name}), 403
    before = _files(location, "snapshots")
    finished = check(at=backend.url, everything=True)

    assert finished.status is ExitCode.DEPENDENCY, finished.error
    assert _files(location, "snapshots") == before, "nothing is recorded"


@pytest.mark.long
def test_a_file_in_snapshots_that_is_never_delivered_is_named(
    backend: Backend,
    location: Path,
    check: Callable[..., Finished],
    monkeypatch: pytest.MonkeyPatch,
    tmp_path: Path,
) -> None:
    """restic then lists no snapshots at all, so the others cannot be checked."""
    name = _files(location, "snapshots")[0].name
    backend.unreadable = frozenset({name})
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "empty"))
    finished = check(at=backend.url, stall_seconds=10.0)

    assert finished.error is not None
    assert finished.status is ExitCode.DEPENDENCY
    assert f": snapshot/{name[:10]}: unexpected HTTP response (500)" in finished.error.message


def test_a_listing_of_the_keys_that_stalls_is_reported_as_a_stall(
    tmp_path: Path, program: ResticProgram
) -> None:
    script = tmp_path / "restic"
    script.write_text('#!/bin/sh\ncase "$*" in *"key list"*) exec sleep 60;; esac\n')
    script.chmod(0o755)
    stalling = ResticProgram(str(script), program.version)
    launcher = Launcher(stalling, str(tmp_path), Password(lambda: PASSWORD), {}, patience=1.0)

    with pytest.raises(HastewardError, match="listing the keys") as told:
        examine(launcher, [""], lambda _: None)

    assert told.value.code == "restic.stalled"


def test_a_snapshot_without_its_tree_is_found_where_restic_interleaves_its_output(
    tmp_path: Path, program: ResticProgram
) -> None:
    """That happens in about one run in twenty on a busy machine."""
    tree, lacks_data, lacks_tree = "a" * 64, "b" * 64, "c" * 64
    script = tmp_path / "restic"
    script.write_text(
        f"""#!/bin/sh
echo '[{{"object_type":"tree","id":"{tree}","snapshot":"{lacks_data}"}}Unable to load tree {tree}'
echo ']'
echo ' ... which belongs to snapshot {lacks_tree}'
"""
    )
    script.chmod(0o755)
    launcher = Launcher(
        ResticProgram(str(script), program.version), str(tmp_path), Password(lambda: PASSWORD), {}
    )

    assert affected(launcher, Findings(trees=frozenset({tree[:8]})), {}) == {lacks_data, lacks_tree}


def test_a_check_that_is_killed_leaves_no_lock_and_no_process(
    backend: Backend, location: Path, check: Callable[..., Finished], processes: Any
) -> None:
    accident = backend.strike(("GET", "data", 1))
    hasteward = [sys.executable, "-m", "hasteward.cli.main"]
    command = [*hasteward, "check", "--read-data", "--backups-path", backend.url]
    child = subprocess.Popen(command, env={**os.environ, "RESTIC_PASSWORD": PASSWORD})
    assert accident.reached.wait(60)
    groups = processes.groups(backend.url)
    child.kill()
    child.wait()

    assert groups
    assert processes.wait_until_gone(groups) == []
    assert list((location / "locks").iterdir()) == []
    backend.calm()
    assert check(at=backend.url).result().whole


def test_what_a_prune_removes_meanwhile_is_no_damage(
    backend: Backend,
    location: Path,
    check: Callable[..., Finished],
    by_hand: Callable[..., str],
    open_at: Callable[..., ResticRepository],
) -> None:
    every = open_at(location).snapshots()
    old = [one.id for one in every if one.tags.run == "r2"]
    accident = backend.strike(("GET", "data", 1))
    with ThreadPoolExecutor(1) as pool:
        checked = pool.submit(check, at=backend.url, everything=True)
        assert accident.reached.wait(60)
        by_hand("forget", "--prune", *old)
        backend.calm()
    data: RepositoryCheckData = checked.result().result()

    assert (data.findings, data.damaged) == ((), ())
    assert [(one.cluster, one.backups) for one in data.clusters] == [("a", 1), ("b", 1)]
