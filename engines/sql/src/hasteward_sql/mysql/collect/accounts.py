"""Creates the accounts of a snapshot that a server lacks.

The accounts are created before the tables are loaded, and get their grants once everything is live. Until
then a journal schema lists them. If the run dies in between, the next run drops and recreates these accounts,
so that none is left with fewer privileges than in the snapshot. An account that somebody has meanwhile given
a privilege or another password is not dropped.
"""

from __future__ import annotations

import hashlib
import json
import re
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from itertools import chain
from typing import NamedTuple

from hasteward import EngineContext, Lack, LackKind, RestoreSource, RunFailed, Warned
from hasteward_sql.mysql.collect.catalog import (
    NEW_PREFIX,
    PUBLIC,
    Account,
    account_name,
    read_account_names,
    read_accounts,
    read_public,
)
from hasteward_sql.mysql.collect.client import Flavour, Server
from hasteward_sql.mysql.collect.marks import create_marker_sql, origin_sql, set_mark_sql
from hasteward_sql.mysql.collect.privilege_checks import missing_grants, without_password_hashes
from hasteward_sql.mysql.facts.account_rights import granted_roles, is_on
from hasteward_sql.mysql.facts.compatibility import without_default_role
from hasteward_sql.mysql.facts.manifest import catalog_of
from hasteward_sql.mysql.facts.quoting import account as account_sql
from hasteward_sql.mysql.facts.quoting import encoded, identifier, use
from hasteward_sql.mysql.facts.scanner import NAME_STR

#: the clause of an account that cannot log in
LOCKED = " ACCOUNT LOCK"
#: row of the marker table that lists the accounts
PART = "accounts"
#: row of the marker table with the `_fingerprint` of each created account
_FINGERPRINTS = "fingerprints"
#: row of the marker table that lists those of them that get no login
_CONFINED = "confined"
#: the accounts that managed services create for themselves
_OF_PROVIDERS = re.compile(
    r"rds_?(admin|repl|superuser|proxy|sec|topmgr).*|AWS_\w+|cloudsql.*|cloudiam.*|azure_.*|aliyun_root|oci(admin|dbm|rpl)"
)
#: The server has no such authentication plugin, or does not take the password.
_FOREIGN_PASSWORD = re.compile(r"ERROR (1524|1819|1827|1372)\b")
#: The table, column or routine of a grant is missing, as it was when the backup was made.
_NO_OBJECT = re.compile(r"ERROR (1146|1054|1305)\b")
_TO_ROLE = re.compile(rf" TO ({NAME_STR})(?: WITH \w+ OPTION)?$")


def journal_name(context: EngineContext) -> str:
    """Return the name of the schema that lists new accounts until they have their grants.

    It is in lower case, so that ``lower_case_table_names`` does not change it.
    """
    return f"{NEW_PREFIX}{context.run.job}_0".lower()


def is_providers(name: str) -> bool:
    """Return whether the account `name` is one that a managed service creates for itself."""
    user, _ = split_account_name(name)
    return bool(_OF_PROVIDERS.fullmatch(user))


def may_create_accounts(context: EngineContext, server: Server) -> bool:
    """Return whether the user can create accounts, and the journal schema that lists them."""
    privileges = server.privileges
    if privileges.lacks(["CREATE USER"]):
        return False
    return not privileges.lacks(["CREATE", "INSERT", "DELETE", "DROP"], journal_name(context))


def open_journal(
    context: EngineContext, server: Server, names: Collection[str], confined: Collection[str]
) -> None:
    """Record the accounts that are about to be created, so that the next run can finish them."""
    if not names:
        return
    journal = journal_name(context)
    server.run(
        context,
        f"CREATE DATABASE {identifier(journal)}",
        use(journal),
        create_marker_sql(journal),
        # "": this schema stands in for no live schema
        *origin_sql(context, journal, ""),
        set_mark_sql(journal, PART, json.dumps(list(names)).encode()),
        set_mark_sql(journal, _CONFINED, json.dumps(sorted(confined)).encode()),
        what="recording the accounts to create",
    )


def create_accounts(
    context: EngineContext,
    server: Server,
    creates: Mapping[str, str],
    *,
    locked: Collection[str],
    lacks: list[Lack],
) -> dict[str, str]:
    """Create the accounts in `creates`, which maps each name to its CREATE statement, some `locked`.

    Return the created accounts, each with its default roles. These are cut from the statement, because they
    can be set only after the grants. An account that the server refuses is added to `lacks`, unless it is a
    provider's or the server cannot take its password.
    """
    statements: dict[str, str] = {}
    default_roles: dict[str, str] = {}
    for name, create in creates.items():
        statements[name], default_roles[name] = without_default_role(create)
        if name in locked:
            statements[name] += f"ALTER USER {account_sql(*split_account_name(name))}{LOCKED};\n"
    try:
        if statements:
            server.load(context, ["".join(statements.values()).encode()], what="the accounts", short=True)
    except RunFailed:
        # Retry one by one, so that a refused account does not prevent the others.
        for name, create in statements.items():
            try:
                server.load(context, [create.encode()], what=f"account {name}", short=True)
            except RunFailed as error:
                if is_providers(name) or _FOREIGN_PASSWORD.search(error.message):
                    _warn(context, f"account {name} was not created", error)
                else:
                    reason = f"the server refused to create it ({_server_error(error)})"
                    lacks.append(Lack(LackKind.LOGIN, name, reason, "create it, and grant it its privileges"))
                del default_roles[name]
    if default_roles and not server.scratch:
        _record_fingerprints(context, server, default_roles.keys())
    return default_roles


