"""Backups into a repository slower than the database, through an API server that drops unread output."""

from __future__ import annotations

import time
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime

import pytest
import sweeps

from hasteward.adapters.system import SystemClock
from hasteward.ports.context import EngineContext, Run, Tuning
from hasteward.ports.kubernetes import Channel, ExitStatus, Output, PodRef
from hasteward.streams.proof import Algorithm
from hasteward.testing import Approval, RecordingReporter
from hasteward_kit.processes.questions import capture
from hasteward_kit.processes.streaming import download
from hasteward_kubernetes.api.configuration import load
from hasteward_kubernetes.api.rest import KubernetesApi
from hasteward_lab.lab import Lab

pytestmark = pytest.mark.servers

POD = PodRef("db", "pg-1", "postgres")
RATES = (1, 2, 3, 6, 12)


@pytest.fixture
def context(lab: Lab) -> EngineContext:
    api = KubernetesApi(load(lab.kubeconfig).configuration)
    run = Run("d" * 16, datetime(2026, 1, 2, tzinfo=UTC))
    return EngineContext(api, SystemClock(), RecordingReporter(), run, Approval(), Tuning())


class Slow:
    """Consumes `rate` megabytes per second, like a remote repository."""

    def __init__(self, rate: float) -> None:
        self._rate = rate * 1e6
        self._begun = time.monotonic()
        self.taken = 0

    def __call__(self, data: bytes | memoryview) -> None:
        self.taken += len(data)
        time.sleep(max(0.0, self._begun + self.taken / self._rate - time.monotonic()))


def back_up(context: EngineContext, size: int, rate: float) -> int:
    slow = Slow(rate)
    producer = ["head", "-c", str(size), "/dev/zero"]
    proof = download(context, POD, producer, slow, what="the dump", algorithm=Algorithm.SHA256)
    assert proof.length == slow.taken
    return proof.length


def together(context: EngineContext, size: int, rates: list[int], *, at_once: int) -> list[int]:
    with ThreadPoolExecutor(at_once) as pool:
        return list(pool.map(lambda rate: back_up(context, size, rate), rates))


def read_bare(context: EngineContext, size: int) -> int:
    """The number of bytes received from an unwrapped process that ends with Success."""
    slow = Slow(1)
    with context.kubernetes.exec(
        POD, ["head", "-c", str(size), "/dev/zero"], stdin=False, stall_seconds=30
    ) as stream:
        while (frame := stream.receive()) is not None:
            if isinstance(frame, Output) and frame.channel is Channel.STDOUT:
                slow(frame.data)
            elif isinstance(frame, ExitStatus):
                assert frame.success
    return slow.taken


def test_a_bare_process_loses_its_tail_to_a_slow_reader_and_a_proven_stream_does_not(
    context: EngineContext,
) -> None:
    size = 16 << 20

    # now and then the kernel enlarges the receive buffer until the whole tail fits into it
    assert any(read_bare(context, size) < size for _ in range(5))
    assert together(context, size, [1, 1], at_once=2) == [size] * 2


def test_a_short_answer_is_whole_however_late_it_is_read(context: EngineContext) -> None:
    said = capture(context, POD, ["sh", "-c", "echo last words; exit 4"])

    assert (said.stdout, said.exit_status) == (b"last words\n", 4)


@pytest.mark.long
@pytest.mark.timeout(3600)
def test_many_backups_at_one_to_twelve_megabytes_a_second_keep_their_tail(
    context: EngineContext,
) -> None:
    size, rates = 64_000_000, [*RATES] * sweeps.size(2, 20)

    assert together(context, size, rates, at_once=14) == [size] * len(rates)
