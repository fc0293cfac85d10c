"""Processes behind a command prefix: streams are proven as in a pod, and no process outlives a run."""

from __future__ import annotations

import hashlib
import itertools
import os
import shlex
import shutil
import signal
import subprocess
import sys
import time
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path
from typing import Any, cast

import pytest

from hasteward.domain.errors import DependencyError, InvalidInput, Refused, RunFailed, Unproven
from hasteward.ports.context import EngineContext, Run, Tuning
from hasteward.ports.host import HostRef
from hasteward.ports.kubernetes import Channel, Output, StreamStalled
from hasteward.streams.marks import STREAM_MARK
from hasteward.streams.proof import Algorithm
from hasteward_kit.processes.orphans import end_orphans
from hasteward_kit.processes.questions import capture
from hasteward_kit.processes.streaming import download, start_download, stream_mark, upload
from hasteward_testing.clock import VirtualClock
from hasteward_testing.reporter import RecordingReporter
from hasteward_via.processes import HostProcesses, child_environment, command_line

HERE = HostRef()
SHA = Algorithm.SHA256


@pytest.fixture
def context(tmp_path: Path) -> EngineContext:
    environment = dict(os.environ) | {"RESTIC_PASSWORD": "canary", "AWS_SECRET_ACCESS_KEY": "canary"}
    return EngineContext(
        kubernetes=cast("Any", None),
        clock=VirtualClock(),
        reporter=RecordingReporter(),
        run=Run("r1", datetime(2026, 1, 1, tzinfo=UTC)),
        approve=lambda _: True,
        tuning=Tuning(stall_seconds=10),
        host=HostProcesses(environment, tmp_path / "locks"),
        via=HERE,
    )


@pytest.fixture(params=["local", "ssh"])
def place(request: pytest.FixtureRequest, tmp_path: Path) -> HostRef:
    """A place behind local pipes, and one whose streams have a digest at their other end."""
    host = HERE if request.param == "local" else HostRef((ssh(tmp_path), "host"), "this host")
    assert host.is_local == (request.param == "local")
    return host


def ssh(folder: Path, start_up: str = "") -> str:
    """A fake ssh that joins its arguments with spaces and passes them to a shell, after `start_up`."""
    program = folder / "ssh"
    program.write_text(f'#!/bin/sh\nshift\n{start_up}\nexec sh -c "$*"\n')
    program.chmod(0o755)
    return str(program)


def test_a_download_arrives_whole_with_its_proof(context: EngineContext, place: HostRef) -> None:
    parts = bytearray()
    argv = ["sh", "-c", "head -c 3000000 /dev/zero"]
    proof = download(context, place, argv, parts.extend, what="zeros", algorithm=SHA)
    assert (proof.length, bytes(parts)) == (3_000_000, bytes(3_000_000))


def test_an_answer_includes_what_a_child_prints_after_the_command_has_failed(
    context: EngineContext, place: HostRef
) -> None:
    answer = capture(context, place, ["sh", "-c", "{ sleep .2; echo late; } & echo early; exit 2"])

    assert (answer.stdout, answer.exit_status) == (b"early\nlate\n", 2)


def test_an_upload_of_many_megabytes_is_counted_where_it_arrived(
    context: EngineContext, place: HostRef
) -> None:
    chunks = [b"x" * 1_000_000] * 5
    argv = ["sh", "-c", "wc -c >&2; echo noise"]
    assert upload(context, place, argv, chunks, what="x", algorithm=SHA).length == 5_000_000


def test_a_precomputed_upload_digest_is_compared_with_what_arrived(
    context: EngineContext, place: HostRef
) -> None:
    known = hashlib.sha256(b"abc").hexdigest()
    argv = ["sh", "-c", "cat >/dev/null"]

    proof = upload(context, place, argv, [b"a", b"bc"], what="the load", algorithm=SHA, known=known)

    assert (proof.length, proof.digest) == (3, known)
    with pytest.raises(Unproven, match="is not the one here"):
        upload(context, place, argv, [b"a", b"bd"], what="the load", algorithm=SHA, known=known)


