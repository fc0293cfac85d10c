"""What a snapshot or the configuration says is not asked for, and errors say what there is."""

from __future__ import annotations

import os
import platform
import re
import shlex
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from real_restic import write_repository
from toy_cli import CLUSTER, STORE, Done

from hasteward import ClusterRef
from hasteward.adapters import fstab
from hasteward.cli.catalog import installed
from hasteward.cli.main import main
from hasteward.config import file, variables
from hasteward.ports.request import PasswordText, RepositoryRequest
from hasteward_restic.space_check import remedy

BOX = '[clusters.shop]\nengine = "toy"\nnamespace = "db"\ncluster = "box"\n'
NEAR = '[repositories.near]\nbackups_path = "/near"\n'
Run = Callable[..., Done]


@pytest.fixture
def config(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, clean_environment: None) -> Path:
    """The machine's file, which does not exist yet."""
    monkeypatch.setattr(file, "SYSTEM_FILE", tmp_path / "config.toml")
    monkeypatch.chdir(tmp_path)
    return file.SYSTEM_FILE


@pytest.fixture
def host(config: Path, capsys: pytest.CaptureFixture[str]) -> Run:
    """The real command line on a machine without Kubernetes, with two repositories and a directory."""
    for name in ("near", "far"):
        write_repository(Path(name).absolute(), os.environ["RESTIC_PASSWORD"])
    Path("www").mkdir()
    Path("www/page").write_text("saved")
    return lambda *words: Done(main(words), *capsys.readouterr())


def directory() -> str:
    return (
        f'[clusters.www]\nengine = "standalone"\nvia = ""\ndb_type = "files"\npath = ["{Path.cwd()}/www"]\n'
    )


def backup(run: Run, *flags: str) -> str:
    return str(run("backup", *flags, "--output", "json").data["snapshot"][:8])


def suggested(done: Done) -> list[list[str]]:
    return [shlex.split(line) for line in re.findall("next: hasteward (.*)", done.out + done.err)]


