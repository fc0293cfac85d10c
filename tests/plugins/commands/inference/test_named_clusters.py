"""``-c NAME`` alone finds a cluster: by its table in the configuration file, or in Kubernetes."""

from __future__ import annotations

import json
import platform
import shlex
import threading
from dataclasses import replace
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from typing import Any

import pytest
from toy_cli import Entry

from hasteward import Check, ClusterRef, EngineInfo, FoundCluster, Known, Unread, hookimpl
from hasteward.cli.main import main
from hasteward.config import file
from hasteward.domain.hosts.prefix import host_name
from hasteward.hookspecs import ENGINE_GROUP
from hasteward.testing import ToyEngine
from hasteward_lab.conformance.printed_commands import printed_commands

BOX = ClusterRef("toy", "db", "box")
TABLES = """
[clusters.shop]
engine = "toy"
namespace = "db"
cluster = "box"
context = "production"

[clusters.box]
engine = "toy"
namespace = "db"
context = "production"

[clusters.wiki]
engine = "toy"
via = "ssh admin@DB1.example.org"

[repositories.far]
backups_path = "/far"

[repositories.near]
backups_path = "/near"

[jobs.backup]
clusters = ["shop"]
repositories = ["near"]
"""


@pytest.fixture
def config(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, clean_environment: None) -> Path:
    path = tmp_path / "config.toml"
    path.write_text(TABLES)
    monkeypatch.setenv("HASTEWARD_CONFIG", str(path))
    return path


def settings(cli: Any, *flags: str) -> dict[str, Any]:
    return {one["name"]: one["value"] for one in cli("config", "show", *flags, "-o", "json").data["settings"]}


def test_a_name_is_all_that_a_command_needs(cli: Any, config: Path, tmp_path: Path) -> None:
    commands = [("backup",), ("restore", "--yes"), ("export", "-o", str(tmp_path / "out")), ("triage",)]

    assert [one for one in commands if cli(*one, "-c", "shop").code] == []
    assert len(cli("get", "backups", "-c", "shop", "--output", "json").data["backups"]) >= 1
    assert {one.location for one in cli.asked} == {"/near"}
    assert {one.context for one in cli.accesses} == {"production"}
    assert (
        f"note: the settings are from [clusters.shop] of {config}"
        in cli("restore", "-c", "shop", "--dry-run").out
    )


def test_without_a_job_for_it_the_first_repository_is_meant(cli: Any, config: Path) -> None:
    assert (cli("backup", "-c", "box").code, cli("backup", "-c", "box", "--backups-path", "/usb").code) == (
        0,
        0,
    )
    assert [one.location for one in cli.asked] == ["/far", "/usb"]


def test_the_context_of_the_cluster_does_not_lead_to_the_secret_of_the_repository(
    cli: Any, config: Path
) -> None:
    cli("backup", "-c", "shop")

    assert cli.asked[0].access.context == ""


@pytest.mark.parametrize(
    "flags",
    [("-e", "other"), ("-n", "staging"), ("--context", "staging"), ("--via", ""), ("--kubeconfig", "/k")],
)
def test_a_flag_that_differs_means_another_cluster(cli: Any, config: Path, flags: tuple[str, str]) -> None:
    done = cli("config", "show", "-c", "box", *flags, "--output", "json")

    assert [one["name"] for one in done.data["settings"] if one["origin"] == "table"] == []
    assert [one["code"] for one in done.envelope["warnings"]] == ["config.table_ignored"]


