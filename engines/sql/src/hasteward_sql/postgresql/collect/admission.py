"""Finds out whether pg_hba.conf admits the logins of a restore, without creating anything.

The server picks its rule before it looks up the role and the database. So an attempt with names that do not
exist yet shows what will happen when they do.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass, replace

from hasteward import Captured, EngineContext, HastewardError, Question, capture_each
from hasteward_sql.login import login_hint
from hasteward_sql.postgresql.collect.client import LOAD_SETTINGS, Login, one_line, psql
from hasteward_sql.postgresql.names import LOAD_ROLE_PREFIX, NEW_PREFIX

_NONE_SUPPLIED = "no password supplied"
#: libpq may try with and without TLS, and then prints both answers
_ADMITTED = re.compile(rf"{_NONE_SUPPLIED}|password authentication failed|does not exist")
#: Any other failure proves nothing, and must not refuse a restore.
_REJECTED = re.compile(
    r"[^:\n]*(?:pg_hba\.conf|(?:Peer|Ident|certificate) authentication failed|valid client certificate"
    r"|Connection refused).*"
)


@dataclass(frozen=True, slots=True)
class Rejection:
    """A login that the server rejects: the loading role if `of_load_role`, else the user's own login."""

    reason: str
    of_load_role: bool


def usual_role_hosts(login: Login) -> tuple[str, ...]:
    """Return the hosts through which the loading role tries to log in; "" means the host of `login`.

    If `login` uses a Unix socket, the loopback address is added, where most servers allow passwords.
    """
    if login.address.socket or not login.address.host:
        return ("", "127.0.0.1")
    return ("",)


def staging_name(context: EngineContext) -> str:
    """Return the name under which this run would load its first database."""
    return f"{NEW_PREFIX}{context.run.job}_1"


def find_rejection(
    context: EngineContext, login: Login, role_hosts: Sequence[str], database: str
) -> Rejection | None:
    """Probe whether pg_hba.conf admits a restore's logins to `database`. Return the rejection, if any.

    These are `login` and the unprivileged role that loads the dump. Neither that role nor the database has to
    exist yet. The role counts as rejected only if it fails through all `role_hosts`; "" is the login's host.
    """
    role = replace(login, user=f"{LOAD_ROLE_PREFIX}{context.run.job}", password="")
    logins = [login, *(replace(role, host=host or login.host) for host in role_hosts)]
    questions = []
    for attempt in logins:
        argv = [*psql(context, attempt, database, settings=LOAD_SETTINGS), "-c", "SELECT 1"]
        questions.append(Question(attempt.place, argv, attempt.feed))
    answers = capture_each(context, questions)
    if isinstance(answers[0], Captured) and _NONE_SUPPLIED in answers[0].stderr:
        return Rejection(_NONE_SUPPLIED, of_load_role=False)
    own_reason, *role_reasons = map(_rejection_reason, answers)
    if own_reason:
        return Rejection(own_reason, of_load_role=False)
    if role_reasons and all(role_reasons):
        return Rejection("; ".join(role_reasons), of_load_role=True)
    return None


def _rejection_reason(answer: Captured | HastewardError) -> str:
    """Return the server's reason for rejecting a login, or "" if the answer does not prove a rejection.

    A wrong password or an unknown role is no rejection: it shows that pg_hba.conf admits the login.
    """
    if isinstance(answer, HastewardError) or not answer.exit_status or _ADMITTED.search(answer.stderr):
        return ""
    rejected = _REJECTED.search(answer.stderr)
    return one_line(rejected[0]) if rejected else ""


def own_login_remedy(login: Login, rejection: Rejection) -> str:
    """Return advice on how to admit `login` to the databases that a restore creates."""
    if rejection.reason == _NONE_SUPPLIED:
        return f"put * for the database into its line in .pgpass, or {login_hint(login.place, given=False)}"
    return f"admit {login.user} to the database `all` in pg_hba.conf, and reload the server"
