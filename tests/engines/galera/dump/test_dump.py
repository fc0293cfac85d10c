"""Which member is dumped, and what happens if it leaves."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace

import pytest

from hasteward import ConnectionLost, DependencyError, PodRef, Refused, RunFailed, SourceLost, testing
from hasteward.pipelines.backup.run import BackupOptions, BackupResult, backup
from hasteward.testing import Result
from hasteward_testing.faults import asks_api, away
from hasteward_testing.reporter import RecordingReporter

from tests.engines.galera.support.galera_kit import CLUSTER, ENGINE, ZERO, Server, World
from tests.engines.galera.support.galera_sql import Database

LOST = b"mariadb-dump: Couldn't execute 'SELECT " + b"a, " * 500 + b"': Lost connection (2013)"


class Site:
    """Three members with a shop. `during` is called with a member while it is dumped, and may fail that."""

    def __init__(self, truth: World, during: Callable[[Server], bytes] = lambda _: b"") -> None:
        database = self.database = Database()

        def programs(pod: PodRef, argv: Sequence[str], stdin: bytes) -> Result | None:
            if argv[0] == "mariadb-dump" and (said := during(truth.servers[pod.name])):
                return Result(b"-- the beginning", said, 2)
            return database(pod, argv, stdin)

        truth.database = programs
        self.world = testing.World(CLUSTER, truth.kubernetes(), lambda: database.live, database.damage)
        self.reporter = RecordingReporter()

    def backup(self, member: int | None = None) -> BackupResult:
        context = replace(self.world.context(), reporter=self.reporter)
        return backup(ENGINE, context, CLUSTER, self.world.repository, BackupOptions(source=member))


def cut_off(server: Server) -> bytes:
    server.primary = False
    return LOST


def killed(server: Server) -> bytes:
    server.answers = False
    return LOST


def cut_off_unnoticed(server: Server) -> bytes:
    server.primary = False
    return b""


@pytest.mark.parametrize("output", [LOST, b""], ids=["during the dump", "after the dump"])
def test_a_member_is_not_blamed_if_the_api_server_is_lost(output: bytes) -> None:
    def refuse(call: str) -> None:
        if asks_api(call):
            raise away(call)

    def lose_the_api_server(_: Server) -> bytes:
        site.world.kubernetes.on_call = refuse
        return output

    site = Site(World(), lose_the_api_server)

    with pytest.raises(DependencyError):
        site.backup(member=1)


@pytest.mark.parametrize("leaves", [cut_off, killed, cut_off_unnoticed])
def test_another_member_is_dumped_if_the_first_one_leaves(leaves: Callable[[Server], bytes]) -> None:
    site = Site(World(), lambda server: leaves(server) if server.name == "db-2" else b"")

    result = site.backup()

    assert (result.member, len(site.world.proven())) == ("db-1", 1)
    assert site.reporter.warnings() == ["dump.moved"]
    assert site.world.repository.files[result.snapshot].count(b"written by hasteward") == 1


@pytest.mark.parametrize(("member", "last"), [(1, "db-1"), (None, "db-0")], ids=["named", "all leave"])
def test_without_another_member_one_sentence_says_why_there_is_no_backup(
    member: int | None, last: str
) -> None:
    site = Site(World(), cut_off)

    with pytest.raises(SourceLost) as caught:
        site.backup(member)

    assert caught.value.message == f"{last} left its component while it was dumped (it is non-Primary now)"
    assert site.world.proven() == []


def test_a_failure_of_a_member_that_stays_is_told_as_it_is() -> None:
    site = Site(World(), lambda _: b"Table 'item' is marked as crashed")

    with pytest.raises(RunFailed, match="marked as crashed"):
        site.backup()

    assert site.reporter.warnings() == []


def under_zeros() -> World:
    truth = World(primary="db-1")
    for server in truth.servers.values():
        server.uuid = ZERO
    return truth


def test_under_the_zero_uuid_the_member_that_clients_use_is_dumped_with_a_warning() -> None:
    site = Site(under_zeros())

    assert (site.backup().member, site.reporter.warnings()) == ("db-1", ["dump.uncompared"])


def test_two_components_under_the_zero_uuid_need_a_choice() -> None:
    truth = under_zeros()
    truth.among("db-0", "db-1")
    truth.among("db-2")
    site = Site(truth)

    with pytest.raises(Refused, match="accept writes, but not in one Primary component"):
        site.backup()

    assert site.backup(2).member == "db-2"


def crashed_in_table(server: Server) -> bytes:
    server.answers = False
    return b"mariadb-dump: Error 2013: Lost connection when dumping table `item` at row: 7"


def test_no_other_member_is_dumped_if_the_first_one_has_crashed_on_a_table() -> None:
    site = Site(World(), lambda server: crashed_in_table(server) if server.name == "db-2" else b"")

    with pytest.raises(ConnectionLost, match=r"lost while table shop\.item was read") as caught:
        site.backup()

    assert caught.value.blamed().hint.endswith("--exclude-table-data shop.item")
    assert site.world.proven() == []


@pytest.mark.parametrize(("timeouts", "gaps"), [(0, []), (1, [("dump.stale", "lag")])])
def test_a_member_first_applies_the_commits_of_the_others(timeouts: int, gaps: list[tuple[str, str]]) -> None:
    site = Site(World())
    site.database.sync_timeouts = timeouts

    result = site.backup()

    commands = [" ".join(argv) for argv in site.database.argvs]
    first = next(command for command in commands if "wsrep_sync_wait" in command or "-dump --" in command)
    assert "wsrep_sync_wait" in first
    assert [(gap.code, gap.subject) for gap in result.gaps] == gaps
