"""Restates the DDL that MariaDB logs although it has failed, so that a replay has the same effect. Pure."""

from __future__ import annotations

import re

from hasteward_sql.mysql.recovery.parsing.statements import COMMENTS
from hasteward_sql.mysql.recovery.parsing.table_access import QUALIFIED

_DROP = re.compile(rb"(?is)%bDROP\s+(?:TEMPORARY\s+)?(?:TABLES?|VIEW|SEQUENCE)\b" % COMMENTS)
#: anywhere, because comments may precede or surround IF EXISTS
_EXISTS = re.compile(rb"(?i)\bEXISTS\b")
#: an unknown table, sequence or view
_UNKNOWN_OBJECT = {1051, 4091, 4092}
_REPLACE_TABLE = re.compile(
    rb"(?is)%bCREATE\s+OR\s+REPLACE\s+(TEMPORARY\s+)?(?:TABLE|SEQUENCE)\b\s*(%b)" % (COMMENTS, QUALIFIED)
)


def restated(text: bytes, error: int) -> bytes | None:
    """Return SQL that succeeds with the effect that the logged statement had, or None if none is known.

    `error` is the number with which the statement ended, or 0.
    """
    if (drop := _DROP.match(text)) and (not error or error in _UNKNOWN_OBJECT):
        # A DROP of several objects drops those that exist, and is often logged without its error.
        return text if _EXISTS.search(text) else drop[0] + b" IF EXISTS " + text[drop.end() :]
    if not error:
        return text
    if replace := _REPLACE_TABLE.match(text):
        # It is logged only if it has dropped the old table already.
        return b"DROP %bTABLE IF EXISTS %b" % (replace[1] or b"", replace[2])
    return None
