"""restic leaves its pipes alone while it transfers packs; that is no stall."""

from __future__ import annotations

import os
from dataclasses import replace
from datetime import UTC, datetime

import pytest

from hasteward.adapters.restic.repository import ResticRepository
from hasteward.domain.restic import ResticOptions
from hasteward.domain.snapshot import SnapshotTags

pytestmark = [pytest.mark.long, pytest.mark.timeout(300)]


def test_a_pack_may_take_longer_than_the_stall_timeout(
    repository: ResticRepository, tags: SnapshotTags
) -> None:
    options = ResticOptions(("local.connections=1",), limit_upload=2500, limit_download=100)
    repository.launcher = replace(repository.launcher, options=options)
    data = os.urandom(90 * 1024**2)
    with repository.save("dump", tags, datetime.now(UTC), stall_seconds=3) as stream:
        stream.write(data)
        stream.commit()
    with repository.read(repository.snapshots()[0].id, "dump", stall_seconds=3) as chunks:
        assert data.startswith(next(chunks))
