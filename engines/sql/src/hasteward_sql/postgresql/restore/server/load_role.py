"""The role that loads a dump. It can only fill the database that was created for it.

A dump is SQL from someone else: functions in its constraints, indexes and views run during the load. A
session that drops superuser privileges with SET ROLE could regain them, so the load logs in as this role,
with its own password, through a host for which pg_hba.conf allows it; the local socket may be reserved for
the superuser.
"""

from __future__ import annotations

import base64
import hashlib
import hmac
import secrets
from collections.abc import Sequence
from dataclasses import dataclass, field, replace

from hasteward import EngineContext, RunFailed
from hasteward_sql.postgresql.collect.client import LOAD_SETTINGS, Login, run_script
from hasteward_sql.postgresql.facts.encoding import ANY_BYTES
from hasteward_sql.postgresql.facts.marks import load_mark
from hasteward_sql.postgresql.facts.quoting import identifier, literal
from hasteward_sql.postgresql.names import LOAD_ROLE_PREFIX
from hasteward_sql.postgresql.restore.model import DatabaseRestore, Destination
from hasteward_sql.postgresql.restore.scripts.load_triggers import (
    install_triggers,
    needs_helper_tables,
    remove_helpers,
)

#: Iterations slow down guessing, and every login. Nobody guesses 192 random bits.
_ITERATIONS = 1


def scram(password: str, salt: bytes) -> str:
    """Return the SCRAM-SHA-256 verifier of `password`, so that no statement has to contain the password."""
    salted = hashlib.pbkdf2_hmac("sha256", password.encode(), salt, _ITERATIONS)
    client = hashlib.sha256(hmac.digest(salted, b"Client Key", "sha256")).digest()
    server = hmac.digest(salted, b"Server Key", "sha256")
    salt64, client64, server64 = (base64.b64encode(part).decode() for part in (salt, client, server))
    return f"SCRAM-SHA-256${_ITERATIONS}:{salt64}${client64}:{server64}"


@dataclass(frozen=True, slots=True)
class LoadRole:
    """The temporary, unprivileged role that loads one database. Only this process knows its password."""

    name: str
    password: str = field(repr=False)

    @classmethod
    def of(cls, job: str, number: int = 1) -> LoadRole:
        """Return the role, with a random password, for the database with this `number` in the run `job`.

        Databases that are loaded at the same time cannot share a role: it is lent the privileges of their
        owners, and all its databases are handed over together.
        """
        suffix = f"_{number}" if number > 1 else ""
        return cls(f"{LOAD_ROLE_PREFIX}{job}{suffix}", secrets.token_hex(24))

    def create(self, run: str) -> str:
        """Return the SQL that creates the role with the mark of `run`.

        Like pg_dump, it bypasses row security.
        """
        name = identifier(self.name)
        mark = load_mark(run)
        verifier = scram(self.password, secrets.token_bytes(16))
        return (
            f"BEGIN;\nCREATE ROLE {name} LOGIN BYPASSRLS PASSWORD {literal(verifier)};\n"
            f"COMMENT ON ROLE {name} IS {literal(mark)};\nCOMMIT;\n"
        )

    def login(self, like: Login, host: str) -> Login:
        """Return the login `like` with this role's name and password, and with `host` unless that is ""."""
        return replace(like, user=self.name, password=self.password, host=host or like.host)

    def prepare(
        self,
        item: DatabaseRestore,
        tablespaces: Sequence[str],
        *,
        rows: bool = True,
        disable_file_fdw: bool = False,
    ) -> list[str]:
        """Return the statements with which a superuser prepares the empty database for a load by this role.

        The role gets the schema public and may use `tablespaces`; extensions and triggers are installed.
        """
        name = identifier(self.name)
        lines = ["BEGIN;", f"ALTER SCHEMA public OWNER TO {name};"]
        lines += [f"GRANT CREATE ON TABLESPACE {identifier(space)} TO {name};" for space in tablespaces]
        return [
            *lines,
            *install_triggers(item, self.name, rows=rows, disable_file_fdw=disable_file_fdw),
            "COMMIT;",
        ]

    def hand_over(self, item: DatabaseRestore, superuser: str) -> str:
        """Return the superuser's script that gives all that this role still owns to the database's owner.

        It also removes the load's helpers and this role's privileges, and closes the database until the
        swap.
        """
        name = identifier(self.name)
        database = identifier(item.loaded_as)
        lines = [
            *remove_helpers(superuser, lent=True, tables=needs_helper_tables(item)),
            "BEGIN;",
            f"REASSIGN OWNED BY {name} TO {identifier(item.entry['owner'])};",
            f"DROP OWNED BY {name};",
            f"ALTER DATABASE {database} CONNECTION LIMIT 0;",
            "COMMIT;",
        ]
        return "\n".join([*lines, ""])


def log_in(context: EngineContext, destination: Destination, role: LoadRole, database: str = "") -> Login:
    """Return the role's login through the first host that accepts it. Raise RunFailed if no host does."""
    problem = ""
    for host in destination.login_hosts:
        login = role.login(destination.login, host)
        what = f"the log-in of {role.name}"
        try:
            # The script is harmless, and only tests the login.
            run_script(context, login, ANY_BYTES, what=what, database=database, settings=LOAD_SETTINGS)
        except RunFailed as error:
            problem = error.message
        else:
            return login
    raise role_rejected(destination, problem)


def role_rejected(destination: Destination, problem: str, *, remedy: str = "") -> RunFailed:
    """Return the error for a loading role that cannot log in."""
    texts = destination.texts
    return RunFailed(
        f"{texts.server} rejects the login of the unprivileged role that loads the dump: {problem}",
        hint=f"{remedy or texts.login}; or --as-superuser, which runs all code in the dump as superuser",
        code="restore.login",
    ).forcible("--as-superuser")


def drop_role(name: str) -> str:
    """Return the SQL that drops the role, if it exists, with its privileges and what it owns."""
    quoted = identifier(name)
    body = (
        f"BEGIN IF EXISTS (SELECT FROM pg_roles WHERE rolname = {literal(name)}) THEN"
        f" DROP OWNED BY {quoted}; DROP ROLE {quoted}; END IF; END"
    )
    return f"DO {literal(body)};\n"
