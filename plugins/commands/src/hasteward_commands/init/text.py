"""The text output of `init`."""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING

from hasteward.cli.common_text import dry_run
from hasteward.cli.paint import Paint

if TYPE_CHECKING:
    from hasteward_commands.init.request import InitData


def init(data: InitData, paint: Paint) -> Iterable[str]:
    """Yield the repository's location and id with a reminder about the password, or the plan of a dry run."""
    if data.dry_run:
        yield from dry_run(data.plan, paint)
        return
    yield f"{paint.good('Repository accepted' if data.accepted else 'Repository created')} at {data.location}"
    yield f"  id  {data.id}"
    yield "Keep the password somewhere else too: without it nothing in the repository can be read."
