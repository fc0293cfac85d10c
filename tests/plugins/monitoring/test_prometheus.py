"""What a Prometheus parser reads from a gauge."""

from __future__ import annotations

import pytest
from metric_samples import parse_samples

from hasteward_monitoring.prometheus import gauge


def test_a_gauge_without_samples_still_has_its_help_and_type() -> None:
    assert list(gauge("x", "A cluster's size.", [])) == [
        "# HELP hasteward_x A cluster's size.",
        "# TYPE hasteward_x gauge",
    ]


@pytest.mark.parametrize("value", [0, 0.001, 10**9, 1_799_427_600.123456, 2**53 - 1, 2**60, -1_234_567_891])
def test_a_value_keeps_its_precision(value: float) -> None:
    assert parse_samples("\n".join(gauge("x", "y", [({}, value)]))) == [("hasteward_x", {}, value)]


@pytest.mark.parametrize("name", ['q"\\\n', '"} 1\nother{a="', "a\rb\x85c\u2028d", "Größe", ""])
def test_a_name_cannot_break_out_of_its_label(name: str) -> None:
    _help, _type, line = gauge("x", "y", [({"a": name}, 1.5)])

    assert "\n" not in line
    assert parse_samples(line) == [("hasteward_x", {"a": name}, 1.5)]


def test_names_that_are_not_utf_8_are_escaped_and_stay_distinct() -> None:
    names = [name.decode(errors="surrogateescape") for name in (b"/caf\xe9", b"/caf\xe8")]

    lines = gauge("x", "y", [({"repository": name}, 1) for name in names])

    assert parse_samples("\n".join(lines)) == [
        ("hasteward_x", {"repository": r"/caf\udce9"}, 1),
        ("hasteward_x", {"repository": r"/caf\udce8"}, 1),
    ]
