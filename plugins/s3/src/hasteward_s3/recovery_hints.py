"""Suggest ``hasteward recover`` if a missing repository still exists in its bucket's file versions."""

from __future__ import annotations

import contextlib
from datetime import datetime
from typing import TYPE_CHECKING

from hasteward.adapters.location import command_for
from hasteward.domain.errors import HastewardError
from hasteward.domain.suggestion import Hint
from hasteward_restic.stores.address import is_s3
from hasteward_s3.rules import time_before_loss

if TYPE_CHECKING:
    from hasteward.ports.request import RepositoryRequest


def missing_repository_hint(request: RepositoryRequest) -> str:
    """Return a hint with the command that recovers a deleted or replaced repository; "" if none is known."""
    if not is_s3(request.location):
        return ""
    # a hint must not replace the error that it is for
    with contextlib.suppress(HastewardError, ModuleNotFoundError):
        from hasteward_s3.bucket import Bucket

        bucket = Bucket(request.location, request.credentials, request.files)
        config = f"{bucket.prefix}config"
        # List only the versions of ``config`` first. That is cheap, and most locations never had a
        # repository.
        if time_before_loss(bucket.versions("config"), config) is not None:
            when = time_before_loss((file for file in bucket.versions() if not bucket.is_lock(file)), config)
            return recover_hint(request, when) if when else ""
    return ""


def recover_hint(request: RepositoryRequest, when: datetime) -> str:
    """Return a hint with the ``recover`` command that restores the repository as it was at `when`."""
    time = when.replace(tzinfo=None).isoformat(timespec="milliseconds" if when.microsecond else "seconds")
    command = command_for(request.location, request.words, "recover", "--to", time)
    return Hint("the bucket still has the earlier files, which its administrator can restore: ", command)
