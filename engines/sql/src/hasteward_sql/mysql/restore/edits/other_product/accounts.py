"""Converts an account for the other product. Pure.

Only a password of mysql_native_password means the same in both. Any other account is created locked, with a
password that nobody knows: its views and triggers need their definer.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Sequence
from dataclasses import dataclass

from hasteward_sql.mysql.collect.accounts import split_account_name
from hasteward_sql.mysql.collect.client import Flavour
from hasteward_sql.mysql.facts.quoting import account
from hasteward_sql.mysql.restore.edits.other_product.conversion import TEXT, MaskedSql

_NATIVE = re.compile(
    rb" IDENTIFIED (?:BY PASSWORD|WITH 'mysql_native_password' AS) '(\*[0-9A-F]{40})'(?! AND )"
)
#: what restricts an account in both products
_RESTRICTIONS = re.compile(
    rf" REQUIRE(?: SSL| X509|(?: AND)? (?:ISSUER|SUBJECT|CIPHER) {TEXT})+"
    r"| WITH(?: MAX_\w+(?:_HOUR|_CONNECTIONS) \d+)+"
    r"| PASSWORD EXPIRE(?: DEFAULT| NEVER| INTERVAL \d+ DAY)?"
)
_PLUGIN = re.compile(rb" IDENTIFIED WITH '(\w+)'")
_OF_ROLES = ("GRANT `", "SET DEFAULT ROLE ")


@dataclass(frozen=True, slots=True)
class MovedAccount:
    """The statements for an account; `notes` say what it loses."""

    create: bytes
    grants: list[str]
    notes: list[str]
    keeps_password: bool


def plugin_of(create: bytes) -> str:
    """Return the authentication plugin in MySQL's CREATE USER, or "" if it names none."""
    plugin = _PLUGIN.search(create)
    return plugin[1].decode() if plugin else ""


def moved_account(
    name: str, create: bytes, grants: Sequence[str], *, into: Flavour, has_native: bool, random_hex: str
) -> MovedAccount:
    """Convert an account's CREATE USER and grants for the product `into`.

    Only a hash of mysql_native_password carries over, and only if the server `has_native`. Otherwise the
    account is locked, with a password made from `random_hex`, a secret of 40 digits.
    """
    user = account(*split_account_name(name))
    stored = MaskedSql(create)
    notes = []
    password = _NATIVE.search(create) if has_native else None
    if into is Flavour.MARIADB:
        password_hash = password[1].decode() if password else "*" + random_hex.upper()
        login = f"BY PASSWORD '{password_hash}'"
    elif password:
        login = f"WITH mysql_native_password AS '{password[1].decode()}'"
    else:
        # The prefix has each kind of character that a password policy may demand.
        login = f"BY 'Aa1-{random_hex}'"
    if not password:
        notes.append(
            f"account {name} is locked, because its password does not carry over:"
            f" ALTER USER {user} IDENTIFIED BY 'PASSWORD' ACCOUNT UNLOCK;"
        )
    # MariaDB adds a second statement for a password that has expired
    restrictions = _RESTRICTIONS.findall(stored.code.partition(";")[0])
    if not password or " ACCOUNT LOCK" in stored.code:
        restrictions.append(" ACCOUNT LOCK")
    statement = f"CREATE USER IF NOT EXISTS {user} IDENTIFIED {login}".encode()
    statement += stored.revealed("".join(restrictions)) + b";\n"
    lost = _lost_grants(grants)
    if lost:
        notes.append(f"account {name} comes without: {'; '.join(lost)}")
    return MovedAccount(statement, [grant for grant in grants if grant not in lost], notes, bool(password))


def would_shadow(name: str, existing: Collection[tuple[str, str | None]]) -> bool:
    """Return whether a server may choose this new account for logins that an existing account gets today.

    A locked root@127.0.0.1 would shut out root@localhost. The host % is always chosen last. An anonymous
    account (no user name) matches every user.
    """
    user, host = split_account_name(name)
    if (user, host) in existing or host == "%":
        return False
    return not user or any(user == other for other, _ in existing)


def _lost_grants(grants: Sequence[str]) -> list[str]:
    """Return the grants that do not carry over: roles, partial revokes, and global grants beside a revoke.

    MariaDB has no partial revokes, and without its revoke a global grant would allow more than it did.
    """
    restricted = any(grant.startswith("REVOKE ") for grant in grants)
    return [
        grant
        for grant in grants
        if grant.startswith((*_OF_ROLES, "REVOKE ")) or (restricted and " ON *.* " in grant)
    ]
