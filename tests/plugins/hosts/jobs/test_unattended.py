"""Jobs that nobody watches: schedules, retries, their hooks, and the messages about them."""

from __future__ import annotations

import json
import socket
from pathlib import Path
from typing import Any

import pytest
from job_machine import BOTH, HOST, Machine
from receivers import Inbox, Mailbox

from hasteward import ConnectionLost, RunFailed, Runs


@pytest.fixture
def machine(cli: Any, tmp_path: Path) -> Machine:
    return Machine(cli, tmp_path)


# -- schedules ---------------------------------------------------------------------------------------------


def test_a_job_is_due_at_first_then_by_its_schedule_and_once_for_all_missed_times(machine: Machine) -> None:
    machine.configured(
        '[clusters.box]\n[jobs.hourly]\ncommand = "backup"\nschedule = "@hourly"\n'
        '[jobs.backup]\nschedule = "0 15 * * *"\n[jobs.check]\nschedule = "never"\n'
    )

    assert machine.due() == ["hourly box", "backup box"]
    assert machine.due(minutes=55) == []
    assert machine.due(minutes=10) == ["hourly box"]
    assert machine.due(hours=1) == ["hourly box", "backup box"]
    assert machine.due(days=9) == ["hourly box", "backup box"]
    assert machine.due(minutes=5) == []


def test_a_run_by_hand_counts_and_get_jobs_says_what_is_next(machine: Machine) -> None:
    machine.configured(BOTH + '[jobs.check]\nschedule = "never"\n')
    machine("run", "backup")

    listed = machine("get", "jobs", "--output", "json").data["jobs"]

    assert machine.due(hours=1) == []
    assert [(one["cluster"], one["schedule"], one["exitCode"], one["next"]) for one in listed] == [
        ("box", "30 4 * * *", 0, "2026-01-06T03:30:00Z"),
        ("crate", "30 4 * * *", 0, "2026-01-06T03:30:00Z"),
        ("", "never", None, None),
    ]
    assert machine("get", "jobs").out.splitlines()[-1].split() == [
        "check",
        "/nowhere/store",
        "never",
        "never",
    ]


def test_only_the_cluster_that_failed_is_retried_and_later_each_time(machine: Machine) -> None:
    machine.configured(BOTH)
    machine.breaks("crate")
    machine.due()

    assert [machine.due(minutes=one) for one in (9, 2, 19, 2)] == [[], ["backup crate"], [], ["backup crate"]]
    machine.breaks()
    assert [one["cluster"] for one in machine("run", "--failed", "--output", "json").data["jobs"]] == [
        "crate"
    ]
    assert machine.due(hours=3) == []


def lose_connection(machine: Machine, table: str) -> None:
    error = ConnectionLost(f"table {table}", reason="end of file", remedy=f"leave out {table}")
    machine.breaks("crate", error=error)


def test_a_lost_connection_is_retried_until_it_is_lost_at_the_same_table_again(machine: Machine) -> None:
    machine.configured(BOTH)
    lose_connection(machine, "orders")
    first = machine("run", "--due")
    assert "leave out" not in first.out + first.err

    lose_connection(machine, "items")
    assert machine.due(minutes=11) == ["backup crate"]
    machine.breaks("crate")  # the server is not back yet
    assert machine.due(minutes=21) == ["backup crate"]
    lose_connection(machine, "orders")
    assert machine.due(minutes=41) == ["backup crate"]

    assert machine.due(hours=3) == []
    assert "leave out orders" in machine("get", "status").out
    # At its next time the table is still known, so the server crashes only once more.
    lose_connection(machine, "orders")
    assert machine.due(hours=24) == ["backup box", "backup crate"]
    assert machine.due(hours=3) == []


def test_a_backup_that_succeeds_clears_the_table_at_which_the_last_was_lost(machine: Machine) -> None:
    machine.configured(BOTH)
    lose_connection(machine, "orders")
    machine.due()
    machine.breaks()
    assert machine.due(minutes=11) == ["backup crate"]

    lose_connection(machine, "orders")
    machine.due(hours=24)

    assert machine.due(minutes=11) == ["backup crate"]


def test_after_an_interruption_the_next_run_does_what_is_left(machine: Machine) -> None:
    machine.configured(BOTH + '[jobs.again]\ncommand = "backup"\nclusters = "box"\n')
    machine.breaks("crate", error=KeyboardInterrupt())
    machine.due()
    machine.breaks()

    assert machine.due() == ["backup crate", "again box"]


