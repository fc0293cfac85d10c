"""Two branches of a cluster on the command line: backup, ``latest`` and ``accept``."""

from __future__ import annotations

import shlex
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from toy_cli import Cli, Done, Entry

from hasteward import BranchPosition, ClusterRef, EngineContext, Identity, hookimpl
from hasteward.hookspecs import ENGINE_GROUP
from hasteward.testing import VirtualClock
from hasteward_testing.toy.engine import ToyEngine

BEFORE = BranchPosition("h", {"line 1": 50})
OLD = BranchPosition("h", {"line 1": 130})
NEW = BranchPosition("h", {"line 2": 120}, {"line 1": 100})


class BranchingToy(ToyEngine):
    branch: BranchPosition | None = None
    has_identifiers = True

    @hookimpl
    def identify(self, context: EngineContext, cluster: ClusterRef) -> Identity:
        identity = super().identify(context, cluster)
        identifiers = identity.identifiers if self.has_identifiers else {}
        return replace(identity, identifiers=identifiers, branch=self.branch)


class Site:
    """A cluster that is backed up before a failover, and then on the new and on the old primary."""

    def __init__(self, cli: Cli, there: Sequence[str], *, has_identifiers: bool) -> None:
        self.cli = cli
        self.there = there
        self.toy = BranchingToy()
        self.toy.has_identifiers = has_identifiers
        cli.entries[0] = Entry("toy", ENGINE_GROUP, self.toy)
        self.clock = VirtualClock()
        cli.clock = lambda: self.clock
        self.back_up(BEFORE)
        self.new = self.back_up(NEW).data["snapshot"]
        self.returned = self.back_up(OLD)
        self.old = self.returned.data["snapshot"]

    def run(self, *words: str) -> Done:
        self.clock.sleep(60)
        return self.cli(*words, *self.there, "--output", "json")

    def back_up(self, branch: BranchPosition, *options: str) -> Done:
        self.toy.branch = branch
        return self.run("backup", *options)

    def restore(self, branch: BranchPosition | None, *options: str) -> Done:
        self.toy.branch = branch
        return self.run("restore", "--dry-run", *options)

    def keep(self, name: str) -> Done:
        """Run the printed command that keeps this branch."""
        hint = self.returned.data["gaps"][0]["hint"]
        (line,) = (line for line in hint.splitlines() if line.startswith(f"to keep {name}"))
        return self.run("accept", "--gap", shlex.split(line)[-1], "--yes")


@pytest.fixture(params=[True, False], ids=["identified", "by name"])
def site(request: pytest.FixtureRequest, cli: Cli, there: Sequence[str]) -> Site:
    return Site(cli, there, has_identifiers=request.param)


def codes(done: Done, kind: str) -> list[Any]:
    return [entry["code"] for entry in done.envelope[kind]]


def test_both_branches_are_reported_until_a_person_chooses(site: Site) -> None:
    assert (site.returned.code, codes(site.returned, "errors")) == (5, ["backup.gap"])
    assert codes(site.run("accept", "--yes"), "errors") == ["gap.forked"]
    assert "proven, branch: line 2" in site.cli("get", "backups", *site.there).out

    assert site.keep("line 2").code == 0
    assert site.keep("line 2").data["repositories"][0]["gaps"] == []

    assert "proven, given up: line 1" in site.cli("get", "backups", *site.there).out
    assert site.run("get", "backups").data["openGaps"] == []
    assert site.back_up(NEW).code == 0


def test_latest_is_of_the_branch_of_the_target(site: Site) -> None:
    assert site.restore(NEW).data["snapshot"] == site.new
    assert site.restore(OLD).data["snapshot"] == site.old
    promoted_again = BranchPosition("h", {"line 3": 200}, {"line 1": 100, "line 2": 190})
    assert site.restore(promoted_again).data["snapshot"] == site.new


@pytest.mark.parametrize("target", [None, BranchPosition("other", {"line 1": 5})])
def test_a_target_on_neither_branch_is_refused_until_a_branch_is_given_up(
    site: Site, target: BranchPosition | None
) -> None:
    (error,) = site.restore(target).envelope["errors"]

    assert error["code"] == "snapshot.forked"
    assert [line.split()[-1] for line in error["hint"].splitlines()[1:]] == [site.old[:8], site.new[:8]]
    site.keep("line 2")
    assert site.restore(target).data["snapshot"] == site.new


def test_the_plan_says_that_a_named_snapshot_is_of_another_branch(site: Site) -> None:
    done = site.restore(NEW, "--snapshot", site.old)

    assert "snapshot.other_branch" in codes(done, "warnings")
    assert any("line 1 there, line 2 here" in note for note in done.data["plan"]["notes"])


def test_a_backup_records_the_choice_that_its_caller_brings(site: Site) -> None:
    """The operator passes its annotation ``accept-gaps`` in this way."""
    (gap,) = site.back_up(NEW).data["gaps"]

    assert site.back_up(NEW, "--accepted", gap["id"]).code == 0
    assert site.back_up(NEW).code == 0


def test_an_export_does_not_guess_the_branch(site: Site, tmp_path: Path) -> None:
    file = tmp_path / "dump"
    (error,) = site.run("export", "-o", str(file)).envelope["errors"]
    assert (error["code"], file.exists()) == ("snapshot.forked", False)

    words = shlex.split(error["hint"].splitlines()[2].partition(": hasteward ")[2])
    assert site.run(*words).data["snapshot"] == site.new
