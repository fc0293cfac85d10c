"""Finds the rows that must not be put back, because they could be mistaken for others or attached to them."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import chain

from hasteward_sql.comparison.differences import Differences, Row, RowState
from hasteward_sql.comparison.graph import Cause, Reason, Reference, RowGraph
from hasteward_sql.comparison.key_rule import KeyRule, Sameness
from hasteward_sql.comparison.scope import Relations, Scope
from hasteward_sql.comparison.storage import Storage, ValueSet
from hasteward_sql.comparison.tables import NULL, SEPARATOR, ForeignKey, TableName


@dataclass(frozen=True, slots=True)
class Link:
    """A foreign key of `child`. `parent` is None if its rows were not matched."""

    id: int
    key: ForeignKey
    child: Differences
    parent: Differences | None

    def needed_by(self, child_row: Sequence[bytes]) -> Reference | None:
        """Return the foreign key value by which a child row refers to its parent; None if it has a NULL."""
        return self._reference(self.child.pair.pick(child_row, self.key.columns))

    def offered_by(self, parent_row: Sequence[bytes]) -> Reference | None:
        """Return the value by which children refer to this parent row; None if NULL or not compared."""
        if self.parent is None:
            return None
        return self._reference(self.parent.pair.pick(parent_row, self.key.parent_columns))

    def needs(self, child_rows: Iterable[Row]) -> Iterator[tuple[int, Reference]]:
        """Yield each child row's id with its foreign key value in the snapshot, skipping NULLs."""
        for row in child_rows:
            if reference := self.needed_by(row.older):
                yield row.id, reference

    def offers(self, parent_rows: Iterable[Row]) -> Iterator[tuple[int, Reference]]:
        """Yield each parent row's id with the value that children referred to in the snapshot."""
        for row in parent_rows:
            if reference := self.offered_by(row.older):
                yield row.id, reference

    def _reference(self, values: Sequence[bytes]) -> Reference | None:
        """Return this link's id with the values as the parent's index compares them; None if one is NULL."""
        if NULL in values:
            return None
        if self.parent is None:
            return self.id, SEPARATOR.join(values)
        return self.id, self.parent.pair.folded(self.key.parent_columns, values)


