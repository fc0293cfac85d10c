"""The check of `doctor` for what stands in the way of a restore."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from hasteward import Check, EngineContext, HastewardError, Verdict
from hasteward_sql.formatting import some
from hasteward_sql.postgresql.collect.admission import find_rejection, own_login_remedy, staging_name
from hasteward_sql.postgresql.collect.client import Login, query, query_each
from hasteward_sql.postgresql.collect.ownership import statements
from hasteward_sql.postgresql.facts.encoding import printable
from hasteward_sql.postgresql.facts.obstacles import obstacles
from hasteward_sql.postgresql.facts.quoting import identifier
from hasteward_sql.postgresql.names import NEW_PREFIX, OLD_PREFIX

#: The login's own databases; those of others only if it has none, since a shared server may have thousands.
#: Then the roles whose sessions in them the login may not end.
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
    """The warnings that a backup by `login` would give about its restore, and those about its way in.

    `role_hosts` are the hosts through which the loading role would log in.
    """
    try:
        major, names, strangers = query(context, login, _DATABASES)
    except HastewardError as error:
        yield Check("restore", error.message, Verdict.SKIPPED)
        return
    try:
        answers = printable(query_each(context, login, statements(major)["superuser"], names))
    except HastewardError as error:
        yield Check("restore", error.message, Verdict.SKIPPED)
        # pg_hba.conf may close one of these databases, and the one that a restore loads into
        yield from _admission_checks(context, login, role_hosts)
        return
    texts = [
        text
        for name, answer in zip(names, answers, strict=True)
        for _, text in obstacles(name, answer["superuser"], answer["lacks"])
    ]
    warnings = [Check("restore", text, Verdict.WARNING) for text in texts]
    warnings += _admission_checks(context, login, role_hosts)
    if strangers:
        text = f"a restore has to end the sessions of {some(printable(strangers))}, and {login.user} may not"
        remedy = f"have this run: GRANT pg_signal_backend TO {identifier(login.user)}"
        warnings.append(Check("restore", text, Verdict.WARNING, remedy))
    yield from warnings
    if not warnings:
        yield Check("restore", f"{login.user} has the rights to restore its databases")


def _admission_checks(context: EngineContext, login: Login, role_hosts: Sequence[str]) -> Iterator[Check]:
    if login.pooled:
        text = f"{login} is a connection pooler, and a restore needs the server itself"
        yield Check("restore", text, Verdict.WARNING, "check its --db-host and --db-port with doctor, too")
        return
    rejection = find_rejection(context, login, role_hosts if login.superuser else (), staging_name(context))
    if rejection is None:
        return
    who, remedy = login.user, own_login_remedy(login)
    if rejection.of_load_role:
        who = "the unprivileged role that loads the dump"
        remedy = (
            "allow it a password in pg_hba.conf (database and user `all`), or restore with --as-superuser"
        )
    text = f"a restore loads into a new database, where the server rejects {who}: {rejection.reason}"
    yield Check("restore", text, Verdict.WARNING, remedy)
