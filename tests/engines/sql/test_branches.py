"""The branch of a server, from PostgreSQL's timelines and from the GTIDs of MariaDB and MySQL."""

from __future__ import annotations

from functools import partial

from hasteward import BranchPosition
from hasteward_sql.mysql.facts.branch import mariadb_branch, mysql_branch
from hasteward_sql.postgresql.facts.branch import branch_of


def test_a_history_file_says_where_each_timeline_was_left() -> None:
    history = '1\t0/3000148\tno recovery target specified\n\n3\tA/5\tat restore point "9 1/2"\n'

    assert branch_of("7", timeline=4, lsn=2**40, history_file=history) == BranchPosition(
        "7",
        {"timeline 4": 2**40},
        {"timeline 1": 0x3000148, "timeline 3": 0xA_0000_0005},
        starts={"timeline 3": "0/3000148", "timeline 4": "A/5"},
    )


def test_without_the_history_file_each_recent_timeline_may_be_an_ancestor() -> None:
    assert branch_of("7", timeline=500, lsn=9, history_file=None) == BranchPosition(
        "7", {"timeline 500": 9}, {f"timeline {number}": 9 for number in range(480, 500)}
    )


def test_only_a_primary_was_promoted_when_its_history_file_was_written() -> None:
    branch = partial(branch_of, "7", timeline=2, lsn=9, history_file="1\t0/5\t\n", history_written="60")

    assert (branch(is_primary=True).promoted, branch(is_primary=False).promoted) == ("60", "")


def test_mariadb_remembers_all_origins_only_if_it_logs_what_it_replicates() -> None:
    gtids = {"current": "0-3-90,5-1-2", "logged": "0-1-40,0-3-90,5-1-2", "replicated": "0-2-70"}
    position = {"GTIDs of 0-3": 90, "GTIDs of 5-1": 2}
    past = {"GTIDs of 0-1": 40, "GTIDs of 0-2": 70}

    assert mariadb_branch(**gtids, logs_replicated=True) == BranchPosition("gtid", position, past)
    assert mariadb_branch(**gtids, logs_replicated=False) == BranchPosition("gtid", position, past, 70)


def test_mysql_has_a_line_for_each_server_and_tag() -> None:
    position = {"GTIDs of aa": 8, "GTIDs of aa:admin": 2, "GTIDs of bb": 9}

    assert mysql_branch("aa:1-5:8:admin:1-2,\nbb:1-9") == BranchPosition("gtid", position)


def test_a_server_without_gtids_has_no_branch() -> None:
    assert mysql_branch("") is None
    assert mariadb_branch(current="", logged="", replicated="", logs_replicated=False) is None
