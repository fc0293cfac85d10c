"""A database of an unprivileged owner, whose rows are compared and put back."""

from __future__ import annotations

import os
import subprocess
import time
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from hasteward import CompareOptions, DumpOptions, RowComparison, Selection
from hasteward_sql.postgresql.facts.quoting import literal
from hasteward_standalone.plugin import plugin

from tests.engines.cnpg.support.cnpg_kit import MemorySink, Stored, stored
from tests.engines.sql.postgresql.support.postgres_kit import Postgres
from tests.engines.standalone.support.standalone_kit import CLUSTER, PASSWORD

_ALL_ROWS = r"""
SET TimeZone = UTC; SET bytea_output = hex; SET extra_float_digits = 3;
SELECT format('SELECT %L, encode(textsend(ROW(r.*)::text), ''escape'') FROM ONLY %1$s AS r ORDER BY 2',
  oid::regclass)
FROM pg_class WHERE relkind = 'r' AND relowner = 'clerk'::regrole ORDER BY 1 \gexec
"""


@dataclass
class Shop:
    """The database ``shop`` of the role ``clerk``. `file` is the script of the last comparison."""

    server: Postgres
    keeper: Any
    file: Path

    def create(self, content: str, *, encoding: str = "UTF8", extensions: str = "") -> None:
        self.server.psql(
            f"CREATE ROLE clerk LOGIN PASSWORD {literal(PASSWORD)};"
            f" CREATE DATABASE shop OWNER clerk TEMPLATE template0 ENCODING '{encoding}' LC_COLLATE 'C'"
            f" LC_CTYPE 'C';\n\\connect shop\n{extensions}"
        )
        self.sql(content)

    def sql(self, text: str) -> str:
        return self.server.psql(f"SET client_encoding = UTF8; SET ROLE clerk; {text}", "shop")

    def wait_for(self, condition: str) -> None:
        """Wait until a session of ``clerk`` meets a condition on pg_stat_activity."""
        query = f"SELECT count(*) FROM pg_stat_activity WHERE usename = 'clerk' AND {condition}"  # noqa: S608
        while self.sql(query) == "0":
            time.sleep(0.02)

    def wait_until(self, condition: str) -> None:
        """Wait until a condition holds in a new session."""
        while self.sql(f"SELECT {condition}") != "t":
            time.sleep(0.02)

    def rows(self) -> str:
        """Every row of every table, byte by byte."""
        return self.sql("SET client_encoding = SQL_ASCII;" + _ALL_ROWS)

    def backup(self, *without_rows: str) -> Stored:
        sink = MemorySink()
        options = DumpOptions(selection=Selection(("shop",), exclude_table_data=without_rows))
        proof = plugin.dump(self.keeper.context(), CLUSTER, sink, options)
        # small chunks end within rows, characters and end markers
        return replace(stored(sink, proof), chunk=7 if len(sink.data) < 100_000 else 65536)

    def compare(self, backup: Stored, **options: Any) -> RowComparison:
        script = MemorySink()
        asked = CompareOptions("shop", script=script, **options)
        result = plugin.compare_rows(self.keeper.context(), CLUSTER, backup, asked)
        self.file.write_text(script.data.decode())
        return result

    def edit(self, old: str, new: str) -> None:
        text = self.file.read_text()
        assert old in text
        self.file.write_text(text.replace(old, new, 1))

    def start_psql(self, *arguments: str, **variables: str) -> subprocess.Popen[str]:
        return subprocess.Popen(
            [*self.server.prefix, "psql", "-U", "clerk", "-d", "shop", *arguments],
            env={"PATH": os.environ["PATH"], "PGPASSWORD": PASSWORD, "PSQLRC": os.devnull, **variables},
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            encoding="utf-8",
            errors="replace",
        )

    def psql(self, *arguments: str, **variables: str) -> tuple[int, str]:
        """Run psql with the script on its standard input."""
        with self.start_psql(*arguments, **variables) as client:
            output, _ = client.communicate(self.file.read_bytes().decode(), timeout=200)
        return client.returncode, output

    def apply(self, *arguments: str, **variables: str) -> str:
        status, output = self.psql(*arguments, **variables)
        assert status == 0, output
        return output

    def stop_message(self, *arguments: str, **variables: str) -> str:
        """Apply a script that must fail and change nothing."""
        before = self.rows()
        status, output = self.psql(*arguments, **variables)
        assert status != 0, output
        assert self.rows() == before
        return output

    def lose(self, accident: str, **options: Any) -> str:
        """Back up, have the accident, and compare. Returns the rows from before."""
        before, backup = self.rows(), self.backup()
        self.sql(accident)
        assert self.rows() != before
        self.compare(backup, **options)
        return before


def summary(result: RowComparison) -> dict[str, Any]:
    """The missing, changed and new rows of each table, or the code of the reason that it has no counts."""
    tables: dict[str, Any] = {}
    for table in result.tables:
        name, counts = table.name.removeprefix("public."), table.counts
        tables[name] = (counts.missing, counts.changed, counts.new) if counts else table.notes[0].code
    return tables
