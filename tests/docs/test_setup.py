"""The page "The recommended set-up": its configuration is loaded, and its commands are run."""

from __future__ import annotations

import json
import re
import shutil
from pathlib import Path

import pytest
from office import Office
from pages import steps

from tests.docs.test_lost_server import SERVER
from tests.docs.test_only_s3_is_left import BUCKET, CREDENTIALS, S3, machine

PAGE = (Path(__file__).parents[2] / "docs/start/setup.md").read_text(encoding="utf-8")
(CONFIGURATION,) = re.findall(r"^```toml\n(.*?)^```", PAGE, re.MULTILINE | re.DOTALL)
#: The sandbox has one account without privileges, and a network of its own.
IN_THE_SANDBOX = {
    "runuser -u postgres --": "",
    "/var/run/postgresql": "/run",
    "s3:https://s3.example.com/offsite": BUCKET,
    "localhost:25": "127.0.0.1:2525",
}
DATA_AND_MAIL = """
$bin/createdb -h /run shop
sql 'CREATE TABLE orders AS SELECT generate_series(1, 100) AS n'
mkdir /srv/www && echo welcome >/srv/www/index.html
python -m aiosmtpd -n -l 127.0.0.1:2525 -c aiosmtpd.handlers.Mailbox mail &
"""


def test_the_configuration_has_the_jobs_that_the_page_describes(tmp_path: Path) -> None:
    office = Office(tmp_path)
    office.file.write_text(CONFIGURATION.replace("/etc/hasteward", str(tmp_path)))
    (tmp_path / "s3-credentials").write_text(CREDENTIALS)

    jobs = office.data("get", "jobs")["jobs"]

    nightly, often = "30 4 * * *", "*/5 * * * *"
    assert [(job["name"], job["cluster"], job["repository"], job["schedule"]) for job in jobs] == [
        ("backup", "postgresql", "local", nightly),
        ("backup", "srv-www", "local", nightly),
        ("logs", "postgresql", "local", often),
        ("logs", "postgresql", "offsite", often),
        ("copy", "2 clusters", "local", nightly),
        ("verify", "postgresql", "local", nightly),
        ("verify", "srv-www", "local", nightly),
        ("prune", "2 clusters", "local", nightly),
        ("prune", "2 clusters", "offsite", nightly),
        ("check", "", "local", nightly),
        ("check", "", "offsite", nightly),
    ]


@pytest.mark.servers
@pytest.mark.timeout(600)
@pytest.mark.skipif(not shutil.which("minio"), reason="needs MinIO")
def test_the_commands_lead_to_tested_backups_off_site_and_a_mail(tmp_path: Path) -> None:
    web1 = machine(tmp_path, "web1")
    configuration = CONFIGURATION
    for shown, here in IN_THE_SANDBOX.items():
        configuration = configuration.replace(shown, here)
    (web1.folder / "edited.toml").write_text(configuration)
    init, *tried, timer, status = (step.command for step in steps(PAGE))
    typed = [
        f"{init} --config /etc/hasteward/config.toml",
        """sed "/^db_port/a db_user = '$(id -un)'" edited.toml >/etc/hasteward/config.toml""",
        *tried,
        # no systemd runs there, which the status 20 says
        f"{timer} --scheduler systemd || test $? = 20",
        f"{status} --output json >status.json || test $? = 20",
    ]

    said = web1.at_a_terminal(SERVER + S3 + DATA_AND_MAIL + "\n".join(typed), {"or Enter for no: ": "yes"})

    report = json.loads((web1.folder / "status.json").read_text())["data"]
    assert [reason["code"] for reason in report["reasons"]] == ["timer.dead"], said
    assert {row["table"] for row in report["clusters"] if row["lastVerified"]} == {"postgresql", "srv-www"}
    off_site = {
        (row["table"], place["form"])
        for row in report["clusters"]
        for place in row["possibleLoss"]["places"]
        if place["place"] == "offsite"
    }
    assert off_site == {("postgresql", "backup"), ("postgresql", "logs"), ("srv-www", "backup")}
    assert len(list(web1.folder.glob("mail/new/*"))) == 1, "only the test mail is sent"
