"""One contract, two hosts: processes of this machine through the real adapter, and the fake."""

from __future__ import annotations

import hashlib
import os
import subprocess
from collections.abc import Sequence
from datetime import UTC, datetime
from pathlib import Path
from typing import Any, cast

import pytest

from hasteward.domain.errors import DependencyError, HastewardError, Refused, RunFailed
from hasteward.ports.context import EngineContext, Run, Tuning
from hasteward.ports.host import Host, HostRef
from hasteward.ports.kubernetes import Channel, ExitStatus, Output
from hasteward.streams.proof import Algorithm
from hasteward.testing import Approval, FakeHost, Loss, RecordingReporter, Result, StreamFault, VirtualClock
from hasteward_kit.processes.questions import capture
from hasteward_kit.processes.streaming import download, upload
from hasteward_via.processes import HostProcesses

HERE = HostRef()
DATA = bytes(range(256)) * 40
SHA = Algorithm.SHA256


def program(host: HostRef, argv: Sequence[str], stdin: bytes) -> Result:
    """The fake runs real processes too, so that both hosts get the same results."""
    done = subprocess.run([*host.prefix, *argv], input=stdin, capture_output=True, check=False)
    code = done.returncode if done.returncode >= 0 else 128 - done.returncode
    return Result(done.stdout, done.stderr, code)


class FakeSide:
    def __init__(self, _folder: Path) -> None:
        self.fake = FakeHost(program)
        self.host: Host = self.fake

    def cut(self, at: int) -> HostRef:
        """A host whose streams are silently truncated at byte `at`."""
        self.fake.faults.append(StreamFault(Loss.FALSE_SUCCESS, at))
        return HERE


class RealSide:
    def __init__(self, folder: Path) -> None:
        self.host: Host = HostProcesses(os.environ, folder / "locks")

    def cut(self, at: int) -> HostRef:
        return HostRef(("sh", "-c", f'"$@" | stdbuf -o0 head -c {at}', "sh"))


@pytest.fixture(params=[FakeSide, RealSide], ids=["fake", "real"])
def side(request: pytest.FixtureRequest, tmp_path: Path) -> FakeSide | RealSide:
    made: FakeSide | RealSide = request.param(tmp_path)
    return made


@pytest.fixture
def context(side: FakeSide | RealSide) -> EngineContext:
    run = Run("c" * 16, datetime(2026, 1, 2, tzinfo=UTC))
    api = cast("Any", None)
    tuning = Tuning(stall_seconds=10)
    return EngineContext(
        api, VirtualClock(), RecordingReporter(), run, Approval(), tuning, host=side.host, via=HERE
    )


def test_what_was_sent_is_what_was_read_again(context: EngineContext, tmp_path: Path) -> None:
    file, came = str(tmp_path / "whole"), bytearray()

    sent = upload(context, HERE, ["sh", "-c", f"cat >{file}"], [DATA, b"!"], what="x", algorithm=SHA)
    got = download(context, HERE, ["cat", file], came.extend, what="x", algorithm=SHA)

    assert bytes(came) == DATA + b"!"
    assert sent == got
    assert got.digest == hashlib.sha256(came).hexdigest()


def test_output_and_status_of_a_bare_command_arrive_in_their_order(side: FakeSide | RealSide) -> None:
    with side.host.run(HERE, ["sh", "-c", "cat; exit 3"], stall_seconds=10) as stream:
        assert stream.send(b"abc")
        stream.finish_input()
        output = stream.receive()
        assert isinstance(output, Output)
        assert (output.channel, bytes(output.data)) == (Channel.STDOUT, b"abc")
        status = stream.receive()
        assert isinstance(status, ExitStatus)
        assert (status.success, status.exit_code) == (False, 3)
        assert stream.receive() is None


@pytest.mark.parametrize(("script", "code"), [("exit 3", 3), ("kill -KILL $$", 137)])
def test_how_a_command_ended_is_told(context: EngineContext, script: str, code: int) -> None:
    assert capture(context, HERE, ["sh", "-c", script]).exit_status == code


def test_a_consumer_that_fails_says_so(context: EngineContext) -> None:
    argv = ["sh", "-c", "cat >/dev/null; echo no room >&2; exit 4"]
    with pytest.raises(RunFailed, match="exited with 4: no room"):
        upload(context, HERE, argv, [b"abc"], what="the load", algorithm=SHA)


def test_a_stream_that_ends_early_is_unproven(side: FakeSide | RealSide, context: EngineContext) -> None:
    place = side.cut(5000)

    with pytest.raises(HastewardError) as caught:
        download(context, place, ["head", "-c", "9000", "/dev/zero"], lambda _: None, what="x", algorithm=SHA)

    assert (caught.value.code, int(caught.value.exit_code)) == ("proof.no_trailer", 22)


def test_a_prefix_whose_program_is_not_there_is_named(context: EngineContext) -> None:
    with pytest.raises(DependencyError, match="no-such-program cannot be started") as caught:
        capture(context, HostRef(("no-such-program",)), ["true"])

    assert caught.value.code == "via.program"


def test_backups_of_different_clusters_share_a_target_with_nothing_else(side: FakeSide | RealSide) -> None:
    shop, wiki = HostRef(reader="shop"), HostRef(reader="wiki")
    with side.host.lock(shop), side.host.lock(wiki):
        for other in (HERE, shop):
            with pytest.raises(Refused), side.host.lock(other):
                pass
    with side.host.lock(HERE), pytest.raises(Refused), side.host.lock(shop):
        pass


def test_a_target_is_locked_for_one_run_at_a_time(side: FakeSide | RealSide) -> None:
    with side.host.lock(HERE):
        with pytest.raises(Refused, match="working on this host") as caught, side.host.lock(HERE):
            pass
        with side.host.lock(HostRef(("ssh", "elsewhere"))):
            pass
    with side.host.lock(HERE):
        pass

    assert caught.value.code == "lock.held"
