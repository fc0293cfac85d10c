"""Decides which accounts a restore creates, and which of them can log in. A role is an account too."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field

from hasteward.domain.lacks import Lack, LackKind
from hasteward.domain.units import some_of

_REASON = "this server has other data, and the account may have been dropped on purpose"


@dataclass(frozen=True, slots=True)
class AccountRights:
    """What an account or role may do, apart from what its `groups` give it.

    `databases` are those in which it has privileges or objects; where that is unknown, an engine MUST list
    the database. `everywhere` stands for rights on the whole server, such as a superuser's. It `owns` the
    databases that are of no use to their application unless one of their owners can log in.
    """

    name: str
    logs_in: bool = True
    databases: frozenset[str] = frozenset()
    everywhere: bool = False
    groups: frozenset[str] = frozenset()
    owns: frozenset[str] = frozenset()


@dataclass(frozen=True, slots=True)
class AccessEvidence:
    """The accounts of a backup and of the target, and the data that the target has."""

    #: the backup's accounts, in the order in which they can be created
    saved: Sequence[AccountRights]
    #: the target's accounts and predefined roles, with the rights that they have now
    live: Sequence[AccountRights]
    #: the databases to restore, by their names in the backup
    restored: frozenset[str]
    #: The target's databases with content, or unreadable. Kept data counts, an unfinished load does not.
    occupied: frozenset[str]
    #: whether the data gets another name, so that it replaces nothing
    renamed: bool = False
    #: whether every account that can log in has rights on live data that stays, as through PUBLIC
    open_to_all: bool = False
    #: the missing accounts that an interrupted restore was creating with all their rights
    resumed: frozenset[str] = frozenset()


@dataclass(frozen=True, slots=True)
class AccessVerdict:
    """What a restore does about the accounts that the target lacks. It MUST NOT change any other."""

    #: the accounts to create, in the order of the backup
    created: tuple[str, ...] = ()
    #: Those of them that MUST NOT be able to log in, nor have rights outside the restored data.
    confined: frozenset[str] = frozenset()
    #: the accounts that the restored data does not need
    left_out: tuple[str, ...] = ()
    #: the memberships to grant, as pairs of member and group
    memberships: frozenset[tuple[str, str]] = frozenset()
    #: the memberships that are not granted because one side is confined
    withheld: frozenset[tuple[str, str]] = frozenset()
    #: the confined logins, each with the restored databases that it leaves without an owner
    locked: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    #: whether the target is empty or takes the original's place, and so gets the server-wide grants too
    is_replacement: bool = False

    @property
    def notes(self) -> list[str]:
        """The plan's notes on the accounts that are confined or left out."""
        notes = []
        if self.confined:
            names = ", ".join(sorted(self.confined))
            notes.append(f"these get no login and no rights outside the restored data: {names}")
        if self.left_out:
            notes.append(
                f"not created, because the restored data does not need them: {some_of(self.left_out)}"
            )
        return notes

    def lacks(self, remedies: Mapping[str, str]) -> tuple[Lack, ...]:
        """Return a lack for each owner that cannot log in. `remedies` are the statements that enable each."""
        return tuple(
            Lack(LackKind.LOGIN, name, f"it cannot log in to {some_of(databases)}: {_REASON}", remedies[name])
            for name, databases in self.locked.items()
            if databases and name in remedies
        )

    def switched_off(self, remedies: Mapping[str, str]) -> tuple[str, ...]:
        """Return the result's lines on how to enable the other confined accounts that have `remedies`."""
        return tuple(
            f"the {'login' if name in self.locked else 'former access'} of {name}: {remedy}"
            for name, remedy in remedies.items()
            if not self.locked.get(name)
        )


