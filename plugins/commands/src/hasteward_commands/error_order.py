"""Keep the order of errors while restic opens the repository in the background."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING

from hasteward.domain.errors import HastewardError

if TYPE_CHECKING:
    from hasteward.ports.repository import Repository


@contextmanager
def repository_errors_first(
    repository: Repository | None, before: type[HastewardError] = HastewardError
) -> Iterator[None]:
    """If the block raises `before` and the repository does not open, raise the repository's error instead."""
    try:
        yield
    except before:
        if repository is not None:
            repository.open()
        raise