def test_a_consumer_that_stops_reading_fails_with_its_stderr(context: EngineContext, place: HostRef) -> None:
    argv = ["sh", "-c", "echo full >&2; exit 7"]
    with pytest.raises(RunFailed, match="the load on this host exited with 7: full"):
        upload(context, place, argv, [b"x" * 1_000_000] * 5, what="the load", algorithm=SHA)


def test_a_consumer_that_succeeds_before_reading_all_input_is_unproven(
    context: EngineContext,
    place: HostRef,
) -> None:
    argv = ["sh", "-c", "head -c 1000 >/dev/null; exit 0"]
    given = itertools.repeat(bytes(1000))
    with pytest.raises(Unproven, match="the load on this host ended before it had read all data"):
        upload(context, place, argv, given, what="the load", algorithm=SHA)


def test_a_producer_that_is_killed_gives_no_proof(context: EngineContext, place: HostRef) -> None:
    argv = ["sh", "-c", "echo some; kill -KILL 0"]
    with pytest.raises(RunFailed, match="ended by signal 9"):
        download(context, place, argv, bytearray().extend, what="x", algorithm=SHA)


def test_a_byte_that_changes_behind_another_prefix_is_noticed(context: EngineContext) -> None:
    changing_output = HostRef(("sh", "-c", '"$@" | stdbuf -o0 tr Q X', "sh"))
    changing_input = HostRef(("sh", "-c", 'stdbuf -o0 tr Q X | "$@"', "sh"))

    with pytest.raises(Unproven, match="is not the one here"):
        download(context, changing_output, ["echo", "Q"], bytearray().extend, what="x", algorithm=SHA)
    with pytest.raises(Unproven, match="is not the one here"):
        upload(context, changing_input, ["cat"], [b"Q"], what="x", algorithm=SHA)


def test_a_digest_that_is_not_asked_for_is_computed_only_to_be_compared(
    context: EngineContext, place: HostRef
) -> None:
    expected = "" if place.is_local else hashlib.sha256(b"abc").hexdigest()
    write = bytearray().extend

    came = download(context, place, ["printf", "abc"], write, what="x", algorithm=SHA, with_digest=False)
    went = upload(context, place, ["cat"], [b"abc"], what="x", algorithm=SHA, with_digest=False)

    assert [(proof.length, proof.digest) for proof in (came, went)] == [(3, expected)] * 2


def test_a_long_text_for_a_producer_arrives_whole(context: EngineContext, place: HostRef) -> None:
    text, came = "ünï $x \\ ..\n\n" * 20_000, bytearray()

    download(context, place, ["cat"], came.extend, what="x", algorithm=SHA, feed=text)

    assert came.decode() == text


def test_a_stream_is_polite_and_marked(context: EngineContext, place: HostRef) -> None:
    came = bytearray()
    argv = ["sh", "-c", "nice; ulimit -v; cat /proc/$PPID/cmdline"]

    download(context, place, argv, came.extend, what="x", algorithm=SHA, memory_limit=1 << 30)

    niceness, limit, parent = came.decode().split("\n", 2)
    assert (int(niceness), int(limit)) == (min(19, os.nice(0) + 5), 1 << 20)
    assert f"\0{stream_mark(place, context.host)}:r1:" in parent


@pytest.mark.skipif(os.getuid() != 0, reason="only root can become another user")
def test_another_user_can_open_the_pipes_by_name(context: EngineContext) -> None:
    nobody = HostRef((shutil.which("runuser") or "/usr/sbin/runuser", "-u", "nobody", "--"))
    came = bytearray()

    download(context, nobody, ["sh", "-c", "id -un >/dev/stdout"], came.extend, what="x", algorithm=SHA)
    went = upload(context, nobody, ["cat", "/dev/stdin"], [b"abc"], what="x", algorithm=SHA)

    assert (nobody.is_local, bytes(came), went.said) == (True, b"nobody\n", "abc")


