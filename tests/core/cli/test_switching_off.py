"""``HASTEWARD_DISABLE_PLUGINS``, and the hooks through which hosts and notices reach the commands."""

from __future__ import annotations

import runpy
import sys
from collections.abc import Callable, Iterator, Mapping
from functools import partial
from pathlib import Path
from types import ModuleType, SimpleNamespace
from typing import Any

import pytest
from office import Office
from toy_cli import CLUSTER, STORE, Entry

from hasteward import Message, NamedCluster, OptionSpec, hookimpl
from hasteward.cli import catalog
from hasteward.hookspecs import ENGINE_GROUP, PLUGIN_GROUP
from hasteward.plugins import registry
from hasteward.plugins.bundled import BuiltInEntryPoint, Bundle, absent_groups, bundle

ALL = "operator,hosts,s3,notices"
LIBRARIES = ("botocore", "boto3", "apprise", "prometheus_client", "cronsim")
BACKUP = ("backup", *CLUSTER, *STORE)
JOB = 'engine = "toy"\nnamespace = "db"\ncluster = "box"\nbackups_path = "/r"\n[jobs.backup]\n'
Setter = Callable[[str], None]
Replacer = Callable[[str, Mapping[str, bytes]], None]
ROOT = Path(__file__).parents[3]


@pytest.fixture
def switch_off(cli: Any, monkeypatch: pytest.MonkeyPatch) -> Setter:
    return partial(monkeypatch.setenv, "HASTEWARD_DISABLE_PLUGINS")


