"""Labelled containers as clusters. A script stands in for Docker's program, and answers from a file."""

from __future__ import annotations

import json
import os
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
from own_machine import Machine as OwnMachine

from hasteward.cli.main import main
from hasteward.domain.hosts.container import LABEL_PREFIX

DOCKER = """#!/bin/sh
[ -e "$0.json" ] || { echo 'Cannot connect to the Docker daemon' >&2; exit 1; }
case $1 in
  ps) echo 0a ;;
  container) cat "$0.json" ;;
  info) echo '{"Name": "Host7.example.org"}' ;;
  exec) shift 5; exec "$@" ;;
esac
"""


def container(name: str, image: str = "postgres", status: str = "running", **labels: str) -> dict[str, Any]:
    project, _, service = name.removesuffix("-1").partition("-")
    named = {LABEL_PREFIX + key.replace("_", "-"): value for key, value in labels.items()}
    named |= {"com.docker.compose.project": project, "com.docker.compose.service": service}
    config = {"Image": image, "Labels": named, "Env": ["POSTGRES_PASSWORD=canary"]}
    return {"Name": f"/{name}", "State": {"Status": status}, "Config": config, "Mounts": []}


class Machine:
    def __init__(self, folder: Path, capsys: pytest.CaptureFixture[str]) -> None:
        self.folder, self._capsys = folder, capsys
        (folder / "docker").write_text(DOCKER)
        (folder / "docker").chmod(0o755)
        self.configure()

    def configure(self, more: str = "") -> None:
        (self.folder / "config.toml").write_text(f'containers = "{self.folder}/docker"\n{more}')

    def has(self, *containers: dict[str, Any]) -> None:
        (self.folder / "docker.json").write_text(json.dumps(containers))

    def __call__(self, *argv: str) -> dict[str, Any]:
        main([*argv, "--config", str(self.folder / "config.toml"), "--output", "json"])
        said = self._capsys.readouterr()
        assert "canary" not in said.out + said.err
        answer: dict[str, Any] = json.loads(said.out)
        return answer

    def states(self) -> dict[str, str]:
        return {one["name"]: one["state"] for one in self("get", "containers")["data"]["containers"]}

    def error(self, *argv: str) -> str:
        return str(self(*argv)["errors"][0]["code"])


@pytest.fixture
def machine(tmp_path: Path, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch) -> Machine:
    for name in [one for one in os.environ if one.startswith(("HASTEWARD", "RESTIC", "KUBECONFIG"))]:
        monkeypatch.delenv(name)
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    return Machine(tmp_path, capsys)


def test_every_container_of_interest_is_listed_with_its_state(machine: Machine) -> None:
    one_off = container("shop-db-1", policy="default") | {"Name": "/shop-db-run-1"}
    one_off["Config"]["Labels"]["com.docker.compose.oneoff"] = "True"
    machine.has(
        container("shop-db-1", policy="default"),
        container("shop-db-1", status="exited", policy="default") | {"Name": "/0a_shop-db-1"},
        one_off,
        container("shop-web-1", "nginx"),
        container("blog-db-1", "mariadb:11"),
        container("test-db-1", policy="default", exclude="true"),
        container("old-db-1", status="exited", policy="default", exclude="ture"),
        container("bad-db-1", policy="default", db_type="oracle"),
        container("bare-web-1", "nginx", policy="default"),
        container("a-b_c-1", policy="default"),
        container("a-b.c-1", policy="default"),
    )

    assert machine.states() == {
        "a-b-c": "invalid",
        "bad-db": "invalid",
        "bare-web": "invalid",
        "blog-db": "unlabelled",
        "old-db": "stopped",
        "shop-db": "running",
        "test-db": "excluded",
    }
    assert machine("get", "containers")["exitCode"] == 20


def test_labels_are_data_and_those_for_commands_and_places_are_ignored(machine: Machine) -> None:
    hostile = {"via": "touch x", "before_backup": "touch x", "secret_file": "/etc/shadow", "db_host": "other"}
    machine.has(container("shop-db-1", policy="default", databases="a, $(id)", **hostile))

    answer = machine("config", "show", "-c", "shop-db")

    rows = answer["data"]["settings"]
    assert {one["name"]: one["value"] for one in rows if one["origin"] == "table"} == {
        "engine": "standalone",
        "namespace": "host7",
        "cluster": "shop-db",
        "via": f"{machine.folder}/docker exec -i shop-db-1",
        "db_type": "postgres",
        "container_login": True,
        "database": ["a", "$(id)"],
    }
    assert [one["code"] for one in answer["warnings"]] == ["containers.label"] * len(hostile)


