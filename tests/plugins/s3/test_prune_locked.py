"""`prune` in an object-locked bucket: the permissions it needs, and the locks of the files it keeps."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta
from typing import Any

import pytest
from stores import needs

from hasteward.app.front import Finished, PasswordText, Policy, PruneRequest, RepositoryRequest, run
from hasteward.domain.snapshots.listing import SnapshotTags
from hasteward_restic.password import Password
from hasteward_restic.program import ResticProgram
from hasteward_restic.repository import ResticRepository
from hasteward_s3.bucket import Bucket

pytestmark = [pytest.mark.servers, needs("weed")]
PASSWORD = "a password"


def test_a_prune_needs_the_administrator_and_extends_the_locks(
    locked: Any,
    program: ResticProgram,
    environment: dict[str, str],
    monkeypatch: pytest.MonkeyPatch,
    tmp_path: Any,
) -> None:
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    location = f"s3:{locked.url}/my-backups/pruned"
    secret = Password(lambda: PASSWORD, "the tests")

    def by(credentials: dict[str, str]) -> ResticRepository:
        return ResticRepository(location, secret, program, environment, credentials=credentials, patience=60)

    def prune(credentials: dict[str, str]) -> Finished:
        request = RepositoryRequest(location, PasswordText(PASSWORD), credentials=credentials)
        return run(PruneRequest(request, Policy(1, 0, 0, 0)))

    by(locked.administrator).init()
    for day in (2, 1):
        when = datetime.now(UTC) - timedelta(days=day)
        with by(locked.backup).save(
            "db/pg/x.sql", SnapshotTags("toy", "pg", "db", "backup"), when, stall_seconds=60
        ) as save:
            save.write(b"%d" % day)
            save.commit()
    bucket = Bucket(location, locked.administrator)
    before = {one.path: bucket.locked_until(one) for one in bucket.files()}

    refused = prune(locked.backup)
    assert refused.error is not None
    assert refused.error.code == "repository.append_only"
    types = sorted(snapshot.tags.type for snapshot in by(locked.backup).snapshots())
    assert types == ["backup", "backup", "removal"]

    done = prune(locked.administrator).result()
    after = {one.path: bucket.locked_until(one) for one in bucket.files()}
    assert len(by(locked.backup).snapshots()) == 1
    assert done.locked == len(after)
    assert all(end and (old := before.get(path, end)) and end >= old for path, end in after.items())
    assert any(end and (old := before.get(path)) and end > old for path, end in after.items())
