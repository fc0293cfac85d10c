"""Replace the password of a repository. At every moment, the stored password opens the repository.

First the new password is stored beside the old one. Then a key for it is added, it replaces the stored one,
and is read back and tested. Only then the old key is removed. If the process is killed, the next run finishes
the rotation.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

from hasteward.domain.errors import RunFailed, WrongPassword
from hasteward_commands.keys.port import Key, KeyRing, PasswordPlace


@dataclass(frozen=True, slots=True)
class RotationResult:
    """The new key, and the keys that were removed."""

    key: Key
    removed: tuple[Key, ...]


def rotate(keys: KeyRing, place: PasswordPlace, tell: Callable[[str], None]) -> RotationResult:
    """Replace the password in `place`, or finish a rotation that was interrupted before its last step.

    The old key is removed only after the new password was read back and has opened the repository, so the
    stored password works at every moment. `tell` receives progress messages.
    """
    old = place.read()
    all_keys = keys.list(old)
    current = _key_in_use(all_keys)
    replaced = place.replaced()
    # keys whose password an interrupted run has replaced, without getting to remove them
    leftovers = tuple(key for key in all_keys if key.short_id in replaced and not key.current)
    if leftovers:
        tell(f"an earlier run has replaced the password in {place.name}; removing the old key")
        for key in leftovers:
            keys.remove(old, key)
        return RotationResult(current, leftovers)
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
    return RotationResult(stored, _remove_old_keys(keys, new, old))


def _remove_old_keys(keys: KeyRing, new: str, old: str) -> tuple[Key, ...]:
    """Remove every key that the password `old` opens, using the password `new`; return these keys.

    Raises RunFailed if a key is still there after its removal, as in an append-only repository.
    """
    removed: list[Key] = []
    while (key := opened_by(keys, old)) is not None:
        if key.id in {earlier.id for earlier in removed}:
            raise RunFailed(
                f"the new password is in use, and the key {key.short_id} of the old one cannot be removed",
                hint="the repository may be append-only; run it again with credentials that may delete",
                code="key.not_removed",
            )
        keys.remove(new, key)
        removed.append(key)
    return tuple(removed)


def opened_by(keys: KeyRing, password: str) -> Key | None:
    """Return the key that the password opens, or None if it opens none."""
    try:
        return _key_in_use(keys.list(password))
    except WrongPassword:
        return None


def _key_in_use(keys: list[Key]) -> Key:
    return next(key for key in keys if key.current)
