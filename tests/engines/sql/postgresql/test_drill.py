"""A restore drill of a real PostgreSQL reports no false differences, and names the real ones."""

from __future__ import annotations

import itertools
import tempfile
import threading
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
import sweeps

from hasteward.domain.errors import DependencyError, Refused, Untried
from hasteward.domain.snapshots.verdict import VerdictResult

from tests.engines.sql.postgresql.support.postgres_kit import drill

pytestmark = [pytest.mark.servers, pytest.mark.timeout(300)]

#: the number of drills of a database under write load
DRILLS = sweeps.size(5, 50)
#: Definitions that the server prints differently after a reload, and rows that change their location.
REWRITTEN = """
CREATE DATABASE written STRATEGY file_copy; \\connect written
CREATE TABLE w (id int PRIMARY KEY, status varchar(20) CHECK (status IN ('new', 'paid', 'sent')),
  a int, b int, CHECK (a BETWEEN 1 AND 500000 AND b > 0 OR a IS NULL), body text);
INSERT INTO w SELECT n, 'paid', n, 1, repeat(md5(n::text), n * 7919 % 60)
  FROM generate_series(1, 3000) n;
DELETE FROM w WHERE id % 3 = 0; UPDATE w SET b = b + 1 WHERE id % 7 = 0;
CREATE VIEW late AS SELECT * FROM w WHERE status IN ('new', 'sent') AND a BETWEEN 3 AND 9 AND b <> 4;
CREATE INDEX ON w (a) WHERE status IN ('new', 'sent');
CREATE VIEW kinds AS SELECT 'new' AS kind UNION ALL SELECT 'paid' WHERE EXISTS (SELECT 'x' FROM w);
CREATE TABLE parent (a int); CREATE TABLE child (b text) INHERITS (parent);
INSERT INTO child VALUES (1, 'one'); ALTER TABLE parent ADD c int DEFAULT 3;
CREATE TYPE hue AS ENUM ('a', 'b', 'c', 'd', 'e', 'f', 'g', 'h', 'i', 'j', 'k', 'l');
CREATE TABLE spread (h hue) PARTITION BY HASH (h);
CREATE TABLE spread_0 PARTITION OF spread FOR VALUES WITH (MODULUS 2, REMAINDER 0);
CREATE TABLE spread_1 PARTITION OF spread FOR VALUES WITH (MODULUS 2, REMAINDER 1);
INSERT INTO spread SELECT unnest(enum_range(NULL::hue));
ALTER ROLE ALL SET statement_timeout TO '1h';
"""


def test_every_kind_of_object_is_restored_and_verified(clean: Any, keeper: Any) -> None:
    clean.fill()
    clean.psql(REWRITTEN)
    keeper.backup()
    clean.psql("ALTER ROLE ALL RESET statement_timeout")

    result = drill(keeper, as_superuser=True)

    assert (result.result, result.differences) == (VerdictResult.VERIFIED, ())


#: Functions with unqualified names, called from table definitions.
OF_EXTENSIONS = """
CREATE SCHEMA geo; CREATE EXTENSION cube SCHEMA geo; CREATE EXTENSION earthdistance SCHEMA geo;
SET search_path = public, geo;
CREATE FUNCTION one() RETURNS int LANGUAGE sql IMMUTABLE AS 'SELECT 1';
CREATE FUNCTION next(int) RETURNS int LANGUAGE sql IMMUTABLE AS 'SELECT $1 + one()';
CREATE TABLE places (lat float8, at earth GENERATED ALWAYS AS (ll_to_earth(lat, 1)) STORED,
  kind varchar(9) CHECK (kind IN ('a', 'b')));
CREATE TABLE parts (n int) PARTITION BY LIST (next(n));
CREATE TABLE part PARTITION OF parts FOR VALUES IN (2);
INSERT INTO places (lat) VALUES (42); INSERT INTO parts VALUES (1);
CREATE EXTENSION postgres_fdw; CREATE SERVER far FOREIGN DATA WRAPPER postgres_fdw;
"""


@pytest.mark.long
def test_what_extensions_bring_loads_without_a_superuser_and_is_verified(app: Any, keeper: Any) -> None:
    app.psql(OF_EXTENSIONS, "app")
    keeper.backup()

    result = drill(keeper)
    keeper.restore(keep_old=False)

    assert (result.result, result.differences) == (VerdictResult.VERIFIED, ())
    assert app.psql("SELECT fdwname, fdwacl FROM pg_foreign_data_wrapper", "app") == "postgres_fdw|"


