"""Repairs on real servers: the cluster is healed, no commit is lost, nothing is left behind."""

from __future__ import annotations

import random
import time
from typing import Any

import pytest

from hasteward.domain.capability import Capability
from hasteward_lab.conformance.base import Conformance, Tools
from hasteward_lab.conformance.commandline import Hasteward
from hasteward_lab.conformance.ledger import Ledger
from hasteward_lab.conformance.picture import nothing_of_ours
from hasteward_lab.conformance.site import Repair, Site
from hasteward_lab.parts import kind

_SEED = 20261127
_HEALS_WITHIN = "120"


class HealConformance(Conformance):
    """Conformance tests of the command `repair`."""

    def each(self) -> list[tuple[str, Repair]]:
        """Return the entries of `repairs`; skip the test if the engine cannot repair."""
        self.offers(Capability.TRIAGE, Capability.PLAN, Capability.HEAL)
        assert self.repairs, "name at least one trouble that can be healed in `repairs`"
        return list(self.repairs.items())

    @pytest.mark.long
    def test_a_healthy_cluster_is_left_alone(self, site: Site, hasteward: Hasteward) -> None:
        """A repair of a healthy cluster treats no member and leaves nothing behind."""
        self.each()

        answer = hasteward.answer("repair", *site.where, "--yes")

        assert answer["data"]["treated"] == []
        nothing_of_ours(site.lab)

    @pytest.mark.long
    def test_a_dry_run_of_a_repair_shows_what_is_treated_and_changes_nothing(
        self, site: Site, tools: Tools
    ) -> None:
        """A dry run changes no annotation and stores no snapshot. It may use read-only helper pods."""
        for name, repair in self.each():
            with repair.broken(site) as sick:
                hasteward = tools(sick)
                annotations_before = _annotations(sick)
                answer = hasteward.answer("repair", *sick.where, "--dry-run", *repair.flags)
                assert answer["data"]["dryRun"] is True, name
                assert _annotations(sick) == annotations_before, name
                nothing_of_ours(sick.lab)
                assert hasteward.backups() == [], name
            site.settle()

    @pytest.mark.long
    def test_a_repair_heals_loses_no_commit_and_leaves_nothing(self, site: Site, tools: Tools) -> None:
        """Afterwards every member has all earlier commits and every write acknowledged during the repair."""
        for name, repair in self.each():
            with repair.broken(site) as sick:
                hasteward = tools(sick)
                annotations_before = _annotations(sick)
                with Ledger(sick) as ledger:
                    answer = hasteward.answer(
                        "repair", *sick.where, "--yes", "--heal-timeout", _HEALS_WITHIN, *repair.flags
                    )
                assert answer["data"]["treated"], name
                _assert_repaired(sick, hasteward, ledger, name)
                assert _annotations(sick) == annotations_before, name
            site.settle()

    @pytest.mark.long
    def test_a_repair_that_is_killed_is_ended_by_the_next_one(self, site: Site, tools: Tools) -> None:
        """The repair of each entry of `repairs` gets SIGKILL at a random moment, and a rerun finishes it."""
        rng = random.Random(_SEED)  # noqa: S311  not for security
        for name, repair in self.each():
            with repair.broken(site) as sick:
                hasteward = tools(sick)
                annotations_before = _annotations(sick)
                command = ("repair", *sick.where, "--yes", "--heal-timeout", _HEALS_WITHIN, *repair.flags)
                begun = time.monotonic()
                hasteward.json("repair", *sick.where, "--dry-run", *repair.flags)
                dry_run_seconds = time.monotonic() - begun
                with Ledger(sick) as ledger:
                    hasteward.killed(*command, after=dry_run_seconds * rng.uniform(0.9, 2.0))
                    hasteward.leaves_nothing_running(sick.lab)
                    hasteward.answer(*command)
                _assert_repaired(sick, hasteward, ledger, name)
                assert _annotations(sick) == annotations_before, name
            site.settle()


def _assert_repaired(site: Site, hasteward: Hasteward, ledger: Ledger, name: str) -> None:
    """Assert that the cluster is healthy, its members agree, no commit is lost and nothing is left over.

    `name` identifies the repaired fault in failure messages.
    """
    site.settle()
    assert hasteward.json("triage", *site.where)["healthy"], name
    contents = list(site.content().values())
    assert all(content == contents[0] for content in contents), name
    assert ledger.lost() == {}, name
    nothing_of_ours(site.lab)


def _annotations(site: Site) -> Any:
    """Return the annotations of the cluster object and the PVCs, which a repair must preserve."""
    group, version, _ = kind(site.lab.part).kind
    by_object = {}
    # Search all objects, because a bare lab has no cluster object that could be fetched.
    for name, item in site.lab.objects().items():
        metadata = item["metadata"]
        if metadata.get("namespace") != site.lab.namespace:
            continue
        is_cluster = item.get("apiVersion") == f"{group}/{version}" and metadata["name"] == site.lab.cluster
        if item["kind"] == "PersistentVolumeClaim" or is_cluster:
            by_object[name] = metadata.get("annotations") or {}
    return by_object
