"""With the login that made the backup, the rows come back: on servers whose provider withholds rights."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any

import pytest

from hasteward import HastewardError, HostRef, Refused, RunFailed, Unproven, Warned
from hasteward_sql.postgresql.facts.quoting import literal
from hasteward_standalone.plugin import plugin

from tests.engines.sql.postgresql.support.postgres_kit import Postgres, finely_cut
from tests.engines.standalone.support.standalone_kit import CLUSTER, PASSWORD, Watched

pytestmark = pytest.mark.servers

EMPTY = "DROP DATABASE IF EXISTS shop; CREATE DATABASE shop OWNER customer STRATEGY file_copy;"
SHOP = r"""
\connect shop
SET ROLE customer;
CREATE TABLE t (id serial PRIMARY KEY, v text); INSERT INTO t (v) VALUES ('COMMIT;'), ('it''s \ zwölf');
ALTER TABLE t ENABLE ROW LEVEL SECURITY; CREATE POLICY mine ON t USING (v = user);
CREATE FUNCTION two() RETURNS text BEGIN ATOMIC SELECT '(' AS a; SELECT '\' AS b; END;
REVOKE ALL ON FUNCTION two FROM PUBLIC;
CREATE RULE twice AS ON UPDATE TO t DO (NOTIFY a; NOTIFY b);
CREATE MATERIALIZED VIEW m AS TABLE t; SELECT lo_from_bytea(7000, 'large');
ALTER DATABASE shop SET timezone = 'Asia/Tokyo';
"""
#: as Supabase prepares a database
OF_PROVIDER = """
CREATE SCHEMA extensions; CREATE EXTENSION moddatetime SCHEMA extensions;
CREATE TABLE extensions.secrets (id int); INSERT INTO extensions.secrets VALUES (1);
ALTER EXTENSION moddatetime ADD TABLE extensions.secrets;
UPDATE pg_extension SET extconfig = ARRAY['extensions.secrets'::regclass], extcondition = '{""}'
  WHERE extname = 'moddatetime';