class Conflicts:
    """Decides which missing rows are unsafe to put back.

    `tables` are the compared tables. `uncompared` are those that both sides have, but whose rows are unknown.
    """

    def __init__(
        self,
        storage: Storage,
        scope: Scope,
        tables: Mapping[TableName, Differences],
        uncompared: Collection[TableName],
    ) -> None:
        """Collect the foreign keys that must be checked before a child row is put back.

        If the parent's rows could not be matched by key, the link has no `parent`, which puts its children in
        doubt. No link is needed if such a parent is known to have lost and changed no rows.
        """
        self.graph = RowGraph(storage)
        self.scope = scope
        #: the foreign keys of each child table
        self.links: dict[TableName, list[Link]] = defaultdict(list)
        self._storage = storage
        self._tables = tables
        #: the rule for each table, except where the user or a split brain has settled the question
        self._rules: dict[TableName, KeyRule] = {}
        for table in tables.values():
            for key in table.pair.foreign_keys:
                parent = tables.get(key.parent)
                if parent and parent.is_matched and parent.pair.compares(key.parent_columns):
                    self.links[table.name].append(Link(storage.new_id(), key, table, parent))
                elif key.parent in uncompared or (parent and (parent.missing or parent.changed)):
                    self.links[table.name].append(Link(storage.new_id(), key, table, parent=None))

    def find(self, relations: Relations) -> None:
        """Record in `graph` which rows must not be put back ("held"), and why.

        A row is held if ``--table`` does not cover it, if its INSERT would fail, or if its parent may be a
        different row now. The descendants of a held row are held too.
        """
        for name in relations.parents_first(self._tables):
            if name not in self.scope.trusted and not self.scope.is_branch:
                self._rules[name] = self._key_rule(self._tables[name])
        links = list(chain.from_iterable(self.links.values()))
        self._connect(links, RowState.MISSING)
        if self.scope.named:
            self._hold_unwanted()
        self._add_equal_rows(relations)
        self._connect(links, RowState.EQUAL)
        for table in self._tables.values():
            self._hold_uninsertable(table)
        for link in links:
            self._block_doubtful_parents(link)
        self.graph.spread()

    def is_reused(self, table: Differences, row: Row) -> bool:
        """Return whether the key of a changed row is in doubt, so that the snapshot's row may be lost."""
        rule = self._rules.get(table.name)
        if rule is None or not rule.doubts_changed_rows:
            return False
        if not rule.counter_went_back and not self._edited_columns(table, row):
            return False
        return rule.judge(row.older, row.newer) is Sameness.REUSED

    def looks_like_another(self, table: Differences, row: Row) -> bool:
        """Return whether a changed row is too unlike the snapshot's row for a flag to be suggested."""
        rule = self._rules.get(table.name)
        if rule is None or not rule.looks_like_another(row.older, row.newer):
            return False
        return self.why_doubtful(table, row) is not None

    def why_doubtful(self, table: Differences, row: Row) -> Reason | None:
        """Return why a changed row may be another row that has got the same key; None if it is the same row.

        A key can be reused after a deletion, or be given out on both diverged branches. Children must not be
        attached to such a row, unless the user vouches for the table with ``--trust-key``.
        """
        if table.name in self.scope.trusted:
            return None
        if self.scope.is_branch:
            return Reason.DIFFERS
        # With --changed, the user says that the differences in these columns are edits.
        named_columns = self.scope.changed.get(table.name, set())
        if named_columns.issuperset(table.pair.differing(row.older, row.newer)):
            return None
        if self.is_reused(table, row):
            return Reason.REUSED
        if self._edited_columns(table, row) <= named_columns:
            return None
        is_same = self._rules[table.name].judge(row.older, row.newer) is Sameness.SAME
        return None if is_same else Reason.DIFFERS

    def unlinked_columns(self, link: Link, row: Row) -> set[str]:
        """Return the columns of a changed row that ON DELETE SET NULL of the foreign key `link` has cleared.

        They count only if they are NULL now, and the parent row that they referred to is gone.
        """
        if not link.key.sets_null:
            return set()
        pair = link.child.pair
        columns = [name for name in pair.differing(row.older, row.newer) if name in link.key.columns]
        if set(pair.pick(row.newer, columns)) != {NULL}:
            return set()
        reference = link.needed_by(row.older)
        if reference is None or not self.graph.is_parent_missing(reference):
            return set()
        return set(columns)

    def why_blocked(self, link: Link, reference: Reference) -> set[Cause]:
        """Return why no child row may point to the parent value `reference`; empty if that is safe.

        If the parent table's rows were not matched by key, all values are blocked, except with
        ``--trust-key``.
        """
        if link.parent is None and link.key.parent not in self.scope.trusted:
            return {Cause(Reason.UNKNOWN, link.key.parent)}
        return self.graph.why_blocked(reference)

    def _key_rule(self, table: Differences) -> KeyRule:
        """Return the rule for a table's keys, with the doubts that the table inherits from its parents.

        A profile whose key is its user's id has the counter of the users. And a unique reference to a parent
        whose key is in doubt does not show that a row is the same.
        """
        rule = table.key_rule()
        for link in self.links[table.name]:
            parent_rule = self._rules.get(link.key.parent)
            if not (link.parent and link.parent.changed and parent_rule and parent_rule.doubts_changed_rows):
                continue
            rule = replace(rule, doubted_columns=rule.doubted_columns.union(link.key.columns))
            if parent_rule.counter_went_back and set(link.key.columns) <= set(table.pair.key):
                rule = replace(rule, counter_went_back=True)
        return rule

    def _edited_columns(self, table: Differences, row: Row) -> set[str]:
        """Return the columns in which a changed row differs, except through ON DELETE SET NULL."""
        columns = set(table.pair.differing(row.older, row.newer))
        for link in self.links[table.name]:
            columns -= self.unlinked_columns(link, row)
        return columns

    def _connect(self, links: Iterable[Link], state: RowState) -> None:
        """Record in the graph how the rows in `state` refer to each other through the foreign keys `links`.

        A parent row "offers" its referenced value, and a child row "needs" its foreign key value. A link has
        no `parent` if that table's rows could not be paired by key.
        """
        for link in links:
            if link.parent is not None:
                self.graph.add_offers(link.offers(link.parent.rows(state)))
                self.graph.add_needs(link.needs(link.child.rows(state)), cascades=not link.key.sets_null)

    def _hold_unwanted(self) -> None:
        """Keep the missing rows that the user has not asked for from being put back.

        Wanted are the rows of the ``--table`` tables, and the child rows that were deleted with them.
        """
        named = [table for table in self._tables.values() if table.name in self.scope.named]
        self.graph.want(row.id for table in named for row in table.rows(RowState.MISSING))
        for table in self._tables.values():
            unwanted = (row.id for row in table.rows(RowState.MISSING) if not self.graph.is_wanted(row.id))
            self.graph.hold(unwanted, Cause(Reason.NOT_ASKED, table.name))

    def _add_equal_rows(self, relations: Relations) -> None:
        """Load the unchanged rows of the tables that lie between a changed row and a row to put back.

        Two diverged servers that each made a different customer 7 may each have made an identical cart 7 for
        that customer. The missing items of one cart must not be put into the other, and only the cart's row
        leads from the customer to them. In a table that was filled anew, the equal rows are doubtful
        themselves. `trusted` tables (``--trust-key``) are exempt.
        """
        descendants_of_changed: set[TableName] = set()
        ancestors_of_restored: set[TableName] = set()
        for name, table in self._tables.items():
            if table.changed and name not in self.scope.trusted:
                descendants_of_changed |= relations.with_descendants(relations.children[name])
            if table.missing or name in self.scope.changed:
                ancestors_of_restored |= relations.with_ancestors(relations.parents[name])
        for name, table in self._tables.items():
            is_refilled = name in self._rules and self._rules[name].doubts_equal_rows
            may_be_doubtful = is_refilled or name in descendants_of_changed
            if may_be_doubtful and name in ancestors_of_restored and name not in self.scope.trusted:
                table.add_equal_rows()

    def _hold_uninsertable(self, table: Differences) -> None:
        """Keep missing rows from being put back if their INSERT would fail.

        Either the table's definition allows no inserts, or another row now has one of their unique values.
        """
        if not table.missing:
            return
        pair = table.pair
        if pair.insert_obstacle:
            self.graph.hold(
                (row.id for row in table.rows(RowState.MISSING)), Cause(Reason.OBSTACLE, table.name)
            )
        elif table.new or table.changed:
            for key in filter(pair.compares, pair.newer.keys + pair.newer.nullable_keys):
                self.graph.hold(self._displaced(table, key), Cause(Reason.TAKEN, table.name))

    def _displaced(self, table: Differences, key: Sequence[str]) -> Iterator[int]:
        """Yield the missing rows whose value in a unique key now belongs to a new or changed row."""
        pair = table.pair
        live_rows = chain(table.rows(RowState.NEW), table.rows(RowState.CHANGED))
        taken = ValueSet(self._storage, (pair.folded(key, pair.pick(row.newer, key)) for row in live_rows))
        for row in table.rows(RowState.MISSING):
            values = pair.pick(row.older, key)
            if NULL not in values and pair.folded(key, values) in taken:
                yield row.id

    def _block_doubtful_parents(self, link: Link) -> None:
        """Keep children from being attached to a parent that may be a different row now.

        That is a parent that was not compared, has changed without explanation, or has lost the referenced
        value.
        """
        parent, name = link.parent, link.key.parent
        if parent is None:
            if name not in self.scope.trusted:
                children = link.needs(link.child.rows(RowState.MISSING))
                self.graph.hold((row for row, _ in children), Cause(Reason.UNKNOWN, name))
            return
        # Without child rows to decide on, the parents need no check.
        if not any(map(link.child.has, (RowState.MISSING, RowState.CHANGED, RowState.EQUAL))):
            return
        for reason in (Reason.DIFFERS, Reason.REUSED):
            offers = link.offers(self._doubtful_rows(parent, reason))
            self.graph.block((reference for _, reference in offers), Cause(reason, name))
        self.graph.block(self._withdrawn(link, parent), Cause(Reason.RENAMED, name))

    def _doubtful_rows(self, table: Differences, reason: Reason) -> Iterator[Row]:
        """Yield the rows that both sides have by key, and that may be different rows for this `reason`."""
        rule = self._rules.get(table.name)
        if reason is Reason.REUSED:
            if rule is None or not rule.doubts_changed_rows:
                return
            for row in table.rows(RowState.EQUAL):
                if rule.judge(row.older, row.newer) is not Sameness.SAME:
                    yield row
        for row in table.rows(RowState.CHANGED):
            if self.why_doubtful(table, row) is reason:
                yield row

    def _withdrawn(self, link: Link, parent: Differences) -> Iterator[Reference]:
        """Yield the former values of parent rows whose referenced columns have changed since the snapshot.

        A child that is put back with such a value would not find its parent. Nothing is yielded if
        ``--changed`` restores all those columns.
        """
        differing = parent.columns.keys() & link.key.parent_columns
        if differing <= self.scope.changed.get(parent.name, set()):
            return
        for row in parent.rows(RowState.CHANGED):
            reference = link.offered_by(row.older)
            if reference and reference != link.offered_by(row.newer):
                yield reference
