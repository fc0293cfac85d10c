"""restic's own options and limits."""

from __future__ import annotations

from dataclasses import replace

import pytest

from hasteward.adapters.restic.repository import ResticRepository
from hasteward.builtin.policies.models import Restic
from hasteward.domain.errors import InvalidInput, RunFailed
from hasteward.domain.restic import ResticOptions


def test_restic_receives_an_option_as_it_was_written(repository: ResticRepository) -> None:
    def opened(option: str) -> str:
        repository.launcher = replace(repository.launcher, options=ResticOptions((option,), 100, 100))
        return repository.open().id

    assert opened("local.connections=3")
    with pytest.raises(RunFailed, match=r'parsing "3,\\"4\\""'):
        opened('local.connections=3,"4"')


def test_an_option_needs_a_backend_and_a_value() -> None:
    with pytest.raises(InvalidInput, match=r"'--compression' is not of the form BACKEND\.NAME=VALUE"):
        ResticOptions(("--compression=max",))


def test_a_copy_uploads_as_its_target_allows_and_downloads_as_its_source_does() -> None:
    source = ResticOptions(("s3.connections=9", "s3.region=x"), limit_upload=1, limit_download=2)
    target = ResticOptions(("s3.connections=2",), limit_upload=3, limit_download=4)

    assert target.reading_from(source, "s3").flags == [
        '--option="s3.connections=2"',
        '--option="s3.region=x"',
        "--limit-upload=3",
        "--limit-download=2",
    ]


def test_the_ssh_command_of_one_repository_is_never_used_for_the_other() -> None:
    with pytest.raises(InvalidInput, match="two repositories of sftp with different options"):
        ResticOptions(("sftp.command=ssh there -s sftp",)).reading_from(ResticOptions(), "sftp")


def test_a_backup_repository_cannot_name_a_program() -> None:
    secret = {"namespace": "ops", "name": "restic", "key": "password"}
    spec = {"repository": "sftp:host:/r", "passwordSecretRef": secret, "options": ["sftp.command=sh"]}

    with pytest.raises(ValueError, match=r"sftp\.command would run a program"):
        Restic.model_validate(spec)
