"""`check` with the credentials of backups, on a locked bucket and on an append-only REST server."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import UTC, datetime
from pathlib import Path
from typing import Any
from uuid import uuid4

import pytest
from stores import needs, rest_server

from hasteward.app.front import PasswordText, RepositoryRequest, run
from hasteward.domain.snapshots.listing import SnapshotTags
from hasteward_commands.check.request import CheckRequest, RepositoryCheckData
from hasteward_restic.password import Password
from hasteward_restic.program import ResticProgram
from hasteward_restic.repository import ResticRepository

pytestmark = pytest.mark.servers
PASSWORD = "a password"
BUCKET = "my-backups"


@pytest.fixture(autouse=True)
def surroundings(environment: dict[str, str], monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    for name, value in environment.items():
        monkeypatch.setenv(name, value)
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))


def fill(location: str, program: ResticProgram, credentials: Mapping[str, str]) -> None:
    """A repository with one proven backup."""
    repository = ResticRepository(location, Password(lambda: PASSWORD), program, credentials=credentials)
    repository.init()
    for kind, name in (("manifest", "x.sql.manifest.json"), ("backup", "x.sql")):
        tags = SnapshotTags("cnpg", "pg", "db", kind, run="r", proof="commit-1")
        with repository.save(f"db/pg/{name}", tags, datetime.now(UTC), stall_seconds=60) as stream:
            stream.write(kind.encode() * 1000)
            stream.commit()


def check(location: str, credentials: Mapping[str, str]) -> RepositoryCheckData:
    request = RepositoryRequest(location, PasswordText(PASSWORD), credentials=credentials)
    finished = run(CheckRequest(request, everything=True))
    data: RepositoryCheckData = finished.result()
    assert [one.message for one in finished.answer().warnings] == []
    return data


@needs("weed")
@pytest.mark.long
def test_a_locked_bucket_is_checked_and_what_was_hidden_in_it_is_named(
    locked: Any, program: ResticProgram
) -> None:
    prefix = uuid4().hex
    location = f"s3:{locked.url}/{BUCKET}/{prefix}"
    fill(location, program, locked.administrator)
    assert check(location, locked.backup).whole
    assert check(location, locked.backup).last is not None

    found = locked.root.list_objects_v2(Bucket=BUCKET, Prefix=f"{prefix}/data/")["Contents"]
    for one in found:
        locked.root.delete_object(Bucket=BUCKET, Key=one["Key"])
    hidden = check(location, locked.backup)
    assert [(one.cluster, one.lacks) for one in hidden.damaged] == [("pg", "data")]


@needs("restic-rest-server")
def test_an_append_only_server_is_checked(program: ResticProgram, tmp_path: Path) -> None:
    with rest_server(tmp_path, options=["--append-only"]) as url:
        fill(f"rest:{url}/backups/", program, {})
        assert check(f"rest:{url}/backups/", {}).whole
        assert check(f"rest:{url}/backups/", {}).last is not None
