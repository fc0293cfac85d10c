"""What backups save of the configuration, and what `config init --from-host` makes of it."""

from __future__ import annotations

import json
import shutil
import tomllib
from pathlib import Path
from typing import Any

import pytest
from own_machine import Machine

from hasteward.cli.catalog import installed
from hasteward.config.redaction import without_secrets
from hasteward.config.setting import KnownSettings
from hasteward.domain.hosts.prefix import is_this_machine
from hasteward_hosts.first_config.former_config import is_usable
from hasteward_lab.repository import write_repository

PASSWORD = "canary of the repository"
CONFIG = f"""
backups_path = "/srv/backups"   # canary in a comment
Restic-Password = "{PASSWORD}"
notify = ["json://127.0.0.1:9/canary"]
engine = "standalone"

[repositories.offsite]
backups_path = "/mnt/offsite"

[clusters.wiki]
via = ""
db_type = "files"
path = ["/srv/wiki"]
before_backup = "touch hooked"

[clusters.far]
via = "ssh db1"
before_backup = "curl https://me:canary@far"
after_backup = "sh -c ': a://b:;unseen;@'"
db_type = "postgres"

[clusters.managed]
db_type = "postgres"
db_host = "db.example.org"
secret_file = "/etc/managed"

[clusters.typed]
via = "env PGPASSWORD=canary"
db_type = "postgres"

[jobs.nightly]
command = "backup"
clusters = ["wiki"]

[jobs.copy]
clusters = ["wiki"]
to = ["offsite"]
"""
INIT = ("config", "init", "--backups-path", "/mnt/offsite")
TAKE_OVER = (*INIT, "--from-host", "web1", "--original-is-gone")


@pytest.mark.parametrize(
    ("key", "value", "usually", "with_hooks"),
    [
        ("restic_password", "x", False, False),
        ("unknown_to_us", "x", False, False),
        ("via", "sshpass -p x ssh db1", False, False),
        ("via", "docker exec -i -e MYSQL_PWD=x db", False, False),
        ("via", "sh -c 'echo x | sudo -S \"$@\"' -", False, False),
        ("backups_path", "rclone::s3,secret_access_key=x:bucket", False, False),
        ("restic_option", ["sftp.command=curl https://me:x@far"], False, False),
        ("restic_password_command", "pass backups", False, True),
        ("pre_hook", ["mount", "/backups"], False, True),
        ("backup_ping_url", "https://ping.example.org/x", False, True),
        ("via", "ssh -i /root/key -o StrictHostKeyChecking=yes db1", True, True),
        ("via", "docker exec -i passbolt-db", True, True),
        ("restic_password_file", "/etc/hasteward/password", True, True),
        ("keep_daily", 14, True, True),
    ],
)
def test_what_is_saved(key: str, value: Any, usually: bool, with_hooks: bool) -> None:
    known = KnownSettings(installed().file_settings())

    for hooks, kept in ((False, usually), (True, with_hooks)):
        saved = {key: value if kept else None}
        document = {key.upper(): value, "jobs": {"nightly": {key: value}}}
        assert without_secrets(document, known, hooks=hooks) == {**saved, "jobs": {"nightly": saved}}


@pytest.mark.parametrize(
    "damage",
    [
        {"file": "text"},
        {"file": {"jobs": {"backup": 1}}},
        {"file": {"keep_daily": "many"}},
        {"file": {"pre_hook": "sh '"}},
        {"cluster": {"via": "ssh '"}},
        {"cluster": {"path": {"a": 1}}},
        {"table": []},
    ],
)
def test_a_malformed_configuration_is_not_used(damage: dict[str, Any]) -> None:
    known = KnownSettings(installed().file_settings())
    file = without_secrets(tomllib.loads(CONFIG), known, hooks=True)
    saved = {"file": file, "repository": "", "table": "wiki", "cluster": {}}

    assert is_usable(saved, known)
    assert not is_usable(saved | damage, known)


