"""The check of `doctor` for what stands in the way of a restore."""

from __future__ import annotations

from collections.abc import Iterator

from hasteward import Check, EngineContext, HastewardError, Verdict
from hasteward_sql.postgresql.collect.client import Login, query, query_each
from hasteward_sql.postgresql.collect.ownership import statements
from hasteward_sql.postgresql.facts.encoding import printable
from hasteward_sql.postgresql.facts.obstacles import obstacles
from hasteward_sql.postgresql.names import NEW_PREFIX, OLD_PREFIX

#: The login's own databases; those of others only if it has none, since a shared server may have thousands.
_DATABASES = f"""
WITH d AS (SELECT datname, pg_has_role(datdba, 'USAGE') AS owned FROM pg_database WHERE datallowconn
 AND datconnlimit <> -2 AND has_database_privilege(oid, 'CONNECT')
 AND datname !~ '^({NEW_PREFIX}|{OLD_PREFIX})')
SELECT json_build_array(current_setting('server_version_num')::int / 10000,
 array(SELECT datname FROM d WHERE owned OR NOT EXISTS (SELECT FROM d WHERE owned) ORDER BY 1))
"""  # noqa: S608  constants


def restore_checks(context: EngineContext, login: Login) -> Iterator[Check]:
    """The warnings that a backup by `login` would give about its restore."""
    try:
        major, names = query(context, login, _DATABASES)
        answers = printable(query_each(context, login, statements(major)["superuser"], names))
    except HastewardError as error:
        yield Check("restore", error.message, Verdict.SKIPPED)
        return
    texts = [
        text
        for name, answer in zip(names, answers, strict=True)
        for _, text in obstacles(name, answer["superuser"], answer["lacks"])
    ]
    yield from (Check("restore", text, Verdict.WARNING) for text in texts)
    if not texts:
        yield Check("restore", f"{login.user} has the rights to restore its databases")
