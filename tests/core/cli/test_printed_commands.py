"""Every command that is printed after ``next:`` runs as printed."""

from __future__ import annotations

import ast
import functools
import re
import shlex
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest
from command_lines import BY_NAME, CATALOG

from hasteward import Diagnosis, RepairRequest, Severity, Suggestion, kubectl, plugins
from hasteward.cli.catalog import Catalog
from hasteward.cli.parsing import parser
from hasteward.cli.render.hints import hint_lines
from hasteward.cli.suggestions import complete_command
from hasteward.config.resolve import resolve
from hasteward.domain.errors import DependencyError
from hasteward.domain.option import Kind
from hasteward.testing import Killed
from hasteward_lab.conformance.printed_commands import check_printed_commands, fault_of

pytestmark = pytest.mark.no_cover

ROOT = Path(__file__).resolve().parents[3]
GIVEN = {"context": "two words", "kubeconfig": "/k", "backups_path": "/r", "restic_password_file": "/p"}
#: a command with its flags, each of which may have a value
MENTION = re.compile(
    r"hasteward (?P<words>[a-z-]+(?: [a-z]+)?)(?P<flags>(?: <open>| --?[a-z][a-z-]*(?: [^-\s`;,]+)?)+)"
)
TITLE_OF_A_SCHEMA = "hasteward run report"
installed = functools.cache(lambda: plugins.load(plugins.installed_entry_points()))


def complete(command: str) -> str:
    return complete_command(resolve([BY_NAME[name] for name in GIVEN], GIVEN, {}, BY_NAME, {}), command)


def filled(part: ast.expr, before: str, *, of_kubectl: bool) -> str:
    """A plausible value for an expression in an f-string."""
    if isinstance(part, ast.Constant):
        return str(part.value)
    if re.search(r"(?:^|\s)-[\w-]+[ =]$|\S$", before) or of_kubectl or "kubectl" in before:
        return "1"
    return "-e cnpg -c pg -n db" if re.search(r"flags|names", ast.unparse(part)) else "<open>"


def text_of(node: ast.expr, *, of_kubectl: bool = False) -> str:
    parts = node.values if isinstance(node, ast.JoinedStr) else [node]
    return functools.reduce(lambda text, part: text + filled(part, text, of_kubectl=of_kubectl), parts, "")


@functools.cache
def source() -> list[ast.AST]:
    """The nodes of all the source."""
    patterns = ("core/src/**/*.py", "console/src/**/*.py", "plugins/*/src/**/*.py", "engines/*/src/**/*.py")
    files = [file for pattern in patterns for file in ROOT.glob(pattern)]
    texts = (file.read_text(encoding="utf-8") for file in files)
    relevant = (text for text in texts if re.search("hasteward [a-z{]|kubectl|Suggestion", text))
    return [node for text in relevant for node in ast.walk(ast.parse(text))]


@functools.cache
def texts_with_commands() -> set[str]:
    """The texts of the source that mention a command, except the examples of the help."""
    parts = {id(part) for node in source() if isinstance(node, ast.JoinedStr) for part in node.values}
    left_out = parts | {id(node.value) for node in source() if isinstance(node, ast.Expr)}
    examples = (node for node in source() if isinstance(node, ast.keyword) and node.arg == "examples")
    left_out |= {id(node) for keyword in examples for node in ast.walk(keyword)}
    literals = [node for node in source() if isinstance(node, ast.JoinedStr | ast.Constant)]
    texts = {text_of(node) for node in literals if id(node) not in left_out}
    return {text for text in texts if re.search("hasteward |kubectl ", text)} - {TITLE_OF_A_SCHEMA}


def calls(*names: str) -> list[ast.Call]:
    return [node for node in source() if isinstance(node, ast.Call) and ast.unparse(node.func) in names]


