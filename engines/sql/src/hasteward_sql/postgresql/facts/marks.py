"""The journal of a restore, stored as marks on the databases and roles in the server itself.

A database that is being loaded, and the role that loads it, have their mark in their comment. A kept database
has it in a setting of the bootstrap superuser (`KEPT`), because its owner could change a comment. The swap
writes that mark in the same transaction as the rename. JSON::

    {"role": "new", "run", "database"}            a database that is being loaded
    {"role": "load", "run"}                       the role that loads it
    {"role": "kept", "run", "job", "undo": replaced by an undo, "keep": false if it shall be dropped,
     "database": its former name, "oid": of the database that has this name now (null: none),
     "template": whether it was one, "kept": [all databases that this swap keeps, ...],
     "free": {NAME: oid of a restored database that replaced none, ...}}

A copy that replaces nothing keeps no database, and a mark on the copy would be part of its dumps. Its record
is in the same setting for template0, which no dump reads (`Additions`)::

    {"role": "added", "copies": [Swap, ...], "tables": [AddedTable, ...]}

Only a superuser may store a setting that the server does not know. Any other role uses `KEPT_BY_OWNER`.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import asdict, dataclass, field
from typing import Any

#: the setting with the mark of a kept database
KEPT = "hasteward.kept"
KEPT_BY_OWNER = "application_name"
#: SQL expression for the mark of database `d`
KEPT_OF_D = (
    "(SELECT substring(c, '=(.*)') FROM pg_db_role_setting s, unnest(s.setconfig) c, pg_roles r"
    " WHERE s.setdatabase = d.oid AND rolname = user"
    " AND s.setrole = CASE WHEN rolsuper THEN 10 ELSE r.oid END"
    " AND c ~ '^(hasteward.kept=|application_name=[{])' LIMIT 1)"
)
#: the database with the `Additions`
ADDED_IN = "template0"
#: this many copies, and as many tables, can be undone
_REMEMBERED = 20


@dataclass(frozen=True, slots=True)
class Swap:
    """One swap, as recorded in each database that it keeps."""

    run: str
    job: str
    undo: bool
    keep: bool
    kept: tuple[str, ...]
    free: Mapping[str, int] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class Kept:
    """A replaced database: its former name, and the oid of the database that has this name now."""

    name: str
    database: str
    successor: int | None
    template: bool
    swap: Swap


@dataclass(frozen=True, slots=True)
class AddedTable:
    """A table restored into the database with the oid `database`. Its `oid` is 0 while it is loaded. If an
    undo has given it its `name`, `former` is the one that it had.
    """

    run: str
    job: str
    database: int
    oid: int = 0
    name: str = ""
    former: str = ""


@dataclass(frozen=True, slots=True)
class Additions:
    """What the last restores have added without replacing anything, oldest first."""

    copies: tuple[Swap, ...] = ()
    tables: tuple[AddedTable, ...] = ()

    @classmethod
    def of(cls, setting: str | None) -> Additions:
        """Empty if the mark is missing or unreadable."""
        mark = read_mark(setting)
        try:
            copies = tuple(Swap(**{**one, "kept": ()}) for one in mark["copies"])
            return cls(copies, tuple(AddedTable(**one) for one in mark["tables"]))
        except (KeyError, TypeError):
            return cls()

    @property
    def mark(self) -> str:
        """The text of the setting."""
        return json.dumps({"role": "added", **asdict(self)})

    @property
    def finished(self) -> Additions:
        """Without the tables that were still being loaded."""
        return Additions(self.copies, tuple(one for one in self.tables if one.oid))

    def with_copy(self, swap: Swap) -> Additions:
        """The `finished` ones, and `swap`."""
        return Additions((*self.copies, swap)[-_REMEMBERED:], self.finished.tables)

    def with_table(self, table: AddedTable) -> Additions:
        """The `finished` ones, and `table`."""
        return Additions(self.copies, (*self.finished.tables, table)[-_REMEMBERED:])


def new_mark(run: str, database: str) -> str:
    """The mark of a database that is being loaded."""
    return json.dumps({"run": run, "database": database, "role": "new"})


def marked_loading(comment: str | None) -> bool:
    """Whether this comment marks a database that is being loaded, whatever its name is."""
    mark = read_mark(comment)
    return mark.get("role") == "new" and {"run", "database"} <= mark.keys()


def load_mark(run: str) -> str:
    """The mark of the role that loads."""
    return json.dumps({"run": run, "role": "load"})


def kept_mark(kept: Kept) -> str:
    """The mark of a replaced database."""
    swap = kept.swap
    return json.dumps(
        {
            "role": "kept",
            "run": swap.run,
            "job": swap.job,
            "undo": swap.undo,
            "keep": swap.keep,
            "database": kept.database,
            "oid": kept.successor,
            "template": kept.template,
            "kept": list(swap.kept),
            "free": dict(swap.free),
        }
    )


def read_mark(text: str | None) -> Mapping[str, Any]:
    """The mark in a comment or setting; empty if there is none."""
    try:
        document = json.loads(text or "")
    except ValueError:
        return {}
    return document if isinstance(document, Mapping) else {}


def read_kept(name: str, setting: str | None) -> Kept | None:
    """The mark of the kept database `name`; None if it is missing or unreadable."""
    mark = read_mark(setting)
    if mark.get("role") != "kept":
        return None
    try:
        swap = Swap(
            run=str(mark["run"]),
            job=str(mark["job"]),
            undo=bool(mark["undo"]),
            keep=bool(mark["keep"]),
            kept=tuple(str(one) for one in mark["kept"]),
            free={str(one): int(oid) for one, oid in mark["free"].items()},
        )
        successor = mark["oid"]
        return Kept(
            name=name,
            database=str(mark["database"]),
            successor=None if successor is None else int(successor),
            template=bool(mark["template"]),
            swap=swap,
        )
    except (KeyError, TypeError, ValueError, AttributeError):
        return None
