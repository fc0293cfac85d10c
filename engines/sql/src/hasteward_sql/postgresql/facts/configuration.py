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
RECORDED: Final = (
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
_LEAST_MEMORY, _USUAL_MEMORY = 64 * 1024, 2 * 1024**2
#: a database is loaded in one transaction, which takes many locks
_LEAST_LOCKS, _MOST_LOCKS = 1024, 65536


def like_the_source(recorded: object, extensions: Collection[str], free: int | None) -> dict[str, str]:
    """The settings of a scratch server with `free` bytes of memory, for a dump with these extensions."""
    given = recorded if isinstance(recorded, Mapping) else {}
    found = {
        name: text for name in RECORDED if isinstance(text := given.get(name), str) and text.isprintable()
    }
    locks = found.get(_LOCKS, "")
    found[_LOCKS] = str(
        min(max(int(locks) if re.fullmatch("[0-9]{1,9}", locks) else 0, _LEAST_LOCKS), _MOST_LOCKS)
    )
    if size := _SIZE.fullmatch(found.pop(_MEMORY, "")):
        most = _USUAL_MEMORY if free is None else free // 2048
        found[_MEMORY] = f"{max(min(int(size[1]) * _UNITS[size[2]], most), _LEAST_MEMORY)}kB"
    # only the libraries of extensions in the dump, which their CREATE EXTENSION would load anyway
    named = [match[1] for one in found.pop(_PRELOAD, "").split(",") if (match := _LIBRARY.fullmatch(one))]
    if libraries := [name for name in dict.fromkeys((*named, *_PRELOADED)) if name in extensions]:
        found[_PRELOAD] = ",".join(libraries)
    return found


def configuration_line(name: str, value: str) -> str:
    """A line of postgresql.conf."""
    quoted = value.replace("\\", "\\\\").replace("'", "''").replace("\n", "\\n")
    return f"{name} = '{quoted}'"
