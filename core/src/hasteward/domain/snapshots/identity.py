"""Identify a cluster by identifiers that only it has.

Names are not sufficient: two clusters, such as staging and production, can have the same name and use the
same repository. One identifier that matches is enough, because some of them change: pg_upgrade creates a new
system identifier, and a resource that is created again has a new UID.
"""

from __future__ import annotations

import functools
from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import StrEnum
from urllib.parse import parse_qsl, urlencode

from hasteward.domain.reading import Known, Reading, Unread
from hasteward.domain.snapshots.branch import BranchPosition

_NOT_REPORTED: Reading[bool] = Unread("the engine does not report it")


@dataclass(frozen=True, slots=True)
class Identity:
    """The result of the hook `identify`.

    `identifiers` maps kinds in words with hyphens (``system-identifier``) to values; none is a secret, and no
    other cluster has the same value. `data` is whether the server holds user data; it is Unread if the server
    could not be asked. `branch` is None if the database has no branches, or if the server does not tell.

    `boot` is a short word that is equal only while this very server runs without a restart; "" if unknown.
    `origins` are the `EngineContext.origin` of each restore that is complete and was not undone, newest
    first.
    """

    identifiers: Mapping[str, str] = field(default_factory=dict)
    data: Reading[bool] = _NOT_REPORTED
    branch: BranchPosition | None = None
    boot: str = ""
    origins: tuple[str, ...] = ()

    @property
    def empty(self) -> bool:
        """Whether the server is proven to hold no user data."""
        return isinstance(self.data, Known) and not self.data.value


class IdentityMatch(StrEnum):
    """How the identifiers of a snapshot relate to those of a cluster."""

    #: this cluster: all identifiers that both have are equal
    SAME = "same"
    #: some are equal and some differ: this cluster before a change, or a copy of it
    CHANGED = "changed"
    #: another cluster
    OTHER = "other"
    #: they have no kind of identifier in common
    UNKNOWN = "unknown"


def match_identity(cluster: Mapping[str, str], snapshot: Mapping[str, str]) -> IdentityMatch:
    """Return whether a snapshot belongs to a cluster, judged by the kinds of identifier that both have."""
    matches = [cluster[kind] == snapshot[kind] for kind in cluster.keys() & snapshot.keys()]
    if not matches:
        return IdentityMatch.UNKNOWN
    if all(matches):
        return IdentityMatch.SAME
    return IdentityMatch.CHANGED if any(matches) else IdentityMatch.OTHER


def may_be_same(cluster: Mapping[str, str], snapshot: Mapping[str, str]) -> bool:
    """Return whether no identifier differs between a cluster and a snapshot."""
    return match_identity(cluster, snapshot) in {IdentityMatch.SAME, IdentityMatch.UNKNOWN}


def to_tag(identifiers: Mapping[str, str]) -> str:
    """Encode the identifiers as the value of a tag, which must not contain a comma."""
    return urlencode(sorted(identifiers.items()))


def from_tag(value: str) -> dict[str, str]:
    """Decode the value of an `identity` tag into identifiers by kind. This reverses `to_tag`."""
    return dict(_pairs_in(value))


@functools.lru_cache(maxsize=256)
def _pairs_in(value: str) -> tuple[tuple[str, str], ...]:
    """Decode a tag. The result is cached, because all backups of a server have the same value."""
    return tuple(parse_qsl(value))


def describe(identifiers: Mapping[str, str]) -> str:
    """Format the identifiers for a message: ``system identifier 7385...``."""
    return ", ".join(f"{kind.replace('-', ' ')} {value}" for kind, value in sorted(identifiers.items()))
