"""No engine deletes a pod past the check that something recreates it."""

from __future__ import annotations

import re
from pathlib import Path

ENGINES = Path(__file__).parents[2] / "engines"
#: the modules that delete pods without `delete_pod`, and why they may
EXCEPTIONS = {
    "hasteward_cnpg/heal/client.py": "CloudNativePG's pods have no StatefulSet",
    "hasteward_galera/heal/client.py": "it stops a member whose StatefulSet the plan has removed",
    "hasteward_galera/heal/gate.py": "it stops all members, and the plan starts them again",
}


def test_engines_delete_pods_through_the_kit() -> None:
    direct = {
        path.as_posix().rpartition("/src/")[2]
        for path in ENGINES.glob("*/src/**/*.py")
        if re.search(r"\.delete\(\s*PODS\b", path.read_text(encoding="utf-8"))
    }

    assert direct - set(EXCEPTIONS) == set()
