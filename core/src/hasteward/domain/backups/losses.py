"""Compare the sizes of a new backup with those before it: what was lost, and whether such a loss recurs.

A part is lost if it has gone, or has less than half of its recent size. Nothing here guesses whether that was
intended; see `loss_alerts` for that.

A comparison finds a `SizeLoss`, which decides the pins. The history then remembers a `MissingPart` until the
data is back, which decides the alerts. Gaps and results name either as `LostData`.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from typing import NamedTuple

from hasteward.domain.backups.loss_caches import Caches
from hasteward.domain.backups.loss_history import (
    RECENT_BACKUPS,
    Copy,
    History,
    MissingPart,
    NewRows,
    Peak,
    Rise,
)
from hasteward.domain.backups.new_rows import tables_with_new_rows
from hasteward.domain.backups.size_check import NOISE_BYTES, has_shrunk
from hasteward.domain.backups.sizes import WHOLE, BackupPart, Sizes
from hasteward.domain.backups.successors import (
    altered_tables,
    family_of,
    match_successors,
    out_of_sequence,
    renamed_tables,
)
from hasteward.domain.snapshots.lost_data import DataKind

_DAY = 86_400
#: for this long, a size counts as recent after the part has begun to shrink
_PEAK_SECONDS = 14 * _DAY
#: a database that is dropped within this time was a copy or a test
_SHORT_LIFE_SECONDS = 14 * _DAY
#: for this long a loss is remembered, which is enough to learn a quarterly clean-up
_MEMORY_SECONDS = 100 * _DAY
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

    The part `is_replaced` if members of its family have had successors before, and `is_in_rotation` if their
    names also fit a rotation, even for the first time. The loss `recurs` if both hold, or if the part had
    grown back after a loss of like size. A table that `seems_renamed` keeps its backup, because only its
    first rows were compared.
    """

    part: BackupPart
    kind: DataKind
    after: int | None
    copies: tuple[Copy, ...]
    copy_to_restore: Copy
    recurs: bool = False
    is_replaced: bool = False
    is_in_rotation: bool = False
    seems_renamed: bool = False

    @property
    def is_succeeded(self) -> bool:
        """Whether another part has taken the place of this part, so that nobody expects it back."""
        return self.is_replaced or self.seems_renamed

    @property
    def lost(self) -> int:
        """The bytes that are missing."""
        return self.copies[0].size - (self.after or 0)


