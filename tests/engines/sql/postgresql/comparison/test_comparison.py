"""What ``diff --rows`` reads from PostgreSQL's dumps, and what its file does in a real server."""

# ruff: noqa: S608 - the statements are test data

from __future__ import annotations

import subprocess
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from hasteward import CompareOptions, DumpProof, HostRef, InvalidInput
from hasteward_sql.postgresql.comparison.dialect import PostgresDialect
from hasteward_sql.postgresql.facts.quoting import identifier, literal
from hasteward_sql.postgresql.restore.rows.reader import RowReader
from hasteward_sql.postgresql.restore.rows.values import keeps_values
from hasteward_standalone.plugin import plugin

from tests.engines.cnpg.support.cnpg_kit import MemorySink, stored
from tests.engines.sql.postgresql.support.postgres_comparison_kit import Shop, summary
from tests.engines.standalone.support.standalone_kit import CLUSTER, PASSWORD

pytestmark = pytest.mark.servers

#: As a command prefix, this lets a user's time zone reach pg_dump. Stored backups can have any zone.
SET_OTHER_ZONE = """
for word; do shift; [ "$word" = PGTZ=default ] && word=PGTZ=America/St_Johns; set -- "$@" "$word"; done
exec "$@"
"""

ORDERS = """
CREATE TABLE customers (id serial PRIMARY KEY, name text UNIQUE, city text, extra json);
CREATE TABLE orders (id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, item text,
  customer int REFERENCES customers ON DELETE CASCADE, twice int GENERATED ALWAYS AS (id * 2) STORED);
INSERT INTO customers (name, city, extra)
  VALUES ('Ann', 'Oslo', '{}'), ('Bob', 'Rome', '{}'), ('Cy', '', '1');
INSERT INTO orders (customer, item) VALUES (1, 'pen'), (1, 'ink'), (3, 'pad');
"""
ACCIDENT = """
DELETE FROM customers WHERE id = 1; DELETE FROM orders; UPDATE customers SET city = 'wrong' WHERE id = 2;
"""
VALUES = {
    "float8": ["0.30000000000000004", "-0", "NaN", "5e-324"],
    "float4": ["1234567", "-Infinity"],
    "numeric": ["1.500", "NaN"],
    "numeric(6, 2)": ["1.5"],
    "money": ["-12.34"],
    "char(4)": ["a", ""],
    '"char"': ["x", ""],
    "bit(3)": ["101"],
    "bool": ["t"],
    "text": ["", "\\N", "NULL", "2020-01-01 00:00:00+02", "naïve 表 🙂 "],
    "bytea": ["\\x005c78ff0a27", "\\x", "\\x5c4e", "\\x5c7834"],
    "bytea[]": [r'{"\\x5c2200",NULL,"NULL","",abc}', "[0:1]={a,b}", "{}"],
    "date": ["2020-02-03", "0044-03-15 BC"],
    "timestamp": ["2020-02-03 04:05:06.789"],
    "timestamptz": [
        "2020-10-25 00:30:00.5+00",
        "1800-01-01+00",
        "0001-01-01+00",
        "20000-03-01+00",
        "infinity",
    ],
    "timestamptz[]": ['{"0044-03-15 00:00+00 BC",NULL}'],
    "tstzrange": ["[2020-01-01+00,2020-07-01+00)", "empty"],
    "moment": ["2020-01-01+00"],
    "timetz": ["04:05+05:30"],
    "interval": ["-1 day +2 hours", "-1 year -2 mons 3 days"],
    "json": ['{"a":  1, "a": "\\n"}'],
    "jsonb": ["[1.0, null]", "null"],
    "xml": ["text <a/>"],
    "point": ["(0.1,2)"],
    "inet": ["10.0.0.1", "::1/64"],
    "tsvector": ["'it''s':1A"],
    "text[]": ['{{NULL,"NULL"},{"\\\\",""}}'],
    "mood": ["ok"],
    "pair": ["(,)", '(1,"a b")'],
    "regclass": ["pg_class"],
}
ODD_TEXTS = (
    "'); DELETE FROM witness; --",
    "\\'); DELETE FROM witness; --",
    "\nDELETE FROM witness;\n",
    "\rDELETE FROM witness; \r\n",
    "\n\\.\n\\echo escaped\n",
    "*/ $apply$ $prepare$ $$ /*",
    ":ON_ERROR_STOP :'x' `a` %s %1$I {0} $1",
    'a.b, "c") ON \t\b\f\v\x1a\x85\u2028\u202e\ufeff ',
    "live",
    "c1",
)
ODD_SESSION = (
    "-c DateStyle=SQL,DMY -c TimeZone=Asia/Kathmandu -c IntervalStyle=sql_standard -c search_path="
    " -c extra_float_digits=-9 -c standard_conforming_strings=off -c array_nulls=off -c xmloption=document"
    " -c default_transaction_isolation=serializable"
)