def test_a_prefix_is_this_machine_only_if_that_is_sure() -> None:
    here = ["", "runuser -u postgres --", "/usr/bin/sudo -iu postgres", "sudo podman exec -i db"]
    unsure = [
        "ssh db1",
        "sudo ssh db1",
        "docker -H tcp://far exec db",
        "kubectl exec db --",
        "env PGHOST=far",
    ]

    assert [prefix for prefix in (*here, *unsure) if is_this_machine(prefix.split())] == here


def machine(folder: Path, name: str) -> Machine:
    made = Machine(folder, name=name)
    made.environment["RESTIC_PASSWORD"] = PASSWORD
    (folder / "srv").mkdir()
    return made


def lose(folder: Path, more: str = "") -> Path:
    """The disk with the copies. The notes were backed up by flags, and are in no file."""
    old = machine(folder, "Web1.lan")
    for name in ("wiki", "notes"):
        (folder / "srv" / name).mkdir()
        (folder / "srv" / name / "page").write_text(name)
    (folder / "srv/wiki/film").write_bytes(bytes(3_000_000))
    for repository in ("srv/backups", "mnt/offsite"):
        write_repository(folder / repository, PASSWORD)
    (folder / "file").write_text(more + CONFIG)
    old.hasteward("run", "--config", "file")
    notes = ("-e", "standalone", "-c", "notes", "--via", "", "--db-type", "files", "--path", "/srv/notes")
    old.hasteward("backup", *notes, "--backups-path", "/mnt/offsite")
    return folder / "mnt"


