"""Histories of a real MariaDB server with saved logs, branches and losses.

Run with a release and its own `tests/support`, this fills the folder that its first argument names with the
content of that release's `mariadb.tar.xz`. Further arguments select some of the `PLAYS`. Each history has a
subfolder with the disks /srv and /mnt, and with the release's answers in `answers.json`.
"""

from __future__ import annotations

import json
import shutil
import sys
import tempfile
import time
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from mariadb_host import LISTINGS, PASSWORD, STRICTEST, MariadbHost

from hasteward_lab.repository import write_repository

SETTINGS = """backups_path = "/mnt/backups"

[clusters.shop]
engine = "standalone"
namespace = "office"
via = ""
db_type = "mariadb"
db_host = "/var/mariadb.sock"
db_user = "root"

[jobs.backup]
schedule = "0 2 * * *"

[jobs.logs]
command = "backup"
method = "logs"
clusters = ["shop"]
schedule = "*/5 * * * *"
"""
SCHEMA = """CREATE DATABASE shop;
CREATE TABLE shop.orders (id INT PRIMARY KEY, note TEXT); CREATE TABLE shop.letters LIKE shop.orders"""
LETTERS = "INSERT INTO shop.letters SELECT seq, REPEAT('letter ', 300) FROM shop.seq_1_to_1000"
#: a dump with six digits rounds both values
READINGS = """CREATE TABLE shop.readings (id INT PRIMARY KEY, note TEXT, value FLOAT);
INSERT INTO shop.readings VALUES (1, 'small', 1.2345678), (2, 'large', 16777216)"""
VISITS = """CREATE TABLE shop.visits (id INT PRIMARY KEY, note TEXT) ENGINE=MyISAM;
INSERT INTO shop.visits VALUES (1, 'a visit')"""
JOBS = "INSERT INTO shop.jobs SELECT {first} + seq, REPEAT('job ', 20) FROM shop.seq_1_to_999 LIMIT {count}"


class Recorder(MariadbHost):
    """A host whose disks are copied to `destination` at some points of its history."""

    def __init__(self, folder: Path, destination: Path, settings: str = SETTINGS) -> None:
        super().__init__(folder)
        self.destination = destination
        self.orders = 0
        (folder / "srv").mkdir()
        (folder / "srv/config.toml").write_text(settings)
        write_repository(folder / "mnt/backups", PASSWORD)

    def succeed(self, *argv: str, status: int = 0) -> Any:
        answer = self.answer(*argv)
        assert answer["exitCode"] == status, json.dumps(answer, indent=1)
        return answer["data"]

    def order(self) -> None:
        """Insert the next order, in a second of its own."""
        self.orders += 1
        self.sql(f"INSERT INTO shop.orders VALUES ({self.orders}, 'an order')")  # noqa: S608  a number
        time.sleep(1)

    def back_up(self, status: int = 0) -> Any:
        return self.succeed("backup", "-c", "shop", status=status)

    def order_and_save_logs(self) -> None:
        self.order()
        self.succeed("run", "logs")

    def keep(self, name: str, *restores: tuple[str, ...]) -> None:
        """Copy the disks as the history `name`. `restores` are asked for besides the usual two."""
        folder = self.destination / name
        _copy_disks(self.folder, folder)
        usual = [(), ("--at", "latest")]
        questions = {"time": datetime.now(UTC).isoformat(), "restores": [*usual, *restores]}
        (folder / "answers.json").write_text(json.dumps(questions))


def _copy_disks(source: Path, destination: Path) -> None:
    for disk in ("srv", "mnt"):
        shutil.copytree(
            source / disk, destination / disk, ignore=shutil.ignore_patterns(".*", "hasteward-reserve-*")
        )


def play_logs(host: Recorder) -> None:
    with host.server(server_id=1):
        host.sql(SCHEMA)
        host.order()
        host.succeed("run", "backup")
        host.order_and_save_logs()
        host.sql("FLUSH BINARY LOGS")
        host.order_and_save_logs()
        second_backup = host.back_up()["snapshot"]
        host.order_and_save_logs()
        in_first_chain = ("--at", datetime.now(UTC).isoformat(timespec="seconds"))
        time.sleep(1)
        host.order_and_save_logs()
        host.keep("pieces")

        host.sql("RESET MASTER")
        host.order()
        host.succeed("run", "logs", status=5)
        host.order_and_save_logs()
        host.keep("reset", in_first_chain, ("--at", "latest", "--snapshot", second_backup))
    host.lose_server()
    with host.server(server_id=1):
        host.succeed("run", "logs", status=5)
        host.keep("lost-server")

        host.succeed("restore", "-c", "shop", "--at", "latest", "--yes")
        host.back_up()
        host.order_and_save_logs()
        host.order_and_save_logs()
        host.keep("replaced-server", in_first_chain)


