"""`restore --at`, and what the other commands make of a recovery."""

from __future__ import annotations

import shlex
from collections.abc import Callable
from dataclasses import replace
from datetime import timedelta
from typing import Any

import pytest
from broken_index import break_index
from toy_cli import CLUSTER, STORE, Cli, Done

from hasteward import MAY_SKIP, RecoveryWindow, Refused, Restores, RunFailed, hookimpl
from hasteward.domain.backups.retention_policy import Policy
from hasteward.domain.snapshots.listing import SnapshotFilter, entries
from hasteward.testing import VirtualClock
from hasteward_commands.copy.rules import missing_backups
from hasteward_commands.prune.rules import decide
from hasteward_kit.domain.kept_data import KeptData, KeptKind, Unwanted
from hasteward_testing.toy.servers import END

JSON = ("--output", "json")
NOW = VirtualClock().now()
FIRST, SECOND = NOW - timedelta(hours=2), NOW - timedelta(hours=1)
OLD, NEWER = b"old\n" + END, b"newer\n" * 300_000 + END
AT = ("--at", "90 minutes ago")


@pytest.fixture(autouse=True)
def log(cli: Cli) -> None:
    cli.toy.log = {FIRST: OLD, SECOND: NEWER}


def restore(cli: Cli, *words: str) -> Done:
    return cli("restore", *CLUSTER, *STORE, *words)


def error(done: Done) -> dict[str, Any]:
    return dict(done.envelope["errors"][0])


def last_suggested(text: str) -> list[str]:
    return shlex.split(text.rpartition("next: hasteward ")[2].splitlines()[0])


def back_up(cli: Cli, hours_ago: int) -> str:
    cli.clock = lambda: VirtualClock(NOW - timedelta(hours=hours_ago))
    snapshot = cli("backup", *CLUSTER, *STORE, *JSON).data["snapshot"]
    cli.clock = VirtualClock
    return str(snapshot)


def during_recovery(cli: Cli, act: Callable[[], None]) -> None:
    plan = cli.toy.recover

    @hookimpl
    def recover(context: Any, cluster: Any, options: Any) -> Any:
        planned = plan(context, cluster, options)
        return replace(planned, start=lambda: act() or planned.start())

    cli.toy.recover = recover


@pytest.mark.parametrize("moment", [AT, ("--before", "2")])
def test_the_moment_is_restored_and_undone(cli: Cli, moment: tuple[str, str]) -> None:
    live = cli.machine.servers.live

    done = restore(cli, *moment, "--yes")

    assert cli.machine.servers.live == OLD
    assert f"{FIRST:%Y-%m-%d %H:%M:%S} UTC" in done.out
    assert "commit 1" in done.out
    assert cli("undo", *CLUSTER, "--yes").code == 0
    assert cli.machine.servers.live == live


@pytest.mark.parametrize(("words", "status"), [((), 21), (("--dry-run", "--no-keep-old"), 0)])
def test_nothing_is_recovered_before_the_confirmation(cli: Cli, words: tuple[str, ...], status: int) -> None:
    started = []
    during_recovery(cli, lambda: started.append(True))

    assert restore(cli, *AT, *words).code == status
    assert not started


def test_a_token_confirms_one_moment_in_any_spelling_once(cli: Cli) -> None:
    planned = restore(cli, *AT, "--dry-run", *JSON).data
    confirm = ("--confirm", planned["plan"]["token"], *JSON)

    assert error(restore(cli, "--at", "89 minutes ago", *confirm))["code"] == "gate.token"
    assert restore(cli, "--at", planned["recovery"]["at"], *confirm).code == 0
    assert error(restore(cli, *AT, *confirm))["code"] == "gate.token"


def test_the_moment_of_a_dry_run_can_be_pasted(cli: Cli) -> None:
    asked = ("--at", str(FIRST + timedelta(seconds=0.5)), "--dry-run")
    token = restore(cli, *asked, *JSON).data["plan"]["token"]

    pasted = shlex.split(restore(cli, *asked).out.rpartition(", give ")[2])

    assert restore(cli, *pasted, "--confirm", token).code == 0


