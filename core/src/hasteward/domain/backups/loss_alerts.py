"""Decide which losses raise an alert.

This is a guess about what was intended. Retention does not depend on it; see `domain.snapshots.pins`.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Callable
from functools import cached_property
from typing import NamedTuple

from hasteward.domain.backups.loss_history import MissingPart
from hasteward.domain.backups.losses import TABLE_KINDS, TRIVIAL_ROWS_BYTES, Comparison
from hasteward.domain.backups.new_rows import may_be_queue
from hasteward.domain.backups.size_check import has_collapsed, has_shrunk
from hasteward.domain.backups.sizes import WHOLE, BackupPart
from hasteward.domain.backups.successors import family_of

#: A database or path with fewer bytes than this raises no alert by its size.
_SMALL_CONTAINER_BYTES = 16 * 1024
#: A table is emptied if it has less than this share left: an application may have added rows since.
_EMPTIED = 0.1


class Alert(NamedTuple):
    """The `missing` parts of the `subject`: a database, a path or the whole backup, with its `usual` size."""

    subject: BackupPart
    usual: int
    missing: dict[BackupPart, MissingPart]


def find_alerts(
    comparison: Comparison, is_silenced: Callable[[BackupPart], bool], *, by_size: bool
) -> list[Alert]:
    """Return one alert if the whole backup has collapsed, otherwise those about databases and paths.

    The unreported losses of the last few backups count too, because a backup may meet a deletion half done.
    But if the new losses are enough for an alert, it does not name yesterday's migration as well.
    """
    new_losses = Alerts(comparison, is_silenced)
    recent_losses = Alerts(comparison, is_silenced, counts_recent=True)
    if whole := new_losses.about_whole():
        return [whole]
    alerts = {alert.subject: alert for alert in new_losses.about_containers(by_size=by_size)}
    if not alerts and (whole := recent_losses.about_whole()):
        return [whole]
    for alert in recent_losses.about_containers(by_size=by_size):
        alerts.setdefault(alert.subject, alert)
    return sorted(alerts.values(), key=lambda alert: (-alert.usual, alert.subject))


class Alerts:
    """The alerts that follow from a comparison. The parts for which `is_silenced` holds raise none.

    Without `counts_recent`, an earlier loss counts only if it is of like name as a new one.
    """

    def __init__(
        self,
        comparison: Comparison,
        is_silenced: Callable[[BackupPart], bool],
        *,
        counts_recent: bool = False,
    ) -> None:
        self._counts_recent = counts_recent
        self._comparison = comparison
        self._is_silenced = is_silenced
        self._known = comparison.known
        self._before = comparison.before
        self._after = comparison.after

    def about_whole(self) -> Alert | None:
        """Return an alert if the whole backup has less than half of its usual size."""
        if not self._suspects:
            return None
        # `has_collapsed` tolerates the loss of a few bytes. A server without any data gets no tolerance.
        is_collapse = has_shrunk if self._comparison.new.is_empty else has_collapsed
        usual = self._steady_size(WHOLE)
        if not is_collapse(self._remaining_size(WHOLE), usual):
            return None
        return Alert(WHOLE, usual, self._suspects | self._pending)

    def about_containers(self, *, by_size: bool) -> list[Alert]:
        """Return an alert for each database or path that has lost most of its data.

        Without `by_size`, only tables raise an alert. A dropped database raises none, as that is ordinary.
        """
        if not self._suspects:
            return []
        missing: dict[BackupPart, dict[BackupPart, MissingPart]] = defaultdict(dict)
        for part, loss in (self._suspects | self._pending).items():
            missing[part.owner][part] = loss
        alerts = []
        for container in {part.owner for part in self._suspects} & set(self._after.containers):
            usual = self._steady_size(container)
            has_halved = usual >= _SMALL_CONTAINER_BYTES and has_shrunk(
                self._remaining_size(container), usual
            )
            if (by_size and has_halved) or self._has_lost_tables(container, missing[container]):
                alerts.append(Alert(container, usual, missing[container]))
        return alerts

    def _has_lost_tables(self, database: BackupPart, missing: dict[BackupPart, MissingPart]) -> bool:
        """Return whether the missing tables held most of the rows, or one that others refer to is emptied."""
        tables = [part for part, loss in missing.items() if loss.kind in TABLE_KINDS]
        if any(map(self._has_lost_old_rows, self._referenced.intersection(tables))):
            return True
        lost = sum(self._usual_of_leaves[table] - self._after.size(table) for table in tables)
        rows = self._usual_of_members[database]
        return lost > TRIVIAL_ROWS_BYTES and has_shrunk(rows - lost, rows)

    def _has_lost_old_rows(self, table: BackupPart) -> bool:
        """Return whether a table is emptied, and not just of rows that were passing through a queue."""
        if table not in self._after.by_part or table in self._known.new_rows:
            return False
        usual = self._usual_of_leaves[table]
        rise = self._known.rises.get(table)
        if rise and rise.size and may_be_queue(table, self._before, self._known):
            # A burst of jobs may have come and gone beside a failed job, which stays.
            usual = min(usual, rise.size)
        return self._after.size(table) < _EMPTIED * usual

    @cached_property
    def _referenced(self) -> set[BackupPart]:
        return {*self._before.referenced, *self._after.referenced}

    @cached_property
    def _suspects(self) -> dict[BackupPart, MissingPart]:
        """The new losses that are neither ordinary nor named by an open gap."""
        missing = self._comparison.history.missing
        parts = (loss.part for loss in self._comparison.losses if not loss.is_succeeded)
        return {
            part: missing[part]
            for part in parts
            if not self._is_ordinary(part) and not missing[part].gap and not self._comes_and_goes(part)
        }

    @cached_property
    def _pending(self) -> dict[BackupPart, MissingPart]:
        """The unreported losses of the last few backups, which may be earlier steps of the same deletion."""
        families = set(map(family_of, self._suspects))
        pending = {}
        for part, loss in self._comparison.history.missing.items():
            is_suspect = loss.is_pending and not self._is_ordinary(part) and not self._comes_and_goes(part)
            if is_suspect and (self._counts_recent or family_of(part) in families):
                pending[part] = loss
        return pending

    def _comes_and_goes(self, part: BackupPart) -> bool:
        comparison = self._comparison
        if comparison.new.is_empty:
            return False
        return comparison.comes_and_goes(part) or comparison.caches.has(part)

    def _is_ordinary(self, part: BackupPart) -> bool:
        """Return whether the size of a part is left out of all sums, so that it hides and raises no alert."""
        if self._comparison.was_short_lived(part) or self._is_silenced(part) or self._is_silenced(part.owner):
            return True
        # A database that was dropped and made again is judged by its tables, if they are known.
        is_leaf = bool(part.member) or not self._comparison.has_members(part)
        return is_leaf and self._comes_and_goes(part)

    @cached_property
    def _usual_of_leaves(self) -> Counter[BackupPart]:
        """The size of each leaf before it began to shrink; 0 if its shrinking is ordinary."""
        comparison = self._comparison
        usual = Counter({part: comparison.recent(part).size for part in comparison.leaves})
        for part, loss in self._pending.items():
            # A database that went in an earlier backup counts as a whole, and not by its tables too.
            is_leaf = part.owner in self._before.by_part if part.member else not comparison.has_members(part)
            if is_leaf:
                usual[part] = max(usual[part], loss.copy.size)
        for part in usual:
            if self._is_ordinary(part):
                usual[part] = 0
        return usual

    @cached_property
    def _usual_of_members(self) -> Counter[BackupPart]:
        """The sum of the usual sizes of its members, for each database and path."""
        sums: Counter[BackupPart] = Counter()
        for part, size in self._usual_of_leaves.items():
            if part.member:
                sums[part.owner] += size
        return sums

    @cached_property
    def _usual(self) -> Counter[BackupPart]:
        """The usual size of each database and path and of the whole backup, without what is ordinary."""
        before = self._before
        usual = Counter({part: before.size(part) for part in (WHOLE, *before.containers)})
        for part, size in self._usual_of_leaves.items():
            for enclosing in {part.owner, WHOLE}:
                usual[enclosing] += size - before.size(part)
        # The rest of an ordinary database, such as its definitions, does not count either.
        for container in filter(self._is_ordinary, before.containers):
            usual[WHOLE] -= usual.pop(container)
        return usual

    def _steady_size(self, subject: BackupPart) -> int:
        """Return the usual size, or the size before a rise that may be only a short peak."""
        rise = self._known.rises.get(subject)
        return min(self._usual[subject], rise.size) if rise else self._usual[subject]

    def _remaining_size(self, subject: BackupPart) -> int:
        """Return the current size without the successors of suspects, which must not hide a first loss."""
        return self.current_size(subject) - self._successor_bytes[subject]

    @cached_property
    def _successor_bytes(self) -> Counter[BackupPart]:
        sizes: Counter[BackupPart] = Counter()
        for part, successor in self._comparison.successors.items():
            if part in self._suspects:
                sizes[part.owner] += self._after.size(successor)
        sizes[WHOLE] = sizes.total()
        return sizes

    def current_size(self, subject: BackupPart) -> int:
        """Return the new size of a database, a path or the whole backup, without what is ordinary."""
        return max(0, self._after.size(subject) - self._ordinary_bytes[subject])

    @cached_property
    def _ordinary_bytes(self) -> Counter[BackupPart]:
        """The bytes of the new backup that are left out, for each database and path and for the whole."""
        ordinary: Counter[BackupPart] = Counter()
        for part, size in self._after.by_part.items():
            # A member has to be left out of both backups, or of neither.
            if part.member and self._comparison.has_members(part.owner) and self._is_ordinary(part):
                ordinary[part.owner] += size
        for container in filter(self._is_ordinary, self._after.containers):
            ordinary[container] = self._after.size(container)
        ordinary[WHOLE] = ordinary.total()
        return ordinary
