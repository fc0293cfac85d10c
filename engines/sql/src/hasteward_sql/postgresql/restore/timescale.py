"""TimescaleDB keeps its tables in a catalog of its own, which a dump holds as rows.

They load only into the same version of the extension, and only while it does not act on them itself. Its
makers call ``timescaledb_pre_restore()`` and ``timescaledb_post_restore()`` around a load; the first sets
what `pause` sets.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from hasteward import EngineContext, HastewardError, Warned
from hasteward_sql.postgresql.collect.client import Login, run_script
from hasteward_sql.postgresql.facts.quoting import identifier
from hasteward_sql.postgresql.restore.target import Item

NAME: Final = "timescaledb"
#: also starts the scheduler of its jobs, which ends with the sessions of a database that is renamed
_RESUME: Final = (
    "SELECT format('SELECT %s.timescaledb_post_restore()', extnamespace::regnamespace)"
    " FROM pg_extension WHERE extname = 'timescaledb' \\gexec\n"
)


def uses(item: Item) -> bool:
    """Whether the database has the extension."""
    return item.uses(NAME)


def pause(item: Item) -> str:
    """The statement before the load. It lasts until the database gets its own settings, at the end."""
    name = identifier(item.loaded_as)
    return f"ALTER DATABASE {name} SET timescaledb.restoring = on;\n" if uses(item) else ""


def resume(context: EngineContext, login: Login, databases: Iterable[str]) -> None:
    """Start the jobs of databases that have become live."""
    for name in databases:
        try:
            what = f"starting the jobs of TimescaleDB in {name}"
            run_script(context, login, _RESUME, what=what, database=name)
        except HastewardError as error:
            text = f"{error.message}; run SELECT timescaledb_post_restore() there"
            context.reporter.emit(Warned("restore.timescaledb", text))
