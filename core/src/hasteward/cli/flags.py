"""Convert a setting to command-line flags."""

from __future__ import annotations

import shlex
from dataclasses import replace

from hasteward.config.resolve import Resolved, Settings
from hasteward.config.setting import Setting
from hasteward.config.tables import tables
from hasteward.domain.option import Kind
from hasteward.domain.suggestion import Flag, Flags


def flags(given: Resolved) -> list[str]:
    """Return the words that set this value on a command line. A list repeats its flag for each item."""
    if given.setting.kind is Kind.LIST and isinstance(given.value, tuple):
        words = []
        for item in given.value:
            words += _words(given.setting, item)
        return words
    return _words(given.setting, given.value)


def shown_flags(given: Resolved) -> list[str]:
    """Return the flags for a printed or stored command line, with passwords in configured commands masked."""
    return flags(replace(given, value=given.shown) if given.setting.is_command else given)


def suggested_flags(given: Resolved, settings: Settings) -> list[str]:
    """Return the flags for a suggested command, with passwords masked.

    A ``--via`` with a masked password could not be pasted. So it is left out if the command will find it in
    the cluster's table of the configuration file anyway.
    """
    is_masked_via = given.setting.name == "via" and given.shown != given.value
    if is_masked_via and _is_found_by_name(given.table, settings):
        return []
    return shown_flags(given)


def _is_found_by_name(table: str, settings: Settings) -> bool:
    """Return whether ``[clusters.TABLE]`` is named after its cluster, and is that name's only table.

    A suggested command names the cluster, and not the table of the configuration file. If the two do not
    match, such a command without ``--via`` could reach another server.
    """
    clusters = tables(settings.file, "clusters")
    namesakes = [name for name, other in clusters.items() if other.values.get("cluster", name) == table]
    return namesakes == [table]


def paired(words: list[str]) -> Flags:
    """Return the words of one setting as flags: a flag alone, or flags that alternate with their values."""
    if len(words) == 1:
        return Flags(Flag(words[0]))
    return Flags(*map(Flag, words[::2], words[1::2]))


def joined_flags(given: Resolved) -> list[str]:
    """Return the flags in the form ``--name=value``, so that no value is ever taken for a flag."""
    words = flags(given)
    if isinstance(given.value, bool):
        return words
    return [f"{flag}={value}" for flag, value in zip(words[::2], words[1::2], strict=True)]


def _words(setting: Setting, value: object) -> list[str]:
    """Return the flag followed by one value; for a boolean, only ``--name`` or ``--no-name``."""
    if isinstance(value, bool):
        return [setting.flag if value else setting.flag.replace("--", "--no-", 1)]
    if isinstance(value, tuple):
        return [setting.flag, shlex.join(value)]
    return [setting.flag, f"{value:.15g}" if isinstance(value, float) else str(value)]
