"""What the plan of a recovery says about accounts that were dropped after the moment. Pure.

The restore follows without a second confirmation, so the first plan has to name all that it may create.
"""

from __future__ import annotations

from hasteward import AccessVerdict


def revival_note(noun: str, expected: AccessVerdict | None) -> str:
    """Return the plan's warning that a recovery may bring back accounts that were dropped since.

    `noun` is "accounts" or "roles". `expected` is the verdict on the last backup; None without a backup.
    """
    note = (
        f"{noun} that were dropped after this moment come back if the server is empty or the data needs them,"
        " but without a login if their rights reach live data"
    )
    if expected is not None:
        names = [f"{name} (no login)" if name in expected.confined else name for name in expected.created]
        if names:
            note += f"; expect {', '.join(names)}, unless dropped between the last backup and that moment"
        else:
            note += "; the last backup has none that would"
    return note
