"""Repairs that a release died in: today's code goes by the journal that it had written.

The files were written by 0.1.0 (c10b297, in `journals`) and the later releases, in every act of several
repairs of clusters in memory. Each line is what a kill leaves there: the API server's objects, the journal
among them, and what the members held. "before" is from before the repair.
"""

from __future__ import annotations

import json
import lzma
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

import pytest
from pydantic import TypeAdapter

from hasteward import Refused, RepairRequest
from hasteward.plugins import Engine
from hasteward.testing import EngineConformance, Picture, World
from hasteward_vault.plugin import plugin as vault

from tests.engines.cnpg.support import heal_kit, promote_kit, space_kit
from tests.engines.vault.support import vault_kit

pytestmark = pytest.mark.no_cover

#: whom nobody may overwrite, or begin with, without being asked to by name
FORCED = {
    "diverged": RepairRequest(instance=3, force=True),
    "majority lost": RepairRequest(instance=0, force=True),
    "ahead": RepairRequest(promote=3),
}
FILES = [
    ("cnpg", "journals/cnpg"),
    ("vault", "journals/vault"),
    pytest.param("cnpg", "4866807c/cnpg-journals", marks=pytest.mark.long),
    ("vault", "4866807c/vault-journals"),
    ("cnpg", "985aa077/cnpg-journals"),
    ("vault", "985aa077/vault-journals"),
    ("cnpg", "a798272d/cnpg-journals"),
    ("vault", "a798272d/vault-journals"),
    ("cnpg", "4a3ececa/cnpg-journals"),
    ("vault", "4a3ececa/vault-journals"),
]


def _cnpg(held: Mapping[str, Any]) -> World:
    truth, world = heal_kit.make()
    if "waiting" in held:
        truth, world = promote_kit.make()
        truth.waiting = set(held["waiting"])
    elif "moved" in held:
        full = space_kit.FullTruth(segments=held["segments"], moved=held["moved"], slots=held["slots"])
        truth, world = space_kit.make(full)
    truth.volumes = TypeAdapter(dict[str, dict[str, heal_kit.Data]]).validate_python(held["volumes"])
    truth.crashing, truth.hanging = set(held["crashing"]), set(held["hanging"])
    truth.free, truth.rewinds = held["free"], held["rewinds"]
    return world


def _vault(held: Mapping[str, Any]) -> World:
    servers = TypeAdapter(dict[str, vault_kit.Server]).validate_python(held["servers"])
    truth = vault_kit.World(**held | {"servers": servers})
    return World(vault_kit.CLUSTER, truth.kubernetes(), content=lambda: truth.snapshot, damage=lambda: None)


ENGINES = {"cnpg": (heal_kit.WithADump(), _cnpg), "vault": (vault, _vault)}


def _lines(file: str) -> Iterator[dict[str, Any]]:
    packed = Path(__file__).parent / f"{file}.jsonl.xz"
    yield from map(json.loads, lzma.decompress(packed.read_bytes()).splitlines())


def _world(name: str, line: Mapping[str, Any]) -> World:
    world = ENGINES[name][1](line["truth"])
    world.kubernetes.objects = {tuple(key): body for key, body in line["objects"]}
    world.kubernetes.version, world.runs = line["version"], line["runs"]
    world.clock.sleep(600)  # the latest time at which a release was killed, and so renewed its Lease
    return world


def _engine(name: str) -> Engine:
    class Kept(EngineConformance):
        engine = ENGINES[name][0]

    return Kept().addressed()


def _essence(world: World) -> Picture:
    return world.picture(lease=False, versions=False, helpers=False)


@pytest.mark.parametrize(("name", "file"), FILES)
def test_the_next_repair_ends_it(name: str, file: str) -> None:
    engine, died = _engine(name), 0
    for line in _lines(file):
        world, what = _world(name, line), (line["state"], line["at"])
        content = world.content()
        died += world.unfinished
        world.next_run()
        well = not world.unfinished and world.triage(engine).healthy
        world.repair(engine, FORCED.get("" if well else line["state"], RepairRequest()))

        assert world.triage(engine).healthy, what
        assert not any((world.unfinished, world.helpers, world.residue())), what
        assert world.content() == content, what
    assert died > 10


@pytest.mark.parametrize(("name", "file"), FILES)
def test_undo_takes_it_back_or_names_the_repair_that_ends_it(name: str, file: str) -> None:
    engine, before, taken, refused = _engine(name), {}, 0, 0
    for line in _lines(file):
        world, what = _world(name, line), (line["state"], line["at"])
        if line["at"] == "before":
            before[line["state"]] = _essence(world)
            continue
        world.next_run()
        try:
            taken += bool(world.undo(engine).undone)
        except Refused as refusal:
            held = refusal.code == "undo.held" and line["state"] == "diverged"
            ends = (held or refusal.code == "undo.forward_only") and "hasteward repair" in refusal.hint
            refused += ends
        else:
            ends = _essence(world) == before[line["state"]] or world.triage(engine).healthy
        assert ends, what
    assert taken
    assert refused
