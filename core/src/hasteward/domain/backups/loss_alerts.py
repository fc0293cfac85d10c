"""Decide which losses raise an alert.

A large loss raises one unless there is evidence that it is none (`successors`) or that it is expected
(`expected_losses`). Retention does not depend on alerts; see `domain.snapshots.pins`.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Callable
from functools import cached_property
from typing import NamedTuple

from hasteward.domain.backups.loss_history import MissingPart
from hasteward.domain.backups.losses import TABLE_KINDS, TRIVIAL_ROWS_BYTES, Comparison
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


def find_alerts(comparison: Comparison, is_silenced: Callable[[BackupPart], bool]) -> list[Alert]:
    """Return one alert if the whole backup has collapsed, otherwise those about databases and paths.

    The unreported losses of the last few backups count too, because a backup may meet a deletion half done.
    But if the new losses are enough for an alert, it does not name yesterday's migration as well.
    """
    new_losses = Alerts(comparison, is_silenced)
    recent_losses = Alerts(comparison, is_silenced, counts_recent=True)
    if whole := new_losses.about_whole():
        return [whole]
    alerts = {alert.subject: alert for alert in new_losses.about_containers()}
    if not alerts and (whole := recent_losses.about_whole()):
        return [whole]
    for alert in recent_losses.about_containers():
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
        self._before = comparison.before
        self._after = comparison.after

    def about_whole(self) -> Alert | None:
        """Return an alert if the whole backup has less than half of its usual size."""
        if not self._suspects:
            return None
        # `has_collapsed` tolerates the loss of a few bytes. A server without any data gets no tolerance.
        is_collapse = has_shrunk if self._comparison.new.is_empty else has_collapsed
        usual = self._usual[WHOLE]
        if not is_collapse(self.current_size(WHOLE), usual):
            return None
        return Alert(WHOLE, usual, self._suspects | self._pending)

    def about_containers(self) -> list[Alert]:
        """Return an alert for each database or path that has lost most of its data.

        A dropped database raises none, as that is ordinary.
        """
        if not self._suspects:
            return []
        missing: dict[BackupPart, dict[BackupPart, MissingPart]] = defaultdict(dict)
        for part, loss in (self._suspects | self._pending).items():
            missing[part.owner][part] = loss
        alerts = []
        for container in {part.owner for part in self._suspects} & set(self._after.containers):
            usual = self._usual[container]
            has_halved = usual >= _SMALL_CONTAINER_BYTES and has_shrunk(self.current_size(container), usual)
            is_emptied = self._comparison.is_emptied(container)
            if has_halved or is_emptied or self._has_lost_tables(container, missing[container]):
                alerts.append(Alert(container, usual, missing[container]))
        return alerts

    def _has_lost_tables(self, database: BackupPart, missing: dict[BackupPart, MissingPart]) -> bool:
        """Return whether the missing tables held most of the rows, or one that others refer to is emptied."""
        tables = [part for part, loss in missing.items() if loss.kind in TABLE_KINDS]
        if any(map(self._is_emptied, self._referenced.intersection(tables))):
            return True
        lost = sum(self._usual_of_leaves[table] - self._after.size(table) for table in tables)
        rows = self._usual_of_members[database]
        return lost > TRIVIAL_ROWS_BYTES and has_shrunk(rows - lost, rows)

    def _is_emptied(self, table: BackupPart) -> bool:
        """Return whether a table still exists, but has hardly any of its rows."""
        if table not in self._after.by_part:
            return False
        is_nearly_empty = self._after.size(table) < _EMPTIED * self._usual_of_leaves[table]
        return is_nearly_empty or self._comparison.is_emptied(table)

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
            if not self._is_ordinary(part) and not missing[part].gap and not self._is_expected(part)
        }

    @cached_property
    def _pending(self) -> dict[BackupPart, MissingPart]:
        """The unreported losses of the last few backups, which may be earlier steps of the same deletion."""
        families = set(map(family_of, self._suspects))
        pending = {}
        for part, loss in self._comparison.history.missing.items():
            is_suspect = loss.is_pending and not self._is_ordinary(part) and not self._is_expected(part)
            if is_suspect and (self._counts_recent or family_of(part) in families):
                pending[part] = loss
        return pending

    def _is_expected(self, part: BackupPart) -> bool:
        """Return whether the loss of a part is expected. None is if it leaves the server without any data."""
        return not self._comparison.new.is_empty and self._comparison.is_expected(part)

    def _is_ordinary(self, part: BackupPart) -> bool:
        """Return whether the size of a part is left out of all sums, so that it hides and raises no alert."""
        if self._comparison.was_short_lived(part) or self._is_silenced(part) or self._is_silenced(part.owner):
            return True
        # A database that was dropped and made again is judged by its tables, if they are known.
        is_leaf = bool(part.member) or not self._comparison.has_members(part)
        return is_leaf and self._is_expected(part)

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