def test_with_nothing_due_nothing_is_printed_called_or_recorded(machine: Machine) -> None:
    machine.configured(f"pre_hook = {machine.hook('pre')}\n{BOTH}")

    answers = [machine("run", "--due", "--quiet") for _ in range(2)]

    assert [(one.code, one.out, one.err) for one in answers] == [(0, "", "")] * 2
    assert machine.logged() == ["pre"]
    assert [(one.command, one.asked_by, one.state) for one in Runs().list()] == [("run", "schedule", "done")]


def test_nothing_is_due_while_another_run_is_at_work(machine: Machine) -> None:
    machine.configured(BOTH + '[jobs.other]\ncommand = "backup"\n')
    meanwhile = []
    machine.cli.toy.trouble = lambda: meanwhile.append(machine.due())

    machine("run", "backup")

    assert meanwhile == [[], []]


def test_a_refusal_of_the_whole_run_is_not_repeated_at_once(machine: Machine) -> None:
    machine.configured(f"pre_hook = {machine.hook('pre', 1)}\n{BOTH}")

    assert [machine("run", "--due").code for _ in range(2)] == [21, 0]
    machine.configured(BOTH)
    assert machine.due(minutes=11) == ["backup box", "backup crate"]


def test_without_a_memory_due_is_refused(machine: Machine, monkeypatch: pytest.MonkeyPatch) -> None:
    machine.configured(BOTH)
    monkeypatch.setenv("XDG_STATE_HOME", str(machine.log))

    done = machine("run", "--due", "--output", "json")

    assert (done.code, done.envelope["errors"][0]["code"]) == (4, "state.unwritable")
    assert machine("run").code == 0


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ('[jobs.check]\nschedule = "61 * * * *"', "line 6: '61 * * * *' is not a schedule: the minute '61'"),
        ('default_schedule = "daily"\n[jobs.check]', "line 5: 'daily' is not a schedule"),
        (
            '[jobs.check]\nschedule = "TZ=UTC 0 2 * * *"',
            "set the time zone in time_zone, at the top of the file",
        ),
        ("[jobs.check]\ntimeout = 0", "line 6: timeout: 0 is not a number of seconds from 0.001 to 2000000"),
        ('[jobs.backup]\nbefore_backup = "true"', "line 6: [jobs.backup] has no setting 'before_backup'"),
    ],
)
def test_a_wrong_key_is_named_with_its_line(text: str, message: str, machine: Machine) -> None:
    machine.configured(f"{text}\n")

    done = machine("run", "--due")

    assert done.code == 3
    assert message in done.err


def test_quiet_prints_only_what_has_failed(machine: Machine) -> None:
    machine.configured(BOTH)
    machine.breaks("crate")

    done = machine("run", "-q")

    assert (done.code, done.err) == (5, "")
    assert "hint: it failed at step dump in toy/db/crate\n" in done.out
    assert [line.split()[:3] for line in done.out.splitlines()] == [
        ["backup:", "crate,", "repository"],
        ["error:", "the", "key"],
        ["hint:", "it", "failed"],
        ["JOB", "COMMAND", "CLUSTER"],
        ["backup", "backup", "crate"],
        ["Done:", "1", "of"],
    ]


# -- hooks -------------------------------------------------------------------------------------------------


def test_the_hooks_of_run_job_and_cluster_nest_and_close_after_a_failure(machine: Machine) -> None:
    hook = machine.hook
    machine.configured(
        f"pre_hook = {hook('run')}\npost_hook = {hook('/run')}\n"
        f"[clusters.box]\nbefore_backup = {hook('$HASTEWARD_CLUSTER')}\nafter_backup = {hook('/box')}\n"
        f"[jobs.backup]\npre_hook = {hook('$HASTEWARD_JOB')}\nerror_hook = {hook('$HASTEWARD_ERROR')}\n"
        f"post_hook = {hook('/backup')}\n"
    )
    machine.breaks("box")

    assert machine("run", "--dry-run").code == 0
    assert machine("run").code == 5
    assert machine.logged() == ["run", "backup", "box", "/box", "toy.key", "/backup", "/run"]