@pytest.mark.parametrize("successor", [(), (container("shop-db-1"),)])
def test_a_container_that_has_gone_or_lost_its_label_is_missed_until_it_is_excluded(
    machine: Machine, successor: tuple[dict[str, Any], ...]
) -> None:
    machine.has(container("shop-db-1", policy="default"))
    machine.states()

    machine.has(*successor)

    assert machine.states() == {"shop-db": "gone"}
    assert machine.error("restore", "-c", "shop-db") == "containers.gone"
    machine.has(container("shop-db-1", exclude="true"))
    machine.states()
    machine.has()
    assert machine.states() == {}


def test_a_container_gets_the_password_of_a_flag_but_not_that_of_other_clusters(machine: Machine) -> None:
    machine.configure('secret_file = "/other"\n')
    machine.has(container("shop-db-1", policy="default"))

    for flags, value in (((), ""), (("--secret-file", "/own"), "/own")):
        rows = machine("config", "show", "-c", "shop-db", *flags)["data"]["settings"]
        assert [one["value"] for one in rows if one["name"] == "secret_file"] == [value]


def test_a_service_of_swarm_outlives_its_tasks(machine: Machine) -> None:
    def task(name: str, status: str = "running") -> dict[str, Any]:
        made = container(name, status=status, policy="default")
        made["Config"]["Labels"]["com.docker.swarm.task.name"] = name
        return made

    machine.has(container("shop_db.1.aa", policy="default"))
    assert machine.states() == {"shop-db-1-aa": "running"}  # as earlier releases remember it

    machine.has(task("shop_db.1.aa", "exited"), task("shop_db.1.bb"))

    assert "-c shop-db --from-cluster host7/shop-db-1-aa" in str(machine("get", "containers")["warnings"])
    assert machine.states() == {"shop-db": "running"}
    machine.has(task("shop_db.1.aa", "exited"), task("shop_db.1.bb", "exited"))
    assert machine.states() == {"shop-db": "stopped"}


def test_a_table_of_the_file_comes_before_a_container_of_its_name(machine: Machine) -> None:
    machine.configure('[clusters.shop-db]\nengine = "standalone"\nvia = "ssh db1"\n')
    machine.has(container("shop-db-1", policy="default"))

    answer = machine("config", "show", "-c", "shop-db")

    assert [one["value"] for one in answer["data"]["settings"] if one["name"] == "via"] == ["ssh db1"]
    assert [one["code"] for one in answer["warnings"]] == ["containers.hidden"]


def test_config_init_finds_the_containers(tmp_path: Path, machine: Machine) -> None:
    machine.has(container("shop-db-1", policy="default"), container("blog-db-1"))
    own = OwnMachine(tmp_path)
    own.environment["PATH"] = f"{tmp_path}:{own.environment['PATH']}"

    said = own.hasteward("config", "init", "--backups-path", "backups")

    assert "shop-db  a container" in said
    assert "Not backed up, in containers without a label: blog-db" in said
    assert "unlabelled" in own.hasteward("get", "containers")


def outcomes(answer: dict[str, Any]) -> dict[str, str]:
    answers = {f"{one['name']} {one['cluster']}": one["answer"] for one in answer["data"]["jobs"]}
    return {name: "".join(error["code"] for error in one["errors"]) for name, one in answers.items()}


def test_a_run_that_finds_no_container_fails(machine: Machine) -> None:
    machine.configure('backups_path = "/nowhere"\n[jobs.backup]\n')
    assert outcomes(machine("run")) == {"backup containers": "containers.unlisted"}

    machine.has()
    assert outcomes(machine("run")) == {"backup containers": "containers.none"}


