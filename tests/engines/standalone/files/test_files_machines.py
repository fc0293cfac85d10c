"""Two machines with the same short name share a repository."""

from __future__ import annotations

import shutil
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

import pytest

from hasteward import ClusterRef, EngineContext, InvalidInput, Refused
from hasteward.pipelines.backup.run import BackupOptions, BackupResult, backup
from hasteward.pipelines.restore.run import RestoreParameters, restore
from hasteward.ports.context import RestoreOptions, TakeoverOptions
from hasteward_hosts.first_config.hosts import hosts_in, named_host
from hasteward_kit import machine

from tests.engines.standalone.support.standalone_kit import Steward, engine, of_directory

SITE = ClusterRef("standalone", "web", "site")
PARIS, ROME = ("web.paris.example", 1), ("web.rome.example", 2)
TWINS = (("web", 1), ("web", 2))


@dataclass
class Machines:
    """Takes turns as several machines, each given by its name and a number for its id."""

    keeper: Steward
    file: Path
    machine_id: Path

    def _context(self, name: str, number: int) -> EngineContext:
        self.machine_id.write_text(f"{number:032}\n")
        context = self.keeper.context()
        return replace(context, run=replace(context.run, host=name))

    def back_up(self, host: tuple[str, int], text: str) -> BackupResult:
        self.file.write_text(text)
        return backup(engine(), self._context(*host), SITE, self.keeper.repository, BackupOptions())

    def restore(self, host: tuple[str, int], options: Any = RestoreOptions) -> str:
        restore(
            engine(), self._context(*host), SITE, self.keeper.repository, RestoreParameters(options=options())
        )
        return self.file.read_text()


@pytest.fixture
def machines(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Machines:
    (tmp_path / "site").mkdir()
    monkeypatch.setattr(machine, "_MACHINE_ID", str(tmp_path / "id"))
    return Machines(
        of_directory(tmp_path / "site", tmp_path / "locks"), tmp_path / "site/customers", tmp_path / "id"
    )


@pytest.mark.parametrize(("first", "second"), [(PARIS, ROME), TWINS])
def test_each_gets_its_own_files_and_a_third_has_to_choose(
    machines: Machines, first: tuple[str, int], second: tuple[str, int]
) -> None:
    for host, text in ((first, "1"), (second, "2")) * 2:
        machines.back_up(host, text)

    assert [machines.restore(host) for host in (first, second)] == ["1", "2"]
    assert len(hosts_in(machines.keeper.repository.snapshots(), ())) == 2
    shutil.rmtree(machines.file.parent)
    with pytest.raises(Refused, match="two clusters are backed up as web/site"):
        machines.restore(("web", 3))


def test_a_machine_in_another_domain_has_lost_nothing(machines: Machines) -> None:
    machines.back_up(PARIS, "paris" * 500_000)

    assert machines.back_up(ROME, "rome").gaps == ()
    assert machines.restore(ROME) == "rome"


def test_a_machine_with_files_takes_those_of_another_only_as_its_replacement(machines: Machines) -> None:
    machines.back_up(PARIS, "paris")
    machines.file.write_text("rome")

    with pytest.raises(Refused, match="no backup that is known to be of this"):
        machines.restore(ROME)

    assert machines.restore(ROME, TakeoverOptions) == "paris"
    assert machines.restore(("spare", 3)) == "paris"
    assert machines.restore(("web.paris.example", 4)) == "paris"


def test_a_host_that_was_taken_over_leads_to_its_replacement(machines: Machines) -> None:
    machines.back_up(PARIS, "paris")
    machines.back_up(("spare", 3), "paris")
    hosts = hosts_in(machines.keeper.repository.snapshots(), ())

    with pytest.raises(InvalidInput, match="the clusters of web are backed up by spare now"):
        named_host(hosts, "web")
    with pytest.raises(InvalidInput, match="there is no backup of mail"):
        named_host(hosts, "mail")