def decide_access(
    evidence: AccessEvidence, *, takes_over: bool = False, is_copy: bool = False, only_needed: bool = False
) -> AccessVerdict:
    """Decide which missing accounts a restore creates, so that nobody regains access that they have lost.

    A server with data may lack an account because it was dropped on purpose. So only the accounts that the
    restored data needs are created, and they are confined if their rights reach any live data. A server that
    is empty or `takes_over` gets all accounts; with `only_needed`, an empty one gets the needed ones.
    """
    live = {account.name: account for account in evidence.live}
    missing = {account.name: account for account in evidence.saved if account.name not in live}
    accounts = missing | live
    is_replacement = takes_over or not evidence.occupied
    staying = evidence.occupied if evidence.renamed else evidence.occupied - evidence.restored

    def acting_as(name: str) -> list[AccountRights]:
        """Return the account and all its groups."""
        names = _reachable([name], lambda member: accounts[member].groups & accounts.keys())
        return [accounts[role] for role in names]

    def reaches(name: str, databases: Collection[str]) -> bool:
        """Return whether the account or one of its groups has rights on the server or on these databases."""
        return any(role.everywhere or not role.databases.isdisjoint(databases) for role in acting_as(name))

    def is_harmless(name: str) -> bool:
        """Return whether all the rights of a missing account give it no access to live data."""
        if is_replacement or name in evidence.resumed:
            return True
        return not (reaches(name, evidence.occupied) or (evidence.open_to_all and missing[name].logs_in))

    harmless = set(filter(is_harmless, missing))
    if takes_over or (is_replacement and not only_needed):
        created = set(missing)
    else:
        created = _needed(missing, evidence.restored, harmless) | (evidence.resumed & missing.keys())
    confined = created - harmless

    memberships: set[tuple[str, str]] = set()
    withheld: set[tuple[str, str]] = set()
    for member, group in _memberships_of(evidence.saved, created, live):
        lets_existing_in = member in live and group in confined
        leads_outside = member in confined and group in live and reaches(group, staying)
        (withheld if lets_existing_in or leads_outside else memberships).add((member, group))

    # In a copy, nobody is waiting to log in.
    ownerless = set() if is_copy else set(evidence.restored)
    for account in (*live.values(), *(missing[name] for name in created - confined)):
        if account.logs_in:
            ownerless.difference_update(*(role.owns for role in acting_as(account.name)))
    return AccessVerdict(
        created=tuple(name for name in missing if name in created),
        confined=frozenset(confined),
        left_out=tuple(name for name in missing if name not in created),
        memberships=frozenset(memberships),
        withheld=frozenset(withheld),
        locked={
            name: tuple(sorted(account.owns & ownerless))
            for name, account in missing.items()
            if name in confined and account.logs_in
        },
        is_replacement=is_replacement,
    )


def _needed(missing: Mapping[str, AccountRights], restored: frozenset[str], harmless: set[str]) -> set[str]:
    """Return the `missing` accounts with rights in `restored`, their members, and `harmless` ones' groups.

    A group that still exists shows that its missing members were dropped, and not lost with it. A superuser
    owns something nearly everywhere, which does not make its members users of the data.
    """
    members: dict[str, list[str]] = {}
    for name, account in missing.items():
        for group in account.groups:
            members.setdefault(group, []).append(name)
    named = [name for name, account in missing.items() if account.databases & restored]
    users = _reachable(named, lambda group: () if missing[group].everywhere else members.get(group, ()))
    return users | _reachable(users & harmless, lambda member: missing[member].groups & missing.keys())


def _memberships_of(
    saved: Iterable[AccountRights], created: set[str], live: Collection[str]
) -> list[tuple[str, str]]:
    """Return the saved memberships of the `created` accounts. One between two `live` ones was revoked."""
    present = created.union(live)
    pairs = ((account.name, group) for account in saved for group in account.groups)
    return [pair for pair in pairs if present.issuperset(pair) and not created.isdisjoint(pair)]


def _reachable(start: Iterable[str], linked: Callable[[str], Iterable[str]]) -> set[str]:
    """Return the names in `start`, and all that are `linked` to them, directly or not."""
    reached = set(start)
    unvisited = list(reached)
    while unvisited:
        new = set(linked(unvisited.pop())) - reached
        reached |= new
        unvisited.extend(new)
    return reached
