"""How to log in to a member's server for `hasteward_sql.postgresql`."""

from __future__ import annotations

from hasteward import PodRef
from hasteward_cnpg.resources import SUPERUSER
from hasteward_sql.postgresql import Login

#: the operator's default pg_hba.conf allows password logins there; the local socket is for the superuser
ROLE_HOSTS = ("127.0.0.1",)


def login_of(pod: PodRef) -> Login:
    """Return the superuser's login through the local socket.

    That login needs no password, so the superuser's Secret is never read.
    """
    return Login(pod, SUPERUSER)