@pytest.mark.servers
def test_an_id_is_enough_on_its_own_host_and_another_host_gets_the_command(
    host: Run, config: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    config.write_text(directory())
    by_id = ("--snapshot", backup(host, "--backups-path", "far"), "--backups-path", "far")
    config.unlink()
    assert f"replaces: the files in {Path.cwd()}/www" in host("restore", *by_id, "--dry-run").out

    monkeypatch.setattr(platform, "node", lambda: "successor")
    Path("www/page").write_text("live")
    refused = host("restore", *by_id, "--yes")
    copy, bring_back = suggested(refused)

    assert (refused.code, Path("www/page").read_text()) == (3, "live")
    assert ("--from-cluster" in copy, "--yes" in copy, bring_back[:2]) == (True, False, ["config", "init"])
    assert (host(*copy, "--yes").code, Path("www/page").read_text()) == (0, "saved")
    assert (host("export", *by_id, "-o", "www.tar").code, host("verify", *by_id).code) == (0, 0)


@pytest.mark.servers
def test_the_restore_of_a_gap_leaves_out_a_directory_that_was_added_since(host: Run, config: Path) -> None:
    config.write_text(f'backups_path = "near"\n{directory()}')
    Path("www/large").write_bytes(bytes(30_000_000))
    backup(host)
    Path("www/large").unlink()
    Path("added").mkdir()
    Path("added/page").write_text("new")
    config.write_text(config.read_text().replace('/www"]', f'/www", "{Path.cwd()}/added"]'))

    for done in (host("backup"), host("get", "backups")):
        (restore,) = (words for words in suggested(done) if words[0] == "restore")
        assert f"replaces: the files in {Path.cwd()}/www" in host(*restore).out


@pytest.mark.servers
def test_a_directory_behind_a_prefix_is_not_taken_for_that_of_the_host(host: Run, config: Path) -> None:
    config.write_text(directory().replace('via = ""', 'via = "env"'))
    snapshot = backup(host, "--backups-path", "far")
    config.unlink()

    done = host("restore", "--snapshot", snapshot, "--backups-path", "far", "--yes")

    assert (done.code, "it was taken from env" in done.err, suggested(done)) == (3, True, [])


@pytest.mark.servers
def test_init_is_suggested_only_where_no_volume_seems_to_be_away(
    host: Run, config: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    config.write_text(directory())
    monkeypatch.setattr(fstab, "FSTAB", Path("fstab"))
    fstab.FSTAB.write_text(f"nas:/backups {Path.cwd()}/share nfs nofail\n")
    Path("share").mkdir()
    backup(host, "--backups-path", "far")
    Path("far").rename("away")
    Path("far").mkdir()

    listed, used_before, new = (
        host("backup", "--backups-path", path) for path in ("share/restic", "far", "new")
    )

    assert (listed.code, suggested(listed), "no volume is mounted" in listed.err) == (10, [], True)
    assert (used_before.code, suggested(used_before)) == (10, [])
    assert suggested(new) == [["init", "--backups-path", str(Path("new").absolute())]]


@pytest.mark.servers
def test_an_id_finds_its_repository_with_a_password_that_can_be_read_once(host: Run, config: Path) -> None:
    names = ("lost", "near", "far")
    tables = (f'[repositories.{name}]\nbackups_path = "{Path.cwd()}/{name}"\n' for name in names)
    config.write_text(directory() + "".join(tables))
    snapshot = backup(host, "--backups-path", "far")
    Path("once").write_text(os.environ["RESTIC_PASSWORD"])

    once = "sh -c 'cat once && rm once'"
    done = host("restore", "--snapshot", snapshot, "--dry-run", "--restic-password-command", once)

    assert ("is in repository far" in done.out, "[clusters.www]" in done.out) == (True, True), done.err


def test_an_id_takes_the_only_table_of_its_cluster_and_never_one_of_two(cli: Any, config: Path) -> None:
    config.write_text(f'{NEAR}{BOX}context = "production"\n')
    snapshot = backup(cli)
    assert cli("restore", "--snapshot", snapshot, "--yes").code == 0
    assert {access.context for access in cli.accesses} == {"production"}

    config.write_text(config.read_text() + BOX.replace("shop", "staging"))
    done = cli("restore", "--snapshot", snapshot, "--yes")

    assert [words[words.index("--cluster") + 1] for words in suggested(done)] == ["shop", "staging"]


def test_without_a_table_only_the_very_cluster_is_the_target(
    cli: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    restore = ("restore", "--snapshot", backup(cli, *CLUSTER, *STORE), *STORE, "--dry-run")
    assert "the target is toy/db/box" in cli(*restore).out

    monkeypatch.setenv("HASTEWARD_NAMESPACE", "staging")
    assert cli(*restore).code == 3

    monkeypatch.delenv("HASTEWARD_NAMESPACE")
    listed = cli.repository.listed
    listed[:] = [replace(it, tags=replace(it.tags, identity=f"{it.tags.identity}0")) for it in listed]
    assert "say where to restore it" in cli(*restore).err


@pytest.mark.parametrize(
    "typed",
    [
        "get backups -c bix",
        "get backups -e other",
        "export -e toy -n bd -c box -o out",
        "export -e toy -n db -c crate -o out --snapshot {id}",
        "export -o out --snapshot {id:.7}x",
        "retire -c bix",
        "restore -e toy -n db -c crate --dry-run",
        "restore -e toy -n db -c crate --dry-run --snapshot {id}",
        "restore -e toy -n db -c crate --dry-run --from-cluster db/bix",
    ],
)
def test_no_such_backup_names_the_nearest_with_a_command_that_runs(
    cli: Any, config: Path, typed: str
) -> None:
    cli.machine.add(ClusterRef("toy", "db", "crate"))

    done = cli(*typed.format(id=backup(cli, *CLUSTER, *STORE)).split(), *STORE)

    assert "toy/db/box" in done.out + done.err
    assert [(words[0], cli(*words).code) for words in suggested(done)] == [(typed.partition(" ")[0], 0)]


def test_a_job_of_the_operator_names_no_other_cluster(
    cli: Any, config: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    backup(cli, *CLUSTER, *STORE)
    monkeypatch.setenv("HASTEWARD_SUMMARY", "summary")

    done = cli("export", "-e", "toy", "-n", "tenant", "-c", "crate", "-o", "out", *STORE)

    assert ("holds no proven backup" in done.err, "box" in done.err) == (True, False)


@pytest.mark.servers
@pytest.mark.parametrize("machine", ["nothing", "repository", "file"])
@pytest.mark.no_cover
def test_a_machine_without_kubernetes_is_never_sent_there(host: Run, config: Path, machine: str) -> None:
    if machine != "nothing":
        clusters = f'namespace = "db1"\n{directory()}' if machine == "file" else ""
        config.write_text(f'backups_path = "{Path.cwd()}/near"\n{clusters}')
    lines = ["get status", "get repositories", "get jobs", "get runs", "run", "check", "key list"]
    for name, command in installed().commands().items():
        if {"engine", "cluster"} <= {setting.name for setting in command.settings} and not command.engine:
            verb = {"export": "export -o out", "mount": "mount missing"}.get(name, name)
            lines += [verb, f"{verb} -c wwx"]
            if name == "diff":
                verb = "diff --rows"  # only this form takes the options of an engine
            lines += [f"{verb} -c db -e standalone --db-type postgres"] * command.about_cluster

    answers = {line: host(*line.split()) for line in lines}

    words = "(?i)kubeconfig|kubectl|Kubernetes cluster|BackupRepository|HASTEWARD_NAMESPACE"
    assert {line: done for line, done in answers.items() if re.search(words, done.out + done.err)} == {}
    assert [line for line, done in answers.items() if done.code in {1, 2}] == []
    assert answers["doctor"].code == 0


@pytest.mark.parametrize(
    "typed",
    [
        "triage -e cnpg -n db -c shop",
        "get kept -e standalone --db-type postgres --pod db -n db -c shop",
        "get status --kubeconfig missing",
        "get status -e cnpg",
        "get policies",
    ],
)
def test_who_asks_for_kubernetes_is_told_that_there_is_none(host: Run, typed: str) -> None:
    done = host(*typed.split())

    assert (done.code, "kubeconfig" in done.err) == (3, True)


def test_the_only_cluster_is_taken_and_several_are_named(cli: Any, config: Path) -> None:
    config.write_text(f"{NEAR}{BOX}[jobs.backup]\n")
    assert (cli("backup").code, cli("get", "backups").code) == (0, 0)
    unclear = [("backup", "-c", ""), ("backup", "-n", "staging"), ("restore", "--yes")]
    assert {cli(*words).code for words in unclear} == {3}

    config.write_text(config.read_text() + BOX.replace("shop", "wiki"))

    assert [" ".join(words) for words in suggested(cli("backup"))] == [
        "backup --cluster shop",
        "backup --cluster wiki",
        "run backup",
    ]


def test_the_only_cluster_is_no_target_for_a_copy_or_an_empty_variable(
    host: Run, config: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    config.write_text(f'backups_path = "near"\n{directory()}')

    assert "--cluster is required" in host("restore", "--from-cluster", "other/www", "--yes").err
    monkeypatch.setenv("HASTEWARD_CLUSTER", "")
    assert "--cluster is required" in host("restore", "--yes").err


def test_an_unreadable_file_is_named_where_it_is_missed(
    cli: Any, config: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    config.write_text(f"{NEAR}{BOX}[jobs.backup]\n")
    access = os.access  # root may read every file
    monkeypatch.setattr(os, "access", lambda path, mode: path != config and access(path, mode))

    for typed in ("get jobs", "run", "backup", "get repositories", "config show"):
        done = cli(*typed.split())
        assert f"may not read the configuration file {config}" in done.err
        assert "no jobs" not in (done.out + done.err).lower()
    done = cli("backup", *CLUSTER, *STORE)
    assert (done.code, str(config) in done.err) == (0, False)


@pytest.mark.parametrize(
    ("variable", "value"), [("RESTIC_REPOSITORY", "/its"), ("RESTIC_REPOSITORY_FILE", "at")]
)
@pytest.mark.parametrize(("text", "used"), [("", "/its"), (NEAR, "/near"), ('backups_path = "/top"', "/top")])
def test_the_repository_of_restic_is_the_last_resort(
    cli: Any, config: Path, monkeypatch: pytest.MonkeyPatch, variable: str, value: str, text: str, used: str
) -> None:
    Path("at").write_text("/its\n")
    config.write_text(text)
    monkeypatch.setenv(variable, value)

    done = cli("backup", *CLUSTER)

    assert ([request.location for request in cli.asked], variable in done.err) == ([used], used == "/its")


@pytest.mark.servers
def test_the_repository_of_restic_is_not_pruned_unasked(host: Run, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("RESTIC_REPOSITORY", "far")
    ways = [], ["--dry-run"], ["--yes"], ["--backups-path", "far"]

    assert [host("prune", *flags).code for flags in ways] == [21, 0, 0, 0]


def test_an_id_without_its_flag_is_not_taken_for_a_cluster(cli: Any) -> None:
    assert suggested(cli("restore", "4f2a9c1e")) == [["restore", "--snapshot", "4f2a9c1e"]]


@pytest.mark.parametrize(
    ("text", "value"),
    [
        ("a # it's old", "a"),
        ("'a #b'\t# c", "a #b"),
        (" # none", ""),
        ("a#b # c", "a#b"),
        ("#a", "#a"),
        (" #a", "#a"),
    ],
)
def test_a_credential_may_have_a_comment(text: str, value: str) -> None:
    assert variables.parse(f"KEY={text}".encode(), "file") == {"KEY": value}


def test_a_full_backup_repository_is_pruned_by_its_policies() -> None:
    plain = RepositoryRequest("/backups", PasswordText("secret"))

    assert "--by-policy" in remedy(replace(plain, name="kubernetes:main"))
    assert "--by-policy" not in remedy(plain)
