"""Which program becomes the scratch server, and what is said if it does not start."""

from __future__ import annotations

import pytest

from hasteward_sql.mysql.collect.client import Flavour
from hasteward_sql.mysql.scratch import start_failure
from hasteward_sql.mysql.scratch_programs import choose_server, nearest_server

INSTALLED = {
    "/opt/old/bin/mariadbd": "/opt/old/bin/mariadbd  Ver 11.8.1-MariaDB for Linux on x86_64",
    "/opt/new/bin/mariadbd": "/opt/new/bin/mariadbd  Ver 11.8.12-MariaDB for Linux on x86_64",
    "/usr/sbin/mariadbd": "/usr/sbin/mariadbd  Ver 10.11.14-MariaDB-0+deb12u2 for debian-linux-gnu",
}
DENIED = "mysqld: Can't create directory '/big/data/' (OS errno 13 - Permission denied)\n(exit status 1)"


@pytest.mark.parametrize(
    ("version", "preferred", "chosen"),
    [
        ("11.8.12-MariaDB-log", "", "/opt/new/bin/mariadbd"),
        ("11.8.3-MariaDB", "", "/opt/old/bin/mariadbd"),
        ("11.8.12-MariaDB", "/opt/old/bin", "/opt/old/bin/mariadbd"),
        ("10.11.6-MariaDB", "", "/usr/sbin/mariadbd"),
        ("10.1.48-MariaDB", "", None),
    ],
)
def test_the_server_is_chosen_by_its_version(version: str, preferred: str, chosen: str | None) -> None:
    assert choose_server(INSTALLED, version, preferred=preferred) == chosen


@pytest.mark.parametrize(
    ("flavour", "version", "preferred", "chosen"),
    [
        (Flavour.MARIADB, "10.3.39-MariaDB", "", "/usr/sbin/mariadbd"),
        (Flavour.MARIADB, "11.4.2-MariaDB", "", "/opt/old/bin/mariadbd"),
        (Flavour.MARIADB, "12.1.0-MariaDB", "", "/opt/old/bin/mariadbd"),
        (Flavour.MYSQL, "5.7.44", "", "/opt/my/bin/mysqld"),
        (Flavour.MYSQL, "5.7.44", "/opt/new", "/opt/new/bin/mariadbd"),
    ],
)
def test_a_foreign_dump_gets_the_nearest_server(
    flavour: Flavour, version: str, preferred: str, chosen: str
) -> None:
    installed = INSTALLED | {"/opt/my/bin/mysqld": "/opt/my/bin/mysqld  Ver 8.4.3 for Linux on x86_64"}

    assert nearest_server(installed, flavour, version, preferred=preferred) == chosen


def test_apparmor_is_named_only_for_a_folder_that_its_profile_denies() -> None:
    denied = start_failure(DENIED, "/big/hasteward-scratch.0123456789")
    allowed = start_failure(DENIED, "/var/tmp/hasteward-scratch.0123456789")

    assert "`owner /big/** rwk,`" in denied.hint
    assert "AppArmor" not in allowed.hint
    assert allowed.message.endswith("Permission denied) (exit status 1)")
