"""A repository that lasts for one run."""

from __future__ import annotations

import secrets
from collections.abc import Iterator
from contextlib import closing, contextmanager
from typing import TYPE_CHECKING

from hasteward.app.world import forget
from hasteward.ports.request import PasswordText, RepositoryRequest
from hasteward_kit.scratch.folder import scratch_folder

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward.ports.context import EngineContext
    from hasteward.ports.repository import Repository


@contextmanager
def temporary_repository(run: Execution, context: EngineContext) -> Iterator[Repository]:
    """Yield a new repository in a scratch folder of this machine. Nobody learns its password."""
    with scratch_folder(context, "", 0, as_root=True) as location:
        request = RepositoryRequest(f"{location.folder}/repository", PasswordText(secrets.token_hex(32)), {})
        password = run.secret(request.password, request.access)
        try:
            with closing(run.world.repository(request, password)) as repository:
                repository.init()
                yield repository
        finally:
            forget(request.location)
