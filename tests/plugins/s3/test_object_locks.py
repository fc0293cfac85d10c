"""Backups in a locked bucket survive an attacker who has the backup credentials."""

from __future__ import annotations

import os
import subprocess
import time
from collections.abc import Callable, Mapping
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any
from uuid import uuid4

import pytest
from stores import needs, rest_server

from hasteward.app.front import Confirmation, PasswordText, RecoverRequest, RepositoryRequest, run
from hasteward.domain.errors import HastewardError, InvalidInput, PermissionDenied
from hasteward.domain.snapshots.listing import SnapshotTags
from hasteward_lab.repository import write_repository
from hasteward_restic.password import Password
from hasteward_restic.program import ResticProgram
from hasteward_restic.repository import ResticRepository
from hasteward_s3.bucket import Bucket
from hasteward_s3.object_locks import protection

pytestmark = [pytest.mark.servers, needs("weed")]
PASSWORD = "a password"
BUCKET = "my-backups"
TAGS = SnapshotTags("cnpg", "pg", "db", "backup", job="j", run="r", proof="commit-1")


class Repository:
    """A repository in the locked bucket, usable with either account."""

    def __init__(
        self, locked: Any, program: ResticProgram, environment: Mapping[str, str], name: str
    ) -> None:
        self.locked, self._program, self._environment = locked, program, environment
        self.prefix = f"{name}/"
        self.location = f"s3:{locked.url}/{BUCKET}/{name}"

    def by(self, credentials: Mapping[str, str]) -> ResticRepository:
        secret = Password(lambda: PASSWORD, "the tests")
        return ResticRepository(
            self.location, secret, self._program, self._environment, credentials=credentials, patience=60
        )

    def save(self, data: bytes, when: datetime | None = None) -> str:
        """Save a backup with the backup account."""
        at = when or datetime.now(UTC)
        with self.by(self.locked.backup).save("db/pg/x.sql", TAGS, at, stall_seconds=60) as stream:
            stream.write(data)
            return stream.commit().snapshot_id

    def restic(self, credentials: Mapping[str, str], *arguments: str) -> subprocess.CompletedProcess[str]:
        mine = {"RESTIC_PASSWORD": PASSWORD, "RESTIC_REPOSITORY": self.location}
        return subprocess.run(
            [self._program.path, *arguments],
            env={**os.environ, **self._environment, **credentials, **mine},
            capture_output=True,
            text=True,
            check=False,
        )

    def request(self, credentials: Mapping[str, str]) -> RepositoryRequest:
        return RepositoryRequest(self.location, PasswordText(PASSWORD), credentials=credentials)

    def files(self) -> list[str]:
        pages = self.locked.root.get_paginator("list_objects_v2").paginate(Bucket=BUCKET, Prefix=self.prefix)
        return [one["Key"] for page in pages for one in page.get("Contents", ())]


@pytest.fixture
def repository(
    locked: Any, program: ResticProgram, environment: dict[str, str], tmp_path: Path
) -> Repository:
    made = Repository(locked, program, environment, uuid4().hex)
    empty = write_repository(tmp_path / "empty", PASSWORD)
    for file in filter(Path.is_file, empty.rglob("*")):
        key = f"{made.prefix}/{file.relative_to(empty)}"
        locked.root.put_object(Bucket=BUCKET, Key=key, Body=file.read_bytes())
    return made


def test_a_backup_needs_no_right_to_remove_and_leaves_no_lock(repository: Repository) -> None:
    taken = repository.save(b"first" * 1000)
    warned: list[str] = []
    backup = repository.by(repository.locked.backup)
    backup.on_retry(warned.append)

    assert [one.id for one in backup.snapshots()] == [taken]
    assert warned == []
    assert not [key for key in repository.files() if "/locks/" in key]
    assert repository.restic(repository.locked.backup, "forget", taken).returncode != 0
    assert [one.id for one in backup.snapshots()] == [taken]


def _overwritten(repository: Repository, thief: Any) -> None:
    for key in repository.files():
        thief.put_object(Bucket=BUCKET, Key=key, Body=b"gone")


def _hidden(repository: Repository, _thief: Any) -> None:
    """Delete every file with the administrator's account, as an attacker who has it could."""
    administrator = repository.locked.client(repository.locked.administrator)
    for key in repository.files():
        administrator.delete_object(Bucket=BUCKET, Key=key)


