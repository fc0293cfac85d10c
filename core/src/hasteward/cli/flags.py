"""Convert a setting to command-line flags."""

from __future__ import annotations

import shlex
from dataclasses import replace

from hasteward.config.resolve import Resolved, Settings
from hasteward.config.setting import Setting
from hasteward.config.tables import tables
from hasteward.domain.option import Kind


def flags(one: Resolved) -> list[str]:
    """The words that set this value on a command line."""
    values = one.value if one.setting.kind is Kind.LIST and isinstance(one.value, tuple) else (one.value,)
    return [word for value in values for word in _words(one.setting, value)]


def shown_flags(given: Resolved) -> list[str]:
    """`flags` for a command that is printed or stored: a password in a configured command is masked."""
    return flags(replace(given, value=given.shown) if given.setting.is_command else given)


def suggested_flags(given: Resolved, settings: Settings) -> list[str]:
    """`shown_flags`, but none for a masked ``via`` that the command finds in the cluster's table anyway. So
    the command can still be pasted.
    """
    if (
        given.setting.name == "via"
        and given.shown != given.value
        and _is_found_by_name(given.table, settings)
    ):
        return []
    return shown_flags(given)


def _is_found_by_name(table: str, settings: Settings) -> bool:
    """Whether the cluster's own name means this table and no other. Without its ``via``, a command that
    finds no table could reach another server.
    """
    clusters = tables(settings.file, "clusters")
    namesakes = [name for name, other in clusters.items() if other.values.get("cluster", name) == table]
    return namesakes == [table]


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
