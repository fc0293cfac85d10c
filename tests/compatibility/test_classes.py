"""The classes of a release are found where they were, and keep their names between a claim's Job and us."""

from __future__ import annotations

import importlib
from pathlib import Path
from pkgutil import resolve_name

import pytest

from hasteward.deprecated import released_name

GONE = {
    # parts of the command line that `Inputs` has replaced before 4866807c
    "hasteward.cli.jobs:JobSession",
    "hasteward.cli.requests:Requests",
    # private classes with which 9a6f843c related backups and saved logs; no request or result held them
    "hasteward.domain.snapshots.branch:BranchMatch",
    "hasteward.pipelines.recover.saved_logs:ChainChoice",
    "hasteward.pipelines.recover.saved_logs:EarlierLogs",
}


def classes(release: str) -> list[str]:
    rows = map(str.split, (Path(__file__).parent / release / "classes.txt").read_text().splitlines())
    return [f"{module}:{name}" for module, *names in rows for name in names]


@pytest.mark.parametrize("release", ["c8f2157f", "985aa077", "a798272d", "9a6f843c"])
def test_the_classes_import_from_their_modules(release: str) -> None:
    assert all(isinstance(resolve_name(name), type) for name in set(classes(release)) - GONE)


def test_the_classes_of_4866807c_are_read_and_sent_under_their_names() -> None:
    sent = {name: released_name(resolve_name(name)) for name in classes("4866807c")}

    assert {name: now for name, now in sent.items() if name != now} == {}


@pytest.mark.parametrize(
    ("name", "more"), [("promise:Breach", {}), ("verdict:Reason", {"summary": "", "next": ""})]
)
def test_a_reason_still_has_the_fields_promise_and_obstacle(name: str, more: dict[str, str]) -> None:
    create = resolve_name(f"hasteward.scheduling.{name}")

    reason = create(promise="backup", repository="", since=None, obstacle="task.slow", text="", **more)

    assert (reason.promise, reason.obstacle) == (reason.about, reason.code) == ("backup", "task.slow")


def test_a_package_that_has_moved_has_its_names_and_the_same_modules() -> None:
    old, new = "hasteward.builtin.jobs", "hasteward.builtin.hosts.jobs"

    assert resolve_name(f"{old}:commands") is resolve_name(f"{new}:commands")
    assert importlib.import_module(f"{old}.results") is importlib.import_module(f"{new}.results")
