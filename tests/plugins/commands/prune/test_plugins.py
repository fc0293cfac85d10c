"""What `prune` and `doctor` ask of plugins, and what a prune refuses while one is switched off."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable
from datetime import timedelta
from functools import partial
from pathlib import Path
from typing import Any

import pytest

import hasteward as hw
from hasteward.app.front import PasswordText, PruneRequest, World, run
from hasteward.domain.hosts.container import LABEL_PREFIX
from hasteward.domain.snapshots.listing import PROOF, Snapshot, SnapshotTags
from hasteward.hookspecs import PLUGIN_GROUP
from hasteward_operator.policies.kinds import POLICIES
from hasteward_testing.entry import FakeEntryPoint

BOXES = hw.Resource("toys.example.com", "v1", "boxes")
NO_PERIODS = ("--keep-daily=0", "--keep-weekly=0", "--keep-monthly=0")
ALL_RULES = (*NO_PERIODS, "--keep-last=1", "--keep-yearly=0", "--keep-within=0h", "--min-backups=1")
Prune = Callable[..., Any]


@pytest.fixture
def prune(cli: Any) -> Prune:
    """A dry run on twelve backups each of `shop`, whose policy keeps nine, and of `wiki`, which has none."""
    retention = {"keepLast": 9, "keepDaily": 0, "keepWeekly": 0, "keepMonthly": 0}
    cli.kubernetes.add(POLICIES, {"metadata": {"name": "nine"}, "spec": {"retention": retention}})
    clusters = []
    for name, policy in (("shop", "nine"), ("wiki", "")):
        declared = hw.ClusterObject(BOXES, "db", name, annotations={f"{LABEL_PREFIX}policy": policy})
        clusters.append(hw.FoundCluster(hw.ClusterRef("toy", "db", name), declared))
        for day in range(12):
            id_, time = f"{name}{day}", cli.world.clock().now() - timedelta(days=day)
            tags = SnapshotTags(
                "toy", name, "db", "backup", run=id_, proof=PROOF, schedule_name=policy and "policy"
            )
            cli.repository.listed.append(Snapshot(id_, time, f"db/{name}/dump", tags, id_))
    cli.toy.clusters = hw.Known(tuple(clusters), "the shelf")
    return partial(cli, "prune", "--backups-path", "/nowhere/store", "--dry-run", "--output", "json")


def kept(done: Any) -> Counter[str]:
    return Counter(snapshot["cluster"] for snapshot in done.data["kept"])


def is_refused(done: Any, plugin: str) -> bool:
    (error,) = done.envelope["errors"]
    return error["code"] == "plugin.disabled" and f"needs the plugin {plugin}," in error["message"]


class Audit:
    @hw.hookimpl
    def configured_retention(self) -> list[hw.ConfiguredRetention]:
        return [hw.ConfiguredRetention("the audit", hw.Policy(last=10))]


class Contracts:
    @hw.hookimpl
    def cluster_retention(self, clusters: Any) -> list[hw.ConfiguredRetention]:
        named = tuple(found.cluster for found in clusters())
        return [hw.ConfiguredRetention("the contract", hw.Policy(8, 0, 0, 0), named)]


class Safe:
    def __init__(self, error: Exception | None = None) -> None:
        self._error = error

    @hw.hookimpl
    def store_protection(self) -> hw.StoreProtection:
        return self

    def checks(self) -> list[hw.Check]:
        return [hw.Check("door", "it is ajar", hw.CheckStatus.WARNING)]

    def renew(self) -> int:
        if self._error:
            raise self._error
        return 3


def entry(plugin: object) -> FakeEntryPoint:
    return FakeEntryPoint("foreign", plugin, PLUGIN_GROUP)


def test_a_foreign_retention_raises_the_defaults(cli: Any, prune: Prune) -> None:
    cli.entries.append(entry(Audit()))

    done = prune(*NO_PERIODS)

    assert kept(done) == {"shop": 10, "wiki": 10}
    assert [policy["takenFrom"] for policy in done.data["policies"]] == [["the audit"]] * 2


@pytest.mark.parametrize("flags", [NO_PERIODS, ("--by-policy",)])
def test_of_two_policies_the_one_counts_that_keeps_more(
    cli: Any, prune: Prune, flags: tuple[str, ...]
) -> None:
    cli.entries.append(entry(Contracts()))

    assert kept(prune(*flags)) == {"shop": 9, "wiki": 8}


def test_a_foreign_policy_counts_though_ours_cannot_be_read(cli: Any, prune: Prune) -> None:
    def forbid(_call: object) -> None:
        raise hw.ApiForbidden("not allowed")

    cli.entries.append(entry(Contracts()))
    cli.kubernetes.on_call = forbid

    assert kept(prune("-c", "wiki", *NO_PERIODS)) == {"wiki": 8}
    assert [error["code"] for error in prune(*NO_PERIODS).envelope["errors"]] == ["policy.unread"]
    assert kept(prune(*ALL_RULES)) == {"shop": 1, "wiki": 1}


def test_a_plugin_that_lacks_its_library_stops_the_prune(cli: Any, prune: Prune) -> None:
    class Lacking:
        @hw.hookimpl
        def cluster_retention(self) -> None:
            __import__("no_such_library")

    cli.entries.append(entry(Lacking()))

    assert "no_such_library" in prune().envelope["errors"][0]["message"]


@pytest.mark.parametrize("off", ["operator", "policies"])
def test_without_policies_only_what_depends_on_one_is_refused(
    cli: Any, prune: Prune, monkeypatch: pytest.MonkeyPatch, off: str
) -> None:
    monkeypatch.setenv("HASTEWARD_DISABLE_PLUGINS", off)

    assert is_refused(prune(), off)
    assert is_refused(prune("--by-policy"), off)
    assert kept(prune("-c", "wiki", *NO_PERIODS)) == {"wiki": 7}
    assert kept(prune(*ALL_RULES)) == {"shop": 1, "wiki": 1}

    cli.toy.clusters = hw.Unread("a time-out")
    assert is_refused(prune(), off)
    assert [warning["code"] for warning in prune("-c", "wiki").envelope["warnings"]] == ["policy.unread"]


def test_without_jobs_a_prune_job_in_the_file_is_a_refusal(
    prune: Prune, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    monkeypatch.setenv("HASTEWARD_DISABLE_PLUGINS", "hosts")
    config = tmp_path / "config.toml"
    config.write_text('jobs.tidy = {command = "prune", keep_last = 11}')

    assert is_refused(prune("--config", str(config)), "hosts")
    assert kept(prune("--config", str(config), *ALL_RULES)) == {"shop": 1, "wiki": 1}


def test_the_backups_of_an_engine_that_is_off_are_not_pruned(
    prune: Prune, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("HASTEWARD_DISABLE_PLUGINS", "toy")

    assert is_refused(prune(), "toy")


def test_doctor_shows_the_checks_of_a_foreign_store(cli: Any) -> None:
    cli.entries.append(entry(Safe()))

    checks = cli("doctor", "--backups-path", "/nowhere/store", "--output", "json").data["checks"]

    assert ("door", "warning", "it is ajar") in [(row["name"], row["state"], row["text"]) for row in checks]


@pytest.mark.usefixtures("clean_environment")
def test_a_prune_renews_foreign_locks_also_after_others_have_failed(
    cheap_repository: Callable[[Path, str], Path], tmp_path: Path
) -> None:
    repository = hw.RepositoryRequest(
        str(cheap_repository(tmp_path / "store", "sesame")), PasswordText("sesame")
    )
    world = World(entry_points=lambda: [entry(Safe(hw.RunFailed("jammed"))), entry(Safe())])

    data = run(PruneRequest(repository), world=world).result()

    assert (data.locked, data.status, data.lock_error.code) == (3, hw.ExitCode.PARTIAL, "prune.locks")
