"""What a comparison shows, sends to the live server, and leaves on this machine."""

# ruff: noqa: S608  the statements are test data

from __future__ import annotations

import json
import re
import stat
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import pytest

from hasteward_lab.conformance import Hasteward, cheap_repository

from tests.engines.sql.comparison.support.comparison_kit import ORDERS, Report, Shop

pytestmark = pytest.mark.servers

CANARY = "canary"
#: Rows that end up missing, changed, new, in conflict, with another key, and in a table without a key.
BIRDS = """
CREATE TABLE birds (id varchar(20) PRIMARY KEY, ring varchar(20) UNIQUE);
INSERT INTO birds VALUES ('canary1', 'canaryA'), ('canary2', 'canaryB'), ('canary3', 'canaryC');
CREATE TABLE songs (song text);
INSERT INTO songs VALUES ('canary song');
"""
BIRDS_ACCIDENT = """
DELETE FROM birds WHERE id = 'canary1';
UPDATE birds SET ring = 'canaryD' WHERE id = 'canary2';
UPDATE birds SET id = 'canary4' WHERE id = 'canary3';
DELETE FROM songs;
"""
READ = re.compile(
    r"(/\*M?!\d+ )?\(?(SELECT|WITH|SHOW|USE|SET (?!GLOBAL|PERSIST)|BEGIN|START TRANSACTION|COMMIT|ROLLBACK"
    r"|(RELEASE )?SAVEPOINT|UNLOCK TABLES|LOCK TABLE .* IN ACCESS SHARE MODE|COPY .* TO stdout"
    r"|PREPARE \w+(\(.*\))? AS (SELECT|WITH)|EXECUTE|DEALLOCATE|DO GET_LOCK)",
    re.IGNORECASE,
)


def test_rows_are_in_a_private_file_and_in_no_output(shop: Shop, tmp_path: Path) -> None:
    shop.sql(BIRDS)
    shop.backup()
    shop.sql(BIRDS_ACCIDENT)
    arguments = ("diff", "--rows", "--verbose", "--changed=birds.ring", "-o", str(shop.script), "--force")
    shop.script.touch()
    shop.script.chmod(0o644)

    for form in ("human", "json", "jsonl"):
        done = shop.hasteward(*arguments, "--output", form)
        assert "birds" in done.out
        assert CANARY not in done.out + done.err

    assert files_with_rows(tmp_path) == [shop.script]
    assert stat.S_IMODE(shop.script.stat().st_mode) == 0o600


def test_the_live_server_gets_only_reads_and_nothing_from_the_backup(shop: Shop) -> None:
    shop.sql(BIRDS)
    shop.backup()
    shop.sql(BIRDS_ACCIDENT)

    *statements, _end_of_logging = statements_of_a_comparison(shop)

    assert any("birds" in statement for statement in statements)
    assert [statement for statement in statements if not READ.match(statement)] == []
    assert [statement for statement in statements if CANARY in statement] == []


def statements_of_a_comparison(shop: Shop) -> list[str]:
    """Compare, and return the statements in the server's log, each on one line."""
    server = shop.server
    if shop.is_postgresql:
        log = server.folder / "log"
        start = log.stat().st_size
        with server.setting("log_statement", "all"):
            shop.diff("--changed=birds.ring")
        entries = log.read_bytes()[start:].decode().replace("\n\t", " ")
        statements = re.findall(r"LOG:  statement: (.*)", entries)
    else:
        server.sql("TRUNCATE general_log")
        with server.setting("log_output", "TABLE"), server.setting("general_log", "ON"):
            shop.diff("--changed=birds.ring")
        entries = server.sql(
            "SELECT HEX(argument) FROM general_log WHERE command_type IN ('Query', 'Execute')"
        )
        statements = [bytes.fromhex(entry).decode() for entry in entries]
    return [" ".join(statement.split()) for statement in statements]


@pytest.fixture
def program(shop: Shop, tmp_path: Path) -> Iterator[Hasteward]:
    """The real program with restic. Since the backup, a table of 20 MB has changed, and `items` is empty."""
    digits = " UNION ".join(f"SELECT {digit} AS n" for digit in range(10))
    shop.sql(f"""{ORDERS}
        CREATE TABLE huge (id int PRIMARY KEY, body text);
        INSERT INTO huge WITH digits AS ({digits})
          SELECT a.n + 10 * b.n + 100 * c.n + 1000 * d.n, repeat('{CANARY}', 330)
          FROM digits a, digits b, digits c, digits d""")
    folder = tmp_path / "machine"
    folder.mkdir()
    with Hasteward.at(folder) as hasteward:
        cheap_repository(hasteward.repository)
        hasteward.told("backup", *shop.flags)
        shop.sql("DELETE FROM items; DELETE FROM huge WHERE id % 2 = 0")
        yield hasteward


def test_temporary_data_is_private_and_gone_after_a_kill(shop: Shop, program: Hasteward) -> None:
    temporary = Path(program.environment["TMPDIR"])
    process = program.start("diff", "--rows", *shop.flags, "-o", "back.sql")
    modes: set[int] = set()
    while not modes:
        assert process.poll() is None, process.communicate()
        time.sleep(0.002)
        modes = modes_of_large_open_files(process.pid, temporary)

    process.kill()
    process.communicate()

    assert modes == {0o600}
    assert list(temporary.iterdir()) == []
    assert files_with_rows(program.folder) == []


def test_a_table_too_large_for_the_temporary_space_is_named_and_the_others_return(
    shop: Shop, program: Hasteward
) -> None:
    small_disk = ("--size", "4000000", "--tmpfs", program.environment["TMPDIR"])
    command = ("diff", "--rows", *shop.flags, "-o", str(shop.script), "--output=json")

    done = subprocess.run(
        ["bwrap", "--dev-bind", "/", "/", *small_disk, sys.executable, "-m", "hasteward.cli.main", *command],
        env=program.environment,
        capture_output=True,
        text=True,
        check=False,
    )

    assert done.returncode == 5, done.stdout + done.stderr
    report = Report(json.loads(done.stdout)["data"])
    assert report.counts("huge") is None
    assert "TMPDIR" in report.notes("huge")["rows.no_space"]
    shop.apply()
    assert shop.rows("items") == ["100|10", "110|11", "200|20"]
    assert shop.sql("SELECT count(*) FROM huge") == ["5000"]


def modes_of_large_open_files(pid: int, folder: Path) -> set[int]:
    """The permissions of the files above 1 MB that a process has open in a folder, also without a name."""
    modes = set()
    for descriptor in Path(f"/proc/{pid}/fd").iterdir():
        with suppress(FileNotFoundError):  # closed meanwhile
            status = descriptor.stat()
            if descriptor.readlink().is_relative_to(folder) and status.st_size > 1_000_000:
                modes.add(stat.S_IMODE(status.st_mode))
    return modes


def files_with_rows(folder: Path) -> list[Path]:
    return [path for path in folder.rglob("*") if path.is_file() and CANARY.encode() in path.read_bytes()]
