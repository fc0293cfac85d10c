"""The stream wrapper script, run by every installed POSIX shell."""

from __future__ import annotations

import contextlib
import hashlib
import json
import os
import select
import shutil
import signal
import subprocess
import sys
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path

import pytest

from hasteward.streams.marks import READ_MARK
from hasteward.streams.proof import TRAILER_LENGTH, Algorithm, new_digest, parse_trailer
from hasteward_kit.streams.wrapper import download_argv, local_argv, upload_argv

NONCE = "ab" * 16
SHELLS = [shell for shell in (["dash"], ["bash"], ["busybox", "sh"]) if shutil.which(shell[0])]
Wrap = Callable[..., list[str]]
EVERY_DOWNLOAD = pytest.mark.parametrize(
    "wrap", [download_argv, partial(local_argv, direction="download")], ids=["distant", "local"]
)

#: the programs that the wrapper uses
TOOLS = ("sh", "env", "grep", "head", "nice", "openssl", "sha256sum", "sleep", "tee", "wc")


def start(shell: list[str], argv: list[str], path: str | None = None) -> subprocess.Popen[bytes]:
    return subprocess.Popen(
        shell + argv[1:],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        start_new_session=True,
        env=os.environ | ({"PATH": path} if path else {}),
    )


def an_image_without_perl(folder: Path) -> str:
    for tool in TOOLS:
        found = shutil.which(tool)
        assert found is not None
        (folder / tool).symlink_to(found)
    return str(folder)


def finish(process: subprocess.Popen[bytes]) -> tuple[bytes, bytes]:
    assert process.stdout is not None
    assert process.stderr is not None
    assert process.stdin is not None
    out = process.stdout.read()
    process.wait(60)
    process.stdin.close()
    err = process.stderr.read()
    process.stdout.close()
    process.stderr.close()
    return out, err


def close(process: subprocess.Popen[bytes]) -> None:
    for pipe in (process.stdin, process.stdout, process.stderr):
        assert pipe is not None
        pipe.close()


def members_of(session: int) -> list[str]:
    found = []
    for stat in Path("/proc").glob("[0-9]*/stat"):
        try:
            fields = stat.read_text().rpartition(")")[2].split()
        except OSError:
            continue
        if fields[3] == str(session) and fields[0] != "Z":
            found.append(stat.parent.name)
    return found


def is_held(process: subprocess.Popen[bytes]) -> bool:
    """Whether a short download has begun its trailer, and waits for the end of its input."""
    for member in members_of(process.pid):
        with contextlib.suppress(OSError):
            if Path(f"/proc/{member}/comm").read_bytes() == b"cat\n":
                return True
    return False


def test_there_is_a_shell_to_test() -> None:
    assert SHELLS


@pytest.mark.parametrize("shell", SHELLS, ids=lambda shell: shell[0])
@pytest.mark.parametrize("algorithm", ["auto", "sha256", "blake2b-256"])
@pytest.mark.parametrize("size", [0, 1, 70_000, 3_000_000])
def test_a_download_ends_with_a_trailer_over_its_bytes(shell: list[str], algorithm: str, size: int) -> None:
    command = ["head", "-c", str(size), "/dev/zero"]
    process = start(shell, download_argv(command, run="r", nonce=NONCE, algorithm=algorithm))
    out, _ = finish(process)

    trailer = parse_trailer(out[-TRAILER_LENGTH:], NONCE)
    assert trailer is not None
    digest = new_digest(trailer.algorithm)
    digest.update(out[:-TRAILER_LENGTH])
    assert (process.returncode, trailer.exit_status, trailer.digest) == (0, 0, digest.hexdigest())
    assert len(out) == size + TRAILER_LENGTH


@pytest.mark.parametrize("shell", SHELLS, ids=lambda shell: shell[0])
@pytest.mark.parametrize(
    ("command", "status"), [("exit 7", 7), ("kill -9 $$", 137), ("echo half; exit 1", 1)]
)
@EVERY_DOWNLOAD
def test_a_failing_producer_is_named_in_the_trailer_and_the_exit(
    wrap: Wrap, shell: list[str], command: str, status: int
) -> None:
    process = start(shell, wrap(["sh", "-c", command], run="r", nonce=NONCE))
    out, _ = finish(process)

    trailer = parse_trailer(out[-TRAILER_LENGTH:], NONCE)
    assert trailer is not None
    assert (process.returncode, trailer.exit_status) == (status, status)


