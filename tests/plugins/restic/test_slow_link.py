"""restic leaves its pipes alone while it transfers packs; that is no stall."""

from __future__ import annotations

import os
from collections.abc import Callable
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path

import pytest
from fault_sweep.rest_server import Backend

from hasteward.domain.restic_options import ResticOptions
from hasteward.domain.snapshots.listing import SnapshotTags
from hasteward_restic.repository import ResticRepository

pytestmark = [pytest.mark.long, pytest.mark.timeout(300)]


def test_a_pack_may_take_longer_than_the_stall_timeout(
    repository: ResticRepository, tags: SnapshotTags
) -> None:
    options = ResticOptions(("local.connections=1",), limit_upload=2500)
    repository.launcher = replace(repository.launcher, options=options)
    data = os.urandom(90 * 1024**2)
    with repository.save("dump", tags, datetime.now(UTC), stall_seconds=3) as stream:
        stream.write(data)
        stream.commit()


def test_a_blob_may_take_longer_than_the_stall_timeout(
    repository: ResticRepository, tags: SnapshotTags, location: Path, open_at: Callable[..., ResticRepository]
) -> None:
    data = os.urandom(500 * 1024)
    with repository.save("dump", tags, datetime.now(UTC), stall_seconds=60) as stream:
        stream.write(data)
        stream.commit()
    backend = Backend(location)
    backend.pause = 1
    try:
        with open_at(backend.url).read(repository.snapshots()[0].id, "dump", stall_seconds=5) as chunks:
            assert b"".join(map(bytes, chunks)) == data
    finally:
        backend.stop()