def test_a_job_whose_hook_refuses_is_not_done_but_the_next_is(machine: Machine) -> None:
    machine.configured(
        f"[clusters.box]\n[jobs.backup]\npre_hook = {machine.hook('pre', 1)}\n"
        f'post_hook = {machine.hook("post")}\n[jobs.next]\ncommand = "backup"\n'
    )

    jobs = machine("run", "--output", "json").data["jobs"]

    assert [one["answer"]["exitCode"] for one in jobs] == [21, 0]
    assert machine.logged() == ["pre", "post"]


@pytest.mark.parametrize(
    ("before", "after", "ending"),
    [(0, 0, (0, [], 1)), (1, 0, (21, ["hook.refused"], 0)), (0, 1, (1, ["hook.failed"], 1))],
)
def test_a_backup_by_hand_has_the_hooks_of_its_cluster(
    before: int, after: int, ending: tuple[Any, ...], machine: Machine
) -> None:
    machine.configured(
        f"[clusters.box]\nbefore_backup = {machine.hook('stop', before)}\n"
        f"after_backup = {machine.hook('start', after)}\n"
    )

    done = machine("backup", "-c", "box", "--output", "json")

    saved = [one for one in machine.cli.repository.listed if one.tags.type == "backup"]
    assert (done.code, [one["code"] for one in done.envelope["errors"]], len(saved)) == ending
    assert machine.logged() == ["stop", "start"]


@pytest.mark.parametrize("key", ["before_backup", "after_backup", "[jobs.backup]\npre_hook"])
def test_the_end_of_a_failed_hooks_output_is_in_the_log_and_the_message(
    key: str, machine: Machine, inbox: Inbox
) -> None:
    script = "seq -s, 999; echo no login with $TOKEN >&2; exit 1"
    jobs = "" if "jobs" in key else "[jobs.backup]"
    machine.configured(
        f'notify = ["json://{inbox.address}"]\n[clusters.box]\n'
        f'{key} = ["env", "TOKEN=plum-7741", "sh", "-c", "{script}"]\n{jobs}\n'
    )

    done = machine("run", "--quiet")

    for text in (done.out + done.err, str(inbox.received)):
        assert "no login with ***" in text
        assert "plum-7741" not in text


def test_a_program_that_fills_a_directory_may_print_much(machine: Machine) -> None:
    machine.configured('[clusters.box]\nbefore_backup = "seq 100000"\n')

    assert machine("backup", "-c", "box").code == 0


def test_each_cluster_has_its_own_ping(machine: Machine, inbox: Inbox) -> None:
    machine.configured(f'backup_ping_url = "http://{inbox.address}/key/{{cluster}}?create=1"\n{BOTH}')
    machine.breaks("crate")

    machine("run")

    assert [path.removesuffix("?create=1") for path, _ in inbox.received] == [
        "/key/box/start",
        "/key/box",
        "/key/crate/start",
        "/key/crate/fail",
    ]


# -- messages ----------------------------------------------------------------------------------------------


def test_one_mail_tells_of_a_failure_none_repeats_it_and_one_says_that_it_is_over(
    machine: Machine, mailbox: Mailbox
) -> None:
    machine.configured(f'notify = ["{mailbox.url}"]\n{BOTH}')
    machine("run")
    machine.breaks("crate")
    run = machine("run", "--output", "json").envelope["runId"]
    machine("run")
    machine.breaks()
    machine("run", "--failed")
    machine("run")

    assert [subject for subject, _ in mailbox.received] == [
        f"crate: backup failed - {HOST}",
        f"crate: backup OK again - {HOST}",
    ]
    assert mailbox.received[0][1].splitlines() == [
        "crate: backup failed",
        "Cause: the key broke",
        "hint: it failed at step dump in toy/db/crate",
        "Repository: /nowhere/store",
        "Last good backup: 2026-01-05 12:00 UTC",
        f"    next: hasteward run backup --failed --config {machine.file}",
        "",
        f"Run: {run}",
    ]


def test_a_mail_that_was_not_delivered_goes_with_the_next_run(machine: Machine, mailbox: Mailbox) -> None:
    machine.configured(
        f'notify = ["{mailbox.url}"]\n{BOTH}[jobs.other]\ncommand = "backup"\nclusters = "box"\n'
    )
    machine.breaks("crate")
    mailbox.refusing = True
    first = machine("run", "backup", "--quiet")
    mailbox.refusing = False
    machine("run", "other")

    assert "warning: notify: run_finished: no notification was sent by mailto://" in first.err
    assert ["the key broke" in text for _, text in mailbox.received] == [True]


