"""Reading a stopped server's files with the real programs, and parsing their output."""

from __future__ import annotations

import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest

from hasteward.domain.reading import Absent, Known, Unread, why_not
from hasteward.ports.kubernetes import PodRef
from hasteward_cnpg.collect.files import DataLocation, read_checksum, read_files, read_tally
from hasteward_cnpg.collect.triage import collect
from hasteward_cnpg.diagnose.report import report
from hasteward_cnpg.evidence.cluster import UNREADABLE, Fork, Illegible, Position
from hasteward_cnpg.evidence.directory import Inaccessible, Leftovers
from hasteward_cnpg.evidence.lsn import Lsn
from hasteward_cnpg.facts.files import (
    Presence,
    ReadRefused,
    WalStart,
    parse_control,
    parse_end,
    parse_inspection,
    record_end,
    segment_name,
    segment_start,
    segments_with,
)

from tests.engines.cnpg.support.cnpg_kit import (
    AS_USER,
    CLUSTER,
    LocalKubernetes,
    Server,
    context_for,
    objects_for,
    run,
)

SEGMENT = 16 * 1024 * 1024
OWN = DataLocation(PodRef("db", "pg-1", "postgres"), "")


@pytest.fixture
def crashed(pristine: Path) -> Iterator[tuple[LocalKubernetes, str, str]]:
    """A crashed server with 7 commits after its last checkpoint, and the LSNs around them."""
    server = Server("pg-1", pristine).start()
    server.psql("CREATE TABLE t (n int)")
    server.psql("CHECKPOINT")
    before = server.psql("SELECT pg_current_wal_insert_lsn()")
    for number in range(7):
        server.psql(f"INSERT INTO t VALUES ({number})")  # noqa: S608  a number
    after = server.psql("SELECT pg_current_wal_flush_lsn()")
    server.stop()
    yield LocalKubernetes({"pg-1": server}), before, after
    server.remove()


@pytest.mark.servers
def test_the_end_of_valid_wal_is_found_past_the_last_checkpoint(
    crashed: tuple[LocalKubernetes, str, str],
) -> None:
    api, before, after = crashed
    context = context_for(api)

    found = read_files(context, OWN)

    assert isinstance(found, Known), found
    position = found.value.position
    assert position.timeline == 1
    assert found.value.control.checkpoint < Lsn.parse(before) < Lsn.parse(after) <= position.end
    tally = read_tally(context, OWN, position, Lsn.parse(before), 16 * 1024 * 1024)
    assert isinstance(tally, Known), tally
    assert tally.value.commits == 7
    assert tally.value.last

    first_segment = segment_name(1, Lsn.parse(before), SEGMENT)
    (api.servers["pg-1"].data / "pg_wal" / first_segment).unlink()
    gone = read_tally(context, OWN, position, Lsn.parse(before), SEGMENT)
    assert isinstance(gone, Illegible), gone
    assert gone.reason.endswith(f"{first_segment} is not there")


@pytest.mark.servers
def test_segments_that_are_preallocated_and_empty_hide_nothing(
    crashed: tuple[LocalKubernetes, str, str],
) -> None:
    """pg_waldump takes the size of all segments from the file that it lists first."""
    api, before, _ = crashed
    context, wal = context_for(api), api.servers["pg-1"].data / "pg_wal"
    whole = read_files(context, OWN)
    assert isinstance(whole, Known), whole
    for number in range(2, 42):
        with (wal / segment_name(1, Lsn(number * SEGMENT), SEGMENT)).open("wb") as file:
            file.truncate(SEGMENT)

    found = read_files(context, OWN)
    tally = read_tally(context, OWN, whole.value.position, Lsn.parse(before), SEGMENT)

    assert isinstance(found, Known), found
    assert isinstance(tally, Known), tally
    assert (found.value.position, tally.value.commits) == (whole.value.position, 7)