def _record_fingerprints(context: EngineContext, server: Server, names: Collection[str]) -> None:
    """Store the new accounts' fingerprints in the journal, so that a later change of password is noticed."""
    journal = journal_name(context)
    fingerprints = {account.name: _fingerprint(account) for account in _read_existing(context, server, names)}
    row = set_mark_sql(journal, _FINGERPRINTS, json.dumps(fingerprints).encode())
    server.run(context, use(journal), row, what="recording the created accounts")


def _read_existing(context: EngineContext, server: Server, names: Collection[str]) -> list[Account]:
    """Read the accounts among `names` that exist on the server."""
    if not names:
        return []
    existing = [pair for pair in read_account_names(context, server) if account_name(*pair) in names]
    return read_accounts(context, server, existing) if existing else []


def _fingerprint(account: Account) -> str:
    """Return a hash of the account's CREATE statement, by which a later change of password is noticed.

    It is kept too short to recover the password from.
    """
    return hashlib.sha256(encoded(account.create)).hexdigest()[:4]


def untouched_accounts(context: EngineContext, server: Server, marks: Mapping[str, bytes]) -> list[str]:
    """Return the accounts that an interrupted restore has created and that nobody has changed since.

    Only these may be dropped: an account with a privilege or a new password is in use. `marks` are the rows
    of that restore's journal. A fingerprint reveals a new password; if none was recorded, the privileges
    alone decide.
    """
    fingerprints = json.loads(marks.get(_FINGERPRINTS, b"{}"))
    names = []
    for account in _read_existing(context, server, pending_accounts(marks)):
        has_no_privileges = all(line.startswith("GRANT USAGE ON *.* ") for line in account.grants)
        if has_no_privileges and fingerprints.get(account.name) in {None, _fingerprint(account)}:
            names.append(account.name)
    return names


def apply_grants(
    context: EngineContext,
    server: Server,
    grants: Mapping[str, Sequence[str]],
    default_roles: Mapping[str, str],
    schemas: Collection[str],
) -> list[Lack]:
    """Run the `grants` of each account, and set its `default_roles`. Return what the restored `schemas` lack.

    A grant that the server refuses does not stop the others.
    """
    statements = {name: list(lines) for name, lines in grants.items()}
    for name, roles in default_roles.items():
        if roles:
            default = f"SET DEFAULT ROLE {roles} TO {account_sql(*split_account_name(name))}"
            statements.setdefault(name, []).append(default)
    lacks = []
    try:
        if statements:
            mode = grant_mode_sql(server)
            server.run(context, mode, *chain.from_iterable(statements.values()), what="the grants")
    except RunFailed:
        # The batch stops at the first refused grant. Repeating the grants before it does no harm.
        restored_roles = {name for name in default_roles if not is_providers(name)}
        for name, lines in statements.items():
            refused = {}
            for line, error in _grant_singly(context, server, name, lines):
                is_needed = is_on(line, schemas) or granted_roles(line) & restored_roles
                has_no_object = _NO_OBJECT.search(error.message)
                if has_no_object and server.scratch:
                    continue  # It has all of the backup, so this grant gave access to nothing there.
                if is_needed and not (is_providers(name) or has_no_object):
                    refused[line] = _server_error(error)
                else:
                    shown = without_password_hashes([line])[0]
                    _warn(context, f"account {name} lacks grants that it has in the snapshot: {shown}", error)
            if refused:
                lacks.append(refused_grants(name, refused, next(iter(refused.values()))))
    return lacks


def refused_grants(name: str, lines: Iterable[str], reason: str) -> Lack:
    """Return the lack of the account `name`, which does not get the grants `lines`."""
    remedy = " ".join(f"{line};" for line in without_password_hashes(lines))
    return Lack(LackKind.OBJECT, f"the grants of {name}", reason, remedy)


def grant_mode_sql(server: Server) -> str:
    """Return the SET that keeps a GRANT from recreating a dropped account, without a password.

    MySQL 8 never does that, and rejects the mode.
    """
    creates_accounts = server.flavour is Flavour.MARIADB or server.is_mysql_5
    return "SET sql_mode = 'NO_AUTO_CREATE_USER'" if creates_accounts else "SET sql_mode = ''"


