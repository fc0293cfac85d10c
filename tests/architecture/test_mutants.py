"""Would the tests notice? Each small change to the pure modules of core, to the streams, and to the code that
decides whose data is newest must fail one of them.

The few that no test can notice are listed in surviving_mutants.txt, each with the reason why it changes
nothing that anybody could see. A new survivor fails this test, and so does one that is listed and gone.

The rest of the engines' `analyse` and `plan` has thousands of mutants and slower tests, so it is sampled.

Each module is a test case: ``pytest tests/architecture/test_mutants.py -k snapshots.gaps``.
"""

from __future__ import annotations

from fnmatch import fnmatch
from pathlib import Path

import pytest
from contracts import CORE, ENGINES, ROOT, files_of

from tests.architecture.support.mutation import (
    in_source,
    module_name,
    surviving_mutants,
    try_mutants,
    workshop,
)
from tests.architecture.support.survivors import (
    LIST,
    Mutant,
    as_text,
    functions_in,
    listed_entries,
    new_entry,
    parse_entries,
)

pytestmark = pytest.mark.timeout(3000)

#: files without a function have no mutants
MUTATED_CORE = [file for file in CORE if "def " in file.read_text(encoding="utf-8")]
RECOVERY = [
    "core/domain/recovery",
    "core/pipelines/snapshots",
    "plugins/hosts/first_config/test_live_losses.py",
    "plugins/pitr/domain",
    "plugins/pitr/logs/test_breaks.py",
    "plugins/pitr/logs/test_recovering.py",
]
DOMAIN = [
    "core/domain",
    "plugins/commands/test_removals.py",
    "plugins/kit/domain",
    "plugins/kubernetes/domain",
    "plugins/pitr/domain",
    "plugins/restic/test_free_space.py",
    "plugins/via/test_prefix_faults.py",
]
#: The tests of these modules, below tests. Those of any other module PATH/NAME.py are PATH/test_NAME.py.
TESTS = {
    "hasteward.domain.backups.history": [*DOMAIN, "plugins/commands/fleet/test_rules.py"],
    "hasteward.domain.backups.loss*": ["core/pipelines/backup"],
    "hasteward.domain.backups.expected_losses": ["core/pipelines/backup"],
    "hasteward.domain.backups.queues": ["core/pipelines/backup/test_queues.py"],
    "hasteward.domain.backups.successors": ["core/pipelines/backup"],
    "hasteward.domain.recovery.*": RECOVERY,
    "hasteward_pitr.domain.*": RECOVERY,
    "hasteward_hosts.first_config.live_losses": RECOVERY,
    "hasteward.domain.snapshots.lost_data": ["core/pipelines/backup"],
    "hasteward.domain.snapshots.pins": [*DOMAIN, "core/pipelines/backup/test_recurring_losses.py"],
    "hasteward.domain.*": DOMAIN,
    "hasteward_k*.domain.*": DOMAIN,
    "hasteward.streams.proof": [
        "core/streams/test_proof.py",
        "plugins/kit/streams/test_parts.py",
        "plugins/kit/streams/test_appendix.py",
    ],
    "hasteward_kit.streams.wrapper": ["plugins/kit/streams/test_argv.py"],
    "hasteward_commands.prune.*": [
        "plugins/commands/prune/test_rules.py",
        "plugins/commands/prune/test_histories.py",
        "plugins/commands/prune/test_spared.py",
        "plugins/commands/prune/test_saved_retention.py",
        "plugins/commands/prune/test_log_rules.py",
        "plugins/commands/test_holds.py",
    ],
    "hasteward_commands.holds": ["plugins/commands/test_holds.py", "plugins/commands/copy/test_records.py"],
    "hasteward_commands.copy.rules": [
        "plugins/commands/copy/test_rules.py",
        "plugins/commands/copy/test_records.py",
    ],
    "hasteward_commands.fleet.rules": [
        "plugins/commands/fleet/test_rules.py",
        "plugins/commands/fleet/test_facts.py",
    ],
    "hasteward_operator.policies.scheduled_tasks": [
        "plugins/monitoring/scheduling/test_promise.py",
        "plugins/operator/policies/test_rules.py",
    ],
    "hasteward_monitoring.scheduling.attention": [
        "plugins/monitoring/scheduling/test_attention.py",
        "plugins/monitoring/scheduling/test_attention_reasons.py",
    ],
}
#: The modules of `analyse` that decide whose data is newest. Their tests are in tests/engines/ENGINE/analyse.
NEWEST = {
    "cnpg": "authority promotion",
    "galera": "authority bootstrap components fence_release gtids hazard last_stop outage standing",
    "vault": "analysis leadership survival",
}
#: The tenth mutant of every function. It is the same in each run, so no run fails by chance.
SAMPLE = "*__mutmut_10"
#: the share of that sample that may survive; lower it as tests are added
TOLERATED = 0.3