@pytest.fixture(scope="module")
def disk(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return lose(tmp_path_factory.mktemp("old"))


def successor(disk: Path, folder: Path, name: str = "web2") -> Machine:
    shutil.copytree(disk, folder / "mnt")
    return machine(folder, name)


def suggested(said: str) -> list[str]:
    return [line.split("next: ")[1] for line in said.splitlines() if line.lstrip().startswith("next: ")]


def paste(new: Machine, commands: list[str]) -> str:
    done = new.run("sh", "-ec", "\n".join(commands))
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def test_a_host_comes_back_from_its_copies_also_after_a_false_start(disk: Path, tmp_path: Path) -> None:
    new, file = successor(disk, tmp_path), tmp_path / "etc/hasteward/config.toml"
    (offer,) = suggested(new.hasteward(*INIT, "--directory", "/etc"))
    first = file.read_text()

    said = new.hasteward(*offer.split()[1:], "--yes", status=5)

    init, *restores, timer = (line for line in suggested(said) if "-c typed" not in line)
    assert [line.split()[3] for line in restores] == ["notes", "wiki"], "the others may be alive"
    assert timer == "hasteward timer install"
    for lacking in ("notify may hold", "before_backup of [clusters.wiki] may", "/etc/managed is not here"):
        assert lacking in said
    assert [kept.read_text() for kept in file.parent.glob("*.before-*")] == [first]
    assert tomllib.loads(file.read_text())["clusters"]["typed"]["via"] == "/not/saved"
    assert list(tomllib.loads(file.read_text())["jobs"]) == ["nightly", "copy"]
    del new.environment["RESTIC_PASSWORD"]
    paste(new, [init, *restores, "hasteward run"])
    assert [(tmp_path / "srv" / name / "page").read_text() for name in ("notes", "wiki")] == ["notes", "wiki"]
    path = "/web1/wiki/files.tar.manifest.json"
    new.environment["RESTIC_PASSWORD"] = PASSWORD
    stored = paste(new, [f"restic -r {disk}/offsite --no-lock dump --path {path} latest {path}"])
    assert "ssh db1" in stored
    assert "canary" not in stored


@pytest.mark.long
def test_jobs_that_ran_too_early_do_not_hide_the_data_among_the_copies(disk: Path, tmp_path: Path) -> None:
    new = successor(disk, tmp_path)
    new.hasteward(*TAKE_OVER, "--yes", status=5)
    write_repository(tmp_path / "srv/backups", PASSWORD)
    paste(new, ["mkdir /srv/wiki", "echo default >/srv/wiki/page", "hasteward run"])

    said = new.hasteward("restore", "-c", "wiki", "--backups-path", "offsite", "--yes", status=21)

    paste(new, [f"{suggested(said)[0]} --yes"])
    assert (tmp_path / "srv/wiki/page").read_text() == "wiki"
    assert "wiki is backed up by web2 now" in new.hasteward(*TAKE_OVER, "--dry-run")


def test_no_at_a_terminal_leads_neither_to_yes_nor_to_the_timer(disk: Path, tmp_path: Path) -> None:
    new, init = successor(disk, tmp_path, "web1"), f"hasteward {' '.join(INIT)}"

    declined = new.at_a_terminal(f"! {init}", {"none: ": "web1", "a copy: ": "yes", "continue: ": "no"})
    namesake = new.at_a_terminal(f"{init} --directory /etc", {"none: ": ""})

    assert "nothing was changed" in declined
    assert suggested(declined) == []
    assert ["--from-host" in command for command in suggested(namesake)] == [True]


def test_a_copy_cannot_act_for_the_host_even_under_its_name(disk: Path, tmp_path: Path) -> None:
    new = successor(disk, tmp_path, "web1")

    commands = suggested(new.hasteward(*INIT, "--from-host", "web1", "--yes"))

    file = tomllib.loads((new.etc / "hasteward/config.toml").read_text())
    assert file.keys() == {"engine", "namespace", "backups_path", "restic_password_file", "clusters"}
    assert (file["namespace"], sorted(file["clusters"])) == ("web1-copy", ["notes", "wiki"])
    assert commands == [
        f"hasteward restore -c {name} --from-cluster web1/{name} --backups-path /mnt/offsite"
        for name in ("notes", "wiki")
    ]
    paste(new, commands[1:])
    assert (tmp_path / "srv/wiki/page").read_text() == "wiki"


def test_hooks_are_shown_and_need_consent(tmp_path: Path) -> None:
    (script := tmp_path / "script").symlink_to("/bin/true")
    more = f'save_config = "with-hooks"\npre_hook = "{script}"'
    new = successor(lose(tmp_path / "old", more), tmp_path / "new")
    script.unlink()

    said = new.hasteward(*TAKE_OVER, status=21)
    planned = new.run("hasteward", *TAKE_OVER, "--dry-run", "--output", "json").stdout

    assert 'before_backup of [clusters.wiki] ("touch hooked")' in said
    assert 'via of [clusters.far] ("ssh db1")' in said
    for shown in ("https://me:***@far", "json://127.0.0.1:9/***", "db.example.org", "/etc/managed"):
        assert shown in said
    assert "canary" not in said + planned
    assert not (new.etc / "hasteward").exists()
    said = new.hasteward(*TAKE_OVER, "--confirm", json.loads(planned)["data"]["plan"]["token"], status=5)
    assert "pre_hook blocks restores too: comment it out" in said
    file = tomllib.loads((new.etc / "hasteward/config.toml").read_text())
    assert file["notify"] == ["json://127.0.0.1:9/canary"]
    assert file["clusters"]["wiki"]["before_backup"] == "touch hooked"
    assert "after_backup" not in file["clusters"]["far"]


def test_a_mistake_names_its_cause_and_writes_nothing(disk: Path, tmp_path: Path) -> None:
    new = successor(disk, tmp_path)

    assert "has backups of Web1.lan" in new.hasteward(*INIT, "--from-host", "web7", status=3)
    assert "--from-host Web1.lan --original-is-gone" in new.hasteward(*INIT, status=3)
    assert "no password is given" in new.hasteward(*TAKE_OVER, status=12, RESTIC_PASSWORD="")
    said = new.hasteward("config", "init", "--backups-path", "/mnt/other", "--original-is-gone", status=10)

    assert "whether its disk is mounted" in said
    assert [path.name for path in (tmp_path / "mnt").iterdir()] == ["offsite"]
    assert not (new.etc / "hasteward").exists()