@pytest.mark.servers
@pytest.mark.parametrize(
    ("renamed", "since", "incomplete"),
    [("00000001{}.partial", 0, False), ("00000002{}", 1, False), ("00000002{}", 1, True)],
)
def test_commits_are_counted_up_to_a_segment_that_a_promotion_has_renamed(
    pristine: Path, renamed: str, since: int, incomplete: bool
) -> None:
    server = Server("pg-1", pristine).start()
    try:
        before = Lsn.parse(server.psql("SELECT pg_current_wal_insert_lsn()"))
        for statement in ("CREATE TABLE a ()", "SELECT pg_switch_wal()", "CREATE TABLE b ()"):
            server.psql(statement)
        fork = Lsn.parse(server.psql("SELECT pg_current_wal_flush_lsn()"))
        server.psql("CREATE TABLE c ()")
        end = Lsn.parse(server.psql("SELECT pg_current_wal_flush_lsn()")) if since else fork
        server.stop()
        wal, last = server.data / "pg_wal", segment_name(1, fork, SEGMENT)
        (wal / last).rename(wal / renamed.format(last[8:]))
        if incomplete:
            (wal / last).write_bytes(
                (wal / renamed.format(last[8:])).read_bytes()[:8192].ljust(SEGMENT, b"\0")
            )
        files = sorted(wal.iterdir())
        context = context_for(LocalKubernetes({"pg-1": server}))

        tally = read_tally(context, OWN, Position(2, end, (Fork(1, fork),)), before, SEGMENT)

        assert isinstance(tally, Known), tally
        assert tally.value.commits == 2 + since
        assert sorted(wal.iterdir()) == files
    finally:
        server.remove()


@pytest.mark.servers
@pytest.mark.parametrize("control", [bytes(8192), b"", None], ids=["of zeroes", "empty", "missing"])
def test_a_member_with_a_broken_control_file_is_judged_by_its_wal(
    crashed: tuple[LocalKubernetes, str, str], control: bytes | None
) -> None:
    """Its server cannot start, but its WAL shows what it holds, so repairs need not be refused."""
    api, _, _ = crashed
    whole = read_files(context_for(api), OWN)
    path = api.servers["pg-1"].data / "global" / "pg_control"
    path.unlink() if control is None else path.write_bytes(control)

    found = read_files(context_for(api), OWN)

    assert isinstance(whole, Known)
    assert isinstance(found, Known), found
    assert found.value.position == whole.value.position
    told, facts = found.value.control, whole.value.control
    assert (told.state, told.system_id, told.segment_bytes) == (
        UNREADABLE,
        facts.system_id,
        facts.segment_bytes,
    )


@pytest.mark.servers
@pytest.mark.parametrize("mark", ["backup_label", "global/pg_control.old"])
def test_an_unfinished_clone_and_the_data_before_an_upgrade_have_no_position(
    crashed: tuple[LocalKubernetes, str, str], mark: str
) -> None:
    api, _, _ = crashed
    data = api.servers["pg-1"].data
    (data / "global" / "pg_control").rename(data / mark)

    assert isinstance(read_files(context_for(api), OWN), Unread)


@pytest.mark.servers
def test_the_wal_of_a_copy_matches_and_another_servers_does_not(
    crashed: tuple[LocalKubernetes, str, str],
) -> None:
    api, before, _ = crashed
    context, fork = context_for(api), Lsn.parse(before)
    copy = Server("pg-2", api.servers["pg-1"].data)
    stranger = Server("pg-3").init().start()
    stranger.psql("CREATE TABLE t (n text); INSERT INTO t SELECT 'other' FROM generate_series(1, 20000)")
    stranger.stop()
    api.servers |= {"pg-2": copy, "pg-3": stranger}
    try:
        first, second, third = (
            read_checksum(
                context,
                DataLocation(PodRef("db", name, "postgres"), ""),
                Position(1, Lsn(1 << 30), ()),
                fork,
                SEGMENT,
            )
            for name in ("pg-1", "pg-2", "pg-3")
        )
        shutil.rmtree(copy.data / "pg_wal")
        (copy.data / "pg_wal").mkdir()
        gone = read_checksum(
            context,
            DataLocation(PodRef("db", "pg-2", "postgres"), ""),
            Position(1, Lsn(1 << 30), ()),
            fork,
            SEGMENT,
        )
    finally:
        copy.remove()
        stranger.remove()

    assert isinstance(first, Known)
    assert isinstance(second, Known)
    assert isinstance(third, Known)
    assert first.value == second.value
    assert first.value != third.value
    assert gone == Absent(f"WAL segment {segment_name(1, Lsn(fork.position - 1), SEGMENT)}")