@pytest.fixture
def config(cli: Any, monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> Path:
    (file := tmp_path / "config.toml").touch(0o600)
    monkeypatch.setenv("HASTEWARD_CONFIG", str(file))
    return file


@pytest.mark.servers
def test_a_round_trip_needs_neither_the_groups_nor_their_libraries(tmp_path: Path) -> None:
    office = Office(tmp_path)
    office.configured(office.directory("shop"))
    absent = (*LIBRARIES, *(f"hasteward_{group}" for group in ALL.split(",")))
    (tmp_path / "sitecustomize.py").write_text(f"import sys\nsys.modules |= dict.fromkeys({absent})\n")
    office.environment |= {"HASTEWARD_DISABLE_PLUGINS": ALL, "PYTHONPATH": str(tmp_path)}
    assert office("backup", "-c", "shop").returncode == 0
    (tmp_path / "shop" / "letter").write_text("spoilt")

    for words in ("restore --yes", "verify", "backup", "prune --keep-last 1 --yes"):
        done = office(*words.split(), "-c", "shop")
        assert done.returncode == 0, done.stderr
    assert (tmp_path / "shop" / "letter").read_text() == "shop"


@pytest.mark.servers
def test_the_console_names_a_command_that_is_off_and_completion_passes_over_it(tmp_path: Path) -> None:
    office = Office(tmp_path)
    office.configured(office.directory("shop"))
    office.environment["HASTEWARD_DISABLE_PLUGINS"] = "stats"
    assert "needs the plugin stats" in office("console").stderr

    typed = {"COMP_WORDS": "hasteward stats ", "COMP_CWORD": "2"}
    office.environment |= typed | {"_HASTEWARD_COMPLETE": "complete_bash"}
    assert office().stderr == ""


def test_triage_and_repair_need_no_group(cli: Any, switch_off: Setter) -> None:
    switch_off(ALL)
    cli.machine.harm("torn", "box-3")

    assert cli("triage", *CLUSTER).code != 0
    assert cli("repair", *CLUSTER, *STORE, "--yes").code == 0
    assert cli("triage", *CLUSTER).code == 0


@pytest.mark.parametrize(
    ("off", "file", "words", "what"),
    [
        ("hosts", "", ("run",), "the command 'run'"),
        ("timer", "", ("timer", "status"), "the command 'timer'"),
        ("operator", "", ("get", "policies"), "the command 'get policies'"),
        ("operator", "", ("serve",), "serve without --local"),
        ("policies", "", ("serve", "--inside"), "the operator"),
        ("jobs", JOB, ("timer", "install", "--dry-run"), "a job of the configuration file"),
        ("check", f"{JOB}[jobs.check]", ("run",), "the command 'check'"),
        ("hosts", 'containers = "false"', BACKUP, "the setting `containers`"),
        ("notices", 'pre_hook = "false"', BACKUP, "pre_hook"),
        ("notices", f'notify = ["json://127.0.0.1:1"]\n{JOB}', ("run",), "notify"),
        ("notices", f'notify = ["json://127.0.0.1:1"]\n{JOB}', ("serve", "--local"), "notify"),
        ("mail", 'notify = ["json://127.0.0.1:1"]', BACKUP, "notify"),
        ("mail", f'notify = ["json://127.0.0.1:1"]\n{JOB}', ("serve", "--local"), "notify"),
        ("jobs", JOB, ("serve", "--local"), "the command 'run'"),
        ("toy", "", BACKUP, "a cluster of engine toy"),
    ],
)
def test_what_needs_a_plugin_that_is_off_is_refused_by_name(
    cli: Any, switch_off: Setter, config: Path, off: str, file: str, words: tuple[str, ...], what: str
) -> None:
    switch_off(f" {off.upper()}, s3,")
    config.write_text(file)

    (error,) = cli(*words, "--output=json").envelope["errors"]

    assert error["code"] == "plugin.disabled"
    assert error["message"].startswith(what)
    assert error["message"].endswith(f"needs the plugin {off}, which is switched off")
    assert not cli.repository.snapshots()


def test_jobs_run_without_the_other_groups_and_their_keys_may_stay_in_the_file(
    cli: Any, switch_off: Setter, config: Path
) -> None:
    switch_off("operator,s3,notices")
    config.write_text(f'job_memory = "2Gi"\n{JOB}post_hook = "touch {config}.done"\n')

    assert cli("run").code == 0
    assert config.with_suffix(".toml.done").exists()


def test_hooks_work_without_the_commands_that_they_are_for_by_default(
    cli: Any, switch_off: Setter, config: Path
) -> None:
    switch_off("hosts,repair")
    config.write_text(f'post_hook = "touch {config}.done"')

    assert cli(*BACKUP).code == 0
    assert config.with_suffix(".toml.done").exists()


@pytest.mark.parametrize("off", ["notices", "mail"])
def test_doctor_finds_what_would_stop_every_backup(
    cli: Any, switch_off: Setter, config: Path, off: str
) -> None:
    switch_off(off)
    config.write_text('notify = ["json://127.0.0.1:1"]')

    checks = cli("doctor", "--output=json").data["checks"]

    assert [check["state"] for check in checks if f"needs the plugin {off}" in check["text"]] == ["problem"]


def test_a_plugin_that_cannot_make_its_observers_is_named_and_people_are_told(cli: Any, config: Path) -> None:
    cli.entries.append(Entry("audit", PLUGIN_GROUP, SimpleNamespace(observers=hookimpl(lambda: 1 / 0))))
    config.write_text(f'error_hook = "touch {config}.done"')

    assert "the plugin audit cannot observe this backup" in cli(*BACKUP).err
    assert config.with_suffix(".toml.done").exists()
    assert not cli.repository.snapshots()


def test_a_plugin_whose_option_is_taken_is_not_left_out_in_silence(cli: Any, config: Path) -> None:
    options = hookimpl(lambda: (OptionSpec("notify", "?"), OptionSpec("frozen", "?")))
    cli.entries.append(Entry("audit", PLUGIN_GROUP, SimpleNamespace(options=options)))

    config.write_text(JOB)
    assert "the plugin audit cannot be loaded" in cli("run", "--quiet").err
    config.write_text('frozen = "box"')
    assert "audit could not be loaded, so its options are not known" in cli(*BACKUP).err


def test_other_jobs_get_past_a_faulty_engine_that_is_off(cli: Any, switch_off: Setter, config: Path) -> None:
    cli.entries.append(Entry("worn", ENGINE_GROUP, ImportError("no module gears")))
    config.write_text(f'{JOB}[clusters.mill]\nengine = "worn"\ngear = 3\n')
    assert "its engine worn is not installed, or is broken" in cli("run").err

    switch_off("worn")

    assert [error["code"] for error in cli("run", "--output=json").envelope["errors"]] == ["plugin.disabled"]
    assert cli.repository.snapshots()


def test_a_foreign_plugin_that_is_off_is_not_imported(cli: Any, switch_off: Setter) -> None:
    cli.entries.append(Entry("harmful", PLUGIN_GROUP, RuntimeError("it was imported")))
    switch_off("harmful,extra")

    assert "it was imported" not in cli(*BACKUP).err + cli("plugins").out
    assert cli("plugins", "--output=json").data["switchedOff"] == ["extra", "harmful"]
    assert "has switched off extra, harmful" in cli("extra").err


def test_a_misspelt_name_is_refused(cli: Any, switch_off: Setter) -> None:
    switch_off("s3,notice")

    assert "there is no plugin or group 'notice'" in cli(*BACKUP).err
    assert not cli.repository.snapshots()


def test_a_missing_library_is_named(cli: Any, config: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(sys.modules, "apprise", None)
    config.write_text('notify = ["json://127.0.0.1:1"]')

    assert "needs the Python library apprise" in cli("notify", "test").err


def test_a_flag_of_the_other_mode_is_refused(cli: Any) -> None:
    assert "--inside has no meaning with --local" in cli("serve", "--local", "--inside").err


def test_a_foreign_plugin_names_a_cluster_and_sends_a_message(cli: Any, config: Path) -> None:
    sent: list[str] = []
    values = {"engine": "toy", "namespace": "db", "cluster": "box"}

    def send(url: str, message: Message) -> bool:
        sent.append(f"{url} {message.title.rpartition(': ')[2]}")
        return True

    named = hookimpl(lambda: [NamedCluster("shelf", values, "the inventory")])
    cli.entries.append(
        Entry("site", PLUGIN_GROUP, SimpleNamespace(named_clusters=named, send=hookimpl(send)))
    )
    config.write_text('notify = ["pager://ada"]')

    assert cli("backup", "-c", "shelf", *STORE).code == 0
    assert cli("notify", "test").code == 0
    assert sent == ["pager://ada test"]


def test_a_broken_plugin_stops_deletions_but_no_backup_or_restore(cli: Any, switch_off: Setter) -> None:
    cli.entries.append(Entry("hold", PLUGIN_GROUP, ImportError("no module named ledger")))
    prune = ("prune", *STORE, "--dry-run")

    assert [cli(*BACKUP).code, cli("restore", *CLUSTER, *STORE, "--yes").code] == [0, 0]
    assert [cli(*prune).code, cli("discard", *CLUSTER, "--yes").code] == [21, 21]
    reasons = cli("get", "status", "-o", "json").data["reasons"]
    assert [reason["summary"] for reason in reasons] == ["plugin hold cannot be loaded"]

    switch_off("hold")
    assert cli(*prune).code == 0


def test_a_guard_of_our_own_is_not_lost_with_its_plugin(
    cli: Any, config: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    config.write_text(f"{JOB}[jobs.prune]\nkeep_last = 100")
    modules = [entry.value.replace("hosts.jobs", "hosts.deleted.jobs") for entry in bundle().entry_points]
    monkeypatch.setattr(registry, "bundle", lambda: Bundle(tuple(map(BuiltInEntryPoint, modules))))
    # plugins are cached by what is switched off, and no other test must get these
    monkeypatch.setenv("HASTEWARD_DISABLE_PLUGINS", "mount,diff")

    backup, prune = cli("backup"), cli("prune", "--dry-run")

    assert (backup.code, prune.code) == (0, 3)
    assert "the plugin jobs cannot be loaded" in backup.err
    assert "needs the plugin jobs, which cannot be loaded" in prune.err


@pytest.mark.parametrize("words", [BACKUP, ("restore", *CLUSTER, *STORE, "--yes")], ids=["backup", "restore"])
@pytest.mark.parametrize("plugin", ["kubernetes", "inference"])
def test_a_run_refuses_without_its_lock_or_the_tables_of_its_cluster(
    cli: Any, monkeypatch: pytest.MonkeyPatch, words: tuple[str, ...], plugin: str
) -> None:
    assert cli(*BACKUP).code == 0
    before = (cli.repository.snapshots(), cli.machine.picture())
    entries = [
        BuiltInEntryPoint(f"hasteward_commands.deleted.{plugin}") if entry.name == plugin else entry
        for entry in bundle().entry_points
    ]
    monkeypatch.setattr(registry, "bundle", lambda: Bundle(tuple(entries)))

    (error,) = cli(*words, "--output=json").envelope["errors"]

    assert error["code"] == "plugin.broken"
    assert f"needs the plugin {plugin}, which cannot be loaded" in error["message"]
    assert (cli.repository.snapshots(), cli.machine.picture()) == before


def test_switching_off_a_namesake_leaves_an_essential_plugin_on(cli: Any, switch_off: Setter) -> None:
    switch_off("monitoring")
    assert cli(*BACKUP).code == 3
    cli.entries.append(Entry("monitoring", PLUGIN_GROUP, SimpleNamespace()))

    plugins = cli("plugins", "--output=json").data

    assert [plugin["kind"] for plugin in plugins["plugins"] if plugin["name"] == "monitoring"] == ["built-in"]
    assert plugins["switchedOff"] == ["monitoring"]


@pytest.fixture
def replace_project(cli: Any, monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> Iterator[Replacer]:
    """Put other files in the place of a bundled project."""
    caches = (bundle, absent_groups, registry._load_built_in, catalog._installed)
    originals: dict[str, ModuleType] = {}
    packages = set()

    def forget_plugins() -> dict[str, ModuleType]:
        for cache in caches:
            cache.cache_clear()
        modules = [module for module in sys.modules if module.partition(".")[0] in packages]
        return {module: sys.modules.pop(module) for module in modules}

    def replace_project(project: str, files: Mapping[str, bytes]) -> None:
        site = tmp_path / "site"
        for path, content in files.items():
            (site / path).parent.mkdir(parents=True, exist_ok=True)
            (site / path).write_bytes(content)
        monkeypatch.syspath_prepend(site)
        packages.add(f"hasteward_{project}")
        originals.update(forget_plugins())

    yield replace_project
    forget_plugins()
    sys.modules.update(originals)


@pytest.fixture
def leave_out(replace_project: Replacer) -> Setter:
    """Leave of an optional group what a build with ``without=`` does."""
    declarations_of = runpy.run_path(str(ROOT / "core" / "whole.py"))["declarations_of"]
    return lambda group: replace_project(
        group, declarations_of(ROOT / "plugins" / group / "src" / f"hasteward_{group}")
    )


@pytest.mark.parametrize(
    ("files", "cause"),
    [
        ({}, "FileNotFoundError"),
        ({"plugins.txt": b""}, "ValueError: the file plugins.txt of hasteward_hosts is empty"),
        ({"plugins.txt": b"1 hasteward_hosts.jobs", "jobs.py": b""}, "InvalidInput: the module"),
    ],
    ids=["no list", "empty list", "empty module"],
)
def test_a_guard_of_our_own_is_not_lost_with_the_list_of_its_project(
    cli: Any, replace_project: Replacer, config: Path, files: dict[str, bytes], cause: str
) -> None:
    config.write_text(f"{JOB}[jobs.prune]\nkeep_last = 100")
    replace_project(
        "hosts", {f"hasteward_hosts/{name}": text for name, text in (files | {"__init__.py": b""}).items()}
    )

    prune = cli("prune", "--dry-run")

    assert prune.code == 3
    assert f"needs the plugin jobs, which cannot be loaded: {cause}" in prune.err


@pytest.mark.parametrize(
    ("group", "file", "words"),
    [
        ("hosts", "", ("timer", "status")),
        ("hosts", f"{JOB}[jobs.prune]\nkeep_last = 100", ("prune", "--dry-run")),
        ("operator", "", ("serve",)),
        ("operator", "", ("prune", *STORE, "--by-policy")),
        ("s3", "", ("recover",)),
        ("notices", 'notify = ["json://127.0.0.1:1"]', BACKUP),
    ],
)
def test_a_plugin_that_is_not_installed_counts_as_switched_off(
    cli: Any, leave_out: Setter, config: Path, group: str, file: str, words: tuple[str, ...]
) -> None:
    leave_out(group)
    assert cli(*BACKUP).code == 0
    config.write_text(file)

    (error,) = cli(*words, "--output=json").envelope["errors"]

    assert error["code"] == "plugin.disabled"
    assert error["message"].endswith(f"needs the plugin {group}, which is not installed")


def test_a_variable_of_a_plugin_that_is_not_installed_is_not_ignored(
    cli: Any, leave_out: Setter, monkeypatch: pytest.MonkeyPatch
) -> None:
    leave_out("notices")
    monkeypatch.setenv("HASTEWARD_PRE_HOOK", "false")

    assert "HASTEWARD_PRE_HOOK) needs the plugin notices" in cli(*BACKUP).err
