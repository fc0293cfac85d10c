"""Content is loaded by an unprivileged role; what it cannot create is reported before any change."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import replace
from typing import Any

import pytest

from hasteward.domain.errors import Refused, RunFailed
from hasteward.ports.context import RestoreOptions
from hasteward_cnpg.plugin import plugin
from hasteward_sql.postgresql.collect.client import Login
from hasteward_sql.postgresql.restore.server.load_role import LoadRole

from tests.engines.cnpg.support.cnpg_kit import (
    CLUSTER,
    LocalKubernetes,
    Server,
    Stored,
    context_for,
    plan_of,
    restore,
)

Dump = Callable[..., Stored]


#: Everything that only a superuser can create, next to similar objects that need none.
MANY = """
CREATE EXTENSION pg_trgm; CREATE EXTENSION postgres_fdw; CREATE EXTENSION citext SCHEMA public;
CREATE SCHEMA ext; CREATE EXTENSION hstore SCHEMA ext; CREATE EXTENSION dblink SCHEMA ext;
CREATE FUNCTION c_fn(int) RETURNS int LANGUAGE internal STRICT AS 'int4abs';
CREATE FUNCTION leak(int) RETURNS boolean LANGUAGE plpgsql LEAKPROOF AS 'BEGIN RETURN true; END';
CREATE FUNCTION as_role() RETURNS int LANGUAGE sql SET role = 'postgres' AS 'SELECT 1';
CREATE FUNCTION logs() RETURNS int LANGUAGE sql SET log_statement = 'none' AS 'SELECT 1';
CREATE TYPE own;
CREATE FUNCTION own_in(cstring) RETURNS own LANGUAGE internal IMMUTABLE STRICT AS 'int4in';
CREATE FUNCTION own_out(own) RETURNS cstring LANGUAGE internal IMMUTABLE STRICT AS 'int4out';
CREATE TYPE own (input = own_in, output = own_out, like = int4);
CREATE CAST (own AS int) WITHOUT FUNCTION;
CREATE TYPE mood AS ENUM ('a'); CREATE TYPE r AS RANGE (subtype = float8);
CREATE FUNCTION of_mood(mood) RETURNS int LANGUAGE sql AS 'SELECT 1';
CREATE CAST (mood AS int) WITH FUNCTION of_mood(mood);
CREATE OPERATOR CLASS int_too FOR TYPE int4 USING btree AS OPERATOR 1 <, FUNCTION 1 btint4cmp(int4, int4);
CREATE PUBLICATION everything FOR ALL TABLES; CREATE PUBLICATION nothing;
CREATE FOREIGN DATA WRAPPER mine;
CREATE SERVER away FOREIGN DATA WRAPPER postgres_fdw;
CREATE USER MAPPING FOR app SERVER away OPTIONS (password_required 'false');
CREATE USER MAPPING FOR postgres SERVER away OPTIONS (password 'x');
CREATE FUNCTION watch() RETURNS event_trigger LANGUAGE plpgsql AS 'BEGIN END';
CREATE EVENT TRIGGER seen ON sql_drop EXECUTE FUNCTION watch();
CREATE TEXT SEARCH PARSER p (
  start = prsd_start, gettoken = prsd_nexttoken, end = prsd_end, lextypes = prsd_lextype);
