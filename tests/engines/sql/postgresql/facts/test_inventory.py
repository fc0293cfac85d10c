"""A dump's inventory is independent of its chunking, and of whether its blocks are known in advance."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from hasteward import DumpObject
from hasteward_kit.domain.inventory import differences
from hasteward_sql.postgresql.facts import inventory
from hasteward_sql.postgresql.facts.inventory import Blocks, Columns, DumpInventory

HEAD = (
    b"\n--\n-- Data for Name: %s; Type: TABLE DATA; Schema: public; Owner: -\n--\n\n"
    b"COPY public.t (v) FROM stdin;\n"
)
ROWS = st.lists(st.text("ab\\-", max_size=40).map(lambda text: text.replace("\\", "\\\\").encode()))


def read(dump: bytes, step: int, blocks: Blocks) -> dict[str, DumpObject]:
    """The inventory of a dump that arrives in pieces."""
    found = DumpInventory("postgres", blocks)
    found.begin("database", "app")
    for at in range(0, len(dump), step):
        found.write(memoryview(dump)[at : at + step])
    return dict(found.things())


@given(st.lists(ROWS, min_size=1, max_size=3), st.integers(1, 99), st.integers(1, 9999))
def test_rows_are_counted_and_hashed_once(tables: list[list[bytes]], small: int, large: int) -> None:
    dump = b"".join(
        HEAD % str(number).encode() + b"".join(row + b"\n" for row in rows) + b"\\.\n\n"
        for number, rows in enumerate(tables)
    )
    blocks: Blocks = {}
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(inventory, "_BLOCK", 64)
        first = read(dump, small, blocks)
        known = dict(blocks)
        second = read(dump, large, blocks)

    found = [first[f"database app: rows of table public.{number}"] for number in range(len(tables))]
    assert [one.rows for one in found] == [len(rows) for rows in tables]
    assert first == second == read(dump, large, {})
    assert blocks == known


@pytest.mark.timeout(60)
def test_a_huge_row_that_arrives_in_small_pieces_is_one_row() -> None:
    """Copying the row for each chunk would move terabytes."""
    dump = HEAD % b"t" + b"a\n" + b"x" * 40_000_000 + b"\nb\n\\.\n\n"

    found = read(dump, 200, {})

    assert found["database app: rows of table public.t"].rows == 3
    assert found == read(dump, len(dump), {})


def table(name: bytes, columns: bytes, rows: bytes, *, root: bytes = b"") -> bytes:
    """The rows of a table as pg_dump writes them; with `root`, those of a partition."""
    via = b"-- load via partition root public.%s\n" % root if root else b""
    head = b"\n--\n-- Data for Name: %s; Type: TABLE DATA; Schema: public; Owner: -\n--\n\n" % name
    return head + via + b"COPY public.%s %s FROM stdin;\n%s\\.\n\n" % (root or name, columns, rows)


def large(*objects: tuple[int, list[bytes]]) -> bytes:
    """Large objects with their pieces, in one group."""
    return b"\n--\n-- Data for Name: 1..9; Type: BLOBS; Schema: -; Owner: -\n--\n\n" + b"".join(
        b"SELECT pg_catalog.lo_open('%d', 131072);\n" % oid
        + b"".join(b"SELECT pg_catalog.lowrite(0, '%s');\n" % piece for piece in pieces)
        for oid, pieces in objects
    )


def view(text: bytes) -> bytes:
    return b"\n--\n-- Name: v; Type: VIEW; Schema: public; Owner: -\n--\n\nCREATE VIEW v AS %s;\n" % text


def differing(stored: bytes, restored: bytes, step: int) -> list[str]:
    columns: Columns = {}
    found = []
    for dump in (stored, restored):
        one = DumpInventory("postgres", {}, columns)
        one.begin("database", "app")
        for at in range(0, len(dump), step):
            one.write(dump[at : at + step])
        found.append(one.things())
    return [text.removeprefix("database app: ") for text in differences(*found)]


ROWS_DIFFER = ["rows of table public.t: not the same"]


@pytest.mark.parametrize("step", [1, 7, 9999])
@pytest.mark.parametrize(
    ("stored", "restored", "named"),
    [
        (table(b"t", b'(a, "b, (\n")', b"1\t2\n3\t4\n"), table(b"t", b'("b, (\n", a)', b"4\t3\n2\t1\n"), []),
        (table(b"t", b"(a, b)", b"1\t2\n"), table(b"t", b"(b, a)", b"1\t2\n"), ROWS_DIFFER),
        (table(b"t", b"AS NEW", b"1\n"), table(b"t", b"AS NEW", b"2\n"), ROWS_DIFFER),
        (table(b"t", b"(json)", b"1\n"), table(b"t", b'("json")', b"1\n"), []),
        (table(b"t", b"(a, b)", b"1\t2\n"), table(b"t", b"(a, c)", b"1\t2\n"), ROWS_DIFFER),
        (table(b"t", b"", b"\n\n"), table(b"t", b"", b"\n"), ["rows of table public.t: 1 instead of 2"]),
        (
            table(b"p", b"(a)", b"x\ny\n", root=b"t") + table(b"q", b"(a)", b"", root=b"t"),
            table(b"p", b"(a)", b"y\n", root=b"t") + table(b"q", b"(a)", b"x\n", root=b"t"),
            [],
        ),
        (table(b"p", b"(a)", b"x\n", root=b"t"), table(b"p", b"(a)", b"y\n", root=b"t"), ROWS_DIFFER),
        (large((1, [b"a"]), (2, [b"b"])), large((2, [b"b"])) + large((1, [b"a"])), []),
        (large((1, [b"a"]), (2, [b"b"])), large((1, [b"b"]), (2, [b"a"])), ["large objects: not the same"]),
        (large((1, [b"a", b"b"])), large((1, [b"b", b"a"])), ["large objects: not the same"]),
        (view(b"SELECT (a OR b) AND c"), view(b"SELECT a OR (b AND c)"), ["view public.v: not the same"]),
        (view(b"SELECT 'a b'"), view(b"SELECT 'ab'"), ["view public.v: not the same"]),
        (view(b"SELECT\na,\nb,\nc"), view(b"SELECT\nb,\na,\nc"), ["view public.v: not the same"]),
    ],
)
def test_only_what_means_something_else_differs(
    stored: bytes, restored: bytes, named: list[str], step: int
) -> None:
    assert differing(stored, restored, step) == named


def test_thousands_of_tables_may_arrive_at_once() -> None:
    dump = b"".join(table(b"t%d" % number, b"(a)", b"1\n") for number in range(2000))

    assert len(read(dump, len(dump), {})) == 2000
