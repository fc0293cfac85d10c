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
CREDENTIALS_FILE = "credentials_file"
CREDENTIALS_COMMAND = "credentials_command"
CREDENTIALS = (CREDENTIALS_FILE, CREDENTIALS_COMMAND)
#: the settings that say where the secrets of a repository are, and are not secret themselves
SOURCES = frozenset({FILE, COMMAND, SECRET, *CREDENTIALS})

_PRIORITY = {Origin.FLAG: 4, Origin.TABLE: 3, Origin.ENVIRONMENT: 2, Origin.FILE: 1, Origin.DEFAULT: 0}


def password_source(settings: Settings) -> Resolved:
    """Return the password setting with the highest priority: flag, table, environment, top of the file.

    Raises InvalidInput if none is set, or if two conflict (see `highest_priority`).
    """
    source = highest_priority(settings, WAYS)
    if source is None:
        raise InvalidInput(
            "the password of the repository is not given",
            hint=f"give {settings.resolved(FILE).setting.ways}, or set RESTIC_PASSWORD",
            code="repository.no_password",
        )
    return source


def highest_priority(settings: Settings, ways: Iterable[str]) -> Resolved | None:
    """Return which of the alternative settings `ways` has the highest priority; None if none is set.

    A tie raises InvalidInput. The exception is a literal password that is not a flag: it gives way to a
    setting that says where the password is, as in restic.
    """
    given = [settings.resolved(name) for name in ways if name in settings and settings.resolved(name).value]
    if not given:
        return None
    priority = max(_PRIORITY[value.origin] for value in given)
    given = [value for value in given if _PRIORITY[value.origin] == priority]
    if given[0].origin is not Origin.FLAG:
        given = [value for value in given if value.setting.name != TEXT] or given
    if len(given) > 1:
        first, second = (_describe_source(value) for value in given[:2])
        raise InvalidInput(
            f"{first} and {second} exclude each other", hint="give one of them", code="setting.conflict"
        )
    return given[0]


def _describe_source(value: Resolved) -> str:
    return f"{value.setting.name} in {value.place}" if value.origin is Origin.FILE else value.place
