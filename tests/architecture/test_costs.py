"""The suite's budget, and the rules that place a test by its cost."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import costs
import pytest
from costs import ALWAYS, QUICK, UNPLACED, WEEKLY, Cost
from parts import Part
from record_costs import measured_costs, must_be_updated
from stopwatch import Case


def test_every_part_of_the_suite_is_within_its_budget() -> None:
    advice = "make tests cheaper or lower CHEAP_SECONDS in tests/support/costs.py, and run `make costs`"

    assert costs.over_budget(costs.read().values()) == {}, advice


@pytest.mark.always
@pytest.mark.full_setup
@pytest.mark.skipif("config.option.stopwatch", reason="the costs are being updated")
def test_every_dear_test_is_recorded_in_the_part_that_its_cost_and_marks_demand(root: Path) -> None:
    argv = [sys.executable, "tests/support/record_costs.py", "--check"]

    check = subprocess.run(argv, cwd=root, capture_output=True, text=True, check=False)

    assert check.returncode == 0, check.stdout + check.stderr


@pytest.mark.parametrize("line", ["<<<<<<< HEAD", "a.py::test\talway\t1\t0", "a.py::test\t2\t1"])
def test_a_damaged_line_of_the_costs_is_named(tmp_path: Path, line: str) -> None:
    file = tmp_path / "costs.tsv"
    file.write_text(f"# columns\n\nb.py::test\tquick\t0.1\t0\n{line}\n")

    with pytest.raises(ValueError, match="line 4 of"):
        costs.read(file)


def test_only_dear_tests_need_a_row_and_only_theirs_must_go_with_them() -> None:
    rows = [Cost("gone_cheap", QUICK, 0, 0), Cost("gone_dear", "1", 60, 0), Cost("now_short", WEEKLY)]
    rows.append(Cost("now_long", QUICK, 0, 0))
    marks = {"cheap": set(), "long": {"long", "servers"}, "dear": {"servers"}, "now_short": set()}
    marks["now_long"] = {"long"}
    updated = [Cost("long", WEEKLY), Cost("now_long", WEEKLY)]

    outdated = must_be_updated({cost.test: cost for cost in rows}, updated, marks)

    assert outdated == {"dear", "gone_dear", "now_long", "now_short"}


def test_a_test_without_a_row_runs_with_the_cheap_tests_that_import_its_file() -> None:
    rows = [Cost("cheap.py::old", QUICK), Cost("cheap.py::dear", "1"), Cost("dear.py::old", "1")]
    part = Part(QUICK, {cost.test: cost for cost in rows})

    parts = [part.part_of_new(f"{file}::new") for file in ("cheap.py", "new.py", "dear.py")]

    assert parts == [QUICK, QUICK, ALWAYS]


def test_the_rising_number_comes_round_to_every_shard() -> None:
    recorded = {name: Cost(name, name) for name in ("1", "2", "3", QUICK)}

    assert [Part(str(number), recorded).name for number in range(1, 8)] == list("1231231")


@pytest.mark.parametrize(
    ("seconds", "fixture_seconds", "marks", "part"),
    [
        (0.01, 0, set(), QUICK),
        (costs.CHEAP_SECONDS[ALWAYS][0], 0, set(), ALWAYS),
        (60, 0, set(), "1"),
        (0.01, 60, set(), "1"),
        (None, None, set(), "1"),
        (0.01, 0, {"full_setup"}, ALWAYS),
        (0.01, 0, {"skipif"}, ALWAYS),
        (60, 0, {"smoke"}, QUICK),
        (60, 0, {"always"}, ALWAYS),
        (0.01, 0, {"long", "smoke"}, WEEKLY),
    ],
)
def test_cost_and_marks_decide_the_part(
    seconds: float | None, fixture_seconds: float | None, marks: set[str], part: str
) -> None:
    new = Cost("a.py::test", UNPLACED, seconds, fixture_seconds)

    assert costs.place([new], {new.test: marks}) == [Cost(new.test, part, seconds, fixture_seconds)]


def parts_after_placing(*tests: tuple[str, float]) -> list[str]:
    """Each test is given by its part and its minutes, and has a file of its own."""
    before = [Cost(f"{index}.py::test", part, minutes * 60, 0) for index, (part, minutes) in enumerate(tests)]
    after = {cost.test: cost.part for cost in costs.place(before, {cost.test: set() for cost in before})}
    return [after[cost.test] for cost in before]


def test_old_tests_keep_their_shards_and_a_new_one_joins_the_cheapest() -> None:
    assert parts_after_placing(("1", 9), ("1", 0), ("2", 1), ("3", 5), (UNPLACED, 1)) == list("11232")


def test_there_is_one_more_shard_when_all_are_full() -> None:
    assert parts_after_placing(*[("1", 14)] * 4, (UNPLACED, 1)) == list("11112")


def test_a_shard_over_its_budget_gives_up_its_dearest_test() -> None:
    assert parts_after_placing(("1", 13), *[("1", 12)] * 4, ("2", 1)) == list("211112")


def test_one_file_can_exceed_the_budget_while_other_workers_are_idle() -> None:
    tests = [Cost("a.py::test_first", "1", 480, 0), Cost("a.py::test_second", "1", 480, 0)]

    assert costs.over_budget(tests) == {"1": 16}


def test_cases_share_the_cost_of_their_server_and_a_partial_run_records_nothing() -> None:
    run = [
        Case("whole[1]", 1, ["server"], {"server": 30}),
        Case("whole[2]", 2, ["server"]),
        Case("failing", 1, ["server"], outcome="failed"),
        Case("partial[1]", 1, ["server"], {"server": 10}),
        Case("skipped", outcome="skipped"),
    ]
    expected = {name: {name} for name in ("failing", "skipped")}
    expected |= {name: {f"{name}[1]", f"{name}[2]"} for name in ("whole", "partial")}

    assert list(measured_costs(run, expected)) == [Cost("whole", UNPLACED, 23, 40), Cost("skipped")]
