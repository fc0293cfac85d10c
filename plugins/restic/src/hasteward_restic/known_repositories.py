"""Remember which repository was at which location, so that another or a new one is not used by mistake."""

from __future__ import annotations

import contextlib
import hashlib
import json
import os
from collections.abc import Mapping, Sequence
from pathlib import Path

from hasteward.adapters.files import try_write
from hasteward.adapters.location import command_for, local_path, redact_location
from hasteward.adapters.xdg import xdg_path
from hasteward.domain.errors import InvalidInput, Refused
from hasteward.domain.snapshots.listing import Snapshot

#: A repository with more snapshots gets no `Witness`. A backup would have to wait for the slow listing to
#: identify the repository, instead of letting it run during the dump.
_QUICKLY_LISTED = 1000


def default_state_file(environment: Mapping[str, str]) -> Path | None:
    """Return ``XDG_STATE_HOME/hasteward/repositories.json``; None without a home, as in a scratch image."""
    return xdg_path(environment, "STATE", "hasteward/repositories.json")


class Witness:
    """A cached pair of a repository's id and the id of one of its snapshots.

    A snapshot id is the hash of an encrypted file, so no other repository has it. A listing that contains the
    snapshot therefore identifies the repository, which saves one start of restic.
    """

    def __init__(self, file: Path) -> None:
        """Load the cached repository id and snapshot id; both are "" if the file is missing or damaged."""
        self._file = file
        try:
            self.repository, self.snapshot = file.read_text(encoding="ascii").split()
        except OSError, ValueError:
            self.repository = self.snapshot = ""

    def is_in(self, listing: bytes) -> bool:
        """Return whether ``restic snapshots --json`` lists the cached snapshot, and so is of the same
        repository.

        Only the key "id" counts: a copy in another repository names the snapshot under a different key.
        """
        return f'"id":"{self.snapshot}"'.encode() in listing

    def keep(self, repository: str, listed: Sequence[Snapshot]) -> None:
        """Cache the ids of the repository and its newest snapshot, so that the next run can skip opening it.

        The cache is cleared if listing would be too slow.
        """
        if len(listed) > _QUICKLY_LISTED:
            self.store("", "")
            return
        # the newest is the last that a prune removes
        self.store(repository, max(listed, key=lambda snapshot: snapshot.time).id)

    def store(self, repository: str, snapshot_id: str) -> None:
        """Cache these ids. The cache only saves time, so write errors are ignored."""
        if (repository, snapshot_id) == (self.repository, self.snapshot):
            return
        with contextlib.suppress(OSError):
            self._file.parent.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
            self._file.parent.mkdir(mode=0o700, exist_ok=True)
            self._file.write_text(f"{repository} {snapshot_id}\n", encoding="ascii")


class KnownRepositories:
    """Repository ids by location. Without a writable file, nothing is remembered."""

    def __init__(self, file: Path | None) -> None:
        self._file = file

    def check(
        self, location: str, repository_id: str, named: Sequence[str] = (), expected: Sequence[str] = ()
    ) -> None:
        """Raise Refused if `location` holds another repository than before; otherwise remember its id.

        If `expected` ids are given, the repository must be one of them, whatever this machine remembers; a
        pod remembers nothing. `named` are the flags that select the repository, for the hint.
        """
        key = location_key(location)
        known = self.all()
        allowed = expected or [known.get(key, repository_id)]
        if repository_id not in allowed:
            raise Refused(
                f"the repository at {key} is {repository_id[:8]}, but it was {allowed[0][:8]} when last used",
                hint="check that the right volume is mounted and the URL is correct; if it is intended,"
                " this accepts the repository and forgets the former one: "
                + command_for(location, named, "init", "--force"),
                code="repository.changed",
            )
        if known.get(key) != repository_id:
            self._store(known | {key: repository_id})

    def require_new(self, location: str, named: Sequence[str] = ()) -> None:
        """Refuse to create a repository at a known location, because its volume may only be unmounted."""
        key = location_key(location)
        before = self.all().get(key)
        if before is not None:
            raise Refused(
                f"there is no repository at {key} any more, but {before[:8]} was there when last used",
                hint="check that the right volume is mounted; if it was removed on purpose: "
                + command_for(location, named, "init", "--force"),
                code="repository.gone",
            )

    def forget(self, location: str) -> None:
        """Forget which repository was at `location`, so that any repository is accepted there next time."""
        known = self.all()
        if known.pop(location_key(location), None) is not None:
            self._store(known)

    def witness(self, location: str) -> Witness | None:
        """Return the cached ids that identify the repository at `location`; None without a state file."""
        name = hashlib.sha256(os.fsencode(location_key(location))).hexdigest()
        return Witness(self._file.with_name("witnesses") / name) if self._file else None

    def all(self) -> dict[str, str]:
        """Return the repository id of every known location. Raise InvalidInput if the file is damaged."""
        if self._file is None:
            return {}
        # imported late, so that restic is opening the repository meanwhile
        from pydantic import TypeAdapter

        try:
            # pydantic's own parser rejects the escapes of a path that is not UTF-8
            return TypeAdapter(dict[str, str]).validate_python(json.loads(self._file.read_bytes()))
        except OSError:
            return {}
        except ValueError as error:
            raise InvalidInput(
                f"{self._file} is damaged, so it is not known whether this is the same repository",
                hint="check the mounts and URLs, then delete the file; the repository that is found next "
                "is accepted",
                code="state.damaged",
            ) from error

    def _store(self, known: dict[str, str]) -> None:
        try_write(self._file, json.dumps(known, indent=1, sort_keys=True).encode())


def location_key(location: str) -> str:
    """Return the key under which a location is remembered: an absolute path, or a URL without password."""
    path = local_path(location)
    return redact_location(location) if path is None else str(path.absolute())
