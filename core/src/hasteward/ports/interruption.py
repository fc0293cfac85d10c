"""How a signal reaches a run."""

from __future__ import annotations

import signal


class Stopped(KeyboardInterrupt):
    """Raised in the main thread by the first signal.

    Not an Exception, so that code which turns errors into findings does not catch it. The front end
    of the run converts it to `Interrupted`, which users and scripts see.
    """

    def __init__(self, number: int) -> None:
        super().__init__(signal.Signals(number).name)
        self.signal_name = signal.Signals(number).name


def signal_name(interrupt: KeyboardInterrupt) -> str:
    """Return the name of the signal behind an interrupt. Python raises a plain one for SIGINT."""
    return interrupt.signal_name if isinstance(interrupt, Stopped) else "SIGINT"
