"""A PostgreSQL server that `config init` has set up is destroyed under writes, with its backup disk."""

from __future__ import annotations

import json
import shutil
from pathlib import Path

import pytest
from own_machine import Machine
from pages import steps

from hasteward_lab.repository import write_repository

from tests.docs.test_lost_server import PAGE, PASSWORD, SECTION, SERVER, answers_in, machine_with_disks

pytestmark = [
    pytest.mark.servers,
    pytest.mark.timeout(600),
    pytest.mark.skipif(not shutil.which("minio"), reason="needs MinIO"),
]

OFF_SITE = PAGE.partition("\n### If only the off-site repository is left\n")[2].partition("\n##")[0]
CREDENTIALS = "AWS_ACCESS_KEY_ID=root-of-the-test\nAWS_SECRET_ACCESS_KEY=the-secret-of-root\n"
#: in the machine's own network
BUCKET = "s3:http://127.0.0.1:9000/offsite"
S3 = """
MINIO_ROOT_USER=root-of-the-test MINIO_ROOT_PASSWORD=the-secret-of-root MINIO_UPDATE=off MINIO_BROWSER=off \\
  MINIO_CALLHOME_ENABLE=off minio server --quiet --address 127.0.0.1:9000 "$PWD/s3" >minio.log 2>&1 &
until curl -sf http://127.0.0.1:9000/minio/health/cluster; do kill -0 $!; sleep 0.1; done
sql() { $bin/psql -h /run -d "${2:-shop}" -Atqc "$1"; }
"""
LIFE = f"""
$bin/createdb -h /run shop
sql 'CREATE TABLE orders (n serial PRIMARY KEY)'
hasteward config init --backups-path /mnt/backups
sql 'SHOW wal_keep_size' >kept
cat >>home/.config/hasteward/config.toml <<END
[repositories.offsite]
backups_path = "{BUCKET}"
credentials_file = "/etc/hasteward/s3-credentials"
[jobs.copy]
to = ["offsite"]
END
hasteward init --backups-path offsite --from /mnt/backups
echo 'INSERT INTO orders DEFAULT VALUES \\watch 0.05' | $bin/psql -h /run -q shop >writer.log 2>&1 &
hasteward run backup logs copy
sql 'SELECT max(n) FROM orders' >saved
hasteward run logs
hasteward doctor --output json >doctor.json
$bin/pg_ctl -D pg -m immediate stop >log
"""  # noqa: S608  constants
AFTERWARDS = """
sql 'SELECT count(*), max(n) FROM orders' >restored
"""


def machine(folder: Path, name: str) -> Machine:
    machine = machine_with_disks(folder, name)
    (machine.etc / "hasteward").mkdir()
    (machine.etc / "hasteward/s3-credentials").write_text(CREDENTIALS)
    (machine.etc / "hasteward/s3-credentials").chmod(0o600)
    machine.environment["TMPDIR"] = "/run"  # short enough for the socket of a scratch server
    return machine


def test_two_commands_bring_back_every_row_that_was_saved(tmp_path: Path) -> None:
    old = machine(tmp_path / "old", "web1")
    write_repository(old.folder / "mnt/backups", PASSWORD)
    old.environment["RESTIC_PASSWORD"] = PASSWORD
    old.at_a_terminal(SERVER + S3 + LIFE, {"or Enter for no: ": "yes"})
    assert (old.folder / "kept").read_text() != "0\n"
    checks = json.loads((old.folder / "doctor.json").read_text())["data"]["checks"]
    assert {check["state"] for check in checks if check["name"] == "logs"} == {"ok"}, checks

    new = machine(tmp_path / "new", "web2")
    shutil.move(old.folder / "s3", new.folder)
    init, restore = (step.command for step in steps(OFF_SITE))
    typed = f"{init}\n{restore}".replace("s3:https://s3.example.com/offsite", BUCKET)
    first, *_ = steps(SECTION)

    said = new.at_a_terminal(SERVER + S3 + typed + AFTERWARDS, answers_in(first))

    assert f"next: {restore}" in said.splitlines()
    assert f"{restore} --into DIR" in said
    assert "hasteward init --backups-path /mnt/backups --from offsite" in said
    count, last = map(int, (new.folder / "restored").read_text().split("|"))
    assert count == last >= int((old.folder / "saved").read_text())
