"""Convert a setting to command-line flags."""

from __future__ import annotations

import shlex

from hasteward.config.resolve import Resolved
from hasteward.config.setting import Setting
from hasteward.domain.option import Kind


def flags(one: Resolved) -> list[str]:
    """The words that set this value on a command line."""
    values = one.value if one.setting.kind is Kind.LIST and isinstance(one.value, tuple) else (one.value,)
    return [word for value in values for word in _words(one.setting, value)]


def joined_flags(one: Resolved) -> list[str]:
    """The same as ``--name=value``, so that no value is ever taken for a flag."""
    words = flags(one)
    return (
        words
        if isinstance(one.value, bool)
        else list(map("=".join, zip(words[::2], words[1::2], strict=True)))
    )


def _words(setting: Setting, value: object) -> list[str]:
    if isinstance(value, bool):
        return [setting.flag if value else setting.flag.replace("--", "--no-", 1)]
    if isinstance(value, tuple):
        return [setting.flag, shlex.join(value)]
    return [setting.flag, f"{value:.15g}" if isinstance(value, float) else str(value)]
