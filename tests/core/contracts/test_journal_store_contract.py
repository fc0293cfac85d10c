"""The stores of a journal behave alike: the ConfigMap, the file, and the fake host's file."""

from __future__ import annotations

from dataclasses import dataclass, replace
from pathlib import Path

import pytest

from hasteward.domain.cluster import ClusterRef
from hasteward.pipelines.common.site import site_of
from hasteward.ports.context import EngineContext
from hasteward.ports.host import HostRef
from hasteward.ports.site import JournalConflict, JournalContent, JournalStore
from hasteward_testing.toy.world import CLUSTER, ToyWorld
from hasteward_via.processes import HostProcesses

FIRST = JournalContent('{"text": "größe"}')
SECOND = JournalContent("{}", held="a fence stays", resumed_by="ab12")


@dataclass
class Side:
    context: EngineContext

    def store(self, cluster: ClusterRef = CLUSTER) -> JournalStore:
        """Return the store as a new run gets it."""
        return site_of(self.context).journal(self.context, cluster)

    def read(self, cluster: ClusterRef = CLUSTER) -> JournalContent | None:
        return self.store(cluster).read(self.context)

    def created(self) -> JournalStore:
        store = self.store()
        store.create(self.context, FIRST)
        return store


@pytest.fixture(params=["ConfigMap", "file", "fake file"])
def side(request: pytest.FixtureRequest, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Side:
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    if request.param == "fake file":
        return Side(ToyWorld().on_a_host().context())
    context = ToyWorld().context()
    if request.param == "file":
        context = replace(context, via=HostRef(), host=HostProcesses({}, tmp_path / "locks"))
    return Side(context)


def test_the_next_run_reads_what_was_last_written(side: Side) -> None:
    assert side.read() is None
    store = side.created()
    assert side.read() == FIRST

    store.replace(side.context, SECOND)

    assert side.read() == SECOND


def test_a_journal_is_created_only_once(side: Side) -> None:
    side.created()

    with pytest.raises(JournalConflict):
        side.store().create(side.context, SECOND)

    assert side.read() == FIRST


@pytest.mark.parametrize("field", ["engine", "namespace", "name"])
def test_each_cluster_has_its_own_journal(side: Side, field: str) -> None:
    side.created()

    assert side.read(replace(CLUSTER, **{field: "other"})) is None


def test_a_journal_that_another_run_has_changed_is_not_replaced(side: Side) -> None:
    ours = side.created()
    theirs = side.store()
    theirs.read(side.context)
    theirs.replace(side.context, SECOND)

    with pytest.raises(JournalConflict):
        ours.replace(side.context, JournalContent("[]"))

    assert side.read() == SECOND


def test_a_removed_journal_does_not_come_back(side: Side) -> None:
    ours = side.created()
    side.store().remove(side.context)

    with pytest.raises(JournalConflict):
        ours.replace(side.context, SECOND)

    assert side.read() is None
    ours.remove(side.context)
