r"""Compares our backup and restore with PostgreSQL's own tools.

SQL fills a source server. `pg_dumpall | psql` copies it into an empty server; our backup is restored into
another empty one, and over the source. The three results are compared: each database's pg_dump output, the
rows of every table and materialized view, and roles and other global objects.

    oracle = Oracle(programs)
    assert oracle.compare("CREATE DATABASE app;\n\\connect app\nCREATE TABLE ...") == ""
"""

from __future__ import annotations

import difflib
import os
import re
import shutil
import subprocess
import tempfile
from collections.abc import Iterable
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from hasteward import RestoreOptions
from hasteward.domain.events import Warned
from hasteward.ports.context import Tuning

from tests.engines.sql.postgresql.support.postgres_kit import Postgres, conninfo, restore_from
from tests.engines.standalone.support import standalone_kit

#: an alias that no table may have as its name
_ROW = "hasteward_row"
_RELATIONS = rf"""
SET client_encoding = 'SQL_ASCII';
SELECT format('SELECT %L, count(*), md5(coalesce(string_agg({_ROW}::text, E''\n'' ORDER BY {_ROW}::text'
 ' COLLATE "C"), '''')) FROM ONLY %s {_ROW}', c.oid::regclass, c.oid::regclass)
FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
WHERE relkind IN ('r', 'm') AND relispopulated AND nspname !~ '^pg_' AND nspname <> 'information_schema'
ORDER BY n.nspname, c.relname \gexec
"""  # noqa: S608  names of ours
_EXTENSIONS = "SELECT extname, extversion, extowner::regrole FROM pg_extension ORDER BY 1;"
_DATABASES = "SELECT datname FROM pg_database WHERE datallowconn AND datname !~ '^hasteward_' ORDER BY 1"
#: The bootstrap superuser already exists: pg_dumpall alters it, and we leave it unchanged.
_THERE_BEFORE = re.compile(r'^(?:psql:.*)?ERROR:  role "postgres" already exists$')
_SUPERUSER = re.compile(r"^(?:CREATE|ALTER) ROLE postgres(?:;| WITH .*)$")
_SETTING = re.compile(r"^ALTER ROLE .* IN DATABASE .* SET ")
_KEY = re.compile(r"^\\(?:un)?restrict ")
#: the serial column of each table whose rows the regression suite numbers itself; emp1 is new in 18
_COLLIDING = {"transition_table_level1": "level1_no", "transition_table_level2": "level2_no", "emp1": "id"}


@dataclass
class Oracle:
    """Creates fresh servers of one version, and compares our restore with `pg_dumpall | psql`."""

    programs: Path
    settings: str = ""
    folder: Path = field(default_factory=lambda: Path(tempfile.mkdtemp(prefix="hso-", dir="/tmp")))
    seeds: dict[str, Path] = field(default_factory=dict)
    servers: list[Postgres] = field(default_factory=list)
    #: the warnings of our last backup
    warnings: tuple[str, ...] = ()
    #: as ``--parallel``
    parallel: int = 0

    def server(self, system: str = "another") -> Postgres:
        """A new empty server; two with the same `system` share a system identifier."""
        if system not in self.seeds:
            first = Postgres(self.programs, settings=self.settings)
            first.program("pg_ctl", "-D", first.data, "-m", "fast", "-w", "stop")
            self.seeds[system] = self.folder / system
            subprocess.run(["cp", "-a", first.data, str(self.seeds[system])], check=True)
            shutil.rmtree(first.folder)
        made = Postgres(self.programs, seed=self.seeds[system], settings=self.settings)
        self.servers.append(made)
        return made

    def keeper(self, server: Postgres) -> Any:
        """hasteward on a server."""
        secret = self.folder / "secret"
        secret.write_text(standalone_kit.PASSWORD + "\n")
        return standalone_kit.Steward(
            standalone_kit.local(self.folder / "locks"),
            standalone_kit.HostRef(server.prefix),
            {"db_type": "postgres", "secret_file": str(secret)},
            tuning=Tuning(stall_seconds=60, lock_seconds=2, parallel=self.parallel),
        )

    def compare(self, text: str, **options: Any) -> str:
        """Diff the two methods on this SQL; "" if they agree. `options` are for our restore."""
        source = self.server("source")
        source.psql(text)
        return self.compare_server(source, **options)

    def compare_server(self, source: Postgres, **options: Any) -> str:
        """Like `compare`, for a server that is already filled."""
        plain, ours = self.server(), self.server()
        said = replay(plain, source.program("pg_dumpall", "-U", "postgres"))
        keeper = self.keeper(source)
        keeper.backup()
        self.warnings = tuple(one.text for one in keeper.reporter.events if isinstance(one, Warned))
        there = self.keeper(ours)
        there.repository = keeper.repository
        there.restore(**options)
        advance_colliding(plain)
        keeper.restore(**options)
        wanted = look(plain)
        found = [("pg_dumpall | psql itself fails", said)]
        found += [
            (f"restored into an empty server: {name}", lines)
            for name, lines in differences(wanted, look(ours))
        ]
        found += [
            (f"restored over the live server: {name}", lines)
            for name, lines in differences(wanted, look(source))
        ]
        return "\n".join("\n".join([title, *lines]) for title, lines in found if lines)

    def compare_copies(self, source: Postgres, database: str, **options: Any) -> str:
        """Diff copies of `database` with `pg_dump | psql`: one beside it, and one in another cluster."""
        keeper, plain, other = self.keeper(source), self.server(), self.server()
        said = replay(plain, source.program("pg_dumpall", "-U", "postgres"))
        before = look(source)
        keeper.backup()
        there = self.keeper(other)
        there.repository = keeper.repository
        restore_from(there, RestoreOptions(from_cluster=standalone_kit.CLUSTER, **options))
        advance_colliding(plain)
        keeper.restore(database, rename="clone", **options)
        found = [("pg_dumpall | psql itself fails", said)]
        found += [
            (f"in another cluster: {name}", lines) for name, lines in differences(look(plain), look(other))
        ]
        after = look(source)
        clone = {"clone": after.pop("clone")}
        found += [(f"the source: {name}", lines) for name, lines in differences(before, after)]
        plain.psql(f'ALTER DATABASE "{database}" RENAME TO clone')
        wanted = {"clone": look(plain)["clone"]}
        found += [("under another name", lines) for _, lines in differences(wanted, clone)]
        return "\n".join("\n".join([title, *lines]) for title, lines in found if lines)

    def stop(self) -> None:
        """Stop the remaining servers and remove their folders."""
        for server in self.servers:
            server.stop()
        self.servers.clear()
        shutil.rmtree(self.folder, ignore_errors=True)