def test_a_token_does_not_cover_what_appears_during_the_recovery(cli: Cli) -> None:
    live, token = cli.machine.servers.live, restore(cli, *AT, "--dry-run", *JSON).data["plan"]["token"]
    during_recovery(cli, lambda: setattr(cli.toy, "gives_up", ("a new database",)))

    done = restore(cli, *AT, "--confirm", token)

    assert (done.code, cli.machine.servers.live) == (21, live)
    assert cli(*last_suggested(done.err), "--yes").code == 0
    assert cli.machine.servers.live == OLD


def test_what_the_plan_gave_up_and_the_restore_leaves_alone_is_named(cli: Cli) -> None:
    cli.toy.gives_up = ("database box (1 MiB)", "database younger (1 MiB)")
    during_recovery(cli, lambda: setattr(cli.toy, "gives_up", ("database box (2 MiB)",)))

    done = restore(cli, *AT, "--yes")

    assert "database younger is not replaced" in done.err
    assert "database box is not replaced" not in done.err


def test_a_bad_object_costs_no_second_recovery(cli: Cli) -> None:
    break_index(cli.toy)
    assert MAY_SKIP in restore(cli, *AT, "--force", "--dry-run", *JSON).data["plan"]["notes"]

    failed = restore(cli, *AT, "--yes")
    cli.toy.log = {}

    assert cli(*last_suggested(failed.err), "--yes").code == 5
    assert cli.machine.servers.live == OLD


@pytest.mark.parametrize(
    "words", [AT, ("--before", "2", "--keep-server", "--database", "box", "--programs", "/usr/bin")]
)
def test_a_recovery_that_needs_force_prints_its_command(cli: Cli, words: tuple[str, ...]) -> None:
    asked = []

    @hookimpl
    def recover(options: Any) -> Any:
        asked.append((options.target, options.keep, options.scratch, options.restore.explicit_force))
        raise Refused("a table is in doubt").forcible()

    cli.toy.recover = recover

    cli(*last_suggested(restore(cli, *words).err))

    assert asked[1] == (*asked[0][:3], True)


def test_a_restore_during_the_recovery_is_not_overwritten(cli: Cli) -> None:
    record = Restores().swapped("another", "20260101T000000Z").text
    during_recovery(cli, lambda: setattr(cli.machine.servers, "restores", record))

    assert error(restore(cli, *AT, "--yes", *JSON))["code"] == "plan.outdated"


def test_a_kept_server_alone_replaces_and_stores_nothing(cli: Cli) -> None:
    before = cli.machine.picture()

    done = restore(cli, *AT, "--keep-server")

    assert last_suggested(done.out)[0] == "discard"
    assert cli.machine.picture() == before


def test_no_routine_discards_a_kept_server() -> None:
    server = KeptData("server", "box", "run", "20200101T000000Z", KeptKind.RECOVERED)

    assert Unwanted(older_than=1).choose([server], NOW) == ()
    assert Unwanted(("server",), 1).choose([server], NOW) == Unwanted().choose([server], NOW) == (server,)


def test_a_named_database_is_restored_from_a_kept_server_too(cli: Cli) -> None:
    data = restore(cli, *AT, "--keep-server", "--database", "box", "--as", "then", *JSON).data

    assert data["restored"] == ["then"]
    assert data["recovery"]["server"]


