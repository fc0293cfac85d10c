"""A key that cannot be created costs no row on any of three real members."""

from __future__ import annotations

import re
from collections.abc import Iterator
from pathlib import Path

import pytest

from hasteward_lab.conformance import cheap_repository
from hasteward_lab.mariadb import hand

from tests.engines.galera.support.galera_site import MEMBERS, Site

pytestmark = [pytest.mark.servers, pytest.mark.timeout(600)]

#: A server keeps the decimals that ALTER TABLE takes away, but does not dump them. So keys get duplicates
#: and a check is violated. MariaDB keeps the check.
APP = """
CREATE DATABASE app; USE app;
CREATE TABLE m (id INT PRIMARY KEY, f FLOAT, UNIQUE by_f (f));
INSERT INTO m VALUES (1, 76543.1), (2, 76543.2), (3, 3);
CREATE TABLE p (f FLOAT PRIMARY KEY); INSERT INTO p SELECT f FROM m;
ALTER TABLE m MODIFY f FLOAT(9, 0); ALTER TABLE p MODIFY f FLOAT(9, 0) NOT NULL;
CREATE TABLE z (f FLOAT(9, 0) PRIMARY KEY, CONSTRAINT z_f FOREIGN KEY (f) REFERENCES m (f));
INSERT INTO z VALUES (3);
CREATE TABLE checked (f FLOAT PRIMARY KEY, CHECK (f + 0e0 > 76543)); INSERT INTO checked VALUES (76543.1);
ALTER TABLE checked MODIFY f FLOAT(9, 0) NOT NULL;
CREATE TABLE large (id INT PRIMARY KEY, x TEXT, f FLOAT UNIQUE);
INSERT INTO large SELECT seq, REPEAT('x', 1000), IF(seq > 4998, 76043.2 + seq / 10, seq) FROM seq_1_to_5000;
ALTER TABLE large MODIFY f FLOAT(9, 0);
CREATE TABLE larger LIKE large; INSERT INTO larger SELECT id, x, id FROM large;
"""
TABLES = ("m", "p", "z", "checked", "large", "larger")
COUNTS = "".join(f"SELECT COUNT(*) FROM {table};" for table in TABLES)  # noqa: S608 - names of ours
CONTENT = "".join(f"CHECKSUM TABLE {table}; SHOW CREATE TABLE {table};" for table in TABLES)
RESTORE = ("restore", "--database", "app", "--yes")


@pytest.fixture
def site(galera_lab: Site, tmp_path: Path) -> Iterator[Site]:
    site = Site(galera_lab.lab, tmp_path)
    assert site.tool is not None
    cheap_repository(site.tool.repository)
    site.settle()
    site.sql("db-0", APP)
    yield site
    site.sql("db-0", "DROP DATABASE app")
    site.tidy()


def agreed(site: Site, sql: str) -> str:
    """The answer that all members give. They must all be Synced."""
    synced = "SET wsrep_sync_wait = 15; SELECT 1 INTO @applied; USE app;"
    (answer,) = {site.sql(pod, synced + sql) for pod in MEMBERS}
    assert [hand.told(site.lab, pod) for pod in MEMBERS] == ["Synced 3"] * 3
    return answer


def test_bad_keys_are_named_then_skipped_and_undo_brings_them_back(site: Site) -> None:
    saved_counts = agreed(site, COUNTS)
    site.hasteward("backup", "--database", "app")
    site.sql("db-1", "DELETE FROM app.p; DELETE FROM app.checked")
    before = agreed(site, CONTENT)

    (error,) = site.hasteward(*RESTORE, status=1)["errors"]
    # several sessions load at once, so any of them can fail first
    assert re.match(r"constraint (large\.f|m\.by_f|p\.PRIMARY) of schema app", error["message"])
    assert re.search(r"hasteward restore .*--force", error["hint"])
    assert agreed(site, CONTENT) == before

    skipped = site.hasteward(*RESTORE, "--force", status=5)["data"]["skipped"]
    assert [bad["name"] for bad in skipped] == ["large.f", "m.by_f", "p.PRIMARY", "z.z_f"]
    assert agreed(site, COUNTS) == saved_counts
    assert "CHECK (`f` + 0e0 > 76543)" in agreed(site, CONTENT)

    site.hasteward("undo", "--yes")
    assert agreed(site, CONTENT) == before