@pytest.mark.parametrize("shell", SHELLS, ids=lambda shell: shell[0])
@EVERY_DOWNLOAD
def test_a_program_that_starts_just_after_the_signal_is_terminated_too(wrap: Wrap, shell: list[str]) -> None:
    """The alternative is KILL for the whole group, which leaves killed orphans to process 1."""
    late = "trap 'exec sleep 600' TERM; echo on; while :; do sleep .1; done"
    process = start(shell, wrap(["sh", "-c", late], run="r", nonce=NONCE, mark=READ_MARK))
    assert process.stdout is not None
    assert process.stdin is not None
    assert process.stdout.read(3) == b"on\n"

    process.stdin.close()
    status = process.wait()
    close(process)

    assert status == 1


@pytest.mark.parametrize("shell", SHELLS, ids=lambda shell: shell[0])
@EVERY_DOWNLOAD
def test_a_producer_dies_when_stdin_closes(wrap: Wrap, shell: list[str]) -> None:
    argv = wrap(["sh", "-c", "echo on; while :; do sleep 1; done"], run="r", nonce=NONCE)
    process = start(shell, argv)
    assert process.stdout is not None
    assert process.stdout.read(3) == b"on\n"
    assert process.stdin is not None
    process.stdin.close()

    assert process.wait(60) == 1, "its producer was asked to end, and the shell has buried it"
    # The watcher's last sleep ends by itself.
    deadline = time.monotonic() + 60
    while members_of(process.pid) and time.monotonic() < deadline:
        time.sleep(0.02)
    assert members_of(process.pid) == []
    process.stdout.close()
    assert process.stderr is not None
    process.stderr.close()


@pytest.mark.parametrize("shell", SHELLS, ids=lambda shell: shell[0])
@pytest.mark.parametrize("short", [False, True], ids=["long", "short"])
def test_a_held_download_stays_till_its_reader_has_all_of_it(shell: list[str], short: bool) -> None:
    argv = download_argv(["sh", "-c", "echo all; exit 3"], run="r", nonce=NONCE, short=short, held=True)
    process = start(shell, argv)
    assert process.stdin is not None
    assert process.stdout is not None
    assert parse_trailer(process.stdout.read(4 + TRAILER_LENGTH)[4:], NONCE) is not None
    outputs = [process.stdout, process.stderr]
    assert select.select(outputs, [], [], 0.5)[0] == [], "containerd closes the input with either of them"
    assert process.poll() is None

    process.stdin.close()

    assert process.wait(60) == 3
    assert members_of(process.pid) == []
    assert (process.stdout.read(), process.stderr and process.stderr.read()) == (b"", b"")
    close(process)


def test_an_answer_is_not_held_for_ever_where_the_server_has_died() -> None:
    """Nothing closes its stdin then, and no later run looks for it."""
    argv = download_argv(["echo", "all"], run="r", nonce=NONCE, mark=READ_MARK, short=True, held=True)
    process = start(SHELLS[0], argv)
    assert process.wait(60) == 0
    assert members_of(process.pid) == []
    close(process)


@pytest.mark.parametrize("shell", SHELLS, ids=lambda shell: shell[0])
@pytest.mark.parametrize("how", ["closed", "ended"])
def test_a_held_download_ends_without_a_reader(shell: list[str], how: str) -> None:
    """The trailer blocks on a full pipe that is never read."""
    argv = download_argv(["head", "-c", "65500", "/dev/zero"], run="r", nonce=NONCE, short=True, held=True)
    process = start(shell, argv)
    assert process.stdin is not None
    assert process.stdout is not None
    while not is_held(process):
        assert process.poll() is None
        time.sleep(0.02)
    if how == "closed":
        process.stdin.close()
    else:
        os.killpg(process.pid, signal.SIGTERM)

    assert process.wait(60) == (0 if how == "closed" else 1)
    assert members_of(process.pid) == []
    close(process)


