"""The exact argv that the pod is asked to run."""

from __future__ import annotations

import hashlib
import itertools
import os
import subprocess
from collections.abc import Callable
from functools import partial
from pathlib import Path
from urllib.parse import urlencode

import pytest

from hasteward_kit.streams import wrapper

EVERY = list(itertools.product([False, True], [False, True]))


def test_a_producer_is_wrapped_with_its_mark_algorithm_and_limit() -> None:
    plain = wrapper.download_argv(["pg_dump", "-d", "app"], run="r1", nonce="n1")
    chosen = wrapper.download_argv(
        ["x"], run="r1", nonce="n1", mark=wrapper.READ_MARK, algorithm="sha256", memory_limit=3 * 1024 + 1
    )

    assert plain[:3] == chosen[:3] == ["sh", "-c", wrapper._download_script(fed=False, short=False)]
    assert plain[3:] == ["hasteward-stream:r1:n1", "auto", "0", "pg_dump", "-d", "app"]
    assert chosen[3:] == ["hasteward-read:r1:n1", "sha256", "3", "x"]


def test_a_consumer_is_wrapped_without_a_limit() -> None:
    plain = wrapper.upload_argv(["psql", "-X"], run="r1", nonce="n1")
    chosen = wrapper.upload_argv(["psql"], run="r1", nonce="n1", algorithm="blake2b-256")

    assert plain[:3] == ["sh", "-c", wrapper._upload_script(fed=False, short=False)]
    assert plain[3:] == ["hasteward-stream:r1:n1", "auto", "0", "psql", "-X"]
    assert chosen[3:] == ["hasteward-stream:r1:n1", "blake2b-256", "0", "psql"]


def test_every_wrapper_leaves_room_for_arguments_in_the_address_of_a_request() -> None:
    """Many servers and proxies reject URLs longer than 8 KiB."""
    for make in (wrapper.download_argv, wrapper.upload_argv):
        for fed in (False, True):
            words = make([], run="r" * 16, nonce="n" * 32, fed=fed)
            assert len(urlencode([("command", word) for word in words])) < 3100
            words = make([], run="r" * 16, nonce="n" * 32, fed=fed, short=True)
            assert len(urlencode([("command", word) for word in words])) < 2200
    words = wrapper.upload_argv([], run="r" * 16, nonce="n" * 32, fed=True, short=True, length=10**6)
    assert len(urlencode([("command", word) for word in words])) < 2700


@pytest.mark.parametrize(("fed", "short"), EVERY)
@pytest.mark.parametrize("make", [wrapper.download_argv, wrapper.upload_argv])
def test_long_streams_prefer_a_fast_digest_and_short_ones_a_fast_start(
    make: Callable[..., list[str]],
    fed: bool,
    short: bool,
) -> None:
    script = make([], run="r", nonce="n", fed=fed, short=short)[2]

    assert ("perl" in script, "command -v sha256sum" in script) == (not short, short)


def spoken(argv: list[str], said: bytes, *, close: bool) -> bytes:
    """Run the wrapper and return its output. A download's stdin stays open, because EOF would stop it."""
    with subprocess.Popen(
        argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE, start_new_session=True
    ) as process:
        assert process.stdin is not None
        assert process.stdout is not None
        process.stdin.write(said)
        process.stdin.flush()
        if close:
            process.stdin.close()
        answer: bytes = process.stdout.read()
        assert process.stderr is not None
        assert process.stderr.read() == b""
    return answer


def trailer(data: bytes, rc: int) -> bytes:
    return b"n sha256      %3d %s\n" % (rc, hashlib.sha256(data).hexdigest().encode())


@pytest.mark.parametrize(("fed", "short"), EVERY)
def test_each_way_of_wrapping_a_producer_runs(fed: bool, short: bool) -> None:
    program = ["sh", "-c", "cat; echo data; exit 3"]
    argv = wrapper.download_argv(program, run="r", nonce="n", algorithm="sha256", fed=fed, short=short)
    data = b"text\nmore\ndata\n" if fed else b"data\n"

    answer = spoken(argv, b"text\nmore\n.\n" if fed else b"", close=False)

    assert answer == data + trailer(data, 3)


@pytest.mark.parametrize(("fed", "short"), EVERY)
def test_each_way_of_wrapping_a_consumer_runs(fed: bool, short: bool) -> None:
    read = f"cat {wrapper.FED_DESCRIPTOR} -" if fed else "cat"
    program = [
        "sh",
        "-c",
        f'test "$({read})" = "$1"; exit $((3 + $?))',
        "it",
        "text\ndata" if fed else "data",
    ]
    argv = wrapper.upload_argv(program, run="r", nonce="n", algorithm="sha256", fed=fed, short=short)

    answer = spoken(argv, (b"text\n.\n" if fed else b"") + b"data\n", close=True)

    assert answer == trailer(b"data\n", 3)