def read_grants(source: RestoreSource, names: Collection[str]) -> Mapping[str, Sequence[str]]:
    """Return a snapshot's grants by account, for at least the accounts `names`.

    The oldest manifests do not list the grants, which are then read from the dump.
    """
    listed = catalog_of(source.manifest).get("rights")
    if listed is not None:
        return listed
    if not names:
        return {}
    grants = {}
    for section, chunks in source.read([f"grants:{name}" for name in names]):
        text = b"".join(bytes(chunk) for chunk in chunks).decode()
        grants[section.name] = text.split(";\n")
    return grants


def own_grants(name: str, grants: Sequence[str]) -> list[str]:
    """Return the lines of SHOW GRANTS that grant something to the account `name` itself.

    For a role, MariaDB also lists the grants of the roles that it inherits, and those may exist already.
    """
    lines = [line for line in grants if line.strip()]
    _, host = split_account_name(name)
    # Only a role has no host.
    if host is not None:
        return lines
    own = []
    for line in lines:
        grantee = _TO_ROLE.search(line)
        if grantee is None or grantee[1] == identifier(name):
            own.append(line)
    return own


def _grant_singly(
    context: EngineContext, server: Server, name: str, statements: Sequence[str]
) -> Iterator[tuple[str, RunFailed]]:
    """Run the grants of the account `name` one at a time, and yield each that is refused with its error."""
    for statement in statements:
        context.check_lease()
        try:
            server.run(context, grant_mode_sql(server), statement, what=f"a grant of {name}")
        except RunFailed as error:
            yield statement, error


def _warn(context: EngineContext, text: str, error: RunFailed) -> None:
    """Emit a warning about an account, followed by the server's own part of `error`."""
    context.reporter.emit(Warned("restore.account", f"{text} ({_server_error(error)})"))


def _server_error(error: RunFailed) -> str:
    """Return the server's own part of `error`, without the statement that a syntax error quotes."""
    return error.message[max(0, error.message.find("ERROR ")) :].partition(" near '")[0]


def split_account_name(name: str) -> tuple[str, str | None]:
    """Split ``user@host`` into user and host. The host of a role is None."""
    user, at, host = name.rpartition("@")
    return (user, host) if at else (name, None)


def old_host_notes(names: Collection[str], old: str, new: str) -> list[str]:
    """Return a note for each account that is bound to the host name `old`, if the `new` name differs.

    `old` is the short name of the machine that was backed up, and `new` is the machine of the restore. The
    notes do not suggest RENAME USER, which would leave views and programs without their definer.
    """
    if new.lower().partition(".")[0] == old:
        return []
    return [
        f"account {user}@{host} cannot log in from {new}; if it must, create {user}@{new} with its grants"
        for user, host in map(split_account_name, names)
        if host and host != "localhost" and host.partition(".")[0] == old
    ]


def drop_accounts_sql(names: Sequence[str]) -> list[str]:
    """Return the statements that drop these users and roles."""
    return [
        f"DROP {'ROLE' if host is None else 'USER'} IF EXISTS {account_sql(user, host)}"
        for user, host in map(split_account_name, names)
    ]


class AccountDifference(NamedTuple):
    """The accounts of a snapshot that a server lacks, and the grants that each of the others lacks."""

    missing: tuple[str, ...]
    lacking: dict[str, list[str]]


def compare_accounts(
    context: EngineContext, server: Server, rights: Mapping[str, Sequence[str]], *, stale: Collection[str]
) -> AccountDifference:
    """Compare the server's accounts with `rights`, the grants of each account in a snapshot.

    `stale` accounts were left by an interrupted run and are dropped first, so they count as missing. The user
    that runs the restore is not compared.
    """
    pairs = read_account_names(context, server)
    existing = {account_name(*pair): pair for pair in pairs if account_name(*pair) not in stale}
    compared = [
        (user, host) for name, (user, host) in existing.items() if name in rights and user != server.user
    ]
    accounts = read_accounts(context, server, compared) if compared else []
    live_grants = {account.name: account.grants for account in accounts}
    if PUBLIC in rights:
        public_grants = read_public(context, server)
        if public_grants:
            live_grants[PUBLIC] = tuple(public_grants)
    lacking = {
        name: missing_grants(rights[name], without_password_hashes(grants))
        for name, grants in live_grants.items()
    }
    missing = tuple(name for name in rights if name not in live_grants and name not in existing)
    return AccountDifference(missing, lacking)


def describe_lacking(lacking: Mapping[str, Sequence[str]]) -> tuple[str, ...]:
    """Return a message for each account that lacks any grants."""
    return tuple(
        f"account {name} exists, and lacks grants that it has in the snapshot: {'; '.join(lines)}"
        for name, lines in lacking.items()
        if lines
    )


def pending_accounts(marks: Mapping[str, bytes]) -> list[str]:
    """Return the accounts that an unfinished restore was creating, and that may still lack their grants.

    `marks` are the rows of the journal in which the restore has listed them.
    """
    return [str(name) for name in json.loads(marks.get(PART, b"[]"))]


def unconfined_accounts(marks: Mapping[str, bytes]) -> set[str]:
    """Return the `pending_accounts` that were to get their login and all their grants."""
    return set(pending_accounts(marks)) - set(json.loads(marks.get(_CONFINED, b"[]")))
