"""Which names of an engine are old, however it takes them."""

from __future__ import annotations

import sys
from pathlib import Path

import pytest

from hasteward_commands.engines.old_names import old_names

SOURCE = """
import hasteward.kit.notes
import hasteward.domain.plan as plans
from hasteward import Capability, hookimpl
from hasteward.kit import streaming
from hasteward.kit.steps import Deed, walk as go
from hasteward.testing import World

def hook():
    from hasteward.domain.errors import Refused
    hasteward.kit.notes.noted(streaming.upload, plans.Plan().steps)
"""


@pytest.mark.parametrize("package", [True, False])
def test_an_old_name_is_found_however_it_is_taken(
    package: bool, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    name = f"stranger_{package}".lower()
    file = tmp_path / (f"{name}/deep.py" if package else f"{name}.py")
    file.parent.mkdir(exist_ok=True)
    file.write_text(f"if False:\n    {SOURCE.replace(chr(10), chr(10) + '    ')}\n")
    monkeypatch.syspath_prepend(tmp_path)
    __import__(name)

    found = old_names(f"{name}.deep" if package else name)

    sys.modules.pop(name)
    assert found == {
        "hasteward.domain.errors.Refused": "hasteward.Refused",
        "hasteward.domain.plan.Plan": "hasteward.Plan",
        "hasteward.kit.notes.noted": "hasteward.noted",
        "hasteward.kit.steps.Deed": "hasteward.StepHandler",
        "hasteward.kit.steps.walk": "hasteward.walk",
        "hasteward.kit.streaming.upload": "hasteward.upload",
    }


def test_cores_own_imports_are_not_blamed_on_the_toy_engine() -> None:
    assert old_names("hasteward.testing.toy.engine") == {}
