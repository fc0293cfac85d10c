"""Corrects the catalog of a backup that a migration ran through.

Earlier versions read the catalog before the dump, so it can list other objects than the dump has. The digests
prove the dump. So where the manifest leaves a doubt, the schema is read once before the plan, and all checks
of the restore then go by what it holds.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from itertools import chain

from hasteward import Manifest, RestoreSource, Section, SectionBytes, some_of
from hasteward_sql.formatting import counted
from hasteward_sql.mysql.catalog import MARK
from hasteward_sql.mysql.definitions import orphaned_triggers
from hasteward_sql.mysql.gates import check_source
from hasteward_sql.mysql.manifest import CrossingEntry, SchemaEntry, catalog_of
from hasteward_sql.mysql.parts import FOREIGN_KEY, without_views
from hasteward_sql.mysql.rewrite import statements
from hasteward_sql.mysql.scanner import Chunks, clauses, created, scan, tokens, unquoted
from hasteward_sql.mysql.split import Dumped
from hasteward_sql.mysql.views import StrayViews, invalid_in, names_in


def reconciled(source: RestoreSource, databases: Collection[str]) -> tuple[RestoreSource, list[str]]:
    """The snapshot with a catalog that is true of these schemas, and notes that name the differences."""
    manifest, catalog = source.manifest, catalog_of(source.manifest)
    dumped = {
        name: _Dumped(name=name) for name in check_source(manifest, databases) if _in_doubt(manifest, name)
    }
    if not dumped:
        return source, []
    keys = [f"{kind}:{name}" for name in dumped for kind in ("tables", "programs", "views")]
    for section, chunks in source.read(keys):
        if section.kind == "tables":
            dumped[section.name].read_tables(chunks)
        else:
            dumped[section.name].texts[section.kind] = b"".join(map(bytes, chunks))
    schemas, recorded, notes = dict(catalog["schemas"]), catalog.get("crossings", []), []
    crossings = [key for key in recorded if key["schema"] not in dumped]
    for name, schema in dumped.items():
        notes += schema.notes(schemas[name])
        schemas[name] = schema.entry(schemas[name])
        crossings += schema.crossings(recorded)
    corrected = replace(manifest, catalog={**catalog, "schemas": schemas, "crossings": crossings})
    views = {name: b"".join(stray.values()) for name, schema in dumped.items() if (stray := schema.stray)}
    return _Reconciled(source, source.snapshot_id, corrected, views), notes


def _in_doubt(manifest: Manifest, schema: str) -> bool:
    """The parts of a section are the headings that the backup saw pass; the oldest manifests have none."""
    catalog, section = catalog_of(manifest), manifest.section(f"tables:{schema}")
    entry = catalog["schemas"][schema]
    if entry.get("counts") is None:
        return True
    if "one_moment" in catalog:  # such a backup has compared the definitions before and after
        return False
    titles = (title.partition(" ") for title, *_ in (section.parts if section else ()))
    seen = {name for kind, _, name in titles if kind in {"table", "sequence"}}
    keyed = {key["table"] for key in catalog.get("crossings", ()) if key["schema"] == schema}
    return seen != entry["tables"].keys() or not keyed <= seen


@dataclass(slots=True, kw_only=True)
class _Dumped(Dumped):
    """What the sections of one schema hold. `keys` are all foreign keys, each with its parent."""

    name: str
    movable: bool = True
    keys: list[tuple[CrossingEntry, str]] = field(default_factory=list)
    among_tables: StrayViews = field(default_factory=StrayViews)
    texts: dict[str, bytes] = field(default_factory=dict)

    def read_tables(self, chunks: Chunks) -> None:
        for unit in scan(chunks):
            self.among_tables.take(unit)
            if (made := created(unit)) and made[1] != MARK:
                self.take(unit)
                self._add(made[1], unit.data)

    def _add(self, table: str, create: bytes) -> None:
        _, own, options = clauses(create)
        self.movable &= b"DIRECTORY" not in tokens(options)
        for key in filter(None, map(FOREIGN_KEY.match, own)):
            name, target = unquoted(tokens(key[0])[2]), unquoted(key[1]) if key[1] else self.name
            entry = CrossingEntry(schema=self.name, table=table, key=name, target=target)
            self.keys.append((entry, unquoted(key[2])))

    @property
    def _views(self) -> set[str]:
        return {*names_in(self.texts["views"]), *invalid_in(self.texts["views"])}

    @property
    def stray(self) -> dict[str, bytes]:
        """The views that stand only among the tables."""
        known = self._views
        return {name: sql for name, sql in self.among_tables.found.items() if name not in known}

    def _counts(self) -> dict[str, int]:
        kinds = Counter(program.title()[0] for program in list(statements(self.texts["programs"]))[1:])
        return {
            "tables": len(self.tables),
            "views": len(self._views) + len(self.stray),
            "triggers": kinds["trigger"] - len(self._orphans()),
            "routines": kinds["procedure"] + kinds["function"] + kinds["package"],
            "events": kinds["event"],
        }

    def _orphans(self) -> list[str]:
        return orphaned_triggers(self.texts["programs"], self.tables)

    def entry(self, listed: SchemaEntry) -> SchemaEntry:
        entry = listed.copy()
        entry["tables"] = {name: now or listed["tables"].get(name, "") for name, now in self.tables.items()}
        entry["sequences"], entry["versioned"] = self.sequences, self.versioned
        if self.notes(listed):
            entry["counts"] = self._counts()
        entry["movable"] = self.movable and listed.get("movable", False)
        if self.stray:  # taking them out moves the offsets
            entry["spans"] = []
        return entry

    def crossings(self, recorded: Sequence[CrossingEntry]) -> list[CrossingEntry]:
        tables = set(map(str.lower, self.tables))
        return [
            key
            for key, parent in self.keys
            if key in recorded or key["target"] != self.name or parent.lower() not in tables
        ]

    def notes(self, listed: SchemaEntry) -> list[str]:
        differences = {
            "in the dump, but not in the catalog": [*self.tables.keys() - listed["tables"], *self.stray],
            "in the catalog, but not in the dump": [*listed["tables"].keys() - self.tables],
            "triggers whose tables the dump lacks": self._orphans(),
        }
        said = [f"{words}: {some_of(sorted(names))}" for words, names in differences.items() if names]
        if not said and listed.get("counts") is not None:
            return []
        has = ", ".join(counted(count, kind[:-1]) for kind, count in self._counts().items() if count)
        begin = f"{self.name} changed during the backup, and comes as it was dumped ({has or 'empty'})"
        return ["; ".join([begin, *said])]


@dataclass(frozen=True, slots=True)
class ChangedBytes:
    """Implements `SectionBytes`. The stored bytes behind it are always checked."""

    chunks: Chunks

    def __iter__(self) -> Iterator[memoryview]:
        return map(memoryview, self.chunks)

    fed = __iter__


@dataclass(frozen=True, slots=True)
class _Reconciled:
    """Implements `RestoreSource`. The `views` move from the tables of their schema to its other views."""

    stored: RestoreSource
    snapshot_id: str
    manifest: Manifest
    views: Mapping[str, bytes]

    def read(self, keys: Collection[str]) -> Iterator[tuple[Section, SectionBytes]]:
        for section, chunks in self.stored.read(keys):
            if section.kind in {"tables", "views"} and (views := self.views.get(section.name)):
                changed = (
                    without_views(chunks) if section.kind == "tables" else chain(chunks, [memoryview(views)])
                )
                yield replace(section, algorithm="", digest=""), ChangedBytes(changed)
            else:
                yield section, chunks
