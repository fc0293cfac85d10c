"""The settings of a server on which a load, or the text of a dump, depends. Pure.

A backup records them, and the scratch server of ``hasteward verify`` is set up with them. Somebody else may
have written the manifest, so only the names below count: none of them runs a command or names a path.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping
from typing import Final

_PRELOAD: Final = "shared_preload_libraries"
_MEMORY: Final = "maintenance_work_mem"
_LOCKS: Final = "max_locks_per_transaction"
RECORDED_SETTINGS: Final = (
    _MEMORY,
    _LOCKS,
    _PRELOAD,
    "max_stack_depth",
    "search_path",
    "TimeZone",
    "DateStyle",
    "IntervalStyle",
    "timezone_abbreviations",
    "lc_monetary",
    "lc_numeric",
    "lc_time",
    "default_text_search_config",
    "bytea_output",
    "xmlbinary",
    "quote_all_identifiers",
    "timescaledb.license",
)
#: extensions that can be created only if they are preloaded, for backups that did not record the settings
_PRELOADED: Final = ("citus", "pg_cron", "pgaudit", "pglogical", "timescaledb")
_LIBRARY = re.compile(r'\s*"?(?:\$libdir/)?(\w+)(?:\.so)?"?\s*', re.ASCII)
_SIZE = re.compile(r"(\d{1,12}) *(|kB|MB|GB|TB)")
_UNITS: Final = {"": 1, "kB": 1, "MB": 1024, "GB": 1024**2, "TB": 1024**3}
#: PostgreSQL's default, and the most that we take if the free memory is unknown; in kB
_LEAST_MEMORY = 64 * 1024
_USUAL_MEMORY = 2 * 1024**2
#: a database is loaded in one transaction, which takes many locks
_LEAST_LOCKS = 1024
_MOST_LOCKS = 65536


def settings_like_source(recorded: object, extensions: Collection[str], free: int | None) -> dict[str, str]:
    """Return the settings that make a scratch server behave like the source of a backup.

    `recorded` comes from the manifest and is not trusted, so only known names and bounded values are taken.
    `extensions` are those in the dump. `free` is the scratch server's free memory in bytes, if known.
    """
    values = recorded if isinstance(recorded, Mapping) else {}
    settings = {}
    for name in RECORDED_SETTINGS:
        value = values.get(name)
        if isinstance(value, str) and value.isprintable():
            settings[name] = value
    settings[_LOCKS] = str(_bounded_locks(settings.get(_LOCKS, "")))
    if size := _SIZE.fullmatch(settings.pop(_MEMORY, "")):
        number, unit = size.groups()
        limit_kb = _USUAL_MEMORY if free is None else free // 2 // 1024
        memory_kb = min(int(number) * _UNITS[unit], limit_kb)
        settings[_MEMORY] = f"{max(memory_kb, _LEAST_MEMORY)}kB"
    if libraries := _libraries_to_preload(settings.pop(_PRELOAD, ""), extensions):
        settings[_PRELOAD] = ",".join(libraries)
    return settings


def _bounded_locks(recorded: str) -> int:
    """Return max_locks_per_transaction for a scratch server: the source's value, within bounds.

    A load in one transaction needs many locks, and the manifest is not trusted. A value that is no number
    gives the minimum.
    """
    locks = int(recorded) if re.fullmatch("[0-9]{1,9}", recorded) else 0
    return min(max(locks, _LEAST_LOCKS), _MOST_LOCKS)


def _libraries_to_preload(recorded: str, extensions: Collection[str]) -> list[str]:
    """Return the dump's `extensions` that the source preloaded, or that are known to need preloading.

    CREATE EXTENSION would load these libraries anyway, so a manifest cannot make the server run other code.
    """
    matches = [_LIBRARY.fullmatch(item) for item in recorded.split(",")]
    candidates = [match[1] for match in matches if match]
    candidates += _PRELOADED
    return [name for name in dict.fromkeys(candidates) if name in extensions]


def configuration_line(name: str, value: str) -> str:
    """Return the line of postgresql.conf that sets `name` to `value`."""
    quoted = value.replace("\\", "\\\\").replace("'", "''").replace("\n", "\\n")
    return f"{name} = '{quoted}'"
