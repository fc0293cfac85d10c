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
from hasteward_sql.postgresql.restore.model import DatabaseRestore

NAME: Final = "timescaledb"
#: Also starts the scheduler of its jobs, which ends with the sessions of a database that is renamed.
_RESUME: Final = (
    "SELECT format('SELECT %s.timescaledb_post_restore()', extnamespace::regnamespace)"
    " FROM pg_extension WHERE extname = 'timescaledb' \\gexec\n"
)


def uses(item: DatabaseRestore) -> bool:
    """Return whether the database has the extension TimescaleDB."""
    return item.uses(NAME)


def pause(item: DatabaseRestore) -> str:
    """Return the statement that puts TimescaleDB into restore mode; "" if the database does not use it.

    The mode lasts until the database's settings are reset at the end of the load.
    """
    name = identifier(item.loaded_as)
    return f"ALTER DATABASE {name} SET timescaledb.restoring = on;\n" if uses(item) else ""


def resume(context: EngineContext, login: Login, databases: Iterable[str]) -> None:
    """Start TimescaleDB's background jobs in databases that have gone live. A failure is only a warning."""
    for name in databases:
        try:
            what = f"starting the jobs of TimescaleDB in {name}"
            run_script(context, login, _RESUME, what=what, database=name)
        except HastewardError as error:
            text = f"{error.message}; run SELECT timescaledb_post_restore() there"
            context.reporter.emit(Warned("restore.timescaledb", text))