def test_the_snapshot_is_never_latest_and_only_expires(cli: Cli) -> None:
    backup = back_up(cli, 3)
    recovered = restore(cli, *AT, "--yes", *JSON).data["snapshot"]
    listed = entries(cli.repository.snapshots())

    def kept(days: int) -> set[str]:
        decisions = decide(listed, Policy(1, 0, 0, 0), NOW + timedelta(days=days))
        return {decision.entries[0].snapshot.id for decision in decisions if decision.kept}

    assert (listed[0].snapshot.id, listed[0].snapshot.time, listed[0].proven) == (recovered, FIRST, True)
    assert f"recovered, expires {NOW + timedelta(days=7):%Y-%m-%d}" in cli("get", "backups", *STORE).out
    assert restore(cli, "--dry-run", *JSON).data["snapshot"] == backup
    assert (kept(6), kept(7)) == ({backup, recovered}, {backup})
    cli.clock = lambda: VirtualClock(NOW + timedelta(days=8))
    assert [row["id"] for row in cli("prune", *STORE, "--dry-run", *JSON).data["removed"]] == [recovered]


def test_it_is_copied_only_by_its_type(cli: Cli) -> None:
    restore(cli, *AT, "--yes")
    stored = cli.repository.snapshots()

    assert [len(missing_backups(stored, [], SnapshotFilter(type=kind))[0]) for kind in ("", "recovered")] == [
        0,
        1,
    ]


def test_a_smaller_moment_has_not_shrunk(cli: Cli) -> None:
    assert restore(cli, "--at", "1 minute ago", "--yes").code == 0

    assert restore(cli, *AT, "--yes", *JSON).envelope["warnings"] == []


def test_a_refusal_names_the_nearest_backup(cli: Cli) -> None:
    assert "this cluster has no backup to restore instead" in restore(cli, "--at", "5 hours ago").err
    oldest, middle, _ = (back_up(cli, hours)[:8] for hours in (9, 7, 4))

    assert middle in last_suggested(restore(cli, "--at", "5 hours ago").err)
    too_early = restore(cli, "--at", "1 day ago").err
    assert oldest in last_suggested(too_early)
    assert "after that moment" in too_early


@pytest.mark.parametrize("known", [True, False])
def test_only_a_backup_that_precedes_the_change_is_suggested(cli: Cli, known: bool) -> None:
    earlier, _ = back_up(cli, 4), back_up(cli, 1)

    @hookimpl
    def recover(context: Any, cluster: Any, options: Any) -> Any:
        if known:
            options.flag_earlier(earlier)
        raise Refused("a log is missing")

    cli.toy.recover = recover

    said = restore(cli, "--before", "1").err

    assert said.partition("--snapshot ")[2][:8] == (earlier[:8] if known else "")
    assert ("no backup is known to precede 1" in said) != known


def test_a_backup_that_the_engine_finds_misdated_is_not_suggested(cli: Cli) -> None:
    earlier, misdated, later = back_up(cli, 4), back_up(cli, 3), back_up(cli, 1)
    offered = []

    @hookimpl
    def recover(context: Any, cluster: Any, options: Any) -> Any:
        offered.extend(source.snapshot_id for source in options.later_backups())
        options.flag_later(misdated)
        raise Refused("a log is missing")

    cli.toy.recover = recover

    assert earlier[:8] in last_suggested(restore(cli, *AT).err)
    assert offered == [later]


@pytest.mark.parametrize("code", ["restore.no_primary", "restore.name_taken", "lock.held"])
def test_no_backup_is_suggested_that_the_same_gate_would_refuse(cli: Cli, code: str) -> None:
    back_up(cli, 4)

    @hookimpl
    def recover(context: Any, cluster: Any, options: Any) -> Any:
        raise Refused("the live server is not ready", hint="fix it", code=code)

    cli.toy.recover = recover

    assert error(restore(cli, *AT, *JSON))["hint"] == "fix it"


def test_no_backup_is_suggested_that_lacks_the_database(cli: Cli) -> None:
    dump, databases = cli.toy.dump, ["shop"]

    @hookimpl
    def listing_dump(context: Any, cluster: Any, sink: Any, options: Any) -> Any:
        return replace(dump(context, cluster, sink, options), catalog={"databases": databases})

    cli.toy.dump = listing_dump
    with_shop = back_up(cli, 9)[:8]
    databases = ["wiki"]
    back_up(cli, 7)

    assert with_shop in last_suggested(restore(cli, "--at", "5 hours ago", "--database", "shop").err)
    mistyped = error(restore(cli, "--at", "5 hours ago", "--database", "shoq", *JSON))
    assert mistyped["message"].endswith("lacks that database or table")
    assert mistyped["hint"] == "choose a later one"