@pytest.fixture
def shop(clean: Any, keeper: Any, tmp_path: Path) -> Shop:
    return Shop(clean, keeper, tmp_path / "back.sql")


@pytest.fixture
def intact(shop: Shop) -> str:
    """The rows before `ACCIDENT`, for which the script is ready."""
    shop.create(ORDERS)
    return shop.lose(ACCIDENT, changed=("customers.city",))


def test_every_type_returns_exactly_whatever_the_settings_of_dump_and_session(shop: Shop) -> None:
    columns = ", ".join(f"v{number} {kind}" for number, kind in enumerate(VALUES))
    content = f"""
        CREATE TYPE mood AS ENUM ('ok'); CREATE TYPE pair AS (a int, b text);
        CREATE DOMAIN moment AS timestamptz(3); CREATE DOMAIN serial_number AS int NOT NULL;
        CREATE TABLE t (id serial_number PRIMARY KEY, {columns});
        INSERT INTO t SELECT generate_series(0, 17); ALTER DATABASE shop SET bytea_output = escape;
        ALTER DATABASE shop SET extra_float_digits = -5; ALTER DATABASE shop SET quote_all_identifiers = on;
    """
    for number, values in enumerate(VALUES.values()):
        for row, value in enumerate(values):
            content += f"UPDATE t SET v{number} = {literal(value)} WHERE id % 6 = {row};"
    shop.create(content)
    prefix = (*shop.server.prefix, "sh", "-c", SET_OTHER_ZONE, "sh")
    in_other_zone = replace(shop.keeper, via=HostRef(prefix))
    backup = replace(shop, keeper=in_other_zone).backup()
    assert b"-03:30" in backup.data
    shop.sql("ALTER DATABASE shop RESET ALL")
    before = shop.rows()
    names = [f"v{number}" for number in range(len(VALUES))]
    emptied = ", ".join(f"{name} = NULL" for name in names)
    shop.sql(f"DELETE FROM t WHERE id < 6; UPDATE t SET {emptied} WHERE id < 12")
    shop.sql("UPDATE t SET v0 = 7 WHERE id = 12")

    result = shop.compare(backup, changed=tuple(f"t.{name}" for name in names))
    shop.apply(PGOPTIONS=ODD_SESSION, PGCLIENTENCODING="SJIS")

    assert summary(result) == {"t": (6, 6, 0)}
    assert shop.rows() == before


def test_odd_names_and_values_stay_data_even_after_an_editor(shop: Shop) -> None:
    content, accident = "CREATE TABLE witness AS SELECT 1 AS id;", ""
    for text in ODD_TEXTS:
        name = identifier(text)
        content += f"""
            CREATE SCHEMA {name}; CREATE TABLE {name}.{name} ({name} text PRIMARY KEY, n serial, v text);
            INSERT INTO {name}.{name} VALUES ({literal(text)}, 1, ''), ('', 2, {literal(text)});
        """
        accident += f"DELETE FROM {name}.{name} WHERE n = 1; UPDATE {name}.{name} SET v = v || v;"
    shop.create(content)
    before = shop.lose(accident, changed=tuple(f"{text}.{text}.v" for text in ODD_TEXTS))
    shop.file.write_text("\r\n".join(line.rstrip() for line in shop.file.read_text().splitlines()))

    shop.apply()

    assert shop.rows() == before


@pytest.mark.long
@pytest.mark.parametrize(
    ("encoding", "name", "value"),
    [
        ("LATIN1", "größe", r"\xe9\xa0\x85\xc3\xa9"),
        ("WIN1252", "größe", r"\x80\x81"),
        ("SQL_ASCII", "größe", r"\xe9 \xc3\xa9\xff"),
        ("EUC_JP", "表", r"\xa1\xc1\xc9\xbd\xad\xa1\xa4\xa2\x8f\xa2\xb7"),
    ],
)
def test_other_encodings_return_byte_by_byte(shop: Shop, encoding: str, name: str, value: str) -> None:
    content = f"CREATE TABLE {name} ({name} text PRIMARY KEY); INSERT INTO {name} VALUES (E'{value}')"
    shop.create(content, encoding=encoding)
    before = shop.lose(f"DELETE FROM {name}", tables=(name,))

    shop.apply()

    assert shop.rows() == before


