"""Amounts of the type ``money``, which a dump spells according to its session's ``lc_monetary``. Pure.

In another locale the same text is another amount, or none: ``$12.34`` is ``12,34 €`` and ``￥1,234``.
"""

from __future__ import annotations

from hasteward_sql.postgresql.facts.manifest import DatabaseEntry
from hasteward_sql.postgresql.facts.quoting import literal

_SPELLED_LIKE_C = frozenset({"C", "POSIX", "en_US", "English_United States"})


def spelling(locale: str) -> str:
    """Return a name that is equal for locales which spell amounts alike."""
    territory = locale.partition(".")[0]
    return "C" if territory in _SPELLED_LIKE_C else territory


def read_as_dumped(entry: DatabaseEntry) -> str:
    """Return the SQL that makes a session read money as the dump of a database has written it.

    `entry` is the database's entry in the manifest. The result is "" if it records no locale.
    """
    locale = entry.get("money_locale")
    if not locale:
        return ""
    if spelling(locale) == "C":
        locale = "C"  # which every server has
    return f"SET lc_monetary = {literal(locale)};"
