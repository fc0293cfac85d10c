"""List one place in a backup, a page at a time."""

from __future__ import annotations

import heapq
import itertools
from collections import deque
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field, replace
from datetime import datetime
from typing import TYPE_CHECKING, ClassVar

from hasteward.app.document import Result
from hasteward.app.results import ClusterData
from hasteward.domain.capability import Capability
from hasteward.domain.contents import Contents, Item
from hasteward.domain.errors import InvalidInput
from hasteward.domain.selection import Selection
from hasteward.domain.snapshot import SnapshotEntry, SnapshotFilter, SnapshotType, entries, newest_proven
from hasteward.pipelines.catalog import LATEST, LATEST_VERIFIED, find, require_one_cluster
from hasteward.pipelines.dump_choice import is_capture
from hasteward.pipelines.manifests import manifest_of
from hasteward.pipelines.owner import succession
from hasteward.pipelines.sections import StoredSections, StoredTree
from hasteward.ports.context import Tuning
from hasteward.ports.request import RepositoryRequest

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward.plugins import Engine
    from hasteward.ports.repository import Repository

_PAGE = 1000


@dataclass(frozen=True, slots=True)
class LsData(Result):
    """`entry` is what was asked for, `above` what it is in, and `entries` a page of the `total` in it.

    `kind` is ``databases``, ``files`` or ``sections``, and `offers` the settings with which `restore` takes a
    part of such data. `notes` say what the backup lacks, and why the list is not `complete`.
    """

    cluster: ClusterData
    snapshot: str
    time: datetime
    kind: str
    offers: tuple[str, ...]
    entry: Item
    above: tuple[Item, ...]
    entries: tuple[Item, ...]
    offset: int
    limit: int
    total: int
    complete: bool
    notes: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class LsRequest:
    """List what is at `place` in a snapshot. A `limit` of 0 is none; the default warns if there is more."""

    command: ClassVar[str] = "ls"
    repository: RepositoryRequest
    snapshot: str = LATEST
    wanted: SnapshotFilter = field(default_factory=lambda: SnapshotFilter(type=SnapshotType.BACKUP))
    place: tuple[str, ...] = ()
    recursive: bool = False
    match: str = ""
    offset: int = 0
    limit: int | None = None

    def perform(self, run: Execution) -> LsData:
        """List it. Nothing is written, not even a lock."""
        repository = run.repository(self.repository)
        chosen = self._chosen(run, repository)
        snapshot, engine = chosen.snapshot, run.plugins.engines.get(chosen.snapshot.tags.engine)
        contents = self._contents(run, repository, chosen, engine)
        limit = _PAGE if self.limit is None else self.limit
        trail, page, total = self._page(contents, limit)
        offers = ("into",) if "into" in contents.offers else ()
        trail.insert(0, Item("", "backup", (), snapshot.size, "dump", opens=True, restore={}, offers=offers))
        if trail[-1].place != contents.place:
            raise InvalidInput(
                f"snapshot {snapshot.short_id} has no {' '.join(map(repr, self.place))}",
                hint=f"hasteward ls --snapshot {snapshot.short_id} --recursive   # --match searches the names"
                "\nan earlier backup may have it: hasteward get backups",
                code="ls.no_such_entry",
            )
        if self.limit is None and total > self.offset + limit:
            run.warn("ls.more", f"only {limit} of {total} entries are listed; --limit 0 lists all")
        if (whole := _whole_restore(engine, chosen)) != {}:
            trail, page = ([_within(whole, item) for item in items] for items in (trail, page))
        left_out = (f"the backup leaves out {name}" for name in SnapshotFilter().misses(snapshot))
        gaps = (f"gap: {gap.text}" for gap in chosen.gaps)
        return LsData(
            cluster=ClusterData(snapshot.tags.engine, snapshot.tags.namespace, snapshot.tags.cluster),
            snapshot=snapshot.id,
            time=snapshot.time,
            kind=contents.kind,
            offers=contents.offers,
            entry=trail[-1],
            above=tuple(trail[1:-1]),
            entries=tuple(page),
            offset=self.offset,
            limit=limit,
            total=total,
            complete=not contents.incomplete,
            notes=tuple(filter(None, (contents.incomplete, *left_out, *gaps))),
        )

    def _chosen(self, run: Execution, repository: Repository) -> SnapshotEntry:
        repository.prefetch("snapshots")
        repository.open()
        now, wanted, tell = run.clock.now(), self.wanted, run.recorder.emit
        listed = entries(repository.snapshots(), now)
        if self.snapshot not in {LATEST, LATEST_VERIFIED}:
            return find(
                repository, self.snapshot, replace(wanted, type="", path=""), tell=tell, listed=listed
            )
        require_one_cluster(listed, wanted)
        if not (wanted.path or wanted.selected) and (newest := newest_proven(listed, wanted)):
            # the cluster's settings are unknown, so what its last backup leaves out is taken as intended
            held = Selection.of(newest.snapshot.selection)
            wanted = replace(wanted, excluded=newest.snapshot.excluded, selected=held)
        engine = run.plugins.engines.get(wanted.engine)
        selections = engine.info.selections if engine else None
        entry = find(
            repository, self.snapshot, wanted, selections=selections, tell=tell, now=now, listed=listed
        )
        if entry.predecessor:
            run.warn("snapshot.successor", succession(entry.snapshot, entry.predecessor))
        return entry

    def _contents(
        self, run: Execution, repository: Repository, chosen: SnapshotEntry, engine: Engine | None
    ) -> Contents:
        """What the engine lists, or else the sections of the dump."""
        manifest = manifest_of(repository, chosen)
        if engine and engine.supports("contents"):
            tuning = Tuning(stall_seconds=self.repository.stall_seconds)
            context = replace(run.reading(self.repository.access, {}), tuning=tuning)
            stored = StoredTree if manifest.tree else StoredSections
            source = stored(context, repository, chosen.snapshot, lambda: manifest)
            if contents := engine.hooks.contents(source=source, place=self.place, recursive=self.recursive):
                return contents
        items = (
            Item(section.key, "section", (section.key,), section.length, "dump")
            for section in manifest.sections
            if self.place in {(), (section.key,)}
        )
        why = "is not installed" if engine is None else "does not list its files" if manifest.tree else ""
        return Contents("sections", self.place, items, incomplete=why and f"engine {manifest.engine} {why}")

    def _page(self, contents: Contents, limit: int) -> tuple[list[Item], list[Item], int]:
        """The items down to the place, the page, and the total."""
        trail, total, text = [], 0, self.match.casefold()

        def matching() -> Iterator[Item]:
            nonlocal total
            for item in contents.items:
                if item.place <= contents.place:
                    trail.append(item)
                elif text in item.name.casefold():
                    total += 1
                    yield item

        items, end = matching(), self.offset + limit if limit else None
        if not contents.ordered:
            items = iter(heapq.nsmallest(end, items, key=_order) if end else sorted(items, key=_order))
        page = list(itertools.islice(items, self.offset, end))
        deque(items, maxlen=0)
        return sorted(trail, key=_order), page, total


def _order(item: Item) -> str:
    """What is in a directory follows it at once."""
    return "\0".join(item.place).replace("/", "\0")


def _whole_restore(engine: Engine | None, chosen: SnapshotEntry) -> Mapping[str, int] | None:
    """The settings that every restore of this snapshot needs; None if there is no such restore."""
    if engine is None or not engine.supports(Capability.RESTORE):
        return None
    if chosen.snapshot.tags.type != SnapshotType.DIVERGED:
        return {}
    ordinal, _, file = chosen.snapshot.path.rpartition("/")[2].partition("-")
    extracted = is_capture(engine, chosen) and engine.supports(Capability.EXTRACT)
    return {"instance": int(ordinal)} if extracted or file == engine.info.dump_file != "" else None


def _within(whole: Mapping[str, int] | None, item: Item) -> Item:
    return replace(item, restore=None if whole is None or item.restore is None else {**whole, **item.restore})
