"""Ask the plugins how the store of a repository protects its files."""

from __future__ import annotations

from typing import TYPE_CHECKING

from hasteward.adapters.stores.address import is_s3

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward.ports.protection import StoreProtection
    from hasteward.ports.request import RepositoryRequest


def store_protections(run: Execution, request: RepositoryRequest, purpose: str) -> list[StoreProtection]:
    """Their answers. Any bucket may have locks and versions, so `purpose` is refused if nobody can ask it."""
    if is_s3(request.location):
        run.plugins.require("s3", purpose)
    return run.plugins.collect("store_protection", run=run, request=request)