def without_trivial(losses: Sequence[SizeLoss]) -> list[SizeLoss]:
    """Return the losses, which are largest first, without as many of the smallest as are trivial together."""
    remaining = list(losses)
    dropped: Counter[bool] = Counter()
    while remaining:
        dropped[remaining[-1].kind in TABLE_KINDS] += remaining[-1].lost
        if dropped.total() > NOISE_BYTES or dropped[True] > TRIVIAL_ROWS_BYTES:
            break
        remaining.pop()
    return remaining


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

    def comes_and_goes(self, part: BackupPart) -> bool:
        """Return whether the part is known to lose as much as it has, or has just lost, and to grow back."""
        loss = self.known.missing.get(part)
        just_lost = loss.copy.size if loss and loss.is_pending else 0
        return self.known.comes_and_goes(part, max(self.recent(part).size, just_lost))

    def was_short_lived(self, part: BackupPart) -> bool:
        """Return whether the part has gone with a database that had only just been added."""
        return part.owner in self.known.new_databases and part.owner not in self.after.by_part

    @cached_property
    def caches(self) -> Caches:
        """What the two backups show about files that come and go together."""
        return Caches(self.before, self.after, self.known, self.last.time, self._is_restored)

    def _last_copy(self, part: BackupPart) -> Copy:
        return Copy(self.before.size(part), self.last.run, self.last.time)

    @cached_property
    def _halved(self) -> list[BackupPart]:
        return [part for part in self.leaves if has_shrunk(self.after.size(part), self.recent(part).size)]

    @cached_property
    def _renamed(self) -> dict[BackupPart, BackupPart]:
        return renamed_tables(self._halved, self.before, self.after)

    @cached_property
    def _shrunk(self) -> list[BackupPart]:
        """The leaves that have less than half of their recent size, and were not just renamed."""
        return [part for part in self._halved if part not in self._renamed]

    @cached_property
    def _gone(self) -> dict[BackupPart, int]:
        """The sizes of the members that have gone from a database or path that still exists."""
        gone = (part for part in self._shrunk if part.member and part not in self.after.by_part)
        return {part: self.before.size(part) for part in gone if part.owner in self.after.by_part}

    @cached_property
    def _altered(self) -> dict[BackupPart, BackupPart]:
        return altered_tables(self._shrunk, self.before, self.after) if self._shrunk else {}

    @property
    def heirs(self) -> dict[BackupPart, BackupPart]:
        """For each table whose rows have moved, with or without a change of columns, where they are now."""
        return self._renamed | self._altered

    @cached_property
    def _arrivals(self) -> dict[BackupPart, int]:
        """When each member was first seen that is new, and has not yet taken the place of another."""
        arrivals = {part: time for part, time in self.known.arrivals.items() if part in self.after.by_part}
        for part in self.after.by_part:
            if part.member and part not in self.before.by_part and part not in self.known.missing:
                arrivals[part] = self.new.time
        return arrivals

    @cached_property
    def successors(self) -> dict[BackupPart, BackupPart]:
        """The new member of like name and size, for each member that has gone and has one."""
        return match_successors(self._gone, {part: self.after.size(part) for part in self._arrivals})

    @cached_property
    def _replaced(self) -> set[BackupPart]:
        """The members that have a successor like others before them, or went in a clean-up of usual size."""
        replaced = {part for part in self.successors if self.known.rotates(family_of(part), self._gone[part])}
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
        members = self._replaced | self.successors.keys()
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
        is_replaced = part in self._replaced
        is_in_rotation = part in self._in_rotation
        has_regrown = part in self.known.regrown and self.comes_and_goes(part)
        return SizeLoss(
            part,
            self.before.kind(part),
            self.after.by_part.get(part),
            copies,
            copy_to_restore,
            recurs=(is_replaced and is_in_rotation) or has_regrown,
            is_replaced=is_replaced,
            is_in_rotation=is_in_rotation,
            seems_renamed=part in self._altered,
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
        volatile = {**known.volatile, **{part: now for part in lost if part.member and part in known.rises}}
        for family, size in self.caches.regrown.items():
            regrown[family] = now
            regrown_sizes[family] = max(regrown_sizes[family], size)
        missing = {}
        for part, loss in known.missing.items():
            if not self._is_back(part, loss):
                missing[part] = self._aged(part, loss)
            elif not self._was_restored(part, loss):
                regrown[part] = now
                regrown_sizes[part] = max(regrown_sizes[part], loss.copy.size)
            elif self._has_other_data(part, loss):
                volatile[part] = now  # The benefit of the doubt is given once, or a queue would always alert.
        refills: Counter[BackupPart] = Counter()
        succeeded = {part: missing.pop(part) for part in self._late_successors(missing)}
        for part, loss in succeeded.items():
            refills[family_of(part)] += loss.copy.size
        rotating = {*refills, *map(family_of, self._replaced & self._in_rotation)}
        missing = {
            part: loss
            for part, loss in missing.items()
            if (loss.gap or self._remembers(loss.since))
            and not (loss.has_successor and family_of(part) in rotating)
        }
        # Their gap closes, but a later restore of these files has to show that they were no cache.
        for part, loss in succeeded.items():
            if loss.was_alerted and self.caches.may_have(part):
                missing[part] = loss._replace(gap="", has_successor=True)
        regrown = self._remembered(regrown)
        for family in self.caches.mistaken:
            regrown.pop(family, None)
        lost_again = filter(self.comes_and_goes, lost)
        recurring = self._remembered({**known.recurring, **dict.fromkeys(lost_again, now)})
        thinned = self._remembered({**known.thinned, **{family_of(part): now for part in self._gone}})
        missing = self._with_new_losses(missing)
        return History(
            peaks=self._peaks(lost),
            rises=self._rises(),
            missing=missing,
            regrown=regrown,
            recurring=recurring,
            thinned=thinned,
            arrivals=self._remembered(self._waiting_arrivals(thinned)),
            volatile=self._remembered(volatile),
            new_databases=self._new_databases(),
            refills={
                family: size for family, size in {**known.refills, **refills}.items() if family in thinned
            },
            regrown_sizes={part: regrown_sizes[part] for part in (*regrown, *recurring)},
            replaced_sizes=self._replaced_sizes(thinned),
            new_rows=self._new_rows(missing),
            emptied={family: size for family, size in self.caches.emptied.items() if family in thinned},
        )

    def _new_rows(self, missing: Mapping[BackupPart, MissingPart]) -> dict[BackupPart, NewRows]:
        """Return the tables with new rows. One that has lost them stays while that loss is pending."""
        pending = {part for part, loss in missing.items() if loss.is_pending}
        shrunk = {part: rows for part, rows in self.known.new_rows.items() if part in pending}
        return shrunk | tables_with_new_rows(self.before, self.after, self.known)

    def _replaced_sizes(self, thinned: Mapping[BackupPart, int]) -> dict[BackupPart, int]:
        """Return the size of the largest member that has had a successor, for each `thinned` family."""
        sizes = Counter(self.known.replaced_sizes)
        for part in self.successors:
            family = family_of(part)
            sizes[family] = max(sizes[family], self._gone[part])
        return {family: size for family, size in sizes.items() if family in thinned}

    def _remembers(self, time: int) -> bool:
        return self.new.time - time <= _MEMORY_SECONDS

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

    def _is_restored(self, part: BackupPart, loss: MissingPart) -> bool:
        return self._is_back(part, loss) and self._was_restored(part, loss)

    def _was_restored(self, part: BackupPart, loss: MissingPart) -> bool:
        """Return whether a part that is back has its old data again, as opposed to new data.

        The samples show that. Where they do not, a restore is assumed if the lost bytes came back at once.
        After an alert, another sample proves no new data, as a new column or a larger file changes it too.
        """
        sample = self.after.sample(part)
        if loss.sample & sample:
            # A restore may span two backups. Data that takes longer is written anew, though it looks alike.
            return loss.steps <= 1
        if self.known.comes_and_goes(part, loss.copy.size):
            return False
        gained = self.after.size(part) - self.before.size(part)
        lost = loss.copy.size - loss.left
        if self._has_other_data(part, loss):
            return loss.was_alerted and part not in self.known.volatile and gained >= 0.8 * lost
        return bool(sample or loss.was_alerted) and 0.8 * lost <= gained <= 1.25 * lost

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
        taken = set(self.successors.values())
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
            has_new_name = loss.seems_renamed and loss.after is None
            # Nobody expects a short-lived database back, so the next one of its name is new too.
            if continues or loss.is_replaced or has_new_name or self.was_short_lived(part):
                continue
            sample = self.before.sample(part) - self.after.sample(part)
            # Moved rows and the end of a short peak count towards no later alert.
            is_after_peak = part.owner in self.known.rises or WHOLE in self.known.rises
            age = RECENT_BACKUPS if is_after_peak or loss.seems_renamed else 0
            record = MissingPart(loss.kind, loss.copy_to_restore, loss.after or 0, self.new.time, sample, age)
            result[part] = record._replace(has_successor=loss.is_in_rotation)
        return result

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
            if now - since <= _PEAK_SECONDS:
                peaks[part] = Peak(recent, since, is_falling=size < _SAME_SIZE * self.before.size(part))
        return peaks

    def _rises(self) -> dict[BackupPart, Rise]:
        """Return the parts that have just doubled, so that their size is not yet usual.

        The size of the whole backup is usual sooner, from its second backup on, because more is at stake.
        """
        rises = self._member_rises()
        for part in (WHOLE, *self.after.containers):
            earlier = self.known.rises.get(part)
            has_doubled = has_shrunk(self.before.size(part), self.after.size(part))
            if has_doubled and part.container not in self._returning and not self.last.is_empty:
                rises[part] = Rise(self.before.size(part), age=1)
            elif earlier and part != WHOLE and earlier.age + 1 < RECENT_BACKUPS:
                rises[part] = Rise(earlier.size, earlier.age + 1)
        return rises

    def _member_rises(self) -> dict[BackupPart, Rise]:
        """Return the members that have just doubled with new data. Those that go again soon are volatile."""
        rises = {
            part: Rise(rise.size, rise.age + 1)
            for part, rise in self.known.rises.items()
            if part.member and rise.age + 1 < RECENT_BACKUPS
        }
        for part in self.leaves:
            loss = self.known.missing.get(part)
            may_be_restored = loss is not None and loss.was_alerted
            has_doubled = has_shrunk(self.before.size(part), self.after.size(part))
            if part.member and has_doubled and not may_be_restored:
                rises[part] = Rise(self.before.size(part), age=1)
        return rises

    @cached_property
    def _returning(self) -> set[str]:
        """The databases and paths, and "" for the whole backup, that lack data which an alert has named."""
        names = {part.container for part, loss in self.known.missing.items() if loss.was_alerted}
        return names | {WHOLE.container} if names else names

    def _waiting_arrivals(self, thinned: Mapping[BackupPart, int]) -> dict[BackupPart, int]:
        """Return the arrivals that may take the place of a member later: those of the `thinned` families."""
        containers = {family.container for family in thinned}
        taken = set(self.successors.values())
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
