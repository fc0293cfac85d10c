"""restic's own options and limits."""

from __future__ import annotations

import re
from collections.abc import Callable
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path

import pytest

from hasteward.domain.errors import HastewardError, RunFailed
from hasteward.domain.restic_options import ResticOptions
from hasteward.domain.snapshots.listing import SnapshotTags
from hasteward_operator.policies.models import Restic
from hasteward_restic.password import Password
from hasteward_restic.program import ResticProgram
from hasteward_restic.repository import ResticRepository


def test_restic_receives_an_option_as_it_was_written(repository: ResticRepository) -> None:
    def opened(option: str) -> str:
        repository.launcher = replace(repository.launcher, options=ResticOptions((option,), 100, 100))
        return repository.open().id

    assert opened("local.connections=3")
    with pytest.raises(RunFailed, match=r'parsing "3,\\"4\\""'):
        opened('local.connections=3,"4"')


@pytest.mark.parametrize(
    ("location", "options", "small", "large"),
    [
        ("s3:http://127.0.0.1:9/b", (), ["s3.connections=64"], []),
        ("s3:http://127.0.0.1:9/b", ("s3.connections=2",), ["s3.connections=2"], ["s3.connections=2"]),
        ("rest:http://127.0.0.1:9/b", (), [], []),
    ],
)
def test_only_small_files_of_an_object_store_get_more_connections(
    tmp_path: Path, location: str, options: tuple[str, ...], small: list[str], large: list[str]
) -> None:
    recorder = tmp_path / "restic"
    # A writer also lists the locks, in the background.
    recorder.write_text(
        f'#!/bin/sh\ncase $* in *"list locks"*) ;; *) echo "$@" >{tmp_path}/told; esac\nexit 1\n'
    )
    recorder.chmod(0o755)
    program, password = ResticProgram(str(recorder), "0.19.1"), Password(lambda: "geheim")
    repository = ResticRepository(location, password, program, credentials={}, options=ResticOptions(options))

    def connections(call: Callable[[], object]) -> list[str]:
        with pytest.raises(HastewardError):
            call()
        return re.findall(r"\w+\.connections=\d+", (tmp_path / "told").read_text())

    def save(kind: str) -> None:
        tags = SnapshotTags("toy", "pg", "db", kind)
        with repository.save("db/pg/dump", tags, datetime.now(UTC), stall_seconds=60) as stream:
            stream.end()

    def read() -> None:
        with repository.read("ab12", "db/pg/dump", stall_seconds=60) as chunks:
            next(chunks)

    assert connections(repository.snapshots) == small
    assert connections(lambda: repository.read_small("ab12", "db/pg/dump.manifest.json")) == small
    assert connections(lambda: save("manifest")) == small
    assert connections(lambda: save("backup")) == large
    assert connections(read) == large


def test_a_backup_repository_cannot_name_a_program() -> None:
    secret = {"namespace": "ops", "name": "restic", "key": "password"}
    spec = {"repository": "sftp:host:/r", "passwordSecretRef": secret, "options": ["sftp.command=sh"]}

    with pytest.raises(ValueError, match=r"sftp\.command would run a program"):
        Restic.model_validate(spec)