@pytest.mark.skipif(os.getuid() != 0, reason="only root can become another user")
def test_another_user_can_open_the_pipes_by_name_if_sudo_logs_them(
    context: EngineContext, tmp_path: Path
) -> None:
    # Like a sudo with log_input and log_output, it gives the command pipes that only root may open.
    sudo = tmp_path / "sudo"
    runuser = shutil.which("runuser") or "/usr/sbin/runuser"
    sudo.write_text(f'#!/bin/sh\nchmod 600 /dev/fd/0 /dev/fd/1\nexec {runuser} -u nobody -- "$@"\n')
    sudo.chmod(0o755)
    nobody = HostRef((str(sudo),))
    came = bytearray()

    download(
        context, nobody, ["sh", "-c", "cat >/dev/stdout"], came.extend, what="x", algorithm=SHA, feed="a"
    )
    went = upload(context, nobody, ["cat", "/dev/stdin"], [b"abc"], what="x", algorithm=SHA)

    assert (nobody.is_local, bytes(came), went.said) == (True, b"a\n", "abc")
    with pytest.raises(RunFailed, match="exited with 3"):
        download(context, nobody, ["sh", "-c", "exit 3"], came.extend, what="x", algorithm=SHA)
    with pytest.raises(RunFailed, match="exited with 3"):
        upload(context, nobody, ["sh", "-c", "cat; exit 3"], [b"abc"], what="x", algorithm=SHA)


def test_a_stalled_process_is_killed(context: EngineContext, tmp_path: Path) -> None:
    mark = tmp_path / "mark"
    hurried = replace(context, tuning=Tuning(stall_seconds=0.5))
    argv = ["sh", "-c", f"sleep 30; touch {mark}"]
    with pytest.raises(Unproven, match=r"no data was transferred for 0\.5 s"):
        capture(hurried, HERE, argv)
    deadline = time.monotonic() + 10
    while running(str(mark)) and time.monotonic() < deadline:
        time.sleep(0.05)
    assert running(str(mark)) == []


def running(needle: str) -> list[str]:
    found = []
    for process in Path("/proc").glob("[0-9]*"):
        try:
            words = (process / "cmdline").read_bytes()
        except OSError:
            continue
        if needle.encode() in words and int(process.name) != os.getpid():
            found.append(process.name)
    return found


HARD = ["a b", "it's", '"q"', "$HOME", "`id`", "new\nline", "", "*", "\\", "-c", "ünï"]


@pytest.mark.parametrize("levels", [0, 1, 2])
def test_arguments_survive_any_number_of_ssh_hops(
    context: EngineContext, tmp_path: Path, levels: int
) -> None:
    prefix = (ssh(tmp_path), "host") * levels
    script = r'for w in "$@"; do printf "<%s>" "$w"; done'
    answer = capture(context, HostRef(prefix), ["sh", "-c", script, "sh", *HARD])
    assert answer.stdout.decode() == "".join(f"<{word}>" for word in HARD)


@pytest.mark.parametrize(
    "start_up", ["read -r answer", "timeout --foreground .2 cat >/dev/null", "printf 'Welcome\\nto db1'"]
)
def test_a_login_that_reads_or_prints_changes_no_stream(
    context: EngineContext, tmp_path: Path, start_up: str
) -> None:
    place = HostRef((ssh(tmp_path, start_up), "host"))
    feed = "first\n" + "more\n" * 1000
    output = bytearray()

    download(context, place, ["cat"], output.extend, what="x", algorithm=SHA, feed=feed)
    argv = ["cat", "/dev/fd/7", "-"]
    proof = upload(context, place, argv, [b"data\n"], what="x", algorithm=SHA, feed="secret")

    assert (output.decode(), proof.said) == (feed, "secret\ndata\n")


def test_only_the_first_command_waits_for_a_quiet_login(context: EngineContext, tmp_path: Path) -> None:
    place = HostRef((ssh(tmp_path), "host"))
    capture(context, place, ["true"])
    ssh(tmp_path, "read -r answer; exit")

    with (
        context.host.run(place, ["sh", "-c", ":"], stall_seconds=0.1) as stream,
        pytest.raises(StreamStalled, match=r"^no data"),
    ):
        stream.receive()


def test_a_prefix_that_ends_with_a_program_gets_only_its_arguments(
    context: EngineContext, tmp_path: Path
) -> None:
    with context.host.run(HostRef((ssh(tmp_path), "host", "echo")), ["ps"], stall_seconds=10) as stream:
        assert stream.receive() == Output(Channel.STDOUT, memoryview(b"ps\n"))


