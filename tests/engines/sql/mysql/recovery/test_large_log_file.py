"""A log file over 4 GiB, whose offsets fit neither an event's header nor a replica's request."""

from __future__ import annotations

import io
import zlib

import pytest

from hasteward import Refused
from hasteward_sql.mysql.recovery.binlog.log_events import FORMAT, HEADER, MAGIC, XID
from hasteward_sql.mysql.recovery.binlog.reader import parse_events, skip_to

from tests.engines.sql.mysql.support.binlog_kit import logged_site
from tests.engines.standalone.support.standalone_kit import MariaDB

GIB_4 = 2**32
LENGTH = 40


def event(kind: int, end: int) -> bytes:
    """Return an event of `LENGTH` bytes. As a FORMAT event, it says that the file has checksums."""
    data = HEADER.pack(1, kind, 7, LENGTH, end % GIB_4, 0).ljust(LENGTH - 4, b"\1")
    return data + zlib.crc32(data).to_bytes(4, "little")


def ends_from(at: int) -> list[tuple[int, int]]:
    """Return the type and the end of what is left of five events, of which the second ends at 4 GiB."""
    start = GIB_4 - 2 * LENGTH
    ends = range(start + LENGTH, start + 6 * LENGTH, LENGTH)
    sent = io.BytesIO(MAGIC + event(FORMAT, 0) + b"".join(event(XID, end) for end in ends))
    return [(left.kind, left.end) for left in skip_to(parse_events(sent, "log.000001", start, ends[-1]), at)]


def test_events_are_skipped_up_to_an_offset_at_which_one_begins() -> None:
    assert ends_from(GIB_4 + 40) == [(FORMAT, GIB_4 + 40), (XID, GIB_4 + 80), (XID, GIB_4 + 120)]
    assert ends_from(GIB_4)[:2] == [(FORMAT, GIB_4), (XID, GIB_4 + 40)]
    assert ends_from(GIB_4 + 120) == [(FORMAT, GIB_4 + 120)]
    with pytest.raises(Refused, match=f"no event of log.000001 begins at position {GIB_4 + 41}"):
        ends_from(GIB_4 + 41)


@pytest.mark.long
@pytest.mark.servers
@pytest.mark.timeout(3600)
def test_a_transaction_over_4_gib_is_saved_and_replayed() -> None:
    """Each UPDATE logs 20 MB, because both images of a row have the blob. It needs 15 GB of free space."""
    with logged_site("--binlog-format=ROW") as site:
        assert isinstance(site.server, MariaDB)
        site.tool.patience = site.server.patience = 1800
        site.sql("USE a; CREATE TABLE wide SELECT seq, 0 AS n, REPEAT('x', 100000) AS x FROM seq_1_to_100")
        site.sql("ALTER TABLE a.wide ADD PRIMARY KEY (seq)")
        site.said("backup")
        site.sql("BEGIN;" + "UPDATE a.wide SET n = n + 1;" * 225 + "COMMIT; INSERT INTO a.t VALUES (2, '')")
        assert int(site.sql("SHOW BINARY LOGS").split()[1]) > GIB_4 + 2 * 64 * 2**20
        site.save_logs()

        site.replace_server()
        site.said("restore", "--at", "latest", "--yes")
        assert (site.sql("SELECT SUM(n) FROM a.wide"), site.numbers()) == ("22500", "1,2")
