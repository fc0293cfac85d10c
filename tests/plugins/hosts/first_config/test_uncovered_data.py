"""Servers that no backup covers. They are known by their sockets alone, so a socket stands in for each."""

from __future__ import annotations

import contextlib
import json
import shutil
import socket
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest
from own_machine import Machine

from hasteward.cli.render.plain_hints import is_command
from hasteward_standalone.collect.discovery.local_servers import survey

LISTEN = """import os, socket, subprocess, sys
held = []
for path in sys.argv[1:]:
    os.makedirs(os.path.dirname(path), exist_ok=True), open(path + ".lock", "w").close()
    held.append(socket.create_server(path, family=socket.AF_UNIX))
subprocess.run("hasteward get status --output json".split())
"""
TABLE = '[clusters.main]\nengine = "standalone"\ndb_type = "postgres"\nvia = "{}"\n'


@pytest.fixture
def folder() -> Iterator[Path]:
    # the path of a socket has to be short
    made = Path(tempfile.mkdtemp(prefix="hsu-", dir="/tmp"))
    yield made
    shutil.rmtree(made)


@pytest.mark.parametrize(
    ("file", "via", "missed"),
    [
        ("/etc/config.toml", "", {"postgresql-5433", "mongodb"}),
        ("/etc/config.toml", "ssh db1", set()),
        ("trial/config.toml", "", {"postgresql-5433", "postgresql-5435"}),
    ],
)
def test_other_servers_of_the_machine_are_listed(folder: Path, file: str, via: str, missed: set[str]) -> None:
    machine = Machine(folder)
    (folder / "trial").mkdir()
    (folder / file.lstrip("/")).write_text(TABLE.format(via))
    folders = ("/run/postgresql", "/run/postgresql", "/run/hasteward-scratch.a/run", folder / "trial")
    sockets = [f"{path}/.s.PGSQL.{port}" for port, path in enumerate(folders, 5432)]

    done = machine.run("python", "-c", LISTEN, *sockets, "/run/mongodb-27017.sock", HASTEWARD_CONFIG=file)

    answer = json.loads(done.stdout)
    rows = [row for row in answer["data"]["uncovered"] if "main" not in row["name"]]
    # What is not covered needs no attention.
    reasons = {reason["code"] for reason in answer["data"]["reasons"]}
    assert ({row["name"] for row in rows}, reasons) == (missed, set())
    assert all(is_command(row["next"]) for row in rows)


@pytest.mark.parametrize(
    ("options", "prefix", "reached"),
    [
        ({"db_type": "postgres"}, ("sudo",), [".s.PGSQL.5432"]),
        ({"db_type": "postgres"}, ("env", "PGPORT=5433"), [".s.PGSQL.5433"]),
        ({"db_type": "postgres", "db_host": "localhost", "db_port": "5433"}, (), [".s.PGSQL.5433"]),
        ({"db_type": "postgres", "db_host": "{}/", "db_port": "5432"}, (), [".s.PGSQL.5432"]),
        ({"db_type": "postgres", "db_host": "0.0.0.0"}, (), [".s.PGSQL.5432"]),  # noqa: S104
        ({"db_type": "postgres", "db_host": "rented.example.org"}, (), []),
        ({"db_type": "mysql", "db_host": "{}/mysqld-b.sock"}, (), ["mysqld-b.sock"]),
        ({"db_type": "mariadb"}, ("sudo",), []),
        ({"db_type": "files"}, (), []),
    ],
)
def test_a_cluster_covers_the_server_that_its_options_lead_to(
    folder: Path, options: dict[str, str], prefix: tuple[str, ...], reached: list[str]
) -> None:
    with contextlib.ExitStack() as stack:
        for name in (".s.PGSQL.5432", ".s.PGSQL.5433", "mysqld-a.sock", "mysqld-b.sock"):
            (folder / f"{name}.lock").touch()
            listening = stack.enter_context(socket.socket(socket.AF_UNIX))
            listening.bind(str(folder / name))
            listening.listen()
        ours = {
            Path(server.socket).name: server.is_reached
            for server in survey(())
            if folder.name in server.socket
        }

    given = {name: value.format(folder) for name, value in options.items()}
    assert [name for name, is_reached in ours.items() if is_reached and is_reached(given, prefix)] == reached
