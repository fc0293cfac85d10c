"""A refusal names the run that holds a lock."""

from __future__ import annotations

from datetime import datetime

import pytest

from hasteward.domain.lock_holder import describe_holder, work_words


def test_a_run_is_named_by_its_command_and_its_start_in_utc() -> None:
    work = work_words("key rotate", datetime.fromisoformat("2026-01-02T05:12:07+02:00"))

    described = describe_holder(f"run=ab12 host=db1 boot=7f pid=4 start=9 pidns=1 {work}")

    assert described == "key rotate (run ab12 on db1), since 2026-01-02 03:12:07 UTC"


@pytest.mark.parametrize(
    ("holder", "described"),
    [
        ("run=ab12 host=db1 boot=7f pid=4 start=9", "run ab12 on db1"),
        ("run=ab12 command=a=b", "a=b (run ab12)"),
        ("Ann, by hand", "Ann, by hand"),
        ("", ""),
    ],
)
def test_what_a_holder_has_not_recorded_is_left_out(holder: str, described: str) -> None:
    assert describe_holder(holder) == described
