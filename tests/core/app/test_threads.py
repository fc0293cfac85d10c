"""The time limit of a call in a thread."""

from __future__ import annotations

import threading

import pytest

from hasteward.app.threads import call_with_timeout


def test_a_call_may_answer_within_an_extension() -> None:
    extended = threading.Event()

    def extension() -> float:
        extended.set()
        return 60

    assert call_with_timeout(extended.wait, 0.001, extension) is True


def test_the_time_is_up_once_there_is_no_further_extension() -> None:
    ended, extensions = threading.Event(), [-1.0, 0.001, 0.001]

    with pytest.raises(TimeoutError):
        call_with_timeout(ended.wait, 0.001, extensions.pop)
    ended.set()

    assert extensions == []
