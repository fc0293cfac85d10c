"""Where a dump is cut for several sessions: only between statements, and only around what is independent."""

from __future__ import annotations

import pytest

from hasteward_sql.load_order import Demand, Locks, schedule
from hasteward_sql.postgresql.facts.load_steps import LockFinder, load_steps
from hasteward_sql.postgresql.facts.spans import Span, SpanKind, SpanRecorder, parse_spans

from tests.engines.sql.postgresql.support.postgres_kit import finely_cut

HEAD = b"--\n-- dump\n--\n\n\\restrict key\n\nSET statement_timeout = 0;\nSET row_security = off;\n"
TABLES = b"CREATE TABLE s.a (\n    id integer\n);\nCREATE TABLE s.b (\n    id integer\n);\n"
SMALL = b"COPY s.a (id) FROM stdin;\n\\.\n"
LARGE = b"\n-- Data\nCOPY s.b (id) FROM stdin;\n"
ROWS = b"\\N\n\n--\n-- Name: i; Type: INDEX\n\\\\.\nCREATE INDEX i ON s.a USING btree (id);\n" * 2 + b"\\.\n"
KEY = b"ALTER TABLE ONLY s.a\n    ADD CONSTRAINT k PRIMARY KEY (id);\n"
KEY_OF_B = KEY.replace(b"s.a", b"s.b")
INDEX = b"CREATE INDEX i ON s.b USING btree (id);\n"
FOREIGN = b"ALTER TABLE ONLY s.b\n    ADD CONSTRAINT f FOREIGN KEY (id) REFERENCES s.a(id);\n"
END = b"\n-- complete\n\n\\unrestrict key\n\n"


def spans_of(dump: bytes, chunk: int = 4096) -> list[Span]:
    recorder = SpanRecorder()
    with finely_cut(64):
        for at in range(0, len(dump), chunk):
            recorder.write(memoryview(dump)[at : at + chunk])
        return parse_spans([str(span) for span in recorder.spans()], len(dump))


def kinds(dump: bytes) -> str:
    """Of what follows the definitions of the tables."""
    return " ".join(span.kind for span in spans_of(HEAD + TABLES + dump + END)[2:-1])


@pytest.mark.parametrize("chunk", [1, 2, 3, 5, 7, 4096])
def test_the_cuts_are_the_same_however_the_bytes_arrive_and_whatever_they_look_like(chunk: int) -> None:
    function = b"CREATE FUNCTION s.f() AS $_$\n$$;\n" + LARGE + ROWS + KEY + b"$_$;\n"
    comment = b"COMMENT ON INDEX s.i IS 'it''s;\n" + INDEX + b"';\n"
    wanted = [
        (SpanKind.SETTINGS, HEAD),
        (SpanKind.SERIAL, function + TABLES),
        (SpanKind.TABLES, SMALL),
        (SpanKind.COPY, LARGE),
        (SpanKind.ROWS, ROWS),
        (SpanKind.KEYS, KEY),
        (SpanKind.INDEXES, INDEX + comment),
        (SpanKind.FOREIGN, FOREIGN),
        (SpanKind.VALID, b""),
        (SpanKind.SERIAL, b"ALTER TABLE s.b ENABLE ROW LEVEL SECURITY;\n"),
        (SpanKind.END, END),
    ]

    found = spans_of(b"".join(text for _, text in wanted), chunk)

    assert [(span.kind, span.length) for span in found] == [(kind, len(text)) for kind, text in wanted]


@pytest.mark.parametrize(
    "dump",
    [
        b"COPY s.of_an_extension (id) FROM stdin;\n" + ROWS,
        b"CREATE DOMAIN s.d AS integer\n\tCONSTRAINT c CHECK (s.known(VALUE));\n" + LARGE + ROWS,
        b"CREATE TABLE s.c (\n    g integer GENERATED ALWAYS AS ((1 OPERATOR(s.+) 2)) STORED\n);\n" + SMALL,
        LARGE + b"x" * 2_000_000 + b"\n\\.\n",
        b"CREATE TABLE s.p (\n    id integer\n)\nPARTITION BY RANGE (id);\n" + KEY.replace(b"s.a", b"s.p"),
        FOREIGN.replace(b"s.a", b"s.of_an_extension"),
        FOREIGN.replace(b";", b" NOT VALID;"),
        b"ALTER INDEX s.i ATTACH PARTITION s.j;\n",
    ],
    ids=["extension", "domain", "generated", "long row", "partitioned", "unknown", "not valid", "attach"],
)
def test_what_may_depend_on_the_order_stays_in_one_session(dump: bytes) -> None:
    assert kinds(dump) == ""