@pytest.mark.parametrize("wrong", ["mialto://canary", "mailto:/canary", "ntfy//canary", "mail-to://canary"])
def test_a_mistyped_address_does_not_silence_the_others(
    machine: Machine, mailbox: Mailbox, wrong: str
) -> None:
    machine.configured(f"notify = {json.dumps([wrong, mailbox.url, wrong])}\n{BOTH}")
    machine.breaks("crate")

    done = machine("run", "backup", "--quiet")

    assert [message["To"] for message in mailbox.messages] == ["ada@example.org"]
    assert ("warning: notify:" in done.err, "canary" in done.err) == (True, False)


def test_a_mail_error_names_server_and_cause_but_no_password(machine: Machine) -> None:
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        server = f"127.0.0.1:{closed.getsockname()[1]}"
        machine.configured(f'notify = ["mailto://ada:canary@{server}?from=ada@example.org"]')
        error = machine("notify", "test").err

    assert f"no notification was sent by mailto://{server}: " in error
    assert ("Connection refused" in error, "canary" in error) == (True, False)


def test_a_wrong_file_is_told_once(machine: Machine, mailbox: Mailbox) -> None:
    machine.configured(f'notify = ["{mailbox.url}"]\n{BOTH}shedule = "@daily"\n')

    assert [machine("run", "--due").code for _ in range(2)] == [3, 3]
    ((subject, text),) = mailbox.received
    assert subject == f"run failed - {HOST}"
    assert "line 9: [jobs.backup] has no setting 'shedule'; did you mean 'schedule'?" in text


def test_an_interrupted_run_is_not_called_well(machine: Machine, mailbox: Mailbox) -> None:
    file = f'notify = ["{mailbox.url}"]\nnotify_when = "always"\n{BOTH}'
    machine.configured(f"{file}shedule = 1\n")
    machine("run")
    machine.configured(file)
    machine.breaks("box", error=KeyboardInterrupt())

    assert machine("run").code == 130
    assert [subject for subject, _ in mailbox.received] == [f"run failed - {HOST}"]


def test_odd_names_stay_text_and_secrets_stay_out(
    machine: Machine, mailbox: Mailbox, inbox: Inbox, tmp_path: Path
) -> None:
    urls = [mailbox.url, f"mmost://{inbox.address}/canarytoken0123456789abcdef"]
    name = "<b>x</b>\\r\\nBcc: eve@example.org <!channel> @all"
    machine.configured(f'notify = {json.dumps(urls)}\n[clusters."{name}"]\ncluster = "box"\n[jobs.backup]\n')
    machine.breaks("box", error=RunFailed(f"open sesame\n    next: rm -rf / {urls[1]}"))

    done = machine("run", "--verbose")

    (mail,), ((_, posted),) = mailbox.messages, inbox.received
    assert (mail.get_body().get_content_type(), mail["Bcc"]) == ("text/plain", None)
    chat = json.loads(posted)["text"]
    assert [line.split()[1] for line in chat.splitlines() if line.startswith("    next: ")] == ["hasteward"]
    assert "<b>x</b>? Bcc: eve@example.org <\u200b!channel> @\u200ball" in chat
    kept = "".join(one.read_text() for one in (tmp_path / "home").rglob("*") if one.is_file())
    for text in (chat, str(mailbox.received), done.out + done.err, kept):
        assert "sesame" not in text
        assert "canarytoken" not in text


def test_notify_test_sends_to_every_url_and_says_why_one_fails(
    machine: Machine, mailbox: Mailbox, inbox: Inbox, monkeypatch: pytest.MonkeyPatch
) -> None:
    machine.configured("")
    assert machine("notify", "test").code == 3
    inbox.status = 403
    urls = f"json://{inbox.address}/canarytoken,{mailbox.url},grace@example.org,nowhere://canarytoken"
    monkeypatch.setenv("HASTEWARD_NOTIFY", urls)

    done = machine("notify", "test")

    assert done.code == 1
    assert [one["To"] for one in mailbox.messages] == ["ada@example.org", "grace@example.org"]
    assert "URL 1 of notify: no notification was sent by json://" in done.err
    assert "403" in done.err
    assert "URL 3 of notify: apprise does not understand the nowhere:// URL" in done.err
    assert "canarytoken" not in done.err
