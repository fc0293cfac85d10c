"""The restic implementation of `hasteward_commands.keys.port.KeyRing`."""

from __future__ import annotations

import builtins
from dataclasses import replace
from datetime import UTC, datetime

from pydantic import BaseModel, TypeAdapter

from hasteward.adapters.location import redact_location
from hasteward.domain.errors import InvalidInput, RunFailed
from hasteward.domain.suggestion import Hint, Suggestion
from hasteward_commands.keys.port import Key
from hasteward_restic.locks import run_locking
from hasteward_restic.password import Password
from hasteward_restic.process import Launcher

#: restic tries at most this many keys, so with more of them a password may not be found
MOST_KEYS = 20


class _KeyDocument(BaseModel):
    """One element of ``restic key list --json``; `created` is in restic's local zone, which is UTC here."""

    id: str
    userName: str = ""  # noqa: N815 (restic's spelling)
    hostName: str = ""  # noqa: N815 (restic's spelling)
    created: datetime
    current: bool


_KEYS: TypeAdapter[list[_KeyDocument]] = TypeAdapter(list[_KeyDocument])


class ResticKeys:
    """The keys of the repository of `launcher`."""

    def __init__(self, launcher: Launcher) -> None:
        self._launcher = launcher
        self._where = redact_location(launcher.location)

    def _launcher_with(self, password: str) -> Launcher:
        """Return a launcher that runs restic with exactly `password`, instead of the configured password."""
        # "its new place" is how error messages name the password's source
        return replace(self._launcher, password=Password(lambda: password, "its new place", exact=True))

    def list(self, password: str) -> list[Key]:
        """Return all keys, oldest first. The key that `password` opens is marked as current."""
        return self._list_keys(self._launcher_with(password))

    def current(self) -> str:
        """Return the id of the key that the launcher's own password opens."""
        return next(key.id for key in self._list_keys(self._launcher) if key.current)

    def _list_keys(self, launcher: Launcher) -> builtins.list[Key]:
        """Run ``restic key list``, and return the keys, oldest first."""
        answer = launcher.run(["key", "list", "--json", "--no-lock"], doing="listing the keys")
        try:
            entries = _KEYS.validate_json(answer)
        except ValueError as error:
            raise RunFailed(
                f"restic's list of the keys of {self._where} was not understood",
                hint=Hint("check restic's version: ", Suggestion("doctor")),
                code="restic.answer",
            ) from error
        keys = [
            Key(entry.id, entry.created.replace(tzinfo=UTC), entry.userName, entry.hostName, entry.current)
            for entry in entries
        ]
        return sorted(keys, key=lambda key: (key.created, key.id))

    def add(self, password: str, new: str) -> None:
        """Add a key for the password `new`, unless there are too many. Restic tests the key itself."""
        if len(self.list(password)) >= MOST_KEYS:
            raise InvalidInput(
                f"the repository at {self._where} has {MOST_KEYS} keys, and restic tries no more than that",
                hint=Hint("remove one that is not needed: ", Suggestion("key list")),
                code="key.too_many",
            )
        launcher = replace(self._launcher_with(password), passwords={"--new-password-file": new})
        run_locking(launcher, ["key", "add"], doing="adding a key")

    def remove(self, password: str, key: Key) -> None:
        """Remove a key. This needs an exclusive lock, so it waits for other users of the repository."""
        run_locking(
            self._launcher_with(password), ["key", "remove", key.id], doing=f"removing key {key.short_id}"
        )