CREATE FUNCTION extensions.watch() RETURNS event_trigger LANGUAGE plpgsql AS 'BEGIN END';
CREATE EVENT TRIGGER watch ON sql_drop EXECUTE FUNCTION extensions.watch();
CREATE TRIGGER touch BEFORE UPDATE ON t FOR EACH ROW EXECUTE FUNCTION extensions.moddatetime(v);
CREATE PUBLICATION realtime FOR ALL TABLES;
CREATE ROLE auth_admin; CREATE SCHEMA auth AUTHORIZATION auth_admin;
ALTER ROLE customer BYPASSRLS; GRANT pg_read_all_data TO customer;
SET ROLE auth_admin;
CREATE TABLE auth.users AS SELECT 5 id; ALTER TABLE auth.users ENABLE ROW LEVEL SECURITY;
ALTER DEFAULT PRIVILEGES IN SCHEMA auth GRANT SELECT ON TABLES TO customer;
"""
TABLES = "SELECT string_agg(tablename, ' ') FROM pg_tables WHERE schemaname = 'public'"


@pytest.fixture
def rented(clean: Postgres, keeper: Any) -> Postgres:
    clean.psql(f"CREATE ROLE customer LOGIN PASSWORD {literal(PASSWORD)}; {EMPTY}{SHOP}")
    keeper.options["db_user"] = "customer"
    return clean


def warned(keeper: Any, *codes: str) -> list[str]:
    return [one.text for one in keeper.reporter.events if isinstance(one, Warned) and one.code in codes]


@pytest.mark.long
def test_an_empty_database_postgres_that_was_made_anew_is_no_obstacle(rented: Postgres, keeper: Any) -> None:
    rented.psql("DROP DATABASE postgres WITH (FORCE); CREATE DATABASE postgres", "shop")
    rented.psql("ALTER ROLE customer CREATEDB")

    keeper.backup()

    assert warned(keeper, "dump.restore_rights") == []


@pytest.mark.parametrize("createdb", [True, pytest.param(False, marks=pytest.mark.long)])
def test_what_the_provider_has_made_is_announced_and_left_out_only_by_force(
    rented: Postgres, keeper: Any, createdb: bool
) -> None:
    rented.psql(f"ALTER ROLE customer {'' if createdb else 'NO'}CREATEDB; {OF_PROVIDER}", "shop")
    with finely_cut():
        keeper.backup()
    announced = warned(keeper, "dump.superuser", "dump.restore_rights")
    checks = plugin.checks(keeper.context(), CLUSTER)
    assert announced == [check.what for check in checks if check.id == "restore"]
    assert announced[0].endswith("event trigger watch; publication realtime; extension moddatetime")
    rented.psql(EMPTY)
    with pytest.raises(Refused, match="only a superuser can create"):
        keeper.restore()

    keeper.restore(force=True)

    expected = "expected: extension moddatetime; event trigger watch; publication realtime"
    assert any(note.endswith(expected) for note in keeper.approval.plans[-1].notes)
    assert [" ".join(text.split()[3:6]) for text in warned(keeper, "restore.left_out")][:5] == [
        "CREATE EXTENSION IF",
        "the rows of",
        "CREATE TRIGGER touch",
        "CREATE PUBLICATION realtime",
        "CREATE EVENT TRIGGER",
    ]
    restored = rented.psql(
        "TABLE auth.users; SELECT count(*), two() FROM m; SELECT polname FROM pg_policy;"
        "SELECT relname, relhasrules FROM pg_class WHERE relrowsecurity ORDER BY 1",
        "shop",
    )
    assert restored.split() == ["5", "2|\\", "mine", "t|t", "users|f"]


def test_no_table_goes_live_without_its_policy(rented: Postgres, keeper: Any) -> None:
    rented.psql(
        "ALTER ROLE customer CREATEDB; CREATE FUNCTION sees(int) RETURNS bool LEAKPROOF RETURN false;"
        "CREATE POLICY narrow ON t AS RESTRICTIVE USING (sees(id))",
        "shop",
    )
    keeper.backup()

    with pytest.raises(RunFailed, match=r"CREATE POLICY narrow ON public\.t: function .* does not exist"):
        keeper.restore(force=True)

    assert rented.names() == ["shop"]


@pytest.mark.long
def test_an_extension_of_the_template_and_a_publication_of_the_owner_need_no_force(
    rented: Postgres, keeper: Any
) -> None:
    extension = "CREATE SCHEMA provided; CREATE EXTENSION pg_buffercache SCHEMA provided;"
    extension += "GRANT USAGE ON SCHEMA provided TO PUBLIC;"
    rented.psql(
        f"{extension} ALTER ROLE customer CREATEDB; CREATE ROLE app ROLE customer;"
        "CREATE PUBLICATION changes FOR TABLE t; ALTER PUBLICATION changes OWNER TO app",
        "shop",
    )
    before = rented.content("shop")
    rented.psql(extension, "template1")
    try:
        keeper.backup()
        keeper.restore()
    finally:
        rented.psql("DROP SCHEMA provided CASCADE", "template1")

    assert rented.content("shop") == before


def test_an_empty_database_is_filled_in_place_and_no_other(rented: Postgres, keeper: Any) -> None:
    before = rented.content("shop")
    rented.psql("CREATE ROLE neighbour")
    keeper.backup()
    with pytest.raises(Refused, match="shop is not an empty one"):
        keeper.restore(force=True)
    rented.psql(f"DROP ROLE neighbour; {EMPTY}")

    assert keeper.restore(keep_old=False).outcome.in_place

    with pytest.raises(Refused, match="has no pre-restore copy"):
        keeper.undo(keeper.last)
    assert rented.content("shop") == before


@dataclass
class Interfering:
    """The same host. What is sent to fill a database passes `change` first."""

    inner: Any
    change: Callable[[bytes], bytes]

    def __getattr__(self, name: str) -> Any:
        return getattr(self.inner, name)

    @contextmanager
    def run(self, host: Any, argv: Sequence[str], *, stall_seconds: float) -> Iterator[Any]:
        with self.inner.run(host, argv, stall_seconds=stall_seconds) as stream:
            if "fill" in argv:
                send = stream.send
                stream.send = lambda data: send(self.change(bytes(data)))
            yield stream


def test_a_fill_that_is_disturbed_commits_nothing(rented: Postgres, keeper: Any) -> None:
    keeper.backup()
    rented.psql(EMPTY)
    host = keeper.host
    # Local pipes change nothing, so only a prefix with an unknown program gets a digest at its other end.
    keeper.via = HostRef(("nice", *rented.prefix))

    def fails(error: type[HastewardError], text: str, mark: bytes, change: Callable[[bytes], bytes]) -> str:
        keeper.host = Interfering(host, lambda data: change(data) if mark in data else data)
        with pytest.raises(error, match=text):
            keeper.restore()
        return rented.psql(TABLES, "shop")

    def meanwhile(sql: str) -> Callable[[bytes], bytes]:
        def act(data: bytes) -> bytes:
            loaded = "SELECT count(*) FROM pg_stat_activity WHERE query ~ '^REFRESH'"
            assert any(rented.psql(loaded) == "1" for _ in range(1000))
            rented.psql(sql, "shop")
            return data

        return act

    last, unlock = b"template0", "SELECT pg_terminate_backend(pid, 60000) FROM pg_locks WHERE objsubid = 2"
    assert not fails(Unproven, "digest", b"zw", lambda data: data.replace(b"zw", b"wz"))
    assert not fails(Unproven, "digest", last, lambda _: b"")
    assert not fails(RunFailed, "lock of the server was lost", last, meanwhile(unlock))
    assert fails(RunFailed, "has created a table", last, meanwhile("CREATE TABLE theirs ()")) == "theirs"


@pytest.mark.long
def test_another_login_fills_another_name_without_the_roles_that_it_cannot_create(
    rented: Postgres, keeper: Any
) -> None:
    keeper.backup()
    rented.psql(f"{EMPTY} ALTER DATABASE shop RENAME TO d2; ALTER ROLE customer RENAME TO u2")
    with pytest.raises(Refused, match="the roles customer are missing"):
        keeper.restore("shop", rename="d2", db_user="u2")

    keeper.restore("shop", rename="d2", db_user="u2", force=True)

    asked = "SET ROLE u2; SELECT count(*), has_function_privilege('public', 'two()', 'EXECUTE') FROM t"
    assert rented.psql(asked, "d2") == "2|f"


@pytest.mark.long
def test_a_fill_creates_the_missing_roles_in_its_transaction(rented: Postgres, keeper: Any) -> None:
    rented.psql(
        "ALTER ROLE customer CREATEROLE; CREATE ROLE web ROLE customer; ALTER TABLE t OWNER TO web", "shop"
    )
    before = rented.content("shop")["shop"]
    keeper.backup()
    rented.psql(f"{EMPTY} DROP ROLE web")

    keeper.restore()

    assert rented.content("shop")["shop"] == before


def test_a_login_that_can_enter_only_its_own_database_swaps_undoes_and_fills(
    rented: Postgres, keeper: Any
) -> None:
    keeper.options["auth_database"] = "shop"
    rented.psql("ALTER ROLE customer CREATEDB; REVOKE CONNECT ON DATABASE postgres, template1 FROM PUBLIC")
    try:
        keeper.backup()
        rented.psql("DELETE FROM t", "shop")
        counts = []
        for command in (
            keeper.restore,
            keeper.undo,
            keeper.restore,
            lambda: (rented.psql(EMPTY), keeper.restore()),
        ):
            command()
            counts.append(rented.psql("SELECT count(*) FROM t", "shop"))
    finally:
        rented.psql("GRANT CONNECT ON DATABASE postgres, template1 TO PUBLIC")

    assert (counts, keeper.approval.plans[-1].verb) == (["2", "0", "2", "2"], "fills")


@pytest.mark.long
def test_publications_of_everything_need_no_load_as_superuser(app: Postgres, keeper: Any) -> None:
    app.psql(
        """CREATE PUBLICATION "all 'ö""s" FOR ALL TABLES WITH (publish = 'insert');
        COMMENT ON PUBLICATION "all 'ö""s" IS 'for the lake';
        CREATE PUBLICATION part FOR TABLES IN SCHEMA public;
        UPDATE pg_publication SET pubowner = 'app'::regrole WHERE puballtables""",
        "app",
    )
    keeper.backup()

    assert keeper.verify(programs=str(app.programs)).result == "verified"


@pytest.mark.long
def test_a_small_database_costs_a_restore_two_streams(app: Postgres, keeper: Any) -> None:
    app.psql("".join(f"CREATE DATABASE {name} TEMPLATE app STRATEGY file_copy;" for name in "bc"))
    keeper.backup()
    before, streams = app.content("c"), list[Sequence[str]]()

    def watch(argv: Sequence[str]) -> None:
        # not the questions to the whole server, of which some are repeated until a session has ended
        if not ("dbname='postgres'" in " ".join(argv) and "read_only=on" in " ".join(argv)):
            streams.append(argv)

    keeper.host = Watched(keeper.host, watch)

    keeper.restore("app")
    one = len(streams)
    keeper.restore("app", "b", "c")

    assert (len(streams) - 2 * one, app.content("c")) == (4, before)
