"""Killing the streams of a dead run. The tests use their own marker, to spare other tests' streams."""

from __future__ import annotations

import os
import subprocess
import threading
import time
from collections.abc import Iterator
from contextlib import ExitStack
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path

import pytest

from hasteward.ports.context import EngineContext, Run
from hasteward.ports.host import Host, HostRef, NoHost
from hasteward.ports.kubernetes import PodRef
from hasteward.streams.proof import Algorithm
from hasteward_commands.diff.pipeline.context import comparison_context
from hasteward_kit.processes.orphans import end_orphans
from hasteward_kit.processes.streaming import download, stream_mark
from hasteward_testing.clock import VirtualClock
from hasteward_testing.kubernetes import FakeKubernetes, Result
from hasteward_testing.reporter import Approval, RecordingReporter
from hasteward_via.processes import HostProcesses

HERE = HostRef()
ELSEWHERE = ("unshare", "--user", "--map-root-user", "--pid", "--fork", "--kill-child")


@pytest.fixture
def host(tmp_path: Path) -> HostProcesses:
    """A host with a private lock directory, which gives its streams a unique marker."""
    return HostProcesses(os.environ, tmp_path)


@pytest.fixture
def streams(host: HostProcesses) -> Iterator[dict[str, subprocess.Popen[bytes]]]:
    """Streams of this run, of a dead one, and of one in another PID namespace."""

    def start(run: str, *before: str) -> subprocess.Popen[bytes]:
        # Pass the marker in the environment, so that only the inner shell has it in its argv.
        argv = [*before, "sh", "-c", 'exec sh -c "echo here; read never" "$MARK"']
        process = subprocess.Popen(
            argv,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            start_new_session=True,
            env={**os.environ, "MARK": f"{stream_mark(HERE, host)}:{run}:nonce"},
        )
        assert process.stdout is not None
        assert process.stdout.readline() == b"here\n"
        return process

    made = {"ours": start("ours"), "dead": start("dead"), "elsewhere": start("elsewhere", *ELSEWHERE)}
    yield made
    for process in made.values():
        process.kill()
        process.communicate()


def test_a_backup_ends_only_the_streams_of_its_cluster_and_a_restore_those_of_all(
    host: HostProcesses,
) -> None:
    shop, wiki = HostRef(reader="shop"), HostRef(reader="wiki")
    context = context_of(FakeKubernetes(), host)
    with ExitStack() as stack:
        for via in (shop, wiki):
            argv = ["sh", "-c", "read never", f"{stream_mark(via, host, via)}:of-{via.reader}:nonce"]
            process = stack.enter_context(
                subprocess.Popen(argv, stdin=subprocess.PIPE, start_new_session=True)
            )
            threading.Thread(target=process.wait, daemon=True).start()

        assert end_orphans(replace(context, via=shop), HERE) == ["of-shop"]
        assert end_orphans(context, HERE) == ["of-wiki"]


def context_of(kubernetes: FakeKubernetes, host: Host) -> EngineContext:
    run = Run("ours", datetime(2026, 1, 2, tzinfo=UTC))
    return EngineContext(kubernetes, VirtualClock(), RecordingReporter(), run, Approval(), host=host)


def test_streams_of_other_runs_are_ended_and_those_of_other_containers_are_not(
    streams: dict[str, subprocess.Popen[bytes]], host: HostProcesses
) -> None:
    assert end_orphans(context_of(FakeKubernetes(), host), HERE) == ["dead"]

    assert streams["dead"].wait(60) == -15, "asked first, killed only if that does not help"
    time.sleep(0.05)
    assert [streams[name].poll() for name in ("ours", "elsewhere")] == [None, None]


def test_the_last_sleep_of_a_wrapper_ends_by_itself(host: HostProcesses) -> None:
    """It belongs to process 1 by then, and PostgreSQL would take its death for a crash."""
    argv = ["sh", "-c", "read never", f"{stream_mark(HERE, host)}:dead:nonce"]
    last = ["sh", "-c", "trap 'exec sleep 5' TERM; echo; while :; do sleep .1; done"]
    with (
        subprocess.Popen(argv, stdin=subprocess.PIPE, process_group=0) as stream,
        subprocess.Popen(last, stdout=subprocess.PIPE, process_group=stream.pid) as sleep,
    ):
        assert sleep.stdout is not None
        sleep.stdout.readline()
        end_orphans(context_of(FakeKubernetes(), host), HERE)

    assert (stream.returncode, sleep.returncode) == (-15, 0)


def test_each_run_that_was_ended_is_named_once() -> None:
    said = Result(b"hasteward-stream:b:1\nhasteward-stream:a:1\nhasteward-stream:b:2\n")
    context = context_of(FakeKubernetes(lambda *_: said), NoHost())

    assert end_orphans(context, PodRef("db", "box-1", "main")) == ["a", "b"]
    assert isinstance(context.reporter, RecordingReporter)
    assert context.reporter.warnings() == ["orphan.ended", "orphan.ended"]


def test_a_comparison_ends_no_stream(
    streams: dict[str, subprocess.Popen[bytes]], host: HostProcesses
) -> None:
    """It holds no lock, so the other run may be alive."""
    context = comparison_context(context_of(FakeKubernetes(), host), "shop")

    assert end_orphans(context, HERE) == []
    assert streams["dead"].poll() is None


def test_no_run_ends_the_stream_of_a_comparison(host: HostProcesses) -> None:
    backup = context_of(FakeKubernetes(), host)
    comparison = comparison_context(replace(backup, run=replace(backup.run, id="diff")), "shop")
    searches: list[list[str]] = []

    def search_once(_data: object) -> None:
        if not searches:
            searches.append(end_orphans(backup, HERE))

    argv = ["head", "-c", "20000000", "/dev/zero"]
    download(comparison, HERE, argv, search_once, what="rows", algorithm=Algorithm.SHA256)

    assert searches == [[]]
