"""Names that the operator generates."""

from __future__ import annotations

import re
from collections.abc import Iterable
from itertools import count

from hasteward_cnpg.resources import SLOT_PREFIX


def slot_name(member: str, prefix: str = SLOT_PREFIX) -> str:
    """The replication slot of a member: each run of characters outside ``a-z0-9_`` becomes an underscore."""
    return prefix + re.sub(r"[^a-z0-9_]+", "_", member.lower())


def claim_of_tablespace(member: str, tablespace: str) -> str:
    """The volume claim of a member's tablespace; characters that Kubernetes does not allow are replaced."""
    first = f"1{tablespace[1:]}" if tablespace.startswith("_") else tablespace
    return f"{member}-tbs-{re.sub('[_$]', '-', first).lower()}"


def claim_of(member: str, field: str) -> str:
    """The member's claim for the volume that `field` of the Cluster's spec declares."""
    kind, _, name = field.partition(" ")
    return {"storage": member, "walStorage": f"{member}-wal"}.get(kind) or claim_of_tablespace(member, name)


def next_member(members: Iterable[str], gone: str) -> str:
    """The name of the member that replaces `gone`: the lowest free number."""
    taken = {ordinal_of(member) for member in members if member != gone}
    number = next(number for number in count(1) if number not in taken)
    return f"{gone.rpartition('-')[0]}-{number}"


def ordinal_of(member: str) -> int | None:
    """The number in a member's name (``pg-2``), None if there is none."""
    number = member.rpartition("-")[2]
    return int(number) if number.isascii() and number.isdigit() else None