@pytest.mark.parametrize("fed", [False, True])
def test_on_this_machine_a_program_runs_without_a_digest(fed: bool) -> None:
    text = b"text\nmore\n.\n" if fed else b""
    end = b"n sha256      %3d " + b"none".rjust(64) + b"\n"
    program = ["sh", "-c", "cat; ulimit -v; exit 3"]
    produced = wrapper.local_argv(program, "download", run="r", nonce="n", fed=fed, memory_limit=3 << 30)
    given = f"{wrapper.FED_DESCRIPTOR} -" if fed else ""
    program = ["sh", "-c", f"cat {given} | grep -c . | grep -qx {3 if fed else 1}"]
    consumed = wrapper.local_argv(program, "upload", run="r", nonce="n", fed=fed)

    assert produced[3:6] == ["hasteward-read:r:n", "sha256", "3145728"]
    assert spoken(produced, text, close=False) == text.replace(b".\n", b"") + b"3145728\n" + end % 3
    assert spoken(consumed, text + b"data\n", close=True) == end % 0


@pytest.mark.parametrize("short", [False, True])
def test_only_a_held_producer_waits_for_its_reader_and_a_short_one_not_for_an_hour(short: bool) -> None:
    free, held = (
        wrapper.download_argv([], run="r", nonce="n", short=short, held=one)[2] for one in (False, True)
    )

    assert ("timeout" in free, "timeout" in held, "3600" in held) == (False, True, not short)


def test_on_this_machine_nothing_is_fed_unless_that_is_asked_for() -> None:
    plain = wrapper.local_argv(["x"], "download", run="r", nonce="n")

    assert plain == wrapper.local_argv(["x"], "download", run="r", nonce="n", fed=False)


def local_trailer(word: str = wrapper.NO_DIGEST) -> bytes:
    return f"n sha256        0 {word:>64}\n".encode()


@pytest.mark.parametrize(("size", "uses_head"), [(1999, False), (2000, True)])
@pytest.mark.parametrize(
    "make",
    [wrapper.download_argv, partial(wrapper.local_argv, direction="download")],
    ids=["distant", "local"],
)
def test_a_long_feed_is_read_at_once(make: Callable[..., list[str]], size: int, uses_head: bool) -> None:
    text = b"x" * (size - len(b"\n.\n")) + b"\n"
    argv = make(["cat"], run="r", nonce="n", algorithm="sha256", fed=True, feed_bytes=size)

    answer = spoken(argv, text + b".\n", close=False)

    assert answer in {text + trailer(text, 0), text + local_trailer()}
    assert (f"head -c {size}" in argv[2]) == uses_head


def test_a_short_local_producer_ends_after_its_background_processes() -> None:
    program = ["sh", "-c", "(sleep .2; echo late) & echo early"]
    argv = wrapper.local_argv(program, "download", run="r", nonce="n", short=True)

    assert spoken(argv, b"", close=False) == b"early\nlate\n" + local_trailer()


def test_a_long_local_producer_writes_into_our_own_pipe() -> None:
    argv = wrapper.local_argv(["readlink", "/proc/self/fd/1"], "download", run="r", nonce="n")

    with subprocess.Popen(
        argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE, start_new_session=True
    ) as child:
        assert child.stdout is not None
        our_pipe = Path(f"/proc/self/fd/{child.stdout.fileno()}").readlink()
        assert child.stdout.read() == os.fsencode(f"{our_pipe}\n") + local_trailer()


@pytest.mark.parametrize(
    ("program", "short", "word"),
    [("true", True, wrapper.UNREAD), ("sh", True, wrapper.NO_DIGEST), ("true", False, wrapper.NO_DIGEST)],
)
def test_only_a_short_local_consumer_reports_unread_input(program: str, short: bool, word: str) -> None:
    argv = wrapper.local_argv([program], "upload", run="r", nonce="n", short=short)

    done = subprocess.run(argv, input=b"# data\n", capture_output=True, check=True, start_new_session=True)

    assert done.stdout == local_trailer(word)


def test_a_consumer_of_a_known_length_ends_although_its_input_stays_open() -> None:
    argv = wrapper.upload_argv(["grep", "-qx", "data"], run="r", nonce="n", algorithm="sha256", length=5)
    expected = trailer(b"data\n", 0)

    with subprocess.Popen(
        argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE, start_new_session=True
    ) as child:
        assert child.stdin is not None
        assert child.stdout is not None
        child.stdin.write(b"data\nmore")
        child.stdin.flush()
        assert child.stdout.read(len(expected)) == expected

    assert ("timeout" in argv[2], "timeout" in wrapper.upload_argv([], run="r", nonce="n")[2]) == (
        True,
        False,
    )


def test_a_coprocess_keeps_its_input_and_reads_a_fed_text_apart_from_it() -> None:
    plain = wrapper.coprocess_argv(["cat"], run="r", fed=False)
    fed = wrapper.coprocess_argv(["cat", "-", wrapper.FED_DESCRIPTOR], run="r", fed=True)

    assert spoken(plain, b"text\n.\ndata\n", close=True) == b"text\n.\ndata\n"
    assert spoken(fed, b"text\n.\ndata\n", close=True) == b"data\ntext\n"


@pytest.mark.parametrize("make", [wrapper.download_argv, wrapper.upload_argv])
def test_the_shells_of_a_pipeline_outlive_a_broken_stderr(make: Callable[..., list[str]]) -> None:
    assert "{ { trap : TERM PIPE; { trap : TERM PIPE; " in make([], run="r", nonce="n")[2]
