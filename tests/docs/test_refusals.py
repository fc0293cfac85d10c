"""Every refusal of the core and of the engines names its evidence, its rule and the next command.

The refusals are found in the code by the generator of `docs/reference/codes.md`.
"""

from __future__ import annotations

import json
import re
import subprocess
import sys
from pathlib import Path

import pytest

from hasteward.cli.render.hints import hint_lines
from hasteward.cli.run import report_early_error
from hasteward.domain.errors import Refused
from hasteward.pipelines.repair.decision import GateRule

pytestmark = pytest.mark.no_cover

ROOT = Path(__file__).parents[2]
PLACEHOLDER = re.compile(r"<[a-z_0-9]+>")
LIST = """
import dataclasses, gc, json, sys
gc.disable()  # the syntax trees stay to the end
sys.path.insert(0, sys.argv[1])
import messages
print(json.dumps([dataclasses.asdict(message) for message in messages.messages()]))
"""


@pytest.fixture(scope="module")
def rows() -> list[dict[str, str]]:
    """Run the generator in a subprocess, because its modules have names that could clash."""
    folder = str(Path(__file__).parents[2] / "tools/manual")
    done = subprocess.run([sys.executable, "-c", LIST, folder], capture_output=True, text=True, check=True)
    refusals = [message for message in json.loads(done.stdout) if message["status"] == Refused.exit_code]
    return [refusal | {"hint": "\n".join(refusal["hints"])} for refusal in refusals]


def words(text: str) -> str:
    """The literal text of a message, without its placeholders."""
    return PLACEHOLDER.sub("", text).strip(" /;,.:-")


def test_every_refusal_names_evidence_rule_and_next_command(rows: list[dict[str, str]]) -> None:
    """A message or hint that is only a placeholder has been worded by other code."""
    wanting = [
        row["place"]
        for row in rows
        if "." not in row["code"] or 0 < len(words(row["text"])) < 15 or not row["hint"]
    ]

    assert wanting == []
    assert len(rows) > 150


def test_every_gate_and_every_distribution_is_in_the_table(rows: list[dict[str, str]]) -> None:
    gates = {row["code"].removeprefix("gate.") for row in rows if row["code"].startswith("gate.")}

    # To name an unknown member is invalid input rather than a refusal.
    assert set(GateRule) - gates == {GateRule.UNKNOWN_MEMBER}
    engines = {path.parent.name for path in ROOT.glob("engines/*/pyproject.toml")}
    assert {row["distribution"] for row in rows} == {"core", *engines}


def test_every_refusal_reads_the_same_for_people_and_for_machines(
    rows: list[dict[str, str]], capsys: pytest.CaptureFixture[str]
) -> None:
    for row in rows:
        refusal = Refused(row["text"], hint=row["hint"], code=row["code"])
        assert report_early_error(refusal, ["repair"]) == 21
        told = capsys.readouterr()
        assert told.out == ""
        assert row["text"] in told.err, told.err
        assert [text for _, text in hint_lines(row["hint"]) if text not in told.err] == [], told.err

        assert report_early_error(refusal, ["repair", "--output", "json"]) == 21
        (error,) = json.loads(capsys.readouterr().out)["errors"]
        assert error == {
            "code": row["code"],
            "category": "safety",
            "message": row["text"],
            "hint": row["hint"],
            "retryable": False,
        }