def test_each_way_of_applying_works_once(shop: Shop, intact: str, tmp_path: Path) -> None:
    psqlrc = tmp_path / "psqlrc"
    psqlrc.write_text("\\set AUTOCOMMIT off\n\\set ON_ERROR_ROLLBACK on\n\\x\nSELECT 1;\n")
    file = str(shop.file)
    report = "public.customers: 1 updated (city)\npublic.customers: 1 inserted\npublic.orders: 3 inserted\n"

    for arguments in (["-X"], [], ["-f", file], ["-X1", "-f", file], ["-c", f"\\i {file}"]):
        assert f"{report}Committed.\n" in shop.apply(*arguments, PSQLRC=str(psqlrc))
        assert shop.rows() == intact
        assert "Nothing was changed" in shop.stop_message(*arguments, PSQLRC=str(psqlrc))
        shop.sql(ACCIDENT)


def test_the_file_stops_for_each_later_write_in_its_way(shop: Shop, intact: str) -> None:
    shop.sql("CREATE TABLE saved AS TABLE customers")
    causes = {
        "INSERT INTO customers VALUES (1, 'Di')": "customers: the key of a missing row exists now",
        "INSERT INTO customers VALUES (9, 'Ann')": "customers: duplicate key value",
        "DELETE FROM customers WHERE id = 2": "customers: a row to update is gone",
        "DELETE FROM customers WHERE id = 3": 'table "orders" violates foreign key',
        "UPDATE customers SET extra = '{ }'": "customers: a row has changed",
    }
    for write, cause in causes.items():
        shop.sql(f"DELETE FROM customers; INSERT INTO customers TABLE saved; {write}")
        assert cause in shop.stop_message()

    shop.edit("check_whole_rows = on", "check_whole_rows = off")
    shop.sql("UPDATE customers SET city = 'Wrong' WHERE id = 2")
    assert "customers: a row has changed" in shop.stop_message()
    shop.sql("UPDATE customers SET city = 'wrong' WHERE id = 2")
    shop.apply()
    assert shop.sql("SELECT city, extra FROM customers WHERE id = 2") == "Rome|{ }"


def test_the_file_stops_in_the_wrong_place(shop: Shop, intact: str) -> None:
    shop.server.psql("CREATE DATABASE trial TEMPLATE shop")
    assert "this is database trial" in shop.stop_message("-d", "trial")
    unchecked = "-c session_replication_role=replica"
    assert "checks no foreign keys" in shop.stop_message("-U", "postgres", PGOPTIONS=unchecked)
    shop.sql("ALTER TABLE orders RENAME TO sales; CREATE VIEW orders AS TABLE sales")
    assert "orders: it is gone" in shop.stop_message()

    shop.edit("database = 'shop'", "database = 'trial'")
    assert "this is database shop" in shop.stop_message()
    shop.apply("-d", "trial")


def test_a_damaged_file_changes_nothing(shop: Shop, intact: str) -> None:
    text = shop.file.read_text()
    cut = [
        text[: text.index(place)] for place in ("BEGIN;", "-- Step 3", "ink'", "DO $apply$", "END $apply$")
    ]
    mangled = [text.replace("'ink', ", damage) for damage in ("'ink, ", "", "'ink', '1', ")]

    for damaged in cut + mangled:
        shop.file.write_text(damaged)
        shop.stop_message("-1", "-f", "-")


def test_an_overview_and_the_rows_come_first(shop: Shop, intact: str) -> None:
    first_screen = shop.file.read_text().splitlines()[:40]

    assert "-- public.orders: inserts 3 rows" in first_screen
    assert any(line.startswith("(") for line in first_screen)


def test_any_row_can_be_struck_out(shop: Shop, intact: str) -> None:
    lines = shop.file.read_text().splitlines(keepends=True)
    before = shop.rows()
    shop.file.write_text("".join(line for line in lines if not line.startswith("(")))
    shop.apply()
    assert shop.rows() == before

    shop.file.write_text("".join(line for line in lines if "'pen'" not in line and "'pad'" not in line))
    shop.apply()
    assert shop.sql("SELECT item FROM orders") == "ink"


