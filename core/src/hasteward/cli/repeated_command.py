"""Suggest the command of this run again."""

from __future__ import annotations

from collections.abc import Sequence

from hasteward.cli.flags import paired, shown_flags
from hasteward.cli.render.plain_hints import verb_of
from hasteward.config.resolve import Origin, Settings
from hasteward.domain.suggestion import Flags, WholeSuggestion


def repeat_command(command: Sequence[str], settings: Settings, *more: Flags) -> str:
    """Return the command line of this run plus the flags `more`; "" if it contained a secret.

    `command` is the name of the command with its positional arguments. No flags are added when it is printed:
    with ``--engine``, a table's name would be taken for a cluster's.
    """
    given = [value for value in settings.all() if value.origin is Origin.FLAG]
    if any(value.setting.secret for value in given):
        return ""
    verb, arguments = verb_of(["hasteward", *command])
    typed = [paired(shown_flags(value)) for value in given]
    return WholeSuggestion(verb, *typed, *more, arguments=arguments)
