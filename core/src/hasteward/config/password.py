"""Choose one of the settings for a repository's password or credentials. They are read elsewhere."""

from __future__ import annotations

from collections.abc import Iterable

from hasteward.config.resolve import Origin, Resolved, Settings
from hasteward.domain.errors import InvalidInput

TEXT = "restic_password"
FILE = "restic_password_file"
COMMAND = "restic_password_command"
SECRET = "restic_password_secret"  # noqa: S105 (the name of a setting)
#: all settings for the password; those that say where it is come before the password itself
WAYS = (FILE, COMMAND, SECRET, TEXT)
CREDENTIALS_FILE, CREDENTIALS_COMMAND = CREDENTIALS = ("credentials_file", "credentials_command")
#: the settings that say where the secrets of a repository are, and are none themselves
SOURCES = frozenset({FILE, COMMAND, SECRET, *CREDENTIALS})

_STRENGTH = {Origin.FLAG: 4, Origin.TABLE: 3, Origin.ENVIRONMENT: 2, Origin.FILE: 1, Origin.DEFAULT: 0}


def chosen(settings: Settings) -> Resolved:
    """The setting with the highest priority: flags, a table, the environment, the top of the file.

    With equal priority, a setting that says where the password is takes precedence over the password itself,
    as in restic. Two flags, or two places, exclude each other. Raises InvalidInput, also if none is set.
    """
    found = strongest(settings, WAYS)
    if found is None:
        raise InvalidInput(
            "the password of the repository is not given",
            hint=f"give {settings.resolved(FILE).setting.ways}, or set RESTIC_PASSWORD",
            code="repository.no_password",
        )
    return found


def strongest(settings: Settings, ways: Iterable[str]) -> Resolved | None:
    """The same for any settings that stand for each other; None if none is set."""
    given = [settings.resolved(name) for name in ways if name in settings and settings.resolved(name).value]
    if not given:
        return None
    strength = max(_STRENGTH[one.origin] for one in given)
    given = [one for one in given if _STRENGTH[one.origin] == strength]
    if given[0].origin is not Origin.FLAG:
        given = [one for one in given if one.setting.name != TEXT] or given
    if len(given) > 1:
        first, second = (_said(one) for one in given[:2])
        raise InvalidInput(
            f"{first} and {second} exclude each other", hint="give one of them", code="setting.conflict"
        )
    return given[0]


def _said(one: Resolved) -> str:
    return f"{one.setting.name} in {one.place}" if one.origin is Origin.FILE else one.place
