"""A damaged table costs only its own rows, and no other failure is taken for damage."""

# ruff: noqa: S608 - names of ours

from __future__ import annotations

import contextlib
import time
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

import pytest

from hasteward import ConnectionLost, Refused, RunFailed
from hasteward.domain.snapshots.verdict import VerdictResult

from tests.engines.sql.postgresql.support.postgres_comparison_kit import Shop, summary
from tests.engines.sql.postgresql.support.postgres_kit import Postgres
from tests.engines.standalone.support.standalone_kit import PASSWORD, Watched

pytestmark = pytest.mark.servers

PAGE = 8192
READY = "ready to accept connections"
CRASHED = "was terminated by signal"
#: The sound rows before the last page are more than a backup can take back.
ORDERS = """
CREATE TABLE orders (id serial PRIMARY KEY, note text);
INSERT INTO orders (note) SELECT repeat('order', 200) FROM generate_series(1, 9000);
CREATE TABLE items (id int CONSTRAINT of_order REFERENCES orders); INSERT INTO items VALUES (1);
"""
SMALL = "CREATE TABLE orders AS SELECT 1 AS id; ALTER TABLE orders OWNER TO app"


def file_of(server: Postgres, table: str) -> Path:
    return Path(server.data, server.psql(f"SELECT pg_relation_filepath('{table}')", "app"))


@contextlib.contextmanager
def stopped(server: Postgres) -> Iterator[None]:
    server.program("pg_ctl", "-D", server.data, "-m", "fast", "stop")
    try:
        yield
    finally:
        server.start()


def overwrite(path: Path, offset: int, data: bytes) -> None:
    with path.open("r+b") as file:
        file.seek(offset)
        file.write(data)


def spoil_last_page(path: Path) -> None:
    overwrite(path, path.stat().st_size - PAGE, b"\xff" * 64)


def damage(server: Postgres, *tables: str) -> None:
    files = [file_of(server, table) for table in tables]
    with stopped(server):
        for path in files:
            spoil_last_page(path)


def unread(keeper: Any, **options: Any) -> dict[str, str]:
    """Back up, and return the text of each gap by its subject."""
    gaps = keeper.gaps(**options)
    assert {code for code, _ in gaps} <= {"dump.unread_table"}
    return {subject: gap.text for (_, subject), gap in gaps.items()}


def assert_verified(keeper: Any, server: Postgres) -> None:
    verified = keeper.verify(programs=str(server.programs))
    assert (verified.differences, verified.result) == ((), VerdictResult.VERIFIED)


def test_the_rest_is_saved_and_restored_and_the_older_backup_replaces_the_damage(
    app: Postgres, keeper: Any
) -> None:
    app.psql(ORDERS, "app")
    whole = keeper.backup().snapshot
    damage(app, "orders")

    result = keeper.backup()

    (gap,) = result.gaps
    assert (gap.code, gap.subject) == ("dump.unread_table", "app.public.orders")
    assert "invalid page in block" in gap.text
    assert b"orderorder" not in keeper.repository.files[result.snapshot]
    assert_verified(keeper, app)
    with pytest.raises(Refused) as refused:
        keeper.restore()
    assert refused.value.code == "restore.empties"
    keeper.restore("app", rename="copy")
    asked = "SELECT count(*) FROM orders; TABLE items; SELECT count(*) FROM t"
    assert app.psql(asked, "copy").split() == ["0", "1", "2"]

    keeper.restore("app", snapshot=whole)
    assert app.psql(asked, "app").split() == ["9000", "1", "2"]
    keeper.undo()

    table = {"snapshot": whole, "table": "public.orders", "replace_table": True}
    with pytest.raises(Refused, match="is damaged, so its rows cannot be kept"):
        keeper.restore("app", **table)
    keeper.restore("app", keep_old=False, **table)
    assert app.psql(asked, "app").split() == ["9000", "1", "2"]
    assert unread(keeper) == {}