@pytest.mark.parametrize("is_killed", [False, True])
def test_the_file_waits_for_a_writer_and_keeps_its_write(shop: Shop, intact: str, is_killed: bool) -> None:
    write = "BEGIN; UPDATE customers SET city = 'Bern' WHERE id = 2"
    with shop.start_psql("-c", write, "-f", "-") as writer:
        shop.wait_for("state = 'idle in transaction'")
        with shop.start_psql("-f", str(shop.file)) as client:
            shop.wait_for("wait_event_type = 'Lock'")
            if is_killed:
                client.kill()
            writer.communicate("ROLLBACK;" if is_killed else "COMMIT;")
            client.communicate()

    cities = shop.sql("BEGIN; LOCK customers; SELECT city FROM customers WHERE id < 3")
    assert client.returncode != 0
    assert cities == ("wrong" if is_killed else "Bern")


def test_circles_self_references_and_rules_work_with_keys_checked(shop: Shop) -> None:
    shop.create("""
        CREATE TABLE teams (id int PRIMARY KEY, lead int NOT NULL);
        CREATE TABLE staff (id int PRIMARY KEY, team int REFERENCES teams ON DELETE CASCADE,
          boss int REFERENCES staff ON DELETE SET NULL);
        CREATE TABLE desks (id int PRIMARY KEY, owner int REFERENCES staff ON DELETE CASCADE);
        CREATE RULE announce AS ON INSERT TO desks DO ALSO NOTIFY desks;
        INSERT INTO teams VALUES (1, 2); INSERT INTO staff VALUES (1, 1, 2), (2, 1, 1), (3, NULL, 2);
        INSERT INTO desks VALUES (1, 1); ALTER TABLE teams ADD FOREIGN KEY (lead) REFERENCES staff;
    """)
    before = shop.lose("DELETE FROM teams")

    shop.apply()

    assert shop.rows() == before


def test_triggers_fire_and_the_reviewed_values_are_stored(shop: Shop) -> None:
    shop.create("""
        CREATE TABLE posts (id int PRIMARY KEY, replies int DEFAULT 0, at timestamptz);
        CREATE TABLE replies (id int PRIMARY KEY, post int REFERENCES posts ON DELETE CASCADE);
        CREATE FUNCTION stamp() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN NEW.at = now(); RETURN NEW; END';
        CREATE FUNCTION discard() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NULL; END';
        CREATE FUNCTION tally() RETURNS trigger LANGUAGE plpgsql AS
          'BEGIN UPDATE posts SET replies = replies + 1 WHERE id = NEW.post; RETURN NEW; END';
        CREATE TRIGGER stamp BEFORE INSERT ON posts FOR EACH ROW EXECUTE FUNCTION stamp();
        CREATE CONSTRAINT TRIGGER tally AFTER INSERT ON replies INITIALLY DEFERRED
          FOR EACH ROW EXECUTE FUNCTION tally();
        INSERT INTO posts VALUES (1), (2); INSERT INTO replies VALUES (1, 1), (2, 1), (3, 2);
    """)
    accident = "DELETE FROM posts WHERE id = 1; DELETE FROM replies; UPDATE posts SET replies = 0;"
    before = shop.lose(accident, trusted_keys=("posts",))
    shop.apply(PGOPTIONS=ODD_SESSION)
    assert shop.rows() == before

    shop.sql(f"{accident} CREATE TRIGGER touch BEFORE UPDATE ON posts FOR EACH ROW EXECUTE FUNCTION stamp()")
    assert "has changed the values of at." in shop.stop_message()
    shop.edit("accept_trigger_changes = off", "accept_trigger_changes = on")
    assert "posts: accepted changed values of at\n" in shop.apply()
    assert shop.sql("SELECT replies FROM posts ORDER BY id") == "2\n1"

    shop.sql(f"{accident} CREATE TRIGGER d BEFORE INSERT ON replies FOR EACH ROW EXECUTE FUNCTION discard()")
    assert "replies: a trigger or rule has discarded a row" in shop.stop_message()


