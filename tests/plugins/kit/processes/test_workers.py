"""Pieces of a restore run side by side, in the order that was asked for, and fail together."""

from __future__ import annotations

import threading
from functools import partial
from itertools import count

import pytest

from hasteward import EngineContext, Progress, RunFailed, Unproven, Workers
from hasteward_testing.toy import ToyWorld

BLOCK = bytes(1024 * 1024)


@pytest.fixture
def context() -> EngineContext:
    return ToyWorld().context()


def never() -> None:
    raise AssertionError("nothing has failed")


def fail() -> None:
    raise RunFailed("the first")


def test_pieces_wait_for_those_before_them_and_the_heaviest_is_first(context: EngineContext) -> None:
    done: list[str] = []
    started = threading.Event()
    with Workers(context, 1, stop=never, work=1) as workers:
        rows = workers.start(started.wait)
        light = workers.start(partial(done.append, "light"), after=[rows], weight=1)
        workers.start(partial(done.append, "last"), after=[light], weight=9)
        workers.start(partial(done.append, "heavy"), after=[rows], weight=5)
        started.set()
    assert done == ["heavy", "light", "last"]


def test_as_many_run_at_once_as_were_asked_for(context: EngineContext) -> None:
    three, room = threading.Barrier(3, timeout=30), threading.BoundedSemaphore(3)

    def meet() -> None:
        assert room.acquire(blocking=False)
        three.wait()
        room.release()

    with Workers(context, 3, stop=never, work=1) as workers:
        for _ in range(9):
            workers.start(meet)


def test_each_block_of_a_feed_reaches_one_reader(context: EngineContext) -> None:
    read: list[bytes] = []
    blocks = [b"%05d" % number for number in range(2000)]
    with Workers(context, 3, stop=never, work=1) as workers, workers.feed() as feed:
        for _ in range(4):
            workers.start(lambda: [read.append(block) for block in feed])
        for block in blocks:
            feed.put(memoryview(block))
    assert sorted(read) == blocks


def test_a_full_buffer_for_a_piece_that_waits_does_not_starve_the_one_that_runs(
    context: EngineContext,
) -> None:
    sizes: list[int] = []
    with Workers(context, 1, stop=never, work=1) as workers:
        with workers.feed() as waiting:
            for _ in range(16):
                waiting.put(BLOCK)
        with workers.feed() as running:
            workers.start(lambda: sizes.append(sum(map(len, running))))
            workers.start(lambda: sizes.append(sum(map(len, waiting))))
            for _ in range(3):
                running.put(BLOCK)
    assert sizes == [3 * len(BLOCK), 16 * len(BLOCK)]


def test_one_failure_ends_the_reading_and_all_others_and_is_what_is_raised(context: EngineContext) -> None:
    ended, begun, seen = threading.Event(), threading.Event(), []

    def in_the_server() -> None:
        begun.set()
        ended.wait()
        seen.append("ended")
        raise RunFailed("terminated")

    def restore() -> None:
        with Workers(context, 2, stop=ended.set, work=1) as workers, workers.feed() as feed:
            workers.start(in_the_server)
            failing = workers.start(lambda: (begun.wait(), fail()))
            workers.start(partial(seen.append, "after a failure"), after=[failing])
            for _ in count():
                feed.put(BLOCK)

    with pytest.raises(RunFailed, match="the first"):
        restore()
    assert seen == ["ended"]


@pytest.mark.parametrize("error", [Unproven("damaged"), KeyboardInterrupt()])
def test_a_feed_that_was_cut_does_not_look_complete(context: EngineContext, error: BaseException) -> None:
    whole: list[list[bytes]] = []

    def restore() -> None:
        with Workers(context, 2, stop=lambda: None, work=1) as workers, workers.feed() as feed:
            workers.start(lambda: whole.append(list(feed)))
            feed.put(b"half")
            raise error

    with pytest.raises(type(error)):
        restore()
    assert whole == []


def test_pieces_on_a_server_that_is_gone_are_not_waited_for(context: EngineContext) -> None:
    stuck = threading.Event()

    def restore() -> None:
        with Workers(context, 2, stop=fail, work=1) as workers:
            workers.start(stuck.wait)
            raise Unproven("damaged")

    with pytest.raises(Unproven):
        restore()
    stuck.set()


def test_progress_counts_work_that_sends_nothing() -> None:
    world = ToyWorld()
    context = world.context()
    with Workers(context, 1, stop=never, work=400) as workers:
        context.clock.sleep(1)
        workers.advance(100, sent=100)
        workers.advance(300)
    assert [event for event in world.reporter.events if isinstance(event, Progress)] == [
        Progress("restore", 0, share=0.0),
        Progress("restore", 100, share=0.25),
        Progress("restore", 100, share=1.0),
    ]