def test_defaults_and_the_servers_own_functions_do_not_keep_rows_in_order() -> None:
    table = b"CREATE TABLE s.c (\n    n text DEFAULT s.f(),\n    CONSTRAINT c CHECK ((length(n) > 0))\n);\n"
    assert kinds(table + SMALL + SMALL) == "tables"


def locks_of(*statements: bytes) -> list[tuple[str, Locks | None]]:
    """The steps after the rows, each with its kind."""
    dump = HEAD + TABLES + SMALL + LARGE + ROWS + b"".join(statements) + END
    without_locks = {SpanKind.ROWS, SpanKind.SETTINGS, SpanKind.VALID, SpanKind.END}
    finder, offset, steps = LockFinder(), 0, []
    for step in load_steps(spans_of(dump)):
        text = dump[offset : offset + step.length]
        offset += step.length
        if offset > dump.index(ROWS) and step.kind not in without_locks:
            steps.append((str(step.kind), finder.locks(step.kind, text)))
    return steps


def waits(*statements: bytes) -> list[tuple[str, list[int]]]:
    """The steps after the rows, numbered from 0, each with the steps that it waits for."""
    steps = locks_of(*statements)
    demands = [Demand(locks, 1) for _, locks in steps if locks]
    awaited = {turn.step: sorted(turn.after) for turn in schedule(demands)}
    return [(kind, awaited[number]) for number, (kind, _) in enumerate(steps)]


def test_a_foreign_key_waits_for_the_keys_and_unique_indexes_of_both_tables_and_precedes_the_others() -> None:
    clustered = INDEX + b"ALTER TABLE s.b CLUSTER ON i;\nCOMMENT ON INDEX s.i IS 'ON s.a IS ';\n"
    space = b"SET default_tablespace = t;\n"
    unique = INDEX.replace(b"INDEX", b"UNIQUE INDEX")

    assert waits(KEY, KEY_OF_B, KEY_OF_B, clustered, space, unique, unique, FOREIGN, FOREIGN) == [
        ("keys", []),
        ("keys", []),
        ("keys", [1]),
        ("indexes", [6]),
        ("indexes", [2]),
        ("indexes", [2]),
        ("foreign", [0, 2, 4, 5]),
    ]


@pytest.mark.parametrize(
    ("statement", "locks"),
    [
        (
            b'CREATE TRIGGER t AFTER INSERT OR UPDATE OF x, "ON s.b " ON s.a FOR EACH ROW EXECUTE s.f();\n',
            Locks({b"s.a"}),
        ),
        (b"COMMENT ON TRIGGER t ON s.a IS 'x';\n", Locks({b"s.a"})),
        (FOREIGN.replace(b"s.b", b"s.a").replace(b";", b" NOT VALID;"), Locks({b"s.a"})),
        (FOREIGN.replace(b"s.b", b"s.partitioned"), None),
        (b"CREATE CONSTRAINT TRIGGER t AFTER INSERT ON s.a FROM s.b FOR EACH ROW EXECUTE s.f();\n", None),
        (b"ALTER INDEX s.i ATTACH PARTITION s.j;\n", None),
        (b"COMMENT ON TRIGGER t ON s.a IS 'x';\nCOMMENT ON INDEX s.i IS 'x';\n", None),
        (b"CREATE MATERIALIZED VIEW s.v AS SELECT;\n", None),
    ],
)
def test_another_statement_waits_for_all_steps_unless_its_tables_are_known(
    statement: bytes, locks: Locks | None
) -> None:
    assert locks_of(KEY, KEY_OF_B, statement)[-1] == ("serial", locks)


@pytest.mark.parametrize(
    "rest",
    [
        LARGE + b"1\n",
        b"COPY unqualified FROM stdin;\n1\n\\.\n" + SMALL + END,
        b"SELECT ';\n" + END,
        b"SELECT '" + b"x" * 17_000_000 + b"';\n",
    ],
    ids=["rows", "copy", "quote", "long"],
)
def test_a_dump_that_cannot_be_followed_is_not_cut(rest: bytes) -> None:
    assert spans_of(HEAD + TABLES + INDEX + rest) == []


def test_a_small_dump_is_not_cut() -> None:
    recorder = SpanRecorder()
    recorder.write(HEAD + TABLES + LARGE + ROWS + INDEX + END)
    assert recorder.spans() == []


@pytest.mark.parametrize("lines", [["serial 9 0"], ["of-a-later-version 10 0"], ["serial"]])
def test_spans_that_are_not_understood_or_do_not_cover_the_section_are_not_used(lines: list[str]) -> None:
    assert parse_spans(lines, 10) == []
