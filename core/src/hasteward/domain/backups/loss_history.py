"""What a series of backups has shown about its parts: recent sizes, losses, and what recurs.

Each manifest carries the history on to the next backup, so that a short retention forgets nothing. Times are
seconds since 1970.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass, field, replace
from typing import Any, NamedTuple

from hasteward.domain.backups.sizes import BackupPart
from hasteward.domain.snapshots.lost_data import DataKind

#: Losses in this many backups in a row count as one, because a backup may meet a deletion half done.
RECENT_BACKUPS = 3
#: the parts that each list of the history holds at most
MAX_ROWS = 10_000
#: for this long, a size or a key counts as recent
RECENT_SECONDS = 14 * 86_400
#: for this long a loss is remembered, which is enough to learn a quarterly clean-up
MEMORY_SECONDS = 100 * 86_400
#: A loss repeats an earlier loss only if it is at most this many times as large.
_ORDINARY_GROWTH = 5
#: the checksum of no path
NOT_CUT = -1


class Copy(NamedTuple):
    """The backup that `run` has made at `time`, which has a part with this `size`."""

    size: int
    run: str
    time: int


class Peak(NamedTuple):
    """The recent size of a part that has been smaller `since` then, with the last backup that had about that.

    `is_falling` says that the part shrank in the last backup too.
    """

    copy: Copy
    since: int
    is_falling: bool


class Turnover(NamedTuple):
    """What is known about a table that has lost keys; see `queues`.

    `keys` is a sample of the keys of the `rows` that the table had at the time `since`. For `credit` more
    backups in which no key goes, the table is a queue. `purged` are the bytes that it lost when its keys
    were last replaced.
    """

    keys: frozenset[str]
    rows: int
    since: int
    credit: int = 0
    purged: int = 0


class AcceptedLoss(NamedTuple):
    """A person has accepted that a part, or a family of files, shrank from `size` to `left` bytes.

    `time` is when such a loss last occurred.
    """

    size: int
    left: int
    time: int


class MissingPart(NamedTuple):
    """What the `History` remembers of a lost part from backup to backup, until the part is back.

    The part was lost at the time `since`, `age` backups ago. `copy` is the backup from which to restore the
    part, and `left` are the bytes that the loss has left.

    `sample` is of the data that went. `gap` is the key of the open gap that names the part, and `was_alerted`
    stays set after that gap was accepted. `steps` counts the backups in which some of the same data has come
    back. `has_successor` says that the part may have been the first to go in a rotation. `cut_file` is
    the checksum of the path of a file or folder's largest file, `NOT_CUT` if all of it has gone, and None if
    that is unknown. `cut_head` is the checksum of how that file began, if that is known.
    """

    kind: DataKind
    copy: Copy
    left: int
    since: int
    sample: frozenset[str] = frozenset()
    age: int = 0
    gap: str = ""
    was_alerted: bool = False
    steps: int = 0
    has_successor: bool = False
    cut_file: int | None = None
    cut_head: int | None = None

    @property
    def is_pending(self) -> bool:
        """Whether the loss is recent and unreported, so that a further loss may raise an alert for both."""
        return self.age < RECENT_BACKUPS and not self.was_alerted


@dataclass(frozen=True, slots=True)
class History:
    """The history of a series, by part. From `regrown` to `new_databases`, a value is a time.

    `regrown` are the parts that have grown back by themselves since their last loss, and `recurring` those
    that were lost again afterwards. `thinned` are the families (members of like name) that have lost a
    member, and `arrivals` their new members that have not yet taken the place of another. `refills` are
    the bytes that a family has lost in a clean-up, and has then gained in new members.

    `regrown_sizes` has the largest size from which a part was lost and has grown back, and `cut_files` the
    `MissingPart.cut_file` of that loss. `replaced_sizes` has the size of a family's largest member that had a
    successor. `turnovers` and `accepted` are evidence for `expected_losses`.
    """

    peaks: Mapping[BackupPart, Peak] = field(default_factory=dict)
    missing: Mapping[BackupPart, MissingPart] = field(default_factory=dict)
    regrown: Mapping[BackupPart, int] = field(default_factory=dict)
    recurring: Mapping[BackupPart, int] = field(default_factory=dict)
    thinned: Mapping[BackupPart, int] = field(default_factory=dict)
    arrivals: Mapping[BackupPart, int] = field(default_factory=dict)
    new_databases: Mapping[BackupPart, int] = field(default_factory=dict)
    refills: Mapping[BackupPart, int] = field(default_factory=dict)
    regrown_sizes: Mapping[BackupPart, int] = field(default_factory=dict)
    replaced_sizes: Mapping[BackupPart, int] = field(default_factory=dict)
    cut_files: Mapping[BackupPart, int] = field(default_factory=dict)
    turnovers: Mapping[BackupPart, Turnover] = field(default_factory=dict)
    accepted: Mapping[BackupPart, AcceptedLoss] = field(default_factory=dict)

    def comes_and_goes(self, part: BackupPart, size: int) -> bool:
        """Return whether the part is known to shrink from such a size and to grow back."""
        return part in self.regrown_sizes and size <= _ORDINARY_GROWTH * self.regrown_sizes[part]

    def rotates(self, family: BackupPart, size: int) -> bool:
        """Return whether a member of such a size has had a successor in this family before."""
        return family in self.replaced_sizes and size <= _ORDINARY_GROWTH * self.replaced_sizes[family]

    def is_uneventful(self, run: str) -> bool:
        """Return whether the history says nothing that the sizes of the newest backup, by `run`, do not."""
        has_older_peak = any(peak.copy.run != run for peak in self.peaks.values())
        return not has_older_peak and replace(self, peaks={}) == History()

    def named_by(self, gap: str) -> dict[BackupPart, MissingPart]:
        """Return the missing parts of the gap with this key."""
        return {part: missing for part, missing in self.missing.items() if missing.gap == gap}

    def with_missing(self, missing: Mapping[BackupPart, MissingPart], *, gap: str) -> History:
        """Return the history in which an alert has reported these parts, under the key `gap` if any."""
        reported = {part: loss._replace(gap=gap, was_alerted=True) for part, loss in missing.items()}
        return replace(self, missing={**self.missing, **reported})

    def with_gaps(self, is_open: Callable[[BackupPart, str], bool]) -> History:
        """Return the history in which a part stays in its gap only if `is_open` holds for it and the key."""
        missing = {
            part: loss if is_open(part, loss.gap) else loss._replace(gap="")
            for part, loss in self.missing.items()
        }
        return replace(self, missing=missing)

    def without_pending(self, parts: Collection[BackupPart]) -> History:
        """Return the history in which the losses of these parts count towards no later alert."""
        settled = {
            part: self.missing[part]._replace(age=RECENT_BACKUPS) for part in self.missing.keys() & parts
        }
        return replace(self, missing={**self.missing, **settled})


#: the fields of `History` that have a number for each part
_NUMBERS = (
    "regrown",
    "recurring",
    "thinned",
    "arrivals",
    "new_databases",
    "refills",
    "regrown_sizes",
    "replaced_sizes",
    "cut_files",
)


def encode_history(history: History) -> dict[str, list[Any]]:
    """Return the history for a manifest. Each list has its most important rows first, so it can be cut."""
    peaks = sorted(history.peaks.items(), key=lambda item: -item[1].copy.size)
    missing = sorted(history.missing.items(), key=lambda item: (not item[1].gap, -item[1].copy.size))
    turnovers = sorted(history.turnovers.items(), key=lambda item: -item[1].credit)
    accepted = sorted(history.accepted.items(), key=lambda item: -item[1].size)
    lists: dict[str, list[Any]] = {
        "peaks": [[*part, *peak.copy, peak.since, peak.is_falling] for part, peak in peaks],
        "missing": [_encode_missing(part, loss) for part, loss in missing],
        "turnovers": [[*part, *rest, *sorted(keys)] for part, (keys, *rest) in turnovers],
        "accepted": [[*part, *loss] for part, loss in accepted],
    }
    for name in _NUMBERS:
        largest_first = sorted(getattr(history, name).items(), key=lambda item: -item[1])
        lists[name] = [[*part, number] for part, number in largest_first]
    return {name: rows[:MAX_ROWS] for name, rows in lists.items() if rows}


def _encode_missing(part: BackupPart, loss: MissingPart) -> list[Any]:
    sample = " ".join(sorted(loss.sample))
    state = (loss.age, loss.gap, loss.was_alerted, loss.steps, loss.has_successor)
    cut = (loss.cut_file, loss.cut_head)
    return [*part, loss.kind, *loss.copy, loss.left, loss.since, sample, *state, *cut]


def decode_history(lists: Mapping[str, list[Any]] | None) -> History | None:
    """Reverse `encode_history`. Return None if a manifest has no history that this release understands."""
    if lists is None:
        return None
    try:
        peaks = {
            BackupPart(container, member): Peak(Copy(size, run, time), since, is_falling)
            for container, member, size, run, time, since, is_falling in lists.get("peaks", ())
        }
        missing = dict(map(_decode_missing, lists.get("missing", ())))
        turnovers = {
            BackupPart(container, member): Turnover(frozenset(keys), rows, since, credit, purged)
            for container, member, rows, since, credit, purged, *keys in lists.get("turnovers", ())
        }
        accepted = {
            BackupPart(container, member): AcceptedLoss(size, left, time)
            for container, member, size, left, time in lists.get("accepted", ())
        }
        numbers = {
            name: {BackupPart(container, member): number for container, member, number in lists.get(name, ())}
            for name in _NUMBERS
        }
    except TypeError, ValueError:
        return None
    return History(peaks, missing, turnovers=turnovers, accepted=accepted, **numbers)


def _decode_missing(row: list[Any]) -> tuple[BackupPart, MissingPart]:
    container, member, kind, size, run, time, left, since, sample, *state = row
    copy = Copy(size, run, time)
    loss = MissingPart(DataKind(kind), copy, left, since, frozenset(sample.split()), *state)
    return BackupPart(container, member), loss
