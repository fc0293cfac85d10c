"""Compare the sizes of a new backup with those before it: what was lost, and whether such a loss recurs.

A part is lost if it has gone, or has less than half of its recent size. Whether that raises an alert is
decided in `loss_alerts`.

A comparison finds a `SizeLoss`, which decides the pins. The history then remembers a `MissingPart` until the
data is back, which decides the alerts. Gaps and results name either as `LostData`.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Container, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from typing import NamedTuple

from hasteward.domain.backups.expected_losses import ExpectedLosses
from hasteward.domain.backups.loss_history import (
    MEMORY_SECONDS,
    NOT_CUT,
    RECENT_BACKUPS,
    RECENT_SECONDS,
    Copy,
    History,
    MissingPart,
    Peak,
)
from hasteward.domain.backups.queues import is_queue, keys_of, next_turnovers
from hasteward.domain.backups.size_check import NOISE_BYTES, has_shrunk
from hasteward.domain.backups.sizes import WHOLE, BackupPart, Sizes
from hasteward.domain.backups.successors import (
    family_of,
    match_successors,
    moved_tables,
    out_of_sequence,
    replaced_files,
)
from hasteward.domain.snapshots.lost_data import DataKind

#: a database that is dropped within this time was a copy or a test
_SHORT_LIFE_SECONDS = 14 * 86_400
#: a part still has "that size" while it has this share of it
_SAME_SIZE = 0.9
#: A loss of up to this many bytes of rows is trivial. It is less than `NOISE_BYTES`, because rows are dense.
TRIVIAL_ROWS_BYTES = 1024
TABLE_KINDS = frozenset({DataKind.TABLE, DataKind.COLLECTION})


class Backup(NamedTuple):
    """One side of a comparison. `time` is in seconds since 1970; `is_empty` means that there was no data."""

    sizes: Sizes
    run: str
    time: int
    is_empty: bool = False


@dataclass(frozen=True, slots=True)
class SizeLoss:
    """What one `Comparison` finds: a part that has less than half of its recent size left. It is not stored.

    `after` is None if the part has gone. `copies` are the backups to keep: the last that had the part at its
    recent size, and the previous backup if most of the part went since then. `copy_to_restore` is one of
    them.

    The part `is_in_rotation` if a member of like name and size has taken its place, and their names fit a
    rotation. The loss `recurs` if that has happened before, or if the part had grown back after a loss of
    like size. These two decide the pins.

    The part `is_succeeded` if it is a table whose rows have moved or a file that was replaced, so that nobody
    expects it back. It keeps its backup all the same. For `is_emptied`, see `Comparison.is_emptied`.
    """

    part: BackupPart
    kind: DataKind
    after: int | None
    copies: tuple[Copy, ...]
    copy_to_restore: Copy
    recurs: bool = False
    is_in_rotation: bool = False
    is_succeeded: bool = False
    is_emptied: bool = False

    @property
    def lost(self) -> int:
        """The bytes that are missing."""
        return self.copies[0].size - (self.after or 0)


def without_trivial(losses: Sequence[SizeLoss]) -> list[SizeLoss]:
    """Return the losses, which are largest first, without as many of the smallest as are trivial together.

    An emptied table or single file is never trivial.
    """
    remaining = [loss for loss in losses if not loss.is_emptied]
    dropped: Counter[bool] = Counter()
    while remaining:
        dropped[remaining[-1].kind in TABLE_KINDS] += remaining[-1].lost
        if dropped.total() > NOISE_BYTES or dropped[True] > TRIVIAL_ROWS_BYTES:
            break
        remaining.pop()
    parts = {loss.part for loss in remaining}
    return [loss for loss in losses if loss.is_emptied or loss.part in parts]


class Comparison:
    """The comparison of the `new` backup with the `last`, whose history is `known`."""

    def __init__(self, last: Backup, new: Backup, known: History) -> None:
        self.last = last
        self.new = new
        self.known = known
        self.before = last.sizes
        self.after = new.sizes

    @cached_property
    def leaves(self) -> list[BackupPart]:
        """The parts of the last backup that are compared by themselves, and not by their members."""
        before, after = self.before, self.after
        members = [part for part in before.by_part if part.member and after.measures(part)]
        containers = [part for part in before.containers if not self.has_members(part)]
        return [*members, *containers] if before.containers else [WHOLE]

    def has_members(self, container: BackupPart) -> bool:
        """Return whether the members of a database or path can be compared."""
        name = container.container
        return name in self.before.member_kinds and self.after.measures(BackupPart(name, "any"))

    def recent(self, part: BackupPart) -> Copy:
        """Return the recent size of a part, with the last backup that had it at about that size."""
        peak = self.known.peaks.get(part)
        return peak.copy if peak else self._last_copy(part)

    def is_expected(self, part: BackupPart) -> bool:
        """Return whether there is evidence that the part shrinks as a matter of course."""
        return self._expected.has(part, self.recent(part).size)

    @cached_property
    def _expected(self) -> ExpectedLosses:
        return ExpectedLosses(self.before, self.after, self.known, self.new.time)

    def is_emptied(self, part: BackupPart) -> bool:
        """Return whether the part is a table of which no row is left, although a few may have been added.

        A file that the user has named as a path counts too, if no byte is left: a key is small, but precious.
        """
        if not self.before.size(part):
            return False
        if self.before.kind(part) is DataKind.PATH and self.after.by_part.get(part) == 0:
            return not any(other.member for other in self.before.by_part if other.owner == part)
        if self.before.kind(part) not in TABLE_KINDS:
            return False
        new = keys_of(part, self.after)
        old = keys_of(part, self.before)
        if old is None or new is None:
            return not self.after.size(part)
        return new.gone_from(old) == new.checksums

    @property
    def refilled_tables(self) -> list[BackupPart]:
        """The tables that are no queues, and have lost all of their rows although they have not shrunk."""
        tables = []
        for table in sorted(self.before.keys.keys() - set(self._shrunk)):
            size = self.before.size(table)
            old = keys_of(table, self.before)
            new = keys_of(table, self.after)
            is_refilled = old and new and not old.checksums & new.checksums and old.are_replaced_by(new)
            if (
                is_refilled
                and size > TRIVIAL_ROWS_BYTES
                and not is_queue(table, size, self.known, self.new.time)
            ):
                tables.append(table)
        return tables

    def _comes_and_goes(self, part: BackupPart) -> bool:
        """Return whether the part is known to lose as much as it has, or has just lost, and to grow back."""
        loss = self.known.missing.get(part)
        just_lost = loss.copy.size if loss and loss.is_pending else 0
        return self.known.comes_and_goes(part, max(self.recent(part).size, just_lost))

    def was_short_lived(self, part: BackupPart) -> bool:
        """Return whether the part has gone with a database that had only just been added."""
        return part.owner in self.known.new_databases and part.owner not in self.after.by_part

    def _last_copy(self, part: BackupPart) -> Copy:
        return Copy(self.before.size(part), self.last.run, self.last.time)

    @cached_property
    def _shrunk(self) -> list[BackupPart]:
        """The leaves that have less than half of their recent size."""
        return [part for part in self.leaves if has_shrunk(self.after.size(part), self.recent(part).size)]

    @cached_property
    def _gone(self) -> dict[BackupPart, int]:
        """The sizes of the members that have gone from a database or path that still exists."""
        gone = (part for part in self._shrunk if part.member and part not in self.after.by_part)
        return {part: self.before.size(part) for part in gone if part.owner in self.after.by_part}

    @cached_property
    def heirs(self) -> dict[BackupPart, BackupPart]:
        """For each table whose rows have moved, with or without a change of columns, where they are now."""
        return moved_tables(self._shrunk, self.before, self.after)

    @cached_property
    def _replaced_files(self) -> set[BackupPart]:
        """The files and folders in whose place the new backup has as many of like size."""
        gone = {part: size for part, size in self._gone.items() if self.before.kind(part) is DataKind.FILE}
        new = {part: self.after.size(part) for part in self._arrivals if part not in self.before.by_part}
        return replaced_files(gone, new)

    @cached_property
    def _arrivals(self) -> dict[BackupPart, int]:
        """When each member was first seen that is new, and has not yet taken the place of another."""
        arrivals = {part: time for part, time in self.known.arrivals.items() if part in self.after.by_part}
        for part in self.after.by_part:
            if part.member and part not in self.before.by_part and part not in self.known.missing:
                arrivals[part] = self.new.time
        return arrivals

    @cached_property
    def _successors(self) -> dict[BackupPart, BackupPart]:
        """The new member of like name and size, for each member that has gone and has one."""
        return match_successors(self._gone, {part: self.after.size(part) for part in self._arrivals})

    @cached_property
    def _replaced(self) -> set[BackupPart]:
        """The members that have a successor like others before them, or went in a clean-up of usual size."""
        replaced = {
            part for part in self._successors if self.known.rotates(family_of(part), self._gone[part])
        }
        if not self.known.refills:
            return replaced
        families = {part: family_of(part) for part in self._gone if part not in replaced}
        cleaned: Counter[BackupPart] = Counter()
        for part, family in families.items():
            cleaned[family] += self._gone[part]
        usual = {family for family, size in self.known.refills.items() if cleaned[family] <= 1.5 * size}
        return replaced | {part for part, family in families.items() if family in usual}

    @cached_property
    def _in_rotation(self) -> set[BackupPart]:
        """The members that are replaced or have a successor, and whose names fit a rotation."""
        members = self._replaced | self._successors.keys()
        unordered = out_of_sequence(self._gone, self.after.by_part) if members else set()
        return {part for part in members if family_of(part) not in unordered}

    @cached_property
    def losses(self) -> list[SizeLoss]:
        """What the new backup has lost, the largest loss first.

        A database, a path or the whole backup is among them if it has gone, or if the losses inside it do
        not explain its shrinking.
        """
        losses = [self._loss(part) for part in self._shrunk]
        explained: Counter[BackupPart] = Counter()
        for part in self._shrunk:
            explained[part.owner] += self.before.size(part)
        for container in self.before.containers:
            if self.has_members(container) and self._has_unexplained_loss(container, explained[container]):
                losses.append(self._loss(container))
                explained[container] = self.before.size(container)
        if self.before.containers and self._has_unexplained_loss(WHOLE, explained.total()):
            losses.append(self._loss(WHOLE))
        return sorted(losses, key=lambda loss: (-loss.lost, loss.part))

    def _has_unexplained_loss(self, part: BackupPart, explained: int) -> bool:
        """Return whether `part` has gone, or halved even without the bytes `explained` by its members."""
        if part not in self.after.by_part:
            return True
        rest = self.before.size(part) - explained
        # The definitions of a few dropped tables are no loss of their own.
        is_noise = explained > 0 and rest - self.after.size(part) <= NOISE_BYTES
        return has_shrunk(self.after.size(part), rest) and not is_noise

    def _loss(self, part: BackupPart) -> SizeLoss:
        recent = self.recent(part)
        last = self._last_copy(part)
        copies: tuple[Copy, ...] = (recent,)
        copy_to_restore = recent
        if recent.run != last.run and has_shrunk(self.after.size(part), last.size):
            copies = (recent, last)
            # The last backup has newer data. It is the worse copy only if it met the deletion half done.
            copy_to_restore = recent if self.known.peaks[part].is_falling else last
        is_in_rotation = part in self._in_rotation
        has_regrown = part in self.known.regrown and self._comes_and_goes(part)
        return SizeLoss(
            part,
            self.before.kind(part),
            self.after.by_part.get(part),
            copies,
            copy_to_restore,
            recurs=(is_in_rotation and part in self._replaced) or has_regrown,
            is_in_rotation=is_in_rotation,
            is_succeeded=part in self.heirs or part in self._replaced_files,
            is_emptied=self.is_emptied(part),
        )

    @property
    def is_trivial(self) -> bool:
        """Whether so little was lost that no backup is kept for it."""
        for level in ([WHOLE], self.before.containers):
            halved = [part for part in level if has_shrunk(self.after.size(part), self.before.size(part))]
            if sum(self.before.size(part) - self.after.size(part) for part in halved) > NOISE_BYTES:
                return False
        return not without_trivial(self.losses)

    @cached_property
    def history(self) -> History:
        """The history that the new backup carries on."""
        known = self.known
        now = self.new.time
        lost = {loss.part for loss in self.losses}
        regrown = {part: time for part, time in known.regrown.items() if part not in lost}
        regrown_sizes = Counter(known.regrown_sizes)
        cut_files = dict(known.cut_files)
        missing = {}
        restored = set()
        for part, loss in known.missing.items():
            if not self._is_back(part, loss):
                missing[part] = self._aged(part, loss)
            elif self._was_restored(part, loss):
                restored.add(part)
            else:
                regrown[part] = now
                regrown_sizes[part] = max(regrown_sizes[part], loss.copy.size)
                if loss.cut_file is not None:
                    cut_files[part] = loss.cut_file
        refills: Counter[BackupPart] = Counter()
        for part in self._late_successors(missing):
            refills[family_of(part)] += missing[part].copy.size
            missing[part] = missing[part]._replace(has_successor=True)
        rotating = {*refills, *map(family_of, self._replaced & self._in_rotation)}
        missing = {part: loss for part, loss in missing.items() if self._is_missed(part, loss, rotating)}
        regrown = self._remembered(regrown)
        lost_again = filter(self._comes_and_goes, lost)
        recurring = self._remembered({**known.recurring, **dict.fromkeys(lost_again, now)})
        thinned = self._remembered({**known.thinned, **{family_of(part): now for part in self._gone}})
        heirs = set(self.heirs.values())
        regrowing = (*regrown, *recurring)
        return History(
            peaks=self._peaks(lost),
            missing=self._with_new_losses(missing),
            regrown=regrown,
            recurring=recurring,
            thinned=thinned,
            arrivals=self._remembered(self._waiting_arrivals(thinned)),
            new_databases=self._new_databases(),
            refills={
                family: size for family, size in {**known.refills, **refills}.items() if family in thinned
            },
            regrown_sizes={part: regrown_sizes[part] for part in regrowing},
            replaced_sizes=self._replaced_sizes(thinned),
            cut_files={part: cut_files[part] for part in regrowing if part in cut_files},
            turnovers=next_turnovers(self.before, self.after, known, now, heirs=heirs, restored=restored),
            accepted=self._expected.next_accepted(repeated=filter(self.is_expected, lost), restored=restored),
        )

    def _is_missed(self, part: BackupPart, loss: MissingPart, rotating: Container[BackupPart]) -> bool:
        """Return whether a missing part stays in the history. `rotating` are the families in a rotation."""
        if loss.gap:
            return True
        has_rotated = loss.has_successor and family_of(part) in rotating and not loss.was_alerted
        return self._remembers(loss.since) and not has_rotated

    def _replaced_sizes(self, thinned: Mapping[BackupPart, int]) -> dict[BackupPart, int]:
        """Return the size of the largest member that has had a successor, for each `thinned` family."""
        sizes = Counter(self.known.replaced_sizes)
        for part in self._successors:
            family = family_of(part)
            sizes[family] = max(sizes[family], self._gone[part])
        return {family: size for family, size in sizes.items() if family in thinned}

    def _remembers(self, time: int) -> bool:
        return self.new.time - time <= MEMORY_SECONDS

    def _remembered(self, times: Mapping[BackupPart, int]) -> dict[BackupPart, int]:
        return {part: time for part, time in times.items() if self._remembers(time)}

    def _aged(self, part: BackupPart, loss: MissingPart) -> MissingPart:
        """Return the record of a part that is still missing, one backup later."""
        has_grown = self.after.size(part) > self.before.size(part)
        is_step = has_grown and bool(loss.sample & self.after.sample(part))
        return loss._replace(age=min(loss.age + 1, RECENT_BACKUPS), steps=loss.steps + is_step)

    def _is_back(self, part: BackupPart, loss: MissingPart) -> bool:
        """Return whether a missing part was restored, or has grown back to half of its size."""
        size = self.after.size(part)
        if loss.sample & self.after.sample(part):
            return size >= _SAME_SIZE * loss.copy.size  # otherwise only some of it was restored
        # A part that has lost just over half is not back after a few more rows.
        has_grown = size > loss.left and size >= 1.5 * loss.left
        return has_grown and not has_shrunk(size, loss.copy.size)

    def _was_restored(self, part: BackupPart, loss: MissingPart) -> bool:
        """Return whether a part that is back has its old data again, as opposed to new data.

        The samples show that. Where they do not, a restore is assumed if the lost bytes came back at once.
        After an alert, another sample proves no new data, as a new column or a later write changes it too.
        """
        if self._begins_anew(part, loss):
            return False
        sample = self.after.sample(part)
        if loss.sample & sample:
            # A restore may span two backups. Data that takes longer is written anew, though it looks alike.
            return loss.steps <= 1
        if part in self.known.accepted or self.known.comes_and_goes(part, loss.copy.size):
            return False
        gained = self.after.size(part) - self.before.size(part)
        lost = loss.copy.size - loss.left
        is_assumed = loss.was_alerted or (bool(sample) and not self._has_other_data(part, loss))
        # A table gains bytes with each new column. A file that is far larger has been written anew.
        may_be_larger = loss.was_alerted and loss.kind in TABLE_KINDS
        return is_assumed and gained >= 0.8 * lost and (may_be_larger or gained <= 1.25 * loss.copy.size)

    def _begins_anew(self, part: BackupPart, loss: MissingPart) -> bool:
        """Return whether the file that was cut begins otherwise than it did, as a log does."""
        file = self.after.largest_files.get(part)
        if file is None or file.head is None or loss.cut_head is None:
            return False
        return file.path == loss.cut_file and file.head != loss.cut_head

    def _has_other_data(self, part: BackupPart, loss: MissingPart) -> bool:
        """Return whether the sample of a part has changed, and to another than that of the lost data."""
        sample = self.after.sample(part)
        has_changed = bool(sample) and sample != self.before.sample(part)
        return has_changed and bool(loss.sample) and not loss.sample & sample

    def _late_successors(self, missing: Mapping[BackupPart, MissingPart]) -> list[BackupPart]:
        """Return the `missing` members whose place a later member has taken, as after a weekly clean-up."""
        gone = {
            part: loss.copy.size
            for part, loss in missing.items()
            if part.member and part not in self.after.by_part and not loss.has_successor
        }
        taken = set(self._successors.values())
        arrivals = {part: self.after.size(part) for part in self._arrivals if part not in taken}
        successors = match_successors(gone, arrivals)
        # The arrivals wait for the next clean-up, so they count here only when there are enough for all.
        incomplete = {family_of(part) for part in gone if part not in successors}
        excluded = incomplete | out_of_sequence(successors, self.after.by_part)
        return [part for part in successors if family_of(part) not in excluded]

    def _with_new_losses(self, missing: Mapping[BackupPart, MissingPart]) -> dict[BackupPart, MissingPart]:
        """Add the new losses to the parts that are still `missing`."""
        result = dict(missing)
        for loss in self.losses:
            part = loss.part
            earlier = missing.get(part)
            continues = earlier and (
                earlier.gap or (earlier.is_pending and earlier.copy.size > loss.copy_to_restore.size)
            )
            has_made_way = loss.is_succeeded and loss.after is None
            # Nobody expects a short-lived database back, so the next one of its name is new too.
            if continues or has_made_way or self.was_short_lived(part):
                continue
            result[part] = MissingPart(
                loss.kind,
                loss.copy_to_restore,
                left=loss.after or 0,
                since=self.new.time,
                sample=self.before.sample(part) - self.after.sample(part),
                # Moved rows and expected losses count towards no later alert.
                age=RECENT_BACKUPS if loss.is_succeeded or self.is_expected(part) else 0,
                has_successor=loss.is_in_rotation,
                cut_file=self._cut_file(part),
                cut_head=file.head if (file := self.before.largest_files.get(part)) else None,
            )
        return result

    def _cut_file(self, part: BackupPart) -> int | None:
        """Return the `MissingPart.cut_file` of a part that has been lost."""
        largest = self.before.largest_files.get(part)
        if largest is None:
            return None
        return largest.path if part in self.after.by_part else NOT_CUT

    def _peaks(self, lost: set[BackupPart]) -> dict[BackupPart, Peak]:
        """Return the recent size of each part that is smaller than that now, but not yet lost."""
        now = self.new.time
        peaks = {}
        for part in self.leaves:
            size = self.after.size(part)
            recent = self.recent(part)
            if part in lost or size >= recent.size or has_shrunk(size, recent.size):
                continue
            since = self.known.peaks[part].since if part in self.known.peaks else now
            if size >= _SAME_SIZE * recent.size:
                recent = Copy(recent.size, self.new.run, now)
            if now - since <= RECENT_SECONDS:
                peaks[part] = Peak(recent, since, is_falling=size < _SAME_SIZE * self.before.size(part))
        return peaks

    @cached_property
    def _returning(self) -> set[str]:
        """The databases and paths that lack data which an alert has named."""
        return {part.container for part, loss in self.known.missing.items() if loss.was_alerted}

    def _waiting_arrivals(self, thinned: Mapping[BackupPart, int]) -> dict[BackupPart, int]:
        """Return the arrivals that may take the place of a member later: those of the `thinned` families."""
        containers = {family.container for family in thinned}
        taken = set(self._successors.values())
        return {
            part: time
            for part, time in self._arrivals.items()
            if part.container in containers and part not in taken and family_of(part) in thinned
        }

    def _new_databases(self) -> dict[BackupPart, int]:
        """Return when each database was first seen that was recently added beside other data."""
        now = self.new.time
        times = dict(self.known.new_databases)
        if not self.last.is_empty:
            added = self.after.databases - self.before.databases - self._returning
            times |= {BackupPart(name): now for name in added if BackupPart(name) not in self.known.missing}
        return {part: time for part, time in times.items() if now - time < _SHORT_LIFE_SECONDS}
