"""The journal of a restore, stored as marks on the databases and roles in the server itself.

A database that is being loaded, and the role that loads it, have their mark in their comment. A kept database
has it in a setting of the bootstrap superuser (`KEPT`), because its owner could change a comment. The swap
writes that mark in the same transaction as the rename. JSON::

    {"role": "new", "run", "database"}            a database that is being loaded
    {"role": "load", "run"}                       the role that loads it
    {"role": "kept", "run", "job", "undo": replaced by an undo, "keep": false if it shall be dropped,
     "database": its former name, "oid": of the database that has this name now (null: none),
     "template": whether it was one, "kept": [all databases that this swap keeps, ...],
     "free": {NAME: oid of a restored database that replaced none, ...},
     "writes", "columns", "started": added after the swap, see `restore.kept_writes`}

What belongs to no kept database is in the same setting for template0, which no dump reads and no restore
replaces (`Record`)::

    {"role": "added", "copies": [Swap, ...], "tables": [AddedTable, ...], "restores": Restores.text,
     "serial", "access": {NAME: Access, ...}, "whole": {RUN: SetAside, ...},
     "rows_of": {RUN: RowsOf, ...}, "subjects": Restores.subjects_text}

Only a superuser may store a setting that the server does not know. Any other role uses `KEPT_BY_OWNER`.
"""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass, field, replace
from typing import Any

from hasteward_sql.postgresql.names import LOAD_ROLE_PREFIX, NEW_PREFIX, OLD_PREFIX, TEST_DATABASE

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
#: the database with the `Record`
RECORD_IN = "template0"
#: SQL expressions for the record of our login, and for those of all logins
OWN_RECORD = f"(SELECT {KEPT_OF_D} FROM pg_database d WHERE datname = '{RECORD_IN}')"  # noqa: S608  constants
RECORDS = (
    "array(SELECT substring(c, '=(.*)') FROM pg_db_role_setting, unnest(setconfig) c, pg_database d"  # noqa: S608  constants
    f" WHERE setdatabase = d.oid AND datname = '{RECORD_IN}' ORDER BY setrole)"
)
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
class SetAside:
    """What an undo has taken from a table: the `names` of its parts, each with the kind and the oid, and the
    statements that make its `links`.
    """

    names: Sequence[tuple[str, int, str]] = ()
    links: Sequence[str] = ()


@dataclass(frozen=True, slots=True)
class RowsOf:
    """The table whose rows a run has replaced and kept, with the signatures of its `columns` at that time."""

    schema: str
    name: str
    columns: Mapping[str, str]


@dataclass(frozen=True, slots=True)
class AddedTable:
    """A table restored into the database with the oid `database`. Its `oid` is 0 while it is loaded. If an
    undo has given it its `name`, `former` is the one that it had. `whole` is None for one of ``--as``.

    With `rows_of`, the table `name` in the job's `kept_schema` holds the former rows of the table `oid`.
    """

    run: str
    job: str
    database: int
    oid: int = 0
    name: str = ""
    former: str = ""
    whole: SetAside | None = None
    rows_of: RowsOf | None = None


@dataclass(frozen=True, slots=True)
class Access:
    """The `owner` that a database gets when it is loaded, and whether it is then open to the `public`."""

    owner: str
    public: bool = True


@dataclass(frozen=True, slots=True)
class Record:
    """The `restores` of a server, and what the last ones have added without replacing anything.

    A login can write only its own record; the `serial` orders those of several. `access` is by the name of a
    database that is being loaded. It is not in that one's mark, which code of the dump could change.
    """

    copies: tuple[Swap, ...] = ()
    tables: tuple[AddedTable, ...] = ()
    restores: str = ""
    serial: int = 0
    access: Mapping[str, Access] = field(default_factory=dict)
    subjects: str = ""

    @classmethod
    def of(cls, setting: str | None) -> Record:
        """Empty if the mark is missing. `Restores.read` knows an unreadable one for damaged."""
        mark = read_mark(setting)
        try:
            whole = {run: SetAside(**taken) for run, taken in mark.get("whole", {}).items() if taken}
            rows_of = {run: RowsOf(**table) for run, table in mark.get("rows_of", {}).items() if table}
            tables = tuple(
                AddedTable(**table, whole=whole.get(table["run"]), rows_of=rows_of.get(table["run"]))
                for table in mark["tables"]
            )
            return cls(
                tuple(Swap(**{**swap, "kept": ()}) for swap in mark["copies"]),
                tables,
                str(mark.get("restores", "")),
                int(mark.get("serial", 0)),
                {name: Access(**access) for name, access in mark.get("access", {}).items()},
                str(mark.get("subjects", "")),
            )
        except (KeyError, TypeError, ValueError, AttributeError, OverflowError):
            return cls(restores="damaged" if setting else "")

    @property
    def mark(self) -> str:
        """The text of the setting."""
        mark = asdict(self)
        # older versions take a table with an unknown key for damage
        whole = {table["run"]: table.pop("whole") for table in mark["tables"]}
        rows_of = {table["run"]: table.pop("rows_of") for table in mark["tables"]}
        return json.dumps({"role": "added", **mark, "whole": whole, "rows_of": rows_of})

    def with_swap(self, swap: Swap) -> Record:
        """With `swap`, if that keeps no database to put its mark on."""
        return self if swap.kept else replace(self, copies=(*self.copies, swap)[-_REMEMBERED:])

    def with_table(self, new: AddedTable) -> Record:
        """With `new`. Tables under a name of ours are never forgotten: nothing else lists them."""
        tables = (*self.tables, new)
        ours = (
            table for table in tables[:-_REMEMBERED] if not table.oid or table.name.startswith(OLD_PREFIX)
        )
        return replace(self, tables=(*ours, *tables[-_REMEMBERED:]))

    def without_table(self, gone: AddedTable) -> Record:
        """Without a table that was dropped."""
        return replace(self, tables=tuple(table for table in self.tables if table != gone))

    def access_to(self, mark: str | None, otherwise: str) -> Access:
        """For the database with this mark. Older versions recorded none; then `otherwise` is its owner."""
        return self.access.get(str(read_mark(mark).get("database")), Access(otherwise))


def new_mark(run: str, database: str) -> str:
    """The mark of a database that is being loaded."""
    return json.dumps({"run": run, "database": database, "role": "new"})


def marked_loading(comment: str | None) -> bool:
    """Whether this comment marks a database that is being loaded, whatever its name is."""
    mark = read_mark(comment)
    return mark.get("role") == "new" and {"run", "database"} <= mark.keys()


def loading_mark(name: str, comment: str | None, owner: str, owner_comment: str | None = None) -> str | None:
    """The mark of a database whose load has not ended; None for any other.

    A person's comment overwrites the mark. Then the loading role tells, for as long as it is the `owner`.
    """
    if marked_loading(comment):
        return comment
    if owner.startswith(LOAD_ROLE_PREFIX):
        return new_mark(str(read_mark(owner_comment).get("run", "(not known)")), name)
    return None


def has_our_name(name: str, comment: str | None) -> bool:
    """Whether a restore has chosen the name of this database. Any other is the user's."""
    borrowed = name in TEST_DATABASE.values() and marked_loading(comment)
    return name.startswith((NEW_PREFIX, OLD_PREFIX)) or (borrowed and read_mark(comment)["database"] != name)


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
