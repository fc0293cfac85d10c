"""The checks of ``hasteward doctor`` for problems that would prevent a restore."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from hasteward import Check, CheckStatus, EngineContext, HastewardError
from hasteward_sql.formatting import some
from hasteward_sql.postgresql.collect.admission import find_rejection, own_login_remedy, staging_name
from hasteward_sql.postgresql.collect.client import Login, query, query_each
from hasteward_sql.postgresql.collect.ownership import ownership_queries
from hasteward_sql.postgresql.facts.encoding import printable
from hasteward_sql.postgresql.facts.obstacles import obstacles
from hasteward_sql.postgresql.facts.quoting import identifier
from hasteward_sql.postgresql.names import NEW_PREFIX, OLD_PREFIX

#: Returns the major version, the databases to check, and the connected roles whose sessions the login may not
#: terminate. Other users' databases are checked only if the login owns none: a server may have thousands.
_DATABASES = f"""
WITH d AS (SELECT datname, pg_has_role(datdba, 'USAGE') AS owned FROM pg_database WHERE datallowconn
 AND datconnlimit <> -2 AND has_database_privilege(oid, 'CONNECT')
 AND datname !~ '^({NEW_PREFIX}|{OLD_PREFIX})')
SELECT json_build_array(current_setting('server_version_num')::int / 10000,
 array(SELECT datname FROM d WHERE owned OR NOT EXISTS (SELECT FROM d WHERE owned) ORDER BY 1),
 array(SELECT DISTINCT usename FROM pg_stat_activity JOIN d USING (datname)
  JOIN pg_roles r ON r.oid = usesysid WHERE owned AND NOT rolsuper AND NOT pg_has_role(r.oid, 'USAGE')
  AND NOT pg_has_role('pg_signal_backend', 'USAGE')))
"""  # noqa: S608  constants


def restore_checks(context: EngineContext, login: Login, role_hosts: Sequence[str] = ()) -> Iterator[Check]:
    """Yield a warning for each missing privilege or pg_hba.conf rule that would hinder a restore by `login`.

    `role_hosts` are the hosts through which the loading role would log in.
    """
    try:
        major, databases, other_roles = query(context, login, _DATABASES)
    except HastewardError as error:
        yield Check("restore", error.message, CheckStatus.SKIPPED)
        return
    try:
        answers = printable(query_each(context, login, ownership_queries(major)["superuser"], databases))
    except HastewardError as error:
        yield Check("restore", error.message, CheckStatus.SKIPPED)
        # pg_hba.conf may be the cause, and may also reject the database that a restore loads into.
        yield from _admission_checks(context, login, role_hosts)
        return
    warnings = []
    for name, answer in zip(databases, answers, strict=True):
        for obstacle in obstacles(name, answer["superuser"], answer["lacks"]):
            warnings.append(Check("restore", obstacle.text, CheckStatus.WARNING))
    warnings += _admission_checks(context, login, role_hosts)
    if other_roles:
        text = (
            f"a restore has to end the sessions of {some(printable(other_roles))}, and {login.user} may not"
        )
        remedy = f"ask an administrator to run: GRANT pg_signal_backend TO {identifier(login.user)}"
        warnings.append(Check("restore", text, CheckStatus.WARNING, remedy))
    yield from warnings
    if not warnings:
        yield Check("restore", f"{login.user} has the privileges to restore its databases")


def _admission_checks(context: EngineContext, login: Login, role_hosts: Sequence[str]) -> Iterator[Check]:
    """Yield a warning if a restore could not connect to the new database that it loads into.

    A superuser's restore also logs in as an unprivileged loading role, through one of `role_hosts`.
    """
    if login.pooled:
        text = f"{login} is a connection pooler, and a restore needs the server itself"
        yield Check(
            "restore", text, CheckStatus.WARNING, "check its --db-host and --db-port with doctor, too"
        )
        return
    rejection = find_rejection(context, login, role_hosts if login.superuser else (), staging_name(context))
    if rejection is None:
        return
    who = login.user
    remedy = own_login_remedy(login, rejection)
    if rejection.of_load_role:
        who = "the unprivileged role that loads the dump"
        remedy = (
            "allow it a password in pg_hba.conf (database and user `all`), or restore with --as-superuser"
        )
    text = f"a restore loads into a new database, where the server rejects {who}: {rejection.reason}"
    yield Check("restore", text, CheckStatus.WARNING, remedy)
