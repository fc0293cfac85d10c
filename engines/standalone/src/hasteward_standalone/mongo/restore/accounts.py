"""Gathers the evidence for core's verdict on missing users and roles, and filters the archive by it.

No data needs a user in order to load. So an account that core would confine is not created at all.
"""

from __future__ import annotations

import itertools
import json
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

import bson

from hasteward import (
    AccessEvidence,
    AccessVerdict,
    AccountRights,
    EngineContext,
    Lack,
    RestoreOptions,
    decide_access,
    some_of,
)
from hasteward_standalone.mongo.collect.archive import (
    ACCOUNTS,
    CollectionName,
    Documents,
    End,
    Piece,
    Prelude,
)
from hasteward_standalone.mongo.collect.client import Client
from hasteward_standalone.mongo.collect.journal import OLD, ServerState, is_restorable
from hasteward_standalone.mongo.collect.oplog import as_collection

Account = Mapping[str, Any]
#: The built-in roles of these databases give rights on the whole server, or on its oplog.
_OF_SERVER = {"", "admin", "local", "config"}
_WRITERS = {"readWrite", "dbOwner"}


@dataclass(frozen=True, slots=True)
class AccountPlan:
    """What a restore does about the users and roles of its archive."""

    verdict: AccessVerdict = field(default_factory=AccessVerdict)
    #: By account that is denied, the command of mongosh that creates it.
    remedies: Mapping[str, str] = field(default_factory=dict)

    @property
    def created(self) -> list[str]:
        """The accounts to create."""
        return [name for name in self.verdict.created if name not in self.verdict.confined]

    @property
    def notes(self) -> list[str]:
        """The plan's notes on the accounts that are created, and on those that stay missing."""
        missing = [*sorted(self.verdict.confined), *self.verdict.left_out]
        notes = [f"these come back as in the backup: {', '.join(self.created)}"] if self.created else []
        if missing:
            notes.append(f"not created, because they reach live data or are not needed: {some_of(missing)}")
        return notes

    @property
    def lacks(self) -> tuple[Lack, ...]:
        """The denied users without which nobody can write to a restored database."""
        return self.verdict.lacks(self.remedies)

    @property
    def switched_off(self) -> tuple[str, ...]:
        """The result's lines on how to create the other denied accounts."""
        return self.verdict.switched_off(self.remedies)

    def filtered(self, pieces: Iterable[Piece]) -> Iterator[Piece]:
        """Yield an archive with only the accounts to create."""
        created = set(self.created)
        kept: dict[str, list[bytes]] = {}
        for piece in pieces:
            if isinstance(piece, Prelude) or piece.name not in ACCOUNTS:
                yield piece
            elif isinstance(piece, Documents):
                wanted = (data for data in piece.documents if _name(bson.decode(data)) in created)
                kept.setdefault(piece.name.collection, []).extend(wanted)
            else:
                yield from as_collection(piece.name, kept.get(piece.name.collection, ()))


def peek_accounts(
    names: Collection[CollectionName], pieces: Iterator[Piece], read_again: Callable[[], Iterator[Piece]]
) -> tuple[list[Account], Iterator[Piece]]:
    """Return the users and roles of an archive with these `names`, and its `pieces` as they were.

    mongodump writes the accounts first. Any other archive has to be read twice.
    """
    head = []
    pending = set(ACCOUNTS.intersection(names))
    while pending:
        piece = next(pieces)
        head.append(piece)
        if isinstance(piece, Prelude) or not str(piece.name).startswith("admin.system."):
            return _accounts_in(read_again()), itertools.chain(head, pieces)
        if isinstance(piece, End):
            pending.discard(piece.name)
    return _accounts_in(head), itertools.chain(head, pieces)


def _accounts_in(pieces: Iterable[Piece]) -> list[Account]:
    accounts: list[Account] = []
    for piece in pieces:
        if isinstance(piece, Documents) and piece.name in ACCOUNTS:
            accounts += map(bson.decode, piece.documents)
    return accounts


def plan_accounts(
    context: EngineContext,
    client: Client,
    state: ServerState,
    saved: Sequence[Account],
    options: RestoreOptions,
    *,
    databases: Collection[str],
) -> AccountPlan:
    """Decide which of the `saved` accounts the restore of `databases` creates."""
    if not saved:
        return AccountPlan()
    live: list[Account] = []
    for collection in sorted(ACCOUNTS.intersection(state.listing.names)):
        live += client.documents(context, collection)
    custom = {_name(account) for account in (*saved, *live) if "user" not in account}
    occupied = {
        name.database
        for name in state.listing.names
        if (is_restorable(name) or name.collection.startswith(OLD)) and name.owner not in state.incomplete
    }
    evidence = AccessEvidence(
        [_rights(account, custom) for account in saved],
        [_rights(account, custom) for account in live],
        restored=frozenset(databases),
        occupied=frozenset(occupied),
    )
    verdict = decide_access(
        evidence,
        takes_over=options.original_is_gone,
        is_copy=options.is_copy,
        only_needed=bool(options.from_cluster and options.databases),
    )
    # Roles come first, because users name them.
    denied = sorted(
        (entry for entry in saved if _name(entry) in verdict.confined), key=lambda entry: "user" in entry
    )
    return AccountPlan(verdict, {_name(account): _creation(account, verdict.left_out) for account in denied})


def _name(account: Account) -> str:
    """Return the name of a user or role, or of a reference to a role."""
    return (
        f"{account['user']}@{account['db']}"
        if "user" in account
        else f"role {account['role']}@{account['db']}"
    )


def _rights(account: Account, custom: Collection[str]) -> AccountRights:
    """Return what a user or role may do. Any role that is not among the `custom` ones is built in."""
    built_in = [role for role in account.get("roles", ()) if _name(role) not in custom]
    # A resource without a database is the cluster, or every database.
    databases = {privilege["resource"].get("db", "") for privilege in account.get("privileges", ())}
    databases |= {role["db"] for role in built_in}
    return AccountRights(
        _name(account),
        logs_in="user" in account,
        databases=frozenset(databases - _OF_SERVER),
        everywhere=not databases.isdisjoint(_OF_SERVER),
        groups=frozenset(map(_name, account.get("roles", ()))).intersection(custom),
        owns=frozenset(role["db"] for role in built_in if role["role"] in _WRITERS),
    )


def _creation(account: Account, left_out: Collection[str]) -> str:
    """Return the command of mongosh that creates an account with its rights. It asks for a new password."""
    fields = {
        key: account[key]
        for key in ("user", "role", "privileges", "authenticationRestrictions")
        if key in account
    }
    fields["roles"] = [role for role in account.get("roles", ()) if _name(role) not in left_out]
    document = json.dumps(fields, ensure_ascii=False)
    if "user" in account and account["db"] != "$external":
        document = document.removesuffix("}") + ', "pwd": passwordPrompt()}'
    method = "createUser" if "user" in account else "createRole"
    return f"db.getSiblingDB({json.dumps(account['db'], ensure_ascii=False)}).{method}({document})"
