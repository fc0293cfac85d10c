"""Tells whether a server has restarted between two looks."""

from __future__ import annotations

import hashlib
from collections.abc import Mapping


def boot_of(identifiers: Mapping[str, str], started: str) -> str:
    """Return the `Identity.boot` of the server that has `started` at this time; "" if that is not known.

    The identifiers are part of it, because the members of a cluster often start in the same second.
    """
    if not started:
        return ""
    return hashlib.sha256(repr((sorted(identifiers.items()), started)).encode()).hexdigest()[:12]
