"""The stage on which the demos run their commands."""

from pathlib import Path

import pytest

from hasteward_lab.demo.stage import LabError, Stage


def test_a_failure_names_the_command_and_not_its_output(tmp_path: Path) -> None:
    with pytest.raises(LabError, match=r"^`sh -c"):
        Stage(tmp_path, colour=False).run("sh", "-c", "echo oops; exit 1")
