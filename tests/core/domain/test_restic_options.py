"""The options of restic, for one repository and for two."""

from __future__ import annotations

import pytest

from hasteward.domain.errors import InvalidInput
from hasteward.domain.restic_options import ResticOptions


def test_an_option_needs_a_backend_and_its_value_is_not_repeated() -> None:
    with pytest.raises(InvalidInput) as refused:
        ResticOptions(("--token=a=b",))

    assert (refused.value.message, refused.value.hint, refused.value.code) == (
        "'--token' is not of the form BACKEND.NAME=VALUE",
        "hasteward restic -- options   # lists them",
        "repository.option",
    )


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
    with pytest.raises(InvalidInput) as refused:
        ResticOptions(("sftp.command=ssh there -s sftp",)).reading_from(ResticOptions(), "sftp")

    assert (refused.value.message, refused.value.hint, refused.value.code) == (
        "restic cannot use two repositories of sftp with different options at once",
        "give both the same options, and tell them apart in the configuration of ssh or rclone",
        "repository.option",
    )


def test_two_repositories_may_share_one_ssh_command() -> None:
    options = ResticOptions(("sftp.command=ssh there -s sftp",))

    assert options.reading_from(options, "sftp").flags == options.flags
