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
     "writes", "columns", "started": added after the swap, see `restore.server.kept_writes`}

What belongs to no kept database is in the same setting for template0, which no dump reads and no restore
replaces (`RestoreRecord`)::

    {"role": "added", "copies": [Swap, ...], "tables": [AddedTable, ...], "restores": Restores.text,
     "serial", "access": {NAME: Access, ...}, "whole": {RUN: SetAside, ...},
     "rows_of": {RUN: RowsOf, ...}, "subjects": Restores.subjects_text, "origins": Restores.origins_text}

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
#: a regular expression for the ``name=value`` of either setting
MARK_PATTERN = "^(hasteward.kept=|application_name=[{])"
#: SQL expression for the mark of database `d`
KEPT_OF_D = (
    "(SELECT substring(c, '=(.*)') FROM pg_db_role_setting s, unnest(s.setconfig) c, pg_roles r"  # noqa: S608  constants
    " WHERE s.setdatabase = d.oid AND rolname = user"
    " AND s.setrole = CASE WHEN rolsuper THEN 10 ELSE r.oid END"
    f" AND c ~ '{MARK_PATTERN}' LIMIT 1)"
)
#: the database with the `RestoreRecord`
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
    #: whether the run was an undo
    undo: bool
    #: false if the replaced databases are to be dropped
    keep: bool
    #: the names under which the replaced databases are kept
    kept: tuple[str, ...]
    #: the OID of each restored database that replaced none, by name
    free: Mapping[str, int] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class KeptMark:
    """A replaced database: its former name, and the oid of the database that has this name now."""

    name: str
    database: str
    successor: int | None
    template: bool
    swap: Swap


@dataclass(frozen=True, slots=True)
class SetAside:
    """What an undo has removed from a table, so that it can be given back.

    `names` holds the kind, OID and former name of each of the table's parts. `links` are the statements that
    recreate its links to other objects.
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
class RaisedSequence:
    """A live sequence with its state before a run raised it, and the last value that the run gave it."""

    oid: int
    last_value: int
    is_called: bool
    raised_to: int


@dataclass(frozen=True, slots=True)
class AddedTable:
    """A table that was restored into the database with the OID `database`.

    `oid` is 0 while the table is being loaded. If an undo has renamed the table to `name`, `former` is its
    earlier name. `whole` is None for a copy that was made with ``--as``.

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
    raised: tuple[RaisedSequence, ...] = field(default=(), compare=False)


@dataclass(frozen=True, slots=True)
class Access:
    """The `owner` that a database gets when it is loaded, and whether it is then open to the `public`."""

    owner: str
    public: bool = True


@dataclass(frozen=True, slots=True)
class RestoreRecord:
    """A server's history of `restores`, and the databases and tables that recent restores have added.

    A login can write only its own record; `serial` orders the records of several logins. `access` is keyed by
    the name of a database that is being loaded. It is not stored in that database's mark, because code in the
    dump could change the mark.
    """

    copies: tuple[Swap, ...] = ()
    tables: tuple[AddedTable, ...] = ()
    restores: str = ""
    serial: int = 0
    access: Mapping[str, Access] = field(default_factory=dict)
    subjects: str = ""
    origins: str = ""

    @classmethod
    def of(cls, setting: str | None) -> RestoreRecord:
        """Parse a record from the text of its setting. A missing setting gives an empty record.

        An unreadable setting gives a record whose history `Restores.read` reports as damaged.
        """
        mark = read_mark(setting)
        try:
            whole = {run: SetAside(**taken) for run, taken in mark.get("whole", {}).items() if taken}
            rows_of = {run: RowsOf(**table) for run, table in mark.get("rows_of", {}).items() if table}
            raised = mark.get("raised", {})
            tables = tuple(
                AddedTable(
                    **table,
                    whole=whole.get(table["run"]),
                    rows_of=rows_of.get(table["run"]),
                    raised=tuple(RaisedSequence(**sequence) for sequence in raised.get(table["run"], ())),
                )
                for table in mark["tables"]
            )
            return cls(
                copies=tuple(Swap(**{**swap, "kept": ()}) for swap in mark["copies"]),
                tables=tables,
                restores=str(mark.get("restores", "")),
                serial=int(mark.get("serial", 0)),
                access={name: Access(**access) for name, access in mark.get("access", {}).items()},
                subjects=str(mark.get("subjects", "")),
                origins=str(mark.get("origins", "")),
            )
        except KeyError, TypeError, ValueError, AttributeError, OverflowError:
            return cls(restores="damaged" if setting else "")

    @property
    def mark(self) -> str:
        """The record as JSON, which is stored in a setting on the server."""
        mark = asdict(self)
        # These fields are stored separately, because older releases treat a table's unknown keys as damage.
        whole = {table["run"]: table.pop("whole") for table in mark["tables"]}
        rows_of = {table["run"]: table.pop("rows_of") for table in mark["tables"]}
        raised = {table["run"]: table.pop("raised") for table in mark["tables"]}
        return json.dumps({"role": "added", **mark, "whole": whole, "rows_of": rows_of, "raised": raised})

    def with_swap(self, swap: Swap) -> RestoreRecord:
        """Return the record with `swap` added, so that an undo can find the databases that it has added.

        The oldest swaps beyond the limit are forgotten. A swap that has replaced a database is not added,
        because the mark on the kept database records it.
        """
        return self if swap.kept else replace(self, copies=(*self.copies, swap)[-_REMEMBERED:])

    def with_table(self, new: AddedTable) -> RestoreRecord:
        """Return the record with the table `new` added, forgetting the oldest tables beyond the limit.

        A table that is still being loaded (its `oid` is 0), or that is kept for an undo, is never forgotten,
        because nothing else lists it.
        """
        tables = (*self.tables, new)
        older = tables[:-_REMEMBERED]
        recent = tables[-_REMEMBERED:]
        still_needed = tuple(table for table in older if not table.oid or table.name.startswith(OLD_PREFIX))
        return replace(self, tables=still_needed + recent)

    def without_table(self, gone: AddedTable) -> RestoreRecord:
        """Return the record without a table that was dropped."""
        return replace(self, tables=tuple(table for table in self.tables if table != gone))

    def access_to(self, mark: str | None, otherwise: str) -> Access:
        """Return the intended owner and public access of the database that has the loading `mark`.

        Older releases did not record them. In that case the role `otherwise` is the owner.
        """
        database = str(read_mark(mark).get("database"))
        return self.access.get(database, Access(owner=otherwise))


