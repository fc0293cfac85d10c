from __future__ import annotations

import re
import shlex
import subprocess
import sys
from typing import Any

import pytest
from command_lines import BY_NAME, CATALOG, COMMANDS

from hasteward.cli.catalog import installed
from hasteward.cli.parsing import help_text, parser

pytestmark = pytest.mark.no_cover

#: the README's table of global flags: flag, short form, variable
README = {
    "--engine": ("-e", "HASTEWARD_ENGINE"),
    "--cluster": ("-c", "HASTEWARD_CLUSTER"),
    "--namespace": ("-n", "HASTEWARD_NAMESPACE"),
    "--backups-path": ("", "HASTEWARD_BACKUPS_PATH"),
    "--restic-password": ("", "RESTIC_PASSWORD"),
    "--instance": ("-i", "HASTEWARD_INSTANCE"),
    "--force": ("-f", "HASTEWARD_FORCE"),
    "--method": ("-m", "HASTEWARD_BACKUP_METHOD"),
    "--snapshot": ("", "HASTEWARD_SNAPSHOT"),
    "--heal-timeout": ("", "HASTEWARD_HEAL_TIMEOUT"),
    "--delete-timeout": ("", "HASTEWARD_DELETE_TIMEOUT"),
    "--no-escrow": ("", "HASTEWARD_NO_ESCROW"),
    "--verbose": ("-v", "HASTEWARD_VERBOSE"),
}
EVERYWHERE = {"--verbose"}
CLUSTER = EVERYWHERE | {
    "--engine",
    "--cluster",
    "--namespace",
    "--instance",
    "--force",
    "--heal-timeout",
    "--delete-timeout",
}
STORE = {"--backups-path", "--restic-password"}
FLAGS = {
    "triage": CLUSTER,
    "backup": CLUSTER | STORE | {"--method"},
    "restore": CLUSTER | STORE | {"--method", "--snapshot"},
    "repair": CLUSTER | STORE | {"--no-escrow"},
    "undo": CLUSTER,
    "export": CLUSTER | STORE | {"--snapshot"},
    "get backups": EVERYWHERE | STORE | {"--engine", "--cluster", "--namespace"},
    "get status": EVERYWHERE | {"--engine", "--namespace"},
    "init": EVERYWHERE | STORE,
    "doctor": EVERYWHERE | STORE | {"--namespace"},
    "engines": EVERYWHERE,
    "config show": set(README),
    "completion": EVERYWHERE,
    "version": EVERYWHERE,
}
FURTHER = {
    "repair": ("--dry-run", "--deep", "--discard-branch", "--yes"),
    "undo": ("[RUN]", "--dry-run"),
    "triage": ("--deep", "--dry-run", "--kubeconfig", "--context", "--output"),
    "backup": ("--dry-run", "--kubeconfig", "--context", "--require-mount", "--stall-timeout"),
    "restore": ("--yes", "-y", "--database", "--keep-old", "--no-keep-old", "--restic-password-file"),
    "export": ("-o", "--file"),
    "get backups": ("-t", "--type", "-A", "--all-namespaces"),
    "init": ("--require-mount",),
}

PROBE = """
import sys
from hasteward.cli.main import main
code = main(sys.argv[1:])
heavy = {"pydantic", "rich", "kubernetes", "websocket", "yaml", "hasteward.pipelines", "hasteward.app.run"}
bundled = sys.modules.get("hasteward.plugins.bundled")
others = set(sys.modules) - {entry.value for entry in (bundled.bundle().entry_points if bundled else ())}
projects = tuple(f"hasteward_{name}." for name in ("commands", "operator", "hosts", "s3", "notices"))
inside = [name.removeprefix("hasteward_commands.") for name in others if name.startswith(projects)]
verbs = {name.partition(".")[0].removeprefix("hasteward_") for name in inside if "." in name}
print("LOADED", code, sorted(heavy & set(sys.modules)), file=sys.stderr)
print("VERBS", *sorted(verbs), file=sys.stderr)
"""


