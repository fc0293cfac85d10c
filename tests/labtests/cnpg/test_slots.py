"""The status of a replication slot that lost its WAL, once its replica streams again.

Up to PostgreSQL 15 the slot looks healthy again; from 17 on, `invalidation_reason` stays `wal_removed`.
"""

from __future__ import annotations

from typing import Any

import pytest

from hasteward_lab.lab import Lab
from hasteward_lab.programs import MissingError, postgres_bin

pytestmark = [pytest.mark.servers, pytest.mark.long, pytest.mark.sweep(1), pytest.mark.timeout(300)]

# No automatic checkpoint may run while the segments are written, because they still have to be copied.
PARAMETERS = {"wal_keep_size": "0", "min_wal_size": "32MB", "max_slot_wal_keep_size": "16MB"}
SLOT = "SELECT active, wal_status FROM pg_replication_slots WHERE slot_name = '_cnpg_pg_2'"
STREAMING = "SELECT count(*) FROM pg_stat_wal_receiver WHERE status = 'streaming'"
SEGMENTS = 5


@pytest.mark.parametrize(("major", "after"), [("15", "t|reserved"), ("17", "t|unreserved")])
def test_a_replica_streams_through_a_slot_that_was_lost(site_of: Any, major: str, after: str) -> None:
    """PostgreSQL's slot.c; the operator keeps the slot, because its instance still exists."""
    try:
        programs = postgres_bin(major)
    except MissingError as missing:
        pytest.skip(str(missing))
    spec = {"postgresql": {"parameters": PARAMETERS}}
    with Lab.up(members=2, volume_size="384Mi", postgres_bin=programs, spec=spec) as lab:
        site = site_of(lab)
        lab.fence("pg-2")
        site.until(lambda: not site.server_runs("pg-2"))
        for _ in range(SEGMENTS):
            lab.psql("pg-1", "SELECT pg_logical_emit_message(false, 'lab', 'x')")
            lab.psql("pg-1", "SELECT pg_switch_wal()")
        # Copy the WAL as an archive would: the replica catches up, but the slot is still invalidated.
        wal = lab.exec("pg-1", ["sh", "-c", "cd $PGDATA/pg_wal && tar czf - 0*"]).stdout
        assert lab.exec("pg-2", ["sh", "-c", "cd $PGDATA/pg_wal && tar xzf -"], wal).returncode == 0
        lab.psql("pg-1", "CHECKPOINT")
        assert lab.psql("pg-1", SLOT) == "f|lost"
        lab.unfence("pg-2")
        site.until(lambda: lab.psql("pg-1", SLOT) == after, 60)
        assert lab.psql("pg-2", STREAMING) == "1"
        if major == "17":
            reason = "SELECT invalidation_reason FROM pg_replication_slots WHERE slot_name = '_cnpg_pg_2'"
            assert lab.psql("pg-1", reason) == "wal_removed"
