"""List one place in a backup, a page at a time."""

from __future__ import annotations

import heapq
import itertools
from collections import deque
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field, replace
from datetime import datetime
from typing import TYPE_CHECKING, ClassVar, NamedTuple

from hasteward.app.output.document import Result
from hasteward.app.output.results import ClusterData
from hasteward.domain.backups.contents import Contents, Item
from hasteward.domain.capability import Capability
from hasteward.domain.errors import InvalidInput
from hasteward.domain.recovery.request import LATEST, LATEST_VERIFIED
from hasteward.domain.snapshots.listing import (
    SnapshotEntry,
    SnapshotFilter,
    SnapshotType,
)
from hasteward.domain.suggestion import Hint, Suggestion
from hasteward.pipelines.snapshots.catalog import find_snapshot, holdings_of
from hasteward.pipelines.snapshots.dump_choice import is_capture
from hasteward.pipelines.snapshots.manifests import manifest_of
from hasteward.pipelines.snapshots.sections import StoredSections, StoredTree
from hasteward.ports.context import Tuning
from hasteward.ports.request import RepositoryRequest
from hasteward_commands.latest_backup import latest_backup

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward.plugins import Engine
    from hasteward.ports.repository import Repository

_PAGE_SIZE = 1000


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


class _Page(NamedTuple):
    #: the listed item and its parents, outermost first
    trail: list[Item]
    items: list[Item]
    #: the number of matching items on all pages
    total: int


@dataclass(frozen=True, slots=True)
class LsRequest:
    """List the entries at `place` in a snapshot.

    A `limit` of 0 lists all entries. None lists one page, and warns if there are more.
    """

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
        """List a page of entries, with the settings that restore each. Not even a lock is written."""
        repository = run.repository(self.repository)
        chosen = self._choose_snapshot(run, repository)
        snapshot = chosen.snapshot
        engine = run.plugins.engines.get(chosen.snapshot.tags.engine)
        contents = self._contents(run, repository, chosen, engine)
        limit = _PAGE_SIZE if self.limit is None else self.limit
        trail, page, total = self._page(contents, limit)
        # `trail` leads from the whole backup down to the requested item. It ends early if that is missing.
        offers = ("into",) if "into" in contents.offers else ()
        root = Item("", "backup", (), snapshot.size, "dump", opens=True, restore={}, offers=offers)
        trail.insert(0, root)
        if trail[-1].place != contents.place:
            raise InvalidInput(
                f"snapshot {snapshot.short_id} has no {' '.join(map(repr, self.place))}",
                hint=Hint(
                    Suggestion("ls", snapshot=snapshot.short_id, recursive=True),
                    "   # --match searches the names\nan earlier backup may have it: ",
                    Suggestion("get backups"),
                ),
                code="ls.no_such_entry",
            )
        if self.limit is None and total > self.offset + limit:
            run.warn("ls.more", f"only {limit} of {total} entries are listed; --limit 0 lists all")
        common_settings = _common_restore_settings(engine, chosen)
        if common_settings != {}:  # None also changes the items: it marks them as not restorable
            trail = [_with_restore_settings(common_settings, item) for item in trail]
            page = [_with_restore_settings(common_settings, item) for item in page]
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

    def _choose_snapshot(self, run: Execution, repository: Repository) -> SnapshotEntry:
        """Return the snapshot with the given id, or the latest backup of the only matching cluster."""
        repository.prefetch("snapshots")
        repository.open()
        holdings = holdings_of(repository.snapshots(), run.clock.now())
        if self.snapshot in {LATEST, LATEST_VERIFIED}:
            return latest_backup(run, repository, holdings, self.snapshot, self.wanted)
        any_type = replace(self.wanted, type="", path="")
        return find_snapshot(repository, self.snapshot, any_type, tell=run.recorder.emit, holdings=holdings)

    def _contents(
        self, run: Execution, repository: Repository, chosen: SnapshotEntry, engine: Engine | None
    ) -> Contents:
        """Return the snapshot's contents as the engine lists them, or else the sections of the dump."""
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
        incomplete = ""
        if engine is None:
            incomplete = f"engine {manifest.engine} is not installed"
        elif manifest.tree:
            incomplete = f"engine {manifest.engine} does not list its files"
        return Contents("sections", self.place, items, incomplete=incomplete)

    def _page(self, contents: Contents, limit: int) -> _Page:
        """Return the requested page of the items that match, in sorted order. A `limit` of 0 means all.

        The items are read in a single pass, and those behind the page are only counted.
        """
        trail = []
        total = 0
        search_text = self.match.casefold()

        def matching() -> Iterator[Item]:
            nonlocal total
            for item in contents.items:
                # the requested item and its parents sort before everything inside it
                if item.place <= contents.place:
                    trail.append(item)
                elif search_text in item.name.casefold():
                    total += 1
                    yield item

        end = self.offset + limit if limit else None
        if contents.ordered:
            items = matching()
        elif end:
            items = iter(heapq.nsmallest(end, matching(), key=_sort_key))
        else:
            items = iter(sorted(matching(), key=_sort_key))
        page = list(itertools.islice(items, self.offset, end))
        deque(items, maxlen=0)  # consume the rest, to complete `total`
        return _Page(sorted(trail, key=_sort_key), page, total)


def _sort_key(item: Item) -> str:
    """Return a sort key by which a directory is followed directly by its contents."""
    return "\0".join(item.place).replace("/", "\0")


def _common_restore_settings(engine: Engine | None, chosen: SnapshotEntry) -> Mapping[str, int] | None:
    """Return the settings that every restore of this snapshot needs, or None if it cannot be restored.

    Only the snapshot of a diverged member needs a setting: the member's number, which starts its file name.
    """
    if engine is None or not engine.supports(Capability.RESTORE):
        return None
    if chosen.snapshot.tags.type != SnapshotType.DIVERGED:
        return {}
    ordinal, _, file = chosen.snapshot.path.rpartition("/")[2].partition("-")
    can_be_extracted = is_capture(engine, chosen) and engine.supports(Capability.EXTRACT)
    is_dump = bool(file) and file == engine.info.dump_file
    if can_be_extracted or is_dump:
        return {"instance": int(ordinal)}
    return None


def _with_restore_settings(common_settings: Mapping[str, int] | None, item: Item) -> Item:
    """Add the snapshot's restore settings to the item's own. None in either means it cannot be restored."""
    if common_settings is None or item.restore is None:
        return replace(item, restore=None)
    return replace(item, restore={**common_settings, **item.restore})
