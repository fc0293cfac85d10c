"""What restores have left at their target."""

from __future__ import annotations

from collections.abc import Collection, Iterable
from dataclasses import dataclass, field
from enum import StrEnum

from hasteward.domain.errors import Refused


class KeptKind(StrEnum):
    """Why it is there, and so what ``hasteward discard`` does with it."""

    #: was live until a restore or an undo replaced it
    REPLACED = "replaced"
    #: partly loaded under a name of ours, by a restore that has not ended
    LEFTOVER = "leftover"
    #: the same under a user's name. It is the user's, so only its mark can be discarded
    INCOMPLETE = "incomplete"


@dataclass(frozen=True, slots=True)
class KeptData:
    """A database, table or folder that a restore has left. `name` is unique in its target.

    `of` says whose data it is (``database shop``). `run` and `job` are those of the run that left it, "" if
    they are not known. `size` is in bytes, None if it could not be measured.
    """

    name: str
    of: str
    run: str
    job: str
    kind: KeptKind = KeptKind.REPLACED
    size: int | None = field(default=None, compare=False)


def require_listed(chosen: Iterable[KeptData], listed: Collection[KeptData]) -> None:
    """Raise Refused unless all that a plan has `chosen` is still `listed` as it was."""
    for data in chosen:
        if data not in listed:
            raise Refused(
                f"{data.name} has changed since this plan was made; nothing was discarded",
                hint="run the same command again, and read its new plan",
                code="plan.outdated",
            )
