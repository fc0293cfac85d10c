"""A plugin's command has all that a built-in has, and a built-in is a plugin like any other."""

from __future__ import annotations

import importlib
import json
import pkgutil
import re
import sys
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
from metric_samples import parse_samples
from toy_cli import Entry

from hasteward import (
    Argument,
    Command,
    CommandSpec,
    Hint,
    Inputs,
    Kind,
    ObserverSpec,
    OptionSpec,
    RepositoryRequest,
    RunInfo,
    Setting,
    Suggestion,
    hookimpl,
)
from hasteward.cli.command import Answer
from hasteward.hookspecs import PLUGIN_GROUP
from hasteward.plugins import load, registry
from hasteward.plugins.bundled import Bundle, bundle
from hasteward.ports.request import PasswordText
from hasteward_restic.pinned_repository import PinnedRepository
from hasteward_testing.repository import FakeRepository

WEIGHTS = Path(__file__).parents[2] / "downstream" / "hasteward-weights" / "src"


@pytest.fixture
def weighing(cli: Any, there: tuple[str, ...], monkeypatch: pytest.MonkeyPatch) -> Iterator[Any]:
    """The command line with the plugin of the manual, and two backups."""
    monkeypatch.syspath_prepend(WEIGHTS)
    cli.entries.append(Entry("weights", PLUGIN_GROUP, importlib.import_module("hasteward_weights")))
    assert (cli("backup", *there).code, cli("backup", *there).code) == (0, 0)
    yield cli
    del sys.modules["hasteward_weights"]


def with_commands(cli: Any, *specs: CommandSpec) -> None:
    cli.entries.append(Entry("other", PLUGIN_GROUP, SimpleNamespace(commands=hookimpl(lambda: specs))))


def test_its_option_can_be_set_in_every_way(
    weighing: Any,
    there: tuple[str, ...],
    store: tuple[str, ...],
    monkeypatch: pytest.MonkeyPatch,
    tmp_path: Path,
) -> None:
    def count(*more: str) -> int:
        return int(weighing("get", "weights", *store, *more, "--output", "json").data["snapshotCount"])

    config = tmp_path / "config.toml"
    config.write_text("last = 1\n")

    assert weighing("get", "weights", *store, "--last", "1").out.endswith(" bytes in 1 snapshots\n")
    assert (count(), count("--config", str(config))) == (4, 1)
    assert weighing("triage", *there[:6], "--config", str(config)).code == 0
    monkeypatch.setenv("HASTEWARD_LAST", "3")
    assert count() == 3


def test_it_is_in_the_help_the_suggestions_and_the_settings(weighing: Any) -> None:
    assert "get weights Say what snapshots weigh." in " ".join(weighing("--help").out.split())
    assert "get weights" in weighing("get", "--help").out
    assert "--last N" in weighing("get", "weights", "--help").out
    assert "Did you mean 'weights'?" in weighing("get", "weight").err
    assert "--last is an option of get weights, not of triage" in weighing("triage", "--last", "1").err
    assert "'--last' requires an argument" in weighing("get", "weights", "--last").err
    assert "last" in {row["name"] for row in weighing("config", "show", "--output", "json").data["settings"]}


def test_it_has_a_schema_and_metrics(weighing: Any, store: tuple[str, ...]) -> None:
    schema = json.loads(weighing("schema", "get", "weights").out)

    assert set(schema["$defs"]["Data"]["properties"]) == {"snapshotCount", "size"}
    size = weighing("get", "weights", *store, "--output", "json").data["size"]
    metrics = weighing("get", "weights", *store, "--output", "prometheus").out
    assert parse_samples(metrics) == [("hasteward_weight_bytes", {}, size)]
    assert weighing("schema", "weights").code == 3


def test_it_runs_as_a_job(weighing: Any, tmp_path: Path) -> None:
    config = tmp_path / "config.toml"
    config.write_text('backups_path = "/nowhere/store"\n[jobs.weigh]\ncommand = "get weights"\nlast = 3\n')

    (job,) = weighing("run", "--config", str(config), "--output", "json").data["jobs"]

    assert (job["answer"]["command"], job["answer"]["data"]["snapshotCount"]) == ("get weights", 3)