def test_a_variable_that_differs_means_another_cluster(
    cli: Any, config: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("HASTEWARD_NAMESPACE", "staging")

    assert settings(cli, "-c", "box")["context"] is None


def test_flags_that_agree_keep_the_table(cli: Any, config: Path) -> None:
    assert settings(cli, "-c", "box", "-e", "TOY", "-n", "db")["context"] == "production"
    assert settings(cli, "-c", "wiki", "-e", "toy", "-n", "db1")["via"] == "ssh admin@DB1.example.org"


def test_a_cluster_that_is_given_in_full_is_never_renamed_by_a_table(cli: Any, config: Path) -> None:
    assert settings(cli, "-c", "shop")["cluster"] == "box"
    assert settings(cli, "-c", "shop", "-e", "toy", "-n", "db")["cluster"] == "shop"


def test_the_cluster_at_the_top_of_the_file_is_not_the_table_of_the_same_name(cli: Any, config: Path) -> None:
    config.write_text(f'engine = "toy"\nnamespace = "live"\ncluster = "box"\n{TABLES}')

    assert (settings(cli)["namespace"], settings(cli, "-c", "box")["namespace"]) == ("live", "db")


def test_a_suggested_command_keeps_the_cluster_and_the_repository_of_its_table(
    cli: Any, config: Path
) -> None:
    config.write_text(TABLES.replace('cluster = "box"\ncontext = "production"', 'cluster = "box"'))
    printed = cli("restore", "-c", "shop").err
    words = shlex.split(printed[printed.index("hasteward get backups") :].splitlines()[0])

    found = settings(cli, *words[3:])

    assert (found["cluster"], found["context"], found["backups_path"]) == ("box", None, "/near")
    assert settings(cli, "-e", "toy", "-c", "box", "--context", "production")["backups_path"] == "/far"


def test_the_command_that_confirms_a_plan_is_about_the_cluster_of_that_plan(cli: Any, config: Path) -> None:
    cli("backup", "-c", "shop")

    (command,) = printed_commands(cli("restore", "-c", "shop").err)

    assert command.startswith("hasteward restore --cluster shop --confirm ")
    assert cli(*command.split()[1:]).code == 0


def test_a_table_without_a_namespace_does_not_stand_for_all_namespaces(
    cli: Any, config: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    config.write_text(TABLES.replace('namespace = "db"\n', ""))
    assert cli("backup", "-e", "toy", "-n", "db", "-c", "box", "--backups-path", "/far").code == 0

    assert "[clusters.box] has no namespace" in cli("prune", "-c", "box").err
    in_staging = replace(cli.world, namespace_of=lambda _: "staging")
    assert main(["get", "backups", "-c", "box", "--output", "json"], in_staging) == 0
    assert json.loads(capsys.readouterr().out)["data"]["backups"] == []


def test_init_takes_the_repository_of_a_named_cluster(cli: Any, config: Path) -> None:
    cli("init", "-c", "shop")

    assert [one.location for one in cli.asked] == ["/near"]


def test_a_command_on_the_repository_selects_the_backups_of_that_host_only(cli: Any, config: Path) -> None:
    cli.machine.add(ClusterRef("toy", "db", "wiki"))
    assert cli("backup", "-e", "toy", "-n", "db", "-c", "wiki", "--backups-path", "/far").code == 0

    assert cli("get", "backups", "-c", "wiki", "--output", "json").data["backups"] == []


def test_doctor_checks_the_clusters_of_plain_servers_without_kubernetes(cli: Any) -> None:
    cli.toy.checked = (Check("database", "it answers"),)

    checks = cli("doctor", "-e", "toy", "-c", "box", "--via", "", "--output", "json").data["checks"]

    assert cli.connected == 0
    assert {one["cluster"]["namespace"] for one in checks if one["cluster"]} == {
        host_name((), platform.node())
    }


def test_the_file_of_the_machine_is_read_where_there_is_no_other(
    cli: Any, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(file, "SYSTEM_FILE", tmp_path / "etc.toml")
    assert settings(cli)["engine"] is None
    file.SYSTEM_FILE.write_text('engine = "of-the-machine"\n')
    assert settings(cli)["engine"] == "of-the-machine"

    own = tmp_path / "home" / ".config" / "hasteward" / "config.toml"
    own.parent.mkdir(parents=True)
    own.write_text("")
    assert settings(cli)["engine"] is None


class Second(ToyEngine):
    @hookimpl
    def info(self) -> EngineInfo:
        return replace(super().info(), name="second")


@pytest.mark.parametrize(
    ("own", "other", "refusal"),
    [
        (True, Known((), "a list"), ""),
        (False, Known((), "a list"), "no engine lists a cluster 'box' in namespace db"),
        (True, Unread("a timeout"), "the clusters of second cannot be listed: a timeout"),
        (True, Known((FoundCluster(replace(BOX, engine="second")),), "a list"), "second and toy each have"),
    ],
)
def test_the_engine_is_found_if_all_lists_were_read_and_one_has_the_cluster(
    cli: Any, own: bool, other: Any, refusal: str
) -> None:
    second = Second()
    cli.toy.clusters, second.clusters = Known((FoundCluster(BOX),) if own else (), "a list"), other
    cli.entries.append(Entry("second", ENGINE_GROUP, second))

    done = cli("triage", "-c", "box", "-n", "db")

    assert (done.code, refusal in done.err) == (3 if refusal else 0, True)
    assert refusal or "db/box (toy): healthy" in done.out


def triage_without_engine(folder: Path, server: str, user: dict[str, Any]) -> int:
    kubeconfig = folder / "kubeconfig"
    body = {
        "current-context": "db",
        "contexts": [{"name": "db", "context": {"cluster": "db", "user": "db"}}],
        "clusters": [{"name": "db", "cluster": {"server": server}}],
        "users": [{"name": "db", "user": user}],
    }
    kubeconfig.write_text(json.dumps(body))
    return main(["triage", "-c", "box", "-n", "db", "--kubeconfig", str(kubeconfig)])


def test_a_failed_login_is_reported_as_such_and_tried_once(
    cli: Any, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    del cli  # it isolates the environment
    calls = tmp_path / "calls"
    script = f"echo call >>{calls}; echo wrong code >&2; exit 1"
    plugin = {"apiVersion": "client.authentication.k8s.io/v1beta1", "command": "sh", "args": ["-c", script]}

    code = triage_without_engine(tmp_path, "https://127.0.0.1:1", {"exec": plugin})

    assert (code, calls.read_text()) == (4, "call\n")
    assert "error: the credential plugin sh" in capsys.readouterr().err


class RejectsEveryToken(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        self.send_error(401)

    do_GET = do_POST  # noqa: N815  the name that http.server calls


def test_a_rejected_token_is_reported_as_such(
    cli: Any, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    del cli  # it isolates the environment
    with HTTPServer(("127.0.0.1", 0), RejectsEveryToken) as server:
        threading.Thread(target=server.serve_forever).start()
        try:
            code = triage_without_engine(tmp_path, f"http://127.0.0.1:{server.server_port}", {"token": "old"})
        finally:
            server.shutdown()

    errors = capsys.readouterr().err
    assert (code, "credentials" in errors, "--engine" in errors) == (4, True, False)


def test_a_mistyped_name_is_answered_with_the_clusters_of_the_namespace(cli: Any) -> None:
    cli.toy.clusters = Known((FoundCluster(BOX),), "a list")

    assert "'bxo' in namespace db, which has box" in cli("triage", "-c", "bxo", "-n", "db").err
