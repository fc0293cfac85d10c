"""The walker itself, with a program in hasteward's place whose advice is written down."""

from __future__ import annotations

import contextlib
import json
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from way_out import every_way_out, way_out

from hasteward_lab.conformance.commandline import Hasteward
from hasteward_lab.walker import Advice, DeadEnd, Patient, Walk, advice_in, every_choice

pytestmark = pytest.mark.long

CHOICES = """\
critical only you can decide [repair-choice]
  hint: either keep a, which gives up b
  next: echo a > state
  hint: or keep b, which gives up a
  next: echo b > state
"""


class Scripted(Hasteward):
    """The cluster's state is a word in a file; every word but "broken" is healthy."""

    def __call__(self, *argv: str, **_: str) -> subprocess.CompletedProcess[str]:
        state = (self.folder / "state").read_text().strip()
        data = {
            "healthy": state != "broken",
            "authority": state,
            "members": [],
            "diagnoses": [],
            "backups": [],
        }
        return subprocess.CompletedProcess(argv, 0, json.dumps({"data": data}), "")


@contextlib.contextmanager
def patient(folder: Path, advice: str, **more: Any) -> Iterator[Patient]:
    (folder / "state").write_text("broken")
    (folder / "advice").write_text(advice)
    known = {"acknowledged": {"row"}, "held": lambda: {"one": {"row"}}, "captured": lambda _: set()}
    yield Patient(Scripted(folder, {"PATH": "/usr/bin:/bin"}), (), patience=0, **known | more)


@pytest.fixture(autouse=True)
def _triage_prints_the_advice(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    program = tmp_path / "bin" / "hasteward"
    program.parent.mkdir()
    program.write_text("#!/bin/sh\ncat advice; exit 20\n")
    program.chmod(0o755)
    monkeypatch.setattr("sys.executable", str(program.with_name("python")))


def test_it_reads_the_first_finding_that_acts_and_passes_over_looks() -> None:
    text = "a\n  next: kubectl logs p\nb\n  next: kubectl patch x\n  hint: then\n  next: y\nc\n  next: z\n"

    assert advice_in(text) == Advice(("kubectl patch x", "y"))


def test_it_takes_each_choice_once(tmp_path: Path) -> None:
    walks = every_choice(lambda: patient(tmp_path, CHOICES))

    assert [walk.commands for walk in walks] == [["echo a > state"], ["echo b > state"]]


@pytest.mark.parametrize(
    ("advice", "more", "said"),
    [
        ("next: hasteward triage --deep", {}, "the same state leads to the same command again"),
        ("next: kubectl describe pod p", {}, "nothing says what to do"),
        ("next: exit 3", {}, "it does not run as printed: exit 3"),
        ("".join(f"next: true {n}\n" for n in range(6)), {}, "not healthy after 5 commands"),
        ("next: echo a > state", {"acknowledged": {"row", "more"}}, "although nobody gave them up"),
        ("next: echo a --force > state", {"acknowledged": {"row", "more"}}, "in no capture"),
        ("next: echo a > state", {"held": lambda: {"one": {"row"}, "two": None}}, "the members differ"),
    ],
)
def test_it_finds_a_dead_end(advice: str, more: dict[str, Any], said: str, tmp_path: Path) -> None:
    with patient(tmp_path, advice, **more) as sick, pytest.raises(DeadEnd, match=said):
        Walk(sick).run()


def test_a_way_out_stops_at_a_decision_or_takes_each_choice(tmp_path: Path) -> None:
    with patient(tmp_path, CHOICES) as sick:
        way = way_out(sick)

    assert not way.commands
    assert list(way.decision) == ["echo a > state", "echo b > state"]
    ways = every_way_out(lambda: patient(tmp_path, CHOICES))
    assert [way.commands for way in ways] == [["echo a > state"], ["echo b > state"]]


@pytest.mark.parametrize(
    ("advice", "said"),
    [
        ("next: exit 21", "it is advised, but refused"),
        ("next: hasteward repair -i 1 --force", "nothing says what this choice gives up"),
        (CHOICES.replace(", which gives up a", ""), "nothing says what this choice gives up: echo b"),
    ],
)
def test_a_way_out_has_no_refusal_and_no_unnamed_loss(advice: str, said: str, tmp_path: Path) -> None:
    with patient(tmp_path, advice) as sick, pytest.raises(DeadEnd, match=said):
        way_out(sick)