def _pruned(repository: Repository, _thief: Any) -> None:
    """Save a snapshot dated in the future, then prune all others."""
    repository.save(b"nothing", datetime.now(UTC) + timedelta(days=900))
    done = repository.restic(repository.locked.administrator, "forget", "--keep-last=1", "--prune")
    assert done.returncode == 0, done.stderr


@pytest.mark.parametrize("attack", [_overwritten, pytest.param(_hidden, marks=pytest.mark.long), _pruned])
def test_one_command_brings_every_snapshot_back(
    repository: Repository, attack: Callable[[Repository, Any], None]
) -> None:
    taken = {repository.save(b"one" * 9000), repository.save(b"two" * 9000)}
    time.sleep(1.1)  # the store's timestamps have a resolution of one second
    before = datetime.now(UTC)
    time.sleep(1.1)
    thief = repository.locked.client(repository.locked.backup)
    with pytest.raises(repository.locked.root.exceptions.ClientError):
        thief.delete_object(Bucket=BUCKET, Key=repository.files()[0])
    attack(repository, thief)

    asked = RecoverRequest(repository.request(repository.locked.administrator), before)
    seen = run(asked, confirmation=Confirmation(dry_run=True)).result()
    done = run(asked, confirmation=Confirmation(agreed=True)).result()

    assert seen.files == done.files > 0
    owner = repository.by(repository.locked.administrator)
    assert taken <= {one.id for one in owner.snapshots()}
    for snapshot in taken:
        assert len(owner.read_small(snapshot, "db/pg/x.sql")) == 27_000
    assert run(asked, confirmation=Confirmation(agreed=True)).result().files == 0


def test_what_a_prune_keeps_is_locked_as_long_as_a_new_file(repository: Repository) -> None:
    """Otherwise a new snapshot would depend on old files whose locks have expired."""
    repository.save(b"old data")
    bucket = Bucket(repository.location, repository.locked.administrator)
    lock = bucket.lock()
    assert lock is not None
    later = datetime.now(UTC) + timedelta(days=20)

    assert bucket.extend_locks(bucket.files(), lock, later) == len(bucket.files()) > 3

    ends = [bucket.locked_until(one) for one in bucket.files()]
    assert min(end for end in ends if end) > later + timedelta(days=lock.days - 1)
    assert bucket.extend_locks(bucket.files(), lock, datetime.now(UTC)) == len(ends)  # none is shortened
    with pytest.raises(PermissionDenied):
        Bucket(repository.location, repository.locked.backup).extend_locks(bucket.files(), lock, later)


@pytest.mark.parametrize(("who", "well"), [("backup", [True, True, True]), ("root", [True, False, True])])
def test_doctor_says_what_protects_the_backups(repository: Repository, who: str, well: list[bool]) -> None:
    repository.save(b"data")
    credentials = {
        "backup": repository.locked.backup,
        "root": {
            "AWS_ACCESS_KEY_ID": "ROOTKEY0000000000001",
            "AWS_SECRET_ACCESS_KEY": "the secret of the root account",
        },
    }[who]

    found = list(protection(repository.request(credentials), datetime.now(UTC)))

    assert [good for good, _, _ in found] == well, found
    assert found[0][1] == "new files are locked for 30 days (COMPLIANCE)"


def test_a_backup_to_an_append_only_server_gives_no_warning(
    program: ResticProgram, environment: dict[str, str], tmp_path: Path
) -> None:
    with rest_server(tmp_path, options=["--append-only"]) as url:
        secret = Password(lambda: PASSWORD, "the tests")
        repository = ResticRepository(f"rest:{url}/r", secret, program, environment, patience=60)
        repository.init()
        warned: list[str] = []
        repository.on_retry(warned.append)
        with repository.save("db/pg/x.sql", TAGS, datetime.now(UTC), stall_seconds=60) as stream:
            stream.write(b"data")
            taken = stream.commit().snapshot_id

        assert [one.id for one in repository.snapshots()] == [taken]
        assert (warned, list((tmp_path / "r" / "locks").iterdir())) == ([], [])


def test_a_store_without_versioning_is_reported() -> None:
    asked = RecoverRequest(RepositoryRequest("/backups", PasswordText(PASSWORD)), datetime.now(UTC))

    with pytest.raises(InvalidInput, match="keeps no versions"):
        run(asked).result()


def test_a_store_that_does_not_answer_is_named() -> None:
    keys = {"AWS_ACCESS_KEY_ID": "a", "AWS_SECRET_ACCESS_KEY": "b"}
    with pytest.raises(HastewardError, match="reading the object lock of bucket b failed"):
        Bucket("s3:http://127.0.0.1:9/b/r", keys).lock()