def test_sequences_advance_in_their_own_steps_and_only_with_the_rows(shop: Shop) -> None:
    shop.create("""
        CREATE SEQUENCE down INCREMENT -1; CREATE SEQUENCE tens INCREMENT 10;
        CREATE TABLE t (id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, ahead serial, first serial,
          d bigint DEFAULT nextval('down'), a int DEFAULT nextval('tens'), b numeric DEFAULT nextval('tens'));
        INSERT INTO t OVERRIDING SYSTEM VALUE VALUES (0, 1, 1, -7, 41, 3), (5, 2, 0, -2, 1, 72);
    """)
    shop.lose("TRUNCATE t RESTART IDENTITY; SELECT setval('t_ahead_seq', 100)")
    shop.sql("ALTER TABLE t ADD CONSTRAINT obstacle CHECK (id > 0)")
    shop.stop_message()
    assert shop.sql("SELECT count(last_value) FROM pg_sequences") == "1"
    shop.sql("ALTER TABLE t DROP CONSTRAINT obstacle")

    shop.apply()

    assert shop.sql("INSERT INTO t DEFAULT VALUES RETURNING *") == "6|101|2|-8|51|61"


def test_partitions_count_under_their_root_and_inheriting_tables_apart(shop: Shop) -> None:
    shop.create("""
        CREATE TABLE log (id int, year int NOT NULL, v text) PARTITION BY LIST (year);
        CREATE TABLE log_1 (v text, year int NOT NULL, id int PRIMARY KEY);
        ALTER TABLE log ATTACH PARTITION log_1 FOR VALUES IN (1);
        CREATE TABLE log_2 PARTITION OF log (PRIMARY KEY (id)) FOR VALUES IN (2) PARTITION BY RANGE (id);
        CREATE TABLE log_2a PARTITION OF log_2 DEFAULT;
        INSERT INTO log VALUES (1, 1, 'a'), (2, 1, 'b'), (1, 2, 'c');
        CREATE TYPE mood AS ENUM ('a', 'b', 'c'); CREATE TABLE h (m mood PRIMARY KEY) PARTITION BY HASH (m);
        CREATE TABLE h0 PARTITION OF h FOR VALUES WITH (MODULUS 2, REMAINDER 0);
        CREATE TABLE h1 PARTITION OF h FOR VALUES WITH (MODULUS 2, REMAINDER 1);
        INSERT INTO h VALUES ('a'), ('b'), ('c');
        CREATE TABLE base (id int PRIMARY KEY, v text); CREATE TABLE heir (UNIQUE (id)) INHERITS (base);
        INSERT INTO base VALUES (1, 'a'), (2, 'b'); INSERT INTO heir VALUES (1, 'x'), (2, 'x'), (3, 'x');
    """)
    before, backup = shop.rows(), shop.backup()
    shop.sql("""
        DROP TABLE log_2a; DELETE FROM log WHERE id = 1; UPDATE log SET v = 'x'; DELETE FROM h;
        DELETE FROM base WHERE v = 'a' OR id = 3; UPDATE base SET v = 'x';
    """)

    result = shop.compare(backup, changed=("log.v", "base.v"))

    assert summary(result) == {"log": (2, 1, 0), "h": (3, 0, 0), "base": (1, 1, 0), "heir": (1, 0, 0)}
    assert [note.code for note in result.tables[-1].notes] == ["rows.lost_partition", "rows.overwrites"]
    assert "count as missing: public.log_2a" in shop.file.read_text()
    assert "no partition of relation" in shop.stop_message()
    shop.sql("CREATE TABLE log_2a PARTITION OF log_2 DEFAULT")
    shop.apply()
    assert shop.rows() == before
    with pytest.raises(InvalidInput, match=r"compared as part of public\.log"):
        shop.compare(backup, tables=("log_2a",))


def test_keys_triggers_and_required_columns_are_read_from_the_dump(shop: Shop) -> None:
    shop.create("""
        CREATE TABLE t (a text NOT NULL, "b, c" serial, d text DEFAULT ' NOT NULL', e int NOT NULL DEFAULT 1,
          g int GENERATED ALWAYS AS (e) STORED UNIQUE, CHECK (d IS NOT NULL));
        CREATE UNIQUE INDEX ON t (a COLLATE "POSIX" text_pattern_ops DESC, "b, c") INCLUDE (d);
        CREATE UNIQUE INDEX ON t (d); CREATE UNIQUE INDEX ON t (e) WHERE e > 0;
        CREATE UNIQUE INDEX ON t (e, lower(a));
        CREATE FUNCTION f() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NEW; END';
        CREATE TRIGGER "INSERT" AFTER DELETE OR UPDATE OF a, "b, c" ON t EXECUTE FUNCTION f();
        CREATE TRIGGER idle AFTER INSERT ON t EXECUTE FUNCTION f(); ALTER TABLE t DISABLE TRIGGER idle;
        CREATE RULE announce AS ON INSERT TO t DO ALSO NOTIFY t;
    """)
    reader = RowReader("shop", lambda *_: None, lambda _: False)
    reader.begin("database", "shop")
    reader.write(shop.backup().data)

    (table,) = reader.finish({}).values()

    required = {column.name: column.is_required for column in table.columns}
    assert required == {"a": True, "b, c": False, "d": False, "e": False}
    assert (table.keys, table.nullable_keys) == ((("a", "b, c"),), (("d",),))
    assert (table.insert_triggers, table.update_triggers) == (("announce (a rule)",), ("INSERT",))


