"""A listing that shows a known snapshot saves the start of restic that tells the repository's id."""

from __future__ import annotations

import shutil
from collections.abc import Callable
from contextlib import closing
from datetime import UTC, datetime
from pathlib import Path

import pytest
from real_restic import PASSWORD, TAGS

from hasteward.domain.errors import WrongPassword
from hasteward_restic.known_repositories import KnownRepositories
from hasteward_restic.password import Password
from hasteward_restic.program import ResticProgram
from hasteward_restic.repository import ResticRepository

Opened = Callable[..., tuple[str, list[str]]]


@pytest.fixture
def opened(
    repository: ResticRepository,
    program: ResticProgram,
    location: Path,
    environment: dict[str, str],
    tmp_path: Path,
) -> Opened:
    """Begins a run on a repository with one snapshot; returns the id, and the commands of restic."""
    with repository.save("shop/pg/dump", TAGS, datetime.now(UTC), stall_seconds=60) as stream:
        stream.write(b"rows")
        stream.commit()
    told, recorder = tmp_path / "told", tmp_path / "restic"
    recorder.write_text(f'#!/bin/sh\necho "$@" >>{told}\nexec {program.path} "$@"\n')
    recorder.chmod(0o755)
    known = KnownRepositories(tmp_path / "state" / "repositories.json")

    def run(password: str = PASSWORD, *, lists: bool = True) -> tuple[str, list[str]]:
        told.write_text("")
        asked = (str(location), Password(lambda: password), ResticProgram(str(recorder), program.version))
        with closing(ResticRepository(*asked, environment, witness=known.witness(str(location)))) as one:
            one.prefetch("open")
            if lists:
                one.prefetch("snapshots")
            found = one.open().id
            if lists:
                assert len(one.snapshots()) == 1
        return found, sorted(word for word in told.read_text().split() if word in {"cat", "snapshots"})

    return run


def test_the_second_run_starts_restic_once_and_still_needs_the_password(opened: Opened) -> None:
    found, commands = opened()

    assert commands == ["cat", "snapshots"]
    assert opened() == (found, ["snapshots"])
    assert opened(lists=False) == (found, ["cat"])
    with pytest.raises(WrongPassword):
        opened("wrong")


def test_a_copy_at_the_same_place_is_another_repository(
    opened: Opened,
    location: Path,
    cheap_repository: Callable[[Path, str], Path],
    by_hand: Callable[..., str],
    tmp_path: Path,
) -> None:
    before, _ = opened()
    original = shutil.move(location, tmp_path / "original")
    cheap_repository(location, PASSWORD)
    by_hand("copy", "--from-repo", str(original), "--from-password-command", f"echo {PASSWORD}")

    found, commands = opened()

    assert found != before
    assert commands == ["cat", "snapshots"]


def test_a_repository_that_has_grown_large_is_opened_without_waiting_for_its_listing(
    opened: Opened, repository: ResticRepository, location: Path, tmp_path: Path
) -> None:
    found, _ = opened()
    witness = KnownRepositories(tmp_path / "state" / "repositories.json").witness(str(location))
    assert witness is not None

    witness.keep(found, repository.snapshots() * 1001)

    assert opened() == (found, ["cat", "snapshots"])
