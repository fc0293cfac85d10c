"""``--before`` stops at one transaction, or is refused."""

from __future__ import annotations

import re

import pytest

from tests.engines.sql.mysql.support.binlog_kit import logged_site, moment

pytestmark = [pytest.mark.servers, pytest.mark.timeout(600)]


def test_an_id_that_occurs_twice_is_refused_with_a_command_for_each() -> None:
    with logged_site() as site:
        site.said("backup")
        moment()
        site.sql("INSERT INTO a.t VALUES (2, '')")
        once = site.gtid
        moment()
        site.sql("SET gtid_seq_no = 100; INSERT INTO a.t VALUES (3, '')")
        twice = site.gtid
        site.sql("INSERT INTO a.t VALUES (4, ''); FLUSH BINARY LOGS")
        moment()
        site.sql("SET gtid_seq_no = 100; DELETE FROM a.t")
        assert site.gtid == twice

        assert "replay nothing" in site.said("restore", "--before", once, "--dry-run")
        text = site.refusal("--before", twice)

        assert f"2 transactions have the id {twice}" in text
        first, second = re.findall(r"to stop before that of .*?: hasteward restore .*? --at '(.*?)'", text)
        assert "replay 1 transaction " in site.said("restore", "--at", first, "--dry-run")
        site.said("restore", "--at", second, "--yes")
        assert site.numbers() == "1,2,3,4"