@pytest.mark.long
def test_a_row_whose_key_was_only_respelled_does_not_stop_the_file(shop: Shop) -> None:
    shop.create(
        "CREATE TABLE t (a x.citext, b numeric, c bpchar, v int, PRIMARY KEY (a, b, c));"
        "INSERT INTO t VALUES ('bob', 10, 'a', 1), ('cy', 1, 'a', 1)",
        extensions="CREATE SCHEMA x AUTHORIZATION clerk; CREATE EXTENSION citext SCHEMA x",
    )
    shop.lose("UPDATE t SET a = 'Bob', b = 10.0, c = 'a ' WHERE b = 10; DELETE FROM t WHERE b = 1")

    shop.apply()

    assert shop.sql("TABLE t") == "Bob|10.0|a |1\ncy|1|a|1"


def test_tables_whose_rows_cannot_be_read_do_not_stop_the_others(shop: Shop) -> None:
    shop.create("""
        CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1); SELECT lo_create(0);
        CREATE TABLE cache AS TABLE t; CREATE TABLE secret AS TABLE t;
        CREATE TABLE hasteward_old_1 AS TABLE t;
        CREATE TABLE bare AS SELECT FROM t; CREATE TABLE member AS TABLE t; CREATE TABLE config AS TABLE t;
        ALTER TABLE secret ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY;
        RESET ROLE; CREATE EXTENSION citext;
        ALTER EXTENSION citext ADD TABLE member; ALTER EXTENSION citext ADD TABLE config;
        UPDATE pg_extension SET extconfig = ARRAY['config'::regclass], extcondition = '{""}'
          WHERE extname = 'citext';
    """)
    backup = shop.backup("cache")
    shop.sql("DELETE FROM t; DELETE FROM bare; DELETE FROM config; DROP TABLE cache")
    shop.keeper.options["db_user"] = "clerk"

    assert summary(shop.compare(backup)) == {
        "t": (1, 0, 0),
        "bare": (1, None, 0),
        "config": (1, None, 0),
        "cache": "rows.excluded",
        "secret": "rows.excluded",
        "member": "rows.extension",
        "pg_catalog.pg_largeobject": "rows.large_objects",
    }


def test_rows_come_back_with_their_missing_large_objects_unless_they_are_struck_out(shop: Shop) -> None:
    shop.create("""
        CREATE TABLE files (id int PRIMARY KEY, body oid, pages oid[]);
        INSERT INTO files VALUES (1, lo_from_bytea(101, 'one'), ARRAY[lo_from_bytea(102, '')]),
          (2, lo_from_bytea(103, 'struck'), NULL), (3, lo_from_bytea(104, 'old'), NULL);
        GRANT SELECT ON LARGE OBJECT 101 TO PUBLIC;
    """)
    owners = "SELECT oid, lomowner::regrole, lomacl FROM pg_largeobject_metadata WHERE oid <> 103 ORDER BY 1"
    before, backup = shop.sql(owners), shop.backup()
    shop.sql(
        "DELETE FROM files; SELECT lo_unlink(101), lo_unlink(102), lo_unlink(103), lo_put(104, 0, 'new')"
    )
    shop.compare(backup)
    shop.edit("('2', '103', NULL),\n", "")

    shop.apply()

    contents = "SELECT oid, encode(lo_get(oid), 'escape') FROM pg_largeobject_metadata ORDER BY 1"
    assert (shop.sql(contents).split(), shop.sql(owners)) == (["101|one", "102|", "104|new"], before)