@pytest.mark.parametrize("command", COMMANDS)
def test_help_lists_every_flag_of_the_readme_with_its_variable(command: str, cli: Any) -> None:
    done = cli(*command.split(), "--help-all")

    assert done.code == 0
    assert done.err == ""
    words = " ".join(done.out.split())
    for flag in FLAGS.get(command, EVERYWHERE):
        short, variable = README[flag]
        assert f"{short}, {flag}" in words if short else flag in words
        assert variable in words
    for flag in FURTHER.get(command, ()):
        assert flag in words


@pytest.mark.parametrize("command", COMMANDS)
def test_every_option_comes_from_the_table(command: str, cli: Any) -> None:
    out = " ".join(cli(*command.split(), "--help-all").out.split())

    for setting in CATALOG.settings_of(command):
        assert (setting.flag in out) or not setting.has_flag
        assert all((name in out) is setting.has_flag for name in setting.env)


def short_help(command: str, capsys: pytest.CaptureFixture[str]) -> str:
    """Return the ``--help`` of a command with all installed plugins."""
    parser.parse([*command.split(), "--help"], installed().plugins)
    return capsys.readouterr().out


def explained_flags(page: str) -> set[str]:
    return set(re.findall(r"^  (?:-\w, )?(--[a-z0-9-]+)", page, re.MULTILINE))