@pytest.mark.parametrize("shell", SHELLS, ids=lambda shell: shell[0])
@pytest.mark.parametrize("algorithm", list(Algorithm))
def test_an_upload_answers_with_the_digest_of_what_arrived(shell: list[str], algorithm: Algorithm) -> None:
    data = os.urandom(1_000_000)
    argv = upload_argv(["wc", "-c"], run="r", nonce=NONCE, algorithm=algorithm)
    process = start(shell, argv)
    out, err = process.communicate(data, timeout=20)

    digest = new_digest(algorithm)
    digest.update(data)
    trailer = parse_trailer(out, NONCE)
    assert trailer is not None
    assert (trailer.exit_status, trailer.digest) == (0, digest.hexdigest())
    assert err.strip() == b"1000000"


@pytest.mark.parametrize("shell", SHELLS, ids=lambda shell: shell[0])
@pytest.mark.parametrize("fed", [False, True], ids=["plain", "fed"])
@pytest.mark.parametrize("size", [0, 1, 200_000])
def test_an_upload_of_known_length_stays_till_its_answer_was_read(
    shell: list[str], fed: bool, size: int
) -> None:
    data = os.urandom(size)
    argv = upload_argv(
        ["wc", "-c"],
        run="r",
        nonce=NONCE,
        mark=READ_MARK,
        algorithm="sha256",
        fed=fed,
        short=True,
        length=size,
    )
    process = start(shell, argv)
    assert process.stdin is not None
    assert process.stdout is not None
    process.stdin.write((b"secret\n.\n" if fed else b"") + data)
    process.stdin.flush()

    trailer = parse_trailer(process.stdout.read(TRAILER_LENGTH), NONCE)
    assert trailer is not None
    assert (trailer.exit_status, trailer.digest) == (0, hashlib.sha256(data).hexdigest())
    assert select.select([process.stdout], [], [], 0.15)[0] == [], "it has not ended"

    process.stdin.close()
    assert process.wait(60) == 0
    assert members_of(process.pid) == []
    close(process)


@pytest.mark.parametrize("shell", SHELLS, ids=lambda shell: shell[0])
def test_an_upload_that_is_cut_before_its_length_leaves_no_process(shell: list[str]) -> None:
    argv = upload_argv(["cat"], run="r", nonce=NONCE, algorithm="sha256", short=True, length=100)
    process = start(shell, argv)
    process.communicate(b"half", timeout=5)

    assert members_of(process.pid) == []


@pytest.mark.parametrize("shell", SHELLS, ids=lambda shell: shell[0])
def test_a_consumer_that_gives_up_early_is_reported_while_data_still_flows(shell: list[str]) -> None:
    argv = upload_argv(["sh", "-c", "head -c 10 >/dev/null; exit 3"], run="r", nonce=NONCE)
    process = start(shell, argv)
    out, _ = process.communicate(os.urandom(5_000_000), timeout=20)

    trailer = parse_trailer(out, NONCE)
    assert trailer is not None
    assert trailer.exit_status == 3


@pytest.mark.parametrize("shell", SHELLS, ids=lambda shell: shell[0])
@EVERY_DOWNLOAD
def test_the_memory_limit_binds_the_producer(wrap: Wrap, shell: list[str]) -> None:
    argv = wrap(["sh", "-c", "ulimit -v"], run="r", nonce=NONCE, memory_limit=512 * 1024 * 1024)
    process = start(shell, argv)
    out, _ = finish(process)

    assert out[:-TRAILER_LENGTH].strip() == b"524288"


@pytest.mark.parametrize("shell", SHELLS, ids=lambda shell: shell[0])
def test_without_perl_a_stream_is_proven_all_the_same(shell: list[str], tmp_path: Path) -> None:
    path = an_image_without_perl(tmp_path)
    program = shutil.which(shell[0])
    assert program is not None
    data = os.urandom(3_000_000)
    argv = upload_argv(["wc", "-c"], run="r", nonce=NONCE, algorithm="sha256")
    process = start([program, *shell[1:]], argv, path)
    out, err = process.communicate(data, timeout=20)

    trailer = parse_trailer(out, NONCE)
    assert trailer is not None
    assert (trailer.exit_status, trailer.digest) == (0, hashlib.sha256(data).hexdigest())
    assert err.strip() == b"3000000"


