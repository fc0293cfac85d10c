"""Finds what would prevent the login of a backup from restoring a database. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from typing import Any

from hasteward import Warned
from hasteward_sql.formatting import some


def beyond_load_role(objects: Iterable[str]) -> list[str]:
    """Return the superuser-only `objects` whose restore needs ``--as-superuser``.

    Publications do not need it: they contain no code, and the restore completes them itself.
    """
    return [name for name in objects if not name.startswith("publication ")]


def is_file_table(description: str) -> bool:
    """Whether an object that only a superuser can create is a table of file_fdw."""
    return description.startswith("foreign table ") and description.endswith(" (file_fdw)")


def obstacles(database: str, objects: Iterable[str], lacks: Mapping[str, Any] | None) -> Iterator[Warned]:
    """Yield a warning for each obstacle to restoring `database` with this login.

    `objects` describes what only a superuser can create. `lacks` holds the privileges that the login is
    missing, and is None for a superuser.
    """
    if lacks is None:
        if needed := beyond_load_role(objects):
            text = "has objects that only a superuser can create, so its restore needs --as-superuser"
            yield Warned("dump.superuser", f"database {database} {text}: {some(needed)}")
        return
    restore = f"a restore of database {database} by {lacks['user']}"
    denied = list(objects) + [f"extension {name}" for name in lacks["extensions"]]
    if denied:
        text = "needs --force and leaves these out, unless the server lets that role create them"
        yield Warned("dump.superuser", f"{restore} {text}: {some(denied)}")
    if lacks["createdb"]:
        yield Warned(
            "dump.restore_rights", f"{restore} needs an empty database, because that role lacks CREATEDB"
        )
    elif lacks["database"]:
        yield Warned(
            "dump.restore_rights", f"{restore} cannot replace it, because it belongs to another role"
        )
    elif lacks["owners"]:
        text = "needs --force, and gives that role what these own"
        yield Warned("dump.restore_rights", f"{restore} {text}: {some(lacks['owners'])}")