def test_the_older_rows_fill_an_unread_table_though_newer_rows_of_others_lack_their_parents(
    app: Postgres, keeper: Any
) -> None:
    app.psql(ORDERS, "app")
    whole = keeper.backup().snapshot
    app.psql("INSERT INTO orders DEFAULT VALUES; INSERT INTO items VALUES (9001)", "app")
    damage(app, "orders")
    keeper.backup()
    keeper.restore("app", force=True)

    keeper.restore("app", snapshot=whole, table="public.orders", replace_table=True)

    asked = "SELECT count(*) FROM orders; TABLE items; SELECT nextval('orders_id_seq')"
    assert app.psql(asked, "app").split() == ["9000", "1", "9001", "9002"]
    assert app.psql("SELECT convalidated FROM pg_constraint WHERE conname = 'of_order'", "app") == "f"


def test_a_damaged_live_table_does_not_keep_the_others_from_being_compared(
    app: Postgres, keeper: Any, tmp_path: Path
) -> None:
    shop = Shop(app, keeper, tmp_path / "back.sql")
    shop.create(f"{ORDERS} CREATE TABLE a (id int PRIMARY KEY); INSERT INTO a VALUES (1), (2)")
    backup = shop.backup()
    shop.sql("DELETE FROM a WHERE id = 2")
    path = Path(app.data, shop.sql("SELECT pg_relation_filepath('orders')"))
    with stopped(app):
        spoil_last_page(path)

    assert summary(shop.compare(backup)) == {"a": (1, 0, 0), "items": (0, None, 0), "orders": "rows.excluded"}

    shop.apply()
    assert shop.sql("SELECT count(*) FROM a") == "2"


def test_every_kind_of_damage_is_found_in_one_search(app: Postgres, keeper: Any) -> None:
    wide = ", ".join(f"a_column_with_a_long_name_{number} int" for number in range(200))
    app.psql(
        f"""
        CREATE TABLE "A wide.one" ({wide}); INSERT INTO "A wide.one" DEFAULT VALUES;
        CREATE TABLE no_file AS SELECT 1 AS n;
        CREATE TABLE no_chunk AS SELECT string_agg(md5(n::text), '') FROM generate_series(1, 999) n;
        CREATE TABLE no_status AS SELECT 1 AS n;
        CREATE TABLE compressed AS SELECT 'mark' || repeat('x', 9000) AS v;
        CREATE TABLE length AS SELECT 'mark' || repeat('x', 200) AS v;
        CREATE MATERIALIZED VIEW summary AS TABLE t;
        CREATE TABLE parts (id int PRIMARY KEY) PARTITION BY LIST (id);
        CREATE TABLE part_1 PARTITION OF parts FOR VALUES IN (1);
        CREATE TABLE part_2 PARTITION OF parts DEFAULT;
        CREATE TABLE uses (id int CONSTRAINT of_part REFERENCES parts) PARTITION BY LIST (id);
        CREATE TABLE all_uses PARTITION OF uses DEFAULT; COMMENT ON CONSTRAINT of_part ON uses IS 'why';
        INSERT INTO parts VALUES (1), (2); INSERT INTO uses VALUES (1), (2);
        SELECT lo_from_bytea(4711, 'large'); GRANT SELECT ON LARGE OBJECT 4711 TO app;
        """,
        "app",
    )
    toast = app.psql("SELECT reltoastrelid::regclass FROM pg_class WHERE relname = 'no_chunk'", "app")
    names = ("no_file", toast, "no_status", "compressed", "length")
    no_file, no_chunk, no_status, compressed, length = (file_of(app, name) for name in names)
    damage(app, '"A wide.one"', "summary", "part_1", "pg_largeobject")
    with stopped(app):
        no_file.unlink()
        overwrite(no_chunk, 0, bytes(PAGE))
        # The only row is at the end of its page, and begins with the transaction that wrote it.
        overwrite(no_status, PAGE - 32, (2**32 - 999).to_bytes(4, "little"))
        overwrite(no_status, PAGE - 32 + 20, bytes(2))
        overwrite(compressed, compressed.read_bytes().index(b"mark") - 1, b"\xff" * 20)
        overwrite(length, length.read_bytes().index(b"mark") - 4, bytes(4))

    gaps = unread(keeper)

    reasons = {
        "app.pg_catalog.pg_largeobject": "invalid page",
        "app.public.A wide.one": "invalid page",
        "app.public.compressed": "is corrupt",
        "app.public.length": "invalid memory alloc request",
        "app.public.no_chunk": "chunk number",
        "app.public.no_file": "could not open file",
        "app.public.no_status": "could not access status of transaction",
        "app.public.part_1": "invalid page",
    }
    if app.psql("SHOW data_checksums") == "on":
        reasons |= {f"app.public.{name}": "invalid page" for name in ("compressed", "length", "no_status")}
    assert sorted(gaps) == sorted(reasons)
    assert [text for subject, text in gaps.items() if reasons[subject] not in text] == []
    assert keeper.reporter.warnings().count("dump.again") == 1
    assert_verified(keeper, app)
    keeper.restore("app", rename="copy")
    assert app.psql("TABLE parts; TABLE uses; SELECT count(*) FROM summary", "copy").split() == list("2122")
    with pytest.raises(AssertionError, match="violates foreign key"):
        app.psql("INSERT INTO uses VALUES (3)", "copy")
    excluded = ("A*", "compressed", "length", "no_*", "part_1", "app.pg_catalog.pg_largeobject")
    assert unread(keeper, exclude_table_data=excluded) == {}


