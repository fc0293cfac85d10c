"""Corrects the catalog of a backup during which a schema migration ran.

Earlier versions read the catalog before the dump, so it can list other objects than the dump contains. The
dump is authoritative, because the digests prove it. If the manifest gives reason for doubt, the schema's dump
is read once before the plan, and all checks of the restore use what it really contains.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from itertools import chain

from hasteward import Manifest, RestoreSource, Section, SectionBytes, counted, some_of
from hasteward_sql.changed_bytes import ChangedBytes
from hasteward_sql.mysql.collect.catalog import MARKER_TABLE
from hasteward_sql.mysql.collect.views import StrayViews, invalid_views_in, view_names_in
from hasteward_sql.mysql.dump.definitions import orphaned_triggers
from hasteward_sql.mysql.dump.schema_splitter import DumpedTables
from hasteward_sql.mysql.facts.manifest import CrossingEntry, SchemaEntry, catalog_of
from hasteward_sql.mysql.facts.program_rewrite import statements
from hasteward_sql.mysql.facts.scanner import Chunks, clauses, created_table, scan, tokens, unquoted
from hasteward_sql.mysql.facts.table_filter import FOREIGN_KEY, without_views
from hasteward_sql.mysql.restore.server.checks import check_source


def reconciled(source: RestoreSource, databases: Collection[str]) -> tuple[RestoreSource, list[str]]:
    """Return the snapshot with a catalog that matches the dump of `databases`, and notes on the differences.

    Catalog and dump can differ if a migration ran during the backup. Only the schemas in doubt are read.
    """
    manifest = source.manifest
    catalog = catalog_of(manifest)
    doubtful = [name for name in check_source(manifest, databases) if _may_differ_from_dump(manifest, name)]
    if not doubtful:
        return source, []
    dumped = _read_dumped_schemas(source, doubtful)
    schemas = dict(catalog["schemas"])
    recorded = catalog.get("crossings", [])
    crossings = [key for key in recorded if key["schema"] not in dumped]
    notes = []
    views = {}
    for name, schema in dumped.items():
        notes += schema.notes(schemas[name])
        schemas[name] = schema.entry(schemas[name])
        crossings += schema.crossings(recorded)
        if stray := schema.stray:
            views[name] = b"".join(stray.values())
    corrected = replace(manifest, catalog={**catalog, "schemas": schemas, "crossings": crossings})
    return _ReconciledSource(source, source.snapshot_id, corrected, views), notes


def _read_dumped_schemas(source: RestoreSource, names: Sequence[str]) -> dict[str, _StoredSchema]:
    """Read the tables, programs and views of these schemas from the snapshot, to see what they contain."""
    dumped = {name: _StoredSchema(name=name) for name in names}
    keys = []
    for name in dumped:
        keys += [f"{kind}:{name}" for kind in ("tables", "programs", "views")]
    for section, chunks in source.read(keys):
        if section.kind == "tables":
            dumped[section.name].read_tables(chunks)
        else:
            dumped[section.name].texts[section.kind] = b"".join(map(bytes, chunks))
    return dumped


def _may_differ_from_dump(manifest: Manifest, schema: str) -> bool:
    """Return whether the manifest's catalog may list other objects for `schema` than its dump contains."""
    catalog = catalog_of(manifest)
    section = manifest.section(f"tables:{schema}")
    entry = catalog["schemas"][schema]
    # A backup records no counts if it has noticed that objects changed during the dump.
    if entry.get("counts") is None:
        return True
    if "one_moment" in catalog:  # Such a backup has compared the definitions before and after the dump.
        return False
    # The parts are the headings that the backup saw, such as "table orders". The oldest manifests have none.
    parts = section.parts if section else ()
    titles = (title.partition(" ") for title, *_ in parts)
    dumped_tables = {name for kind, _, name in titles if kind in {"table", "sequence"}}
    tables_with_keys = {key["table"] for key in catalog.get("crossings", ()) if key["schema"] == schema}
    return dumped_tables != entry["tables"].keys() or not tables_with_keys <= dumped_tables