def test_with_perl_a_stream_needs_no_tee(tmp_path: Path) -> None:
    """The Perl falls back on tee(1), which would hide a wrong number of a system call."""
    path = an_image_without_perl(tmp_path)
    (tmp_path / "tee").unlink()
    (tmp_path / "perl").symlink_to("/usr/bin/perl")
    data = os.urandom(3_000_000)
    argv = upload_argv(["sha256sum"], run="r", nonce=NONCE, algorithm="sha256")
    out, err = start(["/bin/sh"], argv, path).communicate(data, timeout=20)

    digest = hashlib.sha256(data).hexdigest()
    trailer = parse_trailer(out, NONCE)
    assert trailer is not None
    assert (trailer.exit_status, trailer.digest, err) == (0, digest, f"{digest}  -\n".encode())


def test_a_stream_that_is_not_a_pipe_is_still_copied(tmp_path: Path) -> None:
    data, given, answer = os.urandom(3_000_000), tmp_path / "given", tmp_path / "answer"
    given.write_bytes(data)
    upload = upload_argv(["wc", "-c"], run="r", nonce=NONCE, algorithm="sha256")
    download = download_argv(["cat", str(given)], run="r", nonce=NONCE, algorithm="sha256")
    with given.open("rb") as source:
        done = subprocess.run(upload, stdin=source, capture_output=True, check=True, timeout=20)
    process = start(["sh"], ["sh", "-c", 'f=$1; shift; exec "$@" >>"$f"', "sh", str(answer), *download])
    finish(process)

    digest = hashlib.sha256(data).hexdigest()
    arrived, sent = parse_trailer(done.stdout, NONCE), answer.read_bytes()
    assert arrived is not None
    assert (arrived.exit_status, arrived.digest) == (0, digest)
    trailer = parse_trailer(sent[-TRAILER_LENGTH:], NONCE)
    assert trailer is not None
    assert (trailer.exit_status, trailer.digest) == (0, digest)
    assert sent[:-TRAILER_LENGTH] == data


@pytest.mark.parametrize("tool", ["perl", "tee"])
def test_a_branch_that_was_killed_vouches_for_nothing(tool: str, tmp_path: Path) -> None:
    """The same bytes may be missing from both data and digest, without the producer noticing."""
    path = an_image_without_perl(tmp_path)
    (tmp_path / tool).unlink(missing_ok=True)
    (tmp_path / tool).write_text(
        f'#!/bin/sh\n[ "$2" = 1 ] || {{ head -c 10 | {shutil.which("tee")} /dev/fd/5; kill -9 $$; }}\n'
    )
    (tmp_path / tool).chmod(0o755)
    argv = download_argv(["head", "-c", "20000", "/dev/zero"], run="r", nonce=NONCE, algorithm="sha256")
    out, _ = finish(start(["/bin/sh"], argv, path))

    trailer = parse_trailer(out[-TRAILER_LENGTH:], NONCE)
    assert trailer is not None
    assert (out[:-TRAILER_LENGTH], trailer.digest) == (bytes(10), "none")
    # The producer either finished before the branch died, or got SIGPIPE.
    assert trailer.exit_status in {0, 141}


@pytest.mark.parametrize("shell", SHELLS, ids=lambda shell: shell[0])
def test_a_fed_stream_gives_the_text_to_the_program_and_digests_only_data(shell: list[str]) -> None:
    for argv, sent, data in (
        (download_argv(["cat"], run="r", nonce=NONCE, fed=True), b"", b"pass word\\n\n"),
        (upload_argv(["cat", "/dev/fd/7", "-"], run="r", nonce=NONCE, fed=True), b"data\n", b"data\n"),
    ):
        process = start(shell, argv)
        assert process.stdin is not None
        process.stdin.write(b"pass word\\n\n.\n" + sent)
        process.stdin.flush()
        if sent:
            process.stdin.close()
        out, err = finish(process)
        trailer = parse_trailer(out[-TRAILER_LENGTH:], NONCE)
        assert trailer is not None
        digest = new_digest(trailer.algorithm)
        digest.update(data)
        assert (trailer.exit_status, trailer.digest) == (0, digest.hexdigest())
        assert (out[:-TRAILER_LENGTH], err) == ((b"", b"pass word\\n\ndata\n") if sent else (data, b""))