def test_an_owner_without_superuser_gets_the_rest_too(app: Postgres, keeper: Any) -> None:
    password = PASSWORD.replace("'", "''")
    app.psql(f"{SMALL}; ALTER ROLE app PASSWORD '{password}'", "app")
    keeper.options["db_user"] = "app"
    damage(app, "orders")

    assert list(unread(keeper, databases=("app",))) == ["app.public.orders"]


def test_a_failure_that_does_not_recur_saves_nothing(app: Postgres, keeper: Any) -> None:
    app.psql(SMALL, "app")
    damage(app, "orders")

    def repair_before_second_reading(argv: Sequence[str]) -> None:
        if 'exec "$@" 2>&1' in argv:
            app.psql("TRUNCATE orders", "app")

    keeper.host = Watched(keeper.host, repair_before_second_reading)

    with pytest.raises(RunFailed, match="invalid page"):
        keeper.backup()

    assert keeper.repository.listed == []


@pytest.mark.parametrize("damaged_before", [(), ("orders",)])
def test_a_table_on_which_the_server_crashes_is_read_once_and_can_be_excluded(
    app: Postgres, keeper: Any, damaged_before: tuple[str, ...]
) -> None:
    # The output function takes the stored number for an address.
    app.psql(
        f"""{SMALL}; CREATE TYPE trap;
        CREATE FUNCTION trap_in(cstring) RETURNS trap LANGUAGE internal STRICT AS 'int4in';
        CREATE FUNCTION trap_out(trap) RETURNS cstring LANGUAGE internal STRICT AS 'textout';
        CREATE TYPE trap (INPUT = trap_in, OUTPUT = trap_out, LIKE = int4);
        CREATE TABLE traps AS SELECT '8'::trap""",
        "app",
    )
    damage(app, *damaged_before)
    log = app.folder / "log"
    earlier = log.read_text()

    with pytest.raises(ConnectionLost, match=r"lost while table app\.public\.traps was read") as failed:
        keeper.backup()

    while log.read_text().count(READY) == earlier.count(READY):
        time.sleep(0.05)
    assert log.read_text().count(CRASHED) == earlier.count(CRASHED) + 1
    assert keeper.repository.listed == []
    assert failed.value.blamed().hint.endswith("--exclude-table-data app.public.traps")
    assert len(unread(keeper, exclude_table_data=("app.public.traps",))) == len(damaged_before)
