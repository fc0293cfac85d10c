"""A backup follows an undo, and a restore of tables that the chain's backup lacks."""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import Any, BinaryIO

import pytest
from logged_toy import HOUR, LoggedToy

from hasteward import Gap, LoggedSwap, LogPosition, LogRange, hookimpl
from hasteward.domain.snapshots.gaps import UNREAD_TABLE, gaps_tag, new_gap
from hasteward.domain.snapshots.listing import SnapshotType
from hasteward.testing import load_engine
from hasteward_testing.toy.log_source import ToyLogSource
from hasteward_testing.toy.logging_engine import LoggingToyEngine


@dataclass(frozen=True)
class SwappingSource(ToyLogSource):
    """Takes a commit of the row ``undo`` or ``restore`` for that command."""

    def read(self, start: LogPosition, limit: int, last: LogRange | None, into: BinaryIO) -> LogRange:
        found = ToyLogSource.read(self, start, limit, last, into)
        saved_end = last.end if last and last.file == found.file else found.start
        for word in ("undo", "restore"):
            at = self.files[found.file].find(f"{word}\n".encode().hex(), saved_end, found.end)
            if at >= 0:
                return replace(found, swap=LoggedSwap(at, frozenset({"box"}), is_undo=word == "undo"))
        return found


class SwappingEngine(LoggingToyEngine):
    @hookimpl
    def logs(self, context: Any, cluster: Any, member: str) -> SwappingSource:
        source = super().logs(context, cluster, member)
        return SwappingSource(**{name: getattr(source, name) for name in source.__dataclass_fields__})


@pytest.fixture
def site() -> LoggedToy:
    made = LoggedToy()
    made.world.engine = load_engine(SwappingEngine())
    made.back_up()
    return made


def run(site: LoggedToy, command: str) -> None:
    site.clock.sleep(1)
    site.world.servers.live = f"{command}\n".encode() + site.rows


@pytest.mark.parametrize("has_chain", [True, False])
def test_each_undo_gets_a_backup_at_once(site: LoggedToy, has_chain: bool) -> None:
    if has_chain:
        site.save()
    for _ in range(2):
        run(site, "undo")
        assert not site.follow_up(site.save(may_back_up=True)).has_swap
        assert site.save(may_back_up=True).backup is None
    assert len(site.chains) == 1


def test_an_undo_is_remembered_until_a_backup_follows_it(site: LoggedToy) -> None:
    site.save()
    site.back_up()
    run(site, "undo")
    assert site.save().has_swap
    site.logs.rotate()
    assert site.save_after(site.chains[0].last_snapshot.id).has_swap
    site.back_up()
    assert not site.save().has_swap


def test_an_undo_in_a_later_file_than_the_backup_needs_another(site: LoggedToy) -> None:
    site.save()
    site.back_up()
    site.logs.rotate()
    run(site, "undo")
    assert site.save().has_swap


def test_a_failed_backup_waits_for_an_hour_unless_the_undo_goes_on(site: LoggedToy) -> None:
    def asks() -> bool:
        return site.save(may_back_up=True).backup is not None

    run(site, "undo")
    assert [asks(), asks()] == [True, False]
    run(site, "restore")
    assert [asks(), asks()] == [True, False]
    site.clock.sleep(HOUR)
    assert asks()


@pytest.mark.parametrize("is_damaged", [True, False])
def test_a_restore_gets_a_backup_only_if_the_base_lacks_a_table(site: LoggedToy, is_damaged: bool) -> None:
    if is_damaged:
        (manifest,) = site.stored(SnapshotType.MANIFEST)
        gap = new_gap(Gap(UNREAD_TABLE, "unread", "box.t"), manifest.tags, manifest.time, None)
        site.forget(manifest.id)
        site.repository.listed.append(replace(manifest, tags=replace(manifest.tags, gaps=gaps_tag([gap]))))
    site.save()
    run(site, "restore")

    result = site.save_after(site.chains[0].last_snapshot.id, may_back_up=True)

    assert (result.backup is not None) == is_damaged
