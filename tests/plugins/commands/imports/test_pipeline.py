"""A dump is imported once. It takes a real scratch server, and no live one."""

from __future__ import annotations

from pathlib import Path

import pytest

from hasteward import HostRef
from hasteward_commands.imports.files import local_dump
from hasteward_commands.imports.pipeline import import_dump
from hasteward_kit.scratch.port import DrillOptions
from hasteward_testing.reporter import Approval

from tests.engines.standalone.support.standalone_kit import CLUSTER, Steward, engine, local

pytestmark = [pytest.mark.servers, pytest.mark.always]


def test_the_same_dump_is_found_again_and_another_one_needs_a_plan(tmp_path: Path) -> None:
    steward = Steward(local(tmp_path / "locks"), HostRef(), {"db_type": "postgres"})
    dump = tmp_path / "dump"
    dump.write_text("CREATE TABLE t (n int);\n")
    first = steward.imported(dump, "shop")
    assert steward.imported(dump, "shop").snapshot.id == first.snapshot.id

    steward.approval = Approval(answer=False)
    context = steward.context()
    with local_dump(str(dump), context.run.started) as file:
        other = import_dump(
            engine(), context, CLUSTER, steward.repository, file, database="other", scratch=DrillOptions()
        )

    assert other is None
    assert [plan.title for plan in steward.approval.plans] == [f"import {dump} for {CLUSTER}"]
