"""The policies of the manual come with the installation."""

from __future__ import annotations

from pathlib import Path

import pytest

from hasteward.cli.main import main

ROOT = Path(__file__).parents[4]
POLICIES = sorted([*ROOT.glob("deploy/s3/*.json"), *ROOT.glob("deploy/vault/*.hcl")])


def test_every_policy_is_listed_and_printed_as_it_is(capsys: pytest.CaptureFixture[str]) -> None:
    names = [str(one.relative_to(ROOT)) for one in POLICIES]

    assert main(["get", "file"]) == 0
    assert capsys.readouterr().out.splitlines() == names
    for name in names:
        assert main(["get", "file", name]) == 0
        assert capsys.readouterr().out == (ROOT / name).read_text()
    assert main(["get", "file", "deploy/s3/../command.py"]) == 3
