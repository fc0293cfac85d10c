"""Replace the password of a repository. At every moment, the stored password opens the repository.

First the new password is stored beside the old one. Then a key for it is added, it replaces the stored one,
and is read back and tested. Only then the old key is removed. If the process is killed, the next run finishes
the rotation.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

from hasteward.domain.errors import RunFailed, WrongPassword
from hasteward.ports.keys import Key, KeyRing, PasswordPlace


@dataclass(frozen=True, slots=True)
class Rotated:
    """The new key, and the keys that were removed."""

    key: Key
    removed: tuple[Key, ...]


def rotate(keys: KeyRing, place: PasswordPlace, tell: Callable[[str], None]) -> Rotated:
    """Replace the password in `place`, or finish an earlier rotation that was interrupted before the old key
    was removed.
    """
    old = place.read()
    found = keys.list(old)
    current = _current(found)
    replaced = place.replaced()
    left = tuple(key for key in found if key.short_id in replaced and not key.current)
    if left:
        tell(f"an earlier run has replaced the password in {place.name}; removing the old key")
        for key in left:
            keys.remove(old, key)
        return Rotated(current, left)
    new = place.following()
    if opened_by(keys, new) is None:
        keys.add(old, new)
        tell("the new password opens the repository")
    place.replace(current)
    stored = opened_by(keys, place.read())
    if stored is None or stored.id == current.id:
        raise RunFailed(
            f"{place.name} does not contain the new password, although it was written there",
            hint="both passwords open the repository; check what else writes there, and run it again",
            code="key.not_stored",
        )
    tell(f"the new password is in {place.name}")
    return Rotated(stored, _remove(keys, new, old))


def _remove(keys: KeyRing, new: str, old: str) -> tuple[Key, ...]:
    """Remove every key that `old` opens; there may be several."""
    removed: list[Key] = []
    while (key := opened_by(keys, old)) is not None:
        if key.id in {one.id for one in removed}:
            raise RunFailed(
                f"the new password is in use, and the key {key.short_id} of the old one cannot be removed",
                hint="the repository may be append-only; run it again with credentials that may delete",
                code="key.not_removed",
            )
        keys.remove(new, key)
        removed.append(key)
    return tuple(removed)


def opened_by(keys: KeyRing, password: str) -> Key | None:
    """The key that the password opens, or None."""
    try:
        return _current(keys.list(password))
    except WrongPassword:
        return None


def _current(found: list[Key]) -> Key:
    return next(key for key in found if key.current)
