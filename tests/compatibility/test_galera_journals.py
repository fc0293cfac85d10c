"""Galera repairs that a release died in. 4866807c stopped servers by scaling the StatefulSet to 0.

Each release wrote a line in every act of the repairs of `galera_busy`: the API server's objects, what the
members held, and what it had captured.
"""

from __future__ import annotations

import contextlib
import json
import lzma
from pathlib import Path
from typing import get_type_hints

import pytest
from pydantic import TypeAdapter

from hasteward import Refused, RepairRequest
from hasteward.testing import EngineConformance

from tests.engines.galera.support import galera_busy
from tests.engines.galera.support.galera_heal import WithADump

REQUESTS = {
    "job fails": RepairRequest(promote=1, force=True),
    "waiting": RepairRequest(),
    "split, other side": RepairRequest(promote=2, force=True),
    "split": RepairRequest(instance=2, force=True),
}


class _Addressed(EngineConformance):
    engine = WithADump()


@pytest.mark.parametrize("undo_first", [False, True])
@pytest.mark.parametrize(
    "release", [pytest.param("4866807c", marks=pytest.mark.long), "985aa077", "a798272d", "4a3ececa"]
)
def test_it_is_finished_or_undone_and_no_row_is_lost(release: str, undo_first: bool) -> None:
    packed = (Path(__file__).parent / release / "galera-journals.jsonl.xz").read_bytes()
    engine, types = _Addressed().addressed(), get_type_hints(galera_busy.Busy)
    lines = [json.loads(line) for line in lzma.decompress(packed).splitlines()]
    assert {line["state"] for line in lines} == set(REQUESTS)
    for line in lines:
        (truth, world), what = galera_busy.make(line["state"]), (line["state"], line["at"])
        rows = set[str]().union(*truth.rows.values())
        for name, value in line["truth"].items():
            setattr(truth, name, TypeAdapter(types[name]).validate_python(value))
        truth.api.objects = {tuple(key): body for key, body in line["objects"]}
        truth.api.version, world.runs, truth.pass_left = line["version"], line["runs"], 0
        world.next_run()
        if undo_first:
            with contextlib.suppress(Refused):  # past the point of no return, or the fence stays
                world.undo(engine)

        assert world.repair(engine, REQUESTS[line["state"]]).well, what

        assert not any((world.unfinished, world.helpers, truth.mariadb["spec"].get("suspend"))), what
        kept = repr((world.content(), line["captured"], world.repository.files))
        assert [row for row in rows if row not in kept] == [], what