def play_branches(host: Recorder) -> None:
    """The replica is a copy of the primary's data directory. Each of them is backed up after the failover."""
    old_primary = host.folder / "old-primary"
    new_primary = host.folder / "new-primary"
    with host.server(server_id=1):
        host.sql(SCHEMA)
        host.order()
        host.succeed("run", "backup")
        host.order_and_save_logs()
    shutil.copytree(host.data_directory, old_primary)
    with host.server(server_id=2):
        host.order()
        of_new_primary = host.back_up()["snapshot"]
        host.order_and_save_logs()
    host.data_directory.rename(new_primary)
    old_primary.rename(host.data_directory)
    with host.server(server_id=1):
        host.order()
        returned = host.back_up(status=5)
    of_each_branch = [("--snapshot", of_new_primary), ("--snapshot", returned["snapshot"])]
    host.keep("open-fork", *of_each_branch)

    (gap,) = returned["gaps"]
    (command,) = (line for line in gap["hint"].splitlines() if line.startswith("to keep GTIDs of 0-2"))
    host.succeed("accept", "-c", "shop", "--gap", command.split()[-1], "--yes")
    host.keep("accepted-fork")


def play_losses(host: Recorder) -> None:
    with host.server(server_id=1):
        host.sql(f"{SCHEMA}; {LETTERS}")
        host.order()
        before_the_loss = ("--snapshot", host.back_up()["snapshot"])
        host.order_and_save_logs()
        host.sql("TRUNCATE shop.letters")
        (gap,) = host.back_up(status=5)["gaps"]
        host.order_and_save_logs()
        host.back_up(status=5)
        host.order_and_save_logs()
        host.keep("open-gap", before_the_loss)

        the_table = ("--database", "shop", "--table", "letters", "--replace-table")
        host.succeed("restore", "-c", "shop", *before_the_loss, *the_table, "--yes")
        host.back_up()
        host.order_and_save_logs()
        host.keep("closed-gap")

        host.sql("DROP TABLE shop.letters")
        (gap,) = host.back_up(status=5)["gaps"]
        host.succeed("accept", "-c", "shop", "--gap", gap["id"], "--yes")
        host.order_and_save_logs()
        host.keep("accepted-gap")


def play_healing(host: Recorder) -> None:
    """For one run of the log job, the server has an old copy of its data directory."""
    old_copy = host.folder / "old-copy"
    current = host.folder / "current"
    with host.server(server_id=1):
        host.sql(SCHEMA)
        host.order()
        host.succeed("run", "backup")
    shutil.copytree(host.data_directory, old_copy)
    with host.server(server_id=1):
        host.order_and_save_logs()
    host.data_directory.rename(current)
    old_copy.rename(host.data_directory)
    with host.server(server_id=1):
        host.succeed("run", "logs", status=5)
    host.lose_server()
    current.rename(host.data_directory)
    with host.server(server_id=1):
        host.order_and_save_logs()
        host.order_and_save_logs()
    host.keep("healed-break")


def play_inexact_rows(host: Recorder) -> None:
    with host.server(server_id=1):
        host.sql(f"{SCHEMA}; {READINGS}; {VISITS}")
        host.order()
        (gap,) = host.back_up()["gaps"]
        host.order_and_save_logs()
        host.keep("float-and-myisam")

        host.succeed("accept", "-c", "shop", "--gap", gap["id"], "--yes")
        host.order()
        host.back_up()
        host.order_and_save_logs()
        host.keep("accepted-myisam")


def play_ordinary_changes(host: Recorder) -> None:
    """`jobs` is a queue that is emptied every other night. `letters` is renamed before the last backup."""
    with host.server(server_id=1):
        host.sql(f"{SCHEMA}; {LETTERS}; CREATE TABLE shop.jobs LIKE shop.orders")
        host.order()
        for night, waiting in enumerate((3, 0, 400, 0, 300)):
            host.sql("DELETE FROM shop.jobs")
            host.sql(JOBS.format(first=1000 * night, count=waiting))
            if night == 4:
                host.sql("RENAME TABLE shop.letters TO shop.mail")
            host.answer("backup", "-c", "shop")
        host.order_and_save_logs()
        host.keep("queue-and-move")


PLAYS = (play_logs, play_branches, play_losses, play_healing, play_inexact_rows, play_ordinary_changes)


def record_answers(history: Path, scratch: Path) -> None:
    """Answer the questions in a history's `answers.json`, on copies of its disks."""
    file = history / "answers.json"
    questions = json.loads(file.read_text())
    at = datetime.fromisoformat(questions["time"])

    def new_host() -> MariadbHost:
        folder = Path(tempfile.mkdtemp(dir=scratch))
        _copy_disks(history, folder)
        return MariadbHost(folder)

    host = new_host()
    answers = {"time": questions["time"]}
    for name, command in LISTINGS.items():
        answers[name] = host.answer(*command, at=at)
    answers["prune"] = host.answer("prune", *STRICTEST, "--yes", at=at)
    answers["kept"] = host.snapshot_ids()
    host = new_host()
    answers["restores"] = [
        {"options": options, "outcome": host.restore_into_new_server(*options)}
        for options in questions["restores"]
    ]
    file.write_text(json.dumps(answers, indent=1))


def record(destination: Path, names: list[str]) -> None:
    with tempfile.TemporaryDirectory() as scratch:
        for play in PLAYS:
            if names and play.__name__ not in names:
                continue
            histories = Path(scratch, f"of-{play.__name__}")
            play(Recorder(Path(scratch, play.__name__), histories))
            for history in histories.iterdir():
                record_answers(history, Path(scratch))
            shutil.copytree(histories, destination, dirs_exist_ok=True)


if __name__ == "__main__":
    record(Path(sys.argv[1]), sys.argv[2:])