@dataclass(slots=True, kw_only=True)
class _StoredSchema(DumpedTables):
    """The objects that the stored sections of one schema really contain."""

    name: str
    movable: bool = True
    #: All foreign keys, each with the name of its parent table.
    keys: list[tuple[CrossingEntry, str]] = field(default_factory=list)
    among_tables: StrayViews = field(default_factory=StrayViews)
    #: The SQL of the sections "programs" and "views".
    texts: dict[str, bytes] = field(default_factory=dict)

    def read_tables(self, chunks: Chunks) -> None:
        """Record the tables, foreign keys and stray views of a tables section, except the marker table.

        Stray views were created during the backup, and so were dumped among the tables.
        """
        for unit in scan(chunks):
            self.among_tables.take(unit)
            table = created_table(unit)
            if table and table.name != MARKER_TABLE:
                self.take(unit)
                self._read_definition(table.name, unit.data)

    def _read_definition(self, table: str, create: bytes) -> None:
        """Record the foreign keys in a CREATE TABLE, and whether a DIRECTORY option prevents moving it."""
        definition = clauses(create)
        self.movable &= b"DIRECTORY" not in tokens(definition.options)
        for clause in definition.body:
            key = FOREIGN_KEY.match(clause)
            if key is None:
                continue
            parent_schema, parent, _column = key.groups()
            _keyword, _space, name = tokens(key[0])[:3]
            target = unquoted(parent_schema) if parent_schema else self.name
            entry = CrossingEntry(schema=self.name, table=table, key=unquoted(name), target=target)
            self.keys.append((entry, unquoted(parent)))

    @property
    def _views(self) -> set[str]:
        """The names of all views in the views section, including the invalid views."""
        return {*view_names_in(self.texts["views"]), *invalid_views_in(self.texts["views"])}

    @property
    def stray(self) -> dict[str, bytes]:
        """The SQL, by name, of the views that are in the tables section but not in the views section."""
        known = self._views
        return {name: sql for name, sql in self.among_tables.found.items() if name not in known}

    def _counts(self) -> dict[str, int]:
        """Count the objects of each kind that restoring this dump creates."""
        _header, *programs = statements(self.texts["programs"])
        kinds = Counter(program.title().kind for program in programs)
        return {
            "tables": len(self.tables),
            "views": len(self._views) + len(self.stray),
            "triggers": kinds["trigger"] - len(self._orphaned_triggers()),
            "routines": kinds["procedure"] + kinds["function"] + kinds["package"],
            "events": kinds["event"],
        }

    def _orphaned_triggers(self) -> list[str]:
        """Return the names of the dumped triggers whose tables are not in the dump."""
        return orphaned_triggers(self.texts["programs"], self.tables)

    def entry(self, listed: SchemaEntry) -> SchemaEntry:
        """Return a copy of the catalog entry `listed`, corrected to describe what the dump contains."""
        entry = listed.copy()
        entry["tables"] = {
            name: engine or listed["tables"].get(name, "") for name, engine in self.tables.items()
        }
        entry["sequences"] = self.sequences
        entry["versioned"] = self.versioned
        if self.notes(listed):
            entry["counts"] = self._counts()
        entry["movable"] = self.movable and listed.get("movable", False)
        if self.stray:  # Removing the stray views from the section invalidates the recorded offsets.
            entry["spans"] = []
        return entry

    def crossings(self, recorded: Sequence[CrossingEntry]) -> list[CrossingEntry]:
        """Return the dump's foreign keys that the corrected catalog must list as leaving this schema.

        These are the keys that were `recorded` already, and the keys whose parent table is in another schema
        or is missing from the dump.
        """
        tables = set(map(str.lower, self.tables))
        return [
            key
            for key, parent in self.keys
            if key in recorded or key["target"] != self.name or parent.lower() not in tables
        ]

    def notes(self, listed: SchemaEntry) -> list[str]:
        """Return a note for the plan on how the dump differs from the catalog entry `listed`, if it does."""
        only_dumped = list(self.tables.keys() - listed["tables"]) + list(self.stray)
        only_listed = list(listed["tables"].keys() - self.tables)
        differences = {
            "in the dump, but not in the catalog": only_dumped,
            "in the catalog, but not in the dump": only_listed,
            "triggers whose tables the dump lacks": self._orphaned_triggers(),
        }
        details = [f"{label}: {some_of(sorted(names))}" for label, names in differences.items() if names]
        if not details and listed.get("counts") is not None:
            return []
        counts = [counted(count, kind.removesuffix("s")) for kind, count in self._counts().items() if count]
        content = ", ".join(counts) or "empty"
        summary = f"{self.name} changed during the backup, and is restored as it was dumped ({content})"
        return ["; ".join([summary, *details])]


@dataclass(frozen=True, slots=True)
class _ReconciledSource:
    """A `RestoreSource` with a corrected manifest. `views` has the SQL of the stray views, by schema."""

    stored: RestoreSource
    snapshot_id: str
    manifest: Manifest
    views: Mapping[str, bytes]

    def read(self, keys: Collection[str]) -> Iterator[tuple[Section, SectionBytes]]:
        """Yield the stored sections, with stray views moved from the tables section to the views section."""
        for section, chunks in self.stored.read(keys):
            stray_views = self.views.get(section.name)
            if not stray_views or section.kind not in {"tables", "views"}:
                yield section, chunks
                continue
            changed: Chunks
            if section.kind == "tables":
                changed = without_views(chunks)
            else:
                changed = chain(chunks, [memoryview(stray_views)])
            # The stored digest does not describe the changed bytes.
            yield replace(section, algorithm="", digest=""), ChangedBytes(changed)
