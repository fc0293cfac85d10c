"""A restore through several sessions ends as one through a single session does, or changes nothing."""

from __future__ import annotations

import threading
import time
from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Any

import pytest

from hasteward import HostRef, Progress, RunFailed, StepDone, Unproven, capture_each
from hasteward.domain.snapshots.verdict import VerdictResult
from hasteward_sql.parallel import Machine, machine_of, machine_question
from hasteward_sql.postgresql.collect.client import Login
from hasteward_sql.postgresql.collect.machine import ask_machine
from hasteward_sql.postgresql.facts.quoting import literal

from tests.engines.sql.postgresql.support import postgres_kit
from tests.engines.sql.postgresql.support.postgres_kit import Postgres
from tests.engines.sql.postgresql.support.postgres_oracle import Oracle, differences, look
from tests.engines.standalone.support.standalone_kit import PASSWORD, Death, DyingHost, Watched

pytestmark = pytest.mark.servers

#: text as pg_dump writes it between objects
MARKERS = r"""
\.


--
-- Name: x; Type: INDEX; Schema: public; Owner: -
--

SET default_tablespace = nowhere;
CREATE INDEX x ON public.big USING btree (id);
COPY public.big (id) FROM stdin;
"""
SHOP = f"""
CREATE ROLE clerk;
CREATE DATABASE shop OWNER clerk;
CREATE DATABASE second OWNER clerk;
\\connect second
CREATE TABLE t AS SELECT 1 AS n;
CREATE MATERIALIZED VIEW v AS TABLE t;
ALTER MATERIALIZED VIEW v OWNER TO clerk;
GRANT SELECT ON t TO clerk;
\\connect shop
CREATE TABLE big (id int PRIMARY KEY, other int, note text, UNIQUE (note, id));
CREATE TABLE "o'ther
 one" (id int PRIMARY KEY, big int REFERENCES big);
CREATE TABLE lines (line text);
CREATE TABLE parted (id int PRIMARY KEY, big int REFERENCES big) PARTITION BY RANGE (id);
CREATE TABLE part PARTITION OF parted DEFAULT;
CREATE FUNCTION inner_one(int) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT $1 + 1';
CREATE FUNCTION outer_one(int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN inner_one($1); END';
CREATE FUNCTION mimic() RETURNS text LANGUAGE sql AS $f$SELECT $m${MARKERS}$m$$f$;
INSERT INTO big SELECT n, n, CASE n % 50 WHEN 0 THEN mimic() WHEN 1 THEN NULL ELSE md5(n::text) END
  FROM generate_series(1, 4000) n;
INSERT INTO "o'ther
 one" SELECT n, n FROM generate_series(1, 4000) n;
INSERT INTO parted SELECT n, n FROM generate_series(1, 50) n;
INSERT INTO lines SELECT regexp_split_to_table(repeat(mimic(), 3), E'\\n');
ALTER TABLE big ADD FOREIGN KEY (other) REFERENCES "o'ther
 one" DEFERRABLE;
CREATE INDEX by_function ON big (outer_one(id));
CREATE UNIQUE INDEX by_id ON big (id);
CREATE INDEX ON parted (big);
ALTER TABLE big CLUSTER ON by_id, REPLICA IDENTITY USING INDEX by_id;
COMMENT ON INDEX by_id IS $m${MARKERS}$m$;
COMMENT ON CONSTRAINT big_other_fkey ON big IS 'a cycle';
CREATE MATERIALIZED VIEW after_its_key AS SELECT id, note FROM big GROUP BY id;
CREATE INDEX ON after_its_key (note);
ALTER TABLE big ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY;
SELECT lo_from_bytea(4711, convert_to(mimic(), 'UTF8'));
"""  # noqa: S608  texts of ours
OURS = """SELECT datname FROM pg_database WHERE datname ~ '^hasteward'
UNION ALL SELECT rolname FROM pg_roles WHERE rolname ~ '^hasteward'
UNION ALL SELECT query FROM pg_stat_activity WHERE application_name ~ '^hasteward' AND state = 'active'"""


@pytest.fixture(scope="module")
def oracle() -> Iterator[Oracle]:
    programs = postgres_kit.debian()
    if programs is None:
        pytest.skip("PostgreSQL is not installed: apt-get install postgresql")
    made = Oracle(programs, parallel=4)
    yield made
    made.stop()


@pytest.fixture(scope="module")
def shop(oracle: Oracle) -> tuple[Postgres, Any, dict[str, list[str]]]:
    """A server, its backup with every table and index in pieces of its own, and its content."""
    server = oracle.server("source")
    server.psql(SHOP)
    keeper = oracle.keeper(server)
    with postgres_kit.finely_cut(4096):
        keeper.backup()
    return server, keeper, content(server)


@pytest.fixture
def keeper(shop: Any) -> Iterator[Any]:
    keeper = shop[1]
    host, tuning = keeper.host, keeper.tuning
    keeper.reporter.events.clear()
    with postgres_kit.finely_cut(4096):
        yield keeper
    keeper.host, keeper.tuning = host, tuning


def content(server: Postgres) -> dict[str, list[str]]:
    """Sessions side by side store rows in another order."""
    return {name: sorted(lines) for name, lines in look(server).items()}


def assert_as_it_was(shop: Any) -> None:
    server, _, before = shop
    assert list(differences(before, content(server))) == []
    assert server.psql(OURS) == ""


