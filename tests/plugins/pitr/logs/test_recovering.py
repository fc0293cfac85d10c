"""A recovery takes the saved logs of the right server, and does not cross a hole."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import AbstractContextManager, nullcontext
from dataclasses import dataclass, replace
from datetime import timedelta
from typing import Any

import pytest
from logged_toy import HOUR, LoggedToy, started

from hasteward import DumpProof, Gap, hookimpl
from hasteward.domain.errors import InvalidInput, Refused, RunFailed, Unproven
from hasteward.domain.events import Planned
from hasteward.domain.moment import format_moment
from hasteward.domain.recovery.passed_over import NEWER_LOGS
from hasteward.domain.snapshots.gaps import UNREAD_TABLE
from hasteward.domain.snapshots.identity import Identity
from hasteward.domain.snapshots.listing import SnapshotType, entries
from hasteward.domain.snapshots.selection import Selection
from hasteward.domain.snapshots.tags import selection_tag
from hasteward.pipelines.restore.run import RestoreParameters, restore
from hasteward.pipelines.snapshots.log_ranges import open_piece
from hasteward.ports.context import RestoreOptions, RestoreOutcome
from hasteward.ports.repository import LockPurpose
from hasteward.testing import FailNth, FakeRepository, ToyEngine, load_engine
from hasteward_pitr.port import PlannedRecovery, RecoveryOptions, RecoveryTarget
from hasteward_pitr.recover.hints import suggesting_alternatives
from hasteward_pitr.recover.run import RecoveryResult, recover
from hasteward_pitr.recover.saved_logs import SavedRoute
from hasteward_testing.toy.logging_engine import LoggingToyEngine
from hasteward_testing.toy.servers import END


def test_the_plan_and_the_result_say_where_the_saved_logs_end() -> None:
    site = started()
    site.logs.replace()
    assert site.recover().saved_until == site.chains[0].until
    assert site.world.approval.plans[-1].notes[0].startswith("the saved logs end at")
    # The data is still that of the lost server.
    assert site.stored(SnapshotType.RECOVERED)[0].identifiers == {"toy-id": "t1"}


@pytest.mark.parametrize("is_replaced", [False, True])
def test_the_plan_for_a_time_says_if_it_takes_the_original_server_back(is_replaced: bool) -> None:
    site = started()
    moment = site.chains[0].until
    if is_replaced:
        site.logs.replace()
    site.logs.write()

    site.recover(moment, options=RestoreOptions(force=is_replaced))

    note = f"the target is the original server, and may have changed since {format_moment(moment)}"
    assert any(text.startswith(note) for text in site.world.approval.plans[-1].notes) is not is_replaced


def test_a_server_that_continues_the_chain_is_recovered_up_to_now() -> None:
    site = started()
    site.logs.write()
    rows = site.rows
    assert site.recover().saved_until is None
    assert site.rows == rows


def test_a_named_backup_selects_its_chain_and_only_the_saved_logs() -> None:
    site = started()
    first = site.stored(SnapshotType.BACKUP)[0].id
    first_rows = site.rows
    site.logs.reset()
    site.logs.write()
    site.back_up()
    site.save()
    unnamed = site.back_up()
    with pytest.raises(InvalidInput, match="no saved logs continue"):
        site.recover(site.moment(), snapshot=unnamed)
    site.recover(snapshot=first)
    assert site.rows == first_rows


def test_the_logs_of_another_cluster_are_recovered_only_from_the_repository() -> None:
    lost = started()
    rows = lost.rows
    lost.logs.write()
    site = LoggedToy(beside=lost)
    site.world.cluster = replace(lost.world.cluster, namespace="rehearsal")
    site.world.add(site.world.cluster)
    options = RestoreOptions(from_cluster=lost.world.cluster)
    with pytest.raises(Refused, match="no saved logs of"):
        site.recover(site.clock.now() - timedelta(days=1), options=options)
    site.recover(options=options)
    assert site.rows == rows
    (recovered,) = site.stored(SnapshotType.RECOVERED)
    assert recovered.tags.namespace == lost.world.cluster.namespace
    assert recovered.identifiers == {"toy-id": "t1"}


@dataclass
class ReadOnlyRepository(FakeRepository):
    """A repository that cannot store a lock."""

    def lock(self, purpose: LockPurpose, snapshot_id: str = "") -> AbstractContextManager[Callable[[], bool]]:
        return nullcontext(lambda: False)

    def probe_lock(self) -> None:
        pass

    def must_wait(self) -> bool:
        return False


def test_the_dump_of_a_recovery_from_a_read_only_repository_goes_to_a_spare_one() -> None:
    site = started()
    rows = site.rows
    site.logs.replace()
    site.repository = ReadOnlyRepository(files=site.repository.files, listed=site.repository.listed)
    spare = FakeRepository()
    request = RestoreParameters(options=RestoreOptions(), agreed=True)

    result = recover(site.history(), request, RecoveryOptions(RecoveryTarget(latest=True)), lambda: spare)

    assert (site.rows, result.expires) == (rows, None)
    assert not site.stored(SnapshotType.RECOVERED)
    assert SnapshotType.RECOVERED in {snapshot.tags.type for snapshot in spare.listed}


@dataclass(slots=True)
class FailingRepository(FakeRepository):
    """Takes no new snapshot, and fails with this `code`."""

    code: str = ""

    def save(self, *_args: Any, **_options: Any) -> Any:
        raise RunFailed("saving failed", code=self.code)


def recover_into_failing(site: LoggedToy, code: str, spare: FakeRepository) -> RecoveryResult:
    site.logs.replace()
    site.repository = FailingRepository(files=site.repository.files, listed=site.repository.listed, code=code)
    request = RestoreParameters(options=RestoreOptions(), agreed=True)
    return recover(site.history(), request, RecoveryOptions(RecoveryTarget(latest=True)), lambda: spare)


def test_the_dump_of_a_recovery_from_a_full_repository_goes_to_a_spare_one() -> None:
    site = started()
    rows = site.rows

    result = recover_into_failing(site, "restic.full", FakeRepository())

    assert (site.rows, result.expires) == (rows, None)
    assert "recovery.not_saved" in site.warnings


def test_a_dump_that_fails_by_itself_is_not_made_again() -> None:
    spare = FakeRepository()
    with pytest.raises(RunFailed):
        recover_into_failing(started(), "dump.failed", spare)
    assert not spare.listed


def test_a_named_backup_is_the_first_start_if_it_precedes_the_moment() -> None:
    site = started()
    oldest = site.stored(SnapshotType.BACKUP)[0].id
    middle = site.back_up()
    site.save()
    between = site.moment()
    site.logs.write()
    newest = site.back_up()
    site.save()

    def starts(target: RecoveryTarget, snapshot: str) -> list[str]:
        (chain,) = SavedRoute(site.history(), target, snapshot=snapshot).saved_chains
        return [backup.snapshot_id for backup in chain.backups()]

    assert starts(RecoveryTarget(latest=True), oldest) == [oldest, newest, middle]
    assert starts(RecoveryTarget(between), newest) == [middle, oldest, newest]


def test_a_moment_that_the_engine_offers_gets_its_command() -> None:
    site = started()
    moment = site.moment()
    options = RecoveryOptions(RecoveryTarget(before="7"))

    with (
        pytest.raises(Refused) as raised,
        suggesting_alternatives(site.history(), options, "hasteward restore", " --snapshot abc"),
    ):
        raise Refused("no", code="recovery.replay").with_moment("up to there", moment)

    assert (
        f"up to there: hasteward restore --at '{format_moment(moment)}' --snapshot abc" in raised.value.hint
    )


def test_the_plan_of_a_restore_says_that_it_will_be_in_the_saved_logs() -> None:
    site = started()
    world = site.world
    request = RestoreParameters(options=RestoreOptions(), agreed=True)
    restore(world.engine, world.context(), world.cluster, site.repository, request)
    assert any("the saved logs grow" in note for note in world.approval.plans[-1].notes)


def test_a_backup_after_the_last_run_takes_the_place_of_the_logs() -> None:
    site = started()
    site.logs.write()
    site.back_up()
    rows = site.rows
    site.logs.replace()
    site.recover()
    assert (site.rows, "recovery.newer_backup" in site.warnings) == (rows, True)


def test_a_backup_is_newer_than_logs_that_a_later_run_has_not_brought_up_to_date() -> None:
    site = started()
    site.logs.write(9)
    site.back_up()
    site.repository.on_call = FailNth(2, Refused("the store is full"), match="save.commit")
    with pytest.raises(Refused):
        site.save()
    assert site.saved_rows() == site.rows


def test_a_hole_is_not_crossed_and_both_sides_can_be_recovered() -> None:
    site = started()
    site.logs.rotate()
    site.logs.write(2)
    site.save()
    before_the_hole = site.rows
    earlier_pieces = site.chains[0].pieces
    site.logs.rotate()
    in_the_hole = site.moment()
    site.logs.write()
    site.back_up()
    site.logs.write()
    site.save(piece_bytes=1)
    later_pieces = (stored for stored in site.chains[0].pieces if stored not in earlier_pieces)
    site.forget(*(stored.snapshot.id for stored in later_pieces if stored.piece.range.file == "log.0002"))
    assert site.saved_rows() == site.rows
    with pytest.raises(Refused, match="no backup and logs lead"):
        site.saved_rows(in_the_hole)
    parts = SavedRoute(site.history(), RecoveryTarget()).saved_chains
    assert [(part.may_go_on, len(list(part.backups()))) for part in parts] == [(True, 1), (False, 1)]
    assert site.saved_rows(parts[1].until) == before_the_hole


def test_the_logs_of_a_namesake_are_not_restored_into_a_server_with_data() -> None:
    site = started()
    namesake = LoggedToy(beside=site)
    with pytest.raises(Refused, match="no backup that is known to be of this"):
        namesake.recover(command="hasteward restore")
    assert SavedRoute(namesake.history(), RecoveryTarget()).saved_chains == []
    namesake.recover(options=RestoreOptions(force=True))
    assert namesake.rows == site.rows


def test_a_server_without_a_chain_of_its_own_gets_no_other() -> None:
    namesake = LoggedToy(beside=started())
    namesake.back_up()
    assert SavedRoute(namesake.history(), RecoveryTarget(latest=True)).saved_chains == []


def test_a_server_that_cannot_be_identified_gets_no_logs_unasked() -> None:
    site = started()
    site.world.on_call = FailNth(1, match="exec")
    choice = SavedRoute(site.history(), RecoveryTarget(latest=True), command="hasteward restore")
    with pytest.raises(Refused, match="could not be identified"):
        _ = choice.saved_chains


def test_an_engine_without_identifiers_takes_the_newest_logs() -> None:
    site = started()
    history = site.history()
    vars(history)["look"] = None
    assert len(SavedRoute(history, RecoveryTarget(), command="hasteward restore").saved_chains) == 1


def test_the_user_chooses_between_a_much_smaller_successor_and_the_lost_server() -> None:
    site = started()
    site.logs.servers.live = b"row\n" * 500_000 + END
    site.back_up()
    site.logs.replace()
    site.logs.write()
    site.back_up()
    site.save()
    with pytest.raises(Refused, match="was much smaller") as refusal:
        site.recover()
    assert refusal.value.code == "snapshot.successor"


def test_a_restore_test_takes_the_saved_logs_until_they_are_abandoned() -> None:
    site = started()

    def is_tested() -> bool:
        return bool(SavedRoute(site.history(), RecoveryTarget(), is_test=True).saved_chains)

    site.clock.sleep(3 * HOUR)
    assert is_tested()
    site.save()
    site.back_up()
    assert is_tested()
    site.clock.sleep(3 * HOUR)
    assert not is_tested()


@pytest.mark.parametrize("is_size_known", [True, False])
def test_a_piece_with_other_bytes_is_not_read_to_its_end(is_size_known: bool) -> None:
    site = started()
    site.repository.chunk = 7
    stored = site.chains[0].pieces[0]
    content = site.repository.files[stored.snapshot.id]
    site.repository.files[stored.snapshot.id] = content.replace(b"add", b"set")
    if not is_size_known:
        stored = stored._replace(snapshot=replace(stored.snapshot, size=None))
    with (
        pytest.raises(Unproven, match="does not match its digest"),
        open_piece(site.repository, stored, 1) as piece,
    ):
        piece.read(len(content) if is_size_known else -1)


def notes_newer_logs(site: LoggedToy) -> bool:
    site.world.approval.answer = False
    world = site.world
    result = restore(world.engine, world.context(), world.cluster, site.repository, RestoreParameters())
    world.approval.answer = True
    assert NEWER_LOGS not in site.warnings
    return NEWER_LOGS in [data.code for data in result.passed_over]


def test_a_plain_restore_mentions_the_logs_that_go_on_after_its_backup() -> None:
    site = started()
    assert notes_newer_logs(site)
    site.back_up()
    assert not notes_newer_logs(site)
    site.save()
    assert not notes_newer_logs(site)

    site.back_up()
    site.logs.write()
    site.save_after(site.chains[0].last_snapshot.id)
    assert notes_newer_logs(site)
    site.forget(*(backup.id for backup in site.stored(SnapshotType.BACKUP)[:2]))
    assert not notes_newer_logs(site)


def test_an_engine_that_saves_no_logs_gets_no_chains() -> None:
    history = replace(started().history(), engine=load_engine(ToyEngine()))
    assert SavedRoute(history, RecoveryTarget(latest=True)).saved_chains == []


def test_a_backup_that_may_be_incomplete_is_no_base_of_a_recovery() -> None:
    site = started()
    site.flag_incomplete(site.back_up())
    assert len(list(site.history().bases())) == 1


def warns_of_earlier_logs(site: LoggedToy) -> bool:
    site.world.approval.answer = False
    site.world.reporter.events.clear()
    site.recover()
    return "recovery.earlier_logs" in site.warnings


@pytest.mark.parametrize("loss", ["replace", "roll_back"])
def test_a_backup_of_a_server_that_was_not_restored_does_not_hide_the_earlier_logs(loss: str) -> None:
    site = started()
    volume = site.logs.copy_volume()
    site.logs.write()
    site.save()
    rows = site.rows
    if loss == "replace":
        site.logs.replace()
        site.logs.write(9)  # so that it is not much smaller
    else:
        site.logs.roll_back(volume)
    site.save()
    site.back_up()
    assert warns_of_earlier_logs(site)
    site.save()
    assert warns_of_earlier_logs(site)

    earlier = SavedRoute(site.history(), RecoveryTarget()).point.earlier
    assert earlier
    assert site.saved_rows(snapshot=earlier.backup.id) == rows


@pytest.mark.parametrize("is_automatic", [True, False])
def test_a_break_that_has_lost_no_data_is_no_reason_to_go_back(is_automatic: bool) -> None:
    site = started()
    site.logs.reset()
    site.save(may_back_up=is_automatic)
    site.back_up()
    site.save()
    assert not warns_of_earlier_logs(site)


def test_a_reset_after_a_restart_may_have_been_a_loss() -> None:
    site = started()
    site.logs.restart()
    site.logs.reset()
    site.save()
    site.back_up()
    site.save()
    site.repository.listed[:] = [
        replace(snapshot, tags=replace(snapshot.tags, identity="")) for snapshot in site.repository.listed
    ]
    assert warns_of_earlier_logs(site)


def test_the_logs_of_a_living_namesake_are_no_earlier_logs() -> None:
    site = started()
    namesake = LoggedToy(beside=site)
    namesake.back_up()
    namesake.save()
    site.logs.write()
    site.save()
    assert SavedRoute(namesake.history(), RecoveryTarget()).point.earlier is None


def test_logs_that_have_lost_their_backup_are_no_earlier_logs() -> None:
    site = started()
    site.forget(site.stored(SnapshotType.BACKUP)[0].id)
    site.back_up()
    site.save()
    assert SavedRoute(site.history(), RecoveryTarget()).point.earlier is None


def test_an_id_that_the_newest_logs_lack_leads_to_the_earlier_ones() -> None:
    site = started()
    first = site.stored(SnapshotType.BACKUP)[0].short_id
    site.logs.reset()
    site.follow_up(site.save(may_back_up=True))
    request = RestoreParameters(options=RestoreOptions(), command="hasteward restore")
    with pytest.raises(Refused) as refusal:
        recover(site.history(), request, RecoveryOptions(RecoveryTarget(before="7")))
    assert f"hasteward restore --before 7 --snapshot {first}" in refusal.value.hint


def test_a_piece_that_cannot_be_read_leads_to_a_check() -> None:
    site = started()
    site.repository.on_call = FailNth(1, RunFailed("the pack is missing"), match="read.chunk")
    with (
        pytest.raises(RunFailed) as failure,
        open_piece(site.repository, site.chains[0].pieces[0], 1) as piece,
    ):
        piece.read()
    assert "hasteward check" in failure.value.hint


class TellingEngine(LoggingToyEngine):
    """An engine whose recoveries tell these further `facts` of a `PlannedRecovery`."""

    def __init__(self, **facts: Any) -> None:
        super().__init__()
        self.facts = facts

    @hookimpl
    def recover(self, context: Any, cluster: Any, options: RecoveryOptions) -> PlannedRecovery:
        return replace(super().recover(context, cluster, options), **self.facts)


def telling(site: LoggedToy, **facts: Any) -> LoggedToy:
    site.world.engine = load_engine(TellingEngine(**facts))
    return site


@pytest.mark.parametrize("is_lost", [False, True])
def test_at_latest_says_that_the_logs_drop_a_database_and_how_to_stop_before_that(is_lost: bool) -> None:
    site = telling(started(), dropped={"shop": "0-1-7"})
    moment = site.moment()
    site.save()
    base = site.stored(SnapshotType.BACKUP)[0].short_id
    if is_lost:
        site.logs.replace()
    site.world.approval.answer = False

    site.recover(moment - timedelta(seconds=2), command="restore")
    assert "recovery.dropped" not in site.warnings

    site.recover(command="restore")
    command = f"restore --before 0-1-7 --snapshot {base}" if is_lost else "restore --before 0-1-7"
    assert (
        f"the logs drop database shop; to stop before that, and lose what followed: {command}"
        in site.world.approval.plans[-1].notes
    )
    assert "recovery.dropped" in site.warnings


def test_both_plans_of_a_recovery_and_its_result_name_what_is_passed_over() -> None:
    site = started()
    site.logs.restart()
    site.logs.reset()
    site.save()
    site.back_up()
    site.save()

    (passed_over,) = site.recover(command="restore").restore.passed_over

    line = passed_over.line("restore")
    plans = [event.plan for event in site.world.reporter.events if isinstance(event, Planned)]
    assert line in site.world.approval.plans[-1].notes
    assert line in plans[-1].notes
    assert site.warnings.count("recovery.earlier_logs") == 1


def test_at_latest_with_a_named_backup_that_is_newer_than_the_logs_restores_that_backup() -> None:
    site = started()
    site.logs.write()
    newer = site.back_up()
    rows = site.rows
    site.logs.write()

    assert site.recover(snapshot=newer).restore.snapshot == newer
    assert site.rows == rows


def test_a_recovery_warns_of_a_flaw_of_the_backup_that_was_named() -> None:
    site = started()
    base = site.back_up()
    site.save()
    site.flag_incomplete(base)
    site.world.approval.answer = False

    site.recover(snapshot=base)

    assert "snapshot.incomplete" in site.warnings


def test_at_latest_brings_back_the_databases_that_the_backups_select() -> None:
    site = LoggedToy()
    site.back_up(selection=Selection(("box",)))
    site.logs.write()
    site.save()

    site.recover()

    assert site.stored(SnapshotType.RECOVERED)[0].selection == ("database:box",)


def log_job_goes_on(site: LoggedToy) -> bool:
    return site.save(may_back_up=True).backup is not None


@pytest.mark.parametrize(
    ("databases", "at_the_target", "goes_on"),
    [
        pytest.param((), None, True, id="everything"),
        pytest.param(("box",), ("box",), True, id="the only database by name"),
        pytest.param(("box",), ("box", "shop"), False, id="one of two"),
        pytest.param(("box",), None, False, id="one of an unknown number"),
    ],
)
def test_the_log_job_goes_on_after_at_latest_has_restored_all_databases(
    databases: tuple[str, ...], at_the_target: tuple[str, ...] | None, goes_on: bool
) -> None:
    site = telling(started(), databases=at_the_target)
    site.logs.replace()

    site.recover(options=RestoreOptions(databases=databases))

    assert log_job_goes_on(site) is goes_on


def test_the_log_job_does_not_go_on_after_the_only_database_was_recovered_as_a_copy() -> None:
    site = telling(started(), databases=("box",))
    site.logs.replace()

    site.recover(options=RestoreOptions(databases=("box",), rename="copy"))

    recovered = [snapshot for snapshot in site.world.repository.snapshots() if snapshot.is_recovered]
    assert [snapshot.tags.restored for snapshot in recovered] == [""]
    assert not log_job_goes_on(site)


def test_the_log_job_does_not_go_on_after_the_restore_of_an_earlier_moment() -> None:
    site = started()
    moment = site.moment()
    site.logs.write()
    site.save()
    site.logs.replace()

    site.recover(moment)

    assert not log_job_goes_on(site)


class RecordingEngine(LoggingToyEngine):
    """An engine that records the origin of each restore, as those for real servers do."""

    origins: tuple[str, ...] = ()

    @hookimpl
    def restore(self, context: Any, cluster: Any, source: Any, options: RestoreOptions) -> RestoreOutcome:
        outcome = super().restore(context, cluster, source, options)
        self.origins = (context.origin, *self.origins)
        return outcome

    @hookimpl
    def identify(self, context: Any, cluster: Any) -> Identity:
        return replace(super().identify(context, cluster), origins=self.origins)


def test_the_log_job_goes_on_after_at_latest_has_taken_a_newer_backup_but_not_after_a_plain_restore() -> None:
    site = started()
    site.logs.write()
    site.back_up()
    site.logs.replace()
    site.world.engine = load_engine(RecordingEngine())

    site.world.restore(site.world.engine)
    assert not log_job_goes_on(site)

    site.recover(options=RestoreOptions(force=True))
    assert log_job_goes_on(site)


def test_the_log_job_goes_on_after_a_recovery_from_a_copy() -> None:
    site = started()
    site.logs.replace()
    site.world.engine = load_engine(RecordingEngine())
    original = site.repository
    site.repository = replace(original, listed=list(original.listed))
    site.recover()
    site.repository = original

    assert not site.stored(SnapshotType.RECOVERED)
    assert log_job_goes_on(site)


def test_a_copy_under_another_name_records_no_origin() -> None:
    site = started()
    engine = RecordingEngine()

    site.world.restore(load_engine(engine), RestoreOptions(databases=("box",), rename="copy"))

    assert engine.origins == ("",)


@pytest.mark.parametrize(("without_rows", "gaps"), [("audit", ["box.audit"]), ("excluded", [])])
def test_a_recovered_snapshot_inherits_the_unread_tables_that_the_logs_do_not_empty(
    without_rows: str, gaps: list[str]
) -> None:
    class Damaged(LoggingToyEngine):
        events = (Gap(UNREAD_TABLE, "audit is torn", "box.audit", missing=True, database="box"),)

        @hookimpl
        def dump(self, context: Any, cluster: Any, sink: Any, options: Any) -> DumpProof:
            proof = super().dump(context, cluster, sink, options)
            return replace(proof, catalog=proof.catalog | {"without_rows": {"box": ["audit", "excluded"]}})

    site = LoggedToy()
    site.world.engine = load_engine(Damaged())
    site.back_up()
    site.logs.write()
    site.save()
    site.logs.replace()

    telling(site, without_rows=(("box", without_rows),)).recover()

    (recovered,) = (entry for entry in entries(site.repository.listed) if entry.snapshot.is_recovered)
    assert [gap.subject for gap in recovered.gaps] == gaps


def test_a_recovery_from_a_torn_backup_is_torn_too() -> None:
    class Unlocked(LoggingToyEngine):
        events = (Gap("dump.torn", "audit changed", "no lock", torn=("box.audit",)),)

    site = LoggedToy()
    site.world.engine = load_engine(Unlocked())
    site.back_up()
    site.logs.write()
    site.save()
    site.logs.replace()

    assert [lack.name for lack in telling(site).recover().restore.lacks] == ["box.audit"]


def test_an_unknown_id_leads_to_no_other_logs_if_there_was_no_break() -> None:
    request = RestoreParameters(options=RestoreOptions(), command="hasteward restore")
    with pytest.raises(Refused) as refusal:
        recover(started().history(), request, RecoveryOptions(RecoveryTarget(before="7")))
    assert "--before 7" not in refusal.value.hint


def retag(site: LoggedToy, backup_id: str, **tags: str) -> None:
    """Change the tags of a backup and its manifest, because the toy has only one database."""
    run = site.snapshot(backup_id).tags.run
    site.repository.listed[:] = [
        replace(saved, tags=replace(saved.tags, **tags)) if saved.tags.run == run else saved
        for saved in site.repository.listed
    ]


def with_second_job() -> LoggedToy:
    """Return a server whose database audit is only in the backups of another job."""
    site = LoggedToy()
    retag(site, site.back_up(), selection=selection_tag(Selection(("audit",)).included))
    site.back_up(selection=Selection(("box",)))
    site.logs.write()
    site.save(may_contain=("audit",))
    site.world.approval.answer = False
    return site


def test_the_command_for_a_database_of_a_second_job_keeps_the_moment() -> None:
    site = with_second_job()
    moment = site.moment()
    site.logs.write()

    (audit,) = site.recover(moment).restore.passed_over

    assert audit.line("restore").endswith(f"moment: restore --at '{format_moment(moment)}' --database audit")


def test_a_database_that_is_recovered_by_name_is_not_called_missing() -> None:
    site = with_second_job()

    assert site.recover(options=RestoreOptions(databases=("audit",))).restore.passed_over == ()


def test_a_backup_is_not_offered_for_a_database_that_only_the_saved_logs_have() -> None:
    site = LoggedToy()
    retag(site, site.back_up(), databases=selection_tag(("box",)))
    site.logs.write()
    site.save()
    site.logs.replace()
    request = RestoreParameters(options=RestoreOptions(databases=("new",)), command="restore")

    with pytest.raises(Refused) as refusal:
        restore(site.world.engine, site.world.context(), site.world.cluster, site.repository, request)

    assert (refusal.value.code, "only the backup" in refusal.value.hint) == (NEWER_LOGS, False)


def test_a_moment_without_the_database_of_a_second_job_lacks_it_on_a_live_server_too() -> None:
    site = with_second_job()
    site.world.approval.answer = True

    (lack,) = site.recover(site.moment(), command="restore").restore.lacks

    assert (lack.name, lack.remedy.endswith("--database audit")) == ("database audit", True)
    assert site.world.approval.plans[-1].lacks == (lack,)


def logged_without_box(*, is_box_first: bool) -> tuple[LoggedToy, str]:
    """Return a server whose logs start from a backup without box, and the id of a backup of box."""
    site = LoggedToy()
    of_box = site.back_up(selection=Selection(("box",))) if is_box_first else ""
    others = Selection(exclude_databases=("box",))
    retag(site, site.back_up(), selection=selection_tag(others.included, others.excluded))
    site.save(may_contain=("box",))
    of_box = of_box or site.back_up(selection=Selection(("box",)))
    site.logs.write()
    site.save(may_contain=("box",))
    return site, of_box


def test_the_saved_logs_are_replayed_onto_the_backup_of_a_second_job() -> None:
    site, of_box = logged_without_box(is_box_first=False)
    rows = site.rows
    telling(site, databases=("box",)).logs.replace()

    site.recover(options=RestoreOptions(databases=("box",)))

    assert site.rows == rows
    assert site.world.approval.plans[-1].about[-1] == of_box
    assert site.save(may_back_up=True, may_contain=("box",)).backup is None


def test_the_backup_of_a_second_job_on_another_member_is_no_start() -> None:
    site = LoggedToy(has_members=True)
    others = Selection(exclude_databases=("box",))
    base = site.back_up()
    retag(site, base, selection=selection_tag(others.included, others.excluded))
    site.save(may_contain=("box",))
    site.toy.backed_up = 2
    site.back_up(selection=Selection(("box",)))
    site.logs.write()
    site.save(may_contain=("box",))

    (chain,) = SavedRoute(
        site.history(), RecoveryTarget(latest=True), selection=Selection(("box",))
    ).saved_chains

    assert [start.snapshot_id for start in chain.backups()] == [base]


def test_a_backup_from_before_the_saved_logs_lacks_their_commits() -> None:
    site, of_box = logged_without_box(is_box_first=True)
    site.logs.replace()
    request = RestoreParameters(snapshot=of_box, options=RestoreOptions(databases=("box",)), agreed=True)

    result = restore(site.world.engine, site.world.context(), site.world.cluster, site.repository, request)

    assert [lack.name for lack in result.lacks] == ["database box"]


def test_the_backups_of_another_server_are_not_denied() -> None:
    site = LoggedToy()
    site.back_up()
    other = LoggedToy(beside=site)

    with pytest.raises(Refused, match="is of another server of this name"):
        other.recover()
