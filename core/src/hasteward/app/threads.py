"""Calls in daemon threads, which do not delay the end of an interrupted run."""

from __future__ import annotations

import threading
from collections import deque
from collections.abc import Callable, Sequence


def map_in_threads[T, R](items: Sequence[T], act: Callable[[T], R], at_once: int = 4) -> list[R]:
    """Call `act` for all items, up to `at_once` at a time, and return the results in order.

    `act` must not raise. If only one call can run at a time, the caller's thread is used. Otherwise daemon
    threads are used, because an executor would wait for all its threads when the run is interrupted.
    """
    if min(at_once, len(items)) == 1:
        return [act(item) for item in items]
    todo = deque(enumerate(items))
    results: dict[int, R] = {}

    def work() -> None:
        while True:
            try:
                index, item = todo.popleft()
            except IndexError:
                return
            results[index] = act(item)

    threads = [threading.Thread(target=work, daemon=True) for _ in range(min(at_once, len(items)))]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    return [results[index] for index in range(len(items))]


def call_with_timeout[R](
    function: Callable[[], R], seconds: float, extension: Callable[[], float] = lambda: 0
) -> R:
    """Return the result of `function`, or raise its error. Raise TimeoutError after `seconds`.

    Whenever the time is up, `extension` says for how many more seconds to wait.
    A thread cannot be stopped, so the call goes on after a timeout. It must only read.
    """
    from concurrent.futures import Future, wait  # imports logging, which most commands do without

    result: Future[R] = Future()

    def call() -> None:
        try:
            result.set_result(function())
        except Exception as error:  # noqa: BLE001  raised in the caller; else it would pass for a timeout
            result.set_exception(error)

    threading.Thread(target=call, daemon=True).start()
    while seconds > 0 and not wait([result], seconds).done:
        seconds = extension()
    return result.result(0)
