"""Convert a setting to command-line flags."""

from __future__ import annotations

import re
import shlex
from dataclasses import replace

from hasteward.cli.shared import ACCESS, REPOSITORY
from hasteward.config import password
from hasteward.config.resolve import Origin, Resolved, Settings
from hasteward.config.setting import Setting
from hasteward.config.tables import tables
from hasteward.domain.errors import InvalidInput
from hasteward.domain.option import Kind
from hasteward.domain.suggestion import Flag, Flags

#: ``***`` as a word of a command, as the value of a variable or option, or as the password of a URL
_MASKED = re.compile(r"""(?:[\s='":]|-p)\*\*\*(?:$|[\s'"@])""")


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


def with_secrets_in_table(settings: Settings) -> list[Resolved]:
    """Return the settings to repeat in a command, with the name of ``[repositories.NAME]`` for its values.

    That is only done if one of them has a password, which no command may repeat.
    """
    location = settings.resolved("backups_path") if "backups_path" in settings else None
    if location is None or location.table not in tables(settings.file, "repositories"):
        return list(settings.all())
    own = [setting for setting in REPOSITORY if setting not in ACCESS]
    of_table = [given for given in settings.all() if given.table == location.table and given.setting in own]
    if all(given.shown == given.value for given in of_table):
        return list(settings.all())
    named = replace(location, value=location.table)
    kept = (given for given in settings.all() if given is location or given not in of_table)
    return [named if given is location else given for given in kept]


def refuse_masked(settings: Settings) -> None:
    """Raise InvalidInput if a flag for the repository still has the ``***`` of a printed command.

    ``init`` would otherwise create a repository whose password is ``***``.
    """
    for given in settings.all():
        if given.setting.name in {"backups_path", *password.SOURCES} and is_masked(given):
            raise InvalidInput(
                f"{given.setting.flag} contains ***, which a printed command has in place of a secret",
                hint="replace *** by the secret",
                code="setting.invalid",
            )


def is_masked(given: Resolved) -> bool:
    """Return whether a flag was typed with ``***`` where a printed command hides a secret."""
    return given.origin is Origin.FLAG and any(map(_MASKED.search, flags(given)))


def paired(words: list[str]) -> Flags:
    """Return the words of one setting as flags: a flag alone, or flags that alternate with their values."""
    if len(words) == 1:
        return Flags(Flag(words[0]))
    return Flags(*map(Flag, words[::2], words[1::2], strict=False))


def joined_flags(given: Resolved) -> list[str]:
    """Return the flags in the form ``--name=value``, so that no value is ever taken for a flag."""
    words = flags(given)
    if isinstance(given.value, bool):
        return words
    return [f"{flag}={value}" for flag, value in zip(words[::2], words[1::2], strict=False)]


def _words(setting: Setting, value: object) -> list[str]:
    """Return the flag followed by one value; for a boolean, only ``--name`` or ``--no-name``."""
    if isinstance(value, bool):
        return [setting.flag if value else setting.flag.replace("--", "--no-", 1)]
    if isinstance(value, tuple):
        return [setting.flag, shlex.join(value)]
    return [setting.flag, f"{value:.15g}" if isinstance(value, float) else str(value)]