def suggestion_of(call: ast.Call) -> Suggestion:
    """The suggestion that a call in the source makes, with plausible values."""
    verb = ast.literal_eval(call.args[0])
    groups = [group for group in call.args[1:] if isinstance(group, ast.Call)]
    keywords = [
        *call.keywords,
        *(word for group in groups if ast.unparse(group.func) == "Flags" for word in group.keywords),
    ]
    switches = {setting.flag for setting in CATALOG.settings_of(verb) if setting.kind is Kind.BOOLEAN}
    settings: dict[str, Any] = {}
    for keyword in filter(lambda keyword: keyword.arg, keywords):
        name = str(keyword.arg)
        if isinstance(keyword.value, ast.Constant):
            settings[name] = keyword.value.value
        elif name in {"arguments", "passed"}:
            settings[name] = ["1"]
        else:
            settings[name] = f"--{name.replace('_', '-')}" in switches or "1"
    return Suggestion(verb, **settings)


@functools.cache
def printed() -> set[str]:
    """The commands in the source, as they would be printed."""
    ours = [call for call in calls("Suggestion") if getattr(call.args[0], "value", None) in CATALOG.specs()]
    unknown = [
        call.args[0].value
        for call in calls("Suggestion")
        if isinstance(call.args[0], ast.Constant) and call not in ours
    ]
    assert set(unknown) <= {""}  # hasteward --help has no verb
    of_kubectl = [kubectl(text_of(call.args[0], of_kubectl=True)) for call in calls("kubectl")]
    return {complete(command) for command in (*map(suggestion_of, ours), *of_kubectl)}


def test_no_sentence_of_the_source_has_a_command_that_would_have_to_be_parsed() -> None:
    lines = (line for text in texts_with_commands() for line in hint_lines(text))

    assert [line for label, line in lines if label == "next"] == [], "use Suggestion or kubectl"


def test_a_command_within_a_sentence_or_with_a_placeholder_has_only_its_own_flags() -> None:
    catalog = Catalog(installed)
    wrong = []
    mentions = [found for text in texts_with_commands() for found in MENTION.finditer(text)]
    for mention in mentions:
        verb = catalog.named_by(mention["words"].split())
        if verb and catalog.find(verb):
            parameters = parser.VerbCommand(verb, catalog).params
            known = {flag for option in parameters for flag in (*option.opts, *option.secondary_opts)}
            flags = set(re.findall(r"(?<= )--?[a-z][a-z-]*", mention["flags"]))
            if flags - (known - {"--yes", "-y"}) - {"--help"}:
                wrong.append(mention[0])

    assert wrong == []
    assert len(mentions) > 20


@pytest.mark.parametrize(
    ("line", "fault"),
    [
        ("  next: hasteward restore -c shop --yes", "nobody has seen"),
        ("Undo it: hasteward undo 5f0c -y", "nobody has seen"),
        ("restore: the way back: hasteward restore --snapshots 1", "No such option"),
        ("Get it back: hasteward restore --via", "requires an argument"),
        ("Look at it: hasteward look", "No such command"),
    ],
)
def test_the_helpers_of_all_tests_notice_a_faulty_command(line: str, fault: str) -> None:
    with pytest.raises(AssertionError, match=fault):
        check_printed_commands(f"some output\n{line}\n", installed)


def test_our_commands_are_understood_and_reach_the_same_kubernetes() -> None:
    ours = sorted(line for line in printed() if line.startswith("hasteward "))
    wrong = []
    for line in ours:
        if fault := fault_of(line, installed):
            wrong.append(f"{line}: {fault}")
            continue
        asked = parser.parse(shlex.split(line, comments=True)[1:], installed)
        if isinstance(asked, parser.Invocation):
            lost = {one.name for one in asked.verb.settings if not asked.given.get(one.name)} & set(GIVEN)
            if asked.given.get("backups_path") not in {None, GIVEN["backups_path"]}:
                lost -= {"restic_password_file"}  # it is about another repository
            wrong += [f"{line}: it lacks {lost}"] if lost else []

    assert wrong == []
    assert len(ours) > 20


