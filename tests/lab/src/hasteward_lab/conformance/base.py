"""Shared fixtures of the conformance tests: the site, the command line and capability checks."""

from __future__ import annotations

import shutil
from collections.abc import Callable, Iterator, Mapping
from types import MappingProxyType
from typing import Any, ClassVar

import pytest

from hasteward import plugins
from hasteward.domain.capability import Capability
from hasteward.plugins import Engine
from hasteward_lab.conformance.commandline import Hasteward, cheap_repository, copied
from hasteward_lab.conformance.saving import Saving
from hasteward_lab.conformance.site import Broken, Repair, Site
from hasteward_testing.conformance.base import offering

#: A factory of command lines, each with its own empty repository.
Tools = Callable[[Site], Hasteward]


class Conformance:
    """The base of the conformance tests. Set `subject` to your subclass of `Site`."""

    #: the cluster under test
    subject: ClassVar[type[Site]]
    #: faults by name; triage must detect each
    troubles: ClassVar[Mapping[str, Broken]] = MappingProxyType({})
    #: faults by name; repair must fix each
    repairs: ClassVar[Mapping[str, Repair]] = MappingProxyType({})

    #: how many times the long tests kill a command
    kills: ClassVar[int] = 10

    @pytest.fixture(scope="class")
    @classmethod
    def site(cls) -> Iterator[Site]:
        """One cluster for all tests, each of which leaves it healthy. Override it to share a cluster."""
        with cls.subject.up() as site:
            site.settle()
            yield site

    @pytest.fixture(scope="class")
    @classmethod
    def tools(cls, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Tools]:
        """A factory of command lines, which are cleaned up after the test class."""
        folder = tmp_path_factory.mktemp("hasteward")
        template = cheap_repository(folder / "template")
        command_lines: list[Hasteward] = []

        def make(site: Site) -> Hasteward:
            home = folder / str(len(command_lines))
            home.mkdir()
            command_lines.append(copied(template, Hasteward.on(site.lab, home, context=site.context)))
            return command_lines[-1]

        yield make
        for tool in command_lines:
            tool.__exit__(None, None, None)
            shutil.rmtree(tool.folder, ignore_errors=True)

    @pytest.fixture(scope="class")
    @classmethod
    def saving(cls, site: Site, tools: Tools) -> Saving:
        """A backup of the site's initial content, which later tests must leave unchanged."""
        cls().offers(Capability.DUMP)
        return Saving.of(site, tools(site))

    @pytest.fixture
    def hasteward(self, site: Site, tools: Tools) -> Iterator[Hasteward]:
        """The command line for one test. Data that restores kept aside is removed afterwards."""
        yield tools(site)
        site.tidy()

    def offers(self, *wanted: Capability) -> Engine:
        """Return the installed engine; skip the test, with the engine's reason, if it lacks a capability."""
        return offering(plugins.load(plugins.installed_entry_points()).engine(self.subject.engine), *wanted)


def another_cluster(where: tuple[str, ...]) -> tuple[str, ...]:
    """Return the flags `where` with `-c` changed to a cluster that does not exist."""
    flags = list(where)
    flags[flags.index("-c") + 1] = "there-is-no-such-cluster"
    return tuple(flags)


def new(hasteward: Hasteward, known: set[str]) -> list[dict[str, Any]]:
    """Return the snapshots whose IDs are not in `known`."""
    return [entry for entry in hasteward.backups() if entry["id"] not in known]


def ids(hasteward: Hasteward) -> set[str]:
    """Return the IDs of all snapshots."""
    return {entry["id"] for entry in hasteward.backups()}


def untrue(hasteward: Hasteward, where: tuple[str, ...], entries: list[dict[str, Any]]) -> list[str]:
    """List the problems of these backups: each must be proven and must export without error."""
    problems = [f"{entry['id']} is there and is not proven" for entry in entries if not entry["proven"]]
    for entry in entries:
        # Export checks every section against its recorded digest.
        export = hasteward("export", *where, "--snapshot", entry["id"], "-o", "/dev/null", "--force")
        if export.returncode:
            problems.append(f"{entry['id']} is there and does not come out: {export.stderr}")
    return problems
