"""What an error of the server is about, and what helps. Pure.

psql prints the SQLSTATE with ``VERBOSITY=verbose``; unlike the text, it is the same in every language.
"""

from __future__ import annotations

import re
from typing import Final

#: after the severity; classes 00 and 01 are notices and warnings
_STATE = re.compile(r"(?<=:  )(?!0[01])[0-9A-Z]{5}(?=: )|(?<=ERROR: )[0-9A-Z]{5}(?=: )")
#: insufficient_privilege, and a foreign server that only a superuser may use without a password
_OF_RIGHTS: Final = frozenset({"42501", "2F003"})
#: the same, and an undefined schema, table, column, function or other object
DENIED_OR_MISSING: Final = _OF_RIGHTS | {"3F000", "42P01", "42703", "42883", "42704"}
#: Matches the states that no object is to blame for: the connection, a read-only server, a deadlock, disk and
#: memory, a lock, a cancel or shutdown, I/O, an old snapshot, damaged pages. The server reads it too.
SERVER_TROUBLE: Final = "^(08|25|40|53|55P03|55006|57|58|72|XX001|XX002)"
#: the classes whose messages name only objects; values are in the detail
WITHOUT_VALUES: Final = ("0A", "23", "2F", "3F", "42", "54", "55", "F0")
#: What a server has beside its databases: words or states of an error, and what to provide. In the latter,
#: ``{0}`` is the first group of the former, and ``{set}`` says how a setting is changed.
_SURROUNDINGS: Final = (
    (
        r'(?:locale name:|"lc_\w+":|(?:create|collator for) locale|collation(?=.* for encoding)) "([^"]*)',
        "install the locale {0} where the server runs (locale-gen or localedef; locale -a lists them)",
    ),
    (
        r"could not open (?:dictionary|affix|stop-word|synonym|thesaurus|unaccent) file \"([^\"]*)",
        "copy the text search file {0} from the source",
    ),
    (
        r"could not (?:access file|load library) \"([^\"]*)",
        "install the library {0} where the server runs",
    ),
    (
        r"extension \"([^\"]*)\" (?:has no installation script|is not available)",
        "install the extension {0} in the version of the source",
    ),
    (
        r'parameter "cron\.database_name"',
        "{set} shared_preload_libraries=pg_cron and cron.database_name=DATABASE, and restart it",
    ),
    (r"shared_preload_libraries|must be preloaded", "{set} shared_preload_libraries=LIBRARY"),
    (r"unrecognized configuration parameter \"([^\"]*)", "{set} {0}=VALUE"),
    (r"memory required is (\d+) MB, maintenance_work_mem", "{set} maintenance_work_mem={0}MB"),
    (r"\b(maintenance_work_mem|max_locks_per_transaction|max_stack_depth)\b", "{set} {0}=MORE"),
    (r"tablespace \"([^\"]*)\" does not exist", "create the tablespace {0} first"),
    (r"\b53100: |No space left on device", "give the server more disk space"),
    (
        r"server closed the connection unexpectedly",
        "the server may have been killed: see whether it lacks memory",
    ),
    (r"\b53200: |Cannot allocate memory", "give the server more memory, or {set} maintenance_work_mem=LESS"),
)


def sqlstate(message: str) -> str:
    """That of the last error in what psql printed; "" if there is none."""
    return str((_STATE.findall(message) or [""])[-1])


def is_of_rights(message: str) -> bool:
    """Whether a superuser would have been allowed to do it."""
    return sqlstate(message) in _OF_RIGHTS


def is_of_rows(message: str) -> bool:
    """Whether rows violate a constraint."""
    return sqlstate(message).startswith("23")


def without_values(state: str, message: str) -> str:
    """Return why an object cannot be created. A `message` that may quote a row is left out."""
    if message and state.startswith(WITHOUT_VALUES):
        return f"{message} (SQLSTATE {state})"
    return f"it fails with SQLSTATE {state}"


def reason_in(output: str) -> str:
    """Return the server's error in psql's `output` without values; the whole `output` if it has none."""
    state = sqlstate(output)
    if not state:
        return output
    message = output.rpartition(f"{state}: ")[2].partition("\n")[0]
    return without_values(state, message)


def what_to_provide(message: str, how_to_set: str) -> str:
    """What the server lacks, as a hint; "" if the message does not tell."""
    for pattern, hint in _SURROUNDINGS:
        if found := re.search(pattern, message):
            return hint.format(*found.groups(), set=how_to_set)
    return ""
