"""Moving a server's WAL to another volume and back loses nothing, wherever it is killed.

A real server then removes exactly the unneeded WAL at its checkpoint.
"""

from __future__ import annotations

import itertools
import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from hasteward.domain.reading import Known
from hasteward.ports.kubernetes import PodRef
from hasteward_cnpg.collect.deep_triage import read_wal
from hasteward_cnpg.collect.files import DataLocation, read_files
from hasteward_cnpg.evidence.lsn import Lsn
from hasteward_cnpg.facts.relocation import MOVE_BACK, MOVE_OUT, RECOVER, REMOVE_OLDER

from tests.engines.cnpg.support.cnpg_kit import AS_USER, PATH, LocalKubernetes, Server, context_for

RUN = "run1"
CHANGING = ("cp", "mv", "ln", "rm", "sync")


class Volumes:
    """A data directory and another volume. A script is killed when it has started `left` programs."""

    def __init__(self, folder: Path, data: Path) -> None:
        self.folder, self.data, self.scratch = folder, data, folder / "scratch"
        self.wal = data / "pg_wal"
        self.scratch.mkdir(exist_ok=True)
        self.programs = folder / "programs"
        self.programs.mkdir(exist_ok=True)
        for name in CHANGING:
            path = self.programs / name
            real = "true" if name == "sync" else shutil.which(name)
            path.write_text(
                f"#!/bin/sh\nread -r n <{folder}/left\n[ $n -gt 0 ] || kill -9 $PPID\n"
                f'echo $((n - 1)) >{folder}/left\nexec {real} "$@"\n'
            )
            path.chmod(0o755)
        if AS_USER:
            subprocess.run(["chown", "-R", "65534:65534", str(folder)], check=True)

    def run(self, script: str, *words: str, left: int = 1000) -> subprocess.CompletedProcess[str]:
        (self.folder / "left").write_text(f"{left}\n")
        (self.folder / "left").chmod(0o666)
        given = [str(self.data), str(self.wal), str(self.scratch), RUN, *words]
        return subprocess.run(
            [*AS_USER, "sh", "-c", script, "sh", *given],
            env={"PATH": f"{self.programs}:{PATH}", "LC_ALL": "C"},
            capture_output=True,
            text=True,
            check=False,
        )

    def content(self) -> dict[str, bytes]:
        found = [path for path in self.wal.rglob("*") if path.is_file()]
        return {str(path.relative_to(self.wal)): path.read_bytes() for path in found}

    def beside(self) -> list[str]:
        return sorted(path.name for path in self.wal.parent.iterdir() if path != self.wal)


@pytest.fixture
def folder() -> Iterator[Path]:
    """Not below `tmp_path`: every pytest that starts closes its parents to other users again."""
    with tempfile.TemporaryDirectory() as name:
        yield Path(name)


@pytest.fixture(params=["in the data directory", "on a volume of its own"])
def volumes(request: pytest.FixtureRequest, folder: Path) -> Volumes:
    status = folder / "data/pg_wal/archive_status"
    status.mkdir(parents=True)
    for number in range(3):
        (status.parent / f"00000001000000000000000{number}").write_bytes(bytes([number]) * 70_000)
    (status / "000000010000000000000000.done").touch()
    found = Volumes(folder, folder / "data")
    if "own" in request.param:
        (folder / "wal").mkdir()
        found.wal = found.wal.rename(folder / "wal/pg_wal")
        (folder / "data/pg_wal").symlink_to(found.wal)
        if AS_USER:
            subprocess.run(["chown", "-R", "65534:65534", str(folder)], check=True)
    return found


def test_wal_is_moved_out_and_back_and_is_the_same(volumes: Volumes) -> None:
    before = volumes.content()

    assert volumes.run(MOVE_OUT).returncode == 0
    assert volumes.wal.is_symlink()
    assert sum(path.stat().st_size for path in volumes.wal.parent.rglob("*") if path.is_file()) == 0
    assert volumes.content() == before

    assert volumes.run(MOVE_BACK).returncode == 0
    assert not volumes.wal.is_symlink()
    assert (volumes.content(), volumes.beside()) == (before, [])


def test_wal_is_whole_wherever_a_move_is_killed_and_the_next_command_ends_it(volumes: Volumes) -> None:
    before = volumes.content()
    for left in itertools.count():
        ended = volumes.run(MOVE_OUT, left=left).returncode == 0
        assert volumes.run(MOVE_BACK).returncode == 0
        assert (volumes.content(), volumes.beside()) == (before, [])
        if ended:
            break
    for back in itertools.count():
        volumes.run(MOVE_OUT, left=back % left)
        assert volumes.run(MOVE_OUT).returncode == 0
        assert volumes.content() == before
        ended = volumes.run(MOVE_BACK, left=back).returncode == 0
        assert volumes.run(MOVE_BACK).returncode == 0
        assert (volumes.content(), volumes.beside()) == (before, [])
        if ended:
            break
    assert min(left, back) > 5


