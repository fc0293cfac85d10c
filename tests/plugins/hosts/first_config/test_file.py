"""The values that `config init` writes can be read again."""

from __future__ import annotations

import tomllib
from typing import Any

import pytest

from hasteward.domain.errors import InvalidInput
from hasteward_hosts.first_config.file import assignments


@pytest.mark.parametrize(
    "value", ["".join(map(chr, range(256))), "\\e\\\x1b", "", ["a", "[b]"], [], True, 7, 0.5], ids=type
)
def test_a_value_is_read_back_from_one_line(value: Any) -> None:
    (line,) = assignments({"key": value})
    assert "\n" not in line
    assert tomllib.loads(line) == {"key": value}


@pytest.mark.parametrize("value", ["a\udcff", [None]], ids=["not-utf-8", "null"])
def test_what_toml_cannot_hold_is_refused(value: Any) -> None:
    with pytest.raises(InvalidInput, match="TOML cannot hold"):
        list(assignments({"key": value}))
