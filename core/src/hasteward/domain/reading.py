"""A fact as it was read, or why it could not be read.

A timeout, a denied exec, a 500 or a pending helper pod is `Unread`. `Absent` needs proof: the API answered
NotFound, or a mounted directory was empty. Zero, "", -1 and an all-zero UUID never stand for an unknown
value.
"""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Known[T]:
    """The value was read; `source` says where from (for example ``pg_stat_wal_receiver on pg-2``)."""

    value: T
    source: str


@dataclass(frozen=True, slots=True)
class Absent:
    """The value is proven not to exist; `proof` says how."""

    proof: str


@dataclass(frozen=True, slots=True)
class Unread:
    """The value could not be read; `reason` says why. It must never count against a member."""

    reason: str


@dataclass(frozen=True, slots=True)
class Forbidden(Unread):
    """The value could not be read because a permission is missing."""


#: A fact that was asked for, such as ``Reading[int]``: known, proven absent, or not read. Match on all three.
type Reading[T] = Known[T] | Absent | Unread


def why_not(reading: Reading[object]) -> str:
    """Return the reason why a reading has no value, or "" if it has a value."""
    if isinstance(reading, Known):
        return ""
    return reading.proof if isinstance(reading, Absent) else reading.reason
