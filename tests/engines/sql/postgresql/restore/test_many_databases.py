"""Many small databases share the streams that create and load them, and each comes back as it was."""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from hasteward import Algorithm, RunFailed, Unproven
from hasteward.domain.snapshots.listing import entries
from hasteward.domain.snapshots.verdict import VerdictResult
from hasteward.streams.proof import new_digest
from hasteward_sql.postgresql.facts.quoting import literal

from tests.engines.sql.postgresql.support import postgres_kit
from tests.engines.sql.postgresql.support.postgres_kit import Postgres
from tests.engines.sql.postgresql.support.postgres_oracle import Oracle, differences, look
from tests.engines.standalone.support.standalone_kit import PASSWORD, Death, DyingHost, Watched

pytestmark = pytest.mark.servers

#: The settings and the encoding of one database must not reach the next. The view ends a batch.
DATABASES = """
CREATE ROLE "gérant";
CREATE DATABASE a;
CREATE DATABASE b TEMPLATE template0 ENCODING 'LATIN1' LOCALE 'C';
CREATE DATABASE "cé" OWNER "gérant";
CREATE DATABASE d;
CREATE DATABASE e;
ALTER DATABASE b SET default_transaction_read_only = on;
ALTER DATABASE b SET search_path = nowhere;
\\connect "cé"
CREATE EXTENSION hstore;
CREATE TABLE t AS SELECT 'a=>1'::hstore AS pairs;
\\connect d
CREATE MATERIALIZED VIEW v AS SELECT 1 AS n;
"""
#: Its index needs a function that fails once a certain role exists.
SHOP = """
CREATE DATABASE {name};
\\connect {name}
CREATE FUNCTION same(n int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS $$BEGIN
  IF EXISTS (SELECT FROM pg_roles WHERE rolname = 'broken_{name}') THEN RAISE 'broken'; END IF;
  RETURN n; END$$;
CREATE TABLE orders (id serial PRIMARY KEY, shop text);
INSERT INTO orders (shop) VALUES ('{name}');
CREATE INDEX of_{name} ON orders (same(id));
"""
OF_CUSTOMER = """
\\connect {name}
ALTER DATABASE {name} OWNER TO customer; GRANT ALL ON DATABASE {name} TO customer;
ALTER TABLE orders OWNER TO customer; ALTER FUNCTION same OWNER TO customer;
"""
SHOPS = [f"shop{number}" for number in range(8)]
OURS = """SELECT datname FROM pg_database WHERE datname ~ '^hasteward'
UNION ALL SELECT rolname FROM pg_roles WHERE rolname ~ '^hasteward'"""


@pytest.fixture
def oracle() -> Iterator[Oracle]:
    programs = postgres_kit.debian()
    if programs is None:
        pytest.skip("PostgreSQL is not installed: apt-get install postgresql")
    oracle = Oracle(programs, parallel=2)
    yield oracle
    oracle.stop()