def test_a_login_that_waits_for_the_end_of_its_input_is_named(context: EngineContext, tmp_path: Path) -> None:
    place = HostRef((ssh(tmp_path, "cat >/dev/null"), "host"), "db1")

    with pytest.raises(StreamStalled, match="the login to db1 has not started the command") as stalled:
        capture(replace(context, tuning=Tuning(stall_seconds=1)), place, ["true"])

    assert "~/.bashrc" in stalled.value.hint


def test_a_shell_of_sudo_is_refused_with_a_prefix_that_works(context: EngineContext) -> None:
    with pytest.raises(InvalidInput, match="sudo with -i or -s") as refused:
        capture(context, HostRef(("sudo", "-i", "-u", "postgres")), ["true"])

    assert "--via 'sudo -u postgres'" in refused.value.hint


def test_arguments_after_the_ssh_host_are_passed_unchanged() -> None:
    line = command_line(("ssh", "-p", "22", "host", "docker", "exec", "-i", "db"), ["sh", "-c", "a b"])
    assert line == ["ssh", "-p", "22", "host", "docker", "exec", "-i", "db", "sh", "-c", "'a b'"]
    assert shlex.split(" ".join(line[4:])) == ["docker", "exec", "-i", "db", "sh", "-c", "a b"]


def test_no_secret_of_ours_is_in_the_environment_of_the_process(context: EngineContext) -> None:
    answer = capture(context, HERE, ["env"])
    assert b"canary" not in answer.stdout
    assert "PATH" in {line.partition("=")[0] for line in answer.stdout.decode().splitlines()}
    assert child_environment({"DOCKER_HOST": "d", "HASTEWARD_X": "x"}) == {
        "PATH": os.defpath,
        "DOCKER_HOST": "d",
    }
    of_podman = {"XDG_DATA_HOME": "/store", "XDG_CONFIG_HOME": "/conf", "CONTAINER_CONNECTION": "db1"}
    assert child_environment(of_podman | {"CONTAINER_PASSPHRASE": "x"}) == {"PATH": os.defpath, **of_podman}


def test_a_program_that_is_not_there_is_named(context: EngineContext) -> None:
    with pytest.raises(DependencyError, match="no-such-program cannot be started: No such file"):
        capture(context, HostRef(("no-such-program",)), ["true"])


def test_a_refusal_names_the_run_that_has_the_lock_alone(context: EngineContext, tmp_path: Path) -> None:
    other = HostProcesses(os.environ, tmp_path / "locks")
    restore = HostRef(holder="run=ab12 command=restore since=2026-01-02T03:12:07Z")

    with context.host.lock(restore), pytest.raises(Refused) as named, other.lock(HERE):
        pass
    with context.host.lock(HostRef(reader="shop")), pytest.raises(Refused) as unnamed, other.lock(HERE):
        pass

    assert named.value.message.endswith("this host: restore (run ab12), since 2026-01-02 03:12:07 UTC")
    assert unnamed.value.message == "another run of hasteward is working on this host"


def test_only_one_run_at_a_time_per_target(context: EngineContext, tmp_path: Path) -> None:
    other = HostProcesses(os.environ, tmp_path / "locks")
    with context.host.lock(HERE):
        with pytest.raises(Refused, match="working on this host"), other.lock(HERE):
            pass
        with other.lock(HostRef(("ssh", "elsewhere"))):
            pass
    with other.lock(HERE):
        pass


@pytest.mark.parametrize("wrap", ["download_argv", "partial(local_argv, direction='download')"])
def test_a_run_that_is_killed_leaves_no_process(tmp_path: Path, wrap: str) -> None:
    mark = tmp_path / "orphan"
    code = f"""
import os
import signal
from datetime import UTC, datetime
from functools import partial
from pathlib import Path
from hasteward_via.processes import HostProcesses
from hasteward.ports.host import HostRef
from hasteward_kit.streams.wrapper import download_argv, local_argv
host = HostProcesses(os.environ, Path({str(tmp_path)!r}))
argv = {wrap}(["sh", "-c", "echo up; sleep 60; : {mark}"], run="r", nonce="0" * 32)
with host.run(HostRef(), argv, stall_seconds=30) as stream:
    stream.receive()
    os.kill(os.getpid(), 9)
"""
    assert subprocess.run([sys.executable, "-c", code], check=False, timeout=60).returncode == -9
    deadline = time.monotonic() + 10
    while running(str(mark)) and time.monotonic() < deadline:
        time.sleep(0.05)
    assert running(str(mark)) == []


