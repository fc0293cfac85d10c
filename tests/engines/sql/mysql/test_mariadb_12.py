"""What MariaDB 12 prints and reports, as its source has it. No such server runs here."""

from __future__ import annotations

from typing import Any

import pytest

from hasteward import HostRef, Refused
from hasteward_sql.mysql.collect.client import Flavour, Server
from hasteward_sql.mysql.collect.privilege_checks import without_password_hashes
from hasteward_sql.mysql.dump.binlog_position import NoPosition, read_log
from hasteward_sql.mysql.facts.quoting import with_escaped_hashes
from hasteward_sql.mysql.recovery.binlog.logs import find_logs


def grant(salt: str) -> str:
    password = f"caching_sha2_password USING '$A$005${salt}{'d' * 43}'"
    return f"GRANT USAGE ON *.* TO `app`@`%` IDENTIFIED VIA {password} WITH GRANT OPTION"


@pytest.mark.parametrize(
    ("printed", "expected"),
    [
        ("0123456789abcdefghij", "0123456789abcdefghij"),
        ("0123456789ab'd\\f;\nij", r"0123456789ab''d\\f;\nij"),
        (r"0123456789ab\'defghij", r"0123456789ab\'defghij"),
    ],
)
def test_the_salt_of_a_password_is_escaped_once(printed: str, expected: str) -> None:
    escaped = with_escaped_hashes(grant(printed))

    assert escaped == grant(expected)
    assert without_password_hashes([escaped]) == ["GRANT USAGE ON *.* TO `app`@`%` WITH GRANT OPTION"]


def test_a_binary_log_in_innodb_is_named_before_any_position_is_asked_for() -> None:
    unused: Any = None
    server = Server(
        place=HostRef(),
        user="root",
        client="mariadb",
        dumper="mariadb-dump",
        dumper_help=b"MariaDB",
        flavour=Flavour.MARIADB,
        version="12.3.2-MariaDB",
        lower_case=0,
        algorithm=unused,
        found={"log_bin": "ON", "binlog_storage_engine": "innodb"},
    )

    with pytest.raises(Refused, match="kept in InnoDB") as refusal:
        find_logs(unused, server)
    assert read_log(unused, server) == NoPosition(refusal.value.message)
