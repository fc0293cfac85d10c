"""A verify job with ``replay_logs``, and what ``get status`` and the mail then say. On the toy engine."""

from __future__ import annotations

import shlex
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from job_machine import Machine
from receivers import Mailbox

from hasteward import ClusterRef, EngineContext, RecoveryOptions, Refused, Untried, hookimpl
from hasteward_testing.toy.logging_engine import LoggingToyEngine

JOBS = """
[clusters.box]
[jobs.backup]
[jobs.logs]
command = "backup"
method = "logs"
schedule = "*/5 * * * *"
[jobs.verify]
scratch_namespace = "drills"
"""
REPLAY = "recovery.replay"
FAILURE = Refused("the replay failed", hint="recover to an earlier moment", code=REPLAY)


class Host(Machine):
    """A machine whose cluster has a log. The replay onto each backup in `failing` raises that error."""

    def __init__(self, cli: Any, folder: Path, mailbox: Mailbox) -> None:
        super().__init__(cli, folder)
        self.logs = cli.with_logs()
        self.clock = cli.machine.clock
        self.failing: dict[str, Exception] = {}
        self.bases: list[str] = []
        self.configured(f'notify = ["{mailbox.url}"]\n{JOBS}replay_logs = true\n')

        @hookimpl
        def recover(context: EngineContext, cluster: ClusterRef, options: RecoveryOptions) -> Any:
            planned = LoggingToyEngine.recover(cli.toy, context, cluster, options)

            def start() -> Any:
                self.bases.append(planned.base)
                if planned.base in self.failing:
                    raise self.failing[planned.base]
                return planned.start()

            return replace(planned, start=start)

        cli.toy.recover = recover

    def answer(self, job: str, *flags: str) -> Any:
        return self("run", job, *flags, "--output", "json").data["jobs"][0]["answer"]

    def back_up(self) -> str:
        return str(self.answer("backup")["data"]["snapshot"])

    def work(self, hours: float) -> None:
        """Let the time pass with a commit, and save the logs."""
        self.clock.sleep(hours * 3600)
        self.logs.write()
        assert self("run", "logs").code == 0

    def status(self) -> tuple[list[str], list[str]]:
        """Return the codes of the reasons, and of the notes."""
        data = self("get", "status", "--output", "json").data
        return [reason["code"] for reason in data["reasons"]], [note["code"] for note in data["notes"]]


@pytest.fixture
def host(cli: Any, tmp_path: Path, mailbox: Mailbox) -> Host:
    return Host(cli, tmp_path, mailbox)


def test_logs_are_noted_as_untested_until_any_machine_has_replayed_them(host: Host, mailbox: Mailbox) -> None:
    host.back_up()
    nothing_saved = host.answer("verify")
    assert (nothing_saved["success"], nothing_saved["data"]["logs"]) == (True, None)
    assert host.status() == ([], [])

    host.work(hours=0.1)
    assert host.answer("verify", "--dry-run")["data"]["logs"]["plan"]
    assert (host.status(), host("get", "status").code, host.bases) == (([], ["logs.untested"]), 0, [])
    assert "never tested" in host("get", "status", "--fleet").out

    data = host.answer("verify")["data"]
    assert (data["verdict"], data["logs"]["verdict"]) == ("verified", "verified")
    assert (host.status(), mailbox.received) == (([], []), [])
    assert host("get", "status", "--fleet", "--output", "json").data["notes"] == []


def test_a_job_without_the_key_replays_nothing(host: Host) -> None:
    host.configured(JOBS)
    host.back_up()
    host.work(hours=0.1)

    assert host.answer("verify")["data"]["logs"] is None
    assert (host.bases, host.status()) == ([], ([], ["logs.untested"]))


@pytest.mark.parametrize("by_job", [False, True])
def test_a_failed_replay_is_one_alert_which_the_printed_backup_ends(
    host: Host, mailbox: Mailbox, by_job: bool
) -> None:
    first = host.back_up()
    host.failing[first] = FAILURE
    host.work(hours=0.1)

    answer = host.answer("verify")
    assert (answer["exitCode"], answer["data"]["verdict"]) == (22, "verified")
    assert host.status() == ([REPLAY], [])
    host("run", "verify")
    ((_, mail),) = mailbox.received
    assert (mail.count("if the server is lost"), "next: hasteward backup" in mail) == (1, True)
    assert "earlier moment" not in mail

    (reason,) = host("get", "status", "--output", "json").data["reasons"]
    assert host.cli(*shlex.split(reason["next"])[1:], "--config", str(host.file)).code == 0
    assert host.status() == ([], [REPLAY])
    host.work(hours=0.01)
    assert host.status() == ([], [REPLAY])
    test = ("run", "verify") if by_job else ("verify", "-c", "box", "--method", "native")
    assert host(*test).code == 0
    assert host.status() == ([], [])