@pytest.mark.parametrize("command", installed().commands())
def test_short_help_names_every_flag_and_has_examples_that_parse(
    command: str, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setenv("COLUMNS", "80")
    page = short_help(command, capsys)
    flags = {
        setting.name: setting.flag for setting in installed().settings_of(command) if not setting.internal
    }
    examples = page.partition("Examples:\n")[2].partition("\n\n")[0].splitlines()

    assert page.endswith(f"hasteward {command} --help-all\n")
    assert [flag for flag in flags.values() if flag not in page] == []
    assert {flags[name] for name in installed()[command].essential} <= explained_flags(page)
    parsed = [parser.parse(shlex.split(example)[1:], installed().plugins) for example in examples]
    assert {invocation.command for invocation in parsed} == {command}


def test_own_options_come_first_and_shared_ones_last_and_briefly(cli: Any) -> None:
    out = cli("prune", "--help").out

    assert out.index("--keep-daily") < out.index("Examples:") < out.index("--restic-password-file")
    assert "RESTIC_PASSWORD_FILE" not in out


@pytest.mark.parametrize(
    ("command", "statuses"),
    [
        ("triage", [0, 1, 2, 3, 4, 20, 21, 130]),
        ("backup", [0, 1, 2, 3, 4, 5, 10, 11, 12, 21, 22, 130]),
        ("restore", [0, 1, 2, 3, 4, 5, 10, 12, 21, 22, 130]),
        ("repair", [0, 1, 2, 3, 4, 10, 11, 12, 20, 21, 22, 130]),
        ("undo", [0, 1, 2, 3, 4, 5, 21, 130]),
        ("export", [0, 1, 2, 3, 4, 10, 12, 21, 22, 130]),
        ("get backups", [0, 1, 2, 3, 4, 10, 12, 21, 130]),
        ("get status", [0, 1, 2, 3, 4, 5, 20, 130]),
        ("init", [0, 1, 2, 3, 4, 12, 21, 130]),
    ],
)
def test_help_lists_the_exit_statuses_of_a_command(command: str, statuses: list[int], cli: Any) -> None:
    text = " ".join(cli(*command.split(), "--help-all").out.partition("Exit status: ")[2].split())

    assert [int(part.split()[0]) for part in text.split("; ")] == statuses


@pytest.mark.parametrize(
    ("command", "needed", "rare"),
    [
        ("backup", {"--cluster", "--engine", "--via", "--db-type"}, "--usual-size"),
        ("triage", {"--cluster", "--deep"}, "--db-type"),
        ("repair", {"--promote", "--dry-run"}, "--heal-timeout"),
        ("undo", {"--cluster"}, "--object"),
        ("serve", {"--local", "--namespace"}, "--job-label"),
        # these two declare no essential options
        ("copy", {"--cluster", "--backups-path", "--to"}, "--kubeconfig"),
        ("vmrestore", {"--cluster", "--vm-into"}, "--backups-path"),
    ],
)
def test_help_explains_the_options_that_people_need(
    command: str, needed: set[str], rare: str, capsys: pytest.CaptureFixture[str]
) -> None:
    explained = explained_flags(short_help(command, capsys))

    assert needed <= explained
    assert rare not in explained


def test_defaults_are_shown() -> None:
    assert BY_NAME["heal_timeout"].default == 600
    assert BY_NAME["delete_timeout"].default == 300
    assert BY_NAME["stall_timeout"].default == 300
    assert BY_NAME["snapshot"].default == "latest"
    assert BY_NAME["method"].default == "dump"


def listed_commands(page: str) -> list[str]:
    return re.findall(r"^  (?!hasteward)([a-z][a-z-]*(?: [a-z]+)?)  ", page, re.MULTILINE)


def test_root_help_begins_with_how_to_start_and_ends_with_other_plugins(cli: Any) -> None:
    done = cli("--help")

    assert done.code == 0
    steps = re.findall(r"^  hasteward (.*?) +#", done.out.partition("Get started:")[0], re.MULTILINE)
    asked = [parser.parse(step.split(), CATALOG.plugins) for step in steps]
    assert [step.command for step in asked] == ["config init", "timer install", "get status"]
    listed = listed_commands(done.out)
    everything = [*({*CATALOG.specs(), "extra"} - {"worker"}), "restore"]
    assert (listed[0], sorted(listed)) == ("config init", sorted(everything))
    assert listed_commands(done.out.partition("When something is wrong:")[2])[:2] == ["restore", "diff"]
    assert re.search(r"Other commands:\n  extra +Something more.\n\n", done.out)


def test_each_of_our_commands_is_in_a_section_for_people() -> None:
    specs = installed().specs().values()

    assert [spec.name for spec in specs if spec.section not in help_text.SECTIONS] == ["worker"]


@pytest.mark.parametrize("argv", [("--help-all",), ("--config", "file", "--help-all"), ("--help-all", "get")])
def test_help_all_also_lists_the_internal_commands(argv: tuple[str, ...], cli: Any) -> None:
    assert set(listed_commands(cli(*argv).out)) == {*CATALOG.specs(), "extra"}


@pytest.mark.parametrize("command", ["backup", "restore", "undo", "config show"])
def test_only_help_all_shows_the_flags_that_the_operator_passes(command: str, cli: Any) -> None:
    settings = CATALOG.settings_of(command)
    flags = {setting.flag for setting in settings if setting.help.startswith("Set by the operator")}

    assert flags
    assert flags.isdisjoint(cli(*command.split(), "--help").out.split())
    assert flags <= set(cli(*command.split(), "--help-all").out.split())


@pytest.mark.parametrize("argv", [(), ("-h",), ("get",), ("get", "-h"), ("config",)])
def test_a_group_alone_shows_its_help(argv: tuple[str, ...], cli: Any) -> None:
    done = cli(*argv)

    assert done.code == 0
    assert re.search(r"^  (get backups|config show)  ", done.out, re.MULTILINE)
    assert done.err == ""


@pytest.mark.parametrize(
    ("argv", "own"),
    [
        (["--help"], set()),
        (["backup", "--help"], {"backup"}),
        (["get", "backups", "--help"], {"backups"}),
        (["restore", "--help"], {"restore", "backup"}),
        (["doctor", "--help"], {"doctor"}),
    ],
)
def test_help_loads_nothing_heavy_and_no_other_verb(argv: list[str], own: set[str]) -> None:
    done = subprocess.run(
        [sys.executable, "-c", PROBE, *argv], capture_output=True, text=True, check=False, timeout=30
    )

    assert "LOADED 0 []" in done.stderr
    loaded = next(line for line in done.stderr.splitlines() if line.startswith("VERBS")).split()[1:]
    assert set(loaded) == own


def test_version_does_not_import_typer() -> None:
    script = PROBE.replace("heavy = {", 'heavy = {"typer", "pluggy", ')
    done = subprocess.run(
        [sys.executable, "-c", script, "--version"], capture_output=True, text=True, check=False, timeout=30
    )

    assert "LOADED 0 []" in done.stderr
    assert done.stdout.startswith("hasteward ")
