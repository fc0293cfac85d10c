"""Chooses whose live log a recovery reads."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import islice

from hasteward import RecoveryOptions
from hasteward_sql.mysql import catalog_of, has_position

#: how many backups are examined; each costs a read of the repository
_MAX_BACKUPS = 14


def members_with_bases(options: RecoveryOptions) -> Iterator[str]:
    """Yield each member whose log may lead to the target: that of the chain, then those of the backups.

    If there is none, yield "" for any member, so that the refusal gives the reason.
    """
    seen = set()
    for name in _by_age(options):
        if name not in seen:
            seen.add(name)
            yield name
    if not seen:
        yield ""


def _by_age(options: RecoveryOptions) -> Iterator[str]:
    chain = next(iter(options.chains()), None)
    if chain and not chain.is_outdated:
        yield chain.member
    for backup in islice(options.backups(), _MAX_BACKUPS):
        if has_position(catalog_of(backup.manifest)):
            yield backup.manifest.member
