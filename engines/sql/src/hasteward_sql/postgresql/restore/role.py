"""The role that loads a dump. It can only fill the database that was created for it.

A dump is SQL from someone else: functions in its constraints, indexes and views run during the load. A
session that drops superuser rights with SET ROLE could regain them, so the load logs in as this role, with
its own password, through a host for which pg_hba.conf allows it; the local socket may be reserved for the
superuser.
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
from hasteward_sql.postgresql.restore.load_triggers import has_tables, install, remove
from hasteward_sql.postgresql.restore.target import Destination, Item

#: Iterations slow down guessing, and every login. Nobody guesses 192 random bits.
_ITERATIONS = 1


def scram(password: str, salt: bytes) -> str:
    """The SCRAM-SHA-256 verifier of `password`, so that no statement contains the password."""
    salted = hashlib.pbkdf2_hmac("sha256", password.encode(), salt, _ITERATIONS)
    client = hashlib.sha256(hmac.digest(salted, b"Client Key", "sha256")).digest()
    server = hmac.digest(salted, b"Server Key", "sha256")
    salt64, client64, server64 = (base64.b64encode(part).decode() for part in (salt, client, server))
    return f"SCRAM-SHA-256${_ITERATIONS}:{salt64}${client64}:{server64}"


@dataclass(frozen=True, slots=True)
class LoadRole:
    """The role of one database in one run. Only this process knows the password."""

    name: str
    password: str = field(repr=False)

    @classmethod
    def of(cls, job: str, number: int = 1) -> LoadRole:
        """The role for the database with this number. Databases that are loaded at the same time cannot
        share one: it is lent the rights of their owners, and its databases are handed over together.
        """
        suffix = f"_{number}" if number > 1 else ""
        return cls(f"{LOAD_ROLE_PREFIX}{job}{suffix}", secrets.token_hex(24))

    def create(self, run: str) -> str:
        """Create the role with our mark. It bypasses row security, as pg_dump does."""
        name, mark = identifier(self.name), load_mark(run)
        stored = scram(self.password, secrets.token_bytes(16))
        return (
            f"BEGIN;\nCREATE ROLE {name} LOGIN BYPASSRLS PASSWORD {literal(stored)};\n"
            f"COMMENT ON ROLE {name} IS {literal(mark)};\nCOMMIT;\n"
        )

    def login(self, like: Login, host: str) -> Login:
        """Its login to the server of `like` through `host`; the same host if that is empty."""
        return replace(like, user=self.name, password=self.password, host=host or like.host)

    def prepare(
        self, item: Item, tablespaces: Sequence[str], *, rows: bool = True, disable_file_fdw: bool = False
    ) -> list[str]:
        """Statements for a superuser in the empty database: "public", extensions and triggers."""
        name = identifier(self.name)
        lines = ["BEGIN;", f"ALTER SCHEMA public OWNER TO {name};"]
        lines += [f"GRANT CREATE ON TABLESPACE {identifier(space)} TO {name};" for space in tablespaces]
        return [*lines, *install(item, self.name, rows=rows, disable_file_fdw=disable_file_fdw), "COMMIT;"]

    def hand_over(self, item: Item, superuser: str) -> str:
        """Statements for a superuser at the end: owners get their objects, this role keeps nothing."""
        name, new = identifier(self.name), identifier(item.loaded_as)
        lines = [
            *remove(superuser, lent=True, tables=has_tables(item)),
            "BEGIN;",
            f"REASSIGN OWNED BY {name} TO {identifier(item.entry['owner'])};",
            f"DROP OWNED BY {name};",
            f"ALTER DATABASE {new} CONNECTION LIMIT 0;",
            "COMMIT;",
        ]
        return "\n".join([*lines, ""])


def log_in(context: EngineContext, destination: Destination, role: LoadRole, database: str = "") -> Login:
    """The login of the loading role, through the first host that lets it in."""
    problem = ""
    for host in destination.login_hosts:
        login, what = role.login(destination.login, host), f"the log-in of {role.name}"
        try:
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
    """Drop the role with all its privileges."""
    quoted = identifier(name)
    body = (
        f"BEGIN IF EXISTS (SELECT FROM pg_roles WHERE rolname = {literal(name)}) THEN"
        f" DROP OWNED BY {quoted}; DROP ROLE {quoted}; END IF; END"
    )
    return f"DO {literal(body)};\n"