def pieces(keeper: Any) -> list[str]:
    steps = (one.text for one in keeper.reporter.events if isinstance(one, StepDone))
    return [text.removeprefix("shop, ").rpartition(":")[0] for text in steps if text.startswith("shop, ")]


@pytest.mark.parametrize(("parallel", "as_superuser"), [(4, False), (4, True), (1, False)])
def test_it_is_the_same_through_one_session_and_through_four(
    shop: Any, keeper: Any, parallel: int, as_superuser: bool
) -> None:
    keeper.tuning = replace(keeper.tuning, parallel=parallel)
    shop[0].psql("DELETE FROM lines", "shop")

    keeper.restore(keep_old=False, as_superuser=as_superuser)

    assert_as_it_was(shop)
    shares = [one.share for one in keeper.reporter.events if isinstance(one, Progress)]
    assert (shares[0], shares[-1]) == (0, 1)
    wanted = ["rows", "indexes of public.big", "keys of public.big", "validation of public.big"]
    assert [pieces(keeper).count(one) for one in wanted] == ([4, 2, 2, 1] if parallel > 1 else [0, 0, 0, 0])


def test_a_server_on_another_machine_tells_its_cores_itself(oracle: Oracle) -> None:
    server = oracle.server()
    context = oracle.keeper(server).context()
    login = Login(HostRef(server.prefix), "postgres", password=PASSWORD)
    beside_it = machine_of(*capture_each(context, [machine_question(HostRef(("env", "container=any")))]))

    machine = ask_machine(context, login, buffers=0)

    assert machine.cores == (None if beside_it.memory is None else beside_it.cores)
    assert (machine.memory is None) == (beside_it.memory is None)
    server.psql(f"CREATE ROLE guest LOGIN PASSWORD {literal(PASSWORD)}")
    assert ask_machine(context, replace(login, user="guest"), buffers=0) == Machine()


def test_it_is_verified(keeper: Any) -> None:
    assert keeper.verify(programs=str(postgres_kit.debian())).result is VerdictResult.VERIFIED
    assert pieces(keeper).count("rows") == 4


@pytest.mark.parametrize("word", [b"c81e728d9d4c2f636f067f89cc14862c", b"by_function", b"dump complete"])
def test_a_changed_byte_anywhere_keeps_it_from_going_live(
    shop: Any, keeper: Any, monkeypatch: pytest.MonkeyPatch, word: bytes
) -> None:
    """Each change loads without an error: a value, the name of an index, and a comment that is not sent."""
    stored = dict(keeper.repository.files)
    changed = {key: data.replace(word, word[:-1] + b"0") for key, data in stored.items()}
    monkeypatch.setattr(keeper.repository, "files", changed)

    with pytest.raises(Unproven, match="database:shop in the repository does not match its digest"):
        keeper.restore("shop")

    assert_as_it_was(shop)


def test_a_session_that_fails_ends_one_that_would_never_end(shop: Any, keeper: Any) -> None:
    """While the indexes wait for a lock, one of their sessions is ended."""
    server, blocked = shop[0], threading.Event()
    waiting = "SELECT pid FROM pg_stat_activity WHERE wait_event = 'PgSleep' AND datname ~ '^hasteward_new'"
    slow = (
        "CREATE FUNCTION slow() RETURNS event_trigger LANGUAGE plpgsql AS 'BEGIN PERFORM pg_sleep(999); END';"
        "CREATE EVENT TRIGGER slow ON ddl_command_end WHEN TAG IN ('CREATE INDEX') EXECUTE FUNCTION slow();"
    )

    def end_one() -> None:
        while len(found := server.psql(waiting).split()) < 2:
            time.sleep(0.05)
        server.psql(f"SELECT pg_terminate_backend({found[0]})")

    # Sessions are started by several threads. All must wait until the event trigger exists.
    preparing = threading.Lock()

    def before(argv: Sequence[str]) -> None:
        with preparing:
            if "replay" in argv and not blocked.is_set():
                blocked.set()
                database = server.psql("SELECT datname FROM pg_database WHERE datname ~ '^hasteward_new'")
                server.psql(slow, database)
                threading.Thread(target=end_one, daemon=True).start()

    keeper.host = Watched(keeper.host, before)
    keeper.tuning = replace(keeper.tuning, stall_seconds=999)

    with pytest.raises(RunFailed, match=r"the load of database shop .* terminating connection"):
        keeper.restore("shop")

    assert_as_it_was(shop)


@pytest.mark.sweep(2)
@pytest.mark.parametrize("at", [21, *(pytest.param(at, marks=pytest.mark.long) for at in range(22, 38, 2))])
def test_killed_among_its_sessions_it_leaves_no_half_and_the_next_run_cleans_up(
    shop: Any, keeper: Any, at: int
) -> None:
    host = keeper.host
    keeper.host = DyingHost(host, at, done=False)
    with pytest.raises(Death):
        keeper.restore(keep_old=False)
    server, _, before = shop
    assert server.psql(OURS), "what it was loading is left"
    assert {name for name, _ in differences(before, content(server))} <= {"the whole server"}, "its roles"

    keeper.host = host
    keeper.restore(keep_old=False)

    assert_as_it_was(shop)


def test_a_stall_timeout_that_grows_with_the_work_stays_within_what_can_be_waited_for(
    shop: Any, keeper: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Each byte counts as 256 MiB, as if the database had many terabytes."""
    monkeypatch.setattr("hasteward_sql.postgresql.restore.load.database._PATIENCE", 1)

    keeper.restore("second", "shop", keep_old=False)

    assert_as_it_was(shop)
