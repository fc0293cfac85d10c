"""The pytest plugin of `hasteward.testing`, registered in the entry-point group ``pytest11``.

It makes pytest explain failed assertions of the conformance tests like those in your own files. Every pytest
run in an environment with hasteward imports it, so it imports nothing itself.
"""

from __future__ import annotations


def pytest_configure() -> None:
    """Have pytest explain failed assertions in the conformance tests. Must run before they are imported."""
    import pytest

    pytest.register_assert_rewrite("hasteward_testing.conformance")
