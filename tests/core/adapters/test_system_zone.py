"""The time zone of this machine, in every way that `TZ` can give it."""

from __future__ import annotations

import time
from collections.abc import Iterator
from datetime import UTC, datetime

import pytest

from hasteward.adapters.system import zone_tag

WINTER = datetime(2026, 1, 1, tzinfo=UTC)


@pytest.fixture
def machine() -> Iterator[pytest.MonkeyPatch]:
    with pytest.MonkeyPatch.context() as patch:
        yield patch
    time.tzset()


@pytest.mark.parametrize(
    ("variable", "policy", "tag"),
    [
        ("Europe/Berlin", "", "+0100[Europe/Berlin]"),
        (":Europe/Berlin", "", "+0100[Europe/Berlin]"),
        ("/usr/share/zoneinfo/Europe/Berlin", "", "+0100[Europe/Berlin]"),
        ("CET-1CEST,M3.5.0,M10.5.0/3", "", "+0100"),
        ("UTC", "", ""),
        ("", "", ""),
        ("Europe/Berlin", "Asia/Tokyo", "+0900[Asia/Tokyo]"),
        ("Europe/Berlin", "Etc/UTC", ""),
    ],
)
def test_it_is_the_zone_of_the_policy_or_else_of_the_machine(
    machine: pytest.MonkeyPatch, variable: str, policy: str, tag: str
) -> None:
    machine.setenv("TZ", variable)
    time.tzset()

    assert zone_tag(WINTER, policy) == tag