@pytest.mark.servers
def test_listed_files_are_illegible_unless_they_are_known_to_hold_no_data(
    crashed: tuple[LocalKubernetes, str, str],
) -> None:
    api, _, _ = crashed
    context, data = context_for(api), api.servers["pg-1"].data
    shutil.move(data / "pg_wal", data / "pg_wal.away")
    (data / "pg_wal").mkdir()
    no_log = read_files(context, OWN)
    for entry in list(data.iterdir()):
        shutil.rmtree(entry) if entry.is_dir() else entry.unlink()
    empty = read_files(context, OWN)
    found = {}
    for name in ("pg_hba.conf", "pg_ident.conf", "postgresql.auto.conf", "@@something"):
        (data / name).touch()
        found[name] = read_files(context, OWN)

    assert isinstance(no_log, Illegible)
    assert isinstance(empty, Absent)
    assert found["pg_ident.conf"] == empty, "the instance manager writes these two back"
    assert found["postgresql.auto.conf"] == Leftovers(why_not(found["postgresql.auto.conf"]), inside=True)
    assert isinstance(found["@@something"], Illegible)


@pytest.mark.servers
@pytest.mark.parametrize(
    "path", ["global/pg_control", "global", "base/1", "pg_wal", f"pg_wal/{1:08X}{1:016X}", "."]
)
def test_a_file_that_may_not_be_read_is_neither_gone_nor_the_end_of_the_wal(
    crashed: tuple[LocalKubernetes, str, str], path: str
) -> None:
    api, _, _ = crashed
    locked = api.servers["pg-1"].data / path
    locked.chmod(0)
    api.rewrites.append(lambda _pod, argv: [*AS_USER, *argv])  # root reads everything

    found = read_files(context_for(api), OWN)

    locked.chmod(0o700)
    assert isinstance(found, Inaccessible), found
    assert str(locked) in found.errors[0]


@pytest.mark.servers
def test_a_server_that_may_not_read_its_own_files_is_told_how_to(
    crashed: tuple[LocalKubernetes, str, str],
) -> None:
    server = crashed[0].servers["pg-1"].start()
    api = LocalKubernetes({"pg-1": server}, objects_for(["pg-1"], "pg-1"))
    (server.data / "global" / "pg_filenode.map").chmod(0)

    (finding,) = report(CLUSTER, collect(context_for(api), CLUSTER)).diagnoses

    assert "global/pg_filenode.map" in finding.evidence[0]
    assert "-- chmod -R u+rwX" in finding.remedy


@pytest.mark.servers
def test_files_of_a_running_server_are_not_read(crashed: tuple[LocalKubernetes, str, str]) -> None:
    api, _, _ = crashed
    api.servers["pg-1"].start()

    found = read_files(context_for(api), OWN)

    assert isinstance(found, Unread)
    assert "a server uses them" in found.reason


# --- parsing ---

START = WalStart(1, Lsn(0x1000000), ())
SECOND = "000000010000000000000001"


@pytest.mark.parametrize(
    ("words", "end"),
    [
        ("error in WAL record at 0/1526048: invalid record length at 0/15261E0: wanted 24, got 0", 0x15261E0),
        ("invalid record length at 0/15261E0: expected at least 24, got 0", 0x15261E0),
        ("record with incorrect prev-link 0/FF000000 at 0/1600000", 0x1600000),
        # the wording of PostgreSQL 14 and 15, then that of later versions
        (f"unexpected pageaddr 0/5000000 in log segment {SECOND}, offset 8388608", 0x1800000),
        (f"unexpected pageaddr 0/5000000 in WAL segment {SECOND}, LSN 0/1800000, offset 8388608", 0x1800000),
        ("invalid magic number 0000 in log segment 000000010000000000000002, offset 8192", 0x2002000),
        (
            "out-of-sequence timeline ID 0 (after 1) in log segment 000000010000000000000002, offset 0",
            0x2000000,
        ),
        ('could not find file "000000010000000000000003": No such file or directory', 0x3000000),
        ('could not open file "pg_wal/000000010000000000000003": No such file or directory', 0x3000000),
    ],
)
def test_the_end_of_wal_is_parsed_from_pg_waldump_errors(words: str, end: int) -> None:
    assert parse_end(START, f"pg_waldump: error: {words}", SEGMENT) == Position(1, Lsn(end), ())


