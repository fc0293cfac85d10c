"""Judge whether a server has survived a loss, so that it must not be restored.

That takes evidence of two things: it is the server that was saved, and it has the saved data.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import datetime
from enum import StrEnum
from typing import NamedTuple

from hasteward.domain.hosts.machine import is_of_machine
from hasteward.domain.moment import format_moment
from hasteward.domain.option import Value
from hasteward.domain.reading import Known, Reading, why_not
from hasteward.domain.snapshots.identity import Identity, IdentityMatch, match_identity
from hasteward.domain.snapshots.lost_data import DataKind, LostData
from hasteward.domain.snapshots.relation import (
    DataState,
    Relation,
    has_reached,
    may_contain,
    may_lack_commits,
    relate,
)
from hasteward.domain.units import some_of


@dataclass(frozen=True, slots=True)
class LiveData:
    """The result of the hook `compare_live`.

    `is_empty` means that there is no user data at all. `missing` names what only the backup has, such as
    ``database shop``. If other databases or directories lack nothing, `restore` has the settings with
    which ``hasteward restore`` leaves those alone. An engine without identifiers must know that they are
    the original's.

    `is_original` is for data that `identify` has no identifier for. It means that the data itself is proven
    to be what was saved, or to descend from it. `emptied` names small tables that have lost all their rows,
    as a queue does every day.

    `losses` are the databases, tables, collections and files that have gone or shrunk, and can be restored
    by themselves. They are not repeated in `missing`. Core leaves out those that are ordinary, and for that
    needs the sizes of the `new_files` by their paths. A database that has no rows left is a loss beside its
    tables.
    """

    is_empty: bool
    missing: tuple[str, ...] = ()
    restore: Mapping[str, Value] = field(default_factory=dict)
    is_original: bool = False
    emptied: tuple[str, ...] = ()
    losses: tuple[LostData, ...] = ()
    new_files: Mapping[str, int] = field(default_factory=dict)

    @property
    def lacks(self) -> tuple[str, ...]:
        """All that only the backup has, in words."""
        return (*self.missing, *map(_in_words, self.losses))


def _in_words(loss: LostData) -> str:
    name = f"{loss.container}.{loss.name}" if loss.name else loss.container
    label = loss.name if loss.kind == DataKind.FILE else f"{loss.kind} {name}"
    if loss.after is None:
        return label
    return f"most of {label}" if loss.after else f"the data of {label}"


class Fate(StrEnum):
    """What a loss has done to a server."""

    SURVIVED = "survived"
    EMPTY = "empty"
    #: it has data, but may lack saved data
    DOUBTFUL = "doubtful"
    #: it could not be looked at
    UNREAD = "unread"


class Survival(NamedTuple):
    """A server's fate, with the reason as a clause. `is_original` means that it is the saved server."""

    fate: Fate
    reason: str
    is_original: bool = False


def judge_survival(
    saved: DataState, live: Identity, data: Reading[LiveData], *, is_in_log: bool | None = None
) -> Survival:
    """Compare a `live` server with the newest state that was `saved`. `data` compares it with the backup.

    `is_in_log` is whether the server's log proves that it has the saved commits, or that it lacks some; None
    if it does not tell.
    """
    if not isinstance(data, Known):
        return Survival(Fate.UNREAD, why_not(data))
    found = data.value
    is_original = found.is_original or bool(is_in_log) or is_saved_server(saved, live)
    if found.is_empty and (found.lacks or not is_original):
        return Survival(Fate.EMPTY, "it is empty", is_original)
    lacks = f"lacks {some_of(found.lacks)}" if found.lacks else ""
    if not is_original:
        is_other = match_identity(live.identifiers, saved.identifiers) is IdentityMatch.OTHER
        whose = "is another server" if is_other else "is not known to be the original"
        return Survival(Fate.DOUBTFUL, f"it has data, but {' and '.join(filter(None, (whose, lacks)))}")
    if not lacks and _has_gone_back(saved, live, is_in_log=is_in_log):
        lacks = "may lack saved changes"
    if lacks:
        return Survival(Fate.DOUBTFUL, f"it is the original, but {lacks}", is_original=True)
    return Survival(Fate.SURVIVED, "it has its data", is_original=True)


def may_restore_part(saved: DataState, live: Identity | None, *, is_in_log: bool | None = None) -> bool:
    """Return whether a restore may leave alone the part of a server that seems to have survived.

    Equal names are no evidence of that: an installer may have made them, or they may have older data. An
    engine without identifiers (`live` is None) answers for that itself.
    """
    if live is None or is_in_log:
        return True
    return is_saved_server(saved, live) and not _has_gone_back(saved, live, is_in_log=is_in_log)


def may_be_older_copy(saved: DataState, live: Identity, *, is_in_log: bool | None = None) -> bool:
    """Return whether only a survivor's own numbers say that it has the saved commits.

    A server that was put back to older files issues them again, and soon passes the saved ones.
    """
    is_proven = is_in_log or relate(saved, DataState.of_server(live)) is Relation.CONTINUES
    return saved.position is not None and not is_proven


def _has_gone_back(saved: DataState, live: Identity, *, is_in_log: bool | None) -> bool:
    state = DataState.of_server(live)
    if is_in_log is not None:
        return not (is_in_log or saved.name in state.has)
    return may_lack_commits(state, of=saved)


def is_saved_server(saved: DataState, live: Identity) -> bool:
    """Return whether an identifier, or a server that has not restarted, shows whose state was `saved`."""
    if is_of_machine(live.identifiers):
        return False  # A machine keeps its identifiers when its directories are lost.
    match = match_identity(live.identifiers, saved.identifiers)
    return match is IdentityMatch.SAME or (bool(saved.boot) and saved.boot == live.boot)


def newer_data_note(saved: DataState, live: Identity | None, time: datetime) -> str:
    """Return the line for a plan that takes the original server back to the data of `time`; else "".

    `saved` is the state that is restored.
    """
    if live is None or live.empty or not is_saved_server(saved, live):
        return ""
    state = DataState.of_server(live)
    if may_contain(saved, state):
        return ""
    has = "has been written to" if has_reached(state, saved) else "may have changed"
    since = format_moment(time)
    return f"the target is the original server, and {has} since {since}: any newer data is replaced too"