#: Prints its input, then the host processes in which its second line is visible.
LOOK = """
import pathlib, sys
text = sys.stdin.buffer.read()
secret, found = text.splitlines()[1], []
for name in ("cmdline", "environ"):
    for file in pathlib.Path("/proc").glob("[0-9]*/" + name):
        try:
            found += [str(file)] * (secret in file.read_bytes())
        except OSError:
            pass
print(text.decode() + str(found))
"""
PASSWORD = 'it\'s [a] $ecret `x` \\ "y" %s'


def test_text_for_a_producer_is_on_its_input_and_in_no_arguments_or_environment(
    context: EngineContext,
) -> None:
    answer = capture(context, HERE, [sys.executable, "-c", LOOK], feed=f"one\n{PASSWORD}")
    assert answer.stdout.decode() == f"one\n{PASSWORD}\n[]\n"


def test_text_for_a_consumer_is_on_a_descriptor_of_its_own(
    context: EngineContext, place: HostRef, tmp_path: Path
) -> None:
    argv = ["sh", "-c", f"cat /dev/fd/7 >{tmp_path}/text; cat >{tmp_path}/data"]
    data = [b"\n.\nnot the end\n", b"x" * 200_000]
    proof = upload(context, place, argv, data, what="data", algorithm=SHA, feed=PASSWORD)
    assert proof.length == 200_015
    assert (tmp_path / "text").read_text() == f"{PASSWORD}\n"
    assert (tmp_path / "data").read_bytes() == b"".join(data)


def test_a_fed_producer_fails_and_dies_as_any_other(context: EngineContext, place: HostRef) -> None:
    with pytest.raises(RunFailed, match="exited with 3"):
        download(
            context, place, ["sh", "-c", "exit 3"], bytearray().extend, what="x", algorithm=SHA, feed="a"
        )
    with pytest.raises(InvalidInput, match="a line with a single dot"):
        capture(context, place, ["cat"], feed="a\n.\nb")


def test_only_streams_with_this_lock_directory_count_as_orphans(context: EngineContext) -> None:
    """A host shows all processes, including streams into its pods and those of other prefixes."""
    theirs = [
        start_stream(STREAM_MARK),
        start_stream(stream_mark(HostRef(("env", "A=1")), context.host)),
        start_stream(stream_mark(HERE, HostProcesses({}, Path("/another/home/locks")))),
        start_stream(stream_mark(HERE, context.host), run="r1"),
    ]
    orphan = start_stream(stream_mark(HERE, context.host), run="dead")
    try:
        assert end_orphans(context, HERE) == ["dead"]
        assert orphan.wait(60) == -signal.SIGTERM
        assert [process.poll() for process in theirs] == [None] * 4
    finally:
        for process in (*theirs, orphan):
            process.kill()
            process.communicate()


def start_stream(mark: str, run: str = "other") -> subprocess.Popen[bytes]:
    return subprocess.Popen(
        ["sh", "-c", "read x; :", f"{mark}:{run}:0"], stdin=subprocess.PIPE, start_new_session=True
    )


def test_pieces_arrive_before_the_end_and_are_proven_by_it(context: EngineContext, place: HostRef) -> None:
    argv = ["sh", "-c", "printf %0500d 0; echo warning >&2; exit $0"]

    with start_download(context, place, [*argv, "0"], what="x", algorithm=SHA) as whole:
        assert (b"".join(whole.pieces(SHA)), whole.said) == (b"0" * 500, "warning\n")
    with start_download(context, place, [*argv, "3"], what="x", algorithm=SHA) as failed:
        pieces = failed.pieces(SHA)
        assert next(pieces)
        with pytest.raises(RunFailed, match="exited with 3: warning"):
            list(pieces)
