"""What the plan of a recovery says about accounts that were dropped after the moment. Pure.

The restore follows without a second confirmation, so the first plan has to name all that it may create.
"""

from __future__ import annotations

from collections.abc import Sequence


def revival_note(noun: str, databases: Sequence[str], expected: Sequence[str] | None) -> str:
    """Return the plan's warning that a recovery brings back accounts that were dropped since.

    `noun` is "accounts" or "roles". `expected` names them according to the last backup; None without a
    backup.
    """
    note = f"{noun} that were dropped after this moment come back with their passwords and privileges"
    if databases:
        note += f", but only those with objects or privileges in {', '.join(databases)}"
    if expected is not None:
        note += f"; by the last backup: {', '.join(expected) or 'none'}"
    return note