def test_an_engine_gets_the_own_backups_before_the_moment(cli: Cli) -> None:
    wanted, plan, given = back_up(cli, 4), cli.toy.recover, []
    back_up(cli, 1)
    own, cli.machine.servers.identity = cli.machine.servers.identity, "namesake"
    back_up(cli, 3)
    cli.machine.servers.identity = own

    @hookimpl
    def recover(context: Any, cluster: Any, options: Any) -> Any:
        given.extend((source.snapshot_id, source.manifest.type) for source in options.backups())
        return plan(context, cluster, options)

    cli.toy.recover = recover
    restore(cli, *AT, "--dry-run")

    assert given == [(wanted, "backup")]


@pytest.mark.parametrize(
    "words",
    [
        (*AT, "--before", "2"),
        (*AT, "--snapshot", "abcd"),
        (*AT, "--from-cluster", "db/other"),
        (*AT, "-i", "1"),
        ("--keep-server",),
        ("--at", ""),
        ("--before", " "),
    ],
)
def test_an_unclear_moment_restores_nothing(cli: Cli, words: tuple[str, ...]) -> None:
    back_up(cli, 3)
    before = cli.machine.picture()

    assert restore(cli, *words, "--yes").code == 3
    assert cli.machine.picture() == before


def test_the_archive_is_verified_without_a_repository(cli: Cli) -> None:
    verify = ("verify", *CLUSTER, "--method", "native")

    assert cli(*verify, "--dry-run", *JSON).data["verdict"] is None
    assert f"{SECOND:%H:%M:%S} UTC" in cli(*verify).out
    cli.toy.log = {}
    assert cli(*verify).code == 22


def test_the_method_of_backups_is_not_that_of_verify(cli: Cli, monkeypatch: pytest.MonkeyPatch) -> None:
    backup = back_up(cli, 1)
    monkeypatch.setenv("HASTEWARD_BACKUP_METHOD", "native")

    assert cli("verify", *CLUSTER, *STORE, "--scratch-namespace", "drills", *JSON).data["snapshot"] == backup


@pytest.mark.parametrize(
    ("answer", "text"),
    [
        (RecoveryWindow("the log", FIRST - timedelta(seconds=0.5), SECOND), f"from {FIRST:%F %T} UTC to"),
        (Refused("no log", hint="switch it on", code="recovery.off"), "is off: no log; switch it on"),
        (Refused("a gap", code="recovery.gap"), "needs attention: a gap"),
        (RunFailed("no answer"), "is not known: no answer"),
    ],
)
def test_triage_tells_the_window_and_keeps_its_verdict(cli: Cli, answer: Any, text: str) -> None:
    @hookimpl
    def recovery_window() -> Any:
        if isinstance(answer, Exception):
            raise answer
        return answer

    cli.toy.recovery_window = recovery_window
    done = cli("triage", *CLUSTER)

    assert done.code == 0
    assert text in done.out


def test_changes_lead_to_the_restore_before_one(cli: Cli) -> None:
    assert "no such change" in cli("get", "changes", *CLUSTER, "--since", "5m ago").out
    assert "just before 2" in cli(*last_suggested(cli("get", "changes", *CLUSTER, *STORE).out)).out


def test_the_command_that_confirms_a_relative_time_means_the_same_moment_later(cli: Cli) -> None:
    confirming = last_suggested(restore(cli, *AT).err)
    cli.clock = lambda: VirtualClock(NOW + timedelta(minutes=45))

    assert "--confirm" in confirming
    assert cli(*confirming).code == 0