@pytest.mark.parametrize("shell", SHELLS, ids=lambda shell: shell[0])
@EVERY_DOWNLOAD
@pytest.mark.parametrize("length", [1999, 2000, 50_000])
def test_a_feed_of_a_known_length_arrives_unchanged(wrap: Wrap, shell: list[str], length: int) -> None:
    text = "ü\\ .\n\n".encode().rjust(length - 2, b"x")
    argv = wrap(["cat"], run="r", nonce=NONCE, fed=True, feed_bytes=length)
    process = start(shell, argv)
    assert process.stdin is not None
    process.stdin.write(text + b".\n")
    process.stdin.flush()

    out, _ = finish(process)

    assert out[:-TRAILER_LENGTH] == text
    assert ("head -c" in argv[2]) == (length >= 2000)


#: A stand-in for PID 1: starts a command, disturbs it as the test says, reaps orphans and reports how each
#: ended.
ADOPT = r"""
import ctypes, json, os, signal, subprocess, sys, time
ctypes.CDLL(None).prctl(36, 1)
how, argv = sys.argv[1], sys.argv[2:]
child = subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE, start_new_session=True)
if how == "gone":
    child.stdout.read(1)
    child.stdin.close()
    child.stdout.close()
elif how == "ended":
    child.stdout.read(1)
    os.killpg(child.pid, signal.SIGTERM)
    child.stdout.close()
elif how == "held":
    child.stdout.read(4)
    child.stdin.close()
elif how == "upload":
    child.stdin.write(b"x" * 100)
    child.stdin.close()
    child.stdout.read()
elif how == "script":
    child.stdin.write(b"x" * 100)
    child.stdin.flush()
    child.stdout.read(1)
    child.stdin.close()
else:
    child.stdout.read()
ends, first = [], None
deadline = time.monotonic() + 8
while time.monotonic() < deadline:
    if child.stdin and not child.stdin.closed and first is not None:
        child.stdin.close()
    try:
        pid, status = os.waitpid(-1, os.WNOHANG)
    except ChildProcessError:
        break
    if pid == child.pid:
        first = status
    elif pid:
        ends.append(os.waitstatus_to_exitcode(status))
    else:
        time.sleep(0.02)
print(json.dumps(sorted(set(ends))))
"""


@pytest.mark.parametrize("shell", SHELLS, ids=lambda shell: shell[0])
@pytest.mark.parametrize("how", ["whole", "held", "gone", "ended", "upload", "script", "local ended"])
def test_no_killed_child_is_orphaned_to_pid_1(shell: list[str], how: str) -> None:
    """PostgreSQL as PID 1 takes a killed orphan for a crashed backend, and ends all sessions."""
    endless = ["sh", "-c", "while :; do echo row; done"]
    producer = ["echo", "row"] if how in {"whole", "held"} else endless
    # Use the marker of a short read, because other tests kill processes with the stream marker.
    argv = download_argv(producer, run="r", nonce=NONCE, mark=READ_MARK, held=how != "whole")
    if how == "local ended":
        how, argv = "ended", local_argv(producer, "download", run="r", nonce=NONCE)
    if how == "upload":
        argv = upload_argv(["wc", "-c"], run="r", nonce=NONCE, mark=READ_MARK)
    if how == "script":
        argv = upload_argv(["wc", "-c"], run="r", nonce=NONCE, mark=READ_MARK, short=True, length=100)
    done = subprocess.run(
        [sys.executable, "-c", ADOPT, how, *shell, *argv[1:]],
        capture_output=True,
        text=True,
        check=True,
        timeout=60,
    )

    assert set(json.loads(done.stdout)) <= {0, 1}