def test_kubectl_understands_its_commands_and_they_reach_the_same_kubernetes(tmp_path: Path) -> None:
    """With --help, it checks the flags and connects to nothing."""
    program = Path(sys.executable).with_name("kubectl")
    lines = {part for line in printed() if line.startswith("kubectl ") for part in line.split(" && ")}
    own = {tuple(shlex.split(line.partition(" -- ")[0].partition(" | ")[0], comments=True)) for line in lines}
    wrong = [words for words in own if "two words" not in words or "/k" not in words]
    for words in own:
        if words[1] not in {"cnpg", "1"}:  # a plugin, or a verb that is not known here
            argv = [program, *words[1:], "--help"]
            done = subprocess.run(argv, capture_output=True, env={"HOME": str(tmp_path)}, check=False)
            wrong += [(*words, done.stderr.decode())] if done.returncode else []

    assert wrong == []
    assert len(own) > 20


@pytest.mark.parametrize(
    ("command", "expected"),
    [
        ("kubectl exec p -n db -- rm 'a b'", "kubectl exec p -n db FLAGS -- rm 'a b'"),
        (
            "kubectl patch x -p '{\"a\": 1}' && kubectl get x",
            "kubectl patch x -p '{\"a\": 1}' FLAGS && kubectl get x FLAGS",
        ),
        ("kubectl logs p | tail", "kubectl logs p FLAGS | tail"),
    ],
)
def test_kubectl_gets_its_flags_where_its_own_arguments_end(command: str, expected: str) -> None:
    assert complete(command) == expected.replace("FLAGS", "--context 'two words' --kubeconfig /k")


def test_a_command_about_another_repository_does_not_get_the_password_of_this_one() -> None:
    assert "/p" in shlex.split(complete("hasteward init --backups-path /r"))
    assert "/p" not in shlex.split(complete("hasteward init --backups-path /other"))


def following(text: str) -> list[list[str]]:
    return [shlex.split(line)[1:] for line in re.findall(r"^\s*next: (.*)$", text, re.MULTILINE)]


def test_in_a_split_triage_names_the_choice_with_its_price_and_the_command_runs(cli: Any, there: Any) -> None:
    cli.machine.harm("diverged", "box-3")
    partial = "hasteward repair -e toy -c box -n db -i 2 --force"
    cli.toy.diagnoses = (Diagnosis("toy.side", Severity.CRITICAL, "it takes a side", (), partial),)

    shown = cli("triage", *there).out

    assert "hint: overwrite box-3, which gives up the branch of box-3, rows of its own: 1" in shown
    (command,) = following(shown)
    cli.toy.diagnoses = ()
    assert "--yes" not in command, "a pasted command asks before it gives up data"
    asked = cli(*command)
    (confirming,) = following(asked.err)
    assert (asked.code, confirming[-2]) == (21, "--confirm")
    assert "the branch of box-3" in asked.err
    assert cli(*confirming).code == 0


def test_a_repair_that_saves_nothing_needs_no_repository(cli: Any, where: Any) -> None:
    cli.machine.harm("stopped", "box-3")

    done = cli("repair", *where)

    assert done.code == 0
    assert "a repair that saves data first would fail: --backups-path is required" in done.err


@pytest.mark.parametrize("more", [(), ("--dry-run",)])
def test_a_repair_that_saves_first_asks_for_one_before_it_changes_anything(
    cli: Any, where: Any, more: Any
) -> None:
    cli.machine.harm("torn", "box-3")

    done = cli("repair", *where, *more)

    assert (done.code, cli.kubernetes.writes) == (3, [])
    assert "this repair saves data first: --backups-path is required" in done.err


@pytest.mark.parametrize("repository", ["none", "away"])
def test_an_interrupted_repair_is_finished_without_the_repository(
    cli: Any, where: Any, there: Any, repository: str
) -> None:
    world = cli.machine
    world.harm("torn", "box-3")

    def dies(_call: str) -> None:
        if not world.servers.files["box-3"].get("live"):
            raise Killed

    world.on_call = dies
    with pytest.raises(Killed):
        world.repair(world.engine, RepairRequest())
    world.next_run()
    cli.clock = lambda: world.clock  # by this clock the dead run's Lease has expired

    def away(call: str) -> None:
        raise DependencyError(f"the repository does not answer to {call}")

    cli.repository.on_call = away
    (command,) = following(cli("triage", *(where if repository == "none" else there)).out)[:1]

    assert cli(*command).code == 0
    assert not world.unfinished
