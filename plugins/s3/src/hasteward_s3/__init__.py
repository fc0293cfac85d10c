"""Object locks and file versions of repositories in S3."""

from __future__ import annotations

from typing import TYPE_CHECKING

from hasteward.hookspecs import CommandSpec, hookimpl

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward.ports.request import RepositoryRequest
    from hasteward_commands.protection_port import StoreProtection


@hookimpl
def commands() -> tuple[CommandSpec, ...]:
    """Register the command ``recover``."""
    return (
        CommandSpec(
            "recover",
            "Undelete a repository's files in a versioned S3 bucket. For a database, see `restore`.",
            f"{__name__}.command:COMMAND",
            observed=True,
            section="Repositories",
        ),
    )


@hookimpl
def repository_missing(request: RepositoryRequest) -> str:
    """Return a hint on recovering a missing repository from its bucket's file versions, or ""."""
    from hasteward_s3.recovery_hints import missing_repository_hint

    return missing_repository_hint(request)


@hookimpl
def store_protection(run: Execution, request: RepositoryRequest) -> StoreProtection | None:
    """Return the handler of object locks for a repository in S3, or None for any other store."""
    from hasteward_restic.stores.address import is_s3

    if not is_s3(request.location):
        return None
    # imports botocore, so that its absence stops a prune before it removes anything
    from hasteward_s3.object_locks import ObjectLocks

    return ObjectLocks(run, request)