CREATE TEXT SEARCH TEMPLATE tt (lexize = dsimple_lexize);
CREATE ACCESS METHOD heap_too TYPE TABLE HANDLER heap_tableam_handler;
"""
NAMED = [
    "access method heap_too",
    "cast from public.own to integer",
    "event trigger seen",
    "extension dblink in schema ext",
    "foreign-data wrapper mine",
    "function public.as_role() (with settings of a superuser)",
    "function public.c_fn(integer) (language internal)",
    "function public.leak(integer) (leakproof)",
    "function public.logs() (with settings of a superuser)",
    "function public.own_in(cstring) (language internal)",
    "function public.own_out(public.own) (language internal)",
    "operator class public.int_too USING btree",
    "text search parser p",
    "text search template tt",
    "type public.own",
    "user mapping for server away without a password",
]


@pytest.mark.servers
def test_what_only_a_superuser_can_create_is_named_and_refused(
    single: LocalKubernetes, small: Server, dump: Dump
) -> None:
    small.psql(MANY, "app")
    source = dump(single)
    before = small.dump_of("app")

    with pytest.raises(Refused) as caught:
        restore(single, source)

    _, _, said = caught.value.message.partition("only a superuser can create: ")
    assert sorted(said.split("; ")) == NAMED
    assert "--as-superuser" in caught.value.hint
    restore(single, source, as_superuser=True, keep_old=False)
    assert small.dump_of("app") == before


#: Objects that an unprivileged role can load, although a superuser owns or granted some of them.
LEAST = """
CREATE EXTENSION citext; CREATE EXTENSION postgres_fdw; CREATE SCHEMA ext AUTHORIZATION app;
CREATE EXTENSION hstore SCHEMA ext; COMMENT ON EXTENSION hstore IS 'ours';
CREATE TABLE of_superuser (id ext.hstore, c citext);
CREATE TABLE chain (id int, n int); ALTER TABLE chain OWNER TO app;
GRANT SELECT, INSERT ON chain TO one WITH GRANT OPTION;
SET SESSION AUTHORIZATION one; GRANT SELECT ON chain TO two WITH GRANT OPTION;
SET SESSION AUTHORIZATION two; GRANT SELECT ON chain TO PUBLIC;
RESET SESSION AUTHORIZATION; REVOKE UPDATE ON chain FROM app; GRANT UPDATE (id) ON chain TO two;
REVOKE CREATE ON SCHEMA public FROM PUBLIC; COMMENT ON SCHEMA public IS 'other words';
GRANT EXECUTE ON FUNCTION pg_read_file(text) TO one;
REVOKE EXECUTE ON FUNCTION citext_eq(citext, citext) FROM PUBLIC;
ALTER DEFAULT PRIVILEGES FOR ROLE app REVOKE EXECUTE ON FUNCTIONS FROM PUBLIC;
ALTER DEFAULT PRIVILEGES FOR ROLE app IN SCHEMA ext GRANT SELECT ON TABLES TO one;
CREATE SERVER away FOREIGN DATA WRAPPER postgres_fdw; GRANT USAGE ON FOREIGN SERVER away TO one;
CREATE USER MAPPING FOR one SERVER away OPTIONS (password 'x');
CREATE FOREIGN TABLE far (id int) SERVER away;
CREATE PUBLICATION news FOR TABLE chain; ALTER PUBLICATION news OWNER TO app;
CREATE PROCEDURE run(int) LANGUAGE sql AS 'SELECT 1'; ALTER PROCEDURE run(int) OWNER TO two;
REVOKE ALL ON PROCEDURE run(int) FROM PUBLIC;
CREATE AGGREGATE most(int) (sfunc = int4larger, stype = int); ALTER AGGREGATE most(int) OWNER TO two;
CREATE FUNCTION eq(point, point) RETURNS boolean LANGUAGE sql IMMUTABLE AS 'SELECT true';
CREATE OPERATOR ext.=== (leftarg = point, rightarg = point, function = eq);
ALTER OPERATOR ext.=== (point, point) OWNER TO app;
CREATE TEXT SEARCH DICTIONARY d (template = simple); CREATE TEXT SEARCH CONFIGURATION cfg (copy = simple);
ALTER TEXT SEARCH CONFIGURATION cfg OWNER TO two; CREATE COLLATION k (locale = 'C');
CREATE STATISTICS st ON id, n FROM chain;
ALTER TABLE chain ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY;
CREATE DOMAIN dom AS int; ALTER DOMAIN dom OWNER TO two; GRANT USAGE ON TYPE dom TO one;
CREATE TYPE span AS RANGE (subtype = float8); ALTER TYPE span OWNER TO app;
SELECT lo_create(77); ALTER LARGE OBJECT 77 OWNER TO two; GRANT SELECT ON LARGE OBJECT 77 TO one;
CREATE SEQUENCE counts; ALTER SEQUENCE counts OWNER TO app; ALTER SEQUENCE counts OWNED BY chain.id;
CREATE MATERIALIZED VIEW mat AS SELECT 1 AS id; ALTER TABLE mat OWNER TO one;
"""


@pytest.fixture
def least(small: Server) -> Server:
    small.psql("CREATE ROLE one; CREATE ROLE two")
    small.psql(LEAST, "app")
    return small


@pytest.mark.servers
def test_owners_and_rights_of_everything_come_back_without_a_superuser(
    single: LocalKubernetes, least: Server, dump: Dump
) -> None:
    source = dump(single)
    before = least.dump_of("app")
    facts = "SELECT datacl, datconnlimit, datdba::regrole FROM pg_database WHERE datname = 'app'"
    extensions = "SELECT extname, extowner::regrole FROM pg_extension WHERE extname <> 'hstore' ORDER BY 1"
    known = [least.psql(facts), least.psql(extensions, "app")]

    restore(single, source, keep_old=False)

    assert least.dump_of("app") == before
    assert [least.psql(facts), least.psql(extensions, "app")] == known
    roles = least.psql("SELECT rolname FROM pg_roles WHERE rolname !~ '^pg_' ORDER BY 1").splitlines()
    assert roles == ["app", "one", "postgres", "two"]


@pytest.mark.servers
def test_no_password_of_the_load_is_in_an_argument(
    single: LocalKubernetes, small: Server, dump: Dump
) -> None:
    sent: list[str] = []
    plain = LoadRole.login

    def seen(role: LoadRole, like: Login, door: str) -> Login:
        sent.append(role.password)
        return plain(role, like, door)

    source = dump(single)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(LoadRole, "login", seen)
        restore(single, source)

    assert sent
    assert not [argv for _, argv in single.execs if any(sent[0] in word for word in argv)]
    assert sent[0] not in (small.folder / "log").read_text(errors="replace")


@pytest.mark.servers
def test_a_role_and_a_database_of_a_dead_run_are_removed_by_the_next(
    single: LocalKubernetes, small: Server, dump: Dump
) -> None:
    source = dump(single)
    dead = LoadRole.of("dead")
    small.psql(dead.create("run0") + f"CREATE DATABASE hasteward_new_dead OWNER {dead.name}")
    small.psql('CREATE ROLE hasteward_load_mine; COMMENT ON ROLE hasteward_load_mine IS \'{"role": "x"}\'')
    context = context_for(single, run="run3", minute=3)

    plugin.restore(context, CLUSTER, source, RestoreOptions())

    step = plan_of(context).steps[0].text
    assert step == "drop what an unfinished run left: hasteward_new_dead, hasteward_load_dead"
    assert small.psql("SELECT rolname FROM pg_roles WHERE rolname ~ '^hasteward'") == "hasteward_load_mine"
    small.psql("DROP ROLE hasteward_load_mine")


@pytest.fixture
def closed(small: Server) -> Iterator[Server]:
    """A server that rejects all password logins."""
    path = small.data / "pg_hba.conf"
    text = path.read_text()
    path.write_text(text.replace("host all all all scram-sha-256", "host all all all reject"))
    small.psql("SELECT pg_reload_conf()")
    yield small
    path.write_text(text)
    small.psql("SELECT pg_reload_conf()")


@pytest.mark.servers
def test_a_server_that_does_not_let_the_role_in_says_so_before_anything_is_loaded(
    single: LocalKubernetes, closed: Server, dump: Dump
) -> None:
    source = dump(single)

    with pytest.raises(RunFailed, match="the primary rejects the login of the unprivileged role") as caught:
        restore(single, source)

    assert "spec.postgresql.pg_hba" in caught.value.hint
    assert not closed.psql("SELECT datname FROM pg_database WHERE datname ~ '^hasteward'")
    assert not closed.psql("SELECT rolname FROM pg_roles WHERE rolname ~ '^hasteward'")
    restore(single, source, "run3", as_superuser=True)


@pytest.mark.servers
def test_an_old_psql_and_a_missing_extension_are_refused(
    single: LocalKubernetes, small: Server, dump: Dump
) -> None:
    source = dump(single)
    databases = source.manifest.catalog["databases"]
    row = {"name": "not_packaged", "version": "3", "schema": "public", "config": True, "outside": True}
    lacking = {"databases": databases | {"app": databases["app"] | {"extensions": [row]}}}

    with pytest.raises(Refused, match="the cluster's image does not have: not_packaged"):
        restore(single, source.changed(catalog=source.manifest.catalog | lacking), as_superuser=True)

    def old(pod: Any, argv: Any) -> list[str]:
        return [word.replace("current_setting('server_version_num')::int", "150013") for word in argv]

    single.rewrites.append(old)
    with pytest.raises(Refused, match=r"has no .*restrict") as caught:
        restore(single, replace(source))
    assert "update the image" in caught.value.hint
