"""Backs up PostgreSQL's own regression database, the richest input available. Fetched, never committed."""

from __future__ import annotations

import re

import pytest

from hasteward.domain.errors import Refused
from hasteward.domain.snapshots.verdict import VerdictResult

from tests.engines.sql.postgresql.support import regress_kit
from tests.engines.sql.postgresql.support.postgres_kit import drill, exported, programs_of
from tests.engines.sql.postgresql.support.postgres_oracle import Oracle

pytestmark = [pytest.mark.servers, pytest.mark.sweep(1), pytest.mark.timeout(3600)]

#: Patterns of the objects that a refusal names, and their DROP syntax.
_DROPS = {
    r"(?:function|aggregate) (.*) \([^()]*\)": "ROUTINE {}",
    r"cast from (.*) to (.*)": "CAST ({} AS {})",
    r"transform (for .*)": "TRANSFORM {}",
    r"foreign-data wrapper (.*)": "FOREIGN DATA WRAPPER {}",
    r"operator (?:class|family) (.*)": "OPERATOR FAMILY IF EXISTS {}",  # with its classes
    r"(type|access method|publication|event trigger) (.*)": "{} {}",
}
#: with their columns by name: no dump keeps the order of inherited ones
_TABLES = """
SELECT format('"%s"."%s"', nspname, relname), (SELECT string_agg(quote_ident(attname), ', ' ORDER BY attname)
  FROM pg_attribute WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped)
FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
WHERE relkind IN ('r', 'p') AND nspname !~ '^(pg_|information_schema)'
  AND (relkind = 'p' OR c.oid NOT IN (SELECT inhparent FROM pg_inherits)) ORDER BY 1
"""
_DIGEST = """SELECT '{0}', md5(string_agg(r, '' ORDER BY r COLLATE "C"))
FROM (SELECT ROW({1})::text AS r FROM {0}) hs;"""


def drop(named: str) -> str:
    """The statement that drops an object named in a refusal."""
    for pattern, words in _DROPS.items():
        if found := re.fullmatch(pattern, named):
            return f"DROP {words.format(*found.groups())} CASCADE;\n"
    raise AssertionError(f"not known: {named}")


@pytest.mark.parametrize(
    ("major", "part", "parallel"),
    [
        pytest.param("15", 10, 4, id="a tenth", marks=pytest.mark.long),
        pytest.param("15", 1, 1, id="15 through one session", marks=pytest.mark.long),
        *(pytest.param(major, 1, 4, id=major, marks=pytest.mark.long) for major in ("15", "17", "18")),
    ],
)
def test_the_regression_database_comes_back_whole_and_only_what_is_named_needs_a_superuser(
    major: str, part: int, parallel: int
) -> None:
    programs, suite = programs_of(major), regress_kit.suite_of(major)
    files = regress_kit.schedule(suite)
    oracle = Oracle(programs, parallel=parallel)
    try:
        source = oracle.server("source")
        regress_kit.run(source, suite, files[: len(files) // part])
        assert oracle.compare_server(source, as_superuser=True, keep_old=False) == ""

        keeper = oracle.keeper(source)
        keeper.backup()
        with pytest.raises(Refused, match="only a superuser can create") as caught:
            keeper.restore()
        named = caught.value.message.partition("can create: ")[2].split("; ")
        source.psql("\\set ON_ERROR_STOP 0\n" + "".join(map(drop, named)), regress_kit.DATABASE)
        assert oracle.compare_server(source, keep_old=False) == ""
    finally:
        oracle.stop()


@pytest.mark.long
@pytest.mark.parametrize("major", ["15", "17", "18"])
def test_the_regression_database_is_verified(major: str) -> None:
    programs, suite = programs_of(major), regress_kit.suite_of(major)
    oracle = Oracle(programs)
    try:
        source = oracle.server("source")
        regress_kit.run(source, suite, regress_kit.schedule(suite))
        keeper = oracle.keeper(source)
        keeper.backup()
        source.folder.chmod(0o755)  # the scratch server needs the library of the C functions too
        result = drill(keeper, programs=str(programs), as_superuser=True)
    finally:
        oracle.stop()

    assert (result.result, result.differences) == (VerdictResult.VERIFIED, ())


@pytest.mark.long
def test_the_regression_database_comes_back_whole_where_objects_may_be_skipped() -> None:
    oracle, suite = Oracle(programs_of("15")), regress_kit.suite_of("15")
    try:
        source = oracle.server("source")
        regress_kit.run(source, suite, regress_kit.schedule(suite))
        assert oracle.compare_server(source, as_superuser=True, keep_old=False, skip_broken=True) == ""
    finally:
        oracle.stop()


@pytest.mark.long
def test_copies_of_the_regression_database_and_of_its_tables_equal_what_psql_gives() -> None:
    programs, suite, name = programs_of("15"), regress_kit.suite_of("15"), regress_kit.DATABASE
    oracle = Oracle(programs)
    try:
        source = oracle.server("source")
        regress_kit.run(source, suite, regress_kit.schedule(suite))
        assert oracle.compare_copies(source, name, as_superuser=True) == ""

        keeper, script = oracle.keeper(source), ""
        keeper.backup()
        # every fifth: each one reads the whole dump twice
        for line in source.psql(_TABLES, name).splitlines()[::5]:
            table, _, columns = line.partition("|")
            digest, taken = _DIGEST.format(table, columns), exported(keeper, name, table=table)
            script += f"BEGIN; {digest} ALTER TABLE {table} RENAME TO hasteward_was;\n"
            script += f"{taken}{digest} ROLLBACK;\n"
        digests = source.psql(script, name).splitlines()
    finally:
        oracle.stop()

    assert len(digests) > 80
    assert digests[::2] == digests[1::2]