def test_plugins_lists_ours_and_the_others_with_their_hooks(weighing: Any) -> None:
    listed = {one["name"]: one for one in weighing("plugins", "--output", "json").data["plugins"]}

    assert (listed["notices"]["kind"], listed["notices"]["hooks"]) == (
        "built-in",
        ["commands", "observers", "options", "remind"],
    )
    assert (listed["weights"]["kind"], listed["weights"]["commands"]) == ("plugin", ["get weights"])
    assert (listed["toy"]["kind"], "dump" in listed["toy"]["hooks"]) == ("engine", True)


@pytest.mark.parametrize(("name", "taken"), [("prune", "prune"), ("get", "get"), ("prune all", "prune")])
def test_a_command_whose_name_is_taken_is_left_out_and_reported(cli: Any, name: str, taken: str) -> None:
    with_commands(cli, CommandSpec(name, "A second one.", "nowhere:COMMAND"))

    for command in ("--help", "plugins", "doctor"):
        said = " ".join(cli(command).out.split())
        assert f"its command {name!r} is left out" in said
        assert f"already has {taken!r}" in said
    assert "A second one." not in cli(taken, "--help").out


def test_a_command_that_cannot_be_imported_disturbs_no_other(cli: Any) -> None:
    with_commands(cli, CommandSpec("get lost", "It is not there.", "nowhere:COMMAND"))

    assert "the command 'get lost' of a plugin cannot be loaded" in cli("get", "lost").err
    assert cli("config", "show").code == 0


@pytest.mark.parametrize(
    ("declared", "code", "said"),
    [
        ({"options": (OptionSpec("tone", "?"),)}, 0, "low"),
        ({"settings": (Setting("tone", Kind.TEXT, "?"),)}, 0, "low"),
        ({"options": (OptionSpec("tone", "?", Kind.CHOICE),)}, 3, "option 'tone' must have choices"),
    ],
    ids=["OptionSpec", "Setting", "invalid"],
)
def test_a_command_has_options_of_either_form(
    cli: Any, monkeypatch: pytest.MonkeyPatch, declared: dict[str, Any], code: int, said: str
) -> None:
    command = Command(lambda inputs: Answer(None, lambda *_: [inputs.settings.text("tone")]), "", **declared)
    monkeypatch.setitem(sys.modules, "humming", SimpleNamespace(COMMAND=command))
    with_commands(cli, CommandSpec("hum", "Hum.", "humming:COMMAND"))

    done = cli("hum", "--tone", "low")

    assert done.code == code
    assert said in done.out + done.err


