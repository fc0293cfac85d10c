"""Saving a base backup: the logs go on meanwhile, and the server's disk is not filled."""

from __future__ import annotations

import shutil
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import pytest
from logged_toy import LoggedToy

from hasteward import Algorithm, DumpProof, DumpSink, EngineContext, SectionWriter, hookimpl
from hasteward.domain.errors import Refused
from hasteward.domain.snapshots.listing import SnapshotType, entries
from hasteward.testing import FakeRepository
from hasteward_pitr.logs.base_backup import SAVE_SECONDS, save_base_backup
from hasteward_pitr.logs.shared_disk import space_guard
from hasteward_restic.disk import Disk
from hasteward_testing.entry import load_engine
from hasteward_testing.toy.logging_engine import LoggingToyEngine

FILES = 5


@dataclass
class SlowCopy:
    """The toy's log, of a server whose files each take half of `SAVE_SECONDS` to copy."""

    context: EngineContext
    log: Any
    sizes: tuple[int, ...] = ()

    def __getattr__(self, name: str) -> Any:
        return getattr(self.log, name)

    def back_up(self, sink: DumpSink, key: str) -> DumpProof:
        writer = SectionWriter(self.context, sink, Algorithm.SHA256)
        for number in range(FILES):
            self.context.clock.sleep(SAVE_SECONDS / 2)
            writer.text(f"file-{number}", "", b"bytes\n")
        return DumpProof("box-1", "1", writer.sections)

    def disk_sizes(self) -> tuple[int, ...]:
        return self.sizes


class CopyingEngine(LoggingToyEngine):
    @hookimpl
    def logs(self, context: Any, cluster: Any, member: str) -> Any:
        return SlowCopy(context, super().logs(context, cluster, member))


@dataclass(slots=True)
class OnDisk(FakeRepository):
    disk: Disk = field(kw_only=True)


def test_the_logs_are_saved_while_a_base_backup_is_made_and_it_is_proven() -> None:
    site = LoggedToy()
    world, start = site.world, site.clock.monotonic()
    saved_after: list[float] = []

    result = save_base_backup(
        load_engine(CopyingEngine()),
        world.context(),
        world.cluster,
        site.repository,
        meanwhile=lambda: saved_after.append(site.clock.monotonic() - start),
    )

    assert saved_after == pytest.approx([SAVE_SECONDS, 2 * SAVE_SECONDS], abs=1)
    (entry,) = entries(site.repository.listed)
    assert (entry.snapshot.id, entry.snapshot.tags.type) == (result.snapshot, SnapshotType.BASE)
    assert entry.proven


def test_only_a_disk_that_the_server_shares_keeps_a_reserve(tmp_path: Path) -> None:
    total = shutil.disk_usage(tmp_path).total
    repository, context = OnDisk(disk=Disk(tmp_path)), LoggedToy().world.context()
    shared: Any = SlowCopy(context, None, sizes=(total,))
    apart: Any = SlowCopy(context, None, sizes=(total + 1024**2,))

    space_guard(repository, apart)(total)
    space_guard(repository, shared)(0)
    with pytest.raises(Refused, match="on a disk of the server") as refusal:
        space_guard(repository, shared)(total)

    assert refusal.value.code == "logs.disk"
