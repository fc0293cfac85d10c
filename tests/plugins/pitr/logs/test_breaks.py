"""A break or a crash is reported, and gets a backup only if the server still has its data."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace
from typing import Any

import pytest
from logged_toy import HOUR, LoggedToy, started

from hasteward import hookimpl
from hasteward.domain.errors import Refused
from hasteward.domain.snapshots.branch import BranchPosition
from hasteward.domain.snapshots.identity import Identity
from hasteward.domain.snapshots.listing import SnapshotType
from hasteward.domain.snapshots.log_chains import NEW_CHAIN
from hasteward.domain.snapshots.selection import WHOLE, Selection
from hasteward.pipelines.restore.run import RestoreParameters, restore
from hasteward.testing import Killed, KillNth, load_engine
from hasteward_pitr.logs.run import BrokenChain
from hasteward_testing.faults import no_fault
from hasteward_testing.toy.log_source import ToyLogSource
from hasteward_testing.toy.logging_engine import LoggingToyEngine
from hasteward_testing.toy.servers import END


def reset(site: LoggedToy) -> None:
    site.logs.reset()


def purge(site: LoggedToy) -> None:
    site.logs.rotate()
    site.logs.purge()


def damage(site: LoggedToy) -> None:
    site.logs.damage()


def lose_member(site: LoggedToy) -> None:
    site.logs.lose("box-1")
    site.toy.backed_up = 2


def lose_backup(site: LoggedToy) -> None:
    site.forget(site.stored(SnapshotType.BACKUP)[0].id)


def lose_piece(site: LoggedToy) -> None:
    site.logs.write(6)
    site.save(piece_bytes=1)
    site.forget(site.chains[0].pieces[1].snapshot.id)


def rolled_back(*, with_unlisted_backup: bool = False) -> tuple[LoggedToy, bytes]:
    """Return a server that has lost a saved commit, and the rows that were saved."""
    site = started()
    if with_unlisted_backup:
        site.back_up()
    volume = site.logs.copy_volume()
    site.logs.write()
    site.save_after(site.chains[0].last_snapshot.id)
    saved_rows = site.rows
    site.logs.roll_back(volume)
    return site, saved_rows


def unanswered_break(site: LoggedToy) -> BrokenChain:
    """Run the job, which must report a break, and neither start a chain nor ask for a backup."""
    result = site.save(may_back_up=True)
    assert (result.until, result.backup) == (None, None)
    assert result.broken
    return result.broken


@pytest.mark.parametrize(
    ("accident", "reason"),
    [
        (reset, "was replaced"),
        (purge, "was purged"),
        (damage, "lacks a change"),
        (lose_member, "cannot be read any more"),
        (lose_backup, "the repository has lost"),
        (lose_piece, "the repository has lost"),
    ],
)
def test_a_break_is_recorded_once_and_a_backup_ends_it(
    accident: Callable[[LoggedToy], None], reason: str
) -> None:
    site = started(has_members=True)
    accident(site)
    for _ in range(2):
        result = site.save()
        assert result.broken
        assert reason in result.broken.reason
        assert (result.broken.until, result.broken.has_data) == (site.chains[0].parts()[-1].until, True)
        assert (result.until, result.backup) == (None, None)
    assert len(site.chains[0].breaks) == 1

    restarted = site.follow_up(site.save(may_back_up=True))
    assert (restarted.broken, len(site.chains)) == (None, 2)
    site.logs.write()
    site.save()
    assert site.saved_rows() == site.rows


@pytest.mark.parametrize("accident", [reset, damage, lose_piece])
def test_a_break_is_reported_even_if_a_backup_has_followed(accident: Callable[[LoggedToy], None]) -> None:
    site = started()
    accident(site)
    site.back_up()
    result = site.save()
    assert result.broken
    assert result.until
    assert site.chains[1].own_break
    assert site.save().broken is None


def test_a_killed_run_starts_no_chain_without_the_record_of_the_break() -> None:
    for nth in range(1, 12):
        site = started()
        site.logs.reset()
        site.back_up()
        site.repository.on_call = KillNth(nth)
        with suppress(Killed):
            site.save()
        site.repository.on_call = no_fault
        assert site.save().until
        assert site.chains[1].own_break


@pytest.mark.parametrize("accident", [reset, damage])
def test_a_run_after_the_last_piece_finds_a_break_too(accident: Callable[[LoggedToy], None]) -> None:
    site = started()
    accident(site)
    result = site.save_after(site.chains[0].last_snapshot.id)
    assert result.broken
    assert result.broken.base == site.stored(SnapshotType.BACKUP)[0].id


def test_a_backup_from_before_the_damage_starts_no_chain() -> None:
    site = started()
    site.back_up()
    site.logs.damage()
    assert site.follow_up(site.save(may_back_up=True)).until


def test_a_backup_of_a_part_does_not_keep_a_break_from_being_answered() -> None:
    site = started()
    site.back_up(selection=Selection(exclude_table_data=("secret",)))
    site.logs.reset()
    assert site.save(may_back_up=True).backup == WHOLE


@pytest.mark.parametrize("setting", ["is_off", "is_filtered"])
def test_no_backup_from_a_time_without_a_whole_log_starts_a_chain(setting: str) -> None:
    site = started()
    setattr(site.logs, setting, True)
    assert unanswered_break(site).obstacle in {"switch the log on", "remove the filter"}
    site.back_up()
    site.logs.write()
    for _ in range(2):
        unanswered_break(site)
    assert len(site.chains[0].breaks) == 2

    setattr(site.logs, setting, False)
    site.follow_up(site.save(may_back_up=True))
    assert site.saved_rows() == site.rows


@pytest.mark.parametrize("with_unlisted_backup", [False, True])
def test_a_server_that_was_rolled_back_starts_nothing_until_it_is_recovered(
    with_unlisted_backup: bool,
) -> None:
    site, saved_rows = rolled_back(with_unlisted_backup=with_unlisted_backup)
    assert not unanswered_break(site).has_data
    site.logs.reset()
    assert not unanswered_break(site).has_data
    site.recover()
    assert site.rows == saved_rows
    assert site.follow_up(site.save(may_back_up=True)).until


def test_a_backup_by_hand_accepts_the_loss() -> None:
    site, _ = rolled_back()
    unanswered_break(site)
    site.back_up()
    assert site.save().until


def test_a_piece_from_the_future_does_not_keep_a_new_chain_from_starting() -> None:
    site = started()
    volume = site.logs.copy_volume()
    site.clock.step(100 * HOUR)
    site.logs.write()
    site.save()
    site.clock.step(-100 * HOUR)
    site.logs.roll_back(volume)
    site.back_up()
    assert site.save().until


def test_an_empty_replacement_starts_no_chain_even_after_a_backup() -> None:
    site = started()
    saved_rows = site.rows
    site.logs.replace()
    assert "another server, with toy id t1" in unanswered_break(site).reason
    site.back_up()
    assert "is of a server without data" in unanswered_break(site).obstacle
    assert len(site.chains[0].breaks) == 1
    site.recover()
    assert site.rows == saved_rows
    assert site.follow_up(site.save(may_back_up=True)).broken is None


def test_the_restore_of_a_plain_backup_does_not_give_up_the_saved_logs() -> None:
    site = started()
    site.logs.replace()
    world = site.world
    request = RestoreParameters(site.stored(SnapshotType.BACKUP)[0].id)
    restore(world.engine, world.context(), world.cluster, site.repository, request)
    assert not unanswered_break(site).has_data


def test_two_servers_with_one_name_keep_their_own_chains() -> None:
    site = started()
    namesake = LoggedToy(beside=site)
    unanswered_break(namesake)
    assert site.chains[0].open_break
    assert site.save().broken is None
    assert site.chains[0].open_break is None

    namesake.back_up()
    assert namesake.save().broken is None
    assert "logs.new_chain" in namesake.warnings
    for server in (site, namesake):
        server.logs.write(3 if server is site else 1)
        assert server.save().broken is None
    assert (site.saved_rows(), namesake.saved_rows()) == (site.rows, namesake.rows)


def test_a_backup_after_a_break_is_tried_once_an_hour() -> None:
    site = started()
    site.logs.reset()
    assert site.save(may_back_up=True).backup is not None
    unanswered_break(site)
    site.clock.sleep(HOUR)
    site.follow_up(site.save(may_back_up=True))
    site.logs.reset()
    unanswered_break(site)


def test_no_backup_follows_one_that_could_not_start_a_chain() -> None:
    site = started()
    site.back_up(reason=NEW_CHAIN)
    site.logs.reset()
    site.clock.sleep(HOUR)
    assert "is not continued" in unanswered_break(site).obstacle


def test_a_crash_gets_a_backup_and_the_chain_goes_on() -> None:
    site = started()
    site.logs.write()
    site.logs.crash(lost_events=1)
    result = site.save()
    assert (result.has_crashed, result.broken, result.backup) == (True, None, None)
    assert not site.follow_up(site.save(may_back_up=True)).has_crashed
    assert len(site.chains) == 1
    assert site.saved_rows() == site.rows


def test_a_backup_from_before_a_crash_does_not_make_up_for_it() -> None:
    site = started()
    site.back_up()
    site.logs.crash()
    assert site.save().has_crashed


def test_a_crash_right_after_the_backup_keeps_the_base() -> None:
    site = LoggedToy()
    site.back_up()
    site.logs.crash()
    site.logs.write()
    site.save()
    assert site.save().broken is None
    assert site.saved_rows() == site.rows


def test_a_backup_after_a_crash_is_tried_once_an_hour_also_after_the_last_piece() -> None:
    site = started()
    site.logs.crash()
    result = site.save_after(site.chains[0].last_snapshot.id, may_back_up=True)
    asked = [result.backup is not None]
    for _ in range(3):
        site.clock.sleep(HOUR / 2)
        site.logs.write()
        result = site.save_after(result.snapshot, may_back_up=True)
        asked.append(result.backup is not None)
    assert asked == [True, False, True, False]


def test_an_empty_server_gets_no_backup_after_a_crash() -> None:
    site = started()
    site.logs.servers.live = END
    site.logs.crash()
    assert site.save(may_back_up=True).backup is None


def test_a_break_at_a_lost_piece_names_the_time_and_the_backup_that_can_be_recovered() -> None:
    site = started()
    rows = site.rows
    until = site.chains[0].until
    for _ in range(2):
        site.logs.rotate()
        site.logs.write()
        site.save()
    pieces = site.chains[0].pieces
    site.forget(*(stored.snapshot.id for stored in pieces if stored.piece.start.file == "log.0001"))

    broken = site.save().broken

    assert broken
    assert broken.until == until
    assert site.saved_rows(snapshot=broken.base) == rows


class EngineWithPosition(LoggingToyEngine):
    """An engine whose server writes the line `writer`, and has these `numbers`."""

    def __init__(self, writer: str, **numbers: int) -> None:
        super().__init__()
        self.position = BranchPosition("h", numbers, writes=(writer,))

    @hookimpl
    def identify(self, context: Any, cluster: Any) -> Identity:
        return replace(super().identify(context, cluster), branch=self.position)

    @hookimpl
    def logs(self, context: Any, cluster: Any, member: str) -> ToyLogSource:
        return replace(super().logs(context, cluster, member), branch=self.position)


def failed_over(received: int) -> LoggedToy:
    """Return a promoted replica with only a partial backup. The saved logs have 100 commits."""
    old = LoggedToy()
    old.world.engine = load_engine(EngineWithPosition("a", a=100))
    old.back_up()
    old.logs.write()
    old.save()
    promoted = LoggedToy(beside=old)
    promoted.world.engine = load_engine(EngineWithPosition("b", a=received, b=1))
    promoted.back_up(selection=Selection(exclude_table_data=("secret",)))
    return promoted


def test_a_new_primary_with_only_a_partial_backup_gets_one_like_that_of_the_old_chain() -> None:
    promoted = failed_over(received=100)

    result = promoted.save(may_back_up=True)

    assert result.backup == WHOLE
    assert promoted.follow_up(result).until


def test_a_server_that_lacks_saved_commits_does_not_inherit_the_selection_of_the_old_chain() -> None:
    with pytest.raises(Refused, match="the backups leave out secret"):
        failed_over(received=99).save(may_back_up=True)


class RenamedEngine(LoggingToyEngine):
    """An engine whose cluster has a second identifier, which can change."""

    def __init__(self, uuid: str) -> None:
        super().__init__()
        self.more = {"uuid": uuid}

    @hookimpl
    def identify(self, context: Any, cluster: Any) -> Identity:
        identity = super().identify(context, cluster)
        return replace(identity, identifiers={**identity.identifiers, **self.more})

    @hookimpl
    def logs(self, context: Any, cluster: Any, member: str) -> ToyLogSource:
        log = super().logs(context, cluster, member)
        return replace(log, identifiers={**log.identifiers, **self.more})


@pytest.mark.parametrize("is_log_intact", [True, False])
def test_a_cluster_under_a_new_uuid_has_its_data_if_the_seam_is_intact(is_log_intact: bool) -> None:
    site = LoggedToy()
    site.world.engine = load_engine(RenamedEngine("first"))
    site.back_up()
    site.logs.write()
    site.save()
    site.logs.restart()
    if not is_log_intact:
        site.logs.reset()
    site.world.engine = load_engine(RenamedEngine("second"))

    result = site.save(may_back_up=True)

    assert result.broken
    assert result.broken.reason == "the cluster no longer has the uuid first"
    assert (result.broken.has_data, result.backup is not None) == (is_log_intact, is_log_intact)


class PlainSource:
    """The log of an engine that was written before `LogEvidence`."""

    def __init__(self, source: ToyLogSource) -> None:
        for name in dir(source):
            if not name.startswith("_") and name not in {"boot", "branch"}:
                setattr(self, name, getattr(source, name))


class EngineWithoutEvidence(LoggingToyEngine):
    @hookimpl
    def logs(self, context: Any, cluster: Any, member: str) -> Any:
        return PlainSource(super().logs(context, cluster, member))


def test_a_break_in_a_log_that_tells_no_boot_stays_in_doubt() -> None:
    site = LoggedToy()
    site.world.engine = load_engine(EngineWithoutEvidence())
    site.back_up()
    site.logs.write()
    site.save()
    site.logs.reset()

    broken = unanswered_break(site)

    assert (broken.has_data, broken.has_lost_data) == (False, False)
    assert broken.way_back == (site.stored(SnapshotType.BACKUP)[0].id, site.chains[0].until)