def test_moving_back_what_was_never_moved_changes_nothing(volumes: Volumes) -> None:
    before = volumes.content()

    assert volumes.run(MOVE_BACK).returncode == 0

    assert (volumes.content(), volumes.beside()) == (before, [])


def test_a_server_never_gets_an_empty_directory_instead_of_its_wal(volumes: Volumes) -> None:
    """If the other volume is gone, the script reports the dangling symlink."""
    volumes.run(MOVE_OUT)
    shutil.rmtree(volumes.scratch / "pg_wal")

    done = volumes.run(MOVE_OUT)

    assert done.returncode != 0
    assert "there is no WAL in" in done.stderr
    assert volumes.run(MOVE_BACK).returncode != 0
    assert volumes.wal.is_symlink()


def test_a_standby_keeps_the_wal_from_a_segment_on_and_what_waits_for_the_archive(tmp_path: Path) -> None:
    gone = ["000000010000000000000009", "archive_status/000000010000000000000009.done"]
    kept = ["000000010000000000000008", "archive_status/000000010000000000000008.ready", "00000002.history"]
    kept += ["00000001000000000000000A", "00000002000000000000000A", "000000020000000100000000"]
    wal = tmp_path / "pg_wal"
    (wal / "archive_status").mkdir(parents=True)
    for name in (*gone, *kept):
        (wal / name).touch()

    argv = ["sh", "-c", REMOVE_OLDER, "sh", str(tmp_path), "00000002000000000000000A"]
    subprocess.run(argv, env={"PATH": PATH, "LC_ALL": "C"}, check=True)

    assert {str(path.relative_to(wal)) for path in wal.rglob("*") if path.is_file()} == set(kept)


def segments(server: Server) -> list[str]:
    return sorted(path.name for path in (server.data / "pg_wal").iterdir() if len(path.name) == 24)


@pytest.mark.servers
@pytest.mark.parametrize(
    "consumer",
    [pytest.param(False, marks=pytest.mark.long), True],
    ids=["replicas alone", "a consumer that is away"],
)
def test_a_real_server_removes_at_its_checkpoint_what_replicas_have_and_keeps_what_a_slot_needs(
    pristine: Path, consumer: bool
) -> None:
    server = Server("pg-1", pristine)
    with (server.data / "postgresql.conf").open("a") as conf:
        conf.write("wal_level = logical\n")
    server.start()
    server.psql("CREATE TABLE t (n int); SELECT pg_create_physical_replication_slot('_cnpg_pg_2', true)")
    if consumer:
        server.psql("SELECT pg_create_logical_replication_slot('dbz', 'test_decoding')")
    server.psql("CHECKPOINT")
    restart = Lsn.parse(
        server.psql("SELECT restart_lsn FROM pg_replication_slots ORDER BY slot_name LIMIT 1")
    )
    for number in range(6):
        server.psql(f"INSERT INTO t VALUES ({number}); SELECT pg_switch_wal()")  # noqa: S608  a number
    server.stop()
    context = context_for(LocalKubernetes({"pg-1": server}))
    place = DataLocation(PodRef("db", "pg-1", "postgres"), "")
    wal, files = read_wal(context, place), read_files(context, place)

    assert isinstance(wal, Known), wal
    assert isinstance(files, Known), files
    assert wal.value.segments == tuple(segments(server))
    stored = {slot.name: (slot.logical, slot.restart) for slot in wal.value.slots}
    assert stored["_cnpg_pg_2"] == (False, restart)
    assert [name for name, (logical, _) in stored.items() if logical] == (["dbz"] if consumer else [])
    before = segments(server)
    volumes = Volumes(server.folder, server.data)
    assert volumes.run(MOVE_OUT).returncode == 0
    advance = f"SELECT pg_replication_slot_advance('_cnpg_pg_2', '{files.value.position.end}')"
    done = volumes.run(RECOVER, "0", "off", advance)
    assert done.returncode == 0, done.stdout + done.stderr
    assert volumes.run(MOVE_BACK).returncode == 0

    if consumer:
        assert set(before) <= set(segments(server))
    else:
        assert len(before) >= 6
        assert len(segments(server)) <= 2
    server.start()
    assert server.psql("SELECT count(*) FROM t") == "6"
    assert server.psql("SELECT wal_status FROM pg_replication_slots WHERE slot_name = '_cnpg_pg_2'") in {
        "reserved",
        "extended",
    }
    server.remove()
