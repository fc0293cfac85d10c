"""A job's process that ends before the job has begun, and so gives no answer."""

from __future__ import annotations

import pickle
import signal
import sys
from collections.abc import Callable
from dataclasses import dataclass

import pytest

from hasteward.domain.errors import HastewardError
from hasteward_hosts.jobs.child import run_in_child


@dataclass
class FatalOrder:
    """An order that calls `end` with `argument` in the process that unpickles it."""

    end: Callable[[int], object]
    argument: int

    def __reduce__(self) -> tuple[object, ...]:
        return self.end, (self.argument,)


@pytest.mark.parametrize(
    ("order", "is_stopping", "code"),
    [
        (FatalOrder(sys.exit, 0), True, "run.interrupted"),
        (FatalOrder(signal.raise_signal, signal.SIGTERM), True, "run.interrupted"),
        (FatalOrder(signal.raise_signal, signal.SIGTERM), False, "job.killed"),
        (FatalOrder(signal.raise_signal, signal.SIGKILL), True, "job.killed"),
    ],
    ids=["handled", "terminated", "terminated alone", "killed"],
)
def test_only_the_end_of_the_run_makes_it_an_interruption(
    order: FatalOrder, is_stopping: bool, code: str
) -> None:
    with pytest.raises(HastewardError) as caught:
        run_in_child(pickle.dumps(order), object(), None, lambda: is_stopping)

    assert caught.value.code == code
