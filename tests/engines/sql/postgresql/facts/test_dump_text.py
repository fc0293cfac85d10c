"""Reading the text of a dump: statements, one table, and what a pattern of tables means."""

from __future__ import annotations

import itertools
import tracemalloc

import pytest

from hasteward import InvalidInput, Unproven
from hasteward_sql.postgresql.facts.excluded_rows import ForeignKey, check_pattern, without_rows
from hasteward_sql.postgresql.facts.statements import Part, parts
from hasteward_sql.postgresql.facts.table.definition import find_table

FUNCTION = b"CREATE FUNCTION f() AS $_$ $$ ' ;\nCOPY public.t (id) FROM stdin;\n9\n\\.\n$_$;\n"
TABLE = (
    b"CREATE TABLE public.t (\n    id numeric(5,2) DEFAULT (ARRAY[1, 2])[1] NOT NULL,\n"
    b'    "a,"";\n" text DEFAULT \' COLLATE x,\'::text COLLATE pg_catalog."C",\n'
    b"    twice numeric GENERATED ALWAYS AS ((id * 2)) STORED,\n    CONSTRAINT c CHECK ((id > 0))\n);\n"
)
COPY = b'COPY public.t (id, "a,"";\n") FROM stdin;\n'
ROWS = b"1\tit's\n2\t\\\\.\n-- Data for Name: u; Type: TABLE DATA; Schema: public; Owner: -\t\n\\.\n"
DUMP = b"-- it's\n" + FUNCTION + TABLE + COPY + ROWS + b"\n"


@pytest.mark.parametrize("size", [1, 2, 3, 5, 7, len(DUMP)])
def test_text_that_looks_like_a_marker_is_not_one_wherever_a_chunk_ends(size: int) -> None:
    found = parts(DUMP[at : at + size] for at in range(0, len(DUMP), size))
    rows_joined = [
        (part, pieces if part is Part.STATEMENT else [b"".join(pieces)])
        for part, group in itertools.groupby(found, lambda one: one[0])
        if (pieces := [text for _, text in group])
    ]

    assert rows_joined == [
        (Part.COMMENT, [b"-- it's\n"]),
        (Part.STATEMENT, [FUNCTION, TABLE, COPY]),
        (Part.ROWS, [ROWS]),
        (Part.COMMENT, [b"\n"]),
    ]


def test_a_dump_that_ends_within_rows_is_refused() -> None:
    with pytest.raises(Unproven, match="ends within the rows"):
        list(parts([COPY + b"1\n"]))


def test_a_table_keeps_its_types_collations_and_generated_columns() -> None:
    table = find_table([DUMP], "t", "shop", "UTF8")

    assert (str(table), table.rows) == ("public.t", 3)
    assert b"".join(table.script([DUMP], "s", "u")) == (
        b'CREATE TABLE "s"."u" (\n    id numeric(5,2),\n    "a,"";\n" text COLLATE pg_catalog."C",\n'
        b"    twice numeric GENERATED ALWAYS AS ((id * 2)) STORED\n);\n"
        + COPY.replace(b"public.t", b'"s"."u"')
        + ROWS
    )


def test_a_table_of_a_gigabyte_passes_in_flat_memory() -> None:
    rows = (b"x" * 1023 + b"\n") * 1024
    table = find_table([DUMP], "t", "shop", "UTF8")
    dump = itertools.chain([TABLE, COPY], itertools.repeat(rows, 1024), [b"\\.\n"])
    tracemalloc.start()
    try:
        size = sum(map(len, table.script(dump, "s", "u")))
        _, peak = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()

    assert size > 1024**3
    assert peak < 8 * 1024**2


def test_a_pattern_is_matched_part_by_part_and_includes_partitions() -> None:
    tables = [
        {"oid": 1, "schema": "public", "name": "audit", "partitioned": True, "children": [2]},
        {"oid": 2, "schema": "old", "name": "y2020", "partitioned": False, "children": []},
        {"oid": 3, "schema": "audit", "name": "notes", "partitioned": False, "children": []},
    ]
    keys = [{"name": "about", "table": 3, "into": 1}, {"name": "follows", "table": 1, "into": 1}]

    found = without_rows("shop", tables, keys, ["aud*", "other.*.notes"])

    assert found.tables == (("old", "y2020"), ("public", "audit"))
    assert found.keys == (ForeignKey(("audit", "notes"), "about", ("public", "audit"), partitioned=False),)
    assert found.matched == {"aud*"}


@pytest.mark.parametrize("pattern", ["", "a..b", "a.b.c.d", "public."])
def test_a_pattern_that_names_no_table_is_refused(pattern: str) -> None:
    with pytest.raises(InvalidInput, match="is not TABLE"):
        check_pattern(pattern)
