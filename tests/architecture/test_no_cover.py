"""The mark `no_cover` works in a worker too. Tests of signals need that, and so does the time of CI."""

from __future__ import annotations

import coverage
import pytest


@pytest.mark.no_cover
def test_a_marked_test_is_not_measured() -> None:
    assert coverage.Coverage.current() is None
