"""Ask the plugins how the store of a repository protects its files."""

from __future__ import annotations

from typing import TYPE_CHECKING

from hasteward_restic.stores.address import is_s3

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward.ports.request import RepositoryRequest
    from hasteward_commands.protection_port import StoreProtection


def store_protections(run: Execution, request: RepositoryRequest, purpose: str) -> list[StoreProtection]:
    """Ask the plugins how the repository's store protects its files.

    Any S3 bucket may have object locks and versions, so the operation that `purpose` names is refused if the
    s3 plugin is not available to check.
    """
    if is_s3(request.location):
        run.plugins.require("s3", purpose)
    return run.plugins.collect("store_protection", run=run, request=request)