def new_mark(run: str, database: str) -> str:
    """Return the comment that marks a database as being loaded by `run`, to become `database`."""
    return json.dumps({"run": run, "database": database, "role": "new"})


def marked_loading(comment: str | None) -> bool:
    """Whether this comment marks a database that is being loaded, whatever its name is."""
    mark = read_mark(comment)
    return mark.get("role") == "new" and {"run", "database"} <= mark.keys()


def loading_mark(name: str, comment: str | None, owner: str, owner_comment: str | None = None) -> str | None:
    """Return the JSON mark of a database that a restore has not finished loading; None for any other.

    The mark is the database's `comment`, which a person may have overwritten. If a loading role is still the
    `owner`, the mark is rebuilt, with the run that the role's own comment names.
    """
    if marked_loading(comment):
        return comment
    if owner.startswith(LOAD_ROLE_PREFIX):
        return new_mark(str(read_mark(owner_comment).get("run", "(not known)")), name)
    return None


def has_our_name(name: str, comment: str | None) -> bool:
    """Return whether a restore, and not the user, has chosen the name of this database.

    Such a name usually has one of our prefixes. But pg_cron can be created only in its configured database or
    in "contrib_regression", so a restore borrows that name during the load. The mark in `comment` then names
    another database as the final one.
    """
    is_loading_test_database = name in TEST_DATABASE.values() and marked_loading(comment)
    is_borrowed = is_loading_test_database and read_mark(comment)["database"] != name
    return name.startswith((NEW_PREFIX, OLD_PREFIX)) or is_borrowed


def load_mark(run: str) -> str:
    """Return the comment that marks a role as the loading role of `run`."""
    return json.dumps({"run": run, "role": "load"})


def kept_mark(kept: KeptMark) -> str:
    """Return the JSON mark of a replaced database, from which its swap can be undone."""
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
    """Parse the JSON mark in a comment or setting. Any other text gives an empty mapping."""
    try:
        document = json.loads(text or "")
    except ValueError:
        return {}
    return document if isinstance(document, Mapping) else {}


def read_kept(name: str, setting: str | None) -> KeptMark | None:
    """Parse the mark of the kept database `name`. Returns None if it is missing or unreadable."""
    mark = read_mark(setting)
    if mark.get("role") != "kept":
        return None
    try:
        swap = Swap(
            run=str(mark["run"]),
            job=str(mark["job"]),
            undo=bool(mark["undo"]),
            keep=bool(mark["keep"]),
            kept=tuple(str(database) for database in mark["kept"]),
            free={str(database): int(oid) for database, oid in mark["free"].items()},
        )
        successor = mark["oid"]
        return KeptMark(
            name=name,
            database=str(mark["database"]),
            successor=None if successor is None else int(successor),
            template=bool(mark["template"]),
            swap=swap,
        )
    except KeyError, TypeError, ValueError, AttributeError:
        return None