def test_just_after_a_backup_the_logs_before_it_are_replayed_too(host: Host) -> None:
    first = host.back_up()
    host.work(hours=10)
    second = host.back_up()
    host.work(hours=0.1)
    assert host.answer("verify")["data"]["logs"]["verdict"] == "verified"

    host.work(hours=6)
    host("run", "verify")
    assert host.bases == [first, second]


@pytest.mark.parametrize("has_log_job_run", [False, True])
def test_a_failure_before_the_newest_backup_is_only_a_note(
    host: Host, mailbox: Mailbox, has_log_job_run: bool
) -> None:
    host.failing[host.back_up()] = FAILURE
    host.work(hours=2)
    host.back_up()
    if has_log_job_run:
        host.work(hours=0.1)

    answer = host.answer("verify")

    assert (answer["exitCode"], answer["data"]["logs"]["verdict"]) == (0, "superseded")
    assert [warning["code"] for warning in answer["warnings"]] == ["verify.superseded_logs"]
    assert (host.status(), mailbox.received) == (([], [REPLAY]), [])


def test_logs_that_are_saved_by_hand_are_replayed_after_a_backup_too(host: Host) -> None:
    first = host.back_up()
    host.logs.write()
    assert host("backup", "-c", "box", "--method", "logs").code == 0
    host.clock.sleep(60)
    host.back_up()

    assert (host.answer("verify")["data"]["logs"]["verdict"], host.bases) == ("verified", [first])


def test_a_test_between_the_cure_and_the_next_log_run_raises_no_new_alert(host: Host) -> None:
    host.failing[host.back_up()] = FAILURE
    host.work(hours=0.1)
    host("run", "verify")
    host.clock.sleep(60)
    host.back_up()

    result = host("verify", "-c", "box", "--method", "native")

    assert (result.code, "the saved logs end before the newest backup" in result.err) == (22, True)
    assert host.status() == ([], [REPLAY])


def test_the_cure_repeats_the_selection_of_the_backups(host: Host) -> None:
    excluding = ("--exclude-table-data", "a b*")
    backup = host("backup", "-c", "box", *excluding, "--output", "json").data["snapshot"]
    host.failing[backup] = FAILURE
    host.logs.write()
    assert host("backup", "-c", "box", "--method", "logs", "--logs-may-contain", "a b*").code == 0

    result = host("verify", "-c", "box", "--method", "native")

    reasons = host("get", "status", "--output", "json").data["reasons"]
    (command,) = (reason["next"] for reason in reasons if reason["code"] == REPLAY)
    assert command.endswith(shlex.join(excluding))
    assert shlex.join(excluding) in result.err


def test_without_room_for_the_earlier_logs_the_newest_are_still_tested(host: Host) -> None:
    host.failing[host.back_up()] = Refused("the disk is too small", code="recovery.space")
    host.work(hours=2)
    host.back_up()
    host.work(hours=0.1)

    answer = host.answer("verify")

    assert answer["data"]["logs"]["verdict"] == "verified"
    assert [warning["code"] for warning in answer["warnings"]] == ["verify.fewer_logs"]


@pytest.mark.parametrize("code", ["recovery.space", "recovery.plugin", "recovery.during_restore"])
def test_what_no_backup_cures_could_not_be_tried(host: Host, code: str) -> None:
    host.failing[host.back_up()] = Refused("something is missing", code=code)
    host.work(hours=0.1)

    answer = host.answer("verify")

    data = answer["data"]
    assert (answer["exitCode"], data["verdict"], data["logs"]["verdict"]) == (4, "verified", None)
    assert host.status() == (["verify.untried"], ["logs.untested"])
    assert "hasteward backup" not in host("get", "status").out


def test_a_dump_that_cannot_be_tested_does_not_hide_the_replay(host: Host) -> None:
    host.failing[host.back_up()] = FAILURE
    host.work(hours=0.1)

    @hookimpl
    def drill() -> Any:
        raise Untried("there is no such image")

    host.cli.toy.drill = drill

    (error,) = host.answer("verify")["errors"]

    assert "no such image; the saved logs do not replay" in error["message"]
    assert "hasteward backup" in error["hint"]
    assert sorted(host.status()[0]) == [REPLAY, "verify.untried"]


def test_a_dump_that_differs_does_not_hide_the_replay(host: Host) -> None:
    backup = host.back_up()
    host.failing[backup] = FAILURE
    host.work(hours=0.1)
    files = host.cli.repository.files
    files[backup] = files[backup].swapcase()

    answer = host.answer("verify")

    assert [error["code"] for error in answer["errors"]] == ["verify.differs", REPLAY]
    assert sorted(host.status()[0]) == [REPLAY, "verify.differs"]


def test_logs_with_a_break_are_not_replayed(host: Host) -> None:
    host.back_up()
    host.work(hours=0.1)
    host.logs.replace()
    host("run", "logs")

    assert (host.answer("verify")["success"], host.bases) == (True, [])
    assert host.status() == (["logs.broken"], [])
