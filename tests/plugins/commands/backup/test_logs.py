"""``backup --method logs`` and the recovery from what it saves, on the toy engine."""

from __future__ import annotations

import re
import shlex
from dataclasses import replace

import pytest
from logged_toy import FixedListing
from toy_cli import CLUSTER, STORE, Cli, Done

from hasteward import ConnectionLost
from hasteward.cli.main import main
from hasteward.domain.errors import RunFailed
from hasteward.domain.snapshots.log_chains import log_chains
from hasteward_testing.faults import FailNth, no_fault
from hasteward_testing.toy.log_files import ToyLogs

THERE = (*CLUSTER, *STORE)
JSON = ("--output", "json")


@pytest.fixture
def logs(cli: Cli) -> ToyLogs:
    return cli.with_logs()


def save(cli: Cli, *flags: str) -> Done:
    return cli("backup", *THERE, "--method", "logs", *flags)


def test_an_empty_replacement_gets_the_last_saved_commit(cli: Cli, logs: ToyLogs) -> None:
    assert save(cli).code == 21
    assert cli("backup", *THERE).code == 0
    logs.write(2)
    assert "The logs are saved up to" in save(cli).out
    logs.rotate()
    logs.write()
    assert save(cli).code == 0
    saved_rows = logs.servers.live
    logs.write()

    logs.replace()
    for _ in range(2):
        done = save(cli, "--restart-chain")
        assert (done.code, "--at latest" in done.out) == (5, True)
    done = cli("restore", *THERE, "--at", "latest", "--yes")
    assert done.code == 0, done.err
    assert logs.servers.live == saved_rows

    assert "new ones are saved" in save(cli, "--restart-chain").out
    assert save(cli, "--restart-chain").code == 0


@pytest.fixture
def saving(cli: Cli, logs: ToyLogs) -> ToyLogs:
    """The log of a server that has a backup, and a chain with one commit."""
    cli("backup", *THERE)
    logs.write()
    assert save(cli).code == 0
    return logs


def test_an_engine_without_logs_and_a_single_member_are_refused(cli: Cli) -> None:
    assert "engine toy saves no logs" in save(cli).err
    assert "exclude each other" in save(cli, "-i", "2").err
    assert "only saves logs" in cli("restore", *THERE, "--method", "logs").err


def test_a_dry_run_shows_the_plan_and_an_idle_run_saves_nothing(cli: Cli, saving: ToyLogs) -> None:
    before = list(cli.repository.listed)
    assert "(nothing new)" in save(cli).out
    saving.write()
    assert "save what the log has after position" in save(cli, "--dry-run").out
    assert cli.repository.listed == before


def test_the_last_piece_spares_the_listing_until_a_break(cli: Cli, saving: ToyLogs) -> None:
    whole = cli.repository
    last = whole.listed[-1]
    only_last = FixedListing(files=whole.files, listed=whole.listed, shown=[last])
    world = replace(cli.world, repository=lambda request, _: only_last if request.needed else whole)
    arguments = ["backup", *THERE, "--method", "logs", "--last-piece", last.id, "--restart-chain"]
    whole.on_call = FailNth(1, match="snapshots")
    assert main(arguments, world) == 0

    whole.on_call = no_fault
    saving.reset()
    assert main(arguments, world) == 5
    assert len(log_chains(whole.listed)) == 2


def test_a_break_names_its_obstacle_and_the_backup_that_ends_it(cli: Cli, saving: ToyLogs) -> None:
    saving.is_filtered = True
    done = save(cli, "--restart-chain")
    assert done.code == 5
    assert re.search("the log is filtered.*remove the filter.*hasteward backup", done.out, re.DOTALL)


def test_a_crash_is_a_warning_until_a_backup_follows(cli: Cli, saving: ToyLogs) -> None:
    saving.crash()
    done = save(cli)
    assert (done.code, "the server has crashed" in done.err) == (0, True)
    saving.write()
    done = save(cli, "--restart-chain", *JSON)
    assert (done.code, done.data["logs"]["hasCrashed"]) == (0, False)
    assert done.data["size"] > 0
    (backup,) = (snapshot for snapshot in cli.repository.listed if snapshot.id == done.data["logs"]["backup"])
    assert backup.tags.reason == "logs"


