"""A managed service: the provider is the superuser, and the customer has CREATEDB and CREATEROLE."""

from __future__ import annotations

from typing import Any

import pytest

from hasteward import Refused
from hasteward.domain.snapshots.verdict import VerdictResult
from hasteward_sql.postgresql.facts.quoting import literal

from tests.engines.sql.postgresql.support.postgres_kit import Postgres
from tests.engines.standalone.support.standalone_kit import PASSWORD
from tests.support.pages import documented_grants

pytestmark = pytest.mark.servers

RENTED = rf"""
CREATE ROLE "Customer" LOGIN CREATEDB CREATEROLE PASSWORD {literal(PASSWORD)};
CREATE DATABASE admin STRATEGY file_copy; REVOKE CONNECT ON DATABASE admin FROM PUBLIC;
CREATE DATABASE neighbour STRATEGY file_copy;
\connect neighbour
CREATE TABLE secret ();
SET ROLE "Customer";
CREATE ROLE web; CREATE ROLE reader; GRANT web TO "Customer"; GRANT reader TO web;
ALTER ROLE web SET work_mem = '8MB';
CREATE DATABASE shop STRATEGY file_copy; ALTER DATABASE shop SET timezone = 'Asia/Tokyo';
COMMENT ON DATABASE shop IS 'ours';
\connect shop
SET ROLE "Customer";
CREATE EXTENSION citext; CREATE SCHEMA sales; GRANT ALL ON SCHEMA sales TO web;
CREATE TABLE sales.t (id serial PRIMARY KEY, v citext); INSERT INTO sales.t (v) VALUES ('a'), ('b');
ALTER TABLE sales.t OWNER TO web; GRANT SELECT ON sales.t TO reader;
CREATE MATERIALIZED VIEW m AS TABLE sales.t;
ALTER DEFAULT PRIVILEGES FOR ROLE web GRANT SELECT ON TABLES TO reader;
"""  # noqa: S608  quoted


@pytest.fixture
def rented(clean: Postgres) -> Postgres:
    clean.psql(RENTED)
    return clean


@pytest.fixture
def customer(keeper: Any) -> Any:
    keeper.options["db_user"] = "Customer"
    return keeper


def test_the_owner_backs_up_verifies_restores_and_undoes(rented: Postgres, customer: Any) -> None:
    before = rented.content("shop")

    assert customer.gaps() == {}

    assert customer.approval.plans[-1].notes[-1] == (
        "not dumped without a superuser: the passwords of roles; database admin (Customer may not connect to"
        " it); database neighbour (Customer may not read all of public.secret)"
    )
    assert customer.verify(programs=str(rented.programs)).result is VerdictResult.VERIFIED
    rented.psql("DELETE FROM sales.t", "shop")
    changed = rented.content("shop")
    customer.restore()
    assert rented.content("shop") == before
    customer.undo()
    assert rented.content("shop") == changed

    customer.restore("shop", table="t", rename="earlier")
    assert rented.psql("SET ROLE web; TABLE sales.earlier", "shop") == "1|a\n2|b"
    customer.restore("shop", rename="copy")
    assert rented.psql("TABLE m", "copy") == "1|a\n2|b"
    customer.undo()
    assert "copy" not in rented.names()


@pytest.mark.long
def test_the_grants_of_the_manual_suffice(rented: Postgres, keeper: Any) -> None:
    rented.psql(
        'DROP DATABASE admin; DROP DATABASE neighbour; ALTER ROLE "Customer" RENAME TO app;'
        "REVOKE CONNECT ON DATABASE shop FROM PUBLIC; ALTER TABLE sales.t ENABLE ROW LEVEL SECURITY",
        "shop",
    )
    rented.psql(documented_grants("postgresql", "backup").replace("'change-me'", literal(PASSWORD)))
    keeper.options["db_user"] = "hasteward"
    before = rented.content("shop")["shop"]
    assert keeper.gaps() == {}

    rented.psql(documented_grants("postgresql", "restore"))
    rented.psql("DELETE FROM sales.t", "shop")
    keeper.restore()
    assert rented.content("shop")["shop"] == before
    keeper.undo()
    assert rented.psql("SELECT count(*) FROM sales.t", "shop") == "0"


def test_a_database_that_can_no_longer_be_read_stays_a_gap_until_its_hint_is_followed(
    rented: Postgres, customer: Any
) -> None:
    rented.psql('GRANT SELECT ON secret TO "Customer"', "neighbour")
    assert customer.gaps() == {}
    rented.psql("REVOKE CONNECT ON DATABASE neighbour FROM PUBLIC")

    (gap,) = customer.gaps().values()

    assert (gap.subject, gap.lost) == ("neighbour", True)
    assert list(customer.gaps().values()) == [gap]
    rented.psql(gap.hint.partition(" (")[0])
    assert customer.gaps() == {}


@pytest.mark.long
def test_a_reader_of_all_data_lacks_every_closed_database_but_the_providers(
    rented: Postgres, customer: Any
) -> None:
    rented.psql(
        'GRANT pg_read_all_data TO "Customer"; ALTER TABLE secret ENABLE ROW LEVEL SECURITY', "neighbour"
    )
    assert {subject for _, subject in customer.gaps()} == {"admin", "neighbour.public.secret"}
    rented.psql("ALTER DATABASE admin RENAME TO rdsadmin")
    assert customer.gaps(exclude_table_data=("public.secret",)) == {}


@pytest.mark.long
def test_the_owner_brings_back_lost_roles(rented: Postgres, customer: Any) -> None:
    before = rented.content("shop")["shop"]
    rented.psql("ALTER ROLE reader REPLICATION; ALTER ROLE reader SET log_statement = 'all'")
    customer.backup()
    rented.psql("DROP DATABASE shop; DROP ROLE web, reader")

    customer.restore()

    assert rented.content("shop")["shop"] == before
    assert (
        rented.psql(
            "SELECT rolconfig, pg_has_role('web', 'reader', 'USAGE') FROM pg_roles WHERE rolname = 'web'"
        )
        == "{work_mem=8MB}|t"
    )
    assert customer.approval.plans[-1].notes[-1] == (
        "not restored, because Customer may not: REPLICATION of role reader; the setting log_statement=all of"
        " role reader"
    )


def test_what_the_owner_cannot_do_is_refused_beforehand(rented: Postgres, customer: Any) -> None:
    customer.backup()
    with pytest.raises(Refused, match="database postgres belongs to another role"):
        customer.restore("postgres")
    rented.psql('REVOKE web FROM "Customer"')

    with pytest.raises(Refused, match=r"nothing can be saved: .* Customer may not read all of sales\.t"):
        customer.backup(databases=("shop",))
    with pytest.raises(Refused, match="what web owned will belong to Customer"):
        customer.restore()

    assert rented.names() == ["admin", "neighbour", "shop"]
    customer.restore(force=True)
    assert rented.psql("SELECT tableowner FROM pg_tables WHERE tablename = 't'", "shop") == "Customer"
