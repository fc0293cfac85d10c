"""`config init` with real restic and real servers, on a machine of the test's own."""

from __future__ import annotations

import json
import tomllib
from pathlib import Path
from typing import Any

import pytest
from own_machine import NOBODY, Machine

from hasteward_hosts.first_config.file import table_name

ODD = """Bob's "Ünï" 100%\n[jobs.x] \x7f"""
MONGO = Path(__file__).parents[4] / ".tools" / "mongodb" / "bin"
SERVERS = """
set -e
bin=$(ls -d /usr/lib/postgresql/*/bin | tail -n 1)
mkdir one two
$bin/initdb --no-sync -A peer pg >log
$bin/pg_ctl -D pg -l log -o "-p 5544 -k $PWD/one,$PWD/two -h ''" start >/dev/null
$bin/createdb -h "$PWD/one" -p 5544 shop
mkdir maria
mariadbd --no-defaults --datadir="$PWD/maria" --socket=/run/mysqld.sock \\
  --skip-networking --skip-grant-tables >log 2>&1 &
until [ -S /run/mysqld.sock ]; do kill -0 $!; sleep 0.1; done
if command -v mongod >/dev/null; then
  mkdir mongo && mongod --dbpath mongo --unixSocketPrefix /run --fork --logpath mongo.log >/dev/null
fi
hasteward config init --backups-path backups --output json || true
hasteward backup -c postgresql-5544 >&2
"""


@pytest.mark.parametrize(
    ("wanted", "taken", "name"),
    [
        ("/srv/My Site_", [], "srv-my-site"),
        ("/данные", [], "data"),
        ("/srv/a.b", ["srv-a-b"], "srv-a-b-2"),
        ("x", ["x", "x-2"], "x-3"),
        (f"/{'a' * 80}/end", [], f"{'a' * 54}-end"),
    ],
)
def test_a_name_is_valid_and_not_taken(wanted: str, taken: list[str], name: str) -> None:
    assert table_name(wanted, taken) == name