def test_what_somebody_has_changed_in_a_snapshot_is_named(app: Any, keeper: Any) -> None:
    app.psql("CREATE TABLE u (n int); CREATE EXTENSION pg_trgm; CREATE SEQUENCE s", "app")
    keeper.backup()
    (snapshot,) = [one for one in keeper.repository.listed if one.tags.type == "backup"]
    whole = keeper.repository.files[snapshot.id]

    def without(begin: bytes, end: bytes = b"\n--\n-- ") -> Callable[[], bytes]:
        at = whole.index(begin)
        return lambda: whole[:at] + whole[whole.index(end, at + len(begin)) :]

    changes: dict[str, Callable[[], bytes]] = {
        "database app: rows of table public.t": lambda: whole.replace(b"2\ttwo\n", b""),
        "database app: table public.u": without(b"\n--\n-- Name: u; Type: TABLE;"),
        "database app: sequence public.s": without(b"\n--\n-- Name: s; Type: SEQUENCE;"),
        "database app: extension pg_trgm": without(b"\n--\n-- Name: pg_trgm; Type: EXTENSION;"),
        "role app": without(b'BEGIN;\nCREATE ROLE "app"', b"COMMIT;\n"),
    }
    named = {}
    for what, changed in changes.items():
        data = keeper.repository.files[snapshot.id] = changed()
        keeper.repository.listed = [
            replace(one, size=len(data)) if one.id == snapshot.id else one for one in keeper.repository.listed
        ]
        result = drill(keeper)
        assert result.result is VerdictResult.DIFFERS
        named[what] = result.differences

    assert named == {what: (f"{what} in the repository differs from what was dumped",) for what in changes}


def test_a_changed_cell_is_found_by_the_restore_and_named(app: Any, keeper: Any) -> None:
    keeper.backup()
    (snapshot,) = [one for one in keeper.repository.listed if one.tags.type == "backup"]
    files = keeper.repository.files
    files[snapshot.id] = files[snapshot.id].replace(b"2\ttwo\n", b"2\ttoo\n")

    result = drill(keeper)

    assert result.differences == (
        "database app: rows of table public.t in the repository differs from what was dumped",
    )


def test_programs_of_another_version_are_refused(app: Any, keeper: Any) -> None:
    keeper.backup()
    with tempfile.TemporaryDirectory(dir="/tmp") as folder:
        program = Path(folder, "initdb")
        program.write_text("#!/bin/sh\necho 'initdb (PostgreSQL) 9.6.1'\n")
        for path in (program.parent, program):
            path.chmod(0o755)

        with pytest.raises(DependencyError, match=r"needs the programs of PostgreSQL .*9\.6\.1"):
            drill(keeper, programs=folder)


#: Concurrent application load: it changes rows, tables, privileges and sequences.
BUSY = """
INSERT INTO t SELECT n, repeat(md5(random()::text), (random() * 30)::int)
  FROM generate_series({0}, {0} + 99) n;
UPDATE t SET v = md5(v) WHERE id % 7 = {0} % 7; DELETE FROM t WHERE id % 11 = {0} % 11;
CREATE TABLE IF NOT EXISTS made_{1} (n serial, v varchar(9) CHECK (v IN ('a', 'b')));
INSERT INTO made_{1} (v) VALUES ('a'), ('b'); GRANT SELECT ON made_{1} TO app;
"""


@pytest.mark.long
@pytest.mark.timeout(3600)
def test_no_drill_of_a_database_that_is_written_to_finds_a_difference(app: Any, keeper: Any) -> None:
    ended = threading.Event()

    def work() -> None:
        for number in itertools.count(1):
            if ended.is_set():
                return
            app.psql(BUSY.format(number * 100, number % 40), "app")

    writer = threading.Thread(target=work)
    writer.start()
    found = []
    try:
        for _ in range(DRILLS):
            keeper.backup()
            found.append(drill(keeper))
    finally:
        ended.set()
        writer.join()

    assert [one.differences for one in found] == [()] * DRILLS
    assert {one.result for one in found} == {VerdictResult.VERIFIED}


@pytest.mark.long
def test_tables_of_file_fdw_are_verified_without_a_superuser(clean: Any, keeper: Any) -> None:
    """Spilo shows the server's log in such tables."""
    clean.psql(
        """CREATE DATABASE logs STRATEGY file_copy;\n\\connect logs
        CREATE EXTENSION file_fdw; CREATE SERVER files FOREIGN DATA WRAPPER file_fdw;
        CREATE TABLE log (line text, CHECK (false) NO INHERIT);
        CREATE FOREIGN TABLE monday () INHERITS (log) SERVER files OPTIONS (filename '../1.csv');
        CREATE VIEW failures AS SELECT * FROM monday WHERE line ~ 'FATAL'"""
    )
    keeper.backup()

    assert drill(keeper).result is VerdictResult.VERIFIED
    assert "restore.as_superuser" not in keeper.reporter.warnings()
    with pytest.raises(Refused, match="only a superuser can create: foreign table"):
        keeper.restore()


def test_a_drill_runs_no_program_of_file_fdw(clean: Any, keeper: Any) -> None:
    clean.psql(
        """CREATE DATABASE logs STRATEGY file_copy;\n\\connect logs
        CREATE EXTENSION file_fdw; CREATE SERVER files FOREIGN DATA WRAPPER file_fdw;
        CREATE FOREIGN TABLE output (n int) SERVER files OPTIONS (program 'echo 1');
        CREATE FUNCTION read(int) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT n FROM public.output';
        CREATE TABLE t AS SELECT 1 AS n; CREATE INDEX ON t (read(n))"""
    )
    keeper.backup()

    with pytest.raises(Untried, match="foreign table is restricted"):
        drill(keeper)
    with pytest.raises(Untried, match="has no handler") as caught:
        drill(keeper, settings=(("restrict_nonsystem_relation_kind", ""),))
    assert "--as-superuser" in caught.value.hint
