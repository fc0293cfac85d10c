"""Jobs in real processes, with real restic: side by side, stopped, killed, and under ``serve --local``."""

from __future__ import annotations

import contextlib
import os
import select
import signal
import subprocess
import urllib.request
from pathlib import Path

import pytest
from local_servers import free_port
from office import PASSWORD, Office, until
from receivers import Mailbox

from hasteward.adapters.descriptors import exit_descriptor

pytestmark = pytest.mark.servers


@pytest.fixture
def office(tmp_path: Path) -> Office:
    return Office(tmp_path)


def test_clusters_run_side_by_side_and_one_that_hangs_is_stopped_and_closed(office: Office) -> None:
    # neither can go on before the other has begun
    meet = f"until [ $(grep -c here {office.log}) = 2 ]; do sleep 0.1; done"
    both = "".join(office.directory(one, more=f"before_backup = {office.hook('here', meet)}") for one in "ab")
    stuck = office.directory(
        "stuck", more=f"before_backup = 'sleep 600'\nafter_backup = {office.hook('closed')}"
    )
    office.configured(
        f'{both}{stuck}[jobs.backup]\nclusters = ["a", "b"]\n[jobs.verify]\nclusters = "a"\ntimeout = 600\n'
        '[jobs.short]\ncommand = "backup"\nclusters = "stuck"\ntimeout = 10\n'
    )

    jobs = office.data("run", "--verbose")["jobs"]

    assert [[error["code"] for error in one["answer"]["errors"]] for one in jobs] == [
        [],
        [],
        [],
        ["job.timeout"],
    ]
    assert jobs[2]["answer"]["data"]["verdict"] == "verified"
    # on a busy machine, the time may be over before the first hook
    assert office.logged() in (["here", "here", "closed"], ["here", "here"])
    assert not any(
        PASSWORD in one.read_text() for one in (office.folder / "state").rglob("*") if one.is_file()
    )


@pytest.mark.parametrize("victim", ["run", "child", "both"])
def test_after_backup_runs_once_whichever_process_is_killed(victim: str, office: Office) -> None:
    before = office.hook("$PPID $$", "exec sleep 600")
    stuck = office.directory(
        "stuck", more=f"before_backup = {before}\nafter_backup = {office.hook('closed')}"
    )
    office.configured(f'{stuck}[jobs.backup]\ntimeout = 600\nschedule = "never"\n')
    with office.start("run", "--quiet", stdout=subprocess.PIPE) as run:
        until(office.logged, run)
        child, hook = map(int, office.logged()[0].split())
        if victim == "both":
            run.send_signal(signal.SIGSTOP)
        if victim != "run":
            os.kill(child, signal.SIGKILL)
            os.kill(hook, signal.SIGKILL)
        if victim != "child":
            run.kill()
        out, _ = run.communicate()

    assert ("its process was ended by SIGKILL" in out) == (victim == "child")
    assert office.logged()[1:] == ([] if victim == "both" else ["closed"])
    assert office("run", "--due").returncode == 0
    assert office.logged()[1:] == ["closed"]


@pytest.mark.long
@pytest.mark.timeout(400)
def test_a_child_whose_parent_has_died_ends_although_its_cleanup_hangs(office: Office) -> None:
    before = office.hook("$PPID", "exec sleep 600")
    after = office.hook("$$", "exec sleep 600")
    stuck = office.directory("stuck", more=f"before_backup = {before}\nafter_backup = {after}")
    office.configured(f"{stuck}[jobs.backup]\ntimeout = 600\n")
    with office.start("run", "--quiet") as run:
        until(office.logged, run)
        child = exit_descriptor(int(office.logged()[0]))
        run.kill()
    until(lambda: office.logged()[1:])

    ended, _, _ = select.select([child], [], [], 200)

    os.close(child)
    with contextlib.suppress(ProcessLookupError):
        os.kill(int(office.logged()[1]), signal.SIGKILL)
    assert ended


def test_a_second_timer_does_nothing_during_the_pre_hook_of_the_first(office: Office) -> None:
    # Only the first call waits, so a second call would fail the test instead of blocking it.
    gate = office.folder / "gate"
    wait = f"while [ ! -e {gate} ] && [ $(grep -c pre {office.log}) = 1 ]; do sleep 0.1; done"
    office.configured(f"pre_hook = {office.hook('pre', wait)}\n{office.directory('site')}[jobs.backup]\n")

    with office.start("run", "--due", "--quiet") as first:
        try:
            until(office.logged, first)
            second = office("run", "--due")
        finally:
            gate.touch()

    assert office.logged() == ["pre"]
    assert (first.returncode, second.returncode) == (0, 0)


def metrics(port: int) -> str:
    direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with direct.open(f"http://127.0.0.1:{port}/metrics") as answer:
        return str(answer.read().decode())


@pytest.mark.long
def test_serve_counts_a_native_verify_apart(office: Office) -> None:
    """It fails, because a directory has no logs."""
    port = free_port()
    office.configured(office.directory("site") + '[jobs.verify]\nverify_method = "native"\n')

    with office.start("serve", "--local", f"--metrics-port={port}") as serve:
        try:
            until(office.ended, serve)
            for sample in ('needs_attention{about="native-verify"', "native_verify_total{"):
                until(lambda sample=sample: sample in metrics(port), serve)
            assert "hasteward_verify_total{" not in metrics(port)
        finally:
            serve.terminate()


def test_serve_runs_what_is_due_with_metrics_and_a_message_and_stops_cleanly(
    office: Office, mailbox: Mailbox
) -> None:
    port = free_port()
    stuck = (
        f"before_backup = {office.hook('stopped', 'exec sleep 600')}\nafter_backup = {office.hook('started')}"
    )
    office.configured(
        f'notify = ["{mailbox.url}"]\n{office.directory("good")}{office.directory("away", via="false")}'
        f'{office.directory("stuck", more=stuck)}[jobs.backup]\nschedule = "0 0 1 1 *"\n'
    )

    with office.start("serve", "--local", f"--metrics-port={port}") as serve:
        try:
            until(lambda: office.ended() == 2 and office.logged(), serve)
            until(lambda: 'hasteward_tasks_running{kind="backup"} 1.0' in metrics(port), serve)
            shown = metrics(port).splitlines()
        finally:
            serve.terminate()

    assert (serve.returncode, office.logged()) == (0, ["stopped", "started"])
    for cluster, status in (("good", "success"), ("away", "failure")):
        labels = (
            f'cluster="{cluster}",engine="standalone",namespace="office",repository="store",status="{status}"'
        )
        assert f"hasteward_backup_total{{{labels}}} 1.0" in shown
    ((subject, _),) = mailbox.received
    assert subject.startswith("away: backup failed")
    assert [(one["cluster"], one["exitCode"] is None) for one in office.data("get", "jobs")["jobs"]] == [
        ("good", False),
        ("away", False),
        ("stuck", True),
    ]


def test_an_idle_serve_tells_that_the_backups_are_gone(
    office: Office, mailbox: Mailbox, tmp_path: Path
) -> None:
    jobs = f'{office.directory("site")}[jobs.backup]\nschedule = "0 0 29 2 *"\n'
    office.configured(jobs)
    assert office("run").returncode == 0
    for snapshot in tmp_path.glob("*/snapshots/*"):
        snapshot.unlink()
    office.configured(f'notify = ["{mailbox.url}"]\n{jobs}')

    with office.start("serve", "--local") as serve:
        try:
            until(lambda: mailbox.received, serve)
        finally:
            serve.terminate()

    ((subject, _),) = mailbox.received
    assert subject.startswith("site: no backup yet")
