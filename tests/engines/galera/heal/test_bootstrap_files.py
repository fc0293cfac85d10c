"""The scripts that decide who starts a cluster, run by a real shell on real files."""

from __future__ import annotations

import subprocess
from pathlib import Path

import pytest

from hasteward_galera.evidence import Position
from hasteward_galera.facts.galera import parse_grastate
from hasteward_galera.facts.starting import prepare_argv, restore_argv, settle_argv
from hasteward_galera.facts.volumes import SIZE, script

from tests.engines.galera.support.galera_kit import ZERO, U, grastate

RUN = "ab12"


@pytest.fixture
def volumes(tmp_path: Path) -> tuple[Path, Path]:
    """The data and the configuration of a member that was killed."""
    data, config = tmp_path / "data", tmp_path / "config"
    data.mkdir()
    config.mkdir()
    (data / "ibdata1").write_text("tables")
    (data / "grastate.dat").write_text(grastate())
    (data / "gvwstate.dat").write_text("my_uuid: 1")
    (config / "0-galera.cnf").write_text("[mariadb]")
    return data, config


def run(argv: list[str]) -> None:
    subprocess.run(argv, check=True, timeout=20)


def files(*folders: Path) -> dict[str, str]:
    return {one.name: one.read_text() for folder in folders for one in folder.iterdir()}


def prepare(data: Path | str, config: Path | str, at: Position | None, *, first: bool) -> None:
    run(prepare_argv(str(data), str(config), RUN, at, first=first))


def test_what_an_aborted_transfer_left_can_be_captured_and_an_empty_folder_cannot(tmp_path: Path) -> None:
    """mariabackup's joiner deletes the old database before it moves the new one in."""
    with pytest.raises(subprocess.CalledProcessError):
        run(script(SIZE, str(tmp_path)))

    (tmp_path / "grastate.dat").write_text(grastate(ZERO, -1, 0))
    (tmp_path / "sst_in_progress").touch()
    (tmp_path / ".sst").mkdir()

    run(script(SIZE, str(tmp_path)))


def test_only_the_first_member_may_start_a_cluster(volumes: tuple[Path, Path]) -> None:
    data, config = volumes

    prepare(data, config, Position(U, 7), first=True)

    found = parse_grastate((data / "grastate.dat").read_text())
    assert (found.position, found.safe) == (Position(U, 7), True)
    assert 'wsrep_new_cluster="ON"' in (config / "1-bootstrap.cnf").read_text()
    assert not (data / "gvwstate.dat").exists(), "it would form the old component again"


def test_a_member_that_joins_has_neither_mark(volumes: tuple[Path, Path]) -> None:
    data, config = volumes
    (config / "1-bootstrap.cnf").write_text("left")

    prepare(data, config, None, first=False)

    found = parse_grastate((data / "grastate.dat").read_text())
    assert (found.position, found.safe) == (None, False)
    assert not (config / "1-bootstrap.cnf").exists()


@pytest.mark.parametrize("lost", [(), ("grastate.dat",), ("gvwstate.dat", "grastate.dat")])
def test_everything_is_restored_also_after_a_repetition(
    volumes: tuple[Path, Path], lost: tuple[str, ...]
) -> None:
    data, config = volumes
    for name in lost:
        (data / name).unlink()
    before = files(data, config)

    prepare(data, config, Position(U, 7), first=True)
    prepare(data, config, Position(U, 7), first=True)
    for _ in range(2):
        run(restore_argv(str(data), str(config), RUN))

        assert files(data, config) == before


def test_the_position_of_a_server_that_has_run_since_is_not_overwritten(volumes: tuple[Path, Path]) -> None:
    data, config = volumes
    (config / "1-bootstrap.cnf").write_text("left")
    prepare(data, config, Position(U, 7), first=True)
    (data / "grastate.dat").write_text(grastate(U, 9, 0))

    run(restore_argv(str(data), str(config), RUN))

    assert files(data, config) == {
        "0-galera.cnf": "[mariadb]",
        "grastate.dat": grastate(U, 9, 0),
        "ibdata1": "tables",
    }


def test_nothing_of_it_is_left_once_the_cluster_runs(volumes: tuple[Path, Path]) -> None:
    data, config = volumes
    prepare(data, config, Position(U, 7), first=True)

    for _ in range(2):
        run(settle_argv(str(data), str(config), RUN))

    assert sorted(files(data, config)) == ["0-galera.cnf", "grastate.dat", "ibdata1"]


def test_a_half_deleted_member_loses_its_flag_and_its_position(volumes: tuple[Path, Path]) -> None:
    """The image would create an empty database beside the old grastate.dat."""
    data, config = volumes
    (data / "ibdata1").unlink()
    (data / "grastate.dat").write_text(grastate(U, 7, 1))

    prepare(data, config, None, first=False)

    found = parse_grastate((data / "grastate.dat").read_text())
    assert (found.position, found.safe) == (None, False)


@pytest.mark.parametrize(("blocks", "stays"), [("unlimited", True), ("8", False)])
def test_on_a_full_volume_the_cache_makes_room(volumes: tuple[Path, Path], blocks: str, stays: bool) -> None:
    """A limit on the size of files stands in for the full volume."""
    data, config = volumes
    (data / "galera.cache").write_text("write-sets")

    argv = prepare_argv(str(data), str(config), RUN, None, first=False)
    run(["sh", "-c", f'ulimit -c 0; ulimit -f {blocks}; exec "$@"', "sh", *argv])

    assert (data / "galera.cache").exists() is stays
    assert not list(data.glob("*probe"))


def test_an_empty_or_missing_volume_gets_no_position(volumes: tuple[Path, Path]) -> None:
    data, config = volumes
    for one in data.iterdir():
        one.unlink()

    prepare(data, config, None, first=False)
    prepare("", config, None, first=False)

    assert files(data) == {}