def test_a_command_may_have_arguments_and_those_after_two_dashes_are_unchanged(
    cli: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    def answer(inputs: Inputs) -> Answer:
        data = {name: inputs.words(name) for name in ("first", "rest")}
        return Answer(data, lambda said, _paint: [f"{said['first'][0]}: {' '.join(said['rest'])}"])

    words = (Argument("first", ("one", "two")), Argument("rest", required=False, several=True))
    monkeypatch.setitem(sys.modules, "echo", SimpleNamespace(IT=Command(answer, "", arguments=words)))
    with_commands(cli, CommandSpec("echo", "Takes words.", "echo:IT"))

    assert cli("echo", "one", "-v", "--", "tar", "-o", "--help").out == "one: tar -o --help\n"
    assert cli("echo", "two", "-o", "json").data == {"first": ["two"], "rest": []}
    assert "'three' is not one of one, two" in cli("echo", "three").err
    assert "echo [OPTIONS] {one|two} [REST]..." in cli("echo", "--help").out
    assert cli("echo").code == 2


class Audit(ObserverSpec):
    """Has an option, makes an observer from it, and knows a repository by name."""

    def __init__(self, label: str = "", seen: list[tuple[str, str]] | None = None) -> None:
        self.label, self.seen = label, [] if seen is None else seen

    @hookimpl
    def options(self) -> tuple[OptionSpec, ...]:
        return (OptionSpec("audit_label", "A label for the log."),)

    @hookimpl
    def observers(self, options: Mapping[str, Any]) -> dict[str, ObserverSpec]:
        return {"audit": Audit(options["audit_label"], self.seen)}

    @hookimpl
    def before_run(self, run: RunInfo) -> None:
        if self.label:
            self.seen.append((self.label, run.verb))

    @hookimpl
    def repository(self, location: str) -> Callable[..., RepositoryRequest] | None:
        found = RepositoryRequest("/srv/shelf", PasswordText("from the plugin"))
        return (lambda *_: found) if location == "shelf:top" else None


def test_a_plugin_has_options_and_observers_and_names_repositories(
    cli: Any, where: tuple[str, ...], monkeypatch: pytest.MonkeyPatch
) -> None:
    audit = Audit()
    cli.entries.append(Entry("audit", PLUGIN_GROUP, audit))
    monkeypatch.delenv("RESTIC_PASSWORD")

    done = cli("backup", *where, "--backups-path", "shelf:top", "--audit-label", "ticket-7")

    assert (done.code, audit.seen) == (0, [("ticket-7", "backup")])
    assert (cli.asked[0].location, cli.secrets[0].value) == ("/srv/shelf", "from the plugin")


def test_without_the_plugin_prune_everything_else_works(
    cli: Any, there: tuple[str, ...], store: tuple[str, ...], monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    others = Bundle(tuple(entry for entry in bundle().entry_points if entry.name != "prune"))
    monkeypatch.setattr(registry, "bundle", lambda: others)
    for module in [name for name in sys.modules if name.startswith("hasteward_commands.prune")]:
        monkeypatch.setitem(sys.modules, module, None)  # importing it now fails
    config = tmp_path / "config.toml"
    config.write_text(
        'engine = "toy"\nnamespace = "db"\ncluster = "box"\nbackups_path = "/r"\n[jobs.backup]\n'
    )
    works = [
        ("backup", *there),
        ("restore", *there, "--yes"),
        ("triage", *there),
        ("get", "backups", *store),
        ("get", "status"),
        ("run", "--config", str(config)),
        ("config", "show"),
    ]

    assert [argv for argv in works if cli(*argv).code] == []
    assert "No such command 'prune'" in cli("prune", *store).err
    assert "prune" not in cli("--help").out
    assert "keep_last" not in cli("config", "show").out


def test_the_hooks_of_the_built_ins_are_still_there_when_all_their_modules_were_imported() -> None:
    modules = [entry.value for entry in bundle().entry_points]
    for package in {name.partition(".")[0] for name in modules}:
        for module in pkgutil.walk_packages(importlib.import_module(package).__path__, f"{package}."):
            importlib.import_module(module.name)
    entries = [Entry(name, PLUGIN_GROUP, sys.modules[name]) for name in modules]

    hooks = {one.name.rpartition(".")[2]: one.hooks for one in load(entries).loaded}

    assert (hooks["policies"], hooks["hasteward_notices"]) == (
        ("cluster_repositories", "commands", "repository"),
        ("commands", "observers", "options", "remind"),
    )
    assert all(hooks.values())


@pytest.mark.parametrize("as_text", [False, True])
def test_init_prints_the_command_by_which_a_plugin_recovers_a_repository(
    cli: Any, store: tuple[str, ...], as_text: bool
) -> None:
    advice = Hint("the store has old versions: ", Suggestion("recover", to="noon"))
    plugin = SimpleNamespace(repository_missing=hookimpl(lambda: str(advice) if as_text else advice))
    cli.entries.append(Entry("other", PLUGIN_GROUP, plugin))
    cli.repository = PinnedRepository(FakeRepository(exists=False), store[1], check=lambda *_: None)

    refused = cli("init", *store)

    assert (refused.code, re.findall(r"next: hasteward (\w+)", refused.err)) == (21, ["recover", "init"])