def test_two_snapshots_need_no_server_and_the_shown_command_applies_the_file(shop: Shop) -> None:
    shop.create(ORDERS)
    before, backup = shop.rows(), shop.backup()
    shop.sql(ACCIDENT)
    offline = replace(shop, keeper=replace(shop.keeper, host=None))

    result = offline.compare(backup, against=shop.backup(), changed=("customers.city",))
    subprocess.run(result.client, input=shop.file.read_bytes(), env={"PGPASSWORD": PASSWORD}, check=True)

    assert shop.rows() == before
    assert shop.compare(backup).client == result.client
    assert shop.apply() == "There is nothing to put back.\n"


@pytest.mark.long
def test_every_kind_of_object_is_read(shop: Shop) -> None:
    shop.server.fill()
    shop.server.psql("ALTER DATABASE app RENAME TO shop")

    tables = summary(shop.compare(shop.backup()))

    assert set(tables.values()) == {(0, 0, 0), (0, None, 0), "rows.large_objects"}


@pytest.mark.long
def test_many_rows_and_a_large_row_return_into_a_table_that_was_analyzed_empty(shop: Shop) -> None:
    shop.create("""
        CREATE TABLE t (id serial PRIMARY KEY, v text); INSERT INTO t (v) SELECT generate_series(1, 100000);
        INSERT INTO t VALUES (0, repeat(E'large\\n', 2000000)); CREATE TABLE unrelated AS TABLE t;
    """)
    before = shop.lose(
        "ALTER TABLE t SET (autovacuum_enabled = off); DELETE FROM t; ANALYZE t", tables=("t",)
    )

    shop.apply()

    assert shop.rows() == before


@pytest.mark.parametrize(
    ("old", "new", "expected"),
    [
        ("integer", "bigint", True),
        ("character varying(9)", "public.citext", True),
        ("numeric(6,2)", "numeric(9,2)", True),
        ("timestamp without time zone", "timestamp(6) without time zone", True),
        ("timestamp without time zone", "timestamp(0) without time zone", False),
        ("timestamp without time zone", "timestamp with time zone", False),
        ("numeric(6,2)", "numeric(6,3)", False),
        ("character(2)", "character(3)", False),
        ("text", "text[]", False),
    ],
)
def test_only_some_changes_of_type_keep_the_values(old: str, new: str, expected: bool) -> None:
    assert keeps_values(old, new) is expected


@pytest.mark.long
def test_a_table_can_be_named_with_quotes_as_in_sql(shop: Shop) -> None:
    shop.create('CREATE TABLE "User" (id int PRIMARY KEY, age int); INSERT INTO "User" VALUES (1, 1)')
    before = shop.lose('UPDATE "User" SET age = 2', tables=('public."User"',), changed=('"User".age',))

    shop.apply()

    assert shop.rows() == before


@pytest.mark.long
def test_the_version_from_before_a_migration_comes_with_a_note(shop: Shop) -> None:
    shop.create("CREATE TABLE alembic_version (v text PRIMARY KEY); INSERT INTO alembic_version VALUES ('a')")
    backup = shop.backup()
    shop.sql("UPDATE alembic_version SET v = 'b'")

    (table,) = shop.compare(backup).tables

    assert [note.code for note in table.notes] == ["rows.migrations"]


def test_the_command_for_an_unknown_primary_does_not_lead_to_the_local_server() -> None:
    assert PostgresDialect("shop").client()[:3] == ("psql", "-h", "PRIMARY_HOST")


@pytest.mark.long
def test_a_named_table_includes_those_that_inherit_from_it(shop: Shop) -> None:
    shop.create("""
        CREATE TABLE log (id int PRIMARY KEY, v text); CREATE TABLE log_2025 () INHERITS (log);
        CREATE TABLE log_may (PRIMARY KEY (id)) INHERITS (log_2025);
        INSERT INTO log_may VALUES (1, 'a'), (2, 'b');
    """)
    accident = "DELETE FROM log WHERE id = 1; UPDATE log SET v = 'x'"
    before = shop.lose(accident, tables=("log",), changed=("log.v",))

    shop.apply()

    assert shop.rows() == before


def test_a_snapshot_without_tables_is_refused(keeper: Any) -> None:
    backup = stored(MemorySink(), DumpProof("", "", ()))
    backup.manifest = replace(backup.manifest, format="mongo-archive-1")

    with pytest.raises(InvalidInput, match="only in PostgreSQL, MariaDB and MySQL"):
        plugin.compare_rows(keeper.context(), CLUSTER, backup, CompareOptions("shop"))