def test_a_record_that_was_cut_off_at_a_page_is_not_valid_wal() -> None:
    """PostgreSQL 15's message; the last complete record crosses a page and continues past its header."""
    said = (
        "pg_waldump: error: error in WAL record at 0/1001F00: unexpected pageaddr 0/5000000 in log segment"
        f" {SECOND}, offset 16384\n"
        "rmgr: Heap        len (rec/tot):    59/   512, tx:        740, lsn: 0/01001F00, prev 0/0, desc: -"
    )
    assert parse_end(START, said, SEGMENT).end == Lsn(0x1001F00 + 512 + 24)
    assert record_end(Lsn(0x1FFFFF8), 16, SEGMENT) == Lsn(0x2000000 + 40 + 8)


@pytest.mark.parametrize(
    "words",
    [
        "",
        "could not find a valid record after 0/1000000",
        'could not find file "000000010000000000000001": No such file or directory',
        "out of memory",
    ],
)
def test_an_unknown_message_gives_no_end_of_wal(words: str) -> None:
    with pytest.raises(ValueError, match="the end of its WAL was not found"):
        parse_end(START, words, SEGMENT)


@pytest.mark.parametrize("cause", ["Permission denied", "Input/output error"])
def test_a_segment_that_cannot_be_opened_is_not_the_end_of_wal(cause: str) -> None:
    with pytest.raises(ReadRefused):
        parse_end(START, f'could not open file "000000010000000000000003": {cause}', SEGMENT)


def test_truncated_output_is_rejected() -> None:
    with pytest.raises(ValueError, match="is incomplete"):
        parse_inspection("@@presence\nthere\n")

    look = parse_inspection(
        "@@presence\nthere\n@@server\ngone\n@@history 0000000A.history\n1\t0/50\tx\n@@end\n"
    )
    assert (look.presence, look.running, dict(look.histories)) == (Presence.THERE, False, {10: "1\t0/50\tx"})


def test_a_control_file_without_what_is_needed_is_refused() -> None:
    with pytest.raises(ValueError, match="does not print 'Database system identifier'"):
        parse_control("pg_control version number: 1300")


def test_wal_file_names_and_positions_are_inverses() -> None:
    for at in (0, SEGMENT, 0xFF000000, 0x100000000, 0x2_34000000):
        assert segment_start(segment_name(3, Lsn(at), SEGMENT), SEGMENT) == Lsn(at)


def test_wal_before_a_switch_is_in_the_new_timelines_file_or_in_a_partial_one() -> None:
    position = Position(2, Lsn(0x1800000), (Fork(1, Lsn(0x1500000)),))

    assert segments_with(position, Lsn(0x14FFFFF), SEGMENT) == (
        "000000020000000000000001",
        "000000010000000000000001",
        "000000010000000000000001.partial",
    )
    assert segments_with(position, Lsn(0x1800000), SEGMENT) == ()
    twice = Position(3, Lsn(0x1800000), (Fork(1, Lsn(0x1500000)), Fork(2, Lsn(0x1600000))))
    assert segments_with(twice, Lsn(0x14FFFFF), SEGMENT)[3:] == (
        "000000020000000000000001.partial",
        "000000010000000000000001.partial",
    )


def test_pg_controldata_of_this_machine_is_understood(tmp_path_factory: pytest.TempPathFactory) -> None:
    server = Server("pg-1").init()
    try:
        control = parse_control(run("pg_controldata", str(server.data)))
    finally:
        server.remove()

    assert (control.state, control.timeline, control.segment_bytes) == ("shut down", 1, SEGMENT)
    assert control.was_writing
