"""The edits of a copy's dump and of a replacement's, without a server."""

from __future__ import annotations

import pytest

from hasteward_sql.postgresql.facts.address import Address, Move
from hasteward_sql.postgresql.facts.statements import edited
from hasteward_sql.postgresql.restore.edits.inert_copy import InertCopy
from hasteward_sql.postgresql.restore.edits.own_server import OwnServer

POLICIES = b"COPY _timescaledb_config.bgw_job (id, scheduled) FROM stdin;\n1000\tt\n1001\tf\n\\.\n"
OLD = Address("5432", ("*",), ("/run/old",))
NEW = Address("5433", ("localhost",), ("/run/new",))


def new_copy() -> InertCopy:
    return InertCopy("copy", dumped_as="app", encoding="UTF8", job="1")


@pytest.mark.parametrize("size", [1, 7, 1000])
def test_the_retention_policies_of_a_copy_are_off_wherever_the_chunks_end(size: int) -> None:
    inert = new_copy()
    chunks = [POLICIES[start : start + size] for start in range(0, len(POLICIES), size)]

    assert b"".join(edited(chunks, inert, inert.rows)) == POLICIES.replace(b"0\tt", b"0\tf")
    start = "SELECT alter_job(id, scheduled => true) FROM _timescaledb_config.bgw_job WHERE id IN (1000);"
    assert inert.lines == [f"jobs of TimescaleDB in copy: {start}"]


def test_a_server_of_any_wrapper_loses_its_secrets() -> None:
    inert = new_copy()
    server = b"CREATE SERVER s FOREIGN DATA WRAPPER w"
    server += b" OPTIONS (\n    api_key '%s',\n    source 'PG:password=%s'\n);\n"

    assert inert(server % (b"k", b"p")) == server % (b"removed", b"removed")
    assert inert.lines == [
        "the password of SERVER s in copy: ALTER SERVER s OPTIONS (SET api_key '...', SET source '...');"
    ]


@pytest.mark.parametrize(
    ("move", "before", "after"),
    [
        (Move(OLD, NEW), b"localhost\t5432", b"localhost\t5433"),
        (Move(OLD, NEW), b"/run/old\t5432", b"/run/new\t5433"),
        (Move(OLD, NEW), b"localhost\t6000", b"localhost\t6000"),
        (Move(OLD, NEW), b"/run/other\t5432", b"/run/other\t5432"),
        (Move(OLD, NEW), b"db.example\t5432", b"db.example\t5432"),
        (Move(OLD, Address("5432", (), ("/run/new",))), b"localhost\t5432", b"/run/new\t5432"),
        (Move(None, NEW), b"localhost\t6000", b"localhost\t5433"),
        (Move(None, NEW), b"db.example\t5432", b"db.example\t5432"),
    ],
)
def test_only_a_job_that_ran_in_its_own_server_is_aimed_at_the_new_one(
    move: Move, before: bytes, after: bytes
) -> None:
    own_server = OwnServer(move)
    jobs = b"COPY cron.job (nodename, nodeport) FROM stdin;\n%s\n\\.\n"

    assert b"".join(edited([jobs % before], own_server, own_server.rows)) == jobs % after