@pytest.mark.parametrize(
    ("words", "cause"),
    [
        ([], "no installed engine finds anything"),
        (["--directory", "absent"], "absent is not a directory"),
        (["--directory", "/"], "/ is not a directory below /"),
        (["--directory", "."], "contains the repository"),
        (["--mail-to", "a@example.org,b@example.org"], "needs one address"),
        (["--mail-server", "smtp.example.org"], "needs one address"),
        (["--mail-to", "a@example.org", "--mail-server", "me:canary@smtp"], "a host and a port"),
        (["--backups-path", "kubernetes:near"], "is neither a path nor a restic URL"),
        (["--restic-password", "canary "], "space at its ends"),
    ],
)
def test_bad_input_writes_nothing(
    words: list[str],
    cause: str,
    cli: Any,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.chdir(tmp_path)
    place = [] if "--backups-path" in words else ["--backups-path", "backups"]

    done = cli("config", "init", "--config", "new/config.toml", *place, *words)

    assert done.code == 3
    assert cause in done.err
    assert "canary" not in done.err
    assert list(tmp_path.iterdir()) == []


def test_the_file_runs_all_its_jobs_and_is_never_replaced(tmp_path: Path) -> None:
    machine, folder = Machine(tmp_path), tmp_path / ODD.replace("\n", " ").replace("\x7f", "x")
    folder.mkdir()
    (folder / "letter").write_text("dear all")
    init = ("config", "init", "--backups-path", "backups", "--directory", folder)
    file, password = machine.etc / "hasteward" / "config.toml", machine.etc / "hasteward" / "password"

    said = machine.hasteward(*init)
    secret, text = password.read_text(), file.read_text()

    assert "Keep the password in /etc/hasteward/password somewhere else" in said
    assert secret.strip() not in said + text
    assert [one.stat().st_mode & 0o777 for one in (file, password)] == [0o600, 0o600]
    assert list(tomllib.loads(text)["clusters"].values()) == [
        {"engine": "standalone", "namespace": "web1", "via": "", "db_type": "files", "path": [str(folder)]}
    ]
    jobs = json.loads(machine.run("hasteward", "run", "--output", "json").stdout)
    assert jobs["exitCode"] == 0, jobs
    assert [one["command"] for one in jobs["data"]["jobs"]] == ["backup", "verify", "prune", "check"]

    assert "exists, and is not replaced" in machine.hasteward(*init, status=3)
    # as after a kill just before the last step
    file.unlink()
    assert "holds another password" in machine.hasteward(*init, status=3, RESTIC_PASSWORD="other")
    assert "Repository found" in machine.hasteward(*init)
    assert (password.read_text(), file.read_text()) == (secret, text)

    # a second machine with the same repository
    machine.hasteward(*init, "--config", "second/config.toml", status=12)
    assert not (tmp_path / "second").exists()


def test_a_dry_run_prints_a_file_in_which_odd_names_stay_text(tmp_path: Path) -> None:
    machine = Machine(tmp_path)
    (tmp_path / ODD).mkdir()
    words = ["--backups-path", "backups", "--directory", ODD, "--mail-to", "a+b@example.org"]

    done = machine.run("hasteward", "config", "init", *words, "--dry-run", "--output", "json")

    file = tomllib.loads(json.loads(done.stdout)["data"]["text"])
    assert [one["path"] for one in file["clusters"].values()] == [[str(tmp_path / ODD)]]
    assert list(file["jobs"]) == ["backup", "verify", "prune", "check"]
    assert file["notify"] == ["mailto://localhost:25/?from=hasteward@example.org&to=a%2Bb@example.org"]
    assert "the mail server localhost:25 does not answer" in done.stdout
    assert not (machine.etc / "hasteward").exists()
    assert not (tmp_path / "backups").exists()


@pytest.mark.long
@pytest.mark.servers
def test_running_servers_are_found_once_each_and_tried(tmp_path: Path) -> None:
    machine = Machine(tmp_path, NOBODY)

    done = machine.run("sh", "-c", SERVERS, PATH=f"{machine.environment['PATH']}:{MONGO}")

    assert done.returncode == 0, done.stderr + (tmp_path / "log").read_text()
    answer = json.loads(done.stdout)
    problems = {one["name"]: bool(one["problem"]) for one in answer["data"]["clusters"]}
    # this MariaDB has no accounts, and so nobody with the rights for a backup
    assert problems == {"postgresql-5544": False, "mariadb": True} | (
        {"mongodb": False} if MONGO.exists() else {}
    )
    assert answer["exitCode"] == 5
    file = tomllib.loads((machine.home / ".config" / "hasteward" / "config.toml").read_text())
    assert file["clusters"].keys() == problems.keys()


LOGGING_SERVERS = """
set -e
for name in on off; do
  mariadb-install-db --no-defaults --datadir="$PWD/$name" --skip-test-db --force \\
    --auth-root-authentication-method=normal >log
  [ $name = on ] && logs=--log-bin=log || logs=
  mariadbd --no-defaults --datadir="$PWD/$name" --socket=/run/mysqld-$name.sock --skip-networking $logs \
    >log 2>&1 &
  until [ -S /run/mysqld-$name.sock ]; do kill -0 $!; sleep 0.1; done
done
hasteward config init --backups-path backups --directory etc
"""


@pytest.mark.servers
def test_the_log_job_covers_the_servers_whose_log_is_on(tmp_path: Path) -> None:
    machine = Machine(tmp_path, NOBODY)

    done = machine.run("sh", "-c", LOGGING_SERVERS)

    assert done.returncode == 0, done.stdout + done.stderr + (tmp_path / "log").read_text()
    file = tomllib.loads((machine.home / ".config" / "hasteward" / "config.toml").read_text())
    (logged,) = (name for name, table in file["clusters"].items() if "-on.sock" in str(table))
    assert list(file["jobs"]) == ["backup", "logs", "verify", "prune", "check"]
    assert file["jobs"]["logs"] == {
        "command": "backup",
        "method": "logs",
        "schedule": "*/5 * * * *",
        "follow_copies": True,
        "clusters": [logged],
    }
    assert f"The logs of {logged} are saved every five minutes" in done.stdout
    assert "are not saved: the server writes no binary log" in done.stdout
    for advice in ("log_bin, binlog_format=ROW", "binlog_expire_logs_seconds=259200 in", "sync_binlog=1"):
        assert f"set {advice}" in done.stdout
    assert "binlog_format is MIXED" in done.stdout
