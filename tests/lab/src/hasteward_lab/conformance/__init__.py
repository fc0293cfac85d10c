"""Conformance tests for an engine on real servers: subclass `LabConformance` in your own test file.

::

    class Mine(Site):
        engine = "mine"
        where = ("-e", "mine", "-n", "db", "-c", "shop")
        ...


    class TestMine(LabConformance):
        subject = Mine

The tests run the command line in a subprocess, under the shipped roles, against running servers. Tests of a
capability that the engine lacks are skipped with the engine's reason; those that take minutes are marked
`long`. Add ``pytest_plugins = ["hasteward_lab.pytest_plugin"]`` to your conftest.py.
"""

from __future__ import annotations

import pytest

_PARTS = ("base", "commandline", "dump", "heal", "picture", "restore", "saving", "triage")
pytest.register_assert_rewrite(*(f"{__name__}.{part}" for part in _PARTS))

from hasteward_lab.conformance.base import Conformance, Tools  # noqa: E402  after register_assert_rewrite
from hasteward_lab.conformance.commandline import Hasteward, cheap_repository, copied, triaged  # noqa: E402  as above
from hasteward_lab.conformance.dump import DumpConformance  # noqa: E402  as above
from hasteward_lab.conformance.heal import HealConformance  # noqa: E402  as above
from hasteward_lab.conformance.ledger import Ledger  # noqa: E402  as above
from hasteward_lab.conformance.picture import Picture, ours, writes  # noqa: E402  as above
from hasteward_lab.conformance.restore import RestoreConformance  # noqa: E402  as above
from hasteward_lab.conformance.site import Broken, Repair, Site  # noqa: E402  as above
from hasteward_lab.conformance.triage import TriageConformance  # noqa: E402  as above

__all__ = [
    "Broken",
    "Conformance",
    "DumpConformance",
    "Hasteward",
    "HealConformance",
    "LabConformance",
    "Ledger",
    "Picture",
    "Repair",
    "RestoreConformance",
    "Site",
    "Tools",
    "TriageConformance",
    "cheap_repository",
    "copied",
    "ours",
    "triaged",
    "writes",
]


class LabConformance(TriageConformance, DumpConformance, RestoreConformance, HealConformance):
    """All conformance tests. The tests of each command are also available as a class of their own."""
