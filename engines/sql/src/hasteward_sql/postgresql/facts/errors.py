"""Classifies the server's errors, and suggests fixes. Pure.

psql prints the SQLSTATE with ``VERBOSITY=verbose``; unlike the text, it is the same in every language.
"""

from __future__ import annotations

import re
from typing import Final

#: after the severity; classes 00 and 01 are notices and warnings
_STATE = re.compile(r"(?<=:  )(?!0[01])[0-9A-Z]{5}(?=: )|(?<=ERROR: )[0-9A-Z]{5}(?=: )")
#: insufficient_privilege, and a foreign server that only a superuser may use without a password
_DENIED: Final = frozenset({"42501", "2F003"})
#: a missing privilege, or an undefined schema, table, column, function or other object
DENIED_OR_MISSING: Final = _DENIED | {"3F000", "42P01", "42703", "42883", "42704"}
#: Matches the states that no object is to blame for: the connection, a read-only server, a deadlock, disk and
#: memory, a lock, a cancel or shutdown, I/O, an old snapshot, damaged pages. It is also used in SQL.
SERVER_TROUBLE: Final = "^(08|25|40|53|55P03|55006|57|58|72|XX001|XX002)"
#: the classes whose messages name only objects; values are in the detail
WITHOUT_VALUES: Final = ("0A", "23", "2F", "3F", "42", "54", "55", "F0")
#: Patterns of errors about something that the server's installation lacks, each with a hint. In a hint,
#: ``{0}`` is the pattern's first group, and ``{set}`` says how a setting is changed.
_HINTS: Final = (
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
    (
        r"access to non-system foreign table is restricted",
        "a scratch server reads no foreign table; to allow it: {set} restrict_nonsystem_relation_kind=",
    ),
    (r"tablespace \"([^\"]*)\" does not exist", "create the tablespace {0} first"),
    (r"\b53100: |No space left on device", "give the server more disk space"),
    (
        r"server closed the connection unexpectedly",
        "see in the server's log whether it was shut down, or was killed because it lacks memory",
    ),
    (r"\b53200: |Cannot allocate memory", "give the server more memory, or {set} maintenance_work_mem=LESS"),
)


def sqlstate(message: str) -> str:
    """Return the SQLSTATE of the last error in psql's output (``ERROR:  42501: ...``); "" without one."""
    states: list[str] = _STATE.findall(message)
    return states[-1] if states else ""


def is_privilege_error(message: str) -> bool:
    """Return whether psql's error is about a missing privilege, so that a superuser would have succeeded."""
    return sqlstate(message) in _DENIED


def is_constraint_violation(message: str) -> bool:
    """Return whether psql's error says that rows violate a constraint (SQLSTATE class 23)."""
    return sqlstate(message).startswith("23")


def without_values(state: str, message: str) -> str:
    """Return the server's error with its SQLSTATE, in a form that reveals no data from rows.

    The `message` is kept only for the classes of `state` whose messages name nothing but objects.
    """
    if message and state.startswith(WITHOUT_VALUES):
        return f"{message} (SQLSTATE {state})"
    return f"it fails with SQLSTATE {state}"


def reason_in(output: str) -> str:
    """Return the last server error in psql's `output`, without text that may quote a row's data.

    If `output` has no SQLSTATE, it is returned whole.
    """
    state = sqlstate(output)
    if not state:
        return output
    message = output.rpartition(f"{state}: ")[2].partition("\n")[0]
    return without_values(state, message)


def what_to_provide(message: str, how_to_set: str) -> str:
    """Return a hint about the locale, library, setting or resource that the server lacks; "" if unknown.

    `how_to_set` tells the user how to change a setting of this server, for example "--scratch-setting".
    """
    for pattern, hint in _HINTS:
        if match := re.search(pattern, message):
            return hint.format(*match.groups(), set=how_to_set)
    return ""