def test_a_backup_that_fails_leaves_the_break_as_the_result(cli: Cli, saving: ToyLogs) -> None:
    saving.reset()
    cli.toy.trouble = RunFailed("the dump has died")
    done = save(cli, "--restart-chain")
    assert (done.code, "is tried again in an hour: the dump has died" in done.err) == (5, True)


def test_the_log_job_makes_a_server_crash_at_most_twice(cli: Cli, saving: ToyLogs) -> None:
    saving.crash()
    has_tried = []
    for _ in range(4):
        cli.toy.trouble = ConnectionLost("table orders", reason="end of file", remedy="leave it out")
        saving.write()
        has_tried.append("end of file" in save(cli, "--restart-chain").err)
        cli.machine.clock.sleep(3700)
    assert has_tried == [True, True, False, False]


@pytest.mark.parametrize("under_operator", [False, True])
def test_the_log_job_leaves_a_lost_backup_to_its_retry(
    cli: Cli, saving: ToyLogs, under_operator: bool
) -> None:
    saving.crash()
    if not under_operator:
        cli.toy.trouble = ConnectionLost("table orders", reason="end of file", remedy="leave it out")
        cli("backup", *THERE)
    flags = ["--lost-at", "0123abcd"] if under_operator else []
    assert "no backup is made now" in save(cli, "--restart-chain", *flags).err


def test_a_plain_restore_names_the_command_for_the_newer_logs(cli: Cli, saving: ToyLogs) -> None:
    saved_rows = saving.servers.live
    saving.replace()
    refusal = cli("restore", *THERE, "--yes", "--force")
    hint = re.search(r"--at latest (--snapshot \w+)", refusal.err)
    assert (refusal.code, bool(hint)) == (21, True)
    assert hint
    assert cli("restore", *THERE, *hint[1].split(), "--dry-run").code == 0
    assert cli("restore", *THERE, *hint[0].split(), "--yes").code == 0
    assert saving.servers.live == saved_rows


def test_an_accident_is_found_in_the_saved_logs_of_a_lost_server(cli: Cli, saving: ToyLogs) -> None:
    good_rows = saving.servers.live
    cli.machine.damage()
    save(cli)
    saving.replace()
    (change,) = cli("get", "changes", *THERE, *JSON).data["changes"]
    assert cli("get", "changes", *CLUSTER, *JSON).code != 0
    assert cli("restore", *THERE, "--before", change["id"], "--yes").code == 0
    assert saving.servers.live == good_rows


def run_suggested(cli: Cli, done: Done, *flags: str) -> Done:
    """Run the last command that `done` suggests, with `flags` in place of --dry-run."""
    words = shlex.split(re.findall("next: hasteward (.*)", done.out)[-1])
    return cli(*(word for word in words if word != "--dry-run"), *flags)


def test_an_accident_before_a_break_is_found_after_a_new_chain_has_started(cli: Cli, saving: ToyLogs) -> None:
    good_rows = saving.servers.live
    cli.machine.damage()
    save(cli)
    saving.reset()
    save(cli, "--restart-chain")

    newest = cli("get", "changes", *THERE)
    assert "no such change" in newest.out
    assert run_suggested(cli, run_suggested(cli, newest, *STORE), *STORE, "--yes").code == 0
    assert saving.servers.live == good_rows

    after_the_break = f"{log_chains(cli.repository.listed)[0].until:%Y-%m-%dT%H:%M:%SZ}"
    assert cli("get", "changes", *THERE, "--since", after_the_break, *JSON).data["earlier"] is None
    assert cli("get", "changes", *THERE, "--snapshot", "ffffffff").code == 3


def test_a_native_restore_test_reads_the_saved_logs(cli: Cli, saving: ToyLogs) -> None:
    done = cli("verify", *THERE, "--method", "native")
    assert (done.code, "the saved logs end at" in done.out) == (0, True)
    piece = log_chains(cli.repository.listed)[0].last_snapshot
    cli.repository.files[piece.id] = cli.repository.files[piece.id].replace(b"add", b"set")
    saving.write()
    assert "does not match its digest" in cli("verify", *THERE, "--method", "native").err


def test_rows_are_compared_with_the_saved_logs_after_a_reset(cli: Cli, saving: ToyLogs) -> None:
    moment = f"{log_chains(cli.repository.listed)[0].until:%Y-%m-%dT%H:%M:%SZ}"
    saving.reset()
    done = cli("diff", *THERE, "--rows", "--database", "box", "--at", moment)
    assert done.code == 0, done.err
