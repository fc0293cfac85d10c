"""Names that the operator generates."""

from __future__ import annotations

import re
from collections.abc import Iterable

from hasteward_cnpg.resources import SLOT_PREFIX


def slot_name(member: str, prefix: str = SLOT_PREFIX) -> str:
    """Return the name that the operator gives a member's replication slot: ``_cnpg_pg_2`` for ``pg-2``."""
    return prefix + re.sub(r"[^a-z0-9_]+", "_", member.lower())


def claim_of_tablespace(member: str, tablespace: str) -> str:
    """Return the name of the PVC that holds a member's tablespace.

    Characters that Kubernetes does not allow in a name are replaced as the operator replaces them.
    """
    name = f"1{tablespace[1:]}" if tablespace.startswith("_") else tablespace
    return f"{member}-tbs-{re.sub('[_$]', '-', name).lower()}"


def claim_of(member: str, field: str) -> str:
    """Return the name of the member's PVC for the volume that `field` of the Cluster's spec declares.

    `field` is ``storage``, ``walStorage`` or ``tablespaces NAME``.
    """
    kind, _, tablespace = field.partition(" ")
    if kind == "storage":
        return member
    if kind == "walStorage":
        return f"{member}-wal"
    return claim_of_tablespace(member, tablespace)


def next_member(members: Iterable[str], gone: str) -> str:
    """Return the name that the operator gives the replacement of `gone`: it takes the lowest free number."""
    taken = {ordinal_of(member) for member in members if member != gone}
    number = 1
    while number in taken:
        number += 1
    cluster_name = gone.rpartition("-")[0]
    return f"{cluster_name}-{number}"


def ordinal_of(member: str) -> int | None:
    """Return the number in a member's name (2 for ``pg-2``), or None if there is none."""
    number = member.rpartition("-")[2]
    return int(number) if number.isascii() and number.isdigit() else None