@pytest.mark.long
def test_databases_that_are_created_together_are_as_they_were(
    oracle: Oracle, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("hasteward_sql.postgresql.restore.load.snapshot._MANY", 3)
    server = oracle.server("source")
    server.psql(DATABASES)
    keeper, before = oracle.keeper(server), look(server)
    keeper.backup()
    server.psql('DROP DATABASE "cé"')
    commands: list[Sequence[str]] = []
    keeper.host = Watched(keeper.host, commands.append)

    def loads_with_little_memory() -> int:
        return sum("maintenance_work_mem=16384" in " ".join(command) for command in commands)

    keeper.restore(keep_old=False)
    assert loads_with_little_memory() == 0, "a view may need more"
    keeper.restore("e", "cé", "b", "a", keep_old=False)
    assert loads_with_little_memory() == 2, "two databases share each session"

    assert list(differences(before, look(server))) == []


@pytest.fixture
def shops(oracle: Oracle) -> tuple[Postgres, Any]:
    """A server with `SHOPS`, and hasteward with a backup of it."""
    server = oracle.server("source")
    server.psql("".join(SHOP.format(name=name) for name in SHOPS))
    keeper = oracle.keeper(server)
    keeper.backup()
    return server, keeper


def give_to_customer(server: Postgres, keeper: Any) -> None:
    """Let a login that is no superuser own the shops, and make the latest backup."""
    server.psql(f"CREATE ROLE customer LOGIN CREATEDB PASSWORD {literal(PASSWORD)}")
    server.psql("".join(OF_CUSTOMER.format(name=name) for name in SHOPS))
    keeper.options["db_user"] = "customer"
    keeper.backup()


@pytest.mark.parametrize(
    ("superuser", "force"),
    [
        (True, False),
        pytest.param(True, True, marks=pytest.mark.long),
        pytest.param(False, False, marks=pytest.mark.long),
        pytest.param(False, True, marks=pytest.mark.long),
    ],
)
def test_more_databases_need_no_more_commands(
    shops: tuple[Postgres, Any], superuser: bool, force: bool
) -> None:
    server, keeper = shops
    if not superuser:
        give_to_customer(server, keeper)
    before = look(server)
    commands: list[Sequence[str]] = []
    keeper.host = Watched(keeper.host, commands.append)
    counts = []

    for names in (SHOPS[:4], SHOPS[:7]):
        server.psql("".join(f"DROP DATABASE {name};" for name in names))
        commands.clear()
        keeper.restore(*names, force=force)
        counts.append(len(commands))

    assert counts[1] == counts[0]
    assert sum("replay" in command for command in commands) == 2, "one for each session"
    assert list(differences(before, look(server))) == []


def test_an_error_in_a_shared_session_names_its_database_and_object(shops: tuple[Postgres, Any]) -> None:
    server, keeper = shops
    server.psql("CREATE ROLE broken_shop2")

    with pytest.raises(RunFailed, match=r"^index public.of_shop2 in database shop2 cannot be created"):
        keeper.restore(*SHOPS)

    assert server.psql(OURS) == ""


@pytest.mark.long
def test_each_database_of_a_shared_session_lists_its_own_skipped_objects_however_many(oracle: Oracle) -> None:
    """The reports of a session are far longer than 64 KiB."""
    server = oracle.server("source")
    broken = SHOPS[:3] + SHOPS[4:]
    many = "".join(f"CREATE INDEX more{number} ON orders (same(id));" for number in range(40))
    shop = SHOP.replace("RAISE 'broken'", "RAISE '%', repeat('broken ', 50)") + many
    server.psql("".join(shop.format(name=name) for name in SHOPS))
    keeper = oracle.keeper(server)
    keeper.backup()
    server.psql("".join(f"CREATE ROLE broken_{name};" for name in broken))
    keeper.tuning = replace(keeper.tuning, parallel=1)

    skipped = keeper.restore(*SHOPS, skip_broken=True).outcome.skipped

    assert Counter(each.database for each in skipped) == dict.fromkeys(broken, 41)


def change_the_end(keeper: Any, database: str, ending: bytes, *, with_digest: bool) -> None:
    """Put `ending` in place of the last comment in the stored dump of `database`."""
    files = keeper.repository.files
    (entry,) = entries(keeper.repository.snapshots())
    manifest = json.loads(files[entry.manifest_id])
    (section,) = [
        each for each in manifest["sections"] if (each["kind"], each["name"]) == ("database", database)
    ]
    start, end = section["offset"], section["offset"] + section["length"]
    stored = files[entry.snapshot.id]
    comment = b"-- PostgreSQL database dump complete"
    dump = stored[start:end].replace(comment, ending.ljust(len(comment)))
    files[entry.snapshot.id] = stored[:start] + dump + stored[end:]
    if with_digest:
        digest = new_digest(Algorithm(section["algorithm"]))
        digest.update(dump)
        section["digest"] = digest.hexdigest()
        files[entry.manifest_id] = json.dumps(manifest).encode()


@pytest.mark.long
def test_a_changed_or_forged_dump_in_a_shared_session_changes_nothing(shops: tuple[Postgres, Any]) -> None:
    """The forged dumps swallow the way to the next database, or try to take it themselves."""
    server, keeper = shops
    stored = dict(keeper.repository.files)
    change_the_end(keeper, "shop1", b"-- changed", with_digest=False)
    with pytest.raises(Unproven, match="database:shop1 in the repository does not match its digest"):
        keeper.restore(*SHOPS[:4])

    for ending in (b"SELECT $open$", b"/*", b"COPY public.orders FROM stdin;", b"\\connect postgres"):
        keeper.repository.files.update(stored)
        change_the_end(keeper, "shop0", ending, with_digest=True)
        with pytest.raises((RunFailed, Unproven), match=r"the load of database shop[01] |within a statement"):
            keeper.restore(*SHOPS[:4])

    keeper.repository.files.update(stored)
    change_the_end(keeper, "shop1", b"SELECT 1 / 0;", with_digest=True)
    with pytest.raises(RunFailed, match=r"^the load of database shop1 in .* exited with 3: psql:\S+ ERROR"):
        keeper.restore(*SHOPS[:4])

    assert server.psql(OURS) == ""


@pytest.mark.long
def test_a_superuser_and_a_scratch_server_share_sessions_too(shops: tuple[Postgres, Any]) -> None:
    server, keeper = shops
    before = look(server)

    keeper.restore(*SHOPS[:4], as_superuser=True, keep_old=False)

    assert list(differences(before, look(server))) == []
    assert keeper.verify(programs=str(postgres_kit.debian())).result is VerdictResult.VERIFIED


@pytest.mark.long
@pytest.mark.sweep(2)
@pytest.mark.parametrize("done", [False, True])
@pytest.mark.parametrize("session", [1, 2])
def test_killed_at_a_shared_session_it_changes_nothing_and_the_next_run_cleans_up(
    shops: tuple[Postgres, Any], session: int, done: bool
) -> None:
    server, keeper = shops
    before = look(server)
    host = keeper.host
    dying = DyingHost(host, at=0, done=done)
    sessions: list[Sequence[str]] = []

    def die_at_the_session(command: Sequence[str]) -> None:
        if "replay" in command:
            sessions.append(command)
            if len(sessions) == session:
                dying.at = dying.calls + 1

    keeper.host = Watched(dying, die_at_the_session)
    with pytest.raises(Death):
        keeper.restore(*SHOPS, keep_old=False)
    assert server.psql(OURS), "what it was loading is left"
    assert [server.psql("SELECT shop FROM orders", name) for name in SHOPS] == SHOPS

    keeper.host = host
    keeper.restore(*SHOPS, keep_old=False)

    assert server.psql(OURS) == ""
    assert list(differences(before, look(server))) == []


def test_a_standby_with_many_databases_names_its_unlogged_table(
    oracle: Oracle, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("hasteward_sql.postgresql.collect.replica._FEW_DATABASES", 1)
    server = oracle.server("source")
    server.psql("CREATE UNLOGGED TABLE carts (n int)")
    server.program("pg_ctl", "-D", server.data, "-m", "fast", "-w", "stop")
    (Path(server.data) / "standby.signal").touch()
    server.start()
    keeper = oracle.keeper(server)

    keeper.backup()

    assert "dump.unlogged" in keeper.reporter.warnings()
