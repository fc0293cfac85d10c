"""Dumps of real servers that were promoted to the same timeline, and of those that only seem so."""

from __future__ import annotations

import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from tests.engines.sql.postgresql.support import postgres_kit
from tests.engines.sql.postgresql.support.wal_kit import WalSite, wal_site

pytestmark = [pytest.mark.servers, pytest.mark.timeout(600)]

KEEP_ONLY_THE_LAST = ("--keep-last=1", "--keep-daily=0", "--keep-weekly=0", "--keep-monthly=0")
#: more WAL than the other server has written
OVERTAKE = "SELECT txid_current(), pg_switch_wal();" * 4 + "INSERT INTO orders VALUES (20)"


@pytest.fixture
def site(tmp_path: Path) -> Iterator[WalSite]:
    programs = postgres_kit.debian()
    assert programs
    with wal_site(programs, tmp_path) as started:
        yield started


def back_up(site: WalSite, status: int = 0) -> list[str]:
    """Return the codes of the warnings and gaps that are about the server's history."""
    answer = site.tool.answer("backup", *site.where, status=status)
    codes = {each["code"] for each in (*answer["warnings"], *answer["data"]["gaps"])}
    return sorted(codes & {"backup.forked", "backup.break"})


def after_prune(site: WalSite) -> list[dict[str, Any]]:
    site.tool.answer("prune", *site.where[:6], *KEEP_ONLY_THE_LAST, "--yes")
    return site.tool.backups()


def test_timelines_with_one_number_and_two_starts_are_two_branches(site: WalSite) -> None:
    site.db.copy_files("b")
    site.db.copy_files("a")
    site.db.replace_by("a", promote=True)
    site.commit("INSERT INTO orders VALUES (10)")
    assert back_up(site) == []
    site.db.replace_by("b", promote=True)
    site.commit(OVERTAKE)

    assert back_up(site, status=5) == ["backup.forked"]

    of_b, of_a = after_prune(site)
    assert of_a["branch"] != of_b["branch"]
    site.lose()
    assert [error["code"] for error in site.restore(status=21)["errors"]] == ["snapshot.forked"]
    site.tool.answer("accept", *site.where[:6], "--gap", of_a["gaps"][0]["id"], "--yes")
    site.restore()
    assert site.orders() == "1,10"


def test_a_second_promotion_at_the_same_position_keeps_and_names_the_backup_of_the_first(
    site: WalSite,
) -> None:
    site.db.copy_files("a")
    site.db.run("cp", "-a", site.db.folder / "a", site.db.folder / "b")
    site.db.replace_by("a", promote=True)
    site.commit("INSERT INTO orders VALUES (10)")
    assert back_up(site) == []
    time.sleep(1 - time.time() % 1)  # The server tells the times of files in whole seconds.
    site.db.replace_by("b", promote=True)
    site.commit(OVERTAKE)

    assert back_up(site) == ["backup.break"]

    of_b, of_a = after_prune(site)
    assert of_a["branch"] == of_b["branch"]
    site.lose()
    assert f"may lack commits of snapshot {of_a['id'][:8]}" in str(site.restore()["warnings"])
    assert site.orders() == "1,20"


def test_a_restart_a_standby_a_role_without_rights_and_a_failover_are_no_break(site: WalSite) -> None:
    site.db.psql("CREATE ROLE reader LOGIN IN ROLE pg_read_all_data")
    site.db.copy_files()
    site.db.replace_by(promote=True)
    assert back_up(site) == []
    site.db.configure()
    assert back_up(site) == []
    assert back_up(WalSite(site.db, site.tool, ("--db-user", "reader"))) == []
    site.db.copy_files()
    site.db.run("touch", site.db.folder / "standby/standby.signal")
    site.db.replace_by(promote=False, with_wal=True)
    assert back_up(site, status=5) == []  # The standby does not stream.
    site.db.psql("SELECT pg_promote()")
    assert back_up(site) == []
