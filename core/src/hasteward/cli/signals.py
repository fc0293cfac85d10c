"""On SIGTERM, SIGHUP or Ctrl-C, a run cleans up and then exits with status 130."""

from __future__ import annotations

import contextlib
import signal
import threading
from collections.abc import Iterator
from types import FrameType

from hasteward.ports.interruption import Stopped

#: Windows has no SIGHUP
_HANDLED = [getattr(signal, name) for name in ("SIGTERM", "SIGINT", "SIGHUP") if hasattr(signal, name)]


def _stop(number: int, _frame: FrameType | None) -> None:
    """Raise `Stopped`, and restore the default handlers so that a second signal kills the process."""
    for other in _HANDLED:
        signal.signal(other, signal.SIG_DFL)
    raise Stopped(number)


def can_stop() -> bool:
    """Return whether SIGTERM would start a clean shutdown. During a shutdown, it would kill the process."""
    return signal.getsignal(signal.SIGTERM) is _stop


@contextlib.contextmanager
def handling_signals() -> Iterator[None]:
    """Handle signals during the block. The second signal kills the process at once."""
    if threading.current_thread() is not threading.main_thread():
        yield
        return
    before = {number: signal.getsignal(number) for number in _HANDLED}
    for number, handler in before.items():
        if handler is not signal.SIG_IGN:  # stay ignored under nohup and in background jobs
            signal.signal(number, _stop)
    try:
        yield
    finally:
        for number, handler in before.items():
            signal.signal(number, handler)