def selected_tests(file: Path) -> list[str]:
    """Return the paths of the tests that must notice the mutants of a module of core."""
    for pattern, paths in TESTS.items():
        if fnmatch(module_name(file), pattern):
            return [f"tests/{path}" for path in paths]
    project = str(file.relative_to(ROOT)).partition("/src/")[0]
    return [str(Path("tests", project, *in_source(file).parent.parts[1:], f"test_{file.name}"))]


def assert_only_listed_mutants_survive(folder: Path, file: Path) -> None:
    survivors = surviving_mutants(folder, file)
    listed = [entry for entry in listed_entries() if entry.module == module_name(file)]

    new = [new_entry(mutant) for mutant in survivors if not any(entry.describes(mutant) for entry in listed)]
    gone = [entry for entry in listed if not any(entry.describes(mutant) for mutant in survivors)]
    report = ""
    if new:
        report += f"\nWrite a test for each, or add it to {LIST.name} with a reason:\n\n{as_text(new)}"
    if gone:
        report += f"\nRemove from {LIST.name}:\n\n{as_text(gone)}"
    if report:
        pytest.fail(report, pytrace=False)


def deciding(engine: str) -> list[Path]:
    return files_of(*(f"hasteward_{engine}.analyse.{name}" for name in NEWEST.get(engine, "").split()))


def test_every_pure_module_of_core_has_tests_for_its_mutants() -> None:
    paths = {path for file in MUTATED_CORE for path in selected_tests(file)}

    assert [path for path in paths if not (ROOT / path).exists()] == [], "add the file, or a line to TESTS"


def test_every_listed_mutant_names_text_in_a_function_that_is_mutated() -> None:
    files = MUTATED_CORE + [file for engine in NEWEST for file in deciding(engine)]
    sources = {module_name(file): file.read_text(encoding="utf-8") for file in files}

    outdated = []
    for entry in listed_entries():
        functions = functions_in(sources.get(entry.module, ""))
        if not entry.change.has_one_place_in(functions.get(entry.function, "")):
            outdated.append(entry)

    assert not outdated, f"Correct in {LIST.name}, or remove:\n\n{as_text(outdated)}"


@pytest.mark.parametrize(
    ("before", "after", "change"),
    [
        ("c > 1", "c >= 1", "or c > 1  ->  or c >= 1"),
        ("    c = 2\n", "", "c = 2  ->  (removed)"),
        (
            "2\n    f(a)",
            "2\n    f(None)",
            "c = 2 f(a) return a or b or c > 1  ->  c = 2 f(None) return a or b or c > 1",
        ),
    ],
    ids=["within a line", "a whole line", "a line that occurs twice"],
)
def test_a_printed_entry_describes_its_mutant_after_other_edits(before: str, after: str, change: str) -> None:
    def mutant_of(source: str, replacement: str) -> Mutant:
        mutated = source.replace(before, replacement)
        return Mutant("module", "f", functions_in(source)["f"], functions_in(mutated)["f"])

    source = "def f(a, b):\n    f(a)\n    c = 2\n    f(a)\n    return a or b or c > 1\n"
    edited = source.replace("(a, b):", "(a, b, d):\n    print(d)  # a new line")

    (entry,) = parse_entries(as_text([new_entry(mutant_of(source, after))]))

    assert str(entry.change) == change
    assert entry.describes(mutant_of(edited, after))
    assert not entry.describes(mutant_of(edited, before))


@pytest.mark.long
@pytest.mark.sweep(8)
@pytest.mark.parametrize("file", MUTATED_CORE, ids=module_name)
def test_every_mutant_of_core_is_noticed_or_justified(tmp_path: Path, file: Path) -> None:
    workshop(tmp_path, [file], selected_tests(file))

    assert_only_listed_mutants_survive(tmp_path, file)


@pytest.mark.long
@pytest.mark.sweep(3)
@pytest.mark.parametrize(
    ("engine", "file"),
    [pytest.param(engine, file, id=module_name(file)) for engine in NEWEST for file in deciding(engine)],
)
def test_every_mutant_that_decides_whose_data_is_newest_is_noticed_or_justified(
    tmp_path: Path, engine: str, file: Path
) -> None:
    workshop(tmp_path, [file], [f"tests/engines/{engine}/analyse"])

    assert_only_listed_mutants_survive(tmp_path, file)


@pytest.mark.long
@pytest.mark.sweep(1)
@pytest.mark.parametrize("engine", ENGINES)
def test_most_other_mutants_of_an_engine_are_noticed(tmp_path: Path, engine: str) -> None:
    files = sorted({*ENGINES[engine]} - {*deciding(engine)})
    # the other tests of standalone run restic
    tests = ["files/plan"] if engine == "standalone" else [""]
    workshop(
        tmp_path,
        files,
        [f"tests/engines/{engine}/{name}" for name in tests],
        "not long and not full_setup and not servers",
    )

    outcome = try_mutants(tmp_path, SAMPLE)

    assert len(outcome.survivors) < TOLERATED * outcome.tried, (
        f"`mutmut show NAME` in {tmp_path} prints each of {sorted(outcome.survivors)}"
    )