def advance_colliding(server: Postgres) -> None:
    """Move the sequences of the regression database whose next number violates a primary key."""
    if "regression" not in server.names():
        return
    for table, column in _COLLIDING.items():
        if server.psql(f"SELECT to_regclass('{table}_{column}_seq')", "regression"):
            statement = f"SELECT setval('{table}_{column}_seq', max({column})) FROM {table}"  # noqa: S608
            server.psql(statement, "regression")


def replay(server: Postgres, text: str) -> list[str]:
    """Run a script with psql, continuing after errors; returns the unexpected errors."""
    words = [*server.prefix, "psql", "-X", "-q", "-o", "/dev/null", "-U", "postgres", "-d", "postgres"]
    done = subprocess.run(
        words,
        input=text.encode("utf-8", "surrogateescape"),
        capture_output=True,
        env={"PATH": os.environ["PATH"], "PGPASSWORD": standalone_kit.PASSWORD},
        check=False,
        timeout=600,
    )
    lines = done.stderr.decode("utf-8", "replace").splitlines()
    return [line for line in lines if "ERROR:  " in line and not _THERE_BEFORE.match(line)]


def look(server: Postgres) -> dict[str, list[str]]:
    """The full content of a server by database; global objects are under ""."""
    said = {"": server.program("pg_dumpall", "-U", "postgres", "--globals-only")}
    for name in server.psql(_DATABASES).splitlines():
        # pg_dumpall restores the content of these two, but not their properties.
        create = [] if name in {"postgres", "template1"} else ["-C"]
        content = server.program("pg_dump", "-U", "postgres", *create, "-d", conninfo(name))
        said[name] = f"{content}\n{server.psql(_RELATIONS, name)}\n{server.psql(_EXTENSIONS, name)}"
    return {name: _plain(text) for name, text in said.items()}


def _plain(text: str) -> list[str]:
    """Normalize a dump: drop its random keys and the superuser's password, and sort the per-database role
    settings, whose order depends on when they were created.
    """
    lines = [line for line in text.split("\n") if not _KEY.match(line) and not _SUPERUSER.match(line)]
    of_roles = sorted(line for line in lines if _SETTING.match(line))
    return [of_roles.pop(0) if _SETTING.match(line) else line for line in lines]


def differences(wanted: dict[str, list[str]], found: dict[str, list[str]]) -> Iterable[tuple[str, list[str]]]:
    """For each database that differs, its lines that do."""
    for name in sorted({*wanted, *found}):
        pair = (wanted.get(name, []), found.get(name, []))
        if pair[0] != pair[1]:
            lines = difflib.unified_diff(*pair, "pg_dumpall | psql", "hasteward", n=2, lineterm="")
            yield name or "the whole server", [line[:300] for line in lines][:200]
