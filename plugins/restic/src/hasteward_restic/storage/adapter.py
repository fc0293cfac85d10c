"""restic behind the port `Storage`."""

from __future__ import annotations

import os
from collections.abc import Mapping
from functools import partial
from typing import TYPE_CHECKING, cast

from hasteward.adapters.location import require_mount
from hasteward_restic.known_repositories import KnownRepositories, default_state_file
from hasteward_restic.password import Password
from hasteward_restic.pinned_repository import PinnedRepository
from hasteward_restic.program import find_program
from hasteward_restic.repository import ResticRepository

if TYPE_CHECKING:
    from hasteward.ports.repository import Repository
    from hasteward.ports.request import RepositoryRequest
    from hasteward.ports.storage import Secret


class ResticStorage:
    """Implements `hasteward.ports.storage.Storage`."""

    def repository(self, request: RepositoryRequest, secret: Secret) -> Repository:
        """Create the adapter for a restic repository, pinned to the id last seen at its location."""
        if request.require_mount:
            require_mount(request.location)
        known = known_repositories()
        repository = ResticRepository(
            request.location,
            Password(lambda: secret.value, secret.source, exact=secret.exact),
            find_program(),
            credentials=request.credentials,
            patience=request.stall_seconds,
            named=request.words,
            options=request.options,
            files=request.files,
            witness=known.witness(request.location),
            needed=request.needed,
            retry_lock=request.retry_lock,
        )
        check = partial(known.check, named=request.words, expected=request.expected_ids)
        require_new = partial(known.require_new, named=request.words)
        return cast("Repository", PinnedRepository(repository, request.location, check, require_new))

    def require_separate_credentials(self, first: str, second: str, environment: Mapping[str, str]) -> None:
        """Refuse two different servers that would both receive the credentials in `environment`."""
        from hasteward_restic.pair import require_separate_credentials

        require_separate_credentials(first, second, environment)

    def forget(self, location: str) -> None:
        """Forget the id that is pinned for `location`."""
        known_repositories().forget(location)

    def known(self) -> Mapping[str, str]:
        """Return the ids of the repositories that this machine has used, by location."""
        return known_repositories().all()


def known_repositories() -> KnownRepositories:
    """Return the record of the repositories that this machine has used."""
    return KnownRepositories(default_state_file(os.environ))