def test_jobs_back_up_volumes_by_policy_and_miss_a_container_until_it_is_retired(
    machine: Machine, cheap_repository: Callable[[Path, str], Path], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("RESTIC_PASSWORD", "of the repository")
    repository = cheap_repository(machine.folder / "repository", "of the repository")
    machine.configure(f'backups_path = "{repository}"\n[jobs.backup]\nclusters = ["nightly"]\n')
    pages = machine.folder / "pages"
    pages.mkdir()
    (pages / "home").write_text("welcome")
    wiki, blog = (container(name, "wiki", policy="nightly") for name in ("wiki-app-1", "blog-app-1"))
    for one in (wiki, blog):
        one["Mounts"] = [{"Type": "volume", "Name": "pages", "Destination": str(pages), "RW": True}]
    bad = container("bad-db-1", policy="nightly", db_user="a\x1bb")
    machine.has(wiki, blog, bad, container("other-db-1", policy="hourly"))
    first = {"backup wiki-app": "", "backup blog-app": "", "backup bad-db": "setting.invalid"}
    assert outcomes(machine("run")) == first

    machine.has(blog)

    gone = {"backup wiki-app": "containers.gone", "backup bad-db": "containers.gone"}
    assert outcomes(machine("run")) == first | gone
    assert machine("export", "-c", "wiki-app", "-o", str(machine.folder / "wiki.tar"))["data"]["proven"]
    assert [machine("retire", "-c", name)["success"] for name in ("wiki-app", "bad-db")] == [True, True]
    assert outcomes(machine("run")) == {"backup blog-app": ""}


def mounting(name: str, *mounts: str, **labels: str) -> dict[str, Any]:
    made = container(name, "wiki", **labels)
    for source, path, *read_only in (mount.split(":") for mount in mounts):
        kind = "bind" if source.startswith("/") else "volume"
        made["Mounts"].append(
            {"Type": kind, "Name": source, "Source": source, "Destination": path, "RW": not read_only}
        )
    return made


def test_of_a_container_s_bind_mounts_only_directories_of_data_are_saved(machine: Machine) -> None:
    here = machine.folder
    os.mkfifo(here / "pipe")
    system = ("/etc/localtime:/etc/localtime", "/var/run/docker.sock:/docker", f"{here}/pipe:/pipe")
    # Only the container can tell what these are.
    unseen = (f"/of/another/host/data:{here}", f"/of/another/host/file:{sys.executable}")
    machine.has(mounting("wiki-app-1", *system, *unseen, "/srv/conf:/conf:ro", policy="default"))

    answer = machine("config", "show", "-c", "wiki-app")

    assert [one["value"] for one in answer["data"]["settings"] if one["name"] == "path"] == [[str(here)]]
    assert answer["warnings"] == []


def test_a_database_that_is_mounted_as_a_single_file_is_listed_as_uncovered(machine: Machine) -> None:
    (database := machine.folder / "app.db").write_bytes(b"SQLite format 3\0")
    mounts = ("pages:/pages", f"{database}:/app.db", f"{database}:/cache.db", f"{sys.executable}:/program")
    machine.has(mounting("wiki-app-1", *mounts, policy="default", exclude_paths="/cache.db"))

    checks = machine("doctor")["data"]["checks"]

    (text,) = (
        check["text"] for check in checks if (check["name"], check["state"]) == ("uncovered", "warning")
    )
    assert text.startswith("no backup covers the file /app.db in container wiki-app-1")


def test_data_that_no_backup_covers_is_listed_by_status_and_doctor(machine: Machine) -> None:
    no_data = ("/run/app.sock:/socket", "/srv/conf:/conf:ro", f"{machine.folder}/docker:/file")
    data = ("pages:/www/pages", "/srv/www:/www", "/srv/cache:/cache", f"{machine.folder}/saved:/saved")
    machine.has(
        mounting("wiki-app-1", *no_data, *data, policy="default", exclude_paths="/cache", paths="/www/pages"),
        mounting("wiki-cron-1", "pages:/pages"),
        mounting("blog-app-1", "posts:/posts"),
        mounting("test-app-1", "tests:/tests", exclude="true"),
        container("blog-db-1"),
        container("old-db-1", status="exited"),
    )
    machine.configure(
        f'[clusters.host]\nengine = "standalone"\nvia = ""\ndb_type = "files"\npath = ["{machine.folder}"]\n'
    )

    status, checks = machine("get", "status"), machine("doctor")["data"]["checks"]

    assert status["errors"] == []
    texts = [check["text"] for check in checks if (check["name"], check["state"]) == ("uncovered", "warning")]
    names = {row["message"]: row["name"] for row in status["data"]["uncovered"]}
    assert ([names[text] for text in texts], status["exitCode"]) == (
        ["wiki-app:/www", "blog-app", "blog-db"],
        0,
    )
    assert f"{LABEL_PREFIX}paths=/www, or" in texts[0]
